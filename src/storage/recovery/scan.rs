//! Reads the part of a segment above the recovery point, and checks every batch.
//!
//! Invariants: no field of a batch is used before the CRC of the whole batch is verified, except its length. Memory use is bounded whatever
//! the length is. Source: Kafka's `LogSegment.recover`.
//!
//! No checksum covers the offset of a batch, and a compacted log may have gaps. So if the offset of its last batch is damaged, and the
//! broker crashes before the recovery point has passed it, the records can keep higher offsets.

use super::synced_part::SyncedPart;
use crate::Error;
use crate::record::BatchInfo;
use crate::segment::Segment;
use crate::segment::crc_reader::{CRC_START, CrcReader};
use crate::segment::headers::{Fault, Headers};
use crate::segment::index::{Index, IndexProgress};
use crate::types::{Offset, TimestampMs};
use std::fs::File;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

/// The state of a segment that batches can be appended to.
#[derive(Debug)]
pub(crate) struct ActiveSegment {
    pub(crate) index: Index,
    pub(crate) progress: IndexProgress,
    pub(crate) first_timestamp: Option<TimestampMs>,
    pub(crate) end: u64,
}

/// A segment whose batches are valid up to `active.end`.
#[derive(Debug)]
pub(crate) struct CheckedSegment {
    pub(crate) active: ActiveSegment,
    /// Why the log ends there, if the file continues.
    pub(crate) fault: Option<String>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct ScanRules<'a> {
    /// Offsets below this one may be missing between two batches, because the log was compacted, or may have been.
    pub(crate) gaps_below: Offset,
    /// Whether any offsets may be missing within a segment: a follower copies the gaps that its leader's compaction has left.
    pub(crate) is_compacted: bool,
    pub(crate) interval_bytes: u32,
    /// Counts the bytes that were checked.
    pub(crate) bytes: &'a AtomicU64,
}

/// Checks the batches of a segment after its synced part, and calls `on_batch` for each valid one.
pub(crate) fn check(
    segment: &Segment,
    file: &File,
    path: &Path,
    synced: SyncedPart,
    rules: &ScanRules<'_>,
    mut on_batch: impl FnMut(u64, &BatchInfo) -> Result<(), Error>,
) -> Result<CheckedSegment, Error> {
    let SyncedPart { mut index, mut progress, mut first_timestamp, position: start } = synced;
    let mut headers = Headers::new(file, None, start, segment.end());
    let mut bytes = CrcReader::new(file, segment.end());
    let mut end = start;
    let fault = loop {
        let (position, batch) = match headers.next() {
            Ok(Some(next)) => next,
            Ok(None) => break None,
            Err(Fault::Broken { what, .. }) => break Some(what),
            Err(fault @ Fault::Io(_)) => return Err(fault.at(path)),
        };
        let (found, expected) = (batch.base_offset, progress.next_offset);
        if found < expected || (found > expected && found > rules.gaps_below && !rules.is_compacted) {
            break Some(format!("expected offset {expected}, found {found}"));
        }
        let size = u64::from(batch.size_bytes);
        if bytes.crc(position + CRC_START, position + size).map_err(Error::io("read", path))? != batch.crc {
            break Some(format!("the batch at offset {found} has a wrong checksum"));
        }
        if progress.observe(&batch, rules.interval_bytes) {
            index.push(segment.base_offset, batch.last_offset(), position, progress.largest);
        }
        first_timestamp.get_or_insert(batch.max_timestamp);
        on_batch(position, &batch)?;
        end = position + size;
        rules.bytes.fetch_add(size, Ordering::Relaxed);
    };
    Ok(CheckedSegment { active: ActiveSegment { index, progress, first_timestamp, end }, fault })
}
