//! Restores the aborted transactions of a log: from the index files below the recovery point, from the markers in the log above it. The
//! index files are then completed.

use super::directory::{Directory, Files};
use crate::record::{BatchInfo, BatchView, EndMarker, TransactionEnd};
use crate::storage::Error;
use crate::storage::producer::aborted_transactions::{AbortedTransaction, read_index, write_index};
use crate::storage::producer::producers::Producers;
use crate::storage::segment::Segment;
use crate::system::FileExt;
use crate::types::{Offset, ProducerId};
use std::fs::File;
use std::path::Path;
use std::sync::Arc;

/// Reads the transactions whose markers lie below `end` from the index files.
pub(super) fn read_below(
    directory: &Directory<'_>,
    files: &Files,
    end: Offset,
) -> Result<Vec<AbortedTransaction>, Error> {
    let mut aborted = Vec::new();
    for base in &files.transaction_indexes {
        aborted.extend(read_index(directory.path, *base)?);
    }
    aborted.retain(|entry| entry.last < end);
    // After an interrupted compaction, a transaction may be in two files.
    aborted.sort_unstable_by_key(|entry| entry.last);
    aborted.dedup_by_key(|entry| entry.last);
    Ok(aborted)
}

/// Adds a transaction if `batch` is its abort marker. `producers` is the state before this batch.
pub(super) fn add_if_aborted(
    aborted: &mut Vec<AbortedTransaction>,
    producers: &Producers,
    (file, path): (&File, &Path),
    position: u64,
    batch: &BatchInfo,
) -> Result<(), Error> {
    if !batch.attributes.is_control() {
        return Ok(());
    }
    let first_open = |is_wanted: &dyn Fn(&ProducerId) -> bool| {
        producers.open_transactions().filter(|(id, _)| is_wanted(id)).map(|(_, first)| first).min()
    };
    let Some(first) = first_open(&|id| *id == batch.producer_id) else { return Ok(()) };
    let mut bytes = vec![0; batch.size_bytes as usize];
    file.read_exact_at(&mut bytes, position).map_err(Error::io("read", path))?;
    let corrupt =
        |error| Error::Corrupt { path: path.to_owned(), what: format!("marker at position {position}: {error}") };
    let marker = BatchView::parse(&bytes).and_then(|view| EndMarker::read(&view)).map_err(corrupt)?;
    if marker.is_some_and(|marker| marker.end == TransactionEnd::Abort) {
        let last_stable = first_open(&|id| *id != batch.producer_id).unwrap_or(batch.next_offset());
        aborted.push(AbortedTransaction {
            producer_id: batch.producer_id,
            first,
            last: batch.base_offset,
            last_stable,
        });
    }
    Ok(())
}

/// Writes the index files of the last segments of a log. Returns whether the disk had space for all of them.
pub(super) fn write(
    directory: &Directory<'_>,
    files: &Files,
    segments: &[Arc<Segment>],
    aborted: &[AbortedTransaction],
) -> Result<bool, Error> {
    let mut is_saved = true;
    if aborted.is_empty() && files.transaction_indexes.is_empty() {
        return Ok(is_saved);
    }
    for (i, segment) in segments.iter().enumerate() {
        let end = segments.get(i + 1).map(|next| next.base_offset);
        match write_index(directory.disk, directory.path, (segment.base_offset, end), aborted) {
            // Some of the markers may lie below the recovery point, where the next recovery would not look for them.
            Err(error) if error.is_disk_full() => is_saved = false,
            other => other?,
        }
    }
    Ok(is_saved)
}
