//! Reads from a log: whole batches from an offset, and offsets by timestamp.
//!
//! Invariants:
//! * a read returns whole batches below the bound, all from one segment, and at least one if the caller asks for that;
//! * a read passes missing offsets at the end of a segment only if they do not count as damage;
//! * a read at the bound only loads the published positions;
//! * a lookup reads an index and walks the batch headers of about `index.interval.bytes`. It is not needed when a consumer continues
//!   where the last read of a segment ended;
//! * records that are not synced are in the page cache, because the kernel still has to write them; others may have been evicted. A
//!   read that must not wait for the disk notices this when it reads, or checks once before it uses a memory map.
//!
//! Reads take only two locks, both of a segment and both briefly: one for the index of the active segment, one for the cached batch.

use crate::LogReadError;
use crate::log::Log;
use crate::log::positions::{Bound, Positions};
use crate::log::read::{FoundRecord, LogRead, Minimum};
use crate::log::segment_list::index_of;
use crate::log::segment_reader::SegmentReader;
use crate::record::BatchInfo;
use crate::runtime::{FileReader, ReadMode};
use crate::segment::Segment;
use crate::types::{Offset, TimestampMs};
use std::sync::Arc;

impl Log {
    /// Returns whole batches from `from` on, of at most `bytes_max` bytes unless `minimum` asks for the first batch. Waits for the
    /// disk to find them. Small results are in memory; a [`Slice::File`](crate::Slice::File) may still need the disk.
    ///
    /// # Errors
    /// The offset is below the log start or above the log end, the log is offline, or it cannot be read.
    pub fn read(
        &self,
        from: Offset,
        bytes_max: usize,
        bound: Bound,
        minimum: Minimum,
    ) -> Result<LogRead, LogReadError> {
        self.read_by(&FileReader::new(&self.shared.disk, ReadMode::Disk), from, bytes_max, bound, minimum)
    }

    /// As [`read`](Log::read), but never waits for the disk. Returns `None` if that would be necessary.
    ///
    /// # Errors
    /// As [`read`](Log::read).
    pub fn read_from_memory(
        &self,
        from: Offset,
        bytes_max: usize,
        bound: Bound,
        minimum: Minimum,
    ) -> Result<Option<LogRead>, LogReadError> {
        let reader = FileReader::new(&self.shared.disk, ReadMode::Memory);
        match self.read_by(&reader, from, bytes_max, bound, minimum) {
            Err(LogReadError::Failed(error)) if error.is_not_in_memory() => Ok(None),
            other => other.map(Some),
        }
    }

    /// At least one batch, also from below the log start while its segment exists. Waits for the disk.
    ///
    /// # Errors
    /// As [`read`](Log::read).
    pub fn read_deleted(&self, from: Offset, bytes_max: usize) -> Result<LogRead, LogReadError> {
        let _removals = self.segments.lock_removals();
        let positions = Positions { log_start: self.first_base_offset(), ..self.positions() };
        let reader = FileReader::new(&self.shared.disk, ReadMode::Disk);
        self.read_within((&reader, positions), from, bytes_max, Bound::LogEnd, Minimum::OneBatch)
    }

    fn read_by(
        &self,
        reader: &FileReader,
        from: Offset,
        bytes_max: usize,
        bound: Bound,
        minimum: Minimum,
    ) -> Result<LogRead, LogReadError> {
        self.read_within((reader, self.positions()), from, bytes_max, bound, minimum)
    }

    #[inline(always)]
    fn read_within(
        &self,
        (reader, positions): (&FileReader, Positions),
        from: Offset,
        bytes_max: usize,
        bound: Bound,
        minimum: Minimum,
    ) -> Result<LogRead, LogReadError> {
        if self.is_offline() {
            return Err(LogReadError::Offline);
        }
        check_range(from, &positions)?;
        if from >= positions.bound(bound).offset {
            return Ok(LogRead { slice: None, available_bytes: 0, positions, aborted: Vec::new() });
        }
        let found = self.retry_unless_deleted(from, || {
            let segments = self.segments.load();
            for (i, segment) in segments.iter().enumerate().skip(index_of(&segments, from)) {
                if i > 0 && segment.base_offset > from {
                    self.check_gap(
                        &segments[i - 1],
                        from..segment.base_offset,
                        positions.bound(bound),
                        reader.read_mode(),
                    )?;
                }
                let intact = if self.may_have_damage() { self.intact_part(segment, from)? } else { 0..u64::MAX };
                let Some(mut reader) = self.segment_reader(segment, positions.bound(bound).bytes, reader)? else {
                    continue;
                };
                (reader.start, reader.end) = (intact.start, reader.end.min(intact.end));
                reader.present_end = reader.find_present_end(from, bytes_max)?;
                if let Some((start, batch)) = reader.find(from)? {
                    let available = positions.bound(bound).bytes.saturating_sub(segment.base_bytes + start);
                    let Some(found) = reader.read(start, &batch, bytes_max, minimum)? else {
                        return Ok((None, available, from));
                    };
                    let segment_end = segments.get(i + 1).map_or(positions.log_end.offset, |next| next.base_offset);
                    return Ok((Some(found.slice), available, found.next_offset.unwrap_or(segment_end)));
                }
            }
            Ok((None, 0, from))
        });
        let (slice, available_bytes, end) = found?;
        let aborted = match bound {
            Bound::LastStable => self.aborted.between(from, end.min(positions.last_stable.offset)),
            Bound::HighWatermark | Bound::LogEnd => Vec::new(),
        };
        Ok(LogRead { slice, available_bytes, positions, aborted })
    }

    /// The first record between the log start and `bound` with a timestamp of at least `at`.
    ///
    /// # Errors
    /// The log is offline or cannot be read.
    pub fn offset_for_timestamp(&self, at: TimestampMs, bound: Bound) -> Result<Option<FoundRecord>, LogReadError> {
        if self.is_offline() {
            return Err(LogReadError::Offline);
        }
        let reader = FileReader::new(&self.shared.disk, ReadMode::Disk);
        self.retry_unless_deleted(self.positions().log_start, || {
            let directory = self.directory();
            let segments = self.segments.load();
            // After the segments: the cleaner may have removed all records below an earlier bound.
            let positions = self.positions();
            for (i, segment) in segments.iter().enumerate() {
                let is_active = i + 1 == segments.len();
                if self.largest_of(segment)?.0 < at && !is_active {
                    continue;
                }
                let Some(reader) = self.segment_reader(segment, positions.bound(bound).bytes, &reader)? else {
                    continue;
                };
                let found = reader.first_record_since(at, positions.log_start, &directory)?;
                if let Some(found) = found {
                    return Ok((found.offset < positions.bound(bound).offset).then_some(found));
                }
            }
            Ok(None)
        })
    }

    /// The first record with a timestamp of at least `at`, and the bytes from its batch to the log end.
    ///
    /// # Errors
    /// The log is offline or cannot be read.
    pub fn bytes_since(&self, at: TimestampMs) -> Result<Option<(FoundRecord, u64)>, LogReadError> {
        let Some(first) = self.offset_for_timestamp(at, Bound::LogEnd)? else { return Ok(None) };
        let positions = self.positions();
        let below = self.bytes_below(first.offset.max(positions.log_start), &positions)?;
        Ok(Some((first, positions.log_end.bytes.saturating_sub(below))))
    }

    /// The first record with the largest timestamp in the log, if it lies below `bound` (KIP-734).
    ///
    /// # Errors
    /// The log is offline or cannot be read.
    pub fn offset_of_max_timestamp(&self, bound: Bound) -> Result<Option<FoundRecord>, LogReadError> {
        if self.is_offline() {
            return Err(LogReadError::Offline);
        }
        // Load the timestamps of all segments now, to read no file under the lock.
        for segment in self.segments.load().iter() {
            self.largest_of(segment)?;
        }
        let (largest, segments, positions) = {
            // The appender changes the largest timestamp and its offset separately.
            let state = self.state.lock();
            let segments = self.segments.load_full();
            let mut largest = ((TimestampMs::NONE, Offset::ZERO), 0);
            for (i, segment) in segments.iter().enumerate().rev() {
                let candidate = self.largest_of(segment)?;
                if candidate.0 >= largest.0.0 {
                    largest = (candidate, i);
                }
            }
            (largest, segments, state.positions)
        };
        let ((timestamp, last_offset), place) = largest;
        if timestamp == TimestampMs::NONE {
            return Ok(None);
        }
        let (reader, bound_bytes) = (FileReader::new(&self.shared.disk, ReadMode::Disk), positions.bound(bound).bytes);
        let Some(reader) = self.segment_reader(&segments[place], bound_bytes, &reader)? else { return Ok(None) };
        let Some((position, batch)) = reader.find(last_offset)? else { return Ok(None) };
        let found = reader.record_in(position, &batch, timestamp, positions.log_start)?;
        // ruby-kafka rounds the max timestamp up, so that no record of the batch may have it.
        if found.is_none()
            && let Some(newest) = reader.newest_in(position, &batch)?.filter(|newest| *newest < timestamp)
        {
            let later = self.offset_for_timestamp(timestamp, bound)?;
            return later.map_or_else(|| self.offset_for_timestamp(newest, bound), |found| Ok(Some(found)));
        }
        Ok(found.filter(|f| f.offset < positions.bound(bound).offset))
    }

    /// The header of the last batch; `None` if the log has no records. Blocks on the disk.
    ///
    /// # Errors
    /// The log cannot be read.
    pub fn last_batch(&self) -> Result<Option<BatchInfo>, LogReadError> {
        self.batch_before(self.positions().log_end.offset)
    }

    /// The header of the batch with the offset before `end`, or of the next one in its segment.
    pub fn batch_before(&self, end: Offset) -> Result<Option<BatchInfo>, LogReadError> {
        let positions = self.positions();
        let last = end.plus(-1);
        if last < positions.log_start {
            return Ok(self.offloaded_batch().filter(|batch| batch.next_offset() == end));
        }
        let segments = self.segments.load();
        let reader = FileReader::new(&self.shared.disk, ReadMode::Disk);
        let reader = self.segment_reader(&segments[index_of(&segments, last)], positions.log_end.bytes, &reader)?;
        let Some(reader) = reader else { return Ok(None) };
        Ok(reader.find(last)?.map(|(_, batch)| batch))
    }

    /// The number of bytes appended below `offset`, which must be between log start and log end.
    pub(super) fn bytes_below(&self, offset: Offset, positions: &Positions) -> Result<u64, LogReadError> {
        if offset == positions.log_end.offset {
            return Ok(positions.log_end.bytes);
        }
        if offset == positions.high_watermark.offset {
            return Ok(positions.high_watermark.bytes);
        }
        let segments = self.segments.load();
        let reader = FileReader::new(&self.shared.disk, ReadMode::Disk);
        for segment in &segments[index_of(&segments, offset)..] {
            let Some(reader) = self.segment_reader(segment, positions.log_end.bytes, &reader)? else { continue };
            if let Some((position, _)) = reader.find(offset)? {
                return Ok(segment.base_bytes + position);
            }
        }
        Ok(positions.log_end.bytes)
    }

    /// A reader for the part of a segment below a bound; `None` if that part is empty, as after a compaction.
    fn segment_reader<'a>(
        &'a self,
        segment: &'a Arc<Segment>,
        bound_bytes: u64,
        reader: &'a FileReader,
    ) -> Result<Option<SegmentReader<'a>>, LogReadError> {
        let end = segment.end_below(bound_bytes);
        if end == 0 {
            return Ok(None);
        }
        let interval_bytes = self.config.load().index_interval_bytes;
        let source = segment.source(&self.shared, &self.directory.load(), interval_bytes, reader.read_mode())?;
        Ok(Some(SegmentReader { log: self, segment, source, reader, start: 0, end, present_end: 0 }))
    }

    /// Retention may rename the files of a segment before they are opened. The log start has then moved, possibly beyond `from`.
    fn retry_unless_deleted<T>(
        &self,
        from: Offset,
        read: impl Fn() -> Result<T, LogReadError>,
    ) -> Result<T, LogReadError> {
        match read() {
            Err(LogReadError::Failed(error)) if error.is_not_found() => {
                if self.is_offline() {
                    return Err(LogReadError::Offline);
                }
                check_range(from, &self.positions())?;
                read()
            }
            other => other,
        }
    }
}

fn check_range(offset: Offset, positions: &Positions) -> Result<(), LogReadError> {
    let (log_start, log_end) = (positions.log_start, positions.log_end.offset);
    if offset < log_start || offset > log_end {
        Err(LogReadError::OutOfRange { offset, log_start, log_end })
    } else {
        Ok(())
    }
}
