//! The last step of recovery: creates the state of the log from the segments, or starts a new log.
//!
//! Invariant: positions in bytes, including that of the recovery point, are computed only here, because the length of each segment is known
//! only now.

use super::directory::Files;
use super::{LogContents, Recovery, aborted, set_aside};
use crate::checksums::{self, Checksums};
use crate::epochs::LeaderEpochs;
use crate::layout::LastStop;
use crate::log::Recovered;
use crate::log::aborted::AbortedTransactions;
use crate::log::positions::Positions;
use crate::log::tiered::NOT_TIERED;
use crate::producer::producers::Producers;
use crate::producer::snapshot;
use crate::runtime::logging::warn;
use crate::segment::index::{Index, IndexProgress};
use crate::segment::index_files::SavedIndex;
use crate::segment::{self, Segment};
use crate::types::{LeaderEpoch, Offset, TopicPartition};
use crate::{Error, Position, checkpoint};
use std::collections::BTreeSet;
use std::sync::Arc;

impl Recovery<'_> {
    pub(super) fn finish(
        &self,
        requested_start: Offset,
        contents: LogContents,
        files: &Files,
    ) -> Result<Recovered, Error> {
        self.check_first_segment(&contents, requested_start, files)?;
        let LogContents { mut segments, active, index_files, producers, aborted, mut epochs, recovery_place } =
            contents;
        let log_end = active.progress.next_offset;
        epochs.truncate_from_end(log_end);
        let log_start = requested_start.max(segments[0].base_offset);
        let oldest = epochs.entries().first().copied();
        epochs.truncate_from_start(log_start.min(requested_start.max(files.tiered_start)))?;
        if !self.epochs_show_start && oldest != epochs.entries().first().copied() {
            // The next start relies on them.
            epochs.sync()?;
        }
        let (recovery_point, (place, position)) = match self.last_stop {
            LastStop::Clean => (log_end, (segments.len() - 1, active.end)),
            LastStop::Killed | LastStop::Lost => {
                (self.checkpoints.recovery_point.unwrap_or(Offset::ZERO), recovery_place)
            }
        };
        // From this segment on, recovery writes the index files.
        let first_written =
            aborted.first_damaged.into_iter().chain((self.last_stop != LastStop::Clean).then_some(place)).min();
        let written = &segments[first_written.unwrap_or(segments.len())..];
        let has_unsaved = !aborted::write(&self.directory, files, written, &aborted.entries)?;
        let snapshots = self.remove_stray_snapshots(&files.snapshots, &segments, log_end, recovery_point)?;

        // The lengths of all segments are final now.
        let last = segments.pop().expect("there is at least one");
        let mut base_bytes = 0;
        for segment in &mut segments {
            let placed = Segment::closed(segment.base_offset, base_bytes, segment.end());
            placed.set_checksums(segment.checksums());
            *segment = Arc::new(placed);
            base_bytes += segment.end();
        }
        let index_files = match index_files {
            Some(read) => read,
            None => last.index_files(self.directory.path, u64::MAX)?,
        };
        let path = |ending| last.path(self.directory.path, ending);
        let paths = (&*path(segment::INDEX), &*path(segment::TIME_INDEX));
        let saved_index =
            SavedIndex::agreeing(self.directory.disk, last.base_offset, &active.index, &index_files, paths)?;
        if self.last_stop != LastStop::Clean
            && let Some(closed) = segments.get(place)
        {
            // This segment may have been closed at the recovery point. Then its length is not on disk.
            closed.record_trim();
        }
        let is_covered = last.checksums().cover(&index_files.index);
        let placed = Segment::active(last.base_offset, base_bytes, active.end, active.index, &active.progress);
        placed.set_checksums(last.checksums());
        segments.push(Arc::new(placed));
        if self.last_stop != LastStop::Clean || index_files.is_damaged {
            segments[place..].iter().try_for_each(|segment| segment.correct_checksums(self.directory.path))?;
        }
        if self.last_stop == LastStop::Clean && !is_covered {
            segments[segments.len() - 1].extend_checksums(self.directory.path)?;
        }
        segments[segments.len() - 1].unload_index(saved_index);
        let saved_checksums = self.replace_wrong_checksums(&segments, &epochs, recovery_point)?;
        Ok(Recovered {
            tiered_start: files.tiered_start,
            requested_start,
            recovery_point: Position { offset: recovery_point, bytes: segments[place].base_bytes + position },
            segments,
            progress: active.progress,
            first_timestamp: active.first_timestamp,
            producers,
            positions: initial_positions(
                log_start,
                Position { offset: log_end, bytes: base_bytes + active.end },
                &epochs,
            ),
            epochs,
            saved_index,
            snapshots,
            aborted: AbortedTransactions::new(aborted.entries, has_unsaved),
            saved_checksums,
        })
    }

    /// Writes `klamm.checksums` if recovery has changed files that it covers, so that the next start does not take them for damaged.
    /// Returns the fingerprint of the file.
    fn replace_wrong_checksums(
        &self,
        segments: &[Arc<Segment>],
        epochs: &LeaderEpochs,
        end: Offset,
    ) -> Result<u32, Error> {
        let found = self.directory.checksums;
        let is_changed = |segment: &Arc<Segment>| {
            found.segments.get(&segment.base_offset).is_some_and(|checksums| *checksums != segment.checksums())
        };
        // The first epoch shows the loss of the first segment. A crash can undo a deletion of records that the copy no longer has.
        let first = epochs.entries().first();
        let lacks_first = first.zip(found.epochs.first()).is_some_and(|(first, copied)| first.start < copied.start);
        if !lacks_first && !segments.iter().any(is_changed) {
            return Ok(found.fingerprint());
        }
        let end = first.map_or(end, |first| end.max(first.start.plus(1)));
        let checksums = Checksums::for_log(segments, epochs.entries(), end);
        let (disk, path) = (self.directory.disk, self.directory.path);
        let mut written = checksums.write(disk, path);
        if lacks_first {
            written = written
                .and_then(|()| checkpoint::sync_file(disk, &path.join(checksums::FILE_NAME)))
                .and_then(|()| checkpoint::sync_directory(disk, path));
        }
        match written {
            Err(error) if error.is_disk_full() => Ok(found.fingerprint()),
            other => other.map(|()| checksums.fingerprint()),
        }
    }

    /// Refuses a log whose oldest files were removed by hand. Its later start would pass for retention, and the other replicas and a backup
    /// would delete their copies.
    fn check_first_segment(&self, contents: &LogContents, requested_start: Offset, files: &Files) -> Result<(), Error> {
        let Some(first) = contents.epochs.entries().first() else { return Ok(()) };
        let offsets = first.start.max(requested_start)..contents.segments[0].base_offset;
        let may_be_offloaded = files.tiered_start != NOT_TIERED;
        if offsets.is_empty() || may_be_offloaded || !self.epochs_show_start {
            return Ok(());
        }
        Err(Error::SegmentsMissing { path: self.directory.path.to_owned(), offsets })
    }

    /// Starts an empty log at `log_start`, because everything that is left lies below it (`LogLoader`).
    pub(super) fn start_over(
        &self,
        log_start: Offset,
        contents: LogContents,
        files: &Files,
    ) -> Result<Recovered, Error> {
        let TopicPartition { topic, partition } = self.topic_partition;
        warn!(
            %topic, %partition, offset = %log_start,
            "log ends below its start offset; starting an empty log there. The old records are kept in files that end in .lost"
        );
        set_aside::set_segments_aside(&self.directory, contents.segments.iter())?;
        for snapshot in &files.snapshots {
            checkpoint::remove(
                self.directory.disk,
                &segment::file_path(self.directory.path, *snapshot, segment::SNAPSHOT),
            )?;
        }
        let mut epochs = contents.epochs;
        epochs.truncate_from_end(Offset::ZERO);
        self.directory.create_segment(log_start)?;
        // The next checkpoint may contain this recovery point before any records are synced.
        checkpoint::sync_directory(self.directory.disk, self.directory.path)?;
        let (tiered_start, saved_checksums) = (files.tiered_start, self.directory.checksums.fingerprint());
        Ok(Recovered { tiered_start, saved_checksums, ..Recovered::empty(log_start, epochs) })
    }

    /// Removes snapshots, except those at the start of a segment and the one from which the next recovery would start. Returns the
    /// remaining ones that are not at the start of a segment.
    fn remove_stray_snapshots(
        &self,
        snapshots: &BTreeSet<Offset>,
        segments: &[Arc<Segment>],
        log_end: Offset,
        recovery_point: Offset,
    ) -> Result<Vec<Offset>, Error> {
        let newest = snapshots.range(..=recovery_point).next_back();
        let mut kept = Vec::new();
        for snapshot in snapshots {
            let path = segment::file_path(self.directory.path, *snapshot, segment::SNAPSHOT);
            // Below a later recovery point, what the crash has left of it would look like damage.
            let is_unsynced = self.last_stop != LastStop::Clean && *snapshot >= recovery_point;
            let is_torn = || {
                is_unsynced && matches!(snapshot::read(&path), Err(Error::Corrupt { .. } | Error::NewerFormat { .. }))
            };
            if segments.binary_search_by_key(snapshot, |s| s.base_offset).is_ok() && *snapshot <= log_end && !is_torn()
            {
                continue;
            }
            if Some(snapshot) == newest && !is_torn() {
                kept.push(*snapshot);
            } else {
                checkpoint::remove(self.directory.disk, &path)?;
            }
        }
        Ok(kept)
    }
}

impl Recovered {
    /// A log without records.
    pub(crate) fn empty(log_start: Offset, epochs: LeaderEpochs) -> Recovered {
        let progress = IndexProgress::new(log_start);
        Recovered {
            tiered_start: NOT_TIERED,
            requested_start: log_start,
            segments: vec![Arc::new(Segment::active(log_start, 0, 0, Index::default(), &progress))],
            progress,
            first_timestamp: None,
            producers: Producers::default(),
            positions: initial_positions(log_start, Position { offset: log_start, bytes: 0 }, &epochs),
            epochs,
            recovery_point: Position { offset: log_start, bytes: 0 },
            saved_index: SavedIndex { base_offset: log_start, offsets: 0, times: 0 },
            snapshots: Vec::new(),
            aborted: AbortedTransactions::new(Vec::new(), false),
            saved_checksums: Checksums::default().fingerprint(),
        }
    }
}

/// The positions of an opened log. The high watermark is at the log start until the partition raises it.
fn initial_positions(log_start: Offset, log_end: Position, epochs: &LeaderEpochs) -> Positions {
    let start = Position { offset: log_start, bytes: 0 };
    Positions {
        log_start,
        last_stable: start,
        high_watermark: start,
        log_end,
        leader_epoch: epochs.latest().map_or(LeaderEpoch::NONE, |last| last.epoch),
    }
}
