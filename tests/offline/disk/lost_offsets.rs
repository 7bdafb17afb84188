//! Power failures that take records, but not the commits of the groups that have read them. The groups must get all later records, also if
//! a second crash follows during or after the restart.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use kafka_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use kafka_protocol::messages::{AddOffsetsToTxnRequest, GroupId, TransactionalId, TxnOffsetCommitRequest};
use klamm::broker::Broker;
use klamm::internal::runtime::{Change, Clock, Disk, DiskWatcher};
use tempfile::TempDir;

use super::broker::{InProcess, config};
use super::commits::{commit, commit_request, committed};
use super::image::{self, Crash};
use super::recorder::{Event, Recorder};
use super::{memory_directory, path_of, rounds};
use crate::support::batch::Batch;
use crate::support::random::{Random, seed};
use crate::support::raw::Client;
use crate::support::requests::{Topic, fetch, new_group, produce, set, text, topic_name, values};
use crate::support::transactions::{Transactor, find_coordinator, init};
use crate::support::wait_until;

const POINTS: usize = 60;
const RECORDS: i64 = 30;
const SETTINGS: [&str; 3] = [
    "offsets.topic.num.partitions=2",
    "transaction.state.log.num.partitions=1",
    "log.flush.offset.checkpoint.interval.ms=3600000",
];
/// An offset that no record ever had.
const FAR_AHEAD: i64 = 1000;
/// Errors of a coordinator that is loading or still ending the previous transaction.
const RETRIABLE: [i16; 2] = [14, 51];

fn directory() -> TempDir {
    tempfile::tempdir_in(memory_directory()).expect("a temporary directory can be made")
}

/// Starts a broker without background syncs, so that most power failures take records.
fn start(path: &Path, disk: Disk, settings: &[&str]) -> (InProcess, Client) {
    let mut config = config(path, &[&SETTINGS, settings].concat());
    config.storage.flush_delay = None;
    config.storage.sync = klamm::internal::config::SyncMode::Background;
    let broker = InProcess::start(config, disk);
    let client = Client::connect(broker.address());
    (broker, client)
}

/// Repeats a request until its error is final, and returns that.
fn retry(mut call: impl FnMut() -> i16) -> i16 {
    let mut code = 0;
    wait_until("the coordinator responds", || {
        code = call();
        !RETRIABLE.contains(&code)
    });
    code
}

/// What the clients have done: for each record, all groups have committed the offset after it.
struct History {
    topic: Topic,
    producer: Transactor,
    /// For each record, the number of events when all its commits were acknowledged. The transaction is still open then.
    acknowledged: Vec<usize>,
    /// For each record, the number of events before the producer began to commit its transaction.
    ending: Vec<usize>,
}

fn commit_in_transaction(client: &mut Client, producer: &Transactor, topic: &Topic, offset: i64) {
    let group = GroupId(text("transactional"));
    let add = AddOffsetsToTxnRequest::default()
        .with_transactional_id(producer.name.clone())
        .with_producer_id(producer.id)
        .with_producer_epoch(producer.epoch)
        .with_group_id(group.clone());
    assert_eq!(retry(|| client.call(&add, 3).error_code), 0);
    let partition =
        TxnOffsetCommitRequestPartition::default().with_committed_offset(offset).with_committed_leader_epoch(0);
    let topic = TxnOffsetCommitRequestTopic::default().with_name(topic.name.clone()).with_partitions(vec![partition]);
    let request = TxnOffsetCommitRequest::default()
        .with_transactional_id(producer.name.clone())
        .with_producer_id(producer.id)
        .with_producer_epoch(producer.epoch)
        .with_group_id(group)
        .with_topics(vec![topic]);
    assert_eq!(retry(|| client.call(&request, 3).topics[0].partitions[0].error_code), 0);
}

fn run_workload() -> (History, Vec<Event>) {
    let root = directory();
    let recorder = Recorder::new(root.path());
    // Only this broker syncs each commit. The later ones have no such setting when they correct offsets.
    let (broker, mut client) = start(root.path(), recorder.disk(), &["log.flush.interval.messages=1"]);
    let client = &mut client;
    let topic = Topic::create(client, 1, &[("flush.messages", "1000000")]);
    let name = TransactionalId(text("copier"));
    new_group(client);
    assert_eq!(client.call(&find_coordinator(&name), 3).error_code, 0);
    let begun = client.call(&init(&name, 600_000), 4);
    assert_eq!(begun.error_code, 0);
    let producer = Transactor { name, id: begun.producer_id, epoch: begun.producer_epoch };
    commit(client, "far-ahead", &topic, FAR_AHEAD);
    let (mut acknowledged, mut ending) = (Vec::new(), Vec::new());
    for offset in 1..=RECORDS {
        assert_eq!(produce(client, 9, &topic, 0, Batch::of(&["old"]).build()).error_code, 0);
        commit(client, "plain", &topic, offset);
        let mut request = commit_request("with-epoch", &topic, offset);
        request.topics[0].partitions[0].committed_leader_epoch = 0;
        assert_eq!(client.call(&request, 7).topics[0].partitions[0].error_code, 0);
        commit_in_transaction(client, &producer, &topic, offset);
        acknowledged.push(recorder.count());
        // More events while the transaction is open.
        (0..3).for_each(|_| commit(client, "plain", &topic, offset));
        ending.push(recorder.count());
        assert_eq!(retry(|| client.call(&producer.end(true), 3).error_code), 0);
    }
    let end = recorder.count();
    broker.stop();
    let mut events = recorder.take();
    events.truncate(end);
    (History { topic, producer, acknowledged, ending }, events)
}

/// Restarts a broker, which gets new records and syncs them. Returns what a second crash leaves.
fn crash_again(history: &History, path: &Path, random: &mut Random) -> TempDir {
    let recorder = Recorder::new(path);
    let first = recorder.count();
    let (broker, mut client) = start(path, recorder.disk(), &[]);
    append_new_records(&mut client, &history.topic);
    let last = recorder.count();
    broker.stop();
    let events = recorder.take();
    let at = if random.one_in(2) { last } else { first + random.below(last + 1 - first) };
    let crash = if random.one_in(3) { Crash::Kill } else { Crash::PowerCut };
    let image = directory();
    image::make(&events[..at], events.get(at), crash, random, image.path());
    image
}

/// Keeps a log from opening until the returned directory is removed.
fn obstruct(path: &Path, topic: &Topic, partition: i32) -> PathBuf {
    let obstacle = path.join(format!("{}-{partition}/leader-epoch-checkpoint", topic.name.as_str()));
    if obstacle.exists() {
        std::fs::remove_file(&obstacle).unwrap();
    }
    std::fs::create_dir_all(&obstacle).unwrap();
    obstacle
}

fn append_new_records(client: &mut Client, topic: &Topic) {
    // Any change of a topic also opens its offline logs.
    set(client, topic, "flush.messages", Some("1"));
    assert_eq!(produce(client, 9, topic, 0, Batch::of(&["new"; RECORDS as usize]).build()).error_code, 0);
}

/// Restarts a broker whose partition is offline at first, and then gets new records.
fn open_log_late(History { topic, .. }: &History, path: &Path, earlier_starts: usize) {
    let obstacle = obstruct(path, topic, 0);
    (0..earlier_starts).for_each(|_| start(path, Disk::system(), &[]).0.stop());
    let broker = InProcess::start(config(path, &SETTINGS), Disk::system());
    let client = &mut Client::connect(broker.address());
    assert!(committed(client, "plain", topic) > 0, "no offset is withheld");
    assert_eq!(committed(client, "far-ahead", topic), FAR_AHEAD);
    // A consumer that has survived the failure is closed.
    commit(client, "with-epoch", topic, RECORDS);
    std::fs::remove_dir(obstacle).unwrap();
    append_new_records(client, topic);
    broker.stop();
}

/// The error of a start with the default `sync`.
fn refused_start(path: &Path, disk: Disk) -> String {
    let runtime = tokio::runtime::Runtime::new().expect("a runtime can be created");
    let started = runtime.block_on(Broker::start_with(config(path, &SETTINGS), Clock::system(), disk));
    started.err().expect("the broker does not start").to_string()
}

/// Restarts a broker while the offsets are offline. It takes new records only if the operator accepts the risk.
fn open_offsets_late(History { topic, .. }: &History, path: &Path) {
    let offsets = Topic { name: topic_name("__consumer_offsets"), ..topic.clone() };
    let obstacles = [0, 1].map(|partition| obstruct(path, &offsets, partition));
    for _ in 0..2 {
        let error = refused_start(path, Disk::system());
        assert!(error.contains("__consumer_offsets-0 may lie beyond lost records"), "{error}");
    }
    let (broker, mut client) = start(path, Disk::system(), &[]);
    append_new_records(&mut client, topic);
    broker.stop();
    obstacles.iter().for_each(|obstacle| std::fs::remove_dir(obstacle).unwrap());
}

fn was_killed(path: &Path) -> bool {
    let boot_id = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap();
    std::fs::read_to_string(path.join("klamm.boot")).is_ok_and(|text| text.contains(boot_id.trim()))
}

/// Checks the offsets after a power failure at event `at`. Returns whether it has taken records that the groups had read.
fn check(history: &History, at: usize, path: &Path, random: &mut Random) -> bool {
    let History { topic, producer, .. } = history;
    (0..random.below(2_usize)).for_each(|_| start(path, Disk::system(), &[]).0.stop());
    let follows_loss = !path.join(".kafka_cleanshutdown").exists() && !was_killed(path);
    let (broker, mut client) = start(path, Disk::system(), &[]);
    let client = &mut client;
    let left = values(&fetch(client, 12, topic, 0, 0)).iter().filter(|value| *value == "old").count() as i64;
    let before = |events: &[usize]| events.iter().filter(|since| **since <= at).count() as i64;
    let acknowledged = before(&history.acknowledged);
    let expected = acknowledged.min(left)..=left;
    for group in ["plain", "with-epoch"] {
        let found = committed(client, group, topic);
        assert!(expected.contains(&found), "group {group} is at {found}, not in {expected:?}");
    }
    assert_eq!(committed(client, "far-ahead", topic), FAR_AHEAD);
    // Consumers that have survived commit their old positions again.
    let log_end = values(&fetch(client, 12, topic, 0, 0)).len() as i64;
    if follows_loss && log_end == left && left < RECORDS {
        assert_eq!(commit_with_epoch_0(client, "with-epoch", topic, RECORDS), left);
        commit(client, "plain", topic, RECORDS);
        assert_eq!(committed(client, "plain", topic), left);
    }
    let found = committed(client, "transactional", topic);
    assert!(found <= left.min(before(&history.ending)), "{found} is pending, or beyond {left}");
    let is_commit = random.one_in(2);
    let is_open = acknowledged > before(&history.ending);
    let code = retry(|| client.call(&producer.end(is_commit), 3).error_code);
    assert!(code == 0 || !is_open, "the open transaction cannot end: {code}");
    // The coordinator responds to a repeated request when the markers are written.
    retry(|| client.call(&producer.end(is_commit), 3).error_code);
    let ended = committed(client, "transactional", topic);
    assert!(ended <= left, "{ended} is beyond {left}");
    if is_open {
        assert_eq!(ended, if is_commit { acknowledged.min(left) } else { found });
    }
    check_commits_after_new_records(client, topic, log_end);
    broker.stop();
    left < acknowledged
}

/// A client that always sends epoch 0 may have read the new records.
fn check_commits_after_new_records(client: &mut Client, topic: &Topic, log_end: i64) {
    assert_eq!(produce(client, 9, topic, 0, Batch::of(&["new"; 3]).build()).error_code, 0);
    assert_eq!(commit_with_epoch_0(client, "late", topic, log_end + 2), log_end + 2);
}

/// Returns the offset that the group then has.
fn commit_with_epoch_0(client: &mut Client, group: &str, topic: &Topic, offset: i64) -> i64 {
    let mut request = commit_request(group, topic, offset);
    request.topics[0].partitions[0].committed_leader_epoch = 0;
    assert_eq!(client.call(&request, 7).topics[0].partitions[0].error_code, 0);
    committed(client, group, topic)
}

#[test]
fn no_committed_offset_lies_beyond_records_that_a_power_failure_took() {
    let seed = seed();
    let (history, events) = run_workload();
    let first = history.acknowledged[0];
    let mut losses = 0;
    for attempt in 0..rounds(1) * POINTS {
        let random = &mut Random::new(seed, attempt as u64);
        let at = first + random.below(events.len() + 1 - first);
        println!("crash {attempt} after event {at}");
        let mut image = directory();
        let crash = if random.one_in(4) { Crash::Remount } else { Crash::PowerCut };
        image::make(&events[..at], events.get(at), crash, random, image.path());
        match random.below(6) {
            0 | 1 => image = crash_again(&history, image.path(), random),
            // Only the first attempt to open a log can tell a failed volume from damage, so a hole would then keep it offline.
            2 if !matches!(crash, Crash::Remount) => open_log_late(&history, image.path(), random.below(3)),
            3 => open_offsets_late(&history, image.path()),
            _ => {}
        }
        losses += usize::from(check(&history, at, image.path(), random));
    }
    assert!(losses > 0, "no power failure took records");
}

/// A disk without space for offsets.
#[derive(Debug)]
struct NoRoomForOffsets;

impl DiskWatcher for NoRoomForOffsets {
    fn before(&self, change: &Change<'_>) -> io::Result<()> {
        let Change::Allocate { file, .. } = change else { return Ok(()) };
        let is_offsets = path_of(file)?.to_string_lossy().contains("__consumer_offsets");
        if is_offsets { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) }
    }
}

#[test]
fn a_broker_that_cannot_lower_offsets_refuses_to_start_and_the_next_start_lowers_them() {
    let random = &mut Random::new(seed(), 0);
    let (history, events) = run_workload();
    let image = directory();
    image::make(&events, None, Crash::PowerCut, random, image.path());
    let segment = image.path().join(format!("{}-0/{:020}.log", history.topic.name.as_str(), 0));
    if segment.exists() {
        std::fs::write(segment, []).expect("the segment can be emptied");
    }
    let error = refused_start(image.path(), Disk::watched(Arc::new(NoRoomForOffsets)));
    assert!(error.contains("offsets beyond lost records"), "{error}");
    assert!(check(&history, events.len(), image.path(), random));
}

#[test]
fn a_transaction_of_a_client_that_always_sends_epoch_0_keeps_its_offset() {
    let (history, events) = run_workload();
    let root = directory();
    image::make(&events[..history.acknowledged[0]], None, Crash::PowerCut, &mut Random::new(seed(), 0), root.path());
    let (broker, mut client) = start(root.path(), Disk::system(), &[]);
    let end = produce(&mut client, 9, &history.topic, 0, Batch::of(&["new"]).build()).base_offset + 1;
    commit_in_transaction(&mut client, &history.producer, &history.topic, end);
    assert_eq!(retry(|| client.call(&history.producer.end(true), 3).error_code), 0);
    wait_until("the offset is committed", || committed(&mut client, "transactional", &history.topic) == end);
    broker.stop();
}
