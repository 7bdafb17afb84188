//! Fills a cluster with idle partitions, or a coordinator with offsets.

use kafka_protocol::messages::GroupId;
use kafka_protocol::messages::offset_commit_request::OffsetCommitRequestPartition;

use crate::failover::cluster::{Cluster, ask};
use crate::failover::network::address;
use crate::support::raw::Client;
use crate::support::requests::{Topic, commit_request, create_request, metadata_request, new_name, text, topic_name};

const MANY_PARTITIONS: i32 = 10_000;
const PARTITIONS_PER_TOPIC: i32 = 1_000;
const MANY_GROUPS: usize = 10_000;
const OFFSETS_PER_GROUP: i32 = 100;
/// Each commit waits for its replication. On one connection, Apache Kafka needs ten minutes for all of them.
const CONNECTIONS: usize = 50;

/// Creates idle partitions with three replicas.
pub fn create_many_partitions(cluster: &mut Cluster) {
    for _ in 0..MANY_PARTITIONS / PARTITIONS_PER_TOPIC {
        create_topic(cluster, PARTITIONS_PER_TOPIC);
    }
    cluster.wait_until_settled();
}

/// Commits a million offsets to the partition of `__consumer_offsets` that has the group `neighbor`.
pub fn commit_many_offsets(cluster: &mut Cluster, coordinator: u8, neighbor: &str) {
    let topic = create_topic(cluster, OFFSETS_PER_GROUP);
    cluster.wait_until_settled();
    let offsets_topic = metadata_request(&[&topic_name("__consumer_offsets")]);
    let count = ask(coordinator, &offsets_topic, 12).expect("the broker runs").topics[0].partitions.len() as u32;
    let partition_of = |group: &str| {
        let hash = group.bytes().fold(0i32, |hash, byte| hash.wrapping_mul(31).wrapping_add(byte.into()));
        hash.checked_abs().unwrap_or(0) as u32 % count
    };
    let groups = (0..).map(|number| format!("group-{number}"));
    let groups: Vec<_> =
        groups.filter(|group| partition_of(group) == partition_of(neighbor)).take(MANY_GROUPS).collect();
    std::thread::scope(|scope| {
        for share in groups.chunks(MANY_GROUPS / CONNECTIONS) {
            scope.spawn(|| commit_offsets(coordinator, &topic, share));
        }
    });
}

fn commit_offsets(coordinator: u8, topic: &Topic, groups: &[String]) {
    let mut client = Client::connect(&format!("{}:9092", address(coordinator)));
    for group in groups {
        let mut request = commit_request(&GroupId(text(group)), topic, 0);
        let partition = |index| OffsetCommitRequestPartition::default().with_partition_index(index);
        request.topics[0].partitions = (0..OFFSETS_PER_GROUP).map(partition).collect();
        let committed = client.call(&request, 8).topics.remove(0).partitions;
        assert!(committed.iter().all(|one| one.error_code == 0), "{committed:?}");
    }
}

fn create_topic(cluster: &mut Cluster, partitions: i32) -> Topic {
    let name = new_name();
    let mut request = create_request(&name, partitions, &[]);
    request.topics[0].replication_factor = 3;
    cluster.wait_until("a large topic is created", |_| {
        ask(1, &request, 7);
        ask(1, &metadata_request(&[&name]), 12).is_some_and(|found| found.topics[0].error_code == 0)
    });
    Topic { name, id: Default::default() }
}
