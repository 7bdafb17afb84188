//! `[storage] max_size` and `[node] max_memory`.

mod generator;

use crate::support::batch::Batch;
use crate::support::cluster::Node;
use crate::support::console::Console;
use crate::support::disk_usage::used_bytes;
use crate::support::group_member::{GroupMember, HEARTBEAT};
use crate::support::nodes::klamm;
use crate::support::raw::Client;
use crate::support::requests::{Topic, commit_request, new_group, produce, set};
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
fn a_flood_gives_up_its_own_oldest_records_and_alerts_for_a_group_that_has_not_read_them() {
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
    let missed = format!("klamm_max_size_missed_records{{group=\"{active}\",topic=\"{flood}\"}} 1");
    wait_until("the group with a member is reported", || series("klamm_max_size_missed_records") == [missed.clone()]);
    assert!(matches!(&series("klamm_max_size_reach_seconds")[..], [only] if only.contains(flood)));
    assert_eq!(broker.log().matches("shortened a topic for max_size").count(), 1);
    assert!(console.get(&format!("/topics/{flood}")).1.contains("max_size"));
    assert!(console.get("/").1.contains(&format!("before group {active} had read them")));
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

#[test]
fn a_memory_limit_sizes_the_buffers_that_the_user_has_not_set_and_refuses_no_request() {
    let settings = ["log.cleaner.dedupe.buffer.size=20000000", "message.max.bytes=20000000"];
    let broker = Node::new(1).env("KLAMM_NODE_MAX_MEMORY", "32MiB").set(settings).start();
    for expected in ["8 MiB for requests, 19 for the cleaner", "set socket.request.max.bytes=16777216"] {
        assert!(broker.log().contains(expected), "{expected}: {}", broker.log());
    }
    let topic = Topic::create(&mut broker.client(), 1, &[]);
    let (batch, address) = (Batch::of(&[&"x".repeat(10 << 20)]).build(), broker.address());
    std::thread::scope(|scope| {
        for _ in 0..3 {
            scope.spawn(|| {
                assert_eq!(produce(&mut Client::connect(address), 9, &topic, 0, batch.clone()).error_code, 0)
            });
        }
    });
}
