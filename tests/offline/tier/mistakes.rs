//! Mistakes of an operator after which the bucket has the only copy.

use std::fs;

use super::bucket::Bucket;
use super::{
    assert_log, claim, create, create_offloaded, shell, wait_for_problem, wait_until_healthy, write_and_offload,
};
use crate::support::batch::Batch;
use crate::support::broker::DATA;
use crate::support::files::directory::copy;
use crate::support::files::memory_directory;
use crate::support::requests::produce_at;
use crate::support::tiered::{SMALL_SEGMENTS, flush, wait_until_offloaded, write};

#[test]
fn an_old_metadata_log_deletes_no_topic_from_the_bucket() {
    let bucket = Bucket::new();
    let mut broker = bucket.backup_node().start();
    let early = create_offloaded(&broker, "early", 1);
    broker.stop();
    let metadata = broker.data().join("__cluster_metadata-0");
    let saved = broker.directory().join("saved");
    copy(&metadata, &saved);
    broker.restart();
    let late = create_offloaded(&broker, "late", 3);
    flush(&broker);
    broker.stop();
    fs::remove_dir_all(&metadata).unwrap();
    copy(&saved, &metadata);
    // Earlier versions have not written this file, which would stop the start.
    fs::remove_file(broker.data().join("klamm.applied")).unwrap();

    broker.restart();
    wait_for_problem(&broker, "has topic late, which this cluster lacks");
    claim(&broker);
    claim(&broker);
    bucket.wait_for_sweeps(&early);
    let (directory, restored) = bucket.restore(&["--before-claim=2"]);
    restored.expect_success("klamm restore");
    assert_log(&bucket.backup_node().in_directory(directory).start(), &late, 0..3);
}

#[test]
fn parts_without_a_manifest_are_restored_and_continued() {
    let bucket = Bucket::new();
    let broker = bucket.backup_node().start();
    let topic = create_offloaded(&broker, "events", 2);
    flush(&broker);
    drop(broker);
    let part = bucket.part(&topic, 1);
    fs::remove_file(bucket.manifest_path(&topic)).unwrap();

    let broker = bucket.backup_node().in_directory(bucket.restore(&["--partial"]).0).start();
    assert_log(&broker, &topic, 0..2);
    claim(&broker);
    write_and_offload(&broker, &topic, 2..4);
    bucket.wait_for_sweeps(&topic);
    assert!(part.exists());
    assert_log(&broker, &topic, 0..4);
}

#[test]
fn the_records_of_a_copy_are_not_served_for_others_with_the_same_epoch_and_offsets() {
    let bucket = Bucket::new();
    let mut original = bucket.backup_node().start();
    let topic = create_offloaded(&original, "events", 2);
    original.stop();
    let directory = memory_directory::make();
    copy(&original.data(), &directory.path().join(DATA));
    original.restart();
    write_and_offload(&original, &topic, 2..4);
    original.stop();

    let other = bucket.backup_node().in_directory(directory).start();
    produce_at(&mut other.client(), &topic, 0, Batch::of(&["mistake"; 2]).build(), 2);
    claim(&other);
    wait_until_offloaded(&mut other.client(), &topic, 0, 4);
    drop(other);

    original.restart();
    assert_log(&original, &topic, 0..4);
    claim(&original);
    flush(&original);
    assert_log(&bucket.start_restored(), &topic, 0..4);
}

#[test]
fn a_flush_repairs_the_manifest_of_an_idle_partition() {
    let bucket = Bucket::new();
    let broker = bucket.backup_node().env("KLAMM_TIER_DELETE_DELAY", "1d").start();
    let topic = create_offloaded(&broker, "events", 2);
    flush(&broker);
    fs::remove_file(bucket.manifest_path(&topic)).unwrap();
    flush(&broker);
    drop(broker);
    assert_log(&bucket.start_restored(), &topic, 0..2);
}

#[test]
fn lost_segments_return_from_the_backup_even_without_their_epochs() {
    let bucket = Bucket::new();
    let mut broker = bucket.backup_node().start();
    let topic = create(&broker, "events", &[SMALL_SEGMENTS]);
    write(&mut broker.client(), &topic, 0, 0..3);
    flush(&broker);
    broker.stop();
    let remove_first = format!("rm {:?}/events-0/{:020}.*", broker.data(), 0);
    for _ in 0..2 {
        shell(&broker).output(&remove_first);
        broker.restart();
        assert!(broker.log().contains("lacks the segments with offsets 0 to 0"));
        wait_until_healthy(&broker);
        assert_log(&broker, &topic, 0..3);
        broker.stop();
    }
    assert_log(&bucket.start_restored(), &topic, 0..3);
    shell(&broker).output(&remove_first);
    fs::remove_file(broker.data().join("events-0/leader-epoch-checkpoint")).unwrap();
    broker.restart();
    wait_until_healthy(&broker);
    assert_log(&broker, &topic, 0..3);
}
