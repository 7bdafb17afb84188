//! State that all logs of a data directory share.

use crate::Tuning;
use crate::file_system::FileSystemSync;
use crate::layout::created_directories::CreatedDirectories;
use crate::runtime::Disk;
use crate::segment::file_cache::FileCache;
use crate::segment::own_files::OwnFiles;
use crate::space::disk_reserve::DiskReserve;
use std::sync::Arc;
use tokio::sync::watch;

/// The disk, its limits, and the files that all logs of a data directory have open.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) disk: Disk,
    pub(crate) file_system: FileSystemSync,
    pub(crate) created: CreatedDirectories,
    pub(crate) tuning: Tuning,
    pub(crate) files: FileCache,
    pub(crate) own_files: OwnFiles,
    /// Each [`FileSlice`](crate::runtime::FileSlice) has a reference.
    pub(crate) slices: Arc<()>,
    pub(crate) disk_reserve: Arc<DiskReserve>,
    /// Changes when a log fails.
    pub(crate) failures: watch::Sender<()>,
}
