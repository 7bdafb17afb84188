//! The page that sends dead letters back, after a preview.
//!
//! Invariants:
//! * a redrive ends at the offsets at which its preview ended, so it sends nothing that the preview did not count;
//! * progress is stored after the records were acknowledged: a crash can repeat a dead letter, but not lose one.

use super::dead_letters::{Selected, Selection};
use super::searches::SearchSlot;
use super::send::append;
use crate::client::text;
use crate::http::console::address::{Address, Fields, encoded};
use crate::http::console::forward::send;
use crate::http::console::groups;
use crate::http::console::html::form::{Form, hidden};
use crate::http::console::html::layout::Head;
use crate::http::console::html::table::{Column, table};
use crate::http::console::html::text::{counted, line, list};
use crate::http::console::page::{self, Page};
use crate::http::console::request::{Format, PageRequest};
use crate::http::console::submission::Submission;
use crate::http::console::topics;
use crate::http::error::HttpError;
use crate::security::{Operation, Resource};
use crate::tools::redrive::GROUP;
use axum::extract::Path;
use axum::response::Response;
use kafka_protocol::messages::FindCoordinatorRequest;
use maud::{Markup, html};
use serde::Serialize;
use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::time::{Duration, Instant};
use tracing::info;

/// The dead letters of one redrive, at most.
const LETTERS_MAX: usize = 10_000;
/// A preview ends after this time, and so does the wait for the group's coordinator.
const TIME_MAX: Duration = Duration::from_secs(5);
/// The dead letters that the preview lists.
const LISTED_MAX: usize = 20;

#[derive(Default, Serialize)]
struct Preview {
    topic: String,
    /// The number of dead letters for each target topic.
    targets: BTreeMap<String, usize>,
    skipped: usize,
    /// The first selected dead letters.
    letters: Vec<Listed>,
    /// For each partition, the offset at which the preview ended.
    until: Vec<i64>,
    is_complete: bool,
    #[serde(skip)]
    has_pending: bool,
}

#[derive(Serialize)]
struct Listed {
    partition: i32,
    offset: i64,
    /// The target partition, or why there is none.
    outcome: String,
    value: Option<String>,
}

fn check(request: &PageRequest, topic: &str) -> Result<(), HttpError> {
    topics::find(request, topic, Operation::Read)?;
    request.authorize(Operation::Read, Resource::Group(GROUP))
}

pub(super) async fn show(request: PageRequest, Path(topic): Path<String>) -> Result<Response, HttpError> {
    check(&request, &topic)?;
    let name = topic.clone();
    Ok(match request.blocking(move |request| preview(request, &name)).await {
        Ok(preview) => page::show(request, |_| Ok(preview)).await,
        Err(error) if request.format == Format::Json => return Err(error),
        Err(error) => {
            let fields = request.address.query.clone();
            page::show(request.rejected("select", fields, error), |_| Ok(Preview { topic, ..Preview::default() })).await
        }
    })
}

fn preview(request: &PageRequest, topic: &str) -> Result<Preview, HttpError> {
    let _slot = SearchSlot::take(request)?;
    let (selection, began, mut selected) = (Selection::new(request, topic, &request.address.query)?, Instant::now(), 0);
    let mut preview = Preview { topic: topic.into(), is_complete: true, ..Preview::default() };
    for (partition, mut source) in (0..).zip(selection.sources()?) {
        let (mut next, end) = (0, if preview.is_complete { source.partition.offsets().end.0 } else { 0 });
        selection.scan(&mut source, (&mut next, end), |offset, found| {
            // Those of missing topics are found again by each preview, and must not use up its limit.
            selected += usize::from(matches!(found, Some(Selected::Letter(_) | Selected::Skipped(_))));
            found.into_iter().for_each(|found| preview.add(partition, offset, found));
            preview.is_complete = selected < LETTERS_MAX && began.elapsed() < TIME_MAX;
            Ok(if preview.is_complete { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
        })?;
        preview.until.push(next.min(end));
    }
    preview.is_complete &= !preview.has_pending;
    Ok(preview)
}

impl Preview {
    fn add(&mut self, partition: i32, offset: i64, selected: Selected) {
        let (outcome, value) = match selected {
            Selected::Letter(letter) => {
                let value = letter.content.value.filter(|_| letter.is_visible).map(|value| line(&value, 120));
                *self.targets.entry(letter.topic.clone()).or_default() += 1;
                (format!("to {}-{}", letter.topic, letter.partition), value)
            }
            Selected::Skipped(reason) => {
                self.skipped += 1;
                (format!("skipped: {reason}"), None)
            }
            Selected::Pending => {
                self.has_pending = true;
                ("waits for an open transaction, and so do the later ones of its partition".into(), None)
            }
            Selected::MissingTopic(topic) => {
                self.skipped += 1;
                (format!("left for a later redrive: there is no topic {topic}"), None)
            }
        };
        self.letters.extend((self.letters.len() < LISTED_MAX).then_some(Listed { partition, offset, outcome, value }));
    }
}

impl Page for Preview {
    fn head(&self, request: &PageRequest) -> Head {
        topics::head(request, &self.topic, "Redrive")
    }

    fn render(&self, request: &PageRequest) -> Markup {
        const COLUMNS: [Column; 3] = [Column::text("Dead letter"), Column::text("Value"), Column::text("Destination")];
        let (select, confirm, query) =
            (Form::new(request, "select"), Form::new(request, "redrive"), &request.address.query);
        let (action, total) = (format!("topics/{}/redrive", self.topic), self.targets.values().sum::<usize>());
        let conditions: Vec<&str> = query.all("where").filter(|condition| !condition.trim().is_empty()).collect();
        html! {
            @if let Ok(sent) = query.get("sent").parse::<i64>() { p.well role="status" { "Sent " (counted(sent, "dead letter")) "." } }
            (select.get(&action, html! {
                @for (number, condition) in conditions.iter().chain([&""]).enumerate() {
                    (select.field("where", if number == 0 { "Where" } else { "and" }).repeated(condition)
                        .hint("such as header.__dlq.errors.group=billing").class("widest code").text())
                }
                (select.field("to", "Target topic").value(query.get("to")).hint("where each failed").class("wide").text())
                (select.field("again", "Include dead letters that were sent before").value(query.get("again")).checkbox())
                button.secondary { "Preview" }
            }))
            @if !select.is_rejected() {
                h2 { "Preview" }
                @if self.letters.is_empty() { p.empty { "There is nothing to send." } } @else {
                    (table("The first dead letters", &COLUMNS, html! { @for row in &self.letters { tr {
                        th scope="row" { a href=(format!("topics/{}/{}/{}", self.topic, row.partition, row.offset)) { (row.partition) ":" (row.offset) } }
                        td.name { code { (row.value.as_deref().unwrap_or("–")) } }
                        td.name { (row.outcome) }
                    } } }))
                }
                @if self.skipped > 0 { p.problem { (counted(self.skipped, "dead letter")) " cannot be sent. A redrive passes over them." } }
                @if self.has_pending { p.note { "Some dead letters wait for an open transaction." } }
                @if !self.is_complete { p.note { "There may be more. Repeat the redrive, or use " code { "klamm redrive" } "." } }
                @if total > 0 && request.services().config.admin.may_write {
                    (confirm.post(&action, html! {
                        (hidden("question", request.address.to_string().split_once('?').map_or("", |(_, query)| query)))
                        @for until in &self.until { (hidden("until", until)) }
                        p.whole { "This sends " (list(self.targets.iter().map(|(topic, count)| format!("{} to {topic}", counted(*count, "record"))))) "." }
                        button { "Send " (counted(total, "dead letter")) }
                    }))
                }
            }
        }
    }
}

pub(super) async fn redrive(Path(topic): Path<String>, submission: Submission) -> Response {
    let mut page = Address::new(format!("topics/{}/redrive", encoded(&topic)));
    page.query = Fields::parse(submission.fields.get("question").as_bytes());
    let sent = try_redrive(&submission, &topic, &page.query).await;
    let next = sent.map(|sent| page.with("again", "").with("sent", &sent.to_string()).to_string());
    submission
        .respond(next, page.with("sent", ""), move |request| {
            check(request, &topic).and_then(|()| preview(request, &topic))
        })
        .await
}

async fn try_redrive(submission: &Submission, topic: &str, query: &Fields) -> Result<usize, HttpError> {
    check(&submission.request, topic)?;
    let until = submission.fields.all("until").map(str::parse).collect::<Result<Vec<i64>, _>>();
    let until = until.map_err(|_| HttpError::invalid("until", "Open the preview again."))?;
    // This creates the topic for committed offsets, if no group has done so.
    send(&submission.request, 4, FindCoordinatorRequest::default().with_coordinator_keys(vec![text(GROUP)])).await?;
    let (topic, query) = (topic.to_owned(), query.clone());
    submission.request.blocking(move |request| run(request, &topic, &query, &until)).await
}

fn run(request: &PageRequest, topic: &str, query: &Fields, until: &[i64]) -> Result<usize, HttpError> {
    let _slot = SearchSlot::take(request)?;
    let began = Instant::now();
    while let Err(error) = groups::committed(request, GROUP) {
        if began.elapsed() > TIME_MAX {
            return Err(HttpError::conflict(format!(
                "Could not read which dead letters were sent: {}.",
                error.cause()
            )));
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    // A second click waits, and then finds nothing to send.
    let _alone = request.running.redrive.lock();
    let (selection, mut sent) = (Selection::new(request, topic, query)?, 0);
    let sources = selection.sources()?;
    sources.first().map_or(Ok(()), |source| selection.check_commit(source))?;
    for (mut source, until) in sources.into_iter().zip(until) {
        let (mut next, end) = (0, source.partition.offsets().end.0.min(*until));
        let scanned = selection.scan(&mut source, (&mut next, end), |offset, selected| {
            if let Some(Selected::Letter(letter)) = selected {
                append(request, &letter.topic, &letter.content, letter.partition, request.services().clock.now())
                    .map_err(|error| {
                        HttpError::conflict(format!(
                            "Sent {}, but not the one at offset {offset}: {error}",
                            counted(sent, "dead letter")
                        ))
                    })?;
                sent += 1;
            }
            Ok(if sent < LETTERS_MAX { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
        });
        selection.commit(source, next.min(end)).and(scanned)?;
    }
    info!(topic, records = sent, user = request.viewer.user(), "dead letters sent from the console");
    Ok(sent)
}
