//! The requests of a connection that have taken effect, and whose responses wait for replicas or the disk.
//!
//! Invariants:
//! * they all have one API, and are answered in order;
//! * their size is limited, not their number: a slow disk needs many small requests for each sync.

use super::{Answered, CloseReason, Connection, REQUEST_COST_BYTES};
use crate::api::records::produce::DelayedProduce;
use crate::api::{Client, Handlers};
use crate::wire::ApiKey;
use futures_util::FutureExt;
use std::collections::VecDeque;
use tokio_util::task::AbortOnDropHandle;

/// Bytes of Produce requests that may be unanswered at a time.
pub(super) const PRODUCE_BYTES_MAX: usize = 8 << 20;
/// The same for commits, which stay in memory while they wait.
const COMMIT_BYTES_MAX: usize = 1 << 20;

/// A response, and what the statistics need to know about it.
pub(super) type Answer = Result<(Vec<u8>, Answered), CloseReason>;

#[derive(Default)]
pub(super) struct Waiting {
    produces: VecDeque<DelayedProduce>,
    commits: VecDeque<DelayedCommit>,
    /// Each request counts with its size and [`REQUEST_COST_BYTES`].
    bytes: usize,
}

/// An OffsetCommit or ShareAcknowledge request. It has a task, because others may wait for a lock that its handler holds.
pub(super) struct DelayedCommit {
    pub(super) api: ApiKey,
    pub(super) request_bytes: usize,
    pub(super) task: AbortOnDropHandle<Answer>,
}

impl Connection {
    /// Waits until all earlier requests are answered.
    pub(super) async fn answer_waiting(&mut self) -> Result<(), CloseReason> {
        while !self.waiting.is_empty() {
            // Send finished responses first: the next one may take a while.
            self.flush().await?;
            let answer = tokio::select! {
                biased;
                answer = self.waiting.next(&self.handlers, &self.client) => answer,
                () = &mut self.stop => return Err(CloseReason::Stopped),
            };
            self.take_answer(answer)?;
        }
        Ok(())
    }

    /// Takes the response to the first request, and those that are ready behind it. A producer that gets them together also sends its
    /// next requests together, and the followers copy these with one fetch.
    pub(super) fn take_answer(&mut self, first: Answer) -> Result<(), CloseReason> {
        self.push_answer(first)?;
        self.take_ready_answers()
    }

    pub(super) fn take_ready_answers(&mut self) -> Result<(), CloseReason> {
        while self.waiting.is_next_ready()
            && let Some(answer) = self.waiting.next(&self.handlers, &self.client).now_or_never()
        {
            self.push_answer(answer)?;
        }
        Ok(())
    }

    fn push_answer(&mut self, answer: Answer) -> Result<(), CloseReason> {
        // Responses come in order, so none may follow a missing one.
        let (frame, answered) = answer.inspect_err(|_| self.waiting = Waiting::default())?;
        self.out.bytes.extend_from_slice(&frame);
        self.record_answered(answered);
        Ok(())
    }
}

impl Waiting {
    pub(super) fn is_empty(&self) -> bool {
        self.bytes == 0
    }

    /// Whether a request of this API may begin before these are answered.
    pub(super) fn admits(&self, api: ApiKey) -> bool {
        self.is_empty() || api == self.commits.front().map_or(ApiKey::Produce, |commit| commit.api)
    }

    pub(super) fn has_room(&self) -> bool {
        self.bytes < if self.commits.is_empty() { PRODUCE_BYTES_MAX } else { COMMIT_BYTES_MAX }
    }

    /// Lets `handle` add Produce requests. Returns its result, and how many it has added.
    pub(super) fn add_produces<T>(&mut self, handle: impl FnOnce(&mut VecDeque<DelayedProduce>) -> T) -> (T, usize) {
        let before = self.produces.len();
        let handled = handle(&mut self.produces);
        self.bytes +=
            self.produces.range(before..).map(|added| added.request_bytes + REQUEST_COST_BYTES).sum::<usize>();
        (handled, self.produces.len() - before)
    }

    pub(super) fn add_commit(&mut self, commit: DelayedCommit) {
        self.bytes += commit.request_bytes + REQUEST_COST_BYTES;
        self.commits.push_back(commit);
    }

    /// Whether the first request has succeeded. This is cheaper than to begin a wait for [`next`](Waiting::next).
    pub(super) fn is_next_ready(&self) -> bool {
        self.produces.front().is_some_and(DelayedProduce::is_acknowledged)
            || self.commits.front().is_some_and(|commit| commit.task.is_finished())
    }

    /// Waits for the response to the first request. Never returns if there is none.
    pub(super) async fn next(&mut self, handlers: &Handlers, client: &Client) -> Answer {
        if let Some(front) = self.commits.front_mut() {
            let joined = (&mut front.task).await;
            self.bytes -= front.request_bytes + REQUEST_COST_BYTES;
            self.commits.pop_front();
            return joined.unwrap_or_else(|error| match error.try_into_panic() {
                Ok(panic) => std::panic::resume_unwind(panic),
                Err(_) => Err(CloseReason::Stopped),
            });
        }
        let Some(front) = self.produces.front_mut() else { return std::future::pending().await };
        let frame = front.complete(handlers.services(), client).await;
        let DelayedProduce { version, received_at, since, request_bytes, .. } =
            self.produces.pop_front().expect("the queue has a front");
        self.bytes -= request_bytes + REQUEST_COST_BYTES;
        Ok((frame, Answered { api: ApiKey::Produce, version, received_at, waited: since.elapsed(), count: 1 }))
    }
}
