//! `kill -9` exactly before or after a change to the files: during a segment roll, retention, creation or deletion of topics, or a
//! checkpoint. A broker that starts on the data has everything acknowledged.
//!
//! The test runs its own executable as the process that is killed.

use std::env;
use std::io::{self, BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{BrokerId, CreateTopicsRequest, DeleteTopicsRequest, ListOffsetsRequest};
use klamm::internal::runtime::{Change, Disk, DiskWatcher};
use rustix::process::{Signal, getpid, kill_process};

use super::broker::{InProcess, config};
use super::path_of;
use crate::support::batch::Batch;
use crate::support::broker::Broker;
use crate::support::raw::Client;
use crate::support::requests::{
    Topic, batches, create_request, fetch, metadata_request, new_name, new_producer, produce, produce_request,
};

const DATA: &str = "KLAMM_TEST_FAILPOINT_DATA";
const POINT: &str = "KLAMM_TEST_FAILPOINT";
const SETTINGS: [&str; 4] = [
    "log.flush.offset.checkpoint.interval.ms=100",
    "log.retention.check.interval.ms=100",
    "log.segment.delete.delay.ms=0",
    "log.retention.bytes=2000000",
];
const SEGMENT: (&str, &str) = ("segment.bytes", "1048576");
const OFFSET_OUT_OF_RANGE: i16 = 1;
const UNKNOWN_TOPIC: i16 = 3;
/// The process must have ended after this many batches.
const BATCHES_MAX: usize = 3_000;

/// The changes at which the process is killed: the operation, and the description of the change.
const POINTS: [(&str, &str); 12] = [
    ("roll: create the producer snapshot", "create .snapshot"),
    ("roll: create the index", "create .index"),
    ("roll: create the segment", "roll .log"),
    ("roll: truncate the old segment", "length .log"),
    ("retention: rename a file", "rename .log.deleted"),
    ("retention: remove a file", "remove .index.deleted"),
    ("deletion: rename the directory", "rename -delete"),
    ("deletion: remove a file", "remove 00000000000000000000.log"),
    ("creation: create the directory", "folder t-"),
    ("creation: write the topic ID", "rename partition.metadata"),
    ("checkpoint: write the temporary file", "write recovery-point-offset-checkpoint.tmp"),
    ("checkpoint: rename it", "rename recovery-point-offset-checkpoint"),
];

/// Kills this process at a change.
#[derive(Debug)]
struct Failpoint {
    point: String,
    /// Kill before the change instead of after it.
    before: bool,
    /// How many matching changes to skip.
    skipped: AtomicUsize,
    /// The client has its topic and its producer id. Earlier changes do not count.
    is_armed: AtomicBool,
}

impl Failpoint {
    fn check_change(&self, change: &Change<'_>) {
        let described = describe(change);
        let (kind, name) = self.point.split_once(' ').expect("a kind and a name");
        if described.as_ref().is_some_and(|(of_kind, path)| *of_kind == kind && path.to_string_lossy().contains(name))
            && self.is_armed.load(Ordering::Relaxed)
            && self.skipped.fetch_sub(1, Ordering::Relaxed) == 0
        {
            kill_process(getpid(), Signal::KILL).expect("a process can signal itself");
        }
    }
}

fn describe(change: &Change<'_>) -> Option<(&'static str, PathBuf)> {
    match change {
        Change::CreateFile(path) if path.extension().is_some_and(|extension| extension == "log") => {
            Some((if path.ends_with("00000000000000000000.log") { "first" } else { "roll" }, path.to_path_buf()))
        }
        Change::CreateFile(path) => Some(("create", path.to_path_buf())),
        Change::CreateFolder(path) => Some(("folder", path.to_path_buf())),
        Change::Write { file, .. } => path_of(file).ok().map(|path| ("write", path)),
        Change::SetLength { file, .. } => path_of(file).ok().map(|path| ("length", path)),
        Change::Rename { to, .. } => Some(("rename", to.to_path_buf())),
        Change::RemoveFile(path) => Some(("remove", path.to_path_buf())),
        Change::Allocate { .. }
        | Change::Reserve { .. }
        | Change::SyncFile(_)
        | Change::SyncFolder(_)
        | Change::SyncFileSystem => None,
        Change::RemoveFolder(_) => None,
    }
}

impl DiskWatcher for Failpoint {
    fn before(&self, change: &Change<'_>) -> io::Result<()> {
        if self.before {
            self.check_change(change);
        }
        Ok(())
    }

    fn after(&self, change: &Change<'_>) {
        if !self.before {
            self.check_change(change);
        }
    }
}

#[test]
#[ignore = "another test starts it as a process"]
fn runs_a_broker_until_the_failpoint() {
    let [data, point] = [DATA, POINT].map(|name| env::var(name).expect("the other test sets it"));
    let mut words = point.splitn(3, '|');
    let mut word = || words.next().expect("three words").to_owned();
    let (before, skipped, point) = (word() == "before", word().parse().expect("a number"), word());
    let failpoint =
        Arc::new(Failpoint { point, before, skipped: AtomicUsize::new(skipped), is_armed: AtomicBool::new(false) });
    let broker = InProcess::start(config(Path::new(&data), &SETTINGS), Disk::watched(failpoint.clone()));
    println!("listening on {}", broker.address());
    io::stdin().read_line(&mut String::new()).expect("standard input can be read");
    failpoint.is_armed.store(true, Ordering::Relaxed);
    println!("armed");
    std::thread::sleep(std::time::Duration::from_secs(60));
}

/// Requests that the killed process had acknowledged.
struct Acknowledged {
    topic: Topic,
    producer: i64,
    batches: usize,
    /// Other topics that were created and not deleted.
    existing: Vec<Topic>,
    deleted: Vec<Topic>,
}

fn value(number: usize) -> String {
    format!("{number}/{}", "x".repeat(90_000))
}

fn batch(producer: i64, number: usize) -> bytes::Bytes {
    Batch::of(&[&value(number)]).by(producer, 0, number as i32).build()
}

/// Produces records, and creates and deletes topics, until the process is killed.
fn run_client(address: &str, arm: impl FnOnce()) -> Acknowledged {
    let mut client = Client::connect(address);
    let producer = new_producer(&mut client);
    let topic = Topic::create(&mut client, 1, &[SEGMENT]);
    arm();
    let mut acknowledged = Acknowledged { topic, producer, batches: 0, existing: Vec::new(), deleted: Vec::new() };
    let mut next_step = || {
        let request = produce_request(9, &acknowledged.topic, &[(0, batch(producer, acknowledged.batches))]);
        let answer = client.call_unless_killed(&request, 9)?;
        assert_eq!(answer.responses[0].partition_responses[0].error_code, 0);
        acknowledged.batches += 1;
        if acknowledged.batches.is_multiple_of(5) {
            let name = new_name();
            let request: CreateTopicsRequest = create_request(&name, 1, &[]);
            let answer = client.call_unless_killed(&request, 7)?;
            acknowledged.existing.push(Topic { name, id: answer.topics[0].topic_id });
        }
        if acknowledged.batches.is_multiple_of(10) {
            let topic = acknowledged.existing.pop().expect("a topic was just created");
            let state = DeleteTopicState::default().with_name(Some(topic.name.clone()));
            let request = DeleteTopicsRequest::default().with_topics(vec![state]).with_timeout_ms(10_000);
            client.call_unless_killed(&request, 6)?;
            acknowledged.deleted.push(topic);
        }
        (acknowledged.batches < BATCHES_MAX).then_some(())
    };
    while next_step().is_some() {}
    assert!(acknowledged.batches < BATCHES_MAX, "the failpoint was not reached");
    acknowledged
}

fn log_start(client: &mut Client, topic: &Topic) -> i64 {
    let earliest = ListOffsetsPartition::default().with_timestamp(-2).with_current_leader_epoch(-1);
    let of_topic = ListOffsetsTopic::default().with_name(topic.name.clone()).with_partitions(vec![earliest]);
    let request = ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_topics(vec![of_topic]);
    let found = client.call(&request, 4).topics.remove(0).partitions.remove(0);
    assert_eq!(found.error_code, 0);
    found.offset
}

fn check(acknowledged: &Acknowledged, broker: &Broker) {
    let mut client = Client::connect(broker.address());
    for (topics, code) in [(&acknowledged.existing, 0), (&acknowledged.deleted, UNKNOWN_TOPIC)] {
        for topic in topics {
            let found = client.call(&metadata_request(&[&topic.name]), 12).topics.remove(0);
            assert_eq!(found.error_code, code, "{}", topic.name.as_str());
        }
    }
    let mut next = log_start(&mut client, &acknowledged.topic);
    loop {
        let fetched = fetch(&mut client, 12, &acknowledged.topic, 0, next);
        // Retention may delete a segment between two fetches.
        if fetched.error_code == OFFSET_OUT_OF_RANGE {
            let start = log_start(&mut client, &acknowledged.topic);
            assert!(start > next, "offset {next} is out of range, and the log starts at {start}");
            next = start;
            continue;
        }
        assert_eq!(fetched.error_code, 0);
        let read = batches(&fetched);
        let Some(last) = read.last() else { break };
        for stored in &read {
            assert_eq!((stored.base_offset, stored.base_sequence), (next, next as i32));
            assert_eq!(stored.values, [(next, value(next as usize))]);
            next += 1;
        }
        assert_eq!(next, last.base_offset + 1);
    }
    assert!(next as usize >= acknowledged.batches, "found {next} of {} batches", acknowledged.batches);
    for number in [acknowledged.batches.saturating_sub(1), acknowledged.batches, acknowledged.batches + 1] {
        let answer = produce(&mut client, 9, &acknowledged.topic, 0, batch(acknowledged.producer, number));
        assert_eq!((answer.error_code, answer.base_offset), (0, number as i64), "{:?}", answer.error_message);
    }
}

#[test]
fn kills_during_file_operations_lose_no_acknowledged_record() {
    for (work, point) in POINTS {
        for (place, skipped) in [("before", 0), ("after", 1)] {
            let directory = tempfile::tempdir_in(super::memory_directory()).expect("a temporary directory can be made");
            let mut child = Command::new(env::current_exe().expect("the path of the executable is known"))
                .args(["--ignored", "--exact", "disk::failpoints::runs_a_broker_until_the_failpoint", "--nocapture"])
                .env(DATA, directory.path().join("data"))
                .env(POINT, format!("{place}|{skipped}|{point}"))
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .stderr(Stdio::null())
                .spawn()
                .expect("the executable can be started");
            let lines = BufReader::new(child.stdout.take().expect("standard output is piped")).lines();
            let mut lines = lines.map(|line| line.expect("the output is text"));
            let address = lines.find_map(|line| line.strip_prefix("listening on ").map(str::to_owned));
            let acknowledged = run_client(&address.expect("the process prints its address"), || {
                drop(child.stdin.take());
                // The output also ends if the process is killed at once.
                lines.find(|line| line == "armed");
            });
            let status = child.wait().expect("the process can be awaited");
            assert_eq!(std::os::unix::process::ExitStatusExt::signal(&status), Some(9), "{work}: {status}");
            println!("{work}: killed {place} the change, {} batches acknowledged", acknowledged.batches);
            let broker = Broker::start_in(directory, &SETTINGS);
            check(&acknowledged, &broker);
        }
    }
}
