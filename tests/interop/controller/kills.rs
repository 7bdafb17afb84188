//! `kill -9` of Klamm's controller before changes of its files, with a broker of Apache Kafka.

use std::sync::atomic::AtomicBool;

use crate::controller::failpoint::{create_topics, kill_at_each_change, wait_until_all_are_led};
use crate::external::apache_kafka::{ApacheKafka, CLUSTER_ID};
use crate::support::StopOnDrop;
use crate::support::cluster::CONTROLLER;
use crate::support::files::memory_directory;
use crate::support::nodes::{quick_cluster, replicated, wait_until_in_sync};

#[test]
fn a_broker_of_apache_kafka_continues_if_the_controller_is_killed_during_changes() {
    let cluster = quick_cluster();
    let mut controller = cluster.node(CONTROLLER).env("CLUSTER_ID", CLUSTER_ID).start();
    let address = controller.address().to_owned();
    let ours = cluster.node(1).start();
    let kafka = ApacheKafka::join_at(&address, 2, memory_directory::make(), &[]);
    let topic = replicated(&[&ours], 2);
    wait_until_in_sync(&ours, &topic, 2);

    let data = controller.data();
    controller.kill();
    let is_over = AtomicBool::new(false);
    let created = std::thread::scope(|scope| {
        let running = StopOnDrop(&is_over);
        let creating = scope.spawn(|| create_topics(&ours, &is_over));
        kill_at_each_change(data, &address, 5);
        drop(running);
        controller.restart();
        creating.join().expect("topics can be created")
    });
    wait_until_all_are_led(kafka.address(), &created);
    wait_until_in_sync(&ours, &topic, 2);
}
