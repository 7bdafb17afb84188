//! Syncs a log to disk and moves its recovery point.
//!
//! Invariants:
//! * recovery point ≤ synced offset ≤ log end;
//! * the *synced offset* moves with each sync of the segments. This is as cheap as possible, because `flush.messages` waits for it;
//! * the *recovery point* moves rarely, because that writes more: the index entries up to it, and a producer snapshot. Both are on disk
//!   before it moves, so that recovery reads nothing below it;
//! * a snapshot is deleted only when a checkpoint on disk contains a later recovery point.
//!
//! The state to write with the recovery point is copied under the append lock, and written without it. Everything here blocks.
//! Source: Kafka's `UnifiedLog.flush`. Kafka moves the recovery point with each sync, and recovery reads its segment from the start.

use crate::checksums::{self, Checksums};
use crate::epochs;
use crate::epochs::LeaderEpochs;
use crate::layout::partition_directory;
use crate::log::Log;
use crate::log::segment_list::index_of;
use crate::producer::aborted_transactions::AbortedTransaction;
use crate::producer::snapshot;
use crate::runtime::logging::warn;
use crate::segment::index::EntryCounts;
use crate::segment::index_checksums::{IndexChecksums, Prefix};
use crate::segment::index_files::{SavedIndex, Unsaved};
use crate::segment::{self, Segment};
use crate::types::{Offset, TimestampMs, TopicPartition};
use crate::{Error, Position, checkpoint};
use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// A snapshot of up to one block costs no more than an empty one.
const FREE_SNAPSHOT_BYTES: u64 = 4096;
/// A snapshot is written again when one in so many of its producers has expired.
const EXPIRED_PART: usize = 8;

/// Everything that recovery needs to start at a position, copied while nothing was appended.
struct RecoveryState {
    position: Position,
    active: Arc<Segment>,
    unsaved: Unsaved,
    producers: Vec<u8>,
}

/// A recovery point whose files are written, but not synced.
struct PendingMove {
    began: TimestampMs,
    position: Position,
    saved: SavedIndex,
}

impl Log {
    /// Syncs all records below the current log end, and moves the recovery point there if it is far behind. Blocks, while appends
    /// continue. Returns the synced position.
    ///
    /// # Errors
    /// The log is offline, or the disk failed, which takes it offline. If [`Error::can_repeat_sync`], the log stays online.
    pub fn flush(&self) -> Result<Position, Error> {
        let mut saved = self.sync_state.lock();
        self.prepare_sync()?;
        let began = self.clock.steady();
        let log_end = self.positions().log_end;
        if self.is_recovery_point_far(log_end) && self.synced() < log_end.offset {
            return self.move_recovery_point(&mut saved);
        }
        self.sync_to(log_end, began).inspect_err(|error| self.fail_sync(error))?;
        Ok(log_end)
    }

    pub(super) fn is_recovery_point_far(&self, log_end: Position) -> bool {
        log_end.bytes - self.sync_state.recovery_point_bytes() >= self.shared.tuning.recovery_bytes_max
    }

    /// Whether records were appended or producers have expired since the recovery point last moved.
    pub fn has_changed_since_recovery_point(&self) -> bool {
        self.recovery_point() < self.positions().log_end.offset || self.expired_producers.load(Ordering::Relaxed) > 0
    }

    /// Whether these changes pay for a snapshot, which has all producers. Until then, recovery reads less than a snapshot's worth of log.
    pub fn pays_for_snapshot(&self) -> bool {
        let appended = self.positions().log_end.bytes.saturating_sub(self.sync_state.recovery_point_bytes());
        let expired = snapshot::size_bytes(EXPIRED_PART * self.expired_producers.load(Ordering::Relaxed));
        appended + expired + FREE_SNAPSHOT_BYTES >= snapshot::size_bytes(self.producer_count())
    }

    /// As [`flush`](Log::flush), but always moves the recovery point. If the disk is too full for that, the recovery point stays where
    /// it is.
    ///
    /// # Errors
    /// As `flush`.
    pub fn flush_and_move_recovery_point(&self) -> Result<Position, Error> {
        let mut saved = self.sync_state.lock();
        self.prepare_sync()?;
        let log_end = self.positions().log_end;
        if self.has_files() { self.move_recovery_point(&mut saved) } else { Ok(log_end) }
    }

    /// Moves the recovery points of many logs of one directory with one sync of the file system, instead of five syncs for each. Returns
    /// for each log the position up to which it was synced, or `None` if it still needs
    /// [`flush_and_move_recovery_point`](Log::flush_and_move_recovery_point), which also reports its errors.
    pub fn move_recovery_points_together(logs: &[&Log]) -> Vec<Option<Position>> {
        let shared = logs.first().map(|log| &log.shared);
        if let Some(shared) = shared
            && logs.len() >= shared.tuning.synced_together_min
            && shared.file_system.is_reliable()
        {
            let written: Vec<_> = logs.iter().map(|log| log.begin_move()).collect();
            // No lock is held, so that syncs for acknowledgements continue.
            if shared.file_system.sync(&shared.disk) {
                return logs.iter().zip(written).map(|(log, written)| log.complete_move(written?)).collect();
            }
        }
        vec![None; logs.len()]
    }

    /// Writes everything that a recovery point at the log end needs, without a sync.
    fn begin_move(&self) -> Option<PendingMove> {
        let saved = self.sync_state.lock();
        // The snapshot at the recovery point must not be written again.
        let has_moved = self.recovery_point() >= self.positions().log_end.offset;
        if has_moved || self.is_offline() || !self.shared.file_system.contains(&self.directory()) {
            return None;
        }
        self.prepare_sync().ok()?;
        let began = self.clock.steady();
        let state = self.copy_recovery_state(&saved);
        self.write_recovery_state(&state).ok()?;
        self.epochs.read().is_saved().then(|| PendingMove {
            began,
            position: state.position,
            saved: state.unsaved.saved_with(),
        })
    }

    fn complete_move(&self, pending: PendingMove) -> Option<Position> {
        let mut saved = self.sync_state.lock();
        self.complete_shared_sync(pending.position, pending.began).ok()?;
        if self.recovery_point() < pending.position.offset {
            self.record_saved_index(&mut saved, pending.saved);
            self.sync_state.set_recovery_point(pending.position);
        }
        Some(pending.position)
    }

    fn move_recovery_point(&self, saved: &mut SavedIndex) -> Result<Position, Error> {
        // Before the copy: records that are appended from now on are not older than this.
        let began = self.clock.steady();
        let state = self.copy_recovery_state(saved);
        let position = state.position;
        match self.write_recovery_state(&state).and_then(|()| self.sync_recovery_state(&state)) {
            Ok(()) => _ = self.sync_state.set_recovery_point_stuck(false),
            Err(error) if error.is_disk_full() => {
                let TopicPartition { topic, partition } = &self.topic_partition;
                if !self.sync_state.set_recovery_point_stuck(true) {
                    warn!(%topic, %partition, %error, "disk full; the recovery point cannot advance");
                }
                self.sync_to(position, began).inspect_err(|error| self.fail_sync(error))?;
                return Ok(position);
            }
            Err(error) => {
                self.fail_sync(&error);
                return Err(error);
            }
        }
        let synced =
            self.sync_to(position, began).and_then(|()| self.sync_closed_segments()).and_then(|()| self.sync_names());
        synced.inspect_err(|error| self.fail_sync(error))?;
        self.record_saved_index(saved, state.unsaved.saved_with());
        if self.epochs.read().is_saved() {
            self.sync_state.set_recovery_point(position);
        }
        Ok(position)
    }

    fn record_saved_index(&self, saved: &mut SavedIndex, now: SavedIndex) {
        *saved = now;
        self.segments.load().last().inspect(|active| active.unload_index(now));
    }

    /// To be called under the lock of [`SyncState`](super::sync_state::SyncState), before anything is synced.
    pub(crate) fn prepare_sync(&self) -> Result<(), Error> {
        self.check_online()?;
        self.rewrite_unproven().inspect_err(|error| self.fail_sync(error))
    }

    /// Takes the log offline, unless the sync has not begun: the kernel has then dropped no data.
    pub(super) fn fail_sync(&self, error: &Error) {
        if !error.can_repeat_sync() {
            self.take_offline(error);
        }
    }

    fn copy_recovery_state(&self, saved: &SavedIndex) -> RecoveryState {
        let mut appender = self.lock();
        let position = appender.positions().log_end;
        self.expired_producers.store(0, Ordering::Relaxed);
        let state = appender.state();
        let active = state.active.clone();
        let index = active.index().read();
        let index = index.as_ref().expect("the active segment has its index in memory");
        RecoveryState {
            position,
            unsaved: saved.unsaved(active.base_offset, index),
            active: active.clone(),
            producers: snapshot::encode(&state.producers),
        }
    }

    fn write_recovery_state(&self, state: &RecoveryState) -> Result<(), Error> {
        let (disk, directory) = (&self.shared.disk, self.directory());
        self.aborted.save(disk, &directory, &self.segments)?;
        if self.sync_state.is_recovery_point_stuck() {
            // It may have been a sync that found the disk full.
            self.rewrite_index_files()?;
        }
        let path = |ending| state.active.path(&directory, ending);
        let snapshot_path = segment::file_path(&directory, state.position.offset, segment::SNAPSHOT);
        state.unsaved.append(disk, &path(segment::INDEX), &path(segment::TIME_INDEX))?;
        if state.position.offset == self.recovery_point() {
            // Only producers have expired, and recovery needs the old file until the new one is whole.
            checkpoint::replace(disk, &snapshot_path, &state.producers)?;
        } else {
            disk.write_file(&snapshot_path, &state.producers).map_err(Error::io("write", &snapshot_path))?;
        }
        self.sync_state.add_snapshot(state.position.offset);
        self.extend_checksums()?;
        self.save_checksums(state.position.offset)
    }

    /// Extends the checksums of the segments that have changed since the recovery point.
    fn extend_checksums(&self) -> Result<(), Error> {
        let (directory, segments) = (self.directory(), self.segments.load_full());
        let first = index_of(&segments, self.recovery_point().plus(-1));
        segments[first..].iter().try_for_each(|segment| segment.extend_checksums(&directory))
    }

    /// The same after the whole index of the active segment was written. Usually no other file has changed, and none is read.
    fn complete_checksums(&self) -> Result<(), Error> {
        let segments = self.segments.load_full();
        let is_recent = |aborted: &AbortedTransaction| aborted.last >= self.recovery_point();
        if let [active] = &segments[index_of(&segments, self.recovery_point().plus(-1))..]
            && !self.aborted.entries().last().is_some_and(is_recent)
            && let Some(index) = &*active.index().read()
            && index.unloaded == EntryCounts::default()
        {
            let [offsets, times] = index.to_bytes().map(|bytes| Prefix::of(&bytes));
            active.set_checksums(IndexChecksums { offsets, times, ..active.checksums() });
            return Ok(());
        }
        self.extend_checksums()
    }

    /// Whether `klamm.checksums` covers nothing, as in a log that was just imported.
    pub(crate) fn has_empty_checksums(&self) -> bool {
        self.saved_checksums.load(Ordering::Relaxed) == Checksums::default().fingerprint()
    }

    /// Writes `klamm.checksums` if it has changed, with the leader epochs below `end`. Needs the lock of syncs, or a closed log.
    pub(crate) fn save_checksums(&self, end: Offset) -> Result<(), Error> {
        let checksums = Checksums::for_log(&self.segments.load(), self.epochs.read().entries(), end);
        let fingerprint = checksums.fingerprint();
        // The last space belongs to the files that a start or stop cannot do without.
        if self.saved_checksums.load(Ordering::Relaxed) != fingerprint && self.shared.disk_reserve.free_bytes() > 0 {
            checksums.write(&self.shared.disk, &self.directory())?;
            self.saved_checksums.store(fingerprint, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Syncs the files, but not the name of the new snapshot.
    fn sync_recovery_state(&self, state: &RecoveryState) -> Result<(), Error> {
        self.sync_state.record_new_file();
        let directory = self.directory();
        let path = |ending| state.active.path(&directory, ending);
        let snapshot_path = segment::file_path(&directory, state.position.offset, segment::SNAPSHOT);
        for path in [path(segment::INDEX), path(segment::TIME_INDEX), snapshot_path] {
            checkpoint::sync_file(&self.shared.disk, &path)?;
        }
        self.sync_checksums()?;
        self.sync_if_present(state.active.base_offset, segment::TRANSACTION_INDEX)
    }

    /// If a power failure emptied the file, the next start would read the headers of the whole log.
    pub(crate) fn sync_checksums(&self) -> Result<(), Error> {
        self.sync_file_if_present(&self.directory().join(checksums::FILE_NAME))
    }

    pub(super) fn sync_to(&self, position: Position, began: TimestampMs) -> Result<(), Error> {
        if self.synced() >= position.offset {
            return Ok(());
        }
        if self.sync_state.has_unsynced_directory() {
            self.sync_with_new_directory()?;
        } else {
            self.sync_segments()?;
        }
        self.copy_first_epoch()?;
        self.sync_names()?;
        LeaderEpochs::sync_unlocked(&self.epochs)?;
        self.sync_state.set_synced(position, began);
        Ok(())
    }

    /// The first record of a partition needs six syncs. Their order does not matter, because the kernel may write anything earlier.
    fn sync_with_new_directory(&self) -> Result<(), Error> {
        let contents = || self.sync_segments().and_then(|()| LeaderEpochs::sync_unlocked(&self.epochs));
        let errors = self.shared.disk.sync_both(|| self.sync_names(), contents).into_iter().filter_map(Result::err);
        errors.min_by_key(Error::can_repeat_sync).map_or(Ok(()), Err)
    }

    /// With its second segment, a log can lose its first one. Two files must show that, also before the recovery point has moved.
    fn copy_first_epoch(&self) -> Result<(), Error> {
        if self.recovery_point() > self.first_base_offset()
            || self.segments.load().len() == 1
            || Checksums::read(&self.directory()).is_ok_and(|copy| copy.is_some_and(|copy| !copy.epochs.is_empty()))
        {
            return Ok(());
        }
        self.sync_state.record_new_file();
        match self.save_checksums(self.log_start().plus(1)).and_then(|()| self.sync_checksums()) {
            Err(error) if error.is_disk_full() || error.lacks_descriptors() => Ok(()),
            other => other,
        }
    }

    /// Syncs all segments that may have unsynced bytes.
    fn sync_segments(&self) -> Result<(), Error> {
        let segments = self.segments.load_full();
        let first = index_of(&segments, self.synced());
        // The previous segment may have been closed after its last sync: its bytes are on disk, but not its length.
        let first = first - usize::from(first > 0 && segments[first - 1].has_unsynced_length());
        for (i, segment) in segments.iter().enumerate().skip(first) {
            self.sync_segment(segment)?;
            if i + 1 < segments.len() {
                segment.record_last_sync();
            }
        }
        Ok(())
    }

    fn sync_segment(&self, segment: &Segment) -> Result<(), Error> {
        let (path, end) = (segment.path(&self.directory(), segment::LOG), segment.end());
        let open = || self.shared.own_files.open(|| File::open(&path)).map(Arc::new);
        let file = match segment.own_file().map_or_else(open, Ok) {
            Err(e) if e.kind() == io::ErrorKind::NotFound && !self.has_segment(segment) => return Ok(()),
            other => other.map_err(Error::io("open", &path))?,
        };
        self.shared.disk.sync_data(&file).map_err(Error::io("sync", &path))?;
        segment.record_sync(end);
        Ok(())
    }

    /// `false` if retention has deleted the segment, or the cleaner has replaced it.
    pub(super) fn has_segment(&self, segment: &Segment) -> bool {
        segment.base_offset >= self.first_base_offset() && !segment.is_replaced()
    }

    /// Syncs the length, the indexes and the final snapshots of the segments that were closed above the recovery point, because recovery neither trims
    /// nor indexes segments below it. This is necessary even if all records are synced.
    fn sync_closed_segments(&self) -> Result<(), Error> {
        let segments = self.segments.load_full();
        // Include the previous segment: it may have been closed exactly at the recovery point.
        let first = index_of(&segments, self.recovery_point()).saturating_sub(1);
        for segment in &segments[first..segments.len() - 1] {
            if segment.has_unsynced_length() {
                self.sync_segment(segment)?;
                segment.record_last_sync();
            }
            // Retention may have deleted the segment.
            segment::INDEX_ENDINGS.iter().try_for_each(|ending| self.sync_if_present(segment.base_offset, ending))?;
        }
        let mut begun = segments[first..].iter().filter(|segment| segment.base_offset >= self.recovery_point());
        begun.try_for_each(|segment| self.sync_if_present(segment.base_offset, segment::SNAPSHOT))
    }

    /// Syncs the snapshot at the start of a segment, before the earlier ones are deleted: recovery could not rebuild it without them.
    pub(super) fn sync_snapshot_at(&self, base_offset: Offset) -> Result<(), Error> {
        if self.recovery_point() > base_offset {
            return Ok(());
        }
        match self.sync_if_present(base_offset, segment::SNAPSHOT) {
            // Deleting is the way out of a full disk.
            Err(error) if error.is_disk_full() => {
                self.sync_state.set_recovery_point_stuck(true);
                Ok(())
            }
            other => other.inspect_err(|error| self.fail_sync(error)),
        }
    }

    fn sync_final_state(&self) -> Result<(), Error> {
        // The close may have created these files.
        self.sync_state.record_new_file();
        self.sync_checksums()?;
        self.sync_if_present(self.positions().log_end.offset, segment::SNAPSHOT)?;
        segment::INDEX_ENDINGS.iter().try_for_each(|ending| self.sync_if_present(self.active_start(), ending))
    }

    /// Syncs a file that a segment need not have. Its aborted transactions are needed below the log start, too: a power cut may bring
    /// those records back.
    fn sync_if_present(&self, offset: Offset, ending: &str) -> Result<(), Error> {
        self.sync_file_if_present(&segment::file_path(&self.directory(), offset, ending))
    }

    pub(super) fn sync_file_if_present(&self, path: &Path) -> Result<(), Error> {
        match checkpoint::sync_file(&self.shared.disk, path) {
            Err(error) if error.is_not_found() => Ok(()),
            other => other,
        }
    }

    /// Makes the names of new files, and of a new directory, durable.
    fn sync_names(&self) -> Result<(), Error> {
        let directory = self.directory();
        if self.sync_state.has_unsynced_directory() {
            // Without its topic id, the directory could be taken for that of a later topic with the same name.
            checkpoint::sync_file(&self.shared.disk, &directory.join(partition_directory::METADATA))?;
            if self.config().flush_records <= 1 {
                // Such a replica counts as complete even after a power failure.
                self.shared.created.sync(&self.shared.disk, &self.topic_partition)?;
            }
            // A process that was killed may have written the file without a sync.
            if self.epochs.read().has_synced_entries() {
                checkpoint::sync_file(&self.shared.disk, &directory.join(epochs::FILE_NAME))?;
            }
        }
        if self.sync_state.take_unsynced_files() {
            checkpoint::sync_directory(&self.shared.disk, &directory)
                .inspect_err(|_| self.sync_state.record_new_file())?;
        }
        if self.sync_state.take_unsynced_directory()
            && let Some(parent) = directory.parent()
        {
            checkpoint::sync_directory(&self.shared.disk, parent)
                .inspect_err(|_| self.sync_state.record_new_directory())?;
        }
        Ok(())
    }

    /// Deletes the snapshots that a checkpoint on disk has made obsolete: recovery starts at `recovery_point` or later. Snapshots at the
    /// start of a segment stay as long as the segment.
    pub(crate) fn remove_passed_snapshots(&self, recovery_point: Offset) {
        let passed = self.sync_state.take_snapshots_below(recovery_point);
        if passed.is_empty() {
            return;
        }
        let (directory, segments) = (self.directory(), self.segments.load());
        for offset in passed {
            if segments.binary_search_by_key(&offset, |s| s.base_offset).is_err()
                && let Err(error) =
                    checkpoint::remove(&self.shared.disk, &segment::file_path(&directory, offset, segment::SNAPSHOT))
            {
                warn!(%error, "could not delete an obsolete snapshot");
            }
        }
    }

    /// Closes the log and writes its files as a clean start expects them: trimmed segments, complete indexes, and a producer snapshot at
    /// the log end. Does not sync them. Returns whether there is anything to sync.
    pub(crate) fn close(&self) -> Result<bool, Error> {
        // Wait for the cleaner, which renames files.
        let _removals = self.segments.lock_removals();
        let saved = {
            let saved = self.sync_state.lock();
            self.prepare_sync()?;
            if self.sync_state.is_recovery_point_stuck() {
                // It may have been a sync that found the disk full.
                match self.rewrite_index_files() {
                    Err(error) if error.is_disk_full() => {}
                    other => other?,
                }
            }
            *saved
        };
        let mut appender = self.lock();
        self.check_online()?;
        let (disk, directory) = (&self.shared.disk, self.directory());
        if !self.has_files() {
            self.retire();
            if appender.state().has_directory {
                // After a clean stop, its name would count as synced.
                disk.remove_folder(&directory).map_err(Error::io("remove", &directory))?;
            }
            return Ok(false);
        }
        let log_end = appender.positions().log_end.offset;
        let snapshot_path = segment::file_path(&directory, log_end, segment::SNAPSHOT);
        let log_path = appender.state().active.path(&directory, segment::LOG);
        let length = log_path.metadata().map_err(Error::io("inspect", &log_path))?.len();
        // Recovery rebuilds an index only in memory, and without the closing entry from which Apache Kafka takes the largest timestamp.
        let (largest, _) = appender.state().progress.largest;
        let is_indexed = appender
            .state()
            .active
            .index()
            .read()
            .as_ref()
            .is_none_or(|index| saved.has_all(index) && index.covers(largest));
        let has_snapshot = self.recovery_point() >= log_end && snapshot_path.exists();
        if has_snapshot && self.expired_producers.load(Ordering::Relaxed) > 0 {
            // After a failure, they only expire again.
            let _ = checkpoint::replace(disk, &snapshot_path, &snapshot::encode(&appender.state().producers));
        }
        let is_written = length == appender.state().active.end() && is_indexed && has_snapshot;
        let changed = appender.state().writer.is_some() || !is_written;
        if changed {
            let keeps_snapshot = has_snapshot && !self.sync_state.is_recovery_point_stuck();
            let mut closed = appender.close_active().and_then(|()| self.aborted.save(disk, &directory, &self.segments));
            if !keeps_snapshot {
                closed = closed.and_then(|()| snapshot::write(disk, &snapshot_path, &appender.state().producers));
            }
            closed.inspect_err(|error| self.take_offline(error))?;
        }
        self.retire();
        let extended = if changed { self.complete_checksums() } else { Ok(()) };
        let needs_sync = changed || !self.epochs.read().is_synced();
        match extended.and_then(|()| self.save_checksums(log_end)) {
            // The older checksums are still right.
            Err(error) if error.is_disk_full() => Ok(needs_sync),
            other => other.map(|()| needs_sync),
        }
    }

    /// Moves the recovery point to the log end after [`close`](Self::close) and a sync of the file system. Returns `false` if the log still
    /// needs [`sync_closed_log`](Self::sync_closed_log).
    pub(crate) fn complete_close(&self) -> bool {
        let _lock = self.sync_state.lock();
        let is_durable = self.epochs.read().is_saved() && self.shared.file_system.contains(&self.directory());
        if is_durable {
            let log_end = self.positions().log_end;
            self.sync_state.set_synced(log_end, self.clock.steady());
            self.sync_state.set_recovery_point(log_end);
        }
        is_durable
    }

    /// Syncs a log after [`close`](Self::close).
    pub(crate) fn sync_closed_log(&self) -> Result<(), Error> {
        let _lock = self.sync_state.lock();
        let log_end = self.positions().log_end;
        let synced = self
            .sync_segments()
            .and_then(|()| self.sync_closed_segments())
            .and_then(|()| self.sync_final_state())
            .and_then(|()| self.sync_names())
            .and_then(|()| self.epochs.write().sync());
        synced.inspect_err(|error| self.take_offline(error))?;
        if !self.epochs.read().is_saved() {
            return Err(self.epochs.read().no_room());
        }
        self.sync_state.set_synced(log_end, self.clock.steady());
        self.sync_state.set_recovery_point(log_end);
        Ok(())
    }
}
