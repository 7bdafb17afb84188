//! Detects that the path of a directory has come to lead to another one, as when a volume is mounted over a broker's data directory.
//!
//! Files are opened by their paths, so the broker would otherwise overwrite that volume's segments. Called by [`Disk`](super::Disk).

use crate::runtime::logging::error;
use crate::system::FileStatus;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

/// A path, and the directory that it led to when it was first used.
#[derive(Debug)]
pub(super) struct PinnedDirectory {
    path: PathBuf,
    device_and_inode: OnceLock<(u64, u64)>,
    /// The result of the last check, so that a replacement is logged once.
    was_replaced: AtomicBool,
}

impl PinnedDirectory {
    /// The directory need not exist yet.
    pub(super) fn new(path: PathBuf) -> PinnedDirectory {
        PinnedDirectory { path, device_and_inode: OnceLock::new(), was_replaced: AtomicBool::new(false) }
    }

    /// Checks a path that is about to be changed.
    ///
    /// # Errors
    /// The path is in this directory, and the directory was replaced.
    pub(super) fn check(&self, changed: &Path) -> io::Result<()> {
        if !changed.starts_with(&self.path) {
            return Ok(());
        }
        // The dot triggers an automatic mount. If the directory is missing, the change creates it or reports the error.
        let Ok(status) = FileStatus::at(&self.path.join(".")) else { return Ok(()) };
        let current = (status.device, status.number);
        let is_replaced = *self.device_and_inode.get_or_init(|| current) != current;
        let was_replaced = self.was_replaced.swap(is_replaced, Ordering::Relaxed);
        if !is_replaced {
            return Ok(());
        }
        if !was_replaced {
            error!(
                path = %self.path.display(),
                "directory was replaced while the broker ran, for example by a mount. The broker's files are in the original \
                 directory. Stop the broker, put the right directory at this path, and start the broker again"
            );
        }
        Err(io::Error::other(format!(
            "{} was replaced while the broker ran, for example by a mount; restart the broker with the right directory",
            self.path.display()
        )))
    }
}
