//! `klamm tier discard` deletes what the cluster can replace or has given up, and nothing else.

use std::path::Path;

use super::bucket::{Bucket, flip_bit};
use super::{assert_log, claim, create, create_offloaded, wait_for_problem, wait_until_healthy, write_and_offload};
use crate::support::files::directory::contents;
use crate::support::tiered::{SMALL_SEGMENTS, flush, write};
use crate::support::wait_until;

#[track_caller]
fn assert_refused(bucket: &Bucket, path: &Path, reason: &str) {
    let refused = bucket.discard(path, "--yes");
    assert!(refused.code == Some(2) && refused.errors.contains(reason), "{}: {}", path.display(), refused.errors);
}

#[test]
fn the_cluster_replaces_discarded_objects() {
    let bucket = Bucket::new();
    let mut broker = bucket.backup_node().start();
    let tiered = create_offloaded(&broker, "tiered", 3);
    let plain = create(&broker, "plain", &[SMALL_SEGMENTS]);
    write(&mut broker.client(), &plain, 0, 0..3);
    flush(&broker);
    broker.stop();
    let damaged = [bucket.path().join("cluster.json"), bucket.manifest_path(&tiered), bucket.part(&plain, 1)];
    damaged.iter().for_each(|path| drop(flip_bit(path)));
    let problems = bucket.verify(&["--deep"]).output;

    broker.restart();
    for path in &damaged {
        assert!(problems.contains(path.strip_prefix(bucket.path()).unwrap().to_str().unwrap()), "{problems}");
        bucket.discard(path, "--dry-run").expect_success("a dry run");
        assert!(path.exists());
        bucket.discard(path, "--yes").expect_success("klamm tier discard");
    }
    wait_for_problem(&broker, "no cluster.json");
    claim(&broker);
    wait_until("the bucket is intact", || bucket.verify(&["--deep"]).succeeded);
    write_and_offload(&broker, &tiered, 3..4);
    flush(&broker);
    let restored = bucket.start_restored();
    assert_log(&restored, &tiered, 0..4);
    assert_log(&restored, &plain, 0..3);
}

#[test]
fn what_is_in_use_or_the_only_copy_is_refused() {
    for has_backup in [false, true] {
        let bucket = Bucket::new();
        let mut broker = if has_backup { bucket.backup_node() } else { bucket.node() }.start();
        let topic = create_offloaded(&broker, "events", 3);
        broker.stop();
        flip_bit(&bucket.part(&topic, 1));
        let before = contents(&bucket.path());

        for intact in [bucket.path().join("cluster.json"), bucket.manifest_path(&topic), bucket.part(&topic, 0)] {
            assert_refused(&bucket, &intact, "not damaged");
        }
        assert_refused(&bucket, &bucket.part(&topic, 1), "no disk may have");
        let folder = bucket.folder(&topic);
        assert_refused(&bucket, folder.parent().unwrap(), "klamm topic delete");
        for unknown in [bucket.path().join("topics"), folder.join(".."), folder.join("../0/manifest.json"), folder] {
            assert_refused(&bucket, &unknown, "no such object");
        }
        assert!(contents(&bucket.path()) == before);
    }
}

#[test]
fn a_topic_that_a_claim_has_left_in_the_bucket_can_be_discarded() {
    let bucket = Bucket::new();
    let mut original = bucket.backup_node().start();
    let kept = create_offloaded(&original, "kept", 2);
    flush(&original);
    let successor = bucket.restored_node();
    let left = create_offloaded(&original, "left", 2);
    original.stop();
    let broker = successor.start();
    claim(&broker);
    flush(&broker);
    let is_reported = || bucket.verify(&[]).errors.contains("has topic left, which the metadata lacks");
    assert!(is_reported());

    assert_refused(&bucket, bucket.folder(&kept).parent().unwrap(), "klamm topic delete");
    let discarded = bucket.discard(bucket.folder(&left).parent().unwrap(), "--yes");
    assert!(discarded.succeeded && discarded.errors.contains("All records of topic left"), "{}", discarded.errors);
    assert!(!is_reported());
    wait_until_healthy(&broker);
    bucket.assert_intact();
    assert_log(&broker, &kept, 0..2);
}
