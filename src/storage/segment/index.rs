//! The offset index and the time index of a segment, in Kafka's formats.
//!
//! Invariants:
//! * an offset entry has the *last* offset of a batch and the position of the batch. Both rise from entry to entry;
//! * a time entry says that no record up to its offset has a later timestamp. Both rise from entry to entry;
//! * the first batch after more than `index.interval.bytes` since the last entry gets an entry.
//!
//! On disk, an offset entry has two big-endian 32-bit numbers: the offset relative to the base offset, and the position. A time entry has a
//! 64-bit timestamp and a 32-bit relative offset. Source: Kafka's `OffsetIndex`, `TimeIndex` and `LogSegment.append`.

use crate::record::BatchInfo;
use crate::types::{Offset, TimestampMs};

/// The size of an offset entry on disk.
pub(crate) const OFFSET_ENTRY_BYTES: u64 = 8;
/// The size of a time entry on disk.
pub(crate) const TIME_ENTRY_BYTES: u64 = 12;

/// The position of the batch whose last offset is `base offset + relative`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OffsetEntry {
    pub(crate) relative: u32,
    pub(crate) position: u32,
}

/// No record up to `base offset + relative` is later than `timestamp`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TimeEntry {
    pub(crate) timestamp: TimestampMs,
    pub(crate) relative: u32,
}

/// The index entries of a segment, in memory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Index {
    pub(crate) offsets: Vec<OffsetEntry>,
    pub(crate) times: Vec<TimeEntry>,
    /// The entries before these, which only the files have. Only an active segment [unloads](super::unloaded) any.
    pub(crate) unloaded: EntryCounts,
}

/// A number of entries of each index.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct EntryCounts {
    pub(crate) offsets: usize,
    pub(crate) times: usize,
}

/// A search for the last offset entry that is not beyond a value.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Search {
    Relative(u32),
    Position(u64),
}

impl Search {
    pub(super) fn wanted(self) -> u64 {
        match self {
            Search::Relative(relative) => relative.into(),
            Search::Position(position) => position,
        }
    }

    /// The value of an entry that is compared with the wanted one.
    pub(super) fn key(self, entry: &OffsetEntry) -> u64 {
        match self {
            Search::Relative(_) => entry.relative.into(),
            Search::Position(_) => entry.position.into(),
        }
    }
}

/// The state of indexing after a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct IndexProgress {
    /// The number of bytes since the start of the last batch with an entry.
    pub(super) bytes_since_entry: u64,
    /// The largest timestamp so far, and the last offset of the first batch with it.
    pub(crate) largest: (TimestampMs, Offset),
    /// The offset after the batch.
    pub(crate) next_offset: Offset,
}

impl IndexProgress {
    /// The state at the start of a segment.
    pub(crate) fn new(base_offset: Offset) -> IndexProgress {
        IndexProgress { bytes_since_entry: 0, largest: (TimestampMs::NONE, base_offset), next_offset: base_offset }
    }

    /// Adds the next batch. Returns true if the batch needs index entries, to be added with [`Index::push`].
    pub(crate) fn observe(&mut self, batch: &BatchInfo, interval_bytes: u32) -> bool {
        // A batch that compaction has emptied has no record with this timestamp.
        if batch.max_timestamp > self.largest.0 && batch.record_count > 0 {
            self.largest = (batch.max_timestamp, batch.last_offset());
        }
        self.next_offset = batch.next_offset();
        let due = self.bytes_since_entry > u64::from(interval_bytes);
        if due {
            self.bytes_since_entry = 0;
        }
        self.bytes_since_entry += u64::from(batch.size_bytes);
        due
    }
}

/// `offset` relative to the base offset of its segment; `None` if it does not fit into an index.
pub(crate) fn relative(base_offset: Offset, offset: Offset) -> Option<u32> {
    let difference = offset.0.checked_sub(base_offset.0)?;
    i32::try_from(difference).ok().and_then(|d| u32::try_from(d).ok())
}

impl Index {
    /// Adds entries for the batch that ends at `last_offset` and begins at `position`.
    pub(crate) fn push(
        &mut self,
        base_offset: Offset,
        last_offset: Offset,
        position: u64,
        largest: (TimestampMs, Offset),
    ) {
        let position = u32::try_from(position).ok();
        if let (Some(relative), Some(position)) = (relative(base_offset, last_offset), position) {
            self.offsets.push(OffsetEntry { relative, position });
        }
        self.push_time(base_offset, largest);
    }

    /// Adds a time entry, unless the last one covers it. When a segment closes, this is called for its largest timestamp.
    pub(crate) fn push_time(&mut self, base_offset: Offset, (timestamp, offset): (TimestampMs, Offset)) {
        let Some(relative) = relative(base_offset, offset) else { return };
        let before = self.times.last().map_or((TimestampMs::NONE, 0), |e| (e.timestamp, e.relative));
        if timestamp > before.0 && relative >= before.1 {
            self.times.push(TimeEntry { timestamp, relative });
        }
    }

    /// Whether there is a time entry that a file of zeros would not have.
    pub(crate) fn has_times(&self) -> bool {
        self.covers(TimestampMs(1))
    }

    /// Whether the last time entry is at least as late as `timestamp`.
    pub(crate) fn covers(&self, timestamp: TimestampMs) -> bool {
        timestamp <= self.times.last().map_or(TimestampMs::NONE, |entry| entry.timestamp)
    }

    /// True if the index files would exceed `bytes_max` with another entry.
    pub(crate) fn is_full(&self, bytes_max: u32) -> bool {
        let (bytes_max, EntryCounts { offsets, times }) = (u64::from(bytes_max), self.counts());
        offsets as u64 >= bytes_max / OFFSET_ENTRY_BYTES || times as u64 + 1 >= bytes_max / TIME_ENTRY_BYTES
    }

    /// The number of all entries, including the unloaded ones.
    pub(crate) fn counts(&self) -> EntryCounts {
        EntryCounts {
            offsets: self.unloaded.offsets + self.offsets.len(),
            times: self.unloaded.times + self.times.len(),
        }
    }

    /// The last entry at or below the relative offset.
    pub(crate) fn entry_for(&self, relative: u32) -> Option<OffsetEntry> {
        let after = self.offsets.partition_point(|e| e.relative <= relative);
        after.checked_sub(1).map(|i| self.offsets[i])
    }

    /// The position of the entry in memory that a search finds.
    #[inline]
    pub(crate) fn find(&self, search: Search) -> Option<u64> {
        let after = self.offsets.partition_point(|entry| search.key(entry) <= search.wanted());
        after.checked_sub(1).map(|i| self.offsets[i].position.into())
    }

    /// The last position in the index that is at or before `position`.
    pub(crate) fn position_before(&self, position: u64) -> u64 {
        self.find(Search::Position(position)).unwrap_or(0)
    }

    /// The relative offset up to which all records are earlier than `timestamp`.
    pub(crate) fn relative_before(&self, timestamp: TimestampMs) -> u32 {
        let after = self.times.partition_point(|e| e.timestamp < timestamp);
        after.checked_sub(1).map_or(0, |i| self.times[i].relative)
    }

    /// Removes the entries for relative offsets from `end` on.
    pub(crate) fn keep_below(&mut self, end: u32) {
        self.offsets.truncate(self.offsets.partition_point(|e| e.relative < end));
        self.times.truncate(self.times.partition_point(|e| e.relative < end));
    }
}

pub(crate) fn offset_entry(bytes: &[u8]) -> OffsetEntry {
    let (relative, position) = bytes.split_at(4);
    OffsetEntry {
        relative: u32::from_be_bytes(relative.try_into().expect("split at 4")),
        position: u32::from_be_bytes(position.try_into().expect("an entry has 8 bytes")),
    }
}

pub(crate) fn time_entry(bytes: &[u8]) -> TimeEntry {
    let (timestamp, relative) = bytes.split_at(8);
    TimeEntry {
        timestamp: TimestampMs(i64::from_be_bytes(timestamp.try_into().expect("split at 8"))),
        relative: u32::from_be_bytes(relative.try_into().expect("an entry has 12 bytes")),
    }
}
