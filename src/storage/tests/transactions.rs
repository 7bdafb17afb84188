//! Random transactions, compared with what a `read_committed` consumer gets, whatever happens to the log meanwhile.

use super::compaction::{LIMITS, clean};
use super::*;
use crate::TransactionRole;
use crate::record::{BatchView, Compacted, EndMarker, RecordAction, TransactionEnd, compact, emptied};
use crate::verify::{Finding, Severity, Verifier, VerifierEvent};
use proptest::prelude::*;
use std::collections::{BTreeMap, HashSet};

const EPOCH: ProducerEpoch = ProducerEpoch(0);
/// The markers of this producer arrive expired, as those that a replica or a mirror copies from a cleaned log.
const COPIED: i64 = 3;

#[derive(Clone, Debug)]
enum Step {
    /// Records with these keys, in a transaction of a producer or in none.
    Write {
        producer: Option<i64>,
        keys: Vec<u8>,
    },
    End {
        producer: i64,
        end: TransactionEnd,
    },
    Clean,
    Trim(u8),
    Stop,
    Kill,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let producer = prop_oneof![1 => Just(None), 3 => (0..4_i64).prop_map(Some)];
    let write =
        (producer, prop::collection::vec(0..12_u8, 1..5)).prop_map(|(producer, keys)| Step::Write { producer, keys });
    let end = prop_oneof![Just(TransactionEnd::Commit), Just(TransactionEnd::Abort)];
    let step = prop_oneof![
        12 => write,
        6 => (0..4_i64, end).prop_map(|(producer, end)| Step::End { producer, end }),
        1 => Just(Step::Clean),
        1 => (0..50_u8).prop_map(Step::Trim),
        1 => Just(Step::Stop),
        1 => Just(Step::Kill),
    ];
    prop::collection::vec(step, 1..150)
}

/// Offset, key and value of a record.
type Found = (i64, u8, i64);

#[derive(Default)]
struct Model {
    committed: Vec<Found>,
    open: BTreeMap<i64, Vec<Found>>,
    sequences: BTreeMap<i64, i32>,
}

/// The records that a `read_committed` consumer gets. It works like the strictest client, librdkafka: a batch counts as aborted if it
/// begins at or after the first offset of an aborted transaction of its producer.
fn read_committed(log: &Log, bytes_max: usize, is_compacted: bool) -> Vec<Found> {
    let positions = log.positions();
    let (mut next, mut all) = (positions.log_start, Vec::new());
    while next < positions.last_stable.offset {
        let read = log.read(next, bytes_max, Bound::LastStable, Minimum::OneBatch).unwrap();
        let mut transactions = read.aborted.into_iter().peekable();
        let mut aborted = HashSet::new();
        let bytes = bytes_of(&read.slice.expect("there is more"));
        let mut rest = &bytes[..];
        while !rest.is_empty() {
            let batch = BatchView::parse(rest).unwrap();
            let info = batch.info();
            while let Some((producer, _)) = transactions.next_if(|(_, first)| *first <= info.base_offset) {
                aborted.insert(producer);
            }
            let marker = EndMarker::read(&batch).unwrap();
            if marker.is_some_and(|marker| marker.end == TransactionEnd::Abort) {
                aborted.remove(&info.producer_id);
            }
            let counts = !(info.attributes.is_control()
                || info.attributes.is_transactional() && aborted.contains(&info.producer_id));
            let mut records = batch.records(1 << 20).unwrap();
            while let Some(record) = records.next_record().filter(|_| counts) {
                let record = record.unwrap();
                let offset = info.base_offset.plus(record.offset_delta.into());
                if offset >= positions.log_start {
                    let value = i64::from_be_bytes(record.value.unwrap().try_into().unwrap());
                    all.push((offset.0, record.key.unwrap()[0], value));
                }
            }
            next = info.next_offset();
            rest = &rest[batch.bytes().len()..];
        }
        assert!(is_compacted || transactions.next().is_none(), "an aborted transaction has no batch in this read");
    }
    all
}

impl Model {
    fn compare(&self, log: &Log, is_compacted: bool) {
        let positions = log.positions();
        let first_open = self.open.values().filter_map(|records| Some(records.first()?.0)).min();
        let stable = first_open.unwrap_or(i64::MAX).max(positions.log_start.0).min(positions.log_end.offset.0);
        assert_eq!(positions.last_stable.offset.0, stable);
        let mut expected: Vec<Found> =
            self.committed.iter().filter(|r| (positions.log_start.0..stable).contains(&r.0)).copied().collect();
        expected.sort_unstable();
        for bytes_max in [150, 400, 1 << 20] {
            let found = read_committed(log, bytes_max, is_compacted);
            if is_compacted {
                let table = |records: &[Found]| -> BTreeMap<u8, i64> {
                    records.iter().map(|(_, key, value)| (*key, *value)).collect()
                };
                assert_eq!(table(&found), table(&expected));
                assert!(found.iter().all(|record| expected.contains(record)), "an aborted record was returned");
            } else {
                assert_eq!(found, expected);
            }
        }
    }
}

fn append_records(log: &Log, model: &mut Model, producer: Option<i64>, keys: &[u8]) {
    let base = log.positions().log_end.offset.0;
    let mut builder = BatchBuilder::new(Offset(0));
    let mut role = TransactionRole::Records;
    if let Some(id) = producer {
        let sequence = model.sequences.entry(id).or_default();
        builder = builder.producer(ProducerId(id), EPOCH, Sequence(*sequence)).transactional();
        *sequence += keys.len() as i32;
        role =
            log.begin_verification(ProducerId(id), EPOCH).map_or(TransactionRole::Records, TransactionRole::Verified);
    }
    let written: Vec<Found> = (base..).zip(keys).map(|(offset, key)| (offset, *key, offset * 3)).collect();
    for (_, key, value) in &written {
        builder.append(NOW, Some(&[*key]), Some(&value.to_be_bytes()), &[]);
    }
    put(log, &builder.build(), role);
    match producer {
        Some(id) => model.open.entry(id).or_default().extend(written),
        None => model.committed.extend(written),
    }
}

fn put(log: &Log, bytes: &Bytes, role: TransactionRole) {
    let mut batch = LeaderBatch::new(&bytes[..], BatchInfo::parse_header(bytes).unwrap());
    batch.role = role;
    let mut batch = [batch];
    let mut appender = log.lock();
    appender.append(&mut batch, NOW).unwrap();
    commit_all(&mut appender);
    assert!(matches!(batch[0].outcome, Outcome::Appended { .. }), "{:?}", batch[0].outcome);
}

fn end(log: &Log, producer: i64, end: TransactionEnd) {
    let marker = EndMarker {
        producer_id: ProducerId(producer),
        producer_epoch: EPOCH,
        end,
        coordinator_epoch: log.positions().log_end.offset.0 as i32,
        needs_new_epoch: false,
    };
    let mut bytes = marker.build(NOW);
    if producer == COPIED && log.config().compaction.is_some() {
        let cleaned = compact(&BatchView::parse(&bytes).unwrap(), Some(NOW), &[RecordAction::RetainTombstone]);
        let Ok(Compacted::Part(expired, _)) = cleaned else { panic!("the marker got no delete horizon") };
        bytes = Bytes::copy_from_slice(&expired);
    }
    put(log, &bytes, TransactionRole::Marker(marker));
}

/// The offsets at which `klamm log verify` reports problems in transaction indexes.
fn index_problems(disk: &Disk) -> Vec<Option<Offset>> {
    disk.format();
    let verifier = Verifier::open(disk.root.path()).unwrap();
    let mut offsets = Vec::new();
    if !disk.directory().exists() {
        return offsets;
    }
    verifier.verify(verifier.partitions().next().unwrap(), &mut |event| {
        if let VerifierEvent::Found(Finding { severity: Severity::Problem, path, offset, .. }) = event
            && path.extension().is_some_and(|ending| ending == "txnindex")
        {
            offsets.push(*offset);
        }
    });
    offsets
}

fn coordinator_epochs(log: &Log) -> Vec<(ProducerId, i32)> {
    let mut epochs = Vec::from_iter(log.producers().iter().map(|producer| (producer.id, producer.coordinator_epoch)));
    epochs.sort_unstable();
    epochs
}

#[test]
fn the_coordinator_epoch_survives_a_kill_and_the_loss_of_the_snapshots() {
    let disk = Disk::new(1 << 20);
    let (directory, log) = open_and_lead(&disk);
    append_records(&log, &mut Model::default(), Some(1), &[0]);
    end(&log, 1, TransactionEnd::Commit);
    // The next coordinator repeats the marker.
    end(&log, 1, TransactionEnd::Commit);
    drop((directory, log));
    let (directory, log) = open_and_lead(&disk);
    assert_eq!(coordinator_epochs(&log), [(ProducerId(1), 2)]);
    directory.close(&[log]).unwrap();
    disk.files(".snapshot").iter().for_each(|path| std::fs::remove_file(path).unwrap());
    assert_eq!(coordinator_epochs(&open_and_lead(&disk).1), [(ProducerId(1), 2)]);
}

fn run(disk: &Disk, steps: &[Step]) {
    let is_compacted = disk.config.compaction.is_some();
    let mut model = Model::default();
    let mut opened = open_and_lead(disk);
    for step in steps {
        let (directory, log) = (&opened.0, &opened.1);
        disk.clock.advance(Duration::from_millis(400));
        match step {
            Step::Write { producer, keys } => append_records(log, &mut model, *producer, keys),
            Step::End { producer, end: how } => {
                end(log, *producer, *how);
                let ended = model.open.remove(producer).unwrap_or_default();
                model.committed.extend(ended.into_iter().filter(|_| *how == TransactionEnd::Commit));
            }
            Step::Clean => {
                clean(disk, directory, log, &LIMITS);
            }
            Step::Trim(share) => {
                let positions = log.positions();
                let kept = positions.high_watermark.offset.0 - positions.log_start.0;
                log.advance_log_start(positions.log_start.plus(kept * i64::from(*share) / 100)).unwrap();
                log.delete_old_segments(disk.clock.now()).unwrap();
                directory.checkpoint(std::slice::from_ref(log)).unwrap();
            }
            Step::Stop => {
                opened.0.close(&[opened.1]).unwrap();
                assert_eq!(index_problems(disk), []);
                opened = open_and_lead(disk);
            }
            Step::Kill => {
                let before = coordinator_epochs(log);
                let log_start = log.positions().log_start;
                drop(opened);
                assert_eq!(index_problems(disk), []);
                opened = open_and_lead(disk);
                if !is_compacted && log_start == Offset::ZERO {
                    assert_eq!(coordinator_epochs(&opened.1), before);
                }
            }
        }
        model.compare(&opened.1, is_compacted);
    }
}

#[test]
fn a_follower_indexes_each_aborted_transaction_of_one_fetch() {
    let (leaders, followers, mut model) = (Disk::new(1 << 20), Disk::new(1 << 20), Model::default());
    let (_first, leader) = open_and_lead(&leaders);
    let (directory, follower) = followers.open();
    for how in [TransactionEnd::Commit, TransactionEnd::Abort, TransactionEnd::Abort] {
        append_records(&leader, &mut model, Some(1), &[0]);
        end(&leader, 1, how);
        model.committed.extend(model.open.remove(&1).unwrap().into_iter().filter(|_| how == TransactionEnd::Commit));
    }
    append_records(&leader, &mut model, Some(1), &[0]);
    let fetched = leader.read(Offset(0), 1 << 20, Bound::LogEnd, Minimum::OneBatch).unwrap();
    follower.lock().append_as_follower(&bytes_of(&fetched.slice.unwrap()), NOW).unwrap();
    commit_all(&mut follower.lock());
    model.compare(&follower, false);

    // The repair of incomplete indexes that troubleshooting.md describes.
    directory.close(&[follower]).unwrap();
    let index = &followers.files(".txnindex")[0];
    let entries = std::fs::read(index).unwrap();
    std::fs::write(index, &entries[..entries.len() / 2]).unwrap();
    assert_eq!(index_problems(&followers), [Some(Offset(5))]);
    std::fs::remove_file(index).unwrap();
    assert_eq!(index_problems(&followers), [Some(Offset(3)), Some(Offset(5))]);
    std::fs::write(index, []).unwrap();
    for name in [".kafka_cleanshutdown", "recovery-point-offset-checkpoint"] {
        std::fs::remove_file(followers.root.path().join(name)).unwrap();
    }
    model.compare(&open_and_lead(&followers).1, false);
}

#[test]
fn the_emptied_last_batch_of_a_producer_keeps_its_marker() {
    for how in [TransactionEnd::Commit, TransactionEnd::Abort] {
        let (disk, mut model) = (Disk::compacted(600), Model::default());
        let (directory, log) = open_and_lead(&disk);
        append_records(&log, &mut model, Some(1), &[0]);
        end(&log, 1, how);
        model.open.clear();
        for _ in 0..3 {
            (0..20).for_each(|_| append_records(&log, &mut model, None, &[0]));
            clean(&disk, &directory, &log, &LIMITS);
            disk.clock.advance(Duration::from_secs(2));
        }
        let read = log.read(Offset(0), 1 << 20, Bound::LogEnd, Minimum::OneBatch).unwrap();
        let batches = whole_batches(&bytes_of(&read.slice.unwrap()));
        assert_eq!((batches[0].base_offset, batches[0].record_count), (Offset(0), 0));
        assert_eq!(contents(&log)[1], (1, 1), "the marker is missing after {how:?}");
        model.compare(&log, true);
    }
}

#[test]
fn an_emptied_batch_without_a_marker_begins_no_transaction_on_a_follower() {
    let (leaders, followers, mut model) = (Disk::new(1 << 20), Disk::new(1 << 20), Model::default());
    let (_first, leader) = open_and_lead(&leaders);
    let (directory, follower) = followers.open();
    append_records(&leader, &mut model, Some(1), &[0]);
    let fetched = leader.read(Offset(0), 1 << 20, Bound::LogEnd, Minimum::OneBatch).unwrap();
    let (header, _) = emptied(&whole_batches(&bytes_of(&fetched.slice.unwrap()))[0]);
    follower.lock().append_as_follower(&header, NOW).unwrap();
    commit_all(&mut follower.lock());
    assert_eq!(follower.positions().last_stable.offset, Offset(1));

    directory.close(&[follower]).unwrap();
    assert_eq!(open_and_lead(&followers).1.positions().last_stable.offset, Offset(1));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 40, ..ProptestConfig::default() })]

    #[test]
    fn consumers_get_only_committed_records(steps in steps(), segment_bytes in prop_oneof![Just(600_u32), Just(4000)]) {
        let mut disk = Disk::new(segment_bytes);
        disk.config.retention = None;
        run(&disk, &steps);
    }

    #[test]
    fn compaction_removes_aborted_records_and_no_others(steps in steps()) {
        run(&Disk::compacted(600), &steps);
    }
}
