//! The matches of one partition that wait for their turn in a merge by timestamp.

use super::Record;
use crate::client::Partition;
use std::collections::VecDeque;
use std::ops::Range;

/// The size of the matches that wait in all partitions together. Each partition can exceed its share by one batch.
pub(super) const BUFFERED_BYTES_MAX: usize = 32 << 20;
/// An estimate of the memory that a match takes beside its content.
const OVERHEAD_BYTES: usize = 256;
const CHUNK_BYTES: Range<usize> = 16 << 10..1 << 20;

pub(super) struct Lane<T> {
    pub(super) partition: Partition,
    /// The offsets that were not examined yet.
    pub(super) unread: Range<i64>,
    /// Ordered by offset.
    pub(super) matches: VecDeque<Match<T>>,
    pub(super) bytes: usize,
    /// The timestamp of the examined record next to `unread`, which stands for those of the unread ones.
    pub(super) frontier: Option<i64>,
}

pub(super) struct Match<T> {
    pub(super) offset: i64,
    pub(super) timestamp: i64,
    bytes: usize,
    pub(super) item: T,
}

impl<T> Lane<T> {
    pub(super) fn new((partition, unread): (Partition, Range<i64>)) -> Lane<T> {
        Lane { partition, unread, matches: VecDeque::new(), bytes: 0, frontier: None }
    }

    pub(super) fn is_over(&self) -> bool {
        self.matches.is_empty() && self.unread.is_empty()
    }

    pub(super) fn push(&mut self, record: &Record<'_>, item: T) {
        let stored = record.stored;
        let headers = stored.headers.flat_map(|(name, value)| [Some(name), value]);
        let bytes =
            OVERHEAD_BYTES + headers.chain([stored.key, stored.value]).flatten().map(<[u8]>::len).sum::<usize>();
        self.bytes += bytes;
        self.matches.push_back(Match { offset: record.offset, timestamp: record.timestamp, bytes, item });
    }

    pub(super) fn pop_lowest(&mut self) -> Option<Match<T>> {
        self.matches.pop_front().inspect(|found| self.bytes -= found.bytes)
    }

    pub(super) fn pop_highest(&mut self) -> Option<Match<T>> {
        self.matches.pop_back().inspect(|found| self.bytes -= found.bytes)
    }
}

/// The part of [`BUFFERED_BYTES_MAX`] for each of these lanes.
pub(super) fn share_bytes(lanes: usize) -> usize {
    BUFFERED_BYTES_MAX / lanes.max(1)
}

/// The size of a chunk if this many lanes fetch one.
pub(super) fn chunk_bytes(lanes: usize) -> Option<i32> {
    i32::try_from(share_bytes(lanes).clamp(CHUNK_BYTES.start, CHUNK_BYTES.end)).ok()
}

/// The lane of a partition. Lanes are sorted by partition.
pub(super) fn position<T>(lanes: &[Lane<T>], partition: &Partition) -> usize {
    lanes.binary_search_by(|lane| lane.partition.cmp(partition)).expect("only the partitions of lanes are read")
}
