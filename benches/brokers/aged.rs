//! The start of a broker that has run for a week.
//!
//! Each of 100 groups commits two partitions every five seconds. To save time, all but the last two hours come in requests of 200 offsets.

use crate::Result;
use crate::admin::Admin;
use crate::frames::{Content, ProduceFrame, Producer};
use crate::peer::{self, Peer, Recipe};
use crate::process::{CLEANER_PAUSE, acknowledged_record, new_directory, once};
use crate::produce::{self, Idempotence, Load};
use crate::recipes::KAFKA;
use crate::report::Better::Lower;
use crate::report::Bound::Value;
use crate::report::Compared::Median;
use crate::rows::{Bench, Row, figure};
use crate::wire::RECORD_100B;
use std::path::Path;
use std::time::{Duration, Instant};

const TOPIC: &str = "aged";
const PARTITIONS: usize = 200;
const GROUPS: usize = 100;
const DEAD_GROUPS: usize = 1000;
const GONE_PRODUCERS: usize = 50_000;
const COMMITS_PER_MINUTE: i64 = 12;
const WEEK_MINUTES: i64 = 7 * 24 * 60;

pub const ROWS: &[Row] = &[once(
    "aged",
    "start with a week of commits of 100 groups, 1,000 dead groups, 50,000 gone producers, and 4 GB in 200 active segments",
    &[
        figure("after a clean stop: first record", "ms", Lower, Median, &[Value(1000.0)]),
        figure("all groups", "ms", Lower, Median, &[Value(2000.0)]),
        figure("peak of anonymous memory", "MB", Lower, Median, &[Value(64.0)]),
        figure("after a kill: first record", "ms", Lower, Median, &[Value(1000.0)]),
        figure("all groups", "ms", Lower, Median, &[Value(2000.0)]),
        figure("peak of anonymous memory", "MB", Lower, Median, &[Value(64.0)]),
    ],
    measure,
)];

fn measure(bench: &mut Bench, of: &Peer) -> Result<Vec<f64>> {
    let (_folder, data) = new_directory(bench)?;
    let mut peer = Peer::start(of.recipe(), &data)?;
    age(&peer)?;
    peer.stop()?;
    let (mut peer, clean) = start(of.recipe(), &data, "clean", 1)?;
    // The minute since the last checkpoint.
    write_records(&peer, 50_000_000)?;
    commit(&peer, COMMITS_PER_MINUTE, 2, 2)?;
    peer.kill()?;
    let (mut peer, killed) = start(of.recipe(), &data, "killed", 2)?;
    peer.stop()?;
    Ok([clean, killed].concat())
}

fn age(peer: &Peer) -> Result<()> {
    let mut admin = Admin::connect(peer.address)?;
    admin.create_topic(TOPIC, PARTITIONS, &[])?;
    ["clean", "killed"].iter().try_for_each(|topic| admin.create_topic(topic, 1, &[]))?;
    let (mut link, mut frame) = (peer.connect()?, ProduceFrame::new(TOPIC, RECORD_100B));
    for partition in (0..PARTITIONS as i32).cycle().take(GONE_PRODUCERS) {
        let producer = &mut Producer { id: admin.new_producer()?, next_sequence: 0 };
        produce::one(&mut link, frame.patch(1, partition, Some(producer)))?;
    }
    write_records(peer, 4_000_000_000)?;
    (0..DEAD_GROUPS).try_for_each(|group| admin.commit(&format!("anonymous-{group}"), TOPIC, 12, 0))?;
    commit(peer, WEEK_MINUTES * COMMITS_PER_MINUTE * 2 / PARTITIONS as i64, PARTITIONS, 0)?;
    commit(peer, 120 * COMMITS_PER_MINUTE, 2, 1)?;
    std::thread::sleep(CLEANER_PAUSE);
    // In a real week, the thousands of compacted segments would be gone. A start removes those that still wait.
    for _ in 0..120 {
        if !has_deleted_files(peer.data()) {
            return Ok(());
        }
        std::thread::sleep(Duration::from_secs(1));
    }
    Err("compacted segments were not removed".into())
}

fn has_deleted_files(data: &Path) -> bool {
    let list = |path: &Path| std::fs::read_dir(path).into_iter().flatten().flatten().map(|entry| entry.path());
    list(data).flat_map(|partition| list(&partition)).any(|file| file.extension().is_some_and(|it| it == "deleted"))
}

/// Idempotent batches of 4 KB.
fn write_records(peer: &Peer, bytes_max: u64) -> Result<()> {
    let load = Load {
        partitions: PARTITIONS,
        connections: 20,
        idempotence: Idempotence::On,
        time_max: Duration::from_secs(600),
        bytes_max,
        ..Load::single(Content::plain(4, 1020), 5)
    };
    produce::run(peer, TOPIC, &load).map(drop)
}

/// Lets each group commit an offset for so many partitions, so many times.
fn commit(peer: &Peer, times: i64, partitions: usize, offset: i64) -> Result<()> {
    let commit_tenth = |first: usize| -> Result<()> {
        let mut admin = Admin::connect(peer.address)?;
        let mut groups = (0..times).flat_map(|_| (first..GROUPS).step_by(10));
        groups.try_for_each(|group| admin.commit(&format!("group-{group}"), TOPIC, partitions, offset))
    };
    std::thread::scope(|scope| {
        let spawn = |first| scope.spawn(move || commit_tenth(first).map_err(|error| error.to_string()));
        let threads = Vec::from_iter((0..10).map(spawn));
        Ok(threads.into_iter().try_for_each(|thread| thread.join().expect("commits do not panic"))?)
    })
}

/// Starts the broker, writes the first record to a topic, and expects the groups at an offset.
fn start(recipe: &Recipe, data: &Path, topic: &str, offset: i64) -> Result<(Peer, Vec<f64>)> {
    let (port, mut figures) = (peer::free_port()?, Vec::new());
    let begun = Instant::now();
    let mut peer = Peer::spawn(recipe, data, port)?;
    let peak = peer.memory_peak(|peer| {
        let mut admin = peer.wait_until_ready(Duration::from_millis(1))?;
        // Apache Kafka accepts connections before it leads.
        while let Err(error) = acknowledged_record(peer, topic) {
            if begun.elapsed() > Duration::from_secs(300) {
                return Err(error);
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        figures.push(begun.elapsed().as_secs_f64() * 1e3);
        for group in (0..GROUPS).map(|group| format!("group-{group}")) {
            // Apache Kafka has returned another offset shortly after a start. Its time includes the wait for the right one.
            while let found = admin.committed(&group, TOPIC)?
                && found != offset
            {
                if peer.name != KAFKA || begun.elapsed() > Duration::from_secs(300) {
                    return Err(format!("{group} is at offset {found} instead of {offset}").into());
                }
                std::thread::sleep(Duration::from_millis(100));
            }
        }
        figures.push(begun.elapsed().as_secs_f64() * 1e3);
        // Includes the first round of the cleaner.
        std::thread::sleep(CLEANER_PAUSE);
        Ok(())
    })?;
    figures.push(peak as f64 / 1e6);
    Ok((peer, figures))
}
