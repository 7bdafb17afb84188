//! Finds the offsets that lie beyond records which a log has lost.
//!
//! Invariant: a correction changes the value of an offset and nothing else. A pending offset stays in its transaction, and still replaces
//! the offsets that precede it in the log.

use super::Groups;
use crate::group::schema::{CommittedOffset, Record};
use crate::types::{GroupId, Offset, PartitionIndex, ProducerId, TopicName, TopicPartition};

/// An offset to commit again.
#[derive(Debug)]
pub struct Correction {
    /// The producer whose open transaction has the offset.
    pub producer: Option<ProducerId>,
    pub group: GroupId,
    pub partition: TopicPartition,
    pub before: Offset,
    pub after: CommittedOffset,
}

impl Correction {
    pub fn record(&self) -> Record {
        let TopicPartition { topic, partition } = self.partition.clone();
        Record::Offset { group: self.group.clone(), topic, partition, committed: Some(self.after.clone()) }
    }
}

impl Groups {
    pub fn committed_offset(
        &self,
        group: &GroupId,
        topic: &TopicName,
        partition: PartitionIndex,
    ) -> Option<&CommittedOffset> {
        self.groups.get(group)?.offsets.get(topic.as_str(), partition)
    }

    /// The commits that store the replacements which `correct` returns, in the order in which they must be appended.
    pub fn corrections(
        &self,
        correct: impl Fn(&TopicName, PartitionIndex, &CommittedOffset) -> Option<CommittedOffset>,
    ) -> Vec<Correction> {
        let mut corrections = Vec::new();
        for (group, entry) in &self.groups {
            for (topic, partitions) in entry.offsets.all() {
                corrections.extend(partitions.iter().filter_map(|(&partition, committed)| {
                    let after = correct(topic, partition, committed)?;
                    let partition = TopicPartition { topic: topic.clone(), partition };
                    Some(Correction {
                        producer: None,
                        group: group.clone(),
                        partition,
                        before: committed.offset,
                        after,
                    })
                }));
            }
        }
        for key @ (group, partition) in self.pending.keys() {
            let correct = |committed| correct(&partition.topic, partition.partition, committed);
            let offsets = self.groups.get(group).map(|entry| &entry.offsets);
            let committed = offsets.and_then(|offsets| offsets.get(partition.topic.as_str(), partition.partition));
            let pending = self.pending.get(key);
            // The last record of a partition wins, so all pending offsets are repeated if one of its offsets changes.
            if pending.iter().map(|(_, offset)| offset).chain(committed).any(|offset| correct(offset).is_some()) {
                corrections.extend(pending.iter().map(|(producer, offset)| Correction {
                    producer: Some(*producer),
                    group: group.clone(),
                    partition: partition.clone(),
                    before: offset.offset,
                    after: correct(offset).unwrap_or_else(|| offset.clone()),
                }));
            }
        }
        corrections
    }
}
