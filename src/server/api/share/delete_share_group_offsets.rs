//! DeleteShareGroupOffsets (key 92), version 0 (KIP-932).
//!
//! Deletes the state of whole topics in a share group without members. `share.auto.offset.reset` then applies to them again.
//!
//! Source: `KafkaApis.handleDeleteShareGroupOffsetsRequest`, `GroupCoordinatorService.deleteShareGroupOffsets`.

use super::{Refusal, check_enabled, code_and_message, group_refusal, standard, state_error};
use crate::api::{Call, Services};
use crate::security::{Operation, Resource};
use crate::types::{GroupId, PartitionIndex, TopicId};
use crate::wire::ErrorCode;
use kafka_protocol::messages::delete_share_group_offsets_response::DeleteShareGroupOffsetsResponseTopic as Topic;
use kafka_protocol::messages::{DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse};
use std::collections::HashSet;

pub(crate) async fn handle(
    services: &Services,
    call: &Call<'_>,
    request: DeleteShareGroupOffsetsRequest,
) -> DeleteShareGroupOffsetsResponse {
    // Boxed to keep the tasks of all connections small.
    let outcome = Box::pin(delete(services, call, request)).await;
    let (code, message) = code_and_message(&outcome);
    DeleteShareGroupOffsetsResponse::default()
        .with_error_code(code)
        .with_error_message(message)
        .with_responses(outcome.unwrap_or_default())
}

async fn delete(
    services: &Services,
    call: &Call<'_>,
    request: DeleteShareGroupOffsetsRequest,
) -> Result<Vec<Topic>, Refusal> {
    check_enabled(services).map_err(|(code, _)| standard(code))?;
    let group = GroupId::from(request.group_id.as_str());
    call.authorize(Operation::Delete, Resource::Group(group.as_str())).map_err(standard)?;
    if group.as_str().is_empty() {
        return Err(standard(ErrorCode::InvalidGroupId));
    }
    let image = services.image();
    let find = |name: &str| -> Result<TopicId, Refusal> {
        call.authorize(Operation::Read, Resource::Topic(name)).map_err(standard)?;
        image.topic(name).map(|topic| topic.id).ok_or(standard(ErrorCode::UnknownTopicOrPartition))
    };
    let chosen: HashSet<TopicId> = request.topics.iter().filter_map(|topic| find(&topic.topic_name).ok()).collect();
    let deleted = services.groups.delete_share_offsets(&group, |id| chosen.contains(&id), services.shares.states());
    let outcomes = deleted.await.map_err(group_refusal)?;
    let outcome_of = |id: TopicId| {
        let mut outcomes = outcomes.range((id, PartitionIndex(0))..=(id, PartitionIndex(i32::MAX))).peekable();
        if outcomes.peek().is_none() {
            return Err((ErrorCode::UnknownTopicOrPartition, Some("There is no offset information to delete.".into())));
        }
        outcomes
            .try_for_each(|(_, outcome)| outcome.map_err(|error| (state_error(error), Some(error.to_string()))))
            .map(|()| id)
    };
    let topics = request.topics.into_iter().map(|topic| {
        let outcome = find(&topic.topic_name).and_then(outcome_of);
        if outcome.is_ok() {
            call.log_change("deleted offsets", format_args!("{group}: {}", topic.topic_name.0));
        }
        let (code, message) = code_and_message(&outcome);
        let deleted = Topic::default()
            .with_topic_name(topic.topic_name)
            .with_topic_id(outcome.map(|id| id.0).unwrap_or_default());
        deleted.with_error_code(code).with_error_message(message)
    });
    Ok(topics.collect())
}
