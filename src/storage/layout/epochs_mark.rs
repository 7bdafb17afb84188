//! `klamm.epochs`, an empty file: the leader epochs of all logs begin at their log starts, so recovery can detect missing segments by them.
//!
//! Before old segments are deleted, `leader-epoch-checkpoint` and its copy are trimmed and synced.
//!
//! An imported log can have older epochs, which the first start removes. Without the file, recovery checks nothing,
//! so it needs no sync.
//!
//! A refused log gets such a file in its own directory, and stays refused whatever happens to the other logs.
//!
//! Klamm removes the file at `klamm release`, or if it cannot save a log's trimmed epochs. Tiered logs are never checked.
//!
//! If a log loses its first segments, and also this file or both copies of its epochs, the loss looks like retention. If that replica
//! leads, the others and the bucket delete those records too.

use crate::runtime::Disk;
use crate::{Error, checkpoint};
use std::path::Path;

pub(crate) const FILE_NAME: &str = "klamm.epochs";

pub(crate) fn exists(directory: &Path) -> bool {
    directory.join(FILE_NAME).exists()
}

/// Creates the file, unless the disk is full.
pub(crate) fn create(disk: &Disk, directory: &Path) -> Result<(), Error> {
    match checkpoint::replace_unsynced(disk, &directory.join(FILE_NAME), b"") {
        Err(error) if error.is_disk_full() || error.lacks_descriptors() => Ok(()),
        other => other,
    }
}

/// Removes the file durably, which needs no disk space.
pub(crate) fn remove(disk: &Disk, directory: &Path) -> Result<(), Error> {
    checkpoint::remove(disk, &directory.join(FILE_NAME))?;
    match checkpoint::sync_directory(disk, directory) {
        Err(error) if error.is_disk_full() || error.lacks_descriptors() => Ok(()),
        other => other,
    }
}
