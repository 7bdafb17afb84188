//! Runs a [`Scan`] for a viewer: the records of a page, a download or a copy.
//!
//! Invariants:
//! * the viewer's rights and quotas are checked before each chunk, because the router reaches other brokers as the inter-broker user;
//! * a search runs on its own thread, which yields to the broker's threads;
//! * it ends when its [`Output`] does, when the broker stops and after its time limit. It can be continued from its cursor.

use super::examiner::Examiner;
use super::record::Record;
use super::searches::SearchSlot;
use crate::console::quota::Quota;
use crate::console::request::PageRequest;
use crate::error::HttpError;
use crate::metadata::ClusterImage;
use crate::security::{Operation, Resource};
use crate::system::{lower_thread_priority, thread_time};
use crate::tools::scan::{self, Cause, Cursor, Examined, Flow, Gap, Limits, Progress, Scan, Verdict, Visitor, Wait};
use axum::http::StatusCode;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::block_in_place;
use tokio_util::sync::CancellationToken;

/// Tokens and certificates expire without a change of the metadata, so a check is repeated after this time.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// While a quota pauses a search, it checks this often whether it must end.
const PAUSE_STEP: Duration = Duration::from_millis(200);

/// A search that has not begun to read.
pub(super) struct Search {
    pub(super) scan: Scan,
    pub(super) limits: Limits,
    pub(super) examiner: Examiner,
    pub(super) permit: Permit,
    pub(super) quota: Quota,
}

/// Receives the results of a search. Its methods may block.
pub(super) trait Output: Send + 'static {
    fn record(&mut self, record: Record) -> Result<(), Halted>;

    /// Called before each chunk, and regularly while the search waits. It has received all records that the cursor has passed.
    fn checkpoint(&mut self, progress: Progress, cursor: &Cursor) -> Result<(), Halted>;

    fn gap(&mut self, gap: &Gap) -> Result<(), Halted>;

    fn waits(&mut self, _: Wait<'_>) {}

    /// Called once the viewer's slot is free, so that their next search can take it.
    fn end(self, ending: Ending);
}

/// An output takes no more results.
#[derive(Debug)]
pub(super) struct Halted;

/// How a search has ended.
pub(super) struct Ending {
    pub(super) verdict: Result<Verdict, Halted>,
    pub(super) cursor: Cursor,
    pub(super) progress: Progress,
    /// Whether the viewer has stopped it, or the broker stops.
    pub(super) was_stopped: bool,
    /// Why the conditions may not mean what the user wants.
    pub(super) hints: Vec<String>,
}

impl Search {
    pub(super) fn spawn(self, request: &PageRequest, slot: SearchSlot, output: impl Output) -> Result<(), HttpError> {
        let request = request.clone();
        let work = move || {
            lower_thread_priority();
            let mut output = output;
            let ending = self.run(&request, &slot.stop, &mut output);
            drop(slot);
            output.end(ending);
        };
        std::thread::Builder::new().name("search".into()).spawn(work).map(drop).map_err(|error| {
            HttpError::new(StatusCode::SERVICE_UNAVAILABLE, format!("Could not start the search: {error}."))
        })
    }

    fn run(self, request: &PageRequest, stop: &CancellationToken, output: &mut impl Output) -> Ending {
        let Search { mut scan, limits, examiner, permit, quota } = self;
        let meter = Meter { quota, bytes: 0, thread_time: thread_time(), paused_until: Instant::now() };
        let mut run = Run { examiner, permit, meter, stop, deadline: limits.deadline, output };
        let verdict = request.wait(scan.run(limits, &mut run));
        let progress = scan.progress();
        run.meter.charge(progress);
        let hints = run.examiner.hints();
        Ending { verdict, cursor: scan.cursor().clone(), progress, was_stopped: stop.is_cancelled(), hints }
    }
}

/// The console's part of a scan. The scan calls it inside the runtime, which it leaves to wait for the registry or the output.
struct Run<'a, O> {
    examiner: Examiner,
    permit: Permit,
    meter: Meter,
    stop: &'a CancellationToken,
    deadline: Option<Instant>,
    output: &'a mut O,
}

impl<O: Output> Run<'_, O> {
    fn flow(&mut self) -> Flow {
        self.flow_unless(self.deadline.is_some_and(|at| at <= Instant::now()))
    }

    fn flow_unless(&mut self, is_late: bool) -> Flow {
        match self.permit.check() {
            Err(error) => Flow::Abort(Cause::AccessWithdrawn(error)),
            Ok(()) if is_late || self.stop.is_cancelled() => Flow::Stop,
            Ok(()) => Flow::Continue,
        }
    }

    /// The pause is that for the chunks before this one, so a read that fits into one chunk does not wait.
    fn pause_for_quota(&mut self, progress: Progress, cursor: &Cursor) -> Result<Flow, Halted> {
        loop {
            self.output.checkpoint(progress, cursor)?;
            let flow = self.flow();
            let pause = self.meter.paused_until.saturating_duration_since(Instant::now());
            if pause.is_zero() || cursor.is_at_end() || !matches!(flow, Flow::Continue) {
                self.meter.charge(progress);
                return Ok(flow);
            }
            std::thread::sleep(pause.min(PAUSE_STEP));
        }
    }
}

impl<O: Output> Visitor for Run<'_, O> {
    type Item = Box<Record>;
    type Error = Halted;

    fn examine(&mut self, record: &scan::Record<'_>) -> Result<Examined<Box<Record>>, Halted> {
        // The scan has just looked at the clock.
        Ok(match self.flow_unless(false) {
            Flow::Continue => block_in_place(|| self.examiner.examine(record)),
            Flow::Stop => Examined::Stop,
            Flow::Abort(cause) => Examined::Gap(cause),
        })
    }

    fn take(&mut self, record: Box<Record>) -> Result<(), Halted> {
        block_in_place(|| self.output.record(*record))
    }

    fn checkpoint(&mut self, progress: Progress, cursor: &Cursor) -> impl Future<Output = Result<Flow, Halted>> {
        std::future::ready(block_in_place(|| self.pause_for_quota(progress, cursor)))
    }

    fn gap(&mut self, gap: &Gap) -> Result<Flow, Halted> {
        block_in_place(|| self.output.gap(gap)).map(|()| Flow::Continue)
    }

    fn waits(&mut self, wait: Wait<'_>) {
        block_in_place(|| self.output.waits(wait));
    }
}

/// What a search has charged to its viewer's quotas.
struct Meter {
    quota: Quota,
    bytes: u64,
    thread_time: Duration,
    paused_until: Instant,
}

impl Meter {
    fn charge(&mut self, progress: Progress) {
        let since = std::mem::replace(&mut self.thread_time, thread_time());
        let for_time = self.quota.charge_used_time(self.thread_time.saturating_sub(since));
        let for_bytes = self.quota.charge_read(progress.bytes - std::mem::replace(&mut self.bytes, progress.bytes));
        self.paused_until = Instant::now() + for_time.max(for_bytes).unwrap_or_default();
    }
}

/// A viewer's right to read one topic. A live view or a download can outlast the ACL or the credential that began it.
pub(super) struct Permit {
    request: PageRequest,
    topic: String,
    /// The metadata and the time of the last check.
    checked: Option<(Arc<ClusterImage>, Instant)>,
}

impl Permit {
    pub(super) fn new(request: &PageRequest, topic: &str) -> Permit {
        Permit { request: request.clone(), topic: topic.into(), checked: None }
    }

    /// Cheap enough for each record.
    ///
    /// # Errors
    /// Why the viewer may no longer read the topic.
    fn check(&mut self) -> Result<(), String> {
        let image = self.request.services().image();
        if self.checked.as_ref().is_some_and(|(known, at)| Arc::ptr_eq(known, &image) && at.elapsed() < CHECK_INTERVAL)
        {
            return Ok(());
        }
        if !self.request.viewer.credential.is_valid(&image) {
            return Err("Your login is no longer valid. Reload the page, and log in again.".into());
        }
        self.request.authorize(Operation::Read, Resource::Topic(&self.topic)).map_err(|error| error.message)?;
        self.checked = Some((image, Instant::now()));
        Ok(())
    }
}
