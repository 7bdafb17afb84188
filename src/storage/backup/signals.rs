//! Signals between a backup and a running broker. Each is a shared lock on a directory, which needs no write access and ends with its process.
//!
//! | directory | held by | meaning |
//! |---|---|---|
//! | the data directory | a backup | it waits for a pause in the transactions |
//! | that of the metadata log | a broker of a cluster with transactions | this log is up to date |
//!
//! Windows has none.

use std::fs::{File, TryLockError};
use std::io;
use std::path::Path;

/// One of the locks.
#[derive(Debug)]
pub struct BackupSignal {
    directory: File,
    is_held: bool,
}

impl BackupSignal {
    /// Takes no lock yet.
    ///
    /// # Errors
    /// The directory cannot be opened.
    pub fn open(directory: &Path) -> io::Result<BackupSignal> {
        Ok(BackupSignal { directory: File::open(directory)?, is_held: false })
    }

    /// Whether any process holds the lock. Blocks on the disk.
    pub fn is_raised(directory: &Path) -> bool {
        let Ok(file) = File::open(directory) else { return false };
        // An exclusive lock is that of another program.
        let is_raised = matches!(file.try_lock(), Err(TryLockError::WouldBlock)) && file.try_lock_shared().is_ok();
        // A forked child may share the descriptor.
        let _ = file.unlock();
        is_raised
    }

    /// To be repeated, because it fails while the other side checks.
    pub fn raise(&mut self) {
        self.is_held = self.is_held || self.directory.try_lock_shared().is_ok();
    }

    /// Releases the lock.
    pub fn lower(&mut self) {
        self.is_held = self.is_held && self.directory.unlock().is_err();
    }
}
