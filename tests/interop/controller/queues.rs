//! Leaders and share coordinators change between Klamm and Apache Kafka, under load.

use kafka_protocol::messages::UpdateFeaturesRequest;
use kafka_protocol::messages::update_features_request::FeatureUpdateKey;

use crate::external::apache_kafka::{ApacheKafka, CLUSTER_ID};
use crate::support::cluster::CONTROLLER;
use crate::support::files::memory_directory;
use crate::support::nodes::{quick_cluster, wait_until_in_sync};
use crate::support::queues::queue::{Queue, SELECTING, create_group, settings};
use crate::support::queues::share_nodes::{GROUP, internal_topics, move_leader, start_broker, state_topic, topics};
use crate::support::queues::share_session::settings_request;
use crate::support::random::seed;
use crate::support::raw::Client;
use crate::support::requests::text;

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
        Some(&brokers[1]),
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
                // Apache Kafka's coordinator misses a move of the high watermark while it loads. It then answers nothing until a new write.
                create_group(brokers, "another", topic, &[]);
                progress();
            }
            drop(kafka.stop());
        },
    );
}
