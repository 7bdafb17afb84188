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

    /// The commits that lower offsets to the ends of their logs, in the order in which they must be appended. Offsets stay as they are if
    /// `log_end` returns `None`, or if they were beyond the end from the beginning.
    pub fn corrections(&self, log_end: impl Fn(&TopicName, PartitionIndex) -> Option<Offset>) -> Vec<Correction> {
        let lowered = |topic: &TopicName, partition, committed: &CommittedOffset| {
            let end = log_end(topic, partition)?;
            (committed.offset > end && !committed.was_beyond_end).then(|| committed.lowered_to(end))
        };
        let mut corrections = Vec::new();
        for (group, entry) in &self.groups {
            for (topic, partitions) in entry.offsets.all() {
                corrections.extend(partitions.iter().filter_map(|(&partition, committed)| {
                    let after = lowered(topic, partition, committed)?;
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
            let lowered = |committed| lowered(&partition.topic, partition.partition, committed);
            let offsets = self.groups.get(group).map(|entry| &entry.offsets);
            let committed = offsets.and_then(|offsets| offsets.get(partition.topic.as_str(), partition.partition));
            let pending = self.pending.get(key);
            // The last record of a partition wins, so all pending offsets are repeated if one of its offsets changes.
            if pending.iter().map(|(_, offset)| offset).chain(committed).any(|offset| lowered(offset).is_some()) {
                corrections.extend(pending.iter().map(|(producer, offset)| Correction {
                    producer: Some(*producer),
                    group: group.clone(),
                    partition: partition.clone(),
                    before: offset.offset,
                    after: lowered(offset).unwrap_or_else(|| offset.clone()),
                }));
            }
        }
        corrections
    }
}
