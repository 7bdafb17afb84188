//! Replaces several files of a closed log in one step.
//!
//! The new files end in `.repaired.tmp`, so recovery removes them. But once `klamm.repair` exists, it completes the exchange instead: it
//! removes the files that are listed there, and renames the new ones.

use crate::layout::partition_directory;
use crate::runtime::Disk;
use crate::{Error, checkpoint};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

pub(crate) const FILE_NAME: &str = "klamm.repair";
pub(crate) const STAGED: &str = ".repaired.tmp";

/// The name under which the replacement of a file is written and synced.
pub(super) fn staged(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(STAGED);
    name.into()
}

/// Puts all staged files in place, and removes the `old` ones that have no replacement.
pub(super) fn commit(disk: &Disk, directory: &Path, old: &[PathBuf]) -> Result<(), Error> {
    let removed = old.iter().filter(|path| !staged(path).exists()).filter_map(|path| path.file_name());
    let lines = String::from_iter(removed.map(|name| format!("{}\n", name.display())));
    checkpoint::sync_directory(disk, directory)?;
    checkpoint::replace(disk, &directory.join(FILE_NAME), lines.as_bytes())?;
    complete(disk, directory)
}

/// Completes an interrupted exchange in a directory with these `names`. Returns the names that it has then.
pub(crate) fn resume(disk: &Disk, directory: &Path, names: Vec<String>) -> Result<Vec<String>, Error> {
    if names.iter().all(|name| name != FILE_NAME) {
        return Ok(names);
    }
    complete(disk, directory)?;
    partition_directory::sorted_names(directory)
}

fn complete(disk: &Disk, directory: &Path) -> Result<(), Error> {
    let listed = checkpoint::read_or_empty(&directory.join(FILE_NAME))?;
    let removed = BTreeSet::from_iter(listed.split(|byte| *byte == b'\n'));
    for name in partition_directory::sorted_names(directory)? {
        let path = directory.join(&name);
        if let Some(target) = name.strip_suffix(STAGED) {
            disk.rename(&path, &directory.join(target)).map_err(Error::io("rename", &path))?;
        } else if removed.contains(name.as_bytes()) {
            checkpoint::remove(disk, &path)?;
        }
    }
    checkpoint::sync_directory(disk, directory)?;
    checkpoint::remove(disk, &directory.join(FILE_NAME))?;
    checkpoint::sync_directory(disk, directory)
}
