//! Finds all damage of a log, and decides which offsets a copy must replace.
//!
//! A copy of a compacted log can have records whose tombstones or markers this log has removed, and the reverse. So it replaces everything
//! up to the last gap of the log. If it has gaps itself, it also replaces everything from the log start on.
//!
//! After a crash, nothing shows how many records a missing end of the log had. No copy is complete then, and only a skip opens the log.

use super::files::{Layout, LogFiles};
use super::selection::{History, Purpose, Selection, SourceKind};
use crate::epochs::epoch_at;
use crate::layout::epochs_mark;
use crate::log::known_damage::Damage;
use crate::record::{BatchInfo, HEADER_BYTES};
use crate::segment::scanner::{CRC_AT, Scanned, Scanner, Span};
use crate::types::Offset;
use crate::{Error, Log};
use bytes::Buf;
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

/// The end of the damaged offsets if the log may have had any number of further records.
pub const UNKNOWN_END: Offset = Offset(i64::MAX);

/// The damage of a log, and what its repair depends on.
#[derive(Debug)]
pub struct Survey {
    /// In the order of the offsets.
    pub damage: Vec<Damage>,
    layout: Layout,
    history: Arc<History>,
    /// `None` if no file of the log is left.
    log_start: Option<Offset>,
    known_end: Offset,
    /// From here on, a compacted log has all its records.
    pub(super) gaps_end: Option<Offset>,
}

/// The state of a walk through the segments.
struct Walk {
    damage: Vec<Damage>,
    witnesses: BTreeSet<(Offset, u32)>,
    next: Offset,
    gaps_end: Offset,
    /// The first batch after the last gap.
    after_gaps: Option<(Offset, u32)>,
    needs_witness: bool,
}

impl LogFiles {
    /// Reads all segments. If the log is `open`, only its known damage counts. Changes nothing. Blocks on the disk.
    ///
    /// # Errors
    /// A file cannot be read.
    pub fn survey(&self, open: Option<&Log>) -> Result<Survey, Error> {
        let (known, mut layout) = (open.map(Log::damage), self.layout()?);
        if let Some(log) = open {
            layout.leader_epochs = log.epochs.read().entries().to_vec();
        }
        let places = match known.as_ref().filter(|_| !self.is_compacted) {
            Some(known) => {
                let ends = known.iter().flat_map(|damage| [damage.offsets().start, damage.offsets().end]);
                ends.map(|offset| layout.place_of(offset)).collect()
            }
            None => (0..layout.bases.len()).collect(),
        };
        let Walk { mut damage, mut witnesses, gaps_end, after_gaps, .. } = self.walk_all(&layout, &places)?;
        witnesses.extend(after_gaps);
        let log_start = open.map(Log::local_start).or_else(|| self.log_start(&layout, &damage));
        if let Some((start, &first)) = log_start.zip(layout.bases.first()).filter(|(start, first)| start < *first) {
            damage.insert(0, Damage { segment: start, span: Span { bytes: 0..0, offsets: start..first } });
        }
        Ok(Survey {
            damage: known.unwrap_or(damage),
            history: Arc::new(History { leader_epochs: layout.leader_epochs.clone(), witnesses }),
            layout,
            log_start,
            known_end: open.map_or(self.known_end, |log| log.positions().log_end.offset),
            gaps_end: self.is_compacted.then_some(gaps_end),
        })
    }

    /// The current damage of the segments with this earlier damage.
    pub(super) fn check_again<'a>(&self, earlier: impl Iterator<Item = &'a Damage>) -> Result<Vec<Damage>, Error> {
        let layout = self.layout()?;
        Ok(self.walk_all(&layout, &earlier.map(|damage| layout.place_of(damage.segment)).collect())?.damage)
    }

    fn walk_all(&self, layout: &Layout, places: &BTreeSet<usize>) -> Result<Walk, Error> {
        let mut walk = Walk {
            damage: Vec::new(),
            witnesses: BTreeSet::new(),
            next: layout.bases.first().copied().unwrap_or(Offset::ZERO),
            gaps_end: Offset::ZERO,
            after_gaps: None,
            needs_witness: true,
        };
        for &place in places.range(..layout.bases.len()) {
            let segment = layout.bases[place];
            walk.advance_to(segment);
            self.walk(layout, place, |scanned, scanner| match scanned {
                Scanned::Batch(_, batch) => {
                    walk.add_batch(&batch);
                    Ok(())
                }
                Scanned::Damage(span) => walk.add_damage(segment, self.with_unknown_end(span, scanner)?, scanner),
            })?;
        }
        Ok(walk)
    }

    /// After a crash, the last span of the log ends where the preallocated space begins, at an unknown offset.
    fn with_unknown_end(&self, mut span: Span, scanner: &mut Scanner) -> Result<Span, Error> {
        if !self.is_end_exact && scanner.is_at_log_end(&span) {
            span.bytes.end = scanner.contents_end(span.bytes.clone())?;
            if !span.bytes.is_empty() || !span.offsets.is_empty() {
                span.offsets.end = UNKNOWN_END;
            }
        }
        Ok(span)
    }

    fn log_start(&self, layout: &Layout, damage: &[Damage]) -> Option<Offset> {
        // Recovery gives a directory without segments an empty one.
        let is_blank = layout.bases.len() == 1 && damage.first().is_some_and(|first| first.span.bytes.end == 0);
        let by_epochs = layout.leader_epochs.first().map(|first| first.start);
        let by_segments = layout.bases.first().copied();
        let start = if epochs_mark::exists(&self.directory) {
            by_epochs.or(by_segments)
        } else if is_blank && by_segments == self.requested_start.or(Some(Offset::ZERO)) {
            by_epochs
        } else {
            by_segments
        };
        start.max(self.requested_start)
    }
}

impl Walk {
    fn advance_to(&mut self, offset: Offset) {
        if std::mem::replace(&mut self.next, offset) < offset {
            (self.gaps_end, self.after_gaps) = (offset, None);
        }
    }

    fn add_batch(&mut self, batch: &BatchInfo) {
        self.advance_to(batch.base_offset);
        let witness = (batch.base_offset, batch.crc);
        self.witnesses.extend(std::mem::take(&mut self.needs_witness).then_some(witness));
        if batch.record_count <= batch.last_offset_delta {
            self.advance_to(batch.next_offset());
        } else if !batch.attributes.has_delete_horizon() {
            self.after_gaps.get_or_insert(witness);
        }
        self.next = batch.next_offset();
    }

    fn add_damage(&mut self, segment: Offset, span: Span, scanner: &mut Scanner) -> Result<(), Error> {
        if span.offsets.is_empty() {
            return Ok(());
        }
        if span.bytes.end - span.bytes.start >= HEADER_BYTES as u64 {
            // Either the checksum of the first batch is intact, or its contents may be.
            let (start, mut stored) = (span.bytes.start, Vec::new());
            scanner.read(start..start + HEADER_BYTES as u64, |piece| stored.extend_from_slice(piece))?;
            self.witnesses.insert((span.offsets.start, (&stored[CRC_AT..]).get_u32()));
            if let Some(header) = scanner.damaged_header_at(start)? {
                let computed = scanner.checksum(start..start + u64::from(header.size_bytes))?;
                self.witnesses.insert((span.offsets.start, computed));
            }
        }
        (self.next, self.needs_witness) = (span.offsets.end, true);
        self.damage.push(Damage { segment, span });
        Ok(())
    }
}

impl Survey {
    /// Whether it still describes this open log.
    pub fn is_current(&self, log: &Log) -> bool {
        self.log_start == Some(log.local_start()) && self.damage == log.damage()
    }

    /// Selects the batches that may overwrite this damage in place.
    pub fn select_in_place(&self, damage: &Damage, source: SourceKind) -> Selection {
        self.select(damage.offsets(), Purpose::InPlace { size_bytes: damage.size_bytes() }, source)
    }

    /// The offsets that copies must replace for a whole repair. Recovery itself judges what follows the known end of the log.
    pub fn holes(&self) -> Vec<Range<Offset>> {
        self.holes_below(self.known_end)
    }

    /// The same, with any damage after the known end.
    pub fn all_holes(&self) -> Vec<Range<Offset>> {
        self.holes_below(UNKNOWN_END)
    }

    fn holes_below(&self, end: Offset) -> Vec<Range<Offset>> {
        let mut holes: Vec<Range<Offset>> = Vec::new();
        for offsets in self.damage.iter().map(Damage::offsets).filter(|one| one.start < one.end.min(end)) {
            // Each segment is written only once.
            let is_joined = |last: &mut Range<Offset>| {
                self.gaps_end.is_some()
                    || Some(offsets.start) <= self.log_start
                    || self.layout.place_of(last.end.plus(-1)) == self.layout.place_of(offsets.start)
            };
            let start = holes.pop_if(is_joined).map_or(offsets.start, |last| last.start);
            holes.push(start..self.gaps_end.map_or(offsets.end, |gaps_end| gaps_end.max(offsets.end)));
        }
        holes
    }

    /// The first damaged offset from this one on that is not deleted.
    pub fn next_damaged(&self, from: Offset) -> Option<Offset> {
        let from = self.log_start.map_or(from, |start| start.max(from));
        let later = &self.damage[self.damage.partition_point(|damage| damage.offsets().end <= from)..];
        later.iter().map(Damage::offsets).find(|offsets| !offsets.is_empty()).map(|offsets| offsets.start.max(from))
    }

    /// The first offset from `from` on at which a batch of a source has records that the log lacks.
    pub fn first_lacking(&self, batch: &BatchInfo, source: SourceKind, from: Offset) -> Option<Offset> {
        let listed = epoch_at(&self.layout.leader_epochs, batch.last_offset());
        let diverges = source == SourceKind::Replica && listed.is_some_and(|epoch| epoch != batch.leader_epoch);
        let first = self.next_damaged(batch.base_offset.max(from));
        first.filter(|first| *first < batch.next_offset() && batch.record_count > 0 && !diverges)
    }

    /// The ways to fill a hole from a source with this log start, the cheapest first.
    pub fn select_for(&self, hole: &Range<Offset>, source: SourceKind, source_start: Option<Offset>) -> Vec<Selection> {
        let start = self.log_start.or(source_start.filter(|start| *start < hole.end)).unwrap_or(Offset::ZERO);
        let middle = (hole.start > start).then(|| self.select(hole.clone(), Purpose::Middle, source));
        let front = (middle.is_none() || self.gaps_end.is_some())
            .then(|| self.select(start..hole.end.max(start), Purpose::Front, source));
        let mut all = Vec::from_iter(middle.into_iter().chain(front));
        let end_min = hole.start.max(start).plus(1).max(self.gaps_end.unwrap_or(start));
        all.iter_mut().for_each(|selection| selection.end_min = end_min.min(selection.wanted.end));
        all
    }

    fn select(&self, wanted: Range<Offset>, purpose: Purpose, source: SourceKind) -> Selection {
        Selection::new(wanted, purpose, source, self.gaps_end.is_some(), self.history.clone())
    }
}
