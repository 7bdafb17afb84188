//! Writes again what recovery has found above the recovery point, because it may be only in the page cache.
//!
//! If a write-back fails, Linux keeps the pages, marks them as clean, and reports the error once. A later process reads them like stored
//! ones, and its syncs succeed without writing them. No file can record such a failure reliably: the process may die during the sync.
//!
//! Invariant: after an unclean stop, neither the synced offset nor the recovery point moves before these bytes were written again.
//!
//! `partition.metadata` is left alone: a later time of change marks a copied directory, and recovery replaces the file if it is lost.
//!
//! Called by [`sync`](super::sync) under its lock, so that the first sync pays for this, and not the start.

use crate::epochs;
use crate::log::Log;
use crate::log::segment_list::index_of;
use crate::segment::crc_reader;
use crate::segment::{self, Segment};
use crate::{Error, checkpoint};
use std::ops::Range;

impl Log {
    /// Makes the unproven bytes dirty, so that the next sync writes them. Does nothing after its first success.
    ///
    /// # Errors
    /// The files cannot be written, or the kernel has meanwhile dropped pages that the disk lacks.
    pub(crate) fn rewrite_unproven(&self) -> Result<(), Error> {
        let Some(bytes) = self.sync_state.unproven_bytes() else { return Ok(()) };
        match self.rewrite_segments(bytes).and_then(|()| self.rewrite_small_files()) {
            Ok(()) => {
                self.sync_state.set_unproven_end(None);
                Ok(())
            }
            // A file system that copies on write needs space even for this.
            Err(error) if error.is_disk_full() => Err(Error::NoSpaceToSync(self.topic_partition.clone())),
            Err(error) => Err(error),
        }
    }

    /// Writes the index files and snapshots above the recovery point again. They are synced before it moves.
    pub(super) fn rewrite_index_files(&self) -> Result<(), Error> {
        let (directory, segments) = (self.directory(), self.segments.load_full());
        let first = index_of(&segments, self.recovery_point().plus(-1));
        for segment in &segments[first..] {
            for ending in segment::INDEX_ENDINGS.into_iter().chain([segment::SNAPSHOT]) {
                checkpoint::rewrite_file(&self.shared.disk, &segment.path(&directory, ending))?;
            }
        }
        Ok(())
    }

    fn rewrite_segments(&self, bytes: Range<u64>) -> Result<(), Error> {
        let segments = self.segments.load_full();
        for segment in &segments[index_of(&segments, self.recovery_point())..] {
            let part = bytes.start.saturating_sub(segment.base_bytes)..segment.end_below(bytes.end);
            match self.rewrite_batches(segment, part) {
                Err(error) if error.is_not_found() && !self.has_segment(segment) => {}
                other => other?,
            }
        }
        Ok(())
    }

    fn rewrite_batches(&self, segment: &Segment, part: Range<u64>) -> Result<(), Error> {
        if part.is_empty() {
            return Ok(());
        }
        let path = segment.path(&self.directory(), segment::LOG);
        let file = self.shared.disk.open(&path).map_err(Error::io("open", &path))?;
        self.shared.disk.write_again(&file, part.clone()).map_err(Error::io("write", &path))?;
        // Afterwards, because the kernel can drop a clean page at any time.
        crc_reader::expect_intact(&file, &path, part)
    }

    fn rewrite_small_files(&self) -> Result<(), Error> {
        self.rewrite_index_files()?;
        // A recovery point that has passed the start of the latest epoch proves the file.
        if self.epochs.read().latest().is_none_or(|latest| latest.start >= self.recovery_point()) {
            checkpoint::rewrite_file(&self.shared.disk, &self.directory().join(epochs::FILE_NAME))?;
        }
        Ok(())
    }
}
