//! The cost of a broker's process without load: startup time, memory, and CPU time when idle.
//!
//! Each run starts its own broker in a new directory, which is deleted afterwards. The startup time counts from the start of the command's
//! shell to the response to the first Produce request.

use crate::Result;
use crate::admin::Admin;
use crate::frames::{Content, FetchFrame, FetchLimits, ProduceFrame, Session, fetch_answer};
use crate::group_member::GroupMember;
use crate::groups;
use crate::link::{self, Link};
use crate::members::{self, Group, Member};
use crate::peer::{self, Memory, Peer, Recipe};
use crate::produce::{self, Load};
use crate::report::Better::Lower;
use crate::report::Bound::{Ratio, Value};
use crate::report::Compared::{Best, Median};
use crate::report::{Bound, Figure};
use crate::rows::{Bench, Row, figure, row};
use crate::streams_member::StreamsMember;
use crate::wire::{BATCH_64K, RECORD_100B};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// The pause between attempts to connect to a starting broker.
const ASKS_EVERY: Duration = Duration::from_micros(100);
/// Leaves out what a broker does after its start or after a load.
const SETTLES_IN: Duration = Duration::from_secs(3);
/// `log.cleaner.backoff.ms` plus the time of a cleaner run.
pub const CLEANER_PAUSE: Duration = Duration::from_secs(18);
const IDLE: Duration = Duration::from_secs(10);
const PARTITIONS: usize = 1000;
const CONNECTIONS: usize = 1000;
const CONSUMERS: usize = 100;

const LARGE_GROUP: &[Figure] = &[
    figure("until all partitions are assigned", "s", Lower, Median, &[]),
    figure("broker CPU until then", "s", Lower, Best, &[Ratio("kafka", 0.25)]),
    figure("anonymous memory", "MB", Lower, Median, &[Ratio("kafka", 0.25)]),
    figure("broker CPU of a heartbeat that changes nothing, 16 members at 10,000/s", "µs", Lower, Best, &[Value(10.0)]),
];
const TOPIC: &str = "own";
const LONG_POLL: FetchLimits =
    FetchLimits { wait_ms: 500, bytes_min: 1, bytes_max: 50 << 20, partition_bytes_max: 1 << 20 };

pub const ROWS: &[Row] = &[
    row(
        "start-empty",
        "start to the first acknowledged record, empty directory (including the formatting for Apache Kafka)",
        &[start(&[Value(20.0), Ratio("kafka", 0.1)])],
        |b, p| start_after(b, p, Before::Nothing),
    ),
    row("start-clean", "the same, after a clean stop", &[start(&[Value(20.0)])], |b, p| {
        start_after(b, p, Before::Stopped(|_| Ok(())))
    }),
    row("start-1000", "start after a clean stop, with 1,000 partitions", &[start(&[Value(150.0)])], |b, p| {
        start_after(b, p, Before::Stopped(fill_partitions))
    }),
    once(
        "start-killed",
        "start after kill -9, right after 2 GB were written to 1,000 partitions",
        &[start(&[Value(1000.0)])],
        |b, p| start_after(b, p, Before::Killed(|peer| fill_partitions_with(peer, BATCH_64K, 2_000_000_000))),
    ),
    once(
        "start-groups",
        "start to the last OffsetFetch response, for 10,000 groups with 100 offsets each",
        &[start(&[]), figure("anonymous memory", "MB", Lower, Median, &[])],
        start_with_groups,
    ),
    once(
        "start-commits",
        "start to the first OffsetFetch response, for a group with 10 million commits on 1,000 partitions",
        &[
            start(&[Value(1000.0)]),
            figure("size of its __consumer_offsets partition", "MB", Lower, Median, &[Value(210.0)]),
        ],
        start_with_commits,
    ),
    once(
        "members-1000",
        "1,000 members join a consumer group (KIP-848) at once, for ten topics with 10,000 partitions",
        LARGE_GROUP,
        large_group::<GroupMember>,
    ),
    once(
        "streams-1000",
        "1,000 members join a streams group (KIP-1071) at once, for ten subtopologies with 10,000 tasks",
        LARGE_GROUP,
        large_group::<StreamsMember>,
    ),
    once("memory-idle", "memory, idle", &memory(&[Value(8.0)]), |b, p| memory_after(b, p, |_| Ok(()))),
    once(
        "memory-10gb",
        "memory after 10 GB in 64 KiB requests, 4 connections, 4 partitions",
        &memory(&[Value(30.0)]),
        |b, p| memory_after(b, p, produce_10_gb),
    ),
    once("memory-1000", "memory with 1,000 partitions", &memory(&[Value(40.0)]), |b, p| {
        memory_after(b, p, fill_partitions)
    }),
    once(
        "memory-connection",
        "memory of an idle connection, average of 1,000",
        &[figure("anonymous", "KB", Lower, Median, &[Value(12.0)]), figure("resident", "KB", Lower, Median, &[])],
        memory_of_connections,
    ),
    once("idle", "idle, nothing connected", &[idle(&[Value(1.0)])], |b, p| {
        let own = TemporaryBroker::start(b, p.recipe())?;
        std::thread::sleep(SETTLES_IN);
        idle_time(&own.peer, || {
            std::thread::sleep(IDLE);
            Ok(())
        })
    }),
    once("idle-100", "idle, 100 long-polling consumers", &[idle(&[Value(15.0)])], idle_long_polls),
];

pub const fn once(
    key: &'static str,
    title: &'static str,
    figures: &'static [Figure],
    measure: fn(&mut Bench, &Peer) -> Result<Vec<f64>>,
) -> Row {
    Row { is_repeated: false, ..row(key, title, figures, measure) }
}

const fn start(bounds: &'static [Bound]) -> Figure {
    figure("start", "ms", Lower, Median, bounds)
}

const fn memory(anonymous: &'static [Bound]) -> [Figure; 2] {
    [figure("anonymous", "MB", Lower, Median, anonymous), figure("resident", "MB", Lower, Median, &[])]
}

const fn idle(bounds: &'static [Bound]) -> Figure {
    figure("broker CPU", "ms per s", Lower, Best, bounds)
}

/// A broker for one row. Fields drop in order: the broker stops before its directory is deleted.
struct TemporaryBroker {
    peer: Peer,
    _folder: TempDir,
}

impl TemporaryBroker {
    fn start(bench: &Bench, recipe: &Recipe) -> Result<TemporaryBroker> {
        let (folder, data) = new_directory(bench)?;
        Ok(TemporaryBroker { peer: Peer::start(recipe, &data)?, _folder: folder })
    }
}

/// The data directory is one level below, because some commands write files beside it.
pub fn new_directory(bench: &Bench) -> Result<(TempDir, PathBuf)> {
    let folder = tempfile::tempdir_in(bench.root())?;
    let data = folder.path().join("data");
    std::fs::create_dir(&data)?;
    Ok((folder, data))
}

/// The state of the data directory before the measured start.
enum Before {
    Nothing,
    /// A broker has run this function on the directory and was stopped.
    Stopped(fn(&Peer) -> Result<()>),
    /// The same, but it was killed.
    Killed(fn(&Peer) -> Result<()>),
}

fn start_after(bench: &mut Bench, of: &Peer, before: Before) -> Result<Vec<f64>> {
    let (_folder, data) = new_directory(bench)?;
    match before {
        Before::Nothing => {}
        Before::Stopped(prepare) | Before::Killed(prepare) => {
            let mut peer = Peer::start(of.recipe(), &data)?;
            prepare(&peer)?;
            if matches!(before, Before::Killed(_)) { peer.kill() } else { peer.stop() }?;
        }
    }
    let port = peer::free_port()?;
    let begun = Instant::now();
    let mut peer = Peer::spawn(of.recipe(), &data, port)?;
    peer.wait_until_ready(ASKS_EVERY)?.create_topic("first", 1, &[])?;
    acknowledged_record(&peer, "first")?;
    let passed = begun.elapsed();
    peer.stop()?;
    Ok(vec![passed.as_secs_f64() * 1e3])
}

fn start_with_groups(bench: &mut Bench, of: &Peer) -> Result<Vec<f64>> {
    let (_folder, data) = new_directory(bench)?;
    let mut peer = Peer::start(of.recipe(), &data)?;
    groups::fill(&peer)?;
    peer.stop()?;
    let begun = Instant::now();
    let mut peer = Peer::start(of.recipe(), &data)?;
    groups::wait_until_loaded(&peer)?;
    let (passed, memory) = (begun.elapsed(), peer.memory()?);
    peer.stop()?;
    Ok(vec![passed.as_secs_f64() * 1e3, memory.anonymous as f64 / 1e6])
}

fn start_with_commits(bench: &mut Bench, of: &Peer) -> Result<Vec<f64>> {
    let (_folder, data) = new_directory(bench)?;
    let mut peer = Peer::start(of.recipe(), &data)?;
    groups::commit_often(&peer)?;
    std::thread::sleep(CLEANER_PAUSE);
    peer.stop()?;
    let largest = std::fs::read_dir(&data)?.flatten().map(|folder| bytes_in(&folder.path())).max().unwrap_or(0);
    let begun = Instant::now();
    let mut peer = Peer::start(of.recipe(), &data)?;
    groups::wait_until_last_loaded(&peer)?;
    let passed = begun.elapsed();
    peer.stop()?;
    Ok(vec![passed.as_secs_f64() * 1e3, largest as f64 / 1e6])
}

/// Measures the second group, so that a Java virtual machine has warmed up.
fn large_group<M: Member>(bench: &mut Bench, of: &Peer) -> Result<Vec<f64>> {
    let own = TemporaryBroker::start(bench, of.recipe())?;
    members::prepare(&own.peer)?;
    let first = Group::<M>::join(&own.peer, "first")?;
    first.send_heartbeats(&own.peer, 16, 10_000, SETTLES_IN)?;
    first.leave(&own.peer)?;
    let group = Group::<M>::join(&own.peer, "second")?;
    let memory = own.peer.memory()?;
    let heartbeats = group.send_heartbeats(&own.peer, 16, 10_000, SETTLES_IN)?;
    Ok(vec![
        group.time.as_secs_f64(),
        group.processor_time.as_secs_f64(),
        memory.anonymous as f64 / 1e6,
        heartbeats.processor_micros_per_request(),
    ])
}

/// The total size of the segments in a directory.
fn bytes_in(folder: &Path) -> u64 {
    let files = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let logs = files.filter(|file| file.path().extension().is_some_and(|ending| ending == "log"));
    logs.filter_map(|file| file.metadata().ok()).map(|found| found.len()).sum()
}

pub fn acknowledged_record(peer: &Peer, topic: &str) -> Result<()> {
    let answer = produce::one(&mut peer.connect()?, ProduceFrame::new(topic, RECORD_100B).patch(1, 0, None))?;
    match answer.base_offset {
        0 => Ok(()),
        offset => Err(format!("the first record is at offset {offset}").into()),
    }
}

/// Writes a few records to each of 1,000 partitions.
fn fill_partitions(peer: &Peer) -> Result<()> {
    fill_partitions_with(peer, RECORD_100B, 1_000_000)
}

fn fill_partitions_with(peer: &Peer, content: Content, bytes_max: u64) -> Result<()> {
    Admin::connect(peer.address)?.create_topic(TOPIC, PARTITIONS, &[])?;
    let load = Load {
        partitions: PARTITIONS,
        connections: 16,
        time_max: Duration::from_secs(60),
        bytes_max,
        ..Load::single(content, 5)
    };
    produce::run(peer, TOPIC, &load).map(drop)
}

fn produce_10_gb(peer: &Peer) -> Result<()> {
    Admin::connect(peer.address)?.create_topic(TOPIC, 4, &[])?;
    let load = Load {
        partitions: 4,
        connections: 4,
        time_max: Duration::from_secs(600),
        // Nine tenths of these are measured.
        bytes_max: 10_000_000_000 / 9 * 10,
        ..Load::single(BATCH_64K, 8)
    };
    produce::run(peer, TOPIC, &load).map(drop)
}

fn memory_after(bench: &mut Bench, of: &Peer, action: fn(&Peer) -> Result<()>) -> Result<Vec<f64>> {
    let own = TemporaryBroker::start(bench, of.recipe())?;
    action(&own.peer)?;
    std::thread::sleep(SETTLES_IN);
    let Memory { anonymous, resident } = own.peer.memory()?;
    Ok(vec![anonymous as f64 / 1e6, resident as f64 / 1e6])
}

fn memory_of_connections(bench: &mut Bench, of: &Peer) -> Result<Vec<f64>> {
    let own = TemporaryBroker::start(bench, of.recipe())?;
    std::thread::sleep(SETTLES_IN);
    let before = own.peer.memory()?;
    let connections = (0..CONNECTIONS).map(|_| Admin::connect(own.peer.address)).collect::<Result<Vec<_>>>()?;
    std::thread::sleep(SETTLES_IN);
    let after = own.peer.memory()?;
    drop(connections);
    let each = |before: u64, after: u64| (after as f64 - before as f64) / CONNECTIONS as f64 / 1e3;
    Ok(vec![each(before.anonymous, after.anonymous), each(before.resident, after.resident)])
}

pub fn idle_time(peer: &Peer, action: impl FnOnce() -> Result<()>) -> Result<Vec<f64>> {
    let (begun, processor_time) = (Instant::now(), peer.processor_time()?);
    action()?;
    let used = peer.processor_time()? - processor_time;
    Ok(vec![used.as_secs_f64() * 1e3 / begun.elapsed().as_secs_f64()])
}

/// Uses the shared broker, whose Java virtual machine is warm.
fn idle_long_polls(bench: &mut Bench, peer: &Peer) -> Result<Vec<f64>> {
    bench.with_topic(peer, 0, 1, &[], |topic| {
        let fetch = FetchFrame::new(topic, &[(0, 0)], LONG_POLL, Session::NONE);
        let mut links = (0..CONSUMERS).map(|_| peer.connect()).collect::<Result<Vec<Link>>>()?;
        for link in &mut links {
            link.send(&fetch.bytes)?;
        }
        poll_for(&mut links, &fetch, SETTLES_IN)?;
        idle_time(peer, || poll_for(&mut links, &fetch, IDLE))
    })
}

fn poll_for(links: &mut [Link], fetch: &FetchFrame, time: Duration) -> Result<()> {
    let ends_at = Instant::now() + time;
    let (mut ready, mut answers) = (Vec::new(), 0);
    while Instant::now() < ends_at {
        link::wait(links.iter(), Some(ends_at.saturating_duration_since(Instant::now())), &mut ready)?;
        for at in &ready {
            let link = &mut links[*at];
            link.fill()?;
            while let Some(frame) = link.next_frame() {
                fetch_answer(link.bytes(frame), |_| Ok(()))?;
                link.send(&fetch.bytes)?;
                answers += 1;
            }
        }
    }
    match answers < links.len() {
        true => Err(format!("{} consumers got only {answers} responses within {time:?}", links.len()).into()),
        false => Ok(()),
    }
}
