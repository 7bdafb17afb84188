//! `klamm tier discard` deletes what the cluster can replace or has given up, and nothing else.

use std::path::Path;

use super::bucket::{Bucket, flip_bit};
use super::{assert_log, claim, create, create_offloaded, wait_for_problem, wait_until_healthy, write_and_offload};
use crate::support::broker::Broker;
use crate::support::requests::set;
use crate::support::tiered::{SMALL_SEGMENTS, TIERED, flush, wait_until_offloaded, write};

#[track_caller]
fn assert_refused(bucket: &Bucket, broker: &Broker, path: &Path, reason: &str) {
    let existed = path.exists();
    let refused = bucket.discard(broker, path, "--yes");
    assert!(refused.code == Some(2) && refused.errors.contains(reason), "{}: {}", path.display(), refused.errors);
    assert_eq!(path.exists(), existed);
}

#[test]
fn the_cluster_replaces_discarded_objects() {
    let bucket = Bucket::new();
    // A sweep would replace them too.
    let mut broker = bucket.backup_node().env("KLAMM_TIER_DELETE_DELAY", "1d").start();
    let offloaded = create_offloaded(&broker, "offloaded", 3);
    let plain = create(&broker, "plain", &[SMALL_SEGMENTS]);
    let tiered = create(&broker, "tiered", &[TIERED[0], SMALL_SEGMENTS]);
    [&plain, &tiered].into_iter().for_each(|topic| write(&mut broker.client(), topic, 0, 0..3));
    flush(&broker);
    broker.stop();
    let record = bucket.path().join("cluster.json");
    let damaged = [record.clone(), bucket.manifest_path(&offloaded), bucket.part(&plain, 1), bucket.part(&tiered, 1)];
    damaged.iter().for_each(|path| drop(flip_bit(path)));
    let problems = bucket.verify(&["--deep"]).output;

    broker.restart();
    for path in &damaged {
        assert!(problems.contains(&bucket.key(path)), "{problems}");
        bucket.discard(&broker, path, "--dry-run").expect_success("a dry run");
        assert!(path.exists());
        bucket.discard(&broker, path, "--yes").expect_success("klamm tier discard");
        if *path == record {
            wait_for_problem(&broker, "no cluster.json");
            claim(&broker);
        }
    }
    flush(&broker);
    bucket.assert_intact();
    write_and_offload(&broker, &offloaded, 3..4);
    set(&mut broker.client(), &tiered, "local.retention.bytes", Some("0"));
    wait_until_offloaded(&mut broker.client(), &tiered, 0, 3);
    flush(&broker);
    let restored = bucket.start_restored();
    assert_log(&restored, &offloaded, 0..4);
    [&plain, &tiered].into_iter().for_each(|topic| assert_log(&restored, topic, 0..3));
}

#[test]
fn a_discarded_index_is_replaced_before_the_command_ends() {
    let bucket = Bucket::new();
    let broker = bucket.backup_node().env("KLAMM_TIER_DELETE_DELAY", "1d").start();
    let topic = create(&broker, "events", &[TIERED[0], SMALL_SEGMENTS]);
    write(&mut broker.client(), &topic, 0, 0..165);
    flush(&broker);
    let index = bucket.objects(&topic).into_iter().find(|name| name.ends_with(".index.json")).unwrap();
    let index = bucket.folder(&topic).join(index);
    flip_bit(&index);

    bucket.discard(&broker, &index, "--yes").expect_success("klamm tier discard");
    bucket.assert_intact();
    set(&mut broker.client(), &topic, "local.retention.bytes", Some("0"));
    wait_until_offloaded(&mut broker.client(), &topic, 0, 165);
    assert_log(&broker, &topic, 0..165);
}

#[test]
fn what_is_in_use_or_would_not_be_replaced_is_refused() {
    let bucket = Bucket::new();
    let mut broker = bucket.backup_node().start();
    let tiered = create_offloaded(&broker, "tiered", 3);
    let plain = create(&broker, "plain", &[]);
    write(&mut broker.client(), &plain, 0, 0..1);
    flush(&broker);
    broker.stop();
    let [only_copy, old_backup] = [bucket.part(&tiered, 1), bucket.part(&plain, 0)];
    drop([flip_bit(&only_copy), flip_bit(&old_backup)]);
    let broker = bucket.node().in_directory(broker.into_directory()).start();
    wait_until_healthy(&broker);

    let refused = |path: &Path, reason| assert_refused(&bucket, &broker, path, reason);
    for intact in [bucket.path().join("cluster.json"), bucket.manifest_path(&tiered), bucket.part(&tiered, 0)] {
        refused(&intact, "not damaged");
    }
    refused(&only_copy, "disk lacks the records");
    refused(&old_backup, "neither tiers nor backs up");
    let folder = bucket.folder(&tiered);
    refused(folder.parent().unwrap(), "klamm topic delete");
    for unknown in [bucket.path().join("topics"), folder.join(".."), folder.join("../0/manifest.json"), folder] {
        refused(&unknown, "no such object");
    }
}

#[test]
fn only_the_cluster_that_has_claimed_the_bucket_can_discard_a_topic_that_it_lacks() {
    let bucket = Bucket::new();
    let mut original = bucket.backup_node().start();
    let kept = create_offloaded(&original, "kept", 2);
    flush(&original);
    let successor = bucket.restored_node();
    let left = bucket.folder(&create_offloaded(&original, "left", 2));
    let left = left.parent().unwrap();
    let successor = successor.start();
    claim(&successor);
    flush(&successor);
    let is_reported = || bucket.verify(&[]).errors.contains("has topic left, which the metadata lacks");
    assert!(is_reported());

    wait_for_problem(&original, "another cluster has claimed it");
    assert_refused(&bucket, &original, left, "does not write to the bucket");
    original.stop();
    let discarded = bucket.discard(&successor, left, "--yes");
    assert!(discarded.succeeded && discarded.errors.contains("lacks topic left"), "{}", discarded.errors);
    assert!(!is_reported());
    wait_until_healthy(&successor);
    bucket.assert_intact();
    assert_log(&successor, &kept, 0..2);
}
