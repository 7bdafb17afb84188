//! How tests observe, delay or reject what a [`Disk`](super::Disk) does.

use crate::system::Space;
use std::fmt::Debug;
use std::fs::File;
use std::io::{self, IoSlice};
use std::ops::Range;
use std::path::Path;

/// Whether a read may wait for the disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ReadMode {
    /// Only data in memory is read, because other tasks wait for this thread.
    Memory,
    /// The read may block.
    #[default]
    Disk,
}

/// A change of the disk, or a sync.
#[derive(Debug)]
pub enum Change<'a> {
    /// Creates a file, or truncates an existing one.
    CreateFile(&'a Path),
    /// Creates a directory.
    CreateFolder(&'a Path),
    /// Writes bytes, by a system call or through a memory map.
    Write {
        /// The file.
        file: &'a File,
        /// The position of the first byte.
        position: u64,
        /// The data, in order.
        pieces: &'a [IoSlice<'a>],
    },
    /// Allocates blocks after the end of a file and extends it with zeros to `to`.
    Allocate {
        /// The file.
        file: &'a File,
        /// The new length.
        to: u64,
    },
    /// Allocates blocks after the end of a file without changing its length.
    Reserve {
        /// The file.
        file: &'a File,
    },
    /// Truncates a file or extends it with zeros.
    SetLength {
        /// The file.
        file: &'a File,
        /// The new length.
        length: u64,
    },
    /// Makes the content and length of a file durable.
    SyncFile(&'a File),
    /// Makes the entries of a directory durable.
    SyncFolder(&'a Path),
    /// Makes all files and directories durable.
    SyncFileSystem,
    /// Renames a file or directory, replacing the target.
    Rename {
        /// The old path.
        from: &'a Path,
        /// The new path.
        to: &'a Path,
    },
    /// Removes a file.
    RemoveFile(&'a Path),
    /// Removes an empty directory.
    RemoveFolder(&'a Path),
}

/// Observes all changes of a disk and may reject them. By default, it accepts everything.
pub trait DiskWatcher: Debug + Send + Sync {
    /// Called before a change. An error prevents the change and is returned to the caller.
    ///
    /// # Errors
    /// The error that the disk should appear to return.
    fn before(&self, change: &Change<'_>) -> io::Result<()> {
        let _ = change;
        Ok(())
    }

    /// Called after a change.
    fn after(&self, change: &Change<'_>) {
        let _ = change;
    }

    /// Called before a read that may have to wait for the disk, and before a check whether data is in memory. May block if the read reaches
    /// to the disk.
    ///
    /// # Errors
    /// `WouldBlock` if the data should appear not to be in memory, or the error that the disk should appear to return.
    fn reads(&self, file: &File, range: Range<u64>, read_mode: ReadMode) -> io::Result<()> {
        let _ = (file, range, read_mode);
        Ok(())
    }

    /// Overrides the reported space of the file system; `None` for the real values.
    fn space(&self) -> Option<Space> {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::Disk;
    use crate::system::FileExt;
    use parking_lot::Mutex;
    use std::fs;
    use std::sync::Arc;

    #[derive(Debug, Default)]
    struct RecordingWatcher {
        refuse: Option<&'static str>,
        before: Mutex<Vec<String>>,
        after: Mutex<Vec<String>>,
    }

    impl DiskWatcher for RecordingWatcher {
        fn before(&self, change: &Change<'_>) -> io::Result<()> {
            let name = name(change);
            self.before.lock().push(name.clone());
            if self.refuse == Some(name.as_str()) { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) }
        }

        fn after(&self, change: &Change<'_>) {
            self.after.lock().push(name(change));
        }
    }

    fn name(change: &Change<'_>) -> String {
        let text = format!("{change:?}");
        text.split([' ', '(']).next().unwrap_or_default().to_owned()
    }

    fn use_all(disk: &Disk, directory: &Path) -> io::Result<()> {
        let (inner, path, renamed) = (directory.join("f"), directory.join("f/a"), directory.join("f/b"));
        disk.create_folder(&inner)?;
        let file = disk.write_file(&path, b"gorge")?;
        disk.allocate(&file, 5, 4096)?;
        disk.reserve(&file, 4096, 4096)?;
        disk.store_by_map(&file, [b"of".as_slice(), b" x"].into_iter(), 5, |_, _| {})?;
        disk.set_length(&file, 3)?;
        disk.sync_data(&file)?;
        disk.rename(&path, &renamed)?;
        disk.sync_folder(&inner)?;
        assert_eq!(fs::read(&renamed)?, b"gor");
        disk.remove_folder(&inner)
    }

    const ALL: [&str; 11] = [
        "CreateFolder",
        "CreateFile",
        "Write",
        "Allocate",
        "Reserve",
        "Write",
        "SetLength",
        "SyncFile",
        "Rename",
        "SyncFolder",
        "RemoveFile",
    ];

    #[test]
    fn a_watcher_is_called_before_and_after_each_change() {
        let directory = tempfile::tempdir().unwrap();
        let watcher = Arc::new(RecordingWatcher::default());
        use_all(&Disk::watched(watcher.clone()), directory.path()).unwrap();
        let expected: Vec<&str> = ALL.into_iter().chain(["RemoveFolder"]).collect();
        assert_eq!(*watcher.before.lock(), expected);
        assert_eq!(*watcher.after.lock(), expected);
        use_all(&Disk::system(), directory.path()).unwrap();
    }

    #[test]
    fn a_rejected_change_does_not_happen() {
        for refused in ALL.into_iter().chain(["RemoveFolder"]) {
            let directory = tempfile::tempdir().unwrap();
            let watcher = Arc::new(RecordingWatcher { refuse: Some(refused), ..RecordingWatcher::default() });
            let error = use_all(&Disk::watched(watcher.clone()), directory.path()).unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::StorageFull);
            assert_eq!(watcher.before.lock().last().map(String::as_str), Some(refused));
            assert!(!watcher.after.lock().iter().any(|name| name == refused));
        }
    }

    #[test]
    fn more_slices_than_one_call_accepts_are_written_completely() {
        let file = tempfile::tempfile().unwrap();
        let pieces: Vec<Vec<u8>> = (0..3000_u32).map(|i| i.to_be_bytes().to_vec()).collect();
        let mut slices: Vec<IoSlice<'_>> = pieces.iter().map(|piece| IoSlice::new(piece)).collect();
        Disk::system().write_slices_at(&file, &mut slices, 7).unwrap();
        let mut found = vec![0; 12_000];
        file.read_exact_at(&mut found, 7).unwrap();
        assert_eq!(found, pieces.concat());
    }

    #[test]
    fn missing_parent_directories_are_created() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("a/b/c");
        let disk = Disk::system();
        disk.create_folders(&path).unwrap();
        disk.create_folders(&path).unwrap();
        assert!(path.is_dir());
        assert!(disk.space(&path).unwrap().total_bytes > 0);
    }
}
