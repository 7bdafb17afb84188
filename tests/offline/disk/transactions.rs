//! Power failures during transactions. When the producer continues and commits, either all acknowledged
//! records are committed or the commit is rejected.

use kafka_protocol::messages::{EndTxnResponse, TransactionalId};
use klamm::internal::config::SyncMode;
use std::collections::BTreeSet;

use super::broker::{InProcess, config};
use super::image::{self, Crash};
use super::recorder::Recorder;
use super::{memory_directory, rounds};
use crate::support::batch::{Batch, TRANSACTIONAL};
use crate::support::random::{Random, seed};
use crate::support::raw::Client;
use crate::support::requests::{Topic, committed_values, fetch_request, produce_request, text, the_partition};
use crate::support::transactions::{END_BUMPS, PRODUCE_ADDS, Transactor, find_coordinator, init};
use crate::support::wait_until;

const POINTS: usize = 60;
const TRANSACTIONS: usize = 30;
const TOPICS: usize = 3;
const SETTINGS: [&str; 2] = ["transaction.state.log.num.partitions=2", "log.flush.offset.checkpoint.interval.ms=100"];
/// Errors of a coordinator that is loading or still ending the previous transaction.
const RETRIABLE: [i16; 2] = [14, 51];

/// A producer's open transaction: its epoch, and the topics that acknowledged a record.
#[derive(Clone, Debug)]
struct OpenTransaction {
    writer: Transactor,
    acknowledged: BTreeSet<usize>,
}

fn value(writer: &Transactor) -> String {
    format!("of epoch {}", writer.epoch)
}

fn write(client: &mut Client, writer: &Transactor, topic: &Topic) {
    let batch = Batch::of(&[&value(writer)]).with_attributes(TRANSACTIONAL).by(writer.id.0, writer.epoch, 0).build();
    let request = produce_request(PRODUCE_ADDS, topic, &[(0, batch)]).with_transactional_id(Some(writer.name.clone()));
    wait_until("the batch is accepted", || {
        let code = client.call(&request, PRODUCE_ADDS).responses[0].partition_responses[0].error_code;
        assert!(code == 0 || RETRIABLE.contains(&code), "{code}");
        code == 0
    });
}

fn commit(client: &mut Client, writer: &Transactor) -> EndTxnResponse {
    let mut ended = EndTxnResponse::default();
    wait_until("the transaction has ended", || {
        ended = client.call(&writer.end(true), END_BUMPS);
        !RETRIABLE.contains(&ended.error_code)
    });
    ended
}

/// Runs transactions, each on some of the topics. Returns the open transaction after each acknowledgement, with the number of events then.
fn run_workload(
    recorder: &Recorder,
    client: &mut Client,
    topics: &[Topic],
    random: &mut Random,
) -> Vec<(usize, OpenTransaction)> {
    let name = TransactionalId(text("writer"));
    wait_until("the coordinator is available", || client.call(&find_coordinator(&name), 3).error_code == 0);
    let mut begun = client.call(&init(&name, 60_000), 4);
    wait_until("the producer is initialized", || {
        if begun.error_code != 0 {
            begun = client.call(&init(&name, 60_000), 4);
        }
        begun.error_code == 0
    });
    let mut writer = Transactor { name, id: begun.producer_id, epoch: begun.producer_epoch };
    let mut acknowledged_states = Vec::new();
    for _ in 0..TRANSACTIONS {
        let mut transaction = OpenTransaction { writer: writer.clone(), acknowledged: BTreeSet::new() };
        for (place, topic) in topics.iter().enumerate().filter(|_| !random.one_in(3)) {
            write(client, &writer, topic);
            transaction.acknowledged.insert(place);
            acknowledged_states.push((recorder.count(), transaction.clone()));
        }
        if transaction.acknowledged.is_empty() {
            continue;
        }
        let ended = commit(client, &writer);
        assert_eq!(ended.error_code, 0);
        writer.epoch = ended.producer_epoch;
    }
    acknowledged_states
}

#[test]
fn after_a_power_failure_a_transaction_commits_completely() {
    commit_after_power_failures(SyncMode::Acks, &[]);
}

#[test]
fn if_only_its_records_were_synced_a_transaction_commits_completely_or_not_at_all() {
    commit_after_power_failures(SyncMode::Background, &[("flush.messages", "1")]);
}

fn commit_after_power_failures(sync: SyncMode, settings: &[(&str, &str)]) {
    let seed = seed();
    let root = tempfile::tempdir_in(memory_directory()).expect("a temporary directory can be made");
    let recorder = Recorder::new(root.path());
    let mut first_config = config(root.path(), &SETTINGS);
    first_config.storage.sync = sync;
    let broker = InProcess::start(first_config, recorder.disk());
    let mut client = Client::connect(broker.address());
    let topics: Vec<Topic> = (0..TOPICS).map(|_| Topic::create(&mut client, 1, settings)).collect();
    let acknowledged_states = run_workload(&recorder, &mut client, &topics, &mut Random::new(seed, 0));
    broker.stop();
    let events = recorder.take();
    let (first, last) = (acknowledged_states[0].0, acknowledged_states[acknowledged_states.len() - 1].0);
    let mut committed = 0;
    for attempt in 0..rounds(1) * POINTS {
        let random = &mut Random::new(seed, 1 + attempt as u64);
        let at = first + random.below(last - first);
        let (_, transaction) = acknowledged_states
            .iter()
            .rev()
            .find(|(since, _)| *since <= at)
            .expect("the first record was acknowledged before");
        let image = tempfile::tempdir_in(memory_directory()).expect("a temporary directory can be made");
        let crash = if random.one_in(4) { Crash::Remount } else { Crash::PowerCut };
        image::make(&events[..at], events.get(at), crash, random, image.path());
        let broker = InProcess::start(config(image.path(), &SETTINGS), klamm::internal::runtime::Disk::system());
        let mut client = Client::connect(broker.address());
        let is_committed = commit(&mut client, &transaction.writer).error_code == 0;
        committed += usize::from(is_committed);
        let is_there = |client: &mut Client, topic: &Topic| {
            let request = fetch_request(12, topic, &[(0, 0)]).with_isolation_level(1);
            committed_values(&the_partition(client.call(&request, 12), 12, topic)).contains(&value(&transaction.writer))
        };
        // If nothing is lost, the commit fails only because it has succeeded before, and the next transaction has begun.
        for place in transaction.acknowledged.iter().filter(|_| is_committed || sync == SyncMode::Acks) {
            wait_until(&format!("crash {attempt} after event {at}: {transaction:?} is visible"), || {
                is_there(&mut client, &topics[*place])
            });
        }
        broker.stop();
    }
    assert!(committed > 0, "all commits were rejected");
}
