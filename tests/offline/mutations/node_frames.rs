//! Valid frames of the APIs that only controllers accept, and damaged ones that do not stop a controller.

use kafka_protocol::messages;
use kafka_protocol::messages::alter_partition_request::{BrokerState, PartitionData, TopicData};
use kafka_protocol::messages::assign_replicas_to_dirs_request::{self, DirectoryData};
use kafka_protocol::messages::broker_registration_request::{Feature, Listener};
use kafka_protocol::messages::fetch_snapshot_request::{PartitionSnapshot, TopicSnapshot};
use kafka_protocol::messages::{
    AllocateProducerIdsRequest, AlterPartitionRequest, AssignReplicasToDirsRequest, BrokerHeartbeatRequest, BrokerId,
    BrokerRegistrationRequest, ControllerRegistrationRequest, EnvelopeRequest, FetchSnapshotRequest,
};
use klamm::internal::wire::ApiKey;
use klamm::internal::wire::api::{APIS, NodeRole, QUORUM_MESSAGE};
use uuid::Uuid;

use crate::mutations::frames::{encode, frame_of};
use crate::mutations::{api_versions_frame, expect_no_panic, mutate};
use crate::support::broker::Broker;
use crate::support::random::{Random, seed};
use crate::support::raw::Client;
use crate::support::requests::{Topic, text, topic_name};

/// Returns a valid frame of an API that controllers handle.
pub fn frame_for_controllers(random: &mut Random, topic: &Topic, api: ApiKey, version: i16) -> Vec<u8> {
    let (id, epoch) = (BrokerId(*random.pick(&[-1, 1, 2])), *random.pick(&[-1, 0, 9]));
    match api {
        ApiKey::AlterPartition => {
            let partition = PartitionData::default();
            let partition = match version {
                2 => partition.with_new_isr(vec![id]),
                _ => partition.with_new_isr_with_epochs(vec![BrokerState::default().with_broker_id(id)]),
            };
            let topics = vec![TopicData::default().with_topic_id(topic.id).with_partitions(vec![partition])];
            let request = AlterPartitionRequest::default().with_broker_id(id).with_broker_epoch(epoch);
            encode(&request.with_topics(topics), version)
        }
        ApiKey::Vote => encode(&messages::VoteRequest::default().with_topics(vec![Default::default()]), version),
        ApiKey::BeginQuorumEpoch => {
            encode(&messages::BeginQuorumEpochRequest::default().with_topics(vec![Default::default()]), version)
        }
        ApiKey::EndQuorumEpoch => {
            encode(&messages::EndQuorumEpochRequest::default().with_topics(vec![Default::default()]), version)
        }
        ApiKey::AddRaftVoter => {
            let request = messages::AddRaftVoterRequest::default().with_cluster_id(None).with_voter_id(id.0);
            encode(&request.with_voter_directory_id(Uuid::max()).with_listeners(vec![Default::default()]), version)
        }
        ApiKey::RemoveRaftVoter => {
            let request = messages::RemoveRaftVoterRequest::default().with_cluster_id(None).with_voter_id(id.0);
            encode(&request.with_voter_directory_id(Uuid::max()), version)
        }
        ApiKey::Envelope if random.one_in(2) => {
            let header = br#"{"cluster":null,"directory":null,"request":{"Vote":{"vote":[7,2,false],"last":[7,9]}}}"#;
            let message = [QUORUM_MESSAGE, &(header.len() as u32).to_be_bytes(), header].concat();
            encode(&EnvelopeRequest::default().with_request_data(message.into()), version)
        }
        ApiKey::Envelope => {
            let inner = frame_of(random, topic, ApiKey::CreateTopics, 7)[4..].to_vec();
            let request = EnvelopeRequest::default()
                .with_request_data(inner.into())
                .with_request_principal(Some(b"\0\0\x05User\x06alice\0\0".as_slice().into()))
                .with_client_host_address(vec![127, 0, 0, 1].into());
            encode(&request, version)
        }
        ApiKey::FetchSnapshot => {
            let topics = TopicSnapshot::default()
                .with_name(topic_name("__cluster_metadata"))
                .with_partitions(vec![PartitionSnapshot::default().with_current_leader_epoch(1)]);
            encode(&FetchSnapshotRequest::default().with_topics(vec![topics]), version)
        }
        ApiKey::BrokerRegistration => {
            let features = ["metadata.version", "kraft.version", "group.version"].map(|name| {
                Feature::default().with_name(text(name)).with_min_supported_version(0).with_max_supported_version(40)
            });
            let listener = Listener::default().with_name(text("PLAINTEXT")).with_host(text("localhost")).with_port(9);
            let request = BrokerRegistrationRequest::default()
                .with_broker_id(id)
                .with_cluster_id(text("another"))
                .with_incarnation_id(Uuid::from_u128(7))
                .with_listeners(vec![listener])
                .with_features(features.into());
            let request = if version >= 2 { request.with_log_dirs(vec![Uuid::from_u128(1 << 90)]) } else { request };
            encode(&request, version)
        }
        ApiKey::BrokerHeartbeat => {
            let request = BrokerHeartbeatRequest::default().with_broker_id(id).with_broker_epoch(epoch);
            encode(&request.with_want_fence(random.one_in(2)), version)
        }
        ApiKey::AllocateProducerIds => {
            encode(&AllocateProducerIdsRequest::default().with_broker_id(id).with_broker_epoch(epoch), version)
        }
        ApiKey::ControllerRegistration => {
            encode(&ControllerRegistrationRequest::default().with_controller_id(id.0), version)
        }
        ApiKey::AssignReplicasToDirs => {
            let partitions = vec![assign_replicas_to_dirs_request::PartitionData::default()];
            let topics = assign_replicas_to_dirs_request::TopicData::default().with_topic_id(topic.id);
            let directory = DirectoryData::default().with_topics(vec![topics.with_partitions(partitions)]);
            let request = AssignReplicasToDirsRequest::default().with_broker_id(id).with_broker_epoch(epoch);
            encode(&request.with_directories(vec![directory]), version)
        }
        other => panic!("{other} is for brokers, too"),
    }
}

#[test]
fn a_controller_answers_valid_frames_and_survives_damaged_ones() {
    let settings = [
        "process.roles=controller",
        "controller.listener.names=PLAINTEXT",
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT",
    ];
    let (mut random, mut controller) = (Random::new(seed(), 7), Broker::start_ours(&settings));
    let topic = Topic::unknown();
    for api in APIS.iter().filter(|api| api.is_served_by(NodeRole::Controller)) {
        for version in api.versions.clone() {
            let good = frame_of(&mut random, &topic, api.key, version);
            let mut sender = Client::connect(controller.address());
            sender.send_bytes(&good);
            assert!(sender.receive_frame().is_some(), "{} {version}", api.key);
            for _ in 0..20 {
                let other = frame_of(&mut random, &topic, api.key, version);
                let mut sender = Client::connect(controller.address());
                sender.send_bytes_that_may_be_refused(&mutate::mutate(&mut random, &good, &other));
                sender.send_bytes_that_may_be_refused(&api_versions_frame());
                sender.finish_sending();
            }
        }
        assert!(controller.is_running(), "{}", api.key);
    }
    expect_no_panic(&controller);
}
