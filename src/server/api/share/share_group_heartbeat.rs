//! ShareGroupHeartbeat (key 76), version 1 (KIP-932).
//!
//! Members of a share group use it to join and leave, to extend their session, and to get their partitions. Unlike Kafka, the broker
//! assigns partitions in its first response.
//!
//! Source: `KafkaApis.handleShareGroupHeartbeat`, `GroupCoordinatorService.shareGroupHeartbeat`.

use super::acknowledgements::MEMBER_ID_LENGTH_MAX;
use super::{Refusal, check_enabled, code_and_message, group_refusal, plain};
use crate::api::groups::conversions::{owned, text};
use crate::api::groups::find_coordinator::create_share_state_topic;
use crate::api::response::throttle_ms;
use crate::api::topics::unknown_topics;
use crate::api::{Call, Services};
use crate::coordinator::ShareHeartbeat;
use crate::security::{Operation, Resource};
use crate::types::{GroupId, MemberEpoch};
use crate::wire::ErrorCode;
use kafka_protocol::messages::share_group_heartbeat_response::{Assignment, TopicPartitions};
use kafka_protocol::messages::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};

pub(crate) async fn handle(
    services: &Services,
    call: &Call<'_>,
    request: ShareGroupHeartbeatRequest,
) -> ShareGroupHeartbeatResponse {
    // Boxed to keep the tasks of all connections small.
    let outcome = Box::pin(respond(services, call, request)).await;
    let (code, message) = code_and_message(&outcome);
    outcome.unwrap_or_default().with_error_code(code).with_error_message(message)
}

async fn respond(
    services: &Services,
    call: &Call<'_>,
    request: ShareGroupHeartbeatRequest,
) -> Result<ShareGroupHeartbeatResponse, Refusal> {
    check_enabled(services)?;
    let group = GroupId::from(request.group_id.as_str());
    call.authorize(Operation::Read, Resource::Group(group.as_str())).map_err(plain)?;
    for topic in request.subscribed_topic_names.iter().flatten() {
        call.authorize(Operation::Describe, Resource::Topic(topic.as_str())).map_err(plain)?;
    }
    check(&request).map_err(|reason| (ErrorCode::InvalidRequest, Some(reason.to_owned())))?;
    if let Some(topics) = &request.subscribed_topic_names {
        unknown_topics::record_subscription(services, call, &group, topics.iter().map(|topic| topic.as_str()));
    }
    let heartbeat = ShareHeartbeat {
        member_id: request.member_id.as_str().into(),
        epoch: MemberEpoch(request.member_epoch),
        rack: owned(&request.rack_id),
        topics: request.subscribed_topic_names.map(|topics| topics.iter().map(|topic| topic.as_str().into()).collect()),
        client_id: call.client_id.unwrap_or_default().into(),
        client_host: format!("/{}", call.client.host()).into(),
    };
    let create_topic = async { create_share_state_topic(services, call).await.is_ok() };
    let reply = services.groups.share_group_heartbeat(&group, heartbeat, services.shares.states(), create_topic);
    let reply = reply.await.map_err(group_refusal)?;
    let assignment = reply.assignment.map(|partitions| {
        let topics = partitions.into_iter().map(|(topic, indexes)| {
            TopicPartitions::default()
                .with_topic_id(topic.0)
                .with_partitions(indexes.into_iter().map(|index| index.0).collect())
        });
        Assignment::default().with_topic_partitions(topics.collect())
    });
    Ok(ShareGroupHeartbeatResponse::default()
        .with_member_id(Some(text(reply.member_id.as_str())))
        .with_member_epoch(reply.epoch.0)
        .with_heartbeat_interval_ms(throttle_ms(reply.interval))
        .with_assignment(assignment))
}

/// Validates a request independently of the group, with the same messages as Kafka.
fn check(request: &ShareGroupHeartbeatRequest) -> Result<(), &'static str> {
    let is_blank = |text: &str| text.trim().is_empty();
    match request.member_epoch {
        _ if request.member_id.len() > MEMBER_ID_LENGTH_MAX => Err("Invalid member id in the request."),
        _ if is_blank(&request.member_id) => Err("MemberId can't be empty."),
        _ if is_blank(&request.group_id) => Err("GroupId can't be empty."),
        _ if request.rack_id.as_ref().is_some_and(|rack| is_blank(rack)) => Err("RackId can't be empty."),
        0 if request.subscribed_topic_names.as_ref().is_none_or(Vec::is_empty) => {
            Err("SubscribedTopicNames must be set in first request.")
        }
        epoch if epoch < MemberEpoch::LEFT.0 => Err("MemberEpoch is invalid."),
        _ => Ok(()),
    }
}
