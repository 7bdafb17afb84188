//! A range of an open file, which `storage` returns and `net` sends without copying it.
//!
//! Invariants: the bytes in the range never change while the slice exists, and the file stays open.

use super::Disk;
use crate::system::FileExt;
use std::fs::File;
use std::io;
use std::sync::Arc;

/// The maximum that is read into memory at once, because reading occupies a processor and a permit that others wait for.
const BROUGHT_IN_BYTES: u64 = 256 << 10;

/// `length` bytes of `file`, starting at `position`. Cheap to clone.
#[derive(Clone, Debug)]
pub struct FileSlice {
    /// The open file.
    pub file: Arc<File>,
    /// The position of the first byte in the file.
    pub position: u64,
    /// The number of bytes.
    pub length: u64,
    /// The disk that contains the file.
    pub disk: Disk,
    /// Whether the bytes are known to be in memory.
    pub presence: Presence,
    /// Counts the slices that keep a file open, by its references.
    pub count: Arc<()>,
}

/// Whether bytes of a file are known to be in memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Presence {
    /// They are in memory, because they were not flushed to disk yet.
    Certain,
    /// They may have been evicted, so check before sending.
    Unknown,
}

impl FileSlice {
    /// The number of bytes at the start of the slice that can usually be sent without waiting for the disk. A missing page only affects the
    /// bytes near it and after it.
    pub fn present_bytes(&self) -> u64 {
        let mut asked = self.length;
        while self.presence == Presence::Unknown && !self.disk.is_in_memory(&self.file, self.position, asked) {
            if asked <= BROUGHT_IN_BYTES {
                return 0;
            }
            asked /= 2;
        }
        asked
    }

    /// Reads bytes at the start of the slice into memory and waits for them. Returns their number.
    ///
    /// # Errors
    /// Errors of reading the file.
    pub fn bring_in(&self) -> io::Result<u64> {
        let stretch = self.length.min(BROUGHT_IN_BYTES);
        self.disk.bring_in(&self.file, self.position, stretch).map(|()| stretch)
    }

    /// Appends the bytes of the slice to `out`.
    ///
    /// # Errors
    /// Errors of reading the file, or `UnexpectedEof` if it ends within the slice. `out` is then unchanged.
    pub fn read_into(&self, out: &mut Vec<u8>) -> io::Result<()> {
        let start = out.len();
        out.resize(start + usize::try_from(self.length).map_err(io::Error::other)?, 0);
        let read = self.file.read_exact_at(&mut out[start..], self.position);
        if read.is_err() {
            out.truncate(start);
        }
        read
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::{DiskWatcher, ReadMode, not_in_memory};
    use std::io::Write;
    use std::ops::Range;

    /// Makes one byte appear not to be in memory.
    #[derive(Debug)]
    struct Hole(u64);

    impl DiskWatcher for Hole {
        fn reads(&self, _: &File, bytes: Range<u64>, _: ReadMode) -> io::Result<()> {
            if bytes.contains(&self.0) { Err(not_in_memory()) } else { Ok(()) }
        }
    }

    #[test]
    fn a_missing_page_does_not_affect_all_bytes_before_it() {
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(&[0; 1 << 20]).unwrap();
        let file = Arc::new(file);
        for (hole, present) in [(2 << 20, 1 << 20), (600 << 10, 512 << 10), (300 << 10, 256 << 10), (1000, 0)] {
            let (disk, presence) = (Disk::watched(Arc::new(Hole(hole))), Presence::Unknown);
            let slice =
                FileSlice { file: file.clone(), position: 0, length: 1 << 20, disk, presence, count: Arc::default() };
            assert_eq!(slice.present_bytes(), present, "{hole}");
        }
    }
}
