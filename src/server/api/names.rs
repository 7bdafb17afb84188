//! Finds topics and partitions by the names in requests.

use super::{Call, Services};
use crate::security::{Operation, Resource};
use crate::types::{PartitionIndex, TopicPartition};
use crate::wire::{ErrorCode, TopicRef};
use kafka_protocol::messages::TopicName as WireName;
use kafka_protocol::protocol::StrBytes;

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
) -> Result<TopicPartition, ErrorCode> {
    let image = services.image();
    let name = match topic {
        TopicRef::Name(name) => name,
        TopicRef::Id(id) => image.topic_by_id(id).ok_or(ErrorCode::UnknownTopicId)?.name.as_str(),
    };
    call.authorize(operation, Resource::Topic(name))?;
    find_partition(services, name, index)
}

/// Finds a partition, if it exists.
pub(super) fn find_partition(services: &Services, topic: &str, index: i32) -> Result<TopicPartition, ErrorCode> {
    let image = services.image();
    let found = image.topic(topic).filter(|found| usize::try_from(index).is_ok_and(|i| i < found.partitions.len()));
    let found = found.ok_or(ErrorCode::UnknownTopicOrPartition)?;
    Ok(TopicPartition { topic: found.name.clone(), partition: PartitionIndex(index) })
}
