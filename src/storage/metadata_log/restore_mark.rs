//! `klamm.restored`: shows that a controller has started from a copy, and has not been in a working quorum since. It has the
//! stamp of a backup as JSON, or is empty.
//!
//! `klamm.boot` shows a copy only at its first start, which may end before the first election.

use crate::runtime::Disk;
use crate::runtime::logging::warn;
use crate::types::BackupStamp;
use crate::{DataDirectory, checkpoint};
use std::path::PathBuf;

const FILE_NAME: &str = "klamm.restored";

/// The duty of a restored controller to skip producer ids, and to note its backup in the metadata.
#[derive(Clone, Debug)]
pub struct RestoreMark {
    disk: Disk,
    path: PathBuf,
    /// `None` for a plain copy, and for a backup with `--force`.
    pub stamp: Option<BackupStamp>,
}

impl RestoreMark {
    /// Marks a directory at its first start from a copy, or finds the mark of an earlier start.
    pub fn open(directory: &DataDirectory) -> Option<RestoreMark> {
        let (disk, path) = (directory.disk().clone(), directory.path().join(FILE_NAME));
        if !directory.provenance().is_restored() {
            let stamp = std::fs::read(&path).ok().and_then(|contents| serde_json::from_slice(&contents).ok());
            return path.exists().then_some(RestoreMark { disk, path, stamp });
        }
        let mark = RestoreMark { disk, path, stamp: directory.backup_stamp() };
        let contents = mark.stamp.map(|stamp| serde_json::to_vec(&stamp).expect("a stamp is valid JSON"));
        if let Err(error) = checkpoint::replace(&mark.disk, &mark.path, &contents.unwrap_or_default()) {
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
