//! `klamm release`: Apache Kafka serves data that Klamm wrote, and `klamm adopt` takes it back.
//!
//! The steps are those in `docs/operations/migration.md`.

use std::path::Path;
use std::process::Command;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::fetch_response::PartitionData;

use crate::external::apache_kafka::ApacheKafka;
use crate::external::commands::CONSOLE_CONSUMER;
use crate::external::java::Tools;
use crate::files::wait_until;
use crate::files::workload::{SETTINGS, Written, fill};
use crate::support::acls::{self, DENY, DESCRIBE, Grant, PREFIXED};
use crate::support::batch::Batch;
use crate::support::broker::Broker;
use crate::support::files::directory::contents;
use crate::support::programs::handover::assert_done;
use crate::support::raw::Client;
use crate::support::requests::{self, Topic, describe_settings, fetch, init_producer_request, produce, produce_at};

/// Checks that all records exist, under the same topic ID.
#[track_caller]
fn assert_served(client: &mut Client, written: &Written) {
    let led = requests::wait_until_led(client, &written.topic.name);
    assert_eq!(led.topic_id, written.topic.id, "{}", written.about);
    let (mut at, end) = (written.log_start, written.records.len() as i64);
    while at < end {
        let fetched = fetch(client, 13, &written.topic, 0, at);
        assert_eq!((fetched.error_code, fetched.log_start_offset), (0, written.log_start), "{}", written.about);
        for batch in requests::batches(&fetched) {
            for (offset, value) in batch.values.iter().filter(|(offset, _)| *offset >= at) {
                let expected = written.records[*offset as usize].value.clone().unwrap_or_default();
                assert_eq!(value.as_bytes(), expected, "{} at {offset}", written.about);
            }
            at = batch.base_offset + i64::from(batch.last_offset_delta) + 1;
        }
    }
    assert_eq!(at, end, "{}", written.about);
}

fn leader_epoch(client: &mut Client, written: &Written) -> i32 {
    requests::wait_until_led(client, &written.topic.name).partitions[0].leader_epoch
}

/// Checks that the producer can continue: its last batch is a duplicate, a gap is rejected, and the next batch is appended.
#[track_caller]
fn assert_producer_continues(client: &mut Client, written: &mut Written, last: &Batch) {
    let Some(producer) = written.producer else { return };
    let end = written.records.len() as i64;
    let again = produce(client, 9, &written.topic, 0, last.build());
    assert_eq!((again.error_code, again.base_offset), (0, end - last.records.len() as i64), "{}", written.about);
    let gap = Batch::of(&["gap"]).by(producer.id, producer.epoch, producer.sequence + 9);
    let rejected = produce(client, 9, &written.topic, 0, gap.build()).error_code;
    assert_eq!(rejected, ResponseError::OutOfOrderSequenceNumber.code(), "{}", written.about);
    written.write(client, 2);
}

fn last_of_each(client: &mut Client, all: &mut [Written]) -> Vec<Batch> {
    let next = |written: &mut Written| {
        let batch = written.next_batch();
        if !written.records.is_empty() {
            produce_at(client, &written.topic, 0, batch.build(), written.records.len() as i64);
            written.record_appended(batch.clone());
        }
        batch
    };
    all.iter_mut().map(next).collect()
}

#[test]
fn apache_kafka_serves_a_released_directory_which_can_be_adopted_again() {
    let tools = Tools::gather();
    let mut broker = Broker::start_ours(SETTINGS);
    let mut all = fill(&broker);
    broker.kill_and_restart(SETTINGS);
    let mut client = Client::connect(broker.address());
    all.iter_mut().for_each(|written| written.delete_again(&mut client));
    let last = last_of_each(&mut client, &mut all);
    let epochs: Vec<_> = all.iter().map(|written| leader_epoch(&mut client, written)).collect();
    broker.stop();
    let directory = broker.into_directory();
    let data = directory.path().join("data");

    let before = contents(&data);
    assert_done("release", &data, &["--dry-run"], "can be released: node 1 of cluster");
    assert!(contents(&data) == before, "a dry run must not change files");
    assert_done("release", &data, &[], "15 topics with 15 partitions");

    let kafka = ApacheKafka::serve(directory, &["log.retention.ms=-1"]);
    client = Client::connect(kafka.address());
    for ((written, last), epoch) in all.iter_mut().zip(&last).zip(epochs) {
        assert_served(&mut client, written);
        assert!(leader_epoch(&mut client, written) > epoch, "{}: the leader epoch must rise", written.about);
        let described = client.call(&describe_settings(&written.topic.name, &["segment.ms"]), 4);
        let value = described.results[0].configs[0].value.as_ref().map(ToString::to_string);
        let is_set = value.as_deref() == Some("60000");
        assert_eq!(is_set, written.is_rolled_by_time, "{}: {value:?}", written.about);
        assert_producer_continues(&mut client, written, last);
        assert_served(&mut client, written);
    }
    assert_console_consumer_reads(&tools, &kafka, &all[0]);
    let mut new = -1;
    wait_until("Apache Kafka issues producer IDs", || {
        let given = client.call(&init_producer_request(), 4);
        new = given.producer_id.0;
        given.error_code == 0
    });
    assert!(
        all.iter().filter_map(|written| written.producer).all(|given| given.id < new),
        "producer ID {new} was issued before"
    );
    let last = last_of_each(&mut client, &mut all);
    let later = Topic::create(&mut client, 1, &[]);
    produce_at(&mut client, &later, 0, Batch::of(&["by Kafka"]).build(), 0);

    let directory = kafka.stop();
    assert_done("adopt", &data, &[], "16 topics");
    let broker = Broker::start_in(directory, SETTINGS);
    client = Client::connect(broker.address());
    for (written, last) in all.iter_mut().zip(&last) {
        assert_served(&mut client, written);
        assert_producer_continues(&mut client, written, last);
    }
    assert_eq!(requests::values(&fetch(&mut client, 13, &later, 0, 0)), ["by Kafka"]);
}

#[test]
fn acls_move_to_apache_kafka_and_back() {
    let mut broker = Broker::start_ours(acls::SETTINGS);
    acls::allow_only_localhost(broker.address());
    let ours = acls::all(broker.address());
    assert_eq!(ours.len(), 4);
    broker.stop();
    let directory = broker.into_directory();
    let data = directory.path().join("data");
    assert_done("release", &data, &[], "0 topics");

    let kafka = ApacheKafka::serve(directory, acls::SETTINGS);
    wait_until("Apache Kafka has the ACLs", || acls::all(kafka.address()) == ours);
    let denial = Grant { kind: 3, name: "g".into(), pattern: PREFIXED, operation: DESCRIBE, permission: DENY };
    acls::create(&mut Client::connect(kafka.address()), [127, 0, 0, 2].into(), &[denial]);
    wait_until("Apache Kafka has the new ACL", || acls::all(kafka.address()).len() == 5);
    let theirs = acls::all(kafka.address());

    let directory = kafka.stop();
    assert_done("adopt", &data, &[], "0 topics");
    let broker = Broker::start_in(directory, acls::SETTINGS);
    assert_eq!(acls::all(broker.address()), theirs);
}

fn assert_console_consumer_reads(tools: &Tools, kafka: &ApacheKafka, written: &Written) {
    let count = written.records.len().to_string();
    let arguments = ["--bootstrap-server", kafka.address(), "--topic", written.topic.name.as_str(), "--partition", "0"];
    let properties = ["print.offset=true", "print.timestamp=true", "print.value=true", "null.literal=NONE"];
    let formats = properties.iter().flat_map(|property| ["--formatter-property", property]);
    let arguments = arguments.into_iter().chain(["--offset", "0", "--max-messages", &count]).chain(formats);
    let read = tools.run(CONSOLE_CONSUMER, &arguments.collect::<Vec<_>>(), "");
    let text =
        |bytes: &Option<Vec<u8>>| bytes.as_ref().map_or("NONE".into(), |it| String::from_utf8_lossy(it).into_owned());
    let line = |(offset, record): (usize, &crate::support::batch::Record)| {
        format!("CreateTime:{}\tOffset:{offset}\t{}\n", record.timestamp, text(&record.value))
    };
    let expected: String = written.records.iter().enumerate().map(line).collect();
    assert_eq!(read.expect_success("kafka-console-consumer"), expected);
}

fn read_committed(client: &mut Client, topic: &Topic, partition: i32) -> PartitionData {
    let request = requests::fetch_request(13, topic, &[(partition, 0)]).with_isolation_level(1);
    requests::the_partition(client.call(&request, 13), 13, topic)
}

/// Also checks the names of all directories, because Apache Kafka does not start with one that it cannot parse.
#[test]
fn an_adopted_directory_can_be_released_with_its_transactions() {
    let directory = tempfile::tempdir().expect("a temporary directory can be made");
    let data = directory.path().join("data");
    let kafkas = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/kafka-directory");
    let copied = Command::new("cp").arg("-r").args([&kafkas, &data]).status().expect("cp can be run");
    assert!(copied.success());
    assert_done("adopt", &data, &[], "was taken over");
    let mut broker = Broker::start_in(directory, SETTINGS);
    let mut client = Client::connect(broker.address());
    let name = requests::topic_name("transactions");
    let topic = Topic { id: requests::wait_until_led(&mut client, &name).topic_id, name };
    wait_until("the expired transaction is aborted", || read_committed(&mut client, &topic, 2).last_stable_offset == 5);
    broker.stop();
    assert_done("release", &data, &[], "8 topics with 12 partitions");
    for entry in std::fs::read_dir(&data)
        .expect("the directory can be listed")
        .map(|entry| entry.expect("the directory can be listed"))
    {
        let name = entry.file_name().into_string().expect("names are text");
        let number = |name: &str| name.rsplit_once('-').is_some_and(|(_, number)| number.parse::<u32>().is_ok());
        let renamed = name.strip_suffix("-delete").and_then(|rest| rest.rsplit_once('.'));
        let is_read = number(&name) || renamed.is_some_and(|(rest, unique)| number(rest) && unique.len() == 32);
        assert!(is_read || entry.path().is_file(), "{name}");
        assert!(!name.starts_with("__cluster_metadata") || renamed.is_some(), "{name}");
    }

    let settings = ["log.retention.ms=-1", "transaction.abort.timed.out.transaction.cleanup.interval.ms=3600000"];
    let kafka = ApacheKafka::serve(broker.into_directory(), &settings);
    let mut client = Client::connect(kafka.address());
    requests::wait_until_led(&mut client, &topic.name);
    let aborted = read_committed(&mut client, &topic, 1);
    assert_eq!((aborted.high_watermark, aborted.last_stable_offset), (5, 5));
    let aborted_transactions = aborted.aborted_transactions.expect("the response lists aborted transactions");
    assert_eq!(aborted_transactions.iter().map(|each| each.first_offset).collect::<Vec<_>>(), [0]);
    let open = read_committed(&mut client, &topic, 2);
    assert_eq!((open.high_watermark, open.last_stable_offset), (5, 5), "the expired transaction must be aborted");
    let aborted_transactions = open.aborted_transactions.expect("the response lists aborted transactions");
    assert_eq!(aborted_transactions.iter().map(|each| each.first_offset).collect::<Vec<_>>(), [0]);
}
