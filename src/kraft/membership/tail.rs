//! Metadata records that were fetched but are not committed yet.
//!
//! Invariants:
//! * controllers send records before they are committed. They take effect below the high watermark, because a new leader may discard the
//!   others;
//! * committed records are never truncated.
//!
//! Source: `KafkaRaftClient`, KIP-595.

use crate::metadata::ReplayError;
use crate::record::BatchView;
use crate::types::{Offset, OffsetAndEpoch};
use bytes::Bytes;
use std::collections::VecDeque;

/// The uncommitted end of the metadata log.
#[derive(Debug)]
pub(super) struct Tail {
    committed: OffsetAndEpoch,
    /// Each batch with the position after it.
    batches: VecDeque<(Bytes, OffsetAndEpoch)>,
}

impl Tail {
    /// An empty tail after this position.
    pub(super) fn after(committed: OffsetAndEpoch) -> Tail {
        Tail { committed, batches: VecDeque::new() }
    }

    /// The position to fetch from.
    pub(super) fn end(&self) -> OffsetAndEpoch {
        self.batches.back().map_or(self.committed, |(_, end)| *end)
    }

    /// The position up to which the log is committed.
    pub(super) fn committed(&self) -> OffsetAndEpoch {
        self.committed
    }

    /// Appends fetched batches. An incomplete last batch is ignored, and fetched again.
    pub(super) fn append(&mut self, mut records: Bytes) -> Result<(), ReplayError> {
        while let Ok(batch) = BatchView::parse(&records) {
            let info = *batch.info();
            let length = batch.bytes().len();
            if info.base_offset != self.end().offset {
                let offset = info.base_offset;
                let expected = self.end().offset;
                let reason = format!("it was expected at offset {expected}");
                return Err(ReplayError::Damaged { offset, reason });
            }
            let end = OffsetAndEpoch { offset: info.next_offset(), epoch: info.leader_epoch };
            self.batches.push_back((records.split_to(length), end));
        }
        Ok(())
    }

    /// Removes and returns the batches below the high watermark.
    pub(super) fn commit(&mut self, high_watermark: Offset) -> Vec<Bytes> {
        let mut counted = Vec::new();
        while self.batches.front().is_some_and(|(_, end)| end.offset <= high_watermark) {
            let (batch, end) = self.batches.pop_front().expect("the queue has a first batch");
            self.committed = end;
            counted.push(batch);
        }
        counted
    }

    /// Truncates to the position at which the leader's log diverges. Returns `false` if the leader lacks committed records.
    pub(super) fn truncate(&mut self, shared: OffsetAndEpoch) -> bool {
        let is_foreign = |end: &OffsetAndEpoch| end.epoch > shared.epoch || end.offset > shared.offset;
        while self.batches.back().is_some_and(|(_, end)| is_foreign(end)) {
            self.batches.pop_back();
        }
        !is_foreign(&self.end())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::BatchBuilder;
    use crate::types::{LeaderEpoch, TimestampMs};

    fn point(offset: i64, epoch: i32) -> OffsetAndEpoch {
        OffsetAndEpoch { offset: Offset(offset), epoch: LeaderEpoch(epoch) }
    }

    fn batch(offset: i64, epoch: i32, records: usize) -> Bytes {
        let mut batch = BatchBuilder::new(Offset(offset)).leader_epoch(LeaderEpoch(epoch));
        for _ in 0..records {
            batch.append(TimestampMs(0), None, Some(b"x"), &[]);
        }
        batch.build()
    }

    #[test]
    fn records_are_committed_below_the_high_watermark_and_an_incomplete_batch_is_fetched_again() {
        let mut tail = Tail::after(point(5, 1));
        let first = batch(5, 1, 3);
        let second = batch(8, 2, 1);
        tail.append([&first[..], &second[..], &batch(9, 2, 1)[..20]].concat().into()).unwrap();
        assert_eq!(tail.end(), point(9, 2));
        assert!(tail.commit(Offset(7)).is_empty(), "a batch is committed as a whole");
        assert_eq!(tail.commit(Offset(8)), [first]);
        assert_eq!((tail.committed(), tail.end()), (point(8, 1), point(9, 2)));
        assert!(tail.append(batch(12, 2, 1)).is_err(), "a gap");
    }

    #[test]
    fn records_that_the_next_leader_lacks_are_truncated() {
        let mut tail = Tail::after(point(5, 1));
        [batch(5, 1, 1), batch(6, 2, 1), batch(7, 2, 1)].into_iter().for_each(|batch| tail.append(batch).unwrap());
        assert!(tail.truncate(point(8, 1)), "the new leader has no records of epoch 2");
        assert_eq!(tail.end(), point(6, 1));
        tail.append(batch(6, 3, 1)).unwrap();
        assert!(tail.truncate(point(6, 3)));
        assert_eq!(tail.end(), point(6, 1));
        assert!(!tail.truncate(point(4, 1)), "committed records are missing");
        assert!(!tail.truncate(point(90, 0)), "the same, although the other log is longer");
    }
}
