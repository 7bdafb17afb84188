//! `klamm.checksums` in a partition's directory: what its derived files contained when the recovery point last moved.
//!
//! Kafka's indexes and leader epochs have no checksums, and a missing `.txnindex` looks like a segment without aborted transactions.
//!
//! Invariants:
//! * a checksum covers the beginning of a file, so it stays right while entries are appended;
//! * a file that does not match is rebuilt from the batches. So an outdated checksum only costs time, and this file needs no sync;
//! * if this file is missing or damaged, nothing is checked until it has been written again.
//!
//! | line | contents |
//! |---|---|
//! | `end OFFSET` | the leader epochs are complete below this offset |
//! | `epoch EPOCH OFFSET` | the start of a leader epoch. A checksum would not survive the removal of old epochs |
//! | `segment OFFSET` and three times `BYTES:CRC` | the beginnings of `.index`, `.timeindex` and `.txnindex` |
//! | `crc32c CRC` | the checksum of the other lines |

use crate::runtime::Disk;
use crate::storage::log::epochs::EpochStart;
use crate::storage::segment::{self, INDEX_ENDINGS, Segment};
use crate::storage::{Error, checkpoint};
use crate::types::{LeaderEpoch, Offset};
use std::collections::BTreeMap;
use std::fmt::{self, Write};
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::Path;
use std::sync::Arc;

pub(super) const FILE_NAME: &str = "klamm.checksums";

/// The contents of the file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Checksums {
    pub(super) end: Offset,
    pub(super) epochs: Vec<EpochStart>,
    pub(super) segments: BTreeMap<Offset, IndexChecksums>,
}

/// The checksums of a segment's three indexes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct IndexChecksums {
    pub(super) offsets: Prefix,
    pub(super) times: Prefix,
    pub(super) aborted: Prefix,
}

/// The beginning of a file. The default is empty, and matches every file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Prefix {
    bytes: usize,
    crc: u32,
}

impl Checksums {
    /// The checksums that the segments of a log have in memory, and its leader epochs below `end`.
    pub(super) fn for_log(segments: &[Arc<Segment>], epochs: &[EpochStart], end: Offset) -> Checksums {
        let known = segments.iter().map(|segment| (segment.base_offset, segment.checksums()));
        Checksums {
            end,
            epochs: epochs.iter().copied().filter(|entry| entry.start < end).collect(),
            segments: known.filter(|(_, checksums)| *checksums != IndexChecksums::default()).collect(),
        }
    }

    /// Reads the file; `None` if it is missing or damaged.
    pub(super) fn read(directory: &Path) -> Result<Option<Checksums>, Error> {
        let bytes = checkpoint::read_or_empty(&directory.join(FILE_NAME))?;
        Ok(checkpoint::without_checksum(&bytes).and_then(Checksums::parse))
    }

    pub(super) fn of_segment(&self, base_offset: Offset) -> IndexChecksums {
        self.segments.get(&base_offset).copied().unwrap_or_default()
    }

    /// A number that differs if the file has to be written again.
    pub(super) fn fingerprint(&self) -> u32 {
        crc32c::crc32c(self.format().as_bytes())
    }

    fn format(&self) -> String {
        let mut text = format!("end {}\n", self.end);
        for EpochStart { epoch, start } in &self.epochs {
            writeln!(text, "epoch {epoch} {start}").expect("a string accepts all text");
        }
        for (base, IndexChecksums { offsets, times, aborted }) in &self.segments {
            writeln!(text, "segment {base} {offsets} {times} {aborted}").expect("a string accepts all text");
        }
        checkpoint::with_checksum(text)
    }

    pub(super) fn write(&self, disk: &Disk, directory: &Path) -> Result<(), Error> {
        checkpoint::replace_unsynced(disk, &directory.join(FILE_NAME), self.format().as_bytes())
    }

    fn parse(text: &str) -> Option<Checksums> {
        let offset = |word: &str| word.parse().ok().map(Offset);
        let mut checksums = Checksums::default();
        for line in text.lines() {
            match line.split(' ').collect::<Vec<_>>()[..] {
                ["end", end] => checksums.end = offset(end)?,
                ["epoch", epoch, start] => {
                    checksums
                        .epochs
                        .push(EpochStart { epoch: LeaderEpoch(epoch.parse().ok()?), start: offset(start)? });
                }
                ["segment", base, offsets, times, aborted] => {
                    let indexes = IndexChecksums {
                        offsets: Prefix::parse(offsets)?,
                        times: Prefix::parse(times)?,
                        aborted: Prefix::parse(aborted)?,
                    };
                    checksums.segments.insert(offset(base)?, indexes);
                }
                _ => return None,
            }
        }
        Some(checksums)
    }
}

impl Default for Checksums {
    fn default() -> Checksums {
        Checksums { end: Offset::ZERO, epochs: Vec::new(), segments: BTreeMap::new() }
    }
}

impl IndexChecksums {
    /// Adds the bytes that were appended to the files of a segment.
    pub(super) fn extended(mut self, directory: &Path, base_offset: Offset) -> Result<IndexChecksums, Error> {
        for (prefix, ending) in [&mut self.offsets, &mut self.times, &mut self.aborted].into_iter().zip(INDEX_ENDINGS) {
            let path = segment::file_path(directory, base_offset, ending);
            prefix.extend_from(&path).map_err(Error::io("read", &path))?;
        }
        Ok(self)
    }

    /// Replaces the checksums of `.index` and `.timeindex` if they no longer match, after these files were changed on purpose.
    pub(super) fn corrected(mut self, directory: &Path, base_offset: Offset) -> Result<IndexChecksums, Error> {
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
    pub(super) fn of(contents: &[u8]) -> Prefix {
        Prefix { bytes: contents.len(), crc: crc32c::crc32c(contents) }
    }

    /// Whether the contents of a file begin like this.
    pub(super) fn matches(self, contents: &[u8]) -> bool {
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

    fn parse(word: &str) -> Option<Prefix> {
        let (bytes, crc) = word.split_once(':')?;
        Some(Prefix { bytes: bytes.parse().ok()?, crc: u32::from_str_radix(crc, 16).ok()? })
    }
}

impl fmt::Display for Prefix {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}:{:08x}", self.bytes, self.crc)
    }
}
