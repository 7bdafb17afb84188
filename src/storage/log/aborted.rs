//! The aborted transactions of a log, in memory and in the `.txnindex` files of its segments.
//!
//! Invariant: an aborted transaction is in the list, and in the index of the segment that holds its marker, as long as that segment exists.
//! Only transactions whose records were compacted away are missing.

use super::segment_list::SegmentList;
use super::sync_state::SyncState;
use crate::Error;
use crate::producer::aborted_transactions::{AbortedTransaction, ENTRY_BYTES, write_index};
use crate::runtime::{Disk, DiskRwLock};
use crate::types::{Offset, ProducerId};
use parking_lot::RwLockReadGuard;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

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
