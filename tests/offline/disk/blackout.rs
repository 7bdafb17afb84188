//! All nodes of a cluster lose records that groups have read. The groups must get the new records with the same offsets.

use std::fs::{self, File};

use kafka_protocol::messages::{FindCoordinatorRequest, OffsetCommitRequest};

use super::commits::{commit_request, committed};
use crate::support::batch::Batch;
use crate::support::broker::Broker;
use crate::support::cluster::{Cluster, concurrently};
use crate::support::nodes::{replicated, wait_until_in_sync, write};
use crate::support::raw::Client;
use crate::support::requests::text;
use crate::support::wait_until;

/// Commits at whichever node coordinates the groups, and returns a connection to it.
fn commit(nodes: &[Broker; 3], request: &OffsetCommitRequest) -> Client {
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

#[test]
fn no_group_skips_the_records_that_replace_those_which_all_replicas_have_lost() {
    let cluster = Cluster::combined().on_all([
        "offsets.topic.num.partitions=1",
        "broker.session.timeout.ms=3000",
        "broker.heartbeat.interval.ms=300",
    ]);
    let mut nodes = concurrently([1, 2, 3], |id| cluster.node(id).env("KLAMM_STORAGE_FLUSH_DELAY", "0ms").start());
    let topic = replicated(&[&nodes[0]], 3);
    let append = |nodes: &[Broker; 3]| {
        nodes.iter().for_each(|node| wait_until_in_sync(node, &topic, 3));
        (0..5).for_each(|_| write(&nodes.each_ref(), &topic, "x"));
    };
    append(&nodes);
    for (group, offset) in [("behind", 1), ("ahead", 5), ("survivor", 1), ("beyond", 50)] {
        commit(&nodes, &commit_request(group, &topic, offset));
    }
    commit(&nodes, &commit_request("retained", &topic, 5).with_retention_time_ms(3_600_000));
    nodes.iter().for_each(|node| node.signal(rustix::process::Signal::STOP));
    for node in &mut nodes {
        node.kill();
        let segment = node.data().join(format!("{}-0/{:020}.log", topic.name.as_str(), 0));
        File::options().write(true).open(segment).unwrap().set_len(2 * Batch::of(&["x"]).build().len() as u64).unwrap();
        fs::remove_file(node.data().join("klamm.boot")).unwrap();
    }
    concurrently(nodes.each_mut(), Broker::restart);
    append(&nodes);
    let mut late = commit_request("survivor", &topic, 5);
    late.topics[0].partitions[0].committed_leader_epoch = 0;
    let client = &mut commit(&nodes, &late);
    assert_eq!(
        ["behind", "ahead", "survivor", "retained", "beyond"].map(|group| committed(client, group, &topic)),
        [1, 2, 2, 2, 50]
    );
    let client = &mut commit(&nodes, &commit_request("ahead", &topic, 5));
    assert_eq!(committed(client, "ahead", &topic), 5, "it has read the new records");
}
