//! A full disk. The broker rejects records before they use the reserve, continues to do everything else, and accepts records again once
//! there is space.
//!
//! The tests mount a small file system, which requires root.

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::{DeleteRecordsRequest, DeleteTopicsRequest};
use tempfile::TempDir;

use crate::loop_device::LoopDevice;
use crate::support::batch::Batch;
use crate::support::broker::{self, Broker};
use crate::support::nodes::klamm;
use crate::support::process::works;
use crate::support::raw::Client;
use crate::support::refusal::refusal;
use crate::support::requests::{Topic, batches, fetch, new_producer, produce};
use crate::support::tiered::list_offset;
use crate::support::wait_until;

const SETTINGS: [&str; 3] =
    ["log.segment.bytes=4194304", "log.segment.delete.delay.ms=0", "log.retention.check.interval.ms=20"];

const SMALL_BYTES: u64 = 32 << 20;
/// The reserve on a small file system: one eighth.
const RESERVE_BYTES: u64 = SMALL_BYTES / 8;

/// A file system of 32 MiB in memory, unmounted on drop.
struct Small {
    mounted_on: TempDir,
}

impl Small {
    fn mount() -> Small {
        let mounted_on = tempfile::tempdir().expect("a temporary directory can be made");
        let path = mounted_on.path().to_string_lossy().into_owned();
        crate::require_root();
        let is_mounted = works("mount", &["-t", "tmpfs", "-o", "size=32m", "tmpfs", &path]);
        assert!(is_mounted, "could not mount a file system; a container needs --privileged");
        Small { mounted_on }
    }

    /// Fills the file system to the last byte and returns the file it wrote.
    fn fill(&self) -> PathBuf {
        let path = self.mounted_on.path().join("rest");
        let mut file = File::create(&path).expect("an empty file needs no space");
        while file.write_all(&[1; 512]).is_ok() {}
        path
    }

    fn free_bytes(&self) -> u64 {
        let found = rustix::fs::statvfs(self.mounted_on.path()).expect("a mounted file system has statistics");
        found.f_bavail * found.f_frsize
    }

    /// A directory on this file system, for one broker.
    fn folder(&self) -> TempDir {
        TempDir::new_in(self.mounted_on.path()).expect("a temporary directory can be made")
    }
}

impl Drop for Small {
    fn drop(&mut self) {
        unmount(self.mounted_on.path());
    }
}

fn unmount(path: &Path) {
    let _ = Command::new("umount").arg("-l").arg(path).status();
}

fn value(number: i64) -> String {
    format!("{number}.{}", "f".repeat(60_000))
}

/// Produces until a record is rejected. Returns the log end offset.
fn fill(client: &mut Client, topic: &Topic, from: i64) -> i64 {
    for offset in from.. {
        let answer = produce(client, 9, topic, 0, Batch::of(&[&value(offset)]).build());
        if answer.error_code != 0 {
            assert_eq!(answer.error_code, ResponseError::KafkaStorageError.code(), "{answer:?}");
            return offset;
        }
        assert_eq!(answer.base_offset, offset);
        assert!(offset < from + 1000, "the disk does not fill up");
    }
    unreachable!("the range is infinite")
}

fn assert_readable(client: &mut Client, topic: &Topic, end: i64) {
    let mut next = 0;
    while next < end {
        let found = fetch(client, 12, topic, 0, next);
        assert_eq!(found.error_code, 0);
        for stored in batches(&found).iter().take(usize::try_from(end - next).expect("the end is not reached")) {
            assert_eq!(stored.values, [(next, value(next))]);
            next += 1;
        }
    }
    assert_eq!(next, end);
}

fn delete(client: &mut Client, topic: &Topic) -> i16 {
    let state = DeleteTopicState::default().with_name(Some(topic.name.clone()));
    let request = DeleteTopicsRequest::default().with_timeout_ms(15000).with_topics(vec![state]);
    client.call(&request, 6).responses[0].error_code
}

/// Deletes the records of partition 0 before this offset.
fn delete_records(client: &mut Client, topic: &Topic, below: i64) -> i16 {
    let partition = DeleteRecordsPartition::default().with_partition_index(0).with_offset(below);
    let of_topic = DeleteRecordsTopic::default().with_name(topic.name.clone()).with_partitions(vec![partition]);
    let request = DeleteRecordsRequest::default().with_topics(vec![of_topic]).with_timeout_ms(15000);
    client.call(&request, 2).topics[0].partitions[0].error_code
}

fn can_produce(client: &mut Client, topic: &Topic) -> bool {
    produce(client, 9, topic, 0, Batch::of(&["more"]).build()).error_code == 0
}

/// The number of log lines with this text.
fn count(broker: &Broker, line: &str) -> usize {
    broker.log().matches(line).count()
}

const REJECTING: &str = "rejecting records until there is space";
const ACCEPTING: &str = "disk space available again";

#[test]
fn a_disk_with_less_room_than_max_size_sets_the_limit_and_no_record_goes_for_other_programs() {
    let disk = Small::mount();
    let folder = disk.folder();
    let mut command = broker::command(&folder.path().join(broker::DATA), &[]);
    command.env("KLAMM_STORAGE_MAX_SIZE", "1GiB");
    let mut broker = Broker::start_by(folder, command).0;
    wait_until("the start has warned", || count(&broker, "the disk would be full before max_size is reached") == 1);
    let topic = Topic::create(&mut broker.client(), 1, &[]);
    let write = |client: &mut Client, count| {
        let is_taken =
            |client: &mut Client| produce(client, 9, &topic, 0, Batch::of(&[&value(0)]).build()).error_code == 0;
        (0..count).for_each(|_| wait_until("a record is accepted", || is_taken(client)));
    };
    let start = |broker: &Broker| list_offset(&mut broker.client(), &topic, 0, -2).unwrap();
    write(&mut broker.client(), 1000);
    // A stop ends the round that may be running.
    broker.stop();
    broker.restart();
    wait_until("a tenth is free", || disk.free_bytes() >= RESERVE_BYTES + SMALL_BYTES / 12);
    let before = start(&broker);
    assert!((500..750).contains(&before), "the log begins at {before}");

    let other = disk.fill();
    File::options().write(true).open(&other).unwrap().set_len(other.metadata().unwrap().len() - RESERVE_BYTES).unwrap();
    for _ in 0..2 {
        wait_until("health names the cause", || {
            klamm(&["cluster", "health", "--brokers", broker.address()]).output.contains("other files take")
        });
        assert!(
            (0..1000)
                .any(|_| produce(&mut broker.client(), 9, &topic, 0, Batch::of(&[&value(0)]).build()).error_code != 0)
        );
        broker.stop();
        broker.restart();
        assert_eq!(start(&broker), before);
    }
    std::fs::remove_file(other).unwrap();
    write(&mut broker.client(), 200);
    assert!(start(&broker) > before);
}

#[test]
fn records_are_rejected_until_there_is_space_and_everything_else_continues() {
    let small = Small::mount();
    let mut broker = Broker::start_in(small.folder(), &SETTINGS);
    let mut client = Client::connect(broker.address());
    let ballast = Topic::create(&mut client, 1, &[]);
    for offset in 0..160 {
        let answer = produce(&mut client, 9, &ballast, 0, Batch::of(&[&value(offset)]).build());
        assert_eq!(answer.error_code, 0, "{answer:?}");
    }
    let topic = Topic::create(&mut client, 1, &[]);
    let end = fill(&mut client, &topic, 0);
    assert!(end > 100, "only {end} records fit");
    // Small records, which are written through a memory map, are rejected too, once the last allocated block is full.
    let mut small_end = end;
    while can_produce(&mut client, &topic) {
        small_end += 1;
        assert!(small_end < end + 5000, "the disk does not fill up");
    }
    println!("{end} records of 60 KB, {} small ones, then {} bytes are free", small_end - end, small.free_bytes());
    assert!(small.free_bytes() > RESERVE_BYTES - (64 << 10), "records used the reserve");
    (0..50).for_each(|_| assert!(!can_produce(&mut client, &topic)));
    assert_eq!((count(&broker, REJECTING), count(&broker, ACCEPTING)), (1, 0), "{}", broker.log());
    assert_readable(&mut client, &topic, end);
    assert_readable(&mut client, &ballast, 160);
    // New topics may use the reserve.
    let late = Topic::create(&mut client, 1, &[]);
    assert!(!can_produce(&mut client, &late));

    // Frees whole segments.
    assert_eq!(delete_records(&mut client, &ballast, 100), 0);
    wait_until("there is space again", || can_produce(&mut client, &late));
    assert!(can_produce(&mut client, &topic));
    assert_eq!((count(&broker, REJECTING), count(&broker, ACCEPTING)), (1, 1), "{}", broker.log());
    let end = fill(&mut client, &topic, small_end + 1) - 1;
    assert_eq!(delete(&mut client, &ballast), 0);
    wait_until("there is space again", || can_produce(&mut client, &topic));
    let (status, _) = broker.stop();
    assert_eq!(status.code(), Some(0));
    broker.start_again(&SETTINGS);
    let mut client = Client::connect(broker.address());
    assert_eq!(fetch(&mut client, 12, &topic, 0, 0).high_watermark, end + 2);
}

#[test]
fn on_a_completely_full_disk_the_broker_keeps_serving_and_can_restart() {
    let small = Small::mount();
    let mut broker = Broker::start_in(small.folder(), &SETTINGS);
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, 1, &[]);
    for offset in 0..160 {
        assert_eq!(produce(&mut client, 9, &topic, 0, Batch::of(&[&value(offset)]).build()).error_code, 0);
    }
    let doomed = Topic::create(&mut client, 1, &[]);
    assert!(can_produce(&mut client, &doomed));
    let mut rest = small.fill();
    assert_eq!(small.free_bytes(), 0);
    // Records still fit into space that was allocated earlier.
    let end = fill(&mut client, &topic, 160);
    assert_readable(&mut client, &topic, end);

    for round in 0..2 {
        broker.kill();
        std::fs::remove_file(&rest).expect("the file can be removed");
        rest = small.fill();
        broker.start_again(&SETTINGS);
        client = Client::connect(broker.address());
        assert_readable(&mut client, &topic, end);
        assert!(!can_produce(&mut client, &topic), "round {round}");
    }
    assert_eq!(delete_records(&mut client, &topic, 2), 0);
    assert_eq!(fetch(&mut client, 12, &topic, 0, 2).log_start_offset, 2);

    std::fs::remove_file(rest).expect("the file can be removed");
    wait_until("there is space again", || can_produce(&mut client, &topic));
    assert_eq!(delete(&mut client, &doomed), 0);
    assert_eq!(broker.stop().0.code(), Some(0));
    broker.start_again(&SETTINGS);
    let mut client = Client::connect(broker.address());
    let found = fetch(&mut client, 12, &topic, 0, 2);
    assert_eq!((found.error_code, found.log_start_offset, found.high_watermark), (0, 2, end + 1));
}

#[test]
fn a_new_data_directory_on_a_full_disk_is_rejected_with_a_hint() {
    let small = Small::mount();
    let folder = small.folder();
    let data = folder.path().join("data");
    std::fs::create_dir(&data).expect("an empty directory needs no space");
    small.fill();
    let error = refusal(&data, &SETTINGS);
    assert!(error.contains("No space left on device"), "{error}");
    assert!(error.contains("make room on its file system"), "{error}");
}

/// Appends to a file until the file system refuses even one more block.
fn fill_device(device: &LoopDevice, file: &mut File) {
    for bytes in [1 << 20, 4096, 4096] {
        let block = vec![1; bytes];
        while file.write_all(&block).is_ok() {}
        device.sync();
    }
}

fn starts_eight_times_and_deletes_a_topic(file_system: &str) {
    let device = LoopDevice::mount(file_system);
    let mut broker = Broker::start_in(device.folder(), &SETTINGS);
    let topic = Topic::create(&mut broker.client(), 1, &[]);
    let end = 100;
    for offset in 0..end {
        assert_eq!(produce(&mut broker.client(), 9, &topic, 0, Batch::of(&[&value(offset)]).build()).error_code, 0);
    }
    // The second start frees what the first has preallocated.
    broker.kill_and_restart(&SETTINGS);
    let mut other = File::create(device.path().join("other")).expect("the disk has space");
    for start in 0..8 {
        broker.kill();
        fill_device(&device, &mut other);
        if start == 0 {
            // XFS reports this space as free, but creates no file in it.
            let free = rustix::fs::statvfs(device.path()).map(|found| found.f_bavail * found.f_frsize).unwrap();
            other.set_len(other.metadata().unwrap().len() - (144_u64 << 10).saturating_sub(free)).unwrap();
            std::io::Seek::seek(&mut other, std::io::SeekFrom::End(0)).unwrap();
            device.sync();
        }
        broker.start_again(&SETTINGS);
        assert_readable(&mut broker.client(), &topic, end);
    }
    assert_eq!(delete(&mut broker.client(), &topic), 0);
}

#[test]
fn the_broker_starts_eight_times_on_a_full_xfs() {
    starts_eight_times_and_deletes_a_topic("xfs");
}

#[test]
fn the_broker_starts_eight_times_on_a_full_ext4() {
    starts_eight_times_and_deletes_a_topic("ext4");
}

#[test]
fn a_small_batch_does_not_overtake_the_refused_first_one_of_its_producer() {
    let small = Small::mount();
    let broker = Broker::start_in(small.folder(), &SETTINGS);
    let client = &mut broker.client();
    let (topic, producer) = (Topic::create(client, 1, &[]), new_producer(client));
    assert_eq!(produce(client, 9, &topic, 0, Batch::of(&["old"]).build()).error_code, 0);
    let rest = small.fill();
    let batches = [Batch::of(&[&"x".repeat(900_000)]).by(producer, 0, 0), Batch::of(&["small"]).by(producer, 0, 1)];
    let mut send = |batch: &Batch| produce(client, 9, &topic, 0, batch.build()).error_code;
    let refusals = [ResponseError::KafkaStorageError, ResponseError::OutOfOrderSequenceNumber];
    assert_eq!(batches.each_ref().map(&mut send), refusals.map(|error| error.code()));
    std::fs::remove_file(rest).expect("the file can be removed");
    wait_until("the first batch is accepted", || send(&batches[0]) == 0);
    assert_eq!(send(&batches[1]), 0);
    assert_eq!(send(&Batch::of(&["unknown"]).by(producer + 1, 0, 7)), 0);
}

#[test]
fn with_default_settings_a_shorter_retention_ends_a_shortage_at_once() {
    let disk = Small::mount();
    let broker = Broker::start_in(disk.folder(), &[]);
    let client = &mut broker.client();
    let topic = Topic::create(client, 1, &[]);
    fill(client, &topic, 0);
    crate::support::requests::set(client, &topic, "retention.ms", Some("1"));
    let within = std::time::Duration::from_secs(15);
    crate::support::wait_until_within(within, "records are accepted", || can_produce(client, &topic));
}
