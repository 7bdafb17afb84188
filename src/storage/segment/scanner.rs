//! Divides a segment's file into intact batches and damaged spans.
//!
//! Invariants:
//! * memory holds one block, whatever a damaged length claims;
//! * a page that the disk cannot read counts as zeros, and a missing file as empty;
//! * no checksum covers the offset and the leader epoch of a batch. They are wrong if both neighbours contradict them. The log's list of
//!   epochs stands in for a missing neighbour. Where the list is complete, it outvotes a few batches in a row too.
//!
//! If no copy of a last batch's header is left, and its values contain Kafka batches, the format does not tell these from records of the
//! log. A put-back or a skip can then publish them.

use super::crc_reader::CRC_START;
use super::gaps::Gaps;
use crate::Error;
use crate::epochs::{EpochStart, epoch_at};
use crate::record::{BatchInfo, BatchView, EndMarker, HEADER_BYTES, record_size};
use crate::segment::gaps::WIDE_GAP_MIN;
use crate::system::{self, FileExt};
use crate::types::{LeaderEpoch, Offset};
use bytes::Buf;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};

const PAGE_BYTES: usize = 4096;
const BLOCK_BYTES: usize = 1 << 20;
pub(crate) const LENGTH_AT: usize = 8;
pub(crate) const MAGIC_AT: usize = 16;
pub(crate) const CRC_AT: usize = 17;
pub(crate) const LAST_OFFSET_DELTA_AT: usize = 23;
pub(crate) const RECORD_COUNT_AT: usize = 57;
/// More batches that contradict the list of epochs are no damage: Apache Kafka can leave a wrong list.
const OUTVOTED_BATCHES_MAX: usize = 16;
const EIO: i32 = 5;

/// Bytes of a segment that are no intact batches, and the offsets that belong there. Either can be empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Span {
    pub(crate) bytes: Range<u64>,
    pub(crate) offsets: Range<Offset>,
}

#[derive(Debug)]
pub(crate) enum Scanned {
    Batch(Range<u64>, BatchInfo),
    Damage(Span),
}

#[derive(Debug)]
pub(crate) struct Scanner {
    file: Option<File>,
    path: PathBuf,
    /// Has room to align a block.
    buffer: Vec<u8>,
    loaded: Range<u64>,
    /// What is left to scan.
    pub(crate) bytes: Range<u64>,
    pub(crate) next_offset: Offset,
    /// The offset after the last batch, if it is known.
    pub(crate) end_offset: Option<Offset>,
    /// Otherwise, an offset that the log has reached.
    pub(crate) likely_end: Option<Offset>,
    pub(crate) leader_epochs: Vec<EpochStart>,
    /// They are complete below this offset.
    pub(crate) epochs_end: Offset,
    /// The offset that the batches must reach, if the log has been cleaned.
    required_end: Option<Offset>,
    /// Otherwise, whether it looks compacted, so that batches may be missing at the end too.
    has_gaps: bool,
    last: Option<BatchInfo>,
}

impl Scanner {
    /// Scans the whole file, whose first offset is at least `base_offset`.
    pub(crate) fn open(path: &Path, base_offset: Offset) -> Result<Scanner, Error> {
        let file = match File::open(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            opened => Some(opened.map_err(Error::io("open", path))?),
        };
        Scanner::for_file(file, path, base_offset)
    }

    pub(crate) fn for_file(file: Option<File>, path: &Path, base_offset: Offset) -> Result<Scanner, Error> {
        let status = file.as_ref().map(File::metadata).transpose().map_err(Error::io("inspect", path))?;
        let length = status.map_or(0, |status| status.len());
        let block_bytes = (length.min(BLOCK_BYTES as u64) as usize).next_multiple_of(PAGE_BYTES).max(2 * PAGE_BYTES);
        Ok(Scanner {
            file,
            path: path.into(),
            buffer: vec![0; block_bytes + PAGE_BYTES],
            loaded: 0..0,
            bytes: 0..length,
            next_offset: base_offset,
            end_offset: None,
            likely_end: None,
            leader_epochs: Vec::new(),
            epochs_end: Offset::ZERO,
            required_end: None,
            has_gaps: false,
            last: None,
        })
    }

    /// Accepts a gap before the next segment if the cleaner has left it, or no index could span it.
    pub(crate) fn allow_gap_at_end(&mut self, directory: &Path, cleaned: Option<Offset>) -> Result<(), Error> {
        let Some(end) = self.end_offset else { return Ok(()) };
        let gaps = cleaned.map(|cleaned| Gaps::read(directory, cleaned, end)).transpose()?;
        self.required_end = gaps.map(|gaps| gaps.required_end(&(self.next_offset..end)));
        self.has_gaps = end.0 - self.next_offset.0 >= WIDE_GAP_MIN;
        Ok(())
    }

    pub(crate) fn bypass_page_cache(&self) {
        self.file.iter().for_each(system::bypass_page_cache);
    }

    pub(crate) fn next(&mut self) -> Result<Option<Scanned>, Error> {
        let start = self.bytes.start;
        let required_end = self.required_end.or(self.end_offset.filter(|_| !self.has_gaps));
        if self.bytes.is_empty() && required_end.is_none_or(|end| end <= self.next_offset) {
            return Ok(None);
        }
        if let Some(batch) = self.intact_at(start)?
            && self.fits_neighbours(start, &batch)?
        {
            self.has_gaps |=
                batch.base_offset > self.next_offset || (1..=batch.last_offset_delta).contains(&batch.record_count);
            self.bytes.start += u64::from(batch.size_bytes);
            (self.next_offset, self.last) = (batch.next_offset(), Some(batch));
            return Ok(Some(Scanned::Batch(start..self.bytes.start, batch)));
        }
        let first = self.next_offset;
        let end = (self.bytes.end, self.end_offset.unwrap_or(first));
        (self.bytes.start, self.next_offset) = self.find_intact_after(start)?.unwrap_or(end);
        Ok(Some(Scanned::Damage(Span { bytes: start..self.bytes.start, offsets: first..self.next_offset })))
    }

    /// Passes these bytes to `take`, in pieces.
    pub(crate) fn read(&mut self, mut bytes: Range<u64>, mut take: impl FnMut(&[u8])) -> Result<(), Error> {
        while !bytes.is_empty() {
            let block = self.block_from(bytes.start)?;
            let length = (bytes.end - bytes.start).min(block.len() as u64);
            take(&block[..length as usize]);
            bytes.start += length;
        }
        Ok(())
    }

    /// The marker in an intact control batch.
    pub(crate) fn read_marker(&mut self, batch: Range<u64>) -> Result<Option<EndMarker>, Error> {
        let mut bytes = Vec::new();
        self.read(batch, |piece| bytes.extend(piece))?;
        Ok(BatchView::parse(&bytes).and_then(|view| EndMarker::read(&view)).ok().flatten())
    }

    /// The header at a position, if its batch would end inside the scanned range.
    pub(crate) fn header_at(&mut self, position: u64) -> Result<Option<BatchInfo>, Error> {
        if self.block_from(position)?[MAGIC_AT] == 2 { self.damaged_header_at(position) } else { Ok(None) }
    }

    /// The same, whatever its magic byte is.
    pub(crate) fn damaged_header_at(&mut self, position: u64) -> Result<Option<BatchInfo>, Error> {
        let left = self.bytes.end.saturating_sub(position);
        let mut bytes = *self.block_from(position)?.first_chunk::<HEADER_BYTES>().expect("a block has a header's size");
        bytes[MAGIC_AT] = 2;
        let header = BatchInfo::parse_header(&bytes).ok();
        Ok(header.filter(|batch| u64::from(batch.size_bytes) <= left && batch.last_offset_delta >= 0))
    }

    fn intact_at(&mut self, position: u64) -> Result<Option<BatchInfo>, Error> {
        let offsets = self.next_offset..self.end_offset.unwrap_or(self.next_offset.plus(1 << 32));
        let is_inside = |batch: &BatchInfo| offsets.contains(&batch.base_offset) && batch.last_offset() < offsets.end;
        let Some(batch) = self.header_at(position)?.filter(is_inside) else { return Ok(None) };
        let crc = self.checksum(position..position + u64::from(batch.size_bytes))?;
        Ok((crc == batch.crc).then_some(batch))
    }

    /// Computes the checksum of the batch stored in this range.
    pub(crate) fn checksum(&mut self, batch: Range<u64>) -> Result<u32, Error> {
        let mut crc = 0;
        self.read(batch.start + CRC_START..batch.end, |piece| crc = crc32c::crc32c_append(crc, piece))?;
        Ok(crc)
    }

    fn fits_neighbours(&mut self, position: u64, batch: &BatchInfo) -> Result<bool, Error> {
        let skips = batch.base_offset > self.next_offset;
        let last_epoch = self.last.map(|last| last.leader_epoch);
        let changes_epoch = last_epoch != Some(batch.leader_epoch);
        let is_unlisted = self.has_listed_epoch(batch) == Some(false) && batch.leader_epoch != LeaderEpoch::NONE;
        if !skips && !changes_epoch && !is_unlisted {
            return Ok(true);
        }
        let next = self.header_at(position + u64::from(batch.size_bytes))?;
        let mut neighbours = self.last.iter().chain(&next).map(|one| self.has_listed_epoch(one));
        if is_unlisted && (neighbours.all(|is_listed| is_listed == Some(true)) || self.is_outvoted(position)?) {
            return Ok(false);
        }
        let Some(next) = next else { return Ok(true) };
        let overlaps = skips && (self.next_offset.plus(1)..batch.next_offset()).contains(&next.base_offset);
        Ok(!(overlaps || changes_epoch && last_epoch == Some(next.leader_epoch)))
    }

    /// Whether only a few batches from this position on contradict the list of epochs, and the segment's other batches confirm it.
    fn is_outvoted(&mut self, mut position: u64) -> Result<bool, Error> {
        if self.next_offset >= self.epochs_end
            || self.last.is_some_and(|last| self.has_listed_epoch(&last) != Some(true))
        {
            return Ok(false);
        }
        for _ in 0..=OUTVOTED_BATCHES_MAX {
            let Some(batch) = self.header_at(position)? else { return Ok(self.last.is_some()) };
            if self.has_listed_epoch(&batch) == Some(true) {
                return Ok(true);
            }
            position += u64::from(batch.size_bytes);
        }
        Ok(false)
    }

    /// `None` if the list of epochs begins after the batch.
    fn has_listed_epoch(&self, batch: &BatchInfo) -> Option<bool> {
        epoch_at(&self.leader_epochs, batch.last_offset()).map(|listed| listed == batch.leader_epoch)
    }

    /// A record's value can look like a batch. So one that the length or the offsets of the damaged header predict comes first.
    pub(crate) fn find_intact_after(&mut self, start: u64) -> Result<Option<(u64, Offset)>, Error> {
        let header = self.block_from(start)?;
        let [length, delta, count] =
            [LENGTH_AT, LAST_OFFSET_DELTA_AT, RECORD_COUNT_AT].map(|at| (&header[at..]).get_u32());
        let (end, offset) =
            (start + LENGTH_AT as u64 + 4 + u64::from(length), self.next_offset.plus(i64::from(delta) + 1));
        let found =
            if end == self.bytes.end { self.end_offset } else { self.intact_at(end)?.map(|next| next.base_offset) };
        if found == Some(offset) {
            return Ok(Some((end, offset)));
        }
        let is_next = |found: Offset| found == offset && delta.checked_add(1) == Some(count);
        let (mut position, mut first) = (self.records_end(start)?.map_or(start, |end| end - 1), None);
        while position < self.bytes.end && first.is_none_or(|(at, _)| position < at + BLOCK_BYTES as u64) {
            position = self.next_candidate(position)?;
            let Some(next) = self.header_at(position)?.filter(|next| next.base_offset > self.next_offset) else {
                continue;
            };
            let is_predicted = position == end || is_next(next.base_offset);
            if (is_predicted || first.is_none()) && self.intact_at(position)?.is_some() {
                if let Some(outside) = self.find_contradiction(position)? {
                    position = outside - 1;
                    continue;
                }
                first = Some((position, next.base_offset));
                if is_predicted {
                    return Ok(first);
                }
            }
        }
        Ok(first.filter(|_| end != self.bytes.end && !self.end_offset.or(self.likely_end).is_some_and(is_next)))
    }

    /// How far the lengths of its records lead inside the uncompressed batch that belongs at `start`. No other batch begins before.
    pub(crate) fn records_end(&mut self, start: u64) -> Result<Option<u64>, Error> {
        let header = BatchInfo::parse_header(self.block_from(start)?).ok();
        let Some(batch) =
            header.filter(|batch| batch.base_offset == self.next_offset && !batch.attributes.is_compressed())
        else {
            return Ok(None);
        };
        let (mut position, end) = (start + HEADER_BYTES as u64, start + u64::from(batch.size_bytes));
        for _ in 0..batch.record_count {
            let Some(size) = record_size(self.block_from(position)?).filter(|size| position + size <= end) else {
                break;
            };
            position += size;
        }
        Ok(Some(position))
    }

    /// A later position, before which no batch can begin.
    fn next_candidate(&mut self, position: u64) -> Result<u64, Error> {
        let magics = &self.block_from(position + 1)?[MAGIC_AT..];
        Ok(position + memchr::memchr(2, magics).map_or(magics.len(), |at| at + 1) as u64)
    }

    /// Batches lie inside a value if other bytes follow them, and then an intact batch that goes back to the first one. Returns its position.
    fn find_contradiction(&mut self, mut position: u64) -> Result<Option<u64>, Error> {
        let (limit, mut end) = (self.bytes.end.min(position + BLOCK_BYTES as u64), None);
        while position < limit
            && let Some(batch) = self.intact_at(position)?
        {
            position += u64::from(batch.size_bytes);
            // The offset of a later one may be damaged.
            end.get_or_insert(batch.next_offset());
        }
        while position < limit {
            position = match self.intact_at(position)? {
                Some(batch) if batch.base_offset > self.next_offset && Some(batch.base_offset) < end => {
                    return Ok(Some(position));
                }
                Some(batch) => position + u64::from(batch.size_bytes),
                None => self.next_candidate(position)?,
            };
        }
        Ok(None)
    }

    /// Whether these bytes are more than preallocated space.
    pub(crate) fn has_contents(&mut self, bytes: Range<u64>) -> Result<bool, Error> {
        Ok(self.contents_end(bytes.clone())? > bytes.start)
    }

    /// Where the zeros at the end of these bytes begin.
    pub(crate) fn contents_end(&mut self, bytes: Range<u64>) -> Result<u64, Error> {
        let (mut position, mut end) = (bytes.start, bytes.start);
        self.read(bytes, |piece| {
            end = piece.iter().rposition(|byte| *byte != 0).map_or(end, |at| position + at as u64 + 1);
            position += piece.len() as u64;
        })?;
        Ok(end)
    }

    /// Whether nothing follows a span in its log.
    pub(crate) fn is_at_log_end(&self, span: &Span) -> bool {
        self.end_offset.is_none() && span.bytes.end == self.bytes.end
    }

    /// At least [`HEADER_BYTES`], with zeros after the end of the file.
    fn block_from(&mut self, position: u64) -> Result<&[u8], Error> {
        let (padding, length) = (self.buffer.as_ptr().align_offset(PAGE_BYTES), self.buffer.len() - PAGE_BYTES);
        let block = &mut self.buffer[padding..padding + length];
        if position < self.loaded.start || position + HEADER_BYTES as u64 > self.loaded.end {
            let start = position - position % PAGE_BYTES as u64;
            self.file.iter().try_for_each(|file| fill(file, block, start)).map_err(Error::io("read", &self.path))?;
            self.loaded = start..start + length as u64;
        }
        Ok(&block[(position - self.loaded.start) as usize..])
    }
}

fn fill(file: &File, block: &mut [u8], start: u64) -> io::Result<()> {
    let mut done = 0;
    let mut step = block.len();
    while done < block.len() && done % PAGE_BYTES == 0 {
        let end = block.len().min(done + step);
        match file.read_at(&mut block[done..end], start + done as u64) {
            Ok(0) => break,
            Ok(read) => done += read,
            Err(error) if error.raw_os_error() != Some(EIO) => return Err(error),
            Err(_) if step > PAGE_BYTES => step = PAGE_BYTES,
            Err(_) => {
                block[done..end].fill(0);
                done = end;
            }
        }
    }
    block[done..].fill(0);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::BatchBuilder;
    use crate::recovery::unsynced::InvalidBatch;
    use crate::types::TimestampMs;
    use proptest::prelude::*;

    fn batch(offset: i64, value: &[u8]) -> Vec<u8> {
        let mut builder = BatchBuilder::new(Offset(offset));
        builder.append(TimestampMs(0), None, Some(value), &[]);
        builder.build().to_vec()
    }

    proptest! {
        #[test]
        fn batches_inside_an_unfinished_batch_are_no_records_and_no_damage(kept in 1..1500_usize, length: Option<u16>, has_hole: bool) {
            let value = Vec::from_iter((0..10).flat_map(|offset| batch(offset, &[b'v'; 100])));
            let mut bytes = batch(3, &value)[..kept].to_vec();
            bytes.resize(kept + usize::from(length.unwrap_or(0)), 0);
            bytes.iter_mut().take(if has_hole { 512 } else { 0 }).skip(HEADER_BYTES).for_each(|byte| *byte = 0);
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(&file, bytes).unwrap();
            let (file, path, offset) = (file.as_file(), file.path(), Offset(3));
            prop_assert!(has_hole || Scanner::open(path, offset).unwrap().find_intact_after(0).unwrap().is_none());
            let batch = InvalidBatch { file, path, position: 0, offset, is_in_last_segment: true, is_compacted: false };
            prop_assert!(!batch.is_damaged().unwrap());
        }

        #[test]
        fn batches_inside_a_damaged_batch_are_not_taken_for_its_successors(first in 0..8_i64, count in 1..6_i64, zeros in 12..200_usize) {
            let value = Vec::from_iter((first..first + count).flat_map(|offset| batch(offset, &[b'v'; 100])));
            let mut bytes = Vec::from_iter((0..4).flat_map(|offset| batch(offset, &value)));
            let size = bytes.len() as u64 / 4;
            bytes[size as usize..][..zeros].fill(0);
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(&file, bytes).unwrap();
            let mut scanner = Scanner::open(file.path(), Offset::ZERO).unwrap();
            let start = |scanned| if let Scanned::Batch(bytes, _) = scanned { Some(bytes.start) } else { None };
            let starts = Vec::from_iter(std::iter::from_fn(|| scanner.next().unwrap()).filter_map(start));
            prop_assert_eq!(starts, [0, 2 * size, 3 * size]);
        }
    }
}
