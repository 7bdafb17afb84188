//! The copy has the source's bytes at the source's offsets.

use super::pair::{Pair, log, orders, source, wait_for, wait_for_output, wait_for_row};
use crate::support::batch::{Batch, TRANSACTIONAL};
use crate::support::console::Console;
use crate::support::programs::shell::Shell;
use crate::support::raw::Client;
use crate::support::requests::{Topic, batches, fetch, produce, produce_at, produce_request, set};
use crate::support::transactions::{abort_commit_and_begin, partitions};
use crate::support::wait_until;
use rustix::process::Signal;
use serde_json::json;
use std::time::{Duration, Instant};

const OFFSET_OUT_OF_RANGE: i16 = 1;
const POLICY_VIOLATION: i16 = 44;
const OFFSET_NOT_AVAILABLE: i16 = 78;

#[test]
fn transactions_are_copied_and_a_restart_writes_no_marker() {
    let mut pair = Pair::start("echo first | klamm produce orders -X compression.type=zstd", "");
    let open = abort_commit_and_begin(&mut pair.source.client(), &orders());
    pair.wait_until_equal(0);
    pair.while_target_is_down("true");
    assert_eq!(log(&pair.target, 0, 0), log(&pair.source, 0, 0));
    assert_eq!(pair.source.client().call(&open.end(true), 3).error_code, 0);
    wait_for_output(&pair.here, "klamm consume orders --exit", "first\ncommitted\nopen\n");
    pair.wait_until_equal(0);
}

#[test]
fn producers_are_refused_and_a_consumer_that_is_ahead_waits() {
    let pair = Pair::start("seq 3 | klamm produce orders", "");
    pair.wait_until_equal(0);
    let refused = produce(&mut pair.target.client(), 9, &orders(), 0, Batch::of(&["x"]).build());
    assert_eq!(refused.error_code, POLICY_VIOLATION);
    assert!(refused.error_message.unwrap().contains("klamm mirror promote prod"));
    assert_eq!(log(&pair.target, 0, 9), Err(OFFSET_NOT_AVAILABLE));
}

#[test]
fn the_copy_continues_after_a_crash_of_the_source() {
    let mut pair = Pair::start("seq 3 | klamm produce orders", "");
    pair.wait_until_equal(0);
    pair.source.kill();
    wait_for_row(&pair.here, "problems", &json!({"problem": "could not reach"}));
    wait_for_row(&pair.here, "topics", &json!({"state": "copying", "lag": null}));
    assert_eq!(pair.here.run("klamm mirror status").code, Some(1));
    pair.source.restart();
    pair.there.output("seq 3 | klamm produce orders");
    pair.wait_until_equal(0);
    wait_for_output(&pair.here, "klamm mirror status && echo healthy", "healthy");
}

#[test]
fn the_log_start_follows_also_inside_a_batch() {
    let source = source(&[], "seq 2 | klamm produce orders");
    produce_at(&mut source.client(), &orders(), 0, Batch::of(&["a", "b", "c", "d"]).build(), 2);
    Shell::new(source.address()).output("klamm topic trim orders --before 3 -y");
    let pair = Pair::with_source(source, "");
    for start in [3, 5, 6] {
        pair.there.output(&format!("klamm topic trim orders --before {start} -y"));
        wait_for(|| fetch(&mut pair.target.client(), 12, &orders(), 0, 6).log_start_offset, |found| *found == start);
        pair.wait_until_equal(start);
    }
}

#[test]
fn records_that_the_source_has_deleted_meanwhile_are_reported_and_older_ones_kept_on_request() {
    for (keys, expected) in [("", "8\n9\n"), ("retention = -1", "1\n2\n3\n8\n9\n")] {
        let mut pair = Pair::start("seq 3 | klamm produce orders", keys);
        pair.wait_until_equal(0);
        pair.while_target_is_down(
            "seq 4 7 | klamm produce orders; seq 8 9 | klamm produce orders; klamm topic trim orders --before 7 -y",
        );
        wait_for_row(&pair.here, "topics", &json!({"lag": 0, "cause": "deleted 4 offsets"}));
        pair.while_target_is_down("true");
        assert_eq!(pair.here.output("klamm consume orders --exit"), expected);
        wait_for_row(&pair.here, "topics", &json!({"lag": 0, "cause": "deleted 4 offsets"}));
        assert_eq!(pair.here.run("klamm mirror status").code, Some(1));
        let metrics = Console::of(&pair.target).get("/metrics").1;
        assert!(metrics.contains(r#"klamm_mirror_missed_records{mirror="prod",topic="orders"} 4"#));
        pair.here.output("klamm mirror approve prod -y; klamm mirror status");
    }
}

#[test]
fn an_archive_keeps_its_records_while_its_section_says_so() {
    let pair = Pair::start("seq 3 | klamm produce orders", "retention = -1");
    pair.wait_until_equal(0);
    pair.there.output("klamm topic trim orders --before end -y");
    for count in 4..7 {
        pair.here.output("klamm topic alter orders mirror.keep.records=");
        pair.there.output(&format!("echo {count} | klamm produce orders"));
        wait_for(|| pair.here.output("klamm consume orders --exit"), |values| values.lines().count() == count);
    }
}

#[test]
fn a_frozen_copy_deletes_nothing_by_a_retention_that_was_raised_meanwhile() {
    let source = source(&["log.retention.check.interval.ms=50"], "klamm topic create orders witness retention.ms=20s");
    let pair = Pair::with_source(source, "retention = '1s'");
    pair.there.output("echo 1 | klamm produce orders; echo 1 | klamm produce witness");
    // Each comparison of the settings confirms the records that were there before it.
    for ms in ["123456781", "123456782", "123456783"] {
        pair.there.output(&format!("klamm topic alter orders segment.ms={ms}"));
        wait_for_output(&pair.here, "klamm topic describe orders", ms);
    }
    pair.target.signal(Signal::STOP);
    pair.there.output("klamm topic alter orders retention.ms=-1");
    let wait_until_expired =
        |shell: &Shell| wait_for(|| shell.run("klamm consume witness --exit 2>&1").output, String::is_empty);
    wait_until_expired(&pair.there);
    pair.target.signal(Signal::CONT);
    wait_until_expired(&pair.here);
    assert_eq!(pair.here.output("klamm consume orders --exit"), "1\n");
}

#[test]
fn an_archive_reaches_the_end_of_an_emptied_source() {
    let mut pair = Pair::start("echo 1 | klamm produce orders", "retention = -1");
    pair.wait_until_equal(0);
    pair.while_target_is_down("seq 4 | klamm produce orders; klamm topic trim orders --before end -y");
    pair.here.fails("klamm mirror promote prod", 2, "klamm mirror approve");
    pair.here.output("klamm mirror approve prod -y; klamm mirror promote prod; echo new | klamm produce orders");
    pair.while_target_is_down("true");
    assert_eq!(pair.here.output("klamm consume orders --exit -f '%o:%s '"), "0:1 5:new ");
}

#[test]
fn offsets_and_gaps_above_31_bits_are_copied_and_survive_a_crash() {
    let mut source = source(&[], "klamm topic create orders cleanup.policy=compact");
    source.kill();
    for offset in [1_i64 << 31, 12_000_000_000] {
        let mut batch = Batch::of(&["x"]).with_key(&offset.to_string()).build().to_vec();
        batch[..8].copy_from_slice(&offset.to_be_bytes());
        batch[12..16].fill(0);
        std::fs::write(source.data().join(format!("orders-0/{offset:020}.log")), batch).unwrap();
    }
    std::fs::write(source.data().join("cleaner-offset-checkpoint"), "0\n1\norders 0 12000000000\n").unwrap();
    source.restart();
    let mut pair = Pair::with_source(source, "");
    pair.wait_until_equal(0);
    pair.while_target_is_down("echo k:y | klamm produce orders -K :");
    pair.wait_until_equal(0);
    assert_eq!(pair.here.output("klamm consume orders --exit -f '%o '"), "2147483648 12000000000 12000000001 ");
}

#[test]
fn a_batch_above_all_limits_of_the_target_is_copied() {
    let source = source(&[], "klamm topic create orders max.message.bytes=20MiB");
    produce_at(&mut source.client(), &orders(), 0, Batch::of(&[&"x".repeat(12 << 20)]).build(), 0);
    Shell::new(source.address()).output("klamm topic alter orders max.message.bytes=1000 segment.bytes=1MiB");
    let mut pair = Pair::with_source(source, "");
    pair.wait_until_equal(0);
    pair.while_target_is_down("echo next | klamm produce orders");
    pair.wait_until_equal(0);
}

#[test]
fn since_skips_old_records_and_retention_deletes_none_that_the_source_has() {
    let source = source(&[], "klamm topic create orders retention.ms=1");
    produce_at(&mut source.client(), &orders(), 0, Batch::at(&["old"], 1000).build(), 0);
    let pair = Pair::with_source(source, "since = '1h'");
    wait_for_row(&pair.here, "topics", &json!({"lag": 0}));
    pair.there.output("echo new | klamm produce orders");
    pair.wait_until_equal(1);
    pair.here.output("klamm topic create own retention.ms=1; echo x | klamm produce own");
    wait_for(|| pair.here.run("klamm consume own --exit").output, String::is_empty);
    assert_eq!(pair.here.output("klamm consume orders --exit"), "new\n");
    assert_eq!(log(&pair.target, 0, 0), Err(OFFSET_OUT_OF_RANGE));
}

#[test]
fn a_topic_that_has_begun_skips_nothing_by_since_and_reports_each_gap() {
    let mut pair = Pair::start("klamm topic create orders trimmed", "since = '1h'\nretention = -1");
    wait_for_row(&pair.here, "topics", &json!({"lag": 0}));
    // The round between these two has found that it has begun.
    for ms in ["123456781", "123456782"] {
        pair.there.output(&format!("klamm topic alter orders segment.ms={ms}"));
        wait_for_output(&pair.here, "klamm topic describe orders", ms);
    }
    pair.target.kill();
    produce_at(&mut pair.source.client(), &orders(), 0, Batch::at(&["old"], 1000).build(), 0);
    pair.there.output("seq 3 | klamm produce trimmed; klamm topic trim trimmed --before end -y");
    pair.target.restart();
    pair.wait_until_equal(0);
    wait_for_row(&pair.here, "topics", &json!({"topic": "trimmed", "lag": 0, "cause": "deleted 3 offsets"}));
    pair.while_target_is_down("echo 4 | klamm produce trimmed");
    wait_for_output(&pair.here, "klamm consume trimmed --exit -f '%o:%s'", "3:4");
}

#[test]
fn a_rate_and_a_quota_of_the_source_slow_the_copy() {
    let quota = "klamm quota set --client-id klamm-mirror-prod consumer_byte_rate=100000";
    for (command, keys) in [("true", "rate = 100000"), (quota, "")] {
        let source = source(&["quota.window.num=2"], &format!("klamm topic create orders; {command}"));
        for offset in 0..40 {
            produce_at(&mut source.client(), &orders(), 0, Batch::of(&[&"x".repeat(10_000)]).build(), offset);
        }
        let began = Instant::now();
        let pair = Pair::with_source(source, keys);
        wait_for_row(&pair.here, "topics", &json!({"cause": "slowed"}));
        pair.wait_until_equal(0);
        assert!(began.elapsed() > Duration::from_secs(2), "{keys}");
    }
}

#[test]
fn the_lag_grows_while_a_rate_delays_the_next_fetch() {
    let pair = Pair::start("klamm topic create orders", "rate = 2000");
    produce_at(&mut pair.source.client(), &orders(), 0, Batch::of(&[&"x".repeat(500_000)]).build(), 0);
    pair.wait_until_equal(0);
    pair.there.output("seq 3 | klamm produce orders");
    wait_for_row(&pair.here, "topics", &json!({"lag": 3, "cause": "slowed"}));
    assert_eq!(pair.here.json("klamm mirror promote prod --force -y")[0]["lag"], 3);
}

#[test]
fn a_quota_below_one_batch_is_named() {
    let commands = "klamm topic create orders; klamm quota set --client-id klamm-mirror-prod consumer_byte_rate=2000";
    let pair = Pair::start(commands, "");
    wait_for_row(&pair.here, "topics", &json!({"lag": 0}));
    produce_at(&mut pair.source.client(), &orders(), 0, Batch::of(&[&"x".repeat(500_000)]).build(), 0);
    wait_for_row(&pair.here, "topics", &json!({"lag": null, "cause": "consumer_byte_rate"}));
}

#[test]
fn a_temporary_broker_has_the_topics_when_it_prints_its_address() {
    let source = source(&[], "seq 2 | klamm produce orders-eu; echo x | klamm produce other");
    let there = Shell::new(source.address());
    let dev = there.start("exec klamm dev --mirror $KLAMM_BROKERS --topics 'orders.*' --since 1h --exit-with-stdin");
    let here = Shell::new(dev.next_line().trim().trim_start_matches("KLAMM_BROKERS="));
    assert_eq!(here.output("klamm consume orders-eu --exit"), "1\n2\n");
    assert!(!here.output("klamm topic list").contains("other"));
}

#[test]
fn a_transaction_whose_marker_the_source_has_compacted_does_not_join_the_next_one() {
    let resumed = ["", "retention = '1000d'", "exclude_settings = 'cleanup.policy'"].map(|keys| (false, true, keys));
    for (is_committed, is_resumed, keys) in [(true, false, ""), (false, false, "")].into_iter().chain(resumed) {
        let create = "klamm topic create orders cleanup.policy=compact delete.retention.ms=1 segment.ms=1 min.cleanable.dirty.ratio=0";
        let mut pair = Pair::with_source(source(&["log.cleaner.backoff.ms=50"], create), keys);
        let mut client = pair.source.client();
        let other = Topic::create(&mut client, 1, &[]);
        let producer = abort_commit_and_begin(&mut client, &other);
        let address = pair.source.address().to_owned();
        let write = |sequence, value: &str, end: Option<bool>| {
            let mut client = Client::connect(&address);
            wait_until("the partition is added", || {
                let added = client.call(&producer.add(3, vec![partitions(&orders(), &[0])]), 3);
                added.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code == 0
            });
            let batch = Batch::of(&[value]).with_key(value).by(producer.id.0, producer.epoch, sequence);
            let mut request = produce_request(9, &orders(), &[(0, batch.with_attributes(TRANSACTIONAL).build())]);
            request.transactional_id = Some(producer.name.clone());
            assert_eq!(client.call(&request, 9).responses[0].partition_responses[0].error_code, 0);
            end.inspect(|end| assert_eq!(client.call(&producer.end(*end), 3).error_code, 0));
        };
        write(0, "first", None);
        pair.wait_until_equal(0);
        if is_resumed {
            // As after `klamm mirror resume`, the copy does not count as behind.
            set(&mut pair.target.client(), &orders(), "mirror.synced.timestamp", Some(&i64::MAX.to_string()));
        }
        pair.target.kill();
        write(1, "second", Some(is_committed));
        write(2, "second", Some(true));
        wait_until("the source has compacted", || {
            pair.there.output("echo k:filler | klamm produce orders -K :");
            batches(&fetch(&mut client, 12, &orders(), 0, 1))[0].base_offset == if is_committed { 2 } else { 3 }
        });
        if is_resumed {
            pair.there.output(&format!("klamm topic alter orders delete.retention.ms={}", i64::MAX / 2));
        }
        pair.target.restart();
        let read = || pair.here.output("klamm consume orders --exit | sed /filler/d");
        // An uncompacted copy stops if its first fetch comes before the raised setting.
        let has_stopped = || {
            keys.contains("cleanup.policy")
                && pair.here.run("klamm mirror status prod -o json").output.contains("deleted the end of a transaction")
        };
        wait_until("the copy continues or stops", || read().contains("second") || has_stopped());
        let expected = if is_committed { "first\nsecond\n" } else { "second\n" };
        assert_eq!(read(), if has_stopped() { "" } else { expected });
    }
}
