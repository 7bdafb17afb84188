//! The format of a journal file: a header in the first block, then rounds, each from the start of a block.
//!
//! | part | fields, big-endian |
//! |---|---|
//! | header | `KLAMMJ01`, lap (8), length of the file (8), CRC-32C of these (4) |
//! | round | lap (8), position in the file (8), size of the entries (4), CRC-32C of these and the entries (4), entries |
//! | entry | topic id (16), partition (4), size of the topic's name (1), name, base offset of the segment (8), position in it (8), size (4), batches |
//!
//! The lap is a random number that changes whenever the file is reused. So neither an older round nor a client's record passes for a round.

use crate::types::{Offset, PartitionIndex, TopicId, TopicName, TopicPartition};
use bytes::{Buf, BufMut};
use uuid::Uuid;

/// No write touches a block with an earlier round, so a torn one cannot damage acknowledged records.
pub(super) const BLOCK_BYTES: usize = 4096;
/// An entry is at most this much larger than its batches.
pub(super) const ENTRY_HEADER_BYTES_MAX: usize = 41 + u8::MAX as usize;
const MAGIC: &[u8] = b"KLAMMJ01";
const ROUND_HEADER_BYTES: usize = 24;
const ROUND_CRC_START: usize = 20;

/// The segment that an entry belongs to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SegmentId {
    pub(super) partition: TopicPartition,
    pub(super) topic_id: TopicId,
    pub(super) base_offset: Offset,
}

impl SegmentId {
    pub(super) fn log_key(&self) -> (TopicId, PartitionIndex) {
        (self.topic_id, self.partition.partition)
    }
}

/// Bytes of a segment.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Entry<'a> {
    pub(super) segment: SegmentId,
    pub(super) position: u64,
    pub(super) batches: &'a [u8],
}

/// What is wrong with a file, beyond a torn last round.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Damage {
    #[error("its header is invalid")]
    Header,
    #[error("it is shorter than the {0} bytes that it had")]
    Cut(u64),
    #[error("the round at byte {0} is invalid, and later ones follow")]
    Round(usize),
}

/// The entries of one write.
#[derive(Debug)]
pub(super) struct Round(Vec<u8>);

impl Round {
    pub(super) fn new() -> Round {
        let mut bytes = Vec::with_capacity(BLOCK_BYTES);
        bytes.put_bytes(0, ROUND_HEADER_BYTES);
        Round(bytes)
    }

    pub(super) fn size_bytes(&self) -> usize {
        self.0.len()
    }

    pub(super) fn push(&mut self, Entry { segment, position, batches }: &Entry<'_>) {
        let name = segment.partition.topic.as_str();
        self.0.put_u128(segment.topic_id.0.as_u128());
        self.0.put_i32(segment.partition.partition.0);
        self.0.put_u8(u8::try_from(name.len()).expect("a topic's name has at most 249 bytes"));
        self.0.put_slice(name.as_bytes());
        self.0.put_i64(segment.base_offset.0);
        self.0.put_u64(*position);
        self.0.put_u32(u32::try_from(batches.len()).expect("an entry is smaller than a segment"));
        self.0.put_slice(batches);
    }

    /// The blocks to write at `position`.
    pub(super) fn into_blocks(self, lap: u64, position: u64) -> Vec<u8> {
        let mut bytes = self.0;
        let size = u32::try_from(bytes.len() - ROUND_HEADER_BYTES).expect("a round is smaller than 4 GiB");
        let mut header = &mut bytes[..];
        header.put_u64(lap);
        header.put_u64(position);
        header.put_u32(size);
        let crc = round_crc(&bytes);
        (&mut bytes[ROUND_CRC_START..]).put_u32(crc);
        padded(bytes)
    }
}

/// The first block of a file.
pub(super) fn header(lap: u64, length: u64) -> Vec<u8> {
    let mut bytes = MAGIC.to_vec();
    bytes.put_u64(lap);
    bytes.put_u64(length);
    bytes.put_u32(crc32c::crc32c(&bytes));
    padded(bytes)
}

/// Passes on the entries of all valid rounds, also of those behind damage.
pub(super) fn read<'a>(file: &'a [u8], mut on_entry: impl FnMut(Entry<'a>)) -> Result<(), Damage> {
    let (lap, mut result) = match read_header(file) {
        Some((lap, length)) if (file.len() as u64) < length => (lap, Err(Damage::Cut(length))),
        Some((lap, _)) => (lap, Ok(())),
        None => (lap_of_damaged_header(file).ok_or(Damage::Header)?, Err(Damage::Header)),
    };
    let mut expected = BLOCK_BYTES;
    for position in (BLOCK_BYTES..file.len()).step_by(BLOCK_BYTES) {
        let Some(mut entries) = read_round(file, lap, position) else { continue };
        if position != expected {
            result = result.and(Err(Damage::Round(expected)));
        }
        expected = (position + ROUND_HEADER_BYTES + entries.len()).next_multiple_of(BLOCK_BYTES);
        while !entries.is_empty() {
            on_entry(read_entry(&mut entries).ok_or(Damage::Round(position))?);
        }
    }
    result
}

fn padded(mut bytes: Vec<u8>) -> Vec<u8> {
    static ZEROS: [u8; BLOCK_BYTES] = [0; BLOCK_BYTES];
    bytes.extend_from_slice(&ZEROS[..bytes.len().next_multiple_of(BLOCK_BYTES) - bytes.len()]);
    bytes
}

fn round_crc(round: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&round[..ROUND_CRC_START]), &round[ROUND_HEADER_BYTES..])
}

fn read_header(file: &[u8]) -> Option<(u64, u64)> {
    let mut rest = file.strip_prefix(MAGIC)?;
    let fields = (rest.try_get_u64().ok()?, rest.try_get_u64().ok()?);
    let crc = crc32c::crc32c(&file[..file.len() - rest.len()]);
    (rest.try_get_u32().ok()? == crc).then_some(fields)
}

/// The lap of the first round, if the header has almost the same. An earlier lap differs in about half of its bits.
fn lap_of_damaged_header(file: &[u8]) -> Option<u64> {
    const FLIPPED_BITS_MAX: u32 = 8;
    let number_at = |position: usize| file.get(position..)?.try_get_u64().ok();
    let in_header = number_at(MAGIC.len())?;
    number_at(BLOCK_BYTES).filter(|lap| (lap ^ in_header).count_ones() <= FLIPPED_BITS_MAX)
}

fn read_round(file: &[u8], lap: u64, position: usize) -> Option<&[u8]> {
    let mut header = file[position..].get(..ROUND_HEADER_BYTES)?;
    if header.get_u64() != lap || header.get_u64() != position as u64 {
        return None;
    }
    let round = file[position..].get(..ROUND_HEADER_BYTES.checked_add(header.get_u32() as usize)?)?;
    (header.get_u32() == round_crc(round)).then(|| &round[ROUND_HEADER_BYTES..])
}

fn read_entry<'a>(rest: &mut &'a [u8]) -> Option<Entry<'a>> {
    let topic_id = TopicId(Uuid::from_u128(rest.try_get_u128().ok()?));
    let partition = PartitionIndex(rest.try_get_i32().ok()?);
    let name_bytes = usize::from(rest.try_get_u8().ok()?);
    let topic = TopicName::new(str::from_utf8(rest.split_off(..name_bytes)?).ok()?).ok()?;
    let base_offset = Offset(rest.try_get_i64().ok()?);
    let position = rest.try_get_u64().ok().filter(|position| i64::try_from(*position).is_ok())?;
    let size = rest.try_get_u32().ok()? as usize;
    let segment = SegmentId { partition: TopicPartition { topic, partition }, topic_id, base_offset };
    Some(Entry { segment, position, batches: rest.split_off(..size)? })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A file of lap 7 with a round of one block for each of these laps. An entry's position is the number of its round.
    fn file(laps: &[u64]) -> Vec<u8> {
        let mut file = header(7, ((laps.len() + 1) * BLOCK_BYTES) as u64);
        for (lap, position) in laps.iter().zip(0..) {
            let partition = crate::tests::partition();
            let segment = SegmentId { partition, topic_id: TopicId::random(), base_offset: Offset(5) };
            let mut round = Round::new();
            round.push(&Entry { segment, position, batches: b"batches" });
            file.extend(round.into_blocks(*lap, file.len() as u64));
        }
        file
    }

    fn rounds(file: &[u8]) -> (Vec<u64>, Result<(), Damage>) {
        let mut found = Vec::new();
        let result = read(file, |entry| found.push(entry.position));
        (found, result)
    }

    #[test]
    fn rounds_of_an_earlier_lap_are_ignored() {
        assert_eq!(rounds(&file(&[7, 7, 6, 6])), (vec![0, 1], Ok(())));
    }

    #[test]
    fn a_flipped_bit_is_damage_unless_it_is_in_the_last_round() {
        let flipped = |at: usize| {
            let mut file = file(&[7, 7]);
            file[at] ^= 0x10;
            rounds(&file)
        };
        (0..28).for_each(|at| assert_eq!(flipped(at), (vec![0, 1], Err(Damage::Header))));
        for at in 0..ROUND_HEADER_BYTES + 41 + "ordersbatches".len() {
            assert_eq!(flipped(BLOCK_BYTES + at), (vec![1], Err(Damage::Round(BLOCK_BYTES))));
            assert_eq!(flipped(2 * BLOCK_BYTES + at), (vec![0], Ok(())));
        }
    }

    #[test]
    fn a_file_that_was_cut_anywhere_is_damaged() {
        let file = file(&[7]);
        assert!((0..file.len()).all(|length| rounds(&file[..length]).1.is_err()));
    }
}
