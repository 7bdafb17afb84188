//! OffsetDelete (key 47), version 0 (KIP-496).
//!
//! Deletes a group's offsets for partitions of topics to which no member subscribes. Each partition succeeds or fails on its own.
//!
//! Source: `KafkaApis.handleOffsetDeleteRequest`.

use crate::api::errors::group_error;
use crate::api::names::check_partition;
use crate::api::{Call, Services};
use crate::security::{Operation, Resource};
use crate::types::GroupId;
use crate::wire::TopicRef;
use crate::wire::error::code_of;
use kafka_protocol::messages::offset_delete_response::{OffsetDeleteResponsePartition, OffsetDeleteResponseTopic};
use kafka_protocol::messages::{OffsetDeleteRequest, OffsetDeleteResponse};

pub(crate) async fn handle(services: &Services, call: &Call<'_>, request: OffsetDeleteRequest) -> OffsetDeleteResponse {
    let group = GroupId::from(request.group_id.as_str());
    if let Err(code) = call.authorize(Operation::Delete, Resource::Group(group.as_str())) {
        return OffsetDeleteResponse::default().with_error_code(code.code());
    }
    let mut wanted = Vec::new();
    let mut outcomes = Vec::new();
    for topic in &request.topics {
        for partition in &topic.partitions {
            let checked = check_partition(
                services,
                call,
                Operation::Read,
                TopicRef::Name(&topic.name),
                partition.partition_index,
            );
            outcomes.push(checked.map(|(partition, _)| wanted.push(partition)));
        }
    }
    let deleted = match services.groups.delete_offsets(&group, &wanted).await {
        Ok(deleted) => deleted,
        Err(error) => return OffsetDeleteResponse::default().with_error_code(group_error(error).code()),
    };
    let waiting = outcomes.iter_mut().filter(|outcome| outcome.is_ok());
    waiting.zip(deleted).for_each(|(outcome, deleted)| *outcome = deleted.map_err(group_error));
    let mut outcomes = outcomes.into_iter();
    let topics = request.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().zip(outcomes.by_ref()).map(|(partition, outcome)| {
            OffsetDeleteResponsePartition::default()
                .with_partition_index(partition.partition_index)
                .with_error_code(code_of(&outcome))
        });
        OffsetDeleteResponseTopic::default().with_name(topic.name.clone()).with_partitions(partitions.collect())
    });
    let topics: Vec<_> = topics.collect();
    for topic in &topics {
        let results = topic.partitions.iter().map(|one| (one.partition_index, one.error_code));
        call.log_partition_changes("deleted offsets", &format!("{group}: {}", topic.name.0), results);
    }
    OffsetDeleteResponse::default().with_topics(topics)
}
