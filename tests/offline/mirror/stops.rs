//! A topic whose source no longer continues its log stops, and keeps its records.

use super::pair::{Pair, log, orders, source, wait_for, wait_for_output, wait_for_row};
use crate::support::batch::Batch;
use crate::support::console::Console;
use crate::support::programs::advice::wait_for_finding;
use crate::support::requests::{Topic, set, topic_name};
use crate::support::tiered::flush;
use crate::support::transactions::abort_commit_and_begin;
use serde_json::json;
use std::os::unix::fs::FileExt;

#[test]
fn a_deleted_topic_stops_and_others_continue() {
    let pair = Pair::start("seq 3 | klamm produce orders", "");
    pair.wait_until_equal(0);
    pair.there.output("klamm topic delete orders -y; echo x | klamm produce other");
    wait_for_row(&pair.here, "topics", &json!({"topic": "orders", "state": "stopped", "cause": "was deleted"}));
    wait_for_output(&pair.here, "klamm consume other --exit", "x\n");
    pair.here.fails("klamm mirror reset prod -y", 2, "may be the only copy");
    pair.here.fails("klamm mirror promote prod", 2, "--force");
    let console = Console::of(&pair.target);
    let metrics = console.get("/metrics").1;
    assert!(metrics.contains(r#"klamm_mirror_topic_failing{mirror="prod",topic="orders"} 1"#));
    assert!(metrics.contains(r#"klamm_mirror_lag_seconds{mirror="prod",topic="other"} "#));
    assert!(metrics.contains(r#"klamm_mirror_problems{mirror="prod"} "#));
    assert!(console.get("/").1.contains("Mirror prod has stopped copying topic orders."));
    wait_for_finding(&pair.here, "Mirror prod has stopped copying topic orders.");
    assert!(console.get("/mirrors").1.contains("was deleted"));
    assert!(console.get("/mirrors").1.contains(r#"action="mirrors""#), "the filter stays on the page");
    assert_eq!(console.json("/mirrors")["topics"][0]["state"], "stopped");
    pair.here.output("klamm mirror promote prod orders --force -y; echo 4 | klamm produce orders");
    assert_eq!(pair.here.output("klamm consume orders --exit"), "1\n2\n3\n4\n");
}

#[test]
fn a_topic_that_was_created_again_is_copied_only_after_a_reset() {
    let mut pair = Pair::start("seq 3 | klamm produce orders", "");
    pair.wait_until_equal(0);
    pair.while_target_is_down(
        "klamm topic delete orders -y; seq 11 19 | klamm produce orders; klamm topic trim orders --before 5 -y",
    );
    wait_for_row(&pair.here, "topics", &json!({"state": "stopped", "cause": "created again"}));
    assert_eq!(pair.here.output("klamm consume orders --exit"), "1\n2\n3\n");
    pair.here.output("klamm mirror reset prod -y");
    pair.wait_until_equal(5);
}

/// The source returns to an earlier copy of its log, so that only the records can differ, but no epoch.
#[test]
fn a_source_that_has_lost_records_stops_the_topic_however_far_it_has_grown_again() {
    for count in [0, 1, 5] {
        let mut pair = Pair::start("echo 1 | klamm produce orders", "");
        let data = pair.source.data();
        pair.source.stop();
        pair.there.output(&format!("cp -a {data:?} earlier"));
        pair.source.restart();
        pair.there.output("echo lost | klamm produce orders");
        pair.wait_until_equal(0);
        pair.target.kill();
        pair.source.stop();
        pair.there.output(&format!("rm -r {data:?}/orders-0; cp -a earlier/orders-0 earlier/*-checkpoint {data:?}"));
        pair.source.restart();
        pair.there.output(&format!("for value in $(seq {count}); do echo $value | klamm produce orders; done"));
        pair.target.restart();
        wait_for_row(&pair.here, "topics", &json!({"state": "stopped", "cause": "lost or replaced"}));
        pair.here.output("klamm mirror resume prod -y");
        wait_for_row(&pair.here, "topics", &json!({"state": "stopped"}));
        assert_eq!(pair.here.output("klamm consume orders --exit"), "1\nlost\n");
    }
}

#[test]
fn a_compacted_topic_that_was_behind_for_too_long_stops_until_it_is_resumed() {
    let create = "klamm topic create orders cleanup.policy=compact segment.ms=1 min.cleanable.dirty.ratio=0";
    let pair = Pair::with_source(source(&["log.cleaner.backoff.ms=50"], create), "");
    pair.there.output("echo a:1 | klamm produce orders -K :");
    pair.wait_until_equal(0);
    let change = |name, value| set(&mut pair.target.client(), &orders(), name, Some(value));
    change("mirror.state", "stopped");
    pair.there.output("for value in b:2 b:3 c:4; do echo $value | klamm produce orders -K :; done");
    wait_for(|| pair.there.output("klamm consume orders --exit"), |values| values == "1\n3\n4\n");
    let before = log(&pair.target, 0, 0);
    change("mirror.synced.timestamp", "1");
    change("mirror.state", "copying");
    wait_for_row(&pair.here, "topics", &json!({"state": "stopped", "cause": "delete.retention.ms"}));
    assert_eq!(log(&pair.target, 0, 0), before);
    pair.here.output("klamm mirror resume prod -y");
    wait_for_output(&pair.here, "klamm consume orders --exit", "1\n3\n4\n");
}

/// Otherwise, its next leader would count it as behind since its creation.
#[test]
fn a_tiered_copy_stores_when_it_last_caught_up_if_its_source_is_compacted() {
    const SYNCED_AT: &str = "mirror.synced.timestamp";
    let bucket = tempfile::tempdir().unwrap();
    let keys = format!("exclude_settings = 'cleanup.policy'\n[tier]\nurl = 'file://{}'", bucket.path().display());
    let pair = Pair::start("klamm topic create plain; klamm topic create orders cleanup.policy=compact", &keys);
    let plain = Topic { name: topic_name("plain"), ..orders() };
    for topic in [&plain, &orders()] {
        wait_for_row(&pair.here, "topics", &json!({"topic": topic.name.as_str(), "lag": 0}));
        set(&mut pair.target.client(), topic, "remote.storage.enable", Some("true"));
        set(&mut pair.target.client(), topic, SYNCED_AT, Some("1"));
    }
    // DescribeConfigs omits the setting, so this counts its records. The first two are from the creation and from above.
    let metadata = pair.target.data().join(format!("__cluster_metadata-0/{:020}.log", 0));
    let changes = |topic: &str| {
        String::from_utf8_lossy(&std::fs::read(&metadata).unwrap()).matches(&format!("{topic}\x18{SYNCED_AT}")).count()
    };
    wait_for(|| changes("orders"), |count| *count > 2);
    assert_eq!(changes("plain"), 2);
}

/// The archive is stopped. Only its bucket has the record "2", and only its source has "3".
fn archive_without_its_log(url: &str) -> Pair {
    let keys =
        format!("retention = -1\n[tier]\nurl = '{url}'\nbackup = true\ninterval = '100ms'\ndelete_delay = '200ms'");
    let mut pair = Pair::start(
        "echo 1 | klamm produce orders; klamm topic trim orders --before end -y; echo 2 | klamm produce orders",
        &keys,
    );
    pair.wait_until_equal(1);
    flush(&pair.target);
    pair.target.stop();
    std::fs::remove_dir_all(pair.target.data().join("orders-0")).unwrap();
    pair.there.output("klamm topic trim orders --before end -y; echo 3 | klamm produce orders");
    pair
}

/// Without them, nothing in the data directory shows that a log is missing.
fn remove_checkpoints(pair: &Pair) {
    std::fs::remove_file(pair.target.data().join("replication-offset-checkpoint")).unwrap();
}

#[test]
fn an_archive_gets_a_lost_log_back_from_its_bucket() {
    let bucket = tempfile::tempdir().unwrap();
    let mut pair = archive_without_its_log(&format!("file://{}", bucket.path().display()));
    pair.target.restart();
    wait_for_output(&pair.here, "klamm consume orders --exit", "2\n3\n");
}

#[test]
fn a_copy_reports_a_lost_log_and_a_skip_gives_up_nothing_that_its_source_has() {
    let mut pair = Pair::start("echo 1 | klamm produce orders; echo 2 | klamm produce orders", "");
    pair.wait_until_equal(0);
    pair.target.stop();
    std::fs::remove_dir_all(pair.target.data().join("orders-0")).unwrap();
    pair.target.restart();
    wait_for_finding(&pair.here, "orders-0 is damaged");
    pair.here.fails("klamm cluster skip-damage -y", 1, "klamm mirror reset");
    wait_for_output(&pair.here, "klamm mirror reset prod orders -y >&2 && echo done", "done");
    wait_for_output(&pair.here, "klamm consume orders --exit", "1\n2\n");
}

#[test]
fn an_archive_that_has_lost_its_log_leaves_the_records_in_its_bucket() {
    let bucket = tempfile::tempdir().unwrap();
    let url = format!("file://{}", bucket.path().display());
    let mut pair = archive_without_its_log(&url);
    remove_checkpoints(&pair);
    pair.target.restart();
    wait_for_row(&pair.here, "topics", &json!({"state": "stopped", "cause": "The bucket has them"}));
    wait_for_output(&pair.here, "klamm tier status 2>&1", "set aside");
    pair.here.fails("klamm mirror reset prod -y", 2, "the copy has lost");
    let restored = pair.here.json(&format!("klamm restore --set-aside {url} restored"));
    assert!(
        restored["topics"].as_array().unwrap().iter().any(|row| row["topic"] == "orders" && row["offsets"] == 1),
        "{restored}"
    );
}

/// A bucket would follow a later start, even if it is not in use now.
#[test]
fn an_archive_keeps_its_log_start_after_a_restart_even_if_it_is_new() {
    let mut pair = Pair::start("echo 1 | klamm produce orders", "retention = -1");
    pair.wait_until_equal(0);
    pair.source.stop();
    wait_for_row(&pair.here, "problems", &json!({"problem": "metadata of the source"}));
    set(&mut pair.target.client(), &orders(), "mirror.start.timestamp", Some("0"));
    pair.target.stop();
    std::fs::remove_dir_all(pair.target.data().join("orders-0")).unwrap();
    remove_checkpoints(&pair);
    pair.source.restart();
    pair.there.output("klamm topic trim orders --before end -y; echo 2 | klamm produce orders");
    pair.target.restart();
    pair.wait_until_equal(1);
    assert_eq!(log(&pair.target, 0, 0), log(&pair.source, 0, 1));
}

#[test]
fn an_uncompacted_copy_stops_at_a_gap_that_may_hide_a_marker() {
    let mut pair =
        Pair::start("klamm topic create orders delete.retention.ms=1", "exclude_settings = 'cleanup.policy'");
    abort_commit_and_begin(&mut pair.source.client(), &orders());
    pair.wait_until_equal(0);
    pair.target.kill();
    pair.there.output("klamm topic alter orders cleanup.policy=compact");
    restart_with_gap(&mut pair, 9);
    wait_for_row(&pair.here, "topics", &json!({"state": "stopped", "cause": "tombstones or markers"}));
}

#[test]
fn a_copy_that_was_behind_obeys_the_shorter_of_two_tombstone_times() {
    let [short, long] =
        ["600000", "9000000000000"].map(|time| format!("cleanup.policy=compact delete.retention.ms={time}"));
    let uncompacted = "cleanup.policy=delete";
    for (before, after) in [(&*short, &*long), (&short, uncompacted), (&long, &short), (uncompacted, &short)] {
        let create = format!("klamm topic create orders segment.ms=1 {before}; echo k:1 | klamm produce orders -K :");
        let mut pair = Pair::start(&create, "rate = '1MB'");
        pair.wait_until_equal(0);
        pair.source.stop();
        wait_for_row(&pair.here, "topics", &json!({"topic": "orders", "lag": null}));
        set(&mut pair.target.client(), &orders(), "mirror.synced.timestamp", Some("1"));
        pair.target.kill();
        pair.source.restart();
        if before == short {
            // With these records before the gap, the new settings are known first.
            pair.there.output("seq -f %01000g:x 3000 | klamm produce orders -K : -X compression.type=none");
        }
        pair.there.output(&format!("klamm topic alter orders {after}"));
        restart_with_gap(&mut pair, 9000);
        wait_for_row(&pair.here, "topics", &json!({"state": "stopped", "cause": "tombstones or markers"}));
    }
}

#[test]
fn a_copy_that_has_caught_up_takes_a_longer_tombstone_time() {
    let pair =
        Pair::start("klamm topic create orders cleanup.policy=compact; echo k:1 | klamm produce orders -K :", "");
    pair.wait_until_equal(0);
    pair.there.output("klamm topic alter orders delete.retention.ms=123456789");
    pair.here.output("klamm mirror promote prod");
    assert!(pair.here.output("klamm topic describe orders -o json").contains("123456789"));
}

/// Starts both brokers, as if the source's cleaner had removed the records from its log end to `offset`.
fn restart_with_gap(pair: &mut Pair, offset: i64) {
    pair.source.stop();
    let mut batch = Batch::of(&["x"]).with_key("k").build().to_vec();
    batch[..8].copy_from_slice(&offset.to_be_bytes());
    batch[12..16].fill(0);
    std::fs::write(pair.source.data().join(format!("orders-0/{offset:020}.log")), batch).unwrap();
    std::fs::write(pair.source.data().join("cleaner-offset-checkpoint"), format!("0\n1\norders 0 {offset}\n")).unwrap();
    pair.source.restart();
    pair.target.restart();
}

#[test]
fn a_copy_with_known_damage_is_not_promoted() {
    let pair = Pair::start("echo 1 | klamm produce orders; echo 2 | klamm produce orders", "");
    pair.wait_until_equal(0);
    let path = pair.target.data().join("orders-0/00000000000000000000.log");
    std::fs::File::options().write(true).open(path).unwrap().write_all_at(b"?", 67).unwrap();
    assert!(!pair.here.run("klamm consume orders --exit").succeeded);
    wait_for_finding(&pair.here, "orders-0 is damaged");
    pair.here.fails("klamm mirror promote prod", 2, "is damaged here");
}
