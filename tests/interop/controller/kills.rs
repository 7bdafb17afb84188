//! `kill -9` of Klamm's controller before changes of its files, with a broker of Apache Kafka.

use std::sync::atomic::{AtomicBool, Ordering};

use crate::controller::failpoint::{create_topics, kill_at_each_change, wait_until_all_are_led};
use crate::external::apache_kafka::{ApacheKafka, CLUSTER_ID};
use crate::support::broker::Broker;
use crate::support::memory_directory;
use crate::support::nodes::{controller_command, replicated, start_broker, start_controller, wait_until_in_sync};

#[test]
fn a_broker_of_apache_kafka_continues_if_the_controller_is_killed_during_changes() {
    let directory = tempfile::tempdir().unwrap();
    let mut command = controller_command(&directory, "127.0.0.1:0", &[]);
    command.env("CLUSTER_ID", CLUSTER_ID);
    let (controller, _) = Broker::start_by(directory, command);
    let address = controller.address().to_owned();
    let ours = start_broker(1, &address);
    let kafka = ApacheKafka::join_at(&address, 2, memory_directory::make(), &[]);
    let topic = replicated(&[&ours], 2);
    wait_until_in_sync(&ours, &topic, 2);

    let data = controller.data();
    let directory = controller.into_directory();
    let is_over = AtomicBool::new(false);
    let (created, _controller) = std::thread::scope(|scope| {
        let creating = scope.spawn(|| create_topics(&ours, &is_over));
        kill_at_each_change(data, &address, 5);
        is_over.store(true, Ordering::Relaxed);
        let controller = start_controller(directory, &address, &[]);
        (creating.join().expect("topics can be created"), controller)
    });
    wait_until_all_are_led(kafka.address(), &created);
    wait_until_in_sync(&ours, &topic, 2);
}
