//! The slowest acknowledgements at a fixed rate, while retention deletes: undisturbed, and beside other work for the disk.

use crate::Result;
use crate::admin::Admin;
use crate::latency::{self, AppendSpeed, Latencies};
use crate::peer::Peer;
use crate::process::once;
use crate::recipes::{KAFKA, UNSYNCED};
use crate::report::Bound::{Ratio, Value};
use crate::report::Figure;
use crate::rows::{Bench, Row, latency, with_named_topic};
use crate::wire::BATCH_16K;
use crate::{cleaning, disk};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

const PACE: AppendSpeed = AppendSpeed { content: BATCH_16K, per_second: 3125, time: Duration::from_secs(10) };
/// The journal grows, and a virtual machine stalls while it returns the memory of earlier work to its host.
const WARM_UP: AppendSpeed = AppendSpeed { time: Duration::from_secs(4), ..PACE };
const RETENTION: [(&str, &str); 2] = [("segment.bytes", "134217728"), ("retention.bytes", "134217728")];
const OTHER: &str = "other";
const NEW_PARTITIONS: usize = 1000;
/// After the warm-up of the acknowledgements.
const DISTURBS_AFTER: Duration = Duration::from_secs(1);

pub const ROWS: &[Row] =
    &[once("synced-tail", "acknowledgement at 50 MB/s in requests of 16 KB, while retention deletes", FIGURES, tail)];

const FIGURES: &[Figure] = &[
    latency("p99", &[Ratio(KAFKA, 0.5)]),
    latency("p99.9", &[Ratio(KAFKA, 0.5)]),
    added("added to the p99 by the deletion of 4 GB"),
    added("by a compaction"),
    added("by 1,000 new partitions"),
    added("by a reader of cold data"),
];

const fn added(name: &'static str) -> Figure {
    latency(name, &[Value(3000.0)])
}

fn tail(bench: &mut Bench, peer: &Peer) -> Result<Vec<f64>> {
    if peer.name == UNSYNCED {
        return Ok(Vec::new());
    }
    let alone = during(bench, peer, PACE, |_| Ok(()))?;
    let disturbed = [deletion, compaction, new_partitions, cold_reads].map(|measure| measure(bench, peer));
    let added = disturbed.map(|latencies| Ok(latencies?.quantile(0.99) - alone.quantile(0.99)));
    [Ok(alone.quantile(0.99)), Ok(alone.quantile(0.999))].into_iter().chain(added).collect()
}

/// Measures while `disturb` runs. Its argument is set when the measurement is over.
fn during(
    bench: &mut Bench,
    peer: &Peer,
    pace: AppendSpeed,
    disturb: impl FnOnce(&AtomicBool) -> Result<()> + Send,
) -> Result<Latencies> {
    bench.with_topic(peer, 0, 1, &RETENTION, |topic| {
        latency::acknowledgements(peer, topic, &WARM_UP)?;
        let is_over = AtomicBool::new(false);
        let (latencies, disturbed) = std::thread::scope(|scope| {
            let disturbing = scope.spawn(|| {
                std::thread::sleep(DISTURBS_AFTER);
                disturb(&is_over).map_err(|error| error.to_string())
            });
            let latencies = latency::acknowledgements(peer, topic, &pace);
            is_over.store(true, Ordering::Relaxed);
            (latencies, disturbing.join().expect("the other work does not panic"))
        });
        disturbed?;
        match peer.data().join(format!("{topic}-0/{:020}.log", 0)).exists() {
            true => Err("retention has deleted nothing".into()),
            false => latencies,
        }
    })
}

fn deletion(bench: &mut Bench, peer: &Peer) -> Result<Latencies> {
    // Klamm deletes slowly while producers wait for the disk.
    let pace = AppendSpeed { time: Duration::from_secs(25), ..PACE };
    disk::fill_topic(peer, OTHER, disk::DELETED_BYTES)?;
    during(bench, peer, pace, |_| disk::delete(peer, OTHER, Instant::now() + pace.time - DISTURBS_AFTER))
}

fn compaction(bench: &mut Bench, peer: &Peer) -> Result<Latencies> {
    with_named_topic(peer, OTHER, 1, &cleaning::BEFORE_COMPACTION, || {
        cleaning::fill(peer, OTHER)?;
        during(bench, peer, PACE, |_| cleaning::compact(peer, OTHER).map(drop))
    })
}

fn new_partitions(bench: &mut Bench, peer: &Peer) -> Result<Latencies> {
    let latencies = during(bench, peer, PACE, |_| {
        Admin::connect(peer.address)?.create_topic(OTHER, NEW_PARTITIONS, &[("file.delete.delay.ms", "0")])?;
        latency::first_records(peer, OTHER, NEW_PARTITIONS).map(drop)
    });
    disk::delete_topic(peer, OTHER).and(latencies)
}

fn cold_reads(bench: &mut Bench, peer: &Peer) -> Result<Latencies> {
    disk::fill_topic(peer, OTHER, disk::COLD_BYTES)?;
    let latencies = during(bench, peer, PACE, |is_over| disk::read_cold(peer, OTHER, 1, is_over).map(drop));
    disk::delete_topic(peer, OTHER).and(latencies)
}
