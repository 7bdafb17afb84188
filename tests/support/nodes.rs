//! Controllers and brokers of Klamm on loopback, and replicated topics on them.

use std::process::Command;
use std::time::Duration;

use kafka_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use kafka_protocol::messages::metadata_response::MetadataResponsePartition;
use kafka_protocol::messages::{AlterPartitionReassignmentsRequest, BrokerId, TopicName};
use tempfile::TempDir;

use super::batch::Batch;
use super::broker::Broker;
use super::cluster::{CONTROLLER, Cluster, Node};
use super::process::{Finished, run};
use super::raw::Client;
use super::requests::{Topic, create_request, create_request_on, metadata_request, new_name, produce, wait_until_led};
use super::wait_until;

pub const CONTROLLER_ID: &str = "node.id=100";
pub const CONTROLLER_SETTINGS: [&str; 1] = ["broker.session.timeout.ms=2000"];
pub const BROKER_SETTINGS: [&str; 3] =
    ["broker.heartbeat.interval.ms=300", "replica.lag.time.max.ms=2000", "group.initial.rebalance.delay.ms=0"];
/// Short timeouts for nodes with both roles.
pub const COMBINED_SETTINGS: [&str; 3] =
    ["broker.session.timeout.ms=2000", "broker.heartbeat.interval.ms=300", "controller.quorum.fetch.timeout.ms=1000"];
pub const TOPIC_ALREADY_EXISTS: i16 = 36;

/// A cluster with a separate controller and short timeouts.
pub fn quick_cluster() -> Cluster {
    Cluster::separate().on_controllers(CONTROLLER_SETTINGS).on_brokers(BROKER_SETTINGS)
}

/// Starts a controller like that of [`quick_cluster`] at this address, with the data in this directory.
pub fn start_controller(directory: TempDir, address: &str, settings: &[&str]) -> Broker {
    Node::controller(CONTROLLER, address).in_directory(directory).set(CONTROLLER_SETTINGS).set(settings).start()
}

/// Starts a broker like those of [`quick_cluster`] for the controller at this address.
pub fn start_broker(id: i32, controller: &str) -> Broker {
    Node::broker(id, controller).set(BROKER_SETTINGS).start()
}

/// The settings of [`start_broker`].
pub fn membership(id: i32, controller: &str) -> Vec<String> {
    Node::broker(id, controller).set(BROKER_SETTINGS).settings()
}

pub fn partitions(client: &mut Client, topic: &Topic) -> Vec<MetadataResponsePartition> {
    let mut partitions = client.call(&metadata_request(&[&topic.name]), 12).topics.remove(0).partitions;
    partitions.sort_by_key(|partition| partition.partition_index);
    partitions
}

pub fn batch(value: &str) -> bytes::Bytes {
    Batch::of(&[value]).build()
}

/// Writes a record to each partition, at its leader.
pub fn write(brokers: &[&Broker], topic: &Topic, value: &str) {
    let leaders = partitions(&mut Client::connect(brokers[0].address()), topic);
    for partition in leaders {
        let index = partition.partition_index;
        wait_until("a record is acknowledged by all replicas in sync", || {
            let leader = partitions(&mut Client::connect(brokers[0].address()), topic)[index as usize].leader_id.0;
            let Some(broker) = brokers.iter().find(|broker| id_of(broker) == leader) else { return false };
            produce(&mut Client::connect(broker.address()), 9, topic, index, batch(value)).error_code == 0
        });
    }
}

/// The node ID in the broker's `meta.properties`.
pub fn id_of(broker: &Broker) -> i32 {
    let properties = std::fs::read_to_string(broker.data().join("meta.properties")).expect("a broker has the file");
    let id = properties.lines().find_map(|line| line.strip_prefix("node.id="));
    id.and_then(|id| id.parse().ok()).expect("it names the node")
}

pub fn replicated(brokers: &[&Broker], replicas: i16) -> Topic {
    let mut client = Client::connect(brokers[0].address());
    let mut request = create_request(&new_name(), 3, &[("min.insync.replicas", "2")]);
    request.topics[0].replication_factor = replicas;
    let name = request.topics[0].name.clone();
    let created = client.call(&request, 7);
    // A broker repeats the request if the controller restarts before it has responded.
    let is_created = matches!(created.topics[0].error_code, 0 | TOPIC_ALREADY_EXISTS);
    assert!(is_created, "{:?}", created.topics[0].error_message);
    wait_until("the topic is known", || client.call(&metadata_request(&[&name]), 12).topics[0].error_code == 0);
    let id = client.call(&metadata_request(&[&name]), 12).topics[0].topic_id;
    Topic { name, id }
}

pub fn wait_until_in_sync(broker: &Broker, topic: &Topic, replicas: usize) {
    wait_until("all replicas are in sync", || {
        partitions(&mut Client::connect(broker.address()), topic).iter().all(|one| one.isr_nodes.len() == replicas)
    });
}

pub fn klamm(arguments: &[&str]) -> Finished {
    run(Command::new(env!("CARGO_BIN_EXE_klamm")).args(arguments), b"", Duration::from_secs(30))
}

/// Runs `klamm backup`, into a directory in which a node can start.
pub fn back_up(node: &Broker, options: &[&str]) -> (TempDir, Finished) {
    let directory = tempfile::tempdir().expect("a temporary directory can be made");
    let mut command = Command::new(env!("CARGO_BIN_EXE_klamm"));
    command.arg("backup").args(options).arg(node.data()).arg(directory.path().join(super::broker::DATA));
    (directory, run(&mut command, b"", Duration::from_secs(90)))
}

/// Creates a topic of one partition with these replicas. `leader` is connected to the first of them.
pub fn create_on(leader: &mut Client, name: TopicName, replicas: &[i32]) -> Topic {
    let request = create_request_on(&name, &[replicas], &[("min.insync.replicas", "1")]);
    assert_eq!(leader.call(&request, 7).topics[0].error_code, 0);
    Topic { id: wait_until_led(leader, &name).topic_id, name }
}

/// Gives partition 0 these replicas.
pub fn reassign(client: &mut Client, topic: &Topic, replicas: &[i32]) {
    let partition =
        ReassignablePartition::default().with_replicas(Some(replicas.iter().copied().map(BrokerId).collect()));
    let of_topic = ReassignableTopic::default().with_name(topic.name.clone()).with_partitions(vec![partition]);
    let response = client.call(&AlterPartitionReassignmentsRequest::default().with_topics(vec![of_topic]), 0);
    assert_eq!(response.error_code, 0);
    assert_eq!(response.responses[0].partitions[0].error_code, 0);
}
