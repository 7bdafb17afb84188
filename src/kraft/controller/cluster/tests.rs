//! A cluster without a log or a network: decisions apply to an image at once.

mod best_replica;
mod brokers;
mod invariants;
mod leaders;
mod reassignments;
mod refusals;
mod running;

use super::registration::decide_broker;
use super::*;
use crate::controller::placement::led;
use crate::metadata::records::{ConfigRecord, FeatureLevelRecord, resource_type};
use crate::metadata::{Broker, PartitionRegistration, Topic, topic_records};
use crate::types::{ClusterId, PartitionIndex, TimestampMs, TopicId, TopicName};
use kafka_protocol::messages::alter_partition_request;
use kafka_protocol::messages::broker_registration_request::{Feature, Listener};
use kafka_protocol::protocol::StrBytes;
use std::collections::BTreeMap;
use uuid::Uuid;

/// The features of a broker that supports the initial levels.
const FEATURES: [(&str, i16, i16); 6] = [
    ("eligible.leader.replicas.version", 0, 1),
    ("group.version", 0, 1),
    ("kraft.version", 0, 1),
    ("metadata.version", 7, 30),
    ("share.version", 0, 2),
    ("transaction.version", 0, 2),
];

struct Cluster {
    image: ClusterImage,
    settings: ClusterSettings,
}

impl Cluster {
    /// A cluster with these unfenced brokers, numbered from 1.
    fn new(brokers: i32) -> Cluster {
        let image = ClusterImage::new(ClusterId("cluster".into()));
        let mut cluster = Cluster { image, settings: ClusterSettings::default() };
        for id in 1..=brokers {
            cluster.register(id, 1, -1);
            cluster.beat(id, |request| request);
        }
        cluster
    }

    /// A cluster with eligible leader replicas.
    fn with_elr(brokers: i32, min_insync_replicas: usize) -> Cluster {
        let mut cluster = Cluster::new(brokers);
        let name = "eligible.leader.replicas.version".into();
        cluster.apply((vec![FeatureLevelRecord { name, feature_level: 1 }.into()], ()));
        cluster.settings.min_insync_replicas = min_insync_replicas;
        cluster
    }

    fn apply<T>(&mut self, (records, reply): Decision<T>) -> T {
        self.image.apply(TimestampMs(0), &records).unwrap();
        self.image.position.offset.0 += records.len() as i64;
        reply
    }

    /// Registers a process of a broker whose session has ended.
    fn register(&mut self, id: i32, incarnation: u128, previous_epoch: i64) -> BrokerEpoch {
        let request = registration(id, incarnation).with_previous_broker_epoch(previous_epoch);
        let decision = decide_broker(&self.image, &self.settings, &request, |_| false);
        self.apply(decision.unwrap())
    }

    /// Sends a heartbeat from a broker that has applied everything, as all others have.
    fn beat(&mut self, id: i32, change: impl Fn(BrokerHeartbeatRequest) -> BrokerHeartbeatRequest) -> BrokerState {
        let request = change(heartbeat(id, self.broker(id).epoch.0));
        let progress = |_: &Broker| MetadataProgress { registered_at: Offset(0), is_shutdown_applied: true };
        let decision = heartbeat::decide(&self.image, &self.settings, &request, progress);
        self.apply(decision.unwrap()).state
    }

    fn fence(&mut self, id: i32) {
        assert_eq!(self.beat(id, |request| request.with_want_fence(true)), BrokerState::Fenced);
    }

    fn broker(&self, id: i32) -> &Broker {
        &self.image.brokers[&BrokerId(id)]
    }

    /// Creates a topic with these replicas.
    fn create(&mut self, name: &str, assignments: &[&[i32]]) -> TopicId {
        let partitions = assignments.iter().map(|replicas| led(&self.image, ids(replicas)));
        let (id, name) =
            (TopicId(Uuid::from_u128(1 << 64 | self.image.position.offset.0 as u128)), TopicName::new(name).unwrap());
        let (created_at, configs) = (TimestampMs(0), BTreeMap::new());
        let topic = Topic { name, id, created_at, partitions: partitions.collect(), configs };
        self.apply((topic_records(&topic).collect(), ()));
        id
    }

    fn configure(&mut self, resource_type: i8, resource_name: &str, name: &str, value: &str) {
        let (resource_name, name, value) = (resource_name.into(), name.into(), Some(value.into()));
        self.apply((vec![ConfigRecord { resource_type, resource_name, name, value }.into()], ()));
    }

    fn allow_unclean_elections(&mut self, topic: &str) {
        self.configure(resource_type::TOPIC, topic, "unclean.leader.election.enable", "true");
    }

    /// The first partition of a topic.
    fn partition(&self, topic: &str) -> &PartitionRegistration {
        &self.image.topic(topic).unwrap().partitions[0]
    }

    /// The leader, the ISR and the eligible leader replicas of a topic's first partition. −1 means no leader.
    fn state(&self, topic: &str) -> (i32, Vec<i32>, Vec<i32>) {
        let partition = self.partition(topic);
        let leader = partition.leader.map_or(-1, |leader| leader.0);
        (leader, numbers(&partition.isr), numbers(&partition.placement.eligible))
    }

    /// The leader of a topic's first partition sets its ISR. Returns the error code.
    fn alter_isr(&mut self, topic: &str, isr: &[i32]) -> i16 {
        let decision = isr::decide(&self.image, &self.settings, &self.isr_request(topic, isr));
        self.apply(decision.unwrap())[0].partitions[0].error_code
    }

    /// The request of the leader of a topic's first partition for this ISR.
    fn isr_request(&self, topic: &str, isr: &[i32]) -> AlterPartitionRequest {
        let topic = self.image.topic(topic).unwrap();
        let partition = &topic.partitions[0];
        let leader = self.broker(partition.leader.unwrap().0);
        let members = isr.iter().map(|id| {
            let member = alter_partition_request::BrokerState::default();
            member.with_broker_id(messages::BrokerId(*id)).with_broker_epoch(self.broker(*id).epoch.0)
        });
        let wanted = alter_partition_request::PartitionData::default()
            .with_leader_epoch(partition.leader_epoch.0)
            .with_partition_epoch(partition.partition_epoch.0)
            .with_new_isr_with_epochs(members.collect());
        let wanted =
            alter_partition_request::TopicData::default().with_topic_id(topic.id.0).with_partitions(vec![wanted]);
        AlterPartitionRequest::default()
            .with_broker_id(messages::BrokerId(leader.id.0))
            .with_broker_epoch(leader.epoch.0)
            .with_topics(vec![wanted])
    }
}

fn ids(numbers: &[i32]) -> Vec<BrokerId> {
    numbers.iter().copied().map(BrokerId).collect()
}

fn numbers(ids: &[BrokerId]) -> Vec<i32> {
    ids.iter().map(|id| id.0).collect()
}

fn text(from: &str) -> StrBytes {
    StrBytes::from_string(from.to_owned())
}

fn directory(id: i32) -> Uuid {
    Uuid::from_u128(1000 + id as u128)
}

fn features(ranges: &[(&str, i16, i16)]) -> Vec<Feature> {
    let feature = |(name, min, max): &(&str, i16, i16)| {
        Feature::default().with_name(text(name)).with_min_supported_version(*min).with_max_supported_version(*max)
    };
    ranges.iter().map(feature).collect()
}

fn registration(id: i32, incarnation: u128) -> BrokerRegistrationRequest {
    let listener = Listener::default().with_name(text("PLAINTEXT")).with_host(text("localhost")).with_port(9092);
    BrokerRegistrationRequest::default()
        .with_broker_id(messages::BrokerId(id))
        .with_cluster_id(text("cluster"))
        .with_incarnation_id(Uuid::from_u128(incarnation))
        .with_listeners(vec![listener])
        .with_features(features(&FEATURES))
        .with_log_dirs(vec![directory(id)])
}

fn heartbeat(id: i32, epoch: i64) -> BrokerHeartbeatRequest {
    BrokerHeartbeatRequest::default()
        .with_broker_id(messages::BrokerId(id))
        .with_broker_epoch(epoch)
        .with_current_metadata_offset(i64::MAX)
}
