//! The cost and the lag of a mirror, beside a follower in a cluster and MirrorMaker 2.
//!
//! All sources and targets are Klamm. The cost is that of the processes that make the copy: for MirrorMaker, its own and its target's.

use super::nodes;
use crate::Result;
use crate::admin::Admin;
use crate::frames::Content;
use crate::latency::{self, AppendSpeed};
use crate::peer::{self, Peer, Recipe};
use crate::process::new_directory;
use crate::recipes::{self, KLAMM, Role};
use crate::report::Bound::{Ratio, Value};
use crate::rows::{Bench, CPU_PER_GB, Row, cost, latency, row};
use crate::wire::BATCH_64K;
use std::path::Path;
use std::time::{Duration, Instant};

const FOLLOWER: &str = "follower";
const MIRROR_MAKER: &str = "mirrormaker";
const BULK: AppendSpeed = AppendSpeed { content: BATCH_64K, per_second: 1000, time: Duration::from_secs(5) };
const STEADY: AppendSpeed = AppendSpeed { content: Content::plain(10, 1000), ..BULK };
/// The loads that warm up the Java virtual machine of MirrorMaker.
const WARM_UP_ROUNDS: usize = 3;
const COPIES_WITHIN: Duration = Duration::from_secs(300);

pub const ROWS: &[Row] = &[row(
    "mirror",
    "a copy of 64 KiB batches at 64 MB/s; its lag at 10,000 records of 1 KB a second",
    &[
        cost(CPU_PER_GB, &[Ratio(FOLLOWER, 1.3), Ratio(MIRROR_MAKER, 0.1)]),
        latency("p50", &[]),
        latency("p99", &[Value(100_000.0)]),
    ],
    measure,
)];

/// Starts a source for each kind of copy. MirrorMaker needs its jars.
pub fn start_sources(bench: &Bench) -> Result<Vec<Peer>> {
    let folder = |name: &str| bench.root().join(format!("source-{name}"));
    let single = |name| start_broker(bench.binary(), name, &folder(name), "");
    let mut all = vec![single(KLAMM)?, nodes::start(bench, FOLLOWER, &folder(FOLLOWER))?];
    if bench.mirror_maker.is_some() {
        all.push(single(MIRROR_MAKER)?);
    }
    Ok(all)
}

fn measure(bench: &mut Bench, source: &Peer) -> Result<Vec<f64>> {
    let (_directory, data) = new_directory(bench)?;
    let binary = bench.binary().to_owned();
    let jars = bench.mirror_maker.clone().unwrap_or_default().join("*");
    bench.with_topic(source, 2 * BULK.bytes(), 1, &[], |topic| match source.name.as_str() {
        FOLLOWER => measure_copy(source, &source.others[0], topic),
        MIRROR_MAKER => {
            let mut target = start_broker(&binary, KLAMM, &data, "")?;
            let recipe = mirror_maker(&jars.to_string_lossy(), source, &target, topic);
            target.others.push(Peer::spawn(&recipe, &data.with_file_name(MIRROR_MAKER), peer::free_port()?)?);
            let warmed = (0..WARM_UP_ROUNDS).try_for_each(|_| copy_bulk(source, &target, topic).map(drop));
            let figures = warmed.and_then(|()| measure_copy(source, &target, topic));
            target.others[0].kill()?;
            figures
        }
        _ => {
            let section = format!("[mirror.bench]\nbrokers = '{}'\n", source.address);
            measure_copy(source, &start_broker(&binary, KLAMM, &data, &section)?, topic)
        }
    })
}

fn measure_copy(source: &Peer, target: &Peer, topic: &str) -> Result<Vec<f64>> {
    let cost = copy_bulk(source, target, topic)?;
    let lags = latency::long_polls_at(source, target, topic, &STEADY)?;
    Ok(vec![cost, lags.quantile(0.5), lags.quantile(0.99)])
}

/// Returns the target's CPU seconds per GB.
fn copy_bulk(source: &Peer, target: &Peer, topic: &str) -> Result<f64> {
    let first = wait_for_copy(source, target, topic)?;
    let before = target.processor_time()?;
    latency::acknowledgements(source, topic, &BULK)?;
    let batches = (wait_for_copy(source, target, topic)? - first) as usize / BULK.content.records;
    Ok((target.processor_time()? - before).as_secs_f64() * 1e9 / (batches * BULK.content.batch().len()) as f64)
}

/// Returns the end of both logs. A follower has all records that were acknowledged.
fn wait_for_copy(source: &Peer, target: &Peer, topic: &str) -> Result<u64> {
    let end = Admin::connect(source.address)?.log_ends(topic, 1)?;
    let mut admin = Admin::connect(target.address)?;
    let deadline = Instant::now() + COPIES_WITHIN;
    while source.name != FOLLOWER && admin.log_ends(topic, 1).ok() != Some(end) {
        if Instant::now() > deadline {
            return Err(format!("the copy does not end at offset {end}").into());
        }
        std::thread::sleep(Duration::from_millis(50));
    }
    Ok(end)
}

fn start_broker(binary: &Path, name: &str, data: &Path, configuration: &str) -> Result<Peer> {
    std::fs::write(data.with_extension("toml"), configuration)?;
    let command = recipes::klamm(binary, Role::SingleBroker).command + " --config {data}.toml";
    Peer::start(&Recipe { name: name.into(), command }, data)
}

/// Its settings are the defaults, except for the names of topics and their replicas.
fn mirror_maker(jars: &str, source: &Peer, target: &Peer, topic: &str) -> Recipe {
    let topics = ["", "checkpoints.topic.", "heartbeats.topic.", "offset-syncs.topic."];
    let factors = topics.iter().chain(&["offset.storage.", "status.storage.", "config.storage."]);
    let factors: Vec<String> = factors.map(|prefix| format!("{prefix}replication.factor=1")).collect();
    let settings = format!(
        "clusters=a,b a.bootstrap.servers={} b.bootstrap.servers={} 'a->b.enabled=true' topics={topic} \
         'b->a.emit.heartbeats.enabled=false' \
         replication.policy.class=org.apache.kafka.connect.mirror.IdentityReplicationPolicy {}",
        source.address,
        target.address,
        factors.join(" ")
    );
    let command = format!(
        "printf '%s\\n' {settings} > {{data}}.properties && \
         exec java -Xmx1g -XX:+UseG1GC -cp '{jars}' org.apache.kafka.connect.mirror.MirrorMaker {{data}}.properties"
    );
    Recipe { name: MIRROR_MAKER.into(), command }
}
