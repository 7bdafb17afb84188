//! Classifies the bytes after the last whole batch of a file: nothing, one incomplete batch, or damage.
//!
//! A batch is written from its header on, over zeros or at the end of the file. The next one is written only after it is complete. So a
//! process that dies during a write leaves a part of one batch and nothing after it. A copy through a memory map may store the first and
//! last bytes of a piece out of order. Missing bytes are therefore recognized by their zeros, wherever they are.
//!
//! So damage can pass for an incomplete batch. Before one is cut off, [`unsynced`](super::unsynced) looks closer.

use crate::record::{BatchInfo, BatchView, DECOMPRESSED_BYTES_MAX, HEADER_BYTES, Malformed};
use crate::segment::crc_reader::{CRC_START, CrcReader};
use crate::system::{FileExt, next_stored};
use std::fs::File;
use std::io;
use std::ops::Range;

/// The bytes after the last whole batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tail {
    /// Nothing but zeros, as in preallocated space.
    Zeros,
    /// A part of one batch, whose write was interrupted.
    Incomplete,
    /// Other data, up to this position.
    Damaged { end: u64 },
}

/// This many consecutive zeros count as bytes that were not stored. A copy stores at least as many at once, except at the end.
pub(super) const HOLE_BYTES: usize = 16;
/// A batch with a damaged length is recognized if it ends in at most this many zeros. More would read much preallocated space.
pub(super) const PADDING_BYTES_MAX: u64 = 1 << 20;
/// The records are read for at most this many matches of the CRC. Only crafted values have more.
const MATCHES_MAX: u32 = 16;
const LENGTH_FIELD: Range<usize> = 8..12;
const CODEC_FIELD: usize = 22;
const READ_BYTES: u64 = 256 << 10;

/// Classifies the bytes from `position` on in a file of `length` bytes. There must be no whole batch at `position`.
pub(crate) fn inspect(file: &File, position: u64, length: u64) -> io::Result<Tail> {
    let end = content_end(file, position, length)?;
    if end == position {
        return Ok(Tail::Zeros);
    }
    let mut header = [0; HEADER_BYTES];
    let there = header.len().min(usize::try_from(length - position).unwrap_or(usize::MAX));
    file.read_exact_at(&mut header[..there], position)?;
    let field = i32::from_be_bytes(header[LENGTH_FIELD].try_into().expect("four bytes"));
    // The header is stored at once. If its length is missing, nothing after it can exist.
    let size = (u64::try_from(field).unwrap_or(0) + LENGTH_FIELD.end as u64).max(HEADER_BYTES as u64);
    if end > position + size {
        return Ok(Tail::Damaged { end });
    }
    let is_damaged = match BatchInfo::parse_header(&header) {
        Ok(info) => is_whole(file, &info, position..end, length)?,
        // Records are written only after a valid header.
        Err(_) => end > position + HEADER_BYTES as u64,
    };
    if is_damaged {
        return Ok(Tail::Damaged { end });
    }
    if position + size > length {
        return Ok(Tail::Incomplete);
    }
    // Compressed and uncompressed records both begin with a nonzero byte. Uncompressed ones end with the number of headers, which is
    // usually zero.
    let zeros_at_end_max = u64::from(header[CODEC_FIELD] & 7 == 0);
    if end <= position + HEADER_BYTES as u64 || position + size - end > zeros_at_end_max {
        return Ok(Tail::Incomplete);
    }
    let mut records = vec![0; (end - position) as usize - HEADER_BYTES];
    file.read_exact_at(&mut records, position + HEADER_BYTES as u64)?;
    let has_hole = records[0] == 0 || records.windows(HOLE_BYTES).any(|window| window.iter().all(|byte| *byte == 0));
    Ok(if has_hole { Tail::Incomplete } else { Tail::Damaged { end } })
}

/// Whether the batch at the start of `content` is whole. The CRC does not cover the length, so it matches at the true end even if the length
/// is damaged. Every position is tried, because the bytes after the batch may be damaged too.
pub(super) fn is_whole(file: &File, batch: &BatchInfo, content: Range<u64>, length: u64) -> io::Result<bool> {
    let (start, claimed_end) = (content.start + CRC_START, content.start + u64::from(batch.size_bytes));
    if claimed_end <= length && CrcReader::new(file, length).crc(start, claimed_end)? == batch.crc {
        return Ok(true);
    }
    let end_max = length.min(content.end + PADDING_BYTES_MAX);
    let (mut block, mut crc, mut matches) = (Vec::new(), 0, 0);
    for position in (start..end_max).step_by(READ_BYTES as usize) {
        block.resize(READ_BYTES.min(end_max - position) as usize, 0);
        file.read_exact_at(&mut block, position)?;
        for (byte, end) in block.iter().zip(position + 1..) {
            crc = crc32c::crc32c_append(crc, &[*byte]);
            if crc == batch.crc && end >= content.start + HEADER_BYTES as u64 && matches < MATCHES_MAX {
                matches += 1;
                if has_all_records(file, content.start..end)? {
                    return Ok(true);
                }
            }
        }
    }
    Ok(false)
}

/// Whether the records of a batch can be read if it ends here. Among so many positions, a CRC can match by chance.
fn has_all_records(file: &File, batch: Range<u64>) -> io::Result<bool> {
    let mut bytes = vec![0; (batch.end - batch.start) as usize];
    file.read_exact_at(&mut bytes, batch.start)?;
    let field = (bytes.len() - LENGTH_FIELD.end) as u32;
    bytes[LENGTH_FIELD].copy_from_slice(&field.to_be_bytes());
    let read = BatchView::parse(&bytes).and_then(|view| {
        let mut records = view.records(DECOMPRESSED_BYTES_MAX)?;
        while let Some(record) = records.next_record() {
            record?;
        }
        Ok(())
    });
    Ok(matches!(read, Ok(()) | Err(Malformed::DecompressedTooLarge(_))))
}

/// The end of the last nonzero byte. Unwritten space is skipped if the file system can tell: there may be 64 MiB in each log, which would
/// also fill the page cache.
pub(super) fn content_end(file: &File, start: u64, length: u64) -> io::Result<u64> {
    let (mut block, mut end) = (Vec::new(), start);
    for range in stored_ranges(file, start, length)? {
        for position in range.clone().step_by(READ_BYTES as usize) {
            block.resize(READ_BYTES.min(range.end - position) as usize, 0);
            file.read_exact_at(&mut block, position)?;
            if !is_zero(&block)
                && let Some(last) = block.iter().rposition(|byte| *byte != 0)
            {
                end = position + last as u64 + 1;
            }
        }
    }
    Ok(end)
}

/// The ranges that may have data. They must be listed before any is read: cached pages count as data, so a search between the reads
/// would follow the kernel's read-ahead through all preallocated space.
fn stored_ranges(file: &File, mut position: u64, length: u64) -> io::Result<Vec<Range<u64>>> {
    let mut ranges = Vec::new();
    while position < length
        && let Some(stored) = next_stored(file, position, length)?
    {
        position = stored.end;
        ranges.push(stored);
    }
    Ok(ranges)
}

/// Checking each byte takes a millisecond per log. So does a comparison with zeros in the static program, whose `memcmp` is slow.
fn is_zero(bytes: &[u8]) -> bool {
    let (words, rest) = bytes.as_chunks::<16>();
    words.iter().fold(0, |bits, word| bits | u128::from_ne_bytes(*word)) == 0 && rest.iter().all(|byte| *byte == 0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::BatchBuilder;
    use crate::types::{Offset, TimestampMs};

    fn batch(value: &[u8]) -> Vec<u8> {
        batch_at(Offset(7), value)
    }

    fn batch_at(offset: Offset, value: &[u8]) -> Vec<u8> {
        let mut builder = BatchBuilder::new(offset);
        builder.append(TimestampMs(1_795_500_000_000), None, Some(value), &[]);
        builder.build().to_vec()
    }

    fn inspected(bytes: &[u8]) -> Tail {
        let file = tempfile::tempfile().unwrap();
        file.write_all_at(bytes, 0).unwrap();
        inspect(&file, 0, bytes.len() as u64).unwrap()
    }

    #[test]
    fn a_set_bit_is_found_at_each_position() {
        for length in 0..50 {
            assert!(is_zero(&vec![0; length]));
            assert!((0..length).all(|at| !is_zero(&Vec::from_iter((0..length).map(|other| u8::from(other == at))))));
        }
    }

    fn with_zeros(mut bytes: Vec<u8>) -> Vec<u8> {
        bytes.resize(bytes.len() + 1000, 0);
        bytes
    }

    #[test]
    fn a_batch_cut_anywhere_is_incomplete_with_and_without_zeros_after_it() {
        let whole = batch(&[b'v'; 200]);
        // The batch ends in the number of headers, which is 0.
        for kept in 1..whole.len() - 1 {
            // The base offset begins with zeros.
            let expected = if kept < 8 { Tail::Zeros } else { Tail::Incomplete };
            assert_eq!(inspected(&whole[..kept]), expected, "{kept}");
            let mut bytes = whole[..kept].to_vec();
            bytes.resize(5000, 0);
            assert_eq!(inspected(&bytes), expected, "{kept}");
        }
        assert_eq!(inspected(&[0; 300]), Tail::Zeros);
        assert_eq!(inspected(&[]), Tail::Zeros);
    }

    #[test]
    fn data_after_a_long_unwritten_range_is_found() {
        let file = tempfile::tempfile().unwrap();
        file.set_len(10 << 20).unwrap();
        assert_eq!(inspect(&file, 5, 10 << 20).unwrap(), Tail::Zeros);
        file.write_all_at(b"x", 9 << 20).unwrap();
        assert_eq!(inspect(&file, 5, 10 << 20).unwrap(), Tail::Damaged { end: (9 << 20) + 1 });
        file.write_all_at(&[0; 5000], 8 << 20).unwrap();
        assert_eq!(inspect(&file, 5, 9 << 20).unwrap(), Tail::Zeros);
    }

    #[test]
    fn preallocated_space_is_not_read_although_the_kernel_reads_ahead() {
        const LENGTH: u64 = 256 << 20;
        let file = tempfile::tempfile().unwrap();
        crate::system::allocate(&file, 0, LENGTH).or_else(|_| file.set_len(LENGTH)).unwrap();
        file.write_all_at(&[b'v'; 100_000], 0).unwrap();
        let far = || stored_ranges(&file, LENGTH / 2, LENGTH).unwrap();
        let before = far();
        // The search for the next header starts the read-ahead.
        file.read_exact_at(&mut [0; 4096], 100_000).unwrap();
        assert_eq!(inspect(&file, 100_000, LENGTH).unwrap(), Tail::Zeros);
        assert_eq!(far(), before);
    }

    #[test]
    fn a_hole_left_by_a_copy_out_of_order_is_incomplete() {
        let whole = batch(&[b'v'; 200]);
        for start in [HEADER_BYTES, 100] {
            let mut bytes = whole.clone();
            bytes[start..start + 32].fill(0);
            assert_eq!(inspected(&with_zeros(bytes)), Tail::Incomplete, "{start}");
        }
    }

    #[test]
    fn any_flipped_bit_in_the_length_of_a_whole_batch_is_damage() {
        let next = batch_at(Offset(8), b"acknowledged");
        let large = vec![b'v'; READ_BYTES as usize];
        let logs = [
            batch(b"last"),
            batch(&[0; 3000]),
            [batch(b"small"), next.clone()].concat(),
            [batch(&large), next].concat(),
            [batch(b"before a gap"), batch_at(Offset(20), b"acknowledged")].concat(),
        ];
        for whole in logs {
            let end = whole.iter().rposition(|byte| *byte != 0).unwrap() as u64 + 1;
            for bit in 0..32 {
                let mut bytes = whole.clone();
                bytes[LENGTH_FIELD.start + bit / 8] ^= 1 << (bit % 8);
                assert_eq!(inspected(&bytes), Tail::Damaged { end }, "{bit}");
                assert_eq!(inspected(&with_zeros(bytes)), Tail::Damaged { end }, "{bit}");
            }
        }
    }

    #[test]
    fn an_overwritten_header_before_records_is_damage() {
        for overwritten in [0..12, 8..17, 0..32, 0..100] {
            let mut bytes = [batch(&[b'v'; 200]), batch_at(Offset(8), b"acknowledged")].concat();
            bytes[overwritten].fill(b'Z');
            let end = bytes.len() as u64 - 1;
            assert_eq!(inspected(&bytes), Tail::Damaged { end });
            assert_eq!(inspected(&with_zeros(bytes)), Tail::Damaged { end });
        }
    }

    #[test]
    fn an_overwritten_length_is_damage_whatever_follows() {
        for after in [&batch_at(Offset(8), b"interrupted")[..32], &[0xee; 30], &[]] {
            let mut bytes = [&batch(&[0; 100]), after].concat();
            bytes[..LENGTH_FIELD.end].fill(b'Z');
            assert!(matches!(inspected(&with_zeros(bytes)), Tail::Damaged { .. }), "{after:?}");
        }
    }

    #[test]
    fn an_interrupted_batch_whose_crc_matches_by_chance_is_incomplete() {
        let (mut bytes, start) = (batch(&[b'v'; 200])[..150].to_vec(), CRC_START as usize);
        let crc = crc32c::crc32c(&bytes[start..120]);
        bytes[start - 4..start].copy_from_slice(&crc.to_be_bytes());
        assert_eq!(inspected(&with_zeros(bytes)), Tail::Incomplete);
    }

    #[test]
    fn an_interrupted_batch_whose_value_is_a_batch_is_incomplete() {
        let whole = batch(&[batch_at(Offset(8), b"inner"), vec![b'v'; 200]].concat());
        assert_eq!(inspected(&with_zeros(whole[..whole.len() - 100].to_vec())), Tail::Incomplete);
    }

    #[test]
    fn data_that_no_interrupted_write_leaves_is_damage() {
        let whole = batch(&[b'v'; 200]);
        let end = whole.len() as u64 - 1;
        let mut flipped = whole.clone();
        flipped[120] ^= 4;
        assert_eq!(inspected(&flipped), Tail::Damaged { end });
        assert_eq!(inspected(&with_zeros(flipped.clone())), Tail::Damaged { end });
        assert_eq!(inspected(&whole), Tail::Damaged { end }, "a whole batch is not a part of one");
        let mut followed = whole[..150].to_vec();
        followed.resize(whole.len(), 0);
        followed.extend_from_slice(&whole);
        assert_eq!(inspected(&followed), Tail::Damaged { end: followed.len() as u64 - 1 });
        assert_eq!(inspected(&[0xff; 100]), Tail::Damaged { end: 100 }, "no length");
    }
}
