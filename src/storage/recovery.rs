//! Opens the directory of a partition: finds out what is valid, and repairs or rebuilds the rest.
//!
//! Invariants:
//! * below the recovery point only one batch and a few headers are read: those that lead to it ([`synced_part`]) and those of up to 16 MiB
//!   ([`state`]). Above it, every batch is checked: length, magic, CRC and consecutive offsets;
//! * *records are never lost silently*. If data that was on disk is damaged, the partition stays offline and its files stay
//!   unchanged. Only what the failure of a machine or a volume can explain is cut off. It is kept under another
//!   name ([`set_aside`]) and logged;
//! * offsets are missing above the recovery point only if records were lost: compaction first moves the recovery point beyond what it
//!   writes. Up to the end of the last compaction, missing offsets are accepted anyway, because the checkpoint may be older. So
//!   are those within a segment of a compacted log, which a follower copies from its leader, and those that no index can span.
//!
//! The clean-shutdown marker shows whether the last process stopped cleanly. If not, the kernel's boot id ([`boot`](super::directory_files::boot)) shows
//! whether it was *killed* during this boot, so that everything it wrote is in the page cache, or *lost* with its machine. A volume that fails loses
//! its page cache too. So if a kill does not explain a log and a loss does, the [directory](super::directory_files::provenance) counts as lost.
//! Each case has a test of its name in `tests/recovery_cases.rs`:
//!
//! | case | found | action |
//! |---|---|---|
//! | clean-stop | marker; the index leads through the last segment | use the log without a check |
//! | clean-stop-short | marker; the log ends below its recovery point | offline |
//! | torn-tail-killed | killed; the last batch is incomplete, nothing follows | cut it off |
//! | torn-tail-lost | lost; the last batch is incomplete, nothing follows | cut it off |
//! | garbage-tail-killed | killed; after the last batch there is data that no interrupted write leaves | as if lost |
//! | garbage-tail-lost | lost; the same | cut it off, set aside, log |
//! | preallocated-zeros | zeros after the last batch | keep them, the next append uses the space |
//! | zeros-in-closed-segment | zeros after the last batch of a segment, and the next segment continues | trim |
//! | bad-crc-above-killed | killed; an invalid batch above the recovery point, others follow | offline |
//! | bad-crc-above-lost | lost; the same, and no [`unsynced`] write explains it | offline |
//! | hole-lost | lost; a batch lacks bytes, others follow | cut before it, set aside with all later segments, log; offline if the journal or a commit shows later ones on disk |
//! | hole-killed | killed; the same | as if lost |
//! | bad-crc-below | an invalid batch far below the recovery point | not read; a consumer gets an error |
//! | bad-header-below | an invalid header on the way to the recovery point | offline |
//! | short-below | the log ends below the recovery point | offline |
//! | gap-killed | killed; offsets are missing above the recovery point | as if lost |
//! | gap-lost | lost; the same | cut before the gap, set aside, log |
//! | log-start-beyond | lost; the log ends below its start, and none of it was on disk | set aside, start an empty log at the log start |
//! | log-start-wrong | marker; the checkpoint has a log start above the log end | ignore the checkpoint |
//! | end-below-high-watermark | killed; the log ends below the high watermark in a checkpoint | as if lost; offline if it ends below its start |
//! | index-missing | the segment with the recovery point has no index files | read its headers, rebuild the index |
//! | index-short | its index files end before the recovery point | read the remaining headers, complete the index |
//! | index-corrupt | its index files do not match the log | read its headers, rebuild the index |
//! | index-ahead | the index files have entries above the log end | cut them off |
//! | snapshot-missing | no snapshot at the recovery point | use an earlier one and the headers after it |
//! | snapshot-stale | a snapshot above the log end | remove it |
//! | snapshot-corrupt | a snapshot with a wrong CRC | use an earlier one |
//! | checkpoint-missing | no recovery points, or their file is damaged | check the whole log, accept the gaps of compaction |
//! | checkpoint-old | a recovery point from before the last compaction | accept missing offsets up to the end of the compaction |
//! | gap-at-point | compaction left a gap between the recovery point and the next segment | continue with that segment |
//! | checkpoint-ahead | a recovery point above the log end | offline |
//! | first-missing | the leader epochs, or else their copy, and the requested log start are before the first segment | offline |
//! | epochs-missing | no leader epochs although there are batches, or their file is damaged | rebuild them from the headers |
//! | overlap | a segment begins below the end of the previous one | offline |
//! | leftover-deleted | `.deleted` files, index files without a segment, `.tmp` files | remove them |
//! | leftover-cleaned | `.cleaned` files of an interrupted compaction | remove them |
//! | swap-ready | `.swap` files: a compaction was about to replace segments, or had begun to | complete it |
//! | swap-begun | a segment has `.swap` and `.cleaned` files | remove both, keep the old segment |
//! | swap-indexes | `.swap` files of indexes only | remove them and the index files in place, rebuild the indexes |
//! | half-created | a directory without segments or without a topic id | create an empty log at its start, write the id |
//! | deleted-folder | a folder that ends in `-delete` | removed when the directory is opened |
//! | unknown-partition | a directory whose topic is not in the metadata | rename it to `-stray` as Kafka does, log |
//! | foreign-files | other files and directories | leave them alone |
//!
//! Source: Kafka's `LogLoader`, `LogSegment.recover`, `UnifiedLog.rebuildProducerState`, `LogManager.loadLog`. Kafka always cuts a log at
//! the first invalid batch, and deletes everything after it.
//!
//! After a clean stop, Klamm normally reads only a few batch headers, and verifies no CRCs of batches. If it finds a
//! damaged header in the active segment, it checks that log as it would after a crash.
//!
//! Recovery treats a log as compacted if its topic is compacted, or if the log is listed in
//! `cleaner-offset-checkpoint`. Before a follower copies offset gaps from its leader, it lists its log in that file.
//! Otherwise, recovery could mistake the gaps for lost records.

mod aborted;
mod directory;
mod end;
pub(super) mod epochs;
mod finish;
pub(super) mod scan;
pub(super) mod set_aside;
mod state;
mod synced_part;
pub(super) mod tail;
pub(super) mod unsynced;

use crate::checksums::{self, Checksums};
use crate::config::LogConfig;
use crate::epochs::LeaderEpochs;
use crate::layout::LastStop;
use crate::layout::epochs_mark;
use crate::log::Recovered;
use crate::log::tiered::NOT_TIERED;
use crate::producer::aborted_transactions::AbortedTransaction;
use crate::producer::producers::Producers;
use crate::producer::snapshot;
use crate::runtime::Disk;
use crate::runtime::logging::warn;
use crate::segment::gaps;
use crate::segment::headers::Headers;
use crate::segment::index_files::IndexFiles;
use crate::segment::{self, Segment};
use crate::types::{Offset, TopicPartition};
use crate::{Error, checkpoint};
use aborted::Aborted;
use directory::{Directory, Files};
use scan::{ActiveSegment, ScanRules};
use state::{BatchPlace, LogPart};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use synced_part::SyncedPart;

/// The lines of one log in the directory's checkpoints.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct LogCheckpoints {
    /// `None` if the file is missing.
    pub(super) recovery_point: Option<Offset>,
    pub(super) log_start: Option<Offset>,
    /// The file of log starts is missing or damaged.
    pub(super) lacks_log_start: bool,
    pub(super) high_watermark: Option<Offset>,
    pub(super) cleaned: Option<Offset>,
    /// No machine failure explains damage below this offset, although the other files may lag behind the batches.
    pub(super) backup_end: Option<Offset>,
    /// The same, according to the journal, or to the leader epochs of a log without segments.
    pub(super) synced_end: Option<Offset>,
}

impl LogCheckpoints {
    /// For a log with `klamm.gaps`, which shows that it was compacted even if the cleaner's checkpoint is lost.
    pub(super) fn mark_compacted(&mut self) {
        self.cleaned.get_or_insert(Offset::ZERO);
    }
}

/// The directory to recover, and what is known about it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Opening<'a> {
    pub(super) disk: &'a Disk,
    pub(super) topic_partition: &'a TopicPartition,
    pub(super) directory: &'a Path,
    /// The names of the files in the directory.
    pub(super) names: &'a [String],
    pub(super) config: &'a LogConfig,
    pub(super) last_stop: LastStop,
    /// The last process has kept the leader epochs at the log start.
    pub(super) has_current_epochs: bool,
    /// A commit marker proves that the records of its transaction were on disk.
    pub(super) are_commits_proof: bool,
    pub(super) checkpoints: LogCheckpoints,
    /// Counts the bytes that were checked.
    pub(super) checked_bytes: &'a AtomicU64,
}

impl Opening<'_> {
    /// For a log that was copied at another time than the checkpoints: they only show whether it is compacted.
    pub(super) fn without_checkpoints(self) -> Self {
        let is_compacted = self.config.compaction.is_some() || self.checkpoints.cleaned.is_some();
        let recovery_point = if is_compacted { None } else { Some(Offset::ZERO) };
        // For a log without segments, it comes from the leader epochs.
        let synced_end = self.checkpoints.synced_end.filter(|_| !self.has_segments());
        let checkpoints = LogCheckpoints { recovery_point, high_watermark: None, synced_end, ..self.checkpoints };
        Opening { checkpoints, ..self }
    }

    /// For a log that no kill explains. A log start beyond its end is more likely wrong than a sign of lost writes.
    pub(super) fn after_lost_writes(self) -> Self {
        let synced_end = self.checkpoints.synced_end.max(self.checkpoints.log_start);
        Opening { last_stop: LastStop::Lost, checkpoints: LogCheckpoints { synced_end, ..self.checkpoints }, ..self }
    }

    pub(super) fn has_segments(&self) -> bool {
        self.names.iter().any(|name| segment::parse_file_name(name, segment::LOG).is_some())
    }

    /// The checksums for the segments with these base offsets.
    fn checksums(&self, bases: &[Offset]) -> Result<Checksums, Error> {
        let has_file = self.names.iter().any(|name| name == checksums::FILE_NAME);
        if has_file && let Some(found) = Checksums::read(self.directory)? {
            return Ok(found);
        }
        let covered_end = match self.checkpoints.recovery_point {
            None if self.last_stop == LastStop::Clean => Offset(i64::MAX),
            point => point.unwrap_or(Offset::ZERO),
        };
        let checksums = Checksums::lost(bases, covered_end);
        if checksums.are_lost {
            let path = self.directory.join(checksums::FILE_NAME);
            warn!(path = %path.display(), "checksums are missing or damaged; rebuilding the indexes from the log");
        }
        Ok(checksums)
    }
}

/// Recovers the log in a partition's directory.
///
/// # Errors
/// [`Error::Damaged`] and [`Error::Corrupt`], after which nothing was changed; [`Error::SegmentsMissing`]; or a file cannot be accessed.
pub(super) fn recover(opening: Opening<'_>) -> Result<Recovered, Error> {
    let Opening { disk, topic_partition, directory, names, config, last_stop, mut checkpoints, checked_bytes, .. } =
        opening;
    let interval_bytes = config.index_interval_bytes;
    let gaps_below = match checkpoints.recovery_point {
        Some(_) => checkpoints.cleaned.unwrap_or(Offset::ZERO),
        None => Offset(i64::MAX),
    };
    let is_compacted = config.compaction.is_some() || checkpoints.cleaned.is_some();
    let was_refused = names.iter().any(|name| name == epochs_mark::FILE_NAME);
    let has_epochs = || directory.join(crate::epochs::FILE_NAME).exists();
    let mut files = Files::select(names, disk, directory)?;
    if checkpoints.lacks_log_start {
        let oldest_record = files.bases.first().map_or(Offset::ZERO, |base| files.tiered_start.min(*base));
        checkpoints.log_start = epochs::oldest_start(directory)?.filter(|start| *start > oldest_record);
    }
    let checksums = opening.checksums(&files.bases)?;
    let recovery = Recovery {
        topic_partition,
        directory: Directory {
            disk,
            path: directory,
            interval_bytes,
            checksums: &checksums,
            cleaned: checkpoints.cleaned,
        },
        last_stop,
        // An operator accepts the loss by removing the epochs of a refused log.
        epochs_show_start: if was_refused {
            has_epochs()
        } else {
            checkpoints.backup_end.is_some() || opening.has_current_epochs
        },
        are_commits_proof: opening.are_commits_proof,
        checkpoints,
        rules: ScanRules { gaps_below, is_compacted, interval_bytes, bytes: checked_bytes },
    };
    if files.bases.is_empty() {
        let base = checkpoints.log_start.unwrap_or(Offset::ZERO);
        recovery.directory.create_segment(base)?;
        files.bases.push(base);
    }
    let recovered = recovery.run(&files);
    match &recovered {
        // The next start may be unable to tell, and would take the loss for retention.
        Err(error) if error.is_damage() && !was_refused && has_epochs() && recovery.lost_from(&files).is_some() => {
            epochs_mark::create(disk, directory)?
        }
        Ok(_) if was_refused => epochs_mark::remove(disk, directory)?,
        Ok(_) | Err(_) => {}
    }
    for base in files.orphans.iter().filter(|_| recovered.is_ok()) {
        checkpoint::remove(disk, &segment::file_path(directory, *base, segment::TRANSACTION_INDEX))?;
    }
    recovered
}

struct Recovery<'a> {
    topic_partition: &'a TopicPartition,
    directory: Directory<'a>,
    last_stop: LastStop,
    /// Retention has trimmed the leader epochs before it removed a segment.
    epochs_show_start: bool,
    are_commits_proof: bool,
    checkpoints: LogCheckpoints,
    rules: ScanRules<'a>,
}

/// The valid contents of a log.
struct LogContents {
    segments: Vec<Arc<Segment>>,
    active: ActiveSegment,
    /// The index files of the active segment, if they were read completely.
    index_files: Option<IndexFiles>,
    producers: Producers,
    aborted: Aborted,
    epochs: LeaderEpochs,
    /// The index of the segment with the recovery point, and the position in it.
    recovery_place: (usize, u64),
}

impl Recovery<'_> {
    fn run(&self, files: &Files) -> Result<Recovered, Error> {
        let mut segments: Vec<Arc<Segment>> = Vec::new();
        for base in &files.bases {
            let path = segment::file_path(self.directory.path, *base, segment::LOG);
            let length = path.metadata().map_err(Error::io("inspect", &path))?.len();
            let segment = Segment::closed(*base, 0, length);
            segment.set_checksums(self.directory.checksums.of_segment(*base));
            segments.push(Arc::new(segment));
        }
        let clean = match self.last_stop {
            LastStop::Clean => self.read_clean_segment(segments.last().expect("there is at least one"))?,
            LastStop::Killed | LastStop::Lost => None,
        };
        // No checksum was verified yet, so an end beyond the recovery point may be a damaged header.
        let is_expected = |end| self.checkpoints.recovery_point.is_none_or(|point| end <= point);
        let contents = match clean.filter(|(active, _)| is_expected(active.progress.next_offset)) {
            Some(active) => self.read_clean_log(segments, active, files)?,
            None => self.check_log(segments, files)?,
        };
        let log_end = contents.active.progress.next_offset;
        match self.checkpoints.log_start.filter(|log_start| *log_start > log_end) {
            // After a clean stop the log is complete, which its recovery point confirms.
            Some(log_start) if self.last_stop == LastStop::Clean => {
                let TopicPartition { topic, partition } = self.topic_partition;
                warn!(%topic, %partition, %log_start, %log_end, "ignoring a log start checkpoint above the log end");
                self.finish(Offset::ZERO, contents, files)
            }
            Some(log_start) => self.start_over(log_start, contents, files),
            None => self.finish(self.checkpoints.log_start.unwrap_or(Offset::ZERO), contents, files),
        }
    }

    /// The log start, if the segments from there on are missing.
    fn lost_from(&self, files: &Files) -> Option<Offset> {
        if !self.epochs_show_start || files.tiered_start != NOT_TIERED {
            return None;
        }
        let lost = epochs::missing_front(self.directory.path, self.checkpoints.log_start, files.bases[0]);
        (!lost.is_empty()).then_some(lost.start)
    }

    /// The log start according to the checkpoint, including the records that only a bucket has.
    fn log_start(&self, files: &Files) -> Offset {
        files.bases[0].min(files.tiered_start).max(self.checkpoints.log_start.unwrap_or(Offset::ZERO))
    }

    /// The leader epochs of lost segments must survive a rebuild: they are the evidence.
    fn epochs_start(&self, files: &Files) -> Offset {
        self.lost_from(files).unwrap_or_else(|| self.log_start(files))
    }

    /// Reads the state of a log after a clean stop.
    fn read_clean_log(
        &self,
        segments: Vec<Arc<Segment>>,
        (active, index_files): (ActiveSegment, IndexFiles),
        files: &Files,
    ) -> Result<LogContents, Error> {
        let whole = LogPart {
            directory: &self.directory,
            segments: &segments,
            index: &active.index,
            position: active.end,
            end: active.progress.next_offset,
        };
        let (mut epochs, producers) = (whole.epochs(self.epochs_start(files))?, whole.producers(&files.snapshots)?);
        epochs.save_additions()?;
        let last = segments.last().expect("there is at least one");
        self.check_complete(last, active.end, active.progress.next_offset)?;
        let recovery_place = (segments.len() - 1, active.end);
        let aborted = whole.aborted(files)?;
        Ok(LogContents { segments, active, index_files: Some(index_files), producers, aborted, epochs, recovery_place })
    }

    /// Checks a log above its recovery point.
    fn check_log(&self, mut segments: Vec<Arc<Segment>>, files: &Files) -> Result<LogContents, Error> {
        let recovery_point = self.checkpoints.recovery_point.unwrap_or(Offset::ZERO);
        // Include a segment that ends at the recovery point: it may have been closed later, and not durably.
        let place = segments.partition_point(|s| s.base_offset < recovery_point).saturating_sub(1);
        let segment = &segments[place];
        let file = self.directory.open_log_file(segment.base_offset)?;
        // A compacted segment may end with missing offsets. The next segment shows where.
        let end = segments.get(place + 1).map(|next| next.base_offset);
        let synced = SyncedPart::find(segment, end, &file, self.directory.path, recovery_point, &self.rules)?;
        let below = LogPart {
            directory: &self.directory,
            segments: &segments[..=place],
            index: &synced.index,
            position: synced.position,
            end: synced.progress.next_offset,
        };
        let (mut epochs, mut producers) = (below.epochs(self.epochs_start(files))?, below.producers(&files.snapshots)?);
        // No checksum covers the later epochs, but their batches are read now.
        epochs.truncate_from_end(below.end);
        let recovery_place = (place, synced.position);
        let mut aborted = below.aborted(files)?;
        let transactions = (&mut producers, &mut aborted.entries);
        let active = self.check_segments(place, synced, &mut segments, transactions, &mut epochs)?;
        Ok(LogContents { segments, active, index_files: None, producers, aborted, epochs, recovery_place })
    }

    /// Reads the state of the active segment after a clean stop. Returns `None` if the segment is not as a clean stop leaves it.
    fn read_clean_segment(&self, segment: &Segment) -> Result<Option<(ActiveSegment, IndexFiles)>, Error> {
        let Directory { path: directory, interval_bytes, .. } = self.directory;
        let file = self.directory.open_log_file(segment.base_offset)?;
        let index_files = segment.index_files(directory, segment.end())?;
        if index_files.is_damaged && !self.directory.checksums.are_lost {
            warn!(path = %segment.path(directory, segment::INDEX).display(), "rebuilding missing or damaged index files");
        }
        let (index, progress) = match segment.complete_index(index_files.usable(), &file, directory, interval_bytes) {
            Ok(loaded) => loaded,
            Err(Error::Corrupt { path, what }) => {
                warn!(path = %path.display(), error = what, "segment damaged after a clean stop; checking it");
                return Ok(None);
            }
            Err(other) => return Err(other),
        };
        let first = Headers::new(&file, None, 0, segment.end()).next().map_err(|f| f.at(directory))?;
        let first_timestamp = first.map(|(_, batch)| batch.max_timestamp);
        Ok(Some((ActiveSegment { index, progress, first_timestamp, end: segment.end() }, index_files)))
    }

    /// Checks the segments from `place` on, and cuts the log before the first invalid batch.
    fn check_segments(
        &self,
        mut place: usize,
        mut synced: SyncedPart,
        segments: &mut Vec<Arc<Segment>>,
        (producers, aborted): (&mut Producers, &mut Vec<AbortedTransaction>),
        epochs: &mut LeaderEpochs,
    ) -> Result<ActiveSegment, Error> {
        let mut new_epochs = epochs::NewEpochs::starting_at(synced.progress.next_offset);
        let active = loop {
            let segment = segments[place].clone();
            let file = self.directory.open_log_file(segment.base_offset)?;
            let path = segment.path(self.directory.path, segment::LOG);
            let checked = scan::check(&segment, &file, &path, synced, &self.rules, |position, batch| {
                aborted::replay(aborted, producers, BatchPlace { file: &file, path: &path, position }, batch)?;
                new_epochs.add(epochs, batch);
                Ok(())
            })?;
            let after = &segments[place + 1..];
            if self.ends_here(&segment, &checked, after)? {
                segments.truncate(place + 1);
                break checked.active;
            }
            if checked.active.progress.next_offset < after[0].base_offset {
                self.check_gap(segment.base_offset..after[0].base_offset, &checked.active)?;
            }
            let mut index = checked.active.index;
            index.push_time(segment.base_offset, checked.active.progress.largest);
            let (offsets, times) = (segment::INDEX, segment::TIME_INDEX);
            let path = |ending| segment.path(self.directory.path, ending);
            index.write_synced_unless_full(self.directory.disk, &path(offsets), &path(times))?;
            place += 1;
            synced = SyncedPart::empty(segments[place].base_offset);
            self.restore_snapshot(segments[place].base_offset, producers)?;
        };
        new_epochs
            .finish(epochs, if self.checkpoints.backup_end.is_some() { LastStop::Killed } else { self.last_stop });
        epochs.save_additions()?;
        Ok(active)
    }

    /// Fails if a segment lacks its end. The rebuilt indexes could show aborted records, and the rebuilt epochs reject a good copy.
    fn check_gap(&self, offsets: Range<Offset>, found: &ActiveSegment) -> Result<(), Error> {
        if !gaps::lacks_end(self.directory.path, offsets.clone(), self.directory.cleaned)? {
            return Ok(());
        }
        let path = segment::file_path(self.directory.path, offsets.start, segment::LOG);
        let what = format!("the next segment begins at {}", offsets.end);
        Err(Error::Damaged { path, position: found.end, offset: found.progress.next_offset, what })
    }

    /// Writes the snapshot at the start of a segment, if the crash has taken it. Without it, deleting the earlier segments would lose
    /// their producers.
    fn restore_snapshot(&self, base_offset: Offset, producers: &Producers) -> Result<(), Error> {
        let path = segment::file_path(self.directory.path, base_offset, segment::SNAPSHOT);
        if snapshot::read(&path).is_ok() {
            return Ok(());
        }
        match checkpoint::replace(self.directory.disk, &path, &snapshot::encode(producers)) {
            Err(error) if error.is_disk_full() => Ok(()),
            other => other,
        }
    }
}
