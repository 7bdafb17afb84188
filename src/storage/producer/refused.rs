//! The first batches of new producers for which the disk had no room, or whose contract could not be checked.
//!
//! An unknown producer may begin with any sequence number. If its first batch is refused and a smaller one after it fits, that one would
//! be stored, and librdkafka would take both for delivered.
//!
//! Invariant: this is only in the memory of the leader. The batches that could overtake a refused one are in flight on its connection.

use crate::producer::producers::{ProducerError, Producers};
use crate::record::BatchInfo;
use crate::types::{ProducerEpoch, ProducerId, Sequence, TimestampMs};
use std::collections::HashMap;
use std::time::Duration;

/// The earliest refused batch of each producer.
#[derive(Debug, Default)]
pub(crate) struct RefusedBatches(HashMap<ProducerId, RefusedBatch>);

#[derive(Clone, Copy, Debug)]
struct RefusedBatch {
    epoch: ProducerEpoch,
    sequence: Sequence,
    at: TimestampMs,
}

impl RefusedBatches {
    #[inline(always)]
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Records that a batch was not stored, if its producer is new.
    pub(crate) fn add(&mut self, producers: &Producers, batch: &BatchInfo, now: TimestampMs) {
        let is_new = batch.is_idempotent() && !producers.entries.contains_key(&batch.producer_id);
        if is_new && batch.base_sequence != Sequence::NONE && self.check(batch).is_ok() {
            let refused = RefusedBatch { epoch: batch.producer_epoch, sequence: batch.base_sequence, at: now };
            self.0.insert(batch.producer_id, refused);
        }
    }

    /// Fails if the batch of an unknown producer follows a refused one. A producer that gives up a batch continues in a new epoch.
    #[cold]
    pub(crate) fn check(&self, batch: &BatchInfo) -> Result<(), ProducerError> {
        let (producer_id, sequence) = (batch.producer_id, batch.base_sequence);
        let refused = self.0.get(&producer_id).filter(|refused| refused.epoch == batch.producer_epoch);
        // Sequence numbers have 31 bits, and wrap.
        if refused.is_some_and(|refused| sequence.0.wrapping_sub(refused.sequence.0) << 1 > 0) {
            return Err(ProducerError::OutOfOrderSequence { producer_id, sequence, last_sequence: Sequence::NONE });
        }
        Ok(())
    }

    /// Removes the producers that have written since, or have not tried for `age_max`.
    pub(crate) fn expire(&mut self, producers: &Producers, now: TimestampMs, age_max: Duration) {
        let is_recent = |refused: &RefusedBatch| u128::from(now.0.abs_diff(refused.at.0)) < age_max.as_millis();
        self.0.retain(|id, refused| !producers.entries.contains_key(id) && is_recent(refused));
        self.0.shrink_to_fit();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::{BatchBuilder, BatchView};
    use crate::types::Offset;

    fn batch(id: i64, epoch: i16, sequence: i32) -> BatchInfo {
        let mut builder =
            BatchBuilder::new(Offset::ZERO).producer(ProducerId(id), ProducerEpoch(epoch), Sequence(sequence));
        *BatchView::parse(&builder.append(TimestampMs(0), None, None, &[]).build()).unwrap().info()
    }

    #[test]
    fn only_later_batches_of_the_same_producer_and_epoch_wait_for_a_refused_one() {
        for first in [0, 7, i32::MAX - 1, i32::MAX] {
            let (mut refused, later) = (RefusedBatches::default(), Sequence(first).plus(2).0);
            for sequence in [later, first, later] {
                refused.add(&Producers::default(), &batch(1, 0, sequence), TimestampMs(0));
            }
            let is_accepted = |id, epoch, sequence| refused.check(&batch(id, epoch, sequence)).is_ok();
            assert!(!is_accepted(1, 0, later) && is_accepted(1, 0, first), "{first}");
            assert!(is_accepted(1, 0, (first - 1).max(0)) && is_accepted(1, 1, later) && is_accepted(2, 0, later));
        }
    }

    #[test]
    fn a_refusal_ends_when_its_producer_has_written_or_expired() {
        let (mut refused, mut producers) = (RefusedBatches::default(), Producers::default());
        [1, 2].into_iter().for_each(|id| refused.add(&producers, &batch(id, 0, 0), TimestampMs(0)));
        producers.replay(&batch(1, 0, 0));
        refused.expire(&producers, TimestampMs(999), Duration::from_secs(1));
        assert_eq!([1, 2].map(|id| refused.check(&batch(id, 0, 1)).is_ok()), [true, false]);
        refused.expire(&producers, TimestampMs(1000), Duration::from_secs(1));
        assert!(refused.is_empty());
    }
}
