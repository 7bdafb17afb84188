//! Klamm within `max_size` and `max_memory`. Other brokers have neither.

use crate::Result;
use crate::admin::Admin;
use crate::disk_usage::used_bytes;
use crate::frames::{Content, ProduceFrame};
use crate::peer::{self, Peer, Recipe};
use crate::process::{new_directory, once};
use crate::produce::{self, Load, Sharing};
use crate::report::Better::{Higher, Lower};
use crate::report::Bound::Value;
use crate::report::Compared::Median;
use crate::report::Figure;
use crate::rows::{Bench, Row, figure};
use crate::wire::BATCH_64K;
use klamm::internal::record::BatchBuilder;
use klamm::internal::types::{Offset, TimestampMs};
use std::time::{Duration, Instant, UNIX_EPOCH};

const WRITTEN_BYTES: u64 = 20 << 30;
const BYTES_PER_SECOND: f64 = 50e6;
/// Four topics of 25 partitions get so many of 16 batches. In each, the first partition gets 49 times as much as the last one.
const FLOODS: [(&str, usize); 4] = [("a", 10), ("b", 3), ("c", 2), ("d", 1)];
const SMALL_BATCHES: u64 = 100;

pub const ROWS: &[Row] = &[
    once(
        "max-size",
        "20 GiB written unevenly to 100 partitions at 50 MB/s, with max_size = 1GiB. No write may fail, and a small topic must stay whole",
        &[
            figure("peak of the data directory", "GiB", Lower, Median, &[Value(1.1)]),
            figure("rate", "MB/s", Higher, Median, &[]),
            figure("broker CPU", "CPU-s/GB", Lower, Median, &[]),
        ],
        within_size,
    ),
    once(
        "max-memory",
        "peak of anonymous memory with max_memory = 256MB",
        &[
            memory("compacting 2 million keys"),
            memory("1,000 producers that send 1 MB at once"),
            memory("the same with 200 KB"),
            memory("four records of 45 MB at once to an lz4 topic"),
        ],
        within_memory,
    ),
];

const fn memory(name: &'static str) -> Figure {
    figure(name, "MB", Lower, Median, &[Value(256.0)])
}

/// Runs `action` with a new broker that has a variable; nothing if `of` is not Klamm.
fn with_variable(
    bench: &Bench,
    of: &Peer,
    variable: &str,
    action: impl FnOnce(&mut Peer) -> Result<Vec<f64>>,
) -> Result<Vec<f64>> {
    if !of.name.starts_with("klamm") {
        return Ok(Vec::new());
    }
    let (_folder, data) = new_directory(bench)?;
    let recipe = Recipe { name: of.name.clone(), command: format!("export {variable}; {}", of.recipe().command) };
    action(&mut Peer::start(&recipe, &data)?)
}

fn within_size(bench: &mut Bench, of: &Peer) -> Result<Vec<f64>> {
    with_variable(bench, of, "KLAMM_STORAGE_MAX_SIZE=1GiB", |peer| {
        let (mut admin, mut link) = (Admin::connect(peer.address)?, peer.connect()?);
        admin.create_topic("small", 1, &[])?;
        FLOODS.iter().try_for_each(|(topic, _)| admin.create_topic(topic, 25, &[]))?;
        let mut small = ProduceFrame::new("small", BATCH_64K);
        (0..SMALL_BATCHES).try_for_each(|_| produce::one(&mut link, small.patch(1, 0, None)).map(drop))?;
        let (begun, data) = (Instant::now(), peer.data());
        let peak = peer::peak(Duration::from_millis(50), || used_bytes(data), || flood(peer))?;
        if !data.join("small-0/00000000000000000000.log").exists() {
            return Err("the small topic has lost records".into());
        }
        let (rate, gigabytes) = (WRITTEN_BYTES as f64 / begun.elapsed().as_secs_f64(), WRITTEN_BYTES as f64 / 1e9);
        Ok(vec![peak as f64 / f64::from(1 << 30), rate / 1e6, peer.processor_time()?.as_secs_f64() / gigabytes])
    })
}

/// Each topic has a connection with one request in flight.
fn flood(peer: &Peer) -> Result<()> {
    let write = |topic: &str, share: f64| -> Result<()> {
        let (mut link, mut frame, begun) = (peer.connect()?, ProduceFrame::new(topic, BATCH_64K), Instant::now());
        let pause = Duration::from_secs_f64(frame.batch_bytes as f64 / (BYTES_PER_SECOND * share));
        for sent in 0..(WRITTEN_BYTES as f64 * share / frame.batch_bytes as f64) as u32 {
            std::thread::sleep((pause * sent).saturating_sub(begun.elapsed()));
            let partition = 24 - (u64::from(sent) * 271 % 625).isqrt();
            produce::one(&mut link, frame.patch(1, partition as i32, None))?;
        }
        Ok(())
    };
    std::thread::scope(|scope| {
        let spawn = |(topic, parts)| scope.spawn(move || write(topic, parts as f64 / 16.0).map_err(|e| e.to_string()));
        Ok(FLOODS.map(spawn).into_iter().try_for_each(|thread| thread.join().expect("producers do not panic"))?)
    })
}

fn within_memory(bench: &mut Bench, of: &Peer) -> Result<Vec<f64>> {
    let loads: [fn(&mut Peer) -> Result<()>; 4] = [
        |peer| compact(peer),
        |peer| send_at_once(peer, 1000, Content::plain(1000, 1000), &[]),
        |peer| send_at_once(peer, 1000, Content::plain(200, 1000), &[]),
        |peer| {
            let settings = [("compression.type", "lz4"), ("max.message.bytes", "50000000")];
            send_at_once(peer, 4, Content::plain(1, 45_000_000), &settings)
        },
    ];
    let peak = |load| {
        with_variable(bench, of, "KLAMM_NODE_MAX_MEMORY=256MB", |peer| Ok(vec![peer.memory_peak(load)? as f64 / 1e6]))
    };
    Ok(loads.map(peak).into_iter().collect::<Result<Vec<_>>>()?.concat())
}

fn send_at_once(peer: &Peer, connections: usize, content: Content, settings: &[(&str, &str)]) -> Result<()> {
    Admin::connect(peer.address)?.create_topic("wide", 4, settings)?;
    let load = Load {
        partitions: 4,
        connections,
        sharing: Sharing::AllConnections,
        time_max: Duration::from_secs(10),
        bytes_max: 2_000_000_000,
        ..Load::single(content, 1)
    };
    produce::run(peer, "wide", &load).map(drop)
}

/// Writes each key twice, and waits until the cleaner has reached the end.
fn compact(peer: &Peer) -> Result<()> {
    const KEYS: usize = 2_000_000;
    let settings = [("cleanup.policy", "compact"), ("segment.bytes", "8000000"), ("min.cleanable.dirty.ratio", "0")];
    Admin::connect(peer.address)?.create_topic("keys", 1, &settings)?;
    let (mut link, now) = (peer.connect()?, TimestampMs(UNIX_EPOCH.elapsed()?.as_millis() as i64));
    for first in (0..2 * KEYS).step_by(10_000) {
        let mut batch = BatchBuilder::new(Offset(0));
        (first..first + 10_000)
            .for_each(|at| _ = batch.append(now, Some(&(at % KEYS).to_be_bytes()), Some(b"value"), &[]));
        produce::one(&mut link, ProduceFrame::of_batch("keys", &batch.build(), 10_000).patch(1, 0, None))?;
    }
    let cleaned = || {
        let text = std::fs::read_to_string(peer.data().join("cleaner-offset-checkpoint")).ok()?;
        text.lines().find_map(|line| line.strip_prefix("keys 0 ")?.parse::<usize>().ok())
    };
    for _ in 0..1200 {
        if cleaned() > Some(KEYS * 7 / 4) {
            return Ok(());
        }
        std::thread::sleep(Duration::from_millis(100));
    }
    Err("the topic was not compacted".into())
}
