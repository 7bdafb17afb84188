//! Verifies one segment: every batch down to its last record, and its indexes.
//!
//! Invariants:
//! * no field of a batch is used before its CRC is verified. After damage, the next batch is searched for byte by byte;
//! * bytes after the last batch are no problem where an unclean stop may leave them: preallocated zeros, and an incomplete batch above the
//!   recovery point;
//! * an intact batch that a client built carelessly is no problem, as long as its records can be read. Nor is a time index that an earlier
//!   release built from its header.

use super::client_faults::ClientFaults;
use super::context::PartitionContext;
use super::entries::{Entries, IndexKind, IndexTail};
use super::epochs::Epochs;
use super::findings::{Finding, Reporter, Severity, VerifierSummary};
use super::transactions::Transactions;
use crate::cleaner::swap::SWAP;
use crate::layout::LastStop;
use crate::layout::partition_directory::CLUSTER_METADATA;
use crate::record::{BatchInfo, BatchView, DECOMPRESSED_BYTES_MAX, HEADER_BYTES, Malformed};
use crate::recovery::tail::{self, Tail as End};
use crate::recovery::unsynced::InvalidBatch;
use crate::segment;
use crate::segment::crc_reader::{CRC_START, CrcReader};
use crate::segment::headers::{Fault, Headers};
use crate::segment::index;
use crate::segment::scanner::Scanner;
use crate::system::FileExt;
use crate::types::{Offset, TimestampMs};
use crate::valid_offset::is_valid_offset;
use std::fs::File;
use std::io;
use std::path::PathBuf;

/// The state of the log after the segments so far.
#[derive(Debug)]
pub(super) struct LogState {
    pub(super) sequence: OffsetSequence,
    pub(super) epochs: Epochs,
    pub(super) transactions: Transactions,
    pub(super) tally: VerifierSummary,
}

/// Checks that offsets are consecutive.
#[derive(Debug)]
pub(super) struct OffsetSequence {
    /// The expected next offset; `None` after damage.
    next: Option<Offset>,
    /// The expected next offset if only the offset of the last batch was wrong.
    alternative: Option<Offset>,
    end: Offset,
    /// The base offset of the current segment.
    segment: Offset,
}

impl OffsetSequence {
    pub(super) fn new(first: Offset) -> OffsetSequence {
        OffsetSequence { next: Some(first), alternative: None, end: first, segment: first }
    }

    /// The offset after the last batch.
    pub(super) fn end(&self) -> Offset {
        self.end
    }

    /// The smallest offset that a later batch may have.
    fn least(&self) -> Offset {
        self.alternative.map_or(self.end, |alternative| alternative.min(self.end))
    }

    /// After damage, any offset may follow.
    fn reset(&mut self) {
        (self.next, self.alternative) = (None, None);
    }

    /// Begins a segment. Returns what is wrong with its base offset.
    fn begin_segment(&mut self, base: Offset, cleaned_below: Option<Offset>) -> Option<(Severity, String)> {
        let fault = self
            .fault(base, cleaned_below)
            .map(|(severity, what)| (severity, format!("the segment does not continue the log: {what}")));
        (self.next, self.alternative) = (Some(base), None);
        self.end = self.end.max(base);
        self.segment = base;
        fault
    }

    /// Adds a batch. Returns what is wrong with its offset.
    fn add(&mut self, batch: &BatchInfo, cleaned_below: Option<Offset>) -> Option<(Severity, String)> {
        let fault = self.fault(batch.base_offset, cleaned_below);
        let count = i64::from(batch.last_offset_delta) + 1;
        self.alternative =
            self.next.filter(|_| matches!(fault, Some((Severity::Problem, _)))).map(|next| next.plus(count));
        self.next = Some(batch.next_offset());
        self.end = batch.next_offset();
        fault
    }

    fn fault(&self, base: Offset, cleaned_below: Option<Offset>) -> Option<(Severity, String)> {
        let next = self.next?;
        if base == next || self.alternative == Some(base) {
            return None;
        }
        if base < next {
            return Some((Severity::Problem, format!("expected offset {next}, found {base}")));
        }
        let missing = || format!("offsets {next} to {} are missing", base.0 - 1);
        match cleaned_below {
            None => Some((Severity::Problem, missing())),
            Some(cleaned) if base <= cleaned => None,
            Some(_) => {
                Some((Severity::Note, missing() + "; this is damage unless they were compacted on another broker"))
            }
        }
    }
}

/// A range of bytes without valid batches.
#[derive(Debug)]
struct Damage {
    start: u64,
    /// The offset that was expected there.
    offset: Offset,
    what: String,
    /// It looks like an unfinished write.
    is_unfinished: bool,
}

struct Check<'a, 'b, 'c> {
    context: &'a PartitionContext<'a>,
    state: &'a mut LogState,
    reporter: &'a mut Reporter<'c>,
    base: Offset,
    next_base: Option<Offset>,
    path: PathBuf,
    file: &'b File,
    length: u64,
    crcs: CrcReader<'b>,
    batch: Vec<u8>,
    offsets: Option<Entries>,
    times: Option<Entries>,
    /// The largest timestamp in a header.
    largest: TimestampMs,
    client_faults: ClientFaults,
    damage: Option<Damage>,
}

/// Verifies the segment that begins at `base`. The next one begins at `next_base`.
pub(super) fn verify(
    context: &PartitionContext<'_>,
    state: &mut LogState,
    base: Offset,
    next_base: Option<Offset>,
    reporter: &mut Reporter<'_>,
) {
    let path = segment::file_path(context.directory, base, segment::LOG);
    state.tally.segments += 1;
    let opened = File::open(&path).and_then(|file| Ok((file.metadata()?.len(), file)));
    let (length, file) = match opened {
        Ok(opened) => opened,
        Err(error) => {
            reporter.report(Finding::problem(&path, format!("could not be read: {error}")));
            state.sequence.reset();
            return;
        }
    };
    let end = state.sequence.end();
    let is_lost = context.gaps.as_ref().is_some_and(|gaps| end < gaps.required_end(&(state.sequence.segment..base)));
    if let Some((severity, fault)) = state.sequence.begin_segment(base, context.cleaned_below.filter(|_| !is_lost)) {
        reporter.report(Finding::new(severity, &path, fault).at(0).offset(base));
    }
    let mut check = Check {
        context,
        state,
        reporter,
        base,
        next_base,
        file: &file,
        length,
        crcs: CrcReader::new(&file, length),
        batch: Vec::new(),
        offsets: None,
        times: None,
        largest: TimestampMs::NONE,
        client_faults: ClientFaults::default(),
        damage: None,
        path,
    };
    check.offsets = check.open_index(segment::INDEX, IndexKind::Offsets);
    check.times = check.open_index(segment::TIME_INDEX, IndexKind::Times);
    if let Err(error) = check.check_batches() {
        check.reporter.report(Finding::problem(&check.path, format!("could not be read: {error}")));
        check.state.sequence.reset();
    }
    check.client_faults.report(&check.path, check.reporter);
    check.report_indexes();
    let severity = check.index_severity();
    check.state.transactions.check_index(context, base, severity, check.reporter);
    check.reporter.segment_done(length);
}

impl<'b> Check<'_, 'b, '_> {
    fn headers(&self, position: u64) -> Headers<'b> {
        Headers::new(self.file, None, position, self.length).undated()
    }

    fn check_batches(&mut self) -> io::Result<()> {
        let mut headers = self.headers(0);
        loop {
            let (start, what) = match headers.next() {
                Ok(None) => break,
                Ok(Some((position, batch))) => match self.batch_fault(position, &batch)? {
                    None => {
                        self.add_batch(position, &batch)?;
                        continue;
                    }
                    Some(fault) => (position, fault),
                },
                Err(Fault::Io(error)) => return Err(error),
                Err(Fault::Broken { position, what }) => {
                    // Try again without the previous offset: `OffsetSequence` checks that the offsets rise.
                    headers = self.headers(position);
                    match headers.next() {
                        Ok(Some((position, batch))) => match self.batch_fault(position, &batch)? {
                            None => {
                                self.add_batch(position, &batch)?;
                                continue;
                            }
                            Some(fault) => (position, fault),
                        },
                        Ok(None) | Err(Fault::Broken { .. }) => (position, what),
                        Err(Fault::Io(error)) => return Err(error),
                    }
                }
            };
            if self.damage.is_none() {
                self.begin_damage(start, what)?;
            }
            // A value can contain batches.
            let records_end =
                Scanner::open(&self.path, self.state.sequence.end()).and_then(|mut scanner| scanner.records_end(start));
            match self.find_next_batch(records_end.map_err(io::Error::other)?.unwrap_or(start + 1))? {
                Some(position) => headers = self.headers(position),
                None => break,
            }
        }
        match self.damage.take() {
            Some(damage) => self.check_end(&damage),
            None => Ok(()),
        }
    }

    fn begin_damage(&mut self, start: u64, what: String) -> io::Result<()> {
        let (offset, is_in_last_segment) = (self.state.sequence.end(), self.next_base.is_none());
        let is_compacted = self.context.cleaned_below.is_some();
        let batch = InvalidBatch {
            file: self.file,
            path: &self.path,
            position: start,
            offset,
            is_in_last_segment,
            is_compacted,
        };
        let is_unfinished = self.context.is_recovered(offset) && !batch.is_damaged().map_err(io::Error::other)?;
        self.damage = Some(Damage { start, offset, what, is_unfinished });
        Ok(())
    }

    fn report_damage(&mut self, damage: &Damage, severity: Severity, what: String) {
        let finding = Finding::new(severity, &self.path, what).at(damage.start).offset(damage.offset);
        let is_unfinished = damage.is_unfinished && Some(damage.offset) >= self.reporter.synced_end;
        self.reporter.is_cut |= is_unfinished && severity == Severity::Problem;
        if is_unfinished { self.reporter.report(finding) } else { self.reporter.report_unexplained(finding) }
    }

    fn batch_fault(&mut self, position: u64, batch: &BatchInfo) -> io::Result<Option<String>> {
        // A lost page can end with the base offset, which the checksum does not cover.
        let least = self.state.sequence.least();
        if batch.base_offset < least && self.reporter.is_unsynced(least) {
            return Ok(Some(format!("expected offset {least}, found {}", batch.base_offset)));
        }
        let crc = self.crcs.crc(position + CRC_START, position + u64::from(batch.size_bytes))?;
        Ok((crc != batch.crc).then(|| "the checksum of the batch is wrong".into()))
    }

    /// Searches for the next valid batch, from position `from` on.
    fn find_next_batch(&mut self, from: u64) -> io::Result<Option<u64>> {
        let least = self.state.sequence.least();
        let mut block = vec![0; SEARCH_BYTES];
        let mut start = from;
        while start + HEADER_BYTES as u64 <= self.length {
            let filled = block.len().min((self.length - start) as usize);
            self.file.read_exact_at(&mut block[..filled], start)?;
            for at in 0..=filled - HEADER_BYTES {
                let header = &block[at..at + HEADER_BYTES];
                if header[16] != 2 {
                    continue;
                }
                let Ok(batch) = BatchInfo::parse_header(header) else { continue };
                let position = start + at as u64;
                let is_likely = is_valid_offset(batch.base_offset)
                    && batch.base_offset >= least
                    && batch.base_offset.0 - least.0 <= i64::from(i32::MAX)
                    && batch.last_offset_delta >= 0
                    && u64::from(batch.size_bytes) <= self.length - position;
                if is_likely && self.batch_fault(position, &batch)?.is_none() {
                    return Ok(Some(position));
                }
            }
            start += (filled - HEADER_BYTES + 1) as u64;
        }
        Ok(None)
    }

    fn add_batch(&mut self, position: u64, batch: &BatchInfo) -> io::Result<()> {
        if let Some(damage) = self.damage.take() {
            let bytes = position - damage.start;
            let what = format!("{}: {bytes} bytes are damaged", damage.what);
            self.report_damage(&damage, Severity::Problem, what);
            self.state.sequence.reset();
            self.skip_index_entries(position, batch.base_offset);
        }
        if let Some((severity, fault)) = self.state.sequence.add(batch, self.context.cleaned_below) {
            self.reporter
                .report_unexplained(Finding::new(severity, &self.path, fault).at(position).offset(batch.base_offset));
        }
        if let Some(finding) = self.state.epochs.observe(&self.path, position, batch) {
            self.reporter.report(finding);
        }
        if let Some(fault) = self.records_fault(position, batch)? {
            self.reporter.report(Finding::problem(&self.path, fault).at(position).offset(batch.base_offset));
        }
        self.observe_in_indexes(position, batch);
        if self.context.log_start.is_none_or(|start| start <= batch.last_offset()) {
            self.state.transactions.observe(batch, &self.batch);
        }
        let tally = &mut self.state.tally;
        tally.batches += 1;
        tally.records += u64::try_from(batch.record_count).unwrap_or(0);
        tally.bytes += u64::from(batch.size_bytes);
        Ok(())
    }

    /// Skips index entries up to this batch, because they may refer to damaged batches.
    fn skip_index_entries(&mut self, position: u64, offset: Offset) {
        if let Some(entries) = &mut self.offsets {
            entries.skip_below(position);
        }
        if let Some(entries) = &mut self.times {
            entries.skip_below(u64::try_from(offset.0.saturating_sub(self.base.0)).unwrap_or(0));
        }
    }

    fn observe_in_indexes(&mut self, position: u64, batch: &BatchInfo) {
        if batch.record_count > 0 {
            self.largest = self.largest.max(batch.max_timestamp);
        }
        let relative = index::relative(self.base, batch.last_offset());
        if let (Some(entries), Ok(position)) = (&mut self.offsets, u32::try_from(position)) {
            entries.observe(position, relative.map(i64::from));
        }
        if let (Some(entries), Some(relative)) = (&mut self.times, relative) {
            let by_header = Some(self.largest).filter(|largest| *largest == batch.max_timestamp);
            let dated = BatchView::parse(&self.batch).ok().map(|whole| whole.dated().max_timestamp);
            let dated = dated.filter(|dated| *dated >= self.largest);
            entries.observe_either(relative, dated.map(|time| time.0), by_header.map(|time| time.0));
        }
    }

    /// Checks the records of a batch whose CRC is correct.
    fn records_fault(&mut self, position: u64, batch: &BatchInfo) -> io::Result<Option<String>> {
        self.batch.resize(batch.size_bytes as usize, 0);
        self.file.read_exact_at(&mut self.batch, position)?;
        let is_cleaned = self.context.cleaned_below.is_some();
        Ok(match check_records(&self.batch, is_cleaned) {
            Err(Malformed::DecompressedTooLarge(bytes)) => {
                let what =
                    format!("the batch decompresses to more than {bytes} bytes, so its records were not checked");
                let finding = Finding::new(Severity::Note, &self.path, what);
                self.reporter.report(finding.at(position).offset(batch.base_offset));
                None
            }
            Err(malformed) => Some(format!("the records cannot be read: {malformed}")),
            Ok(Contents::Invalid(fault)) => Some(fault),
            Ok(Contents::Valid { newest }) => {
                if let Ok(whole) = BatchView::parse(&self.batch) {
                    self.client_faults.observe(position, &whole, newest);
                }
                None
            }
        })
    }

    /// Classifies the bytes after the last valid batch.
    fn check_end(&mut self, damage: &Damage) -> io::Result<()> {
        let (start, bytes) = (damage.start, self.length - damage.start);
        let end = self.state.sequence.end();
        let found = tail::inspect(self.file, start, self.length)?;
        let is_recovered = self.context.is_recovered(end);
        let (severity, what) = match (self.next_base, found) {
            (None, End::Zeros) if self.context.last_stop != LastStop::Clean => return Ok(()),
            (None, End::Incomplete) if damage.is_unfinished => {
                (Severity::Note, format!("{bytes} bytes of an incomplete batch will be cut at the next start"))
            }
            (None, End::Damaged { .. }) if damage.is_unfinished && self.context.last_stop == LastStop::Lost => {
                (Severity::Note, format!("{bytes} bytes will be cut at the next start and set aside: {}", damage.what))
            }
            (Some(next), End::Zeros) if is_recovered && next == end => {
                (Severity::Note, format!("{bytes} preallocated bytes will be cut at the next start"))
            }
            (_, End::Zeros) => (Severity::Problem, format!("{bytes} zeros follow the last batch")),
            (_, End::Incomplete | End::Damaged { .. }) => {
                (Severity::Problem, format!("{}: {bytes} bytes up to the end are damaged", damage.what))
            }
        };
        if found != End::Zeros {
            self.skip_index_entries(self.length, Offset(i64::MAX));
            // The next segment may begin at any offset.
            if self.next_base.is_some() {
                self.state.sequence.reset();
            }
        }
        self.report_damage(damage, severity, what);
        Ok(())
    }

    /// The severity of a damaged index. The next start rebuilds the indexes of segments that it checks.
    fn index_severity(&self) -> Severity {
        match self.next_base {
            // Apache Kafka can leave these indexes preallocated and unfinished, even after a clean stop.
            None if self.context.directory.ends_with(CLUSTER_METADATA) => Severity::Note,
            None => self.context.severity_at(Offset(i64::MAX)),
            // A segment that ends at the recovery point is included: it may have been closed later.
            Some(next) => self.context.severity_at(next),
        }
    }

    fn open_index(&mut self, ending: &str, kind: IndexKind) -> Option<Entries> {
        let path = segment::file_path(self.context.directory, self.base, ending);
        // The next start replaces or rebuilds it.
        if path.with_extension(format!("{ending}{SWAP}")).exists() {
            return None;
        }
        let tail = match self.index_severity() {
            Severity::Note => IndexTail::MayBeAllocated,
            Severity::Problem => IndexTail::Exact,
        };
        match Entries::read(&path, kind, tail) {
            Ok(Some(entries)) => Some(entries),
            // While the broker runs, the index of the active segment is in memory.
            Ok(None) if self.next_base.is_none() && self.context.last_stop != LastStop::Clean => None,
            // A segment that was empty at a kill gets its index with its first batch.
            Ok(None) if path.with_extension("log").metadata().is_ok_and(|log| log.len() == 0) => None,
            Ok(None) => {
                self.reporter.report(Finding::new(self.index_severity(), &path, "the file is missing"));
                None
            }
            Err(error) => {
                self.reporter.report(Finding::problem(&path, format!("could not be read: {error}")));
                None
            }
        }
    }

    fn report_indexes(&mut self) {
        let severity = self.index_severity();
        for (ending, entries) in [(segment::INDEX, &self.offsets), (segment::TIME_INDEX, &self.times)] {
            let path = segment::file_path(self.context.directory, self.base, ending);
            let Some(entries) = entries else { continue };
            entries.findings(self.base, |position, offset, what| {
                let finding = Finding::new(severity, &path, what).at(position);
                self.reporter.report(Finding { offset, ..finding });
            });
        }
        // The last entry of the active segment is written when the segment closes.
        let last = self.times.as_ref().map(|entries| entries.last_right_value().unwrap_or(TimestampMs::NONE.0));
        if severity == Severity::Problem
            && self.largest >= TimestampMs(0)
            && last.is_some_and(|last| last < self.largest.0)
        {
            let path = segment::file_path(self.context.directory, self.base, segment::TIME_INDEX);
            let what = format!("the last entry does not have the largest timestamp of the segment, {}", self.largest);
            self.reporter.report(Finding::problem(&path, what));
        }
    }
}

const SEARCH_BYTES: usize = 256 << 10;

/// The records of a batch that can be read.
enum Contents {
    /// With their largest timestamp, unless there are none.
    Valid {
        newest: Option<TimestampMs>,
    },
    Invalid(String),
}

/// Checks all records of a batch. If the batch was cleaned, some may be missing.
fn check_records(bytes: &[u8], is_cleaned: bool) -> Result<Contents, Malformed> {
    let view = BatchView::parse(bytes)?;
    let info = view.info();
    let mut records = view.records(DECOMPRESSED_BYTES_MAX)?;
    let (mut count, mut last, mut newest) = (0, -1, None);
    while let Some(record) = records.next_record() {
        let record = record?;
        let delta = record.offset_delta;
        let fits = if is_cleaned { delta > last && delta <= info.last_offset_delta } else { delta == last + 1 };
        if !fits {
            return Ok(Contents::Invalid(format!("record {count} has offset delta {delta}, after {last}")));
        }
        (count, last) = (count + 1, delta);
        newest = newest.max(Some(record.timestamp(info)));
    }
    // An empty batch stands for records that were skipped as damaged.
    if !is_cleaned && count > 0 && last != info.last_offset_delta {
        return Ok(Contents::Invalid(format!(
            "the last offset delta is {}, but that of the last record is {last}",
            info.last_offset_delta
        )));
    }
    Ok(Contents::Valid { newest })
}
