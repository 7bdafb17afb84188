//! Each small file of a data directory, missing, damaged or from another moment. The broker either starts with everything acknowledged, or
//! refuses with a hint and leaves the directory unchanged.
//!
//! A broker fills a directory in three steps, killed or stopped after each. The tests replace files of the second state by those of the
//! first or the third, as in a copy assembled from several backups.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::{DeleteRecordsRequest, GroupId, OffsetFetchRequest};
use tempfile::TempDir;

use crate::support::batch::Batch;
use crate::support::broker::Broker;
use crate::support::files::directory::{contents, copy};
use crate::support::mark_as_original;
use crate::support::raw::Client;
use crate::support::requests::{self, Topic, text};

const SETTINGS: [&str; 1] = ["offsets.topic.num.partitions=1"];
const RECORDS: i64 = 10;
/// Two cores are enough, because the brokers mostly wait.
const THREADS: usize = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    Killed,
    Stopped,
}

/// Copies of one directory at three moments, and the topics that existed at the second.
struct Snapshots {
    before: TempDir,
    now: TempDir,
    after: TempDir,
    topics: Vec<Topic>,
}

/// The result of a start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    /// Everything acknowledged exists.
    Complete,
    Refused,
    /// The broker starts with offline partitions.
    Offline,
}

fn copy_of(data: &Path) -> TempDir {
    let directory = tempfile::tempdir().expect("a temporary directory can be made");
    copy(data, &directory.path().join("data"));
    mark_as_original(&directory.path().join("data"));
    directory
}

fn group() -> GroupId {
    GroupId(text("g"))
}

fn produce(client: &mut Client, topic: &Topic, from: i64) {
    for offset in from..from + RECORDS {
        let batch = Batch::of(&[&offset.to_string()]).by(7, 0, offset as i32);
        requests::produce_at(client, topic, 0, batch.build(), offset);
    }
}

fn commit(client: &mut Client, topic: &Topic, offset: i64) {
    let answer = client.call(&requests::commit_request(&group(), topic, offset), 7);
    assert_eq!(answer.topics[0].partitions[0].error_code, 0);
}

impl Snapshots {
    fn taken_after(end: End) -> Snapshots {
        let mut broker = Broker::start_ours(&SETTINGS);
        let finish = |broker: &mut Broker| {
            match end {
                End::Killed => broker.kill(),
                End::Stopped => assert!(broker.stop().0.success()),
            }
            let left = copy_of(&broker.data());
            broker.start_again(&SETTINGS);
            (left, Client::connect(broker.address()))
        };
        let mut client = Client::connect(broker.address());
        requests::new_group(&mut client);
        let first = Topic::create(&mut client, 1, &[]);
        produce(&mut client, &first, 0);
        commit(&mut client, &first, 1);
        let (before, mut client) = finish(&mut broker);
        let second = Topic::create(&mut client, 1, &[]);
        produce(&mut client, &first, RECORDS);
        produce(&mut client, &second, 0);
        commit(&mut client, &first, 2 * RECORDS);
        let (now, mut client) = finish(&mut broker);
        produce(&mut client, &first, 2 * RECORDS);
        commit(&mut client, &first, 3 * RECORDS);
        let until = DeleteRecordsPartition::default().with_partition_index(0).with_offset(3 * RECORDS - 1);
        let of_topic = DeleteRecordsTopic::default().with_name(first.name.clone()).with_partitions(vec![until]);
        let request = DeleteRecordsRequest::default().with_topics(vec![of_topic]).with_timeout_ms(15_000);
        assert_eq!(client.call(&request, 2).topics[0].partitions[0].error_code, 0);
        // After a kill, the checkpoints would be as old as the last start.
        assert!(broker.stop().0.success());
        let after = copy_of(&broker.data());
        Snapshots { before, now, after, topics: vec![first, second] }
    }

    /// Starts a broker on a damaged copy.
    fn start(&self, case: &str, directory: TempDir) -> Outcome {
        let data = directory.path().join("data");
        let (before, logs) = (files(&data), |data: &Path| {
            let mut all = files(data);
            all.retain(|path, _| path.extension().is_some_and(|ending| ending == "log"));
            all
        });
        let untouched = logs(&data);
        let broker = match Broker::try_start_in(directory, &SETTINGS) {
            Ok(broker) => broker,
            // This refusal follows the recovery of the logs.
            Err((directory, log)) if log.contains("may lie beyond lost records, and they cannot be read") => {
                let now = logs(&directory.path().join("data"));
                let mut of_first =
                    untouched.iter().filter(|(path, _)| path.starts_with(format!("{}-0", self.topics[0].name.0)));
                assert!(of_first.all(|(path, bytes)| now.get(path) == Some(bytes)), "{case}: a segment was changed");
                return Outcome::Refused;
            }
            Err((directory, log)) => {
                assert!(
                    files(&directory.path().join("data")) == before,
                    "{case}: the broker refused to start, but changed files\n{log}"
                );
                let message = log.lines().rfind(|line| line.starts_with("klamm: ")).expect("a refusal has a message");
                assert!(
                    ["put ", "remove ", "Restore ", "Delete ", "`klamm cluster recover "]
                        .iter()
                        .any(|hint| message.contains(hint)),
                    "{case}: no hint in {message}"
                );
                return Outcome::Refused;
            }
        };
        let mut client = Client::connect(broker.address());
        let mut outcome = Outcome::Complete;
        for (topic, count) in self.topics.iter().zip([2 * RECORDS, RECORDS]) {
            let mut found = Vec::new();
            while (found.len() as i64) < count {
                let fetched = requests::fetch(&mut client, 12, topic, 0, found.len() as i64);
                if fetched.error_code == ResponseError::KafkaStorageError.code() {
                    outcome = Outcome::Offline;
                    break;
                }
                let values = requests::values(&fetched);
                assert!(fetched.error_code == 0 && !values.is_empty(), "{case}: at {}\n{}", found.len(), broker.log());
                found.extend(values);
            }
            let expected: Vec<String> = (0..found.len()).map(|offset| offset.to_string()).collect();
            assert_eq!(found, expected, "{case}");
        }
        if outcome == Outcome::Offline {
            let log = broker.log();
            assert!(log.contains("Run `klamm cluster health`"), "{case}: no hint in\n{log}");
            let now = logs(&broker.data());
            let folder = format!("{}-0", self.topics[0].name.0);
            for (path, bytes) in untouched.iter().filter(|(path, _)| path.starts_with(&folder)) {
                assert!(now.get(path) == Some(bytes), "{case}: {} was changed", path.display());
            }
            return outcome;
        }
        let request = OffsetFetchRequest::default().with_group_id(group()).with_topics(None);
        let loading = ResponseError::CoordinatorLoadInProgress.code();
        let mut answers = std::iter::repeat_with(|| client.call(&request, 7));
        let answer = answers.find(|answer| answer.error_code != loading).expect("the iterator is infinite");
        let committed = answer.topics.first().map(|topic| topic.partitions[0].committed_offset);
        assert_eq!(committed, Some(2 * RECORDS), "{case}: {answer:?}");
        for (topic, count) in self.topics.iter().zip([2 * RECORDS, RECORDS]) {
            produce(&mut client, topic, count);
        }
        outcome
    }
}

/// All files except locks, with paths relative to the directory.
fn files(data: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let within = |path: PathBuf| path.strip_prefix(data).expect("the file is in the directory").to_owned();
    let all = contents(data).into_iter().map(|(path, bytes)| (within(path), bytes));
    all.filter(|(path, _)| !path.ends_with(".lock")).collect()
}

/// Kinds of files, by the end of their path.
const KINDS: [&str; 19] = [
    "meta.properties",
    "klamm.boot",
    "klamm.durable",
    "klamm.undated",
    ".kafka_cleanshutdown",
    ".lock",
    ".ballast",
    "recovery-point-offset-checkpoint",
    "log-start-offset-checkpoint",
    "replication-offset-checkpoint",
    "cleaner-offset-checkpoint",
    "leader-epoch-checkpoint",
    "partition.metadata",
    ".snapshot",
    ".index",
    ".timeindex",
    "__cluster_metadata-0/00000000000000000000.log",
    "__cluster_metadata-0/quorum-state",
    "__cluster_metadata-0",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Damage {
    Missing,
    Empty,
    Half,
    Garbage,
    Older,
    Newer,
}

const DAMAGES: [Damage; 6] =
    [Damage::Missing, Damage::Empty, Damage::Half, Damage::Garbage, Damage::Older, Damage::Newer];

/// The result of each kind of damage.
fn expected(end: End, kind: &str, damage: Damage) -> Outcome {
    match (kind, damage, end) {
        // Only the metadata log lists the partitions. A newer state of the quorum shows that the log was longer.
        ("__cluster_metadata-0/00000000000000000000.log", Damage::Newer, _) => Outcome::Complete,
        ("__cluster_metadata-0/00000000000000000000.log", _, _) => Outcome::Refused,
        ("__cluster_metadata-0/quorum-state", Damage::Newer, _) => Outcome::Refused,
        ("__cluster_metadata-0", Damage::Missing, _) => Outcome::Refused,
        // The checkpoint shows that records were on disk which are now missing.
        // After a crash, the start also needs the committed offsets.
        ("recovery-point-offset-checkpoint", Damage::Newer, End::Killed) => Outcome::Refused,
        ("recovery-point-offset-checkpoint", Damage::Newer, _) => Outcome::Offline,
        ("log-start-offset-checkpoint", Damage::Newer, End::Killed) => Outcome::Offline,
        _ => Outcome::Complete,
    }
}

/// Damages all files of a kind. Returns false if the damage does not change anything.
fn damage_files(snapshots: &Snapshots, data: &Path, kind: &str, damage: Damage) -> bool {
    if kind == "__cluster_metadata-0" {
        // The complete directory can be missing or newer. With an older one, the broker would set aside the partitions that it does not
        // list.
        let folder = data.join(kind);
        match damage {
            Damage::Missing => fs::remove_dir_all(&folder).expect("the file can be removed"),
            Damage::Newer => {
                fs::remove_dir_all(&folder).expect("the file can be removed");
                copy(&snapshots.after.path().join("data").join(kind), &folder);
            }
            Damage::Empty | Damage::Half | Damage::Garbage | Damage::Older => return false,
        }
        return true;
    }
    let paths: Vec<PathBuf> =
        contents(data).into_keys().filter(|path| path.to_string_lossy().ends_with(kind)).collect();
    let mut is_done = false;
    for path in paths {
        let from = |other: &TempDir| {
            let source = other.path().join("data").join(path.strip_prefix(data).expect("the file is in the directory"));
            fs::read(source).ok()
        };
        let bytes = fs::read(&path).expect("the file can be read");
        let damaged = match damage {
            Damage::Missing => {
                fs::remove_file(&path).expect("the file can be removed");
                is_done = true;
                continue;
            }
            Damage::Empty => Some(Vec::new()),
            Damage::Half => Some(bytes[..bytes.len() / 2].to_vec()),
            Damage::Garbage => Some(b"\xff\xfegarbage\n\n7".to_vec()),
            Damage::Older => from(&snapshots.before),
            Damage::Newer => from(&snapshots.after),
        };
        if let Some(damaged) = damaged.filter(|damaged| *damaged != bytes) {
            fs::write(&path, damaged).expect("the file can be written");
            is_done = true;
        }
    }
    is_done
}

#[test]
fn each_damaged_small_file_is_repaired_or_the_start_refused_with_a_hint() {
    for end in [End::Killed, End::Stopped] {
        let snapshots = Snapshots::taken_after(end);
        let cases = KINDS.iter().flat_map(|kind| DAMAGES.map(|damage| (*kind, damage)));
        let (cases, wrong) = (Mutex::new(cases), Mutex::new(Vec::new()));
        std::thread::scope(|scope| {
            for _ in 0..THREADS {
                scope.spawn(|| {
                    loop {
                        let Some((kind, damage)) = cases.lock().expect("no other thread failed").next() else { return };
                        let directory = copy_of(&snapshots.now.path().join("data"));
                        if !damage_files(&snapshots, &directory.path().join("data"), kind, damage) {
                            continue;
                        }
                        let case = format!("{end:?}, {kind} {damage:?}");
                        let found = snapshots.start(&case, directory);
                        if found != expected(end, kind, damage) {
                            wrong.lock().expect("no other thread failed").push(format!("{case}: {found:?}"));
                        }
                    }
                });
            }
        });
        assert_eq!(wrong.into_inner().expect("no thread failed"), [""; 0]);
    }
}

#[test]
fn a_missing_partition_directory_is_logged_but_a_topic_that_is_created_again_is_not() {
    let mut broker = Broker::start();
    let mut client = broker.client();
    for name in ["lost", "deleted"] {
        let topic = Topic::create_named(&mut client, requests::topic_name(name), 1, &[]);
        requests::produce_at(&mut client, &topic, 0, Batch::of(&["a"]).build(), 0);
    }
    broker.stop();
    fs::remove_dir_all(broker.data().join("lost-0")).unwrap();
    broker.start_again(&[]);
    let mut client = broker.client();
    requests::delete_topics(&mut client, "deleted");
    Topic::create_named(&mut client, requests::topic_name("deleted"), 1, &[]);
    broker.stop();
    let log = broker.log();
    let warnings: Vec<&str> =
        log.lines().filter(|line| line.contains("directory of this partition is missing")).collect();
    assert!(matches!(warnings[..], [line] if line.contains("topic=lost partition=0 offset=1")), "{log}");
}
