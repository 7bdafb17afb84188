//! ElectLeaders (key 43), versions 0–2.
//!
//! A single broker never elects a leader: the leader of a partition is its preferred replica, which needs no election. A request
//! without a list of partitions covers all topics, and its response contains only partitions that need an election.
//!
//! Source: `ReplicationControlManager.electLeaders` (KIP-460).

use super::errors::CLUSTER_AUTHORIZATION_FAILED;
use super::names::wire_name;
use super::{Call, Services, authorized_controller};
use crate::metadata::{ClusterImage, PartitionRegistration};
use crate::security::{Operation, Resource};
use crate::types::PartitionIndex;
use crate::wire::ErrorCode;
use crate::wire::api::NodeRole;
use kafka_protocol::messages::elect_leaders_response::{PartitionResult, ReplicaElectionResult};
use kafka_protocol::messages::{ElectLeadersRequest, ElectLeadersResponse};
use kafka_protocol::protocol::StrBytes;

const PREFERRED: i8 = 0;
const UNCLEAN: i8 = 1;

pub(super) async fn handle(services: &Services, call: &Call<'_>, request: ElectLeadersRequest) -> ElectLeadersResponse {
    if services.role == NodeRole::Controller
        && let Ok(controller) = authorized_controller(services, call, Operation::Alter)
    {
        return controller.elect_leaders(request).await;
    }
    let image = services.image();
    let allowed = call.authorize(Operation::Alter, Resource::Cluster).is_ok();
    let Some(topics) = request.topic_partitions else {
        return all_topics(&image, request.election_type, allowed, call.version);
    };
    let results = topics.into_iter().map(|wanted| {
        let topic = wanted.topic.as_str();
        let partitions = wanted.partitions.iter().map(|index| {
            let refused = match allowed {
                true => elect(&image, topic, *index, request.election_type),
                false => (ErrorCode::ClusterAuthorizationFailed, CLUSTER_AUTHORIZATION_FAILED.to_owned()),
            };
            result(*index, refused)
        });
        let partitions = partitions.collect();
        ReplicaElectionResult::default().with_topic(wanted.topic.clone()).with_partition_result(partitions)
    });
    let is_valid = matches!(request.election_type, PREFERRED | UNCLEAN);
    let response = respond(results.collect(), allowed, call.version);
    if allowed && !is_valid { response.with_error_code(ErrorCode::InvalidRequest.code()) } else { response }
}

fn all_topics(image: &ClusterImage, election: i8, allowed: bool, version: i16) -> ElectLeadersResponse {
    let results = image.topics().filter(|_| allowed).map(|topic| {
        let name = topic.name.as_str();
        let refusals = (0..).zip(&topic.partitions).map(|(index, _)| (index, elect(image, name, index, election)));
        let needed = refusals.filter(|(_, (code, _))| *code != ErrorCode::ElectionNotNeeded);
        ReplicaElectionResult::default()
            .with_topic(wire_name(name))
            .with_partition_result(needed.map(|(index, refusal)| result(index, refusal)).collect())
    });
    respond(results.collect(), allowed, version)
}

fn result(index: i32, (code, message): (ErrorCode, String)) -> PartitionResult {
    PartitionResult::default()
        .with_partition_id(index)
        .with_error_code(code.code())
        .with_error_message(Some(StrBytes::from_string(message)))
}

fn respond(results: Vec<ReplicaElectionResult>, allowed: bool, version: i16) -> ElectLeadersResponse {
    let response = ElectLeadersResponse::default().with_replica_election_results(results);
    match allowed || version < 1 {
        true => response,
        false => response.with_error_code(ErrorCode::ClusterAuthorizationFailed.code()),
    }
}

/// Returns why no leader is elected; there is always a reason.
fn elect(image: &ClusterImage, topic: &str, index: i32, election: i8) -> (ErrorCode, String) {
    let Some(found) = image.topic(topic) else {
        return (ErrorCode::UnknownTopicOrPartition, format!("No such topic as {topic}"));
    };
    let Some(partition) = found.partition(PartitionIndex(index)) else {
        return (ErrorCode::UnknownTopicOrPartition, format!("No such partition as {topic}-{index}"));
    };
    match election {
        PREFERRED if is_led_by_preferred_replica(partition) => {
            (ErrorCode::ElectionNotNeeded, "Leader election not needed for topic partition.".into())
        }
        PREFERRED => (ErrorCode::PreferredLeaderNotAvailable, "The preferred leader was not available.".into()),
        UNCLEAN if partition.leader.is_some() => {
            (ErrorCode::ElectionNotNeeded, "Leader election not needed for topic partition.".into())
        }
        UNCLEAN => {
            (ErrorCode::EligibleLeadersNotAvailable, "Eligible topic partition leaders are not available.".into())
        }
        other => (ErrorCode::InvalidRequest, format!("Unknown election type {other}")),
    }
}

fn is_led_by_preferred_replica(partition: &PartitionRegistration) -> bool {
    partition.leader.is_some() && partition.leader == partition.replicas.first().copied()
}
