//! Tells the files that a broker has written from copies of them, by inode numbers and timestamps.
//!
//! A copy in another place has another inode number. A copy over the original may keep it, but no tool can set the time of an inode's last
//! change (ctime). `chown` and `chmod` move that time too, so the original can be mistaken for a copy, which callers must tolerate.

use crate::directory::partition_directory;
use crate::segment;
use crate::system::FileStatus;
use std::path::Path;

/// How far the two times of a file may differ after one change: `fallocate` sets them at its start and at its end.
const CHANGE_NANOS_MAX: i128 = 100_000_000;

/// The word with which a file names itself.
pub(crate) fn identity(file: &FileStatus) -> String {
    file.number.to_string()
}

/// Whether a file is the one that has written this [`identity`] into itself.
pub(crate) fn has_identity(file: &FileStatus, written: &str) -> bool {
    identity(file) == written
}

/// Whether a file was modified before it was created, as after `cp -a`, `rsync -a` or `tar`. `chown` changes neither time.
pub(crate) fn is_backdated(path: &Path) -> bool {
    let lead = path.metadata().ok().and_then(|file| file.created().ok()?.duration_since(file.modified().ok()?).ok());
    lead.is_some_and(|lead| lead.as_nanos() as i128 > CHANGE_NANOS_MAX)
}

/// Whether a partition's directory or its last segment got an earlier time of modification after `since`, as from `cp -a`, `rsync -a` or
/// `tar`. A broker sets that time only for older segments.
pub(crate) fn was_restored(directory: &Path, since: i128) -> bool {
    let names = partition_directory::names(directory).ok().flatten().unwrap_or_default();
    let last = names.iter().filter_map(|name| segment::parse_file_name(name, segment::LOG)).max();
    let last = last.map(|base_offset| segment::file_path(directory, base_offset, segment::LOG));
    let mut found = last.as_deref().into_iter().chain([directory]).filter_map(|path| FileStatus::at(path).ok());
    found.any(|file| file.changed_at > since.max(file.modified_at + CHANGE_NANOS_MAX))
}

/// Whether the file with a partition's topic id was written after `since`. A broker writes it only when it creates the directory.
pub(crate) fn was_created(directory: &Path, since: i128) -> bool {
    FileStatus::at(&directory.join(partition_directory::METADATA)).is_ok_and(|file| file.changed_at > since)
}
