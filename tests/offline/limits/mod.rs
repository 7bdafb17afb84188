//! `[storage] max_size` and `[node] max_memory`.

mod advice;
mod capacity;
mod generator;
mod memory;
mod stopped_node;

use crate::support::batch::Batch;
use crate::support::cluster::Node;
use crate::support::console::Console;
use crate::support::disk_usage::used_bytes;
use crate::support::group_member::{GroupMember, HEARTBEAT};
use crate::support::nodes::klamm;
use crate::support::raw::Client;
use crate::support::requests::{Topic, commit_request, new_group, produce, produce_request, set};
use crate::support::tiered::{list_offset, with_backup};
use crate::support::transactions::abort_commit_and_begin;
use crate::support::wait_until;
use kafka_protocol::messages::DeleteRecordsRequest;
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};

const MIB: u64 = 1 << 20;
const MAX_BYTES: u64 = 32 * MIB;
const RECORD_BYTES: usize = 128 << 10;
const EARLIEST: i64 = -2;
const KAFKA_STORAGE_ERROR: i16 = 56;
const YEAR_MS: &str = "31536000000";

fn limited(node: Node) -> Node {
    node.env("KLAMM_STORAGE_MAX_SIZE", "32MiB").set(["offsets.topic.num.partitions=2"])
}

/// Writes so many MiB, in turn to the partitions. Returns the first error code.
fn write(client: &mut Client, topic: &Topic, partitions: i32, mebibytes: u64) -> Option<i16> {
    let batch = Batch::of(&[&"x".repeat(RECORD_BYTES)]).with_key("key").build();
    let partitions = (0..partitions).cycle().take((mebibytes * MIB) as usize / RECORD_BYTES);
    partitions.map(|partition| produce(client, 9, topic, partition, batch.clone()).error_code).find(|code| *code != 0)
}

#[test]
fn a_flood_gives_up_its_own_oldest_records_and_alerts_for_the_groups_that_have_not_read_them() {
    let broker = limited(Node::new(1)).with_console().start();
    let client = &mut broker.client();
    let [small, flood] = [1, 4].map(|partitions| Topic::create(client, partitions, &[]));
    assert_eq!(write(client, &small, 1, 3), None);
    let [active, stopped] = [(); 2].map(|()| new_group(client));
    for group in [&active, &stopped] {
        assert_eq!(client.call(&commit_request(group, &flood, 0), 8).topics[0].partitions[0].error_code, 0);
    }
    let mut member = GroupMember::new("slow", &active, std::slice::from_ref(&flood.name));
    (0..2).for_each(|_| member.apply(&client.call(&member.heartbeat(), HEARTBEAT)).unwrap());
    assert_eq!(write(client, &flood, 4, 100), None);
    wait_until("the directory fits", || used_bytes(&broker.data()) <= MAX_BYTES);
    assert!(used_bytes(&broker.data()) > MAX_BYTES / 2, "no more goes than is necessary");
    assert_eq!(list_offset(client, &small, 0, EARLIEST), Ok(0));
    assert!((0..4).all(|partition| (150..190).contains(&list_offset(client, &flood, partition, EARLIEST).unwrap())));

    let (console, flood, active) = (Console::of(&broker), flood.name.as_str(), active.as_str());
    let series = |name: &str| {
        Vec::from_iter(console.get("/metrics").1.lines().filter(|line| line.starts_with(name)).map(str::to_owned))
    };
    let missed = |group: &str| format!("klamm_max_size_missed_records{{group=\"{group}\",topic=\"{flood}\"}} 1");
    let both = [active, stopped.as_str()].map(missed);
    wait_until("both groups are reported", || series("klamm_max_size_missed_records") == both);
    assert!(matches!(&series("klamm_max_size_reach_seconds")[..], [only] if only.contains(flood)));
    assert_eq!(broker.log().matches("shortened a topic for max_size").count(), 1);
    assert!(console.get(&format!("/topics/{flood}")).1.contains("max_size"));
    assert!(console.get("/").1.contains(&format!("before group {active} had read them")));
}

#[test]
fn a_long_retention_gives_way_only_to_itself_and_the_loss_is_reported_also_after_a_restart() {
    let mut broker = limited(Node::new(1)).start();
    let client = &mut broker.client();
    let (payments, logs) = (Topic::create(client, 1, &[("retention.ms", YEAR_MS)]), Topic::create(client, 1, &[]));
    let nightly = new_group(client);
    assert_eq!(client.call(&commit_request(&nightly, &payments, 0), 8).topics[0].partitions[0].error_code, 0);
    assert_eq!([write(client, &payments, 1, 18), write(client, &logs, 1, 30)], [None; 2]);
    wait_until("the directory fits", || used_bytes(&broker.data()) <= MAX_BYTES * 9 / 10);
    assert_eq!(list_offset(client, &payments, 0, EARLIEST), Ok(0));
    assert_eq!(write(client, &payments, 1, 15), None);
    wait_until("the directory fits", || used_bytes(&broker.data()) <= MAX_BYTES * 9 / 10);
    let logs_bytes = used_bytes(&broker.data().join(format!("{}-0", logs.name.as_str())));
    assert!((MAX_BYTES / 20..MAX_BYTES / 9).contains(&logs_bytes), "the logs keep about a tenth: {logs_bytes}");

    broker.stop();
    broker.restart();
    let (topic, group) = (payments.name.as_str(), nightly.as_str());
    let expected = [
        format!("max_size has shortened topic {topic}: it reaches back"),
        format!("max_size has deleted records of {topic} before group {group} had read them"),
    ];
    wait_until("health has both findings", || {
        let health = klamm(&["cluster", "health", "--brokers", broker.address()]);
        health.succeeded && expected.iter().all(|sentence| health.errors.contains(sentence))
    });
    let described = klamm(&["group", "describe", group, "--brokers", broker.address()]).errors;
    assert!(described.contains("max_size has shortened the topic") && !described.contains("etention"), "{described}");
}

#[test]
fn an_open_transaction_makes_producers_wait_before_a_long_retention_gives_way() {
    let broker = limited(Node::new(1)).set(["transaction.state.log.num.partitions=1"]).start();
    let client = &mut broker.client();
    let (payments, logs) = (Topic::create(client, 1, &[("retention.ms", YEAR_MS)]), Topic::create(client, 1, &[]));
    assert_eq!(write(client, &payments, 1, 15), None);
    let producer = abort_commit_and_begin(client, &logs);
    assert_eq!(write(client, &logs, 1, 30), Some(KAFKA_STORAGE_ERROR));
    let health = klamm(&["cluster", "health", "--brokers", broker.address()]).output;
    assert!(health.contains(&format!("an open transaction in {}", logs.name.as_str())), "{health}");
    assert!(!health.contains("delete records"), "{health}");
    assert_eq!(client.call(&producer.end(true), 3).error_code, 0);
    (0..20).for_each(|_| wait_until("records are accepted", || write(client, &logs, 1, 1).is_none()));
    assert_eq!(list_offset(client, &payments, 0, EARLIEST), Ok(0));
}

#[test]
fn each_of_many_partitions_keeps_its_newest_record() {
    const PARTITIONS: i32 = 200;
    let broker = limited(Node::new(1)).start();
    let client = &mut broker.client();
    let topic = Topic::create(client, PARTITIONS, &[]);
    let all = Vec::from_iter((0..PARTITIONS).map(|partition| (partition, Batch::of(&[&"x".repeat(15_000)]).build())));
    for round in 0..14 {
        let written = client.call(&produce_request(9, &topic, &all), 9).responses.remove(0).partition_responses;
        assert!(written.iter().all(|partition| partition.error_code == 0));
        wait_until("the directory fits", || used_bytes(&broker.data()) <= MAX_BYTES * 91 / 100);
        let latest = (0..PARTITIONS).map(|partition| list_offset(client, &topic, partition, EARLIEST).unwrap()).max();
        assert!(latest <= Some((round - 1).max(0)), "after round {round}, a partition begins at {latest:?}");
    }
    assert!(list_offset(client, &topic, 0, EARLIEST).unwrap() > 0);
}

#[test]
fn records_are_refused_while_too_much_is_spared_and_commits_and_markers_continue() {
    let broker = limited(Node::new(1)).set(["transaction.state.log.num.partitions=1"]).start();
    let client = &mut broker.client();
    let [other, open] = [(); 2].map(|()| Topic::create(client, 1, &[]));
    let kept = Topic::create(client, 1, &[("retention.ms", "-1")]);
    let producer = abort_commit_and_begin(client, &open);
    wait_until("records are refused", || write(client, &kept, 1, 1) == Some(KAFKA_STORAGE_ERROR));
    assert_eq!(list_offset(client, &kept, 0, EARLIEST), Ok(0));
    assert_eq!(write(client, &other, 1, 1), Some(KAFKA_STORAGE_ERROR));
    // The marker must not find space that was allocated earlier.
    let small = Batch::of(&[""]).build();
    wait_until("the partition is full", || {
        (0..500).any(|_| produce(client, 9, &open, 0, small.clone()).error_code != 0)
    });
    assert_eq!(client.call(&producer.end(false), 3).error_code, 0);
    wait_until("the transaction is aborted", || {
        let fetched = crate::support::requests::fetch(client, 12, &open, 0, 0);
        fetched.last_stable_offset == fetched.high_watermark
    });
    let group = new_group(client);
    assert_eq!(client.call(&commit_request(&group, &kept, 1), 8).topics[0].partitions[0].error_code, 0);
    let health = klamm(&["cluster", "health", "--brokers", broker.address()]);
    assert!(health.output.contains("max_size") && health.output.contains(kept.name.as_str()), "{}", health.output);
    assert!(health.output.starts_with("broker 1 has reached its max_size\n"), "{}", health.output);

    set(client, &kept, "retention.ms", Some("604800000"));
    wait_until("records are accepted", || write(client, &other, 1, 1).is_none());
}

#[test]
fn partitions_give_up_their_records_evenly_after_a_kill() {
    let mut broker = limited(Node::new(1)).start();
    let topic = Topic::create(&mut broker.client(), 4, &[]);
    assert_eq!(write(&mut broker.client(), &topic, 4, 22), None);
    broker.kill();
    broker.restart();
    let client = &mut broker.client();
    assert_eq!(write(client, &topic, 4, 14), None);
    wait_until("the directory fits", || used_bytes(&broker.data()) <= MAX_BYTES * 9 / 10);
    let mut starts = [0, 1, 2, 3].map(|partition| list_offset(client, &topic, partition, EARLIEST).unwrap());
    starts.sort_unstable();
    assert!(starts[0] > 0 && starts[3] - starts[0] <= 16, "{starts:?}");
}

#[test]
fn a_shortage_starts_compaction_and_uploads_at_once() {
    let bucket = tempfile::tempdir().unwrap();
    let node = limited(Node::new(1)).set(["log.cleaner.backoff.ms=3600000"]);
    let broker =
        with_backup(node, &format!("file://{}", bucket.path().display())).env("KLAMM_TIER_INTERVAL", "1h").start();
    let client = &mut broker.client();
    let compacted = [("cleanup.policy", "compact"), ("min.cleanable.dirty.ratio", "1")];
    for topic in [&[][..], &compacted].map(|settings| Topic::create(client, 1, settings)) {
        for _ in 0..MAX_BYTES * 3 / 2 / MIB {
            wait_until("records are accepted", || write(client, &topic, 1, 1).is_none());
        }
    }
}

#[test]
fn a_trim_to_the_log_end_frees_the_active_segment_at_once() {
    let broker = Node::new(1).start();
    let client = &mut broker.client();
    let topic = Topic::create(client, 1, &[]);
    assert_eq!(write(client, &topic, 1, 4), None);
    let all = vec![DeleteRecordsPartition::default().with_offset(-1)];
    let topics = vec![DeleteRecordsTopic::default().with_name(topic.name.clone()).with_partitions(all)];
    let deleted = client.call(&DeleteRecordsRequest::default().with_topics(topics).with_timeout_ms(10_000), 2);
    assert_eq!(deleted.topics[0].partitions[0].error_code, 0);
    wait_until("the space is free", || used_bytes(&broker.data().join(format!("{}-0", topic.name.as_str()))) < MIB);
}
