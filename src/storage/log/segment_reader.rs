//! Finds batches and records in one segment.
//!
//! Invariant: only whole batches below the end given by the caller are read or returned.

use crate::log::Log;
use crate::log::read::{FoundRecord, Minimum, Slice};
use crate::record::{BatchInfo, BatchView};
use crate::runtime::{FileReader, FileSlice, Presence, ReadMode};
use crate::segment::file_cache::{OpenSegment, active_key};
use crate::segment::headers::Headers;
use crate::segment::index::{self, Search};
use crate::segment::{self, Segment, SegmentSource};
use crate::types::{Offset, TimestampMs};
use crate::{Error, LogReadError};
use bytes::Bytes;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The part of a segment that may be read, and how to read it.
pub(super) struct SegmentReader<'a> {
    pub(super) log: &'a Log,
    pub(super) segment: &'a Segment,
    pub(super) source: SegmentSource,
    pub(super) reader: &'a FileReader,
    /// No search begins before this position, where damage ends.
    pub(super) start: u64,
    pub(super) end: u64,
    /// Everything below that this read needs is in memory.
    pub(super) present_end: u64,
}

/// Batches to return.
pub(super) struct FoundBatches {
    pub(super) slice: Slice,
    /// The offset of the next batch; `None` if these are the last ones in the readable part of the segment.
    pub(super) next_offset: Option<Offset>,
}

/// Usually, a search reads fewer bytes before it reaches the batch.
const SEARCHED_BYTES: u64 = 16 << 10;

impl SegmentReader<'_> {
    /// The segment's path, for error messages.
    fn path(&self) -> PathBuf {
        self.segment.path(&self.log.directory(), segment::LOG)
    }

    fn read_error(&self, source: io::Error) -> LogReadError {
        LogReadError::Failed(Error::io("read", &self.path())(source))
    }

    /// The end of the range from `from` on that is certainly in memory. Reads through a memory map need this, because they cannot
    /// detect a missing page. If a page is missing the result is 0: each access then uses a read call, which can.
    #[inline]
    pub(super) fn find_present_end(&self, from: Offset, bytes_max: usize) -> Result<u64, LogReadError> {
        if from >= self.log.synced() {
            return Ok(self.end);
        }
        if self.reader.read_mode() == ReadMode::Disk || self.source.map().is_none() {
            return Ok(0);
        }
        let start = self.position_for(from)?;
        let end = self.end.min(start.saturating_add(bytes_max as u64).saturating_add(SEARCHED_BYTES));
        let is_present = self.reader.disk().is_in_memory(self.source.file(), start, end.saturating_sub(start));
        Ok(if is_present { end } else { 0 })
    }

    /// The headers as they are stored, which is enough to find offsets and positions.
    fn headers(&self, position: u64) -> Headers<'_> {
        self.dated_headers(position).undated()
    }

    fn dated_headers(&self, position: u64) -> Headers<'_> {
        let map = self.source.map().map(Arc::as_ref);
        let map_end = match self.reader.read_mode() {
            ReadMode::Memory => self.present_end,
            ReadMode::Disk => self.end,
        };
        Headers::new(self.source.file(), map, position, self.end).by(self.reader, map_end)
    }

    /// The first batch that ends at or after `offset`, and its position.
    #[inline]
    pub(super) fn find(&self, offset: Offset) -> Result<Option<(u64, BatchInfo)>, LogReadError> {
        let cached = self.segment.cached_batch(offset);
        if let Some((position, batch)) = cached.filter(|(p, b)| p + u64::from(b.size_bytes) <= self.end) {
            return Ok(Some((position, batch)));
        }
        let position = self.position_for(offset)?.max(self.start);
        let mut headers = self.headers(position);
        while let Some((position, batch)) = self.next(&mut headers)? {
            if batch.last_offset() >= offset {
                return Ok(Some((position, batch)));
            }
        }
        Ok(None)
    }

    /// The position at which a search for `offset` starts, at or before the batch that holds it.
    fn position_for(&self, offset: Offset) -> Result<u64, LogReadError> {
        // After a compaction, the offset may lie in a gap before this segment.
        let base_offset = self.segment.base_offset;
        self.indexed(Search::Relative(index::relative(base_offset, offset.max(base_offset)).unwrap_or(i32::MAX as u32)))
    }

    #[inline]
    fn indexed(&self, search: Search) -> Result<u64, LogReadError> {
        let found = match &self.source {
            SegmentSource::Closed(open) => open.index.find(search, self.reader),
            SegmentSource::Active { file, .. } => {
                self.segment.find_in_active(search, &self.log.shared.files, self.reader, || self.open_unloaded(file))
            }
        };
        found.map_err(|e| self.read_error(e))
    }

    #[cold]
    fn open_unloaded(&self, file: &Arc<File>) -> Result<Arc<OpenSegment>, Error> {
        let (log, files) = (self.log, &self.log.shared.files);
        let open = self.segment.open_unloaded(files, file, &log.directory(), log.config().index_interval_bytes);
        if self.segment.index().read().is_none() || log.is_offline() {
            // The roll or the removal may have cleared the cache too early.
            files.remove(active_key(self.segment.key));
        }
        open
    }

    fn next(&self, headers: &mut Headers<'_>) -> Result<Option<(u64, BatchInfo)>, LogReadError> {
        Ok(headers.next().map_err(|fault| fault.at(&self.path()))?)
    }

    /// Returns batches from position `start` on, where the batch `first` begins.
    #[inline]
    pub(super) fn read(
        &self,
        start: u64,
        first: &BatchInfo,
        bytes_max: usize,
        minimum: Minimum,
    ) -> Result<Option<FoundBatches>, LogReadError> {
        let first_end = start + u64::from(first.size_bytes);
        let limit = start.saturating_add(bytes_max as u64);
        let (end, next_offset) = if limit >= self.end {
            (self.end, None)
        } else if limit < first_end {
            match minimum {
                Minimum::OneBatch => (first_end, Some(first.next_offset())),
                Minimum::Nothing => return Ok(None),
            }
        } else {
            self.last_end_before(limit, first_end)?
        };
        Ok(Some(FoundBatches { slice: self.slice(start, end, limit)?, next_offset }))
    }

    /// The end of the last batch that ends at or before `limit`, and the offset of the batch after it. `known_end` is the end of a
    /// batch that fits.
    fn last_end_before(&self, limit: u64, known_end: u64) -> Result<(u64, Option<Offset>), LogReadError> {
        let indexed = self.indexed(Search::Position(limit))?;
        let mut headers = self.headers(indexed.max(known_end));
        let mut end = indexed.max(known_end);
        while let Some((position, batch)) = self.next(&mut headers)? {
            let next_end = position + u64::from(batch.size_bytes);
            if next_end > limit {
                self.segment.cache_batch(position, batch);
                return Ok((end, Some(batch.base_offset)));
            }
            end = next_end;
        }
        Ok((end, None))
    }

    /// `limit` is the end that the reader has asked for.
    fn slice(&self, start: u64, end: u64, limit: u64) -> Result<Slice, LogReadError> {
        let shared = &self.log.shared;
        // A slice keeps its file open until it is sent, and one response can have thousands. Only its first batch exceeds the limit, which
        // may be all the memory that is left for it.
        if end - start >= shared.tuning.copy_below_bytes
            && (end > limit || Arc::strong_count(&shared.slices) <= shared.tuning.slices_max)
        {
            let presence = if end <= self.present_end { Presence::Certain } else { Presence::Unknown };
            let (file, disk) = (self.source.file().clone(), shared.disk.clone());
            let count = shared.slices.clone();
            return Ok(Slice::File(FileSlice { file, position: start, length: end - start, disk, presence, count }));
        }
        let map = self.source.map().filter(|_| end <= self.present_end);
        let mapped = map.and_then(|map| map.slice(start..end));
        Ok(Slice::Memory(match mapped {
            Some(bytes) => bytes,
            None => self.bytes(start, end)?,
        }))
    }

    fn bytes(&self, start: u64, end: u64) -> Result<Bytes, LogReadError> {
        let mut bytes = vec![0; (end - start) as usize];
        let read = self.reader.read_exact_at(self.source.file(), &mut bytes, start);
        read.map_err(|e| self.read_error(e))?;
        Ok(bytes.into())
    }

    /// The first record at or above `log_start` with a timestamp of at least `at`.
    pub(super) fn first_record_since(
        &self,
        at: TimestampMs,
        log_start: Offset,
        directory: &Path,
    ) -> Result<Option<FoundRecord>, LogReadError> {
        let in_memory = || {
            let index = self.segment.index().read();
            let index = index.as_ref().filter(|index| index.unloaded.times == 0 || index.times[0].timestamp < at)?;
            Some(index.relative_before(at))
        };
        let indexed = match self.segment.age.relative_before(at).or_else(in_memory) {
            Some(relative) => relative,
            None => self.segment.read_index_files(directory)?.relative_before(at),
        };
        let from = self.segment.base_offset.plus(indexed.into()).max(log_start);
        let mut headers = self.dated_headers(self.position_for(from)?);
        while let Some((position, batch)) = self.next(&mut headers)? {
            let may_hide_records = batch.attributes.is_compressed() && self.segment.age.has_early_header();
            if (batch.max_timestamp >= at || may_hide_records)
                && batch.last_offset() >= log_start
                && let Some(found) = self.record_in(position, &batch, at, log_start)?
            {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    /// The largest timestamp of the records of a batch; `None` if they cannot be read.
    pub(super) fn newest_in(&self, position: u64, batch: &BatchInfo) -> Result<Option<TimestampMs>, LogReadError> {
        let bytes = self.bytes(position, position + u64::from(batch.size_bytes))?;
        Ok(BatchView::parse(&bytes).ok().and_then(|view| view.newest_timestamp()))
    }

    /// The first record of a batch that has a timestamp of at least `at` and an offset of at least `log_start`.
    pub(super) fn record_in(
        &self,
        position: u64,
        batch: &BatchInfo,
        at: TimestampMs,
        log_start: Offset,
    ) -> Result<Option<FoundRecord>, LogReadError> {
        let bytes = self.bytes(position, position + u64::from(batch.size_bytes))?;
        let corrupt = |error: &dyn std::fmt::Display| {
            let what = format!("at position {position}: {error}");
            Error::Corrupt { path: self.path(), what }
        };
        let view = BatchView::parse(&bytes).map_err(|e| corrupt(&e))?;
        let found = view.first_record_since(at, log_start).map_err(|e| corrupt(&e))?;
        Ok(found.map(|(offset, timestamp)| FoundRecord { offset, timestamp, leader_epoch: batch.leader_epoch }))
    }
}
