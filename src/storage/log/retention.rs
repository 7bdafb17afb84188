//! Deletes old segments by age, by size and below the log start.
//!
//! Invariants:
//! * nothing at or above the high watermark is deleted;
//! * a segment is deleted by age only after its batches have confirmed the age ([`age`](super::age)). They are not read under the append
//!   lock;
//! * the new log start is published before a segment leaves the list, and the segment leaves before its files are renamed;
//! * the leader epochs on disk begin at the new log start before that, so that recovery can tell lost segments from deleted ones;
//! * slices that readers already have stay readable through their file descriptors.
//!
//! Source: Kafka's `UnifiedLog.deleteOldSegments`. Called by a maintenance task that may block.

use crate::epochs;
use crate::freeing;
use crate::layout::epochs_mark;
use crate::log::Log;
use crate::log::appender::Appender;
use crate::log::cleanable::Cleanable;
use crate::log::segment_limits::milliseconds;
use crate::log::together::sync_each;
use crate::runtime::logging::{debug, info, warn};
use crate::runtime::{Disk, is_disk_full};
use crate::segment::{self, Segment};
use crate::types::{Offset, TimestampMs, TopicPartition, text};
use crate::{Error, LogReadError, Position, checkpoint};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The clocks of producers may be ahead by this much without a warning.
const CLOCK_SKEW_MS_MAX: i64 = 60_000;
/// After the age of this many bytes is confirmed, their segments are removed before more are read: the disk may be nearly full.
const CONFIRMED_BYTES_MAX: u64 = 1 << 30;
/// Kafka Streams trims its topics to their ends twice a minute. A smaller active segment stays.
const TRIMMED_BYTES_MIN: u64 = 1 << 20;

/// Why segments leave a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reason {
    Time,
    Size,
    LogStart,
    /// The log start has reached the log end.
    Trim,
    MaxSize,
    Offload,
}

impl Reason {
    fn name(self) -> &'static str {
        match self {
            Reason::Time => "retention time",
            Reason::Size => "retention size",
            Reason::LogStart | Reason::Trim => "log start offset",
            Reason::MaxSize => "max_size",
            Reason::Offload => "local retention",
        }
    }
}

impl Log {
    /// Removes segments that are too old, exceed the size limit or lie below the log start. Their files are renamed now, and deleted
    /// later by [`delete_due`](Log::delete_due). Returns the number of removed segments.
    ///
    /// # Errors
    /// The log is offline, or its files cannot be renamed.
    pub fn delete_old_segments(&self, now: TimestampMs) -> Result<usize, Error> {
        self.delete_segments(now, Some(&Cleanable::all(self.config().clone())))
    }

    /// The same within limits. Without them, only the segments below the log start are removed.
    pub fn delete_segments(&self, now: TimestampMs, cleanable: Option<&Cleanable>) -> Result<usize, Error> {
        let mut count = 0;
        loop {
            // Not while the cleaner replaces segments.
            let _removals = self.segments.lock_removals();
            self.check_online()?;
            let confirmed = cleanable.map_or(Ok(0), |cleanable| self.confirm_expired(now, cleanable));
            // A segment that cannot be read does not hold up the other reasons for a deletion.
            count += self.delete_confirmed(now, cleanable)?;
            if confirmed? < CONFIRMED_BYTES_MAX {
                return Ok(count);
            }
        }
    }

    /// Confirms the age of the oldest segments that seem expired. Returns the size of those that had to be read.
    fn confirm_expired(&self, now: TimestampMs, cleanable: &Cleanable) -> Result<u64, Error> {
        if self.has_offloaded() {
            return Ok(0);
        }
        let segments = self.segments.load_full();
        let log_end = self.positions().log_end.offset;
        let mut bytes = 0;
        for (at, segment) in segments.iter().enumerate() {
            let end = segments.get(at + 1).map_or(log_end, |next| next.base_offset);
            let is_expired = || self.is_expired(segment, end, cleanable, now);
            if !segment.age.is_confirmed() && is_expired()? {
                self.confirm_age(segment)?;
                bytes += segment.end();
            }
            if bytes >= CONFIRMED_BYTES_MAX || !is_expired()? {
                break;
            }
        }
        Ok(bytes)
    }

    /// Whether a segment that ends at `end` is too old, as far as its age is known.
    fn is_expired(
        &self,
        segment: &Segment,
        end: Offset,
        cleanable: &Cleanable,
        now: TimestampMs,
    ) -> Result<bool, Error> {
        let expiry = self.expiry(segment, cleanable.config.retention)?;
        Ok(expiry.is_some_and(|expiry| now.min(cleanable.as_of) > expiry) && end <= cleanable.end)
    }

    /// Removes the segments that are due. The caller holds the lock for removals.
    fn delete_confirmed(&self, now: TimestampMs, cleanable: Option<&Cleanable>) -> Result<usize, Error> {
        self.check_online()?;
        if self.has_offloaded() {
            // Retention begins with the records in the bucket.
            return Ok(0);
        }
        self.unmark_tiered()?;
        let mut count = self.delete_while(now, Reason::Time, |segment, end| {
            let Some(cleanable) = cleanable.filter(|_| segment.age.is_confirmed()) else { return Ok(false) };
            self.is_expired(segment, end, cleanable, now)
        })?;
        if let Some(bytes_max) = cleanable.and_then(|cleanable| cleanable.config.retention_bytes) {
            let mut surplus = self.size_bytes().saturating_sub(bytes_max);
            count += self.delete_while(now, Reason::Size, |segment, _| {
                let fits = segment.end() <= surplus;
                surplus -= if fits { segment.end() } else { 0 };
                Ok(fits)
            })?;
        }
        let reason = if self.has_trimmed_active() { Reason::Trim } else { Reason::LogStart };
        count += self.delete_while(now, reason, |_, end| {
            Ok(end <= self.local_start() && (reason == Reason::Trim || end <= self.active_start()))
        })?;
        Ok(count)
    }

    /// Whether all records of the active segment were deleted, and it is worth a roll. On a full disk, no append would ever close it.
    pub fn has_trimmed_active(&self) -> bool {
        let bytes = self.segments.load().last().map_or(0, |active| active.end());
        self.local_start() >= self.positions().log_end.offset
            && (bytes >= TRIMMED_BYTES_MIN || (bytes > 0 && self.shared.disk_reserve.has_shortage()))
    }

    /// Frees the space that the active segment has allocated ahead, for `max_size`.
    ///
    /// # Errors
    /// The log is offline, or its file cannot be cut.
    pub fn release_preallocated(&self) -> Result<(), Error> {
        let mut appender = self.lock();
        self.check_online()?;
        appender.trim_active()
    }

    /// The largest timestamp in the segments that begin below `end`; `None` if one has none, or cannot be read. Blocks on the disk.
    pub fn largest_timestamp_below(&self, end: Offset) -> Option<TimestampMs> {
        let segments = self.segments.load_full();
        let mut below = segments.iter().take_while(|segment| segment.base_offset < end);
        below.try_fold(TimestampMs(0), |largest, segment| {
            let (own, _) = self.largest_known(segment).ok()?;
            (own >= TimestampMs(0)).then(|| largest.max(own))
        })
    }

    /// Removes the segments below `end`, for `max_size`. Their files are due at once.
    ///
    /// # Errors
    /// As [`delete_old_segments`](Log::delete_old_segments).
    pub fn shorten(&self, end: Offset, now: TimestampMs) -> Result<usize, Error> {
        let _removals = self.segments.lock_removals();
        self.check_online()?;
        if self.has_offloaded() {
            return Ok(0);
        }
        self.unmark_tiered()?;
        self.delete_while(now, Reason::MaxSize, |_, segment_end| Ok(segment_end <= end))
    }

    /// [Shortens](Log::shorten) many logs, whose syncs then overlap.
    pub fn shorten_together(logs: &[(&Log, Offset)], now: TimestampMs) -> Vec<Result<usize, Error>> {
        sync_each(logs, |(log, end)| log.shorten(*end, now))
    }

    /// Deletes segments, oldest first, while `is_due` returns true for the segment and its end.
    fn delete_while(
        &self,
        now: TimestampMs,
        reason: Reason,
        is_due: impl FnMut(&Segment, Offset) -> Result<bool, Error>,
    ) -> Result<usize, Error> {
        let count = self.lock().pass_due_segments(now, is_due)?;
        if count == 0 {
            return Ok(0);
        }
        self.sync_epochs_and_copy()?;
        self.lock().remove_first(count, reason)
    }

    /// Without the lock of the epochs, so that appends and reads continue.
    fn sync_epochs_and_copy(&self) -> Result<(), Error> {
        let (disk, directory) = (&self.shared.disk, self.directory());
        let sync = || {
            self.sync_file_if_present(&directory.join(epochs::FILE_NAME))?;
            {
                let _syncs = self.sync_state.lock();
                self.save_checksums(self.recovery_point().max(self.log_start().plus(1)))?;
            }
            self.sync_checksums()?;
            checkpoint::sync_directory(disk, &directory)
        };
        match sync() {
            // Deleting is the way out of both.
            Err(error) if error.is_disk_full() || error.lacks_descriptors() => {
                directory.parent().map_or(Ok(()), |data| epochs_mark::remove(disk, data))
            }
            other => other.inspect_err(|error| self.take_offline(error)),
        }
    }

    /// Moves the log start up to `to` (DeleteRecords). Records below it can no longer be read; whole segments below it are removed by
    /// the next [`delete_old_segments`](Log::delete_old_segments). Returns the log start, which never moves back.
    ///
    /// # Errors
    /// `to` is above the high watermark, or the log is offline.
    pub fn advance_log_start(&self, to: Offset) -> Result<Offset, LogReadError> {
        if self.is_offline() {
            return Err(LogReadError::Offline);
        }
        let positions = self.positions();
        if to > positions.high_watermark.offset {
            let (log_start, log_end) = (positions.log_start, positions.log_end.offset);
            return Err(LogReadError::OutOfRange { offset: to, log_start, log_end });
        }
        // If `to` lies inside an open transaction, the last stable offset moves, too. Its position is looked up here, so that no file
        // is read under the lock.
        let last_stable = if to <= positions.last_stable.offset {
            positions.last_stable
        } else {
            match self.bytes_below(to, &positions) {
                Ok(bytes) => Position { offset: to, bytes },
                // Retention has deleted the segment.
                Err(_) if to <= self.positions().log_start => positions.last_stable,
                Err(error) => return Err(error),
            }
        };
        let mut appender = self.lock();
        if self.is_offline() {
            return Err(LogReadError::Offline);
        }
        self.requested_start.fetch_max(to.0, Ordering::Release);
        appender.raise_log_start(to, last_stable)?;
        // The start may have moved only within the records in a bucket.
        self.epochs.write().truncate_from_start(self.log_start()).inspect_err(|error| self.take_offline(error))?;
        Ok(self.log_start())
    }

    /// Whether files wait for [`delete_due`](Log::delete_due).
    pub fn has_removed_files(&self) -> bool {
        !self.deletions.is_empty()
    }

    /// Deletes the renamed files that are due by the [steady clock](crate::runtime::Clock::steady). Returns when the next one will be.
    ///
    /// # Errors
    /// A file cannot be deleted. The others are.
    pub fn delete_due(&self, now: TimestampMs) -> Result<Option<TimestampMs>, Error> {
        let (due, next) = self.deletions.take_due(now);
        let mut result = Ok(next);
        for path in due {
            freeing::free_in_steps(&self.shared.disk, &path);
            if let Err(error) = checkpoint::remove(&self.shared.disk, &path) {
                result = Err(error);
            }
        }
        result
    }

    /// The earliest time at which [`delete_old_segments`](Log::delete_old_segments) can remove a segment, unless the log or its settings
    /// change; `None` if it never can.
    ///
    /// # Errors
    /// The oldest segment cannot be read.
    pub fn next_removal(&self) -> Result<Option<TimestampMs>, Error> {
        let _removals = self.segments.lock_removals();
        self.check_online()?;
        let (segments, positions) = (self.segments.load_full(), self.positions());
        if self.has_offloaded() || (segments.len() == 1 && segments[0].end() == 0) {
            return Ok(None);
        }
        // Whether the active segment can go depends on the disk.
        let is_surplus = self.config().retention_bytes == Some(0) || positions.log_start >= positions.log_end.offset;
        if is_surplus { Ok(Some(TimestampMs(i64::MIN))) } else { self.expiry(&segments[0], self.config().retention) }
    }

    /// The time after which a segment is too old.
    fn expiry(&self, segment: &Segment, retention: Option<Duration>) -> Result<Option<TimestampMs>, Error> {
        let Some(retention) = retention else { return Ok(None) };
        let newest = self.retention_time(segment)?;
        self.warn_if_in_future(segment, newest);
        Ok(Some(TimestampMs(newest.0.saturating_add(milliseconds(retention)))))
    }

    /// Whether retention by time is blocked, because a record of the oldest segment has a timestamp in the future.
    pub fn is_retention_blocked(&self) -> bool {
        let future_segment = self.future_segment.load(Ordering::Relaxed);
        self.segments.load().first().is_some_and(|oldest| oldest.base_offset.0 == future_segment)
    }

    /// A record with a timestamp in the future keeps its segment, and all later ones, for that much longer.
    fn warn_if_in_future(&self, segment: &Segment, newest: TimestampMs) {
        let ahead_ms = newest.0.saturating_sub(self.clock.now().0);
        if ahead_ms <= CLOCK_SKEW_MS_MAX
            || self.future_segment.swap(segment.base_offset.0, Ordering::Relaxed) == segment.base_offset.0
        {
            return;
        }
        let TopicPartition { topic, partition } = &self.topic_partition;
        let ahead = text::compact_duration(Duration::from_secs(ahead_ms.unsigned_abs() / 1000));
        warn!(
            %topic, %partition, offset = %segment.base_offset, timestamp = newest.0, %ahead,
            "record timestamp in the future blocks retention by time until retention.ms after that timestamp. Delete the records with \
             kafka-delete-records, or set retention.bytes; message.timestamp.after.max.ms rejects such records"
        );
    }

    /// Renames the files of a segment, to be deleted later.
    pub(crate) fn delete_files_later(&self, segment: &Segment) -> Result<(), Error> {
        self.delete_files_at(segment, self.deletion_time())
    }

    fn delete_files_at(&self, segment: &Segment, due: TimestampMs) -> Result<(), Error> {
        self.shared.files.remove(segment.key);
        let directory = self.directory();
        for ending in segment::ENDINGS {
            let path = segment.path(&directory, ending);
            if let Some(renamed) = rename_deleted(&self.shared.disk, &path)? {
                self.deletions.push(due, renamed);
            }
        }
        Ok(())
    }
}

fn rename_deleted(disk: &Disk, path: &Path) -> Result<Option<PathBuf>, Error> {
    let mut renamed = path.as_os_str().to_owned();
    renamed.push(segment::DELETED);
    let renamed = PathBuf::from(renamed);
    match disk.rename(path, &renamed) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        // The longer name may need another block for the directory. Deleting the file at once is safe: readers have it open.
        Err(error) if is_disk_full(&error) => checkpoint::remove(disk, path).map(|()| None),
        other => other.map(|()| Some(renamed)).map_err(Error::io("rename", path)),
    }
}

impl Appender<'_> {
    /// Moves the log start beyond the oldest segments that are due. Returns their number.
    fn pass_due_segments(
        &mut self,
        now: TimestampMs,
        mut is_due: impl FnMut(&Segment, Offset) -> Result<bool, Error>,
    ) -> Result<usize, Error> {
        let log = self.log();
        log.check_online()?;
        let segments = log.segments.load_full();
        let positions = self.positions();
        let mut count = 0;
        while let Some(segment) = segments.get(count) {
            let next_base = segments.get(count + 1).map(|next| next.base_offset);
            let end = next_base.unwrap_or(positions.log_end.offset);
            let is_committed = end <= positions.high_watermark.offset;
            let is_empty_active = next_base.is_none() && segment.end() == 0;
            if is_empty_active || !is_committed || !is_due(segment, end)? {
                break;
            }
            count += 1;
        }
        if count == 0 {
            return Ok(0);
        }
        if count == segments.len()
            && let Err(error) = self.roll(now)
        {
            log.check_online()?;
            let TopicPartition { topic, partition } = &log.topic_partition;
            warn!(%topic, %partition, %error, "could not create a new segment; keeping the active one");
            count -= 1;
        }
        let first_kept = log.segments.load()[count].clone();
        self.start_at(&first_kept).map(|()| count)
    }

    fn start_at(&mut self, segment: &Segment) -> Result<(), Error> {
        self.raise_log_start(segment.base_offset, Position { offset: segment.base_offset, bytes: segment.base_bytes })
    }

    /// Removes the oldest segments. Their files are deleted later.
    pub(super) fn remove_first(&mut self, count: usize, reason: Reason) -> Result<usize, Error> {
        let log = self.log();
        log.check_online()?;
        let segments = log.segments.load_full();
        let (deleted, kept) = segments.split_at(count);
        let Some(first_kept) = kept.first() else { return Ok(0) };
        log.sync_snapshot_at(first_kept.base_offset)?;
        self.start_at(first_kept)?;
        log.segments.remove_first(count);
        log.erase_from_journal(first_kept.base_offset);
        log.aborted.remove_below(first_kept.base_offset);
        let due = match reason {
            Reason::Time | Reason::Size | Reason::LogStart => log.deletion_time(),
            Reason::Trim | Reason::MaxSize | Reason::Offload => log.clock.steady(),
        };
        for segment in deleted {
            let TopicPartition { topic, partition } = &log.topic_partition;
            let (offset, bytes) = (segment.base_offset, segment.end());
            if reason == Reason::MaxSize {
                // These are many, and the topic gets a line of its own.
                debug!(%topic, %partition, %offset, bytes, reason = reason.name(), "deleted a segment");
            } else {
                info!(%topic, %partition, %offset, bytes, reason = reason.name(), "deleted a segment");
            }
            log.delete_files_at(segment, due).inspect_err(|error| log.take_offline(error))?;
        }
        if log.synced() < first_kept.base_offset {
            // If a power failure brought back a segment without its end, recovery would cut off the later ones.
            log.sync_state.record_new_file();
        }
        Ok(count)
    }

    /// Publishes a higher log start, with a last stable offset of at least `last_stable`. The leader epochs follow.
    fn raise_log_start(&mut self, to: Offset, last_stable: Position) -> Result<(), Error> {
        let log = self.log();
        let mut positions = self.positions();
        if to <= positions.log_start {
            return Ok(());
        }
        positions.log_start = to;
        if positions.last_stable.offset < last_stable.offset {
            positions.last_stable = last_stable;
        }
        self.state().positions = positions;
        log.published.store(&positions);
        log.epochs.write().truncate_from_start(log.start_for(to)).inspect_err(|error| log.take_offline(error))
    }
}
