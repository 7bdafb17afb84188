//! Files and directories that have been renamed and will be deleted after `file.delete.delay.ms`.

use crate::types::TimestampMs;
use parking_lot::Mutex;
use std::path::PathBuf;

/// Paths to delete, and when, by the [steady clock](crate::runtime::Clock::steady).
#[derive(Debug, Default)]
pub(super) struct PendingDeletions(Mutex<Vec<(TimestampMs, PathBuf)>>);

impl PendingDeletions {
    pub(super) fn push(&self, due: TimestampMs, path: PathBuf) {
        self.0.lock().push((due, path));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.lock().is_empty()
    }

    /// The paths that are due.
    pub(super) fn due(&self, now: TimestampMs) -> Vec<PathBuf> {
        self.0.lock().iter().filter(|(due, _)| *due <= now).map(|(_, path)| path.clone()).collect()
    }

    /// Removes the paths that are due from the list. Returns them, and the time at which the next one will be due.
    pub(super) fn take_due(&self, now: TimestampMs) -> (Vec<PathBuf>, Option<TimestampMs>) {
        let mut pending = self.0.lock();
        let due = pending.extract_if(.., |(due, _)| *due <= now).map(|(_, path)| path).collect();
        (due, pending.iter().map(|(due, _)| *due).min())
    }
}
