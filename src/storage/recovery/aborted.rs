//! Restores the aborted transactions of a log: from the index files below the recovery point, from the markers in the log above it. The
//! index files are then completed.
//!
//! An index file that does not match its checksum is rebuilt from the markers of its segment. If a batch is damaged or missing,
//! the log stays offline: the index would be wrong, and stay so after a repair.

use super::directory::{Directory, Files};
use super::state::{BatchPlace, LogPart, restore_coordinator_epoch};
use crate::producer::aborted_transactions::{AbortedTransaction, parse_index, write_index};
use crate::producer::producers::Producers;
use crate::producer::snapshot;
use crate::record::{BatchInfo, BatchView, EndMarker, TransactionEnd};
use crate::runtime::logging::warn;
use crate::segment::index_checksums::{IndexChecksums, Prefix};
use crate::segment::{self, Segment};
use crate::types::Offset;
use crate::{Error, checkpoint};
use std::ops::Range;
use std::sync::Arc;

/// The aborted transactions of a log.
#[derive(Debug, Default)]
pub(super) struct Aborted {
    /// In the order of their markers.
    pub(super) entries: Vec<AbortedTransaction>,
    /// The first segment whose index file is damaged.
    pub(super) first_damaged: Option<usize>,
}

impl LogPart<'_> {
    /// The transactions whose markers lie in this part.
    pub(super) fn aborted(&self, files: &Files) -> Result<Aborted, Error> {
        let mut aborted = Aborted::default();
        // Without snapshots, each range is read from the start of the log. So ranges are joined.
        let mut damaged: Vec<Range<Offset>> = Vec::new();
        for (place, segment) in self.segments.iter().enumerate() {
            let base = segment.base_offset;
            let path = || segment.path(self.directory.path, segment::TRANSACTION_INDEX);
            let has_file = files.transaction_indexes.binary_search(&base).is_ok();
            let contents = if has_file { checkpoint::read_or_empty(&path())? } else { Vec::new() };
            let checksums = segment.checksums();
            let end = self.segments.get(place + 1).map_or(self.end, |next| next.base_offset);
            let precedes_lost_index = self.directory.checksums.aborting_between(base, end).next().is_some();
            if checksums.aborted.matches(&contents) && !precedes_lost_index {
                aborted.entries.extend(parse_index(&contents, base).filter(|entry| entry.last < self.end));
                // The checksums of an imported log cover no entry yet.
                segment.set_checksums(IndexChecksums { aborted: Prefix::of(&contents), ..checksums });
            } else {
                if !self.directory.checksums.are_lost {
                    warn!(path = %path().display(), "rebuilding a missing or damaged index of aborted transactions");
                }
                aborted.first_damaged.get_or_insert(place);
                let is_continued =
                    |previous: &mut Range<Offset>| previous.end == base || !files.snapshots.contains(&base);
                let start = damaged.pop_if(is_continued).map_or(base, |previous| previous.start);
                damaged.push(start..end);
            }
        }
        for offsets in damaged {
            self.add_markers(&mut aborted.entries, offsets, files)?;
        }
        // After an interrupted compaction, a transaction may be in two files.
        aborted.entries.sort_by_key(|entry| entry.last);
        aborted.entries.dedup_by_key(|entry| entry.last);
        Ok(aborted)
    }

    fn add_markers(
        &self,
        aborted: &mut Vec<AbortedTransaction>,
        offsets: Range<Offset>,
        files: &Files,
    ) -> Result<(), Error> {
        let mut producers = self.producers_at(offsets.start, &files.snapshots)?;
        let first = self.segments[0].base_offset;
        let is_intact =
            |at: &Offset| snapshot::read(&segment::file_path(self.directory.path, *at, segment::SNAPSHOT)).is_ok();
        let snapshot = files.snapshots.range(first..=offsets.start).copied().rfind(is_intact);
        // Only lost checksums lead here without a transaction. Such a log need not be read completely.
        let mut has_transactions = !self.directory.checksums.are_lost || !files.transaction_indexes.is_empty();
        self.read_headers(offsets.clone(), |batch, place| {
            has_transactions |= batch.attributes.is_transactional() || batch.attributes.is_control();
            replay(aborted, &mut producers, place, batch)
        })?;
        if has_transactions { self.check_batches(snapshot.unwrap_or(first)..offsets.end) } else { Ok(()) }
    }
}

/// Applies a batch to the producers, and adds the transaction that it aborts.
pub(super) fn replay(
    aborted: &mut Vec<AbortedTransaction>,
    producers: &mut Producers,
    place: BatchPlace<'_>,
    batch: &BatchInfo,
) -> Result<(), Error> {
    if !batch.attributes.is_control() {
        producers.replay(batch);
        return Ok(());
    }
    let first = producers.entries.get(&batch.producer_id).and_then(|entry| entry.transaction_start);
    let bytes = place.read(batch)?;
    producers.replay(batch);
    restore_coordinator_epoch(producers, &bytes);
    let Some(first) = first else { return Ok(()) };
    let BatchPlace { path, position, .. } = place;
    let corrupt =
        |error| Error::Corrupt { path: path.to_owned(), what: format!("marker at position {position}: {error}") };
    let view = BatchView::parse(&bytes).map_err(corrupt)?;
    if !view.verify_crc() {
        return Err(Error::Corrupt {
            path: path.to_owned(),
            what: format!("the marker at position {position} has a wrong checksum"),
        });
    }
    let marker = EndMarker::read(&view).map_err(corrupt)?;
    if marker.is_some_and(|marker| marker.end == TransactionEnd::Abort) {
        let last_stable = producers.open_transactions().map(|(_, first)| first).min().unwrap_or(batch.next_offset());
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
    let has_checksum = |segment: &Arc<Segment>| segment.checksums().aborted != Prefix::default();
    if aborted.is_empty() && files.transaction_indexes.is_empty() && !segments.iter().any(has_checksum) {
        return Ok(is_saved);
    }
    for (i, segment) in segments.iter().enumerate() {
        let end = segments.get(i + 1).map(|next| next.base_offset);
        match write_index(directory.disk, directory.path, (segment.base_offset, end), aborted) {
            // Some of the markers may lie below the recovery point, where the next recovery would not look for them.
            Err(error) if error.is_disk_full() => is_saved = false,
            other => other.and_then(|()| segment.correct_aborted_checksum(directory.path))?,
        }
    }
    Ok(is_saved)
}
