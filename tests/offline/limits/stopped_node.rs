//! `max_size` on a node that returns from maintenance.

use super::limited;
use crate::support::cluster::{Cluster, Node, concurrently};
use crate::support::nodes::{COMBINED_SETTINGS, replicated, wait_until_in_sync, write};
use crate::support::raw::Client;
use crate::support::requests::{Topic, delete_topics, set};
use crate::support::wait_until;
use std::path::Path;

fn names_in(directory: &Path) -> Vec<String> {
    Vec::from_iter(std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()))
}

#[test]
#[ignore = "makes 4,100 changes of the metadata; `.ci/long rounds` runs it"]
fn a_deletion_frees_its_space_although_a_snapshot_has_replaced_its_record() {
    let cluster = Cluster::combined().on_all(COMBINED_SETTINGS);
    let [one, two, mut three] = concurrently([1, 2, 3].map(|id| limited(cluster.node(id))), Node::start);
    let [deleted, kept] = [(); 2].map(|()| replicated(&[&one, &two, &three], 3));
    let has_replica = |data: &Path, topic: &Topic| {
        names_in(data).iter().any(|name| name.starts_with(&format!("{}-", topic.name.as_str())))
    };
    for topic in [&deleted, &kept] {
        write(&[&one, &two, &three], topic, "a record");
    }
    wait_until("the third node has both replicas", || {
        has_replica(&three.data(), &deleted) && has_replica(&three.data(), &kept)
    });
    three.stop();

    let client = &mut Client::connect(one.address());
    delete_topics(client, deleted.name.as_str());
    // The controllers write a snapshot after 2,000 changes, and serve their log from the one before it.
    for change in 0..4100 {
        set(client, &kept, "max.message.bytes", Some(&(1_000_000 + change).to_string()));
    }
    three.restart();
    wait_until_in_sync(&one, &kept, 3);
    wait_until("the replica of the deleted topic is gone", || !has_replica(&three.data(), &deleted));
    assert!(has_replica(&three.data(), &kept));
}
