//! The older index entries of an active segment, which only its files have. A segment can stay active for a week, and its index would
//! take up to 5 MB for each GB.
//!
//! Invariants:
//! * an entry leaves the memory only after it was written and a checksum covers it;
//! * the newest entries stay, so that readers at the end of a log need no file;
//! * the file is checked when a reader opens it. It stays in the [`FileCache`] no longer than the segment is
//!   active.

use super::closed_index::{ClosedIndex, IndexFile};
use super::file_cache::{FileCache, OpenSegment, active_key};
use super::index::Search;
use super::index_files::SavedIndex;
use super::{INDEX, Segment};
use crate::runtime::logging::warn;
use crate::runtime::{FileReader, ReadMode, not_in_memory};
use crate::{Error, checkpoint};
use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::Arc;

/// The entries of each index that stay in memory. By default, they cover at least 512 KiB of the log.
const KEPT_ENTRIES: usize = 128;

impl Segment {
    /// Frees the older of the `saved` entries.
    pub(crate) fn unload_index(&self, saved: SavedIndex) {
        let covered = self.checksums().covered();
        if saved.base_offset == self.base_offset
            && let Some(index) = self.index.write().as_mut()
        {
            unload(&mut index.offsets, &mut index.unloaded.offsets, saved.offsets.min(covered.offsets));
            unload(&mut index.times, &mut index.unloaded.times, saved.times.min(covered.times));
        }
    }

    /// Searches the index of an active segment. Returns 0 if no entry helps.
    #[inline]
    pub(crate) fn find_in_active(
        &self,
        search: Search,
        files: &FileCache,
        reader: &FileReader,
        open_unloaded: impl FnOnce() -> Result<Arc<OpenSegment>, Error>,
    ) -> io::Result<u64> {
        let (unloaded, next) = {
            let index = self.index.read();
            // The segment may have been closed in the meantime.
            let Some(index) = &*index else { return Ok(0) };
            match index.find(search) {
                None if index.unloaded.offsets > 0 => (index.unloaded.offsets as u64, index.offsets[0]),
                found => return Ok(found.unwrap_or(0)),
            }
        };
        let open = match files.get(active_key(self.key)) {
            Some(open) => open,
            None if reader.read_mode() == ReadMode::Memory => return Err(not_in_memory()),
            // Without a descriptor, the read is slower, but works.
            None => match open_unloaded() {
                Ok(open) => open,
                Err(_) => return Ok(0),
            },
        };
        match &open.index {
            ClosedIndex::OnDisk(index) => index.find_among(unloaded, next, search, reader),
            rebuilt @ ClosedIndex::InMemory(_) => rebuilt.find(search, reader),
        }
    }

    /// Puts the index of an active segment, whose log file is `file`, into the cache.
    pub(crate) fn open_unloaded(
        &self,
        files: &FileCache,
        file: &Arc<File>,
        directory: &Path,
        interval_bytes: u32,
    ) -> Result<Arc<OpenSegment>, Error> {
        files.get_or_open(active_key(self.key), || {
            let (path, checksums) = (self.path(directory, INDEX), self.checksums());
            let index = if checksums.offsets.matches(&checkpoint::read_or_empty(&path)?) {
                ClosedIndex::OnDisk(IndexFile::open(&path)?)
            } else {
                warn!(path = %path.display(), "index file is missing or damaged; rebuilding it in memory");
                ClosedIndex::InMemory(self.load_index(file, directory, interval_bytes)?.0)
            };
            Ok(OpenSegment { file: file.clone(), index })
        })
    }
}

/// Removes entries from the front, until `unloaded` reaches `saved`, or few are left.
fn unload<T>(entries: &mut Vec<T>, unloaded: &mut usize, saved: usize) {
    let count = saved.saturating_sub(*unloaded).min(entries.len().saturating_sub(KEPT_ENTRIES));
    if count > 0 {
        *entries = entries.split_off(count);
        *unloaded += count;
    }
}
