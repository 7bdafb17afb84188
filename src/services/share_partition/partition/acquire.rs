//! Acquires records of one share partition for a fetch.
//!
//! The log is read without the lock, at the offset that the window wants next. Then the window admits and hands out what these batches
//! still have to offer.
//!
//! Invariants:
//! * a record is acquired only if its batch goes into the response;
//! * a repeated delivery, or one in key order, is sent only when the changes that allow it are stored. So no later leader can contradict it.

use super::{SharePartition, State};
use crate::config::ShareGroupSettings;
use crate::partition::ReadError;
use crate::runtime::logging::warn;
use crate::share_partition::ShareError;
use crate::share_partition::batches::{self, Batch, Batches, Candidates};
use crate::share_partition::window::{AcquireMode, AcquiredRange, Candidate, Company, Demand, Window, length};
use crate::types::{MemberId, Offset, TopicPartition};
use bytes::Bytes;
use std::ops::Range;
use std::sync::Arc;
use tokio::time::Instant;

/// The most that one read takes from the log, unless a batch is larger.
const READ_BYTES_MAX: usize = 4 << 20;
/// The size of reads that look for records which need not wait.
const SCAN_BYTES: usize = 256 << 10;
/// After this many reads that yield nothing, the other partitions of the fetch get their turn.
const FRUITLESS_READS_MAX: usize = 4;

/// What a fetch may still take from all its partitions.
#[derive(Clone, Copy, Debug)]
pub struct FetchBudget {
    /// The number of records.
    pub records: i64,
    /// The bytes of batches. The first batch may exceed them.
    pub bytes: usize,
    /// How strict the number of records is.
    pub mode: AcquireMode,
    /// Whether the fetch has a batch.
    pub has_batch: bool,
}

/// The records of one partition in a response.
#[derive(Debug, Default)]
pub struct AcquiredRecords {
    /// The batches that contain the records, in ascending order.
    pub batches: Vec<Bytes>,
    /// The offsets that the member holds, in ascending order. No range spans two batches.
    pub ranges: Vec<AcquiredRange>,
}

/// A fetch's work on one share partition.
struct Round<'a> {
    demand: Demand<'a>,
    budget: &'a mut FetchBudget,
    batches: Vec<Bytes>,
    /// The end of the last batch in the response.
    floor: Offset,
    /// When the first read ended. All locks of a response count from then, so that they expire together.
    locked_at: Option<Instant>,
}

impl SharePartition {
    /// Acquires the records that are available now.
    ///
    /// # Errors
    /// The log or the state could not be read. Nothing was acquired.
    pub async fn acquire(&self, member: &MemberId, budget: &mut FetchBudget) -> Result<AcquiredRecords, ShareError> {
        let company = if budget.has_batch { Company::OtherPartitions } else { Company::Alone };
        let demand = Demand { member, mode: budget.mode, records: budget.records, acquired: Vec::new(), company };
        let mut round = Round { demand, budget, batches: Vec::new(), floor: Offset::ZERO, locked_at: None };
        let read = self.read_and_acquire(&mut round).await;
        if round.demand.company == Company::LastDelivery {
            round.budget.records = 0;
        }
        let Round { demand: Demand { acquired: ranges, .. }, batches, .. } = round;
        let finished = self.change(|window, _| (window.version(), window.settings.selection.orders_by_key));
        let Some((version, is_ordered)) = finished else { return read.map(|()| AcquiredRecords::default()) };
        if (is_ordered && !ranges.is_empty()) || ranges.iter().any(|range| range.deliveries > 1) {
            if self.store(version).await.is_err() {
                self.change(|window, _| window.undo(member, &ranges));
                return Ok(AcquiredRecords::default());
            }
        } else if ranges.is_empty() && version > self.state.lock().stored {
            self.writer.notify_one();
        }
        if ranges.is_empty() {
            read.map(|()| AcquiredRecords::default())
        } else {
            Ok(AcquiredRecords { batches, ranges })
        }
    }

    async fn read_and_acquire(&self, round: &mut Round<'_>) -> Result<(), ShareError> {
        let mut fruitless = 0;
        while fruitless < FRUITLESS_READS_MAX
            && round.demand.records > 0
            && let Some(ReadPlan { from, bytes, next, settings }) = self.plan_read(round)?
        {
            let selects = settings.selection.setting().is_some();
            let cached =
                (selects && from < next).then(|| self.cx.batches.get(self.owner, from, Instant::now())).flatten();
            let from_log;
            let read = match &cached {
                Some(cached) => &cached.read,
                None => {
                    let start = (from, self.bound(&settings).0);
                    from_log = match batches::read(&self.partition, start, bytes, &self.cx.cold_reads).await {
                        // Retention has just deleted the offset.
                        Err(ShareError::Read(ReadError::OutOfRange { log_start, .. })) if from < log_start => continue,
                        Err(ShareError::Read(ReadError::Downloading)) => break,
                        read => read?,
                    };
                    &from_log
                }
            };
            // A batch that cannot be unpacked is delivered at once, and its consumer rejects it. The window has seen all of a cached one.
            let unpack = |batch: &Batch| {
                let has_news = batch.has_gaps || (selects && batch.offsets.end > next);
                let is_needed = cached.is_none() && batch.has_records && has_news;
                is_needed.then(|| read.candidates(batch, &settings.selection).ok()).flatten()
            };
            let taken = self.take(read, from, read.all.iter().map(unpack).collect(), round);
            if taken.is_empty() {
                fruitless += if round.batches.is_empty() { 1 } else { FRUITLESS_READS_MAX / 2 };
                tokio::task::yield_now().await;
            }
            for (batch, ranges) in taken {
                let reduced = selects.then(|| self.reduce(read, batch, &round.demand.acquired[ranges])).flatten();
                round.batches.push(reduced.unwrap_or_else(|| read.bytes.slice(batch.position.clone())));
            }
        }
        Ok(())
    }

    /// A copy of a batch with only the acquired records; `None` if that would save little.
    fn reduce(&self, read: &Batches, batch: &Batch, acquired: &[AcquiredRange]) -> Option<Bytes> {
        if 4 * acquired.iter().map(|range| length(&range.offsets)).sum::<i64>() > length(&batch.offsets) {
            return None;
        }
        let cache = &self.cx.batches;
        let now = Instant::now();
        match cache.get(self.owner, batch.offsets.start, now).or_else(|| cache.add(self.owner, read, batch, now)) {
            Some(cached) => cached.records.copy(acquired.iter().map(|range| range.offsets.clone())).map(Bytes::from),
            None => read.reduced(batch, acquired),
        }
    }

    fn plan_read(&self, round: &Round<'_>) -> Result<Option<ReadPlan>, ShareError> {
        let mut state = self.state.lock();
        let State { window, settings, load_error, was_full, density: (record_bytes, batch_bytes), .. } = &mut *state;
        let Some(window) = window else { return load_error.map_or(Ok(None), |error| Err(error.into())) };
        window.skip_deleted(self.partition.log_start());
        window.wake_due(self.cx.clock.now());
        if !window.can_admit() && !std::mem::replace(was_full, true) {
            let group = &self.key.group;
            let TopicPartition { topic, partition } = self.partition.topic_partition();
            warn!(%group, %topic, %partition, offset = %window.next(), "too many records wait; later ones are not delivered until fewer do");
        }
        let Some(wanted) = window.wanted(round.floor, self.bound(settings).1) else { return Ok(None) };
        let records = usize::try_from(length(&wanted).min(round.demand.records)).unwrap_or(usize::MAX);
        let bytes = match settings.selection.setting() {
            Some(_) if wanted.start == window.next() => SCAN_BYTES,
            _ => (records - 1).saturating_mul(*record_bytes).saturating_add(*batch_bytes).min(round.budget.bytes),
        };
        Ok(Some(ReadPlan {
            from: wanted.start,
            bytes: bytes.min(READ_BYTES_MAX),
            next: window.next(),
            settings: settings.clone(),
        }))
    }

    /// Admits and acquires the records of a read. Returns the batches for the response, each with the positions of its acquired ranges.
    fn take<'r>(
        &self,
        read: &'r Batches,
        from: Offset,
        unpacked: Vec<Option<Candidates>>,
        round: &mut Round<'_>,
    ) -> Vec<(&'r Batch, Range<usize>)> {
        let mut taken = Vec::new();
        let mut now = self.cx.now();
        now.instant = *round.locked_at.get_or_insert(now.instant);
        let mut state = self.state.lock();
        let State { window: Some(window), density, delay_exceeds_retention, .. } = &mut *state else { return taken };
        let (Some(first), Some(last)) = (read.all.first(), read.all.last()) else {
            window.skip(from..read.bound);
            return taken;
        };
        let records = usize::try_from(length(&(first.offsets.start..last.offsets.end))).unwrap_or(usize::MAX);
        *density = (read.bytes.len() / records.max(1), read.bytes.len() / read.all.len());
        let mut expected = from;
        for (batch, candidates) in read.all.iter().zip(unpacked) {
            window.skip(expected..if batch.has_records { batch.offsets.start } else { batch.offsets.end });
            expected = batch.offsets.end;
            match candidates {
                Some(candidates) => {
                    *delay_exceeds_retention =
                        *delay_exceeds_retention || self.report_long_delay(batch, &candidates.all);
                    self.report_invalid_times(window, &candidates.invalid_times);
                    if batch.has_gaps {
                        window.skip_compacted(batch.offsets.clone(), &candidates.all);
                        window.wake_due(now.time);
                    }
                    window.admit(candidates.all, batch.offsets.end, now.time);
                }
                None if round.demand.records == 0 && batch.has_records => break,
                None => window.admit_all(batch.offsets.end, now.time),
            }
            if batch.offsets.start < round.floor || !window.has_available(batch.offsets.clone()) {
                continue;
            }
            if round.budget.has_batch && batch.position.len() > round.budget.bytes {
                round.demand.records = 0;
            }
            let before = round.demand.acquired.len();
            window.acquire(batch.offsets.clone(), &mut round.demand, now);
            let acquired = &round.demand.acquired[before..];
            if !acquired.is_empty() {
                round.budget.records -= acquired.iter().map(|range| length(&range.offsets)).sum::<i64>();
                round.budget.bytes = round.budget.bytes.saturating_sub(batch.position.len());
                (round.budget.has_batch, round.floor) = (true, batch.offsets.end);
                taken.push((batch, before..round.demand.acquired.len()));
            }
        }
        taken
    }

    /// Counts the new records among those with an invalid delivery time, and warns of the first one.
    fn report_invalid_times(&self, window: &mut Window, offsets: &[Offset]) {
        for offset in offsets {
            if !window.is_new(*offset) {
                continue;
            }
            if window.totals.invalid_times == 0 {
                let group = &self.key.group;
                let TopicPartition { topic, partition } = self.partition.topic_partition();
                warn!(%group, %topic, %partition, %offset, "delivering records with an invalid delivery time at once; write whole milliseconds since 1970");
            }
            window.totals.invalid_times += 1;
        }
    }

    /// Warns if retention may delete a record of the batch before it is due. Returns whether it may.
    fn report_long_delay(&self, batch: &Batch, candidates: &[Candidate]) -> bool {
        let config = self.partition.config();
        let Some(retention) = config.retention.filter(|_| config.deletes) else { return false };
        let deleted_at = batch.max_timestamp.0.saturating_add(i64::try_from(retention.as_millis()).unwrap_or(i64::MAX));
        let Some(Candidate { offset, .. }) = candidates.iter().find(|record| record.due.0 > deleted_at) else {
            return false;
        };
        let group = &self.key.group;
        let TopicPartition { topic, partition } = self.partition.topic_partition();
        warn!(%group, %topic, %partition, %offset, "retention may delete a delayed record before it is due; raise retention.ms of the topic");
        true
    }
}

/// The next read of a round.
struct ReadPlan {
    from: Offset,
    bytes: usize,
    /// The first offset that the window has not admitted.
    next: Offset,
    settings: Arc<ShareGroupSettings>,
}
