//! Tests of whole logs, and what they share: a directory, batches, and functions that read everything back.

mod aged;
mod ages;
pub(super) mod compaction;
mod concurrency;
mod damage;
mod descriptors;
mod directories;
mod disk_reserve;
mod first_files;
mod follower;
mod kills;
mod logs;
mod memory;
mod messages;
mod metadata_log;
mod model;
mod recoveries;
mod recovery_cases;
mod recovery_points;
mod replicas;
mod syncs;
mod times;
mod transactions;
mod truncations;

use crate::config::{Compaction, LogConfig};
use crate::record::{BatchBuilder, BatchInfo};
use crate::runtime::{self, Clock, DiskWatcher};
use crate::types::{
    BrokerId, LeaderEpoch, Offset, PartitionIndex, ProducerEpoch, ProducerId, Sequence, TimestampMs, TopicId,
    TopicName, TopicPartition,
};
use crate::{
    Allocation, AppendError, Appender, Bound, DataDirectory, Error, LeaderBatch, Log, Minimum, Outcome, Slice,
    Truncated, Truncation, Tuning,
};
use bytes::Bytes;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// 2026-11-24.
pub(super) const NOW: TimestampMs = TimestampMs(1_795_500_000_000);

pub(super) fn partition() -> TopicPartition {
    TopicPartition { topic: TopicName::new("orders").unwrap(), partition: PartitionIndex(0) }
}

/// A data directory that can be opened repeatedly.
pub(super) struct Disk {
    pub(super) root: tempfile::TempDir,
    pub(super) config: LogConfig,
    pub(super) tuning: Tuning,
    pub(super) clock: Clock,
    pub(super) id: TopicId,
}

impl Disk {
    pub(super) fn new(segment_bytes: u32) -> Disk {
        let config = LogConfig { segment_bytes, ..LogConfig::default() };
        let root = tempfile::tempdir().unwrap();
        Disk { root, config, tuning: Tuning::default(), clock: Clock::manual(NOW), id: TopicId::random() }
    }

    /// Maps segments from the first byte on, so that small tests use both ways of writing.
    pub(super) fn mapped(segment_bytes: u32) -> Disk {
        let mut disk = Disk::new(segment_bytes);
        disk.tuning.map_from_bytes = 0;
        disk.tuning.map_from_appends = 0;
        disk
    }

    pub(super) fn unmapped(segment_bytes: u32) -> Disk {
        let mut disk = Disk::new(segment_bytes);
        disk.tuning.allocation = Allocation::Never;
        disk
    }

    /// Compacts as early as possible, and keeps tombstones for a second.
    pub(super) fn compacted(segment_bytes: u32) -> Disk {
        let mut disk = Disk::new(segment_bytes);
        disk.config.retention = None;
        disk.config.compaction = Some(Compaction {
            dirty_millionths_min: 0,
            lag_min: Duration::ZERO,
            lag_max: None,
            tombstone_retention: Duration::from_secs(1),
        });
        disk
    }

    pub(super) fn open_watched(&self, watcher: Arc<dyn DiskWatcher>) -> Result<DataDirectory, Error> {
        DataDirectory::open_on(runtime::Disk::watched(watcher), self.root.path(), BrokerId(1), self.tuning)
    }

    pub(super) fn open_directory(&self) -> DataDirectory {
        DataDirectory::open_tuned(self.root.path(), BrokerId(1), self.tuning).unwrap()
    }

    pub(super) fn open(&self) -> (DataDirectory, Arc<Log>) {
        let directory = self.open_directory();
        let log = self.open_log(&directory).unwrap();
        (directory, Arc::new(log))
    }

    /// Even an empty log gets its files.
    pub(super) fn open_with_files(&self) -> (DataDirectory, Arc<Log>) {
        let directory = self.open_directory();
        let log = directory.open_log(&partition(), self.id, self.config.clone(), &self.clock).unwrap();
        (directory, Arc::new(log))
    }

    pub(super) fn open_log(&self, directory: &DataDirectory) -> Result<Log, Error> {
        directory.open_log_lazily(&partition(), self.id, self.config.clone().into(), &self.clock)
    }

    pub(super) fn truncate(&self, directory: &DataDirectory, log: &Log, truncation: Truncation) -> Truncated {
        directory.truncate_logs(&[(log, truncation)], &self.clock).remove(0).unwrap()
    }

    pub(super) fn directory(&self) -> PathBuf {
        self.root.path().join("orders-0")
    }

    pub(super) fn files(&self, ending: &str) -> Vec<PathBuf> {
        let mut found: Vec<PathBuf> = std::fs::read_dir(self.directory())
            .unwrap()
            .map(|entry| entry.unwrap().path())
            .filter(|path| path.to_str().unwrap().ends_with(ending))
            .collect();
        found.sort();
        found
    }

    /// Writes `meta.properties`, which only the verifier needs.
    pub(super) fn format(&self) {
        self.set_format(crate::directory_files::properties::FORMAT);
    }

    /// With an earlier format, the next start imports the directory.
    pub(super) fn set_format(&self, format: i64) {
        let text = format!("klamm.format.version={format}\nversion=1\ncluster.id=4L6g3nShT-eMCtK--X86sw\nnode.id=1\n");
        std::fs::write(self.root.path().join("meta.properties"), text).unwrap();
    }
}

/// A batch of `count` records with values of `bytes` each. The timestamps begin at `time`.
pub(super) fn batch_at(time: i64, count: usize, bytes: usize) -> Bytes {
    let mut builder = BatchBuilder::new(Offset(0));
    let value = vec![b'v'; bytes];
    (0..count).for_each(|i| {
        builder.append(TimestampMs(time + i as i64), None, Some(&value), &[]);
    });
    builder.build()
}

pub(super) fn batch(count: usize, bytes: usize) -> Bytes {
    batch_at(NOW.0, count, bytes)
}

pub(super) fn produced(id: i64, epoch: i16, sequence: i32, count: usize) -> Bytes {
    let mut builder = BatchBuilder::new(Offset(0)).producer(ProducerId(id), ProducerEpoch(epoch), Sequence(sequence));
    (0..count).for_each(|_| {
        builder.append(NOW, None, Some(b"value"), &[]);
    });
    builder.build()
}

pub(super) fn produced_sized(id: i64, epoch: i16, sequence: i32, bytes: usize) -> Bytes {
    let producer = (ProducerId(id), ProducerEpoch(epoch), Sequence(sequence));
    let mut builder = BatchBuilder::new(Offset(0)).producer(producer.0, producer.1, producer.2);
    builder.append(NOW, None, Some(&vec![b'v'; bytes]), &[]);
    builder.build()
}

pub(super) fn try_append(log: &Log, batches: &[Bytes]) -> Result<Vec<Outcome>, AppendError> {
    let mut batches: Vec<LeaderBatch<'_>> =
        (batches.iter()).map(|bytes| LeaderBatch::new(&bytes[..], BatchInfo::parse_header(bytes).unwrap())).collect();
    let mut appender = log.lock();
    appender.append(&mut batches, NOW)?;
    commit_all(&mut appender);
    Ok(batches.iter().map(|b| b.outcome).collect())
}

/// Raises the high watermark to the log end, as the only replica of a partition does at once.
pub(super) fn commit_all(appender: &mut Appender<'_>) {
    let log_end = appender.positions().log_end.offset;
    appender.set_high_watermark(log_end).unwrap();
}

/// Opens the log as the leader and only replica of its partition.
pub(super) fn open_and_lead(disk: &Disk) -> (DataDirectory, Arc<Log>) {
    let opened = disk.open();
    commit_all(&mut opened.1.lock());
    opened
}

pub(super) fn append(log: &Log, batches: &[Bytes]) -> Vec<Outcome> {
    try_append(log, batches).unwrap()
}

/// The base and last offsets of all batches. Reads them one by one and checks them.
pub(super) fn contents(log: &Log) -> Vec<(i64, i64)> {
    let positions = log.positions();
    let mut next = positions.log_start;
    let mut all = Vec::new();
    while next < positions.log_end.offset {
        let read = log.read(next, 64 << 10, Bound::LogEnd, Minimum::OneBatch).unwrap();
        for info in whole_batches(&bytes_of(read.slice.as_ref().expect("there is more"))) {
            all.push((info.base_offset.0, info.last_offset().0));
            next = info.next_offset();
        }
    }
    all
}

pub(super) fn bytes_of(slice: &Slice) -> Vec<u8> {
    match slice {
        Slice::Memory(bytes) => bytes.to_vec(),
        Slice::File(slice) => {
            let mut bytes = Vec::new();
            slice.read_into(&mut bytes).unwrap();
            bytes
        }
    }
}

/// The batches in `bytes`, which must be whole and valid.
pub(super) fn whole_batches(mut bytes: &[u8]) -> Vec<BatchInfo> {
    let mut all = Vec::new();
    while !bytes.is_empty() {
        let view = crate::record::BatchView::parse(bytes).expect("a whole batch");
        assert!(view.verify_crc(), "a stored batch is valid");
        all.push(*view.info());
        bytes = &bytes[view.bytes().len()..];
    }
    all
}

pub(super) fn logical_bytes(path: &Path) -> u64 {
    path.metadata().unwrap().len()
}

pub(super) fn appended(base_offset: i64) -> Outcome {
    Outcome::Appended { base_offset: Offset(base_offset), append_time: TimestampMs::NONE }
}

/// A truncation for a leader whose log starts at 0.
pub(super) fn to(end: i64) -> Truncation {
    Truncation::To { end: Offset(end), leader_start: Offset(0) }
}

pub(super) fn epoch(number: i32) -> LeaderEpoch {
    LeaderEpoch(number)
}

/// The current path of an open file.
pub(super) fn path_of(file: &std::fs::File) -> PathBuf {
    std::fs::read_link(format!("/proc/self/fd/{}", std::os::fd::AsRawFd::as_raw_fd(file))).unwrap()
}
