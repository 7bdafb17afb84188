//! Limits the memory of responses that their clients have not taken yet. Slices of files take none.
//!
//! Invariants:
//! * a fetch never waits for memory. It ends early, and may always copy [`FREE_BYTES`] or one batch;
//! * consumers, followers and other responses have a budget each, so that slow consumers delay neither replication nor metadata.

use crate::config::MaxMemory;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::sync::{Mutex, Notify};

/// A response of up to this size is not charged. Each connection keeps such a buffer anyway.
pub(crate) const FREE_BYTES: usize = 64 << 10;

/// Which budget a response uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResponseKind {
    ForConsumer,
    ForFollower,
    Other,
}

/// The budgets of a node.
#[derive(Debug)]
pub struct ResponseMemory([Arc<ResponseBudget>; 3]);

#[derive(Debug, Default)]
pub struct ResponseBudget {
    total_bytes: usize,
    used_bytes: AtomicUsize,
    /// Held by the first response that waits for room.
    turn: Mutex<()>,
    released: Notify,
}

/// A part of a budget, returned on drop.
#[derive(Debug)]
pub struct ResponseCharge {
    budget: Arc<ResponseBudget>,
    bytes: usize,
}

impl ResponseMemory {
    pub(super) fn new(memory: MaxMemory) -> ResponseMemory {
        let total_bytes = usize::try_from(memory.response_bytes()).unwrap_or(usize::MAX);
        ResponseMemory(
            [2, 4, 4].map(|part| Arc::new(ResponseBudget { total_bytes: total_bytes / part, ..Default::default() })),
        )
    }

    pub fn budget(&self, kind: ResponseKind) -> &Arc<ResponseBudget> {
        &self.0[kind as usize]
    }
}

impl ResponseBudget {
    /// How many bytes a new response may copy. It leaves half of the room to the next ones.
    pub fn allowance(&self) -> usize {
        (self.room() / 2).max(FREE_BYTES)
    }

    pub fn is_spent(&self) -> bool {
        self.room() == 0
    }

    /// Charges bytes that are in memory already, even beyond the budget.
    pub fn charge(self: &Arc<Self>, bytes: usize) -> ResponseCharge {
        self.used_bytes.fetch_add(bytes, Ordering::Relaxed);
        ResponseCharge { budget: self.clone(), bytes }
    }

    /// Waits until the budget is no longer spent, in the order of calls.
    pub async fn wait_for_room(&self) {
        let _turn = self.turn.lock().await;
        loop {
            let released = self.released.notified();
            if !self.is_spent() {
                return;
            }
            released.await;
        }
    }

    /// Whether a response waits for room.
    pub fn is_contended(&self) -> bool {
        self.is_spent() && self.turn.try_lock().is_err()
    }

    fn room(&self) -> usize {
        self.total_bytes.saturating_sub(self.used_bytes.load(Ordering::Relaxed))
    }
}

impl Drop for ResponseCharge {
    fn drop(&mut self) {
        self.budget.used_bytes.fetch_sub(self.bytes, Ordering::Relaxed);
        self.budget.released.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::future::poll_immediate;
    use std::pin::pin;

    #[tokio::test]
    async fn a_spent_budget_shortens_fetches_and_delays_only_its_own_responses() {
        let memory = ResponseMemory::new(MaxMemory::Bytes(64 << 20));
        let [consumers, other] = [ResponseKind::ForConsumer, ResponseKind::Other].map(|kind| memory.budget(kind));
        assert_eq!(consumers.allowance(), 4 << 20);
        let _fetched = consumers.charge(9 << 20);
        assert_eq!(consumers.allowance(), FREE_BYTES);
        assert!(poll_immediate(other.wait_for_room()).await.is_some());
        let charge = other.charge(4 << 20);
        let mut waiting = pin!(other.wait_for_room());
        assert!(poll_immediate(waiting.as_mut()).await.is_none() && other.is_contended());
        drop(charge);
        assert!(poll_immediate(waiting).await.is_some() && !other.is_contended());
    }
}
