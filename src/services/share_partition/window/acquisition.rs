//! How records get from the log into the window, and from there to a member.
//!
//! Invariants:
//! * offsets are admitted in ascending order, each once;
//! * the lowest available offsets are acquired first.

use super::waiting::Candidate;
use super::{Lock, Now, Window, length};
use crate::coordinator::share::{Delivery, RecordState};
use crate::types::{MemberId, Offset, TimestampMs};
use std::ops::Range;

/// How many records of a share partition may wait. Later records are not admitted until fewer do.
const WAITING_MAX: i64 = 10_000_000;
/// How many due records are made available at a time. The others follow in the order of their times.
const AVAILABLE_MAX: i64 = 20_000;
/// With this many changes that could not be stored, nothing is delivered.
const CHANGES_MAX: usize = 20_000;

/// How strict the limit of records in a fetch is (KIP-1206).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AcquireMode {
    /// The last batch is acquired as a whole, even if it exceeds the limit.
    WholeBatches,
    /// The limit is exact.
    RecordLimit,
}

/// Records that a member has acquired.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AcquiredRange {
    /// Their offsets. Compaction may have removed some of the records.
    pub offsets: Range<Offset>,
    /// The number of this delivery, from 1.
    pub deliveries: i16,
}

/// What a fetch still wants from a share partition.
#[derive(Debug)]
pub struct Demand<'a> {
    pub member: &'a MemberId,
    pub mode: AcquireMode,
    /// Decreases with each acquired record. 0: the fetch takes nothing more from this partition.
    pub records: i64,
    pub acquired: Vec<AcquiredRange>,
    /// What else the response has.
    pub company: Company,
}

/// Keeps the last delivery of a record apart from the records of other partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Company {
    /// The fetch has no records of other partitions.
    Alone,
    /// It has some.
    OtherPartitions,
    /// It has the last delivery of a record, and takes nothing else.
    LastDelivery,
}

impl Window {
    /// The next offsets between `floor` and `bound` that a fetch should read from the log; `None` if it could acquire nothing.
    pub fn wanted(&self, floor: Offset, bound: Offset) -> Option<Range<Offset>> {
        if !self.has_room() {
            return None;
        }
        if let Some((offsets, _)) = self.available.within(floor..bound).next() {
            return Some(offsets);
        }
        (self.next < bound && self.can_admit()).then_some(self.next..bound)
    }

    /// Whether more records may wait. If not, no later record is admitted, because it is unknown whether it must wait.
    pub(crate) fn can_admit(&self) -> bool {
        self.waiting.records.is_empty() || (self.waiting.records.count() < WAITING_MAX && self.reservation.has_room())
    }

    /// Whether more records may be acquired.
    pub fn has_room(&self) -> bool {
        self.locked() < self.settings.locks_max && self.changes.len() < CHANGES_MAX
    }

    /// Makes the waiting records available whose time has come.
    pub(crate) fn wake_due(&mut self, now: TimestampMs) {
        while self.available.count() < AVAILABLE_MAX
            && let Some((offsets, deliveries)) = self.waiting.take_due(now)
        {
            self.available.add(offsets, deliveries);
        }
        self.reservation.resize(self.waiting.size_bytes());
    }

    /// Admits the offsets of a batch up to `end`, regardless of keys and delivery times.
    pub(crate) fn admit_all(&mut self, end: Offset, now: TimestampMs) {
        if self.finished_ahead.is_empty() && self.counts_ahead.is_empty() {
            self.available.add(self.next..end, 0);
            return self.advance(end);
        }
        let candidate = |offset| Candidate { offset: Offset(offset), key: None, due: now };
        self.admit((self.next.0..end.0).map(candidate), end, now);
    }

    /// Admits the records of a batch, which are in ascending order. Other offsets up to `end` have no record.
    pub fn admit(&mut self, records: impl IntoIterator<Item = Candidate>, end: Offset, now: TimestampMs) {
        let mut run: Option<(Range<Offset>, i16, bool)> = None;
        let mut expected = self.next;
        for mut record in records {
            if !(expected..end).contains(&record.offset) {
                continue;
            }
            self.archive_unadmitted(expected..record.offset);
            expected = record.offset.plus(1);
            if self.finished_ahead.get(record.offset).is_some() {
                continue;
            }
            let stored = self.counts_ahead.get(record.offset).copied();
            let deliveries = stored.map_or(0, |stored| stored.count);
            if let Some(ends) = stored.and_then(|stored| self.stored_backoff(stored, now)) {
                record.due = record.due.max(ends);
            }
            let waits = self.waiting.must_wait(record, now);
            match &mut run {
                Some((offsets, count, waited))
                    if (offsets.end, *count, *waited) == (record.offset, deliveries, waits) =>
                {
                    offsets.end = expected;
                }
                _ => self.add_run(run.replace((record.offset..expected, deliveries, waits))),
            }
        }
        self.add_run(run);
        self.archive_unadmitted(expected..end);
        self.advance(end);
        self.reservation.resize(self.waiting.size_bytes());
    }

    /// The end of a stored backoff, within the current settings. The clock of the leader that stored it may have been ahead.
    fn stored_backoff(&self, stored: Delivery, now: TimestampMs) -> Option<TimestampMs> {
        let longest = self.settings.backoff?.after(stored.count, 1.0);
        let latest = now.0.saturating_add(i64::try_from(longest.as_millis() + 1).unwrap_or(i64::MAX));
        Some(stored.backoff_ends?.min(TimestampMs(latest)))
    }

    fn add_run(&mut self, run: Option<(Range<Offset>, i16, bool)>) {
        match run {
            Some((offsets, deliveries, true)) => self.waiting.records.add(offsets, deliveries),
            Some((offsets, deliveries, false)) => self.available.add(offsets, deliveries),
            None => {}
        }
    }

    /// Finishes offsets that have no records for consumers: compaction has removed them, or they belong to control batches or aborted
    /// transactions. The range must not begin above the next offset to admit. Records that members hold stay with them.
    pub fn skip(&mut self, offsets: Range<Offset>) {
        if offsets.is_empty() {
            return;
        }
        self.discard(offsets.clone());
        self.archive_unadmitted(self.next..offsets.end);
        self.advance(offsets.end);
    }

    /// Finishes the admitted records of a batch that compaction has removed since. `records` are those that are left, in ascending order.
    pub(crate) fn skip_compacted(&mut self, batch: Range<Offset>, records: &[Candidate]) {
        let mut expected = batch.start;
        for offset in records.iter().map(|record| record.offset).chain([batch.end]) {
            if expected < offset {
                self.discard(expected..offset);
            }
            expected = offset.plus(1);
        }
    }

    /// Whether a record is neither admitted nor in the stored state.
    pub fn is_new(&self, offset: Offset) -> bool {
        offset >= self.next && self.finished_ahead.get(offset).is_none() && self.counts_ahead.get(offset).is_none()
    }

    /// Finishes the records below the log start offset, which were deleted.
    pub(crate) fn skip_deleted(&mut self, log_start: Offset) {
        let start = self.start();
        if start >= log_start {
            return;
        }
        let finished = self.finished_ahead.within(start..log_start);
        let unadmitted = length(&(self.next..log_start));
        let unadmitted = unadmitted - finished.map(|(offsets, ())| length(&offsets)).sum::<i64>();
        self.totals.deleted += (self.discard(start..log_start) + unadmitted).unsigned_abs();
        self.skip(self.next..log_start);
    }

    /// Finishes the available and waiting records in a range. Returns their number.
    fn discard(&mut self, offsets: Range<Offset>) -> i64 {
        let mut discarded = self.available.take(offsets.clone());
        discarded.append(&mut self.waiting.records.take(offsets));
        for (offsets, deliveries) in &discarded {
            self.waiting.unlock_keys(offsets);
            self.store(offsets.clone(), *deliveries, RecordState::Archived);
        }
        discarded.iter().map(|(offsets, _)| length(offsets)).sum()
    }

    /// Stores offsets from `next` on as finished, except those that are already.
    fn archive_unadmitted(&mut self, offsets: Range<Offset>) {
        if offsets.is_empty() {
            return;
        }
        // The count must not be lower than a stored one, which would win.
        let count = self.counts_ahead.within(offsets.clone()).map(|(_, stored)| stored.count).max().unwrap_or(0);
        let finished: Vec<_> = self.finished_ahead.within(offsets.clone()).map(|(finished, ())| finished).collect();
        let mut from = offsets.start;
        for finished in finished.into_iter().chain(std::iter::once(offsets.end..offsets.end)) {
            if from < finished.start {
                self.store(from..finished.start, count, RecordState::Archived);
            }
            from = finished.end;
        }
    }

    /// Whether a fetch could acquire records of this range.
    pub(crate) fn has_available(&self, offsets: Range<Offset>) -> bool {
        self.available.within(offsets).next().is_some()
    }

    /// Acquires the available records of a batch, as far as the demand and the limit of locks allow.
    pub fn acquire(&mut self, batch: Range<Offset>, demand: &mut Demand<'_>, now: Now) {
        demand.records = demand.records.min(self.settings.locks_max - self.locked()).max(0);
        let mut left = match demand.mode {
            AcquireMode::WholeBatches if demand.records > 0 => length(&batch),
            AcquireMode::WholeBatches | AcquireMode::RecordLimit => demand.records,
        };
        let mut from = batch.start;
        while left > 0 {
            let Some((offsets, &deliveries)) = self.available.within(from..batch.end).next() else { return };
            let suspects_max = self.suspects_max(deliveries, length(&batch));
            let is_last = suspects_max.is_some() && deliveries >= self.settings.deliveries_max - 1;
            if (suspects_max.is_some() && !demand.acquired.is_empty()) || (is_last && demand.company != Company::Alone)
            {
                demand.records = 0;
                return;
            }
            if is_last {
                demand.company = Company::LastDelivery;
            }
            let offsets =
                offsets.start..offsets.start.plus(length(&offsets).min(suspects_max.unwrap_or(left)).min(left));
            let count = length(&offsets);
            let deliveries = deliveries.saturating_add(1);
            self.available.take(offsets.clone());
            let lock =
                Lock { member: demand.member.clone(), deliveries, until: now.instant + self.settings.lock_duration };
            self.lock(offsets.clone(), lock);
            self.totals.delivered += count.unsigned_abs();
            self.totals.redelivered += if deliveries > 1 { count.unsigned_abs() } else { 0 };
            (from, left) = (offsets.end, if suspects_max.is_some() { 0 } else { left - count });
            demand.records = if left == 0 && suspects_max.is_some() { 0 } else { (demand.records - count).max(0) };
            demand.acquired.push(AcquiredRange { offsets, deliveries });
        }
    }

    /// How many records that have failed this often are delivered together; `None` if there is no limit. One of them may make its consumer
    /// crash. As in Kafka, they come alone and in ever smaller parts, so that it does not take the others with it.
    fn suspects_max(&self, deliveries: i16, batch_length: i64) -> Option<i64> {
        let limit = self.settings.deliveries_max;
        let halvings = u32::try_from(deliveries - ((limit + 1) / 2).max(2)).ok()? + 1;
        Some(if deliveries >= limit - 1 { 1 } else { batch_length.checked_shr(halvings).unwrap_or(0).max(1) })
    }

    /// Takes back an acquisition whose response will not be sent. It does not count as a delivery.
    pub fn undo(&mut self, member: &MemberId, acquired: &[AcquiredRange]) {
        for AcquiredRange { offsets, deliveries } in acquired {
            let is_this = |lock: &Lock| (&lock.member, lock.deliveries) == (member, *deliveries);
            let held: Vec<_> =
                self.acquired.within(offsets.clone()).filter(|(_, lock)| is_this(lock)).map(|(held, _)| held).collect();
            for offsets in held {
                self.acquired.take(offsets.clone());
                self.available.add(offsets, deliveries - 1);
            }
        }
    }
}
