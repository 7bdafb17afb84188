//! A log whose oldest records are only in a bucket. Its [`Positions`](super::positions::Positions) describe the local part.
//!
//! Invariants:
//! * the file `klamm.tiered` is on disk before a segment is offloaded. It has the log start of that time. Only this file, and
//!   no setting, decides whether the log starts below its first segment, so that outdated metadata cannot move the log start;
//! * it also has the header of the last offloaded batch, which tells these records from others in the same epoch;
//! * the file is removed before retention deletes a segment;
//! * the leader epochs reach back to the log start.

use crate::config::Threshold;
use crate::epochs::EpochStart;
use crate::layout::partition_directory::TIERED;
use crate::log::Log;
use crate::log::retention::Reason;
use crate::log::segment_limits::milliseconds;
use crate::record::BatchInfo;
use crate::runtime::Disk;
use crate::runtime::logging::warn;
use crate::segment::Segment;
use crate::types::{LeaderEpoch, Offset, ProducerId, TimestampMs};
use crate::{Error, LogReadError, checkpoint};
use base64::prelude::{BASE64_STANDARD, Engine};
use std::path::Path;
use std::sync::atomic::Ordering;

/// The tiered start of a log without the file.
pub(crate) const NOT_TIERED: Offset = Offset(i64::MAX);

/// Reads the file; `None` if it is damaged.
pub(crate) fn read_start(directory: &Path) -> Result<Option<Offset>, Error> {
    let contents = checkpoint::read_or_empty(&directory.join(TIERED))?;
    let start = checkpoint::without_checksum(&contents).and_then(|text| text.lines().next()?.parse().ok());
    if start.is_none() {
        warn!(path = %directory.join(TIERED).display(), "ignoring a damaged log start; taking it from the leader epochs");
    }
    Ok(start.map(Offset))
}

pub(crate) fn write_start(disk: &Disk, directory: &Path, start: Offset, last: Option<BatchInfo>) -> Result<(), Error> {
    let header = last.map(|batch| BASE64_STANDARD.encode(batch.to_header())).unwrap_or_default();
    checkpoint::replace(
        disk,
        &directory.join(TIERED),
        checkpoint::with_checksum(format!("{start}\n{header}\n")).as_bytes(),
    )
}

impl Log {
    /// The log start offset, for a local start that was read before.
    #[inline]
    pub fn start_for(&self, local_start: Offset) -> Offset {
        let tiered_start = Offset(self.tiered_start.load(Ordering::Acquire));
        if tiered_start >= local_start {
            local_start
        } else {
            tiered_start.max(self.requested_start()).min(local_start)
        }
    }

    /// The first offset on the disk that can be read.
    pub fn local_start(&self) -> Offset {
        self.published.log_start()
    }

    /// Whether only the bucket has some records.
    pub fn has_offloaded(&self) -> bool {
        let local_start = self.local_start();
        self.start_for(local_start) < local_start
    }

    /// Whether compaction may have removed records.
    pub fn was_compacted(&self) -> bool {
        self.cleaned().is_some()
    }

    /// The first offset of the active segment.
    pub fn active_start(&self) -> Offset {
        self.segments.load().last().expect("a log has an active segment").base_offset
    }

    /// Each leader epoch with its first offset.
    pub fn epoch_starts(&self) -> Vec<(LeaderEpoch, Offset)> {
        self.epochs.read().entries().iter().map(|entry| (entry.epoch, entry.start)).collect()
    }

    /// The last stable offset, also if an open transaction begins below the local start.
    pub fn stable_end(&self) -> Offset {
        let positions = self.positions();
        let published = positions.last_stable.offset;
        if published > positions.log_start || !self.has_offloaded() {
            return published;
        }
        self.state.lock().unstable.first().map_or(published, |first| first.max(self.log_start()).min(published))
    }

    /// The aborted transactions with records in `from..end` and a marker on the disk.
    pub fn aborted_between(&self, from: Offset, end: Offset) -> Vec<(ProducerId, Offset)> {
        self.aborted.between(from, end)
    }

    /// The size of the committed local batches from an offset on. Blocks on the disk.
    ///
    /// # Errors
    /// The log cannot be read.
    pub fn committed_bytes_from(&self, offset: Offset) -> Result<u64, LogReadError> {
        let positions = self.positions();
        let offset = offset.clamp(positions.log_start, positions.high_watermark.offset);
        Ok(positions.high_watermark.bytes.saturating_sub(self.bytes_below(offset, &positions)?))
    }

    /// The end of the oldest segments that have passed a threshold, at least the local start. Blocks on the disk.
    ///
    /// # Errors
    /// A segment cannot be read.
    pub fn due_end(&self, threshold: Threshold, now: TimestampMs) -> Result<Offset, Error> {
        let _removals = self.segments.lock_removals();
        self.check_online()?;
        let positions = self.positions();
        let mut later_bytes = self.size_bytes();
        for segment in self.segments.load_full().iter() {
            later_bytes = later_bytes.saturating_sub(segment.end());
            let is_due = match threshold.age {
                _ if threshold.bytes.is_some_and(|bytes| later_bytes >= bytes) => true,
                Some(age) => {
                    age.is_zero() || now.0.saturating_sub(self.newest_time(segment, now)?.0) > milliseconds(age)
                }
                None => false,
            };
            if !is_due {
                return Ok(segment.base_offset.max(positions.log_start));
            }
        }
        Ok(positions.log_end.offset)
    }

    /// A timestamp in the future must not keep a segment on the disk.
    fn newest_time(&self, segment: &Segment, now: TimestampMs) -> Result<TimestampMs, Error> {
        let newest = self.largest_of(segment)?.0;
        if (TimestampMs(0)..=now).contains(&newest) { Ok(newest) } else { self.modified_time(segment) }
    }

    /// The end of the segments that [`offload`](Log::offload) would remove.
    pub fn offload_end(&self, confirmed_end: Offset) -> Offset {
        let positions = self.positions();
        let limit = confirmed_end.min(positions.last_stable.offset);
        let segments = self.segments.load();
        let ends = segments.iter().map(|segment| segment.base_offset).chain([positions.log_end.offset]);
        ends.filter(|end| *end <= limit).fold(positions.log_start, Offset::max)
    }

    /// Removes the segments below `confirmed_end`, which the bucket has. The log start stays. Blocks on the disk.
    ///
    /// # Errors
    /// The log is offline, or its files cannot be changed.
    pub fn offload(&self, confirmed_end: Offset) -> Result<(), LogReadError> {
        let _removals = self.segments.lock_removals();
        let end = self.offload_end(confirmed_end);
        match self.mark_tiered(self.log_start(), self.batch_before(end)?) {
            // The header of an earlier batch must do.
            Err(error) if error.is_disk_full() && self.has_offloaded() => {}
            other => other?,
        }
        {
            let mut appender = self.lock();
            self.check_online()?;
            if end == appender.positions().log_end.offset && end > self.active_start() {
                // Without space for a new segment, the active one stays.
                let _ = appender.roll(self.clock.now());
            }
        }
        // The producer snapshot of the next segment becomes the only record of open transactions.
        self.flush_and_move_recovery_point()?;
        let mut appender = self.lock();
        let count = self.segments.load()[1..].partition_point(|next| next.base_offset <= end);
        appender.remove_first(count, Reason::Offload)?;
        Ok(())
    }

    /// Lets the log begin at `start`, in the bucket, unless it is tiered already. Blocks on the disk.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn attach_offloaded(&self, start: Offset) -> Result<(), Error> {
        let _removals = self.segments.lock_removals();
        if self.has_offloaded() { Ok(()) } else { self.mark_tiered(start, None) }
    }

    /// Whether the leader epochs begin after offloaded records, because recovery has rebuilt them from the segments.
    pub fn lacks_offloaded_epochs(&self) -> bool {
        let first = self.epochs.read().entries().first().map(|first| first.start);
        self.has_offloaded() && first > Some(self.log_start())
    }

    /// Takes them from the bucket. Otherwise their start could replace a lost log start, and delete those records. Blocks on the disk.
    ///
    /// # Errors
    /// The log is offline, or a file cannot be written.
    pub fn restore_offloaded_epochs(&self, in_bucket: &[(LeaderEpoch, Offset)]) -> Result<(), Error> {
        let _removals = self.segments.lock_removals();
        let _syncs = self.sync_state.lock();
        self.check_online()?;
        {
            let mut epochs = self.epochs.write();
            let Some(first) = epochs.entries().first().copied() else { return Ok(()) };
            let older = in_bucket.iter().take_while(|(epoch, start)| *epoch <= first.epoch && *start < first.start);
            epochs.prepend(&Vec::from_iter(older.map(|&(epoch, start)| EpochStart { epoch, start })));
            epochs.truncate_from_start(self.log_start())?;
            epochs.save()?;
            epochs.sync()?;
        }
        self.save_checksums(self.recovery_point())
    }

    /// Refuses all further appends if the log ends below `end`, so that a seed can replace it. Returns whether it does.
    pub fn retire_if_shorter(&self, end: Offset) -> bool {
        let appender = self.lock();
        let is_shorter = appender.positions().log_end.offset < end;
        if is_shorter {
            self.retire();
        }
        is_shorter
    }

    /// The header of the last offloaded batch, or of one near it; `None` if that is unknown. Blocks on the disk.
    pub fn offloaded_batch(&self) -> Option<BatchInfo> {
        let text = self.has_offloaded().then(|| std::fs::read_to_string(self.directory().join(TIERED)).ok())??;
        let batch = BatchInfo::parse_header(
            &BASE64_STANDARD.decode(checkpoint::without_checksum(text.as_bytes())?.lines().nth(1)?).ok()?,
        )
        .ok()?;
        (batch.next_offset() > self.log_start()).then_some(batch)
    }

    /// Whether the disk has refused records, and has accepted none since.
    pub fn lacks_space(&self) -> bool {
        self.shared.disk_reserve.has_shortage()
    }

    fn mark_tiered(&self, start: Offset, last: Option<BatchInfo>) -> Result<(), Error> {
        self.check_online()?;
        self.lock().create_files()?;
        write_start(&self.shared.disk, &self.directory(), start, last)?;
        self.tiered_start.store(start.0, Ordering::Release);
        Ok(())
    }

    /// Lets the log start follow the first segment again.
    pub(super) fn unmark_tiered(&self) -> Result<(), Error> {
        if self.tiered_start.load(Ordering::Acquire) != NOT_TIERED.0 {
            checkpoint::remove(&self.shared.disk, &self.directory().join(TIERED))?;
            self.tiered_start.store(NOT_TIERED.0, Ordering::Release);
            checkpoint::sync_directory(&self.shared.disk, &self.directory())?;
        }
        Ok(())
    }
}
