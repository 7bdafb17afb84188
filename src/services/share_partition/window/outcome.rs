//! What becomes of acquired records: members acknowledge them, locks expire, sessions end, dead letters are written.
//!
//! Invariant: the acknowledgements of one request apply together or not at all.

use super::{Lock, Now, Window, length};
use crate::coordinator::share::{Delivery, RecordState};
use crate::types::{MemberId, Offset, TimestampMs};
use std::hash::{BuildHasher, RandomState};
use std::ops::Range;
use std::time::Duration;

/// What a member says about records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AckType {
    /// There is no record at this offset.
    Gap,
    /// It has processed the record.
    Accept,
    /// The record should be delivered again.
    Release,
    /// The record cannot be processed.
    Reject,
    /// It needs more time (KIP-1222).
    Renew,
}

/// Offsets that a member acknowledges in the same way.
pub type Acknowledgement = (Range<Offset>, AckType);

/// Why acknowledgements were refused, in Kafka's words.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AckError {
    /// The first offset was never delivered.
    #[error("Batch record not found. The first offset in request is past acquired records.")]
    FirstNotDelivered,
    /// The last offset was never delivered.
    #[error("Batch record not found. The last offset in request is past acquired records.")]
    LastNotDelivered,
    /// A record is finished, or its lock has expired.
    #[error("The batch cannot be acknowledged. The batch is not in the acquired state.")]
    NotAcquired,
    /// Another member holds a record.
    #[error("Member is not the owner of batch record")]
    NotOwner,
    /// `share.renew.acknowledge.enable` is false.
    #[error("Renewing acquisition locks is not enabled for the group.")]
    RenewalDisabled,
}

/// Why records need a dead letter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Failure {
    pub deliveries: i16,
    /// Whether a member rejected them. Otherwise they were delivered too often.
    pub is_rejected: bool,
}

impl Window {
    /// Applies acknowledgements, which are in ascending order and do not overlap. Those below the start offset have no effect.
    ///
    /// # Errors
    /// The member does not hold all records. Nothing has changed.
    pub fn acknowledge(&mut self, member: &MemberId, acks: &[Acknowledgement], now: Now) -> Result<(), AckError> {
        let start = self.start();
        let current = acks.iter().map(|(offsets, kind)| (offsets.start.max(start)..offsets.end, *kind));
        let current = current.filter(|(offsets, _)| !offsets.is_empty());
        current.clone().try_for_each(|(offsets, kind)| self.check(member, offsets, kind))?;
        for (offsets, kind) in current {
            for (offsets, lock) in self.acquired.take(offsets) {
                let count = length(&offsets).unsigned_abs();
                let deliveries = lock.deliveries;
                match kind {
                    AckType::Gap => self.finish(offsets, deliveries, RecordState::Archived),
                    AckType::Accept => {
                        self.totals.accepted += count;
                        self.finish(offsets, deliveries, RecordState::Acknowledged);
                    }
                    AckType::Release => {
                        self.totals.released += count;
                        self.release(offsets, deliveries, now.time);
                    }
                    AckType::Reject => {
                        self.totals.rejected += count;
                        self.fail(offsets, Failure { deliveries, is_rejected: true });
                    }
                    AckType::Renew => {
                        self.lock(offsets, Lock { until: now.instant + self.settings.lock_duration, ..lock })
                    }
                }
            }
        }
        Ok(())
    }

    fn check(&self, member: &MemberId, offsets: Range<Offset>, kind: AckType) -> Result<(), AckError> {
        if kind == AckType::Renew && !self.settings.allows_renewal {
            return Err(AckError::RenewalDisabled);
        }
        if offsets.end > self.next {
            return Err(if offsets.start >= self.next {
                AckError::FirstNotDelivered
            } else {
                AckError::LastNotDelivered
            });
        }
        let mut held = 0;
        for (found, lock) in self.acquired.within(offsets.clone()) {
            if lock.member != *member {
                return Err(AckError::NotOwner);
            }
            held += length(&found);
        }
        if held == length(&offsets) { Ok(()) } else { Err(AckError::NotAcquired) }
    }

    /// Releases the records whose locks have expired.
    pub fn expire(&mut self, now: Now) {
        if self.first_expiry.is_some_and(|first| first <= now.instant) {
            self.totals.expired += self.release_all(|lock| lock.until <= now.instant, now.time);
            self.first_expiry = self.acquired.iter().map(|(_, lock)| lock.until).min();
        }
    }

    /// Releases the records of a member whose session has ended.
    pub(crate) fn release_member(&mut self, member: &MemberId, now: TimestampMs) {
        self.totals.released += self.release_all(|lock| lock.member == *member, now);
    }

    /// Extends the locks of a member by a time in which the broker does not read its requests.
    pub fn extend_locks(&mut self, member: &MemberId, by: Duration) {
        for (offsets, lock) in self.take_locks(|lock| lock.member == *member) {
            self.lock(offsets, Lock { until: lock.until + by, ..lock });
        }
    }

    /// The first records that wait for their dead letters, at most `count_max` of them.
    pub fn failed(&self, count_max: i64) -> Vec<(Range<Offset>, Failure)> {
        let mut left = count_max;
        let first = self.archiving.iter().map_while(|(offsets, failure)| {
            let count = length(offsets).min(left);
            left -= count;
            (count > 0).then_some((offsets.start..offsets.start.plus(count), *failure))
        });
        first.collect()
    }

    /// Whether records wait for their dead letters.
    pub fn has_failed(&self) -> bool {
        !self.archiving.is_empty()
    }

    /// Finishes failed records whose dead letters were written or given up.
    pub fn archive(&mut self, offsets: Range<Offset>) {
        for (offsets, failure) in self.archiving.take(offsets) {
            self.store(offsets, failure.deliveries, RecordState::Archived);
        }
    }

    pub(super) fn lock(&mut self, offsets: Range<Offset>, lock: Lock) {
        self.first_expiry = Some(self.first_expiry.map_or(lock.until, |first| first.min(lock.until)));
        self.acquired.add(offsets, lock);
    }

    fn take_locks(&mut self, is_chosen: impl Fn(&Lock) -> bool) -> Vec<(Range<Offset>, Lock)> {
        let chosen: Vec<_> =
            self.acquired.iter().filter(|(_, lock)| is_chosen(lock)).map(|(offsets, _)| offsets.clone()).collect();
        chosen.into_iter().flat_map(|offsets| self.acquired.take(offsets)).collect()
    }

    /// Returns the number of records that it has released.
    fn release_all(&mut self, is_chosen: impl Fn(&Lock) -> bool, now: TimestampMs) -> u64 {
        let mut count = 0;
        for (offsets, lock) in self.take_locks(is_chosen) {
            count += length(&offsets).unsigned_abs();
            self.release(offsets, lock.deliveries, now);
        }
        count
    }

    fn release(&mut self, offsets: Range<Offset>, deliveries: i16, now: TimestampMs) {
        if deliveries >= self.settings.deliveries_max {
            return self.fail(offsets, Failure { deliveries, is_rejected: false });
        }
        let backoff_ends = self.backoff_ends(deliveries, now);
        self.store_delivery(
            offsets.clone(),
            Delivery { count: deliveries, state: RecordState::Available, backoff_ends },
        );
        match backoff_ends {
            Some(due) => self.waiting.delay(offsets, deliveries, due),
            None => self.available.add(offsets, deliveries),
        }
    }

    /// When a record that has failed this often may be delivered again; `None`: now.
    fn backoff_ends(&self, deliveries: i16, now: TimestampMs) -> Option<TimestampMs> {
        let backoff = self.settings.backoff?;
        let jitter = (RandomState::new().hash_one(now) % 2001) as f64 / 1000.0 - 1.0;
        let delay = i64::try_from(backoff.after(deliveries, jitter).as_millis()).ok().filter(|delay| *delay > 0)?;
        // `now` is rounded down.
        Some(TimestampMs(now.0 + delay + 1))
    }

    fn fail(&mut self, offsets: Range<Offset>, failure: Failure) {
        if self.settings.dead_letters.is_none() {
            self.totals.dropped += length(&offsets).unsigned_abs();
            return self.finish(offsets, failure.deliveries, RecordState::Archived);
        }
        self.archiving.add(offsets.clone(), failure);
        self.finish(offsets, failure.deliveries, RecordState::Archiving);
    }

    /// Stores the state of records that will not be delivered again.
    fn finish(&mut self, offsets: Range<Offset>, deliveries: i16, state: RecordState) {
        self.waiting.unlock_keys(&offsets);
        self.store(offsets, deliveries, state);
    }
}
