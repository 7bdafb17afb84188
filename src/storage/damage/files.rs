//! Reads the files of a log without opening it.

use crate::checksums::Checksums;
use crate::epochs;
use crate::epochs::EpochStart;
use crate::layout::partition_directory;
use crate::record::BatchInfo;
use crate::runtime::Disk;
use crate::segment::scanner::{Scanned, Scanner, Span};
use crate::types::Offset;
use crate::{Error, SetAside, segment};
use serde::{Deserialize, Serialize};
use std::io;
use std::path::PathBuf;

const CHUNK_BYTES: usize = 1 << 20;

/// The files of a log. They may be changed only while it is not open.
#[derive(Debug)]
pub struct LogFiles {
    pub(crate) disk: Disk,
    pub(crate) directory: PathBuf,
    /// The log start in the checkpoint.
    pub(crate) requested_start: Option<Offset>,
    /// The log has reached at least this offset.
    pub(crate) known_end: Offset,
    /// After a clean stop, it ends there.
    pub(crate) is_end_exact: bool,
    pub(crate) recovery_point: Offset,
    /// The log has not opened since a power failure or a copy, so its other files can lag behind the batches above the recovery point.
    pub(crate) may_lack_unsynced: bool,
    pub(crate) is_compacted: bool,
    pub(crate) is_mirrored: bool,
    pub(crate) cleaned: Option<Offset>,
    pub(crate) segment_bytes: u64,
    /// The disk space that a repair may use.
    pub(crate) free_bytes: u64,
}

/// The segments of a log, and the epochs that their batches should have.
#[derive(Clone, Debug, Default)]
pub(super) struct Layout {
    pub(super) bases: Vec<Offset>,
    pub(super) leader_epochs: Vec<EpochStart>,
}

/// Where a read has ended. The next one need not scan the segment from its start.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct ReadCursor {
    /// The read has returned all batches below this offset.
    pub offset: Offset,
    segment: Offset,
    /// The size of its file, which compaction changes.
    file_bytes: u64,
    position: u64,
    /// Batches from different rounds of the cleaner do not fit together.
    cleaned: Option<Offset>,
}

/// What a log has from an offset on.
#[derive(Debug, Serialize, Deserialize)]
pub enum Excerpt<B, E = ReadCursor> {
    /// Intact batches, and their end.
    Batches(B, E),
    /// The records below this offset are damaged or deleted.
    MissingUntil(Offset),
    /// No further records.
    End,
}

impl Layout {
    /// The index of the segment with this offset, or else of the first one.
    pub(super) fn place_of(&self, offset: Offset) -> usize {
        self.bases.partition_point(|base| *base <= offset).saturating_sub(1)
    }
}

impl LogFiles {
    /// Some batches from an offset on, for the repair of another replica. They end before any damage. Blocks on the disk.
    ///
    /// # Errors
    /// A file cannot be read, or the log was compacted since the `last` read.
    pub fn read_intact(&self, from: Offset, last: Option<ReadCursor>) -> Result<Excerpt<Vec<u8>>, Error> {
        if last.is_some_and(|last| last.cleaned != self.cleaned) {
            return Err(Error::io("read", &self.directory)(io::Error::other("it was compacted meanwhile; try again")));
        }
        let layout = if self.directory.exists() { self.layout()? } else { Layout::default() };
        let place = layout.place_of(from);
        let segment = match layout.bases.get(place) {
            Some(&first) if first > from => return Ok(Excerpt::MissingUntil(first)),
            Some(&segment) => segment,
            None => return Ok(Excerpt::End),
        };
        let mut scanner = self.scanner(&layout, place)?;
        let first =
            ReadCursor { offset: segment, segment, file_bytes: scanner.bytes.end, position: 0, cleaned: self.cleaned };
        let is_valid = |last: &ReadCursor| {
            (last.segment, last.file_bytes) == (segment, first.file_bytes)
                && (segment..=from).contains(&last.offset)
                && last.position <= last.file_bytes
        };
        let (mut cursor, mut batches) = (last.filter(is_valid).unwrap_or(first), Vec::new());
        (scanner.bytes.start, scanner.next_offset) = (cursor.position, cursor.offset);
        while batches.len() < CHUNK_BYTES {
            match scanner.next()? {
                Some(Scanned::Batch(_, batch)) if self.has_wrong_offset(&scanner, &batch, cursor.offset) => break,
                Some(Scanned::Batch(bytes, batch)) if batch.next_offset() > from => {
                    scanner.read(bytes, |piece| batches.extend_from_slice(piece))?;
                }
                Some(Scanned::Damage(span)) if span.offsets.contains(&from) => {
                    return Ok(Excerpt::MissingUntil(span.offsets.end));
                }
                Some(Scanned::Damage(span)) if span.offsets.end > from => break,
                Some(Scanned::Batch(..) | Scanned::Damage(_)) => {}
                None => {
                    cursor.offset = scanner.end_offset.unwrap_or(cursor.offset);
                    break;
                }
            }
            (cursor.position, cursor.offset) = (scanner.bytes.start, scanner.next_offset);
        }
        Ok(if cursor.offset > from { Excerpt::Batches(batches, cursor) } else { Excerpt::End })
    }

    /// The files of an earlier replica of the same log, for reading only.
    #[must_use]
    pub fn of_set_aside(self, aside: &SetAside) -> LogFiles {
        let directory = self.directory.with_file_name(&aside.name);
        let cleaned = crate::segment::gaps::exist(&directory).then_some(Offset::ZERO);
        LogFiles { directory, cleaned, known_end: Offset::ZERO, recovery_point: Offset::ZERO, ..self }
    }

    pub(super) fn path(&self, base: Offset, ending: &str) -> PathBuf {
        segment::file_path(&self.directory, base, ending)
    }

    /// The offsets in the names of the files with this ending, in order.
    pub(super) fn list(&self, ending: &str) -> Result<Vec<Offset>, Error> {
        let names = partition_directory::sorted_names(&self.directory)?;
        Ok(names.iter().filter_map(|name| segment::parse_file_name(name, ending)).collect())
    }

    pub(super) fn layout(&self) -> Result<Layout, Error> {
        let leader_epochs = epochs::read_entries(&self.directory.join(epochs::FILE_NAME)).unwrap_or_default();
        Ok(Layout { bases: self.list(segment::LOG)?, leader_epochs })
    }

    pub(super) fn checksums(&self, layout: &Layout) -> Result<Checksums, Error> {
        Ok(Checksums::read(&self.directory)?.unwrap_or_else(|| Checksums::lost(&layout.bases, self.recovery_point)))
    }

    pub(super) fn scanner(&self, layout: &Layout, place: usize) -> Result<Scanner, Error> {
        let base = layout.bases[place];
        let mut scanner = Scanner::open(&self.path(base, segment::LOG), base)?;
        (scanner.end_offset, scanner.likely_end) = (layout.bases.get(place + 1).copied(), Some(self.known_end));
        scanner.allow_gap_at_end(&self.directory, self.cleaned)?;
        scanner.leader_epochs.clone_from(&layout.leader_epochs);
        scanner.epochs_end = self.recovery_point;
        Ok(scanner)
    }

    /// Passes the batches and the damage of a segment to `visit`, and then what is missing up to the known end of the log.
    pub(super) fn walk(
        &self,
        layout: &Layout,
        place: usize,
        mut visit: impl FnMut(Scanned, &mut Scanner) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let scanner = &mut self.scanner(layout, place)?;
        let mut tail = scanner.bytes.end..scanner.bytes.end;
        loop {
            let expected = scanner.next_offset;
            match scanner.next()? {
                Some(Scanned::Batch(bytes, batch)) if self.has_wrong_offset(scanner, &batch, expected) => {
                    (tail.start, scanner.next_offset) = (bytes.start, expected);
                    break;
                }
                Some(Scanned::Damage(span)) if span.offsets.is_empty() => tail = span.bytes,
                Some(scanned) => visit(scanned, scanner)?,
                None => break,
            }
        }
        let next = scanner.next_offset;
        let end = if scanner.end_offset.is_none() { self.known_end.max(next) } else { next };
        if tail.is_empty() && end == next {
            return Ok(());
        }
        visit(Scanned::Damage(Span { bytes: tail, offsets: next..end }), scanner)
    }

    /// No neighbour contradicts the offset of the last batch. So this applies recovery's rule for the last segment: no gap may cross the
    /// recovery point, even in a compacted log.
    fn has_wrong_offset(&self, scanner: &Scanner, batch: &BatchInfo, expected: Offset) -> bool {
        let passes_recovery_point = (expected.plus(1)..batch.next_offset()).contains(&self.recovery_point);
        scanner.end_offset.is_none()
            && batch.base_offset > expected
            && if self.is_compacted { passes_recovery_point } else { batch.next_offset() > self.known_end }
    }
}
