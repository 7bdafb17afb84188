//! Tells the files that a broker has written from copies of them, by inode numbers and timestamps.
//!
//! A copy in another place has another inode number. A copy over the original may keep it, but no tool can set the time of an inode's last
//! change (ctime). `chown` and `chmod` move that time too, so the original can be mistaken for a copy, which callers must tolerate.

use crate::storage::directory::partition_directory;
use crate::storage::segment;
use std::fs::Metadata;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// How far the two times of a file may differ after one change: `fallocate` sets them at its start and at its end.
const CHANGE_NANOS_MAX: i128 = 100_000_000;

/// The word with which a file names itself.
pub(in crate::storage) fn identity(file: &Metadata) -> String {
    file.ino().to_string()
}

/// Whether a file is the one that has written this [`identity`] into itself.
pub(super) fn has_identity(file: &Metadata, written: &str) -> bool {
    identity(file) == written
}

/// When the inode last changed, in nanoseconds.
pub(super) fn changed_at(file: &Metadata) -> i128 {
    nanos(file.ctime(), file.ctime_nsec())
}

/// When the contents last changed, in nanoseconds. Tools that copy files can restore this time.
pub(super) fn modified_at(file: &Metadata) -> i128 {
    nanos(file.mtime(), file.mtime_nsec())
}

/// Whether a partition's directory or its last segment got an earlier time of modification after `since`, as from `cp -a`, `rsync -a` or
/// `tar`. A broker sets that time only for older segments.
pub(super) fn was_restored(directory: &Path, since: i128) -> bool {
    let names = partition_directory::names(directory).ok().flatten().unwrap_or_default();
    let last = names.iter().filter_map(|name| segment::parse_file_name(name, segment::LOG)).max();
    let last = last.map(|base_offset| segment::file_path(directory, base_offset, segment::LOG));
    let mut found = last.as_deref().into_iter().chain([directory]).filter_map(|path| path.metadata().ok());
    found.any(|file| changed_at(&file) > since.max(modified_at(&file) + CHANGE_NANOS_MAX))
}

/// Whether the file with a partition's topic id was written after `since`. A broker writes it only when it creates the directory.
pub(super) fn was_created(directory: &Path, since: i128) -> bool {
    directory.join(partition_directory::METADATA).metadata().is_ok_and(|file| changed_at(&file) > since)
}

fn nanos(seconds: i64, nanos: i64) -> i128 {
    i128::from(seconds) * 1_000_000_000 + i128::from(nanos)
}
