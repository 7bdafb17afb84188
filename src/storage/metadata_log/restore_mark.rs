//! `klamm.restored`: an empty file that shows that a controller has started from a copy, and has not been in a working quorum since.
//!
//! `klamm.boot` shows a copy only at its first start, which may end before the first election.

use crate::runtime::Disk;
use crate::runtime::logging::warn;
use crate::{DataDirectory, checkpoint};
use std::path::PathBuf;

const FILE_NAME: &str = "klamm.restored";

/// The duty of a restored controller to skip producer ids.
#[derive(Clone, Debug)]
pub struct RestoreMark {
    disk: Disk,
    path: PathBuf,
}

impl RestoreMark {
    /// Marks a directory at its first start from a copy, or finds the mark of an earlier start.
    pub fn open(directory: &DataDirectory) -> Option<RestoreMark> {
        let mark = RestoreMark { disk: directory.disk().clone(), path: directory.path().join(FILE_NAME) };
        if !directory.provenance().is_restored() {
            return mark.path.exists().then_some(mark);
        }
        if let Err(error) = checkpoint::replace(&mark.disk, &mark.path, b"") {
            warn!(%error, "could not record that the data directory was restored");
        }
        Some(mark)
    }

    /// Removes the file. If it stays, the next start only skips producer ids again. Blocks.
    pub fn remove(&self) {
        if let Err(error) = checkpoint::remove(&self.disk, &self.path) {
            warn!(%error, "could not remove the mark of a restored data directory");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::BrokerId;
    use std::fs;

    #[test]
    fn a_copy_of_a_stopped_directory_stays_marked_until_the_mark_is_removed() {
        let (original, copy) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let run = |root: &tempfile::TempDir| {
            let directory = DataDirectory::open(root.path(), BrokerId(1)).unwrap();
            let mark = RestoreMark::open(&directory);
            directory.save_boot_record(Vec::new).unwrap();
            directory.close(&[]).unwrap();
            mark
        };
        assert!(run(&original).is_none());
        assert!(run(&original).is_none());
        for name in ["klamm.boot", ".kafka_cleanshutdown"] {
            fs::copy(original.path().join(name), copy.path().join(name)).unwrap();
        }
        assert!(run(&copy).is_some());
        run(&copy).expect("the mark survives a restart").remove();
        assert!(run(&copy).is_none());
    }
}
