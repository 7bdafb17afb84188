//! The offset index of a closed segment, which is searched in its file.

use crate::Error;
use crate::runtime::FileReader;
use crate::segment::index::{Index, OFFSET_ENTRY_BYTES, OffsetEntry, Search, offset_entry};
use crate::system::FileExt;
use std::fs::File;
use std::io;
use std::path::Path;

/// The offset index of a closed segment.
#[derive(Debug)]
pub(crate) enum ClosedIndex {
    OnDisk(IndexFile),
    /// The disk was too full for an index file.
    InMemory(Index),
}

impl ClosedIndex {
    /// The position that a search finds; 0 if there is no such entry.
    pub(crate) fn find(&self, search: Search, reader: &FileReader) -> io::Result<u64> {
        match self {
            ClosedIndex::OnDisk(file) => file.find(search, reader),
            ClosedIndex::InMemory(index) => Ok(index.find(search).unwrap_or(0)),
        }
    }
}

/// An offset index on disk. It is searched there, so that a thousand open segments need little memory.
#[derive(Debug)]
pub(crate) struct IndexFile {
    file: File,
    entries: u64,
    last: OffsetEntry,
}

/// The number of entries in one read. The call costs more than the bytes.
const SEARCH_BLOCK: u64 = 64;

impl IndexFile {
    pub(crate) fn open(path: &Path) -> Result<IndexFile, Error> {
        let file = File::open(path).map_err(Error::io("open", path))?;
        let entries = file.metadata().map_err(Error::io("inspect", path))?.len() / OFFSET_ENTRY_BYTES;
        let mut last = [0; OFFSET_ENTRY_BYTES as usize];
        if entries > 0 {
            file.read_exact_at(&mut last, (entries - 1) * OFFSET_ENTRY_BYTES).map_err(Error::io("read", path))?;
        }
        Ok(IndexFile { file, entries, last: offset_entry(&last) })
    }

    pub(super) fn find(&self, search: Search, reader: &FileReader) -> io::Result<u64> {
        self.find_among(self.entries, self.last, search, reader)
    }

    /// Searches the first `entries`, which end near the entry `last`. Starts where the result would be if all batches had the same size,
    /// which is usually close.
    pub(super) fn find_among(
        &self,
        entries: u64,
        last: OffsetEntry,
        search: Search,
        reader: &FileReader,
    ) -> io::Result<u64> {
        let wanted = search.wanted();
        let likely = u128::from(wanted) * u128::from(entries) / u128::from(search.key(&last).max(1));
        let likely = u64::try_from(likely).unwrap_or(u64::MAX).saturating_sub(SEARCH_BLOCK / 2);
        let mut start = likely.min(entries.saturating_sub(SEARCH_BLOCK));
        // All entries up to `low` match (if `low` is not 0), and the entry at `high` does not.
        let (mut low, mut high) = (0, entries);
        let mut block = [0; (SEARCH_BLOCK * OFFSET_ENTRY_BYTES) as usize];
        loop {
            let end = high.min(start + SEARCH_BLOCK);
            let block = &mut block[..((end - start) * OFFSET_ENTRY_BYTES) as usize];
            reader.read_exact_at(&self.file, block, start * OFFSET_ENTRY_BYTES)?;
            let entries =
                block.as_chunks::<{ OFFSET_ENTRY_BYTES as usize }>().0.iter().map(|entry| offset_entry(entry));
            match entries.take_while(|entry| search.key(entry) <= wanted).enumerate().last() {
                None if start > low => high = start,
                Some((place, _)) if start + place as u64 + 1 == end && end < high => low = end - 1,
                found => return Ok(found.map_or(0, |(_, entry)| entry.position.into())),
            }
            start = low + (high - low).saturating_sub(SEARCH_BLOCK) / 2;
        }
    }
}
