//! Rows for a cluster of three combined nodes, with three replicas and `acks=all`. Node 1 leads, and the cost is that of all nodes.

pub mod mirror;
mod nodes;
mod partitions;
mod sizes;

pub use nodes::start_all;

use crate::Result;
use crate::latency::{AppendSpeed, acknowledgements};
use crate::minimal::MINIMAL;
use crate::peer::Peer;
use crate::produce::Load;
use crate::recipes::KAFKA;
use crate::report::Bound::Ratio;
use crate::report::Figure;
use crate::rows::{Bench, CPU_PER_GB, CPU_PER_REQUEST, Row, cost, latency, row};
use crate::synced;
use crate::wire::{BATCH_16K, BATCH_64K, RECORD_100B};
use std::time::Duration;

const DEPTH: usize = 5;
const BYTES: u64 = 500_000_000;
const LARGE: Load = Load { bytes_max: BYTES, ..Load::single(BATCH_64K, DEPTH) };
const SMALL: Load = Load { bytes_max: BYTES, ..Load::single(BATCH_16K, DEPTH) };
const SPREAD: Load = Load { partitions: 64, ..SMALL };

const SMALL_COST: &[Figure] = &[cost(CPU_PER_GB, &[Ratio(MINIMAL, 1.6), Ratio(KAFKA, 1.0 / 8.0)])];

const ROWS: &[Row] = &[
    row(
        "cluster-64k",
        "three replicas, 64 KiB requests, 5 in flight",
        &[cost(CPU_PER_GB, &[Ratio(MINIMAL, 1.5)])],
        |b, p| replicate(b, p, &LARGE),
    ),
    row("cluster-16k", "three replicas, 16 KiB requests, 5 in flight", SMALL_COST, |b, p| replicate(b, p, &SMALL)),
    row("cluster-spread", "the same, to 64 partitions in turn", SMALL_COST, |b, p| replicate(b, p, &SPREAD)),
    row(
        "cluster-single",
        "three replicas, acknowledgement at 1,000/s of 1 KB",
        &[latency("p50", &[]), latency("p99", &[]), cost(CPU_PER_REQUEST, &[Ratio(MINIMAL, 1.8), Ratio(KAFKA, 0.2)])],
        |b, p| b.acknowledgements(p, 1000),
    ),
    row(
        "cluster-tail",
        "three replicas, acknowledgement at 20 MB/s in requests of 16 KB",
        &[latency("p99", &[Ratio(KAFKA, 0.5)]), latency("p99.9", &[Ratio(KAFKA, 0.5)])],
        tail,
    ),
    row("cluster-transactions", "three replicas, transactions of 16 producers", synced::TRANSACTIONS, |b, p| {
        if p.name == MINIMAL { Ok(Vec::new()) } else { synced::transaction_rates(b, p) }
    }),
];

/// All rows in the order of the table.
pub fn rows() -> impl Iterator<Item = &'static Row> {
    ROWS.iter().chain(sizes::ROWS)
}

/// Warms up the Java virtual machines of a cluster for a few seconds.
pub fn warm_up(bench: &mut Bench, peer: &Peer) -> Result<()> {
    let tiny = Load { bytes_max: 10_000_000, ..Load::single(RECORD_100B, 1) };
    [LARGE, SMALL, SPREAD, tiny].iter().try_for_each(|load| bench.produce(peer, load).map(drop))
}

fn tail(bench: &mut Bench, peer: &Peer) -> Result<Vec<f64>> {
    let pace = AppendSpeed { content: BATCH_16K, per_second: 1250, time: Duration::from_secs(10) };
    let measured = bench.with_topic(peer, 0, 1, &[], |topic| {
        acknowledgements(peer, topic, &AppendSpeed { time: Duration::from_secs(4), ..pace })?;
        acknowledgements(peer, topic, &pace)
    })?;
    Ok(vec![measured.quantile(0.99), measured.quantile(0.999)])
}

fn replicate(bench: &mut Bench, peer: &Peer, load: &Load) -> Result<Vec<f64>> {
    bench.produce_gb(peer, &Load { time_max: Duration::from_secs(5), ..*load })
}
