//! `klamm.checksums` in a partition's directory: what its derived files contained when the recovery point last moved.
//!
//! Kafka's indexes and leader epochs have no checksums, and a missing `.txnindex` looks like a segment without aborted transactions.
//!
//! Invariants:
//! * a file that does not match is rebuilt from the batches. So an outdated checksum only costs time;
//! * if this file is lost or damaged, no index below the recovery point matches.
//!
//! | line | contents |
//! |---|---|
//! | `end OFFSET` | the leader epochs are complete below this offset. Spaces pad the file to a multiple of 128 bytes, so it rarely grows |
//! | `epoch EPOCH OFFSET` | the start of a leader epoch. A checksum would not survive the removal of old epochs |
//! | `segment OFFSET` and three times `BYTES:CRC` | length and CRC-32C of the beginnings of `.index`, `.timeindex` and `.txnindex` |
//! | `crc32c CRC` | the checksum of the other lines |

use crate::epochs::EpochStart;
use crate::runtime::Disk;
use crate::segment::Segment;
use crate::segment::index_checksums::{IndexChecksums, Prefix};
use crate::types::{LeaderEpoch, Offset};
use crate::{Error, checkpoint};
use std::collections::BTreeMap;
use std::fmt::Write;
use std::fs::File;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;

pub(super) const FILE_NAME: &str = "klamm.checksums";
/// The length of the file is a multiple of this.
const STEP_BYTES: usize = 128;
/// A disk writes this much as a whole.
pub(super) const SECTOR_BYTES: usize = 512;

/// The contents of the file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Checksums {
    pub(super) end: Offset,
    pub(super) epochs: Vec<EpochStart>,
    pub(super) segments: BTreeMap<Offset, IndexChecksums>,
    /// The file could not be read, so there is no copy of the epochs.
    pub(super) are_lost: bool,
}

impl Checksums {
    /// Replaces a lost file: no index matches in the segments that begin below `end`.
    pub(super) fn lost(bases: &[Offset], end: Offset) -> Checksums {
        let bases = &bases[..bases.partition_point(|base| *base < end)];
        let unknown = IndexChecksums { offsets: Prefix::LOST, times: Prefix::LOST, aborted: Prefix::LOST };
        let segments = bases.iter().map(|base| (*base, unknown)).collect();
        Checksums { segments, are_lost: !bases.is_empty(), ..Checksums::default() }
    }

    /// The checksums that the segments of a log have in memory, and its leader epochs below `end`.
    pub(super) fn for_log(segments: &[Arc<Segment>], epochs: &[EpochStart], end: Offset) -> Checksums {
        let known = segments.iter().map(|segment| (segment.base_offset, segment.checksums()));
        Checksums {
            end,
            epochs: epochs.iter().copied().filter(|entry| entry.start < end).collect(),
            segments: known.filter(|(_, checksums)| *checksums != IndexChecksums::default()).collect(),
            are_lost: false,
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

    /// The listed segments with aborted transactions between two segments that are neighbours now: lost, or merged by the cleaner.
    pub(super) fn aborting_between(&self, base: Offset, next: Offset) -> impl Iterator<Item = Offset> {
        let listed = self.segments.range(base.plus(1).min(next)..next);
        listed.filter(|(_, checksums)| checksums.aborted != Prefix::default()).map(|(base, _)| *base)
    }

    /// A number that differs if the file has to be written again.
    pub(super) fn fingerprint(&self) -> u32 {
        crc32c::crc32c(self.format().as_bytes())
    }

    /// The lines, without padding and checksum.
    pub(super) fn format(&self) -> String {
        let mut text = format!("end {}\n", self.end);
        for EpochStart { epoch, start } in &self.epochs {
            writeln!(text, "epoch {epoch} {start}").expect("a string accepts all text");
        }
        for (base, IndexChecksums { offsets, times, aborted }) in &self.segments {
            writeln!(text, "segment {base} {offsets} {times} {aborted}").expect("a string accepts all text");
        }
        text
    }

    /// The whole file.
    pub(super) fn to_text(&self) -> String {
        let lines = self.format();
        let length = checkpoint::with_checksum(lines.clone()).len();
        let padding = " ".repeat(length.next_multiple_of(STEP_BYTES) - length);
        checkpoint::with_checksum(lines.replacen('\n', &format!("{padding}\n"), 1))
    }

    /// Overwrites the file if a crash cannot tear that write. Replacing it took almost half of the time to close a log.
    pub(super) fn write(&self, disk: &Disk, directory: &Path) -> Result<(), Error> {
        let (path, text) = (directory.join(FILE_NAME), self.to_text());
        let has_length = |file: &File| file.metadata().is_ok_and(|found| found.len() == text.len() as u64);
        let written = match disk.open(&path) {
            Ok(file) if text.len() <= SECTOR_BYTES && has_length(&file) => disk.write_at(&file, text.as_bytes(), 0),
            Err(error) if error.kind() == ErrorKind::NotFound && text.len() <= SECTOR_BYTES => {
                disk.write_file(&path, text.as_bytes()).map(drop).inspect_err(|_| _ = disk.remove_file(&path))
            }
            Ok(_) | Err(_) => return checkpoint::replace_unsynced(disk, &path, text.as_bytes()),
        };
        written.map_err(Error::io("write", &path))
    }

    pub(super) fn parse(text: &str) -> Option<Checksums> {
        let offset = |word: &str| word.parse().ok().map(Offset);
        let mut checksums = Checksums::default();
        for line in text.lines() {
            match line.trim_end().split(' ').collect::<Vec<_>>()[..] {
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
        Checksums { end: Offset::ZERO, epochs: Vec::new(), segments: BTreeMap::new(), are_lost: false }
    }
}
