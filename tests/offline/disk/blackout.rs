//! All nodes of a cluster lose records that groups have read. The groups must get the new records with the same offsets.

use std::fs::{self, File};

use kafka_protocol::messages::{FindCoordinatorRequest, OffsetCommitRequest};

use super::commits::{commit_request, committed};
use crate::support::batch::Batch;
use crate::support::broker::Broker;
use crate::support::cluster::{Cluster, concurrently};
use crate::support::nodes::{create_on, partitions, replicated, wait_until_in_sync, write};
use crate::support::raw::Client;
use crate::support::requests::{Topic, new_name, produce_request, text};
use crate::support::wait_until;

/// Commits at whichever node coordinates the groups, and returns a connection to it.
fn commit(nodes: &[Broker], request: &OffsetCommitRequest) -> Client {
    let version = if request.retention_time_ms > 0 { 4 } else { 7 };
    let mut coordinator = None;
    wait_until("the offset is committed", || {
        nodes[0].client().call(&FindCoordinatorRequest::default().with_key(text("any")), 2);
        coordinator =
            nodes.iter().find(|node| node.client().call(request, version).topics[0].partitions[0].error_code == 0);
        coordinator.is_some()
    });
    coordinator.unwrap().client()
}

fn start_nodes() -> [Broker; 3] {
    let cluster = Cluster::combined().on_all([
        "offsets.topic.num.partitions=1",
        "broker.session.timeout.ms=3000",
        "broker.heartbeat.interval.ms=300",
    ]);
    concurrently([1, 2, 3], |id| cluster.node(id).env("KLAMM_STORAGE_FLUSH_DELAY", "0ms").start())
}

/// The first partition of the topic keeps two records.
fn cut_power(nodes: &mut [Broker], topic: &Topic) {
    nodes.iter().for_each(|node| node.signal(rustix::process::Signal::STOP));
    for node in nodes {
        node.kill();
        let segment = node.data().join(format!("{}-0/{:020}.log", topic.name.as_str(), 0));

        File::options().write(true).open(segment).unwrap().set_len(2 * Batch::of(&["x"]).build().len() as u64).unwrap();
        fs::remove_file(node.data().join("klamm.boot")).unwrap();
    }
}

#[test]
fn no_group_skips_the_records_that_replace_those_which_all_replicas_have_lost() {
    let mut nodes = start_nodes();
    let topic = replicated(&[&nodes[0]], 3);
    let append = |nodes: &[Broker; 3]| {
        nodes.iter().for_each(|node| wait_until_in_sync(node, &topic, 3));
        (0..5).for_each(|_| write(&nodes.each_ref(), &topic, "x"));
    };
    append(&nodes);
    for (group, offset) in [("behind", 1), ("ahead", 5), ("epoch-0", 1), ("beyond", 50)] {
        commit(&nodes, &commit_request(group, &topic, offset));
    }
    commit(&nodes, &commit_request("retained", &topic, 5).with_retention_time_ms(3_600_000));
    cut_power(&mut nodes, &topic);
    concurrently(nodes.each_mut(), Broker::restart);
    append(&nodes);
    let mut late = commit_request("epoch-0", &topic, 5);
    late.topics[0].partitions[0].committed_leader_epoch = 0;
    let client = &mut commit(&nodes, &late);
    assert_eq!(
        ["behind", "ahead", "epoch-0", "retained", "beyond"].map(|group| committed(client, group, &topic)),
        [1, 2, 5, 2, 50]
    );
    let client = &mut commit(&nodes, &commit_request("ahead", &topic, 5));
    assert_eq!(committed(client, "ahead", &topic), 5, "it has read the new records");
}

#[test]
fn an_offset_is_returned_while_its_broker_is_away_and_lowered_when_that_has_lost_records() {
    let mut nodes = start_nodes();
    let topic = create_on(&mut nodes[2].client(), new_name(), &[3]);
    let request = produce_request(9, &topic, &[(0, Batch::of(&["x"]).build())]).with_acks(1);
    let is_appended =
        |node: &Broker| node.client().call(&request, 9).responses[0].partition_responses[0].error_code == 0;
    let append = |node: &Broker| (0..5).for_each(|_| wait_until("a record is appended", || is_appended(node)));
    append(&nodes[2]);
    commit(&nodes, &commit_request("ahead", &topic, 5));
    let other = commit_request("other", &topic, 0);
    // A silent broker keeps a partition without a successor until its session ends.
    nodes[2].signal(rustix::process::Signal::STOP);
    assert_eq!(committed(&mut commit(&nodes[..2], &other), "ahead", &topic), 5);
    cut_power(&mut nodes[2..], &topic);
    wait_until("the partition has no leader", || {
        nodes[..2].iter().all(|node| partitions(&mut node.client(), &topic)[0].leader_id.0 < 0)
    });
    assert_eq!(committed(&mut commit(&nodes[..2], &other), "ahead", &topic), 5);
    nodes[2].restart();
    append(&nodes[2]);
    assert_eq!(committed(&mut commit(&nodes, &other), "ahead", &topic), 2);
}
