//! The memory budget for requests that are still arriving (`queued.max.request.bytes`).
//!
//! Invariants:
//! * an incomplete request is charged in full before more of it is read. A connection with a charge can therefore always finish, and two
//!   half-read requests never wait for each other;
//! * a charge is returned when its request was handled or the connection closed;
//! * while the budget is exhausted, connections without a charge read only a little;
//! * a connection that stalls exchanges its charge for one of a second, smaller budget, which covers only what has arrived. Nobody waits for
//!   that budget. If it has no room, the connection keeps its charge, and checks whether others wait for it ([`Budget::is_contended`]).

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The granularity of the budget in bytes.
const UNIT_BYTES: usize = 1024;
/// The budget for each pooled buffer. A new buffer has a quarter of this size, and grows for larger requests.
const BYTES_PER_BUFFER: usize = 2 << 20;
/// Stalled requests get this part of the budget in addition.
const STALLED_PART: usize = 4;
const BUFFERS_MIN: usize = 32;

/// The shared memory budget. Clones refer to the same budget.
#[derive(Clone, Debug)]
pub struct Budget {
    units: Arc<Semaphore>,
    stalled_units: Arc<Semaphore>,
    total: u32,
    waiting: Arc<AtomicUsize>,
}

/// Counts a waiting connection until dropped.
struct Waiter<'a>(&'a AtomicUsize);

impl<'a> Waiter<'a> {
    fn new(count: &'a AtomicUsize) -> Waiter<'a> {
        count.fetch_add(1, Ordering::Relaxed);
        Waiter(count)
    }
}

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// A part of the budget, returned on drop.
#[derive(Debug)]
pub struct Charge {
    permit: OwnedSemaphorePermit,
}

impl Charge {
    /// Releases the part of the charge that exceeds `bytes`.
    pub(super) fn shrink_to(&mut self, bytes: usize) {
        drop(self.permit.split(self.permit.num_permits().saturating_sub(bytes.div_ceil(UNIT_BYTES))));
    }
}

impl Budget {
    /// Creates a budget of `bytes`. A larger request takes all of it.
    pub fn new(bytes: usize) -> Budget {
        let units = bytes.div_ceil(UNIT_BYTES);
        let total = u32::try_from(units.min(Semaphore::MAX_PERMITS)).unwrap_or(u32::MAX);
        let [units, stalled_units] = [1, STALLED_PART].map(|part| Arc::new(Semaphore::new(total as usize / part)));
        Budget { units, stalled_units, total, waiting: Arc::default() }
    }

    /// Whether the budget is used up. Memory that is returned goes to connections that wait.
    pub fn is_exhausted(&self) -> bool {
        self.units.available_permits() == 0
    }

    /// Whether so much is charged that buffers should not be larger than their contents.
    pub(super) fn is_scarce(&self) -> bool {
        self.units.available_permits() < self.total as usize / 4 * 3
    }

    /// How many pooled buffers may exist beside the charges.
    pub(super) fn buffers_max(&self) -> usize {
        BUFFERS_MIN.max(self.total as usize / (BYTES_PER_BUFFER / UNIT_BYTES))
    }

    /// Waits until `bytes` are free, in the order of calls.
    pub async fn charge(&self, bytes: usize) -> Charge {
        let units = u32::try_from(bytes.div_ceil(UNIT_BYTES)).unwrap_or(u32::MAX).min(self.total);
        let _waiter = Waiter::new(&self.waiting);
        let permit = self.units.clone().acquire_many_owned(units).await.expect("the semaphore is never closed");
        Charge { permit }
    }

    /// Charges the buffer of a stalled request, if there is room for it.
    pub(super) fn try_charge_stalled(&self, bytes: usize) -> Option<Charge> {
        let units = u32::try_from(bytes.div_ceil(UNIT_BYTES)).ok()?;
        Some(Charge { permit: self.stalled_units.clone().try_acquire_many_owned(units).ok()? })
    }

    /// Whether any connection waits for memory.
    pub fn is_contended(&self) -> bool {
        self.waiting.load(Ordering::Relaxed) > 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_frame_waits_until_the_budget_has_room_for_it() {
        let budget = Budget::new(10 * UNIT_BYTES);
        let first = budget.charge(8 * UNIT_BYTES).await;
        let second = tokio::spawn({
            let budget = budget.clone();
            async move { budget.charge(4 * UNIT_BYTES).await }
        });
        tokio::task::yield_now().await;
        assert!(!second.is_finished() && budget.is_contended());
        assert!(budget.is_exhausted(), "free units are reserved for the waiting connection");
        drop(first);
        drop(second.await.unwrap());
        assert!(!budget.is_exhausted() && !budget.is_contended());
    }
}
