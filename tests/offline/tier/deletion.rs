//! Retention, deleted records and topics, and the end of tiering: the bucket keeps exactly the objects that are needed.

use std::fs;

use kafka_protocol::ResponseError;

use super::bucket::{Bucket, document};
use super::{
    assert_log, create, create_offloaded, hours_ago, offset, shell, wait_for_log_start, wait_until_healthy,
    write_and_offload, write_at,
};
use crate::support::requests::{fetch, set};
use crate::support::tiered::{EARLIEST_LOCAL, SMALL_SEGMENTS, TIERED, flush, wait_until_offloaded, write};
use crate::support::wait_until;

#[test]
fn retention_and_delete_records_leave_only_the_objects_of_the_manifest() {
    let bucket = Bucket::new();
    let mut broker = bucket.node().start();
    let topic = create(&broker, "events", &TIERED);
    write_at(&broker, &topic, 0..3, hours_ago(2));
    write_and_offload(&broker, &topic, 3..12);
    for (command, start) in [
        ("klamm config set topic events retention.ms=1h", 3),
        ("klamm config set topic events retention.bytes=4500", 5),
        ("klamm topic trim events --before 9 -y", 9),
        ("klamm topic trim events --before end -y", 12),
    ] {
        shell(&broker).output(command);
        bucket.wait_until_swept(&topic, start);
        broker.kill();
        broker.restart();
        assert_log(&broker, &topic, start..12);
        assert_eq!(bucket.objects(&topic).len() as i64, 12 - start);
        let deleted = fetch(&mut broker.client(), 13, &topic, 0, start - 1);
        assert_eq!(deleted.error_code, ResponseError::OffsetOutOfRange.code());
    }
    write_and_offload(&broker, &topic, 12..14);
    assert_log(&broker, &topic, 12..14);
}

#[test]
fn a_deleted_topic_leaves_the_bucket_and_its_successor_stays() {
    let bucket = Bucket::new();
    let mut broker = bucket.backup_node().start();
    let deleted = create_offloaded(&broker, "events", 5);
    shell(&broker).output("klamm topic delete events -y");
    broker.kill();
    broker.restart();
    let topic = create_offloaded(&broker, "events", 2);
    wait_until("the topic's folder is gone", || !bucket.folder(&deleted).parent().unwrap().exists());
    flush(&broker);
    wait_until("one snapshot and one cut are left", || {
        fs::read_dir(bucket.path().join("metadata")).unwrap().count() == 2
    });
    bucket.wait_until_swept(&topic, 0);
    assert_log(&bucket.start_restored(), &topic, 0..2);
}

#[test]
fn a_deletion_that_only_the_metadata_log_has_reaches_the_bucket() {
    let bucket = Bucket::new();
    let mut broker = bucket.backup_node().start();
    let deleted = create_offloaded(&broker, "events", 2);
    let record = bucket.path().join("cluster.json");
    broker.kill();
    let intact = fs::read(&record).unwrap();
    fs::write(&record, "unreadable").unwrap();
    broker.restart();
    shell(&broker).output("klamm topic delete events -y");
    broker.kill();
    fs::write(broker.data().join("klamm.deleted"), "").unwrap();
    fs::write(&record, intact).unwrap();
    broker.restart();
    flush(&broker);
    wait_until("the topic's folder is gone", || !bucket.folder(&deleted).parent().unwrap().exists());
}

#[test]
fn deleted_records_and_topics_keep_their_objects_for_the_delay() {
    let bucket = Bucket::new();
    let broker = bucket.backup_node().env("KLAMM_TIER_DELETE_DELAY", "1d").start();
    let [trimmed, deleted] = ["trimmed", "deleted"].map(|name| create_offloaded(&broker, name, 4));
    shell(&broker).output("klamm topic trim trimmed --before 3 -y; klamm topic delete deleted -y");
    wait_until("the bucket has both deletions", || {
        let record = document(&bucket.path().join("cluster.json"));
        bucket.manifest(&trimmed)["log_start"] == 3 && record["deleted"].as_object().is_some_and(|ids| ids.len() == 1)
    });
    flush(&broker);
    assert_eq!([&trimmed, &deleted].map(|topic| bucket.objects(topic).len()), [4, 4]);

    let restored = bucket.start_restored();
    assert_log(&restored, &trimmed, 3..4);
    assert!(!shell(&restored).output("klamm topic list").contains("deleted"));
}

#[test]
fn a_sweep_deletes_the_part_of_an_interrupted_upload_and_keeps_other_files() {
    let bucket = Bucket::new();
    let broker = bucket.node().start();
    let topic = create_offloaded(&broker, "events", 3);
    let other = bucket.folder(&topic).join("notes.txt");
    fs::write(&other, "notes").unwrap();
    let orphan = bucket.folder(&topic).join(format!("{:020}-{:020}-0123456789abcdef.log", 1, 2));
    fs::write(&orphan, fs::read(bucket.part(&topic, 1)).unwrap()).unwrap();
    bucket.wait_for_sweeps(&topic);
    assert!(other.exists() && !orphan.exists());
    assert_log(&broker, &topic, 0..3);
}

#[test]
fn kip_950_tiering_goes_on_and_off_twice_without_a_gap() {
    let bucket = Bucket::new();
    let mut broker = bucket.node().start();
    let topic = create(&broker, "events", &[SMALL_SEGMENTS]);
    let change = |broker: &_, settings| shell(broker).output(&format!("klamm config set topic events {settings}"));
    let mut start = 0;
    for end in [8, 16] {
        write(&mut broker.client(), &topic, 0, end - 8..end - 2);
        change(&broker, "remote.storage.enable=true local.retention.bytes=1500 retention.bytes=-1");
        wait_until_offloaded(&mut broker.client(), &topic, 0, end - 5);
        bucket.wait_until_swept(&topic, start);
        assert_log(&broker, &topic, start..end - 2);

        change(&broker, "remote.storage.enable=false remote.log.delete.on.disable=true");
        wait_until("the bucket has no records", || bucket.objects(&topic).is_empty());
        broker.kill();
        broker.restart();
        assert_log(&broker, &topic, end - 5..end - 2);

        // Retention passes the end of the manifest.
        write(&mut broker.client(), &topic, 0, end - 2..end);
        change(&broker, "retention.bytes=1");
        start = end - 1;
        wait_for_log_start(&broker, &topic, start);
        set(&mut broker.client(), &topic, "retention.bytes", None);
    }
    assert_log(&broker, &topic, 15..16);
    wait_until_healthy(&broker);
}

#[test]
fn kip_950_without_copying_new_records_stay_local_and_old_ones_readable() {
    let bucket = Bucket::new();
    let broker = bucket.node().start();
    let topic = create_offloaded(&broker, "events", 4);
    let shell = shell(&broker);
    shell.output("klamm config set topic events remote.log.copy.disable=true local.retention.bytes=-2");
    write(&mut broker.client(), &topic, 0, 4..10);
    bucket.wait_for_sweeps(&topic);
    assert_eq!((bucket.objects(&topic).len(), offset(&broker, &topic, EARLIEST_LOCAL)), (4, 4));
    assert_log(&broker, &topic, 0..10);

    shell.output("klamm config set topic events retention.bytes=1500");
    wait_for_log_start(&broker, &topic, 7);
    shell.output("klamm config set topic events remote.log.copy.disable=false local.retention.bytes=0");
    wait_until_offloaded(&mut broker.client(), &topic, 0, 10);
    bucket.wait_until_swept(&topic, 7);
    assert_log(&broker, &topic, 7..10);
}

#[test]
fn the_copy_lag_delays_uploads_and_local_retention_offloads_only_old_records() {
    let bucket = Bucket::new();
    let broker = bucket.node().start();
    let topic = create(&broker, "events", &[TIERED[0], SMALL_SEGMENTS, ("remote.copy.lag.ms", "3600000")]);
    write_at(&broker, &topic, 0..2, hours_ago(2));
    write(&mut broker.client(), &topic, 0, 2..7);
    let assert_settles_at = |uploaded_end: i64, local_start: i64| {
        bucket.wait_for_upload(&topic, uploaded_end);
        bucket.wait_for_sweeps(&topic);
        assert_eq!(bucket.manifest(&topic)["end"], uploaded_end);
        assert_eq!(offset(&broker, &topic, EARLIEST_LOCAL), local_start);
    };
    assert_settles_at(2, 0);

    // It takes three records to reach this size.
    shell(&broker).output("klamm config set topic events remote.copy.lag.bytes=1500 local.retention.ms=3600000");
    assert_settles_at(4, 2);
    assert_log(&broker, &topic, 0..7);
}

#[test]
fn a_sweep_deletes_more_objects_than_one_step_holds() {
    let bucket = Bucket::new();
    let mut broker = bucket.node().start();
    let topic = create_offloaded(&broker, "events", 20);
    broker.stop();
    for number in 0..17_000 {
        let name = format!("{:020}-{:020}-{number:016x}.log", number % 20, number % 20 + 1);
        std::fs::write(bucket.folder(&topic).join(name), "").unwrap();
    }
    broker.restart();
    bucket.wait_for_sweeps(&topic);
    bucket.wait_until_swept(&topic, 0);
    assert_log(&broker, &topic, 0..20);
}
