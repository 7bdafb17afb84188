//! Removes the offsets of deleted topics, and adds the topic id to offsets that lack it.
//!
//! Invariants:
//! * an offset with a topic id is never served for another topic, so its removal may be late;
//! * a record replaces all offsets of its key, also those in open transactions. None is written while that would lose a valid one.

use super::Groups;
use crate::group::offsets::tombstone;
use crate::group::schema::{CommittedOffset, Record};
use crate::metadata::ClusterImage;
use crate::types::{GroupId, TopicId, TopicName, TopicPartition};
use std::collections::HashMap;

impl Groups {
    /// The tombstones for the offsets of these topics in all groups. Those of successors with the same names stay.
    pub fn delete_topics(&self, topics: &HashMap<TopicName, TopicId>) -> Vec<Record> {
        let is_deleted = |group: &GroupId, topic: &TopicName, partition| {
            let Some(deleted) = topics.get(topic) else { return false };
            let pending = self.pending.get(&(group.clone(), TopicPartition { topic: topic.clone(), partition }));
            let mut offsets =
                pending.iter().map(|(_, offset)| offset).chain(self.committed_offset(group, topic, partition));
            offsets.all(|offset| offset.topic_id.is_none_or(|id| id == *deleted))
        };
        let mut records = Vec::new();
        for (id, entry) in &self.groups {
            records.extend(entry.offsets.tombstones(id, |topic, partition, _| is_deleted(id, topic, partition)));
        }
        let pending = self.pending.keys().filter(|(id, key)| is_deleted(id, &key.topic, key.partition));
        records.extend(pending.map(|(id, key)| tombstone(id, &key.topic, key.partition)));
        records
    }

    /// The records after which each offset of a group has the id of an existing topic. `image` must be as new as those of all commits.
    pub fn reconcile_topics(&self, id: &GroupId, image: &ClusterImage) -> Vec<Record> {
        let mut records = Vec::new();
        for (topic, partitions) in self.groups.get(id).into_iter().flat_map(|entry| entry.offsets.all()) {
            let topic_id = image.topic(topic.as_str()).map(|topic| topic.id);
            for (&partition, stored) in partitions {
                let has_current_id = topic_id.is_some() && stored.topic_id == topic_id;
                if has_current_id || self.pending.has(id, &TopicPartition { topic: topic.clone(), partition }) {
                    continue;
                }
                let committed = stored.is_current(topic, image).then(|| CommittedOffset { topic_id, ..stored.clone() });
                records.push(Record::Offset { group: id.clone(), topic: topic.clone(), partition, committed });
            }
        }
        records
    }
}
