//! Tells damage from the effects of a machine failure, above the recovery point. Records there may be synced and acknowledged already.
//!
//! Batches are written over zeros or at the end of the file. So what has not reached the disk is zeros, or missing.
//!
//! | the first invalid batch | verdict |
//! |---|---|
//! | lacks its beginning | unfinished |
//! | has the right checksum, but a wrong offset or length | damaged |
//! | lacks its end, or has a hole of zeros | unfinished, unless the log continues and one flipped bit explains the checksum |
//! | is foreign data at the end of the log | unfinished: some file systems expose the old contents of a block |
//! | anything else | damaged |

use super::scan::CRC_START;
use super::tail::{self, HOLE_BYTES};
use crate::Error;
use crate::damage::scanner::{Scanned, Scanner};
use crate::record::{BatchInfo, HEADER_BYTES};
use crate::types::Offset;
use std::fs::File;
use std::ops::Range;
use std::path::Path;

/// A disk writes this much as a whole.
const SECTOR_BYTES: u64 = 512;
/// Larger batches are not searched for a flipped bit or their true end: a checksum would too often match by chance.
const SEARCHED_BYTES_MAX: u64 = 2 << 20;
/// That of CRC-32C, with the lowest bit first.
const POLYNOMIAL: u32 = 0x82f6_3b78;

/// The place of an invalid batch.
#[derive(Clone, Copy, Debug)]
pub(crate) struct InvalidBatch<'a> {
    pub(crate) file: &'a File,
    pub(crate) path: &'a Path,
    pub(crate) position: u64,
    /// The offset that belongs there.
    pub(crate) offset: Offset,
    pub(crate) is_in_last_segment: bool,
}

impl InvalidBatch<'_> {
    /// Whether no machine failure explains it.
    pub(crate) fn is_damaged(&self) -> Result<bool, Error> {
        let (scanner, start) = (&mut Scanner::open(self.path, self.offset)?, self.position);
        let (length, header_end, mut header) = (scanner.bytes.end, start + HEADER_BYTES as u64, Vec::new());
        scanner.read(start..header_end, |piece| header.extend_from_slice(piece))?;
        if header_end > length || self.lacks_beginning(&header) {
            return Ok(false);
        }
        let Ok(batch) = BatchInfo::parse_header(&header) else {
            let is_ours = header.starts_with(&self.offset.0.to_be_bytes()) || self.has_later_batches(scanner)?;
            return Ok(is_ours && !has_hole(scanner, start..header_end + HOLE_BYTES as u64)?);
        };
        let is_whole = tail::is_whole(self.file, &batch, start..start + SEARCHED_BYTES_MAX, length);
        if is_whole.map_err(Error::io("read", self.path))? {
            return Ok(true);
        }
        let bytes = start..start + u64::from(batch.size_bytes);
        if bytes.end > length {
            return Ok(false);
        }
        if !has_hole(scanner, bytes.clone())? && scanner.has_contents(sector_at(bytes.end - 1, &bytes))? {
            return Ok(true);
        }
        let continues = scanner.header_at(bytes.end)?.is_some() || (bytes.end == length && !self.is_in_last_segment);
        Ok(continues && has_flipped_bit(scanner, &bytes, batch.crc)?)
    }

    /// Whether the first sector of the header is zeros, and should not be.
    fn lacks_beginning(&self, header: &[u8]) -> bool {
        let first = &header[..header.len().min((SECTOR_BYTES - self.position % SECTOR_BYTES) as usize)];
        first.iter().all(|byte| *byte == 0) && !self.offset.0.to_be_bytes().starts_with(first)
    }

    fn has_later_batches(&self, scanner: &mut Scanner) -> Result<bool, Error> {
        scanner.bytes.start = self.position;
        Ok(!self.is_in_last_segment || matches!([scanner.next()?, scanner.next()?], [_, Some(Scanned::Batch(..))]))
    }
}

/// The part of a batch that shares its sector with this position.
fn sector_at(position: u64, batch: &Range<u64>) -> Range<u64> {
    let start = position - position % SECTOR_BYTES;
    start.max(batch.start)..(start + SECTOR_BYTES).min(batch.end)
}

/// Whether bytes of a batch can be missing. Its records are stored after its header, and begin with a nonzero byte.
fn has_hole(scanner: &mut Scanner, batch: Range<u64>) -> Result<bool, Error> {
    let (records, mut zeros, mut longest) = (batch.start + HEADER_BYTES as u64, 0, 0);
    scanner.read(batch, |piece| {
        for byte in piece {
            zeros = if *byte == 0 { zeros + 1 } else { 0 };
            longest = longest.max(zeros);
        }
    })?;
    Ok(longest >= HOLE_BYTES || !scanner.has_contents(records..records + 1)?)
}

/// Whether one bit in a sector that was written explains a wrong checksum. A CRC is linear, so the difference depends only on the
/// distance of that bit from the end.
fn has_flipped_bit(scanner: &mut Scanner, batch: &Range<u64>, stored: u32) -> Result<bool, Error> {
    let (difference, size) = (scanner.checksum(batch.clone())? ^ stored, batch.end - batch.start - CRC_START);
    let differences = std::iter::successors(Some(POLYNOMIAL), |crc| Some((crc >> 1) ^ ((crc & 1) * POLYNOMIAL)));
    let bits = if size <= SEARCHED_BYTES_MAX { size as usize * 8 } else { 0 };
    match differences.take(bits).position(|one| one == difference) {
        Some(distance) => scanner.has_contents(sector_at(batch.end - 1 - distance as u64 / 8, batch)),
        // The bit can be in the checksum itself.
        None => Ok(difference.is_power_of_two()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::BatchBuilder;
    use crate::types::TimestampMs;
    use proptest::prelude::*;
    use proptest::sample::Index;

    const OFFSET: Offset = Offset(70_000);

    /// A file with a batch at a position, and another one after it. The values have runs of zeros.
    fn files() -> impl Strategy<Value = (Vec<u8>, Range<usize>)> {
        let runs = prop::collection::vec((prop_oneof![Just(0), any::<u8>()], 1..300_usize), 0..8);
        (prop_oneof![0..512_usize, 440..512_usize], runs).prop_map(|(position, runs)| {
            let value = Vec::from_iter(runs.into_iter().flat_map(|(byte, count)| vec![byte; count]));
            let [first, second] = [OFFSET, OFFSET.plus(1)].map(|offset| {
                let mut builder = BatchBuilder::new(offset);
                builder.append(TimestampMs(1_795_500_000_000), None, Some(&value), &[]);
                builder.build()
            });
            ([&vec![1; position][..], &first, &second].concat(), position..position + first.len())
        })
    }

    fn is_damaged(bytes: &[u8], position: usize) -> bool {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, bytes).unwrap();
        let (path, position) = (file.path(), position as u64);
        InvalidBatch { file: file.as_file(), path, position, offset: OFFSET, is_in_last_segment: true }
            .is_damaged()
            .unwrap()
    }

    proptest! {
        #[test]
        fn a_flipped_bit_is_damage_unless_it_empties_a_sector((mut bytes, batch) in files(), at: Index, in_header: bool, bit in 0..8) {
            let at = batch.start + at.index(if in_header { HEADER_BYTES } else { batch.len() });
            bytes[at] ^= 1_u8 << bit;
            let sector = sector_at(at as u64, &(batch.start as u64..batch.end as u64));
            prop_assume!(sector.into_iter().any(|at| bytes[at as usize] != 0));
            prop_assert!(is_damaged(&bytes, batch.start));
        }

        #[test]
        fn missing_sectors_are_no_damage((whole, batch) in files(), missing: [bool; 12], length: Option<Index>) {
            let mut bytes = whole.clone();
            bytes.chunks_mut(SECTOR_BYTES as usize).zip(missing).filter(|(_, is_missing)| *is_missing).for_each(|(sector, _)| sector.fill(0));
            bytes.truncate(length.map_or(usize::MAX, |length| batch.start + length.index(batch.len())));
            prop_assume!(bytes.get(batch.clone()) != whole.get(batch.clone()));
            prop_assert!(!is_damaged(&bytes, batch.start));
        }
    }
}
