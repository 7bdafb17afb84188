//! `klamm.gaps` in a compacted partition's directory: the offsets that may be missing between the end of a segment and the next one.
//!
//! Without it, a segment that was removed, emptied or cut would look like the work of the cleaner.
//!
//! Invariants:
//! * the cleaner stores a gap before it replaces the segments, and drops outdated gaps only afterwards;
//! * the file does not count if another program has compacted the log further.
//!
//! A log that loses both this file and a segment shows no damage. A replica that is repaired from it sets those records aside.

use super::scanner::{Scanned, Scanner};
use crate::runtime::Disk;
use crate::segment::stored::last_batch;
use crate::segment::{LOG, Segment, file_path};
use crate::types::Offset;
use crate::{Error, checkpoint};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

pub(crate) const FILE_NAME: &str = "klamm.gaps";

/// A follower also leaves a gap between segments if only the end of its next batch is beyond an index. A batch has fewer than 2^25 records.
pub(crate) const WIDE_GAP_MIN: i64 = (1 << 31) - (1 << 25);

/// The contents of the file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Gaps {
    /// The end of the last round that has begun.
    pub(crate) cleaned: Offset,
    pub(crate) allowed: Vec<Range<Offset>>,
}

impl Gaps {
    /// The gaps of a log that is clean up to an offset. If they are unknown, all offsets below `end` may be missing.
    pub(crate) fn read(directory: &Path, cleaned: Offset, end: Offset) -> Result<Gaps, Error> {
        Ok(Gaps::stored(directory, cleaned)?.unwrap_or_else(|| Gaps { cleaned, allowed: vec![Offset::ZERO..end] }))
    }

    /// The same, but unknown gaps are those that the segments have now. Otherwise the segments after the first round could vanish unnoticed.
    pub(crate) fn read_or_find(directory: &Path, cleaned: Offset, segments: &[Arc<Segment>]) -> Result<Gaps, Error> {
        if let Some(stored) = Gaps::stored(directory, cleaned)? {
            return Ok(stored);
        }
        let mut allowed = Vec::new();
        for pair in segments.windows(2) {
            let (base, next) = (pair[0].base_offset, pair[1].base_offset);
            let end = batches_end(directory, base)?;
            allowed.extend((end < next).then_some(end..next));
        }
        Ok(Gaps { cleaned, allowed })
    }

    /// Writes the file if it is lost or outdated.
    pub(crate) fn restore(
        disk: &Disk,
        directory: &Path,
        cleaned: Offset,
        segments: &[Arc<Segment>],
    ) -> Result<(), Error> {
        if segments.len() == 1 || Gaps::stored(directory, cleaned)?.is_some() {
            return Ok(());
        }
        match Gaps::possible(segments, cleaned).write(disk, directory) {
            Err(error) if error.is_disk_full() => Ok(()),
            other => other,
        }
    }

    pub(crate) fn stored(directory: &Path, cleaned: Offset) -> Result<Option<Gaps>, Error> {
        let bytes = checkpoint::read_or_empty(&directory.join(FILE_NAME))?;
        Ok(checkpoint::without_checksum(&bytes).and_then(Gaps::parse).filter(|gaps| gaps.cleaned >= cleaned))
    }

    /// All gaps that another program's cleaner can have left: each segment with batches has at least one offset.
    fn possible(segments: &[Arc<Segment>], cleaned: Offset) -> Gaps {
        let gap = |pair: &[Arc<Segment>]| pair[0].base_offset.plus(i64::from(pair[0].end() > 0))..pair[1].base_offset;
        Gaps { cleaned, allowed: segments.windows(2).map(gap).collect() }
    }

    /// The offset that the batches of a closed segment with these offsets must reach.
    pub(crate) fn required_end(&self, segment: &Range<Offset>) -> Offset {
        if segment.end.0 - segment.start.0 >= WIDE_GAP_MIN {
            return segment.start;
        }
        let reaching = self.allowed.iter().filter(|gap| gap.end >= segment.end);
        reaching.map(|gap| gap.start).fold(segment.end, Offset::min)
    }

    pub(crate) fn write(&self, disk: &Disk, directory: &Path) -> Result<(), Error> {
        let mut text = format!("{}\n", self.cleaned);
        text.extend(self.allowed.iter().map(|gap| format!("{} {}\n", gap.start, gap.end)));
        checkpoint::replace(disk, &directory.join(FILE_NAME), checkpoint::with_checksum(text).as_bytes())
    }

    fn parse(text: &str) -> Option<Gaps> {
        let offset = |word: &str| word.parse().ok().map(Offset);
        let gap = |line: &str| line.split_once(' ').and_then(|(start, end)| Some(offset(start)?..offset(end)?));
        let mut lines = text.lines();
        Some(Gaps { cleaned: offset(lines.next()?)?, allowed: lines.map(gap).collect::<Option<_>>()? })
    }
}

pub(crate) fn exist(directory: &Path) -> bool {
    directory.join(FILE_NAME).exists()
}

pub(crate) fn remove(disk: &Disk, directory: &Path) -> Result<(), Error> {
    checkpoint::remove(disk, &directory.join(FILE_NAME))
}

/// The offset after the last intact batch of a segment.
fn batches_end(directory: &Path, base: Offset) -> Result<Offset, Error> {
    Ok(last_batch(&[(base, file_path(directory, base, LOG))])?.map_or(base, |last| last.next_offset()))
}

/// Whether the closed segment with these offsets ends earlier than the cleaner has left it.
pub(crate) fn lacks_end(directory: &Path, offsets: Range<Offset>, cleaned: Option<Offset>) -> Result<bool, Error> {
    if let Some(cleaned) = cleaned {
        return Ok(batches_end(directory, offsets.start)?
            < Gaps::read(directory, cleaned, offsets.end)?.required_end(&offsets));
    }
    let mut scanner = Scanner::open(&file_path(directory, offsets.start, LOG), offsets.start)?;
    scanner.end_offset = Some(offsets.end);
    scanner.allow_gap_at_end(directory, None)?;
    let mut is_damaged = false;
    while let Some(scanned) = scanner.next()? {
        is_damaged = matches!(scanned, Scanned::Damage(_));
    }
    Ok(is_damaged)
}
