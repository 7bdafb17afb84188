//! A broker joins a cluster whose controller sends recorded metadata. `tests/interop/cluster` tests the same with a real controller,
//! which needs Java.

use crate::support::batch::Batch;
use crate::support::broker::Broker;
use crate::support::cluster::{Node, reserve_address};
use crate::support::controller::Controller;
use crate::support::raw::Client;
use crate::support::requests::{Topic, fetch, metadata_request, produce, topic_name, values};
use crate::support::wait_until;
use bytes::Bytes;
use kafka_protocol::messages::MetadataResponse;
use klamm::internal::record::BatchView;
use std::path::Path;

/// The metadata log of a controller and two brokers of Apache Kafka 4.3. Broker 1 was registered with epoch 15. It leads
/// partitions 1 and 2 of `orders` and is the only in-sync replica, while `min.insync.replicas` is 2.
const LOG: &[u8] = include_bytes!("../data/kafka-4.3-cluster-metadata.log");
const BROKER_EPOCH: i64 = 15;
/// The offset of the record that creates `orders`.
const ORDERS: i64 = 32;
const NOT_ENOUGH_REPLICAS: i16 = 19;

/// Returns the part of the log below `end`, up to a whole batch, and its next offset.
fn log_until(end: i64) -> (Bytes, i64) {
    let (mut rest, mut found) = (LOG, 0);
    while let Ok(batch) = BatchView::parse(rest)
        && batch.info().next_offset().0 <= end
    {
        (found, rest) = (batch.info().next_offset().0, &rest[batch.bytes().len()..]);
    }
    (Bytes::from_static(&LOG[..LOG.len() - rest.len()]), found)
}

fn whole_log() -> (Bytes, i64) {
    log_until(i64::MAX)
}

#[test]
fn a_broker_leads_the_partitions_that_recorded_metadata_assigns_to_it() {
    let controller = Controller::start("recorded", whole_log(), BROKER_EPOCH);
    let mut broker = Node::broker(1, controller.address()).start();
    let mut client = Client::connect(broker.address());
    let name = topic_name("orders");
    let known: MetadataResponse = client.call(&metadata_request(&[&name]), 12);
    let leaders: Vec<i32> = known.topics[0].partitions.iter().map(|partition| partition.leader_id.0).collect();
    assert_eq!(leaders, [-1, 1, 1]);
    let topic = Topic { name, id: known.topics[0].topic_id };
    let records = Batch::of(&["x"]).build();
    wait_until("it leads", || produce(&mut client, 9, &topic, 1, records.clone()).error_code == NOT_ENOUGH_REPLICAS);
    // Records written with `acks=1` do not advance the high watermark either (KIP-966).
    assert_eq!(values(&fetch(&mut client, 12, &topic, 1, 0)), [""; 0]);
    broker.stop();
}

#[test]
fn a_broker_stops_and_keeps_its_data_if_its_controllers_have_an_older_log() {
    let controller = Controller::start("recorded", whole_log(), BROKER_EPOCH);
    let mut broker = Node::broker(1, controller.address()).start();
    let has_data = |data: &Path| data.join("orders-2").exists();
    assert!(has_data(&broker.data()));

    controller.replace_log(log_until(ORDERS));
    wait_until("the broker stops", || !broker.is_running());
    let has_reason = |log: &str| log.contains("have an older metadata log than this broker");
    assert!(has_reason(&broker.log()), "{}", broker.log());
    assert!(has_data(&broker.data()));

    let mut directory = broker.into_directory();
    let data = directory.path().join("data");
    let mut expect_failed_start = |end| {
        controller.replace_log(log_until(end));
        std::fs::remove_file(directory.path().join("broker.log")).expect("the broker wrote a log");
        let fresh = tempfile::tempdir().expect("a temporary directory can be created");
        let node = Node::broker(1, controller.address()).in_directory(std::mem::replace(&mut directory, fresh));
        let (left, log) = node.expect_failure();
        directory = left;
        assert!(has_reason(&log), "{log}");
        assert!(has_data(&data));
    };
    expect_failed_start(ORDERS);
    // Without the stored log, the last registration shows the broker's position.
    std::fs::remove_dir_all(data.join("__cluster_metadata-0")).expect("the broker has stored the metadata");
    expect_failed_start(BROKER_EPOCH);
}

#[test]
fn a_broker_serves_with_its_stored_metadata_if_no_controller_responds() {
    let controller = Controller::start("recorded", whole_log(), BROKER_EPOCH);
    let mut broker = Node::broker(1, controller.address()).start();
    assert!(broker.stop().0.success());
    // Nobody listens there.
    broker.restart_with(&[&format!("controller.quorum.bootstrap.servers={}", reserve_address())]);
    let mut client = Client::connect(broker.address());
    let known: MetadataResponse = client.call(&metadata_request(&[&topic_name("orders")]), 12);
    assert_eq!(known.topics[0].partitions[1].leader_id.0, 1);
    assert!(broker.log().contains("serving with the stored metadata"), "{}", broker.log());
    assert!(broker.stop().0.success());
}

#[test]
fn a_broker_does_not_start_with_the_node_id_of_a_controller() {
    // The id of the active controller, and another one from the metadata.
    for id in [3000, 101] {
        let controller = Controller::start("recorded", whole_log(), BROKER_EPOCH);
        let (_, log) = Node::broker(id, controller.address()).expect_failure();
        assert!(log.contains("belongs to a controller of the cluster"), "{log}");
    }
}

#[test]
fn a_broker_does_not_start_if_the_controllers_address_is_a_brokers() {
    let other = Broker::start_ours(&[]);
    let (_, log) = Node::broker(7, other.address()).expect_failure();
    assert!(log.contains("set controller.quorum.bootstrap.servers to the listeners of controllers"), "{log}");
}
