//! Three nodes whose disks hang or are full: the others take over, and the node returns when its disk does.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{
    BrokerId, DeleteRecordsRequest, DescribeQuorumRequest, FindCoordinatorRequest, GroupId, ListOffsetsRequest,
    ProduceResponse, describe_quorum_request,
};
use klamm::internal::config::HostPort;
use klamm::internal::runtime::{Change, Disk, DiskWatcher, Space};
use parking_lot::{Condvar, Mutex};
use tempfile::TempDir;

use super::broker::{InProcess, config};
use crate::support::batch::Batch;
use crate::support::cluster::{Cluster, concurrently};
use crate::support::console::Console;
use crate::support::nodes::klamm;
use crate::support::raw::{Client, decode_response};
use crate::support::requests::{
    Topic, commit_request, create_request_on, fetch, metadata_request, new_name, produce, produce_request, topic_name,
    values,
};
use crate::support::{readiness, wait_until, wait_until_within};

/// Which changes hang.
type Hangs = fn(&Change<'_>) -> bool;

#[derive(Debug, Default)]
struct IllDisk {
    hangs: Mutex<Option<Hangs>>,
    thawed: Condvar,
    hanging: AtomicUsize,
    has_slow_syncs: AtomicBool,
    is_full: AtomicBool,
    refuses_folders: AtomicBool,
}

impl DiskWatcher for IllDisk {
    fn before(&self, change: &Change<'_>) -> io::Result<()> {
        if matches!(change, Change::CreateFolder(_)) && self.refuses_folders.load(Ordering::Relaxed) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        if matches!(change, Change::SyncFile(_)) && self.has_slow_syncs.load(Ordering::Relaxed) {
            std::thread::sleep(Duration::from_millis(250));
        }
        let mut hangs = self.hangs.lock();
        while hangs.is_some_and(|hangs| hangs(change)) {
            self.hanging.fetch_add(1, Ordering::Relaxed);
            self.thawed.wait(&mut hangs);
        }
        Ok(())
    }

    fn space(&self) -> Option<Space> {
        // A little of the reserve is left.
        let free_bytes = if self.is_full.load(Ordering::Relaxed) { 8 << 20 } else { 1 << 39 };
        Some(Space { total_bytes: 1 << 40, free_bytes })
    }
}

struct Node {
    id: i32,
    disk: Arc<IllDisk>,
    broker: InProcess,
    _data: TempDir,
}

impl Node {
    fn client(&self) -> Client {
        Client::connect(self.broker.address())
    }

    fn freeze(&self, hangs: Hangs) {
        *self.disk.hangs.lock() = Some(hangs);
    }

    fn thaw(&self) {
        *self.disk.hangs.lock() = None;
        self.disk.thawed.notify_all();
    }

    fn wait_for_readiness(&self, expected: &str) {
        wait_until(expected, || readiness(&self.broker.console()).contains(expected));
    }

    /// The leader and the ISR of each partition.
    fn partitions(&self, topic: &Topic) -> Vec<(i32, Vec<i32>)> {
        let partitions = self.client().call(&metadata_request(&[&topic.name]), 12).topics.remove(0).partitions;
        let ids = |ids: &[BrokerId]| ids.iter().map(|id| id.0).collect();
        partitions.iter().map(|partition| (partition.leader_id.0, ids(&partition.isr_nodes))).collect()
    }

    fn wait_until_without(&self, topic: &Topic, id: i32) {
        wait_until("the node leads nothing and is in no ISR", || {
            self.partitions(topic).iter().all(|(leader, isr)| ![id, -1].contains(leader) && !isr.contains(&id))
        });
    }

    fn wait_until_in_sync(&self, topic: &Topic) {
        wait_until("all replicas are in sync", || {
            let partitions = self.partitions(topic);
            !partitions.is_empty() && partitions.iter().all(|(_, isr)| isr.len() == 3)
        });
    }

    fn active_controller(&self) -> i32 {
        let log = describe_quorum_request::TopicData::default()
            .with_topic_name(topic_name("__cluster_metadata"))
            .with_partitions(vec![Default::default()]);
        let response = self.client().call(&DescribeQuorumRequest::default().with_topics(vec![log]), 1);
        response.topics.first().map_or(-1, |topic| topic.partitions[0].leader_id.0)
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.thaw();
    }
}

/// Starts three nodes with both roles. No session and no lag ends within a test, so only the nodes themselves can give way.
fn start() -> [Node; 3] {
    let cluster = Cluster::combined().on_all([
        "broker.session.timeout.ms=600000",
        "replica.lag.time.max.ms=600000",
        "controller.quorum.fetch.timeout.ms=1000",
        "offsets.topic.num.partitions=1",
    ]);
    concurrently([1, 2, 3], |id| {
        let data = tempfile::tempdir_in(super::memory_directory()).expect("a temporary directory can be made");
        let settings = cluster.node(id).settings();
        let disk = Arc::new(IllDisk::default());
        let mut config = config(data.path(), &settings.iter().map(String::as_str).collect::<Vec<_>>());
        config.admin.listen = Some(HostPort { host: "127.0.0.1".into(), port: 0 });
        config.boot_id = Some(format!("machine-{id}"));
        Node { id, broker: InProcess::start(config, Disk::watched(disk.clone())), disk, _data: data }
    })
}

/// Creates a topic whose partitions have these leaders, and writes "first" to each.
fn create(nodes: &[Node; 3], leaders: &[i32]) -> Topic {
    let replicas: Vec<_> = leaders.iter().map(|leader| [0, 1, 2].map(|next| (leader + next - 1) % 3 + 1)).collect();
    let replicas: Vec<_> = replicas.iter().map(|ids| &ids[..]).collect();
    let request = create_request_on(&new_name(), &replicas, &[("min.insync.replicas", "2")]);
    let created = nodes[0].client().call(&request, 7).topics.remove(0);
    assert_eq!(created.error_code, 0, "{:?}", created.error_message);
    let topic = Topic { name: created.name, id: created.topic_id };
    nodes.iter().for_each(|node| node.wait_until_in_sync(&topic));
    write(nodes, &nodes[0], &topic, "first");
    topic
}

/// Writes a record with `acks=all` to each partition, at the leader that `guide` names.
fn write(nodes: &[Node; 3], guide: &Node, topic: &Topic, value: &str) {
    for index in 0..guide.partitions(topic).len() {
        wait_until("a record is acknowledged", || {
            let leader = &nodes[guide.partitions(topic)[index].0 as usize - 1];
            produce(&mut leader.client(), 9, topic, index as i32, Batch::of(&[value]).build()).error_code == 0
        });
    }
}

#[test]
fn an_active_controller_whose_disk_hangs_responds_resigns_and_hands_over_its_partitions() {
    let nodes = start();
    let active = nodes[0].active_controller();
    let (ill, healthy) = (&nodes[active as usize - 1], &nodes[active as usize % 3]);
    let topic = create(&nodes, &[ill.id, ill.id, ill.id, healthy.id]);
    ill.freeze(|_| true);
    // More appends than workers, some of which wait for the lock of another one.
    let mut producers = [0, 1, 2, 0, 1, 2].map(|index| {
        let mut client = ill.client();
        client.send(&produce_request(9, &topic, &[(index, Batch::of(&["lost"]).build())]).with_acks(1), 9);
        client
    });
    let request = produce_request(9, &topic, &[(3, Batch::of(&["second"]).build())]).with_acks(1);
    assert_eq!(healthy.client().call(&request, 9).responses[0].partition_responses[0].error_code, 0);
    wait_until("several appends hang", || ill.disk.hanging.load(Ordering::Relaxed) >= 3);
    assert_eq!(ill.partitions(&topic).len(), 4, "Metadata needs no disk");

    ill.wait_for_readiness("does not respond");
    healthy.wait_until_without(&topic, ill.id);
    assert_ne!(healthy.active_controller(), ill.id);
    wait_until("the node sends clients on", || ill.partitions(&topic).iter().all(|(leader, _)| *leader != ill.id));
    write(&nodes, healthy, &topic, "third");

    // Each producer was disconnected or refused.
    for frame in producers.iter_mut().filter_map(Client::receive_frame) {
        let (_, response) = decode_response::<ProduceResponse>(frame, 9);
        assert_eq!(response.responses[0].partition_responses[0].error_code, ResponseError::NotLeaderOrFollower.code());
    }

    ill.thaw();
    ill.wait_for_readiness("is ready");
    healthy.wait_until_in_sync(&topic);
}

#[test]
fn a_voter_whose_disk_hangs_does_not_count_for_the_removal_of_another() {
    let mut nodes = start();
    let active = nodes[0].active_controller();
    nodes.rotate_left(active as usize - 1);
    let [active, other, ill] = &nodes;
    ill.freeze(|_| true);
    let id = other.id.to_string();
    wait_until("the removal is refused", || {
        let removal = klamm(&["cluster", "remove-controller", &id, "-b", active.broker.address()]);
        removal.errors.contains("too few of the other voters respond")
    });
    ill.thaw();
}

#[test]
fn a_node_whose_syncs_hang_gives_way_although_its_writes_succeed() {
    let nodes = start();
    let topic = create(&nodes, &[1, 2]);
    nodes[0].freeze(|change| matches!(change, Change::SyncFile(_) | Change::SyncFolder(_) | Change::SyncFileSystem));
    write(&nodes, &nodes[1], &topic, "second");
    nodes[1].wait_until_without(&topic, 1);
    write(&nodes, &nodes[1], &topic, "third");
}

#[test]
fn a_node_with_a_slow_disk_leaves_the_isrs_that_can_spare_it_and_health_names_it() {
    let nodes = start();
    let request = create_request_on(&new_name(), &[&[3, 1, 2], &[1, 3, 2]], &[("flush.messages", "1")]);
    let created = nodes[0].client().call(&request, 7).topics.remove(0);
    let synced = Topic { name: created.name, id: created.topic_id };
    let request = create_request_on(&new_name(), &[&[1, 2, 3]], &[("min.insync.replicas", "3")]);
    let created = nodes[0].client().call(&request, 7).topics.remove(0);
    let strict = Topic { name: created.name, id: created.topic_id };
    nodes.iter().for_each(|node| node.wait_until_in_sync(&strict));
    nodes[2].disk.has_slow_syncs.store(true, Ordering::Relaxed);
    wait_until_within(Duration::from_secs(30), "the node gives way", || {
        write(&nodes, &nodes[0], &synced, "slow");
        nodes[0].partitions(&synced).iter().all(|(_, isr)| !isr.contains(&3))
    });
    write(&nodes, &nodes[0], &strict, "on all three");
    let health = klamm(&["cluster", "health", "-b", nodes[0].broker.address()]);
    assert!(health.code == Some(1) && health.output.starts_with("broker 3 has"), "{}", health.output);
    assert!(health.output.contains("slow disk"), "{}", health.output);
    nodes[2].disk.has_slow_syncs.store(false, Ordering::Relaxed);
}

#[test]
fn a_full_node_leaves_the_isrs_and_returns_and_consumers_continue_if_all_are_full() {
    let nodes = start();
    let topic = create(&nodes, &[1, 2, 3]);
    let group = GroupId(new_name().0);
    let find = FindCoordinatorRequest::default().with_coordinator_keys(vec![group.0.clone()]);
    wait_until("the group has a coordinator", || nodes[0].client().call(&find, 4).coordinators[0].error_code == 0);
    nodes[1].disk.is_full.store(true, Ordering::Relaxed);
    nodes[0].wait_until_without(&topic, 2);
    nodes[1].wait_for_readiness("the disk is full");
    write(&nodes, &nodes[0], &topic, "second");
    nodes[1].disk.is_full.store(false, Ordering::Relaxed);
    nodes[1].wait_for_readiness("is ready");
    nodes[0].wait_until_in_sync(&topic);

    nodes.iter().for_each(|node| node.disk.is_full.store(true, Ordering::Relaxed));
    wait_until("the spare replicas have left", || nodes[0].partitions(&topic).iter().all(|(_, isr)| isr.len() == 2));
    for index in 0..3 {
        let latest = ListOffsetsPartition::default().with_partition_index(index).with_timestamp(-1);
        let latest = ListOffsetsTopic::default().with_name(topic.name.clone()).with_partitions(vec![latest]);
        let latest = ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_topics(vec![latest]);
        wait_until("the leader serves all records", || {
            let mut leader = nodes[nodes[0].partitions(&topic)[index as usize].0 as usize - 1].client();
            let end = leader.call(&latest, 7).topics[0].partitions[0].offset;
            end == 2 && values(&fetch(&mut leader, 12, &topic, index, 0)) == ["first", "second"]
        });
    }
    nodes[nodes[0].partitions(&topic)[0].0 as usize - 1].wait_for_readiness("is ready");
    wait_until("an offset is committed", || {
        let commit = commit_request(&group, &topic, 2);
        nodes.iter().any(|node| node.client().call(&commit, 8).topics[0].partitions[0].error_code == 0)
    });
}

#[test]
fn a_replica_whose_folder_did_not_fit_catches_up_without_a_change_of_metadata() {
    let nodes = start();
    nodes[1].disk.refuses_folders.store(true, Ordering::Relaxed);
    let request = create_request_on(&new_name(), &[&[1, 2, 3]], &[("min.insync.replicas", "2")]);
    let created = nodes[0].client().call(&request, 7).topics.remove(0);
    assert_eq!(created.error_code, 0, "{:?}", created.error_message);
    let topic = Topic { name: created.name, id: created.topic_id };
    wait_until("the replica has left the ISR", || {
        nodes.iter().all(|node| node.partitions(&topic).iter().any(|(_, isr)| !isr.contains(&2)))
    });
    write(&nodes, &nodes[0], &topic, "first");
    nodes[1].disk.refuses_folders.store(false, Ordering::Relaxed);
    nodes[0].wait_until_in_sync(&topic);
}

#[test]
fn a_full_node_that_has_left_the_isr_deletes_the_records_that_its_leader_deletes() {
    let nodes = start();
    let topic = create(&nodes, &[1]);
    let on_follower = || fetch(&mut nodes[1].client(), 12, &topic, 0, 1);
    wait_until("the follower has the high watermark", || on_follower().high_watermark == 1);
    nodes[1].disk.is_full.store(true, Ordering::Relaxed);
    nodes[0].wait_until_without(&topic, 2);
    write(&nodes, &nodes[0], &topic, "second");

    let to_end = DeleteRecordsPartition::default().with_offset(2);
    let to_end = DeleteRecordsTopic::default().with_name(topic.name.clone()).with_partitions(vec![to_end]);
    // Without a timeout, the leader does not wait for its followers.
    nodes[0].client().call(&DeleteRecordsRequest::default().with_topics(vec![to_end]), 2);
    wait_until("the follower has deleted its record", || {
        let found = fetch(&mut nodes[1].client(), 12, &topic, 0, 0);
        found.error_code == ResponseError::OffsetOutOfRange.code()
    });
}

#[test]
fn a_single_broker_answers_health_checks_and_scrapes_while_its_disk_holds_all_workers() {
    let (data, disk) = (crate::support::files::memory_directory::make(), Arc::new(IllDisk::default()));
    let mut config = config(data.path(), &[]);
    config.admin.listen = Some(HostPort { host: "127.0.0.1".into(), port: 0 });
    let node = Node { id: 1, broker: InProcess::start(config, Disk::watched(disk.clone())), disk, _data: data };
    let mut producers = [(); 8].map(|()| node.client());
    let topic = Topic::create(&mut producers[0], 8, &[]);
    (0..8).for_each(|index| drop(produce(&mut producers[0], 9, &topic, index, Batch::of(&["first"]).build())));
    let metrics = || Console::at(&node.broker.console()).get("/metrics").1;
    assert!(metrics().contains("\nklamm_stalled 0\n"));

    node.freeze(|_| true);
    for (index, producer) in (0..).zip(&mut producers) {
        producer.send(&produce_request(9, &topic, &[(index, Batch::of(&["second"]).build())]), 9);
    }
    node.wait_for_readiness("does not respond");
    assert!(metrics().contains("\nklamm_stalled 1\n"));
    node.thaw();
    node.wait_for_readiness("is ready");
}
