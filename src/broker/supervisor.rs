//! The background tasks of a node. If one ends before the node stops, the whole node fails.

use crate::runtime::logging::error;
use crate::runtime::{Task, spawn};
use futures_util::future::BoxFuture;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// Runs tasks until the node stops, and keeps the first failure.
#[derive(Default)]
pub(super) struct Supervisor {
    pub(super) stop: CancellationToken,
    failure: watch::Sender<Option<String>>,
}

impl Supervisor {
    /// Runs a task that must not end.
    pub(super) fn run(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.fail_with(async {
            task.await;
            "a background task ended".into()
        });
    }

    /// Runs the tasks of a part of the node.
    pub(super) fn run_all(&self, tasks: Vec<Task>) {
        tasks.into_iter().for_each(|task| self.run(task));
    }

    /// Runs a task that ends only with the reason for a failure.
    pub(super) fn fail_with(&self, task: impl Future<Output = String> + Send + 'static) {
        self.spawn(Box::pin(task));
    }

    /// Takes a box, so that tokio's code for tasks is compiled once.
    fn spawn(&self, task: BoxFuture<'static, String>) {
        let task = spawn(self.stop.clone().run_until_cancelled_owned(task));
        let (stop, failure) = (self.stop.clone(), self.failure.clone());
        tokio::spawn(async move {
            let reason = match task.await {
                Ok(Some(reason)) if !stop.is_cancelled() => reason,
                Ok(_) => return,
                // Its runtime has ended.
                Err(e) if e.is_cancelled() => return,
                Err(e) => format!("a background task panicked: {e}"),
            };
            error!(error = reason, "broker failed");
            failure.send_if_modified(|known| known.is_none() && known.replace(reason).is_none());
        });
    }

    /// Follows the first failure, without keeping the node alive.
    pub(super) fn subscribe(&self) -> watch::Receiver<Option<String>> {
        self.failure.subscribe()
    }

    /// Waits for the first failure.
    pub(super) async fn failed(&self) -> String {
        let mut failure = self.failure.subscribe();
        let reason = failure.wait_for(Option::is_some).await.expect("the sender is a field of self");
        reason.clone().expect("`wait_for` returned because there is a reason")
    }

    /// Waits for a step of the start that depends on background tasks.
    pub(super) async fn unless_failed<T>(&self, step: impl Future<Output = Result<T, String>>) -> Result<T, String> {
        tokio::select! {
            biased;
            done = step => done,
            reason = self.failed() => Err(reason),
        }
    }
}
