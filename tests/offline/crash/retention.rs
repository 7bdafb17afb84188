//! Retention in a running broker: the log start offset moves, files are deleted, and consumers are not disturbed.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};

use kafka_protocol::ResponseError;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{BrokerId, FetchResponse, ListOffsetsRequest};

use super::verify::expect_no_problem;
use super::{files_in, logical_bytes, rounds, wait_until};
use crate::support::batch::{self, Batch};
use crate::support::broker::Broker;
use crate::support::random::Random;
use crate::support::raw::{Client, decode_response};
use crate::support::requests::{Topic, batches, fetch, fetch_request, produce_at, produce_request, values};

const EARLIEST: i64 = -2;
const SEGMENT_BYTES: u64 = 1 << 20;
/// Frequent retention checks, with a delay before deletion that the tests can observe.
const SETTINGS: [&str; 3] =
    ["log.retention.check.interval.ms=20", "log.segment.bytes=1048576", "log.segment.delete.delay.ms=1500"];

fn earliest(client: &mut Client, topic: &Topic) -> i64 {
    let wanted = ListOffsetsPartition::default().with_timestamp(EARLIEST).with_current_leader_epoch(-1);
    let of_topic = ListOffsetsTopic::default().with_name(topic.name.clone()).with_partitions(vec![wanted]);
    let request = ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_topics(vec![of_topic]);
    let answer = client.call(&request, 7).topics[0].partitions.remove(0);
    assert_eq!(answer.error_code, 0);
    answer.offset
}

fn value(offset: i64) -> String {
    format!("{offset}.{}", "z".repeat(100_000))
}

/// Produces one record per batch at these offsets.
fn fill(client: &mut Client, topic: &Topic, offsets: std::ops::Range<i64>) {
    for offset in offsets {
        produce_at(client, topic, 0, Batch::of(&[&value(offset)]).build(), offset);
    }
}

/// A fetch of which only the first bytes of the response were read.
struct Interrupted {
    stream: TcpStream,
    length: [u8; 4],
}

impl Interrupted {
    fn begin(broker: &Broker, client: &mut Client, topic: &Topic) -> Interrupted {
        let mut request = fetch_request(12, topic, &[(0, 0)]);
        request.max_bytes = 64 << 20;
        request.topics[0].partitions[0].partition_max_bytes = 64 << 20;
        let mut stream = TcpStream::connect(broker.address()).expect("the broker can be reached");
        stream.write_all(&client.frame(&request, 12)).expect("the broker accepts a request");
        let mut length = [0; 4];
        stream.read_exact(&mut length).expect("a response arrives");
        Interrupted { stream, length }
    }

    fn finish(mut self) -> Vec<batch::Stored> {
        let mut frame = vec![0; i32::from_be_bytes(self.length) as usize];
        self.stream.read_exact(&mut frame).expect("the response is complete");
        let (_, mut response) = decode_response::<FetchResponse>(frame.into(), 12);
        let partition = response.responses.remove(0).partitions.remove(0);
        assert_eq!(partition.error_code, 0);
        batch::read(&partition.records.expect("there are records"))
    }
}

fn deleted_files(data: &Path) -> Vec<PathBuf> {
    files_in(data, ".deleted")
}

#[test]
fn retention_by_size_deletes_old_segments_and_their_offsets_are_out_of_range() {
    let mut broker = Broker::start_with(&SETTINGS);
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, 1, &[("retention.bytes", "3145728")]);
    fill(&mut client, &topic, 0..30);
    assert_eq!(earliest(&mut client, &topic), 0, "the log is below the limit");
    fill(&mut client, &topic, 30..55);
    // A segment holds ten records. Retention never makes a log smaller than its limit.
    let log_start = 20;
    wait_until("the log start moves", || earliest(&mut client, &topic) == log_start);
    wait_until("the files are marked as deleted", || !deleted_files(&broker.data()).is_empty());
    let below = fetch(&mut client, 12, &topic, 0, log_start - 1);
    assert_eq!(below.error_code, ResponseError::OffsetOutOfRange.code());
    let first = fetch(&mut client, 12, &topic, 0, log_start);
    assert_eq!(first.log_start_offset, log_start);
    assert!(values(&first)[0].starts_with(&format!("{log_start}.")));

    wait_until("the files are deleted", || deleted_files(&broker.data()).is_empty());
    let logs = files_in(&broker.data(), ".log");
    let bytes: u64 = logs.iter().map(|log| logical_bytes(log)).sum();
    assert!((3 * SEGMENT_BYTES..4 * SEGMENT_BYTES + 200_000).contains(&bytes), "{bytes} bytes are left");
    assert_eq!(files_in(&broker.data(), ".index").len(), logs.len() - 1, "indexes are deleted with their segments");

    broker.kill_and_restart(&SETTINGS);
    let mut client = Client::connect(broker.address());
    assert_eq!(earliest(&mut client, &topic), log_start, "the log start survives a restart");
}

#[test]
fn a_consumer_can_finish_reading_a_segment_that_is_being_deleted() {
    let settings = [&SETTINGS[..], &["log.retention.bytes=20971520", "log.segment.delete.delay.ms=0"]].concat();
    let broker = Broker::start_with(&settings);
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, 1, &[("segment.bytes", "16777216"), ("retention.bytes", "20000000")]);
    fill(&mut client, &topic, 0..160);
    let reading = Interrupted::begin(&broker, &mut client, &topic);
    fill(&mut client, &topic, 160..400);
    wait_until("retention removes the first segment", || earliest(&mut client, &topic) >= 160);
    wait_until("the segment's files are deleted", || deleted_files(&broker.data()).is_empty());
    let stored = reading.finish();
    assert!(stored.len() >= 150, "{} batches", stored.len());
    for (stored, offset) in stored.iter().zip(0..) {
        assert_eq!(stored.values, [(offset, value(offset))]);
    }
}

#[test]
fn retention_by_time_deletes_even_the_last_segment_and_offsets_continue() {
    let mut broker = Broker::start_with(&SETTINGS);
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, 1, &[("retention.ms", "700")]);
    fill(&mut client, &topic, 0..25);
    wait_until("all records have expired", || earliest(&mut client, &topic) == 25);
    assert_eq!(fetch(&mut client, 12, &topic, 0, 0).error_code, ResponseError::OffsetOutOfRange.code());
    let end = fetch(&mut client, 12, &topic, 0, 25);
    assert_eq!((end.error_code, end.high_watermark, end.log_start_offset), (0, 25, 25));
    wait_until("the files are deleted", || files_in(&broker.data(), "").iter().all(|path| !is_old(path)));
    produce_at(&mut client, &topic, 0, Batch::of(&["young"]).build(), 25);

    broker.kill_and_restart(&SETTINGS);
    let mut client = Client::connect(broker.address());
    let next = earliest(&mut client, &topic);
    assert!((25..=26).contains(&next), "{next}");
    produce_at(&mut client, &topic, 0, Batch::of(&["younger"]).build(), 26);
}

#[test]
fn kills_while_segments_are_deleted_leave_no_gap_in_the_log() {
    let mut random = Random::seeded();
    let settings = [
        "log.retention.check.interval.ms=1",
        "log.segment.delete.delay.ms=0",
        "log.flush.offset.checkpoint.interval.ms=100",
    ];
    let mut broker = Broker::start_with(&settings);
    let mut client = Client::connect(broker.address());
    let configs = [("segment.bytes", "1048576"), ("retention.bytes", "2097152")];
    let topic = Topic::create(&mut client, 1, &configs);
    let mut acknowledged = 0;
    for round in 0..rounds(6) {
        let moment = random.milliseconds(300);
        let address = broker.address().to_owned();
        std::thread::scope(|scope| {
            scope.spawn(|| {
                let Some(mut client) = Client::connect_unless_killed(&address) else { return };
                for offset in acknowledged.. {
                    let records = Batch::of(&[&value(offset)]).build();
                    let request = produce_request(9, &topic, &[(0, records)]);
                    let Some(response) = client.call_unless_killed(&request, 9) else { break };
                    let answer = &response.responses[0].partition_responses[0];
                    assert_eq!((answer.error_code, answer.base_offset), (0, offset), "{answer:?}");
                    acknowledged = offset + 1;
                }
            });
            std::thread::sleep(moment);
            broker.kill();
        });
        expect_no_problem(&broker.data());
        broker.start_again(&settings);
        let mut client = Client::connect(broker.address());
        let log_start = earliest(&mut client, &topic);
        let mut next = log_start;
        loop {
            let found = fetch(&mut client, 12, &topic, 0, next);
            // Retention continues meanwhile.
            if found.error_code == ResponseError::OffsetOutOfRange.code() {
                next = earliest(&mut client, &topic);
                continue;
            }
            assert_eq!(found.error_code, 0);
            let stored = batches(&found);
            for stored in &stored {
                assert_eq!(stored.values, [(next, value(next))]);
                next += 1;
            }
            if stored.is_empty() {
                break;
            }
        }
        println!("round {round}: killed after {moment:?}; {log_start} to {next}, {acknowledged} acknowledged");
        // The last record may be stored without an acknowledgement.
        assert!((acknowledged..=acknowledged + 1).contains(&next), "{next} records, {acknowledged} acknowledged");
        acknowledged = next;
    }
}

/// Whether the file belongs to a segment that starts before offset 25.
fn is_old(path: &Path) -> bool {
    let name = path.file_name().expect("a file has a name").to_string_lossy();
    name.split_once('.').and_then(|(digits, _)| digits.parse().ok()).is_some_and(|base: i64| base < 25)
}

#[test]
fn a_record_with_a_future_timestamp_that_blocks_retention_is_logged_once() {
    const DAY_MS: i64 = 24 * 60 * 60 * 1000;
    let settings = ["log.retention.check.interval.ms=20", "log.message.timestamp.after.max.ms=9223372036854775807"];
    let broker = Broker::start_ours(&settings);
    let mut client = Client::connect(broker.address());
    let [ahead, marker] = [(); 2].map(|()| Topic::create(&mut client, 1, &[("retention.ms", "1000")]));
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).expect("the clock is later than 1970");
    let in_ten_days = now.as_millis() as i64 + 10 * DAY_MS;
    produce_at(&mut client, &ahead, 0, Batch::at(&["x"], in_ten_days).build(), 0);
    let lines = || {
        let about = format!("topic={}", ahead.name.0);
        broker.log().lines().filter(|line| line.contains(&about) && line.contains("ahead")).count()
    };
    wait_until("the warning is logged", || lines() > 0);
    // Once retention has deleted this newer record, it has also checked the other topic again.
    produce_at(&mut client, &marker, 0, Batch::at(&["x"], in_ten_days - 11 * DAY_MS).build(), 0);
    wait_until("the other record is deleted", || earliest(&mut client, &marker) == 1);
    assert_eq!(lines(), 1);
    assert_eq!(earliest(&mut client, &ahead), 0);
}
