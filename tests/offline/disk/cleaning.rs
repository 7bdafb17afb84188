//! Kills and power failures after each change that the log cleaner makes to the disk. The log opens, and reading it from any offset gives
//! the same latest values as the complete history.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use klamm::internal::config::{CleanerLimits, Compaction, LogConfig};
use klamm::internal::record::{BatchBuilder, BatchView};
use klamm::internal::runtime::{Clock, Disk};
use klamm::internal::storage::{Bound, DataDirectory, Log, Minimum, Outcome, Slice};
use klamm::internal::types::{
    LeaderEpoch, Offset, PartitionIndex, ProducerEpoch, ProducerId, Sequence, TimestampMs, TopicId, TopicName,
    TopicPartition,
};
use uuid::Uuid;

use super::image::{self, Crash};
use super::recorder::{Event, Recorder};
use super::workload::{self, BEGIN};
use super::{at_each_point, memory_directory, rounds};
use crate::support::random::{Random, seed};

const EVENTS: usize = 900;
const KEYS: i64 = 12;

/// A record: its key, and its value unless it is a tombstone.
type Written = (Vec<u8>, Option<Vec<u8>>);

fn config() -> LogConfig {
    let compaction = Compaction {
        dirty_millionths_min: 0,
        lag_min: Duration::ZERO,
        lag_max: None,
        tombstone_retention: Duration::from_millis(40),
    };
    LogConfig { compaction: Some(compaction), retention: None, retention_bytes: None, ..workload::config() }
}

fn open(path: &Path, disk: Disk, clock: &Clock) -> (DataDirectory, Arc<Log>) {
    let directory = workload::open_directory(path, disk).expect("the directory opens");
    let partition = TopicPartition { topic: TopicName::new("table").expect("a name"), partition: PartitionIndex(0) };
    let log = directory.open_log(&partition, TopicId(Uuid::from_u128(7)), config(), clock).expect("the log opens");
    let log = Arc::new(log);
    directory.save_boot_record(|| vec![log.clone()]).expect("the disk works");
    (directory, log)
}

/// All records by offset. The other fields are pairs of an event and the offset that was durable or appended from then on.
#[derive(Default)]
struct Ledger {
    records: Vec<Written>,
    durable: Vec<(usize, usize)>,
    appended: Vec<(usize, usize)>,
    cleaned: usize,
}

fn at(known: &[(usize, usize)], event: usize) -> usize {
    known.iter().rev().find(|(since, _)| *since <= event).map_or(0, |(_, end)| *end)
}

fn run_workload(path: &Path, recorder: &Arc<Recorder>, mut random: Random) -> Ledger {
    let clock = Clock::manual(BEGIN);
    let mut ledger = Ledger::default();
    let mut opened = open(path, recorder.disk(), &clock);
    workload::lead(&opened.1, LeaderEpoch(1)).expect("the disk works");
    while recorder.count() < EVENTS {
        clock.advance(Duration::from_millis(random.below(15_u64)));
        let (directory, log) = &opened;
        match random.below(100_u64) {
            0..82 => {
                let sequence = Sequence(ledger.records.len() as i32);
                let mut batch = BatchBuilder::new(Offset(0)).producer(ProducerId(1), ProducerEpoch(0), sequence);
                for _ in 0..1 + random.below(4_u64) {
                    let key = format!("key {}", random.below(KEYS)).into_bytes();
                    let value = (!random.one_in(4)).then(|| random.bytes(1 + random.clone().below(200)));
                    batch.append(clock.now(), Some(&key), value.as_deref(), &[]);
                    ledger.records.push((key, value));
                }
                let outcomes = workload::append(log, &[batch.build()], clock.now()).0;
                assert!(matches!(outcomes[0], Outcome::Appended { .. }), "{outcomes:?}");
                ledger.appended.push((recorder.count(), ledger.records.len()));
            }
            82..92 => {
                let place = log.flush_and_move_recovery_point().expect("the disk works");
                ledger.durable.push((recorder.count(), place.offset.0 as usize));
                let durable = log.prepare_compaction();
                directory.checkpoint(std::slice::from_ref(log)).expect("the disk works");
                let key_memory_bytes = if random.one_in(3) { 1 } else { 1 << 20 };
                let limits = CleanerLimits { key_memory_bytes, key_load_percent_max: 90, bytes_per_second_max: None };
                let cleaned = log.clean(durable, &limits, clock.now()).expect("the disk works");
                ledger.cleaned +=
                    usize::from(cleaned.is_some_and(|cleaned| cleaned.bytes_after < cleaned.bytes_before));
            }
            92..95 => directory.checkpoint(std::slice::from_ref(log)).expect("the disk works"),
            95..98 => drop(log.delete_due(clock.now()).expect("the disk works")),
            _ => {
                drop(opened);
                opened = open(path, recorder.disk(), &clock);
                workload::lead(&opened.1, LeaderEpoch(1)).expect("the disk works");
            }
        }
    }
    ledger
}

/// Reads all records from an offset on.
fn read(log: &Log, from: i64) -> Vec<(i64, Written)> {
    let (mut next, end, mut found) = (Offset(from), log.positions().log_end.offset, Vec::new());
    while next < end {
        let read = log.read(next, 1, Bound::LogEnd, Minimum::OneBatch).expect("the log can be read");
        let mut bytes = Vec::new();
        match read.slice.expect("there is a batch below the end") {
            Slice::Memory(mapped) => bytes.extend_from_slice(&mapped),
            Slice::File(slice) => slice.read_into(&mut bytes).expect("the file can be read"),
        }
        let batch = BatchView::parse(&bytes).expect("a whole batch");
        assert!(batch.verify_crc(), "the batch at {next} is intact");
        let mut records = batch.records(1 << 20).expect("the records can be read");
        while let Some(record) = records.next_record() {
            let record = record.expect("the record can be read");
            let offset = batch.info().base_offset.0 + i64::from(record.offset_delta);
            let key = record.key.expect("each record has a key").to_vec();
            found.push((offset, (key, record.value.map(<[u8]>::to_vec))));
        }
        next = batch.info().next_offset();
    }
    found.retain(|(offset, _)| *offset >= from);
    found
}

fn table<'a>(records: impl Iterator<Item = &'a Written>) -> BTreeMap<&'a [u8], &'a [u8]> {
    let mut table = BTreeMap::new();
    for (key, value) in records {
        match value {
            Some(value) => drop(table.insert(&**key, &**value)),
            None => drop(table.remove(&**key)),
        }
    }
    table
}

fn check(ledger: &Ledger, event: usize, crash: Crash, path: &Path, disk: Disk) {
    let clock = Clock::manual(TimestampMs(BEGIN.0 + 10_000));
    let (directory, log) = open(path, disk, &clock);
    workload::lead(&log, LeaderEpoch(2)).expect("the disk works");
    let end = log.positions().log_end.offset.0 as usize;
    let guaranteed = if crash == Crash::Kill { at(&ledger.appended, event) } else { at(&ledger.durable, event) };
    assert!(end >= guaranteed, "records up to {guaranteed} must exist, but the log ends at {end}");
    for from in [0, end / 3, end / 2] {
        let found = read(&log, from as i64);
        assert!(
            found.iter().all(|(offset, record)| ledger.records[*offset as usize] == *record),
            "a record was changed"
        );
        assert!(found.is_sorted_by_key(|(offset, _)| *offset));
        let (found, written) = (table(found.iter().map(|(_, record)| record)), table(ledger.records[from..end].iter()));
        assert_eq!(found, written, "from {from} to {end}");
    }
    // The log can be compacted again.
    log.flush_and_move_recovery_point().expect("the disk works");
    let durable = log.prepare_compaction();
    directory.checkpoint(std::slice::from_ref(&log)).expect("the disk works");
    let limits = CleanerLimits { key_memory_bytes: 1 << 20, key_load_percent_max: 90, bytes_per_second_max: None };
    log.clean(durable, &limits, clock.now()).expect("the disk works");
    let found = read(&log, 0);
    assert_eq!(
        table(found.iter().map(|(_, record)| record)),
        table(ledger.records[..end].iter()),
        "after another compaction"
    );
    directory.close(&[log]).expect("the directory closes cleanly");
}

#[test]
fn a_compacted_log_survives_kills_and_power_failures_after_each_change() {
    let seed = seed();
    let root = tempfile::tempdir_in(memory_directory()).expect("a temporary directory can be made");
    let recorder = Recorder::new(root.path());
    let ledger = run_workload(root.path(), &recorder, Random::new(seed, 0));
    let events = recorder.take();
    assert!(ledger.cleaned > 3, "only {} runs of the cleaner removed records", ledger.cleaned);
    let rounds = rounds(1);
    at_each_point(events.len(), seed, |at| {
        (0..rounds).for_each(|round| check_crashes(&ledger, &events, at, seed, (at * rounds + round) as u64));
    });
    println!("{} changes, {} runs of the cleaner, {} records", events.len(), ledger.cleaned, ledger.records.len());
}

fn check_crashes(ledger: &Ledger, events: &[Event], at: usize, seed: u64, stream: u64) {
    for crash in [Crash::Kill, Crash::PowerCut] {
        let mut random = Random::new(seed, 1 + 2 * stream + u64::from(crash == Crash::PowerCut));
        let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
            let image = tempfile::tempdir_in(memory_directory()).expect("a temporary directory can be made");
            image::make(&events[..at], events.get(at), crash, &mut random, image.path());
            if !random.one_in(3) {
                return check(ledger, at, crash, image.path(), Disk::system());
            }
            // Also crash during the recovery, which completes the replacement of segments.
            let recorder = Recorder::new(image.path());
            let initial = recorder.count();
            check(ledger, at, crash, image.path(), recorder.disk());
            let events = recorder.take();
            let later = initial + random.below(events.len() - initial + 1);
            let second = tempfile::tempdir_in(memory_directory()).expect("a temporary directory can be made");
            image::make(&events[..later], events.get(later), crash, &mut random, second.path());
            check(ledger, at, crash, second.path(), Disk::system());
        }));
        if let Err(panic) = result {
            println!("KLAMM_TEST_POINT={at}: {crash:?}");
            std::panic::resume_unwind(panic);
        }
    }
}
