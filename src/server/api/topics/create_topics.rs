//! CreateTopics (key 19), versions 2–7.
//!
//! Each topic succeeds or fails on its own. A single broker responds once the partitions accept records.
//!
//! Versions:
//! * 4: −1 selects the broker's default for partitions and replication factor
//! * 5: the response contains partitions, replication factor and configuration
//! * 6: a request that exceeds the client's quota fails (KIP-599); in earlier versions, the client is muted instead
//! * 7: topic ids
//!
//! Source: `ControllerApis.createTopics`, `ReplicationControlManager.createTopics`.

use crate::api::errors::{controller_error, topic_error, topic_error_text};
use crate::api::{Call, NodeContext, mutation_quota, throttle_ms};
use crate::kraft::controller::{Creator, Mode, NewTopic, TopicError};
use crate::metadata::Topic;
use crate::runtime::logging::info;
use crate::security::{Operation, Resource};
use crate::wire::ErrorCode;
use crate::wire::api::NodeRole;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::create_topics_response::{CreatableTopicConfigs, CreatableTopicResult};
use kafka_protocol::messages::{CreateTopicsRequest, CreateTopicsResponse, TopicName as WireName};
use kafka_protocol::protocol::StrBytes;
use std::sync::Arc;

/// The first version whose clients understand THROTTLING_QUOTA_EXCEEDED.
const VERSION_STRICT_QUOTA: i16 = 6;

pub(crate) async fn handle(
    context: &NodeContext,
    call: &Call<'_>,
    request: CreateTopicsRequest,
) -> CreateTopicsResponse {
    let may_create_all = call.allows(Operation::Create, Resource::Cluster);
    let mode = if request.validate_only { Mode::Validate } else { Mode::Apply };
    let (mut allowed, mut results) = (Vec::new(), Vec::new());
    for topic in request.topics {
        match call.authorize(Operation::Create, Resource::Topic(topic.name.as_str())) {
            Err(error) if !may_create_all => results.push(unauthorized(topic.name, error)),
            Ok(()) | Err(_) => allowed.push(topic),
        }
    }
    let names: Vec<_> = allowed.iter().map(|topic| topic.name.clone()).collect();
    let mut quota = mutation_quota(context, call, VERSION_STRICT_QUOTA);
    let is_broker = context.role == NodeRole::Controller && call.is_from_node(context);
    let creator = if is_broker { Creator::Broker } else { Creator::Client };
    let topics = allowed.into_iter().map(|topic| new_topic(topic, creator)).collect();
    let decision = async { context.controller()?.create_topics(topics, mode, &mut quota).await };
    match decision.await {
        Ok(created) => {
            context.wait_for_effect(created.end).await;
            for (name, topic) in created.reply.iter().filter_map(|(name, made)| Some((name, made.as_ref().ok()?))) {
                if mode == Mode::Apply {
                    let (partitions, client_id, peer) = (topic.partitions.len(), call.client_id, call.client.peer);
                    info!(topic = name, partitions, client_id, %peer, principal = %call.client.principal, user = call.client.user(), "client created topic");
                }
            }
            results.extend(created.reply.into_iter().map(|(name, made)| answer(context, call, name, made)));
        }
        Err(e) => {
            let (code, text) = (controller_error(&e), Some(StrBytes::from_string(e.to_string())));
            results.extend(names.into_iter().map(|name| failure(name, code, text.clone())));
        }
    }
    let throttle_ms = throttle_ms(quota.pause(context.clock.now()));
    CreateTopicsResponse::default().with_throttle_time_ms(throttle_ms).with_topics(results)
}

fn unauthorized(name: WireName, error: ErrorCode) -> CreatableTopicResult {
    failure(name, error, Some(StrBytes::from_static_str("Authorization failed.")))
}

fn failure(name: WireName, code: ErrorCode, message: Option<StrBytes>) -> CreatableTopicResult {
    CreatableTopicResult::default()
        .with_name(name)
        .with_error_code(code.code())
        .with_error_message(message)
        .with_num_partitions(-1)
        .with_replication_factor(-1)
        .with_configs(Some(vec![]))
}

fn new_topic(topic: CreatableTopic, creator: Creator) -> NewTopic {
    let assignments = topic.assignments.into_iter().map(|assignment| {
        (assignment.partition_index, assignment.broker_ids.into_iter().map(|broker| broker.0).collect())
    });
    let configs = topic.configs.into_iter().map(|c| (c.name.to_string(), c.value.map(|value| value.to_string())));
    NewTopic {
        name: topic.name.to_string(),
        partitions: (topic.num_partitions != -1).then_some(topic.num_partitions),
        replication_factor: (topic.replication_factor != -1).then_some(topic.replication_factor),
        assignments: assignments.collect(),
        configs: configs.collect(),
        creator,
    }
}

fn answer(
    context: &NodeContext,
    call: &Call<'_>,
    name: String,
    made: Result<Arc<Topic>, TopicError>,
) -> CreatableTopicResult {
    let name = WireName(StrBytes::from_string(name));
    let topic = match made {
        Ok(topic) => topic,
        Err(e) => return failure(name, topic_error(&e), topic_error_text(&e)),
    };
    let result = CreatableTopicResult::default().with_name(name).with_topic_id(topic.id.0).with_error_message(None);
    if call.version < 5 {
        return result;
    }
    if !call.allows(Operation::DescribeConfigs, Resource::Topic(topic.name.as_str())) {
        return result
            .with_topic_config_error_code(ErrorCode::TopicAuthorizationFailed.code())
            .with_num_partitions(-1)
            .with_replication_factor(-1)
            .with_configs(Some(vec![]));
    }
    let entries = crate::config::topic_entries(&topic.configs, &context.settings()).into_iter().map(|entry| {
        CreatableTopicConfigs::default()
            .with_name(StrBytes::from_string(entry.name.to_string()))
            .with_value(entry.value.map(StrBytes::from_string))
            .with_read_only(entry.read_only)
            .with_config_source(entry.source.code())
            .with_is_sensitive(entry.sensitive)
    });
    let partitions = i32::try_from(topic.partitions.len()).expect("a topic has fewer than 2^31 partitions");
    result
        .with_num_partitions(partitions)
        .with_replication_factor(
            i16::try_from(topic.replication_factor()).expect("a partition has fewer than 2^15 replicas"),
        )
        .with_configs(Some(entries.collect()))
}
