//! Copies all records that match a search to another topic.

use super::list;
use super::permit::Permit;
use super::query::whole_search;
use super::read::each_record;
use super::record::{Detail, Record};
use super::search::{Search, SearchEvent};
use super::searches::SearchSlot;
use super::send::append;
use super::stream::{HTML, RESULTS, Stream, split_page};
use crate::console::address::{Address, Fields, encoded};
use crate::console::html::layout::{Head, Section};
use crate::console::html::text::counted;
use crate::console::quota::Quota;
use crate::console::request::{Format, PageRequest};
use crate::console::submission::Submission;
use crate::console::topics;
use crate::error::HttpError;
use crate::record::Partitioner;
use crate::runtime::logging::info;
use crate::security::Operation;
use crate::tools::placement::{KeySample, SAMPLED_OFFSETS};
use crate::types::{Offset, PartitionIndex};
use axum::extract::Path;
use axum::response::Response;
use maud::{Html, html};
use std::ops::ControlFlow;
use tokio_util::sync::CancellationToken;

/// A copy in progress. The total is logged on drop, even if the browser has disconnected.
struct Copying {
    request: PageRequest,
    to: String,
    partitions: usize,
    /// `None`: records keep their partitions.
    partitioner: Option<Partitioner>,
    stop: CancellationToken,
    sent: u64,
    failure: Option<String>,
}

pub(super) async fn copy(Path(topic): Path<String>, submission: Submission) -> Result<Response, HttpError> {
    let query = Fields::parse(submission.fields.get("question").as_bytes());
    let from = topic.clone();
    let question = query.clone();
    match submission.blocking(move |submission| start(submission, &from, &question)).await {
        Err(error) if submission.request.format == Format::Html && matches!(error.field, Some("to" | "most")) => {
            let mut address = Address::new(format!("topics/{}/messages", encoded(&topic)));
            address.query = query;
            let request = PageRequest { address, ..submission.request }.rejected("copy", submission.fields, error);
            request.blocking(move |request| list::respond(request, &topic)).await
        }
        started => started,
    }
}

fn start(submission: &Submission, topic: &str, query: &Fields) -> Result<Response, HttpError> {
    let request = &submission.request;
    let to = submission.text("to");
    let slot = SearchSlot::take(request)?;
    let search = whole_search(request, topic, query, Detail::Stored)?;
    search.presenter.check_unmasked("copy them")?;
    let partitions =
        topics::find(request, to, Operation::Write).map_err(|error| error.in_field("to"))?.partitions.len();
    let limit = submission.number("most", "the maximum number of copies")?;
    let limit = limit.ok_or_else(|| HttpError::invalid("most", "Enter the maximum number of copies."))?;
    let source_partitions = topics::find(request, topic, Operation::Read)?.partitions.len();
    let (partitioner, reason) =
        (source_partitions != partitions).then(|| sample_keys(&search, source_partitions).choose()).unzip();
    let note = html! { @if let Some(reason) = reason.flatten() { p.note { "The " (reason) "." } } };
    let head = Head::new(Section::Topics, format!("Copy records from {topic} to {to}"));
    let (start, end) = split_page(request, &head, &html! { (note) div.results { (RESULTS) } });
    let mut copying = Copying {
        request: request.clone(),
        to: to.into(),
        partitions,
        partitioner,
        stop: slot.stop.clone(),
        sent: 0,
        failure: None,
    };
    let permit = Permit::new(request, topic);
    Stream { slot, permit, search: Search { limit, ..search }, content_type: HTML, start }.respond(move |event| {
        let text = copying.handle(event).into_string();
        Ok(if event.is_last() { text + &end } else { text })
    })
}

fn sample_keys(search: &Search, partitions: usize) -> KeySample {
    let mut sample = KeySample::new(partitions);
    for partition in &search.partitions {
        let end = partition.offsets().end;
        // The search reports what is unreadable.
        let _ = each_record(partition, Offset(end.0 - SAMPLED_OFFSETS)..end, |_, _, record| {
            sample.add(partition.index(), record.key);
            Ok(ControlFlow::Continue(()))
        });
    }
    sample
}

impl Copying {
    fn handle(&mut self, event: &SearchEvent) -> Html {
        match event {
            SearchEvent::Found(record) => {
                self.send(record);
                html! {}
            }
            SearchEvent::Idle => html! {},
            SearchEvent::Unreadable(unreadable) => html! { p.problem role="status" { (unreadable) } },
            SearchEvent::Progress(_) => html! { p.progress role="status" { (counted(self.sent, "record")) " copied" } },
            SearchEvent::Refused(cause) => html! {
                p.end role="status" { (counted(self.sent, "record")) " copied." }
                p.problem { (cause) " Later records were not copied." }
            },
            SearchEvent::Ended { next_start, .. } => html! {
                p.end role="status" {
                    (counted(self.sent, "record")) " copied" @if next_start.is_some() && self.failure.is_none() { "; there are more" } ". "
                    a href=(format!("topics/{}/messages", self.to)) { "View copies" }
                }
                @if let Some(failure) = &self.failure { p.problem { (failure) ". Later records were not copied." } }
            },
        }
    }

    fn send(&mut self, record: &Record) {
        let Some(content) = record.content.as_ref().filter(|_| self.failure.is_none()) else { return };
        let partition = match content.key.as_ref().zip(self.partitioner) {
            Some((key, partitioner)) => partitioner.partition_of(key, self.partitions),
            None => PartitionIndex(record.partition % i32::try_from(self.partitions).unwrap_or(i32::MAX)),
        };
        Quota::new(&self.request).wait_to_write(&self.stop);
        match append(&self.request, &self.to, content, partition, record.time) {
            Ok(_) => self.sent += 1,
            Err(error) => {
                self.failure =
                    Some(format!("Could not copy partition {}, offset {}: {error}", record.partition, record.offset));
                self.stop.cancel();
            }
        }
    }
}

impl Drop for Copying {
    fn drop(&mut self) {
        info!(
            topic = self.to,
            records = self.sent,
            user = self.request.viewer.user(),
            "records copied from the console"
        );
    }
}
