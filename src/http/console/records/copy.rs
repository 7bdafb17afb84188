//! Copies all records that match a search to another topic.
//!
//! Invariants:
//! * a copy depends on no connection. It reports to a [`CopyJob`], whose page the form redirects to;
//! * a copy can be continued only once, and only if all records before its cursor were acknowledged, so none is written twice.

use super::copies::{CopyJob, CopyOrder, CopyProgress, CopyState, FORCE, FORCE_LABEL};
use super::gaps::gap_error;
use super::list;
use super::query::Query;
use super::record::{Detail, Record};
use super::search::{Ending, Halted, Output};
use super::searches::SearchSlot;
use super::send::record_error;
use super::subjects::subject_lookup;
use crate::client::{self, Producer};
use crate::console::address::{Address, Fields, encoded};
use crate::console::brokers::CHANGE_TIMEOUT;
use crate::console::forward::{CLIENT_ID, client};
use crate::console::quota::Quota;
use crate::console::request::PageRequest;
use crate::console::submission::Submission;
use crate::console::topics;
use crate::error::HttpError;
use crate::runtime::logging::info;
use crate::security::{Operation, Resource};
use crate::tools::scan::{Cause, Cursor, Gap, Progress, Verdict};
use crate::tools::write::{self, Place, Target, Writer};
use axum::extract::Path;
use axum::response::{IntoResponse, Response};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

/// How long the form waits for the first record, so that it can show a refusal beside its fields.
const BEGIN_WAIT: Duration = Duration::from_secs(3);
/// The bytes of the first write, and of one after a pause for the quota. Each later write has twice as many.
const WRITE_BYTES_MIN: usize = 4 << 10;

/// A copy in progress. Dropping it ends its job, and logs the total.
struct Copying {
    request: PageRequest,
    job: Arc<CopyJob>,
    writer: Writer,
    quota: Quota,
    stop: CancellationToken,
    /// Cancelled at the first record that the target admits, and at the end.
    begun: CancellationToken,
    /// The records of the copies that this one continues.
    copied_before: u64,
    buffered_bytes: usize,
    write_bytes: usize,
    /// Whether a write has failed, so that it is unknown which records the target has.
    is_in_doubt: bool,
}

pub(super) async fn copy(Path(topic): Path<String>, submission: Submission) -> Response {
    let mut page = Address::new(format!("topics/{}/messages", encoded(&topic)));
    page.query = Fields::parse(submission.fields.get("question").as_bytes());
    let from = topic.clone();
    let query = page.query.clone();
    let work = move |submission: &Submission| match submission.text("after") {
        "" => begin(submission, &from, query),
        id => resume(submission, &from, id),
    };
    let started = submission.once_blocking(work).await;
    submission.respond_with(started, page, |request| show_rejected(request, topic)).await
}

/// Shows the search with its form again. If that page is not available, the form's error is the more useful one.
async fn show_rejected(request: PageRequest, topic: String) -> Response {
    let page = request.blocking(move |request| list::respond(request, &topic)).await;
    page.map_err(|error| request.rejection.map_or(error, |rejection| rejection.error.clone())).into_response()
}

/// Starts a new copy, and returns the address of its page.
fn begin(submission: &Submission, topic: &str, query: Fields) -> Result<String, HttpError> {
    let request = &submission.request;
    let slot = SearchSlot::take(request)?;
    topics::find_previewed(submission, topic, Operation::Read)?;
    let to = submission.text("to").to_owned();
    let order = CopyOrder { from: topic.into(), to, query, is_forced: submission.fields.has(FORCE) };
    let (job, begun) = start(submission, slot, order, CopyProgress::default())?;
    let _ = request.wait(async { timeout(BEGIN_WAIT, begun.cancelled()).await });
    let refusal = job.progress.lock().refusal.clone();
    refusal.map_or_else(|| Ok(job.address()), Err)
}

/// Continues the copy with this id from its cursor, unless that has been done. Returns the address of the page of the new one.
fn resume(submission: &Submission, topic: &str, id: &str) -> Result<String, HttpError> {
    let request = &submission.request;
    let earlier = request.running.searches.copies.find(request, topic, id)?;
    let mut successor = earlier.successor.lock();
    if let Some(address) = &*successor {
        return Ok(address.clone());
    }
    let progress = earlier.progress.lock().continued();
    let progress = progress.ok_or_else(|| HttpError::conflict("This copy cannot be continued."))?;
    let order =
        CopyOrder { is_forced: earlier.order.is_forced || submission.fields.has(FORCE), ..earlier.order.clone() };
    let (job, _) = start(submission, SearchSlot::take(request)?, order, progress)?;
    Ok(successor.insert(job.address()).clone())
}

/// Also returns [`Copying::begun`].
fn start(
    submission: &Submission,
    slot: SearchSlot,
    order: CopyOrder,
    mut progress: CopyProgress,
) -> Result<(Arc<CopyJob>, CancellationToken), HttpError> {
    let request = &submission.request;
    let query = Query::parse(request, &order.from, &order.query)?;
    let mut search = query.whole_search(request, progress.cursor.take(), Detail::Stored)?;
    search.examiner.presenter.check_unmasked("copy them")?;
    topics::find(request, &order.to, Operation::Write).map_err(|error| error.in_field("to"))?;
    let limit = submission.number("most", "the maximum number of copies")?;
    let limit = limit.ok_or_else(|| HttpError::invalid("most", "Enter the maximum number of copies."))?;
    search.limits.records = limit;
    let writer = request
        .wait(open_writer(request, &order))
        .map_err(|error| HttpError::conflict(format!("Could not open topic {}: {error}.", order.to)).in_field("to"))?;
    let copied_before = progress.copied;
    let job = Arc::new(CopyJob {
        id: slot.id,
        user: request.viewer.user().map(str::to_owned),
        order,
        limit,
        progress: Mutex::new(progress),
        ended: CancellationToken::new(),
        successor: Mutex::default(),
    });
    let begun = CancellationToken::new();
    let copying = Copying {
        request: request.clone(),
        job: job.clone(),
        writer,
        quota: Quota::new(request),
        stop: slot.stop.clone(),
        begun: begun.clone(),
        copied_before,
        buffered_bytes: 0,
        write_bytes: WRITE_BYTES_MIN,
        is_in_doubt: false,
    };
    search.spawn(request, slot, copying)?;
    request.running.searches.copies.add(job.clone());
    Ok((job, begun))
}

async fn open_writer(request: &PageRequest, order: &CopyOrder) -> Result<Writer, client::Error> {
    let options = write::Options {
        is_forced: order.is_forced,
        source: Some(order.from.clone()),
        is_read_denied: !request.allows(Operation::Read, Resource::Topic(&order.to)),
        subjects: subject_lookup(request),
        ..write::Options::default()
    };
    let target = Target::look_up(&request.admin, &order.to, request.now(), options).await?;
    let router = request.services().router_for(client(request), CLIENT_ID).with_timeout(CHANGE_TIMEOUT);
    Ok(Writer::new(target, Producer::with_router(router, &order.to).await?))
}

impl Copying {
    /// Keeps writes small while the quota is used up, because a large one would pass it before any pause.
    fn wait_for_quota(&mut self) -> Result<(), Halted> {
        while !self.stop.is_cancelled()
            && let Some(pause) = self.quota.write_pause()
        {
            self.write_bytes = WRITE_BYTES_MIN;
            self.request.wait(async { self.stop.run_until_cancelled(sleep(pause)).await });
        }
        if self.stop.is_cancelled() { Err(Halted) } else { Ok(()) }
    }

    fn flush(&mut self) -> Result<(), Halted> {
        self.buffered_bytes = 0;
        let flushed = self.request.wait(self.writer.flush());
        self.job.progress.lock().copied = self.copied_before + self.writer.sent();
        flushed.map_err(|error| self.fail_write(&error))
    }

    fn fail_write(&mut self, error: &client::Error) -> Halted {
        self.is_in_doubt = true;
        let cause = match error {
            client::Error::Refused(client::Refused { message: Some(message), .. }) => record_error(message).to_owned(),
            _ => error.to_string(),
        };
        let mut progress = self.job.progress.lock();
        progress.copied = self.copied_before + self.writer.sent();
        progress.fail(format!("Could not write to topic {}: {}.", self.job.order.to, cause.trim_end_matches('.')));
        Halted
    }

    /// Ends the copy before a record. If that is the first, the form shows the error.
    fn refuse(&self, error: HttpError) -> Halted {
        let mut progress = self.job.progress.lock();
        progress.fail(error.message.clone());
        progress.needs_force = error.field == Some(FORCE);
        progress.refusal = (!self.begun.is_cancelled()).then_some(error);
        Halted
    }
}

impl Output for Copying {
    fn record(&mut self, record: Record) -> Result<(), Halted> {
        let content = record.content.expect("a copy keeps the stored bytes");
        if self.buffered_bytes == 0 {
            self.wait_for_quota()?;
        }
        let headers: Vec<_> = content.headers.iter().map(|(name, value)| (name.as_slice(), value.as_deref())).collect();
        let copy = write::Record {
            key: content.key.as_deref(),
            value: content.value.as_deref(),
            headers: &headers,
            timestamp: record.time.0,
            place: Place::Source(record.partition),
        };
        let written = self.request.wait(self.writer.write(&copy));
        for note in self.writer.target.take_notes() {
            self.job.progress.lock().add_note(format!("Note: {note}."));
        }
        match written {
            Ok(()) => self.begun.cancel(),
            Err(write::Error::Client(error)) => return Err(self.fail_write(&error)),
            Err(write::Error::Objection(objection)) => {
                let sentence = format!(
                    "Cannot copy partition {}, offset {}: {objection}. To accept that, tick “{FORCE_LABEL}”.",
                    record.partition, record.offset
                );
                return Err(self.refuse(HttpError::conflict(sentence).in_field(FORCE)));
            }
        }
        self.buffered_bytes += content.bytes() + 1;
        if self.buffered_bytes < self.write_bytes {
            return Ok(());
        }
        self.write_bytes = self.write_bytes.saturating_mul(2);
        self.flush()
    }

    fn checkpoint(&mut self, _: Progress, _: &Cursor) -> Result<(), Halted> {
        // The router reaches other leaders as the inter-broker user.
        let allowed = self.request.authorize(Operation::Write, Resource::Topic(&self.job.order.to));
        allowed.map_err(|error| self.refuse(error))?;
        if self.buffered_bytes > 0 { self.flush() } else { Ok(()) }
    }

    fn gap(&mut self, gap: &Gap) -> Result<(), Halted> {
        let error = gap_error(&self.request, gap);
        if !self.begun.is_cancelled() && matches!(gap.cause, Cause::NoLeader | Cause::Failed(_)) {
            return Err(self.refuse(error));
        }
        self.job.progress.lock().add_gap(&gap.cause, error.message);
        Ok(())
    }

    fn end(mut self, ending: Ending) {
        let is_written = !self.is_in_doubt && self.flush().is_ok();
        let mut progress = self.job.progress.lock();
        let is_replaced = |verdict: &Verdict| verdict.gaps().iter().any(|gap| gap.cause == Cause::TopicReplaced);
        let has_rest = !ending.cursor.is_at_end() && !ending.verdict.as_ref().is_ok_and(is_replaced);
        progress.state = match &ending.verdict {
            _ if progress.state == CopyState::Failed => CopyState::Failed,
            _ if progress.has_gaps() => CopyState::Incomplete,
            Ok(Verdict::Incomplete(..)) => CopyState::Incomplete,
            Ok(Verdict::Complete) => CopyState::Finished,
            Ok(Verdict::More(_)) if !ending.was_stopped => CopyState::Limited,
            Ok(Verdict::More(_)) | Err(Halted) => CopyState::Stopped,
        };
        progress.cursor = (is_written && has_rest).then_some(ending.cursor);
    }
}

impl Drop for Copying {
    fn drop(&mut self) {
        let mut progress = self.job.progress.lock();
        if progress.state == CopyState::Running {
            progress.fail("The copy was interrupted.".into());
        }
        drop(progress);
        let records = self.writer.sent();
        info!(topic = self.job.order.to, records, user = self.request.viewer.user(), "records copied from the console");
        self.job.ended.cancel();
        self.begun.cancel();
    }
}
