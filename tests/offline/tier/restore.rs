//! Backups of a single broker, and `klamm restore`.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::time::{Duration, UNIX_EPOCH};

use serde_json::Value;

use super::bucket::{Bucket, document, flip_bit, in_memory, put};
use super::{
    assert_log, claim, consume, create, create_offloaded, hours_ago, now_ms, offset, shell, wait_for_log_start,
    wait_for_problem, write_at,
};
use crate::support::batch::Batch;
use crate::support::broker::{Broker, DATA};
use crate::support::cluster::Node;
use crate::support::files::directory::{LATEST, config, contents};
use crate::support::nodes::klamm;
use crate::support::requests::{Topic, commit_request, new_group, produce_at, wait_until_led};
use crate::support::tiered::{EARLIEST_LOCAL, SMALL_SEGMENTS, TIERED, flush, list_offset, value, write};
use crate::support::wait_until;

/// Checks that a restore fails for this reason, and leaves no directory that a broker would start from.
#[track_caller]
fn assert_refused(bucket: &Bucket, options: &[&str], reason: &str) {
    let (directory, refused) = bucket.restore(options);
    assert!(refused.code == Some(1) && refused.errors.contains(reason), "{:?} {}", refused.code, refused.errors);
    let lease = fs::read_to_string(directory.path().join(DATA).join("klamm.bucket"));
    assert!(lease.map_or_else(|_| contents(directory.path()).is_empty(), |lease| lease.contains("restoring")));
}

/// Restores with `--partial`, which must list this loss.
#[track_caller]
fn start_partial(bucket: &Bucket, loss: &str) -> Broker {
    let (directory, restored) = bucket.restore(&["--partial"]);
    let output = restored.expect_success("klamm restore");
    assert!(output.contains(loss), "{output}");
    bucket.backup_node().in_directory(directory).start()
}

#[test]
fn a_restored_broker_has_the_records_settings_and_offsets() {
    let bucket = Bucket::new();
    // Only the flush can have uploaded the last records.
    let broker = bucket.backup_node().env("KLAMM_TIER_INTERVAL", "365d").set(["log.retention.hours=1000"]).start();
    let mut client = broker.client();
    let tiered = create(&broker, "tiered", &TIERED);
    let plain = create(&broker, "plain", &[("max.message.bytes", "5000")]);
    let empty = create(&broker, "empty", &[]);
    write(&mut client, &tiered, 0, 0..2);
    assert_eq!(consume(&broker, "billing", "tiered"), [0, 1]);
    write(&mut client, &tiered, 0, 2..5);
    write(&mut client, &plain, 0, 0..5);
    let ahead = new_group(&mut client);
    assert_eq!(client.call(&commit_request(&ahead, &plain, 6), 8).topics[0].partitions[0].error_code, 0);
    shell(&broker).output("klamm topic trim plain --before 2 -y; echo secret | klamm user set ada");
    flush(&broker);
    drop(broker);
    let before = contents(&bucket.path());

    let (directory, restored) = bucket.restore(&["-o", "json"]);
    let report: Value = serde_json::from_str(&restored.expect_success("klamm restore")).unwrap();
    for (name, offsets) in [("tiered", 5), ("plain", 3), ("empty", 0)] {
        let row = report["topics"].as_array().unwrap().iter().find(|row| row["topic"] == name).unwrap();
        assert!(row["offsets"] == offsets && row["complete_until"].is_string(), "{row}");
    }
    let broker = bucket.backup_node().in_directory(directory).start();
    let mut client = broker.client();
    assert_log(&broker, &tiered, 0..5);
    assert_eq!(offset(&broker, &tiered, EARLIEST_LOCAL), 5, "tiered records stay in the bucket");
    assert_log(&broker, &plain, 2..5);
    assert_log(&broker, &empty, 0..0);
    assert_eq!(config(&mut client, &plain, "max.message.bytes").0.unwrap(), "5000");
    assert_eq!(config(&mut client, &plain, "retention.ms").0.unwrap(), "3600000000");
    assert!(shell(&broker).output("klamm user list").contains("ada"));
    assert_eq!(consume(&broker, "billing", "tiered"), [2, 3, 4]);
    write(&mut client, &plain, 0, 5..7);
    assert_eq!(consume(&broker, &ahead, "plain"), [5, 6]);
    assert!(contents(&bucket.path()) == before);
}

#[test]
fn a_restore_prints_until_when_a_partition_is_complete_that_had_no_upload_since_a_claim() {
    let bucket = Bucket::new();
    let broker = bucket.backup_node().start();
    create(&broker, "empty", &[]);
    let plain = create(&broker, "plain", &[]);
    write(&mut broker.client(), &plain, 0, 0..2);
    flush(&broker);
    drop(broker);
    // A sweep would delete the displaced manifest of the empty partition.
    let broker = bucket.restored_node().env("KLAMM_TIER_DELETE_DELAY", "1d").start();
    for _ in 0..2 {
        claim(&broker);
        flush(&broker);
    }

    let (_directory, restored) = bucket.restore(&["--before-claim", "-o", "json"]);
    let report: Value = serde_json::from_str(&restored.expect_success("klamm restore")).unwrap();
    let rows = report["topics"].as_array().unwrap();
    assert!(rows.len() == 2 && rows.iter().all(|row| row["complete_until"].is_string()), "{report}");
}

#[test]
fn a_backup_completes_without_a_flush_and_a_restore_prints_until_when() {
    let bucket = Bucket::new();
    let mut broker = bucket.backup_node().start();
    let topic = create(&broker, "plain", &[]);
    write_at(&broker, &topic, 0..2, hours_ago(2));
    assert_eq!(consume(&broker, "billing", "plain"), [0, 1]);
    write_at(&broker, &topic, 2..4, hours_ago(2));
    let written_at = now_ms();
    wait_until("the backup is complete", || {
        document(&bucket.path().join("cluster.json"))["backup"]["complete_at"].as_i64() > Some(written_at)
    });
    broker.kill();
    let killed_at = now_ms();

    let (directory, restored) = bucket.restore(&["-o", "json"]);
    let report: Value = serde_json::from_str(&restored.expect_success("klamm restore")).unwrap();
    let row = report["topics"].as_array().unwrap().iter().find(|row| row["topic"] == "plain").unwrap();
    let until = humantime::parse_rfc3339(row["complete_until"].as_str().unwrap()).unwrap();
    let until = until.duration_since(UNIX_EPOCH).unwrap().as_millis() as i64;
    assert!((written_at..=killed_at).contains(&until), "{until} is not in {written_at}..={killed_at}");
    let broker = bucket.backup_node().in_directory(directory).start();
    assert_log(&broker, &topic, 0..4);
    assert_eq!(consume(&broker, "billing", "plain"), [2, 3]);
}

#[test]
fn a_group_of_the_source_continues_on_the_restored_backup_of_a_mirror() {
    let source = in_memory(Node::new(1)).set(["offsets.topic.num.partitions=1"]).start();
    let topic = create(&source, "orders", &[]);
    write(&mut source.client(), &topic, 0, 0..4);
    shell(&source).output("klamm group seek billing -t orders --to 2 -y");
    let bucket = Bucket::new();
    let section = format!("[mirror.prod]\nbrokers = '{}'\ninterval = '100ms'\n", source.address());
    let mirror = bucket.backup_node().with_toml(&section).start();
    wait_until("the records are copied", || list_offset(&mut mirror.client(), &topic, 0, LATEST) == Ok(4));
    wait_until("the offset is copied", || {
        shell(&mirror).run("klamm group export billing").output.contains("orders,0,2")
    });
    flush(&mirror);
    drop((mirror, source));

    let broker = bucket.start_restored();
    shell(&broker).fails("echo x | klamm produce orders", 1, "POLICY_VIOLATION");
    shell(&broker).output("klamm mirror promote prod --force -y");
    // The copy may have another id than its original.
    let topic = Topic { id: wait_until_led(&mut broker.client(), &topic.name).topic_id, name: topic.name };
    write(&mut broker.client(), &topic, 0, 4..5);
    assert_eq!(consume(&broker, "billing", "orders"), [2, 3, 4]);
    assert_log(&broker, &topic, 0..5);
}

/// Writes a record, or with `None` a tombstone.
fn write_key(broker: &Broker, topic: &Topic, offset: i64, (key, value): (&str, Option<String>)) {
    let mut batch = Batch::of(&[""]).with_key(key);
    batch.records[0].value = value.map(String::into_bytes);
    produce_at(&mut broker.client(), topic, 0, batch.build(), offset);
}

#[test]
fn a_key_stays_deleted_if_its_tombstone_was_compacted_between_two_backups() {
    let bucket = Bucket::new();
    let broker = bucket.backup_node().env("KLAMM_TIER_INTERVAL", "365d").set(["log.cleaner.backoff.ms=20"]).start();
    let settings = [
        SMALL_SEGMENTS,
        ("cleanup.policy", "compact"),
        ("delete.retention.ms", "0"),
        ("min.cleanable.dirty.ratio", "0"),
    ];
    let topic = create(&broker, "keys", &settings);
    write_key(&broker, &topic, 0, ("deleted", Some(value(0))));
    write_key(&broker, &topic, 1, ("kept", Some(value(1))));
    flush(&broker);

    write_key(&broker, &topic, 2, ("deleted", None));
    let keys = |broker: &Broker| shell(broker).output("klamm consume keys -e -f '%o %k %S\\n'");
    let mut end = 3;
    wait_until("the tombstone is compacted", || {
        write_key(&broker, &topic, end, ("busy", Some(value(end))));
        end += 1;
        !keys(&broker).contains("deleted")
    });
    write_key(&broker, &topic, end, ("busy", None));
    flush(&broker);
    drop(broker);

    let restored = keys(&bucket.start_restored());
    assert!(restored.starts_with("1 kept 600\n") && !restored.contains("deleted"), "{restored}");
    assert!(restored.ends_with(&format!("{end} busy -1\n")), "{restored}");
    bucket.assert_intact();
}

#[test]
fn a_restored_broker_applies_no_retention_until_it_claims_the_bucket() {
    let bucket = Bucket::new();
    let broker = bucket.backup_node().start();
    let topics = [create(&broker, "tiered", &TIERED), create(&broker, "plain", &[])];
    topics.iter().for_each(|topic| write_at(&broker, topic, 0..3, hours_ago(2)));
    flush(&broker);
    drop(broker);

    let mut broker = bucket.restored_node().set(["log.retention.hours=1"]).start();
    wait_for_problem(&broker, "retention is suspended");
    let notes = shell(&broker).run("klamm cluster health").errors;
    assert!(notes.contains("note: Broker 1 reports: Retention and compaction are suspended"), "{notes}");
    broker.stop();
    let (directory, log) = Node::new(1).in_directory(broker.into_directory()).expect_failure();
    assert!(log.contains("KLAMM_TIER_URL"), "{log}");
    let broker = bucket.backup_node().in_directory(directory).set(["log.retention.hours=1"]).start();
    // Nothing shows that a check of retention has deleted nothing.
    std::thread::sleep(Duration::from_millis(300));
    let refused = shell(&broker).run("klamm tier claim --yes");
    for topic in &topics {
        let warning = format!("{}: 3 offsets are deleted from the bucket", topic.name.0);
        assert!(refused.code == Some(1) && refused.errors.contains(&warning), "{}", refused.errors);
        assert_log(&broker, topic, 0..3);
    }
    claim(&broker);
    for topic in &topics {
        wait_for_log_start(&broker, topic, 3);
        bucket.wait_until_swept(topic, 3);
    }
}

#[test]
fn a_damaged_backup_is_only_restored_with_partial() {
    let bucket = Bucket::new();
    let broker = bucket.backup_node().start();
    let [topic, other] = ["events", "other"].map(|name| create(&broker, name, &[SMALL_SEGMENTS]));
    write(&mut broker.client(), &topic, 0, 0..5);
    write(&mut broker.client(), &other, 0, 0..2);
    flush(&broker);
    drop(broker);

    let record = bucket.path().join("cluster.json");
    for path in [bucket.path().join(document(&record)["backup"]["key"].as_str().unwrap()), record] {
        let intact = flip_bit(&path);
        assert_refused(&bucket, &[], "damaged");
        assert_log(&start_partial(&bucket, "damaged"), &topic, 0..5);
        put(&path, &intact);
    }
    let manifest = fs::read(bucket.manifest_path(&other)).unwrap();
    fs::remove_file(bucket.manifest_path(&other)).unwrap();
    assert_refused(&bucket, &[], "cannot restore other-0");
    let broker = start_partial(&bucket, "other-0");
    assert_log(&broker, &topic, 0..5);
    assert_log(&broker, &other, 0..2);
    drop(broker);
    put(&bucket.manifest_path(&other), &manifest);

    flip_bit(&bucket.part(&topic, 3));
    assert_refused(&bucket, &[], "cannot restore offsets 3 to 3 of events-0");
    fs::remove_file(bucket.part(&topic, 1)).unwrap();
    assert_refused(&bucket, &[], "add --partial");
    let mut broker = start_partial(&bucket, "offsets 1 to 1 of events-0");
    broker.kill();
    broker.restart();
    assert_eq!(shell(&broker).output("klamm consume events -e -f '%o '"), "0 2 4 ");
    assert_log(&broker, &other, 0..2);
}

#[test]
fn stale_metadata_is_only_restored_with_partial() {
    let bucket = Bucket::new();
    let broker = bucket.backup_node().start();
    let topic = create_offloaded(&broker, "events", 2);
    flush(&broker);
    let directory = broker.into_directory();
    let path = bucket.path().join("cluster.json");
    let older = fs::read(&path).unwrap();

    let broker = bucket.node().in_directory(directory).start();
    let later = create_offloaded(&broker, "later", 1);
    wait_until("the broker has run for two intervals and two seconds without a backup", || {
        let record = document(&path);
        record["written_at"].as_i64().unwrap() > record["backup"]["checked_at"].as_i64().unwrap() + 2200
    });
    drop(broker);
    assert_refused(&bucket, &[], "after the last backup of its metadata");
    put(&path, &older);
    let broker = bucket.start_restored();
    assert_log(&broker, &topic, 0..2);
    assert_log(&broker, &later, 0..1);
}

#[test]
fn a_failed_restore_continues_without_the_parts_that_it_has() {
    let bucket = Bucket::new();
    let broker = bucket.backup_node().start();
    let topic = create(&broker, "events", &[SMALL_SEGMENTS]);
    write(&mut broker.client(), &topic, 0, 0..5);
    flush(&broker);
    drop(broker);
    let intact = flip_bit(&bucket.part(&topic, 3));
    let (directory, failed) = bucket.restore(&[]);
    assert!(!failed.succeeded && failed.errors.contains("the restore needs"), "{}", failed.errors);
    let (directory, log) = bucket.backup_node().in_directory(directory).expect_failure();
    assert!(log.contains("Run it again"), "{log}");

    put(&bucket.part(&topic, 3), &intact);
    fs::remove_file(bucket.part(&topic, 1)).unwrap();
    klamm(&["restore", &bucket.url(), directory.path().join(DATA).to_str().unwrap()]).expect_success("klamm restore");
    assert_log(&bucket.backup_node().in_directory(directory).start(), &topic, 0..5);
}

#[test]
fn the_retention_of_offsets_is_restored_and_blocks_no_other_setting() {
    let bucket = Bucket::new();
    flush(&bucket.backup_node().set(["offsets.retention.minutes=525600"]).start());
    let shown = shell(&bucket.start_restored())
        .output("klamm config set broker '' log.retention.ms=-1 && klamm config get broker 1 -o json");
    assert!(shown.contains("525600"), "{shown}");
}

#[test]
fn a_restore_needs_a_backup_and_an_empty_directory() {
    let bucket = Bucket::new();
    assert_refused(&bucket, &[], "no cluster.json");
    let broker = bucket.node().start();
    let topic = create_offloaded(&broker, "events", 1);
    assert_refused(&bucket, &[], "backup = true");
    assert_log(&start_partial(&bucket, "backup = true"), &topic, 0..1);

    let broker = bucket.backup_node().in_directory(broker.into_directory()).start();
    flush(&broker);
    let directory = broker.into_directory();
    let before = contents(directory.path());
    let refused = klamm(&["restore", &bucket.url(), directory.path().join(DATA).to_str().unwrap()]);
    assert!(refused.code == Some(2) && refused.errors.contains("is not empty"), "{}", refused.errors);
    assert!(contents(directory.path()) == before);
}

#[test]
fn a_topic_that_was_deleted_after_the_cut_is_back() {
    let bucket = Bucket::new();
    let broker = bucket.backup_node().env("KLAMM_TIER_INTERVAL", "365d").start();
    let topic = create(&broker, "input", &[]);
    write(&mut broker.client(), &topic, 0, 0..2);
    flush(&broker);
    shell(&broker).output("klamm topic delete input -y");
    wait_until("the bucket has the deletion", || {
        document(&bucket.path().join("cluster.json"))["deleted"] != serde_json::json!({})
    });
    drop(broker);
    assert_log(&bucket.start_restored(), &topic, 0..2);
}

#[test]
fn a_bucket_in_a_directory_and_a_restore_are_closed_to_other_users() {
    let bucket = Bucket::new();
    let broker = bucket.backup_node().start();
    let topic = create(&broker, "salaries", &[]);
    write(&mut broker.client(), &topic, 0, 0..1);
    flush(&broker);
    let shell = shell(&broker);
    shell.output(&format!("umask 022; mkdir old; for to in old new; do klamm restore {} $to; done", bucket.url()));
    for (path, expected) in [
        (bucket.path(), 0o700),
        (bucket.folder(&topic), 0o700),
        (bucket.part(&topic, 0), 0o600),
        (shell.home.path().join("new"), 0o700),
        (shell.home.path().join("old"), 0o750),
    ] {
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, expected, "{}", path.display());
    }
}
