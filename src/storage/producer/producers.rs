//! The idempotent producers of a log: epoch, last five batches and open transaction of each.
//!
//! Invariants:
//! * before anything is written, a batch is checked against all earlier ones, including those of the same append;
//! * only `apply` changes an entry, for appends and for replayed batches;
//! * a transaction begins only with a [verified](Verification) batch, and only if no transaction of the producer has ended since the
//!   verification: no coordinator would end a transaction that a late batch begins (KIP-890);
//! * there is no I/O and no clock here.
//!
//! Source: Kafka's `ProducerAppendInfo`, `ProducerStateEntry`, `ProducerStateManager` (KIP-98, KIP-360). As there, an unknown producer (new
//! or expired) may begin with any sequence number, but it cannot pass a batch of its own that was [refused](super::refused).

use crate::record::{BatchInfo, EndMarker};
use crate::types::{Offset, ProducerEpoch, ProducerId, Sequence, TimestampMs};
use std::collections::HashMap;
use std::time::Duration;

/// The number of batches that a producer may have in flight, and that are kept to detect duplicates.
const BATCHES_MAX: usize = 5;

/// Why the batch of a producer was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProducerError {
    /// The sequence number does not follow the last one (`OUT_OF_ORDER_SEQUENCE_NUMBER`).
    #[error(
        "Out of order sequence number for producer {producer_id}: {sequence} (incoming seq. number), {last_sequence} \
         (current end sequence number)"
    )]
    OutOfOrderSequence {
        /// The producer id.
        producer_id: ProducerId,
        /// The first sequence number of the batch.
        sequence: Sequence,
        /// The last sequence number in the log; [`Sequence::NONE`] if this epoch has none.
        last_sequence: Sequence,
    },
    /// A newer instance of the producer has already written (`INVALID_PRODUCER_EPOCH`).
    #[error("Epoch of producer {producer_id} is {epoch}, which is smaller than the last seen epoch {current_epoch}")]
    InvalidProducerEpoch {
        /// The producer id.
        producer_id: ProducerId,
        /// The epoch of the batch.
        epoch: ProducerEpoch,
        /// The latest epoch in the log.
        current_epoch: ProducerEpoch,
    },
    /// The batch is transactional, but the partition is not part of the transaction; or it is not transactional while a transaction is open
    /// (`INVALID_TXN_STATE`).
    #[error("The write of producer {producer_id} does not fit its transaction")]
    InvalidTransactionState {
        /// The producer id.
        producer_id: ProducerId,
    },
    /// The marker comes from an earlier coordinator (`TRANSACTION_COORDINATOR_FENCED`).
    #[error(
        "The coordinator of producer {producer_id} has epoch {epoch}, and a later one has written: {current_epoch}"
    )]
    CoordinatorFenced {
        /// The producer id.
        producer_id: ProducerId,
        /// The coordinator epoch of the marker.
        epoch: i32,
        /// The latest coordinator epoch in the log.
        current_epoch: i32,
    },
}

/// The confirmation of a transaction coordinator that the partition is part of a transaction. Valid only for the log state when it was
/// requested.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Verification {
    /// The number of transactions of the producer that had ended in this log when the verification began.
    ended: u32,
    /// Each transaction has its own epoch, and begins with sequence number 0.
    pub has_own_epoch: bool,
}

/// What to do with a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Append,
    /// The batch is already in the log.
    Duplicate(StoredBatch),
    Refuse(ProducerError),
}

/// A batch of a producer in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StoredBatch {
    pub(super) base_sequence: Sequence,
    pub(crate) last_sequence: Sequence,
    pub(crate) base_offset: Offset,
    pub(crate) last_offset: Offset,
    pub(crate) timestamp: TimestampMs,
}

/// The state of one producer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ProducerState {
    pub(crate) epoch: ProducerEpoch,
    /// Oldest first.
    pub(crate) batches: Vec<StoredBatch>,
    pub(crate) last_timestamp: TimestampMs,
    /// −1 before the first marker of a transaction coordinator.
    pub(crate) coordinator_epoch: i32,
    pub(crate) transaction_start: Option<Offset>,
    /// The number of transactions that ended since the log was opened.
    ended: u32,
}

impl ProducerState {
    pub(crate) fn new(epoch: ProducerEpoch) -> ProducerState {
        // Many producers write only once.
        let batches = Vec::with_capacity(1);
        let last_timestamp = TimestampMs::NONE;
        ProducerState { epoch, batches, last_timestamp, coordinator_epoch: -1, transaction_start: None, ended: 0 }
    }

    /// Whether a transactional batch of this epoch continues a transaction.
    fn is_in_transaction(&self, epoch: ProducerEpoch) -> bool {
        self.transaction_start.is_some() && self.epoch == epoch
    }

    fn check(&self, batch: &BatchInfo, verified: Option<Verification>) -> Verdict {
        if batch.producer_epoch == self.epoch {
            let same =
                |b: &&StoredBatch| b.base_sequence == batch.base_sequence && b.last_sequence == batch.last_sequence();
            if let Some(stored) = self.batches.iter().find(same) {
                return Verdict::Duplicate(*stored);
            }
        }
        if batch.producer_epoch < self.epoch {
            return Verdict::Refuse(ProducerError::InvalidProducerEpoch {
                producer_id: batch.producer_id,
                epoch: batch.producer_epoch,
                current_epoch: self.epoch,
            });
        }
        let (producer_id, is_transactional) = (batch.producer_id, batch.attributes.is_transactional());
        let fits = match is_transactional {
            _ if batch.attributes.is_control() => return Verdict::Append,
            // One of an earlier epoch has lost its coordinator's state or its marker. The next commit must not include it.
            true if self.transaction_start.is_some() => self.is_in_transaction(batch.producer_epoch),
            true => verified.is_some_and(|verified| verified.ended == self.ended),
            false => self.transaction_start.is_none(),
        };
        if !fits {
            return Verdict::Refuse(ProducerError::InvalidTransactionState { producer_id });
        }
        // Group offsets, which are written by the group coordinator.
        if batch.base_sequence == Sequence::NONE {
            return Verdict::Append;
        }
        let last = if batch.producer_epoch == self.epoch { self.batches.last() } else { None };
        let last_sequence = last.map_or(Sequence::NONE, |b| b.last_sequence);
        if batch.base_sequence == last_sequence.plus(1) {
            return Verdict::Append;
        }
        Verdict::Refuse(ProducerError::OutOfOrderSequence {
            producer_id: batch.producer_id,
            sequence: batch.base_sequence,
            last_sequence,
        })
    }

    fn apply(&mut self, batch: &BatchInfo) {
        if batch.producer_epoch > self.epoch {
            self.epoch = batch.producer_epoch;
            self.batches.clear();
        }
        self.last_timestamp = batch.max_timestamp;
        if batch.attributes.is_control() {
            self.transaction_start = None;
            self.ended = self.ended.wrapping_add(1);
            return;
        }
        if batch.can_begin_transaction() {
            self.transaction_start.get_or_insert(batch.base_offset);
        }
        if batch.base_sequence == Sequence::NONE {
            return;
        }
        if self.batches.len() == BATCHES_MAX {
            self.batches.remove(0);
        }
        self.batches.push(StoredBatch {
            base_sequence: batch.base_sequence,
            last_sequence: batch.last_sequence(),
            base_offset: batch.base_offset,
            last_offset: batch.last_offset(),
            timestamp: batch.max_timestamp,
        });
    }
}

/// All idempotent producers of one log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Producers {
    pub(crate) entries: HashMap<ProducerId, ProducerState>,
}

/// Changes that take effect when the batches are stored.
#[derive(Debug, Default)]
pub(crate) struct PendingProducers {
    entries: Vec<(ProducerId, ProducerState)>,
}

impl Producers {
    /// Checks a batch against the log and the batches in `pending`.
    #[inline(always)]
    pub(crate) fn check(
        &self,
        pending: &PendingProducers,
        batch: &BatchInfo,
        verified: Option<Verification>,
    ) -> Verdict {
        if !batch.is_idempotent() {
            return Verdict::Append;
        }
        match self.find(pending, batch.producer_id) {
            Some(entry) => entry.check(batch, verified),
            None => Self::check_first(batch, verified),
        }
    }

    /// The state of a producer after the batches in `pending`.
    #[inline(always)]
    pub(crate) fn find<'a>(&'a self, pending: &'a PendingProducers, id: ProducerId) -> Option<&'a ProducerState> {
        let waiting = pending.entries.iter().find(|(other, _)| *other == id).map(|(_, entry)| entry);
        waiting.or_else(|| self.entries.get(&id))
    }

    /// Checks the first batch of an unknown producer.
    fn check_first(batch: &BatchInfo, verified: Option<Verification>) -> Verdict {
        let (producer_id, sequence) = (batch.producer_id, batch.base_sequence);
        if !batch.attributes.is_transactional() || batch.attributes.is_control() {
            return Verdict::Append;
        }
        match verified {
            // Earlier batches of the transaction have not arrived yet.
            Some(Verification { has_own_epoch: true, .. }) if sequence > Sequence(0) => {
                let last_sequence = Sequence::NONE;
                Verdict::Refuse(ProducerError::OutOfOrderSequence { producer_id, sequence, last_sequence })
            }
            Some(Verification { ended: 0, .. }) => Verdict::Append,
            _ => Verdict::Refuse(ProducerError::InvalidTransactionState { producer_id }),
        }
    }

    /// Begins the verification of a transaction. `None` if the producer has a transaction open in this epoch.
    pub(crate) fn begin_verification(&self, id: ProducerId, epoch: ProducerEpoch) -> Option<Verification> {
        let entry = self.entries.get(&id);
        let is_open = entry.is_some_and(|entry| entry.is_in_transaction(epoch));
        let ended = entry.map_or(0, |entry| entry.ended);
        (!is_open).then_some(Verification { ended, has_own_epoch: false })
    }

    /// Checks the coordinator epoch and the producer epoch of a marker.
    ///
    /// # Errors
    /// [`ProducerError::CoordinatorFenced`], or [`ProducerError::InvalidProducerEpoch`] if the marker needs a new epoch but has that of
    /// an open transaction. A repeated marker of a transaction that has ended is accepted.
    pub(crate) fn check_marker(&self, marker: &EndMarker) -> Result<(), ProducerError> {
        let (producer_id, epoch) = (marker.producer_id, marker.coordinator_epoch);
        let Some(entry) = self.entries.get(&producer_id) else { return Ok(()) };
        let current_epoch = entry.coordinator_epoch;
        if current_epoch > epoch {
            return Err(ProducerError::CoordinatorFenced { producer_id, epoch, current_epoch });
        }
        let (epoch, current_epoch) = (marker.producer_epoch, entry.epoch);
        // There is no epoch after the largest one.
        let is_late = marker.needs_new_epoch && entry.is_in_transaction(epoch) && epoch != ProducerEpoch(i16::MAX);
        if is_late { Err(ProducerError::InvalidProducerEpoch { producer_id, epoch, current_epoch }) } else { Ok(()) }
    }

    /// The coordinator epoch of a producer's last marker; −1 if there was none.
    pub(crate) fn coordinator_epoch(&self, id: ProducerId) -> i32 {
        self.entries.get(&id).map_or(-1, |entry| entry.coordinator_epoch)
    }

    /// Saves the coordinator epoch of a marker that was appended.
    pub(crate) fn record_coordinator_epoch(&mut self, marker: &EndMarker) {
        if let Some(entry) = self.entries.get_mut(&marker.producer_id) {
            entry.coordinator_epoch = marker.coordinator_epoch;
        }
    }

    /// Adds a batch to `pending`, so that later batches of the same append are checked against it.
    #[inline(always)]
    pub(crate) fn prepare(&self, pending: &mut PendingProducers, batch: &BatchInfo) {
        if !batch.is_idempotent() {
            return;
        }
        let place = pending.entries.iter().position(|(id, _)| *id == batch.producer_id).unwrap_or_else(|| {
            let known = self.entries.get(&batch.producer_id).cloned();
            pending
                .entries
                .push((batch.producer_id, known.unwrap_or_else(|| ProducerState::new(batch.producer_epoch))));
            pending.entries.len() - 1
        });
        pending.entries[place].1.apply(batch);
    }

    /// Applies the pending changes after the batches were stored.
    #[inline(always)]
    pub(crate) fn commit(&mut self, pending: &mut PendingProducers) {
        for (id, entry) in pending.entries.drain(..) {
            self.entries.insert(id, entry);
        }
    }

    /// Applies a batch from the log.
    pub(crate) fn replay(&mut self, batch: &BatchInfo) {
        if batch.is_idempotent() {
            let entry =
                self.entries.entry(batch.producer_id).or_insert_with(|| ProducerState::new(batch.producer_epoch));
            entry.apply(batch);
        }
    }

    /// Adds the batches before the last one of each producer. `replayed` is the state after replaying the end of the same log.
    pub(crate) fn add_earlier_batches(&mut self, replayed: &Producers) {
        for (id, entry) in &mut self.entries {
            let Some(found) = replayed.entries.get(id).filter(|found| found.epoch == entry.epoch) else { continue };
            let last = |entry: &ProducerState| entry.batches.last().map(|b| (b.last_sequence, b.last_offset));
            if last(found) != last(entry) {
                continue;
            }
            // An imported snapshot can have the timestamp of an undated header.
            entry.last_timestamp = entry.last_timestamp.max(found.last_timestamp);
            if found.batches.len() > entry.batches.len() {
                entry.batches.clone_from(&found.batches);
            }
        }
    }

    /// Whether that could add anything to a producer whose last batch ends at or after `from`.
    pub(crate) fn lack_earlier_batches(&self, from: Offset) -> bool {
        self.entries.values().any(|entry| {
            let (Some(first), Some(last)) = (entry.batches.first(), entry.batches.last()) else { return false };
            let has_all = entry.batches.len() == BATCHES_MAX || first.base_sequence == Sequence(0);
            last.last_offset >= from && (!has_all || entry.last_timestamp <= TimestampMs(0))
        })
    }

    /// The open transactions: producer and first offset.
    pub(crate) fn open_transactions(&self) -> impl Iterator<Item = (ProducerId, Offset)> {
        self.entries.iter().filter_map(|(id, entry)| Some((*id, entry.transaction_start?)))
    }

    /// Removes producers that wrote nothing for `age_max` and have no open transaction. Returns their number. The age of a producer
    /// without a timestamp counts from the first call.
    pub(crate) fn expire(&mut self, now: TimestampMs, age_max: Duration) -> usize {
        let before = self.entries.len();
        let age_max = i64::try_from(age_max.as_millis()).unwrap_or(i64::MAX);
        self.entries.retain(|_, entry| {
            if entry.last_timestamp == TimestampMs::NONE && entry.transaction_start.is_none() {
                entry.last_timestamp = now;
            }
            entry.transaction_start.is_some() || now.0.saturating_sub(entry.last_timestamp.0) < age_max
        });
        self.entries.shrink_to(2 * self.entries.len());
        before - self.entries.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }
}

impl PendingProducers {
    /// Discards the changes because nothing was stored.
    pub(crate) fn clear(&mut self) {
        self.entries.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::{BatchBuilder, TransactionEnd};

    fn batch(epoch: i16, sequence: i32, count: i32, base_offset: i64) -> BatchInfo {
        let mut builder =
            BatchBuilder::new(Offset(base_offset)).producer(ProducerId(7), ProducerEpoch(epoch), Sequence(sequence));
        (0..count).for_each(|_| {
            builder.append(TimestampMs(1000), None, Some(b"v"), &[]);
        });
        BatchInfo::parse_header(&builder.build()).unwrap()
    }

    fn after(batches: &[BatchInfo]) -> Producers {
        let mut producers = Producers::default();
        for batch in batches {
            let mut pending = PendingProducers::default();
            assert_eq!(producers.check(&pending, batch, None), Verdict::Append);
            producers.prepare(&mut pending, batch);
            producers.commit(&mut pending);
        }
        producers
    }

    fn check(producers: &Producers, batch: &BatchInfo) -> Verdict {
        producers.check(&PendingProducers::default(), batch, None)
    }

    #[test]
    fn the_last_five_batches_are_known_as_duplicates_and_older_ones_are_out_of_order() {
        let all: Vec<_> = (0..6).map(|i| batch(0, i * 2, 2, i64::from(i) * 2)).collect();
        let producers = after(&all);
        for known in &all[1..] {
            let Verdict::Duplicate(stored) = check(&producers, known) else { panic!("{known:?}") };
            assert_eq!((stored.base_offset, stored.last_offset), (known.base_offset, known.last_offset()));
        }
        assert!(matches!(check(&producers, &all[0]), Verdict::Refuse(ProducerError::OutOfOrderSequence { .. })));
        assert!(matches!(check(&producers, &batch(0, 13, 1, 0)), Verdict::Refuse(_)), "a gap");
        assert!(matches!(check(&producers, &batch(0, 10, 1, 0)), Verdict::Refuse(_)), "half of a known batch");
        assert_eq!(check(&producers, &batch(0, 12, 1, 0)), Verdict::Append);
    }

    #[test]
    fn an_unknown_producer_may_begin_anywhere_and_a_new_epoch_at_zero_only() {
        let producers = after(&[batch(3, 40, 1, 0)]);
        assert!(matches!(check(&producers, &batch(4, 41, 1, 0)), Verdict::Refuse(_)));
        assert_eq!(check(&producers, &batch(4, 0, 1, 0)), Verdict::Append);
        let stale = Verdict::Refuse(ProducerError::InvalidProducerEpoch {
            producer_id: ProducerId(7),
            epoch: ProducerEpoch(2),
            current_epoch: ProducerEpoch(3),
        });
        assert_eq!(check(&producers, &batch(2, 41, 1, 0)), stale);
    }

    #[test]
    fn sequences_wrap() {
        let producers = after(&[batch(0, i32::MAX - 1, 2, 0)]);
        assert_eq!(check(&producers, &batch(0, 0, 1, 2)), Verdict::Append);
        let across = after(&[batch(0, i32::MAX, 3, 0)]);
        assert_eq!(check(&across, &batch(0, 2, 1, 3)), Verdict::Append);
        assert!(matches!(check(&across, &batch(0, i32::MAX, 3, 9)), Verdict::Duplicate(_)));
    }

    #[test]
    fn a_batch_sees_those_before_it_in_the_same_append() {
        let producers = after(&[]);
        let mut pending = PendingProducers::default();
        producers.prepare(&mut pending, &batch(0, 0, 3, 0));
        assert!(matches!(producers.check(&pending, &batch(0, 0, 3, 3), None), Verdict::Duplicate(_)));
        assert_eq!(producers.check(&pending, &batch(0, 3, 1, 3), None), Verdict::Append);
        pending.clear();
        assert_eq!(check(&producers, &batch(0, 0, 3, 0)), Verdict::Append, "nothing was stored");
    }

    #[test]
    fn an_idle_producer_expires() {
        let mut producers = after(&[batch(0, 0, 1, 0)]);
        assert_eq!(producers.expire(TimestampMs(1999), Duration::from_secs(1)), 0);
        assert_eq!(producers.expire(TimestampMs(2000), Duration::from_secs(1)), 1);
        assert_eq!(check(&producers, &batch(0, 77, 1, 0)), Verdict::Append);
    }

    #[test]
    fn a_producer_without_a_timestamp_expires_only_after_the_whole_time() {
        let mut producers = after(&[BatchInfo { max_timestamp: TimestampMs::NONE, ..batch(0, 0, 1, 0) }]);
        for (now, expired) in [(5000, 0), (5999, 0), (6000, 1)] {
            assert_eq!(producers.expire(TimestampMs(now), Duration::from_secs(1)), expired);
        }
    }

    #[test]
    fn a_transaction_begins_when_it_was_verified_and_none_ended_since_kip_890() {
        let (id, epoch) = (ProducerId(7), ProducerEpoch(0));
        let transactional = |sequence| {
            let builder = BatchBuilder::new(Offset(0)).producer(id, epoch, Sequence(sequence)).transactional();
            BatchInfo::parse_header(&builder.clone().append(TimestampMs(1), None, None, &[]).build()).unwrap()
        };
        let marker = EndMarker {
            producer_id: id,
            producer_epoch: epoch,
            end: TransactionEnd::Commit,
            coordinator_epoch: 1,
            needs_new_epoch: false,
        };
        let marker = BatchInfo::parse_header(&marker.build(TimestampMs(1))).unwrap();
        let refused = Verdict::Refuse(ProducerError::InvalidTransactionState { producer_id: id });
        let mut producers = Producers::default();
        let check = |producers: &Producers, batch: &BatchInfo, verified| {
            producers.check(&PendingProducers::default(), batch, verified)
        };
        let first = producers.begin_verification(id, epoch);
        assert_eq!(check(&producers, &transactional(0), None), refused);
        assert_eq!(check(&producers, &transactional(0), first), Verdict::Append);
        let own_epoch = first.map(|verified| Verification { has_own_epoch: true, ..verified });
        assert!(matches!(check(&producers, &transactional(1), own_epoch), Verdict::Refuse(_)), "the first is missing");
        producers.replay(&transactional(0));
        assert_eq!(producers.begin_verification(id, epoch), None);
        assert_eq!(check(&producers, &transactional(1), None), Verdict::Append, "it continues the transaction");
        assert_eq!(check(&producers, &batch(0, 1, 1, 1), None), refused, "it is not transactional");
        producers.replay(&marker);
        assert_eq!(check(&producers, &transactional(1), first), refused, "the verification is outdated");
        let second = producers.begin_verification(id, epoch);
        assert_eq!(check(&producers, &transactional(1), second), Verdict::Append);
    }
}
