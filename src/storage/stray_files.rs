//! Counts the files and directories that were set aside in a data directory. They stay until an operator removes them.

use crate::layout::partition_directory::{STRAY, TRUNCATED};
use crate::segment::LOST;
use std::fs;
use std::io;
use std::path::Path;

/// What Klamm has set aside and never removes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StrayFiles {
    /// Directories of partitions that were deleted or moved, and of records that were never committed.
    pub strays: u64,
    /// Files with the end of a damaged log.
    pub lost_files: u64,
    /// Directories with records that a follower has set aside.
    pub truncated: u64,
}

impl StrayFiles {
    /// Searches all partition directories. Blocks on the disk.
    ///
    /// # Errors
    /// The data directory cannot be read. A subdirectory that is removed meanwhile counts as empty.
    pub fn count(data: &Path) -> io::Result<StrayFiles> {
        let mut stray_files = StrayFiles::default();
        for entry in fs::read_dir(data)? {
            let entry = entry?;
            if entry.file_name().to_string_lossy().ends_with(TRUNCATED) {
                stray_files.truncated += 1;
            } else if entry.file_name().to_string_lossy().ends_with(STRAY) {
                stray_files.strays += 1;
            } else if let Ok(files) = fs::read_dir(entry.path()) {
                let is_lost = |file: &fs::DirEntry| file.file_name().to_string_lossy().ends_with(LOST);
                stray_files.lost_files += files.flatten().filter(is_lost).count() as u64;
            }
        }
        Ok(stray_files)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_and_directories_that_were_set_aside_are_counted() {
        let data = tempfile::tempdir().unwrap();
        for directory in ["a-0", "b-0.0123-stray", "c-0", "c-0.4567-truncated-stray"] {
            fs::create_dir(data.path().join(directory)).unwrap();
        }
        for file in ["meta.properties", "a-0/1.log.lost", "a-0/1.index.lost", "a-0/1.log", "b-0.0123-stray/1.log.lost"]
        {
            fs::write(data.path().join(file), "").unwrap();
        }
        assert_eq!(StrayFiles::count(data.path()).unwrap(), StrayFiles { strays: 1, lost_files: 2, truncated: 1 });
        assert!(StrayFiles::count(&data.path().join("none")).is_err());
    }
}
