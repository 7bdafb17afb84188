//! One flipped bit, a cut or a missing file anywhere but in the segments of a topic, after a stop and after a kill. The broker serves the
//! same records, or names what it refuses: the start, or a partition.
//!
//! [`disk::flips`](crate::disk) tries far more positions on single logs.

use std::path::{Path, PathBuf};
use std::sync::Mutex;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::{DeleteRecordsRequest, GroupId, OffsetFetchRequest};
use tempfile::TempDir;

use super::rounds;
use crate::support::batch::Batch;
use crate::support::broker::Broker;
use crate::support::files::cleaner::wait_until_cleaned;
use crate::support::files::damage::FileDamage;
use crate::support::files::directory::{EARLIEST, LATEST, config, contents, copy, offset};
use crate::support::files::memory_directory;
use crate::support::random::{Random, seed};
use crate::support::raw::Client;
use crate::support::requests::{self, Topic, text, topic_name};
use crate::support::transactions::abort_commit_and_begin;
use crate::support::{mark_as_original, wait_until};

const SETTINGS: [&str; 3] =
    ["offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1", "log.cleaner.backoff.ms=20"];
/// 2026-11-24.
const BEGIN: i64 = 1_795_500_000_000;
/// The brokers mostly wait.
const THREADS: usize = 3;

/// A filled data directory, after a stop and after a later kill.
struct Directories {
    stopped: TempDir,
    killed: TempDir,
    topics: Vec<Topic>,
}

#[test]
fn no_damaged_small_file_changes_a_topic_in_silence() {
    let seed = seed();
    let Directories { stopped, killed, topics } = fill();
    for (original, topics) in [(&stopped, &topics[..2]), (&killed, &topics[..])] {
        let expected = observe(&Broker::start_in(copy_of(&original.path().join("data")), &SETTINGS), topics);
        let expected = expected.expect("the intact directory opens");
        let cases = Mutex::new(cases(&original.path().join("data"), &mut Random::new(seed, 0)).into_iter());
        std::thread::scope(|scope| {
            for _ in 0..THREADS {
                scope.spawn(|| {
                    while let Some((path, damage)) = { cases.lock().expect("no other thread failed").next() } {
                        let directory = copy_of(&original.path().join("data"));
                        damage.apply(&directory.path().join("data").join(&path));
                        check(directory, topics, &expected, &format!("{} with {damage:?}", path.display()));
                    }
                });
            }
        });
    }
}

fn check(directory: TempDir, topics: &[Topic], expected: &[String], case: &str) {
    match Broker::try_start_in(directory, &SETTINGS) {
        Err((_, log)) => assert!(log.lines().any(|line| line.starts_with("klamm: ")), "{case}: no reason in\n{log}"),
        Ok(broker) => match observe(&broker, topics) {
            Some(found) => assert_eq!(found, expected, "{case}\n{}", broker.log()),
            None => {
                assert!(broker.log().contains("the partition is offline"), "{case}: no reason in\n{}", broker.log())
            }
        },
    }
}

/// Each kind of damage for each file.
fn cases(data: &Path, random: &mut Random) -> Vec<(PathBuf, FileDamage)> {
    let mut cases = Vec::new();
    for (path, bytes) in contents(data) {
        let path = path.strip_prefix(data).expect("the file is in the directory");
        let is_segment = path.extension().is_some_and(|ending| ending == "log");
        if !is_segment || path.starts_with("__cluster_metadata-0") {
            let damages = FileDamage::each_kind(bytes.len(), rounds(1), random);
            cases.extend(damages.into_iter().map(|damage| (path.to_owned(), damage)));
        }
    }
    cases
}

fn fill() -> Directories {
    let mut broker = Broker::start_ours(&SETTINGS);
    let mut client = broker.client();
    let create = |client: &mut Client, name, policy| {
        let settings = [("cleanup.policy", policy), ("segment.ms", "1000"), ("index.interval.bytes", "1")];
        let others = [("retention.ms", "-1"), ("min.cleanable.dirty.ratio", "0")];
        Topic::create_named(client, topic_name(name), 1, &[&settings[..], &others].concat())
    };
    let mut topics = vec![create(&mut client, "orders", "delete"), create(&mut client, "prices", "compact")];
    topics.iter().for_each(|topic| produce(&mut client, topic, 0..4));
    assert!(broker.stop().0.success());
    broker.start_again(&SETTINGS);
    client = broker.client();
    let producer = abort_commit_and_begin(&mut client, &topics[0]);
    wait_until("the transaction has ended", || client.call(&producer.end(false), 3).error_code == 0);
    wait_until("the marker is written", || offset(&mut client, &topics[0], 0, LATEST) == 10);
    produce(&mut client, &topics[1], 20..23);
    wait_until_cleaned(&broker.data(), &topics[1]);
    let until = DeleteRecordsPartition::default().with_partition_index(0).with_offset(2);
    let of_topic = DeleteRecordsTopic::default().with_name(topics[0].name.clone()).with_partitions(vec![until]);
    let request = DeleteRecordsRequest::default().with_topics(vec![of_topic]).with_timeout_ms(15_000);
    assert_eq!(client.call(&request, 2).topics[0].partitions[0].error_code, 0);
    requests::new_group(&mut client);
    let commit = requests::commit_request(&GroupId(text("g")), &topics[0], 3);
    assert_eq!(client.call(&commit, 7).topics[0].partitions[0].error_code, 0);
    assert!(broker.stop().0.success());
    let stopped = copy_of(&broker.data());

    broker.start_again(&SETTINGS);
    client = broker.client();
    topics.push(create(&mut client, "returns", "delete"));
    produce(&mut client, &topics[0], 40..42);
    produce(&mut client, &topics[2], 0..2);
    broker.kill();
    Directories { stopped, killed: copy_of(&broker.data()), topics }
}

/// Produces a batch for each number, a tenth of a second after the previous one.
fn produce(client: &mut Client, topic: &Topic, numbers: std::ops::Range<i64>) {
    for number in numbers {
        let batch = Batch::at(&[&number.to_string()], BEGIN + 100 * number).with_key(&(number % 2).to_string());
        assert_eq!(requests::produce(client, 9, topic, 0, batch.build()).error_code, 0);
    }
}

fn copy_of(data: &Path) -> TempDir {
    let directory = memory_directory::make();
    copy(data, &directory.path().join("data"));
    mark_as_original(&directory.path().join("data"));
    directory
}

/// All that clients can see of the topics; `None` if a partition is offline.
fn observe(broker: &Broker, topics: &[Topic]) -> Option<Vec<String>> {
    let mut client = broker.client();
    let mut seen = Vec::new();
    let all = client.call(&requests::metadata_request(&[]).with_topics(None), 12).topics;
    if all.iter().flat_map(|topic| &topic.partitions).any(|partition| partition.leader_id.0 < 0) {
        return None;
    }
    for topic in topics {
        let offsets = offset(&mut client, topic, 0, EARLIEST)..offset(&mut client, topic, 0, LATEST);
        seen.push(format!("{:?} {offsets:?} {:?}", topic.name, config(&mut client, topic, "cleanup.policy")));
        for from in offsets {
            let request = requests::fetch_request(13, topic, &[(0, from)]).with_isolation_level(1);
            let fetched = requests::the_partition(client.call(&request, 13), 13, topic);
            seen.push(format!("from {from}: {} {:?}", fetched.error_code, requests::committed_values(&fetched)));
        }
        for number in [1, 2, 3, 21, 22, 41] {
            seen.push(format!("time {number}: {}", offset(&mut client, topic, 0, BEGIN + 100 * number)));
        }
    }
    let request = OffsetFetchRequest::default().with_group_id(GroupId(text("g"))).with_topics(None);
    let mut response = None;
    wait_until("the group is loaded", || {
        response.insert(client.call(&request, 7)).error_code != ResponseError::CoordinatorLoadInProgress.code()
    });
    seen.push(format!("{response:?}"));
    Some(seen)
}
