//! `klamm.restored`: shows that a controller has started from a copy, and has not been in a working quorum since. It has
//! the word `moved` after a move. After a restore, it has the stamp of the backup as JSON, or is empty.
//!
//! `klamm.boot` shows a copy only at its first start, which may end before the first election.

use crate::runtime::Disk;
use crate::runtime::logging::warn;
use crate::types::BackupStamp;
use crate::{CopyKind, DataDirectory, checkpoint};
use std::path::PathBuf;

const FILE_NAME: &str = "klamm.restored";
const MOVED: &[u8] = b"moved";

/// The duty of a copied controller to skip producer ids, and to note a restore in the metadata.
#[derive(Clone, Debug)]
pub struct RestoreMark {
    disk: Disk,
    path: PathBuf,
    /// Whether producers must be fenced.
    pub kind: CopyKind,
    /// `None` for a plain copy, and for a backup with `--force`.
    pub stamp: Option<BackupStamp>,
}

impl RestoreMark {
    /// Marks a directory at its first start from a copy, or finds the mark of an earlier start.
    pub fn open(directory: &DataDirectory) -> Option<RestoreMark> {
        let (disk, path) = (directory.disk().clone(), directory.path().join(FILE_NAME));
        let earlier = path.exists().then(|| {
            let contents = std::fs::read(&path).unwrap_or_default();
            let kind = if contents == MOVED { CopyKind::Move } else { CopyKind::Restore };
            RestoreMark { disk: disk.clone(), path: path.clone(), kind, stamp: serde_json::from_slice(&contents).ok() }
        });
        let Some(kind) = directory.copy_kind() else { return earlier };
        // A move must not hide a restore that is not recorded yet.
        if kind == CopyKind::Move && earlier.is_some() {
            return earlier;
        }
        let mark = RestoreMark { disk, path, kind, stamp: directory.backup_stamp() };
        let contents = match kind {
            CopyKind::Move => Some(MOVED.to_vec()),
            CopyKind::Restore => mark.stamp.map(|stamp| serde_json::to_vec(&stamp).expect("a stamp is valid JSON")),
        };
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

    fn run(root: &tempfile::TempDir) -> Option<RestoreMark> {
        let directory = DataDirectory::open(root.path(), BrokerId(1)).unwrap();
        let mark = RestoreMark::open(&directory);
        directory.save_boot_record(Vec::new).unwrap();
        directory.close(&[]).unwrap();
        mark
    }

    fn copy(root: &tempfile::TempDir, names: &[&str]) -> tempfile::TempDir {
        let copy = tempfile::tempdir().unwrap();
        names.iter().for_each(|name| _ = fs::copy(root.path().join(name), copy.path().join(name)).unwrap());
        copy
    }

    #[test]
    fn a_copy_stays_marked_with_its_kind_until_the_mark_is_removed() {
        let original = tempfile::tempdir().unwrap();
        assert!(run(&original).is_none());
        assert!(run(&original).is_none());
        let names = ["klamm.boot", ".kafka_cleanshutdown", FILE_NAME];
        for (copied, kind) in [(&names[..2], CopyKind::Move), (&names[..1], CopyKind::Restore)] {
            let first = copy(&original, copied);
            assert_eq!(run(&first).unwrap().kind, kind);
            assert_eq!(run(&first).unwrap().kind, kind, "after a restart");
            let moved = copy(&first, &names);
            assert_eq!(run(&moved).unwrap().kind, kind, "after a move");
            run(&moved).unwrap().remove();
            assert!(run(&moved).is_none());
        }
    }
}
