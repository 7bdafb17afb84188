//! The index of a segment: read from its files, and completed or rebuilt from the log.

use crate::runtime::Disk;
use crate::runtime::logging::warn;
use crate::segment::closed_index::{ClosedIndex, IndexFile};
use crate::segment::headers::Headers;
use crate::segment::index::{self, Index, IndexProgress};
use crate::segment::index_checksums::{IndexChecksums, Prefix};
use crate::segment::index_files::IndexFiles;
use crate::segment::{INDEX, LOG, Segment, TIME_INDEX, TRANSACTION_INDEX};
use crate::{Error, checkpoint};
use std::fs::File;
use std::path::Path;

impl Segment {
    pub(crate) fn checksums(&self) -> IndexChecksums {
        *self.checksums.lock()
    }

    pub(crate) fn set_checksums(&self, checksums: IndexChecksums) {
        *self.checksums.lock() = checksums;
    }

    /// Extends the checksums to the present ends of the index files.
    pub(crate) fn extend_checksums(&self, directory: &Path) -> Result<(), Error> {
        self.checksums().extended(directory, self.base_offset).map(|extended| self.set_checksums(extended))
    }

    /// Renews the checksums of `.index` and `.timeindex`, after these files were rewritten or cut.
    pub(crate) fn correct_checksums(&self, directory: &Path) -> Result<(), Error> {
        self.checksums().corrected(directory, self.base_offset).map(|corrected| self.set_checksums(corrected))
    }

    /// Renews only the checksum of `.txnindex`, after that file was written from memory.
    pub(crate) fn correct_aborted_checksum(&self, directory: &Path) -> Result<(), Error> {
        let contents = checkpoint::read_or_empty(&self.path(directory, TRANSACTION_INDEX))?;
        self.checksums.lock().aborted = Prefix::of(&contents);
        Ok(())
    }

    /// Reads the index files of the segment. Damaged ones have no entries.
    pub(crate) fn read_index_files(&self, directory: &Path) -> Result<Index, Error> {
        self.index_files(directory, self.end()).map(|files| files.usable())
    }

    /// The same with the state of the files, for a segment of `size` bytes.
    pub(crate) fn index_files(&self, directory: &Path, size: u64) -> Result<IndexFiles, Error> {
        IndexFiles::read(&self.path(directory, INDEX), &self.path(directory, TIME_INDEX), size, self.checksums())
    }

    /// Adds the missing entries after the last one, from the batch headers in the log.
    fn complete(
        &self,
        index: &mut Index,
        file: &File,
        directory: &Path,
        interval_bytes: u32,
    ) -> Result<IndexProgress, Error> {
        let mut progress = IndexProgress::new(self.base_offset);
        if let Some(time) = index.times.last() {
            progress.largest = (time.timestamp, self.base_offset.plus(time.relative.into()));
        }
        let start = index.offsets.last().map_or(0, |e| e.position.into());
        let mut headers = Headers::new(file, None, start, self.end());
        while let Some((position, batch)) = headers.next().map_err(|e| e.at(&self.path(directory, LOG)))? {
            if progress.observe(&batch, interval_bytes) {
                index.push(self.base_offset, batch.last_offset(), position, progress.largest);
            }
        }
        Ok(progress)
    }

    /// The index of a closed segment. If its files are missing or damaged, they are written again.
    pub(super) fn repair_index_files(
        &self,
        disk: &Disk,
        file: &File,
        directory: &Path,
        interval_bytes: u32,
    ) -> Result<ClosedIndex, Error> {
        let (offsets, times) = (self.path(directory, INDEX), self.path(directory, TIME_INDEX));
        let (mut index, progress) = self.load_index(file, directory, interval_bytes)?;
        index.push_time(self.base_offset, progress.largest);
        self.set_largest(progress.largest);
        let lengths_agree = [
            (&offsets, index.offsets.len() as u64 * index::OFFSET_ENTRY_BYTES),
            (&times, index.times.len() as u64 * index::TIME_ENTRY_BYTES),
        ]
        .iter()
        .all(|(path, bytes)| path.metadata().is_ok_and(|m| m.len() == *bytes));
        if !lengths_agree || index != self.read_index_files(directory)? {
            if self.checksums().offsets != Prefix::LOST {
                warn!(path = %offsets.display(), "rebuilding missing or damaged index files");
            }
            match index.write_synced(disk, &offsets, &times) {
                Err(error) if error.is_disk_full() => return Ok(ClosedIndex::InMemory(index)),
                other => other?,
            }
            self.correct_checksums(directory)?;
        }
        if !self.checksums().cover(&index) {
            self.extend_checksums(directory)?;
        }
        Ok(ClosedIndex::OnDisk(IndexFile::open(&offsets)?))
    }

    /// The index of the segment: from its files if they match the log, completed from the log.
    pub(crate) fn load_index(
        &self,
        file: &File,
        directory: &Path,
        interval_bytes: u32,
    ) -> Result<(Index, IndexProgress), Error> {
        self.complete_index(self.read_index_files(directory)?, file, directory, interval_bytes)
    }

    /// Completes an index that was read from the files, or rebuilds it if it does not match the log.
    pub(crate) fn complete_index(
        &self,
        mut index: Index,
        file: &File,
        directory: &Path,
        interval_bytes: u32,
    ) -> Result<(Index, IndexProgress), Error> {
        // Without time entries, the largest timestamp can be anywhere in the segment.
        if index.has_times() && self.points_at_batches(&index, file) {
            let progress = self.complete(&mut index, file, directory, interval_bytes)?;
            if progress.largest.1 < progress.next_offset {
                return Ok((index, progress));
            }
        }
        let mut index = Index::default();
        let progress = self.complete(&mut index, file, directory, interval_bytes)?;
        Ok((index, progress))
    }

    /// Whether the last offset entry refers to an existing batch with that last offset.
    fn points_at_batches(&self, index: &Index, file: &File) -> bool {
        index.offsets.last().is_none_or(|entry| {
            let mut headers = Headers::new(file, None, entry.position.into(), self.end());
            let batch = headers.next().ok().flatten();
            batch.is_some_and(|(_, b)| index::relative(self.base_offset, b.last_offset()) == Some(entry.relative))
        })
    }
}
