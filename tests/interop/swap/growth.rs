//! A single broker becomes the first of a cluster: its metadata moves to a new controller, and its data directory stays where it is.

use kafka_protocol::ResponseError;
use kafka_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use kafka_protocol::messages::{AlterPartitionReassignmentsRequest, BrokerId, GroupId, OffsetFetchRequest};

use crate::external::apache_kafka::{ApacheKafka, CLUSTER_ID, NewController};
use crate::support::batch::Batch;
use crate::support::broker::{self, Broker};
use crate::support::cluster::Node;
use crate::support::files::directory::{OF_TOPIC, config, contents, records, topic};
use crate::support::files::memory_directory;
use crate::support::raw::Client;
use crate::support::requests::{Topic, commit_request, new_group, produce_at, wait_until_led};
use crate::support::wait_until;
use crate::swap::{ALONE, Producer, are_in_sync, assert_done, assert_rejected, log};

/// The committed offsets of a group, once its coordinator has loaded them.
fn committed(client: &mut Client, group: &GroupId) -> Vec<i64> {
    let request = OffsetFetchRequest::default().with_group_id(group.clone()).with_topics(None);
    let mut answer = client.call(&request, 7);
    wait_until("the group has a coordinator", || {
        answer = client.call(&request, 7);
        let is_early = [ResponseError::CoordinatorLoadInProgress, ResponseError::NotCoordinator];
        !is_early.iter().any(|error| error.code() == answer.error_code)
    });
    assert_eq!(answer.error_code, 0);
    answer.topics.iter().flat_map(|topic| &topic.partitions).map(|partition| partition.committed_offset).collect()
}

/// Assigns all partitions of a topic to both brokers.
fn assign_to_both(client: &mut Client, topic: &Topic) {
    let partitions = wait_until_led(client, &topic.name).partitions;
    let both = |index| {
        ReassignablePartition::default().with_partition_index(index).with_replicas(Some(vec![BrokerId(1), BrokerId(2)]))
    };
    let partitions = partitions.iter().map(|partition| both(partition.partition_index)).collect();
    let topic = ReassignableTopic::default().with_name(topic.name.clone()).with_partitions(partitions);
    let request = AlterPartitionReassignmentsRequest::default().with_topics(vec![topic]).with_timeout_ms(10_000);
    let answer = client.call(&request, 0);
    assert_eq!(answer.error_code, 0, "{:?}", answer.error_message);
    assert!(answer.responses[0].partitions.iter().all(|partition| partition.error_code == 0), "{answer:?}");
}

#[test]
fn a_single_broker_becomes_the_first_of_a_cluster_and_keeps_its_data() {
    let controller = NewController::format(&[]);
    let metadata = controller.data();
    let to_controller = ["--controller", metadata.to_str().expect("a temporary path is text")];
    let directory = memory_directory::make();
    let settings = [ALONE, &["offsets.topic.num.partitions=3"]].concat();
    let mut command = broker::command(&directory.path().join("data"), &settings);
    command.env("CLUSTER_ID", CLUSTER_ID);
    let (mut single, _) = Broker::start_by(directory, command);
    let data = single.data();
    let mut client = Client::connect(single.address());
    let existing = Topic::create(&mut client, 2, &[("retention.ms", "999999999999")]);
    produce_at(&mut client, &existing, 1, Batch::of(&["one", "two"]).build(), 0);
    let written = Topic::create(&mut client, 1, &[]);
    let mut producer = Producer::new(&mut client, written);
    let group = new_group(&mut client);
    assert_eq!(client.call(&commit_request(&group, &existing, 2), 7).topics[0].partitions[0].error_code, 0);
    assert_rejected("release", &data, &to_controller, "is in use by another process");
    assert!(single.stop().0.success());

    assert_done(
        "release",
        &data,
        &[&to_controller[..], &["--dry-run"]].concat(),
        "can become the first broker of a cluster: node 1",
    );
    assert_done("release", &data, &to_controller, "3 topics with ");
    let Err((directory, error)) = Broker::try_start_in(single.into_directory(), ALONE) else {
        panic!("a released broker must not start without controllers")
    };
    assert!(error.contains("set process.roles=broker and controller.quorum.bootstrap.servers"), "{error}");

    let controller = controller.start();
    let mut ours = Node::broker(1, controller.controller()).set(ALONE).in_directory(directory).start();
    let mut client = Client::connect(ours.address());
    producer.retry_and_continue(&mut client);
    assert_eq!(committed(&mut client, &group), [2]);
    assert_eq!(config(&mut client, &existing, "retention.ms"), (Some("999999999999".into()), OF_TOPIC));

    // A second broker copies everything and serves it when the first one stops.
    let second = ApacheKafka::join_at(controller.controller(), 2, memory_directory::make(), ALONE);
    let offsets = topic(&mut client, "__consumer_offsets");
    let all = [&existing, &producer.topic, &offsets];
    all.iter().for_each(|topic| assign_to_both(&mut client, topic));
    wait_until("both brokers are in sync", || are_in_sync(&mut client, &all, &[1, 2]));
    assert_eq!(log(&second.data(), &producer.topic, 0), log(&data, &producer.topic, 0));
    assert!(ours.stop().0.success());
    assert!(!ours.log().contains("ERROR"), "{}", ours.log());
    let mut client = Client::connect(second.address());
    producer.retry_and_continue(&mut client);
    wait_until_led(&mut client, &existing.name);
    let values: Vec<_> = records(&mut client, &existing, 1).into_iter().map(|(_, value)| value).collect();
    assert_eq!(values, ["one", "two"]);
    assert_eq!(committed(&mut client, &group), [2]);
}

#[test]
fn unsuitable_controllers_are_rejected_and_unchanged() {
    let controller = NewController::format(&[]);
    let metadata = controller.data();
    let mut single = Broker::start_in(memory_directory::make(), ALONE);
    let data = single.data();
    assert!(single.stop().0.success());
    let files = || {
        let mut all = contents(&metadata);
        all.remove(&metadata.join(".lock"));
        all
    };
    let before = files();
    let to_controller = ["--controller", metadata.to_str().expect("a temporary path is text")];
    assert_rejected("release", &data, &to_controller, "was formatted for cluster");
    assert!(files() == before);
}
