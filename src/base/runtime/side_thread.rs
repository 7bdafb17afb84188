//! A thread with a runtime of its own, for work that must continue while all workers wait for a disk.

use std::io;
use tokio::runtime::{Builder, Handle};
use tokio_util::sync::CancellationToken;

/// Starts the thread. It drops its tasks and ends when `stop` is cancelled.
///
/// # Errors
/// The process is out of threads or file descriptors.
pub fn start_side_thread(name: &str, stop: CancellationToken) -> io::Result<Handle> {
    let (started, start) = std::sync::mpsc::sync_channel(1);
    std::thread::Builder::new().name(name.into()).spawn(move || {
        match Builder::new_current_thread().enable_all().build() {
            Ok(runtime) => {
                let _ = started.send(Ok(runtime.handle().clone()));
                runtime.block_on(stop.cancelled());
                runtime.shutdown_background();
            }
            Err(error) => drop(started.send(Err(error))),
        }
    })?;
    start.recv().map_err(io::Error::other)?
}
