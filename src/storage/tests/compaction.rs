//! Compacted logs: random operations, compared with a model of the records that must remain, and single cases.

use super::*;
use crate::cleaner::CompactionResult;
use crate::config::CleanerLimits;
use crate::record::{BatchView, Compression};
use proptest::prelude::*;
use std::collections::BTreeMap;

pub(crate) const LIMITS: CleanerLimits =
    CleanerLimits { key_memory_bytes: 1 << 20, key_load_percent_max: 90, bytes_per_second_max: None };
/// The retention of tombstones in [`Disk::compacted`].
const RETENTION_MS: i64 = 1000;

fn compacted(segment_bytes: u32) -> Disk {
    let mut disk = Disk::compacted(segment_bytes);
    disk.config.index_interval_bytes = 200;
    disk
}

/// A record as a reader gets it: offset, timestamp, key, value.
type Found = (i64, i64, Option<Vec<u8>>, Option<Vec<u8>>);

fn records_from(log: &Log, from: Offset) -> Vec<Found> {
    let (mut next, mut all) = (from, Vec::new());
    while next < log.positions().log_end.offset {
        let read = log.read(next, 3000, Bound::LogEnd, Minimum::OneBatch).unwrap();
        // During the read, the cleaner may have removed all records below the end that it began with.
        if read.slice.is_none() && read.positions.log_end.offset < log.positions().log_end.offset {
            continue;
        }
        let bytes = bytes_of(&read.slice.expect("each segment ends with a batch"));
        let mut rest = &bytes[..];
        while !rest.is_empty() {
            let view = BatchView::parse(rest).unwrap();
            assert!(view.verify_crc());
            let (info, mut records) = (view.info(), view.records(1 << 20).unwrap());
            while let Some(record) = records.next_record() {
                let record = record.unwrap();
                let offset = info.base_offset.0 + i64::from(record.offset_delta);
                let (key, value) = (record.key.map(<[u8]>::to_vec), record.value.map(<[u8]>::to_vec));
                if offset >= from.0 {
                    all.push((offset, record.timestamp(info).0, key, value));
                }
            }
            assert!(info.next_offset() > next, "each read makes progress");
            next = info.next_offset();
            rest = &rest[view.bytes().len()..];
        }
    }
    all
}

/// The table that a reader builds from the records: the latest value of each key.
fn table<'a>(records: impl Iterator<Item = &'a Found>) -> BTreeMap<Vec<u8>, Vec<u8>> {
    let mut table = BTreeMap::new();
    for (_, _, key, value) in records {
        match (key, value) {
            (Some(key), Some(value)) => drop(table.insert(key.clone(), value.clone())),
            (Some(key), None) => drop(table.remove(key)),
            (None, _) => {}
        }
    }
    table
}

pub(crate) fn clean(
    disk: &Disk,
    directory: &DataDirectory,
    log: &Arc<Log>,
    limits: &CleanerLimits,
) -> Option<CompactionResult> {
    log.flush_and_move_recovery_point().unwrap();
    let durable = log.prepare_compaction();
    directory.checkpoint(std::slice::from_ref(log)).unwrap();
    let cleaned = log.clean(durable, limits, disk.clock.now()).unwrap();
    directory.checkpoint(std::slice::from_ref(log)).unwrap();
    cleaned
}

#[derive(Clone, Debug)]
enum Step {
    /// Records with small keys, with or without values, from an idempotent producer or without one.
    Append {
        codec: usize,
        producer: Option<i64>,
        records: Vec<(Option<u8>, Option<u8>)>,
    },
    /// A cleaning round, after a pause, with memory for few or for many keys.
    Clean {
        few_keys: bool,
        later_ms: i64,
    },
    Stop,
    Kill,
    Trim(u8),
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let key = prop_oneof![30 => (0..40_u8).prop_map(Some), 1 => Just(None)];
    let value = prop_oneof![4 => any::<u8>().prop_map(Some), 1 => Just(None)];
    let records = prop::collection::vec((key, value), 1..8);
    let producer = prop_oneof![2 => Just(None), 1 => (0..3_i64).prop_map(Some)];
    let append = (0..5_usize, producer, records).prop_map(|(codec, producer, records)| Step::Append {
        codec,
        producer,
        records,
    });
    let step = prop_oneof![
        20 => append,
        3 => (any::<bool>(), 0..800_i64).prop_map(|(few_keys, later_ms)| Step::Clean { few_keys, later_ms }),
        1 => Just(Step::Stop),
        1 => Just(Step::Kill),
        1 => (0..60_u8).prop_map(Step::Trim),
    ];
    prop::collection::vec(step, 1..120)
}

/// A batch, and the records that remain of it.
struct Written {
    end: i64,
    records: Vec<Found>,
    horizon: Option<i64>,
}

#[derive(Default)]
struct Model {
    batches: Vec<Written>,
    /// All records that were ever written.
    history: Vec<Found>,
    log_start: i64,
    sequences: BTreeMap<i64, i32>,
}

impl Model {
    fn log_end(&self) -> i64 {
        self.batches.last().map_or(0, |b| b.end)
    }

    /// A round that ends at `to` removes records that a later one below `to` has replaced, and tombstones whose delete horizon has passed.
    fn clean(&mut self, to: i64, now: i64) {
        let newest: BTreeMap<Vec<u8>, i64> =
            self.history.iter().filter(|r| r.0 < to).filter_map(|r| Some((r.2.clone()?, r.0))).collect();
        for batch in &mut self.batches {
            let are_gone = batch.horizon.is_some_and(|horizon| horizon <= now);
            batch.records.retain(|(offset, _, key, value)| {
                *offset >= to
                    || key.as_ref().is_some_and(|key| newest[key] <= *offset && (value.is_some() || !are_gone))
            });
            if batch.end <= to && batch.records.iter().any(|r| r.3.is_none()) {
                batch.horizon.get_or_insert(now + RETENTION_MS);
            }
        }
    }

    fn compare(&self, log: &Log) {
        crate::damage::tests::check_all(log);
        assert_eq!(log.damage(), []);
        let positions = log.positions();
        assert_eq!((positions.log_start.0, positions.log_end.offset.0), (self.log_start, self.log_end()));
        let expected: Vec<Found> =
            self.batches.iter().flat_map(|b| &b.records).filter(|r| r.0 >= self.log_start).cloned().collect();
        assert_eq!(records_from(log, positions.log_start), expected);
        for from in (self.log_start..=self.log_end()).step_by(7) {
            let found = records_from(log, Offset(from));
            assert_eq!(table(found.iter()), table(self.history.iter().filter(|r| r.0 >= from)), "from {from}");
        }
        for time in expected.iter().map(|r| r.1).step_by(5) {
            let first = expected.iter().find(|r| r.1 >= time).map(|r| (r.0, r.1));
            let found = log.offset_for_timestamp(TimestampMs(time), Bound::LogEnd).unwrap();
            assert_eq!(found.map(|f| (f.offset.0, f.timestamp.0)), first, "first record since {time}");
        }
    }
}

fn run(disk: &Disk, steps: &[Step]) {
    const CODECS: [Compression; 5] =
        [Compression::None, Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd];
    let mut model = Model::default();
    let mut opened = open_and_lead(disk);
    for step in steps {
        let log = &opened.1;
        disk.clock.advance(Duration::from_millis(3));
        match step {
            Step::Append { codec, producer, records } => {
                let mut builder = BatchBuilder::new(Offset(0)).compression(CODECS[*codec]);
                if let Some(id) = producer {
                    let sequence = model.sequences.entry(*id).or_default();
                    builder = builder.producer(ProducerId(*id), ProducerEpoch(0), Sequence(*sequence));
                    *sequence += records.len() as i32;
                }
                let (base, now) = (model.log_end(), disk.clock.now().0);
                let mut written = Vec::new();
                for (i, (key, value)) in records.iter().enumerate() {
                    let key = key.map(|key| format!("key {key}").into_bytes());
                    let value = value.map(|value| vec![value; usize::from(value)]);
                    // Timestamps do not always rise.
                    let time = now - i64::from(value.as_ref().map_or(0, |v| v.len() as i32 % 5));
                    builder.append(TimestampMs(time), key.as_deref(), value.as_deref(), &[("h", None)]);
                    written.push((base + i as i64, time, key, value));
                }
                assert_eq!(append(log, &[builder.build()]), [appended(base)]);
                model.history.extend(written.iter().cloned());
                model.batches.push(Written { end: base + written.len() as i64, records: written, horizon: None });
            }
            Step::Clean { few_keys, later_ms } => {
                disk.clock.advance(Duration::from_millis(*later_ms as u64));
                let limits = CleanerLimits { key_memory_bytes: if *few_keys { 1 } else { 1 << 20 }, ..LIMITS };
                let held = log.segments.load_full();
                let before: Vec<_> = held.iter().map(|s| s.base_offset).collect();
                if let Some(cleaned) = clean(disk, &opened.0, log, &limits) {
                    model.clean(cleaned.to.0, disk.clock.now().0);
                }
                model.compare(log);
                assert!(log.segments.load().iter().all(|s| before.contains(&s.base_offset)));
            }
            Step::Trim(share) => {
                let to = model.log_start + (model.log_end() - model.log_start) * i64::from(*share) / 100;
                log.advance_log_start(Offset(to)).unwrap();
                log.delete_old_segments(disk.clock.now()).unwrap();
                opened.0.checkpoint(std::slice::from_ref(log)).unwrap();
                model.log_start = to;
            }
            Step::Stop => {
                opened.0.close(&[opened.1]).unwrap();
                opened = open_and_lead(disk);
                model.compare(&opened.1);
            }
            Step::Kill => {
                drop(opened);
                opened = open_and_lead(disk);
                model.compare(&opened.1);
            }
        }
    }
    model.compare(&opened.1);
    for (id, next) in &model.sequences {
        let refused = append(&opened.1, &[produced(*id, 0, next + 1, 1)]);
        assert!(matches!(refused[0], Outcome::Refused(_)), "the last batch of producer {id} is known: {refused:?}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, ..ProptestConfig::default() })]

    #[test]
    fn the_remaining_records_are_those_of_the_model(steps in steps(), segment_bytes in prop_oneof![Just(2000_u32), Just(6000)]) {
        run(&compacted(segment_bytes), &steps);
    }
}

/// A log whose records are one hour apart, with two records in each segment.
fn hourly(disk: &Disk, count: i64) -> (DataDirectory, Arc<Log>) {
    let (directory, log) = disk.open();
    for hour in 0..count {
        let mut builder = BatchBuilder::new(Offset(0));
        builder.append(TimestampMs(NOW.0 + hour * 3_600_000), Some(b"k"), Some(&[7; 900]), &[]);
        append(&log, &[builder.build()]);
    }
    disk.clock.advance(Duration::from_secs(3600 * count as u64));
    (directory, log)
}

#[test]
fn young_records_are_not_cleaned_and_old_ones_are_overdue() {
    let mut disk = compacted(2000);
    disk.config.segment_age_max = Duration::MAX;
    let settings = disk.config.compaction.unwrap();
    let hours = |hours: u64| Duration::from_secs(3600 * hours);
    disk.config.compaction = Some(Compaction { lag_min: hours(5), ..settings });
    let (directory, log) = hourly(&disk, 10);
    // Ten hours have passed, and the sixth record is five hours old.
    let cleaned = clean(&disk, &directory, &log, &LIMITS).unwrap();
    assert_eq!(cleaned.to, Offset(6));
    assert_eq!(log.compaction_backlog(disk.clock.now()).unwrap(), None, "all other records are too young");
    disk.clock.advance(hours(2));
    let compaction_backlog = log.compaction_backlog(disk.clock.now()).unwrap().unwrap();
    assert!(
        !compaction_backlog.is_overdue && compaction_backlog.dirty_bytes > compaction_backlog.clean_bytes,
        "{compaction_backlog:?}"
    );
    log.lock().set_config(LogConfig {
        compaction: Some(Compaction { lag_min: hours(0), lag_max: Some(hours(8)), ..settings }),
        ..disk.config.clone()
    });
    assert!(
        !log.compaction_backlog(disk.clock.now()).unwrap().unwrap().is_overdue,
        "the seventh record is six hours old"
    );
    disk.clock.advance(hours(3));
    assert!(log.compaction_backlog(disk.clock.now()).unwrap().unwrap().is_overdue);
}

#[test]
fn small_segments_are_merged_up_to_the_segment_size() {
    let mut disk = compacted(2000);
    disk.config.segment_age_max = Duration::MAX;
    let (directory, log) = hourly(&disk, 21);
    assert_eq!(log.segment_count(), 11);
    clean(&disk, &directory, &log, &LIMITS).unwrap();
    // The first round makes each segment smaller, and the next one merges them.
    for _ in 0..2 {
        append(&log, &[batch_at(NOW.0, 1, 900), batch_at(NOW.0, 1, 900)]);
        clean(&disk, &directory, &log, &LIMITS).unwrap();
    }
    assert!(log.segment_count() <= 4, "{}", log.segment_count());
    assert_eq!(records_from(&log, Offset(0))[0].0, 20, "the newest record with the key");
}

/// Apache Kafka leaves such a log: the last batches of a closed segment were removed completely.
#[test]
fn a_log_whose_last_closed_segment_ends_with_missing_offsets_is_clean_after_one_round() {
    let mut disk = compacted(2000);
    disk.config.segment_age_max = Duration::MAX;
    let (directory, log) = hourly(&disk, 7);
    directory.close(&[log]).unwrap();
    let closed = &disk.files(".log")[..3];
    let batch_bytes = logical_bytes(&closed[2]) / 2;
    // Keep half of the last closed segment, and nothing of the one before.
    for (path, kept) in [(&closed[1], 0), (&closed[2], batch_bytes)] {
        std::fs::File::options().write(true).open(path).unwrap().set_len(kept).unwrap();
    }
    disk.files("index").iter().for_each(|path| std::fs::remove_file(path).unwrap());
    assert!(!disk.root.path().join("cleaner-offset-checkpoint").exists());
    let (directory, log) = open_and_lead(&disk);
    let cleaned = clean(&disk, &directory, &log, &LIMITS).unwrap();
    assert_eq!(cleaned.to, Offset(6), "the start of the next segment");
    assert_eq!(log.compaction_backlog(disk.clock.now()).unwrap(), None);
    assert_eq!(clean(&disk, &directory, &log, &LIMITS), None);
    assert_eq!(records_from(&log, Offset(0)).iter().map(|record| record.0).collect::<Vec<_>>(), [4, 6]);
}

#[test]
fn a_wrong_index_entry_loses_no_records() {
    let disk = compacted(2000);
    let (directory, log) = disk.open();
    let keyed = |key: &[u8]| {
        let mut builder = BatchBuilder::new(Offset(0));
        builder.append(NOW, Some(key), Some(&[7; 300]), &[]);
        builder.build()
    };
    [b"a", b"b", b"c", b"d", b"a", b"e", b"f", b"g"].iter().for_each(|key| drop(append(&log, &[keyed(*key)])));
    log.flush_and_move_recovery_point().unwrap();
    let index = &disk.files(".index")[0];
    // The entry has the offset of the second batch and the position of the fourth.
    let position = (3 * keyed(b"a").len()) as u32;
    std::fs::write(index, [1_u32.to_be_bytes(), position.to_be_bytes()].concat()).unwrap();
    clean(&disk, &directory, &log, &LIMITS).unwrap();
    let offsets: Vec<i64> = records_from(&log, Offset(0)).iter().map(|record| record.0).collect();
    assert_eq!(offsets, [1, 2, 3, 4, 5, 6, 7]);
}

#[test]
fn a_reader_continues_in_replaced_segments() {
    let disk = compacted(2000);
    let (directory, log) = disk.open();
    let stop = std::sync::atomic::AtomicBool::new(false);
    std::thread::scope(|scope| {
        let readers: Vec<_> = (0..3)
            .map(|_| {
                scope.spawn(|| {
                    let mut passes = 0;
                    while !stop.load(std::sync::atomic::Ordering::Relaxed) || passes == 0 {
                        let end = log.positions().log_end.offset;
                        let found = records_from(&log, Offset(0));
                        assert!(found.is_sorted_by_key(|record| record.0));
                        let keys: std::collections::BTreeSet<_> = found.iter().map(|record| &record.2).collect();
                        assert!(end.0 < 10 || keys.len() == 10, "each key has a record: {}", keys.len());
                        let at = log.offset_for_timestamp(NOW, Bound::LogEnd).unwrap();
                        assert!(at.is_some() || end.0 == 0);
                        passes += 1;
                    }
                    passes
                })
            })
            .collect();
        for round in 0..60 {
            for key in 0..10_u8 {
                let mut builder = BatchBuilder::new(Offset(0));
                builder.append(NOW, Some(&[key]), Some(&[round; 300]), &[]);
                append(&log, &[builder.build()]);
            }
            clean(&disk, &directory, &log, &LIMITS);
        }
        stop.store(true, std::sync::atomic::Ordering::Relaxed);
        readers.into_iter().for_each(|reader| assert!(reader.join().unwrap() > 0));
    });
}

#[test]
fn an_expired_tombstone_stays_while_a_replica_still_has_to_copy_it() {
    let disk = compacted(1 << 20);
    let (directory, log) = disk.open();
    // Each round needs a closed segment with a new record.
    let round = |key: &[u8], value: Option<&[u8]>, later_ms: i64| {
        append(&log, &[BatchBuilder::new(Offset(0)).append(NOW, Some(key), value, &[]).build()]);
        log.lock().roll(NOW).unwrap();
        log.flush_and_move_recovery_point().unwrap();
        let durable = log.prepare_compaction();
        directory.checkpoint(std::slice::from_ref(&log)).unwrap();
        log.clean(durable, &LIMITS, TimestampMs(NOW.0 + later_ms)).unwrap().unwrap();
        records_from(&log, Offset(0)).iter().any(|(_, _, _, value)| value.is_none())
    };
    assert!(round(b"deleted", None, 0));
    log.keep_tombstones_from(Some(Offset(0)));
    assert!(round(b"other", Some(b"x"), 2 * RETENTION_MS));
    log.keep_tombstones_from(Some(Offset(1)));
    assert!(!round(b"other", Some(b"x"), 2 * RETENTION_MS));
}

#[test]
fn a_tombstone_that_is_cleaned_while_a_clock_jump_is_ignored_gets_its_whole_retention() {
    let disk = compacted(1 << 20);
    let (_directory, log) = disk.open();
    let round = |key: &[u8], value: Option<&[u8]>, now: TimestampMs| {
        append(&log, &[BatchBuilder::new(Offset(0)).append(NOW, Some(key), value, &[]).build()]);
        log.lock().roll(NOW).unwrap();
        log.flush_and_move_recovery_point().unwrap();
        log.clean(log.prepare_compaction(), &LIMITS, now).unwrap().unwrap();
    };
    round(b"deleted", None, TimestampMs(NOW.0 - 2 * RETENTION_MS));
    round(b"other", Some(b"x"), NOW);
    assert!(records_from(&log, Offset(0)).iter().any(|(_, _, _, value)| value.is_none()));
}
