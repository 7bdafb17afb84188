//! Reads files without waiting for the disk where waiting is not allowed.
//!
//! Invariants:
//! * with [`ReadMode::Memory`], a read never waits for the disk, except for the time to request a page from it (`preadv2` with `RWF_NOWAIT`).
//!   If the file system does not support this, data is read as if it were in memory;
//! * for data that is sent or mapped instead of read, one system call (`cachestat`) checks in advance whether it is in memory. On older
//!   kernels, the last byte stands for all;
//! * reads are reported to a [`DiskWatcher`](super::DiskWatcher), which may delay them or make the data appear not to be in memory.
//!
//! Called by `storage` and by [`FileSlice`](super::FileSlice). Reads may bypass this module where waiting is always allowed, such as at
//! startup and in retention.

use super::{Disk, ReadMode};
use crate::runtime::logging::debug;
use crate::system::{self, FileExt};
use std::fs::File;
use std::io;
use std::sync::Once;

/// Reads files in a [`ReadMode`]. Cheap to clone. The default reads from the system's disk.
#[derive(Clone, Debug, Default)]
pub struct FileReader {
    disk: Disk,
    read_mode: ReadMode,
}

/// The error of a read that is limited to memory when the data is only on disk.
pub fn not_in_memory() -> io::Error {
    io::ErrorKind::WouldBlock.into()
}

impl FileReader {
    /// A reader for the files of `disk`.
    pub fn new(disk: &Disk, read_mode: ReadMode) -> FileReader {
        FileReader { disk: disk.clone(), read_mode }
    }

    /// The disk whose files are read.
    pub fn disk(&self) -> &Disk {
        &self.disk
    }

    /// How far reads go.
    pub fn read_mode(&self) -> ReadMode {
        self.read_mode
    }

    /// Fills `bytes` from `file`, starting at `position`.
    ///
    /// # Errors
    /// Errors of the system, `UnexpectedEof`, or `WouldBlock` if some of the data is out of reach.
    pub fn read_exact_at(&self, file: &File, bytes: &mut [u8], position: u64) -> io::Result<()> {
        self.disk.reads(file, position..position + bytes.len() as u64, self.read_mode)?;
        match self.read_mode {
            ReadMode::Disk => file.read_exact_at(bytes, position),
            ReadMode::Memory => read_from_memory(file, bytes, position),
        }
    }
}

impl Disk {
    /// Whether a range of a file is completely in memory. Does not block.
    pub fn is_in_memory(&self, file: &File, position: u64, length: u64) -> bool {
        if self.reads(file, position..position + length, ReadMode::Memory).is_err() {
            return false;
        }
        length == 0
            || system::is_cached(file, position, length).unwrap_or_else(|error| {
                static TOLD: Once = Once::new();
                TOLD.call_once(
                    || debug!(%error, "cachestat is not available; checking only the last byte of each range"),
                );
                ends_in_memory(file, position + length)
            })
    }

    /// Reads a range of a file into the page cache and waits for it.
    ///
    /// # Errors
    /// Errors of the system.
    pub fn bring_in(&self, file: &File, position: u64, length: u64) -> io::Result<()> {
        self.reads(file, position..position + length, ReadMode::Disk)?;
        let (mut at, end) = (position, position + length);
        while at < end {
            match system::bring_in(file, at, end - at)? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                count => at += count as u64,
            }
        }
        Ok(())
    }
}

/// Whether the last byte is in memory. A file that is read in order is then in memory up to it.
fn ends_in_memory(file: &File, end: u64) -> bool {
    read_from_memory(file, &mut [0], end - 1).is_ok()
}

fn read_from_memory(file: &File, bytes: &mut [u8], position: u64) -> io::Result<()> {
    let mut read = 0;
    while read < bytes.len() {
        match system::read_cached_at(file, &mut bytes[read..], position + read as u64)? {
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            count => read += count,
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::DiskWatcher;
    use rustix::fs::{Advice, fadvise};
    use std::io::Write;
    use std::ops::Range;
    use std::sync::Arc;

    const MIB: u64 = 1 << 20;

    #[test]
    fn the_end_of_a_range_is_in_memory_whatever_precedes_it() {
        let file = tempfile::tempfile().unwrap();
        file.write_all_at(&vec![1; 1 << 20], 0).unwrap();
        file.sync_all().unwrap();
        // On a disk, this evicts the file, and only its last page returns, because read-ahead is disabled.
        fadvise(&file, 0, None, Advice::DontNeed).unwrap();
        fadvise(&file, 0, None, Advice::Random).unwrap();
        Disk::system().bring_in(&file, MIB - 1, 1).unwrap();
        assert!(ends_in_memory(&file, MIB));
    }

    #[test]
    fn a_file_that_ends_too_early_fails_at_any_reach() {
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(b"gorge").unwrap();
        for read_mode in [ReadMode::Memory, ReadMode::Disk] {
            let read = FileReader::new(&Disk::system(), read_mode).read_exact_at(&file, &mut [0; 6], 0);
            assert_eq!(read.unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
        }
        assert_eq!(Disk::system().bring_in(&file, 0, 6).unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
    }

    #[derive(Debug)]
    struct OnDiskOnly;

    impl DiskWatcher for OnDiskOnly {
        fn reads(&self, _: &File, _: Range<u64>, read_mode: ReadMode) -> io::Result<()> {
            if read_mode == ReadMode::Memory { Err(not_in_memory()) } else { Ok(()) }
        }
    }

    #[test]
    fn a_watcher_can_make_a_file_appear_not_to_be_in_memory() {
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(b"gorge").unwrap();
        let disk = Disk::watched(Arc::new(OnDiskOnly));
        assert!(!disk.is_in_memory(&file, 0, 5));
        disk.bring_in(&file, 0, 5).unwrap();
        let read = |read_mode| FileReader::new(&disk, read_mode).read_exact_at(&file, &mut [0; 5], 0);
        assert_eq!(read(ReadMode::Memory).unwrap_err().kind(), io::ErrorKind::WouldBlock);
        read(ReadMode::Disk).unwrap();
    }
}
