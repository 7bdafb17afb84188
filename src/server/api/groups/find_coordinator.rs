//! FindCoordinator (key 10), versions 0–6.
//!
//! Returns the coordinator of a group, a transactional id or a share partition. The first request creates the internal topic, and waits until it accepts
//! records, so that clients do not have to retry.
//!
//! Versions:
//! * 1: key type
//! * 4: several keys (KIP-699)
//! * 6: the states of share partitions, for brokers (KIP-932)
//!
//! Source: `KafkaApis.handleFindCoordinatorRequest`.

use super::conversions::text;
use crate::api::failover::wait_for_new_leaders;
use crate::api::{Call, Services};
use crate::coordinator::share::ShareKey;
use crate::kraft::controller::{Created, Decided, NewTopic, TopicError};
use crate::quota::MutationQuota;
use crate::runtime::logging::{info, warn};
use crate::security::{Operation, Resource};
use crate::types::{GroupId, OFFSETS_TOPIC, SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC, TransactionalId};
use crate::wire::ErrorCode;
use kafka_protocol::messages::find_coordinator_response::Coordinator;
use kafka_protocol::messages::{BrokerId, FindCoordinatorRequest, FindCoordinatorResponse};
use kafka_protocol::protocol::StrBytes;

const VERSION_SEVERAL_KEYS: i16 = 4;
const VERSION_SHARE: i16 = 6;
const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;
const SHARE: i8 = 2;
/// The settings of topics whose last record for each key counts.
const COMPACTED: &[(&str, &str)] = &[("cleanup.policy", "compact")];

/// The id, host and port of a broker.
type Found = (i32, String, u16);

pub(crate) async fn handle(
    services: &Services,
    call: &Call<'_>,
    request: FindCoordinatorRequest,
) -> FindCoordinatorResponse {
    wait_for_new_leaders(services, call).await;
    if call.version < VERSION_SEVERAL_KEYS {
        let found = find(services, call, request.key_type, request.key.as_str()).await;
        // Without an error, Kafka's message is "NONE".
        let message = found.as_ref().err().map_or("NONE", |code| sentence(*code));
        let coordinator = coordinator(found, request.key_type);
        return FindCoordinatorResponse::default()
            .with_error_code(coordinator.error_code)
            .with_error_message((call.version >= 1).then(|| text(message)))
            .with_node_id(coordinator.node_id)
            .with_host(coordinator.host)
            .with_port(coordinator.port);
    }
    let mut coordinators = Vec::with_capacity(request.coordinator_keys.len());
    for key in request.coordinator_keys {
        let found = find(services, call, request.key_type, key.as_str()).await;
        coordinators.push(coordinator(found, request.key_type).with_key(key));
    }
    FindCoordinatorResponse::default().with_coordinators(coordinators)
}

fn sentence(code: ErrorCode) -> &'static str {
    match code {
        ErrorCode::ClusterAuthorizationFailed => "Cluster authorization failed.",
        ErrorCode::GroupAuthorizationFailed => "Group authorization failed.",
        ErrorCode::TransactionalIdAuthorizationFailed => "Transactional Id authorization failed.",
        ErrorCode::InvalidRequest => {
            "This most likely occurs because of a request being malformed by the client library or the message was sent to an \
             incompatible broker. See the broker logs for more details."
        }
        _ => "The coordinator is not available.",
    }
}

fn coordinator(found: Result<Found, ErrorCode>, key_type: i8) -> Coordinator {
    // As in Kafka, only these errors have a message in the list of coordinators.
    let message = match found {
        Err(code @ ErrorCode::InvalidRequest) if key_type != SHARE => sentence(code),
        Err(code @ ErrorCode::ClusterAuthorizationFailed) => sentence(code),
        _ => "",
    };
    let answer = Coordinator::default().with_error_message(Some(StrBytes::from_static_str(message)));
    match found {
        Ok((id, host, port)) => {
            answer.with_node_id(BrokerId(id)).with_host(StrBytes::from_string(host)).with_port(port.into())
        }
        Err(code) => answer.with_error_code(code.code()).with_node_id(BrokerId(-1)).with_port(-1),
    }
}

async fn find(services: &Services, call: &Call<'_>, key_type: i8, key: &str) -> Result<Found, ErrorCode> {
    let (topic, partition) = match key_type {
        GROUP => {
            call.authorize(Operation::Describe, Resource::Group(key))?;
            create_offsets_topic(services, call).await?;
            (OFFSETS_TOPIC, services.groups.partition_of(&GroupId::from(key)))
        }
        TRANSACTION => {
            call.authorize(Operation::Describe, Resource::TransactionalId(key))?;
            create_transactions_topic(services, call).await?;
            (TRANSACTIONS_TOPIC, services.transactions.partition_of(&TransactionalId::from(key)))
        }
        SHARE if call.version >= VERSION_SHARE => {
            call.authorize(Operation::ClusterAction, Resource::Cluster)?;
            let key = ShareKey::parse(key).ok_or(ErrorCode::InvalidRequest)?;
            create_share_state_topic(services, call).await?;
            (SHARE_STATE_TOPIC, services.shares.states().local().partition_of(&key))
        }
        _ => return Err(ErrorCode::InvalidRequest),
    };
    let partition = partition.ok_or(ErrorCode::CoordinatorNotAvailable)?;
    if services.partitions.find(topic, partition).is_ok_and(|here| call.client.refuse_without_proof(&here)) {
        return Err(ErrorCode::CoordinatorNotAvailable);
    }
    let image = services.image();
    let leader = image.topic(topic).and_then(|topic| {
        let (known, newer) = (topic.partition(partition)?, services.newer_leaders());
        let newer = newer.as_ref().and_then(|newer| newer.after(topic.id, partition, known.leader_epoch));
        newer.map_or(known.leader, |newer| newer.leader)
    });
    let broker = leader.and_then(|leader| image.brokers.get(&leader)).ok_or(ErrorCode::CoordinatorNotAvailable)?;
    let reached = call.endpoint(broker).ok_or(ErrorCode::CoordinatorNotAvailable)?;
    Ok((broker.id.0, reached.host.clone(), reached.port))
}

/// Creates the topic of a coordinator if it does not exist. Does nothing for other names.
pub(crate) async fn create_internal_topic(services: &Services, call: &Call<'_>, name: &str) -> Result<(), ErrorCode> {
    match name {
        OFFSETS_TOPIC => create_offsets_topic(services, call).await,
        TRANSACTIONS_TOPIC => create_transactions_topic(services, call).await,
        SHARE_STATE_TOPIC => create_share_state_topic(services, call).await,
        _ => Ok(()),
    }
}

/// Creates `__consumer_offsets` if it does not exist.
pub(crate) async fn create_offsets_topic(services: &Services, call: &Call<'_>) -> Result<(), ErrorCode> {
    let config = &services.config.groups;
    let internal = Internal {
        name: OFFSETS_TOPIC,
        partitions: config.topic_partitions,
        replicas: config.topic_replication_factor,
        segment_bytes: config.topic_segment_bytes,
        insync_replicas_min: None,
        cleanup: COMPACTED,
    };
    if create(services, call, internal).await? {
        services.groups.host();
    }
    Ok(())
}

/// Creates `__transaction_state` if it does not exist.
pub(super) async fn create_transactions_topic(services: &Services, call: &Call<'_>) -> Result<(), ErrorCode> {
    let config = &services.config.transactions;
    let internal = Internal {
        name: TRANSACTIONS_TOPIC,
        partitions: config.topic_partitions,
        replicas: config.topic_replication_factor,
        segment_bytes: config.topic_segment_bytes,
        insync_replicas_min: Some(config.topic_insync_replicas_min),
        cleanup: COMPACTED,
    };
    if create(services, call, internal).await? {
        services.transactions.host().await;
    }
    Ok(())
}

/// Creates `__share_group_state` if it does not exist.
pub(crate) async fn create_share_state_topic(services: &Services, call: &Call<'_>) -> Result<(), ErrorCode> {
    let config = &services.config.groups.share;
    let internal = Internal {
        name: SHARE_STATE_TOPIC,
        partitions: config.topic_partitions,
        replicas: config.topic_replication_factor,
        segment_bytes: config.topic_segment_bytes,
        insync_replicas_min: Some(config.topic_insync_replicas_min),
        // The share coordinator deletes the records that it no longer needs.
        cleanup: &[("cleanup.policy", "delete"), ("retention.ms", "-1"), ("retention.bytes", "-1")],
    };
    if create(services, call, internal).await? {
        services.shares.states().local().host();
    }
    Ok(())
}

/// The settings of a coordinator's topic.
struct Internal {
    name: &'static str,
    partitions: u32,
    segment_bytes: u32,
    cleanup: &'static [(&'static str, &'static str)],
    replicas: i16,
    insync_replicas_min: Option<u32>,
}

/// Creates an internal topic. Returns `false` if it already exists.
async fn create(services: &Services, call: &Call<'_>, internal: Internal) -> Result<bool, ErrorCode> {
    let Internal { name, partitions, segment_bytes, cleanup, replicas, insync_replicas_min } = internal;
    if services.image().topic(name).is_some() {
        return Ok(false);
    }
    let settings = [("compression.type", "producer".to_owned()), ("segment.bytes", segment_bytes.to_string())];
    let settings = cleanup.iter().map(|(name, value)| (*name, (*value).to_owned())).chain(settings);
    let replication_factor = services.config.internal_replication_factor(replicas, services.image().brokers.len());
    // The minimum belongs to the configured factor, and may exceed one replica.
    let insync_replicas_min = replication_factor.and(insync_replicas_min);
    let settings = settings.chain(insync_replicas_min.map(|count| ("min.insync.replicas", count.to_string())));
    let topic = NewTopic {
        name: name.to_owned(),
        partitions: Some(i32::try_from(partitions).expect("the setting is an INT")),
        replication_factor: Some(replication_factor.unwrap_or(1)),
        configs: settings.map(|(name, value)| (name.to_owned(), Some(value))).collect(),
        ..NewTopic::default()
    };
    let mut created = services.membership.create_topics(vec![topic.clone()]).await;
    let is_unauthorized = |created: &Decided<Created>| {
        created.reply.iter().any(|(_, made)| matches!(made, Err(TopicError::Unauthorized(_))))
    };
    if created.as_ref().is_ok_and(is_unauthorized) {
        // Apache Kafka's brokers give up here. But the client may have the permission that this broker lacks.
        let quota = &mut MutationQuota::unlimited();
        created = services.membership.create_topics_for(&call.requester(), vec![topic], quota).await;
    }
    let created = created.map_err(|error| {
        warn!(topic = name, %error, "could not create internal topic");
        // The only error on which clients retry.
        ErrorCode::CoordinatorNotAvailable
    })?;
    if services.image().topic(name).is_none() {
        // For example, because there are fewer brokers than replicas.
        match created.reply.into_iter().find_map(|(_, made)| made.err()) {
            Some(TopicError::Unauthorized(_)) => warn!(
                topic = name,
                "could not create internal topic: allow this broker's user to create it \
                 (kafka-acls.sh --add --operation Create --topic), or create it yourself"
            ),
            error => warn!(topic = name, error = error.map(tracing::field::display), "could not create internal topic"),
        }
        return Err(ErrorCode::CoordinatorNotAvailable);
    }
    // Another client may have created the topic at the same time, which is fine.
    info!(topic = name, partitions, "created internal topic");
    services.partitions.wait_applied(created.end).await;
    Ok(true)
}
