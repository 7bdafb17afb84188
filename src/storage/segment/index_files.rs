//! The files of a segment's index: `.index` with the offsets and `.timeindex` with the timestamps.
//!
//! Invariant: files are not trusted. Reading stops at the first invalid entry, and the caller completes the index from the log.
//!
//! The files of the active segment have the entries up to the recovery point. Klamm keeps the later ones in memory, and writes them when
//! the recovery point moves, the segment is rolled, or the log is closed.
//!
//! When Klamm opens a segment, it reads the batch headers after the last entry of `.index`, and adds any missing
//! entries. If `.index` is missing, it reads all headers. It rebuilds both indexes from the segment's start if one of
//! them does not match its checksum, if `.timeindex` is missing or malformed, or if the last entry of `.index` does not
//! match the log.

use crate::runtime::Disk;
use crate::runtime::logging::warn;
use crate::segment::index::{
    EntryCounts, Index, OFFSET_ENTRY_BYTES, OffsetEntry, TIME_ENTRY_BYTES, TimeEntry, offset_entry, time_entry,
};
use crate::segment::index_checksums::IndexChecksums;
use crate::types::{Offset, TimestampMs};
use crate::{Error, checkpoint};
use std::io;
use std::path::Path;

impl Index {
    /// The entries in memory, as in `.index` and `.timeindex`.
    pub(crate) fn to_bytes(&self) -> [Vec<u8>; 2] {
        [offset_bytes(&self.offsets), time_bytes(&self.times)]
    }

    /// Writes both files in place, so that entries that are already on disk stay there. Does not sync them. They must be synced before the
    /// recovery point passes these entries: after a power cut, the files may contain data that only looks like entries.
    pub(crate) fn write(&self, disk: &Disk, offsets: &Path, times: &Path) -> Result<(), Error> {
        let starts = [self.unloaded.offsets as u64 * OFFSET_ENTRY_BYTES, self.unloaded.times as u64 * TIME_ENTRY_BYTES];
        for ((path, bytes), start) in [offsets, times].into_iter().zip(self.to_bytes()).zip(starts) {
            write_at(disk, path, &bytes, start)?;
            cut(disk, path, start + bytes.len() as u64)?;
        }
        Ok(())
    }

    /// As [`write`](Self::write), but makes the contents durable. The file names are not.
    pub(crate) fn write_synced(&self, disk: &Disk, offsets: &Path, times: &Path) -> Result<(), Error> {
        self.write(disk, offsets, times)?;
        checkpoint::sync_file(disk, offsets)?;
        checkpoint::sync_file(disk, times)
    }

    /// As [`write_synced`](Self::write_synced), but ignores a full disk: the files are rebuilt when they are needed.
    pub(crate) fn write_synced_unless_full(&self, disk: &Disk, offsets: &Path, times: &Path) -> Result<(), Error> {
        match self.write_synced(disk, offsets, times) {
            Err(error) if error.is_disk_full() => {
                warn!(%error, "disk full; writing the index files of a segment later");
                Ok(())
            }
            other => other,
        }
    }
}

/// The contents of a segment's index files.
#[derive(Debug)]
pub(crate) struct IndexFiles {
    /// The valid entries.
    pub(crate) index: Index,
    offset_bytes: u64,
    time_bytes: u64,
    /// A file does not match its checksum.
    pub(crate) is_damaged: bool,
}

impl IndexFiles {
    /// The entries from which the index can be completed. Only the log after the last offset entry is read for that, so a damaged time index
    /// counts as empty: a lost entry may have had the largest timestamp.
    pub(crate) fn usable(&self) -> Index {
        let is_whole = self.time_bytes == self.index.times.len() as u64 * TIME_ENTRY_BYTES;
        Index {
            offsets: self.index.offsets.clone(),
            times: if is_whole { self.index.times.clone() } else { Vec::new() },
            unloaded: EntryCounts::default(),
        }
    }

    /// Reads both files of a segment of `size` bytes. Stops at the first entry that does not rise or lies beyond the segment. If a file
    /// does not match its checksum, there are no entries. The caller adds the missing entries from the log.
    pub(crate) fn read(
        offsets: &Path,
        times: &Path,
        size: u64,
        checksums: IndexChecksums,
    ) -> Result<IndexFiles, Error> {
        let mut index = Index::default();
        let (offsets, times) = (checkpoint::read_or_empty(offsets)?, checkpoint::read_or_empty(times)?);
        let (offset_bytes, time_bytes) = (offsets.len() as u64, times.len() as u64);
        if !checksums.offsets.matches(&offsets) || !checksums.times.matches(&times) {
            return Ok(IndexFiles { index, offset_bytes, time_bytes, is_damaged: true });
        }
        index.offsets.reserve_exact(offsets.len() / OFFSET_ENTRY_BYTES as usize);
        index.times.reserve_exact(times.len() / TIME_ENTRY_BYTES as usize);
        for entry in offsets.as_chunks::<{ OFFSET_ENTRY_BYTES as usize }>().0 {
            let entry = offset_entry(entry);
            let rises = (index.offsets.last())
                .is_none_or(|last| entry.relative > last.relative && entry.position > last.position);
            if !rises || u64::from(entry.position) >= size {
                break;
            }
            index.offsets.push(entry);
        }
        for entry in times.as_chunks::<{ TIME_ENTRY_BYTES as usize }>().0 {
            let entry = time_entry(entry);
            let rises = (index.times.last())
                .is_none_or(|last| entry.timestamp > last.timestamp && entry.relative >= last.relative);
            if !rises || entry.timestamp < TimestampMs(0) {
                break;
            }
            index.times.push(entry);
        }
        Ok(IndexFiles { index, offset_bytes, time_bytes, is_damaged: false })
    }
}

/// How many entries of a segment's index are in its files, which have no other data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SavedIndex {
    pub(crate) base_offset: Offset,
    pub(crate) offsets: usize,
    pub(crate) times: usize,
}

/// The index entries that are not in the files yet.
#[derive(Debug)]
pub(crate) struct Unsaved {
    saved: SavedIndex,
    offsets: Vec<OffsetEntry>,
    times: Vec<TimeEntry>,
}

impl SavedIndex {
    /// Compares the files of a segment with its index, and cuts off the entries that differ.
    pub(crate) fn agreeing(
        disk: &Disk,
        base_offset: Offset,
        index: &Index,
        found: &IndexFiles,
        (offsets, times): (&Path, &Path),
    ) -> Result<Self, Error> {
        let entries = &found.index;
        let saved = SavedIndex {
            base_offset,
            offsets: entries.offsets.iter().zip(&index.offsets).take_while(|(a, b)| a == b).count(),
            times: entries.times.iter().zip(&index.times).take_while(|(a, b)| a == b).count(),
        };
        let files = [
            (offsets, found.offset_bytes, saved.offsets as u64 * OFFSET_ENTRY_BYTES),
            (times, found.time_bytes, saved.times as u64 * TIME_ENTRY_BYTES),
        ];
        for (path, _, kept) in files.iter().filter(|(_, found, kept)| found != kept) {
            cut(disk, path, *kept)?;
        }
        Ok(saved)
    }

    /// Whether the files have as many entries as `index`.
    pub(crate) fn has_all(&self, index: &Index) -> bool {
        index.counts() == EntryCounts { offsets: self.offsets, times: self.times }
    }

    /// The entries of the active segment's index that are not in the files.
    pub(crate) fn unsaved(&self, base_offset: Offset, index: &Index) -> Unsaved {
        let EntryCounts { offsets, times } = index.unloaded;
        let mut saved = SavedIndex { base_offset, offsets, times };
        if self.base_offset == base_offset {
            (saved.offsets, saved.times) = (self.offsets.max(offsets), self.times.max(times));
        }
        let (offsets, times) =
            (index.offsets[saved.offsets - offsets..].to_vec(), index.times[saved.times - times..].to_vec());
        Unsaved { saved, offsets, times }
    }
}

impl Unsaved {
    /// Appends the entries to the files. If the segment is closed at the same time, that writes the same entries and more.
    pub(crate) fn append(&self, disk: &Disk, offsets: &Path, times: &Path) -> Result<(), Error> {
        write_at(disk, offsets, &offset_bytes(&self.offsets), self.saved.offsets as u64 * OFFSET_ENTRY_BYTES)?;
        write_at(disk, times, &time_bytes(&self.times), self.saved.times as u64 * TIME_ENTRY_BYTES)
    }

    /// The state of the files after [`append`](Unsaved::append).
    pub(crate) fn saved_with(&self) -> SavedIndex {
        let SavedIndex { base_offset, offsets, times } = self.saved;
        SavedIndex { base_offset, offsets: offsets + self.offsets.len(), times: times + self.times.len() }
    }
}

fn offset_bytes(entries: &[OffsetEntry]) -> Vec<u8> {
    entries.iter().flat_map(|e| [e.relative.to_be_bytes(), e.position.to_be_bytes()]).flatten().collect()
}

fn time_bytes(entries: &[TimeEntry]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(entries.len() * TIME_ENTRY_BYTES as usize);
    for entry in entries {
        bytes.extend_from_slice(&entry.timestamp.0.to_be_bytes());
        bytes.extend_from_slice(&entry.relative.to_be_bytes());
    }
    bytes
}

fn write_at(disk: &Disk, path: &Path, bytes: &[u8], position: u64) -> Result<(), Error> {
    disk.open_or_create(path).and_then(|file| disk.write_at(&file, bytes, position)).map_err(Error::io("write", path))
}

fn cut(disk: &Disk, path: &Path, length: u64) -> Result<(), Error> {
    match path.metadata() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Ok(found) if found.len() == length => Ok(()),
        Err(error) => Err(Error::io("inspect", path)(error)),
        Ok(_) => {
            let file = disk.open(path);
            file.and_then(|file| disk.set_length(&file, length)).map_err(Error::io("cut", path))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::FileReader;
    use crate::segment::closed_index::IndexFile;
    use crate::segment::index::Search;
    use proptest::prelude::*;
    use std::fs;

    fn read(offsets: &Path, times: &Path, size: u64) -> Index {
        IndexFiles::read(offsets, times, size, IndexChecksums::default()).unwrap().usable()
    }

    /// An index whose offsets, positions and timestamps rise by the given steps.
    fn index(steps: &[(u32, u32, i64)]) -> Index {
        let mut index = Index::default();
        let (mut relative, mut position, mut timestamp) = (0, 0, 0);
        for (more_offsets, more_bytes, later) in steps {
            relative += more_offsets;
            position += more_bytes;
            timestamp += later;
            index.push(
                Offset(100),
                Offset(100 + i64::from(relative)),
                position.into(),
                (TimestampMs(timestamp), Offset(100 + i64::from(relative))),
            );
        }
        index
    }

    proptest! {
        #[test]
        fn lookups_match_a_linear_search_in_memory_and_on_disk(
            steps in prop::collection::vec((prop_oneof![9 => 1..9_u32, 1 => 1..2000_u32], 1..5000_u32, 0..3_i64), 0..400),
            probes in prop::collection::vec(0..300_000_u32, 1..20),
        ) {
            let index = index(&steps);
            let directory = tempfile::tempdir().unwrap();
            let (offsets, times) = (directory.path().join("i"), directory.path().join("t"));
            index.write(&Disk::system(), &offsets, &times).unwrap();
            prop_assert_eq!(&read(&offsets, &times, u64::MAX), &index);
            let (file, reader) = (IndexFile::open(&offsets).unwrap(), FileReader::default());
            for probe in probes {
                let by_offset = index.offsets.iter().rev().find(|e| e.relative <= probe / 20);
                let expected = by_offset.map_or(0, |e| e.position.into());
                prop_assert_eq!(index.find(Search::Relative(probe / 20)).unwrap_or(0), expected);
                prop_assert_eq!(file.find(Search::Relative(probe / 20), &reader).unwrap(), expected);
                let by_position = index.offsets.iter().rev().find(|e| e.position <= probe);
                let expected = by_position.map_or(0, |e| e.position.into());
                prop_assert_eq!(index.position_before(probe.into()), expected);
                prop_assert_eq!(file.find(Search::Position(probe.into()), &reader).unwrap(), expected);
                let time = TimestampMs(i64::from(probe) / 300);
                let by_time = index.times.iter().rev().find(|e| e.timestamp < time);
                prop_assert_eq!(index.relative_before(time), by_time.map_or(0, |e| e.relative));
            }
        }
    }

    #[test]
    fn the_files_are_big_endian_as_in_kafka() {
        let directory = tempfile::tempdir().unwrap();
        let (offsets, times) = (directory.path().join("i"), directory.path().join("t"));
        index(&[(1, 2, 3)]).write(&Disk::system(), &offsets, &times).unwrap();
        assert_eq!(fs::read(&offsets).unwrap(), [0, 0, 0, 1, 0, 0, 0, 2]);
        assert_eq!(fs::read(&times).unwrap(), [0, 0, 0, 0, 0, 0, 0, 3, 0, 0, 0, 1]);
    }

    #[test]
    fn entries_that_do_not_rise_or_lie_beyond_the_segment_are_ignored() {
        let directory = tempfile::tempdir().unwrap();
        let (offsets, times) = (directory.path().join("i"), directory.path().join("t"));
        index(&[(1, 10, 1), (1, 10, 1), (1, 10, 1)]).write(&Disk::system(), &offsets, &times).unwrap();
        let found = read(&offsets, &times, 30);
        assert_eq!((found.offsets.len(), found.times.len()), (2, 3));
        fs::write(&offsets, [0, 0, 0, 2, 0, 0, 0, 2, 0, 0, 0, 2, 0, 0, 0, 9, 0]).unwrap();
        assert_eq!(read(&offsets, &times, 30).offsets.len(), 1);
    }

    #[test]
    fn an_index_is_full_at_the_same_size_as_in_kafka() {
        let mut index = index(&[(1, 1, 1); 9]);
        assert!(!index.is_full(132));
        index.push(Offset(100), Offset(200), 100, (TimestampMs(100), Offset(200)));
        assert!(index.is_full(132), "the time index keeps one entry free for closing the segment");
        assert!(index.is_full(80) && !index.is_full(144));
    }
}
