//! Writes the segments of a closed log again, with a copy in the place of some offsets.
//!
//! Invariants:
//! * after a crash, the log has all old segments or all new ones ([`exchange`]);
//! * no intact record is deleted: if compaction has removed it from the copy, it stays in a file that ends in `.lost`;
//! * damage that the copy does not cover stays damage;
//! * recovery rebuilds each index of aborts that the copy can have outdated.

use super::download::Download;
use super::exchange::{self, staged};
use super::files::{Layout, LogFiles};
use super::selection::Purpose;
use crate::checksums::{self, Checksums};
use crate::epochs::epoch_at;
use crate::layout::epochs_mark;
use crate::log::known_damage;
use crate::record::{BatchInfo, HEADER_BYTES, fillers};
use crate::runtime::logging::warn;
use crate::segment::gaps::Gaps;
use crate::segment::index::relative;
use crate::segment::index_checksums::{IndexChecksums, Prefix};
use crate::segment::scanner::{Scanned, Scanner, Span};
use crate::set_aside::free_name;
use crate::types::{LeaderEpoch, Offset, TimestampMs};
use crate::{Error, checkpoint, segment};
use std::collections::BTreeSet;
use std::fs::File;
use std::ops::Range;

const BLOCK_BYTES: u64 = 1 << 20;
/// Marks where offsets are missing, and matches no batch.
const JUNK: [u8; HEADER_BYTES] = [u8::MAX; HEADER_BYTES];

/// The new segments.
struct Output<'a> {
    files: &'a LogFiles,
    layout: &'a Layout,
    /// Where the old segments began, including the lost ones.
    boundaries: BTreeSet<Offset>,
    segment_bytes: u64,
    bases: Vec<Offset>,
    /// Those of the new segments that still have damage.
    damaged: BTreeSet<Offset>,
    file: Option<File>,
    written_bytes: u64,
    block: Vec<u8>,
    next: Offset,
    last: Option<BatchInfo>,
}

impl LogFiles {
    pub(crate) fn replace(&self, copy: &Download) -> Result<(), Error> {
        let selection = &copy.selection;
        let Some(end) = selection.end() else { return Ok(()) };
        let (layout, start) = (self.layout()?, selection.wanted.start);
        let (checksums, is_front) = (self.checksums(&layout)?, selection.purpose == Purpose::Front);
        let first = if is_front { 0 } else { layout.place_of(start) };
        let places = first..layout.bases.partition_point(|base| *base < end);
        let mut output = Output {
            files: self,
            layout: &layout,
            boundaries: layout.bases.iter().chain(checksums.segments.keys()).copied().collect(),
            // A skip needs the old index of aborts for the remaining damage.
            segment_bytes: if selection.is_whole() { self.segment_bytes } else { i32::MAX as u64 },
            bases: Vec::new(),
            damaged: BTreeSet::new(),
            file: None,
            written_bytes: 0,
            block: Vec::new(),
            next: layout.bases.get(first).filter(|_| !is_front).map_or(start, |base| start.min(*base)),
            last: None,
        };
        if !is_front && output.next < start {
            output.put_head(first, start)?;
        }
        output.put_copy(&mut copy.scanner()?)?;
        if let Some(last) = places.clone().next_back() {
            output.put_rest(last, end, selection.has_unknown_end())?;
        }
        output.finish(end, layout.bases.get(places.end).copied())?;
        self.keep_displaced(&layout, places.clone(), copy)?;
        self.stage_checksums(checksums, &output)?;
        if !output.damaged.is_empty() {
            let mut lines = checkpoint::read_or_empty(&self.directory.join(known_damage::FILE_NAME))?;
            output.damaged.iter().for_each(|base| lines.extend(format!("{base}\n").bytes()));
            self.stage(known_damage::FILE_NAME, &lines)?;
        }
        let files_of =
            |base: &Offset| [segment::LOG, segment::INDEX, segment::TIME_INDEX].map(|to| self.path(*base, to));
        let mut old = Vec::from_iter(layout.bases[places].iter().chain(&output.bases).flat_map(files_of));
        old.extend(is_front.then(|| self.directory.join(epochs_mark::FILE_NAME)));
        exchange::commit(&self.disk, &self.directory, &old)
    }

    /// Checks that a copy reaches the last gap of a compacted log. Then stores which gaps are allowed, so that a reset of the cleaner's
    /// checkpoint neither hides damage nor invents any.
    pub(crate) fn prepare_compacted(&self, copy: &Download) -> Result<(), Error> {
        let end = self.survey(None)?.gaps_end.unwrap_or(Offset::ZERO);
        if copy.selection.end() < Some(end) {
            return Err(self.misfit(end));
        }
        Gaps::read(&self.directory, self.cleaned.unwrap_or(Offset::ZERO), end)?.write(&self.disk, &self.directory)
    }

    /// Sets aside the intact batches of which the copy has fewer records. Its gaps may be a loss that its source has not noticed.
    fn keep_displaced(&self, layout: &Layout, places: Range<usize>, copy: &Download) -> Result<(), Error> {
        let (mut copied, start) = (copy.scanner()?, copy.selection.wanted.start);
        for place in places {
            let mut displaced = Vec::new();
            self.walk(layout, place, |scanned, _| {
                let Scanned::Batch(bytes, batch) = scanned else { return Ok(()) };
                while let Some(earlier) =
                    copied.header_at(copied.bytes.start)?.filter(|one| one.base_offset < batch.base_offset)
                {
                    copied.bytes.start += u64::from(earlier.size_bytes);
                }
                let same = copied.header_at(copied.bytes.start)?.filter(|one| one.base_offset == batch.base_offset);
                let is_replaced = batch.next_offset() > start && Some(batch.next_offset()) <= copy.selection.end();
                if is_replaced && same.map_or(0, |same| same.record_count) < batch.record_count {
                    displaced.push((bytes, &[][..]));
                }
                Ok(())
            })?;
            if !displaced.is_empty() {
                let path = free_name(&self.path(layout.bases[place], segment::LOG));
                self.write(&path, &mut self.scanner(layout, place)?, displaced)?;
                warn!(path = %path.display(), "set aside records that compaction has removed from the good copy");
            }
        }
        Ok(())
    }

    fn stage_checksums(&self, mut checksums: Checksums, output: &Output<'_>) -> Result<(), Error> {
        if checksums.are_lost {
            return self.stage(checksums::FILE_NAME, b"");
        }
        // The cleaner drops the entries of aborted records that it has removed, and their markers can be in any later segment.
        let later = output.layout.bases.iter().filter(|base| self.is_compacted && **base >= output.next);
        let new = output.bases.iter().filter(|base| self.is_compacted || !output.damaged.contains(base));
        for base in new.chain(later) {
            checksums.segments.insert(*base, IndexChecksums { aborted: Prefix::LOST, ..checksums.of_segment(*base) });
        }
        self.stage(checksums::FILE_NAME, checkpoint::with_checksum(checksums.format()).as_bytes())
    }

    fn stage(&self, name: &str, contents: &[u8]) -> Result<(), Error> {
        checkpoint::replace(&self.disk, &staged(&self.directory.join(name)), contents)
    }

    fn misfit(&self, offset: Offset) -> Error {
        Error::Corrupt { path: self.directory.clone(), what: format!("the copy does not fit at offset {offset}") }
    }
}

impl Output<'_> {
    /// Keeps the part of a segment before the copy.
    fn put_head(&mut self, place: usize, start: Offset) -> Result<(), Error> {
        self.files.walk(self.layout, place, |scanned, scanner| match scanned {
            Scanned::Batch(bytes, batch) if batch.base_offset < start => self.put_batch(&batch, bytes, scanner),
            Scanned::Damage(span) if span.offsets.end <= start && !span.offsets.is_empty() => {
                self.put_damage(span, scanner)
            }
            Scanned::Batch(..) | Scanned::Damage(_) => Ok(()),
        })?;
        if self.next < start {
            // The copy begins inside the damage.
            self.block.extend(JUNK);
            self.mark_damaged(start)?;
        }
        Ok(())
    }

    fn put_copy(&mut self, scanner: &mut Scanner) -> Result<(), Error> {
        while !scanner.bytes.is_empty() {
            let Some(Scanned::Batch(bytes, batch)) = scanner.next()? else { return Err(self.files.misfit(self.next)) };
            self.put_batch(&batch, bytes, scanner)?;
        }
        Ok(())
    }

    /// Keeps the part of a segment after the copy.
    fn put_rest(&mut self, place: usize, end: Offset, is_log_end_unknown: bool) -> Result<(), Error> {
        self.files.walk(self.layout, place, |scanned, scanner| match scanned {
            Scanned::Batch(bytes, batch) if batch.next_offset() > end => self.put_batch(&batch, bytes, scanner),
            Scanned::Batch(..) => Ok(()),
            Scanned::Damage(span) => {
                let is_begun = span.offsets.start < end;
                if is_begun && span.offsets.end <= end && !(is_log_end_unknown && scanner.is_at_log_end(&span)) {
                    return Ok(());
                }
                self.reach(end)?;
                if is_begun && !span.bytes.is_empty() {
                    // The remains of its first header describe a batch that is back.
                    self.block.extend(JUNK);
                }
                self.put_damage(span, scanner)
            }
        })
    }

    fn put_batch(&mut self, batch: &BatchInfo, bytes: Range<u64>, scanner: &mut Scanner) -> Result<(), Error> {
        self.begin_batch(batch)?;
        self.put_bytes(bytes, scanner)
    }

    fn put_damage(&mut self, span: Span, scanner: &mut Scanner) -> Result<(), Error> {
        if span.offsets.end <= self.next && !scanner.has_contents(span.bytes.clone())? {
            return Ok(());
        }
        self.mark_damaged(span.offsets.end)?;
        self.put_bytes(span.bytes, scanner)
    }

    fn mark_damaged(&mut self, end: Offset) -> Result<(), Error> {
        if self.file.is_none() {
            self.roll(self.next)?;
        }
        self.damaged.extend(self.bases.last().filter(|_| end > self.next));
        self.next = self.next.max(end);
        Ok(())
    }

    fn begin_batch(&mut self, batch: &BatchInfo) -> Result<(), Error> {
        if self.files.is_compacted && (self.next.plus(1)..=batch.base_offset).contains(&self.files.recovery_point) {
            // Recovery takes a gap across its starting point for damage.
            self.reach(self.files.recovery_point)?;
        }
        if self.file.is_none() {
            self.next = self.next.min(batch.base_offset);
            self.roll(self.next)?;
        }
        if batch.base_offset < self.next || (batch.base_offset > self.next && !self.files.is_compacted) {
            return Err(self.files.misfit(self.next));
        }
        let (base, size) = (self.bases[self.bases.len() - 1], self.written_bytes + self.block.len() as u64);
        let is_indexable = |base| relative(base, batch.last_offset()).is_some();
        let is_full = size + u64::from(batch.size_bytes) > self.segment_bytes && self.damaged.is_empty();
        let passes_boundary = || self.boundaries.range(self.next..=batch.base_offset).next().is_some();
        if !is_indexable(self.next) {
            self.roll(batch.base_offset)?;
        } else if self.next > base && (is_full || passes_boundary() || !is_indexable(base)) {
            // A gap at the end of a segment would look like damage.
            self.roll(self.next)?;
        }
        (self.next, self.last) = (batch.next_offset(), Some(*batch));
        Ok(())
    }

    /// Closes a gap at the end of a compacted copy with an empty batch.
    fn reach(&mut self, end: Offset) -> Result<(), Error> {
        let listed = epoch_at(&self.layout.leader_epochs, end.plus(-1));
        let epoch = listed.or(self.last.map(|last| last.leader_epoch)).unwrap_or(LeaderEpoch(0));
        let time = self.last.map_or(TimestampMs(0), |last| last.max_timestamp);
        for filler in fillers(self.next.max(end.plus(-1))..end, epoch, time) {
            self.begin_batch(&BatchInfo::parse_header(&filler).expect("the batch was just built"))?;
            self.block.extend(filler);
        }
        Ok(())
    }

    fn finish(&mut self, end: Offset, next_segment: Option<Offset>) -> Result<(), Error> {
        self.reach(end)?;
        if self.file.is_none() && next_segment != Some(self.next) {
            self.roll(self.next)?;
        }
        self.damaged.extend(self.bases.last().filter(|_| next_segment > Some(self.next)));
        self.close()
    }

    fn put_bytes(&mut self, bytes: Range<u64>, scanner: &mut Scanner) -> Result<(), Error> {
        for start in bytes.clone().step_by(BLOCK_BYTES as usize) {
            scanner.read(start..bytes.end.min(start + BLOCK_BYTES), |piece| self.block.extend_from_slice(piece))?;
            if self.block.len() as u64 >= BLOCK_BYTES {
                self.write()?;
            }
        }
        Ok(())
    }

    fn roll(&mut self, base: Offset) -> Result<(), Error> {
        self.close()?;
        let path = staged(&self.files.path(base, segment::LOG));
        self.file = Some(self.files.disk.create(&path).map_err(Error::io("create", &path))?);
        self.written_bytes = 0;
        self.bases.push(base);
        Ok(())
    }

    fn write(&mut self) -> Result<(), Error> {
        let Some(file) = &self.file else { return Ok(()) };
        let written = self.files.disk.write_at(file, &self.block, self.written_bytes);
        self.written_bytes += self.block.len() as u64;
        self.block.clear();
        written.map_err(Error::io("repair", &self.files.directory))
    }

    fn close(&mut self) -> Result<(), Error> {
        self.write()?;
        let synced = self.file.take().map_or(Ok(()), |file| self.files.disk.sync_data(&file));
        synced.map_err(Error::io("repair", &self.files.directory))
    }
}
