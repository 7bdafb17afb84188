//! Which file systems support memory maps for appends, and which can sync many logs with one call.

use crate::Allocation;
use crate::runtime::Disk;
use crate::runtime::logging::{info, warn};
use crate::system::{self, FileStatus};
use parking_lot::Mutex;
use std::fs::File;
use std::path::Path;

/// Whether to preallocate segments in a directory: `wanted`, unless the file system rules it out.
pub(super) fn allocation_for(path: &Path, wanted: Allocation) -> Allocation {
    let Some(name) = system::file_system_without_maps(path) else { return wanted };
    info!(path = %path.display(), file_system = name, "appends use positioned writes, without a memory map");
    Allocation::Never
}

/// Syncs the whole file system of a data directory.
#[derive(Debug)]
pub(super) struct FileSystemSync {
    /// Opened before the first write, so that a sync reports every failed write-back.
    directory: Option<File>,
    device: u64,
    /// Locked during a sync, because only one call reports an error.
    is_reliable: Mutex<bool>,
}

impl FileSystemSync {
    pub(super) fn open(path: &Path) -> std::io::Result<FileSystemSync> {
        Ok(FileSystemSync {
            directory: system::open_file_system(path)?,
            device: FileStatus::at(path)?.device,
            is_reliable: Mutex::new(system::is_synced_as_a_whole(path)),
        })
    }

    /// Whether [`sync`](Self::sync) may replace the syncs of single files.
    pub(super) fn is_reliable(&self) -> bool {
        *self.is_reliable.lock()
    }

    /// `false` for a directory that is a link to another file system, or its mount point.
    pub(super) fn contains(&self, directory: &Path) -> bool {
        FileStatus::at(directory).is_ok_and(|found| found.device == self.device)
    }

    /// Returns whether all earlier changes are certainly durable. If not, only a sync of each file shows which one has failed.
    pub(super) fn sync(&self, disk: &Disk) -> bool {
        let Some(directory) = &self.directory else { return false };
        let mut is_reliable = self.is_reliable.lock();
        if let Err(error) = disk.sync_file_system(directory) {
            warn!(%error, "could not sync the file system; syncing each log");
            *is_reliable = false;
        }
        *is_reliable
    }
}
