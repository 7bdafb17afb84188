//! Backups of a broker under transactions: each is whole or absent after a restore.

use std::collections::BTreeMap;
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use kafka_protocol::ResponseError;
use kafka_protocol::messages::TransactionalId;
use tempfile::TempDir;

use super::wait_until;
use crate::support::StopOnDrop;
use crate::support::batch::{Batch, Record, TRANSACTIONAL};
use crate::support::broker::{self, Broker};
use crate::support::raw::Client;
use crate::support::requests::{self, Topic};
use crate::support::transactions::{Transactor, abort_commit_and_begin, find_coordinator, init, partitions};

const SETTINGS: [&str; 3] = ["transaction.state.log.num.partitions=3", "log.cleaner.backoff.ms=5", "log.roll.ms=20"];
const PARTITIONS: [i32; 4] = [0, 1, 2, 3];
const PRODUCERS: [&str; 3] = ["a", "b", "c"];

/// Aborts the open transaction of this name.
fn begin(client: &mut Client, name: &str) -> Transactor {
    let name = TransactionalId(requests::text(name));
    wait_until("the coordinator is available", || client.call(&find_coordinator(&name), 3).error_code == 0);
    let mut response = None;
    wait_until("the producer is initialized", || response.insert(client.call(&init(&name, 60_000), 4)).error_code == 0);
    let response = response.unwrap();
    Transactor { name, id: response.producer_id, epoch: response.producer_epoch }
}

/// Writes the value `NAME NUMBER` to all partitions, under the key `NAME`.
fn write(client: &mut Client, producer: &Transactor, topic: &Topic, number: usize) {
    wait_until("the partitions are added", || {
        let added = client.call(&producer.add(3, vec![partitions(topic, &PARTITIONS)]), 3);
        added.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code == 0
    });
    let name = producer.name.as_str();
    let timestamp = std::time::UNIX_EPOCH.elapsed().unwrap().as_millis() as i64;
    let value = Some(format!("{name} {number}").into());
    let records = vec![Record { timestamp, key: Some(name.into()), value, headers: Vec::new() }];
    let batch = Batch { records, ..Batch::of(&[]) }.by(producer.id.0, producer.epoch, number as i32);
    let batch = batch.with_attributes(TRANSACTIONAL).build();
    let mut request = requests::produce_request(9, topic, &PARTITIONS.map(|index| (index, batch.clone())));
    request.transactional_id = Some(producer.name.clone());
    assert!(client.call(&request, 9).responses[0].partition_responses.iter().all(|one| one.error_code == 0));
}

fn back_up(broker: &Broker) -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    let output =
        broker::program().arg("backup").arg(broker.data()).arg(directory.path().join("data")).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    directory
}

/// The number of each producer's last committed transaction in a partition.
fn last_commits(client: &mut Client, topic: &Topic, index: i32) -> BTreeMap<String, usize> {
    let (mut last, mut offset) = (BTreeMap::new(), 0);
    wait_until("all transactions have ended, and are read", || {
        loop {
            let request = requests::fetch_request(12, topic, &[(index, offset)]).with_isolation_level(1);
            let fetched = requests::the_partition(client.call(&request, 12), 12, topic);
            assert_eq!(fetched.error_code, 0);
            for value in requests::committed_values(&fetched) {
                let (name, number) = value.split_once(' ').unwrap();
                last.insert(name.to_owned(), number.parse().unwrap());
            }
            match requests::batches(&fetched).last() {
                Some(batch) => offset = batch.base_offset + 1,
                None => break offset == fetched.high_watermark,
            }
        }
    });
    last
}

#[test]
fn a_backup_splits_no_transaction_while_segments_are_rolled_and_compacted() {
    let broker = Broker::start_ours(&SETTINGS);
    let compacted = [("cleanup.policy", "compact"), ("min.cleanable.dirty.ratio", "0.01")];
    let topics =
        [&compacted[..], &[("segment.ms", "1000")]].map(|configs| Topic::create(&mut broker.client(), 4, configs));
    let stop = AtomicBool::new(false);
    let committed = PRODUCERS.map(|_| AtomicUsize::new(0));
    let progress = || committed.each_ref().map(|number| number.load(Ordering::Relaxed));
    let backups = std::thread::scope(|scope| {
        let _running = StopOnDrop(&stop);
        for (name, committed) in PRODUCERS.iter().zip(&committed) {
            let (mut client, topics, stop) = (broker.client(), &topics, &stop);
            scope.spawn(move || {
                let producer = begin(&mut client, name);
                for number in (0..).take_while(|_| !stop.load(Ordering::Relaxed)) {
                    topics.iter().for_each(|topic| write(&mut client, &producer, topic, number));
                    let commits = number % 4 != 3;
                    assert_eq!(client.call(&producer.end(commits), 3).error_code, 0);
                    committed.fetch_max(if commits { number } else { 0 }, Ordering::Relaxed);
                }
            });
        }
        [(); 4].map(|()| {
            let before = progress();
            wait_until("all producers continue", || progress().iter().zip(before).all(|(now, before)| *now > before));
            (progress(), back_up(&broker))
        })
    });
    for (acknowledged, directory) in backups {
        let restored = Broker::start_in(directory, &[]);
        let mut client = restored.client();
        PRODUCERS.iter().for_each(|name| drop(begin(&mut client, name)));
        let found = topics.each_ref().map(|topic| PARTITIONS.map(|index| last_commits(&mut client, topic, index)));
        assert!(found.as_flattened().iter().all(|last| *last == found[0][0]), "{found:?}");
        for (name, acknowledged) in PRODUCERS.into_iter().zip(acknowledged) {
            assert!(found[0][0][name] >= acknowledged && found[0][0][name] % 4 != 3, "{name}: {found:?}");
        }
        let log = restored.log();
        assert!(!log.contains("ERROR") && !log.contains("does not know") && !log.contains("do not match"), "{log}");
    }
}

#[test]
fn a_producer_from_before_a_restore_cannot_commit_what_the_backup_has_of_its_transaction() {
    let copy_stopped = |broker: &mut Broker| {
        let directory = tempfile::tempdir().unwrap();
        broker.stop();
        super::backup::copy(&broker.data(), &directory.path().join("data"));
        directory
    };
    let recover = |broker: &mut Broker| {
        let directory = back_up(broker);
        let data = directory.path().join("data");
        let output = broker::program().args(["cluster", "recover", "--yes", "--data-dir"]).arg(data).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        directory
    };
    for copy in [|broker: &mut Broker| back_up(broker), copy_stopped, recover] {
        let mut broker = Broker::start_ours(&SETTINGS[..1]);
        let topic = Topic::create(&mut broker.client(), 4, &[]);
        let producer = abort_commit_and_begin(&mut broker.client(), &topic);
        let mut restored = Broker::start_in(copy(&mut broker), &[]);
        for _ in 0..2 {
            assert_eq!(restored.client().call(&producer.end(true), 3).error_code, ResponseError::ProducerFenced.code());
            restored.kill_and_restart(&[]);
        }
        let mut client = restored.client();
        let restarted = begin(&mut client, "pay");
        write(&mut client, &restarted, &topic, 0);
        assert_eq!(client.call(&restarted.end(true), 3).error_code, 0);
    }
}

#[test]
fn a_copy_over_the_original_fences_its_producers_and_a_change_of_mode_does_not() {
    for (command, error) in
        [(&["chmod", "-R", "g+w", "data"], 0), (&["cp", "-a", "copy/.", "data"], ResponseError::ProducerFenced.code())]
    {
        let mut broker = Broker::start_ours(&SETTINGS[..1]);
        let topic = Topic::create(&mut broker.client(), 1, &[]);
        let producer = abort_commit_and_begin(&mut broker.client(), &topic);
        let root = broker.directory().to_owned();
        let run = |words: &[&str]| {
            assert!(Command::new(words[0]).args(&words[1..]).current_dir(&root).status().unwrap().success())
        };
        broker.stop();
        run(&["cp", "-a", "data", "copy"]);
        run(&["touch", "-d", "1 minute ago", "copy/.kafka_cleanshutdown"]);
        run(command);
        broker.restart();
        assert_eq!(broker.client().call(&producer.end(true), 3).error_code, error, "{command:?}");
    }
}

#[test]
fn a_backup_that_hangs_pauses_transactions_only_briefly() {
    let broker = Broker::start_ours(&SETTINGS[..1]);
    let request = std::fs::File::open(broker.data()).unwrap();
    request.lock_shared().unwrap();
    wait_until("a producer begins after the pause", || {
        begin(&mut broker.client(), "pay");
        broker.log().contains("paused transactions for `klamm backup`")
    });
}
