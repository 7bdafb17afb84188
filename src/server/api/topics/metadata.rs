//! Metadata (key 3), versions 0–13.
//!
//! Returns the brokers, topics and partitions. A missing topic is created if the client and `auto.create.topics.enable` allow it; the
//! broker then responds once its partitions accept records, so that the client's first Produce request succeeds. The same rules
//! apply to the topics of the coordinators, which get their special settings.
//!
//! The response always lists this broker, even if it is fenced. librdkafka drops the addresses that a response lacks, and cannot connect
//! again after an empty list. When another broker has just failed, `failover.rs` delays the response, and may list or omit that broker.
//!
//! Versions:
//! * 1: null selects all topics; version 0 uses an empty list
//! * 4: the client may forbid the creation of topics
//! * 8: authorized operations
//! * 10: topic ids
//! * 12: topics can be requested by id; earlier versions return INVALID_REQUEST
//! * 13: error code for the whole response
//!
//! Source: `KafkaApis.handleTopicMetadataRequest`.

use super::partition_view::{PartitionView, partitions_from};
use super::unknown_topics;
use crate::api::failover::{is_omitted, is_still_listed, wait_for_new_leaders};
use crate::api::groups::find_coordinator::create_internal_topic;
use crate::api::names::wire_name;
use crate::api::{Call, Services, Software, mutation_quota};
use crate::context::response_memory::ResponseKind;
use crate::kraft::controller::{NewTopic, TopicError};
use crate::metadata::{Broker, ClusterImage, Endpoint, Topic};
use crate::runtime::logging::{info, warn};
use crate::security::{Operation, Resource};
use crate::types::{TopicId, TopicName, is_internal};
use crate::wire::ErrorCode;
use kafka_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use kafka_protocol::messages::{BrokerId, MetadataRequest, MetadataResponse, TopicName as WireName};
use kafka_protocol::protocol::StrBytes;
use std::collections::{BTreeSet, HashSet};
use std::sync::atomic::Ordering;

/// The first version whose clients understand LISTENER_NOT_FOUND.
const VERSION_LISTENER_NOT_FOUND: i16 = 6;

/// The bit fields of authorized operations if the request does not ask for them.
const OPERATIONS_NOT_REQUESTED: i32 = i32::MIN;

/// A response with more partitions waits while the memory for responses is spent. Each takes about 50 bytes.
const SMALL_PARTITIONS_MAX: usize = 1000;

/// The requested topics.
enum Wanted {
    All,
    Names(BTreeSet<String>),
    Ids(BTreeSet<TopicId>),
}

pub(crate) async fn handle(services: &Services, call: &Call<'_>, request: MetadataRequest) -> MetadataResponse {
    wait_for_new_leaders(services, call).await;
    let wanted = wanted(call.version, &request);
    let budget = services.response_memory.budget(ResponseKind::Other);
    if budget.is_spent() && wanted.as_ref().is_ok_and(|wanted| is_large(&services.image(), wanted)) {
        Box::pin(budget.wait_for_room()).await;
    }
    let topics = match wanted {
        Ok(Wanted::All) => all_topics(services, call),
        Ok(Wanted::Names(names)) => {
            let may_create = call.version < 4 || request.allow_auto_topic_creation;
            named_topics(services, call, names, may_create).await
        }
        Ok(Wanted::Ids(ids)) => topics_by_id(services, call, ids),
        Err(code) => return failed(services, call, &request, code),
    };
    let with_operations = request.include_topic_authorized_operations && call.version >= 8;
    let topics = topics.into_iter().map(|topic| {
        let is_seen = topic.error_code != ErrorCode::TopicAuthorizationFailed.code();
        let operations = match &topic.name {
            Some(name) if with_operations && is_seen => call.authorized_operations(Resource::Topic(name.as_str())),
            _ => OPERATIONS_NOT_REQUESTED,
        };
        topic.with_topic_authorized_operations(operations)
    });
    let topics = topics.collect();
    let cluster_operations = match request.include_cluster_authorized_operations && (8..=10).contains(&call.version) {
        true => call.operations_on_cluster(),
        false => OPERATIONS_NOT_REQUESTED,
    };
    answer(services, call).with_topics(topics).with_cluster_authorized_operations(cluster_operations)
}

fn wanted(version: i16, request: &MetadataRequest) -> Result<Wanted, ErrorCode> {
    let topics = match &request.topics {
        None => return Ok(Wanted::All),
        Some(topics) if topics.is_empty() && version == 0 => return Ok(Wanted::All),
        Some(topics) => topics,
    };
    // The fields exist from version 10 on, but may be used only from version 12 on.
    if version < 12 && topics.iter().any(|topic| topic.name.is_none() || !topic.topic_id.is_nil()) {
        return Err(ErrorCode::InvalidRequest);
    }
    let ids: BTreeSet<_> = topics.iter().map(|t| TopicId(t.topic_id)).filter(|id| *id != TopicId::NONE).collect();
    // With a single id, names are ignored: Java's admin client sends an empty name with each id.
    if !ids.is_empty() {
        return Ok(Wanted::Ids(ids));
    }
    if topics.iter().any(|topic| topic.name.is_none()) {
        return Err(ErrorCode::InvalidRequest);
    }
    let names = topics.iter().filter_map(|topic| topic.name.as_ref()).map(|name| name.to_string());
    Ok(Wanted::Names(names.collect()))
}

fn is_large(image: &ClusterImage, wanted: &Wanted) -> bool {
    let count = |topic: &std::sync::Arc<Topic>| topic.partitions.len();
    let partitions: usize = match wanted {
        Wanted::All => image.topics().map(count).sum(),
        Wanted::Names(names) => names.iter().filter_map(|name| image.topic(name)).map(count).sum(),
        Wanted::Ids(ids) => ids.iter().filter_map(|id| image.topic_by_id(*id)).map(count).sum(),
    };
    partitions > SMALL_PARTITIONS_MAX
}

/// Returns the error for all topics of the request. A missing name becomes an empty one, because older versions have no null.
fn failed(services: &Services, call: &Call<'_>, request: &MetadataRequest, code: ErrorCode) -> MetadataResponse {
    let topics = request.topics.iter().flatten().map(|topic| {
        MetadataResponseTopic::default()
            .with_name(Some(topic.name.clone().unwrap_or_default()))
            .with_topic_id(topic.topic_id)
            .with_error_code(code.code())
            .with_topic_authorized_operations(OPERATIONS_NOT_REQUESTED)
    });
    let answer = answer(services, call)
        .with_topics(topics.collect())
        .with_cluster_authorized_operations(OPERATIONS_NOT_REQUESTED);
    if call.version >= 13 { answer.with_error_code(code.code()) } else { answer }
}

fn answer(services: &Services, call: &Call<'_>) -> MetadataResponse {
    let image = services.image();
    call.client.metadata_offset.store(image.position.offset.0, Ordering::Relaxed);
    let (local, newer) = (services.config.node_id, services.newer_leaders());
    let listed = |id: crate::types::BrokerId, endpoints: &[Endpoint], rack: &Option<String>| {
        let endpoint = endpoints.iter().find(|endpoint| endpoint.name == call.client.listener)?;
        Some(
            MetadataResponseBroker::default()
                .with_node_id(BrokerId(id.0))
                .with_host(StrBytes::from_string(endpoint.host.clone()))
                .with_port(i32::from(endpoint.port))
                .with_rack(rack.clone().map(StrBytes::from_string)),
        )
    };
    let is_listed = |broker: &&Broker| {
        (!broker.fenced && !is_omitted(services, call, &image, broker.id))
            || broker.id == local
            || newer.as_ref().is_some_and(|newer| newer.has_leader(broker.id))
            || is_still_listed(services, call, broker.id)
    };
    let brokers = image.brokers.values().filter(is_listed);
    let mut brokers: Vec<_> = brokers.filter_map(|broker| listed(broker.id, &broker.endpoints, &broker.rack)).collect();
    if brokers.iter().all(|broker| broker.node_id.0 != local.0) {
        // The broker was unregistered, or its stored registration lacks this listener.
        brokers.extend(listed(local, services.membership.endpoints(), &services.config.rack));
    }
    MetadataResponse::default()
        .with_brokers(brokers)
        .with_cluster_id(Some(StrBytes::from_string(image.cluster_id.to_string())))
        .with_controller_id(BrokerId(services.config.node_id.0))
}

fn all_topics(services: &Services, call: &Call<'_>) -> Vec<MetadataResponseTopic> {
    let image = services.image();
    let may_see =
        |topic: &&std::sync::Arc<Topic>| call.allows(Operation::Describe, Resource::Topic(topic.name.as_str()));
    image.topics().filter(may_see).map(|topic| described(services, &image, call, topic)).collect()
}

fn topics_by_id(services: &Services, call: &Call<'_>, ids: BTreeSet<TopicId>) -> Vec<MetadataResponseTopic> {
    let image = services.image();
    let one = |id: TopicId| {
        // An id reveals nothing, so Kafka distinguishes unknown ids from unauthorized topics.
        let code = match image.topic_by_id(id) {
            Some(topic) if may(call, Operation::Describe, topic.name.as_str()) => {
                return described(services, &image, call, topic);
            }
            Some(_) => call.fault.unwrap_or(ErrorCode::TopicAuthorizationFailed),
            None => ErrorCode::UnknownTopicId,
        };
        MetadataResponseTopic::default().with_name(None).with_topic_id(id.0).with_error_code(code.code())
    };
    ids.into_iter().map(one).collect()
}

async fn named_topics(
    services: &Services,
    call: &Call<'_>,
    names: BTreeSet<String>,
    may_create: bool,
) -> Vec<MetadataResponseTopic> {
    let (seen, hidden): (Vec<String>, Vec<String>) =
        names.into_iter().partition(|name| may(call, Operation::Describe, name));
    let unauthorized = call.fault.unwrap_or(ErrorCode::TopicAuthorizationFailed);
    let image = services.image();
    let mut forbidden = HashSet::new();
    if may_create && services.config.topics.auto_create {
        let absent: Vec<&String> = seen.iter().filter(|name| image.topic(name).is_none()).collect();
        let may_create_all = absent.is_empty() || call.allows(Operation::Create, Resource::Cluster);
        let (allowed, refused): (Vec<&String>, Vec<&String>) =
            absent.into_iter().partition(|name| may_create_all || may(call, Operation::Create, name));
        let (internal, ordinary): (Vec<&String>, Vec<&String>) =
            allowed.into_iter().partition(|name| is_internal(name));
        for name in internal {
            // A failure is logged, and the topic stays unknown.
            let _ = Box::pin(create_internal_topic(services, call, name)).await;
        }
        // Mirrors create their own topics, with special settings.
        let is_creatable = |name: &&String| TopicName::new(name).is_ok() && !services.mirrors.expects_topic(name);
        let wanted: Vec<String> = ordinary.into_iter().filter(is_creatable).cloned().collect();
        forbidden = refused.into_iter().cloned().collect();
        if !wanted.is_empty() {
            create(services, call, wanted).await;
        }
    }
    let image = services.image();
    let one = |name: String| {
        let code = match image.topic(&name) {
            _ if forbidden.contains(&name) => unauthorized,
            Some(topic) => return described(services, &image, call, topic),
            None if TopicName::new(&name).is_err() => ErrorCode::InvalidTopicException,
            None => {
                // After one look-up, an admin client of librdkafka asks every second for as long as it lives, as its producers do.
                // Those get an error for each record. Only its consumers forbid the creation of topics.
                if !(may_create && call.client.software.lock().as_ref().is_some_and(Software::is_librdkafka)) {
                    unknown_topics::record_request(services, call, &name);
                }
                ErrorCode::UnknownTopicOrPartition
            }
        };
        let is_internal = is_internal(&name);
        failed_topic(name, code).with_is_internal(is_internal)
    };
    let refused = hidden.into_iter().map(|name| failed_topic(name, unauthorized));
    seen.into_iter().map(one).chain(refused).collect()
}

fn failed_topic(name: String, code: ErrorCode) -> MetadataResponseTopic {
    MetadataResponseTopic::default().with_name(Some(WireName(StrBytes::from_string(name)))).with_error_code(code.code())
}

/// Creates missing topics with the broker's defaults, and waits until they accept records. If that fails, clients get
/// UNKNOWN_TOPIC_OR_PARTITION as in Kafka, and retry.
async fn create(services: &Services, call: &Call<'_>, names: Vec<String>) {
    let topics = names.iter().map(|name| NewTopic::automatic(name, &services.config)).collect();
    // Strict in every version, because Kafka's broker uses the newest version of CreateTopics here.
    let mut quota = mutation_quota(services, call, 0);
    let created = match services.membership.create_topics_for(&call.requester(), topics, &mut quota).await {
        Ok(created) => created,
        Err(error) => {
            warn!(topics = ?names, %error, "could not create topics automatically");
            return;
        }
    };
    for (name, result) in created.reply {
        match result {
            Ok(topic) => {
                let (partitions, client_id, peer) = (topic.partitions.len(), call.client_id, call.client.peer);
                info!(topic = name, partitions, client_id, %peer, principal = %call.client.principal, user = call.client.user(), "created topic automatically");
            }
            // Another client may have created the topic at the same time.
            Err(TopicError::TopicAlreadyExists(_) | TopicError::ThrottlingQuotaExceeded) => {}
            Err(error) => warn!(topic = name, %error, "could not create topic automatically"),
        }
    }
    services.partitions.wait_applied(created.end).await;
}

fn described(services: &Services, image: &ClusterImage, call: &Call<'_>, topic: &Topic) -> MetadataResponseTopic {
    let hosted = services.partitions.hosted();
    let partitions = partitions_from(services, call, image, &hosted, topic, 0).map(|view| {
        let view = for_version(view, image, call);
        MetadataResponsePartition::default()
            .with_error_code(view.code)
            .with_partition_index(view.index)
            .with_leader_id(view.leader)
            .with_leader_epoch(view.leader_epoch)
            .with_replica_nodes(view.replicas)
            .with_isr_nodes(view.isr)
            .with_offline_replicas(view.offline_replicas)
    });
    MetadataResponseTopic::default()
        .with_name(Some(wire_name(topic.name.as_str())))
        .with_topic_id(topic.id.0)
        .with_is_internal(topic.name.is_internal())
        .with_partitions(partitions.collect())
}

/// Version 0 has only the replicas that the client can reach, and reports the others as an error.
fn for_version(mut view: PartitionView, image: &ClusterImage, call: &Call<'_>) -> PartitionView {
    if call.version < VERSION_LISTENER_NOT_FOUND && view.code == ErrorCode::ListenerNotFound.code() {
        view.code = ErrorCode::LeaderNotAvailable.code();
    }
    if call.version == 0 {
        let is_reachable = |id: &BrokerId| {
            let broker = image.brokers.get(&crate::types::BrokerId(id.0));
            broker.is_some_and(|broker| !broker.fenced && call.endpoint(broker).is_some())
        };
        if view.code == 0 && !view.replicas.iter().all(is_reachable) {
            view.code = ErrorCode::ReplicaNotAvailable.code();
        }
        view.replicas.retain(is_reachable);
        view.isr.retain(is_reachable);
    }
    view
}

fn may(call: &Call<'_>, operation: Operation, topic: &str) -> bool {
    call.authorize(operation, Resource::Topic(topic)).is_ok()
}
