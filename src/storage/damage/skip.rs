//! Rewrites the segments of a closed log without their damage.
//!
//! Invariants:
//! * intact batches keep their offsets. Empty batches take those of the damaged ones, and markers of transactions are built again;
//! * if the outcome of a transaction is unknown, nothing changes unless the caller accepts a guess;
//! * the same holds for the records of a mirror, which its source may still have. Its log never gets shorter: groups would skip records;
//! * the damaged bytes stay in a file that ends in `.lost`;
//! * a rename replaces each segment, so an interrupted run can be repeated.
//!
//! A replica that was away during a forced skip may still have the records. It deletes those below the new log start, and can serve the
//! later ones while it leads.

use super::files::{Layout, LogFiles};
use super::remains::Remains;
use super::transactions::Transactions;
use crate::checksums::Checksums;
use crate::cleaner::swap::CLEANED;
use crate::epochs;
use crate::layout::epochs_mark;
use crate::layout::partition_directory::TIERED;
use crate::log::known_damage::Damage;
use crate::producer::snapshot;
use crate::record::{BatchInfo, HEADER_BYTES, fillers};
use crate::segment::scanner::{Scanned, Scanner, Span};
use crate::set_aside::free_name;
use crate::types::{LeaderEpoch, Offset, TimestampMs};
use crate::{Error, checkpoint, segment};
use std::fs::File;
use std::ops::Range;
use std::path::Path;

const COPY_BYTES: u64 = 1 << 20;

/// What a skip does if a damaged batch may have ended a transaction, and nothing shows how.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum UnknownOutcomes {
    /// It changes nothing.
    Refuse,
    /// It can abort a committed transaction, or show aborted records.
    Guess,
}

/// The damaged spans of a segment, each with the batches that take its place.
type Replacements = Vec<(Span, Vec<u8>)>;

/// What the batches before a damaged span show about it.
#[derive(Default)]
struct Context {
    snapshots: Vec<Offset>,
    checksums: Checksums,
    transactions: Transactions,
    previous: Option<BatchInfo>,
}

impl LogFiles {
    /// Returns the offsets that it has given up. Checks only the segments of `known` damage, unless there is none.
    pub(crate) fn skip_damage(&self, known: &[Damage], unknown: UnknownOutcomes) -> Result<Vec<Range<Offset>>, Error> {
        let layout = self.layout()?;
        let (snapshots, checksums) = (self.list(segment::SNAPSHOT)?, self.checksums(&layout)?);
        let mut context = Context { snapshots, checksums, ..Context::default() };
        let plan = self.plan(&layout, known, &mut context)?;
        if let Some(offset) = context.transactions.first_guess.filter(|_| unknown == UnknownOutcomes::Refuse) {
            return Err(Error::UnknownOutcome(offset));
        }
        // Lost epochs return when the rest of the log is whole.
        let lacks_first_segments = epochs_mark::exists(&self.directory) && !layout.leader_epochs.is_empty();
        let front = layout.leader_epochs.first().zip(layout.bases.first()).filter(|_| lacks_first_segments);
        let mut skipped = Vec::from_iter(front.map(|(first, base)| first.start..*base));
        let spans = plan.iter().flat_map(|(_, replacements)| replacements).map(|(span, _)| span.offsets.clone());
        skipped.extend(spans.filter(|offsets| !offsets.is_empty()));
        if let Some(first) = skipped.first().filter(|_| self.is_mirrored && unknown == UnknownOutcomes::Refuse) {
            return Err(Error::MayBeAtSource(first.start));
        }
        if lacks_first_segments {
            // Recovery builds both files again, from the remaining segments.
            checkpoint::remove(&self.disk, &self.directory.join(crate::checksums::FILE_NAME))?;
            checkpoint::remove(&self.disk, &self.directory.join(epochs::FILE_NAME))?;
        }
        for (base, replacements) in plan {
            self.rewrite(base, &replacements)?;
        }
        checkpoint::sync_directory(&self.disk, &self.directory)?;
        Ok(skipped)
    }

    /// The damaged segments by base offset.
    fn plan(
        &self,
        layout: &Layout,
        known: &[Damage],
        context: &mut Context,
    ) -> Result<Vec<(Offset, Replacements)>, Error> {
        let bases = &layout.bases;
        let has_snapshot = |at: &usize| snapshot::read(&self.path(bases[*at], segment::SNAPSHOT)).is_ok();
        context.transactions.lacks_first_snapshot =
            self.directory.join(TIERED).exists() && bases.first() > Some(&Offset::ZERO) && !has_snapshot(&0);
        context.transactions.unsynced_from = self.may_lack_unsynced.then_some(self.recovery_point);
        let (mut plan, mut unread) = (Vec::new(), 0);
        for (at, base) in bases.iter().enumerate() {
            let offsets = *base..bases.get(at + 1).copied().unwrap_or(Offset(i64::MAX));
            if known.is_empty() || known.iter().any(|damage| offsets.contains(&damage.segment)) {
                // Without a snapshot, only the earlier segments show which transactions are open.
                let from = (unread + 1..=at).rfind(has_snapshot).unwrap_or(unread);
                (from..at).try_for_each(|earlier| self.scan(layout, earlier, context).map(drop))?;
                plan.push((*base, self.scan(layout, at, context)?));
                unread = at + 1;
            }
        }
        plan.retain(|(_, replacements)| !replacements.is_empty());
        Ok(plan)
    }

    fn scan(&self, layout: &Layout, place: usize, context: &mut Context) -> Result<Replacements, Error> {
        let (earlier, scanner) = (std::mem::take(&mut context.transactions), self.scanner(layout, place)?);
        context.transactions =
            earlier.continue_with(&self.directory, scanner, &context.snapshots, &context.checksums)?;
        let mut replacements = Vec::new();
        self.walk(layout, place, |scanned, scanner| {
            match scanned {
                Scanned::Batch(_, batch) => {
                    context.transactions.add(&batch);
                    context.previous = Some(batch);
                }
                Scanned::Damage(span) => replacements.push(context.replace(span, scanner, self.recovery_point)?),
            }
            Ok(())
        })?;
        Ok(replacements)
    }

    fn rewrite(&self, base: Offset, replacements: &Replacements) -> Result<(), Error> {
        let path = |ending: &str| self.path(base, ending);
        let mut scanner = Scanner::open(&path(segment::LOG), base)?;
        let damaged = replacements.iter().map(|(span, _)| (span.bytes.clone(), &[][..]));
        if damaged.clone().any(|(bytes, _)| !bytes.is_empty()) {
            self.write(&free_name(&path(segment::LOG)), &mut scanner, damaged.collect())?;
        }
        let mut start = 0;
        let mut parts = Vec::new();
        for (span, batches) in replacements {
            parts.push((std::mem::replace(&mut start, span.bytes.end)..span.bytes.start, &batches[..]));
        }
        parts.push((start..scanner.bytes.end, &[]));
        let new = path(&format!("{}{CLEANED}", segment::LOG));
        self.write(&new, &mut scanner, parts)?;
        drop(scanner);
        [segment::INDEX, segment::TIME_INDEX]
            .iter()
            .try_for_each(|ending| checkpoint::remove(&self.disk, &path(ending)))?;
        checkpoint::sync_directory(&self.disk, &self.directory)?;
        self.disk.rename(&new, &path(segment::LOG)).map_err(Error::io("rename", &new))
    }

    /// Writes a file durably: each range of the old one, followed by its new bytes.
    pub(super) fn write(&self, path: &Path, old: &mut Scanner, parts: Vec<(Range<u64>, &[u8])>) -> Result<(), Error> {
        let write_all = |file: File| {
            let mut written = 0;
            let mut append = |bytes: &[u8]| {
                written += bytes.len() as u64;
                self.disk.write_at(&file, bytes, written - bytes.len() as u64).map_err(Error::io("write", path))
            };
            for (kept, added) in parts {
                for start in kept.clone().step_by(COPY_BYTES as usize) {
                    let mut block = Vec::new();
                    old.read(start..kept.end.min(start + COPY_BYTES), |piece| block.extend_from_slice(piece))?;
                    append(&block)?;
                }
                append(added)?;
            }
            self.disk.sync_data(&file).map_err(Error::io("sync", path))
        };
        let written = self.disk.create(path).map_err(Error::io("create", path)).and_then(write_all);
        written.inspect_err(|_| drop(checkpoint::remove(&self.disk, path)))
    }
}

impl Context {
    /// The batches that take the place of a span, which then has only the offsets that are given up.
    fn replace(&mut self, span: Span, scanner: &mut Scanner, recovery_point: Offset) -> Result<(Span, Vec<u8>), Error> {
        if let Some(batch) = with_listed_epoch(&span, scanner)? {
            let (start, mut bytes) = (span.bytes.start, batch.to_header().to_vec());
            scanner
                .read(start + HEADER_BYTES as u64..start + u64::from(batch.size_bytes), |piece| bytes.extend(piece))?;
            self.transactions.add(&batch);
            return Ok((Span { offsets: span.offsets.start..span.offsets.start, ..span }, bytes));
        }
        let markers = self.transactions.end_in(&span, Remains::read(&span, scanner)?);
        let time = self.previous.map_or(TimestampMs(0), |previous| previous.max_timestamp);
        let (mut next, mut batches) = (span.offsets.start, Vec::new());
        while next < span.offsets.end {
            let (earlier, later) =
                scanner.leader_epochs.split_at(scanner.leader_epochs.partition_point(|one| one.start <= next));
            let known = earlier.last().map(|one| one.epoch).or(self.previous.map(|previous| previous.leader_epoch));
            let leader_epoch = known.unwrap_or(LeaderEpoch(0));
            if let Some(marker) = markers.get(&next) {
                let built = marker.build(time);
                let header = BatchInfo::parse_header(&built).expect("the marker was just built");
                batches.extend(BatchInfo { base_offset: next, leader_epoch, ..header }.to_header());
                batches.extend(&built[HEADER_BYTES..]);
                next = next.plus(1);
                continue;
            }
            let stops = [markers.range(next..).next().map(|(offset, _)| *offset), later.first().map(|one| one.start)];
            // Recovery takes a gap across its starting point for damage.
            let end = stops
                .into_iter()
                .chain([(recovery_point > next).then_some(recovery_point)])
                .flatten()
                .fold(span.offsets.end, Offset::min);
            batches.extend(fillers(next..end, leader_epoch, time).flatten());
            next = end;
        }
        Ok((span, batches))
    }
}

/// The corrected header, if the span is one batch whose only fault is its leader epoch.
fn with_listed_epoch(span: &Span, scanner: &mut Scanner) -> Result<Option<BatchInfo>, Error> {
    let is_last = scanner.is_at_log_end(span);
    let covers = |batch: &BatchInfo| {
        batch.base_offset == span.offsets.start
            && (batch.next_offset() == span.offsets.end || (is_last && batch.next_offset() > span.offsets.end))
    };
    let Some(batch) = scanner.header_at(span.bytes.start)?.filter(covers) else { return Ok(None) };
    let is_intact = scanner.checksum(span.bytes.start..span.bytes.start + u64::from(batch.size_bytes))? == batch.crc;
    let listed = epochs::epoch_at(&scanner.leader_epochs, batch.last_offset());
    Ok(listed
        .filter(|epoch| is_intact && *epoch != batch.leader_epoch)
        .map(|leader_epoch| BatchInfo { leader_epoch, ..batch }))
}
