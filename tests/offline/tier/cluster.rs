//! Tiered partitions with replicas, and the restore of a whole cluster.

use kafka_protocol::messages::ElectLeadersRequest;

use super::bucket::{Bucket, flip_bit, in_memory, put};
use super::{assert_log, claim, consume, hours_ago, offset, shell, wait_until_healthy, write_and_offload, write_at};
use crate::support::batch::Batch;
use crate::support::broker::Broker;
use crate::support::cluster::{CONTROLLER, Cluster, concurrently};
use crate::support::files::cleaner::segments;
use crate::support::files::directory::LATEST;
use crate::support::nodes::{COMBINED_SETTINGS, id_of, partitions, quick_cluster, reassign, wait_until_in_sync};
use crate::support::requests::{Topic, create_request_on, new_producer, produce_at, set, topic_name};
use crate::support::tiered::{
    LATEST_TIERED, SMALL_SEGMENTS, TIERED, flush, list_offset, value, wait_until_offloaded, with_backup, with_bucket,
    write,
};
use crate::support::wait_until;

/// Starts a controller and the brokers 1 and 2.
fn start(bucket: &Bucket) -> [Broker; 3] {
    let cluster = quick_cluster().on_brokers(["replica.fetch.backoff.ms=50", "replica.fetch.wait.max.ms=50"]);
    let controller = in_memory(cluster.node(CONTROLLER)).start();
    let [one, two] = concurrently([1, 2], |id| with_bucket(in_memory(cluster.node(id)), &bucket.url()).start());
    wait_until_healthy(&one);
    [controller, one, two]
}

/// Creates a topic with one partition. The broker must be its first replica.
pub fn create_on(leader: &Broker, name: &str, replicas: &[i32], settings: &[(&str, &str)]) -> Topic {
    let name = topic_name(name);
    let created = leader.client().call(&create_request_on(&name, &[replicas], settings), 7).topics.remove(0);
    assert_eq!(created.error_code, 0, "{:?}", created.error_message);
    let topic = Topic { name, id: created.topic_id };
    assert_eq!(offset(leader, &topic, LATEST), 0);
    topic
}

/// Gives a partition the replicas 1 to `count`, and waits until all are in sync and this broker leads it.
fn elect(leader: &Broker, topic: &Topic, count: i32) {
    let id = id_of(leader);
    let mut replicas = Vec::from_iter(1..=count);
    replicas.sort_by_key(|replica| *replica != id);
    let mut client = leader.client();
    reassign(&mut client, topic, &replicas);
    wait_until_in_sync(leader, topic, count as usize);
    wait_until("the broker leads the partition", || {
        client.call(&ElectLeadersRequest::default().with_topic_partitions(None), 2);
        list_offset(&mut client, topic, 0, LATEST).is_ok()
    });
}

fn wait_for_local_start(broker: &Broker, topic: &Topic, start: i64) {
    wait_until(&format!("the first segment begins at {start}"), || {
        segments(&broker.data(), topic).first() == Some(&start)
    });
}

#[test]
fn kip_1023_a_new_replica_skips_the_records_in_the_bucket_and_serves_them_after_a_failover() {
    let bucket = Bucket::new();
    let [_controller, mut one, two] = start(&bucket);
    let topic = create_on(&one, "events", &[1], &[TIERED[0], SMALL_SEGMENTS, ("local.retention.bytes", "3000")]);
    let idempotent = Batch::of(&[&value(0)]).by(new_producer(&mut one.client()), 0, 0).build();
    produce_at(&mut one.client(), &topic, 0, idempotent.clone(), 0);
    write(&mut one.client(), &topic, 0, 1..10);
    wait_until_offloaded(&mut one.client(), &topic, 0, 5);
    bucket.wait_for_upload(&topic, 9);
    elect(&one, &topic, 2);
    assert_eq!(segments(&two.data(), &topic), [9]);

    write(&mut one.client(), &topic, 0, 10..12);
    one.kill();
    assert_log(&two, &topic, 0..12);
    produce_at(&mut two.client(), &topic, 0, idempotent, 0);
    write(&mut two.client(), &topic, 0, 12..20);
    wait_until_offloaded(&mut two.client(), &topic, 0, 15);

    // Its log ends before the first local record of the leader.
    one.restart();
    elect(&one, &topic, 2);
    assert_log(&one, &topic, 0..20);
    bucket.wait_until_swept(&topic, 0);
    wait_until_healthy(&one);
}

#[test]
fn retention_counts_each_record_once_whichever_replica_leads() {
    let bucket = Bucket::new();
    let [_controller, one, two] = start(&bucket);
    // Twelve records are 60% of the limit, and the disks have ten of them.
    let settings = [TIERED[0], SMALL_SEGMENTS, ("retention.bytes", "13400"), ("local.retention.bytes", "6500")];
    let topic = create_on(&one, "events", &[1, 2], &settings);
    write_at(&one, &topic, 0..1, hours_ago(2));
    write(&mut one.client(), &topic, 0, 1..12);
    wait_for_local_start(&one, &topic, 2);
    wait_for_local_start(&two, &topic, 2);
    for leader in [&two, &one, &two, &one] {
        elect(leader, &topic, 2);
        let epoch = partitions(&mut leader.client(), &topic)[0].leader_epoch;
        wait_until("the leader has written the manifest", || bucket.manifest(&topic)["leader_epoch"] == epoch);
    }
    bucket.wait_for_sweeps(&topic);
    assert_log(&one, &topic, 0..12);

    set(&mut one.client(), &topic, "retention.ms", Some("3600000"));
    elect(&two, &topic, 2);
    bucket.wait_until_swept(&topic, 1);
    assert_log(&two, &topic, 1..12);

    write(&mut two.client(), &topic, 0, 12..25);
    elect(&one, &topic, 2);
    bucket.wait_until_swept(&topic, 5);
    assert_log(&one, &topic, 5..25);
    elect(&two, &topic, 2);
    assert_log(&two, &topic, 5..25);
}

#[test]
fn a_new_leader_continues_the_upload_in_the_middle_of_its_segment() {
    let bucket = Bucket::new();
    let [_controller, mut one, two] = start(&bucket);
    let topic = create_on(&one, "events", &[1], &[SMALL_SEGMENTS]);
    write(&mut one.client(), &topic, 0, 0..4);
    set(&mut one.client(), &topic, SMALL_SEGMENTS.0, None);
    elect(&one, &topic, 2);
    set(&mut one.client(), &topic, "remote.storage.enable", Some("true"));
    wait_until("the closed segments are uploaded", || bucket.manifest(&topic)["end"].as_i64() >= Some(3));
    write(&mut one.client(), &topic, 0, 4..6);
    assert_eq!(segments(&one.data(), &topic), [0, 1, 2, 3]);
    assert_eq!(segments(&two.data(), &topic), [0]);
    let uploaded = bucket.objects(&topic);
    one.stop();

    assert_log(&two, &topic, 0..6);
    set(&mut two.client(), &topic, "local.retention.bytes", Some("0"));
    wait_until_offloaded(&mut two.client(), &topic, 0, 6);
    bucket.wait_until_swept(&topic, 0);
    assert!(bucket.objects(&topic).is_superset(&uploaded), "the parts of the former leader stay");
    assert_log(&two, &topic, 0..6);
    bucket.assert_intact();
}

#[test]
fn an_unclean_leader_behind_the_manifest_sets_the_later_records_aside() {
    let bucket = Bucket::new();
    let [_controller, mut one, mut two] = start(&bucket);
    let topic = create_on(&one, "events", &[1, 2], &[TIERED[0], TIERED[1]]);
    write_and_offload(&one, &topic, 0..3);
    wait_for_local_start(&two, &topic, 3);
    // The log of the follower will end within a part.
    shell(&one).output("klamm config set topic events local.retention.bytes=-2");
    bucket.wait_for_sweeps(&topic);
    write(&mut one.client(), &topic, 0, 3..5);
    two.stop();
    produce_at(&mut one.client(), &topic, 0, Batch::of(&["lost"; 4]).build(), 5);
    set(&mut one.client(), &topic, "local.retention.bytes", Some("0"));
    wait_until_offloaded(&mut one.client(), &topic, 0, 9);
    let lost = bucket.part(&topic, 3);
    one.stop();

    two.restart();
    shell(&two).output("klamm cluster elect events -y");
    assert_log(&two, &topic, 0..5);
    write_and_offload(&two, &topic, 5..12);
    assert_log(&two, &topic, 0..12);
    one.restart();
    elect(&one, &topic, 2);
    assert_log(&one, &topic, 0..12);
    bucket.wait_for_sweeps(&topic);
    assert!(bucket.has_set_aside(&topic) && lost.exists());
    bucket.assert_intact();

    shell(&one).output("klamm topic trim events --before end -y");
    bucket.wait_until_swept(&topic, 12);
}

#[test]
fn a_group_continues_in_a_cluster_that_was_restored_after_the_loss_of_all_disks() {
    let bucket = Bucket::new();
    let new_cluster = || Cluster::combined().on_all(COMBINED_SETTINGS).on_all(["replica.fetch.backoff.ms=50"]);
    let node = |cluster: &Cluster, id| {
        with_backup(in_memory(cluster.node(id)), &bucket.url()).env("KLAMM_TIER_INTERVAL", "250ms")
    };
    let cluster = new_cluster();
    let nodes = concurrently([1, 2, 3], |id| node(&cluster, id).start());
    let tiered = create_on(&nodes[1], "tiered", &[2, 3, 1], &TIERED);
    let plain = create_on(&nodes[2], "plain", &[3, 1, 2], &[("min.insync.replicas", "2")]);
    for (leader, topic) in [(&nodes[1], &tiered), (&nodes[2], &plain)] {
        write(&mut leader.client(), topic, 0, 0..3);
        assert_eq!(consume(leader, "billing", &topic.name), [0, 1, 2]);
        write(&mut leader.client(), topic, 0, 3..5);
    }
    flush(&nodes[0]);
    drop(nodes);

    let (directory, restored) = bucket.restore(&[]);
    let last_steps = ["broker ''", "topic plain"].map(|what| format!("klamm config set {what} min.insync.replicas=2"));
    assert!(restored.succeeded && last_steps.iter().all(|step| restored.errors.contains(step)), "{}", restored.errors);
    let mut single = bucket.backup_node().in_directory(directory).start();
    claim(&single);
    single.stop();
    let cluster = new_cluster();
    let one = node(&cluster, 1).in_directory(single.into_directory()).start();
    let [two, three] = concurrently([2, 3], |id| node(&cluster, id).start());
    shell(&one).output(&format!("klamm cluster rebalance --replicas 3 --yes; {}", last_steps.join("; ")));
    for (leader, topic) in [(&two, &tiered), (&three, &plain)] {
        wait_until_in_sync(leader, topic, 3);
        elect(leader, topic, 3);
        write(&mut leader.client(), topic, 0, 5..7);
        assert_eq!(consume(leader, "billing", &topic.name), [3, 4, 5, 6]);
        assert_log(leader, topic, 0..7);
    }
    flush(&three);
    bucket.assert_intact();
}

#[test]
fn the_end_of_tiering_moves_the_log_start_only_once() {
    let bucket = Bucket::new();
    let [_controller, one, two] = start(&bucket);
    let topic = create_on(&one, "events", &[1], &[TIERED[0], SMALL_SEGMENTS]);
    write(&mut one.client(), &topic, 0, 0..6);
    bucket.wait_for_upload(&topic, 5);
    // The bucket has the manifest before the leader has seen its upload succeed.
    wait_until("the leader reports the upload", || offset(&one, &topic, LATEST_TIERED) >= 4);
    elect(&one, &topic, 2);
    wait_for_local_start(&two, &topic, 5);
    shell(&one).output("klamm config set topic events remote.storage.enable=false remote.log.delete.on.disable=true");
    wait_until("tiering has ended", || bucket.manifest(&topic)["has_ended"] == true);
    elect(&two, &topic, 2);
    bucket.wait_for_sweeps(&topic);
    assert_log(&two, &topic, 0..6);
}

#[test]
fn the_only_replica_continues_after_the_bucket_when_its_disk_is_lost() {
    let bucket = Bucket::new();
    let [_controller, one, mut two] = start(&bucket);
    let topic = create_on(&two, "events", &[2], &TIERED);
    write_and_offload(&two, &topic, 0..3);
    two.kill();
    two.wipe();
    let intact = flip_bit(&bucket.manifest_path(&topic));
    two.restart();
    shell(&one).run("klamm cluster elect events -y");
    wait_until("the leader waits", || shell(&one).run("klamm cluster health").output.contains("waits for the bucket"));
    assert!(list_offset(&mut two.client(), &topic, 0, LATEST).is_err());

    put(&bucket.manifest_path(&topic), &intact);
    assert_log(&two, &topic, 0..3);
    write_and_offload(&two, &topic, 3..5);
    assert!(!bucket.has_set_aside(&topic));
}
