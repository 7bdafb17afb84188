//! Damaged files and unusable data directories. If a power failure can explain the damage, the broker serves everything below it. Otherwise
//! the partition is offline, or the broker refuses to start with one message and exit code 1.
//!
//! Each case damages a copy of one data directory, left by a killed or a cleanly stopped broker.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use kafka_protocol::ResponseError;
use kafka_protocol::messages::DeleteTopicsRequest;
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use tempfile::TempDir;

use super::{entries_of, files_in, logical_bytes, refusal, simulate_machine_crash, wait_until};
use crate::support::batch::Batch;
use crate::support::broker::Broker;
use crate::support::files::directory::contents;
use crate::support::mark_as_original;
use crate::support::nodes::klamm;
use crate::support::random::Random;
use crate::support::raw::Client;
use crate::support::requests::{self, Topic, batches, fetch};

const SETTINGS: [&str; 1] = ["log.segment.bytes=1048576"];
const BATCHES: usize = 40;
const RECORDS: usize = 2;
const PRODUCER: i64 = 77;

/// A data directory with one partition and several segments.
struct Filled {
    directory: TempDir,
    topic: Topic,
}

/// How the broker ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    Killed,
    Stopped,
}

fn batch(number: usize) -> Batch {
    let values = [0, 1].map(|i| format!("{number}.{i}.{}", "y".repeat(40_000)));
    Batch::of(&values.each_ref().map(String::as_str)).by(PRODUCER, 0, (number * RECORDS) as i32)
}

impl Filled {
    fn left_by(end: End) -> Filled {
        let mut broker = Broker::start_with(&SETTINGS);
        let mut client = Client::connect(broker.address());
        let topic = Topic::create(&mut client, 1, &[]);
        for number in 0..BATCHES {
            requests::produce_at(&mut client, &topic, 0, batch(number).build(), (number * RECORDS) as i64);
        }
        match end {
            End::Killed => broker.kill(),
            End::Stopped => assert!(broker.stop().0.success()),
        }
        crate::support::remove_journal(&broker.data());
        let directory = copy_of(&broker.data());
        assert!(files_in(&directory.path().join("data"), ".log").len() >= 3, "several segments are needed");
        Filled { directory, topic }
    }

    fn copy(&self) -> TempDir {
        copy_of(&self.directory.path().join("data"))
    }

    /// Starts a broker on a damaged copy and checks that it serves at least `expected` unchanged batches, recognizes the last one as a
    /// duplicate and accepts new ones. Returns the number of batches and the log.
    fn expect_served(&self, case: &str, directory: TempDir, expected: usize) -> (usize, String) {
        let broker = Broker::start_in(directory, &SETTINGS);
        let mut client = Client::connect(broker.address());
        let (mut next, mut found) = (0, 0);
        loop {
            let part = fetch(&mut client, 12, &self.topic, 0, next);
            assert_eq!(part.error_code, 0, "{case}: at {next}");
            let stored = batches(&part);
            if stored.is_empty() {
                break;
            }
            for stored in stored {
                assert_eq!(stored.base_offset, (found * RECORDS) as i64, "{case}");
                assert!(stored.values[0].1.starts_with(&format!("{found}.0.")), "{case}: batch {found}");
                (found, next) = (found + 1, next + RECORDS as i64);
            }
        }
        assert!(found >= expected, "{case}: found {found} of {expected} batches");
        let send = |client: &mut Client, number: usize| {
            let answer = requests::produce(client, 9, &self.topic, 0, batch(number).build());
            assert_eq!(answer.error_code, 0, "{case}: {answer:?}");
            answer.base_offset
        };
        assert_eq!(send(&mut client, found - 1), ((found - 1) * RECORDS) as i64, "{case}: a duplicate is recognized");
        assert_eq!(send(&mut client, found), next, "{case}: appends continue at the log end");
        (found, broker.log())
    }

    /// Starts a broker on a damaged copy and checks that the partition is offline, with the reason in the log and unchanged files.
    fn expect_offline(&self, case: &str, directory: TempDir) -> TempDir {
        let logs = |directory: &TempDir| -> Vec<(PathBuf, Vec<u8>)> {
            let files = files_in(&data_in(directory), ".log").into_iter();
            files
                .map(|path| {
                    (
                        path.strip_prefix(directory.path()).expect("the file is in the directory").to_owned(),
                        fs::read(path).expect("the file can be read"),
                    )
                })
                .collect()
        };
        let before = logs(&directory);
        let mut broker = Broker::start_in(directory, &SETTINGS);
        let mut client = Client::connect(broker.address());
        let answer = requests::produce(&mut client, 9, &self.topic, 0, batch(BATCHES).build());
        assert_eq!(answer.error_code, ResponseError::KafkaStorageError.code(), "{case}: {answer:?}");
        let output = broker.log();
        assert_eq!(output.matches("is damaged at byte").count(), 1, "{case}:\n{output}");
        assert!(output.contains("Run `klamm cluster health`"), "{case}:\n{output}");
        assert!(broker.stop().0.success(), "{case}");
        let left = copy_of(&broker.data());
        assert!(logs(&left) == before, "{case}: the files were changed");
        assert!(
            !data_in(&left).join(".kafka_cleanshutdown").exists(),
            "{case}: the next start must check the logs again"
        );
        left
    }
}

fn copy_of(data: &Path) -> TempDir {
    let directory = tempfile::tempdir().expect("a temporary directory can be made");
    copy(data, &directory.path().join("data"));
    mark_as_original(&directory.path().join("data"));
    directory
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir(to).expect("a folder can be made");
    for entry in entries_of(from) {
        let target = to.join(entry.file_name().expect("an entry has a name"));
        if entry.is_dir() {
            copy(&entry, &target);
        } else {
            fs::copy(&entry, &target).expect("a file can be copied");
        }
    }
}

fn data_in(directory: &TempDir) -> PathBuf {
    directory.path().join("data")
}

/// The active segment, with the start and end of its last batch.
fn last_batch(directory: &TempDir) -> (PathBuf, u64, u64) {
    let log = files_in(&data_in(directory), ".log").pop().expect("there is a segment");
    let end = logical_bytes(&log);
    let size = batch(BATCHES - 1).build().len() as u64;
    (log, end - size, end)
}

fn open(path: &Path) -> File {
    File::options().read(true).write(true).open(path).expect("the file can be opened")
}

#[test]
fn an_incomplete_last_batch_is_the_only_loss() {
    let mut random = Random::seeded();
    let filled = Filled::left_by(End::Killed);
    for _ in 0..3 {
        let directory = filled.copy();
        let (log, start, whole) = last_batch(&directory);
        let cut = start + 1 + random.below(whole - start - 1);
        open(&log).set_len(cut).expect("the segment can be cut");
        let case = format!("cut {} bytes into the last batch", cut - start);
        let (found, output) = filled.expect_served(&case, directory, BATCHES - 1);
        assert_eq!(found, BATCHES - 1, "{case}");
        assert_eq!(output.matches("cut off an incomplete batch").count(), 1, "{case}:\n{output}");

        let directory = filled.copy();
        let (log, start, whole) = last_batch(&directory);
        let cut = start + 1 + random.below(whole - start - 1);
        open(&log).set_len(cut).expect("the segment can be cut");
        open(&log).set_len(whole + 50_000).expect("the segment can be extended");
        let case = format!("zeros {} bytes into the last batch", cut - start);
        let (found, _) = filled.expect_served(&case, directory, BATCHES - 1);
        assert_eq!(found, BATCHES - 1, "{case}");

        let directory = filled.copy();
        let (log, _, whole) = last_batch(&directory);
        let garbage: Vec<u8> = (0..100 + random.below(5000)).map(|_| 1 + random.below(255) as u8).collect();
        open(&log).write_all_at(&garbage, whole).expect("the segment can be written");
        simulate_machine_crash(&data_in(&directory));
        let case = format!("{} bytes of garbage at the end", garbage.len());
        let (found, _) = filled.expect_served(&case, directory, BATCHES);
        assert_eq!(found, BATCHES, "{case}");
    }
}

#[test]
fn zeros_in_a_batch_that_was_synced_in_its_segment_do_not_pass_for_a_power_failure() {
    // The large batch is synced at once, and the small ones when the journal is full.
    for (count, value_bytes) in [(1, 200_000), (5, 60_000)] {
        let mut broker = Broker::start();
        let mut client = Client::connect(broker.address());
        let topic = Topic::create(&mut client, 1, &[]);
        let value = "y".repeat(value_bytes);
        for offset in 0..=count {
            requests::produce_at(&mut client, &topic, 0, Batch::of(&[&value]).build(), offset);
        }
        wait_until("a checkpoint has a later sync than the first", || {
            let text = fs::read_to_string(broker.data().join("klamm.durable")).unwrap_or_default();
            let ends = text.lines().filter_map(|line| line.strip_prefix(topic.name.as_str())?.strip_prefix(" 0 "));
            ends.filter_map(|end| end.parse::<i64>().ok()).any(|end| end > 1)
        });
        broker.kill();
        let durable = fs::read(broker.data().join("klamm.durable")).expect("the file can be read");
        crate::support::remove_journal(&broker.data());
        fs::write(broker.data().join("klamm.durable"), durable).expect("the file can be written");
        let log = broker.data().join(format!("{}-0/{:020}.log", topic.name.as_str(), 0));
        open(&log).write_all_at(&[0; 8192], value_bytes as u64 + 8192).expect("the segment can be written");
        simulate_machine_crash(&broker.data());
        broker.start_again(&[]);
        let answer = fetch(&mut Client::connect(broker.address()), 12, &topic, 0, 0);
        assert_eq!(answer.error_code, ResponseError::KafkaStorageError.code(), "{value_bytes}");
    }
}

#[test]
fn a_log_truncated_after_a_clean_stop_is_offline() {
    let mut random = Random::seeded();
    let filled = Filled::left_by(End::Stopped);
    let directory = filled.copy();
    let (log, start, whole) = last_batch(&directory);
    let cut = start + random.below(whole - start);
    open(&log).set_len(cut).expect("the segment can be cut");
    let left = filled.expect_offline("cut after a stop", directory);
    // The restored file is served.
    let intact = filled.copy();
    let last = |directory: &TempDir| files_in(&data_in(directory), ".log").pop().expect("there is a segment");
    fs::copy(last(&intact), last(&left)).expect("a file can be copied");
    let (found, _) = filled.expect_served("restored", left, BATCHES);
    assert_eq!(found, BATCHES);
}

#[test]
fn after_a_topic_with_a_damaged_log_is_deleted_the_next_stop_is_clean() {
    let filled = Filled::left_by(End::Stopped);
    let directory = filled.copy();
    let (log, start, _) = last_batch(&directory);
    open(&log).set_len(start).expect("the segment can be cut");
    let mut broker = Broker::start_in(directory, &SETTINGS);
    let mut client = Client::connect(broker.address());
    let named = DeleteTopicState::default().with_name(Some(filled.topic.name.clone()));
    let request = DeleteTopicsRequest::default().with_timeout_ms(15_000).with_topics(vec![named]);
    assert_eq!(client.call(&request, 6).responses[0].error_code, 0);
    wait_until("the partition is deleted", || files_in(&broker.data(), ".log").iter().all(|log| is_deleted(log)));
    assert!(broker.stop().0.success());
    assert!(broker.data().join(".kafka_cleanshutdown").exists(), "{}", broker.log());
}

fn is_deleted(file: &Path) -> bool {
    file.parent().is_some_and(|folder| folder.to_string_lossy().ends_with("-delete"))
}

#[test]
fn a_flipped_bit_takes_the_partition_offline_until_the_operator_skips_its_batch() {
    let mut random = Random::seeded();
    let filled = Filled::left_by(End::Killed);
    for is_kill_first in [true, false, false] {
        let directory = filled.copy();
        let logs = files_in(&data_in(&directory), ".log");
        // Not in the last segment, so that records follow the damage.
        let place = random.below(logs.len() as u64 - 1) as usize;
        let size = batch(BATCHES - 1).build().len() as u64;
        // After the first batch, so that some records remain, and within the records.
        let number = random.below(logical_bytes(&logs[place]) / size - 1) + u64::from(place == 0);
        let position = number * batch(1).build().len() as u64 + 100 + random.below(1000);
        let mut byte = [0];
        let file = open(&logs[place]);
        file.read_exact_at(&mut byte, position).expect("the segment can be read");
        byte[0] ^= 1 << random.below(8);
        file.write_all_at(&byte, position).expect("the segment can be written");
        let case = format!("a bit at {position} of segment {place}");
        let directory = if is_kill_first { filled.expect_offline(&case, directory) } else { directory };
        simulate_machine_crash(&data_in(&directory));
        let directory = filled.expect_offline(&case, directory);
        let broker = Broker::start_in(directory, &SETTINGS);
        let run = |arguments: &[&str]| klamm(&[arguments, &["-b", broker.address()]].concat());
        run(&["cluster", "skip-damage", "--yes"]).expect_success(&case);
        let offsets = run(&["consume", filled.topic.name.as_str(), "-e", "-f", "%o "]).output;
        assert_eq!(offsets.split_whitespace().count(), (BATCHES - 1) * RECORDS, "{case}");
    }
}

#[test]
fn all_files_except_logs_can_be_missing_or_damaged() {
    let checkpoints = [
        "klamm.boot",
        "recovery-point-offset-checkpoint",
        "replication-offset-checkpoint",
        "log-start-offset-checkpoint",
    ];
    let endings = [".index", ".timeindex", ".snapshot", "leader-epoch-checkpoint", "partition.metadata"];
    let remove: fn(&Path) = |path| fs::remove_file(path).expect("the file can be removed");
    let scribble: fn(&Path) = |path| fs::write(path, b"\xff\xfegarbage\n\n7").expect("the file can be written");
    let empty: fn(&Path) = |path| fs::write(path, b"").expect("the file can be written");
    for end in [End::Killed, End::Stopped] {
        let filled = Filled::left_by(end);
        for (how, damage) in [("missing", remove), ("garbage", scribble), ("empty", empty)] {
            for name in endings {
                let directory = filled.copy();
                files_in(&data_in(&directory), name).iter().for_each(|path| damage(path));
                filled.expect_served(&format!("{end:?}, {name} {how}"), directory, BATCHES);
            }
            let directory = filled.copy();
            for name in checkpoints {
                let path = data_in(&directory).join(name);
                if how != "missing" || path.exists() {
                    damage(&path);
                }
            }
            filled.expect_served(&format!("{end:?}, checkpoints {how}"), directory, BATCHES);
            let directory = filled.copy();
            for name in endings {
                files_in(&data_in(&directory), name).iter().for_each(|path| damage(path));
            }
            filled.expect_served(&format!("{end:?}, all {how}"), directory, BATCHES);
        }
    }
}

#[test]
fn leftovers_of_a_crash_are_harmless() {
    let filled = Filled::left_by(End::Killed);
    let directory = filled.copy();
    let data = data_in(&directory);
    fs::write(data.join(".lock"), b"4711").expect("a stale lock file can be written");
    fs::write(data.join("recovery-point-offset-checkpoint.tmp"), b"0\n9").expect("a leftover can be written");
    let folder = files_in(&data, ".log")[0].parent().expect("a segment lies in a folder").to_owned();
    fs::write(folder.join("00000000000000000000.log.deleted"), b"x").expect("a leftover can be written");
    fs::write(folder.join("00000000000000000007.index"), b"x").expect("a leftover can be written");
    let deleted = data.join("gone-0.0123456789abcdef0123456789abcdef-delete");
    fs::create_dir(&deleted).expect("a leftover can be made");
    fs::write(deleted.join("00000000000000000000.log"), b"x").expect("a leftover can be written");
    let stray = data.join("unknown-3");
    fs::create_dir(&stray).expect("a leftover can be made");
    filled.expect_served("leftovers", directory, BATCHES);
}

#[test]
fn a_data_directory_in_use_is_rejected_and_its_broker_continues() {
    let broker = Broker::start();
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, 1, &[]);
    let output = refusal(&broker.data(), &[]);
    assert!(output.contains("is in use by another process"), "{output}");
    requests::produce_at(&mut client, &topic, 0, Batch::of(&["still here"]).build(), 0);
}

#[test]
fn a_directory_that_takes_the_place_of_a_running_brokers_stays_unchanged() {
    let create = |broker: &Broker| Topic::create_named(&mut broker.client(), requests::topic_name("t"), 1, &[]);
    let mut other = Broker::start_ours(&[]);
    requests::produce_at(&mut other.client(), &create(&other), 0, batch(0).build(), 0);
    other.stop();
    let mut broker = Broker::start_ours(&[]);
    let topic = create(&broker);
    // As if a volume were mounted late.
    fs::rename(broker.data(), broker.directory().join("hidden")).unwrap();
    fs::rename(other.data(), broker.data()).unwrap();
    let before = contents(&broker.data());
    let refused = requests::produce(&mut broker.client(), 9, &topic, 0, Batch::of(&["new"]).build());
    assert_eq!(refused.error_code, ResponseError::KafkaStorageError.code());
    requests::delete_topics(&mut broker.client(), "t");
    broker.stop();
    assert!(contents(&broker.data()) == before);
    assert!(broker.log().contains("was replaced while the broker ran"), "{}", broker.log());
}

#[test]
fn a_data_directory_of_another_node_or_a_newer_format_is_rejected_and_unchanged() {
    let filled = Filled::left_by(End::Stopped);
    let directory = filled.copy();
    let data = data_in(&directory);
    let output = refusal(&data, &["node.id=7"]);
    assert!(output.contains("belongs to node 1, not to node 7"), "{output}");

    let meta = data.join("meta.properties");
    let text = fs::read_to_string(&meta).expect("the file can be read");
    for (from, to) in [("klamm.format.version=3", "klamm.format.version=4"), ("\nversion=1", "\nversion=4")] {
        fs::write(&meta, text.replace(from, to)).expect("the file can be written");
        let output = refusal(&data, &[]);
        assert!(output.contains("has format version 4, but this release supports versions up to"), "{output}");
    }
    fs::write(&meta, &text).expect("the file can be written");
    assert!(data.join(".kafka_cleanshutdown").exists(), "a rejected start keeps the marker of a clean stop");

    let tag = files_in(&data, "partition.metadata").remove(0);
    let tag_text = fs::read_to_string(&tag).expect("the file can be read");
    fs::write(&tag, tag_text.replace("version: 0", "version: 1")).expect("the file can be written");
    let output = refusal(&data, &[]);
    assert!(output.contains("partition.metadata has format version 1"), "{output}");
    fs::write(&tag, &tag_text).expect("the file can be written");

    let metadata = data.join("__cluster_metadata-0");
    fs::rename(&metadata, directory.path().join("aside")).expect("the directory can be moved");
    let output = refusal(&data, &[]);
    assert!(output.contains("has data, but not this broker's metadata log"), "{output}");
    fs::rename(directory.path().join("aside"), &metadata).expect("the directory can be moved");
    filled.expect_served("after all rejected starts", directory, BATCHES);
}
