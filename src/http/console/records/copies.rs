//! The running and recent copies, and the page that shows the progress of one.
//!
//! Invariant: the page only reads. Reloading or closing it does not affect the copy.

use super::running_page::{HTML, RESULTS, split_page, stop_form, unbuffered};
use crate::console::address::Fields;
use crate::console::html::form::{Form, hidden};
use crate::console::html::layout::{Head, Section};
use crate::console::html::text::counted;
use crate::console::page::json;
use crate::console::request::{Format, PageRequest};
use crate::error::HttpError;
use crate::security::{Operation, Resource};
use crate::tools::scan::{Cause, Cursor};
use axum::body::Body;
use axum::extract::Path;
use axum::http::StatusCode;
use axum::response::Response;
use futures_util::StreamExt;
use futures_util::stream::{iter, unfold};
use maud::{Html, html};
use parking_lot::Mutex;
use serde::Serialize;
use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

/// The checkbox that overrides the objections of the target.
pub(super) const FORCE: &str = "force";
pub(super) const FORCE_LABEL: &str = "Copy anyway";
/// The copies that have a page.
const COPIES_MAX: usize = 100;
/// The problems that the page of a copy lists.
const PROBLEMS_MAX: usize = 100;
/// The interval of the lines of progress.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(500);

/// The latest copies, the oldest first.
#[derive(Debug, Default)]
pub(super) struct Copies(Mutex<VecDeque<Arc<CopyJob>>>);

/// A copy, as its thread and its page share it.
#[derive(Debug)]
pub(super) struct CopyJob {
    /// The id of its search.
    pub(super) id: Uuid,
    /// The user who started it. Nobody else sees its page.
    pub(super) user: Option<String>,
    pub(super) order: CopyOrder,
    /// The records after which it ends.
    pub(super) limit: usize,
    pub(super) progress: Mutex<CopyProgress>,
    /// Cancelled after the last change of `progress`.
    pub(super) ended: CancellationToken,
    /// The address of the copy that continues it.
    pub(super) successor: Mutex<Option<String>>,
}

/// What the user has asked for.
#[derive(Clone, Debug)]
pub(super) struct CopyOrder {
    pub(super) from: String,
    pub(super) to: String,
    pub(super) query: Fields,
    pub(super) is_forced: bool,
}

/// How far a copy has come, together with those that it continues.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct CopyProgress {
    pub(super) state: CopyState,
    pub(super) copied: u64,
    #[serde(flatten)]
    gaps: Gaps,
    /// Those that the cursor has passed, so that no continuation fills them.
    #[serde(skip)]
    final_gaps: Gaps,
    /// How keys are placed, and other remarks of the target.
    notes: Vec<String>,
    /// Why the copy has failed.
    failure: Option<String>,
    /// The same for the form, if the copy has failed before its first record.
    #[serde(skip)]
    pub(super) refusal: Option<HttpError>,
    /// Whether an objection has ended it.
    #[serde(skip)]
    pub(super) needs_force: bool,
    /// Where it can be continued.
    #[serde(skip)]
    pub(super) cursor: Option<Cursor>,
}

/// Ranges of records that were left out.
#[derive(Clone, Debug, Default, Serialize)]
struct Gaps {
    /// A sentence on each of the first ones.
    unreadable: Vec<String>,
    more_unreadable: usize,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum CopyState {
    #[default]
    Running,
    /// It has copied all selected records.
    Finished,
    /// Some selected records could not be examined.
    Incomplete,
    /// It has reached its maximum number or its time limit.
    Limited,
    Stopped,
    Failed,
}

impl Copies {
    pub(super) fn add(&self, job: Arc<CopyJob>) {
        let mut jobs = self.0.lock();
        // A running copy keeps its page, which has the only button that stops it.
        if jobs.len() >= COPIES_MAX
            && let Some(oldest) = jobs.iter().position(|job| job.ended.is_cancelled())
        {
            jobs.remove(oldest);
        }
        jobs.push_back(job);
    }

    pub(super) fn find(&self, request: &PageRequest, topic: &str, id: &str) -> Result<Arc<CopyJob>, HttpError> {
        let id = id.parse::<Uuid>().ok();
        let job = self.0.lock().iter().find(|job| Some(job.id) == id).cloned();
        job.filter(|job| job.order.from == topic && job.user.as_deref() == request.viewer.user()).ok_or_else(|| {
            let sentence = format!(
                "You have no copy with this ID. A broker keeps the results of its last {COPIES_MAX} copies until it restarts."
            );
            HttpError::new(StatusCode::NOT_FOUND, sentence)
        })
    }
}

impl CopyJob {
    /// The address of its page.
    pub(super) fn address(&self) -> String {
        format!("topics/{}/copy?id={}", self.order.from, self.id)
    }
}

impl CopyProgress {
    /// The progress with which a continuation starts; `None` if the copy has no cursor.
    pub(super) fn continued(&self) -> Option<CopyProgress> {
        Some(CopyProgress {
            copied: self.copied,
            gaps: self.final_gaps.clone(),
            final_gaps: self.final_gaps.clone(),
            notes: self.notes.clone(),
            cursor: Some(self.cursor.clone()?),
            ..CopyProgress::default()
        })
    }

    pub(super) fn add_gap(&mut self, cause: &Cause, sentence: String) {
        if cause.is_final() {
            self.final_gaps.add(sentence.clone());
        }
        self.gaps.add(sentence);
    }

    pub(super) fn has_gaps(&self) -> bool {
        !self.gaps.unreadable.is_empty()
    }

    pub(super) fn add_note(&mut self, sentence: String) {
        if !self.notes.contains(&sentence) {
            self.notes.push(sentence);
        }
    }

    pub(super) fn fail(&mut self, sentence: String) {
        self.state = CopyState::Failed;
        self.failure = Some(sentence);
    }
}

impl Gaps {
    fn add(&mut self, sentence: String) {
        if self.unreadable.len() < PROBLEMS_MAX {
            self.unreadable.push(sentence);
        } else {
            self.more_unreadable += 1;
        }
    }
}

/// As HTML, the response continues until the copy ends. JSON has the current progress.
pub(super) async fn show(request: PageRequest, Path(topic): Path<String>) -> Result<Response, HttpError> {
    request.authorize(Operation::Read, Resource::Topic(&topic))?;
    if request.param("id").is_empty() {
        return Err(HttpError::new(StatusCode::BAD_REQUEST, "The address lacks the ID of a copy."));
    }
    let job = request.running.searches.copies.find(&request, &topic, request.param("id"))?;
    if request.format == Format::Json {
        return Ok(json(&*job.progress.lock()));
    }
    let head = Head::new(Section::Topics, format!("Copy records from {topic} to {}", job.order.to));
    let content = html! { div.results { (stop_form(job.id, "Stop copying")) (RESULTS) } };
    let (start, end) = split_page(&request, &head, &content);
    let lines = unfold(Some((request, job)), |state| async move {
        let (request, job) = state?;
        let has_ended = timeout(PROGRESS_INTERVAL, job.ended.cancelled()).await.is_ok();
        let line = if has_ended { render_end(&request, &job) } else { render_progress(&job) };
        Some((line.into_string(), (!has_ended).then_some((request, job))))
    });
    let page = iter([start]).chain(lines).chain(iter([end]));
    Ok(unbuffered(HTML, Body::from_stream(page.map(Ok::<_, Infallible>))))
}

fn render_progress(job: &CopyJob) -> Html {
    let copied = job.progress.lock().copied;
    html! { p.progress role="status" { (counted(copied, "record")) " copied so far. The copy continues if you leave this page." } }
}

fn render_end(request: &PageRequest, job: &CopyJob) -> Html {
    let progress = job.progress.lock().clone();
    let Gaps { unreadable, more_unreadable } = &progress.gaps;
    let prefix = match progress.state {
        CopyState::Stopped => "Stopped: ",
        CopyState::Incomplete | CopyState::Failed => "Incomplete: ",
        CopyState::Running | CopyState::Finished | CopyState::Limited => "",
    };
    html! {
        p.end role="status" {
            (prefix) (counted(progress.copied, "record")) " copied"
            @if progress.state == CopyState::Limited { "; there are more" } ". "
            a href=(format!("topics/{}/messages", job.order.to)) { "View copies" }
        }
        @for sentence in unreadable { p.problem { (sentence) } }
        @if *more_unreadable > 0 { p.problem { (counted(*more_unreadable, "more range")) " of records could not be read." } }
        @if let Some(failure) = &progress.failure { p.problem { (failure) " Later records were not copied." } }
        @for note in &progress.notes { p.note { (note) } }
        @if progress.cursor.is_some() {
            @let form = Form::new(request, "continue");
            (form.post(&format!("topics/{}/copy", job.order.from), html! {
                (hidden("after", job.id.to_string()))
                (form.field("most", "Maximum number of further records").value(&job.limit.to_string()).required().text())
                @if progress.needs_force { (form.field(FORCE, FORCE_LABEL).checkbox()) }
                button { "Continue copying" }
            }))
        }
    }
}
