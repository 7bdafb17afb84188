//! The directory of a partition during recovery, and the files in it.

use crate::checksums::Checksums;
use crate::cleaner::swap;
use crate::layout::partition_directory::TIERED;
use crate::log::tiered;
use crate::runtime::Disk;
use crate::types::Offset;
use crate::{Error, checkpoint, segment};
use std::collections::BTreeSet;
use std::fs::File;
use std::path::{Path, PathBuf};

pub(super) struct Directory<'a> {
    pub(super) disk: &'a Disk,
    pub(super) path: &'a Path,
    pub(super) interval_bytes: u32,
    pub(super) checksums: &'a Checksums,
    /// How far the log was compacted.
    pub(super) cleaned: Option<Offset>,
}

impl Directory<'_> {
    pub(super) fn create_segment(&self, base: Offset) -> Result<(), Error> {
        let path = segment::file_path(self.path, base, segment::LOG);
        self.disk.create(&path).map_err(Error::io("create", &path)).map(drop)
    }

    pub(super) fn open_log_file(&self, base: Offset) -> Result<File, Error> {
        let path: PathBuf = segment::file_path(self.path, base, segment::LOG);
        File::open(&path).map_err(Error::io("open", &path))
    }
}

/// The files that matter for recovery, by offset.
pub(super) struct Files {
    /// The base offsets of the segments, sorted.
    pub(super) bases: Vec<Offset>,
    pub(super) snapshots: BTreeSet<Offset>,
    /// The base offsets of the segments with an index of aborted transactions, sorted.
    pub(super) transaction_indexes: Vec<Offset>,
    pub(super) tiered_start: Offset,
    /// Transaction indexes without a segment. They stay while the log is offline, because skipping that segment needs them.
    pub(super) orphans: Vec<Offset>,
}

impl Files {
    /// Selects the files by name, after completing an interrupted compaction and removing leftovers of earlier processes.
    pub(super) fn select(names: &[String], disk: &Disk, directory: &Path) -> Result<Files, Error> {
        let finished = swap::finish(disk, directory, names)?;
        let names = finished.as_deref().unwrap_or(names);
        let offsets = |ending| names.iter().filter_map(move |name| segment::parse_file_name(name, ending));
        let mut bases: Vec<Offset> = offsets(segment::LOG).collect();
        bases.sort_unstable();
        let snapshots = offsets(segment::SNAPSHOT).collect();
        let (mut transaction_indexes, orphans): (Vec<_>, _) =
            offsets(segment::TRANSACTION_INDEX).partition(|base| bases.binary_search(base).is_ok());
        transaction_indexes.sort_unstable();
        for name in names {
            let is_leftover = [segment::DELETED, swap::CLEANED, ".tmp"].iter().any(|end| name.ends_with(end));
            let indexed =
                [segment::INDEX, segment::TIME_INDEX].iter().find_map(|ending| segment::parse_file_name(name, ending));
            if is_leftover || indexed.is_some_and(|base| bases.binary_search(&base).is_err()) {
                checkpoint::remove(disk, &directory.join(name))?;
            }
        }
        let is_tiered = names.iter().any(|name| name == TIERED);
        let tiered_start = match if is_tiered { tiered::read_start(directory)? } else { Some(tiered::NOT_TIERED) } {
            Some(start) => start,
            // If the epochs are lost too, the leader corrects this from the bucket.
            None => super::epochs::oldest_start(directory)?.unwrap_or(Offset::ZERO),
        };
        Ok(Files { bases, snapshots, transaction_indexes, tiered_start, orphans })
    }
}
