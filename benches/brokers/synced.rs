//! What it costs that `acks=all` waits for the disk: Klamm with default settings, beside itself and Apache Kafka without syncs.
//!
//! The disk's counters include the writes of all programs, and a sync of the file system after the load.

use crate::Result;
use crate::admin::Admin;
use crate::disk::DeviceCounters;
use crate::frames::Content;
use crate::peer::Peer;
use crate::produce::{self, Load};
use crate::recipes::{KAFKA, UNSYNCED};
use crate::report::Better::{Higher, Lower};
use crate::report::Bound::{Ratio, Value};
use crate::report::Compared::{Best, Median};
use crate::report::Figure;
use crate::rows::{Bench, Row, figure, row};
use crate::tools::{RECORDS, produce_with_defaults, with_tools};
use crate::transactions;
use crate::wire::{BATCH_1M, RECORD_100B};
use std::time::Duration;

/// A batch of 200 bytes.
const SMALL_BATCH: Content = Content::plain(1, 130);

pub const ROWS: &[Row] = &[
    with_tools(
        "synced-perf-1-100b",
        "kafka-producer-perf-test with its defaults, 1 partition, 100 bytes",
        TOOL,
        |b, p| produce_with_defaults(b, p, 1, 100, RECORDS),
    ),
    with_tools("synced-perf-1-1k", "the same, 1,000 bytes", TOOL, |b, p| produce_with_defaults(b, p, 1, 1000, RECORDS)),
    with_tools("synced-perf-12-100b", "the same, 12 partitions, 100 bytes", TOOL, |b, p| {
        produce_with_defaults(b, p, 12, 100, RECORDS)
    }),
    with_tools("synced-perf-12-1k", "the same, 1,000 bytes", TOOL, |b, p| {
        produce_with_defaults(b, p, 12, 1000, RECORDS)
    }),
    with_tools("synced-perf-long", "the same, 1 partition, five times as many records of 100 bytes", TOOL, |b, p| {
        produce_with_defaults(b, p, 1, 100, 5 * RECORDS)
    }),
    row("synced-small-16", "80 batches of 200 bytes in flight, 16 partitions", SMALL, |b, p| small(b, p, 16)),
    row("synced-small-256", "the same, 256 partitions", SMALL, |b, p| small(b, p, 256)),
    row("synced-small-4096", "the same, 4,096 partitions", SMALL, |b, p| small(b, p, 4096)),
    row("synced-large", "8 batches of 1 MiB in flight", LARGE, large),
    row("synced-single", "one client that waits for each record", SINGLE, single),
    row("synced-transactions", "transactions of 16 producers", TRANSACTIONS, transaction_rates),
];

const TOOL: &[Figure] = &[
    figure("records", "per s", Higher, Best, &[Ratio(KAFKA, 1.0), Ratio(UNSYNCED, 0.93)]),
    figure("broker CPU", "µs/record", Lower, Best, &[Ratio(UNSYNCED, 1.2)]),
];
const SMALL: &[Figure] = &[
    figure("batches", "per s", Higher, Median, &[Ratio(UNSYNCED, 0.5), Ratio(KAFKA, 1.0)]),
    figure("disk requests", "per batch", Lower, Median, &[Value(0.3)]),
];
const LARGE: &[Figure] =
    &[figure("batches", "per s", Higher, Median, &[]), figure("written", "bytes/byte", Lower, Median, &[Value(1.1)])];
const SINGLE: &[Figure] = &[
    figure("records", "per s", Higher, Median, &[]),
    figure("cache flushes", "per record", Lower, Median, &[Value(1.1)]),
];
pub const TRANSACTIONS: &[Figure] = &[
    figure("paced at 1,000", "per s", Higher, Median, &[Value(990.0)]),
    figure("unpaced", "per s", Higher, Median, &[]),
];

pub fn transaction_rates(bench: &mut Bench, peer: &Peer) -> Result<Vec<f64>> {
    let rate = |per_second| {
        let run = |topic: &str| transactions::run(peer, topic, 16, per_second, Duration::from_secs(4));
        Ok(bench.with_topic(peer, 0, 16, &[], run)?.0.requests_per_second())
    };
    [1000, u32::MAX].into_iter().map(rate).collect()
}

fn small(bench: &mut Bench, peer: &Peer, partitions: usize) -> Result<Vec<f64>> {
    let load = Load { partitions, connections: 16, bytes_max: 400_000_000, ..Load::single(SMALL_BATCH, 5) };
    rate_and_cost(bench, peer, &load, |counters, _| counters.writes as f64)
}

fn large(bench: &mut Bench, peer: &Peer) -> Result<Vec<f64>> {
    rate_and_cost(bench, peer, &Load::single(BATCH_1M, 8), |counters, batch_bytes| counters.bytes as f64 / batch_bytes)
}

fn single(bench: &mut Bench, peer: &Peer) -> Result<Vec<f64>> {
    let load = Load { bytes_max: 100_000_000, ..Load::single(RECORD_100B, 1) };
    rate_and_cost(bench, peer, &load, |counters, _| counters.flushes as f64)
}

/// The batches per second, and the growth of a `counter` for each batch. The counter also gets the size of a batch.
fn rate_and_cost(
    bench: &mut Bench,
    peer: &Peer,
    load: &Load,
    counter: fn(&DeviceCounters, f64) -> f64,
) -> Result<Vec<f64>> {
    bench.with_topic(peer, 2 * load.bytes_max, load.partitions, &[], |topic| {
        let records = || Admin::connect(peer.address)?.log_ends(topic, load.partitions);
        // A partition's first sync includes its directory, and the journal has to grow.
        while records()? < 20 * load.partitions as u64 {
            produce::run(peer, topic, load)?;
        }
        let records_before = records()?;
        let before = DeviceCounters::after_sync(peer.data())?;
        let served = produce::run(peer, topic, load)?;
        let after = DeviceCounters::after_sync(peer.data())?;
        let batches = (records()? - records_before) as f64 / load.content.records as f64;
        let batch_bytes = served.bytes as f64 / served.requests as f64;
        Ok(vec![served.requests_per_second(), (counter(&after, batch_bytes) - counter(&before, batch_bytes)) / batches])
    })
}
