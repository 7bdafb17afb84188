//! Copies of a data directory made while its broker runs: a backup contains everything acknowledged before it started.

use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};

use kafka_protocol::ResponseError;
use kafka_protocol::messages::write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};
use kafka_protocol::messages::{
    FindCoordinatorRequest, GroupId, OffsetFetchRequest, ProducerId, TopicName, TransactionalId, WriteTxnMarkersRequest,
};
use tempfile::TempDir;

use super::{entries_of, refusal, wait_until};
use crate::support::StopOnDrop;
use crate::support::batch::{Batch, Record, TRANSACTIONAL};
use crate::support::broker::{self, Broker};
use crate::support::files::directory::{LATEST, offset, records};
use crate::support::raw::Client;
use crate::support::requests::{self, Topic};
use crate::support::transactions::{
    END_BUMPS, PRODUCE_ADDS, Transactor, abort_commit_and_begin, find_coordinator, init, partitions,
};

const SETTINGS: [&str; 4] = [
    "offsets.topic.num.partitions=1",
    "log.cleaner.backoff.ms=5",
    "log.segment.bytes=1048576",
    "log.retention.bytes=20000000",
];
const KEYS: i64 = 20;

/// A producer, with the first offset that is not acknowledged.
struct Writer {
    topic: Topic,
    acknowledged: AtomicI64,
}

impl Writer {
    fn new(client: &mut Client, configs: &[(&str, &str)]) -> Writer {
        Writer { topic: Topic::create(client, 1, configs), acknowledged: AtomicI64::new(0) }
    }

    /// Produces records whose value is their offset, with a few different keys, and commits the offsets to the group.
    fn run(&self, address: &str, group: &GroupId, stop: &AtomicBool) {
        let mut client = Client::connect(address);
        while !stop.load(Ordering::Relaxed) {
            let next = self.acknowledged.load(Ordering::Relaxed);
            let record = Record {
                timestamp: 1_795_500_000_000 + next,
                key: Some((next % KEYS).to_string().into_bytes()),
                value: Some(format!("{next}{}", " ".repeat(20_000)).into_bytes()),
                headers: Vec::new(),
            };
            let batch = Batch { records: vec![record], ..Batch::of(&[]) };
            requests::produce_at(&mut client, &self.topic, 0, batch.build(), next);
            self.acknowledged.store(next + 1, Ordering::Relaxed);
            let committed = client.call(&requests::commit_request(group, &self.topic, next), 7);
            assert_eq!(committed.topics[0].partitions[0].error_code, 0);
        }
    }
}

/// Copies a data directory with `make` while producers write to it. Returns the copy and the offset that each producer had reached before.
fn copied_while_written(settings: &[&str], make: impl Fn(&Path, &Path)) -> (TempDir, Vec<(Writer, GroupId, i64)>) {
    let broker = Broker::start_ours(settings);
    let mut client = Client::connect(broker.address());
    let compacted = [("cleanup.policy", "compact"), ("min.cleanable.dirty.ratio", "0.01")];
    let writers: Vec<_> = [&compacted[..], &[]]
        .into_iter()
        .map(|configs| (Writer::new(&mut client, configs), requests::new_group(&mut client)))
        .collect();
    let (stop, directory) = (AtomicBool::new(false), tempfile::tempdir().expect("a temporary directory can be made"));
    let before = std::thread::scope(|scope| {
        let running = StopOnDrop(&stop);
        for (writer, group) in &writers {
            let (address, stop) = (broker.address(), &stop);
            scope.spawn(move || writer.run(address, group, stop));
        }
        let count = |(writer, _): &(Writer, GroupId)| writer.acknowledged.load(Ordering::Relaxed);
        wait_until("segments are rolled", || writers.iter().all(|writer| count(writer) > 150));
        let before: Vec<i64> = writers.iter().map(count).collect();
        make(&broker.data(), &directory.path().join("data"));
        drop(running);
        before
    });
    (directory, writers.into_iter().zip(before).map(|((writer, group), before)| (writer, group, before)).collect())
}

/// Whether the broker recognized a backup. In a plain copy, committed offsets may be newer than the log.
fn is_backup(broker: &Broker) -> bool {
    broker.log().contains("is a backup")
}

/// Checks that a broker on the copy has everything acknowledged before, and accepts new data.
fn expect_whole(directory: TempDir, writers: &[(Writer, GroupId, i64)]) -> String {
    let mut broker = Broker::start_in(directory, &SETTINGS);
    for round in 0..2 {
        let mut client = Client::connect(broker.address());
        for (writer, group, before) in writers {
            let end = offset(&mut client, &writer.topic, 0, LATEST);
            assert!(end >= *before, "found {end} of {before} records\n{}", broker.log());
            let found = records(&mut client, &writer.topic, 0);
            assert!(found.iter().all(|(offset, value)| value.trim_end() == offset.to_string()));
            // The latest record of each key must exist, in the topic without compaction too.
            let newest: Vec<i64> = found.iter().rev().take(KEYS as usize).map(|(offset, _)| *offset).collect();
            let keys: std::collections::BTreeSet<i64> = found.iter().map(|(offset, _)| offset % KEYS).collect();
            assert_eq!(keys.len() as i64, KEYS);
            assert_eq!(newest, (end - KEYS..end).rev().collect::<Vec<_>>());
            let request = OffsetFetchRequest::default().with_group_id(group.clone()).with_topics(None);
            let loading = ResponseError::CoordinatorLoadInProgress.code();
            let mut answers = std::iter::repeat_with(|| client.call(&request, 7));
            let answer = answers.find(|answer| answer.error_code != loading).expect("the iterator is infinite");
            let topic = answer.topics.first().unwrap_or_else(|| panic!("no offsets of {group:?}: {answer:?}"));
            let committed = topic.partitions[0].committed_offset;
            assert!(committed >= *before - 2, "{committed} of {before}");
            assert!(committed < end || !is_backup(&broker), "{committed}, in a log up to {end}");
        }
        if round == 0 {
            broker.kill_and_restart(&SETTINGS);
        }
    }
    broker.log()
}

/// Copies like `cp -r`: files that disappear meanwhile are left out.
pub(super) fn copy(from: &Path, to: &Path) {
    fs::create_dir(to).expect("a folder can be made");
    for entry in entries_of(from) {
        let target = to.join(entry.file_name().expect("an entry has a name"));
        if entry.is_dir() {
            copy(&entry, &target);
        } else if let Err(error) = fs::copy(&entry, &target) {
            assert_eq!(error.kind(), io::ErrorKind::NotFound, "{error}");
        }
    }
}

#[test]
fn a_backup_of_a_running_broker_has_everything_acknowledged_and_is_recognized() {
    let backup = |from: &Path, to: &Path| {
        fs::set_permissions(from, fs::Permissions::from_mode(0o700)).unwrap();
        let output = Command::new(env!("CARGO_BIN_EXE_klamm")).arg("backup").arg(from).arg(to).output();
        let output = output.expect("the program can be started");
        let printed = String::from_utf8_lossy(&output.stdout);
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        assert!(printed.contains(" is a backup of ") && printed.contains("3 partitions"), "{printed}");
        assert_eq!(to.metadata().unwrap().permissions().mode() & 0o777, 0o700, "as private as the original");
    };
    let (directory, writers) = copied_while_written(&SETTINGS, backup);
    let output = expect_whole(directory, &writers);
    assert_eq!(output.matches("data directory is a backup; recovering it").count(), 1, "{output}");
    assert!(!output.contains("ERROR") && !output.contains(".lost"), "{output}");
}

#[test]
fn a_backup_contains_a_partition_behind_a_symbolic_link() {
    let mut broker = Broker::start_ours(&[]);
    let topic = Topic::create(&mut broker.client(), 1, &[]);
    broker.stop();
    let link = broker.data().join(format!("{}-0", topic.name.as_str()));
    let moved = broker.directory().join("moved");
    fs::rename(&link, &moved).unwrap();
    std::os::unix::fs::symlink(&moved, &link).unwrap();
    broker.start_again(&[]);
    requests::produce_at(&mut broker.client(), &topic, 0, Batch::of(&["kept"]).build(), 0);
    let directory = tempfile::tempdir().unwrap();
    let output =
        broker::program().arg("backup").arg(broker.data()).arg(directory.path().join("data")).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    fs::remove_dir_all(moved).unwrap();
    let output =
        broker::program().arg("backup").arg(broker.data()).arg(directory.path().join("next")).output().unwrap();
    assert!(String::from_utf8_lossy(&output.stderr).contains("a link whose target is missing"), "{output:?}");
    let restored = Broker::start_in(directory, &[]);
    assert_eq!(requests::values(&requests::fetch(&mut restored.client(), 12, &topic, 0, 0)), ["kept"]);
}

#[test]
fn a_broker_refuses_a_backup_that_failed_in_its_last_steps() {
    let mut broker = Broker::start_ours(&[]);
    Topic::create(&mut Client::connect(broker.address()), 1, &[]);
    broker.kill();
    // The backup reads this file after it has copied the metadata log.
    let boot = broker.data().join("klamm.boot");
    fs::remove_file(&boot).unwrap();
    fs::create_dir(&boot).unwrap();
    let directory = tempfile::tempdir().unwrap();
    let target = directory.path().join("data");
    let output =
        Command::new(env!("CARGO_BIN_EXE_klamm")).arg("backup").arg(broker.data()).arg(&target).output().unwrap();
    assert!(String::from_utf8_lossy(&output.stderr).contains("klamm.boot"), "{output:?}");
    let message = refusal(&target, &[]);
    assert!(message.contains("has data, but not this broker's metadata log"), "{message}");
}

#[test]
fn a_restored_broker_does_not_repeat_the_producer_ids_that_followed_the_backup() {
    let (broker, directory) = (Broker::start_ours(&[]), tempfile::tempdir().unwrap());
    let mut backup = Command::new(env!("CARGO_BIN_EXE_klamm"));
    assert!(
        backup.arg("backup").arg(broker.data()).arg(directory.path().join("data")).output().unwrap().status.success()
    );
    let later = requests::new_producer(&mut Client::connect(broker.address()));
    let mut restored = Broker::start_in(directory, &[]);
    restored.kill_and_restart(&[]);
    assert!(requests::new_producer(&mut Client::connect(restored.address())) > later);
}

#[test]
fn after_a_restore_a_transactional_id_gets_a_new_producer_id_once() {
    let (broker, directory) = (Broker::start_ours(&[]), tempfile::tempdir().unwrap());
    let topic = Topic::create(&mut broker.client(), 1, &[]);
    let name = TransactionalId(requests::text("pay"));
    let begin = |broker: &Broker| {
        let mut producer = None;
        wait_until("the open transaction is aborted", || {
            let response = broker.client().call(&init(&name, 60_000), 4);
            producer = (response.error_code == 0).then_some((response.producer_id.0, response.producer_epoch));
            producer.is_some()
        });
        producer.unwrap()
    };
    abort_commit_and_begin(&mut broker.client(), &topic);
    let mut backup = Command::new(env!("CARGO_BIN_EXE_klamm"));
    backup.arg("backup").arg(broker.data()).arg(directory.path().join("data"));
    assert!(backup.output().unwrap().status.success());
    let (old_id, _) = begin(&broker);

    let restored = Broker::start_in(directory, &[]);
    let (id, epoch) = begin(&restored);
    assert!(id > old_id && epoch == 0, "{id} in epoch {epoch} follows {old_id}");
    assert_eq!(begin(&restored), (id, 1));
}

#[test]
fn the_only_broker_of_a_cluster_aborts_a_transaction_that_its_coordinator_has_lost() {
    let start = |directory: TempDir| {
        let settings = ["controller.listener.names=CONTROLLER", "transaction.state.log.num.partitions=1"];
        let mut command = broker::command(&directory.path().join("data"), &settings);
        command.args(["--listen", "CONTROLLER://127.0.0.1:0"]);
        Broker::start_by(directory, command).0
    };
    let (original, directory) = (start(tempfile::tempdir().unwrap()), tempfile::tempdir().unwrap());
    let back_up = |name: &str| {
        let (mut backup, target) = (Command::new(env!("CARGO_BIN_EXE_klamm")), directory.path().join(name));
        assert!(backup.arg("backup").arg(original.data()).arg(&target).output().unwrap().status.success());
        target
    };
    let mut client = original.client();
    let topic = Topic::create(&mut client, 1, &[]);
    let find = find_coordinator(&TransactionalId(requests::text("pay")));
    wait_until("the coordinator is available", || client.call(&find, 3).error_code == 0);
    wait_until("it has a folder", || original.data().join("__transaction_state-0").exists());
    let earlier = back_up("data");
    abort_commit_and_begin(&mut client, &topic);
    let (later, folder) = (back_up("later"), format!("{}-0", topic.name.as_str()));
    fs::remove_dir_all(earlier.join(&folder)).unwrap();
    fs::rename(later.join(&folder), earlier.join(&folder)).unwrap();
    drop(original);

    let restored = start(directory);
    let request = requests::fetch_request(12, &topic, &[(0, 0)]).with_isolation_level(1);
    let fetch = || requests::the_partition(restored.client().call(&request, 12), 12, &topic);
    wait_until("the third marker is on disk", || fetch().last_stable_offset == 6);
    assert_eq!(requests::committed_values(&fetch()), ["committed"]);
}

#[test]
fn the_only_broker_of_a_cluster_lowers_an_offset_that_lies_beyond_lost_records() {
    let start = |directory: TempDir| {
        let settings = ["controller.listener.names=CONTROLLER", "offsets.topic.num.partitions=1"];
        let mut command = broker::command(&directory.path().join("data"), &settings);
        command.args(["--listen", "CONTROLLER://127.0.0.1:0"]);
        Broker::start_by(directory, command).0
    };
    let (original, directory) = (start(tempfile::tempdir().unwrap()), tempfile::tempdir().unwrap());
    let mut client = original.client();
    let (topic, group) = (Topic::create(&mut client, 1, &[]), requests::new_group(&mut client));
    let [earlier, later] = [(1, "data"), (2, "later")].map(|(end, name)| {
        requests::produce_at(&mut client, &topic, 0, Batch::of(&["a"]).build(), end - 1);
        let committed = client.call(&requests::commit_request(&group, &topic, end), 8);
        assert_eq!(committed.topics[0].partitions[0].error_code, 0);
        let (mut backup, target) = (Command::new(env!("CARGO_BIN_EXE_klamm")), directory.path().join(name));
        assert!(backup.arg("backup").arg(original.data()).arg(&target).output().unwrap().status.success());
        target.join("__consumer_offsets-0")
    });
    fs::remove_dir_all(&earlier).unwrap();
    fs::rename(later, earlier).unwrap();
    drop(original);

    let restored = start(directory);
    let fetched = restored.client().call(&OffsetFetchRequest::default().with_group_id(group).with_topics(None), 7);
    assert_eq!(fetched.topics[0].partitions[0].committed_offset, 1);
    assert!(restored.log().contains("committed offset was beyond lost records"), "{}", restored.log());
}

/// A start after a power failure can be stopped before it has aborted anything. The next one follows a clean stop.
#[test]
fn the_only_broker_of_a_cluster_aborts_an_unknown_transaction_also_after_a_clean_stop() {
    let directory = tempfile::tempdir().unwrap();
    let settings = [
        "controller.listener.names=CONTROLLER",
        "transaction.state.log.num.partitions=1",
        "transaction.partition.verification.enable=false",
    ];
    let mut command = broker::command(&directory.path().join("data"), &settings);
    command.args(["--listen", "CONTROLLER://127.0.0.1:0"]);
    let mut broker = Broker::start_by(directory, command).0;
    let (mut client, name) = (broker.client(), TransactionalId(requests::text("pay")));
    let topic = Topic::create(&mut client, 1, &[]);
    wait_until("the coordinator is available", || client.call(&find_coordinator(&name), 3).error_code == 0);
    wait_until("it has a folder", || broker.data().join("__transaction_state-0").exists());
    let batch = Batch::of(&["lost"]).by(requests::new_producer(&mut client), 0, 0).with_attributes(TRANSACTIONAL);
    let mut produce = requests::produce_request(9, &topic, &[(0, batch.build())]);
    produce.transactional_id = Some(name);
    wait_until("the record is written", || {
        client.call(&produce, 9).responses[0].partition_responses[0].error_code == 0
    });
    drop(client);
    broker.stop();

    broker.restart();
    let request = requests::fetch_request(12, &topic, &[(0, 0)]).with_isolation_level(1);
    // The marker becomes visible with its sync.
    let request = request.with_min_bytes(1).with_max_wait_ms(10_000);
    let fetched = requests::the_partition(broker.client().call(&request, 12), 12, &topic);
    assert_eq!((fetched.last_stable_offset, fetched.high_watermark), (2, 2), "the transaction is still open");
    assert!(requests::committed_values(&fetched).is_empty());
}

/// As above, but no transaction is open. The partition would take the first batches in a repeated epoch for duplicates.
#[test]
fn the_only_broker_of_a_cluster_skips_an_unknown_epoch_also_after_a_clean_stop() {
    let directory = tempfile::tempdir().unwrap();
    let settings = ["controller.listener.names=CONTROLLER", "transaction.state.log.num.partitions=1"];
    let mut command = broker::command(&directory.path().join("data"), &settings);
    command.args(["--listen", "CONTROLLER://127.0.0.1:0"]);
    let mut broker = Broker::start_by(directory, command).0;
    let (mut client, name) = (broker.client(), TransactionalId(requests::text("pay")));
    let topic = Topic::create(&mut client, 1, &[]);
    wait_until("the coordinator is available", || client.call(&find_coordinator(&name), 3).error_code == 0);
    let begin = |broker: &Broker| {
        let mut producer = None;
        wait_until("the producer is initialized", || {
            let response = broker.client().call(&init(&name, 60_000), 4);
            producer = (response.error_code == 0).then_some((response.producer_id, response.producer_epoch));
            producer.is_some()
        });
        producer.unwrap()
    };
    let (id, _) = begin(&broker);
    let partition = WritableTxnMarkerTopic::default().with_name(topic.name.clone()).with_partition_indexes(vec![0]);
    let marker = WritableTxnMarker::default().with_producer_id(id).with_producer_epoch(5).with_topics(vec![partition]);
    let request = WriteTxnMarkersRequest::default().with_markers(vec![marker]);
    wait_until("the marker is written", || client.call(&request, 1).markers[0].topics[0].partitions[0].error_code == 0);
    drop(client);
    broker.stop();

    broker.restart();
    let (next_id, epoch) = begin(&broker);
    assert_eq!(next_id, id);
    assert!(epoch > 5, "the producer got epoch {epoch}");
}

#[test]
fn a_transaction_is_aborted_although_its_coordinator_has_lost_its_epoch() {
    let settings = ["transaction.state.log.num.partitions=1"];
    let (original, directory) = (Broker::start_ours(&settings), tempfile::tempdir().unwrap());
    let back_up = |name: &str| {
        let (mut backup, target) = (Command::new(env!("CARGO_BIN_EXE_klamm")), directory.path().join(name));
        assert!(backup.arg("backup").arg(original.data()).arg(&target).output().unwrap().status.success());
        target
    };
    let mut client = original.client();
    let topic = Topic::create(&mut client, 1, &[]);
    let name = TransactionalId(requests::text("pay"));
    wait_until("the coordinator is available", || client.call(&find_coordinator(&name), 3).error_code == 0);
    wait_until("the producer is initialized", || client.call(&init(&name, 60_000), 4).error_code == 0);
    let earlier = back_up("data");
    assert_eq!(client.call(&init(&name, 60_000), 4).error_code, 0);
    abort_commit_and_begin(&mut client, &topic);
    let (later, folder) = (back_up("later"), format!("{}-0", topic.name.as_str()));
    fs::remove_dir_all(earlier.join(&folder)).unwrap();
    fs::rename(later.join(&folder), earlier.join(&folder)).unwrap();
    drop(original);

    let restored = Broker::start_in(directory, &settings);
    let request = requests::fetch_request(12, &topic, &[(0, 0)]).with_isolation_level(1);
    let fetch = || requests::the_partition(restored.client().call(&request, 12), 12, &topic);
    wait_until("the transaction has ended", || {
        let fetched = fetch();
        fetched.error_code == 0 && fetched.last_stable_offset == fetched.high_watermark
    });
    assert_eq!(requests::committed_values(&fetch()), ["committed"]);
}

#[test]
fn a_repeated_commit_does_not_include_the_next_transaction() {
    assert_eq!(lose_a_completion(true), ["ended"]);
}

#[test]
fn a_repeated_abort_that_ends_the_next_transaction_fences_its_producer() {
    assert_eq!(lose_a_completion(false), [""; 0]);
}

/// Checks that the producer of the next transaction is fenced, and returns the committed values.
fn lose_a_completion(commits: bool) -> Vec<String> {
    let mut broker = Broker::start_ours(&["transaction.state.log.num.partitions=50"]);
    // This name is in partition 0, which is loaded long before the last one.
    let (mut client, name) = (broker.client(), TransactionalId(requests::text("2")));
    let topic = Topic::create(&mut client, 1, &[]);
    wait_until("the coordinator is available", || client.call(&find_coordinator(&name), 3).error_code == 0);
    let mut initialized = None;
    wait_until("the producer is initialized", || {
        initialized.insert(client.call(&init(&name, 60_000), 4)).error_code == 0
    });
    let initialized = initialized.unwrap();
    let producer = Transactor { name, id: initialized.producer_id, epoch: initialized.producer_epoch };
    let write = |client: &mut Client, value: &str, epoch: i16| {
        let batch = Batch::of(&[value]).by(producer.id.0, epoch, 0).with_attributes(TRANSACTIONAL);
        let mut produce = requests::produce_request(PRODUCE_ADDS, &topic, &[(0, batch.build())]);
        produce.transactional_id = Some(producer.name.clone());
        wait_until("the record is written", || {
            client.call(&produce, PRODUCE_ADDS).responses[0].partition_responses[0].error_code == 0
        });
    };
    write(&mut client, "ended", producer.epoch);
    let ended = client.call(&producer.end(commits), END_BUMPS);
    assert_eq!(ended.error_code, 0);
    write(&mut client, "open", ended.producer_epoch);
    broker.kill();

    // The coordinator loses two batches: the completion of the first transaction, and the start of the next.
    crate::support::remove_journal(&broker.data());
    let segment = broker.data().join("__transaction_state-0/00000000000000000000.log");
    let bytes = fs::read(&segment).unwrap();
    let next = |&start: &usize| {
        let length = u32::from_be_bytes(bytes.get(start + 8..start + 12)?.try_into().unwrap());
        (length > 0).then(|| start + 12 + usize::try_from(length).unwrap())
    };
    let boundaries: Vec<usize> = std::iter::successors(Some(0), next).collect();
    fs::write(&segment, &bytes[..boundaries[boundaries.len() - 3]]).unwrap();

    broker.restart();
    let request = requests::fetch_request(12, &topic, &[(0, 0)]).with_isolation_level(1);
    let fetch = || requests::the_partition(broker.client().call(&request, 12), 12, &topic);
    wait_until("the transaction has ended", || {
        let fetched = fetch();
        fetched.error_code == 0 && fetched.last_stable_offset == fetched.high_watermark
    });
    let values = requests::committed_values(&fetch());
    let batch = Batch::of(&["rest"]).by(producer.id.0, ended.producer_epoch, 1).with_attributes(TRANSACTIONAL);
    let mut produce = requests::produce_request(PRODUCE_ADDS, &topic, &[(0, batch.build())]);
    produce.transactional_id = Some(producer.name.clone());
    let mut code = 0;
    wait_until("the coordinator has ended both transactions", || {
        code = broker.client().call(&produce, PRODUCE_ADDS).responses[0].partition_responses[0].error_code;
        code != ResponseError::ConcurrentTransactions.code()
    });
    assert_eq!(code, ResponseError::InvalidProducerEpoch.code(), "the rest of the transaction must not be committed");
    values
}

/// A restored coordinator sends such markers, and repeats them until it gets a final answer.
#[test]
fn the_offsets_topic_refuses_a_marker_of_an_earlier_epoch_for_good() {
    let broker = Broker::start_ours(&["offsets.topic.num.partitions=1"]);
    let mut client = broker.client();
    let find = FindCoordinatorRequest::default().with_key(requests::text("group"));
    wait_until("the coordinator is available", || client.call(&find, 3).error_code == 0);
    let mut abort = |epoch: i16| {
        let topic = WritableTxnMarkerTopic::default()
            .with_name(TopicName(requests::text("__consumer_offsets")))
            .with_partition_indexes(vec![0]);
        let marker = WritableTxnMarker::default()
            .with_producer_id(ProducerId(7))
            .with_producer_epoch(epoch)
            .with_topics(vec![topic]);
        let response = client.call(&WriteTxnMarkersRequest::default().with_markers(vec![marker]), 1);
        response.markers[0].topics[0].partitions[0].error_code
    };
    wait_until("the later marker is written", || abort(2) == 0);
    assert_eq!(abort(1), ResponseError::InvalidProducerEpoch.code());
}

/// The start repeats the markers of that commit, and their syncs take a while.
#[test]
fn a_lost_epoch_is_not_given_out_again_after_an_unfinished_commit() {
    let mut broker = Broker::start_ours(&["transaction.state.log.num.partitions=1"]);
    let (mut client, name) = (broker.client(), TransactionalId(requests::text("pay")));
    let topic = Topic::create(&mut client, 20, &[("flush.messages", "1")]);
    let begin = |client: &mut Client| {
        wait_until("the coordinator is available", || client.call(&find_coordinator(&name), 3).error_code == 0);
        let mut response = None;
        wait_until("the producer is initialized", || {
            response.insert(client.call(&init(&name, 60_000), 4)).error_code == 0
        });
        let response = response.unwrap();
        Transactor { name: name.clone(), id: response.producer_id, epoch: response.producer_epoch }
    };
    let first = begin(&mut client);
    let all: Vec<i32> = (0..20).collect();
    client.call(&first.add(3, vec![partitions(&topic, &all)]), 3);
    assert_eq!(client.call(&first.end(true), 3).error_code, 0);
    let lost = abort_commit_and_begin(&mut client, &topic);
    broker.kill();

    // A power failure leaves three batches: the producer, its partitions, and the decision to commit.
    let segment = broker.data().join("__transaction_state-0/00000000000000000000.log");
    let bytes = fs::read(&segment).unwrap();
    let end = (0..3).fold(0, |at: usize, _| {
        let length = u32::from_be_bytes(bytes[at + 8..at + 12].try_into().unwrap());
        at + 12 + usize::try_from(length).unwrap()
    });
    fs::write(&segment, &bytes[..end]).unwrap();
    broker.restart();

    let next = begin(&mut broker.client());
    assert!(next.epoch > lost.epoch, "{next:?} follows {lost:?}");
}

#[test]
fn a_plain_copy_of_a_running_broker_is_recognized_and_served() {
    // Without the cleaner: it may remove a record whose successor was not copied.
    let settings = [SETTINGS[0], "log.cleaner.enable=false", SETTINGS[2], SETTINGS[3]];
    let (directory, writers) = copied_while_written(&settings, copy);
    let output = expect_whole(directory, &writers);
    assert_eq!(output.matches("data directory is a copy; recovering it").count(), 1, "{output}");
}

#[test]
fn a_backup_that_has_lost_its_ends_or_its_newest_metadata_does_not_start() {
    let broker = Broker::start_ours(&[]);
    Topic::create(&mut broker.client(), 1, &[]);
    for (name, cause) in
        [("klamm.backup-ends", "may lack records"), ("__cluster_metadata-0/00000000000000000000.log", "it had reached")]
    {
        let directory = crate::support::nodes::back_up(&broker, &[]).0;
        let data = directory.path().join("data");
        let file = fs::File::options().write(true).open(data.join(name)).unwrap();
        file.set_len(file.metadata().unwrap().len() - 4).unwrap();
        let verified = broker::program().args(["log", "verify"]).arg(&data).output().unwrap();
        assert_eq!(verified.status.code(), Some(1), "{verified:?}");
        let log = Broker::try_start_in(directory, &[]).err().expect("it does not start").1;
        assert!(log.contains(cause), "{log}");
    }
}
