//! Reads journal files, and writes their entries back into the segments.
//!
//! Invariants:
//! * replay writes the bytes that a segment had at the same positions. So it can be repeated, and the order of the files does not matter;
//! * it creates no file, and reports the entries that have [no place](super::unplaced);
//! * it runs before the recovery of a log, which then finds the records as if the segment had been synced.
//!
//! If a disk silently loses or zeroes the last synced rounds, and then the power fails, they look like rounds that were never written.

use super::file::{self, DAMAGED};
use super::format::{self, Entry, Round, SegmentId};
use crate::checkpoint::Offsets;
use crate::layout::partition_directory;
use crate::record::BatchInfo;
use crate::runtime::Disk;
use crate::runtime::logging::warn;
use crate::system::FileExt;
use crate::types::{Offset, TopicId, TopicPartition};
use crate::{Error, segment};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicU32;

/// The segments that a replay writes to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Target {
    /// Those that the entries were read from.
    Original,
    /// The same, of a topic that still has its name. So a directory without a topic id is not that of a later topic.
    Confirmed,
    /// Copies, perhaps from after a compaction or truncation. Only missing bytes are written.
    Copy,
}

/// The contents of journal files.
#[derive(Debug, Default)]
pub(crate) struct JournalContents {
    pub(super) segments: BTreeMap<SegmentId, Runs>,
    /// The damage that the operator has not accepted.
    pub(crate) damage: Vec<Error>,
}

/// Consecutive bytes of one segment, each with their position.
#[derive(Debug, Default)]
pub(super) struct Runs(Vec<(u64, Vec<u8>)>);

struct WrittenSegment {
    path: PathBuf,
    file: File,
    has_all: bool,
}

impl JournalContents {
    /// Reads the whole journal of a data directory.
    pub(crate) fn read_directory(directory: &Path) -> Result<JournalContents, Error> {
        JournalContents::read(&file::list(directory)?)
    }

    pub(super) fn read(paths: &[PathBuf]) -> Result<JournalContents, Error> {
        let mut contents = JournalContents::default();
        for path in paths {
            let bytes = match std::fs::read(path) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {
                    let what = format!(
                        "it is missing, and may have the only copy of acknowledged records. Restore it. To continue without it, run: rm {}",
                        file::mark_of(path).display()
                    );
                    contents.damage.push(Error::Corrupt { path: path.clone(), what });
                    continue;
                }
                other => other.map_err(Error::io("read", path))?,
            };
            let read = format::read(&bytes, |entry| {
                contents.segments.entry(entry.segment).or_default().push(entry.position, entry.batches);
            });
            match read {
                Ok(()) => {}
                Err(error) if path.to_string_lossy().ends_with(DAMAGED) => {
                    warn!(path = %path.display(), %error, "skipping the damaged part of the journal; acknowledged records may be lost");
                }
                Err(damage) => {
                    let what = format!(
                        "{damage}. It may have the only copy of acknowledged records. To continue with its intact part, run: mv {0} {0}{DAMAGED}",
                        path.display()
                    );
                    contents.damage.push(Error::Corrupt { path: path.clone(), what });
                }
            }
        }
        contents.segments.values_mut().for_each(Runs::sort);
        Ok(contents)
    }

    pub(super) fn merge(&mut self, other: JournalContents) {
        for (id, more) in other.segments {
            let runs = self.segments.entry(id).or_default();
            runs.0.extend(more.0);
            runs.sort();
        }
    }

    pub(super) fn to_round(&self) -> Round {
        let mut round = Round::new();
        self.segments.iter().for_each(|(id, runs)| runs.add_to(&mut round, id));
        round
    }

    /// The log of each segment that has entries.
    pub(crate) fn logs(&self) -> impl Iterator<Item = (&TopicPartition, TopicId)> {
        self.segments.keys().map(|id| (&id.partition, id.topic_id))
    }

    /// For each log in a data directory, the offset at which its last consecutive entries begin. Its segments were synced up to there.
    pub(crate) fn synced_ends(&self, directory: &Path) -> Offsets {
        let is_there = |id: &SegmentId| {
            partition_directory::read_topic_id(&directory.join(id.partition.to_string()))
                .is_ok_and(|found| found == Some(id.topic_id))
        };
        let start = |runs: &Runs| {
            let last = runs.0.chunk_by(|(at, bytes), (next, _)| at + bytes.len() as u64 >= *next).next_back()?;
            Some(BatchInfo::parse_header(&last[0].1).ok()?.base_offset)
        };
        let mut ends = BTreeMap::new();
        // A later segment replaces an earlier one.
        ends.extend(
            self.segments
                .iter()
                .filter(|(id, _)| is_there(id))
                .filter_map(|(id, runs)| Some((id.partition.clone(), start(runs)?))),
        );
        ends
    }

    /// Raises `ends` to the [synced ends](Self::synced_ends).
    pub(crate) fn raise_synced_ends(&self, directory: &Path, ends: &mut Offsets) {
        for (name, end) in self.synced_ends(directory) {
            ends.entry(name).and_modify(|known| *known = end.max(*known)).or_insert(end);
        }
    }

    /// The size of all batches.
    pub(crate) fn size_bytes(&self) -> usize {
        self.segments.values().flat_map(|runs| &runs.0).map(|(_, bytes)| bytes.len()).sum()
    }

    /// The size of the entries that a replay would add to the segments in the `directory` of a partition.
    pub(crate) fn bytes_missing_from(&self, name: &TopicPartition, directory: &Path) -> Result<usize, Error> {
        let mut missing = 0;
        for (id, runs) in self.entries_in(name, directory) {
            let path = segment::file_path(directory, id.base_offset, segment::LOG);
            let file = match File::open(&path) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                other => other.map_err(Error::io("open", &path))?,
            };
            for (position, bytes) in &runs.0 {
                let mut found = vec![0; bytes.len()];
                if file.read_exact_at(&mut found, *position).is_err() || found != *bytes {
                    missing += bytes.len();
                }
            }
        }
        Ok(missing)
    }

    /// The segments that have entries, but are missing or too short for them. Retention deletes no segment without a later one.
    pub(crate) fn lost_segments(&self, name: &TopicPartition, directory: &Path) -> Vec<PathBuf> {
        let has_later = |path: &Path| {
            let names = partition_directory::sorted_names(directory).unwrap_or_default();
            names.iter().any(|name| name.ends_with(segment::LOG) && directory.join(name).as_path() > path)
        };
        // Without an id, the directory may be that of a later topic.
        let has_id = || matches!(partition_directory::known_topic_id(directory), Ok(Some(_)));
        let lost = self.entries_in(name, directory).filter(|_| has_id()).filter_map(|(id, runs)| {
            let path = segment::file_path(directory, id.base_offset, segment::LOG);
            let (start, _) = runs.0.first()?;
            path.metadata().map_or_else(|_| !has_later(&path), |file| file.len() < *start).then_some(path)
        });
        lost.collect()
    }

    /// The entries of the topic that the `directory` of a partition belongs to; of all topics with its name, if that is unknown.
    fn entries_in(&self, name: &TopicPartition, directory: &Path) -> impl Iterator<Item = (&SegmentId, &Runs)> {
        let first = SegmentId { partition: name.clone(), topic_id: TopicId::NONE, base_offset: Offset(i64::MIN) };
        self.segments.range(first..).take_while(move |(id, _)| id.partition == *name).filter(move |(id, _)| {
            let found = partition_directory::known_topic_id(directory).ok().flatten();
            found.is_none_or(|found| partition_directory::means(found, id.topic_id))
        })
    }

    /// Writes the entries to the segments of a backup, and those without a place to its journal. Returns whether it has got one.
    pub(crate) fn write_to_backup(mut self, disk: &Disk, directory: &Path) -> Result<bool, Error> {
        let unplaced = self.place(disk, directory, Target::Copy)?;
        if unplaced.is_empty() {
            return Ok(false);
        }
        self.segments.retain(|id, _| unplaced.contains(id));
        file::write_whole(disk, directory, &AtomicU32::default(), self.to_round(), &mut Vec::new()).map(|()| true)
    }

    /// Writes all entries to their segments, without a sync. Returns the segments whose entries have not all found a place.
    pub(super) fn place(&self, disk: &Disk, directory: &Path, target: Target) -> Result<BTreeSet<SegmentId>, Error> {
        let mut unplaced = BTreeSet::new();
        for (id, runs) in &self.segments {
            if !runs.write_to(disk, directory, id, target)?.is_some_and(|written| written.has_all) {
                unplaced.insert(id.clone());
            }
        }
        Ok(unplaced)
    }
}

impl Runs {
    fn sort(&mut self) {
        self.0.sort_by_key(|(position, _)| *position);
        // A start that has ended early leaves entries in two files.
        self.0.dedup();
    }

    fn push(&mut self, position: u64, batches: &[u8]) {
        match self.0.last_mut() {
            Some((start, bytes)) if *start + bytes.len() as u64 == position => bytes.extend_from_slice(batches),
            Some(_) | None => self.0.push((position, batches.to_vec())),
        }
    }

    pub(super) fn batches(&self) -> impl Iterator<Item = &u8> {
        self.0.iter().flat_map(|(_, bytes)| bytes)
    }

    pub(super) fn add_to(&self, round: &mut Round, id: &SegmentId) {
        for (position, batches) in &self.0 {
            round.push(&Entry { segment: id.clone(), position: *position, batches });
        }
    }

    /// Writes the bytes to their segment, and syncs it. Returns whether all had a place.
    pub(super) fn restore(&self, disk: &Disk, directory: &Path, id: &SegmentId, target: Target) -> Result<bool, Error> {
        let Some(written) = self.write_to(disk, directory, id, target)? else { return Ok(false) };
        disk.sync_data(&written.file).map_err(Error::io("sync", &written.path))?;
        Ok(written.has_all)
    }

    /// Returns the segment, unless it is missing.
    fn write_to(
        &self,
        disk: &Disk,
        directory: &Path,
        id: &SegmentId,
        target: Target,
    ) -> Result<Option<WrittenSegment>, Error> {
        let directory = directory.join(id.partition.to_string());
        let path = segment::file_path(&directory, id.base_offset, segment::LOG);
        // A link without a target leads to a disk that is not mounted.
        let is_unmounted = || directory.is_symlink() && !directory.exists();
        let file = match disk.open(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound && !is_unmounted() => return Ok(None),
            other => other.map_err(Error::io("open", &path))?,
        };
        // After the segment is open, because a new topic may be taking the name.
        match partition_directory::known_topic_id(&directory)? {
            Some(found) if !partition_directory::means(found, id.topic_id) => return Ok(None),
            None if target != Target::Confirmed => {
                let what =
                    "it has no topic id, so the journal cannot be replayed before a broker opens the partition".into();
                return Err(Error::Corrupt { path: directory.join(partition_directory::METADATA), what });
            }
            Some(_) | None => {}
        }
        for (position, bytes) in &self.0 {
            if !continues(&file, *position, bytes, target).map_err(Error::io("read", &path))? {
                return Ok(Some(WrittenSegment { path, file, has_all: false }));
            }
            disk.write_at(&file, bytes, *position).map_err(Error::io("write", &path))?;
        }
        Ok(Some(WrittenSegment { path, file, has_all: true }))
    }
}

fn continues(file: &File, position: u64, bytes: &[u8], target: Target) -> io::Result<bool> {
    let Some(present) = file.metadata()?.len().checked_sub(position) else { return Ok(false) };
    if matches!(target, Target::Original | Target::Confirmed) {
        return Ok(true);
    }
    let mut found = vec![0; present.min(bytes.len() as u64) as usize];
    file.read_exact_at(&mut found, position)?;
    Ok(found.iter().zip(bytes).all(|(found, byte)| found == byte || *found == 0))
}

/// The bytes that a segment will have after the next start has replayed the journal.
#[cfg(debug_assertions)]
pub fn replayed_segment(path: &Path) -> Vec<u8> {
    let directory = path.ancestors().nth(2).unwrap();
    let mut bytes = std::fs::read(path).unwrap();
    let mut segments = JournalContents::read_directory(directory).unwrap().segments;
    segments.retain(|id, _| {
        segment::file_path(&directory.join(id.partition.to_string()), id.base_offset, segment::LOG) == path
    });
    for (position, run) in segments.into_values().flat_map(|runs| runs.0) {
        let present = bytes.len().checked_sub(position as usize);
        bytes.extend_from_slice(present.and_then(|present| run.get(present..)).unwrap_or_default());
    }
    bytes
}
