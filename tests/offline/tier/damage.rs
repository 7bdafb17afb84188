//! Objects that are missing, damaged or replaced: the broker deletes nothing, and resets no consumer.

use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use serde_json::Value;

use super::bucket::{Bucket, flip_bit, put};
use super::{
    assert_log, claim, create, create_offloaded, metric, offset, wait_for_problem, wait_until_healthy,
    write_and_offload,
};
use crate::support::broker::Broker;
use crate::support::console::Console;
use crate::support::files::damage::files_in;
use crate::support::files::directory::{EARLIEST, contents};
use crate::support::requests::{Topic, batches, fetch_request, set, the_partition};
use crate::support::tiered::{
    EARLIEST_LOCAL, SMALL_SEGMENTS, TIERED, assert_reads, flush, tier, wait_until_offloaded, write,
};
use crate::support::wait_until;

/// Checks that a fetch waits for its whole time, and then has neither records nor an error.
#[track_caller]
fn assert_reader_waits(broker: &Broker, topic: &Topic, offset: i64) {
    let since = Instant::now();
    let request = fetch_request(13, topic, &[(0, offset)]).with_min_bytes(1).with_max_wait_ms(200);
    let fetched = the_partition(broker.client().call(&request, 13), 13, topic);
    assert_eq!((fetched.error_code, batches(&fetched).len()), (0, 0));
    assert!(since.elapsed() >= Duration::from_millis(190), "{:?}", since.elapsed());
}

#[test]
fn an_older_foreign_or_damaged_manifest_deletes_nothing() {
    let bucket = Bucket::new();
    let mut broker = bucket.node().start();
    let intact = create_offloaded(&broker, "intact", 6);
    let topics = ["older", "foreign", "damaged"].map(|name| create_offloaded(&broker, name, 2));
    let paths = topics.each_ref().map(|topic| bucket.manifest_path(topic));
    let older = fs::read(&paths[0]).unwrap();
    topics.iter().for_each(|topic| write_and_offload(&broker, topic, 2..5));
    broker.stop();
    let newest = paths.each_ref().map(|path| fs::read(path).unwrap());
    put(&paths[0], &older);
    put(&paths[1], &fs::read(bucket.manifest_path(&intact)).unwrap());
    flip_bit(&paths[2]);
    let folders = || topics.each_ref().map(|topic| contents(&bucket.folder(topic)));
    let before = folders();

    broker.restart();
    topics.iter().for_each(|topic| write(&mut broker.client(), topic, 0, 5..8));
    for problem in ["offsets 2 to 4 are neither on the disk nor in the manifest", "checksum"] {
        wait_for_problem(&broker, problem);
    }
    bucket.wait_for_sweeps(&intact);
    for topic in &topics {
        assert_reader_waits(&broker, topic, 3);
        assert_eq!([EARLIEST, EARLIEST_LOCAL].map(|point| offset(&broker, topic, point)), [0, 5]);
    }
    assert!(folders() == before);

    paths.iter().zip(&newest).for_each(|(path, bytes)| put(path, bytes));
    for topic in &topics {
        wait_until_offloaded(&mut broker.client(), topic, 0, 8);
        assert_log(&broker, topic, 0..8);
    }
    wait_until_healthy(&broker);
}

#[test]
fn a_running_leader_replaces_an_older_or_missing_manifest() {
    let bucket = Bucket::new();
    let mut broker = bucket.node().env("KLAMM_TIER_DELETE_DELAY", "1d").start();
    let topic = create_offloaded(&broker, "events", 2);
    let path = bucket.manifest_path(&topic);
    let older = fs::read(&path).unwrap();
    write_and_offload(&broker, &topic, 2..4);
    put(&path, &older);
    write_and_offload(&broker, &topic, 4..6);
    fs::remove_file(&path).unwrap();
    write_and_offload(&broker, &topic, 6..8);
    broker.kill();
    broker.restart();
    assert_log(&broker, &topic, 0..8);
    bucket.assert_intact();
}

#[test]
fn a_missing_or_truncated_part_is_uploaded_again_before_its_segment_leaves_the_disk() {
    let bucket = Bucket::new();
    // A sweep would repair them too.
    let broker = bucket.node().env("KLAMM_TIER_DELETE_DELAY", "1d").start();
    let topic = create(&broker, "events", &[TIERED[0], SMALL_SEGMENTS]);
    write(&mut broker.client(), &topic, 0, 0..5);
    bucket.wait_for_upload(&topic, 4);
    fs::remove_file(bucket.part(&topic, 1)).unwrap();
    put(&bucket.part(&topic, 2), b"short");
    assert_eq!(bucket.verify(&[]).code, Some(1));

    set(&mut broker.client(), &topic, "local.retention.bytes", Some("0"));
    wait_until_offloaded(&mut broker.client(), &topic, 0, 5);
    assert_log(&broker, &topic, 0..5);
    bucket.assert_intact();
}

#[test]
fn a_sweep_repairs_the_backup_of_a_topic_that_is_not_tiered() {
    let bucket = Bucket::new();
    let broker = bucket.backup_node().start();
    let topic = create(&broker, "plain", &[SMALL_SEGMENTS]);
    write(&mut broker.client(), &topic, 0, 0..3);
    flush(&broker);
    let part = bucket.part(&topic, 1);
    fs::remove_file(&part).unwrap();
    wait_until("the part is back", || part.exists());
    bucket.assert_intact();
}

#[test]
fn readers_of_a_damaged_part_wait_until_it_is_put_back() {
    let bucket = Bucket::new();
    let broker = bucket.node().start();
    let topic = create_offloaded(&broker, "events", 4);
    let part = bucket.part(&topic, 1);
    let name = part.file_name().unwrap().to_str().unwrap();
    let intact = flip_bit(&part);
    let verified = bucket.verify(&["--deep"]);
    assert!(verified.code == Some(1) && verified.output.contains(name), "{}", verified.output);

    assert_reads(&mut broker.client(), &topic, 0, 0..1);
    assert_reader_waits(&broker, &topic, 1);
    wait_for_problem(&broker, name);
    assert_reads(&mut broker.client(), &topic, 0, 2..4);
    put(&part, &intact);
    assert_log(&broker, &topic, 0..4);
    wait_until_healthy(&broker);
}

#[test]
fn an_empty_mount_point_is_not_taken_for_a_new_bucket() {
    let bucket = Bucket::new();
    let mut broker = bucket.backup_node().with_console().start();
    let topic = create_offloaded(&broker, "events", 3);
    broker.stop();
    let unmounted = bucket.path().with_file_name("unmounted");
    fs::rename(bucket.path(), &unmounted).unwrap();
    fs::create_dir(bucket.path()).unwrap();

    broker.restart();
    write(&mut broker.client(), &topic, 0, 3..6);
    wait_for_problem(&broker, "Check the URL and the mount");
    assert_reader_waits(&broker, &topic, 0);
    assert_reads(&mut broker.client(), &topic, 0, 3..6);
    assert_eq!([EARLIEST, EARLIEST_LOCAL].map(|point| offset(&broker, &topic, point)), [0, 3]);
    let metrics = Console::of(&broker).get("/metrics").1;
    let is_zero = |name: &str| metrics.contains(&format!("klamm_tier_{name}{{url=\"{}\"}} 0", bucket.url()));
    assert!(is_zero("writable") && !is_zero("problems"), "{metrics}");
    assert_eq!(fs::read_dir(bucket.path()).unwrap().count(), 0);
    wait_until("the uploads lag", || metric(&broker, "upload_lag_seconds") > 0.0);

    fs::rename(unmounted, bucket.path()).unwrap();
    wait_until_offloaded(&mut broker.client(), &topic, 0, 6);
    assert_log(&broker, &topic, 0..6);
    wait_until_healthy(&broker);
}

#[test]
fn the_lag_of_uploads_and_its_cause_are_shown_during_an_outage() {
    let bucket = Bucket::new();
    // Without periodic work, the upload is the first request that fails.
    let broker = bucket.node().env("KLAMM_TIER_INTERVAL", "365d").with_console().start();
    let topic = create(&broker, "events", &[TIERED[0], SMALL_SEGMENTS]);
    write(&mut broker.client(), &topic, 0, 0..2);
    wait_until("the closed segment is uploaded", || metric(&broker, "bucket_bytes") > 0.0);
    // Only the partition's folder fails, as a dangling link. Without `cluster.json`, the broker would stop writing.
    let [unmounted, mounted] = ["unmounted", "mounted"].map(|name| bucket.path().with_file_name(name));
    fs::rename(bucket.folder(&topic), &unmounted).unwrap();
    std::os::unix::fs::symlink(&mounted, bucket.folder(&topic)).unwrap();

    let since = Instant::now();
    write(&mut broker.client(), &topic, 0, 2..4);
    wait_for_problem(&broker, "could not write");
    let console = Console::of(&broker);
    // The status has whole seconds. The pause saves hundreds of requests.
    wait_until("the lag reaches a second", || {
        std::thread::sleep(Duration::from_millis(50));
        metric(&broker, "upload_lag_seconds") >= 1.0
    });
    let status: Value = serde_json::from_str(&tier(&broker, &["status", "-o", "json"]).output).unwrap();
    for (report, field, per_second) in [(status, "lag_seconds", 1), (console.json("/bucket"), "lag_ms", 1000)] {
        let row = &report["topics"][0];
        let possible = 1..=since.elapsed().as_secs() + 1;
        assert!(row[field].as_u64().is_some_and(|lag| possible.contains(&(lag / per_second))), "{row}");
        assert!(row["pending_bytes"].as_u64() > Some(0), "{row}");
        assert!(row["cause"].as_str().is_some_and(|cause| cause.contains("could not write")), "{row}");
    }
    assert!(console.get("/bucket").1.contains("could not write"));

    fs::rename(unmounted, mounted).unwrap();
    bucket.wait_for_upload(&topic, 3);
    wait_until("the lag has ended", || metric(&broker, "upload_lag_seconds") == 0.0);
}

#[test]
fn a_claim_replaces_a_lost_cluster_record() {
    let bucket = Bucket::new();
    let mut broker = bucket.backup_node().start();
    let topic = create_offloaded(&broker, "events", 3);
    broker.stop();
    fs::remove_file(bucket.path().join("cluster.json")).unwrap();
    broker.restart();
    wait_for_problem(&broker, "no cluster.json");
    claim(&broker);
    write_and_offload(&broker, &topic, 3..5);
    flush(&broker);
    assert_log(&bucket.start_restored(), &topic, 0..5);
}

#[test]
fn a_lost_manifest_is_rebuilt_from_indexes_and_parts() {
    let bucket = Bucket::new();
    let mut broker = bucket.node().start();
    let topic = create_offloaded(&broker, "events", 165);
    broker.stop();
    let runs = bucket.manifest(&topic)["runs"].clone();
    fs::remove_file(bucket.manifest_path(&topic)).unwrap();
    broker.restart();
    write_and_offload(&broker, &topic, 165..166);
    bucket.wait_for_sweeps(&topic);
    assert_log(&broker, &topic, 0..166);
    assert_eq!(bucket.manifest(&topic)["runs"][0]["end"], runs[0]["end"]);
    bucket.assert_intact();
}

#[test]
fn a_damaged_batch_on_the_disk_is_repaired_from_the_bucket() {
    let bucket = Bucket::new();
    let mut broker = bucket.backup_node().env("KLAMM_STORAGE_CHECK_INTERVAL", "1s").start();
    let topic = create(&broker, "plain", &[SMALL_SEGMENTS]);
    write(&mut broker.client(), &topic, 0, 0..3);
    flush(&broker);
    broker.stop();
    flip_bit(&broker.data().join(format!("plain-0/{:020}.log", 1)));
    broker.restart();
    wait_until("the batch is repaired", || broker.log().contains("repaired damaged records"));
    assert_log(&broker, &topic, 0..3);
}

#[test]
fn a_damaged_header_of_the_last_batch_does_not_displace_the_backup() {
    let bucket = Bucket::new();
    let mut broker = bucket.backup_node().start();
    // A byte of each field, from the length to the number of records.
    let topics = [11, 12, 15, 16, 20, 22, 26, 34, 42, 50, 52, 56, 60]
        .map(|at| (create(&broker, &format!("at{at}"), &[SMALL_SEGMENTS]), at));
    topics.iter().for_each(|(topic, _)| write(&mut broker.client(), topic, 0, 0..3));
    flush(&broker);
    broker.stop();
    let originals = topics.each_ref().map(|(_, at)| {
        let path = broker.data().join(format!("at{at}-0/{:020}.log", 2));
        let intact = fs::read(&path).unwrap();
        let mut damaged = intact.clone();
        damaged[*at] ^= 1;
        fs::write(&path, damaged).unwrap();
        (path, intact)
    });
    broker.restart();
    for ((topic, at), (path, intact)) in topics.iter().zip(originals) {
        wait_until(&format!("byte {at} is repaired"), || fs::read(&path).unwrap() == intact);
        assert!(!bucket.has_set_aside(topic), "byte {at}");
    }
}

#[test]
fn a_coordinator_loads_its_log_after_the_bucket_has_repaired_it() {
    let bucket = Bucket::new();
    let mut broker = bucket.backup_node().start();
    write(&mut broker.client(), &create(&broker, "plain", &[]), 0, 0..2);
    let consume = |broker: &Broker| super::shell(broker).output("klamm consume plain --group billing -n 1");
    let first = consume(&broker);
    flush(&broker);
    broker.stop();
    let has_commits =
        |path: &PathBuf| path.to_string_lossy().contains("__consumer_offsets") && path.metadata().unwrap().len() > 0;
    flip_bit(&files_in(&broker.data(), ".log").into_iter().find(has_commits).unwrap());
    broker.restart();
    wait_until("the batch is repaired", || broker.log().contains("repaired damaged records"));
    assert_ne!(consume(&broker), first);
}
