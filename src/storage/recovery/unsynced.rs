//! Tells damage from the effects of a crash, above the recovery point. Records there may be synced and acknowledged already.
//!
//! Batches are written over zeros or at the end of the file. So what has not reached the disk is zeros, or missing.
//!
//! | the first invalid batch | verdict |
//! |---|---|
//! | lacks its beginning | unfinished |
//! | has a wrong offset or length | damaged |
//! | lacks its end, or has a [`Hole`] | unfinished, unless one flipped bit explains the checksum |
//! | is foreign data at the end of the log | unfinished: some file systems expose the old contents of a block |
//! | anything else | damaged |
//!
//! If the disk loses the only copy of a synced batch, and the broker crashes before `klamm.durable` covers it, the batch looks unfinished.
//! That takes a second, and one more for each 10,000 partitions. Unless a single broker finds a later commit, the log ends before the
//! batch, which can split its transaction.

use super::tail::{self, HOLE_BYTES};
use crate::Error;
use crate::record::{BatchInfo, HEADER_BYTES};
use crate::segment::crc_reader::CRC_START;
use crate::segment::scanner::Scanner;
use crate::types::Offset;
use std::fs::File;
use std::ops::Range;
use std::path::Path;

const SECTOR_BYTES: u64 = crate::checksums::SECTOR_BYTES as u64;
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
    /// A later offset may belong there too.
    pub(crate) is_compacted: bool,
}

/// The zeros in a batch's records that could be bytes which were never stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Hole {
    None,
    /// An interrupted copy can leave it, but then nothing follows the batch.
    Inside,
    /// The few bytes in the last sector.
    Last,
    /// It reaches the start or the end of the records, or the end of a sector.
    Wide,
}

impl InvalidBatch<'_> {
    /// Whether no crash explains it.
    pub(crate) fn is_damaged(&self) -> Result<bool, Error> {
        let (scanner, start) = (&mut Scanner::open(self.path, self.offset)?, self.position);
        let (length, header_end, mut header) = (scanner.bytes.end, start + HEADER_BYTES as u64, Vec::new());
        scanner.read(start..header_end, |piece| header.extend_from_slice(piece))?;
        if header_end > length || self.lacks_beginning(&header) {
            return Ok(false);
        }
        let Ok(batch) = BatchInfo::parse_header(&header) else {
            let is_ours = header.starts_with(&self.offset.0.to_be_bytes()) || !self.is_in_last_segment;
            return Ok(has_records(scanner, start)? && (is_ours || self.next_intact(length)?.is_some()));
        };
        let bytes = start..start + u64::from(batch.size_bytes);
        let continues = scanner.header_at(bytes.end)?.is_some() || (bytes.end == length && !self.is_in_last_segment);
        if !continues && self.has_wrong_length(&batch)? {
            return Ok(true);
        }
        if bytes.end > length {
            return Ok(false);
        }
        let difference = scanner.checksum(bytes.clone())? ^ batch.crc;
        match (find_hole(scanner, &bytes, &batch)?, continues) {
            _ if difference == 0 => Ok(true),
            (Hole::None, _) | (Hole::Inside, true) => Ok(true),
            // This is what crashes usually leave, so a search would sometimes find a bit by chance.
            (Hole::Wide, false) => Ok(false),
            (Hole::Wide | Hole::Last | Hole::Inside, _) => match flipped_byte(difference, &bytes) {
                Some(at) => scanner.has_contents(if continues { sector_at(at, &bytes) } else { at..bytes.end }),
                None => Ok(continues && self.has_wrong_length(&batch)?),
            },
        }
    }

    /// Whether the first sector of the header is zeros, and perhaps should not be.
    fn lacks_beginning(&self, header: &[u8]) -> bool {
        let first = &header[..header.len().min((SECTOR_BYTES - self.position % SECTOR_BYTES) as usize)];
        let expected = self.offset.0.to_be_bytes();
        let may_differ = !expected.starts_with(first) || (self.is_compacted && header < &expected[..]);
        first.iter().all(|byte| *byte == 0) && may_differ
    }

    /// Whether the next batch, or else the checksum, shows that the batch ends elsewhere.
    pub(super) fn has_wrong_length(&self, batch: &BatchInfo) -> Result<bool, Error> {
        let scanner = &mut Scanner::open(self.path, self.offset)?;
        let (length, claimed_end) = (scanner.bytes.end, self.position + u64::from(batch.size_bytes));
        let records_end = scanner.records_end(self.position)?.filter(|end| *end != claimed_end && *end <= length);
        if let Some(end) = records_end
            && scanner.checksum(self.position..end)? == batch.crc
        {
            return Ok(true);
        }
        let searched = self.position..length.min(claimed_end + SEARCHED_BYTES_MAX);
        if let Some((end, next)) = self.next_intact(searched.end)? {
            // A value can contain any batch, so its offset alone proves nothing.
            let follows_records = next == batch.next_offset() && records_end == Some(end);
            return Ok(end != claimed_end && (follows_records || scanner.checksum(self.position..end)? == batch.crc));
        }
        let end = scanner.contents_end(searched)?.min(self.position + SEARCHED_BYTES_MAX);
        tail::is_whole(self.file, batch, self.position..end, length.min(end + SECTOR_BYTES))
            .map_err(Error::io("read", self.path))
    }

    /// The position and the offset of the next intact batch before `end`.
    fn next_intact(&self, end: u64) -> Result<Option<(u64, Offset)>, Error> {
        let mut scanner = Scanner::open(self.path, self.offset)?;
        scanner.bytes = self.position..end;
        scanner.find_intact_after(self.position)
    }
}

/// The part of a batch that shares its sector with this position.
fn sector_at(position: u64, batch: &Range<u64>) -> Range<u64> {
    let start = position - position % SECTOR_BYTES;
    start.max(batch.start)..(start + SECTOR_BYTES).min(batch.end)
}

/// Records are stored after their header, and begin with a nonzero byte.
pub(super) fn has_records(scanner: &mut Scanner, batch: u64) -> Result<bool, Error> {
    scanner.has_contents(batch + HEADER_BYTES as u64..batch + HEADER_BYTES as u64 + 1)
}

fn find_hole(scanner: &mut Scanner, bytes: &Range<u64>, batch: &BatchInfo) -> Result<Hole, Error> {
    let mut hole = if has_records(scanner, bytes.start)? { Hole::None } else { Hole::Wide };
    let (mut position, mut zeros) = (bytes.start + HEADER_BYTES as u64, 0);
    scanner.read(position..bytes.end, |piece| {
        for byte in piece {
            (position, zeros) = (position + 1, if *byte == 0 { zeros + 1 } else { 0 });
            if zeros >= HOLE_BYTES {
                hole = hole.max(if position % SECTOR_BYTES == 0 || position == bytes.end {
                    Hole::Wide
                } else {
                    Hole::Inside
                });
            }
        }
    })?;
    if !scanner.has_contents(sector_at(bytes.end - 1, bytes))? {
        return Ok(hole.max(Hole::Last));
    }
    // Uncompressed records end with the number of headers, which is usually zero.
    Ok(if zeros > usize::from(!batch.attributes.is_compressed()) { hole.max(Hole::Inside) } else { hole })
}

/// The position at which one flipped bit explains the `difference` between the checksums. A CRC is linear, so that depends only on the
/// distance from the end.
fn flipped_byte(difference: u32, batch: &Range<u64>) -> Option<u64> {
    if difference.is_power_of_two() {
        return Some(batch.start + CRC_START - 1 - u64::from(difference.ilog2() / 8));
    }
    let size = Some(batch.end - batch.start - CRC_START).filter(|size| *size <= SEARCHED_BYTES_MAX)?;
    let differences = std::iter::successors(Some(POLYNOMIAL), |crc| Some((crc >> 1) ^ ((crc & 1) * POLYNOMIAL)));
    differences.take(size as usize * 8).position(|one| one == difference).map(|bits| batch.end - 1 - bits as u64 / 8)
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
        InvalidBatch {
            file: file.as_file(),
            path,
            position,
            offset: OFFSET,
            is_in_last_segment: true,
            is_compacted: false,
        }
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
        fn a_wrong_length_is_damage_even_with_a_wrong_checksum((mut bytes, batch) in files(), more in 1..1_i32 << 30) {
            bytes[batch.start + 8..][..4].copy_from_slice(&(batch.len() as i32 - 12 + more).to_be_bytes());
            bytes[batch.end - 1] ^= 3;
            prop_assert!(is_damaged(&bytes, batch.start));
        }

        #[test]
        fn a_flipped_bit_in_a_last_batch_that_ends_in_a_few_zeros_is_damage(zeros in 0..14_usize, at in 21..200_usize, bit in 0..8) {
            let mut builder = BatchBuilder::new(OFFSET);
            builder.append(TimestampMs(0), None, Some(&[vec![b'v'; 200], vec![0; zeros]].concat()), &[]);
            let mut bytes = [&builder.build()[..], &[0; 1000]].concat();
            bytes[at] ^= 1_u8 << bit;
            prop_assert!(is_damaged(&bytes, 0));
        }

        #[test]
        fn an_interrupted_copy_is_no_damage_even_if_a_later_sector_was_written((whole, batch) in files(), at: Index) {
            let (mut bytes, start) = (whole.clone(), batch.start + HEADER_BYTES + at.index(batch.len() - HEADER_BYTES));
            bytes[start..(start + HOLE_BYTES + 1).next_multiple_of(SECTOR_BYTES as usize).min(whole.len())].fill(0);
            prop_assume!(whole[batch.clone()].iter().zip(&bytes[batch.clone()]).map(|(old, new)| (old ^ new).count_ones()).sum::<u32>() > 1);
            prop_assume!(bytes[batch.end + 16] == 0 || start + HOLE_BYTES <= batch.end);
            prop_assert!(!is_damaged(&bytes, batch.start));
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
