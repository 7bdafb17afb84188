//! Share groups in a cluster: leaders and share coordinators change under load, also between Klamm and Apache Kafka.

use kafka_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use kafka_protocol::messages::update_features_request::FeatureUpdateKey;
use kafka_protocol::messages::{
    AlterPartitionReassignmentsRequest, BrokerId, ElectLeadersRequest, UpdateFeaturesRequest,
};

use crate::controller::{controller_command, id_of, membership, partitions, start_controller, wait_until_in_sync};
use crate::support::apache_kafka::{ApacheKafka, CLUSTER_ID};
use crate::support::broker::Broker;
use crate::support::queue::{Copies, Queue, SELECTING, create_group, settings};
use crate::support::random::seed;
use crate::support::raw::Client;
use crate::support::requests::{Topic, create_request, text, topic_name};
use crate::support::share_session::settings_request;
use crate::support::{memory_directory, wait_until};

const GROUP: &str = "workers";

/// The internal topics have one partition, with a replica on each broker.
fn internal_topics(replicas: usize) -> Vec<String> {
    let of = |topic: &str| [format!("{topic}.num.partitions=1"), format!("{topic}.replication.factor={replicas}")];
    let in_sync = format!("share.coordinator.state.topic.min.isr={}", replicas - 1);
    ["offsets.topic", "share.coordinator.state.topic"].into_iter().flat_map(of).chain([in_sync]).collect()
}

fn start_broker(id: i32, controller: &str, replicas: usize) -> Broker {
    let settings = [membership(id, controller), internal_topics(replicas)].concat();
    Broker::start_ours(&settings.iter().map(String::as_str).collect::<Vec<_>>())
}

fn start_again(broker: &mut Broker, controller: &str, replicas: usize) {
    let settings = [membership(id_of(broker), controller), internal_topics(replicas)].concat();
    broker.start_again_in_place_with(&settings.iter().map(String::as_str).collect::<Vec<_>>());
}

/// The topic of the queue and its dead-letter topic, each with one partition.
fn topics(broker: &Broker, replicas: i16) -> [Topic; 2] {
    let (mut client, in_sync) = (Client::connect(broker.address()), (replicas - 1).to_string());
    ["jobs", "dlq.jobs"].map(topic_name).map(|name| {
        let mut request = create_request(
            &name,
            1,
            &[("min.insync.replicas", &in_sync), ("errors.deadletterqueue.group.enable", "true")],
        );
        request.topics[0].replication_factor = replicas;
        let id = client.call(&request, 7).topics[0].topic_id;
        assert!(!id.is_nil());
        Topic { name, id }
    })
}

/// The topic `__share_group_state`, which the helpers find by its name.
fn state_topic() -> Topic {
    Topic { name: topic_name("__share_group_state"), id: uuid::Uuid::nil() }
}

#[test]
fn delays_and_order_per_key_hold_while_leaders_and_share_coordinators_are_killed() {
    let controller = start_controller(tempfile::tempdir().unwrap(), "127.0.0.1:0", &[]);
    let mut nodes = [1, 2, 3].map(|id| start_broker(id, controller.address(), 3));
    let [topic, dead_letters] = &topics(&nodes[0], 3);
    let brokers = &nodes.each_ref().map(|node| node.address().to_owned());
    create_group(brokers, GROUP, topic, &settings(dead_letters, true));
    let states = &state_topic();
    Queue { brokers, group: GROUP, topic, dead_letters, is_selecting: true }.run(seed(), |progress| {
        for led in [topic, states, dead_letters] {
            progress();
            [topic, states, dead_letters].into_iter().for_each(|one| wait_until_in_sync(&nodes[0], one, 3));
            let leader = partitions(&mut Client::connect(nodes[0].address()), led)[0].leader_id.0;
            let node = nodes.iter_mut().find(|node| id_of(node) == leader).expect("the partition has a leader");
            node.kill();
            progress();
            start_again(node, controller.address(), 3);
        }
    });
}

#[test]
fn every_broker_refuses_a_dead_letter_topic_that_the_group_reads() {
    let controller = start_controller(tempfile::tempdir().unwrap(), "127.0.0.1:0", &[]);
    let nodes = [1, 2].map(|id| start_broker(id, controller.address(), 2));
    let [_, dead_letters] = &topics(&nodes[0], 2);
    create_group(&nodes.each_ref().map(|node| node.address().to_owned()), "support", dead_letters, &[]);
    for node in &nodes {
        let mut client = Client::connect(node.address());
        let mut set =
            |group| client.call(&settings_request(group, &settings(dead_letters, false)), 1).responses.remove(0);
        wait_until("the setting is refused", || {
            set("support").error_message.is_some_and(|text| text.contains("the group reads this topic"))
        });
        assert_eq!((set("support").error_code, set(GROUP).error_code), (40, 0));
    }
}

#[test]
fn apache_kafka_and_klamm_take_over_a_share_partition_from_each_other() {
    let directory = tempfile::tempdir().unwrap();
    let mut command = controller_command(&directory, "127.0.0.1:0", &["broker.session.timeout.ms=9000"]);
    command.env("CLUSTER_ID", CLUSTER_ID);
    let (controller, _) = Broker::start_by(directory, command);
    let mut ours = start_broker(1, controller.address(), 2);
    let feature =
        FeatureUpdateKey::default().with_feature(text("share.version")).with_max_version_level(2).with_upgrade_type(1);
    let upgrade = UpdateFeaturesRequest::default().with_feature_updates(vec![feature]);
    assert_eq!(Client::connect(ours.address()).call(&upgrade, 2).error_code, 0);
    let internal = internal_topics(2);
    let of_kafka: Vec<&str> = internal.iter().map(String::as_str).collect();
    let Some(kafka) = ApacheKafka::try_join_at(controller.address(), 2, memory_directory::make(), &of_kafka) else {
        return;
    };
    let refusal =
        Client::connect(ours.address()).call(&settings_request(GROUP, &SELECTING), 1).responses.remove(0).error_message;
    assert!(refusal.as_ref().is_some_and(|text| text.contains("broker 2 is Apache Kafka")), "{refusal:?}");

    let [topic, dead_letters] = &topics(&ours, 2);
    let brokers = &[ours.address().to_owned(), kafka.address().to_owned()];
    create_group(brokers, GROUP, topic, &settings(dead_letters, false));
    let all = [topic, &state_topic(), dead_letters];
    Queue { brokers, group: GROUP, topic, dead_letters, is_selecting: false }.run_with(
        seed(),
        Copies::Optional,
        |progress| {
            progress();
            all.into_iter().for_each(|one| wait_until_in_sync(&ours, one, 2));
            // Apache Kafka leads and coordinates everything.
            assert!(ours.stop().0.success());
            progress();
            start_again(&mut ours, controller.address(), 2);
            all.into_iter().for_each(|one| wait_until_in_sync(&ours, one, 2));
            // Each of them leads the partition whose state the other one coordinates.
            for (led, coordinated) in [([1, 2], [2, 1]), ([2, 1], [1, 2])] {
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
