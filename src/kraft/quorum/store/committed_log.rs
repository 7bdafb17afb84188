//! The newest part of the committed metadata log, in memory, for the nodes of a cluster that fetch it.
//!
//! Invariants:
//! * it has only applied entries, so that no node ever has to truncate what it fetched here;
//! * it reaches back to the snapshot before the newest one. A node that is slower loads the newest snapshot.
//!
//! Source: `KafkaRaftClient.tryCompleteFetchRequest`, `KafkaRaftLog.validateOffsetAndEpoch`.

use crate::record::BatchView;
use crate::types::{Offset, OffsetAndEpoch};
use bytes::Bytes;
use parking_lot::RwLock;
use std::collections::VecDeque;

/// The response to a node that reads from a position.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fetched {
    /// The batches from there on; empty at the end of the log.
    Batches(Bytes),
    /// The log begins later: the node must load the newest snapshot.
    Snapshot,
    /// The node has records that the log lacks: both are the same up to this position, in this epoch.
    Diverging(OffsetAndEpoch),
}

/// The batches that nodes may fetch.
#[derive(Debug)]
pub(in crate::quorum) struct CommittedLog(RwLock<Batches>);

#[derive(Debug)]
struct Batches {
    /// The position of the first batch.
    start: OffsetAndEpoch,
    /// Each batch with the position after it.
    batches: VecDeque<(OffsetAndEpoch, Bytes)>,
}

impl CommittedLog {
    /// An empty log that begins here.
    pub(in crate::quorum) fn new(start: OffsetAndEpoch) -> CommittedLog {
        CommittedLog(RwLock::new(Batches { start, batches: VecDeque::new() }))
    }

    /// Appends the next batch.
    pub(in crate::quorum) fn append(&self, batch: Bytes) {
        let info = *BatchView::parse(&batch).expect("the quorum built the batch").info();
        let end = OffsetAndEpoch { offset: info.next_offset(), epoch: info.leader_epoch };
        self.0.write().batches.push_back((end, batch));
    }

    /// Removes the batches that end up to this offset.
    pub(super) fn delete_before(&self, offset: Offset) {
        let mut log = self.0.write();
        while log.batches.front().is_some_and(|(end, _)| end.offset <= offset) {
            let (end, _) = log.batches.pop_front().expect("there is a first one");
            log.start = end;
        }
    }

    /// Replaces the log by an empty one that begins here.
    pub(super) fn restart(&self, start: OffsetAndEpoch) {
        *self.0.write() = Batches { start, batches: VecDeque::new() };
    }

    /// Reads whole batches from a position on: as many as `bytes_max` allows, but at least one.
    pub(in crate::quorum) fn fetch(&self, from: OffsetAndEpoch, bytes_max: usize) -> Fetched {
        let Batches { start, batches } = &*self.0.read();
        let is_at_start = from.offset == start.offset;
        if from.offset < start.offset || (start.offset > Offset::ZERO && is_at_start && from.epoch != start.epoch) {
            return Fetched::Snapshot;
        }
        if from.offset > Offset::ZERO {
            if from.epoch < start.epoch {
                return Fetched::Snapshot;
            }
            let older = batches.partition_point(|(end, _)| end.epoch <= from.epoch);
            let shared = older.checked_sub(1).map_or(*start, |last| batches[last].0);
            if shared.epoch != from.epoch || shared.offset < from.offset {
                return Fetched::Diverging(shared);
            }
        }
        let first = batches.partition_point(|(end, _)| end.offset <= from.offset);
        let mut bytes = 0;
        let wanted = batches.range(first..).map(|(_, batch)| batch).take_while(|batch| {
            let is_first = bytes == 0;
            bytes += batch.len();
            is_first || bytes <= bytes_max
        });
        let wanted: Vec<&Bytes> = wanted.collect();
        Fetched::Batches(match wanted[..] {
            [only] => only.clone(),
            _ => wanted.into_iter().flatten().copied().collect(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::BatchBuilder;
    use crate::types::{LeaderEpoch, TimestampMs};

    fn at(offset: i64, epoch: i32) -> OffsetAndEpoch {
        OffsetAndEpoch { offset: Offset(offset), epoch: LeaderEpoch(epoch) }
    }

    fn batch(offset: i64, epoch: i32) -> Bytes {
        let mut batch = BatchBuilder::new(Offset(offset)).leader_epoch(LeaderEpoch(epoch));
        for _ in 0..2 {
            batch.append(TimestampMs(0), None, Some(b"x"), &[]);
        }
        batch.build()
    }

    /// Two records for each batch: offsets 0 to 3 in epoch 1, 4 and 5 in epoch 3.
    fn log() -> CommittedLog {
        let log = CommittedLog::new(at(0, 0));
        [batch(0, 1), batch(2, 1), batch(4, 3)].into_iter().for_each(|batch| log.append(batch));
        log
    }

    #[test]
    fn whole_batches_are_read_up_to_a_limit_but_at_least_one() {
        let log = log();
        let both = [batch(0, 1), batch(2, 1)].concat();
        assert_eq!(log.fetch(at(0, 0), both.len()), Fetched::Batches(both.into()));
        assert_eq!(log.fetch(at(2, 1), 1), Fetched::Batches(batch(2, 1)));
        assert_eq!(log.fetch(at(6, 3), 1000), Fetched::Batches(Bytes::new()), "the end");
    }

    #[test]
    fn a_node_with_records_of_another_leader_learns_where_the_logs_diverge() {
        let log = log();
        assert_eq!(log.fetch(at(5, 1), 1000), Fetched::Diverging(at(4, 1)));
        assert_eq!(log.fetch(at(5, 2), 1000), Fetched::Diverging(at(4, 1)));
        assert_eq!(log.fetch(at(7, 3), 1000), Fetched::Diverging(at(6, 3)));
    }

    #[test]
    fn before_the_start_of_the_log_there_is_only_the_snapshot() {
        let log = log();
        log.delete_before(Offset(3));
        assert_eq!(log.fetch(at(2, 1), 1000), Fetched::Batches([batch(2, 1), batch(4, 3)].concat().into()));
        for from in [at(0, 0), at(1, 1), at(2, 0), at(4, 0)] {
            assert_eq!(log.fetch(from, 1000), Fetched::Snapshot, "{from:?}");
        }
        log.restart(at(9, 4));
        assert_eq!(log.fetch(at(4, 3), 1000), Fetched::Snapshot);
        assert_eq!(log.fetch(at(9, 4), 1000), Fetched::Batches(Bytes::new()));
    }
}
