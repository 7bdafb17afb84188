//! The running and recent copies, and the page that shows the progress of one.
//!
//! Invariant: the page only reads. Reloading or closing it does not affect the copy.

use super::running_page::{HTML, RESULTS, split_page, stop_form, unbuffered};
use crate::console::html::layout::{Head, Section};
use crate::console::html::text::counted;
use crate::console::page::json;
use crate::console::request::{Format, PageRequest};
use crate::error::HttpError;
use crate::security::{Operation, Resource};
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
    pub(super) from: String,
    pub(super) to: String,
    /// Why it places keys as it does, if the topics have different numbers of partitions.
    pub(super) placement: Option<String>,
    pub(super) progress: Mutex<CopyProgress>,
    /// Cancelled after the last change of `progress`.
    pub(super) ended: CancellationToken,
}

/// How far a copy has come.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct CopyProgress {
    pub(super) state: CopyState,
    pub(super) copied: u64,
    /// The first ranges of records that could not be read.
    unreadable: Vec<String>,
    more_unreadable: usize,
    /// Why the copy has failed.
    pub(super) failure: Option<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum CopyState {
    #[default]
    Running,
    /// It has reached the end of its search.
    Finished,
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

    fn find(&self, request: &PageRequest, topic: &str) -> Option<Arc<CopyJob>> {
        let id: Uuid = request.param("id").parse().ok()?;
        let job = self.0.lock().iter().find(|job| job.id == id)?.clone();
        (job.from == topic && job.user.as_deref() == request.viewer.user()).then_some(job)
    }
}

impl CopyJob {
    /// The address of its page.
    pub(super) fn address(&self) -> String {
        format!("topics/{}/copy?id={}", self.from, self.id)
    }
}

impl CopyProgress {
    pub(super) fn add_unreadable(&mut self, sentence: String) {
        if self.unreadable.len() < PROBLEMS_MAX {
            self.unreadable.push(sentence);
        } else {
            self.more_unreadable += 1;
        }
    }

    pub(super) fn fail(&mut self, sentence: String) {
        self.state = CopyState::Failed;
        self.failure = Some(sentence);
    }
}

/// As HTML, the response continues until the copy ends. JSON has the current progress.
pub(super) async fn show(request: PageRequest, Path(topic): Path<String>) -> Result<Response, HttpError> {
    request.authorize(Operation::Read, Resource::Topic(&topic))?;
    if request.param("id").is_empty() {
        return Err(HttpError::new(StatusCode::BAD_REQUEST, "The address lacks the ID of a copy."));
    }
    let job = request.running.searches.copies.find(&request, &topic).ok_or_else(|| {
        let sentence = format!(
            "You have no copy with this ID. A broker keeps the results of its last {COPIES_MAX} copies until it restarts."
        );
        HttpError::new(StatusCode::NOT_FOUND, sentence)
    })?;
    if request.format == Format::Json {
        return Ok(json(&*job.progress.lock()));
    }
    let head = Head::new(Section::Topics, format!("Copy records from {topic} to {}", job.to));
    let content = html! {
        @if let Some(reason) = &job.placement { p.note { "The " (reason) "." } }
        div.results { (stop_form(job.id, "Stop copying")) (RESULTS) }
    };
    let (start, end) = split_page(&request, &head, &content);
    let lines = unfold(Some(job), |job| async move {
        let job = job?;
        let has_ended = timeout(PROGRESS_INTERVAL, job.ended.cancelled()).await.is_ok();
        let line = if has_ended { render_end(&job) } else { render_progress(&job) };
        Some((line.into_string(), (!has_ended).then_some(job)))
    });
    let page = iter([start]).chain(lines).chain(iter([end]));
    Ok(unbuffered(HTML, Body::from_stream(page.map(Ok::<_, Infallible>))))
}

fn render_progress(job: &CopyJob) -> Html {
    let copied = job.progress.lock().copied;
    html! { p.progress role="status" { (counted(copied, "record")) " copied so far. The copy continues if you leave this page." } }
}

fn render_end(job: &CopyJob) -> Html {
    let progress = job.progress.lock().clone();
    html! {
        @for sentence in &progress.unreadable { p.problem { (sentence) } }
        @if progress.more_unreadable > 0 { p.problem { (counted(progress.more_unreadable, "more range")) " of records could not be read." } }
        p.end role="status" {
            @if progress.state == CopyState::Stopped { "Stopped: " }
            (counted(progress.copied, "record")) " copied"
            @if progress.state == CopyState::Limited { "; there are more" } ". "
            a href=(format!("topics/{}/messages", job.to)) { "View copies" }
        }
        @if let Some(failure) = &progress.failure { p.problem { (failure) " Later records were not copied." } }
    }
}
