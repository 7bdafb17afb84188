//! Which part of a log is on disk, and where recovery starts to read.
//!
//! Invariants:
//! * recovery point ≤ synced offset ≤ journaled offset ≤ log end;
//! * only the holder of the lock ([`SyncState::lock`]) syncs and moves the first two. The journal moves the journaled offset too.
//!
//! This file only keeps the state; [`sync`](super::sync) does the work.

use crate::log::positions::Position;
use crate::segment::index_files::SavedIndex;
use crate::types::{Offset, TimestampMs};
use parking_lot::{Mutex, MutexGuard};
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};

#[derive(Debug)]
pub(crate) struct SyncState {
    synced: AtomicI64,
    journaled: AtomicI64,
    journaled_bytes: AtomicU64,
    recovery_point: AtomicI64,
    /// The bytes appended below the recovery point, counted as in [`Position`].
    recovery_point_bytes: AtomicU64,
    /// The end of the bytes that may be only in the page cache, see [`unproven`](super::unproven). `None` if all files are proven.
    unproven_end: Mutex<Option<u64>>,
    /// The disk was full when the recovery point was to move. Set so that the log says so only once.
    is_recovery_point_stuck: AtomicBool,
    /// The part of the active segment's index that is on disk. Locked while a sync runs.
    saved_index: Mutex<SavedIndex>,
    /// The producer snapshots that are not at the start of a segment.
    snapshots: Mutex<Vec<Offset>>,
    /// When the last sync began, or when the log was opened.
    last_sync: AtomicI64,
    syncs: AtomicU64,
    /// A power cut may remove names of files from the log's directory.
    has_unsynced_files: AtomicBool,
    /// A power cut may remove the log's directory.
    has_unsynced_directory: AtomicBool,
}

impl SyncState {
    pub(crate) fn new(
        recovery_point: Position,
        saved_index: SavedIndex,
        snapshots: Vec<Offset>,
        opened: TimestampMs,
    ) -> SyncState {
        SyncState {
            synced: AtomicI64::new(recovery_point.offset.0),
            journaled: AtomicI64::new(recovery_point.offset.0),
            journaled_bytes: AtomicU64::new(recovery_point.bytes),
            recovery_point: AtomicI64::new(recovery_point.offset.0),
            recovery_point_bytes: AtomicU64::new(recovery_point.bytes),
            unproven_end: Mutex::new(None),
            is_recovery_point_stuck: AtomicBool::new(false),
            saved_index: Mutex::new(saved_index),
            snapshots: Mutex::new(snapshots),
            last_sync: AtomicI64::new(opened.0),
            syncs: AtomicU64::new(0),
            has_unsynced_files: AtomicBool::new(false),
            has_unsynced_directory: AtomicBool::new(false),
        }
    }

    /// While the guard lives, no other sync begins or ends.
    pub(crate) fn lock(&self) -> MutexGuard<'_, SavedIndex> {
        self.saved_index.lock()
    }

    pub(crate) fn try_lock(&self) -> Option<MutexGuard<'_, SavedIndex>> {
        self.saved_index.try_lock()
    }

    /// Records below this offset are on disk.
    #[inline]
    pub(crate) fn synced(&self) -> Offset {
        Offset(self.synced.load(Ordering::Acquire))
    }

    /// Recovery reads nothing below this offset.
    pub(crate) fn recovery_point(&self) -> Offset {
        Offset(self.recovery_point.load(Ordering::Acquire))
    }

    pub(super) fn recovery_point_bytes(&self) -> u64 {
        self.recovery_point_bytes.load(Ordering::Acquire)
    }

    /// The bytes above the recovery point that must be written again before a sync. If the range is empty, only the small files must.
    pub(super) fn unproven_bytes(&self) -> Option<Range<u64>> {
        self.unproven_end.lock().map(|end| self.recovery_point_bytes()..end)
    }

    pub(crate) fn set_unproven_end(&self, bytes: Option<u64>) {
        *self.unproven_end.lock() = bytes;
    }

    pub(crate) fn is_recovery_point_stuck(&self) -> bool {
        self.is_recovery_point_stuck.load(Ordering::Relaxed)
    }

    pub(crate) fn last_sync(&self) -> TimestampMs {
        TimestampMs(self.last_sync.load(Ordering::Relaxed))
    }

    pub(crate) fn syncs(&self) -> u64 {
        self.syncs.load(Ordering::Relaxed)
    }

    /// Records below `to` are on disk, thanks to a sync that began at `began`.
    pub(super) fn set_synced(&self, to: Position, began: TimestampMs) {
        debug_assert!(to.offset >= self.synced(), "{to:?} is below the synced offset {}", self.synced());
        self.set_journaled(to, began);
        self.syncs.fetch_add(1, Ordering::Relaxed);
        self.synced.store(to.offset.0, Ordering::Release);
    }

    /// Records below `to` are in the synced part of the segments or in the journal.
    pub(crate) fn set_journaled(&self, to: Position, began: TimestampMs) {
        self.last_sync.fetch_max(began.0, Ordering::Relaxed);
        self.journaled_bytes.fetch_max(to.bytes, Ordering::Release);
        self.journaled.fetch_max(to.offset.0, Ordering::Release);
    }

    #[inline]
    pub(super) fn journaled(&self) -> Offset {
        Offset(self.journaled.load(Ordering::Acquire))
    }

    pub(crate) fn journaled_bytes(&self) -> u64 {
        self.journaled_bytes.load(Ordering::Acquire)
    }

    /// Everything that recovery needs to start at `position` is on disk.
    pub(super) fn set_recovery_point(&self, position: Position) {
        let allowed = self.recovery_point()..=self.synced();
        debug_assert!(allowed.contains(&position.offset), "the recovery point {position:?} is outside {allowed:?}");
        self.recovery_point_bytes.store(position.bytes, Ordering::Release);
        self.recovery_point.store(position.offset.0, Ordering::Release);
    }

    /// Notes whether a full disk keeps the recovery point from moving. Returns what was noted before.
    pub(crate) fn set_recovery_point_stuck(&self, is_stuck: bool) -> bool {
        self.is_recovery_point_stuck.swap(is_stuck, Ordering::Relaxed)
    }

    /// A snapshot was written at this offset.
    pub(super) fn add_snapshot(&self, offset: Offset) {
        let mut snapshots = self.snapshots.lock();
        if snapshots.last() != Some(&offset) {
            snapshots.push(offset);
        }
    }

    /// Removes the snapshots below an offset from the list, and returns them.
    pub(super) fn take_snapshots_below(&self, offset: Offset) -> Vec<Offset> {
        self.snapshots.lock().extract_if(.., |at| *at < offset).collect()
    }

    /// A file was created in the log's directory. Its name is durable after the next sync.
    pub(crate) fn record_new_file(&self) {
        self.has_unsynced_files.store(true, Ordering::Release);
    }

    /// The log's directory was created, or this is unknown.
    pub(crate) fn record_new_directory(&self) {
        self.record_new_file();
        self.has_unsynced_directory.store(true, Ordering::Release);
    }

    pub(super) fn has_unsynced_directory(&self) -> bool {
        self.has_unsynced_directory.load(Ordering::Acquire)
    }

    /// Whether the directory must be synced for the names in it. To be called before that sync: files that are created from now
    /// on belong to the next one.
    pub(super) fn take_unsynced_files(&self) -> bool {
        self.has_unsynced_files.swap(false, Ordering::AcqRel)
    }

    /// Whether the parent of the directory must be synced for the directory's name.
    pub(super) fn take_unsynced_directory(&self) -> bool {
        self.has_unsynced_directory.swap(false, Ordering::AcqRel)
    }

    /// Whether the names of all files would survive a power cut.
    pub(crate) fn has_synced_names(&self) -> bool {
        !self.has_unsynced_files.load(Ordering::Acquire) && !self.has_unsynced_directory()
    }
}
