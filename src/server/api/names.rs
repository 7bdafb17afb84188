//! Finds topics and partitions by the names in requests, and limits repeated names.

use super::{Call, Services};
use crate::metadata::ClusterImage;
use crate::security::{Operation, Resource};
use crate::types::{PartitionIndex, TopicId, TopicPartition};
use crate::wire::{ErrorCode, TopicRef};
use kafka_protocol::messages::TopicName as WireName;
use kafka_protocol::protocol::StrBytes;
use std::collections::HashMap;
use std::hash::Hash;

/// The maximum number of entries for the same group, transaction, partition or resource in one response.
const REPEATS_MAX: usize = 4;

/// Drops the entries whose key has occurred [`REPEATS_MAX`] times already, and keeps all without a key. A short name can stand for a
/// description of several megabytes.
pub(super) fn limit_repeats<T, K: Eq + Hash>(mut entries: Vec<T>, key: impl Fn(&T) -> Option<K>) -> Vec<T> {
    let mut counts = HashMap::new();
    if entries.len() > REPEATS_MAX {
        entries.retain(|entry| key(entry).is_none_or(|key| admit(&mut counts, key)));
    }
    entries
}

/// Counts the partitions in a request, across all entries for the same topic.
#[derive(Default)]
pub(super) struct PartitionRepeats(HashMap<WireName, HashMap<i32, usize>>);

impl PartitionRepeats {
    /// Like [`limit_repeats`], for the partitions of one entry.
    pub(super) fn limit(&mut self, topic: &WireName, mut partitions: Vec<i32>) -> Vec<i32> {
        let counts = self.0.entry(topic.clone()).or_default();
        partitions.retain(|index| admit(counts, *index));
        partitions
    }
}

/// Counts an occurrence of a key, and returns whether it is within the limit.
fn admit<K: Eq + Hash>(counts: &mut HashMap<K, usize>, key: K) -> bool {
    let count = counts.entry(key).or_default();
    *count += 1;
    *count <= REPEATS_MAX
}

/// Converts the name of a topic for a response.
pub(super) fn wire_name(name: &str) -> WireName {
    WireName(StrBytes::from_string(name.to_owned()))
}

/// Finds a partition by the name or id of its topic, and authorizes the client for an operation on the topic.
pub(super) fn check_partition(
    services: &Services,
    call: &Call<'_>,
    operation: Operation,
    topic: TopicRef<'_>,
    index: i32,
) -> Result<(TopicPartition, TopicId), ErrorCode> {
    let image = services.image();
    let name = match topic {
        TopicRef::Name(name) => name,
        TopicRef::Id(id) => image.topic_by_id(id).ok_or(ErrorCode::UnknownTopicId)?.name.as_str(),
    };
    call.authorize(operation, Resource::Topic(name))?;
    find_partition(&image, name, index)
}

/// Finds a partition and the id of its topic.
pub(super) fn find_partition(
    image: &ClusterImage,
    topic: &str,
    index: i32,
) -> Result<(TopicPartition, TopicId), ErrorCode> {
    let found = image.topic(topic).filter(|found| usize::try_from(index).is_ok_and(|i| i < found.partitions.len()));
    let found = found.ok_or(ErrorCode::UnknownTopicOrPartition)?;
    Ok((TopicPartition { topic: found.name.clone(), partition: PartitionIndex(index) }, found.id))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_topic_may_have_an_entry_for_each_partition_but_a_partition_only_a_few() {
        let mut repeats = PartitionRepeats::default();
        let kept: Vec<i32> = (1..=6).flat_map(|index| repeats.limit(&wire_name("t"), vec![0, index])).collect();
        assert_eq!(kept, [0, 1, 0, 2, 0, 3, 0, 4, 5, 6]);
        assert_eq!(repeats.limit(&wire_name("u"), vec![0]), [0]);
    }
}
