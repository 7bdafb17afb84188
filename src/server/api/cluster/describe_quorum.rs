//! DescribeQuorum (key 55), versions 0–2.
//!
//! Describes the metadata quorum of a single broker or of a cluster. The request must name partition 0
//! of `__cluster_metadata` and nothing else.
//!
//! Versions:
//! * 1: when voters last fetched and caught up; for the leader, that is now
//! * 2: log directories of replicas, and endpoints of voters. On a listener for clients, the response names that listener, and no
//!   directories
//!
//! Source: `KafkaRaftClient.handleDescribeQuorumRequest`, `LeaderState.describeReplicaState` (KIP-595, KIP-836, KIP-853).

use crate::api::errors::CLUSTER_AUTHORIZATION_FAILED;
use crate::api::{Call, NodeContext};
use crate::kraft::controller::{Quorum, QuorumMember, QuorumState};
use crate::metadata::Endpoint;
use crate::security::{Operation, Resource};
use crate::types::TimestampMs;
use crate::wire::{ErrorCode, founding};
use kafka_protocol::messages::describe_quorum_request;
use kafka_protocol::messages::describe_quorum_response::{Listener, Node, PartitionData, ReplicaState, TopicData};
use kafka_protocol::messages::{BrokerId, DescribeQuorumRequest, DescribeQuorumResponse};
use kafka_protocol::protocol::StrBytes;
use std::time::Duration;
use uuid::Uuid;

const METADATA_TOPIC: &str = "__cluster_metadata";
const METADATA_PARTITION: i32 = 0;

pub(crate) fn handle(context: &NodeContext, call: &Call<'_>, request: DescribeQuorumRequest) -> DescribeQuorumResponse {
    if let Err(code) = call.authorize(Operation::Describe, Resource::Cluster) {
        return error_response(code, CLUSTER_AUTHORIZATION_FAILED);
    }
    if !asks_for_the_metadata(&request) {
        let topics = request.topics.into_iter().map(unknown).collect();
        return DescribeQuorumResponse::default().with_topics(topics);
    }
    let quorum_state = context.membership.quorum_state();
    let Some(quorum) = context.quorum().filter(|_| quorum_state.leader == Some(context.config.node_id)) else {
        let text = "For requests intended only for the leader, this error indicates that the broker is not the current \
                    leader. For requests intended for any replica, this error indicates that the broker is not a replica \
                    of the topic partition.";
        return error_response(ErrorCode::NotLeaderOrFollower, text);
    };
    let members = quorum.members();
    let image = context.image();
    let client_endpoint = image.brokers.get(&context.config.node_id).and_then(|broker| call.endpoint(broker));
    let topic = request.topics.into_iter().map(|topic| {
        let mut partition = described(quorum, &quorum_state, &members, context.clock.now());
        add_observers(&mut partition, observers(context));
        if call.version < 2 || client_endpoint.is_some() {
            for replica in partition.current_voters.iter_mut().chain(&mut partition.observers) {
                replica.replica_directory_id = Uuid::nil();
            }
        }
        TopicData::default().with_topic_name(topic.topic_name).with_partitions(vec![partition])
    });
    let voters = members.iter().filter(|member| member.is_voter && call.version >= 2);
    let nodes = voters.map(|voter| node(voter, client_endpoint)).collect();
    DescribeQuorumResponse::default().with_topics(topic.collect()).with_nodes(nodes)
}

fn asks_for_the_metadata(request: &DescribeQuorumRequest) -> bool {
    let [topic] = &request.topics[..] else { return false };
    let [partition] = &topic.partitions[..] else { return false };
    topic.topic_name.as_str() == METADATA_TOPIC && partition.partition_index == METADATA_PARTITION
}

fn error_response(code: ErrorCode, message: &'static str) -> DescribeQuorumResponse {
    DescribeQuorumResponse::default()
        .with_error_code(code.code())
        .with_error_message(Some(StrBytes::from_static_str(message)))
}

fn unknown(topic: describe_quorum_request::TopicData) -> TopicData {
    let partitions = topic.partitions.into_iter().map(|partition| {
        PartitionData::default()
            .with_partition_index(partition.partition_index)
            .with_error_code(ErrorCode::UnknownTopicOrPartition.code())
            .with_error_message(Some(StrBytes::from_static_str("This server does not host this topic-partition.")))
    });
    TopicData::default().with_topic_name(topic.topic_name).with_partitions(partitions.collect())
}

/// The members of a quorum, if this node leads it.
pub fn describe_active_quorum(quorum: &Quorum, now: TimestampMs) -> Option<PartitionData> {
    quorum.is_active().then(|| described(quorum, &quorum.state(), &quorum.members(), now))
}

fn described(quorum: &Quorum, state: &QuorumState, members: &[QuorumMember], now: TimestampMs) -> PartitionData {
    let ago =
        |time: Option<Duration>| time.and_then(|time| i64::try_from(time.as_millis()).ok()).map_or(-1, |ms| now.0 - ms);
    let replica = |member: &QuorumMember| {
        ReplicaState::default()
            .with_replica_id(BrokerId(member.id.0))
            .with_replica_directory_id(member.voter.directory_id)
            .with_log_end_offset(member.log_end.map_or(-1, |end| end.min(state.log_end).0))
            .with_last_fetch_timestamp(ago(member.silent_for))
            .with_last_caught_up_timestamp(ago(member.behind_for))
    };
    let (voters, followers): (Vec<_>, Vec<_>) = members.iter().partition(|member| member.is_voter);
    PartitionData::default()
        .with_unknown_tagged_fields(founding::encode_namesakes(&quorum.namesakes()))
        .with_partition_index(METADATA_PARTITION)
        .with_leader_id(BrokerId(state.leader.map_or(-1, |leader| leader.0)))
        .with_leader_epoch(state.epoch.0)
        .with_high_watermark(state.high_watermark.0)
        .with_current_voters(voters.into_iter().map(replica).collect())
        .with_observers(followers.into_iter().map(replica).collect())
}

/// Lists each replica once, although a node whose roles have changed has been both a member and a broker that fetches. As in Kafka's
/// `LeaderState`, a replica is a node ID with a directory ID: an observer with a voter's ID and another directory is listed.
fn add_observers(partition: &mut PartitionData, fetching: Vec<ReplicaState>) {
    let key = |replica: &ReplicaState| (replica.replica_id, replica.replica_directory_id);
    let members = partition.observers.len();
    for observer in fetching {
        if partition.current_voters.iter().any(|voter| key(voter) == key(&observer)) {
            continue;
        }
        match partition.observers[..members].iter_mut().find(|member| key(member) == key(&observer)) {
            Some(member) if member.last_fetch_timestamp < observer.last_fetch_timestamp => *member = observer,
            Some(_) => {}
            None => partition.observers.push(observer),
        }
    }
}

/// The nodes that have lately fetched the metadata log, which members of the quorum do not do.
fn observers(context: &NodeContext) -> Vec<ReplicaState> {
    let observers = context.observers.list(context.clock.now()).into_iter().map(|((id, directory_id), observer)| {
        ReplicaState::default()
            .with_replica_id(BrokerId(id.0))
            .with_replica_directory_id(directory_id)
            .with_log_end_offset(observer.end.0)
            .with_last_fetch_timestamp(observer.fetched_at.0)
            .with_last_caught_up_timestamp(observer.caught_up_at.0)
    });
    observers.collect()
}

fn node(member: &QuorumMember, client_endpoint: Option<&Endpoint>) -> Node {
    let listener = |name: &str, host: &str, port| {
        let (name, host) = (StrBytes::from_string(name.into()), StrBytes::from_string(host.into()));
        Listener::default().with_name(name).with_host(host).with_port(port)
    };
    let listeners = match client_endpoint {
        Some(at) => vec![listener(&at.name, &at.host, at.port)],
        None => member.voter.endpoints.iter().map(|at| listener(&at.name, &at.host, at.port)).collect(),
    };
    Node::default().with_node_id(BrokerId(member.id.0)).with_listeners(listeners)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn replica(id: i32, directory: u128, fetched_at: i64) -> ReplicaState {
        ReplicaState::default()
            .with_replica_id(BrokerId(id))
            .with_replica_directory_id(Uuid::from_u128(directory))
            .with_last_fetch_timestamp(fetched_at)
    }

    #[test]
    fn each_directory_of_a_node_is_listed_once_with_its_latest_progress() {
        let mut partition = PartitionData::default()
            .with_current_voters(vec![replica(1, 10, 500)])
            .with_observers(vec![replica(2, 20, 100), replica(3, 30, 500)]);
        let former_roles = [replica(1, 10, 100), replica(2, 20, 500), replica(3, 30, 100)];
        let new_disks = [replica(1, 11, 500), replica(3, 31, 500)];
        add_observers(&mut partition, former_roles.into_iter().chain(new_disks.clone()).collect());
        assert_eq!(partition.current_voters, [replica(1, 10, 500)]);
        assert_eq!(partition.observers, [[replica(2, 20, 500), replica(3, 30, 500)], new_disks].concat());
    }
}
