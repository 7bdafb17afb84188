//! ConsumerGroupHeartbeat (key 68), versions 0–1 (KIP-848).
//!
//! Members of the consumer protocol use it to join and leave, to extend their session, and to get their assignment.
//!
//! Versions:
//! * 1: regular expressions; members generate their own ids (KIP-1082)
//!
//! Unlike Kafka, the broker repeats the assignment to a member that may have missed a response, and shortens the heartbeat interval of a
//! member that waits for partitions.
//!
//! Source: `KafkaApis.handleConsumerGroupHeartbeat`, `GroupCoordinatorService.throwIfConsumerGroupHeartbeatRequestIsInvalid`.

use super::conversions::{is_consumer_protocol_served, owned, text};
use crate::api::errors::{ApiError, group_error};
use crate::api::response::milliseconds;
use crate::api::topics::unknown_topics;
use crate::api::{Call, Services};
use crate::coordinator::{DetailedGroupError, HeartbeatAction, HeartbeatRequest};
use crate::security::{Operation, Resource};
use crate::types::{GroupId, MemberEpoch, MemberId, PartitionIndex, TopicId};
use crate::wire::ErrorCode;
use kafka_protocol::messages::consumer_group_heartbeat_response::{Assignment, TopicPartitions};
use kafka_protocol::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const VERSION_CLIENT_GENERATED_IDS: i16 = 1;
const JOIN: i32 = 0;
const LEAVE: i32 = -1;
const LEAVE_STATIC_MEMBER: i32 = -2;
/// The rebalance timeout of a request that does not change it.
const UNCHANGED: i32 = -1;

pub(crate) async fn handle(
    services: &Services,
    call: &Call<'_>,
    request: ConsumerGroupHeartbeatRequest,
) -> ConsumerGroupHeartbeatResponse {
    match respond(services, call, request).await {
        Ok(response) => response,
        Err((code, message)) => ConsumerGroupHeartbeatResponse::default()
            .with_error_code(code.code())
            .with_error_message(message.map(|message| text(&message))),
    }
}

async fn respond(
    services: &Services,
    call: &Call<'_>,
    request: ConsumerGroupHeartbeatRequest,
) -> Result<ConsumerGroupHeartbeatResponse, ApiError<Option<String>>> {
    if !is_consumer_protocol_served(services) {
        return Err((ErrorCode::UnsupportedVersion, None));
    }
    let group = GroupId::from(request.group_id.as_str());
    call.authorize(Operation::Read, Resource::Group(group.as_str())).map_err(|code| (code, None))?;
    for topic in request.subscribed_topic_names.iter().flatten() {
        call.authorize(Operation::Describe, Resource::Topic(topic.as_str())).map_err(|code| (code, None))?;
    }
    check(call.version, &request, services).map_err(|(code, message)| (code, Some(message)))?;
    if let Some(topics) = &request.subscribed_topic_names {
        unknown_topics::record_subscription(services, call, &group, topics.iter().map(|topic| topic.as_str()));
    }
    let epoch = request.member_epoch;
    let request = heartbeat(call, request);
    let may_see = |topic: &str| call.allows(Operation::Describe, Resource::Topic(topic));
    let refused = |DetailedGroupError { error, message }| (group_error(error), Some(message));
    let reply = services.groups.consumer_group_heartbeat(&group, request, may_see).await.map_err(refused)?;
    let response = ConsumerGroupHeartbeatResponse::default()
        .with_member_id(Some(text(reply.member_id.as_str())))
        .with_member_epoch(if epoch < JOIN { epoch } else { reply.epoch.0 })
        .with_heartbeat_interval_ms(i32::try_from(reply.interval.as_millis()).unwrap_or(i32::MAX));
    let assignment = reply.assignment.map(|partitions| {
        let topics = partitions.into_iter().map(|(topic, partitions)| {
            TopicPartitions::default()
                .with_topic_id(topic.0)
                .with_partitions(partitions.into_iter().map(|index| index.0).collect())
        });
        Assignment::default().with_topic_partitions(topics.collect())
    });
    Ok(response.with_assignment(assignment))
}

/// Validates a request independently of the group, in the same order and with the same messages as Kafka.
fn check(
    version: i16,
    request: &ConsumerGroupHeartbeatRequest,
    services: &Services,
) -> Result<(), (ErrorCode, String)> {
    let invalid = |reason: &str| Err((ErrorCode::InvalidRequest, reason.to_owned()));
    let is_blank = |text: &str| text.trim().is_empty();
    let epoch = request.member_epoch;
    if (version >= VERSION_CLIENT_GENERATED_IDS || epoch > JOIN || epoch == LEAVE) && is_blank(&request.member_id) {
        return invalid("MemberId can't be empty.");
    }
    if is_blank(&request.group_id) {
        return invalid("GroupId can't be empty.");
    }
    if request.instance_id.as_ref().is_some_and(|instance| is_blank(instance)) {
        return invalid("InstanceId can't be empty.");
    }
    if request.rack_id.as_ref().is_some_and(|rack| is_blank(rack)) {
        return invalid("RackId can't be empty.");
    }
    match epoch {
        JOIN if request.rebalance_timeout_ms == UNCHANGED => {
            return invalid("RebalanceTimeoutMs must be provided in first request.");
        }
        JOIN if request.topic_partitions.as_ref().is_none_or(|owned| !owned.is_empty()) => {
            return invalid("TopicPartitions must be empty when (re-)joining.");
        }
        JOIN if request.subscribed_topic_names.is_none() && request.subscribed_topic_regex.is_none() => {
            return invalid("Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining.");
        }
        LEAVE_STATIC_MEMBER if request.instance_id.is_none() => return invalid("InstanceId can't be null."),
        ..LEAVE_STATIC_MEMBER => return invalid("MemberEpoch is invalid."),
        _ => {}
    }
    let assignors = &services.config.groups.consumer.assignors;
    match &request.server_assignor {
        Some(name) if !assignors.iter().any(|assignor| assignor == name.as_str()) => {
            let known = assignors.join(", ");
            let message = format!("ServerAssignor {name} is not supported. Supported assignors: {known}.");
            Err((ErrorCode::UnsupportedAssignor, message))
        }
        _ => Ok(()),
    }
}

fn heartbeat(call: &Call<'_>, request: ConsumerGroupHeartbeatRequest) -> HeartbeatRequest {
    let topics = |topics: Vec<_>| -> BTreeSet<Arc<str>> {
        topics.iter().map(|topic: &kafka_protocol::messages::TopicName| Arc::from(topic.as_str())).collect()
    };
    let partitions = |owned: Vec<kafka_protocol::messages::consumer_group_heartbeat_request::TopicPartitions>| {
        let mut partitions: BTreeMap<TopicId, BTreeSet<PartitionIndex>> = BTreeMap::new();
        for topic in owned.into_iter().filter(|topic| !topic.partitions.is_empty()) {
            let of_topic = topic.partitions.into_iter().map(PartitionIndex);
            partitions.entry(TopicId(topic.topic_id)).or_default().extend(of_topic);
        }
        partitions
    };
    HeartbeatRequest {
        member_id: MemberId::from(request.member_id.as_str()),
        action: HeartbeatAction::for_epoch(MemberEpoch(request.member_epoch)),
        instance: owned(&request.instance_id),
        rack: owned(&request.rack_id),
        rebalance_timeout: Some(request.rebalance_timeout_ms).filter(|time| *time != UNCHANGED).map(milliseconds),
        topics: request.subscribed_topic_names.map(topics),
        expression: owned(&request.subscribed_topic_regex),
        assignor: owned(&request.server_assignor),
        owned: request.topic_partitions.map(partitions),
        client_id: call.client_id.unwrap_or_default().into(),
        client_host: format!("/{}", call.client.host()).into(),
    }
}
