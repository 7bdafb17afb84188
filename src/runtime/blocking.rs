//! Limits how much blocking work runs at the same time.
//!
//! The work runs on the thread of the task that requests it. Before that, tokio moves the other tasks of this worker to another thread.
//!
//! Invariants:
//! * the caller waits for the work, so the requests of a connection keep their order;
//! * a task that waits for a permit holds no lock.
//!
//! Called by `server::api`, `net` and `server`.

use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::{Semaphore, SemaphorePermit, TryAcquireError};
use tokio::task::block_in_place;

/// The permits for one kind of blocking work.
#[derive(Debug)]
pub struct BlockingPermits(Semaphore);

/// The permission to run blocking work, returned on drop.
#[derive(Debug)]
pub struct BlockingPermit<'a> {
    _permit: SemaphorePermit<'a>,
}

impl BlockingPermits {
    /// Creates `count` permits.
    pub fn new(count: usize) -> BlockingPermits {
        BlockingPermits(Semaphore::new(count))
    }

    /// Returns a permit if one is free.
    pub fn try_take(&self) -> Option<BlockingPermit<'_>> {
        match self.0.try_acquire() {
            Ok(permit) => Some(BlockingPermit { _permit: permit }),
            Err(TryAcquireError::NoPermits) => None,
            Err(TryAcquireError::Closed) => unreachable!("the semaphore is never closed"),
        }
    }

    /// Waits for a permit, in the order of calls.
    pub async fn take(&self) -> BlockingPermit<'_> {
        BlockingPermit { _permit: self.0.acquire().await.expect("the semaphore is never closed") }
    }
}

impl BlockingPermit<'_> {
    /// Runs `work` on this thread after moving the worker's other tasks to another one.
    pub fn run_blocking<T>(&self, work: impl FnOnce() -> T) -> T {
        leave_worker(work)
    }
}

/// Runs `work` on this thread. If that is a worker, its other tasks move to another thread first.
pub(super) fn leave_worker<T>(work: impl FnOnce() -> T) -> T {
    match Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => block_in_place(work),
        // A runtime with a single thread has no other thread for the tasks.
        _ => work(),
    }
}
