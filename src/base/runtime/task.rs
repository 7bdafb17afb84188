//! Starts the tasks of a node, so that a simulation can freeze them together.

use std::pin::Pin;
use tokio::task::JoinHandle;

/// A task that runs until the node stops. If it ends earlier, the node fails.
pub type Task = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Starts a task. Unlike with tokio's function, it belongs to the caller's process in a simulation.
pub fn spawn<T: Send + 'static>(task: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    spawn_boxed(Box::pin(task))
}

/// tokio compiles its whole task once for each type of future.
fn spawn_boxed<T: Send + 'static>(task: Pin<Box<dyn Future<Output = T> + Send>>) -> JoinHandle<T> {
    let task = tokio::spawn(in_process(task));
    #[cfg(debug_assertions)]
    super::simulation::adopt(task.abort_handle());
    task
}

/// Prepares a task for another way to [`spawn`] it. Outside of a simulation, this does nothing.
#[inline(always)]
pub fn in_process<F: Future>(task: F) -> impl Future<Output = F::Output> {
    #[cfg(debug_assertions)]
    let task = super::simulation::InProcess::inherit(task);
    task
}
