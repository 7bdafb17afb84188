//! DeleteTopics (key 20), versions 1–6.
//!
//! Each topic succeeds or fails on its own. When the broker responds, the topic is gone from the metadata, and its partitions accept no
//! requests.
//!
//! Versions:
//! * 5: a request that exceeds the client's quota fails (KIP-599); in earlier versions, the client is muted instead
//! * 6: topic ids
//!
//! Source: `ControllerApis.deleteTopics`.

use crate::api::errors::{TOPIC_AUTHORIZATION_FAILED, controller_error, topic_error, topic_error_text};
use crate::api::names::wire_name;
use crate::api::{Call, NodeContext, mutation_quota, throttle_ms};
use crate::kraft::controller::{DeletedTopic, TopicError, TopicToDelete};
use crate::metadata::{ClusterImage, Topic};
use crate::runtime::logging::info;
use crate::security::{Operation, Resource};
use crate::types::{TopicId, TopicName};
use crate::wire::ErrorCode;
use kafka_protocol::messages::delete_topics_response::DeletableTopicResult;
use kafka_protocol::messages::{DeleteTopicsRequest, DeleteTopicsResponse};
use kafka_protocol::protocol::StrBytes;

/// Kafka's message if `delete.topic.enable` is false.
const DELETION_DISABLED: &str = "Topic deletion is disabled.";
/// The first version whose clients understand TOPIC_DELETION_DISABLED.
const VERSION_DELETION_DISABLED: i16 = 3;
/// The first version whose clients understand THROTTLING_QUOTA_EXCEEDED.
const VERSION_STRICT_QUOTA: i16 = 5;

pub(crate) async fn handle(
    context: &NodeContext,
    call: &Call<'_>,
    request: DeleteTopicsRequest,
) -> DeleteTopicsResponse {
    let mut results = Vec::new();
    let mut allowed = Vec::new();
    let may_delete_all = call.allows(Operation::Delete, Resource::Cluster);
    for topic in wanted(call.version, &request) {
        match topic.and_then(|topic| permitted(context, call, topic, may_delete_all)) {
            Ok(topic) => allowed.push(topic),
            Err(refused) => results.push(refused),
        }
    }
    let mut quota = mutation_quota(context, call, VERSION_STRICT_QUOTA);
    let decision = async { context.controller()?.delete_topics(allowed.clone(), &mut quota).await };
    match decision.await {
        Ok(deleted) => {
            context.wait_for_effect(deleted.end).await;
            for topic in deleted.reply.iter().filter_map(|(_, outcome)| outcome.as_ref().ok()) {
                let (client_id, peer) = (call.client_id, call.client.peer);
                info!(topic = %topic.name, client_id, %peer, principal = %call.client.principal, user = call.client.user(), "client deleted topic");
            }
            let outcomes = deleted.reply.into_iter();
            results.extend(outcomes.map(|(topic, outcome)| answer(context, &topic, outcome)));
        }
        Err(e) => {
            let (code, text) = (controller_error(&e), Some(StrBytes::from_string(e.to_string())));
            results.extend(allowed.iter().map(|topic| failure(topic, code, text.clone())));
        }
    }
    let throttle_ms = throttle_ms(quota.pause(context.clock.now()));
    DeleteTopicsResponse::default().with_throttle_time_ms(throttle_ms).with_responses(results)
}

/// The topics of the request. A topic with both a name and an id, or with neither, is an error.
fn wanted(version: i16, request: &DeleteTopicsRequest) -> Vec<Result<TopicToDelete, DeletableTopicResult>> {
    if version < 6 {
        return request.topic_names.iter().map(|name| Ok(TopicToDelete::Name(name.to_string()))).collect();
    }
    let topics = request.topics.iter().map(|topic| {
        let text = match (&topic.name, topic.topic_id.is_nil()) {
            (Some(name), true) => return Ok(TopicToDelete::Name(name.to_string())),
            (None, false) => return Ok(TopicToDelete::Id(TopicId(topic.topic_id))),
            (Some(_), false) => "You may not specify both topic name and topic id.",
            (None, true) => "Neither topic name nor id were specified.",
        };
        Err(DeletableTopicResult::default()
            .with_name(topic.name.clone())
            .with_topic_id(topic.topic_id)
            .with_error_code(ErrorCode::InvalidRequest.code())
            .with_error_message(Some(StrBytes::from_static_str(text))))
    });
    topics.collect()
}

/// Authorizes the client to delete a topic. Only a client that may describe the topic learns whether it exists, and its name.
fn permitted(
    context: &NodeContext,
    call: &Call<'_>,
    topic: TopicToDelete,
    may_delete_all: bool,
) -> Result<TopicToDelete, DeletableTopicResult> {
    let refused = |code: ErrorCode, text: &'static str| failure(&topic, code, Some(StrBytes::from_static_str(text)));
    let unauthorized =
        || refused(call.fault.unwrap_or(ErrorCode::TopicAuthorizationFailed), TOPIC_AUTHORIZATION_FAILED);
    if !context.config.topics.delete {
        let code = if call.version < VERSION_DELETION_DISABLED {
            ErrorCode::InvalidRequest
        } else {
            ErrorCode::TopicDeletionDisabled
        };
        return Err(refused(code, DELETION_DISABLED));
    }
    let image = context.image();
    let found = find(&image, &topic);
    let name = match (&topic, found) {
        (TopicToDelete::Name(name), _) => name.as_str(),
        (TopicToDelete::Id(_), Some(found)) => found.name.as_str(),
        (TopicToDelete::Id(_), None) => return Ok(topic),
    };
    if may_delete_all {
        return Ok(topic);
    }
    let is_seen = call.allows(Operation::Describe, Resource::Topic(name));
    match (&topic, call.authorize(Operation::Delete, Resource::Topic(name))) {
        (TopicToDelete::Name(_), _) if !is_seen => Err(unauthorized()),
        (TopicToDelete::Name(_), Err(_)) if found.is_none() && call.fault.is_none() => Ok(topic),
        (_, Ok(())) => Ok(topic),
        (_, Err(_)) => Err(unauthorized().with_name(is_seen.then(|| wire_name(name)))),
    }
}

fn answer(
    context: &NodeContext,
    topic: &TopicToDelete,
    outcome: Result<DeletedTopic, TopicError>,
) -> DeletableTopicResult {
    match outcome {
        Ok(deleted) => named(&deleted.name, deleted.id),
        // As in Kafka, the result of an existing topic has both its name and its id.
        Err(e @ TopicError::ThrottlingQuotaExceeded) => match find(&context.image(), topic) {
            Some(found) => {
                named(&found.name, found.id).with_error_code(topic_error(&e).code()).with_error_message(None)
            }
            None => failure(topic, topic_error(&e), None),
        },
        Err(e) => {
            let result = failure(topic, topic_error(&e), topic_error_text(&e));
            if let TopicError::NamedTwice(id) = e { result.with_topic_id(id.0) } else { result }
        }
    }
}

fn find<'a>(image: &'a ClusterImage, topic: &TopicToDelete) -> Option<&'a Topic> {
    match topic {
        TopicToDelete::Name(name) => image.topic(name).map(|topic| &**topic),
        TopicToDelete::Id(id) => image.topic_by_id(*id).map(|topic| &**topic),
    }
}

fn named(name: &TopicName, id: TopicId) -> DeletableTopicResult {
    DeletableTopicResult::default().with_name(Some(wire_name(name.as_str()))).with_topic_id(id.0)
}

fn failure(topic: &TopicToDelete, code: ErrorCode, message: Option<StrBytes>) -> DeletableTopicResult {
    let result = match topic {
        TopicToDelete::Name(name) => DeletableTopicResult::default().with_name(Some(wire_name(name))),
        TopicToDelete::Id(id) => DeletableTopicResult::default().with_name(None).with_topic_id(id.0),
    };
    result.with_error_code(code.code()).with_error_message(message)
}
