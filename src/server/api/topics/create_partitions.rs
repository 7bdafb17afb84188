//! CreatePartitions (key 37), versions 0–3.
//!
//! Each topic succeeds or fails on its own. The broker responds once the new partitions accept records.
//!
//! Versions:
//! * 3: a request that exceeds the client's quota fails (KIP-599); in earlier versions, the client is muted instead
//!
//! Source: `ControllerApis.createPartitions`, `ReplicationControlManager.createPartitions`.

use crate::api::errors::{controller_error, topic_error, topic_error_text};
use crate::api::{Call, NodeContext, mutation_quota, throttle_ms};
use crate::kraft::controller::{Mode, NewPartitions, TopicError};
use crate::runtime::logging::{info, warn};
use crate::security::{Operation, Resource};
use crate::types::OFFSETS_TOPIC;
use crate::wire::ErrorCode;
use crate::wire::extensions::FROM_MIRROR_TAG;
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::create_partitions_response::CreatePartitionsTopicResult;
use kafka_protocol::messages::{CreatePartitionsRequest, CreatePartitionsResponse, TopicName as WireName};
use kafka_protocol::protocol::StrBytes;

/// The first version whose clients understand THROTTLING_QUOTA_EXCEEDED.
const VERSION_STRICT_QUOTA: i16 = 3;

pub(crate) async fn handle(
    context: &NodeContext,
    call: &Call<'_>,
    request: CreatePartitionsRequest,
) -> CreatePartitionsResponse {
    let mode = if request.validate_only { Mode::Validate } else { Mode::Apply };
    let may_alter =
        |topic: &CreatePartitionsTopic| call.authorize(Operation::Alter, Resource::Topic(topic.name.as_str())).is_ok();
    let (allowed, forbidden): (Vec<_>, Vec<_>) = request.topics.into_iter().partition(may_alter);
    let mut results: Vec<_> =
        forbidden.into_iter().map(|topic| failure(topic.name, ErrorCode::TopicAuthorizationFailed, None)).collect();
    let names: Vec<_> = allowed.iter().map(|topic| topic.name.clone()).collect();
    let mut quota = mutation_quota(context, call, VERSION_STRICT_QUOTA);
    let decision = async {
        context.controller()?.create_partitions(allowed.into_iter().map(wanted).collect(), mode, &mut quota).await
    };
    match decision.await {
        Ok(grown) => {
            context.wait_for_effect(grown.end).await;
            if mode == Mode::Apply {
                let topics = grown.reply.iter().filter(|(_, result)| result.is_ok());
                topics.for_each(|(name, _)| log_growth(context, call, name));
            }
            results.extend(grown.reply.into_iter().map(|(name, result)| {
                let name = WireName(StrBytes::from_string(name));
                match result {
                    Ok(()) => CreatePartitionsTopicResult::default().with_name(name),
                    Err(e) => failure(name, topic_error(&e), text(&e)),
                }
            }));
        }
        Err(e) => {
            let (code, text) = (controller_error(&e), Some(StrBytes::from_string(e.to_string())));
            results.extend(names.into_iter().map(|name| failure(name, code, text.clone())));
        }
    }
    let throttle_ms = throttle_ms(quota.pause(context.clock.now()));
    CreatePartitionsResponse::default().with_throttle_time_ms(throttle_ms).with_results(results)
}

fn log_growth(context: &NodeContext, call: &Call<'_>, topic: &str) {
    let partitions = context.image().topic(topic).map(|topic| topic.partitions.len());
    let (client_id, peer) = (call.client_id, call.client.peer);
    info!(topic, partitions, client_id, %peer, principal = %call.client.principal, user = call.client.user(), "client added partitions");
    if topic == OFFSETS_TOPIC {
        warn!(
            topic,
            "most groups will lose their committed offsets when the broker restarts, because they then belong to other \
             partitions: save the offsets now, and reset the groups to them after the restart"
        );
    }
}

fn wanted(topic: CreatePartitionsTopic) -> NewPartitions {
    let brokers = |assignments: Vec<_>| {
        let ids = |assignment: kafka_protocol::messages::create_partitions_request::CreatePartitionsAssignment| {
            assignment.broker_ids.into_iter().map(|broker| broker.0).collect()
        };
        assignments.into_iter().map(ids).collect()
    };
    let is_from_mirror = topic.unknown_tagged_fields.contains_key(&FROM_MIRROR_TAG);
    NewPartitions {
        topic: topic.name.to_string(),
        count: topic.count,
        assignments: topic.assignments.map(brokers),
        is_from_mirror,
    }
}

/// Kafka's message, which an unknown topic does not have.
fn text(e: &TopicError) -> Option<StrBytes> {
    if matches!(e, TopicError::UnknownTopic(_)) { None } else { topic_error_text(e) }
}

fn failure(name: WireName, code: ErrorCode, message: Option<StrBytes>) -> CreatePartitionsTopicResult {
    CreatePartitionsTopicResult::default().with_name(name).with_error_code(code.code()).with_error_message(message)
}
