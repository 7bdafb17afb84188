//! Runs blocking work on tokio's pool, or limits how much of it runs at the same time.
//!
//! Work with a permit runs on the thread of the task that requests it. Before that, tokio moves the other tasks of this worker to another thread.
//!
//! Invariants:
//! * the caller waits for the work, so the requests of a connection keep their order;
//! * a task that waits for a permit holds no lock.
//!
//! Called by `server::api`, `net` and `server`.

use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::{Semaphore, SemaphorePermit, TryAcquireError};
use tokio::task::{JoinHandle, block_in_place};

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

/// Starts `work` on the pool of blocking threads. Unlike tokio's function, this one can be simulated.
pub fn spawn_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> JoinHandle<T> {
    #[cfg(debug_assertions)]
    if let Some(simulation) = super::simulation::current() {
        let delay = simulation.delay_blocking(super::simulation::process(), std::any::type_name_of_val(&work));
        return super::task::spawn(async move {
            delay.await;
            work()
        });
    }
    // tokio compiles its whole task once for each type of closure.
    tokio::task::spawn_blocking(Box::new(work) as Box<dyn FnOnce() -> T + Send>)
}

/// Runs `work` on the pool of blocking threads, and passes its panic on. The work continues if the future is dropped.
pub async fn on_blocking_pool<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match spawn_blocking(work).await.map_err(|error| error.try_into_panic()) {
        Ok(done) => done,
        Err(Ok(panic)) => std::panic::resume_unwind(panic),
        // The runtime is stopping, and drops the caller too.
        Err(Err(_)) => std::future::pending().await,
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
