//! Copies all records that match a search to another topic.
//!
//! Invariant: a copy depends on no connection. It reports to a [`CopyJob`], whose page the form redirects to.

use super::copies::{CopyJob, CopyState};
use super::list;
use super::permit::Permit;
use super::query::whole_search;
use super::read::each_record;
use super::record::{Detail, Record};
use super::search::{Search, SearchEvent};
use super::searches::SearchSlot;
use super::send::append;
use super::stream::spawn_search;
use crate::console::address::{Address, Fields, encoded};
use crate::console::quota::Quota;
use crate::console::request::PageRequest;
use crate::console::submission::Submission;
use crate::console::topics;
use crate::error::HttpError;
use crate::record::Partitioner;
use crate::runtime::logging::info;
use crate::security::Operation;
use crate::tools::placement::{KeySample, SAMPLED_OFFSETS};
use crate::types::{Offset, PartitionIndex};
use axum::extract::Path;
use axum::response::{IntoResponse, Response};
use parking_lot::Mutex;
use std::ops::ControlFlow;
use std::sync::Arc;
use tokio_util::sync::CancellationToken;

/// A copy in progress. Dropping it ends its job, and logs the total.
struct Copying {
    request: PageRequest,
    job: Arc<CopyJob>,
    partitions: usize,
    /// `None`: records keep their partitions.
    partitioner: Option<Partitioner>,
    stop: CancellationToken,
}

pub(super) async fn copy(Path(topic): Path<String>, submission: Submission) -> Response {
    let mut page = Address::new(format!("topics/{}/messages", encoded(&topic)));
    page.query = Fields::parse(submission.fields.get("question").as_bytes());
    let from = topic.clone();
    let query = page.query.clone();
    let started = submission.once_blocking(move |submission| start(submission, &from, &query)).await;
    submission.respond_with(started, page, |request| show_rejected(request, topic)).await
}

/// Shows the search with its form again. If that page is not available, the form's error is the more useful one.
async fn show_rejected(request: PageRequest, topic: String) -> Response {
    let page = request.blocking(move |request| list::respond(request, &topic)).await;
    page.map_err(|error| request.rejection.map_or(error, |rejection| rejection.error.clone())).into_response()
}

/// Starts the copy, and returns the address of its page.
fn start(submission: &Submission, topic: &str, query: &Fields) -> Result<String, HttpError> {
    let request = &submission.request;
    let to = submission.text("to");
    let slot = SearchSlot::take(request)?;
    let search = whole_search(request, topic, query, Detail::Stored)?;
    search.presenter.check_unmasked("copy them")?;
    let partitions =
        topics::find(request, to, Operation::Write).map_err(|error| error.in_field("to"))?.partitions.len();
    let limit = submission.number("most", "the maximum number of copies")?;
    let limit = limit.ok_or_else(|| HttpError::invalid("most", "Enter the maximum number of copies."))?;
    let source_partitions = topics::find_previewed(submission, topic, Operation::Read)?.partitions.len();
    let (partitioner, reason) =
        (source_partitions != partitions).then(|| sample_keys(&search, source_partitions).choose()).unzip();
    let job = Arc::new(CopyJob {
        id: slot.id,
        user: request.viewer.user().map(str::to_owned),
        from: topic.into(),
        to: to.into(),
        placement: reason.flatten(),
        progress: Mutex::default(),
        ended: CancellationToken::new(),
    });
    let copying =
        Copying { request: request.clone(), job: job.clone(), partitions, partitioner, stop: slot.stop.clone() };
    spawn_search(slot, Permit::new(request, topic), Search { limit, ..search }, move |event| {
        copying.handle(event);
        Ok(())
    })?;
    request.running.searches.copies.add(job.clone());
    Ok(job.address())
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
    fn handle(&self, event: SearchEvent) {
        let progress = &self.job.progress;
        // After a failed write, the search can still find records before it stops.
        if progress.lock().state == CopyState::Failed {
            return;
        }
        match event {
            SearchEvent::Found(record) => self.send(&record),
            SearchEvent::Idle | SearchEvent::Progress(_) => {}
            SearchEvent::Unreadable(unreadable) => progress.lock().add_unreadable(unreadable.to_string()),
            SearchEvent::Refused(cause) => progress.lock().fail(cause),
            SearchEvent::Ended { was_stopped: true, .. } => progress.lock().state = CopyState::Stopped,
            SearchEvent::Ended { next_start: Some(_), .. } => progress.lock().state = CopyState::Limited,
            SearchEvent::Ended { next_start: None, .. } => progress.lock().state = CopyState::Finished,
        }
    }

    fn send(&self, record: &Record) {
        let Some(content) = &record.content else { return };
        let partition = match content.key.as_ref().zip(self.partitioner) {
            Some((key, partitioner)) => partitioner.partition_of(key, self.partitions),
            None => PartitionIndex(record.partition % i32::try_from(self.partitions).unwrap_or(i32::MAX)),
        };
        Quota::new(&self.request).wait_to_write(&self.stop);
        match append(&self.request, &self.job.to, content, partition, record.time) {
            Ok(_) => self.job.progress.lock().copied += 1,
            Err(error) => {
                let sentence =
                    format!("Could not copy partition {}, offset {}: {error}.", record.partition, record.offset);
                self.job.progress.lock().fail(sentence);
                self.stop.cancel();
            }
        }
    }
}

impl Drop for Copying {
    fn drop(&mut self) {
        let mut progress = self.job.progress.lock();
        if progress.state == CopyState::Running {
            progress.fail("The copy was interrupted.".into());
        }
        let records = progress.copied;
        drop(progress);
        info!(topic = self.job.to, records, user = self.request.viewer.user(), "records copied from the console");
        self.job.ended.cancel();
    }
}
