//! The leader epochs of one log: the offset at which each epoch began, and the checkpoint file with them.
//!
//! Invariants:
//! * epochs and start offsets rise;
//! * an epoch is written to the file before its first record, and synced together with the log ([`LeaderEpochs::sync`]). Until then
//!   the file may lack it: opening a log drops the epochs without records in any case;
//! * without disk space or descriptors, the file is written later. Until then the recovery point must not move
//!   ([`LeaderEpochs::is_saved`]): recovery finds newer epochs in the batches above it, and the log start in another checkpoint.
//!
//! Source: Kafka's `LeaderEpochFileCache` (KIP-101, KIP-279, KIP-320).

use crate::Error;
use crate::checkpoint;
use crate::layout::epochs_mark;
use crate::runtime::logging::warn;
use crate::runtime::{Disk, DiskRwLock};
use crate::types::{LeaderEpoch, Offset};
use parking_lot::RwLockWriteGuard;
use std::io;
use std::path::{Path, PathBuf};

/// The name of the file.
pub(crate) const FILE_NAME: &str = "leader-epoch-checkpoint";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct EpochStart {
    pub(crate) epoch: LeaderEpoch,
    pub(crate) start: Offset,
}

/// The epochs, oldest first.
#[derive(Debug)]
pub(crate) struct LeaderEpochs {
    disk: Disk,
    path: PathBuf,
    entries: Vec<EpochStart>,
    /// The entries in the file.
    saved: Vec<EpochStart>,
    is_saved: bool,
    is_synced: bool,
    /// Counts the replacements of the file.
    version: u64,
}

/// The entries in the file, without any check of their order; none if there is no file.
pub(crate) fn read_entries(path: &Path) -> Result<Vec<EpochStart>, Error> {
    let parse = |line: &str| {
        let (epoch, start) = line.split_once(' ')?;
        Some(EpochStart { epoch: LeaderEpoch(epoch.parse().ok()?), start: Offset(start.parse().ok()?) })
    };
    let text = checkpoint::read_text(path)?.unwrap_or_default();
    // The file is replaced without a sync. A line that a power failure has cut can still look like an entry, with a smaller offset.
    if !text.is_empty() && !text.ends_with('\n') {
        return Err(Error::Corrupt { path: path.to_owned(), what: "the last line is incomplete".into() });
    }
    let parsed = checkpoint::parse_lines(path, &text)?.into_iter().map(|line| {
        parse(&line).ok_or_else(|| Error::Corrupt { path: path.to_owned(), what: format!("unexpected line '{line}'") })
    });
    parsed.collect()
}

fn sync_file_and_name(disk: &Disk, path: &Path) -> Result<(), Error> {
    checkpoint::sync_file(disk, path)?;
    path.parent().map_or(Ok(()), |directory| checkpoint::sync_directory(disk, directory))
}

/// The leader epoch of an offset; `None` if it lies before the first entry.
pub(crate) fn epoch_at(entries: &[EpochStart], offset: Offset) -> Option<LeaderEpoch> {
    entries[..entries.partition_point(|entry| entry.start <= offset)].last().map(|entry| entry.epoch)
}

impl LeaderEpochs {
    /// Reads the file; a missing file has no entries. As in Kafka, entries that do not rise are dropped.
    pub(crate) fn open(disk: &Disk, path: PathBuf) -> Result<LeaderEpochs, Error> {
        let saved = read_entries(&path)?;
        let mut epochs =
            LeaderEpochs { entries: Vec::with_capacity(saved.len()), saved, ..LeaderEpochs::empty(disk, path) };
        for at in 0..epochs.saved.len() {
            epochs.insert(epochs.saved[at]);
        }
        Ok(epochs)
    }

    /// For a log that has no such file.
    pub(crate) fn empty(disk: &Disk, path: PathBuf) -> LeaderEpochs {
        LeaderEpochs {
            disk: disk.clone(),
            path,
            entries: Vec::new(),
            saved: Vec::new(),
            is_saved: true,
            is_synced: true,
            version: 0,
        }
    }

    pub(crate) fn entries(&self) -> &[EpochStart] {
        &self.entries
    }

    /// The entries in the file.
    pub(crate) fn saved(&self) -> &[EpochStart] {
        &self.saved
    }

    /// The latest epoch.
    pub(crate) fn latest(&self) -> Option<EpochStart> {
        self.entries.last().copied()
    }

    /// Begins `epoch` at `start`, unless it is already the latest (`LeaderEpochFileCache.assign`).
    pub(crate) fn assign(&mut self, epoch: LeaderEpoch, start: Offset) -> Result<(), Error> {
        // After the start, the first leader of an empty log has the epoch that is already in the file.
        if self.assign_in_memory(epoch, start) { self.save_changes() } else { Ok(()) }
    }

    /// Replaces the file if it has other entries.
    pub(crate) fn save_changes(&mut self) -> Result<(), Error> {
        if self.entries == self.saved { Ok(()) } else { self.save() }
    }

    /// Replaces the file if it lacks an entry. One that it has in addition is an epoch without records.
    pub(crate) fn save_additions(&mut self) -> Result<(), Error> {
        if self.saved.starts_with(&self.entries) { Ok(()) } else { self.save() }
    }

    /// Whether a follower can append a batch of `epoch` at `log_end` without a change here or in the file.
    pub(crate) fn covers(&self, epoch: LeaderEpoch, log_end: Offset) -> bool {
        let latest = self.entries.last();
        latest == self.saved.last() && latest.is_some_and(|last| last.start < log_end && last.epoch >= epoch)
    }

    /// Prepares for a follower's batch that begins at `first`. Drops the epochs without records, which this replica began as the leader.
    pub(crate) fn follow(&mut self, first: EpochStart, log_end: Offset) -> Result<(), Error> {
        self.truncate_from_end(log_end);
        if self.latest().is_none_or(|last| last.epoch < first.epoch) {
            self.assign_in_memory(first.epoch, first.start);
        }
        if self.entries == self.saved {
            return Ok(());
        }
        let drops_later_epoch = self.saved.last().is_some_and(|last| last.epoch > first.epoch);
        self.save()?;
        // Recovery adds missing epochs from the batches, but would not notice one that is too high.
        if drops_later_epoch { self.sync() } else { Ok(()) }
    }

    /// As [`assign`](Self::assign), but without saving the file. Returns whether anything changed.
    pub(crate) fn assign_in_memory(&mut self, epoch: LeaderEpoch, start: Offset) -> bool {
        let differs = self.latest().is_none_or(|last| epoch != last.epoch || start < last.start);
        let news = differs && epoch >= LeaderEpoch(0);
        if news {
            self.insert(EpochStart { epoch, start });
        }
        news
    }

    /// Adds epochs that begin before the first entry, without saving the file.
    pub(crate) fn prepend(&mut self, oldest: &[EpochStart]) {
        let later = std::mem::take(&mut self.entries);
        oldest.iter().chain(&later).for_each(|entry| _ = self.assign_in_memory(entry.epoch, entry.start));
    }

    fn insert(&mut self, entry: EpochStart) {
        while self.latest().is_some_and(|last| last.epoch >= entry.epoch || last.start >= entry.start) {
            self.entries.pop();
        }
        self.entries.push(entry);
    }

    /// The end offset of `epoch`: the largest known epoch that is not above it, and the first offset of the next epoch. `None` if the epoch
    /// is unknown (`endOffsetFor`).
    pub(crate) fn end_offset(&self, epoch: LeaderEpoch, log_end: Offset) -> Option<(LeaderEpoch, Offset)> {
        // As in Kafka, other negative numbers count as epochs below the first one.
        if epoch == LeaderEpoch::NONE {
            return None;
        }
        if self.latest()?.epoch == epoch {
            return Some((epoch, log_end));
        }
        let next = self.entries.partition_point(|e| e.epoch <= epoch);
        let end = self.entries.get(next)?.start;
        let floor = next.checked_sub(1).map_or(epoch, |i| self.entries[i].epoch);
        Some((floor, end))
    }

    /// The epoch of the record at `offset`.
    pub(crate) fn epoch_at(&self, offset: Offset) -> Option<LeaderEpoch> {
        let after = self.entries.partition_point(|e| e.start <= offset);
        after.checked_sub(1).map(|i| self.entries[i].epoch)
    }

    /// The epoch at `offset` in the file, which keeps the last one of a log without records until the next append.
    pub(crate) fn saved_epoch_at(&self, offset: Offset) -> Option<LeaderEpoch> {
        self.saved.iter().rfind(|entry| entry.start <= offset).map(|entry| entry.epoch)
    }

    /// Removes the epochs that ended at or below the new log start.
    pub(crate) fn truncate_from_start(&mut self, log_start: Offset) -> Result<(), Error> {
        let after = self.entries.partition_point(|e| e.start <= log_start);
        let Some(holds) = after.checked_sub(1) else { return Ok(()) };
        if self.entries[holds].start == log_start && holds == 0 {
            return Ok(());
        }
        self.entries.drain(..holds);
        self.entries[0].start = log_start;
        // Elections trust the file. An epoch that it lacks has no record, and may come from old metadata after records were lost.
        let has_earlier = self.entries.len() > 1;
        let unsaved = self.entries.pop_if(|last| has_earlier && self.is_saved && !self.saved.contains(last));
        let saved = self.save();
        self.entries.extend(unsaved);
        saved?;
        match self.path.ancestors().nth(2) {
            Some(data_directory) if !self.is_saved => epochs_mark::remove(&self.disk, data_directory),
            _ => Ok(()),
        }
    }

    /// Removes the epochs that begin at or above `log_end`. The file is only updated before the next append. Until then, each opening of
    /// the log removes them again.
    pub(crate) fn truncate_from_end(&mut self, log_end: Offset) {
        let kept = self.entries.partition_point(|e| e.start < log_end);
        self.entries.truncate(kept);
    }

    /// Replaces the file. Without disk space or file descriptors, this is done later.
    pub(crate) fn save(&mut self) -> Result<(), Error> {
        let was_saved = std::mem::replace(&mut self.is_saved, false);
        self.is_synced = false;
        self.version += 1;
        let lines = self.entries.iter().map(|e| format!("{} {}", e.epoch, e.start));
        match checkpoint::replace_unsynced(&self.disk, &self.path, checkpoint::format_lines(lines).as_bytes()) {
            Ok(()) => {
                self.is_saved = true;
                self.saved.clone_from(&self.entries);
            }
            Err(error) if error.is_disk_full() || error.lacks_descriptors() => {
                if was_saved {
                    warn!(%error, "could not save the leader epochs; trying again later");
                }
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Whether the file is up to date.
    pub(crate) fn is_saved(&self) -> bool {
        self.is_saved
    }

    /// Whether this process has synced all its changes of the file.
    pub(crate) fn is_synced(&self) -> bool {
        self.is_synced
    }

    /// Whether the file has entries that [`sync`](Self::sync) takes to be durable.
    pub(crate) fn has_synced_entries(&self) -> bool {
        self.is_synced && !self.saved.is_empty()
    }

    /// The error to report if the file is not up to date.
    pub(crate) fn no_room(&self) -> Error {
        Error::io("write", &self.path)(io::ErrorKind::StorageFull.into())
    }

    /// Makes the contents and the name of the file durable, unless the disk is full. Recovery does not look for epochs in batches below the
    /// recovery point.
    pub(crate) fn sync(&mut self) -> Result<(), Error> {
        if self.needs_sync()? {
            sync_file_and_name(&self.disk, &self.path)?;
            self.is_synced = true;
        }
        Ok(())
    }

    /// As [`sync`](Self::sync), but appends and fetches get the lock while the disk works.
    pub(crate) fn sync_unlocked(epochs: &DiskRwLock<LeaderEpochs>) -> Result<(), Error> {
        let mut locked = epochs.write();
        if locked.needs_sync()? {
            let (disk, path, version) = (locked.disk.clone(), locked.path.clone(), locked.version);
            RwLockWriteGuard::unlocked(&mut locked, || sync_file_and_name(&disk, &path))?;
            // A replacement of the file may have come too late for the sync.
            if locked.version != version {
                return locked.sync();
            }
            locked.is_synced = true;
        }
        Ok(())
    }

    fn needs_sync(&mut self) -> Result<bool, Error> {
        if !self.is_saved {
            self.save()?;
        }
        Ok(self.is_saved && !self.is_synced)
    }

    /// Changes the path after the directory was renamed.
    pub(crate) fn set_path(&mut self, path: PathBuf) {
        self.path = path;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn epochs(directory: &tempfile::TempDir, entries: &[(i32, i64)]) -> LeaderEpochs {
        let mut epochs = LeaderEpochs::open(&Disk::system(), directory.path().join(FILE_NAME)).unwrap();
        entries.iter().for_each(|&(e, s)| epochs.assign(LeaderEpoch(e), Offset(s)).unwrap());
        epochs
    }

    fn list(epochs: &LeaderEpochs) -> Vec<(i32, i64)> {
        epochs.entries.iter().map(|e| (e.epoch.0, e.start.0)).collect()
    }

    #[test]
    fn the_end_of_an_epoch_is_the_start_of_the_next_known_one() {
        let directory = tempfile::tempdir().unwrap();
        let epochs = epochs(&directory, &[(2, 10), (4, 20), (5, 30)]);
        let end = |epoch| epochs.end_offset(LeaderEpoch(epoch), Offset(35)).map(|(e, o)| (e.0, o.0));
        assert_eq!(end(5), Some((5, 35)));
        assert_eq!(end(4), Some((4, 30)));
        assert_eq!(end(3), Some((2, 20)));
        assert_eq!(end(1), Some((1, 10)), "older than all known epochs");
        assert_eq!(end(6), None);
        assert_eq!(end(-1), None);
        assert_eq!(epochs.epoch_at(Offset(9)), None);
        assert_eq!(epochs.epoch_at(Offset(20)), Some(LeaderEpoch(4)));
    }

    #[test]
    fn a_file_that_is_cut_inside_its_last_offset_is_damaged() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join(FILE_NAME);
        std::fs::write(&path, "0\n1\n0 3").unwrap();
        assert!(matches!(read_entries(&path), Err(Error::Corrupt { .. })));
    }

    #[test]
    fn a_new_epoch_replaces_those_that_began_at_or_after_it() {
        let directory = tempfile::tempdir().unwrap();
        let mut epochs = epochs(&directory, &[(1, 0), (2, 10), (3, 20)]);
        epochs.assign(LeaderEpoch(3), Offset(25)).unwrap();
        assert_eq!(list(&epochs), [(1, 0), (2, 10), (3, 20)]);
        epochs.assign(LeaderEpoch(4), Offset(10)).unwrap();
        assert_eq!(list(&epochs), [(1, 0), (4, 10)]);
    }

    #[test]
    fn the_file_is_written_only_if_it_changes() {
        let directory = tempfile::tempdir().unwrap();
        drop(epochs(&directory, &[(1, 0), (2, 10)]));
        let path = directory.path().join(FILE_NAME);
        let mut epochs = LeaderEpochs::open(&Disk::system(), path.clone()).unwrap();
        let inode = || std::os::unix::fs::MetadataExt::ino(&std::fs::metadata(&path).unwrap());
        let before = inode();
        epochs.truncate_from_end(Offset(10));
        epochs.assign(LeaderEpoch(2), Offset(10)).unwrap();
        assert_eq!((list(&epochs), inode()), (vec![(1, 0), (2, 10)], before));
        epochs.truncate_from_end(Offset(10));
        epochs.assign(LeaderEpoch(3), Offset(10)).unwrap();
        assert_ne!(inode(), before);
        assert_eq!(list(&LeaderEpochs::open(&Disk::system(), path.clone()).unwrap()), [(1, 0), (3, 10)]);
    }

    #[test]
    fn the_file_keeps_the_epoch_of_a_log_whose_records_were_all_deleted() {
        let directory = tempfile::tempdir().unwrap();
        let mut epochs = epochs(&directory, &[(1, 0), (2, 10)]);
        epochs.truncate_from_start(Offset(20)).unwrap();
        epochs.truncate_from_end(Offset(20));
        assert_eq!((epochs.epoch_at(Offset(20)), epochs.saved_epoch_at(Offset(20))), (None, Some(LeaderEpoch(2))));
    }

    #[test]
    fn a_deletion_saves_no_epoch_that_is_only_in_memory() {
        let directory = tempfile::tempdir().unwrap();
        let mut epochs = epochs(&directory, &[(1, 0)]);
        epochs.assign_in_memory(LeaderEpoch(4), Offset(10));
        epochs.truncate_from_start(Offset(5)).unwrap();
        assert_eq!(list(&epochs), [(1, 5), (4, 10)]);
        assert_eq!(std::fs::read_to_string(directory.path().join(FILE_NAME)).unwrap(), "0\n1\n1 5\n");
    }

    #[test]
    fn epochs_are_truncated_at_both_ends_and_saved() {
        let directory = tempfile::tempdir().unwrap();
        let mut epochs = epochs(&directory, &[(1, 0), (2, 10), (3, 20)]);
        epochs.truncate_from_start(Offset(15)).unwrap();
        assert_eq!(list(&epochs), [(2, 15), (3, 20)]);
        epochs.truncate_from_end(Offset(20));
        assert_eq!(list(&epochs), [(2, 15)]);
        epochs.assign(LeaderEpoch(4), Offset(20)).unwrap();
        let path = directory.path().join(FILE_NAME);
        assert_eq!(std::fs::read_to_string(&path).unwrap(), "0\n2\n2 15\n4 20\n");
        assert_eq!(list(&LeaderEpochs::open(&Disk::system(), path).unwrap()), [(2, 15), (4, 20)]);
    }
}
