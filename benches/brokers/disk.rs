//! Producers during disk activity: a consumer reads records that are not in the page cache, or segments are deleted. Also the bytes that
//! slow producers cause the disk to write.
//!
//! The same acknowledgements are measured alone and with this activity in one run. The run fails if the activity did not take place:
//! records must be read from the disk, and files must be deleted within the measured time.

use crate::Result;
use crate::admin::Admin;
use crate::fetch;
use crate::latency::{self, AppendSpeed};
use crate::peer::Peer;
use crate::produce::{self, Load};
use crate::report::Better::{Higher, Lower};
use crate::report::Bound::Value;
use crate::report::Compared::Median;
use crate::report::Figure;
use crate::rows::{Bench, Row, figure, latency, row};
use crate::wire::{BATCH_64K, RECORD_1K, RECORD_100B};
use rustix::fs::{Advice, fadvise, fdatasync, major, minor, syncfs};
use std::fs::File;
use std::num::NonZeroU64;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

pub const COLD_BYTES: u64 = 1_500_000_000;
pub const DELETED_BYTES: u64 = 4 << 30;
const PACE: AppendSpeed = AppendSpeed { content: RECORD_1K, per_second: 5000, time: Duration::from_secs(4) };
const SETTLES_IN: Duration = Duration::from_secs(2);
/// The largest unit of the page cache.
const DROPPED_AT_ONCE_BYTES: u64 = 2 << 20;
const DROP_PAUSE: Duration = Duration::from_micros(200);

/// Long enough for the deletion to finish.
const LONG_PACE: AppendSpeed = AppendSpeed { time: Duration::from_secs(12), ..PACE };
/// The deletion starts after the warm-up of the acknowledgements.
const DELETES_AFTER: Duration = Duration::from_secs(1);

/// The small records in a partition before its writes are measured: enough for read-ahead to build its largest pages. It
/// begins again with small ones when Klamm extends the file, at 32 MiB.
const AGED_BYTES: u64 = 31_000_000;
const SECTOR_BYTES: u64 = 512;

pub const ROWS: &[Row] = &[
    row("cold-1", "acknowledgement at 5,000/s of 1 KB while 1 consumer reads from the disk", COLD, |b, p| {
        produce_during_cold_reads(b, p, 1)
    }),
    row("cold-2", "the same, 2 consumers", COLD, |b, p| produce_during_cold_reads(b, p, 2)),
    Row {
        is_repeated: false,
        ..row(
            "retention",
            "acknowledgement at 5,000/s of 1 KB during the deletion of 4 segments of 1 GiB",
            RETENTION,
            produce_during_deletion,
        )
    },
    row("written", "bytes that the disk writes for each byte of records of 100 bytes, 1 partition", WRITTEN, written),
];

const WRITTEN: &[Figure] = &[
    // 32 KiB for each record.
    figure("at 5 records/s", "bytes/byte", Lower, Median, &[Value(327.0)]),
    figure("at 1,000 records/s", "bytes/byte", Lower, Median, &[]),
];

const COLD: &[Figure] = &[
    latency("p99 alone", &[]),
    latency("p99 during it", &[]),
    figure("p99, during ÷ alone", "times", Lower, Median, &[Value(5.0)]),
    figure("consumers", "MB/s", Higher, Median, &[]),
];

const RETENTION: &[Figure] = &[
    latency("p99 alone", &[]),
    latency("p99 during it", &[]),
    figure("p99, during ÷ alone", "times", Lower, Median, &[Value(2.0)]),
];

fn produce_during_cold_reads(bench: &mut Bench, peer: &Peer, consumers: usize) -> Result<Vec<f64>> {
    let cold = format!("cold-{consumers}");
    let measured = with_filled_topic(bench, peer, &cold, COLD_BYTES, |topic| {
        drop_from_page_cache(peer, &cold)?;
        let alone = p99(peer, topic, &PACE)?;
        let is_over = AtomicBool::new(false);
        let (during, megabytes_per_second) = std::thread::scope(|scope| {
            let reading = scope.spawn(|| read_cold(peer, &cold, consumers, &is_over).map_err(|e| e.to_string()));
            let during = p99(peer, topic, &PACE);
            is_over.store(true, Ordering::Relaxed);
            (during, reading.join().expect("the consumers do not panic"))
        });
        let during = during?;
        Ok(vec![alone, during, during / alone, megabytes_per_second?])
    });
    delete_topic(peer, &cold)?;
    measured
}

/// Runs `action` with an empty topic, while another topic is full and on disk.
fn with_filled_topic(
    bench: &mut Bench,
    peer: &Peer,
    filled: &str,
    bytes: u64,
    action: impl FnOnce(&str) -> Result<Vec<f64>>,
) -> Result<Vec<f64>> {
    bench.with_topic(peer, bytes, 1, &[], |topic| {
        fill_topic(peer, filled, bytes)?;
        action(topic)
    })
}

pub fn fill_topic(peer: &Peer, topic: &str, bytes: u64) -> Result<()> {
    let settings = [("file.delete.delay.ms", "0"), ("segment.bytes", "1073741824")];
    Admin::connect(peer.address)?.create_topic(topic, 1, &settings)?;
    let load = Load { bytes_max: bytes, time_max: Duration::from_secs(120), ..Load::single(BATCH_64K, 8) };
    produce::run(peer, topic, &load)?;
    // Pending writes, and the broker's work after a load, would slow down the first measurement.
    rustix::fs::sync();
    std::thread::sleep(SETTLES_IN);
    Ok(())
}

pub fn delete_topic(peer: &Peer, topic: &str) -> Result<()> {
    Admin::connect(peer.address)?.delete_topic(topic)?;
    peer.wait_until_gone(topic)
}

/// Reads the complete topic from the disk, repeatedly until `is_over`. Returns MB/s.
pub fn read_cold(peer: &Peer, topic: &str, consumers: usize, is_over: &AtomicBool) -> Result<f64> {
    let (mut bytes, mut time) = (0, Duration::ZERO);
    while !is_over.load(Ordering::Relaxed) {
        drop_from_page_cache(peer, topic)?;
        let before = peer.bytes_read_from_disk()?;
        let fetched = fetch::whole(peer, topic, consumers)?;
        let read = peer.bytes_read_from_disk()? - before;
        if read < COLD_BYTES / 2 {
            return Err(format!(
                "only {read} of {COLD_BYTES} bytes were read from the disk: the topic was in the page cache"
            )
            .into());
        }
        bytes += fetched.bytes;
        time += fetched.time;
    }
    Ok(bytes as f64 / 1e6 / time.as_secs_f64())
}

/// Drops a topic from the page cache, except pages that the broker has mapped, such as the end of an active segment. Proceeds in steps with
/// pauses: a single call for 1 GiB occupies a core for 60 ms, which would be attributed to the broker.
fn drop_from_page_cache(peer: &Peer, topic: &str) -> Result<()> {
    for path in logs(peer, topic)? {
        let file = File::open(path)?;
        fdatasync(&file)?;
        for position in (0..file.metadata()?.len()).step_by(DROPPED_AT_ONCE_BYTES as usize) {
            fadvise(&file, position, NonZeroU64::new(DROPPED_AT_ONCE_BYTES), Advice::DontNeed)?;
            std::thread::sleep(DROP_PAUSE);
        }
    }
    Ok(())
}

/// The log files of a topic, in one directory per partition or directly in the data directory.
fn logs(peer: &Peer, topic: &str) -> Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(peer.data())? {
        let entry = entry?;
        if !entry.file_name().to_string_lossy().starts_with(&format!("{topic}-")) {
            continue;
        }
        match entry.file_type()?.is_dir() {
            true => {
                for file in std::fs::read_dir(entry.path())? {
                    found.push(file?.path());
                }
            }
            false => found.push(entry.path()),
        }
    }
    found.retain(|path| path.extension().is_some_and(|ending| ending == "log"));
    match found.is_empty() {
        true => Err(format!("{} has no files of {topic}", peer.name).into()),
        false => Ok(found),
    }
}

fn produce_during_deletion(bench: &mut Bench, peer: &Peer) -> Result<Vec<f64>> {
    const DELETED: &str = "deleted";
    with_filled_topic(bench, peer, DELETED, DELETED_BYTES, |topic| {
        let alone = p99(peer, topic, &LONG_PACE)?;
        let ends_at = Instant::now() + LONG_PACE.time;
        let (during, deleted) = std::thread::scope(|scope| {
            let deleting = scope.spawn(|| delete(peer, DELETED, ends_at).map_err(|e| e.to_string()));
            (p99(peer, topic, &LONG_PACE), deleting.join().expect("the deletion does not panic"))
        });
        deleted?;
        let during = during?;
        Ok(vec![alone, during, during / alone])
    })
}

pub fn delete(peer: &Peer, topic: &str, until: Instant) -> Result<()> {
    std::thread::sleep(DELETES_AFTER);
    delete_topic(peer, topic)?;
    match Instant::now() < until {
        true => Ok(()),
        false => Err("the files were not deleted within the measured time".into()),
    }
}

fn written(bench: &mut Bench, peer: &Peer) -> Result<Vec<f64>> {
    bench.with_topic(peer, AGED_BYTES, 1, &[], |topic| {
        let load = Load { bytes_max: AGED_BYTES, time_max: Duration::from_secs(60), ..Load::single(RECORD_1K, 1) };
        produce::run(peer, topic, &load)?;
        let per_byte = |per_second| {
            // With the warm-up, this is 10 seconds.
            let pace = AppendSpeed { content: RECORD_100B, per_second, time: Duration::from_millis(9500) };
            std::thread::sleep(SETTLES_IN);
            let before = DeviceCounters::after_sync(peer.data())?.bytes;
            latency::acknowledgements(peer, topic, &pace)?;
            Ok((DeviceCounters::after_sync(peer.data())?.bytes - before) as f64 / pace.bytes() as f64)
        };
        [5, 1000].into_iter().map(per_byte).collect()
    })
}

/// What a device has done for all programs. The counters of a process would not do: they count a large page in full if a part of it is
/// dirty.
pub struct DeviceCounters {
    /// Linux counts the request for a cache flush as a write too.
    pub writes: u64,
    pub bytes: u64,
    pub flushes: u64,
}

impl DeviceCounters {
    /// First syncs the file system of `path`, so that a broker without syncs is counted too.
    pub fn after_sync(path: &Path) -> Result<DeviceCounters> {
        let directory = File::open(path)?;
        syncfs(&directory)?;
        let device = directory.metadata()?.dev();
        let counters = std::fs::read_to_string(format!("/sys/dev/block/{}:{}/stat", major(device), minor(device)))
            .map_err(|error| format!("the row needs a --directory on a block device: {error}"))?;
        let counter = |at| -> Result<u64> {
            Ok(counters.split_whitespace().nth(at).ok_or("the device lacks a counter")?.parse()?)
        };
        Ok(DeviceCounters { writes: counter(4)?, bytes: counter(6)? * SECTOR_BYTES, flushes: counter(15)? })
    }
}

fn p99(peer: &Peer, topic: &str, pace: &AppendSpeed) -> Result<f64> {
    Ok(latency::acknowledgements(peer, topic, pace)?.quantile(0.99))
}
