//! The thread on which a process sends and answers pings.

use crate::runtime::logging::warn;
use crate::runtime::start_side_thread;
use std::sync::OnceLock;
use tokio::runtime::Handle;
use tokio::task::AbortHandle;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

/// The thread for signs of life, and the identity of the process. The thread ends when this is dropped.
#[derive(Debug)]
pub struct Liveness {
    process: u64,
    thread: OnceLock<Option<Handle>>,
    stop: CancellationToken,
}

/// Aborts a task when it is dropped.
pub(super) struct OwnedTask(pub(super) AbortHandle);

impl Default for Liveness {
    fn default() -> Liveness {
        // The leading bit gives all messages the same length, which a repeatable simulation needs.
        let process = Uuid::new_v4().as_u64_pair().1 >> 2 | 1 << 62;
        Liveness { process, thread: OnceLock::new(), stop: CancellationToken::new() }
    }
}

impl Liveness {
    /// A number that differs between the processes of a node.
    pub fn process(&self) -> u64 {
        self.process
    }

    /// The runtime of the thread, which the first call starts. `None` if there is no thread, and the caller's runtime must do.
    pub fn thread(&self) -> Option<&Handle> {
        #[cfg(debug_assertions)]
        if crate::runtime::simulation::current().is_some() {
            return None;
        }
        let start = || {
            start_side_thread("liveness", self.stop.clone())
                .inspect_err(|error| warn!(%error, "could not start the thread for pings"))
                .ok()
        };
        self.thread.get_or_init(start).as_ref()
    }

    /// Starts a task on the thread.
    pub(super) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) -> OwnedTask {
        let runtime = self.thread().cloned().unwrap_or_else(Handle::current);
        OwnedTask(runtime.spawn(crate::runtime::in_process(task)).abort_handle())
    }
}

impl Drop for Liveness {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

impl Drop for OwnedTask {
    fn drop(&mut self) {
        self.0.abort();
    }
}
