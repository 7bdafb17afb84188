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
use crate::segment::headers::{Fault, Headers};
use crate::segment::index::{Index, IndexProgress};
use crate::system::FileExt;
use crate::types::{Offset, TimestampMs};
use bytes::BytesMut;
use std::fs::File;
use std::io;
use std::ops::Range;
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

/// Checks that a part of a file still consists of whole batches with the right checksums.
pub(crate) fn expect_intact(file: &File, path: &Path, part: Range<u64>) -> Result<(), Error> {
    let mut headers = Headers::new(file, None, part.start, part.end);
    let mut bytes = CrcReader::new(file, part.end);
    while let Some((position, batch)) = headers.next().map_err(|fault| fault.at(path))? {
        let end = position + u64::from(batch.size_bytes);
        if bytes.crc(position + CRC_START, end).map_err(Error::io("read", path))? != batch.crc {
            let what = format!("the batch at offset {} has a wrong checksum", batch.base_offset);
            return Err(Fault::Broken { position, what }.at(path));
        }
    }
    Ok(())
}

/// The position in a batch from which on the CRC covers its bytes.
pub(crate) const CRC_START: u64 = 21;
const READ_BYTES: u64 = 256 << 10;

/// Computes CRCs in blocks, because a damaged length field may claim anything up to the end of the file.
pub(crate) struct CrcReader<'a> {
    file: &'a File,
    end: u64,
    block: BytesMut,
    block_start: u64,
}

impl CrcReader<'_> {
    pub(crate) fn new(file: &File, end: u64) -> CrcReader<'_> {
        CrcReader { file, end, block: BytesMut::new(), block_start: 0 }
    }

    pub(crate) fn crc(&mut self, start: u64, end: u64) -> io::Result<u32> {
        let (mut position, mut crc) = (start, 0);
        while position < end {
            let piece = self.at(position, end - position)?;
            let piece = &piece[..piece.len().min(usize::try_from(end - position).unwrap_or(usize::MAX))];
            crc = crc32c::crc32c_append(crc, piece);
            position += piece.len() as u64;
        }
        Ok(crc)
    }

    /// At least one byte from `position` on, which must lie below the end. Blocks grow from the `wanted` size, so that a small
    /// log does not fill the page cache with its preallocated zeros.
    fn at(&mut self, position: u64, wanted: u64) -> io::Result<&[u8]> {
        let block_end = self.block_start + self.block.len() as u64;
        if position < self.block_start || position >= block_end {
            let bytes = wanted.max(2 * self.block.len() as u64).min(READ_BYTES);
            self.block.resize(bytes.min(self.end - position) as usize, 0);
            self.block_start = position;
            self.file.read_exact_at(&mut self.block, position)?;
        }
        Ok(&self.block[(position - self.block_start) as usize..])
    }
}
