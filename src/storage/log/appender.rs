//! Appends to a log: checks the batches, stores them, updates the indexes, publishes the new log end.
//!
//! Invariants:
//! * everything is checked before anything changes. The order is: producer sequences, disk space, write, indexes and producers,
//!   published positions;
//! * bytes are stored as they came, except for the 61-byte header, which [`record::stamp`] rewrites;
//! * the state of a batch stays in its [`LeaderBatch`] and is not copied: at a million small batches per second, copies of values
//!   that were just written took half of the time of an append;
//! * a disk failure takes the log offline. A full disk does not: bytes that were not published are cut off.

use crate::config::LogConfig;
use crate::log::Log;
use crate::log::append_state::{AppendState, random_jitter};
use crate::log::leader_batch::{LeaderBatch, Outcome, TransactionRole};
use crate::log::segment_limits::segment_bytes;
use crate::producer::aborted_transactions::AbortedTransaction;
use crate::producer::producers::Verdict;
use crate::producer::snapshot;
use crate::record::{self, BatchInfo, HEADER_BYTES, TransactionEnd};
use crate::runtime::is_disk_full;
use crate::runtime::logging::debug;
use crate::segment::file_cache::active_key;
use crate::segment::index::{self, Index};
use crate::segment::writer::{Moment, Origin, Writer};
use crate::segment::{self, Segment};
use crate::types::TimestampType;
use crate::types::{LeaderEpoch, Offset, TimestampMs, TopicPartition};
use crate::{AppendError, Error, LogReadError, Position, Positions};
use parking_lot::MutexGuard;
use std::fs::File;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread;

/// The right to change a log. Held briefly, and never across an `await`.
#[derive(Debug)]
pub struct Appender<'a> {
    log: &'a Log,
    state: MutexGuard<'a, AppendState>,
}

impl Log {
    /// Waits until no other appender exists, and returns a new one. Never hold it across an `await`.
    pub fn lock(&self) -> Appender<'_> {
        Appender { log: self, state: self.state.lock() }
    }

    /// Returns an appender unless another one exists.
    pub fn try_lock(&self) -> Option<Appender<'_>> {
        self.state.try_lock().map(|state| Appender { log: self, state })
    }
}

/// The batches that are to be stored.
fn accepted<'s, 'b: 's>(batches: &'s mut [impl AsMut<LeaderBatch<'b>>]) -> impl Iterator<Item = &'s LeaderBatch<'b>> {
    let batches = batches.iter_mut().map(|batch| &*batch.as_mut());
    batches.filter(|batch| matches!(batch.outcome, Outcome::Appended { .. }))
}

fn is_marker(header: &[u8]) -> bool {
    BatchInfo::parse_header(header).is_ok_and(|info| info.attributes.is_control())
}

impl<'a> Appender<'a> {
    /// Appends batches in order and sets the outcome of each. Batches that do not fit into one segment are stored in several steps.
    ///
    /// # Errors
    /// The batches whose outcome is still [`Outcome::Pending`] were not appended. After [`AppendError::Offline`] the log accepts no
    /// more batches.
    pub fn append<'b>(
        &mut self,
        batches: &mut [impl AsMut<LeaderBatch<'b>>],
        now: TimestampMs,
    ) -> Result<(), AppendError> {
        if self.log.is_offline() {
            return Err(AppendError::Offline);
        }
        let segment_bytes = segment_bytes(&self.state.config);
        let mut sizes = batches.iter_mut().map(|batch| batch.as_mut().bytes.len() as u64);
        if let Some(bytes) = sizes.find(|bytes| *bytes > segment_bytes) {
            return Err(AppendError::LargerThanSegment { bytes, segment_bytes });
        }
        let appended = self.append_groups(batches, now);
        if appended.is_err() {
            self.record_refusal(batches, now);
        }
        appended
    }

    #[cold]
    fn record_refusal<'b>(&mut self, batches: &mut [impl AsMut<LeaderBatch<'b>>], now: TimestampMs) {
        let state = &mut *self.state;
        for batch in batches.iter_mut().map(AsMut::as_mut).filter(|batch| matches!(batch.outcome, Outcome::Pending)) {
            state.refused.add(&state.producers, &batch.info, now);
        }
    }

    #[inline(always)]
    fn append_groups<'b>(
        &mut self,
        batches: &mut [impl AsMut<LeaderBatch<'b>>],
        now: TimestampMs,
    ) -> Result<(), AppendError> {
        if !self.log.has_files()
            && let Some(first) = batches.first_mut()
        {
            self.create_files_for_append(&first.as_mut().info, now)?;
        }
        if self.state.has_unsaved_epoch {
            self.save_epoch()?;
        }
        let mut rest = batches;
        while !rest.is_empty() {
            let done = self.append_group(rest, now);
            if done.is_err() {
                self.state.pending.clear();
                rest.iter_mut().for_each(|batch| batch.as_mut().outcome = Outcome::Pending);
            }
            rest = &mut rest[done?..];
        }
        Ok(())
    }

    /// Appends as many of the batches as fit into one segment. Returns the number of batches that have an outcome.
    fn append_group<'b>(
        &mut self,
        batches: &mut [impl AsMut<LeaderBatch<'b>>],
        now: TimestampMs,
    ) -> Result<usize, AppendError> {
        let append_time = (self.state.config.timestamp_type == TimestampType::LogAppendTime).then_some(now);
        let leader_epoch = self.state.positions.leader_epoch;
        let mut next_offset = self.state.positions.log_end.offset;
        let mut headers = std::mem::take(&mut self.state.headers);
        headers.clear();
        let (mut bytes, mut done) = (0, 0);
        let mut limits = self.state.limits(now);
        for batch in &mut *batches {
            let batch = batch.as_mut();
            assert!(batch.bytes.len() == batch.info.size_bytes as usize, "the header is that of another batch");
            let decided = match self.check(batch) {
                Verdict::Append => None,
                Verdict::Refuse(refusal) => Some(Outcome::Refused(refusal)),
                Verdict::Duplicate(stored) => Some(Outcome::Duplicate {
                    base_offset: stored.base_offset,
                    next_offset: stored.last_offset.plus(1),
                    append_time: stored.timestamp,
                }),
            };
            if let Some(outcome) = decided {
                batch.outcome = outcome;
                done += 1;
                continue;
            }
            let info = &mut batch.info;
            if self.log.shared.disk_reserve.size_limit().refuses_producers() && !self.may_use_reserve(info) {
                let source = self.log.shared.disk_reserve.refusal();
                return Err(AppendError::DiskFull { bytes: info.size_bytes.into(), source });
            }
            (info.base_offset, info.leader_epoch) = (next_offset, leader_epoch);
            info.max_timestamp = append_time.unwrap_or(info.max_timestamp);
            if !limits.allow(bytes, info) {
                if bytes > 0 {
                    break;
                }
                self.check_disk_space(info, now)?;
                self.roll_for_append(now)?;
                limits = self.state.limits(now);
            }
            let state = &mut *self.state;
            state.producers.prepare(&mut state.pending, info);
            record::stamp(&mut headers, &batch.bytes, next_offset, leader_epoch, append_time);
            batch.outcome =
                Outcome::Appended { base_offset: next_offset, append_time: append_time.unwrap_or(TimestampMs::NONE) };
            next_offset = info.next_offset();
            bytes += u64::from(info.size_bytes);
            done += 1;
        }
        if bytes > 0 {
            self.store(accepted(&mut batches[..done]), &headers, bytes, now)?;
            self.publish_batches(accepted(&mut batches[..done]), next_offset, bytes)?;
        }
        self.state.headers = headers;
        Ok(done)
    }

    /// Checks a batch against its producer's earlier batches, including those of this append.
    #[inline(always)]
    fn check(&self, batch: &LeaderBatch<'_>) -> Verdict {
        let state = &*self.state;
        let verified = match &batch.role {
            TransactionRole::Records => None,
            TransactionRole::Verified(verification) => Some(*verification),
            TransactionRole::Marker(marker) => match state.producers.check_marker(marker) {
                Ok(()) => None,
                Err(refusal) => return Verdict::Refuse(refusal),
            },
        };
        if !state.refused.is_empty()
            && state.producers.find(&state.pending, batch.info.producer_id).is_none()
            && let Err(refusal) = state.refused.check(&batch.info)
        {
            return Verdict::Refuse(refusal);
        }
        state.producers.check(&state.pending, &batch.info, verified)
    }

    /// Writes the batches to the file, with `headers` in place of their own.
    pub(crate) fn store<'s, 'b: 's>(
        &mut self,
        accepted: impl Iterator<Item = &'s LeaderBatch<'b>>,
        headers: &'s [u8],
        bytes: u64,
        now: TimestampMs,
    ) -> Result<(), AppendError> {
        let segment_bytes = self.state.roll_bytes();
        let file = self.writable_file().map_err(|error| self.append_error(bytes, error))?;
        let writer = self.state.writer.as_mut().expect("it was created with the file");
        let (headers, _) = headers.as_chunks::<HEADER_BYTES>();
        let mut reserved = writer.reserve(&file, bytes, segment_bytes, now);
        if reserved.as_ref().is_err_and(is_disk_full) && headers.iter().all(|header| is_marker(header)) {
            reserved = writer.take_from_reserve(&file, bytes);
        }
        if let Err(source) = reserved {
            return Err(self.append_error(bytes, self.io_error("allocate", source)));
        }
        let pieces = headers.iter().zip(accepted);
        let pieces = pieces.flat_map(|(header, batch)| [&header[..], &batch.bytes[HEADER_BYTES..]]);
        match writer.store(&file, pieces, bytes, Moment { time: now, syncs: self.log.syncs() }) {
            Ok(()) => Ok(()),
            // Only on file systems without preallocation. None of these bytes was published, and `trim` cuts them off.
            Err(source) if is_disk_full(&source) && writer.trim(&file).is_ok() => {
                self.log.shared.disk_reserve.record_rejection(bytes, now);
                Err(AppendError::DiskFull { bytes, source })
            }
            Err(source) => Err(self.take_offline(&self.io_error("write", source))),
        }
    }

    /// Checks for space before a new segment is created: its index and snapshot files would use the reserve.
    fn check_disk_space(&self, first: &BatchInfo, now: TimestampMs) -> Result<(), AppendError> {
        if self.may_use_reserve(first) {
            return Ok(());
        }
        let bytes = first.size_bytes.into();
        match self.log.shared.disk_reserve.request(bytes, bytes, now) {
            Ok(_) => Ok(()),
            Err(source) => Err(AppendError::DiskFull { bytes, source }),
        }
    }

    /// As for a [roll](Appender::roll_for_append), a refusal counts as a shortage of space.
    #[cold]
    pub(super) fn create_files_for_append(&mut self, first: &BatchInfo, now: TimestampMs) -> Result<(), AppendError> {
        self.check_disk_space(first, now)?;
        self.create_files().map_err(|error| {
            if error.is_disk_full() {
                self.log.shared.disk_reserve.record_rejection(0, now);
            }
            self.append_error(0, error)
        })
    }

    fn may_use_reserve(&self, batch: &BatchInfo) -> bool {
        self.origin() == Origin::Internal || batch.attributes.is_control()
    }

    fn origin(&self) -> Origin {
        if self.log.topic_partition.topic.is_internal() { Origin::Internal } else { Origin::Users }
    }

    /// The file of the active segment. The first call creates its writer.
    #[inline(always)]
    fn writable_file(&mut self) -> Result<Arc<File>, Error> {
        self.state.writer.as_deref().and_then(Writer::file).map_or_else(|| self.open_for_writing(), Ok)
    }

    #[cold]
    fn open_for_writing(&mut self) -> Result<Arc<File>, Error> {
        self.create_files()?;
        let path = self.state.active.path(&self.log.directory(), segment::LOG);
        let file = self.log.shared.own_files.open(|| self.log.shared.disk.open(&path));
        Ok(self.set_file(file.map_err(Error::io("open", &path))?))
    }

    /// Continues the active segment through this descriptor.
    pub(super) fn set_file(&mut self, file: File) -> Arc<File> {
        let file = Arc::new(file);
        self.log.shared.own_files.set(&self.state.active, file.clone());
        match &mut self.state.writer {
            Some(writer) => writer.set_file(&file),
            None => {
                self.state.writer =
                    Some(Writer::new(&file, self.state.active.end(), self.origin(), &self.log.shared).into())
            }
        }
        file
    }

    /// Updates indexes, producers and transactions for batches that were stored, then publishes the new log end.
    pub(super) fn publish_batches<'s, 'b: 's>(
        &mut self,
        accepted: impl Iterator<Item = &'s LeaderBatch<'b>>,
        log_end: Offset,
        bytes: u64,
    ) -> Result<(), AppendError> {
        let state = &mut *self.state;
        let (base_offset, index_interval_bytes) = (state.active.base_offset, state.config.index_interval_bytes);
        let mut position = state.active.end();
        let mut markers = Vec::new();
        for LeaderBatch { info, role, .. } in accepted {
            if state.progress.observe(info, index_interval_bytes)
                && let Some(index) = state.active.index().write().as_mut()
            {
                index.push(base_offset, info.last_offset(), position, state.progress.largest);
            }
            state.first_timestamp.get_or_insert(info.max_timestamp);
            if info.attributes.is_transactional() {
                state.transactional_end = info.next_offset();
            }
            if let TransactionRole::Marker(marker) = role {
                // At once: a follower may get the producer's next transaction in the same fetch.
                let (last, next) = (info.base_offset, info.base_offset.plus(1));
                let first =
                    state.unstable.end(marker.producer_id, next).filter(|_| marker.end == TransactionEnd::Abort);
                let aborted = first.map(|first| {
                    let last_stable = state.unstable.first_open().unwrap_or(next);
                    AbortedTransaction { producer_id: marker.producer_id, first, last, last_stable }
                });
                markers.push((*marker, aborted));
            } else if info.can_begin_transaction() {
                let bytes = state.active.base_bytes + position;
                state.unstable.record_append(info.producer_id, Position { offset: info.base_offset, bytes });
            }
            position += u64::from(info.size_bytes);
        }
        state.active.set_largest(state.progress.largest);
        state.producers.commit(&mut state.pending);
        self.log.producer_count.store(state.producers.entries.len(), Ordering::Relaxed);
        let writer = state.writer.as_mut().expect("it stored the bytes");
        writer.publish(&state.active);
        state.active.set_end(state.active.end() + bytes);
        for (marker, aborted) in markers {
            state.producers.record_coordinator_epoch(&marker);
            if let Some(aborted) = aborted {
                // Before the marker is published: otherwise consumers would take the aborted records for committed ones.
                self.log.append_aborted(aborted, base_offset).map_err(|error| {
                    self.log.take_offline(&error);
                    AppendError::Offline
                })?;
            }
        }
        state.positions.log_end.offset = log_end;
        state.positions.log_end.bytes += bytes;
        self.log.published.store(&state.positions);
        Ok(())
    }

    /// Rolls, and counts a refusal as a shortage of space: a disk without free inodes still reports free bytes.
    pub(super) fn roll_for_append(&mut self, now: TimestampMs) -> Result<(), AppendError> {
        let rolled = self.roll(now);
        if matches!(rolled, Err(AppendError::DiskFull { .. })) {
            self.log.shared.disk_reserve.record_rejection(0, now);
        }
        rolled
    }

    /// Begins a segment after a gap that no index can span. Syncs the old one first: recovery could not tell its lost end from the gap.
    pub(super) fn roll_across_gap(&mut self, base_offset: Offset, now: TimestampMs) -> Result<(), AppendError> {
        let file = self.writable_file().map_err(|error| self.append_error(0, error))?;
        self.log.shared.disk.sync_data(&file).map_err(|source| self.take_offline(&self.io_error("sync", source)))?;
        let log_end = std::mem::replace(&mut self.state.positions.log_end.offset, base_offset);
        self.roll_for_append(now).inspect_err(|_| self.state.positions.log_end.offset = log_end)
    }

    /// Closes the active segment and begins a new one at the log end. Nothing is synced here: [`Log::flush`] does that. If a crash
    /// damages the index or snapshot files, the next start repairs or skips them.
    pub(crate) fn roll(&mut self, now: TimestampMs) -> Result<(), AppendError> {
        let closed = self.state.active.clone();
        let (base_offset, base_bytes) = (self.state.positions.log_end.offset, self.state.positions.log_end.bytes);
        let file = Arc::new(self.close_and_create(base_offset).map_err(|error| self.append_error(0, error))?);
        let progress = index::IndexProgress::new(base_offset);
        let active = Arc::new(Segment::active(base_offset, base_bytes, 0, Index::default(), &progress));
        self.log.shared.own_files.set(&active, file.clone());
        self.log.sync_state.record_new_file();
        self.log.shared.disk_reserve.size_limit().record_small_files();
        self.log.segments.push(active.clone());
        closed.age.record_close(self.state.progress.largest);
        closed.set_map(None);
        *closed.index().write() = None;
        self.log.shared.files.remove(active_key(closed.key));
        let origin = self.origin();
        let state = &mut *self.state;
        state.writer = Some(Writer::new(&file, 0, origin, &self.log.shared).into());
        state.active = active;
        state.progress = progress;
        state.first_timestamp = None;
        state.created = now;
        state.limited_bytes =
            self.log.shared.disk_reserve.size_limit().roll_bytes(base_bytes - self.log.segments.load()[0].base_bytes);
        state.jitter = random_jitter();
        let TopicPartition { topic, partition } = &self.log.topic_partition;
        debug!(%topic, %partition, offset = %base_offset, "rolled a new segment");
        Ok(())
    }

    /// The steps of a roll that can fail. They can be repeated.
    fn close_and_create(&mut self, base_offset: Offset) -> Result<File, Error> {
        self.close_active()?;
        let (disk, directory) = (&self.log.shared.disk, self.log.directory());
        snapshot::write(disk, &segment::file_path(&directory, base_offset, segment::SNAPSHOT), &self.state.producers)?;
        let path = segment::file_path(&directory, base_offset, segment::LOG);
        disk.create(&path).map_err(Error::io("create", &path))
    }

    /// Releases the space that the active segment has allocated ahead.
    pub(super) fn trim_active(&mut self) -> Result<(), Error> {
        let file = self.writable_file()?;
        let writer = self.state.writer.as_mut().expect("it was created with the file");
        writer.trim(&file).map_err(|source| self.io_error("trim", source))?;
        self.state.active.record_trim();
        Ok(())
    }

    /// Trims the active segment and writes its index files. Appends can continue afterwards.
    pub(crate) fn close_active(&mut self) -> Result<(), Error> {
        let (disk, directory) = (&self.log.shared.disk, self.log.directory());
        let active = self.state.active.clone();
        self.trim_active()?;
        if let Some(index) = active.index().write().as_mut() {
            index.push_time(active.base_offset, self.state.progress.largest);
            index.write(
                disk,
                &active.path(&directory, segment::INDEX),
                &active.path(&directory, segment::TIME_INDEX),
            )?;
        }
        Ok(())
    }

    /// Moves the high watermark up to `to`, but not above the log end. It never moves back.
    ///
    /// # Errors
    /// The position of `to` cannot be read from the log.
    pub fn set_high_watermark(&mut self, to: Offset) -> Result<(), LogReadError> {
        let positions = &self.state.positions;
        let to = to.min(positions.log_end.offset);
        if to <= positions.high_watermark.offset {
            return Ok(());
        }
        let bytes = self.log.bytes_below(to, positions)?;
        self.set_high_watermark_at(Position { offset: to, bytes });
        Ok(())
    }

    /// As [`set_high_watermark`](Appender::set_high_watermark), for a known position of this log. The last stable offset follows, up
    /// to the first transaction that is not complete.
    pub fn set_high_watermark_at(&mut self, to: Position) {
        let AppendState { positions, unstable, .. } = &mut *self.state;
        if positions.high_watermark.offset < to.offset && to.offset <= positions.log_end.offset {
            positions.high_watermark = to;
            let stable = unstable.advance(to.offset).filter(|first| first.offset < to.offset).unwrap_or(to);
            if positions.last_stable.offset < stable.offset {
                positions.last_stable = stable;
            }
            self.log.published.store(positions);
        }
    }

    /// Restores the transactions that were open when the log was closed.
    ///
    /// # Errors
    /// The position of a transaction cannot be read from the log.
    pub(crate) fn restore_open_transactions(&mut self) -> Result<(), LogReadError> {
        let positions = self.state.positions;
        let open: Vec<_> = self.state.producers.open_transactions().collect();
        for (producer, first) in open {
            // Bytes below the log start cannot be counted. The offset stays as it is: it is unique to this transaction, and consumers
            // compare it with the first batch, which may begin below the log start.
            let bytes = self.log.bytes_below(first.max(positions.log_start), &positions)?;
            self.state.unstable.record_append(producer, Position { offset: first, bytes });
        }
        Ok(())
    }

    /// Begins a leader epoch at the log end. New batches are stamped with it (`UnifiedLog.assignEpochStartOffset`).
    ///
    /// # Errors
    /// The checkpoint cannot be written, which takes the log offline.
    pub fn assign_epoch(&mut self, epoch: LeaderEpoch) -> Result<(), Error> {
        if !self.log.has_files() {
            return self.assign_epoch_in_memory(epoch);
        }
        self.log.check_online()?;
        let assigned = self.log.epochs.write().assign(epoch, self.state.positions.log_end.offset);
        assigned.inspect_err(|error| self.log.take_offline(error))?;
        self.state.positions.leader_epoch = epoch;
        self.log.published.store(&self.state.positions);
        Ok(())
    }

    /// As [`assign_epoch`](Appender::assign_epoch), and syncs the checkpoint, unless disk space or descriptors are lacking.
    ///
    /// # Errors
    /// As `assign_epoch`.
    pub fn assign_epoch_durably(&mut self, epoch: LeaderEpoch) -> Result<(), Error> {
        self.assign_epoch(epoch)?;
        let synced = self.log.epochs.write().sync();
        match synced {
            Err(error) if error.can_repeat_sync() => Ok(()),
            other => other.inspect_err(|error| self.log.take_offline(error)),
        }
    }

    /// As [`assign_epoch`](Appender::assign_epoch), but leaves the checkpoint to the first append, so that an election writes no file
    /// for an idle log.
    ///
    /// # Errors
    /// As `assign_epoch`.
    pub fn assign_epoch_lazily(&mut self, epoch: LeaderEpoch) -> Result<(), Error> {
        let Positions { log_start, log_end, .. } = self.state.positions;
        // The file is the only evidence of the epoch of a log whose records were all deleted.
        let is_emptied = log_start == log_end.offset && log_start > Offset::ZERO;
        // A lower epoch replaces entries that have records.
        if is_emptied || Some(epoch) < self.log.latest_epoch() {
            return self.assign_epoch(epoch);
        }
        self.assign_epoch_in_memory(epoch)
    }

    fn assign_epoch_in_memory(&mut self, epoch: LeaderEpoch) -> Result<(), Error> {
        self.log.check_online()?;
        let log_end = self.state.positions.log_end;
        self.state.has_unsaved_epoch |= self.log.epochs.write().assign_in_memory(epoch, log_end.offset);
        self.state.positions.leader_epoch = epoch;
        self.log.published.store(&self.state.positions);
        Ok(())
    }

    #[cold]
    fn save_epoch(&mut self) -> Result<(), AppendError> {
        let saved = self.log.epochs.write().save_changes();
        saved.map_err(|error| self.append_error(0, error))?;
        self.state.has_unsaved_epoch = false;
        Ok(())
    }

    /// No batch from this offset on belongs to a transaction. Those from before the log was opened all may.
    #[inline]
    pub fn transactional_end(&self) -> Offset {
        // A marker whose index entry has failed was counted, but is not part of the log.
        self.state.transactional_end.min(self.state.positions.log_end.offset)
    }

    /// The current settings.
    pub fn config(&self) -> &LogConfig {
        &self.state.config
    }

    /// Changes the settings. They apply from the next append on.
    pub fn set_config(&mut self, config: impl Into<Arc<LogConfig>>) {
        self.state.config = config.into();
        self.log.config.store(self.state.config.clone());
    }

    /// The current positions of the log.
    pub fn positions(&self) -> Positions {
        self.state.positions
    }

    pub(crate) fn log(&self) -> &'a Log {
        self.log
    }

    pub(crate) fn state(&mut self) -> &mut AppendState {
        &mut self.state
    }

    fn io_error(&self, operation: &'static str, source: io::Error) -> Error {
        Error::Io { operation, path: self.state.active.path(&self.log.directory(), segment::LOG), source }
    }

    /// Handles a failure before any byte was written: disk space and descriptors may return, anything else takes the log offline.
    fn append_error(&self, bytes: u64, cause: Error) -> AppendError {
        match cause {
            Error::Io { source, .. } if is_disk_full(&source) => AppendError::DiskFull { bytes, source },
            other if other.lacks_descriptors() => AppendError::NoDescriptors,
            other => self.take_offline(&other),
        }
    }

    fn take_offline(&self, cause: &Error) -> AppendError {
        self.log.take_offline(cause);
        AppendError::Offline
    }
}

impl Drop for Appender<'_> {
    /// After a panic the state may be inconsistent, so the log accepts no more appends.
    fn drop(&mut self) {
        if thread::panicking() {
            self.log.take_offline(&"the appender panicked");
        }
    }
}
