//! The fetches and fetch sessions that wait for records of one partition.

pub(super) mod fetch;
pub(super) mod session;

use crate::storage::Bound;
use parking_lot::Mutex;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Weak};
use tokio::sync::Notify;
use tokio::time::Instant;

/// How many bytes a fetch still waits for, over all of its partitions.
#[derive(Debug, Default)]
pub(super) struct MissingBytes {
    bytes: AtomicI64,
    /// Notifies the fetch when no bytes are missing.
    enough: Notify,
    /// While the fetch sleeps: the others that it must wake when it continues.
    successors: Mutex<Option<Vec<Arc<MissingBytes>>>>,
}

/// Wakes the successors of a fetch, also if it is cancelled.
struct Sleeping<'a>(&'a MissingBytes);

impl Drop for Sleeping<'_> {
    fn drop(&mut self) {
        let successors = self.0.successors.lock().take();
        successors.iter().flatten().for_each(|next| next.enough.notify_one());
    }
}

impl MissingBytes {
    pub(super) fn set(&self, bytes: i64) {
        self.bytes.store(bytes, Ordering::SeqCst);
    }

    /// Subtracts the bytes that the fetch has found, and waits for the rest. Returns `false` at the deadline.
    pub(super) async fn wait_for_rest(&self, found_bytes: u64, deadline: Instant) -> bool {
        self.subtract(found_bytes);
        *self.successors.lock() = Some(Vec::new());
        let _sleeping = Sleeping(self);
        let enough = async {
            while self.are_missing() {
                self.enough.notified().await;
            }
        };
        tokio::time::timeout_at(deadline, enough).await.is_ok()
    }

    fn are_missing(&self) -> bool {
        self.bytes.load(Ordering::SeqCst) > 0
    }

    fn subtract(&self, bytes: u64) {
        if self.reaches_zero(bytes) {
            self.enough.notify_one();
        }
    }

    /// Subtracts bytes, and returns whether they were the last missing ones.
    fn reaches_zero(&self, bytes: u64) -> bool {
        let bytes = i64::try_from(bytes).unwrap_or(i64::MAX);
        bytes > 0 && (1..=bytes).contains(&self.bytes.fetch_sub(bytes, Ordering::SeqCst))
    }

    /// Wakes another fetch when this one continues. tokio runs one woken task on the same thread, but wakes a thread for a second one.
    fn wake_next(&self, next: &Arc<MissingBytes>) {
        match &mut *self.successors.lock() {
            // Otherwise it is in a later wait, which may last long.
            Some(successors) if !self.are_missing() => successors.push(next.clone()),
            Some(_) | None => next.enough.notify_one(),
        }
    }

    fn wake(&self) {
        self.set(0);
        self.enough.notify_one();
    }
}

/// The part of a fetch session that its partitions change.
#[derive(Debug, Default)]
pub(super) struct SessionMarks {
    pub(super) missing: Arc<MissingBytes>,
    /// The positions of the partitions that have changed.
    pub(super) changed: Mutex<Vec<usize>>,
}

/// A session that has read a partition.
#[derive(Debug)]
struct Watch {
    session: Weak<SessionMarks>,
    /// The position of the partition in that session, until it is marked there.
    unmarked: Option<usize>,
    bound: Bound,
}

impl Watch {
    /// Marks the partition as changed. Returns the session, unless it has ended.
    fn mark(&mut self) -> Option<Arc<SessionMarks>> {
        let session = self.session.upgrade()?;
        if let Some(position) = self.unmarked.take() {
            session.changed.lock().push(position);
        }
        Some(session)
    }
}

/// The readers that wait for one partition, each with the position that it may read up to.
#[derive(Debug, Default)]
pub(super) struct Waits(Mutex<Readers>);

#[derive(Debug, Default)]
struct Readers {
    fetches: Vec<(Arc<MissingBytes>, Bound)>,
    sessions: Vec<Watch>,
}

impl Waits {
    pub(super) fn add(&self, missing: Arc<MissingBytes>, bound: Bound) {
        self.0.lock().fetches.push((missing, bound));
    }

    pub(super) fn remove(&self, missing: &Arc<MissingBytes>) {
        let fetches = &mut self.0.lock().fetches;
        if let Some(at) = fetches.iter().position(|(m, _)| Arc::ptr_eq(m, missing)) {
            fetches.swap_remove(at);
            if fetches.is_empty() {
                *fetches = Vec::new();
            }
        }
    }

    /// Marks the next change in a session, under this position.
    pub(super) fn watch(&self, session: &Arc<SessionMarks>, position: usize, bound: Bound) {
        let sessions = &mut self.0.lock().sessions;
        if let Some(watch) = sessions.iter_mut().find(|watch| watch.session.as_ptr() == Arc::as_ptr(session)) {
            watch.unmarked = Some(position);
            watch.bound = bound;
            return;
        }
        if sessions.len() == sessions.capacity() {
            // A partition that never changes would otherwise collect sessions that have ended.
            sessions.retain(|watch| watch.session.strong_count() > 0);
        }
        sessions.push(Watch { session: Arc::downgrade(session), unmarked: Some(position), bound });
    }

    /// Counts new bytes. `moved_by` returns by how many bytes a bound has advanced.
    #[inline(always)]
    pub(super) fn moved(&self, moved_by: impl Fn(Bound) -> u64) {
        let mut readers = self.0.lock();
        for (missing, bound) in &readers.fetches {
            missing.subtract(moved_by(*bound));
        }
        let mut first_follower: Option<Arc<MissingBytes>> = None;
        readers.sessions.retain_mut(|watch| {
            // The mark comes first: a round that misses it has set its count by now.
            let Some(session) = watch.mark() else { return false };
            if session.missing.reaches_zero(moved_by(watch.bound)) {
                match &first_follower {
                    _ if watch.bound != Bound::LogEnd => session.missing.enough.notify_one(),
                    Some(first) => first.wake_next(&session.missing),
                    None => first_follower = Some(session.missing.clone()),
                }
            }
            session.missing.are_missing()
        });
        first_follower.inspect(|first| first.enough.notify_one());
    }

    /// Wakes all fetches after a change other than an append: a new leader epoch, a deletion, a failed log.
    pub(super) fn wake_all(&self) {
        let mut readers = self.0.lock();
        for (missing, _) in &readers.fetches {
            missing.wake();
        }
        for session in readers.sessions.drain(..).filter_map(|mut watch| watch.mark()) {
            session.missing.wake();
        }
    }

    /// The number of fetches and sessions.
    #[cfg(test)]
    pub(super) fn count(&self) -> usize {
        let readers = self.0.lock();
        readers.fetches.len() + readers.sessions.len()
    }
}
