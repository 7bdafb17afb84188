//! The `.txnindex` file of a segment, which lists the transactions that were aborted in it.
//!
//! It has Kafka's format: entries of 34 bytes with a version (2), the producer id (8), the first offset (8), the offset of the marker (8)
//! and the last stable offset after the marker (8).
//!
//! Source: Kafka's `AbortedTxn`, `TransactionIndex`.

use crate::runtime::Disk;
use crate::types::{Offset, ProducerId};
use crate::{Error, checkpoint, segment};
use std::fs;
use std::path::Path;

pub(crate) const ENTRY_BYTES: usize = 34;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct AbortedTransaction {
    pub(crate) producer_id: ProducerId,
    /// The offset of its first record.
    pub(crate) first: Offset,
    /// The offset of its marker.
    pub(crate) last: Offset,
    /// Transactions whose marker follows `last` begin here or later.
    pub(crate) last_stable: Offset,
}

impl AbortedTransaction {
    pub(crate) fn encode(&self) -> [u8; ENTRY_BYTES] {
        let mut entry = [0; ENTRY_BYTES];
        let numbers = [self.producer_id.0, self.first.0, self.last.0, self.last_stable.0];
        for (field, number) in entry[2..].as_chunks_mut().0.iter_mut().zip(numbers) {
            *field = number.to_be_bytes();
        }
        entry
    }

    /// `None` if the entry is incomplete or has another version.
    pub(crate) fn decode(entry: &[u8]) -> Option<AbortedTransaction> {
        let (version, numbers) = entry.split_first_chunk::<2>()?;
        let number = |at: usize| Some(i64::from_be_bytes(*numbers.get(8 * at..)?.first_chunk()?));
        let offset = |at| number(at).map(Offset);
        (*version == [0, 0]).then_some(())?;
        Some(AbortedTransaction {
            producer_id: ProducerId(number(0)?),
            first: offset(1)?,
            last: offset(2)?,
            last_stable: offset(3)?,
        })
    }
}

/// Parses the index of a segment. Invalid entries are skipped: a power cut leaves zeros and partial entries.
pub(crate) fn parse_index(bytes: &[u8], segment: Offset) -> impl Iterator<Item = AbortedTransaction> {
    let is_valid = move |entry: &AbortedTransaction| entry.first < entry.last && segment <= entry.last;
    bytes.chunks(ENTRY_BYTES).filter_map(AbortedTransaction::decode).filter(is_valid)
}

/// Writes the index file of the segment that begins at `segment` and ends before `end`. Without entries there is no file.
pub(crate) fn write_index(
    disk: &Disk,
    directory: &Path,
    (segment, end): (Offset, Option<Offset>),
    aborted: &[AbortedTransaction],
) -> Result<(), Error> {
    let here = aborted.iter().filter(|entry| segment <= entry.last && end.is_none_or(|end| entry.last < end));
    let contents: Vec<u8> = here.flat_map(AbortedTransaction::encode).collect();
    let path = segment::file_path(directory, segment, segment::TRANSACTION_INDEX);
    if contents.is_empty() {
        checkpoint::remove(disk, &path)
    } else if fs::read(&path).is_ok_and(|there| there == contents) {
        Ok(())
    } else {
        checkpoint::replace(disk, &path, &contents)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_has_kafkas_bytes_and_a_partial_entry_is_skipped() {
        let entry = AbortedTransaction {
            producer_id: ProducerId(7),
            first: Offset(10),
            last: Offset(20),
            last_stable: Offset(12),
        };
        let mut bytes = [entry.encode(), entry.encode()].concat();
        assert_eq!(bytes[..ENTRY_BYTES], [&[0, 0][..], &[7_i64, 10, 20, 12].map(i64::to_be_bytes).concat()].concat());
        bytes.extend([0; ENTRY_BYTES + 3]);
        assert_eq!(parse_index(&bytes, Offset(5)).collect::<Vec<_>>(), [entry, entry]);
    }
}
