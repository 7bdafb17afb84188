//! A copy of any size on its way into a damaged log.

use super::files::LogFiles;
use super::selection::Selection;
use crate::runtime::Disk;
use crate::segment::scanner::Scanner;
use crate::types::Offset;
use crate::{Error, checkpoint, segment};
use std::fs::File;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

/// The batches of a [`Selection`], in a file without a name.
#[derive(Clone, Debug)]
pub struct Download {
    /// What it has, and what it still needs.
    pub selection: Selection,
    disk: Disk,
    file: Arc<File>,
    /// Where its batches begin in the file.
    position: u64,
    path: PathBuf,
    size_bytes: u64,
    bytes_max: u64,
}

impl LogFiles {
    /// Begins a download beside the segments. It shares the file of an `earlier` one, which must be complete. Blocks on the disk.
    ///
    /// # Errors
    /// Its file cannot be created.
    pub fn begin_download(&self, selection: Selection, earlier: Option<&Download>) -> Result<Download, Error> {
        let layout = self.layout()?;
        let mut places = vec![layout.place_of(selection.wanted.start), layout.place_of(selection.wanted.end.plus(-1))];
        places.dedup();
        let size_of = |place| Some(self.path(*layout.bases.get(place)?, segment::LOG).metadata().ok()?.len());
        // The new segments have the copy once more, and the rest of the old ones at its ends.
        let bytes_max = self.free_bytes.saturating_sub(places.into_iter().filter_map(size_of).sum()) / 2;
        let path = self.directory.join("klamm.download.tmp");
        let file = match earlier {
            Some(earlier) => earlier.file.clone(),
            None => self.disk.create(&path).map_err(Error::io("create", &path))?.into(),
        };
        checkpoint::remove(&self.disk, &path)?;
        let position = file.metadata().map_err(Error::io("inspect", &path))?.len();
        Ok(Download { selection, disk: self.disk.clone(), file, position, path, size_bytes: 0, bytes_max })
    }
}

impl Download {
    /// Stores what the selection [takes](Selection::take). Blocks on the disk.
    ///
    /// # Errors
    /// The disk has no space for the repair, or fails.
    pub fn append(&mut self, batches: &[u8], end: Offset) -> Result<(), Error> {
        let (taken, position) = (self.selection.take(batches, end), self.position + self.size_bytes);
        self.size_bytes += taken.len() as u64;
        let written = if self.size_bytes > self.bytes_max {
            Err(io::Error::new(
                io::ErrorKind::StorageFull,
                "twice the size of the copy must be free beyond the reserve",
            ))
        } else {
            self.disk.write_at(&self.file, &taken, position)
        };
        written.map_err(Error::io("write", &self.path))
    }

    pub(super) fn scanner(&self) -> Result<Scanner, Error> {
        let file = self.file.try_clone().map_err(Error::io("open", &self.path))?;
        let mut scanner = Scanner::for_file(Some(file), &self.path, Offset::ZERO)?;
        scanner.bytes = self.position..self.position + self.size_bytes;
        scanner.end_offset = Some(self.selection.wanted.end);
        Ok(scanner)
    }
}
