//! Delays acknowledgements and reads until records are synced, as `flush.messages` and `sync` in `[storage]` demand.
//!
//! Invariants:
//! * fewer than `flush.messages` records below [`end`](Acknowledgeable::end) are not on disk: with 1, none;
//! * records that were appended under a stricter setting still wait for their sync after the setting has changed;
//! * the high watermark also stays below unsynced records that were [awaited](Acknowledgeable::await_sync). `acks=1` does not wait for those;
//! * `end` never decreases. Only the holder of the append lock moves it; any thread may read it.
//!
//! Source: Kafka's `UnifiedLog.append` syncs within the append that reaches `flush.messages`. Here the append returns, and its
//! acknowledgement and readers wait for a sync that several appends share.
//!
//! * If a batch is waiting for a sync, the response to a duplicate of that batch waits too.
//! * After a crash, the page cache may hold records that are not on disk. If a partition has at least `flush.messages`
//!   records above its recovery point, Klamm syncs it before serving reads.

use crate::storage::Position;
use crate::types::Offset;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

/// Instead of the append time of the oldest unsynced record: there is none.
pub(super) const ALL_SYNCED: i64 = i64::MAX;

/// Whether a partition must be synced now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SyncNeed {
    /// An acknowledgement or a reader waits for it.
    Due,
    /// Nothing waits for it.
    NotDue,
}

#[derive(Debug)]
pub(super) struct Acknowledgeable {
    end: AtomicI64,
    /// The bytes below `end`, for the holder of the append lock.
    end_bytes: AtomicU64,
    /// Records below this offset must be synced, even if the setting no longer demands it.
    required: AtomicI64,
    /// The end of the last batch that was, or may have been, produced with `acks=all`.
    acks_all_end: AtomicI64,
    /// Records below this offset are committed only when they are on disk.
    awaited_end: AtomicI64,
    /// The position of the last sync, or the initial high watermark.
    synced: AtomicI64,
    synced_bytes: AtomicU64,
}

impl Acknowledgeable {
    /// The state of a log whose records below `readable` are already visible to consumers.
    pub(super) fn new(readable: Position) -> Acknowledgeable {
        let (end, end_bytes) = (AtomicI64::new(readable.offset.0), AtomicU64::new(readable.bytes));
        Acknowledgeable {
            end,
            end_bytes,
            required: AtomicI64::new(0),
            acks_all_end: AtomicI64::new(0),
            awaited_end: AtomicI64::new(0),
            synced: AtomicI64::new(readable.offset.0),
            synced_bytes: AtomicU64::new(readable.bytes),
        }
    }

    /// The offset up to which records are synced as `flush.messages` demands.
    pub(super) fn end(&self) -> Offset {
        Offset(self.end.load(Ordering::Acquire))
    }

    /// The limit of the high watermark. Only for the holder of the append lock.
    pub(super) fn end_position(&self) -> Position {
        let (offset, bytes) =
            if self.is_awaiting() { (&self.synced, &self.synced_bytes) } else { (&self.end, &self.end_bytes) };
        Position { offset: Offset(offset.load(Ordering::Relaxed)), bytes: bytes.load(Ordering::Relaxed) }
    }

    /// Whether no record of a log with this end waits for a sync.
    pub(super) fn covers(&self, log_end: Offset) -> bool {
        self.end() >= log_end && !self.is_awaiting()
    }

    /// Whether [awaited](Acknowledgeable::await_sync) records are not on disk yet.
    pub(super) fn is_awaiting(&self) -> bool {
        self.synced.load(Ordering::Acquire) < self.awaited_end.load(Ordering::Acquire)
    }

    /// Commits the records below `end` only after their sync.
    pub(super) fn await_sync(&self, end: Offset) {
        self.awaited_end.store(end.0.max(self.awaited_end.load(Ordering::Relaxed)), Ordering::Release);
    }

    pub(super) fn acks_all_end(&self) -> Offset {
        Offset(self.acks_all_end.load(Ordering::Relaxed))
    }

    pub(super) fn set_acks_all_end(&self, end: Offset) {
        self.acks_all_end.store(end.0, Ordering::Relaxed);
    }

    /// Handles an append or a changed setting.
    pub(super) fn appended(&self, log_end: Position, synced: Offset, flush_records: u64) -> SyncNeed {
        debug_assert!(self.end().max(synced) <= log_end.offset, "{self:?} or {synced} is beyond {log_end:?}");
        let sync = self.awaited(log_end.offset, synced, flush_records);
        if sync == SyncNeed::NotDue {
            self.raise(log_end);
        }
        sync
    }

    /// Handles a sync up to `synced`, the end of an append.
    pub(super) fn synced(&self, synced: Position) {
        self.synced_bytes.fetch_max(synced.bytes, Ordering::Relaxed);
        self.synced.fetch_max(synced.offset.0, Ordering::Release);
        self.raise(synced);
    }

    /// Before a less strict setting applies: records that wait for a sync now still get it.
    pub(super) fn require_sync(&self, log_end: Offset) {
        if self.end() < log_end {
            self.required.store(log_end.0, Ordering::Relaxed);
        }
    }

    /// Whether something waits for a sync of a log that ends at `log_end` and is on disk up to `synced`.
    pub(super) fn awaited(&self, log_end: Offset, synced: Offset, flush_records: u64) -> SyncNeed {
        let unsynced = u64::try_from(log_end.0 - synced.0).unwrap_or(0);
        if unsynced >= flush_records || synced.0 < self.required.load(Ordering::Relaxed) {
            SyncNeed::Due
        } else {
            SyncNeed::NotDue
        }
    }

    fn raise(&self, to: Position) {
        if self.end() < to.offset {
            self.end_bytes.store(to.bytes, Ordering::Relaxed);
            self.end.store(to.offset.0, Ordering::Release);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NEVER: u64 = i64::MAX as u64;

    /// A position with ten bytes for each record.
    fn at(offset: i64) -> Position {
        Position { offset: Offset(offset), bytes: offset as u64 * 10 }
    }

    /// A log of a hundred records, all of them on disk.
    fn acknowledgeable() -> Acknowledgeable {
        Acknowledgeable::new(at(100))
    }

    #[test]
    fn without_flush_messages_nothing_waits_for_the_disk() {
        let acknowledgeable = Acknowledgeable::new(at(0));
        assert_eq!(acknowledgeable.appended(at(100), Offset(0), NEVER), SyncNeed::NotDue);
        assert_eq!(acknowledgeable.end(), Offset(100));
    }

    #[test]
    fn with_flush_messages_1_every_record_waits_for_a_sync() {
        let acknowledgeable = acknowledgeable();
        assert_eq!(acknowledgeable.appended(at(101), Offset(100), 1), SyncNeed::Due);
        assert_eq!(acknowledgeable.appended(at(105), Offset(100), 1), SyncNeed::Due);
        assert_eq!(acknowledgeable.end(), Offset(100));
        acknowledgeable.synced(at(101));
        assert_eq!(acknowledgeable.appended(at(105), Offset(101), 1), SyncNeed::Due);
        assert_eq!(acknowledgeable.end(), Offset(101), "records that arrive during a sync wait for the next one");
        acknowledgeable.synced(at(105));
        assert_eq!(acknowledgeable.appended(at(105), Offset(105), 1), SyncNeed::NotDue);
        assert_eq!(acknowledgeable.end(), Offset(105));
    }

    #[test]
    fn with_a_larger_value_fewer_records_than_that_may_be_unsynced() {
        let acknowledgeable = acknowledgeable();
        assert_eq!(acknowledgeable.appended(at(109), Offset(100), 10), SyncNeed::NotDue);
        assert_eq!(acknowledgeable.end(), Offset(109));
        assert_eq!(acknowledgeable.appended(at(110), Offset(100), 10), SyncNeed::Due);
        assert_eq!(acknowledgeable.appended(at(114), Offset(100), 10), SyncNeed::Due);
        assert_eq!(acknowledgeable.end(), Offset(109));
        acknowledgeable.synced(at(110));
        assert_eq!(acknowledgeable.appended(at(114), Offset(110), 10), SyncNeed::NotDue);
        assert_eq!(acknowledgeable.end(), Offset(114));
    }

    #[test]
    fn records_that_wait_for_a_sync_get_it_after_the_setting_was_removed() {
        let acknowledgeable = acknowledgeable();
        acknowledgeable.appended(at(105), Offset(100), 1);
        acknowledgeable.require_sync(Offset(105));
        assert_eq!(acknowledgeable.appended(at(108), Offset(100), NEVER), SyncNeed::Due);
        assert_eq!(acknowledgeable.end(), Offset(100));
        acknowledgeable.synced(at(108));
        assert_eq!(acknowledgeable.appended(at(120), Offset(108), NEVER), SyncNeed::NotDue);
        assert_eq!(acknowledgeable.end(), Offset(120));
        acknowledgeable.require_sync(Offset(120));
        assert_eq!(acknowledgeable.appended(at(121), Offset(108), NEVER), SyncNeed::NotDue, "nothing waited");
    }

    #[test]
    fn a_stricter_setting_asks_for_a_sync_and_hides_no_record() {
        let acknowledgeable = acknowledgeable();
        acknowledgeable.appended(at(120), Offset(100), NEVER);
        assert_eq!(acknowledgeable.appended(at(120), Offset(100), 1), SyncNeed::Due);
        assert_eq!(acknowledgeable.end(), Offset(120));
        acknowledgeable.synced(at(110));
        assert_eq!(acknowledgeable.end(), Offset(120));
    }
}
