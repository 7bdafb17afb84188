//! One file of the journal, `klamm.journal.N`. Kafka would refuse a directory that it does not know.
//!
//! Invariants:
//! * a file gets its name when it is on disk with its header and its full length. So a round changes no metadata of the file system;
//! * while a file may have rounds, the empty file `klamm.required.N` exists, so that its loss is noticed;
//! * a round is synced before the next one is written;
//! * after a failed write or sync, the file gets no further round.

use super::LogKey;
use super::erasure::{Erasures, StaleLaps};
use super::format::{self, BLOCK_BYTES, Round};
use crate::layout::partition_directory;
use crate::runtime::Disk;
use crate::types::Offset;
use crate::{Error, checkpoint, system};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread;
use std::time::Duration;

const PREFIX: &str = "klamm.journal.";
const MARK_PREFIX: &str = "klamm.required.";
/// A file that is being prepared.
pub(super) const UNFINISHED: &str = "klamm.journal.tmp";
/// The operator appends this to the name of a file to accept its damage.
pub(super) const DAMAGED: &str = ".damaged";
/// Larger writes make the kernel cache the file in larger pages, which each sync has to walk.
static ZEROS: [u8; 64 << 10] = [0; 64 << 10];
/// Zeros are synced in steps, so that they do not hold up the rounds in the other file for long.
const ZEROS_PER_SYNC_BYTES: u64 = 4 << 20;
/// Zeros over erased records get no sync. They begin their way to the disk in steps, with pauses while requests wait for it.
const WIPE_STEP_BYTES: u64 = 256 << 10;
const WIPE_PAUSE: Duration = Duration::from_millis(2);

#[derive(Debug)]
pub(super) struct JournalFile {
    pub(super) path: PathBuf,
    pub(super) length: u64,
    pub(super) has_failed: bool,
    pub(super) stale: StaleLaps,
    file: File,
    lap: u64,
    /// The position of the next round.
    end: u64,
}

impl JournalFile {
    /// Creates a file with room for rounds of `room_bytes` in all, under the next free one of `numbers`.
    pub(super) fn create(
        disk: &Disk,
        directory: &Path,
        numbers: &AtomicU32,
        room_bytes: u64,
    ) -> Result<JournalFile, Error> {
        // The header, and the seal of the last round.
        let length = room_bytes.next_multiple_of(BLOCK_BYTES as u64) + 2 * BLOCK_BYTES as u64;
        let unfinished = directory.join(UNFINISHED);
        let mut paths = std::iter::repeat_with(|| numbers.fetch_add(1, Ordering::Relaxed))
            .map(|number| directory.join(format!("{PREFIX}{number}")));
        let path =
            paths.find(|path| !path.exists() && !mark_of(path).exists()).expect("there are more numbers than files");
        let file = disk.create(&unfinished).map_err(Error::io("create", &unfinished))?;
        let mut new =
            JournalFile { path, length, has_failed: false, stale: StaleLaps::default(), file, lap: 0, end: 0 };
        let prepared =
            new.fill(disk).and_then(|()| new.begin_lap(disk)).and_then(|()| disk.rename(&unfinished, &new.path));
        // The mark must not reach the disk before the file does.
        let prepared = prepared.and_then(|()| disk.sync_folder(directory));
        if let Err(error) =
            prepared.and_then(|()| disk.create(&mark_of(&new.path))).and_then(|_| disk.sync_folder(directory))
        {
            // A file without rounds that stays does no harm.
            let _ = disk.remove_file(&unfinished).or_else(|_| remove(disk, std::slice::from_ref(&new.path)));
            return Err(Error::io("create", &new.path)(error));
        }
        Ok(new)
    }

    fn fill(&self, disk: &Disk) -> io::Result<()> {
        for position in (0..self.length).step_by(ZEROS.len()) {
            if position > 0 && position.is_multiple_of(ZEROS_PER_SYNC_BYTES) {
                disk.sync_data(&self.file)?;
            }
            disk.write_at(&self.file, &ZEROS[..ZEROS.len().min((self.length - position) as usize)], position)?;
        }
        Ok(())
    }

    /// Drops all rounds, durably. `first_segments` has the logs of their entries.
    pub(super) fn free(&mut self, disk: &Disk, first_segments: BTreeMap<LogKey, Offset>) -> io::Result<()> {
        if self.end == BLOCK_BYTES as u64 {
            return Ok(());
        }
        self.stale.push(self.end, first_segments);
        self.begin_lap(disk)
    }

    /// Writes zeros over the parts of a free file that may have erased records. Blocks, with pauses.
    pub(super) fn wipe(&mut self, disk: &Disk, erased: &Erasures) -> io::Result<()> {
        assert_eq!(self.end, BLOCK_BYTES as u64, "the file has rounds");
        for part in self.stale.take(erased) {
            for start in part.clone().step_by(WIPE_STEP_BYTES as usize) {
                let end = part.end.min(start + WIPE_STEP_BYTES);
                for position in (start..end).step_by(ZEROS.len()) {
                    disk.write_at(&self.file, &ZEROS[..ZEROS.len().min((end - position) as usize)], position)?;
                }
                system::write_back(&self.file, start, end - start);
                if end < part.end && disk.sync_times().is_awaited() {
                    thread::sleep(WIPE_PAUSE);
                }
            }
        }
        Ok(())
    }

    fn begin_lap(&mut self, disk: &Disk) -> io::Result<()> {
        self.lap = uuid::Uuid::new_v4().as_u64_pair().1;
        self.end = 0;
        self.write(disk, &format::header(self.lap, self.length))
    }

    /// The size of the largest round that fits.
    pub(super) fn room_bytes(&self) -> u64 {
        if self.has_failed { 0 } else { self.length - self.end - BLOCK_BYTES as u64 }
    }

    /// Writes and syncs a round, which must fit.
    pub(super) fn append(&mut self, disk: &Disk, round: Round) -> Result<(), Error> {
        assert!(round.size_bytes() as u64 <= self.room_bytes(), "the round exceeds the journal");
        self.write(disk, &round.into_blocks(self.lap, self.end)).map_err(|error| Error::io("write", &self.path)(error))
    }

    /// Writes an empty round, so that damage in the last one is not taken for a torn write. The next round replaces it.
    pub(super) fn seal(&mut self, disk: &Disk) {
        if !self.has_failed {
            let end = self.end;
            // After a failure, the next round finds no room, and the file is replaced.
            let _ = self.write(disk, &Round::new().into_blocks(self.lap, end));
            self.end = end;
        }
    }

    fn write(&mut self, disk: &Disk, blocks: &[u8]) -> io::Result<()> {
        let written = disk.write_at(&self.file, blocks, self.end).and_then(|()| disk.sync_data(&self.file));
        self.has_failed |= written.is_err();
        self.end += blocks.len() as u64;
        written
    }
}

/// Creates a file with one round. Adds its path to `paths` before the write, because even a failed one may leave entries.
pub(super) fn write_whole(
    disk: &Disk,
    directory: &Path,
    numbers: &AtomicU32,
    round: Round,
    paths: &mut Vec<PathBuf>,
) -> Result<(), Error> {
    let mut new = JournalFile::create(disk, directory, numbers, round.size_bytes() as u64)?;
    paths.push(new.path.clone());
    new.append(disk, round)?;
    new.seal(disk);
    Ok(())
}

/// The journal files that a data directory has, or should have.
pub(super) fn list(directory: &Path) -> Result<Vec<PathBuf>, Error> {
    let names = partition_directory::sorted_names(directory)?;
    let is_accepted = |name: &String| names.binary_search(&format!("{name}{DAMAGED}")).is_ok();
    let required = names.iter().filter_map(|name| Some(format!("{PREFIX}{}", name.strip_prefix(MARK_PREFIX)?)));
    let all = names.iter().cloned().chain(required.filter(|name| !is_accepted(name)));
    let paths: BTreeSet<_> = all.filter(|name| number_of(name).is_some()).map(|name| directory.join(name)).collect();
    Ok(paths.into_iter().collect())
}

/// The file which shows that a journal file must exist.
pub(super) fn mark_of(path: &Path) -> PathBuf {
    let number = path.file_name().and_then(|name| number_of(name.to_str()?)).expect("a journal file has a number");
    path.with_file_name(format!("{MARK_PREFIX}{number}"))
}

fn number_of(name: &str) -> Option<u32> {
    name.strip_prefix(PREFIX)?.trim_end_matches(DAMAGED).parse().ok()
}

/// Removes files durably.
pub(super) fn remove(disk: &Disk, paths: &[PathBuf]) -> Result<(), Error> {
    let Some(directory) = paths.first().and_then(|path| path.parent()) else { return Ok(()) };
    paths.iter().try_for_each(|path| checkpoint::remove(disk, &mark_of(path)))?;
    // A mark without its file would stop the next start.
    checkpoint::sync_directory(disk, directory)?;
    paths.iter().try_for_each(|path| checkpoint::remove(disk, path))?;
    checkpoint::sync_directory(disk, directory)
}
