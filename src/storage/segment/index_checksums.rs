//! Checksums of a segment's index files. Each covers the beginning of its file, so it stays right while entries are appended.
//!
//! [`checksums`](crate::checksums) stores them.

use crate::segment::index::{EntryCounts, Index, OFFSET_ENTRY_BYTES, TIME_ENTRY_BYTES};
use crate::segment::{self, INDEX_ENDINGS};
use crate::types::Offset;
use crate::{Error, checkpoint};
use std::fmt;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::Path;

/// The checksums of a segment's three indexes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct IndexChecksums {
    pub(crate) offsets: Prefix,
    pub(crate) times: Prefix,
    pub(crate) aborted: Prefix,
}

/// The beginning of a file. The default is empty, and matches every file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Prefix {
    bytes: usize,
    crc: u32,
}

impl IndexChecksums {
    /// Whether the checksums reach the last entries of an index. They do not in a log that was just imported.
    pub(crate) fn cover(&self, index: &Index) -> bool {
        let (covered, counts) = (self.covered(), index.counts());
        covered.offsets >= counts.offsets && covered.times >= counts.times
    }

    /// The entries that the checksums reach.
    pub(super) fn covered(&self) -> EntryCounts {
        EntryCounts {
            offsets: self.offsets.bytes / OFFSET_ENTRY_BYTES as usize,
            times: self.times.bytes / TIME_ENTRY_BYTES as usize,
        }
    }

    /// Adds the bytes that were appended to the files of a segment.
    pub(crate) fn extended(mut self, directory: &Path, base_offset: Offset) -> Result<IndexChecksums, Error> {
        for (prefix, ending) in [&mut self.offsets, &mut self.times, &mut self.aborted].into_iter().zip(INDEX_ENDINGS) {
            let path = segment::file_path(directory, base_offset, ending);
            prefix.extend_from(&path).map_err(Error::io("read", &path))?;
        }
        Ok(self)
    }

    /// Replaces the checksums of `.index` and `.timeindex` if they no longer match, after these files were changed on purpose.
    pub(crate) fn corrected(mut self, directory: &Path, base_offset: Offset) -> Result<IndexChecksums, Error> {
        for (prefix, ending) in [(&mut self.offsets, segment::INDEX), (&mut self.times, segment::TIME_INDEX)] {
            if prefix.bytes == 0 {
                continue;
            }
            let contents = checkpoint::read_or_empty(&segment::file_path(directory, base_offset, ending))?;
            if !prefix.matches(&contents) {
                *prefix = Prefix::of(&contents);
            }
        }
        Ok(self)
    }
}

impl Prefix {
    /// Matches no file.
    pub(crate) const LOST: Prefix = Prefix { bytes: 1, crc: 0 };

    pub(crate) fn of(contents: &[u8]) -> Prefix {
        Prefix { bytes: contents.len(), crc: crc32c::crc32c(contents) }
    }

    /// Whether the contents of a file begin like this.
    pub(crate) fn matches(self, contents: &[u8]) -> bool {
        contents.get(..self.bytes).is_some_and(|start| Prefix::of(start) == self)
    }

    fn extend_from(&mut self, path: &Path) -> io::Result<()> {
        let mut file = match File::open(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            other => other?,
        };
        let mut added = Vec::new();
        file.seek(SeekFrom::Start(self.bytes as u64))?;
        file.read_to_end(&mut added)?;
        *self = Prefix { bytes: self.bytes + added.len(), crc: crc32c::crc32c_append(self.crc, &added) };
        Ok(())
    }

    pub(crate) fn parse(word: &str) -> Option<Prefix> {
        let (bytes, crc) = word.split_once(':')?;
        Some(Prefix { bytes: bytes.parse().ok()?, crc: u32::from_str_radix(crc, 16).ok()? })
    }
}

impl fmt::Display for Prefix {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}:{:08x}", self.bytes, self.crc)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lost_checksum_matches_no_file() {
        assert!(!Prefix::LOST.matches(&[]) && !(0..=u8::MAX).any(|first| Prefix::LOST.matches(&[first, 0])));
    }
}
