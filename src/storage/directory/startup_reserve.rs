//! A file with preallocated blocks, so that a broker can start on a full disk: each such start frees a part of it.
//!
//! A start has to write an election and a few entries of the metadata log. The [disk reserve](crate::space::disk_reserve) keeps space for that
//! while the broker runs, but other programs may fill the disk.
//!
//! Invariants: each start on a full disk frees only a part of the file, because others may fill the disk again before the next start. The
//! file grows again only if the disk reserve stays free as well.

use crate::Error;
use crate::runtime::Disk;
use crate::runtime::logging::{debug, warn};
use crate::space::disk_reserve::DiskReserve;
use std::path::{Path, PathBuf};

pub(crate) const FILE_NAME: &str = ".ballast";
pub(super) const RESERVE_BYTES: u64 = 8 * PART_BYTES;
/// The free space that one start needs. It writes little: an entry of the metadata log has one or two KiB, a vote less. But XFS creates no
/// file unless about 190 KiB are free, or 290 KiB with the largest inodes.
const PART_BYTES: u64 = 384 << 10;

#[derive(Debug)]
pub(crate) struct StartupReserve {
    disk: Disk,
    path: PathBuf,
    bytes: u64,
    /// The file system cannot preallocate, so there is no reserve.
    is_refused: bool,
}

impl StartupReserve {
    /// Finds the reserve of a data directory.
    pub(crate) fn find(disk: &Disk, directory: &Path) -> StartupReserve {
        let path = directory.join(FILE_NAME);
        let bytes = path.metadata().map_or(0, |found| found.len());
        StartupReserve { disk: disk.clone(), path, bytes, is_refused: false }
    }

    /// Frees a part of the reserve if the disk is full. Returns whether it did.
    ///
    /// # Errors
    /// The file cannot be shortened.
    pub(crate) fn release(&mut self, directory: &Path) -> Result<bool, Error> {
        let free_bytes = self.disk.space(directory).map_or(u64::MAX, |space| space.free_bytes);
        let is_needed = self.bytes > 0 && free_bytes < PART_BYTES;
        if is_needed {
            self.bytes = self.bytes.saturating_sub(PART_BYTES);
            let file = self.disk.open(&self.path);
            file.and_then(|file| self.disk.set_length(&file, self.bytes)).map_err(Error::io("cut", &self.path))?;
            warn!(free_bytes, left_bytes = self.bytes, "disk full; using a part of the startup reserve");
        }
        Ok(is_needed)
    }

    /// Fills the reserve again if there is space beside the disk reserve. Blocks.
    pub(crate) fn restore(&mut self, disk_reserve: &DiskReserve) {
        if self.is_refused || self.bytes >= RESERVE_BYTES || disk_reserve.free_bytes() < 2 * RESERVE_BYTES {
            return;
        }
        let file = self.disk.open(&self.path).or_else(|_| self.disk.create(&self.path));
        match file.and_then(|file| self.disk.allocate(&file, self.bytes, RESERVE_BYTES)) {
            Ok(()) => self.bytes = RESERVE_BYTES,
            Err(error) => {
                debug!(path = %self.path.display(), %error, "could not preallocate the startup reserve");
                self.is_refused = true;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::{DiskWatcher, Space};
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU64, Ordering};

    #[derive(Debug)]
    struct Free(AtomicU64);

    impl DiskWatcher for Free {
        fn space(&self) -> Option<Space> {
            Some(Space { total_bytes: 1 << 40, free_bytes: self.0.load(Ordering::Relaxed) })
        }
    }

    #[test]
    fn each_start_on_a_full_disk_frees_a_part_and_the_file_grows_again_when_there_is_space() {
        let directory = tempfile::tempdir().unwrap();
        let free = Arc::new(Free(AtomicU64::new(1 << 30)));
        let disk = Disk::watched(free.clone());
        let bytes = || directory.path().join(FILE_NAME).metadata().unwrap().len();
        let disk_reserve = DiskReserve::new(disk.clone(), directory.path(), 1 << 20);
        let open = || {
            let mut reserve = StartupReserve::find(&disk, directory.path());
            reserve.release(directory.path()).unwrap();
            reserve
        };
        open().restore(&disk_reserve);
        assert_eq!(bytes(), RESERVE_BYTES);
        open();
        assert_eq!(bytes(), RESERVE_BYTES, "there is space");
        free.0.store(1000, Ordering::Relaxed);
        for start in 1..=9 {
            open().restore(&disk_reserve);
            assert_eq!(bytes(), RESERVE_BYTES.saturating_sub(start * PART_BYTES), "there is still no space");
        }
        free.0.store((1 << 20) + 2 * RESERVE_BYTES, Ordering::Relaxed);
        open().restore(&disk_reserve);
        assert_eq!(bytes(), RESERVE_BYTES);
    }
}
