//! A reproducible workload of several logs on a recorded disk, with a history of what must survive a crash.
//!
//! Batches are idempotent, small and all different; some belong to transactions. Segments are small, so that there are many. Each entry of
//! the history holds from a certain event on, and a later crash must not violate it.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use klamm::internal::config::LogConfig;
use klamm::internal::record::{BatchBuilder, BatchInfo, BatchView, EndMarker, TransactionEnd};
use klamm::internal::runtime::{Clock, Disk};
use klamm::internal::storage::{
    AppendError, DataDirectory, LeaderBatch, Log, Outcome, Position, TransactionRole, Tuning,
};
use klamm::internal::types::{
    BrokerId, LeaderEpoch, Offset, PartitionIndex, ProducerEpoch, ProducerId, Sequence, TimestampMs, TopicId,
    TopicName, TopicPartition,
};

use uuid::Uuid;

use super::recorder::Recorder;
use crate::support::random::Random;

/// 2026-11-24.
pub const BEGIN: TimestampMs = TimestampMs(1_795_500_000_000);
const PRODUCERS: i64 = 2;
/// Transactional producers; their IDs follow those of the others.
const TRANSACTORS: i64 = 2;
const WRITERS: i64 = PRODUCERS + TRANSACTORS;
const SEGMENT_BYTES: u32 = 6_000;

/// The configuration of all logs.
pub fn config() -> LogConfig {
    LogConfig {
        segment_bytes: SEGMENT_BYTES,
        index_interval_bytes: 512,
        retention: None,
        retention_bytes: Some(40_000),
        file_delete_delay: Duration::from_millis(50),
        ..LogConfig::default()
    }
}

/// Thresholds at which even small segments are memory-mapped.
pub fn tuning() -> Tuning {
    Tuning {
        map_from_bytes: 1_000,
        map_below_bytes: 700,
        map_from_appends: 1,
        fill_bytes: 100,
        recovery_bytes_max: 15_000,
        journal_file_bytes_max: 24 << 10,
        journal_below_bytes: 3_000,
        ..Tuning::default()
    }
}

/// Opens the directory, on a disk.
pub fn open_directory(path: &Path, disk: Disk) -> Result<DataDirectory, klamm::internal::storage::Error> {
    DataDirectory::open_on(disk, path, BrokerId(1), tuning())
}

/// The history of a topic's only partition, from its creation to its deletion.
#[derive(Debug)]
pub struct PartitionHistory {
    pub partition: TopicPartition,
    pub id: TopicId,
    /// The number of events when the log was created. Before that, the partition does not exist for anyone.
    pub created: usize,
    /// The number of events when its deletion started.
    pub removed: Option<usize>,
    /// All appended batches, by offset.
    pub batches: Vec<Written>,
    /// Possible log start offsets, each from an event on.
    pub starts: Vec<(usize, Offset)>,
    /// Durable offsets, each from an event on.
    pub durable: Vec<(usize, Offset)>,
    /// The same for the records that were synced in their segments before a checkpoint.
    pub proven: Vec<(usize, Offset)>,
    /// The log is offline after a disk error.
    pub is_offline: bool,
    /// The next sequence of each producer.
    next: [i32; WRITERS as usize],
}

/// A batch in a log.
#[derive(Clone, Debug)]
pub struct Written {
    pub base: Offset,
    pub info: BatchInfo,
    pub bytes: Bytes,
    /// The numbers of events before and after the append.
    pub began: usize,
    pub done: usize,
}

impl Written {
    /// The offset after the batch.
    pub fn end(&self) -> Offset {
        Offset(self.base.0 + i64::from(self.info.last_offset_delta) + 1)
    }
}

impl PartitionHistory {
    /// The offset up to which records are durable after the first `at` events.
    pub fn durable_at(&self, at: usize) -> Offset {
        self.durable.iter().rev().find(|(since, _)| *since <= at).map_or(Offset::ZERO, |(_, end)| *end)
    }

    /// The offset below which a hole cannot pass for an unfinished write after the first `at` events.
    pub fn proven_at(&self, at: usize) -> Offset {
        self.proven.iter().rev().find(|(since, _)| *since <= at).map_or(Offset::ZERO, |(_, end)| *end)
    }

    /// The highest possible log start offset after the first `at` events.
    pub fn start_at(&self, at: usize) -> Offset {
        self.starts.iter().rev().find(|(since, _)| *since <= at).map_or(Offset::ZERO, |(_, start)| *start)
    }

    /// The highest log start offset so far.
    pub fn largest_start_at(&self, at: usize) -> Offset {
        self.starts.iter().filter(|(since, _)| *since <= at).map(|(_, start)| *start).max().unwrap_or(Offset::ZERO)
    }

    /// The log end offset in the process.
    pub fn appended_at(&self, at: usize) -> Offset {
        self.batches.iter().rev().find(|batch| batch.done <= at).map_or(Offset::ZERO, Written::end)
    }

    pub fn exists_at(&self, at: usize) -> bool {
        self.created <= at && self.removed.is_none_or(|removed| at < removed)
    }

    /// The next batch of this producer.
    fn next_batch(&mut self, producer: i64, now: TimestampMs, random: &mut Random) -> Bytes {
        let records = 1 + random.below(3_i32);
        let sequence = self.next[producer as usize];
        let mut builder =
            BatchBuilder::new(Offset(0)).producer(ProducerId(producer), ProducerEpoch(0), Sequence(sequence));
        if producer >= PRODUCERS {
            builder = builder.transactional();
        }
        for record in 0..records {
            let bytes = if random.one_in(8) { 1_500 } else { 150 };
            let mut value = format!("{}/{producer}/{}/", self.id, sequence + record).into_bytes();
            value.extend(random.bytes(1 + random.clone().below(bytes)));
            builder.append(TimestampMs(now.0 + i64::from(record)), None, Some(&value), &[]);
        }
        self.next[producer as usize] += records;
        builder.build()
    }
}

/// Whether a workload tolerates disk errors.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskErrors {
    /// An error fails the test.
    Unexpected,
    /// Failed operations are retried later, and offline logs are left alone.
    Expected,
    /// Only syncs fail. If that takes a log offline, the process is killed and started again.
    Restarted,
}

/// The open logs, and the history of all logs.
pub struct Workload {
    pub histories: Vec<PartitionHistory>,
    disks: DiskErrors,
    /// A partition whose creation failed and will be retried.
    not_created: Option<PartitionHistory>,
    path: PathBuf,
    recorder: Arc<Recorder>,
    disk: Disk,
    clock: Clock,
    random: Random,
    directory: Option<DataDirectory>,
    /// Keyed by the index in `histories`.
    logs: BTreeMap<usize, Arc<Log>>,
    epoch: i32,
}

impl Workload {
    /// Creates a workload in a directory that `recorder` watches, on `disk`.
    pub fn new(path: &Path, recorder: &Arc<Recorder>, disk: Disk, disks: DiskErrors, seed: u64) -> Workload {
        Workload {
            histories: Vec::new(),
            disks,
            not_created: None,
            path: path.to_owned(),
            recorder: recorder.clone(),
            disk,
            clock: Clock::manual(BEGIN),
            random: Random::new(seed, 0),
            directory: None,
            logs: BTreeMap::new(),
            epoch: 0,
        }
    }

    /// Runs until this many events are recorded, and returns the histories.
    pub fn run(mut self, events: usize) -> Vec<PartitionHistory> {
        while self.recorder.count() < events {
            self.step();
        }
        self.histories
    }

    /// Runs this many steps, and returns the histories.
    pub fn take_steps(mut self, steps: usize) -> Vec<PartitionHistory> {
        (0..steps).for_each(|_| self.step());
        self.histories
    }

    /// The same, but ends with a checkpoint, as a broker does before it acknowledges a deletion of records.
    pub fn take_steps_and_checkpoint(mut self, steps: usize) -> Vec<PartitionHistory> {
        (0..steps).for_each(|_| self.step());
        self.checkpoint();
        self.histories
    }

    /// Returns the result of an operation, or `None` after a tolerated error. If the error took the log offline, the workload stops using
    /// it.
    fn tolerate<T, E: Display>(&mut self, place: Option<usize>, result: Result<T, E>) -> Option<T> {
        if let Some(place) = place
            && self.logs.get(&place).is_some_and(|log| log.is_offline())
        {
            self.logs.remove(&place);
            self.histories[place].is_offline = true;
        }
        match result {
            Ok(done) => Some(done),
            Err(refused) => {
                assert_ne!(self.disks, DiskErrors::Unexpected, "{refused}");
                None
            }
        }
    }

    fn step(&mut self) {
        self.clock.advance(Duration::from_millis(1 + self.random.below(20_u64)));
        if self.directory.is_none() {
            return self.open();
        }
        if self.disks == DiskErrors::Restarted && self.histories.iter().any(|history| history.is_offline) {
            self.histories.iter_mut().for_each(|history| history.is_offline = false);
            return self.reopen(Stop::Kill);
        }
        match self.random.below(125_u64) {
            0..54 => self.append(),
            54..64 => self.with_a_log(Self::end_transaction),
            64..74 => self.with_a_log(Self::flush),
            74..81 => self.with_a_log(Self::move_recovery_point),
            81..84 => self.checkpoint(),
            84..87 => self.with_a_log(Self::delete_old_segments),
            87..89 => self.with_a_log(Self::advance_log_start),
            89..92 => self.delete_due(),
            92..93 => self.reopen(Stop::Clean),
            93..94 => self.reopen(Stop::Kill),
            94..98 => self.create(),
            98..100 => self.remove(),
            100..123 => self.round(),
            _ => self.seal(),
        }
    }

    fn open(&mut self) {
        let opened = open_directory(&self.path, self.disk.clone());
        let Some(directory) = self.tolerate(None, opened) else { return };
        for place in 0..self.histories.len() {
            let history = &self.histories[place];
            if history.removed.is_some() || history.is_offline {
                continue;
            }
            let end = history.appended_at(usize::MAX);
            let opened = open_log(&directory, history, &self.clock);
            let Some(log) = self.tolerate(None, opened) else {
                self.histories[place].is_offline = true;
                continue;
            };
            assert!(log.positions().log_end.offset == end || self.disks == DiskErrors::Expected, "{end} was appended");
            self.logs.insert(place, Arc::new(log));
        }
        let running = directory.save_boot_record(|| self.logs.values().cloned().collect());
        self.tolerate(None, running);
        self.directory = Some(directory);
        self.begin_epoch();
    }

    /// Starts a new leader epoch for all logs.
    fn begin_epoch(&mut self) {
        self.epoch += 1;
        for (place, log) in self.logs.clone() {
            let led = lead(&log, LeaderEpoch(self.epoch));
            self.tolerate(Some(place), led);
        }
    }

    fn create(&mut self) {
        if let Some(history) = self.not_created.take() {
            return self.make(history);
        }
        let names = ["orders", "payments", "returns"];
        let name = TopicName::new(names[self.random.below(names.len())]).expect("the name is valid");
        if self.histories.iter().any(|history| history.removed.is_none() && history.partition.topic == name) {
            return;
        }
        let partition = TopicPartition { topic: name, partition: PartitionIndex(0) };
        let id = u128::from(self.random.next()) << 64 | u128::from(self.random.next());
        self.make(PartitionHistory {
            partition,
            id: TopicId(Uuid::from_u128(id)),
            created: usize::MAX,
            removed: None,
            batches: Vec::new(),
            starts: Vec::new(),
            durable: Vec::new(),
            proven: Vec::new(),
            is_offline: false,
            next: [0; WRITERS as usize],
        });
    }

    fn make(&mut self, mut history: PartitionHistory) {
        let directory = self.directory.as_ref().expect("the directory is open");
        let made = open_log(directory, &history, &self.clock);
        let Some(log) = self.tolerate(None, made) else {
            self.not_created = Some(history);
            return;
        };
        history.created = self.recorder.count();
        self.logs.insert(self.histories.len(), Arc::new(log));
        self.histories.push(history);
        self.begin_epoch();
    }

    fn remove(&mut self) {
        if self.logs.len() < 3 {
            return;
        }
        let places: Vec<usize> = self.logs.keys().copied().collect();
        let place = *self.random.pick(&places);
        self.histories[place].removed = Some(self.recorder.count());
        let log = self.logs.remove(&place).expect("the log exists");
        let directory = self.directory.as_ref().expect("the directory is open");
        // As the partition manager does, before a new topic can take the name.
        let removed = directory.remove_log(&log).and_then(|()| directory.sync_removals());
        if self.tolerate(None, removed).is_none() {
            // The directory may remain, like that of a topic missing from the metadata.
            self.reopen(Stop::Kill);
        }
    }

    fn with_a_log(&mut self, act: fn(&mut Workload, usize, &Log)) {
        let places: Vec<usize> = self.logs.keys().copied().collect();
        if !places.is_empty() {
            let place = *self.random.pick(&places);
            let log = self.logs[&place].clone();
            act(self, place, &log);
        }
    }

    fn append(&mut self) {
        if self.logs.is_empty() {
            return self.create();
        }
        self.with_a_log(|workload, place, log| {
            let now = workload.clock.now();
            let count = 1 + workload.random.below(3_usize);
            let batches: Vec<Bytes> = (0..count)
                .map(|_| {
                    let producer = workload.random.below(WRITERS);
                    workload.histories[place].next_batch(producer, now, &mut workload.random)
                })
                .collect();
            workload.put(place, log, batches);
        });
    }

    fn end_transaction(&mut self, place: usize, log: &Log) {
        let marker = EndMarker {
            producer_id: ProducerId(PRODUCERS + self.random.below(TRANSACTORS)),
            producer_epoch: ProducerEpoch(0),
            end: if self.random.one_in(2) { TransactionEnd::Commit } else { TransactionEnd::Abort },
            coordinator_epoch: 0,
            needs_new_epoch: false,
        };
        self.put(place, log, vec![marker.build(self.clock.now())]);
    }

    fn put(&mut self, place: usize, log: &Log, batches: Vec<Bytes>) {
        let began = self.recorder.count();
        let (outcomes, appended) = append(log, &batches, self.clock.now());
        let done = self.recorder.count();
        let history = &mut self.histories[place];
        let mut end = history.appended_at(usize::MAX);
        for (bytes, outcome) in batches.into_iter().zip(outcomes) {
            let info = BatchInfo::parse_header(&bytes).expect("the bytes are a batch");
            let written = match outcome {
                Outcome::Appended { base_offset: base, .. } => Written { base, info, bytes, began, done },
                // Part of the batch, or all of it, may be in the file.
                Outcome::Pending => Written { base: end, info, bytes, began, done: usize::MAX },
                other => panic!("{other:?}"),
            };
            end = written.end();
            let is_stored = written.done != usize::MAX;
            if is_stored || log.is_offline() {
                history.batches.push(written);
            } else if !info.attributes.is_control() {
                // The batch was not stored: the next one reuses its sequences.
                let producer = info.producer_id.0 as usize;
                history.next[producer] = history.next[producer].min(info.base_sequence.0);
            }
        }
        self.tolerate(Some(place), appended);
    }

    fn flush(&mut self, place: usize, log: &Log) {
        let flushed = log.flush();
        if let Some(Position { offset, .. }) = self.tolerate(Some(place), flushed) {
            self.histories[place].durable.push((self.recorder.count(), offset));
        }
    }

    /// Makes all logs durable as a broker does: through the journal, or else in place.
    fn round(&mut self) {
        let journal = self.directory.as_ref().and_then(DataDirectory::journal).expect("the directory has a journal");
        let logs = self.logs.clone();
        let durable = journal.sync(&logs.values().collect::<Vec<_>>());
        let at = self.recorder.count();
        for ((place, log), durable) in logs.iter().zip(durable) {
            match durable {
                Some(position) => self.histories[*place].durable.push((at, position.offset)),
                None => self.flush(*place, log),
            }
        }
        if journal.needs_room() {
            self.tolerate(None, journal.make_room());
            // Its syncs may have taken logs offline.
            logs.keys().for_each(|place| _ = self.tolerate(Some(*place), Ok::<(), &str>(())));
        }
    }

    fn seal(&self) {
        self.directory.as_ref().and_then(DataDirectory::journal).expect("the directory has a journal").seal();
    }

    fn move_recovery_point(&mut self, place: usize, log: &Log) {
        let flushed = log.flush_and_move_recovery_point();
        if let Some(Position { offset, .. }) = self.tolerate(Some(place), flushed) {
            self.histories[place].durable.push((self.recorder.count(), offset));
        }
    }

    fn checkpoint(&mut self) {
        let logs: Vec<Arc<Log>> = self.logs.values().cloned().collect();
        let written = self.directory.as_ref().expect("the directory is open").checkpoint(&logs);
        if written.is_ok() {
            for (place, log) in &self.logs {
                self.histories[*place].proven.push((self.recorder.count(), log.synced()));
            }
        }
        self.tolerate(None, written);
    }

    fn delete_old_segments(&mut self, place: usize, log: &Log) {
        // Before the deletion, so that the start is valid for a crash during it. Batches above it are never deleted.
        let began = self.recorder.count();
        let deleted = log.delete_old_segments(self.clock.now());
        self.histories[place].starts.push((began, log.positions().log_start));
        self.tolerate(Some(place), deleted);
    }

    fn advance_log_start(&mut self, place: usize, log: &Log) {
        let positions = log.positions();
        let to =
            Offset(positions.log_start.0 + self.random.below(1 + positions.log_end.offset.0 - positions.log_start.0));
        self.histories[place].starts.push((self.recorder.count(), to));
        let advanced = log.advance_log_start(to);
        self.tolerate(Some(place), advanced);
    }

    fn delete_due(&mut self) {
        let now = self.clock.now();
        for (place, log) in self.logs.clone() {
            self.tolerate(Some(place), log.delete_due(now));
        }
        let deleted = self.directory.as_ref().expect("the directory is open").delete_due(now);
        self.tolerate(None, deleted);
        self.erase_from_journal();
    }

    fn erase_from_journal(&mut self) {
        let journal = self.directory.as_ref().and_then(DataDirectory::journal).expect("the directory has a journal");
        self.tolerate(None, journal.erase());
        // Its syncs may have taken logs offline.
        self.logs.clone().keys().for_each(|place| _ = self.tolerate(Some(*place), Ok::<(), &str>(())));
    }

    fn reopen(&mut self, stop: Stop) {
        let directory = self.directory.take().expect("the directory is open");
        let logs: Vec<Arc<Log>> = std::mem::take(&mut self.logs).into_values().collect();
        match stop {
            Stop::Clean => {
                let closed = directory.close(&logs);
                let at = self.recorder.count();
                if self.tolerate(None, closed).is_some() {
                    for history in
                        self.histories.iter_mut().filter(|history| history.removed.is_none() && !history.is_offline)
                    {
                        history.durable.push((at, history.appended_at(usize::MAX)));
                    }
                }
            }
            Stop::Kill => drop((logs, directory)),
        }
        self.open();
    }
}

enum Stop {
    Clean,
    Kill,
}

/// Opens the log of a partition.
pub fn open_log(
    directory: &DataDirectory,
    history: &PartitionHistory,
    clock: &Clock,
) -> Result<Log, klamm::internal::storage::Error> {
    directory.open_log_lazily(&history.partition, history.id, config().into(), clock)
}

/// Starts a leader epoch and makes all records readable.
pub fn lead(log: &Log, epoch: LeaderEpoch) -> Result<(), klamm::internal::storage::Error> {
    let mut appender = log.lock();
    appender.assign_epoch(epoch)?;
    let log_end = appender.positions().log_end.offset;
    appender.set_high_watermark(log_end).expect("the offset is in the log");
    Ok(())
}

/// The role of a batch in a transaction. The coordinator always agrees with the producer.
fn role(log: &Log, batch: &BatchView<'_>) -> TransactionRole {
    let info = batch.info();
    match EndMarker::read(batch).expect("the marker can be read") {
        Some(marker) => TransactionRole::Marker(marker),
        None if info.attributes.is_transactional() => log
            .begin_verification(info.producer_id, info.producer_epoch)
            .map_or(TransactionRole::Records, TransactionRole::Verified),
        None => TransactionRole::Records,
    }
}

/// Appends batches and makes them readable. Returns the outcome of each batch and the result of the append.
pub fn append(log: &Log, batches: &[Bytes], now: TimestampMs) -> (Vec<Outcome>, Result<(), AppendError>) {
    let mut batches: Vec<LeaderBatch<'_>> = (batches.iter())
        .map(|bytes| {
            let view = BatchView::parse(bytes).expect("the bytes are a batch");
            let mut batch = LeaderBatch::new(&bytes[..], *view.info());
            batch.role = role(log, &view);
            batch
        })
        .collect();
    let mut appender = log.lock();
    let appended = appender.append(&mut batches, now);
    let log_end = appender.positions().log_end.offset;
    appender.set_high_watermark(log_end).expect("the offset is in the log");
    (batches.iter().map(|batch| batch.outcome).collect(), appended)
}
