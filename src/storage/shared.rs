//! State that all logs of a data directory share.

use crate::Tuning;
use crate::created_directories::CreatedDirectories;
use crate::directory::disk_reserve::DiskReserve;
use crate::file_system::FileSystemSync;
use crate::journal::JournalState;
use crate::runtime::Disk;
use crate::segment::file_cache::FileCache;
use crate::segment::own_files::OwnFiles;
use std::sync::Arc;
use tokio::sync::watch;

/// The disk, its limits, and the files that all logs of a data directory have open.
#[derive(Debug)]
pub(super) struct Shared {
    pub(super) disk: Disk,
    pub(super) file_system: FileSystemSync,
    pub(super) journal: JournalState,
    pub(super) created: CreatedDirectories,
    pub(super) tuning: Tuning,
    pub(super) files: FileCache,
    pub(super) own_files: OwnFiles,
    /// Each [`FileSlice`](crate::runtime::FileSlice) has a reference.
    pub(super) slices: Arc<()>,
    pub(super) disk_reserve: Arc<DiskReserve>,
    /// Changes when a log fails.
    pub(super) failures: watch::Sender<()>,
}
