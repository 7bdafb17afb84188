//! `klamm.synced`: an offset that the metadata log has reached on disk. It tells a damaged end from one that a crash has left.
//!
//! Invariants:
//! * the file is written after a sync of the log, and removed durably before the log gets shorter. So it is never ahead of the disk;
//! * it is not synced itself. If it is old, damaged or missing, it only proves less.

use crate::runtime::Disk;
use crate::types::Offset;
use crate::{Error, checkpoint};
use std::fs::File;
use std::io;
use std::path::Path;

pub(crate) const FILE_NAME: &str = "klamm.synced";

/// The offset in the file; 0 if it proves nothing.
pub(crate) fn read(directory: &Path) -> Result<Offset, Error> {
    let bytes = checkpoint::read_or_empty(&directory.join(FILE_NAME))?;
    let offset = checkpoint::without_checksum(&bytes).and_then(|text| text.trim_end().parse().ok());
    Ok(Offset(offset.unwrap_or(0)))
}

/// The file, as this process writes it.
#[derive(Debug, Default)]
pub(crate) struct SyncedEndFile(Option<File>);

impl SyncedEndFile {
    /// Overwrites the offset in place: the text always has the same length.
    pub(crate) fn write(&mut self, disk: &Disk, directory: &Path, end: Offset) -> io::Result<()> {
        let file = match self.0.take() {
            Some(file) => file,
            None => disk.create(&directory.join(FILE_NAME))?,
        };
        let text = checkpoint::with_checksum(format!("{:020}\n", end.0));
        disk.write_at(self.0.insert(file), text.as_bytes(), 0)
    }

    /// Removes the file durably.
    pub(super) fn remove(&mut self, disk: &Disk, directory: &Path) -> io::Result<()> {
        self.0 = None;
        match disk.remove_file(&directory.join(FILE_NAME)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            other => other?,
        }
        disk.sync_folder(directory)
    }
}
