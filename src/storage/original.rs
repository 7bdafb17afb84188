//! Tells a file that a broker has written from a copy of it, by its inode number. A copy over the original may keep that number.

use crate::system::FileStatus;

/// The word with which a file names itself.
pub(crate) fn identity(file: &FileStatus) -> String {
    file.number.to_string()
}

/// Whether a file is the one that has written this [`identity`] into itself.
pub(crate) fn has_identity(file: &FileStatus, written: &str) -> bool {
    identity(file) == written
}
