//! Rows for clusters with many partitions. Each starts a cluster of its own.

use super::nodes::{self, NODES};
use super::partitions::Partitions;
use crate::Result;
use crate::admin::Admin;
use crate::frames::{ProduceFrame, produce_answer};
use crate::latency::{self, AppendSpeed};
use crate::link::{self, Link};
use crate::minimal::MINIMAL;
use crate::peer::Peer;
use crate::process::{idle_time, once};
use crate::recipes::{EARLIER, KAFKA, ONE_MACHINE};
use crate::report::Better::Lower;
use crate::report::Bound::{Ratio, Value};
use crate::report::Compared::Median;
use crate::report::{Bound, Figure};
use crate::rows::{Bench, Row, figure, latency};
use crate::wire::{RECORD_1K, RECORD_100B};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

const TOPIC: &str = "busy";
const PACE: AppendSpeed = AppendSpeed { content: RECORD_1K, per_second: 200, time: Duration::from_secs(8) };
/// The first records are synced in the background, one log at a time, and the next checkpoint follows within a minute.
const SETTLES_IN: Duration = Duration::from_secs(90);
/// Includes two checks of the ISRs.
const IDLE: Duration = Duration::from_secs(30);
const WRITES_EVERY: Duration = Duration::from_millis(5);
/// Apache Kafka takes minutes even at this size, and keeps a file open per partition.
const KAFKA_PARTITIONS_MAX: usize = 1000;

pub const ROWS: &[Row] = &[
    once(
        "cluster-idle",
        "20,000 idle partitions with three replicas, and one with 200 records a second",
        &[
            latency("p50 without the idle ones", &[]),
            latency("p50 beside them", &[]),
            figure("their ratio", "times", Lower, Median, &[Value(1.2)]),
            figure("CPU of all nodes without any load", "ms per s", Lower, Median, &[Value(20.0)]),
        ],
        |b, p| in_new_cluster(b, p, 20_000, beside_idle),
    ),
    once("cluster-small", "1,000 partitions with three replicas and a record each", &life(&[], &[]), |b, p| {
        in_new_cluster(b, p, 1000, live_with_records)
    }),
    once("cluster-medium-used", "10,000 of them", &life(THIRD, &[]), |b, p| {
        in_new_cluster(b, p, 10_000, live_with_records)
    }),
    once("cluster-medium-empty", "the same without records", &life(SEVENTH, &[]), |b, p| {
        in_new_cluster(b, p, 10_000, live_empty)
    }),
    once("cluster-large-used", "100,000 with a record each", &life(THIRD, &[]), |b, p| {
        in_new_cluster(b, p, 100_000, live_with_records)
    }),
    once("cluster-large-empty", "the same without records", &life(SEVENTH, &[Value(500.0)]), |b, p| {
        in_new_cluster(b, p, 100_000, live_empty)
    }),
];

/// The aims against release 0.3.0.
const THIRD: &[Bound] = &[Ratio(EARLIER, 1.0 / 3.0)];
const SEVENTH: &[Bound] = &[Ratio(EARLIER, 1.0 / 7.0)];

const fn life(times: &'static [Bound], memory: &'static [Bound]) -> [Figure; 7] {
    const fn seconds(name: &'static str, bounds: &'static [Bound]) -> Figure {
        figure(name, "s", Lower, Median, bounds)
    }
    [
        seconds("creation", times),
        seconds("the first records", &[]),
        figure("anonymous memory of all nodes", "MB", Lower, Median, memory),
        seconds("a start after kill -9, until in sync", times),
        seconds("a clean restart, until in sync", &[]),
        seconds("a rolling restart under load", times),
        seconds("its longest pause of writes", &[Value(1.0)]),
    ]
}

fn in_new_cluster(
    bench: &Bench,
    of: &Peer,
    count: usize,
    action: fn(&mut Peer, usize) -> Result<Vec<f64>>,
) -> Result<Vec<f64>> {
    if of.name == MINIMAL || of.name == ONE_MACHINE || (of.name == KAFKA && count > KAFKA_PARTITIONS_MAX) {
        return Ok(Vec::new());
    }
    let folder = tempfile::tempdir_in(bench.root())?;
    let mut first = nodes::start(bench, &of.name, folder.path())?;
    Admin::connect(first.address)?.create_replicated(TOPIC, 1, NODES, &[])?;
    let figures = action(&mut first, count);
    (0..NODES).try_for_each(|at| node(&mut first, at).kill())?;
    figures
}

fn node(first: &mut Peer, at: usize) -> &mut Peer {
    if at == 0 { first } else { &mut first.others[at - 1] }
}

fn addresses(first: &Peer) -> Vec<SocketAddr> {
    std::iter::once(first).chain(&first.others).map(|node| node.address).collect()
}

fn beside_idle(first: &mut Peer, count: usize) -> Result<Vec<f64>> {
    let median = || Ok::<_, Box<dyn std::error::Error>>(latency::acknowledgements(first, TOPIC, &PACE)?.quantile(0.5));
    // The first pass warms up.
    let median = || median().and_then(|_| median());
    let without = median()?;
    Partitions::create(&addresses(first), count)?.write()?;
    std::thread::sleep(SETTLES_IN);
    let idle = idle_time(first, || {
        std::thread::sleep(IDLE);
        Ok(())
    })?;
    let beside = median()?;
    Ok(vec![without, beside, beside / without, idle[0]])
}

fn timed<T>(action: impl FnOnce() -> Result<T>) -> Result<(f64, T)> {
    let begun = Instant::now();
    let result = action()?;
    Ok((begun.elapsed().as_secs_f64(), result))
}

fn live_with_records(first: &mut Peer, count: usize) -> Result<Vec<f64>> {
    live(first, count, Partitions::write)
}

/// A record in the last topic shows that the nodes have opened all partitions.
fn live_empty(first: &mut Peer, count: usize) -> Result<Vec<f64>> {
    live(first, count, Partitions::write_to_one)
}

fn live(first: &mut Peer, count: usize, write: fn(&mut Partitions) -> Result<()>) -> Result<Vec<f64>> {
    let nodes = addresses(first);
    let (creation, mut partitions) = timed(|| Partitions::create(&nodes, count))?;
    let (writing, ()) = timed(|| write(&mut partitions))?;
    let memory = first.memory()?.anonymous as f64 / 1e6;

    node(first, 2).kill()?;
    partitions.wait_for_isrs(0, NODES - 1)?;
    let (recovery, ()) = timed(|| start_again(first, 2, &partitions))?;
    let (restart, ()) = timed(|| restart_cleanly(first, 1, &partitions))?;

    let is_over = AtomicBool::new(false);
    let (rolling, pause) = std::thread::scope(|scope| {
        let writer = scope.spawn(|| write_until(&nodes, &is_over).map_err(|error| error.to_string()));
        let rolled = timed(|| (0..NODES).try_for_each(|at| restart_cleanly(first, at, &partitions)));
        is_over.store(true, Relaxed);
        Ok::<_, Box<dyn std::error::Error>>((rolled?.0, writer.join().expect("the writer does not panic")?))
    })?;
    write(&mut partitions)?;
    Ok(vec![creation, writing, memory, recovery, restart, rolling, pause.as_secs_f64()])
}

fn restart_cleanly(first: &mut Peer, at: usize, partitions: &Partitions) -> Result<()> {
    node(first, at).stop()?;
    partitions.wait_for_isrs((at + 1) % NODES, NODES - 1)?;
    start_again(first, at, partitions)
}

fn start_again(first: &mut Peer, at: usize, partitions: &Partitions) -> Result<()> {
    node(first, at).restart()?;
    partitions.wait_for_isrs((at + 1) % NODES, NODES)
}

/// Writes single records to whichever node accepts them, and returns the longest pause between two acknowledgements.
fn write_until(nodes: &[SocketAddr], is_over: &AtomicBool) -> Result<Duration> {
    let mut frame = ProduceFrame::new(TOPIC, RECORD_100B);
    let (mut last_offset, mut last_at, mut longest) = (-1, Instant::now(), Duration::ZERO);
    let (mut kept, mut turn) = (None, 0);
    while !is_over.load(Relaxed) {
        let link = kept.take().map_or_else(|| connect_if_ready(nodes[turn % nodes.len()]), Ok);
        match link.and_then(|mut link| Ok((acknowledged(&mut link, frame.patch(0, 0, None))?, link))) {
            Ok((offset, _)) if offset <= last_offset => return Err(format!("offset {offset} was used twice").into()),
            Ok((offset, link)) => {
                longest = longest.max(last_at.elapsed());
                (kept, last_offset, last_at) = (Some(link), offset, Instant::now());
            }
            Err(_) => turn += 1,
        }
        std::thread::sleep(WRITES_EVERY);
    }
    Ok(longest.max(last_at.elapsed()))
}

/// A node that is starting accepts connections before it responds.
fn connect_if_ready(address: SocketAddr) -> Result<Link> {
    /// An ApiVersions request of version 0, without a client ID.
    const PROBE: [u8; 14] = [0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 0, 255, 255];
    let (mut link, mut ready) = (Link::connect(address, None)?, Vec::new());
    link.send(&PROBE)?;
    link::wait(std::iter::once(&link), Some(Duration::from_millis(100)), &mut ready)?;
    link.fill()?;
    link.next_frame().ok_or("the node is not ready")?;
    Ok(link)
}

fn acknowledged(link: &mut Link, frame: &[u8]) -> Result<i64> {
    link.send(frame)?;
    loop {
        link::wait_for_answers(std::iter::once(&*link), &mut Vec::new())?;
        link.fill()?;
        if let Some(frame) = link.next_frame() {
            return Ok(produce_answer(link.bytes(frame))?.base_offset);
        }
    }
}
