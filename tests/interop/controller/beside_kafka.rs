//! A broker of Apache Kafka in a cluster whose controller is Klamm.

use kafka_protocol::messages::MetadataResponse;

use crate::external::apache_kafka::{ApacheKafka, CLUSTER_ID};
use crate::support::broker::Broker;
use crate::support::cluster::CONTROLLER;
use crate::support::files::memory_directory;
use crate::support::nodes::{batch, quick_cluster, replicated, wait_until_in_sync};
use crate::support::raw::Client;
use crate::support::requests::{Topic, fetch, metadata_request, produce, produce_request, values};
use crate::support::wait_until;

const KAFKA_ID: i32 = 2;

/// The address of each partition's leader.
fn leaders(broker: &Broker, topic: &Topic) -> Vec<(i32, Option<String>)> {
    let MetadataResponse { brokers, topics, .. } =
        Client::connect(broker.address()).call(&metadata_request(&[&topic.name]), 12);
    let address =
        |id| brokers.iter().find(|broker| broker.node_id == id).map(|at| format!("{}:{}", &*at.host, at.port));
    topics[0].partitions.iter().map(|partition| (partition.partition_index, address(partition.leader_id))).collect()
}

/// Writes a record to each partition, wherever it is led.
fn write(broker: &Broker, topic: &Topic, value: &str) {
    for partition in 0..3 {
        wait_until("a record is acknowledged", || {
            let leaders = leaders(broker, topic);
            let Some((_, Some(leader))) = leaders.iter().find(|(index, _)| *index == partition) else { return false };
            produce(&mut Client::connect(leader), 9, topic, partition, batch(value)).error_code == 0
        });
    }
}

#[test]
fn a_broker_of_apache_kafka_replicates_and_survives_a_restart_of_the_controller() {
    let cluster = quick_cluster();
    let mut controller = cluster.node(CONTROLLER).env("CLUSTER_ID", CLUSTER_ID).start();
    let address = controller.address().to_owned();
    let ours = cluster.node(1).start();
    let kafka = ApacheKafka::join_at(&address, KAFKA_ID, memory_directory::make(), &[]);

    let topic = replicated(&[&ours], 2);
    wait_until_in_sync(&ours, &topic, 2);
    let led_by_kafka = leaders(&ours, &topic).iter().filter(|(_, at)| at.as_deref() == Some(kafka.address())).count();
    assert!((1..3).contains(&led_by_kafka), "{led_by_kafka} of 3 partitions");
    write(&ours, &topic, "first");

    controller.kill();
    controller.restart();
    let later = replicated(&[&ours], 2);
    write(&ours, &later, "after the restart");

    // The topic needs two replicas, so this write waits until the broker is back.
    let directory = kafka.stop();
    wait_until("the other broker leads", || {
        leaders(&ours, &topic).iter().all(|(_, at)| at.as_deref() == Some(ours.address()))
    });
    let kafka = ApacheKafka::join_at(&address, KAFKA_ID, directory, &[]);
    write(&ours, &topic, "second");
    wait_until_in_sync(&ours, &topic, 2);
    for partition in 0..3 {
        let mut read = values(&fetch(&mut Client::connect(ours.address()), 12, &topic, partition, 0));
        // A record whose response was lost may exist twice.
        read.dedup();
        assert_eq!(read, ["first", "second"]);
    }
    drop((kafka, controller));
}

#[test]
fn after_a_crash_of_both_brokers_the_longer_log_of_apache_kafka_wins() {
    let cluster = quick_cluster();
    let controller = cluster.node(CONTROLLER).env("CLUSTER_ID", CLUSTER_ID).start();
    let mut ours = cluster.node(1).start();
    let kafka = ApacheKafka::join_at(controller.address(), KAFKA_ID, memory_directory::make(), &[]);
    let topic = replicated(&[&ours], 2);
    write(&ours, &topic, "first");

    ours.kill();
    for partition in 0..3 {
        let request = produce_request(9, &topic, &[(partition, batch("only on Kafka"))]).with_acks(1);
        wait_until("Kafka leads and appends", || {
            Client::connect(kafka.address()).call(&request, 9).responses[0].partition_responses[0].error_code == 0
        });
    }
    let data = kafka.data();
    let directory = kafka.stop();
    // Both start as after a power failure.
    std::fs::remove_file(data.join(".kafka_cleanshutdown")).unwrap();
    std::fs::remove_file(ours.data().join("klamm.boot")).unwrap();
    ours.restart();
    let kafka = ApacheKafka::join_at(controller.address(), KAFKA_ID, directory, &[]);

    for partition in 0..3 {
        wait_until("the record that only Kafka had is copied", || {
            let mut read = values(&fetch(&mut Client::connect(ours.address()), 12, &topic, partition, 0));
            read.dedup();
            read == ["first", "only on Kafka"]
        });
    }
    drop((kafka, controller));
}
