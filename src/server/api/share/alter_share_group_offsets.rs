//! AlterShareGroupOffsets (key 91), version 0 (KIP-932).
//!
//! Sets start offsets of a share group without members, and creates the group if it does not exist. All records from the new offset on are
//! delivered again. As in Kafka, an offset may be beyond the end of the log.
//!
//! Source: `KafkaApis.handleAlterShareGroupOffsetsRequest`, `GroupCoordinatorService.alterShareGroupOffsets`.

use super::{Refusal, check_enabled, code_and_message, group_refusal, standard, state_error};
use crate::api::groups::find_coordinator::create_share_state_topic;
use crate::api::{Call, Services};
use crate::metadata::ClusterImage;
use crate::runtime::logging::info;
use crate::security::{Operation, Resource};
use crate::share_partition::PartitionId;
use crate::types::{GroupId, Offset, PartitionIndex};
use crate::wire::ErrorCode;
use kafka_protocol::messages::alter_share_group_offsets_response::{
    AlterShareGroupOffsetsResponsePartition as Partition, AlterShareGroupOffsetsResponseTopic as Topic,
};
use kafka_protocol::messages::{AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse};
use std::collections::BTreeMap;

pub(crate) async fn handle(
    services: &Services,
    call: &Call<'_>,
    request: AlterShareGroupOffsetsRequest,
) -> AlterShareGroupOffsetsResponse {
    // Boxed to keep the tasks of all connections small.
    let outcome = Box::pin(alter(services, call, request)).await;
    let (code, message) = code_and_message(&outcome);
    AlterShareGroupOffsetsResponse::default()
        .with_error_code(code)
        .with_error_message(message)
        .with_responses(outcome.unwrap_or_default())
}

async fn alter(
    services: &Services,
    call: &Call<'_>,
    request: AlterShareGroupOffsetsRequest,
) -> Result<Vec<Topic>, Refusal> {
    check_enabled(services).map_err(|(code, _)| standard(code))?;
    let group = GroupId::from(request.group_id.as_str());
    call.authorize(Operation::Read, Resource::Group(group.as_str())).map_err(standard)?;
    if group.as_str().is_empty() {
        return Err(standard(ErrorCode::InvalidGroupId));
    }
    let image = services.image();
    let mut starts = BTreeMap::new();
    for topic in &request.topics {
        let found = topic.partitions.iter().map(|partition| {
            Some((
                find(call, &image, &topic.topic_name, partition.partition_index).ok()?,
                Offset(partition.start_offset),
            ))
        });
        starts.extend(found.flatten());
    }
    create_share_state_topic(services, call).await.map_err(standard)?;
    let outcomes =
        services.groups.alter_share_offsets(&group, &starts, services.shares.states()).await.map_err(group_refusal)?;
    info!(%group, partitions = starts.len(), client_id = call.client_id, principal = %call.client.principal, user = call.client.user(), "client set start offsets of a share group");
    let topics = request.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|partition| {
            let outcome = find(call, &image, &topic.topic_name, partition.partition_index).and_then(|id| {
                outcomes
                    .get(&id)
                    .copied()
                    .unwrap_or(Ok(()))
                    .map_err(|error| (state_error(error), Some(error.to_string())))
            });
            let (code, message) = code_and_message(&outcome);
            Partition::default()
                .with_partition_index(partition.partition_index)
                .with_error_code(code)
                .with_error_message(message)
        });
        let known =
            image.topic(&topic.topic_name).filter(|_| call.allows(Operation::Read, Resource::Topic(&topic.topic_name)));
        let altered = Topic::default().with_topic_id(known.map(|known| known.id.0).unwrap_or_default());
        altered.with_partitions(partitions.collect()).with_topic_name(topic.topic_name)
    });
    Ok(topics.collect())
}

fn find(call: &Call<'_>, image: &ClusterImage, topic: &str, index: i32) -> Result<PartitionId, Refusal> {
    call.authorize(Operation::Read, Resource::Topic(topic)).map_err(standard)?;
    let found = image.topic(topic).filter(|found| found.partition(PartitionIndex(index)).is_some());
    Ok((found.ok_or(standard(ErrorCode::UnknownTopicOrPartition))?.id, PartitionIndex(index)))
}
