//! The aborted transactions of a log, in memory and in the `.txnindex` files of its segments.
//!
//! Invariants:
//! * an aborted transaction is in the list, and in the index of the segment that holds its marker, as long as that segment exists.
//!   Only transactions whose records were compacted away are missing;
//! * the files have Kafka's format: entries of 34 bytes with a version (2), the producer id (8), the first offset (8), the
//!   offset of the marker (8) and the last stable offset after the marker (8).
//!
//! Source: Kafka's `AbortedTxn`, `TransactionIndex`.

use crate::log::segment_list::SegmentList;
use crate::log::sync_state::SyncState;
use crate::runtime::{Disk, DiskRwLock};
use crate::types::{Offset, ProducerId};
use crate::{Error, checkpoint, segment};
use parking_lot::RwLockReadGuard;
use std::fs;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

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
    fn encode(&self) -> [u8; ENTRY_BYTES] {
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

/// All aborted transactions of one log.
#[derive(Debug)]
pub(crate) struct AbortedTransactions {
    /// In the order of their markers.
    entries: DiskRwLock<Vec<AbortedTransaction>>,
    /// An index file is incomplete because disk space or file descriptors were lacking.
    has_unsaved: AtomicBool,
}

impl AbortedTransactions {
    pub(crate) fn new(entries: Vec<AbortedTransaction>, has_unsaved: bool) -> AbortedTransactions {
        AbortedTransactions { entries: DiskRwLock::new(entries), has_unsaved: AtomicBool::new(has_unsaved) }
    }

    /// The transactions in the order of their markers.
    pub(crate) fn entries(&self) -> RwLockReadGuard<'_, Vec<AbortedTransaction>> {
        self.entries.read()
    }

    /// The transactions with records in `from..end`: producer and first offset, sorted by the first offset.
    pub(crate) fn between(&self, from: Offset, end: Offset) -> Vec<(ProducerId, Offset)> {
        let entries = self.entries.read();
        let mut found = Vec::new();
        for entry in &entries[entries.partition_point(|entry| entry.last < from)..] {
            if entry.first < end {
                found.push((entry.producer_id, entry.first));
            }
            if entry.last_stable >= end {
                break;
            }
        }
        found.sort_unstable_by_key(|(_, first)| *first);
        found
    }

    /// Adds a transaction whose marker is in the log, also to the index file `index` of the marker's segment.
    ///
    /// # Errors
    /// The index cannot be written, for another reason than a lack of disk space or file descriptors.
    pub(crate) fn append(
        &self,
        transaction: AbortedTransaction,
        index: &Path,
        disk: &Disk,
        sync_state: &SyncState,
    ) -> Result<(), Error> {
        let mut entries = self.entries.write();
        entries.push(transaction);
        if self.has_unsaved.load(Ordering::Relaxed) {
            return Ok(());
        }
        let length = index.metadata().map_or(0, |found| found.len()) / ENTRY_BYTES as u64 * ENTRY_BYTES as u64;
        let file = match length {
            0 => {
                sync_state.record_new_file();
                disk.create(index)
            }
            _ => disk.open(index),
        };
        let written = file.and_then(|file| disk.write_at(&file, &transaction.encode(), length));
        match written.map_err(Error::io("write", index)) {
            // Recovery finds the marker in the log until the recovery point passes it.
            Err(error) if error.is_disk_full() || error.lacks_descriptors() => {
                self.has_unsaved.store(true, Ordering::Relaxed)
            }
            other => other?,
        }
        Ok(())
    }

    /// Writes the index files if a full disk has left them incomplete. To be called before the recovery point moves and before
    /// the log is closed.
    ///
    /// # Errors
    /// The disk is still full, or it failed.
    pub(crate) fn save(&self, disk: &Disk, directory: &Path, segments: &SegmentList) -> Result<(), Error> {
        if !self.has_unsaved.load(Ordering::Relaxed) {
            return Ok(());
        }
        let entries = self.entries.write();
        let segments = segments.load();
        for (i, segment) in segments.iter().enumerate() {
            let end = segments.get(i + 1).map(|next| next.base_offset);
            write_index(disk, directory, (segment.base_offset, end), &entries)?;
            segment.correct_aborted_checksum(directory)?;
        }
        self.has_unsaved.store(false, Ordering::Relaxed);
        Ok(())
    }

    /// Removes the transactions whose marker lies below the first segment. Those between the first segment and the log start
    /// stay, because a crash may bring an earlier log start back.
    pub(crate) fn remove_below(&self, offset: Offset) {
        let mut entries = self.entries.write();
        let removed = entries.partition_point(|entry| entry.last < offset);
        entries.drain(..removed);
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
