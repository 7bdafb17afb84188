//! Reports a failure inside openraft to the broker.
//!
//! Invariants:
//! * only the first failure is kept, and none after [`Failure::expect_end`];
//! * each part that must live as long as openraft has a [`Lifeline`], because openraft continues after a panic in its state machine.

use crate::runtime::Watched;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::watch;

/// The first failure of the quorum. Clones share it.
#[derive(Clone)]
pub(super) struct Failure {
    reason: watch::Sender<Option<Arc<str>>>,
    ending: Arc<AtomicBool>,
}

impl Failure {
    pub(super) fn new() -> Failure {
        Failure { reason: watch::Sender::new(None), ending: Arc::default() }
    }

    /// Reports a failure, unless the end is expected or another failure came first.
    pub(super) fn report(&self, reason: impl Into<Arc<str>>) {
        if !self.is_ending() {
            let reason = reason.into();
            self.reason.send_if_modified(|first| first.is_none() && first.replace(reason).is_none());
        }
    }

    /// Marks the beginning of an intended stop.
    pub(super) fn expect_end(&self) {
        self.ending.store(true, Ordering::Release);
    }

    /// Whether an intended stop has begun.
    pub(super) fn is_ending(&self) -> bool {
        self.ending.load(Ordering::Acquire)
    }

    pub(super) fn has_failed(&self) -> bool {
        self.reason.current().is_some()
    }

    /// Waits for the first failure.
    pub(super) async fn wait(&self) -> Arc<str> {
        let mut reasons = self.reason.subscribe();
        let reason = reasons.wait_for(Option::is_some).await.ok().and_then(|reason| reason.clone());
        match reason {
            Some(reason) => reason,
            None => std::future::pending().await,
        }
    }

    /// A lifeline of the part called `part`.
    pub(super) fn lifeline(&self, part: &'static str) -> Lifeline {
        Lifeline { part, failure: self.clone() }
    }
}

/// Reports a failure when it is dropped before the end is expected.
pub(super) struct Lifeline {
    part: &'static str,
    failure: Failure,
}

impl Drop for Lifeline {
    fn drop(&mut self) {
        let how = if std::thread::panicking() { "panicked" } else { "ended" };
        self.failure.report(format!("the {} {how}", self.part));
    }
}
