//! Tiering, backup and restore, with a directory as the bucket. `interop` has the tests with an S3 server.

mod ages;
mod bucket;
mod cluster;
mod copies;
mod damage;
mod deletion;
mod discard;
mod format;
mod mistakes;
mod operating;
mod reads;
mod repairs;
mod restore;
mod rounds;
mod searches;
mod transactions;
mod undo;
mod workers;

use std::ops::Range;
use std::time::{SystemTime, UNIX_EPOCH};

use crate::support::batch::Batch;
use crate::support::broker::Broker;
use crate::support::console::Console;
use crate::support::files::directory::{EARLIEST, LATEST};
use crate::support::programs::shell::Shell;
use crate::support::requests::{Topic, produce_at, topic_name};
use crate::support::tiered::{TIERED, assert_reads, list_offset, tier, value, wait_until_offloaded, write};
use crate::support::wait_until;

const HOUR_MS: i64 = 3_600_000;

fn shell(broker: &Broker) -> Shell {
    Shell::new(broker.address())
}

/// Creates a topic with one partition.
fn create(broker: &Broker, name: &str, settings: &[(&str, &str)]) -> Topic {
    Topic::create_named(&mut broker.client(), topic_name(name), 1, settings)
}

/// Creates a tiered topic whose records are only in the bucket, each in a part of its own.
fn create_offloaded(broker: &Broker, name: &str, records: i64) -> Topic {
    let topic = create(broker, name, &TIERED);
    write_and_offload(broker, &topic, 0..records);
    topic
}

fn write_and_offload(broker: &Broker, topic: &Topic, offsets: Range<i64>) {
    let end = offsets.end;
    write(&mut broker.client(), topic, 0, offsets);
    wait_until_offloaded(&mut broker.client(), topic, 0, end);
}

/// Writes numbered records whose timestamps are `time` plus their offset.
fn write_at(broker: &Broker, topic: &Topic, offsets: Range<i64>, time: i64) {
    let mut client = broker.client();
    for offset in offsets {
        produce_at(&mut client, topic, 0, Batch::at(&[&value(offset)], time + offset).build(), offset);
    }
}

fn now_ms() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as i64
}

fn hours_ago(hours: i64) -> i64 {
    now_ms() - hours * HOUR_MS
}

/// The first offset that ListOffsets returns for partition 0. A new leader returns errors before.
fn offset(broker: &Broker, topic: &Topic, timestamp: i64) -> i64 {
    let mut client = broker.client();
    let mut found = Err(0);
    wait_until("the leader lists offsets", || {
        found = list_offset(&mut client, topic, 0, timestamp);
        found.is_ok()
    });
    found.unwrap()
}

/// Checks that partition 0 has exactly these numbered records.
#[track_caller]
fn assert_log(broker: &Broker, topic: &Topic, offsets: Range<i64>) {
    assert_eq!(offset(broker, topic, EARLIEST)..offset(broker, topic, LATEST), offsets);
    assert_reads(&mut broker.client(), topic, 0, offsets);
}

fn wait_for_log_start(broker: &Broker, topic: &Topic, start: i64) {
    wait_until(&format!("the log starts at {start}"), || offset(broker, topic, EARLIEST) >= start);
}

fn wait_until_healthy(broker: &Broker) {
    wait_for_status(broker, 0, "read-write");
}

fn wait_for_problem(broker: &Broker, text: &str) {
    wait_for_status(broker, 1, text);
}

fn wait_for_status(broker: &Broker, code: i32, text: &str) {
    let mut last = String::new();
    wait_until(&format!("klamm tier status exits with {code} and shows {text:?}"), || {
        let status = tier(broker, &["status"]);
        if last != status.output {
            println!("{}{}", status.output, status.errors);
            last = status.output;
        }
        status.code == Some(code) && last.contains(text)
    });
}

/// The first sample of the metric `klamm_tier_NAME`.
fn metric(broker: &Broker, name: &str) -> f64 {
    let page = Console::of(broker).get("/metrics").1;
    let line = page.lines().find(|line| line.starts_with(&format!("klamm_tier_{name}{{"))).expect(name);
    line.rsplit(' ').next().unwrap().parse().unwrap()
}

/// Claims the bucket without waiting until its last writer counts as stopped.
fn claim(broker: &Broker) {
    shell(broker).output("klamm tier claim --force --yes");
}

/// Lets a group read a topic to its end, and returns the offsets that it got.
fn consume(broker: &Broker, group: &str, topic: &str) -> Vec<i64> {
    let output = shell(broker).output(&format!("klamm consume {topic} -g {group} -e -f '%o\\n'"));
    output.lines().map(|line| line.parse().unwrap()).collect()
}
