//! `klamm cluster capacity` and its page, against sizes that the tests compute.

use super::{EARLIEST, MAX_BYTES, MIB, limited, write};
use crate::support::batch::Batch;
use crate::support::broker::{Broker, command};
use crate::support::cluster::Node;
use crate::support::console::Console;
use crate::support::nodes::klamm;
use crate::support::raw::Client;
use crate::support::requests::{Topic, produce};
use crate::support::tiered::list_offset;
use crate::support::wait_until;
use kafka_protocol::messages::DescribeLogDirsRequest;
use serde_json::Value;
use std::time::UNIX_EPOCH;

const HOUR_MS: i64 = 3_600_000;

/// Writes a batch in the middle of each of the last hours, and returns the size of one.
fn write_hourly(client: &mut Client, topic: &Topic, hours: i64) -> u64 {
    let now = UNIX_EPOCH.elapsed().unwrap().as_millis() as i64;
    let batch = |hour| Batch::at(&[&"x".repeat(50_000)], now - hour * HOUR_MS - HOUR_MS / 2).build();
    (0..hours).rev().for_each(|hour| assert_eq!(produce(client, 9, topic, 0, batch(hour)).error_code, 0));
    batch(0).len() as u64
}

fn capacity(broker: &Broker) -> Value {
    let found = klamm(&["cluster", "capacity", "-o", "json", "--brokers", broker.address()]);
    serde_json::from_str(&found.output).unwrap_or_else(|_| panic!("{}", found.errors))
}

fn row<'a>(capacity: &'a Value, topic: &Topic) -> &'a Value {
    capacity["topics"].as_array().unwrap().iter().find(|row| row["topic"] == topic.name.as_str()).unwrap()
}

#[test]
fn the_growth_of_the_last_day_gives_the_size_at_full_retention_and_the_day_of_the_limit() {
    let mut broker = limited(Node::new(1)).with_console().start();
    let client = &mut broker.client();
    let short = Topic::create(client, 1, &[("retention.ms", "259200000"), ("segment.ms", "86400000")]);
    let daily = 24 * write_hourly(client, &short, 48);
    let found = capacity(&broker);
    assert_eq!([&row(&found, &short)["bytes"], &row(&found, &short)["per_day_bytes"]], [2 * daily, daily]);
    let retained = row(&found, &short)["at_full_retention_bytes"].as_u64().unwrap();
    assert!(retained.abs_diff(3 * daily * 9 / 8) < 10, "three days, and a segment: {found}");
    assert_eq!(found["brokers"][0]["outlook"], "never");

    let endless = Topic::create(client, 1, &[("retention.ms", "-1")]);
    write_hourly(client, &endless, 30);
    broker.stop();
    broker.restart();
    wait_until("the directory is measured", || capacity(&broker)["brokers"][0]["limit"] == "max_size");
    let (found, console) = (capacity(&broker), Console::of(&broker));
    let figure = |name: &str| found["brokers"][0][name].as_f64().unwrap();
    let expected = (figure("full_at_bytes") - figure("used_bytes") - (retained - 2 * daily) as f64) / daily as f64;
    assert!((figure("days_until_full") - expected).abs() < 0.02, "{expected}: {found}");
    assert!(figure("full_at_bytes") < MAX_BYTES as f64 && row(&found, &endless)["at_full_retention_bytes"].is_null());
    let page = console.json("/capacity");
    assert_eq!((&page["topics"], &page["brokers"][0]["outlook"]), (&found["topics"], &Value::from("filling")));
    crate::console::json::assert_documented(&[page]);
    assert!(console.get("/capacity").1.contains(&format!("Reaches max_size: in {} days", expected as u64)));
}

#[test]
fn an_import_reaches_back_by_its_timestamps_and_a_higher_limit_ends_the_shortage() {
    let mut broker = limited(Node::new(1)).start();
    let client = &mut broker.client();
    let topic = Topic::create(client, 1, &[]);
    let (now, value) = (UNIX_EPOCH.elapsed().unwrap().as_millis() as i64, "x".repeat(MIB as usize / 2));
    for hour in (0..100).rev() {
        assert_eq!(produce(client, 9, &topic, 0, Batch::at(&[&value], now - hour * HOUR_MS).build()).error_code, 0);
    }
    wait_until("the reach is that of the oldest record", || {
        let found = capacity(&broker);
        let kept = 100 - list_offset(client, &topic, 0, EARLIEST).unwrap();
        row(&found, &topic)["shortened_to_seconds"].as_i64().is_some_and(|seconds| seconds / 3600 == kept)
            && found["brokers"][0]["outlook"] == "full"
    });
    broker.stop();
    let mut command = command(&broker.data(), &[]);
    command.env("KLAMM_STORAGE_MAX_SIZE", "200MiB");
    let broker = Broker::start_by(broker.into_directory(), command).0;
    wait_until("the directory is measured", || capacity(&broker)["brokers"][0]["limit"] == "max_size");
    assert_eq!(capacity(&broker)["brokers"][0]["outlook"], "never");
}

#[test]
fn a_burst_gives_no_forecast_and_the_free_space_is_what_the_limit_leaves() {
    let broker = limited(Node::new(1)).start();
    let client = &mut broker.client();
    let topic = Topic::create(client, 1, &[]);
    write_hourly(client, &topic, 2);
    assert_eq!(write(client, &topic, 1, 10), None);
    let found = capacity(&broker);
    assert!(row(&found, &topic)["per_day_bytes"].is_null(), "{found}");
    assert_eq!(found["brokers"][0]["outlook"], "unknown");
    let directory = client.call(&DescribeLogDirsRequest::default(), 4).results.remove(0);
    assert_eq!(directory.total_bytes as u64, MAX_BYTES);
    assert!((MAX_BYTES / 3..MAX_BYTES - 10 * MIB).contains(&(directory.usable_bytes as u64)), "{directory:?}");
}
