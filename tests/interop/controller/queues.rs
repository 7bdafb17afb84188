//! Leaders and share coordinators change between Klamm and Apache Kafka, under load.

use kafka_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use kafka_protocol::messages::update_features_request::FeatureUpdateKey;
use kafka_protocol::messages::{
    AlterPartitionReassignmentsRequest, BrokerId, ElectLeadersRequest, UpdateFeaturesRequest,
};

use crate::external::apache_kafka::{ApacheKafka, CLUSTER_ID};
use crate::support::broker::Broker;
use crate::support::cluster::CONTROLLER;
use crate::support::files::memory_directory;
use crate::support::nodes::{partitions, quick_cluster, wait_until_in_sync};
use crate::support::queues::queue::{Copies, Queue, SELECTING, create_group, settings};
use crate::support::queues::share_nodes::{GROUP, internal_topics, start_broker, state_topic, topics};
use crate::support::queues::share_session::settings_request;
use crate::support::random::seed;
use crate::support::raw::Client;
use crate::support::requests::{Topic, text};
use crate::support::wait_until;

/// Apache Kafka sends the acknowledgements of several members to the coordinator together.
const MEMBERS: u64 = 12;
/// A later start offset covers a lost acknowledgement, so it shows only just before a move.
const MOVES: usize = 20;

#[test]
fn apache_kafka_and_klamm_take_over_a_share_partition_from_each_other() {
    let cluster = quick_cluster().on_controllers(["broker.session.timeout.ms=9000"]);
    let controller = cluster.node(CONTROLLER).env("CLUSTER_ID", CLUSTER_ID).start();
    let mut ours = start_broker(&cluster, 1, 2);
    let feature =
        FeatureUpdateKey::default().with_feature(text("share.version")).with_max_version_level(2).with_upgrade_type(1);
    let upgrade = UpdateFeaturesRequest::default().with_feature_updates(vec![feature]);
    assert_eq!(Client::connect(ours.address()).call(&upgrade, 2).error_code, 0);
    let internal = internal_topics(2);
    let of_kafka: Vec<&str> = internal.iter().map(String::as_str).collect();
    let kafka = ApacheKafka::join_at(controller.address(), 2, memory_directory::make(), &of_kafka);
    let refusal =
        Client::connect(ours.address()).call(&settings_request(GROUP, &SELECTING), 1).responses.remove(0).error_message;
    assert!(refusal.as_ref().is_some_and(|text| text.contains("broker 2 is Apache Kafka")), "{refusal:?}");

    let [topic, dead_letters] = &topics(&ours, 2);
    let brokers = &[ours.address().to_owned(), kafka.address().to_owned()];
    create_group(brokers, GROUP, topic, &settings(dead_letters, false));
    let all = [topic, &state_topic(), dead_letters];
    Queue { brokers, group: GROUP, topic, dead_letters, is_selecting: false }.run_with(
        seed(),
        MEMBERS,
        Copies::Optional,
        |progress| {
            progress();
            all.into_iter().for_each(|one| wait_until_in_sync(&ours, one, 2));
            // Apache Kafka leads and coordinates everything.
            assert!(ours.stop().0.success());
            progress();
            ours.restart();
            all.into_iter().for_each(|one| wait_until_in_sync(&ours, one, 2));
            // Each of them leads the partition whose state the other one coordinates.
            for (led, coordinated) in [([1, 2], [2, 1]), ([2, 1], [1, 2])].into_iter().cycle().take(MOVES) {
                move_leader(&ours, topic, led);
                move_leader(&ours, all[1], coordinated);
                progress();
            }
            drop(kafka.stop());
        },
    );
}

/// Makes the first of these replicas the leader of partition 0.
fn move_leader(broker: &Broker, topic: &Topic, replicas: [i32; 2]) {
    let mut client = Client::connect(broker.address());
    let partition = ReassignablePartition::default().with_replicas(Some(replicas.map(BrokerId).into()));
    let reassigned = ReassignableTopic::default().with_name(topic.name.clone()).with_partitions(vec![partition]);
    assert_eq!(
        client.call(&AlterPartitionReassignmentsRequest::default().with_topics(vec![reassigned]), 0).error_code,
        0
    );
    wait_until("the leader has moved", || {
        client.call(&ElectLeadersRequest::default().with_topic_partitions(None), 2);
        partitions(&mut client, topic)[0].leader_id.0 == replicas[0]
    });
}
