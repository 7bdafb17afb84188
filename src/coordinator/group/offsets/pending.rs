//! Offsets that were committed in open transactions.
//!
//! Invariant: the last offset of a partition in the log wins, no matter in which order the transactions end. Offsets of aborted
//! transactions are ignored.
//!
//! Source: `OffsetMetadataManager.replayEndTransactionMarker`.

use crate::group::schema::CommittedOffset;
use crate::types::{GroupId, ProducerId, TopicPartition};
use std::collections::HashMap;

#[derive(Debug, Default)]
pub struct PendingOffsets {
    /// The offsets of each partition in log order.
    offsets: HashMap<(GroupId, TopicPartition), Vec<(ProducerId, CommittedOffset)>>,
    producers: HashMap<ProducerId, Vec<(GroupId, TopicPartition)>>,
}

impl PendingOffsets {
    pub fn is_empty(&self) -> bool {
        self.offsets.is_empty()
    }

    /// Adds an offset that a producer committed in its transaction.
    pub fn add(&mut self, producer: ProducerId, group: GroupId, partition: TopicPartition, committed: CommittedOffset) {
        let key = (group, partition);
        let offsets = self.offsets.entry(key.clone()).or_default();
        let count = offsets.len();
        offsets.retain(|(writer, _)| *writer != producer);
        if offsets.len() == count {
            self.producers.entry(producer).or_default().push(key);
        }
        offsets.push((producer, committed));
    }

    /// Removes the offsets of a partition. A later record outside a transaction has replaced them.
    pub(crate) fn supersede(&mut self, group: &GroupId, partition: &TopicPartition) {
        self.offsets.remove(&(group.clone(), partition.clone()));
    }

    /// Commits a producer's transaction. Returns the offsets that take effect.
    pub fn commit(&mut self, producer: ProducerId) -> Vec<(GroupId, TopicPartition, CommittedOffset)> {
        let mut committed = Vec::new();
        for key in self.producers.remove(&producer).unwrap_or_default() {
            let Some(offsets) = self.offsets.get_mut(&key) else { continue };
            let Some(at) = offsets.iter().position(|(writer, _)| *writer == producer) else { continue };
            let newest = offsets.drain(..=at).next_back().expect("the offset was just found");
            if offsets.is_empty() {
                self.offsets.remove(&key);
            }
            committed.push((key.0, key.1, newest.1));
        }
        committed
    }

    /// Aborts a producer's transaction.
    pub fn abort(&mut self, producer: ProducerId) {
        for key in self.producers.remove(&producer).unwrap_or_default() {
            if let Some(offsets) = self.offsets.get_mut(&key) {
                offsets.retain(|(writer, _)| *writer != producer);
                if offsets.is_empty() {
                    self.offsets.remove(&key);
                }
            }
        }
    }

    /// Whether an open transaction may change an offset.
    pub fn has(&self, group: &GroupId, partition: &TopicPartition) -> bool {
        !self.offsets.is_empty() && self.offsets.contains_key(&(group.clone(), partition.clone()))
    }

    /// The offsets of a partition in open transactions, in log order.
    pub fn get(&self, key: &(GroupId, TopicPartition)) -> &[(ProducerId, CommittedOffset)] {
        self.offsets.get(key).map_or(&[], Vec::as_slice)
    }

    /// The groups and partitions whose offsets an open transaction may change.
    pub fn keys(&self) -> impl Iterator<Item = &(GroupId, TopicPartition)> {
        self.offsets.keys()
    }

    /// The partitions of a group whose offsets an open transaction may change.
    pub fn partitions<'a>(&'a self, group: &'a GroupId) -> impl Iterator<Item = &'a TopicPartition> {
        self.offsets.keys().filter(move |(owner, _)| owner == group).map(|(_, partition)| partition)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{Offset, PartitionIndex, TimestampMs, TopicName};

    fn offset(offset: i64) -> CommittedOffset {
        CommittedOffset {
            offset: Offset(offset),
            leader_epoch: None,
            metadata: "".into(),
            committed_at: TimestampMs(0),
            expires_at: None,
            was_beyond_end: false,
            committed_in: None,
            topic_id: None,
        }
    }

    #[test]
    fn the_last_record_wins_in_whatever_order_transactions_end() {
        let group = GroupId::from("g");
        let partition = TopicPartition { topic: TopicName::new("t").unwrap(), partition: PartitionIndex(0) };
        let mut pending = PendingOffsets::default();
        let add = |pending: &mut PendingOffsets, producer, at| {
            pending.add(ProducerId(producer), group.clone(), partition.clone(), offset(at));
        };
        let committed = |pending: &mut PendingOffsets, producer| -> Vec<i64> {
            pending.commit(ProducerId(producer)).into_iter().map(|(_, _, committed)| committed.offset.0).collect()
        };
        add(&mut pending, 1, 5);
        add(&mut pending, 2, 6);
        assert_eq!(committed(&mut pending, 2), [6]);
        assert_eq!(committed(&mut pending, 1), [0_i64; 0], "6 is later in the log");
        add(&mut pending, 1, 7);
        add(&mut pending, 2, 8);
        pending.abort(ProducerId(2));
        assert_eq!(committed(&mut pending, 1), [7]);
        add(&mut pending, 1, 9);
        pending.supersede(&group, &partition);
        assert!(!pending.has(&group, &partition));
        add(&mut pending, 1, 10);
        add(&mut pending, 1, 11);
        assert_eq!(pending.partitions(&group).count(), 1);
        assert_eq!(committed(&mut pending, 1), [11]);
        assert_eq!(committed(&mut pending, 1), [0_i64; 0]);
    }
}
