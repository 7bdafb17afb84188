//! Searches the records of a topic.
//!
//! Invariants:
//! * the memory of a search is bounded by the number of records that it shows and by [`KEYS_MAX`], not by the number that it reads;
//! * it ends when the browser disconnects, when the broker stops and after [`TIME_MAX`]; it can be continued from there.

use super::conditions::Conditions;
use super::outcomes::{Outcome, Outcomes};
use super::presenter::Presenter;
use super::read::{READ_BYTES, Unreadable, read, verified};
use super::record::{Detail, Record};
use crate::console::partition::AnyPartition;
use crate::console::quota::Quota;
use crate::record::{BatchInfo, BatchView, DECOMPRESSED_BYTES_MAX, Malformed, RecordView};
use crate::tools::filter::{Filter, JsonPath, MissingFields, TooExpensive};
use crate::tools::latest::LatestOffsets;
use crate::types::TimestampType;
use crate::types::{Offset, TimestampMs};
use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};
use tokio_util::sync::CancellationToken;

/// Time limit of a search.
const TIME_MAX: Duration = Duration::from_secs(60);
/// Time limit of a search that tails a topic, or downloads or copies records.
const LONG_TIME_MAX: Duration = Duration::from_secs(30 * 60);
/// Matching records per partition and read, at most.
const MATCHES_PER_READ_MAX: usize = 100;
/// Matching records, over all partitions, that are buffered until their turn in time order.
const BUFFERED_MAX: usize = 1000;
/// Offsets per partition in the first step of a backward search, at least.
const WINDOW_MIN: i64 = 100;
/// Offsets per partition in one step of a backward search, at most.
const WINDOW_MAX: i64 = 100_000;
/// The interval at which a live search looks for new records.
const FOLLOW_PAUSE: Duration = Duration::from_millis(200);
/// The keys among which a search finds the latest records, in about 13 MB.
const KEYS_MAX: usize = 400_000;
/// The interval of progress reports.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(300);

/// Where a search starts, and in which direction it goes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum StartAt {
    /// Backwards from the end, or from these offsets, by partition.
    Newest(BTreeMap<i32, i64>),
    /// Forwards from the start, or from these offsets, by partition.
    Oldest(BTreeMap<i32, i64>),
    /// Forwards from the same offset in each partition.
    Offset(i64),
    /// Forwards from the first record with this timestamp or a later one.
    Time(TimestampMs),
    /// Only records that are written from now on.
    Now,
}

/// The end of the records that a search covers.
#[derive(Default)]
pub(super) struct Until {
    /// The first offset that is left out, by partition.
    pub(super) offsets: BTreeMap<i32, i64>,
    /// The time that these offsets stand for, if any.
    pub(super) time: Option<TimestampMs>,
}

/// A search and its limits.
pub(super) struct Search {
    pub(super) partitions: Vec<AnyPartition>,
    pub(super) start_at: StartAt,
    pub(super) until: Until,
    pub(super) conditions: Conditions,
    pub(super) presenter: Presenter,
    /// The fields of values that get columns of their own.
    pub(super) columns: Vec<JsonPath>,
    pub(super) limit: usize,
    pub(super) detail: Detail,
    /// Whether only the latest committed record of each key counts.
    pub(super) latest_only: bool,
    pub(super) quota: Quota,
}

/// How much a search has read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct SearchProgress {
    pub(super) records: u64,
    pub(super) bytes: u64,
    /// Offsets that are still to be searched.
    pub(super) left: u64,
}

/// An event of a search.
#[derive(Debug)]
pub(super) enum SearchEvent {
    Found(Box<Record>),
    /// Some records could not be read and were skipped.
    Unreadable(Unreadable),
    Progress(SearchProgress),
    /// No progress since the last event. Sent to detect a closed connection.
    Idle,
    /// The search has ended. If there is more to search, `next_start` is where to continue.
    Ended {
        progress: SearchProgress,
        next_start: Option<StartAt>,
        was_stopped: bool,
        /// Why the conditions may not mean what the user wants.
        hints: Vec<String>,
    },
    /// The search was broken off, because its viewer may no longer read the topic.
    Refused(String),
}

impl SearchEvent {
    pub(super) fn is_last(&self) -> bool {
        matches!(self, SearchEvent::Ended { .. } | SearchEvent::Refused(_))
    }
}

/// Receives the events of a search.
type EventSink<'a> = &'a mut dyn FnMut(SearchEvent) -> Result<(), Disconnected>;

/// The browser has closed the connection.
#[derive(Debug)]
pub(super) struct Disconnected;

impl Search {
    /// Runs the search until it ends, `stop` is cancelled or `emit` fails.
    pub(super) fn run(&self, stop: CancellationToken, emit: EventSink<'_>) -> Result<(), Disconnected> {
        SearchRun::new(self, stop).run(emit)
    }

    fn end_in(&self, partition: &AnyPartition) -> i64 {
        partition.offsets().end.0.min(self.until.offsets.get(&partition.index()).copied().unwrap_or(i64::MAX))
    }

    /// The record as it is kept, if it meets the conditions.
    fn keep(
        &self,
        partition: i32,
        batch: &BatchInfo,
        stored: &RecordView<'_>,
        missing: &mut MissingFields,
    ) -> Result<Option<Record>, TooExpensive> {
        self.presenter.present(stored, |shown| {
            missing.add_record(&shown.searched);
            let kept = || {
                let mut record = Record::new(partition, batch, shown, self.detail);
                if self.detail == Detail::Whole {
                    record = record.with_supplements(shown, &self.presenter);
                } else if self.detail == Detail::Preview {
                    record = record.with_subjects(shown, &self.presenter.subjects);
                }
                record.with_columns(shown, &self.columns, self.detail)
            };
            self.conditions.matches(&shown.searched)?.then(kept).transpose()
        })
    }

    /// Whether the records leave the console, where nothing would mark those of aborted transactions, or replace others.
    fn reads_committed(&self) -> bool {
        self.latest_only || matches!(self.detail, Detail::Whole | Detail::Stored)
    }
}

/// The range of offsets to search in one partition.
struct PartitionRange<'a> {
    partition: &'a AnyPartition,
    next: i64,
    end: i64,
    /// The last offset that was reported as unreadable, to report it only once.
    unreadable: Option<i64>,
}

impl<'a> PartitionRange<'a> {
    fn new(partition: &'a AnyPartition, next: i64, end: i64) -> PartitionRange<'a> {
        PartitionRange { partition, next, end, unreadable: None }
    }

    /// Moves past the damaged batch at the start of `bytes` and describes it.
    fn skip(&mut self, bytes: &[u8], fault: Malformed) -> Unreadable {
        let unreadable = Unreadable::damaged(self.partition, Offset(self.next), bytes, fault);
        let next = BatchView::parse(bytes).map(|damaged| {
            // The damaged header may be wrong about its length, so the start of the next batch is more reliable.
            let behind = BatchInfo::parse_header(&bytes[damaged.bytes().len()..]);
            behind.map_or(damaged.info().next_offset(), |behind| behind.base_offset).0
        });
        self.next = next.map_or(self.end, |next| next.clamp(self.next + 1, self.end));
        unreadable
    }
}

/// A partition whose records are merged with those of other partitions, ordered by time.
struct MergedPartition<'a> {
    part: PartitionRange<'a>,
    /// Matching records that have not been emitted yet.
    found: VecDeque<Record>,
    /// The timestamp of the record at `part.next`, or an earlier one.
    time: TimestampMs,
}

impl<'a> MergedPartition<'a> {
    fn new(part: PartitionRange<'a>) -> MergedPartition<'a> {
        let time = match part.partition.header_at(Offset(part.next)).filter(|_| part.next < part.end) {
            Some(batch) if batch.attributes.timestamp_type() == TimestampType::LogAppendTime => batch.max_timestamp,
            Some(batch) if !batch.attributes.has_delete_horizon() => batch.base_timestamp,
            // The timestamp is unknown, so this partition is read first.
            _ => TimestampMs(i64::MIN),
        };
        MergedPartition { part, found: VecDeque::new(), time }
    }

    fn is_over(&self) -> bool {
        self.found.is_empty() && self.part.next >= self.part.end
    }

    /// Where to continue in this partition.
    fn position(&self) -> (i32, i64) {
        (self.part.partition.index(), self.found.front().map_or(self.part.next, |record| record.offset))
    }

    /// The number of offsets from [`Self::position`] to the end.
    fn left(&self) -> u64 {
        u64::try_from(self.part.end - self.position().1).unwrap_or(0)
    }

    /// The sort key that selects the next partition. At equal times, partitions without a buffered record come first, because their next
    /// record is still unknown.
    fn order(&self) -> (TimestampMs, bool) {
        (self.found.front().map_or(self.time, |record| record.time), !self.found.is_empty())
    }
}

/// How many matching records to collect.
#[derive(Clone, Copy)]
enum Wanted {
    /// Stop after this many more.
    First(usize),
    /// Read everything and keep this many of the newest.
    Newest(usize),
    /// None: only note the latest offset of each key.
    Keys,
}

struct SearchRun<'a> {
    search: &'a Search,
    stop: CancellationToken,
    until: Instant,
    reported_at: Instant,
    reported: SearchProgress,
    progress: SearchProgress,
    found: usize,
    missing_fields: MissingFields,
    latest: LatestOffsets,
    /// The end of the pause that the quota demands.
    paused_until: Instant,
}

impl<'a> SearchRun<'a> {
    fn new(search: &'a Search, stop: CancellationToken) -> SearchRun<'a> {
        let is_short = search.start_at != StartAt::Now && search.detail == Detail::Preview;
        let time = if is_short { TIME_MAX } else { LONG_TIME_MAX };
        let now = Instant::now();
        SearchRun {
            search,
            stop,
            until: now + time,
            reported_at: now,
            reported: SearchProgress::default(),
            progress: SearchProgress::default(),
            found: 0,
            latest: LatestOffsets::default(),
            paused_until: now,
            missing_fields: MissingFields::new(if search.detail == Detail::Preview {
                &search.conditions.filters
            } else {
                &[]
            }),
        }
    }

    fn run(mut self, emit: EventSink<'_>) -> Result<(), Disconnected> {
        if self.search.latest_only && !self.find_latest(emit)? {
            return self.end(None, emit);
        }
        match &self.search.start_at {
            StartAt::Newest(before) => self.backwards(before, emit),
            StartAt::Now => self.follow(emit),
            StartAt::Oldest(_) | StartAt::Offset(_) | StartAt::Time(_) => self.forwards(emit),
        }
    }

    /// Reads all keys. Returns whether that was possible.
    fn find_latest(&mut self, emit: EventSink<'_>) -> Result<bool, Disconnected> {
        for partition in &self.search.partitions {
            let mut part = PartitionRange::new(partition, partition.offsets().start.0, self.search.end_in(partition));
            while part.next < part.end {
                if self.is_stopped() || self.latest.key_count() >= KEYS_MAX {
                    let reason =
                        "not all keys could be compared. Choose one partition, or use klamm consume --latest-per-key";
                    return emit(SearchEvent::Unreadable(Unreadable::new(partition, Offset(part.next), &reason)))
                        .map(|()| false);
                }
                self.read_some(&mut part, Wanted::Keys, &mut Vec::new(), emit)?;
                self.report_progress(emit)?;
            }
        }
        self.progress = SearchProgress::default();
        Ok(true)
    }

    fn is_stopped(&self) -> bool {
        self.stop.is_cancelled() || Instant::now() >= self.until
    }

    fn is_over(&self) -> bool {
        self.found >= self.search.limit || self.is_stopped()
    }

    fn end(&self, next_start: Option<StartAt>, emit: EventSink<'_>) -> Result<(), Disconnected> {
        let progress = self.progress;
        let was_stopped = self.stop.is_cancelled();
        let spellings = self.search.conditions.filters.iter().filter_map(Filter::hint).map(str::to_owned);
        let hints = spellings.chain(self.missing_fields.hints()).collect();
        emit(SearchEvent::Ended { progress, next_start, was_stopped, hints })
    }

    fn report_progress(&mut self, emit: EventSink<'_>) -> Result<(), Disconnected> {
        if self.reported_at.elapsed() < PROGRESS_INTERVAL {
            return Ok(());
        }
        self.reported_at = Instant::now();
        let before = std::mem::replace(&mut self.reported, self.progress);
        if before == self.progress { emit(SearchEvent::Idle) } else { emit(SearchEvent::Progress(self.progress)) }
    }

    fn start_in(&self, partition: &AnyPartition) -> Result<i64, Unreadable> {
        let offsets = partition.offsets();
        let start = match &self.search.start_at {
            StartAt::Oldest(from) => from.get(&partition.index()).copied().unwrap_or(0),
            StartAt::Offset(offset) => *offset,
            StartAt::Time(at) => match partition.offset_at(*at) {
                Ok(offset) => offset.0,
                Err(error) => {
                    return Err(Unreadable::new(partition, offsets.start, &error.message.trim_end_matches('.')));
                }
            },
            StartAt::Newest(_) | StartAt::Now => offsets.end.0,
        };
        Ok(start.max(offsets.start.0))
    }

    /// Searches from the start, ordered by time across partitions. Within a partition, records stay ordered by offset.
    fn forwards(&mut self, emit: EventSink<'_>) -> Result<(), Disconnected> {
        let mut parts = Vec::new();
        for partition in &self.search.partitions {
            let end = self.search.end_in(partition);
            let start = self
                .start_in(partition)
                .or_else(|unreadable| emit(SearchEvent::Unreadable(unreadable)).map(|()| end))?;
            parts.push(MergedPartition::new(PartitionRange::new(partition, start, end)));
        }
        let ahead = (BUFFERED_MAX / parts.len().max(1)).clamp(1, MATCHES_PER_READ_MAX);
        while !self.is_over()
            && let Some(first) = parts.iter_mut().filter(|part| !part.is_over()).min_by_key(|part| part.order())
        {
            if let Some(record) = first.found.pop_front() {
                self.found += 1;
                emit(SearchEvent::Found(Box::new(record)))?;
                continue;
            }
            let mut found = Vec::new();
            let wanted = ahead.min(self.search.limit - self.found);
            if let Some(time) = self.read_some(&mut first.part, Wanted::First(wanted), &mut found, emit)? {
                first.time = time;
            }
            first.found = found.into();
            self.progress.left = parts.iter().map(MergedPartition::left).sum();
            self.report_progress(emit)?;
        }
        self.progress.left = parts.iter().map(MergedPartition::left).sum();
        let has_more = parts.iter().any(|part| !part.is_over());
        let positions = parts.iter().map(MergedPartition::position).collect();
        self.end(has_more.then_some(StartAt::Oldest(positions)), emit)
    }

    /// Searches from the end in windows. The matches of each window are emitted newest first.
    fn backwards(&mut self, before: &BTreeMap<i32, i64>, emit: EventSink<'_>) -> Result<(), Disconnected> {
        let part = |partition: &'a AnyPartition| {
            let end = self.search.end_in(partition);
            let end = before.get(&partition.index()).copied().unwrap_or(end).min(end);
            PartitionRange::new(partition, end, end)
        };
        let mut parts: Vec<PartitionRange<'a>> = self.search.partitions.iter().map(part).collect();
        let start = |part: &PartitionRange<'_>| part.partition.offsets().start.0;
        let mut window = i64::try_from(self.search.limit).unwrap_or(WINDOW_MAX).clamp(WINDOW_MIN, WINDOW_MAX);
        while parts.iter().any(|part| part.end > start(part)) && !self.is_over() {
            let wanted = self.search.limit - self.found;
            let mut records: Vec<Record> = Vec::new();
            for part in &mut parts {
                part.next = (part.end - window).max(start(part));
                while part.next < part.end && !self.is_stopped() {
                    self.read_some(part, Wanted::Newest(wanted), &mut records, emit)?;
                    self.report_progress(emit)?;
                }
                if part.next < part.end {
                    // A search that continued below these matches would skip the unread rest of the window.
                    records.retain(|record| record.partition != part.partition.index());
                }
            }
            keep_newest(&mut records, wanted);
            let is_whole = records.len() < wanted && !self.is_stopped();
            for part in &mut parts {
                let shown = records.iter().filter(|record| record.partition == part.partition.index());
                part.end = match shown.map(|record| record.offset).min() {
                    _ if is_whole => (part.end - window).max(start(part)),
                    Some(oldest) => oldest,
                    // The window still has matches that are older than those emitted from other partitions.
                    None => part.end,
                };
            }
            for record in records {
                self.found += 1;
                emit(SearchEvent::Found(Box::new(record)))?;
            }
            self.progress.left = parts.iter().map(|part| u64::try_from(part.end - start(part)).unwrap_or(0)).sum();
            if self.search.latest_only || !self.search.conditions.matches_all() {
                window = (window * 4).min(WINDOW_MAX);
            }
        }
        let has_more = parts.iter().any(|part| part.end > start(part));
        let positions = parts.iter().map(|part| (part.partition.index(), part.end)).collect();
        self.end(has_more.then_some(StartAt::Newest(positions)), emit)
    }

    /// Emits new records as they are written.
    fn follow(&mut self, emit: EventSink<'_>) -> Result<(), Disconnected> {
        let part = |partition: &'a AnyPartition| PartitionRange::new(partition, partition.offsets().end.0, 0);
        let mut parts: Vec<PartitionRange<'a>> = self.search.partitions.iter().map(part).collect();
        while !self.is_over() {
            let mut records = Vec::new();
            AnyPartition::refresh(&self.search.partitions);
            for part in &mut parts {
                part.end = part.partition.offsets().end.0;
                while part.next < part.end && records.len() < self.search.limit - self.found && !self.is_stopped() {
                    let wanted = self.search.limit - self.found - records.len();
                    self.read_some(part, Wanted::First(wanted), &mut records, emit)?;
                }
            }
            if records.is_empty() {
                self.report_progress(emit)?;
                std::thread::sleep(FOLLOW_PAUSE);
            }
            records.sort_by_key(|record| (record.time, record.partition, record.offset));
            for record in records {
                self.found += 1;
                emit(SearchEvent::Found(Box::new(record)))?;
            }
        }
        self.end(None, emit)
    }

    /// Searches the next chunk of a partition, up to its end or until enough records were found. Returns the timestamp of the last record
    /// that was read.
    fn read_some(
        &mut self,
        part: &mut PartitionRange<'_>,
        wanted: Wanted,
        found: &mut Vec<Record>,
        emit: EventSink<'_>,
    ) -> Result<Option<TimestampMs>, Disconnected> {
        while Instant::now() < self.paused_until && !self.is_stopped() {
            self.report_progress(emit)?;
            std::thread::sleep(FOLLOW_PAUSE);
        }
        let mut time = None;
        let bytes_before = self.progress.bytes;
        let quota = &self.search.quota;
        let (read, pause) = quota.charge_time(|| self.read_piece(part, wanted, found, &mut time));
        let pause = pause.max(quota.charge_read(self.progress.bytes - bytes_before));
        self.paused_until = Instant::now() + pause.unwrap_or_default();
        if let Err(unreadable) = read
            && part.unreadable.replace(unreadable.offset) != Some(unreadable.offset)
        {
            emit(SearchEvent::Unreadable(unreadable))?;
        }
        Ok(time)
    }

    fn read_piece(
        &mut self,
        part: &mut PartitionRange<'_>,
        wanted: Wanted,
        found: &mut Vec<Record>,
        time: &mut Option<TimestampMs>,
    ) -> Result<(), Unreadable> {
        let enough = match wanted {
            Wanted::First(count) => found.len() + count,
            Wanted::Newest(_) | Wanted::Keys => usize::MAX,
        };
        let bytes = read(part.partition, Offset(part.next), READ_BYTES).inspect_err(|_| part.next = part.end)?;
        if bytes.is_empty() {
            // The records were deleted in the meantime.
            part.next = part.end;
        }
        let index = part.partition.index();
        let mut rest = &bytes[..];
        let mut outcomes = Outcomes::default();
        while part.next < part.end && !rest.is_empty() {
            let start = rest;
            let batch = verified(rest).map_err(|fault| part.skip(start, fault))?;
            let info = batch.info();
            rest = &rest[info.size_bytes as usize..];
            self.progress.bytes += u64::from(info.size_bytes);
            let outcome = outcomes.find(part.partition, info, READ_BYTES).inspect_err(|_| part.next = part.end)?;
            if self.search.reads_committed() && outcome == Some(Outcome::Pending) {
                part.next = part.end;
                return Ok(());
            }
            let is_left_out = self.search.reads_committed() && outcome == Some(Outcome::Aborted);
            if !info.attributes.is_control() && !is_left_out {
                let mut records = batch.records(DECOMPRESSED_BYTES_MAX).map_err(|fault| part.skip(start, fault))?;
                while let Some(record) = records.next_record() {
                    let record = record.map_err(|fault| part.skip(start, fault))?;
                    let offset = info.base_offset.0 + i64::from(record.offset_delta);
                    if offset < part.next {
                        continue;
                    }
                    *time = Some(record.timestamp(info));
                    let is_full = if matches!(wanted, Wanted::Keys) {
                        self.latest.key_count() >= KEYS_MAX
                    } else {
                        found.len() >= enough
                    };
                    if offset >= part.end || is_full || self.is_stopped() {
                        part.next = offset;
                        return Ok(());
                    }
                    self.progress.records += 1;
                    if matches!(wanted, Wanted::Keys) {
                        self.latest.add(index, record.key, offset);
                        continue;
                    }
                    if self.search.latest_only && !self.latest.is_latest(index, record.key, offset) {
                        continue;
                    }
                    let kept = self.search.keep(index, info, &record, &mut self.missing_fields).map_err(|error| {
                        part.next = part.end;
                        Unreadable::new(part.partition, Offset(offset), &error)
                    })?;
                    if let Some(mut kept) = kept {
                        kept.outcome = outcome;
                        found.push(kept);
                        // One batch may hold millions of records.
                        if let Wanted::Newest(count) = wanted
                            && found.len() > 2 * count
                        {
                            keep_newest(found, count);
                        }
                    }
                }
            }
            // A damaged header may claim a range that is smaller than the records in the batch.
            part.next = info.next_offset().0.max(part.next);
            if found.len() >= enough || self.stop.is_cancelled() {
                return Ok(());
            }
        }
        Ok(())
    }
}

/// Keeps `count` records, newest first. A search continues below the lowest offset that it has shown, so each partition keeps its highest
/// offsets: a record with an old timestamp ranks with the latest timestamp before it.
fn keep_newest(records: &mut Vec<Record>, count: usize) {
    records.sort_by_key(|record| (record.partition, record.offset));
    let mut ranked: Vec<(TimestampMs, Record)> = Vec::with_capacity(records.len());
    for record in records.drain(..) {
        let previous = ranked.last().filter(|(_, previous)| previous.partition == record.partition);
        let latest = previous.map_or(record.time, |(latest, _)| record.time.max(*latest));
        ranked.push((latest, record));
    }
    ranked.sort_by_key(|(latest, record)| std::cmp::Reverse((*latest, record.offset, record.partition)));
    records.extend(ranked.into_iter().take(count).map(|(_, record)| record));
}
