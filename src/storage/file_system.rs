//! Which file systems support memory maps for appends, and which can sync many logs with one call.

use crate::runtime::Disk;
use crate::storage::Allocation;
use parking_lot::Mutex;
use std::fs::File;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use tracing::{info, warn};

/// File systems on which a store through a memory map could fail although its blocks were allocated, because they copy on write or
/// the blocks are on another machine. The numbers are those of `linux/magic.h`.
const NEVER_MAPPED: [(u64, &str); 9] = [
    (0x9123_683e, "btrfs"),
    (0x2fc1_2fc1, "zfs"),
    (0xca45_1a4e, "bcachefs"),
    (0x6969, "nfs"),
    (0xff53_4d42, "cifs"),
    (0xfe53_4d42, "smb2"),
    (0x6573_5546, "fuse"),
    (0x0102_1997, "9p"),
    (0x00c3_6400, "ceph"),
];

/// File systems on which `syncfs` does as much as a sync of each file: ext4, XFS and tmpfs.
const SYNCED_AS_A_WHOLE: [u64; 3] = [0xef53, 0x5846_5342, 0x0102_1994];
/// Linux reports failed write-backs to `syncfs` since 5.8, and failures of the journal since this version.
const KERNEL_MIN: [u32; 2] = [5, 17];

/// Whether to preallocate segments in a directory: `wanted`, unless the file system rules it out.
pub(super) fn allocation_for(path: &Path, wanted: Allocation) -> Allocation {
    let kind = kind_of(path);
    let Some((_, name)) = NEVER_MAPPED.iter().find(|(magic, _)| *magic == kind) else { return wanted };
    info!(path = %path.display(), file_system = name, "appends use positioned writes, without a memory map");
    Allocation::Never
}

/// Syncs the whole file system of a data directory.
#[derive(Debug)]
pub(super) struct FileSystemSync {
    /// Opened before the first write, so that a sync reports every failed write-back.
    directory: File,
    device: u64,
    /// Locked during a sync, because only one call reports an error.
    is_reliable: Mutex<bool>,
}

impl FileSystemSync {
    pub(super) fn open(path: &Path) -> std::io::Result<FileSystemSync> {
        let directory = File::open(path)?;
        let is_reliable = SYNCED_AS_A_WHOLE.contains(&kind_of(path))
            && reports_errors(&rustix::system::uname().release().to_string_lossy());
        Ok(FileSystemSync { device: directory.metadata()?.dev(), directory, is_reliable: Mutex::new(is_reliable) })
    }

    /// Whether [`sync`](Self::sync) may replace the syncs of single files.
    pub(super) fn is_reliable(&self) -> bool {
        *self.is_reliable.lock()
    }

    /// `false` for a directory that is a link to another file system, or its mount point.
    pub(super) fn contains(&self, directory: &Path) -> bool {
        directory.metadata().is_ok_and(|found| found.dev() == self.device)
    }

    /// Returns whether all earlier changes are certainly durable. If not, only a sync of each file shows which one has failed.
    pub(super) fn sync(&self, disk: &Disk) -> bool {
        let mut is_reliable = self.is_reliable.lock();
        if let Err(error) = disk.sync_file_system(&self.directory) {
            warn!(%error, "could not sync the file system; syncing each log");
            *is_reliable = false;
        }
        *is_reliable
    }
}

fn kind_of(path: &Path) -> u64 {
    rustix::fs::statfs(path).map_or(0, |s| s.f_type as u64 & 0xffff_ffff)
}

fn reports_errors(kernel_release: &str) -> bool {
    kernel_release.split(['.', '-']).map_while(|number| number.parse::<u32>().ok()).ge(KERNEL_MIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_and_unknown_kernels_are_not_trusted() {
        assert_eq!(["5.17.0", "6.1.0-18-amd64", "10.0"].map(reports_errors), [true; 3]);
        assert_eq!(["5.15.0-91-generic", "5.8", "4.19.300", ""].map(reports_errors), [false; 4]);
    }
}
