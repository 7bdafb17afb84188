//! The log cleaner: its CPU time, and its effect on producers.
//!
//! Its progress is read from `cleaner-offset-checkpoint`, which Apache Kafka writes, too.

use crate::Result;
use crate::admin::Admin;
use crate::frames::{ProduceFrame, produce_answer};
use crate::latency::{self, AppendSpeed};
use crate::link;
use crate::peer::Peer;
use crate::report::Better::{Higher, Lower};
use crate::report::Bound::{Ratio, Value};
use crate::report::Compared::{Best, Median};
use crate::report::Figure;
use crate::rows::{Bench, CPU_PER_GB, Row, figure, latency, row, with_named_topic};
use crate::wire::RECORD_1K;
use klamm::internal::record::BatchBuilder;
use klamm::internal::types::{Offset, TimestampMs};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

const CLEANED_BYTES: u64 = 1_000_000_000;
const CLEANS_WITHIN: Duration = Duration::from_secs(120);
const BACKOFF: (&str, &str) = ("log.cleaner.backoff.ms", "100");
pub const BEFORE_COMPACTION: [(&str, &str); 3] =
    [("segment.bytes", "134217728"), ("retention.ms", "-1"), ("min.cleanable.dirty.ratio", "0.01")];
const PARTITIONS: usize = 50;
/// Distinct keys in each partition.
const KEYS: u64 = 1000;
/// Batches of 16 KB per second, over all partitions.
const UPDATES_PER_SECOND: u32 = 1000;
const SECONDS: &str = "KLAMM_TEST_SECONDS";

pub const ROWS: &[Row] = &[
    row("clean", "compacting 1 GB of 1 KB records with 100,000 keys", CLEANING, clean),
    Row {
        is_repeated: false,
        ..row(
            "updates-50",
            "acknowledgement at 1,000/s of 1 KB during 16 MB/s of updates to 50 compacted partitions",
            DURING_COMPACTION,
            produce_during_compaction,
        )
    },
];

const CLEANING: &[Figure] = &[
    figure("broker CPU", CPU_PER_GB, Lower, Best, &[Ratio("kafka", 1.0 / 3.0)]),
    figure("compacted", "MB/s", Higher, Median, &[]),
];

const DURING_COMPACTION: &[Figure] = &[
    latency("p99 without compaction", &[]),
    latency("p99 with compaction", &[]),
    figure("p99, with ÷ without", "times", Lower, Median, &[Value(2.0)]),
    figure("largest size of the partitions", "MB", Lower, Median, &[]),
    figure("anonymous memory after a tenth of the time", "MB", Lower, Median, &[]),
    figure("the same, at the end", "MB", Lower, Median, &[]),
];

/// Batches of 1 KB records with random keys, out of `keys` different ones.
fn updates(topic: &str, keys: u64, records: usize, count: usize) -> Vec<ProduceFrame> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("the clock is later than 1970").as_millis() as i64;
    let mut random = 0x9e37_79b9_7f4a_7c15_u64;
    let mut next = || {
        random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        random >> 33
    };
    let frame = |_| {
        let mut batch = BatchBuilder::new(Offset(0));
        for _ in 0..records {
            let key = format!("key-{:012}", next() % keys);
            let value: Vec<u8> = (0..123).flat_map(|_| next().to_be_bytes()).collect();
            batch.append(TimestampMs(now), Some(key.as_bytes()), Some(&value), &[]);
        }
        ProduceFrame::of_batch(topic, &batch.build(), records)
    };
    (0..count).map(frame).collect()
}

/// Sends frames to the partitions in turn, at a fixed rate if there is one, with at most eight in flight.
fn send(
    peer: &Peer,
    frames: &mut [ProduceFrame],
    count: usize,
    per_second: Option<u32>,
    is_over: &AtomicBool,
) -> Result<()> {
    const IN_FLIGHT: usize = 8;
    let mut link = peer.connect()?;
    let (begun, mut ready, mut answered) = (Instant::now(), Vec::new(), 0);
    for sent in 0..count {
        if is_over.load(Ordering::Relaxed) {
            break;
        }
        if let Some(per_second) = per_second {
            let due_at = begun + Duration::from_secs_f64(sent as f64 / f64::from(per_second));
            std::thread::sleep(due_at.saturating_duration_since(Instant::now()));
        }
        let at = sent % frames.len();
        link.send(frames[at].patch(
            sent as i32,
            if per_second.is_some() { (sent % PARTITIONS) as i32 } else { 0 },
            None,
        ))?;
        while sent + 1 - answered >= IN_FLIGHT {
            link::wait_for_answers(std::iter::once(&link), &mut ready)?;
            link.fill()?;
            while let Some(frame) = link.next_frame() {
                produce_answer(link.bytes(frame))?;
                answered += 1;
            }
        }
    }
    Ok(())
}

fn clean(bench: &mut Bench, peer: &Peer) -> Result<Vec<f64>> {
    bench.with_topic(peer, 2 * CLEANED_BYTES, 1, &BEFORE_COMPACTION, |topic| {
        fill(peer, topic)?;
        compact(peer, topic)
    })
}

/// Writes 1 GB with 100,000 keys.
pub fn fill(peer: &Peer, topic: &str) -> Result<()> {
    const RECORDS: usize = 64;
    let count = (CLEANED_BYTES / 65_000) as usize;
    send(peer, &mut updates(topic, 100_000, RECORDS, count), count, None, &AtomicBool::new(false))?;
    rustix::fs::sync();
    Ok(())
}

/// Makes a topic compacted, and waits for the cleaner. Returns the figures of [`CLEANING`].
pub fn compact(peer: &Peer, topic: &str) -> Result<Vec<f64>> {
    let (bytes, end) = closed_segments(&peer.data().join(format!("{topic}-0")))?;
    let mut admin = Admin::connect(peer.address)?;
    admin.set(None, BACKOFF.0, BACKOFF.1)?;
    let (begun, processor_time) = (Instant::now(), peer.processor_time()?);
    admin.set(Some(topic), "cleanup.policy", "compact")?;
    while cleaned_to(peer, topic)? < end {
        if begun.elapsed() > CLEANS_WITHIN {
            return Err(format!("the log was not compacted up to {end} within {CLEANS_WITHIN:?}").into());
        }
        std::thread::sleep(Duration::from_millis(2));
    }
    let (passed, used) = (begun.elapsed(), peer.processor_time()? - processor_time);
    let gigabytes = bytes as f64 / 1e9;
    Ok(vec![used.as_secs_f64() / gigabytes, gigabytes * 1e3 / passed.as_secs_f64()])
}

/// The size of all segments except the active one, and the base offset of the active one.
fn closed_segments(folder: &Path) -> Result<(u64, i64)> {
    let mut segments = Vec::new();
    for entry in std::fs::read_dir(folder)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        // A segment may be renamed meanwhile.
        if let (Some(base), Ok(found)) = (name.strip_suffix(".log"), entry.metadata()) {
            segments.push((base.parse::<i64>()?, found.len()));
        }
    }
    segments.sort_unstable();
    let (active, _) = segments.pop().ok_or("the partition has no segment")?;
    Ok((segments.iter().map(|(_, bytes)| bytes).sum(), active))
}

fn cleaned_to(peer: &Peer, topic: &str) -> Result<i64> {
    // The checkpoint is replaced regularly, and does not exist at first.
    let text = std::fs::read_to_string(peer.data().join("cleaner-offset-checkpoint")).unwrap_or_default();
    let begins = format!("{topic} 0 ");
    let offset = text.lines().find_map(|line| line.strip_prefix(&begins));
    Ok(offset.map_or(Ok(0), str::parse)?)
}

/// Runs the same load on partitions without compaction, and on compacted ones.
fn produce_during_compaction(bench: &mut Bench, peer: &Peer) -> Result<Vec<f64>> {
    let seconds = std::env::var(SECONDS).map_or(Ok(20), |seconds| seconds.parse())?;
    Admin::connect(peer.address)?.set(None, BACKOFF.0, BACKOFF.1)?;
    let (without, ..) = produce_during_updates(bench, peer, &[("retention.ms", "-1")], seconds.min(60))?;
    let compacted = [("cleanup.policy", "compact"), ("segment.bytes", "1048576")];
    let (with, bytes, after_tenth, at_end) = produce_during_updates(bench, peer, &compacted, seconds)?;
    Ok(vec![without, with, with / without, bytes as f64 / 1e6, after_tenth, at_end])
}

/// Returns the p99 of acknowledgements in another topic, the largest size of the partitions, and the broker's memory early and late.
fn produce_during_updates(
    bench: &mut Bench,
    peer: &Peer,
    settings: &[(&str, &str)],
    seconds: u64,
) -> Result<(f64, u64, f64, f64)> {
    const UPDATED: &str = "updated";
    let pace = AppendSpeed { content: RECORD_1K, per_second: 1000, time: Duration::from_secs(seconds) };
    bench.with_topic(peer, pace.bytes(), 1, &[], |topic| {
        with_named_topic(peer, UPDATED, PARTITIONS, settings, || {
            let mut frames = updates(UPDATED, KEYS, 16, 4001);
            let is_over = AtomicBool::new(false);
            std::thread::scope(|scope| {
                let updating = scope.spawn(|| {
                    let updated = send(peer, &mut frames, usize::MAX, Some(UPDATES_PER_SECOND), &is_over);
                    updated.map_err(|error| error.to_string())
                });
                let watching =
                    scope.spawn(|| watch(peer, UPDATED, seconds, &is_over).map_err(|error| error.to_string()));
                let latencies = latency::acknowledgements(peer, topic, &pace);
                is_over.store(true, Ordering::Relaxed);
                updating.join().expect("the updates do not panic")?;
                let (bytes, after_tenth, at_end) = watching.join().expect("the watching thread does not panic")?;
                Ok((latencies?.quantile(0.99), bytes, after_tenth, at_end))
            })
        })
    })
}

/// Returns the largest size of a topic's inactive segments, and the broker's anonymous memory in MB after a tenth of the time and at the
/// end.
fn watch(peer: &Peer, topic: &str, seconds: u64, is_over: &AtomicBool) -> Result<(u64, f64, f64)> {
    let (begun, mut most, mut after_tenth) = (Instant::now(), 0, None);
    let memory = || -> Result<f64> { Ok(peer.memory()?.anonymous as f64 / 1e6) };
    while !is_over.load(Ordering::Relaxed) {
        std::thread::sleep(Duration::from_millis(500));
        let mut bytes = 0;
        for partition in 0..PARTITIONS {
            bytes += closed_segments(&peer.data().join(format!("{topic}-{partition}")))?.0;
        }
        most = most.max(bytes);
        if after_tenth.is_none() && begun.elapsed() > Duration::from_secs(seconds) / 10 {
            after_tenth = Some(memory()?);
        }
    }
    Ok((most, after_tenth.unwrap_or_default(), memory()?))
}
