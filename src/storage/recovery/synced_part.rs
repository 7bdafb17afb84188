//! The part of a segment below the recovery point. It was synced and indexed, and is not read again, except for the few batch headers
//! that lead to the recovery point.
//!
//! Invariants:
//! * the index files are used if their last entry below the recovery point refers to an existing batch. Otherwise the headers are read
//!   from the start of the segment;
//! * if the headers do not lead to the recovery point, the log is damaged, because these records were on disk.

use super::scan::ScanRules;
use super::unsynced::InvalidBatch;
use crate::Error;
use crate::record::BatchInfo;
use crate::runtime::logging::warn;
use crate::segment::crc_reader;
use crate::segment::headers::{Fault, Headers};
use crate::segment::index::{self, Index, IndexProgress};
use crate::segment::{self, Segment};
use crate::types::{Offset, TimestampMs};
use std::fs::File;
use std::path::Path;

#[derive(Clone, Debug)]
pub(crate) struct SyncedPart {
    /// The index entries of its batches.
    pub(crate) index: Index,
    pub(crate) progress: IndexProgress,
    /// The largest timestamp of the segment's first batch.
    pub(crate) first_timestamp: Option<TimestampMs>,
    /// The position of the first batch at or above the recovery point.
    pub(crate) position: u64,
}

/// Why the recovery point was not found.
struct NotFound {
    position: u64,
    offset: Offset,
    what: String,
}

impl SyncedPart {
    /// The empty part of a segment that must be checked from its start.
    pub(super) fn empty(base_offset: Offset) -> SyncedPart {
        let progress = IndexProgress::new(base_offset);
        SyncedPart { index: Index::default(), progress, first_timestamp: None, position: 0 }
    }

    /// Finds the recovery point in its segment. `end` is the base offset of the next segment.
    pub(super) fn find(
        segment: &Segment,
        end: Option<Offset>,
        file: &File,
        directory: &Path,
        recovery_point: Offset,
        &ScanRules { is_compacted, interval_bytes, .. }: &ScanRules<'_>,
    ) -> Result<SyncedPart, Error> {
        if recovery_point <= segment.base_offset {
            return Ok(SyncedPart::empty(segment.base_offset));
        }
        let path = segment.path(directory, segment::LOG);
        let search = Search { segment, end, file, path: &path, recovery_point, interval_bytes, is_compacted };
        let first_timestamp = search.first_timestamp()?;
        let mut index = segment.read_index_files(directory)?;
        index.keep_below(index::relative(segment.base_offset, recovery_point).unwrap_or(u32::MAX));
        let mut found = Err(NotFound { position: 0, offset: segment.base_offset, what: String::new() });
        let has_entries = has_both_entries(&index);
        if has_entries {
            found = search.from(index)?;
        }
        if found.is_err() {
            found = search.from(Index::default())?;
            // The first batches of a segment have no entries.
            if has_entries || found.as_ref().is_ok_and(|part| has_both_entries(&part.index)) {
                let path = segment.path(directory, segment::INDEX);
                warn!(path = %path.display(), "index does not lead to the recovery point; searched from the start of the segment");
            }
        }
        match found {
            Ok(part) => Ok(SyncedPart { first_timestamp, ..part }),
            Err(NotFound { position, offset, what }) => Err(Error::Damaged {
                path,
                position,
                offset,
                what: format!("{what}, but all records below the recovery point {recovery_point} were on disk"),
            }),
        }
    }
}

/// Whether a search may start at the last entries. Without time entries, it would miss the largest timestamp.
fn has_both_entries(index: &Index) -> bool {
    !index.offsets.is_empty() && index.has_times()
}

#[derive(Clone, Copy)]
struct Search<'a> {
    segment: &'a Segment,
    end: Option<Offset>,
    file: &'a File,
    path: &'a Path,
    recovery_point: Offset,
    interval_bytes: u32,
    is_compacted: bool,
}

impl Search<'_> {
    fn first_timestamp(&self) -> Result<Option<TimestampMs>, Error> {
        let mut headers = Headers::new(self.file, None, 0, self.segment.end());
        match headers.next() {
            Ok(first) => Ok(first.map(|(_, batch)| batch.max_timestamp)),
            // Reported by the search, if that reads this batch.
            Err(Fault::Broken { .. }) => Ok(None),
            Err(fault @ Fault::Io(_)) => Err(fault.at(self.path)),
        }
    }

    /// Whether a batch reaches the recovery point only by damage. The synced batches after it would then be cut off.
    fn has_wrong_offsets(&self, batch: &BatchInfo, expected: Offset, position: u64) -> bool {
        let following =
            || Headers::new(self.file, None, position + u64::from(batch.size_bytes), self.segment.end()).next();
        let has_gaps = batch.base_offset > expected || batch.record_count.wrapping_sub(1) != batch.last_offset_delta;
        let is_synced =
            |(_, next): (u64, BatchInfo)| (expected.plus(1)..self.recovery_point).contains(&next.base_offset);
        // The recovery point was the log end, and the cleaner does not change the last segment.
        let may_be_in_gap = self.is_compacted && self.end.is_some();
        has_gaps
            && ((!may_be_in_gap && batch.next_offset() > self.recovery_point)
                || following().ok().flatten().is_some_and(is_synced))
    }

    /// With a wrong length of the last synced batch, the check would begin inside a later one, and take that for unfinished.
    fn has_wrong_length(&self, batch: &BatchInfo, position: u64) -> Result<bool, Error> {
        let (Search { file, path, is_compacted, .. }, end) = (*self, position + u64::from(batch.size_bytes));
        let next = Headers::new(file, None, end, self.segment.end()).next().ok().flatten();
        if next.is_some_and(|(_, next)| next.base_offset == batch.next_offset())
            || crc_reader::expect_intact(file, path, position..end).is_ok()
        {
            return Ok(false);
        }
        InvalidBatch {
            file,
            path,
            position,
            offset: batch.base_offset,
            is_in_last_segment: self.end.is_none(),
            is_compacted,
        }
        .has_wrong_length(batch)
    }

    /// Reads headers from the last entry of `index` on, and adds the missing entries.
    fn from(&self, mut index: Index) -> Result<Result<SyncedPart, NotFound>, Error> {
        let base_offset = self.segment.base_offset;
        let mut progress = IndexProgress::new(base_offset);
        if let Some(time) = index.times.last() {
            progress.largest = (time.timestamp, base_offset.plus(time.relative.into()));
        }
        let entry = index.offsets.last().copied();
        let start = entry.map_or(0, |e| u64::from(e.position));
        let mut position = start;
        let mut headers = Headers::new(self.file, None, start, self.segment.end());
        let not_found = |position, progress: IndexProgress, what| {
            Ok(Err(NotFound { position, offset: progress.next_offset, what }))
        };
        while progress.next_offset < self.recovery_point {
            let batch = match headers.next() {
                Ok(Some((_, batch))) => batch,
                Ok(None) if self.is_compacted && self.end.is_some_and(|end| end >= self.recovery_point) => {
                    progress.next_offset = self.recovery_point;
                    break;
                }
                Ok(None) => return not_found(position, progress, "the file ends".into()),
                Err(Fault::Broken { position, what }) => return not_found(position, progress, what),
                Err(fault @ Fault::Io(_)) => return Err(fault.at(self.path)),
            };
            if batch.next_offset() >= self.recovery_point
                && self.has_wrong_offsets(&batch, progress.next_offset, position)
            {
                return not_found(position, progress, "the offsets of the batch are damaged".into());
            }
            if batch.base_offset >= self.recovery_point {
                // Compaction removed the batches before the recovery point. Gaps after it are checked later.
                progress.next_offset = self.recovery_point;
                break;
            }
            if batch.next_offset() >= self.recovery_point && self.has_wrong_length(&batch, position)? {
                return not_found(position, progress, "the length of the batch is damaged".into());
            }
            if batch.base_offset < base_offset {
                let what = format!("offset {} lies below the segment", batch.base_offset);
                return not_found(position, progress, what);
            }
            if position == start && entry.is_some_and(|entry| !agrees(&entry, &batch, base_offset, &progress)) {
                return not_found(position, progress, "the index does not match the log".into());
            }
            if progress.observe(&batch, self.interval_bytes) {
                index.push(base_offset, batch.last_offset(), position, progress.largest);
            }
            position += u64::from(batch.size_bytes);
        }
        Ok(Ok(SyncedPart { index, progress, first_timestamp: None, position }))
    }
}

/// Whether an index entry refers to this batch, and the time index covers it.
fn agrees(entry: &index::OffsetEntry, batch: &BatchInfo, base_offset: Offset, known: &IndexProgress) -> bool {
    index::relative(base_offset, batch.last_offset()) == Some(entry.relative) && batch.max_timestamp <= known.largest.0
}
