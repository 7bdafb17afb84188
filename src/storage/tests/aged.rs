//! What a log that has run for long keeps in memory, and writes at each checkpoint.

use super::*;
use std::fs;
use std::time::Duration;

const BATCHES: i64 = 1000;

fn entries_in_memory(log: &Log) -> usize {
    log.segments.load().last().unwrap().index().read().as_ref().unwrap().offsets.len()
}

fn fill(log: &Log, offsets: std::ops::Range<i64>) {
    offsets.for_each(|offset| drop(append(log, &[batch_at(offset + 1, 1, 100)])));
}

fn assert_finds_all(log: &Log, end: i64) {
    for offset in (0..end).step_by(7) {
        let slice = log.read(Offset(offset), 400, Bound::LogEnd, Minimum::OneBatch).unwrap().slice.unwrap();
        let found = Vec::from_iter(whole_batches(&bytes_of(&slice)).iter().map(|batch| batch.base_offset.0));
        assert_eq!(found, Vec::from_iter(offset..end.min(offset + 2)));
        let by_time = log.offset_for_timestamp(TimestampMs(offset + 1), Bound::LogEnd).unwrap();
        assert_eq!(by_time.map(|found| found.offset), Some(Offset(offset)));
    }
}

fn with_dense_index() -> Disk {
    let mut disk = Disk::mapped(1 << 20);
    disk.config.index_interval_bytes = 0;
    disk
}

#[test]
fn an_active_segment_keeps_only_its_newest_index_entries_in_memory() {
    let disk = with_dense_index();
    let (mut directory, mut log) = open_and_lead(&disk);
    for (round, is_clean) in (1..).zip([true, false, true]) {
        fill(&log, (round - 1) * BATCHES..round * BATCHES);
        log.flush_and_move_recovery_point().unwrap();
        directory.checkpoint(std::slice::from_ref(&log)).unwrap();
        assert_eq!(entries_in_memory(&log), 128);
        let at_end = log.read_from_memory(Offset(round * BATCHES - 100), 400, Bound::LogEnd, Minimum::OneBatch);
        assert!(at_end.unwrap().is_some(), "a reader at the end opens no file");
        assert_finds_all(&log, round * BATCHES);
        if is_clean {
            directory.close(&[log]).unwrap()
        } else {
            drop((directory, log))
        }
        (directory, log) = open_and_lead(&disk);
        assert_eq!(entries_in_memory(&log), 128);
        assert_finds_all(&log, round * BATCHES);
    }
    log.lock().roll(NOW).unwrap();
    assert_eq!(logical_bytes(&disk.files(".index")[0]), 8 * (3 * BATCHES as u64 - 1));
    assert_finds_all(&log, 3 * BATCHES);
}

#[test]
fn damage_to_the_index_files_of_an_active_segment_changes_no_read() {
    for ending in [".index", ".timeindex"] {
        let disk = with_dense_index();
        let (_directory, log) = open_and_lead(&disk);
        fill(&log, 0..BATCHES);
        log.flush_and_move_recovery_point().unwrap();
        let path = &disk.files(ending)[0];
        let mut bytes = fs::read(path).unwrap();
        bytes[..2400].iter_mut().skip(7).step_by(8).for_each(|byte| *byte ^= 1);
        fs::write(path, bytes).unwrap();
        assert_finds_all(&log, BATCHES);
        log.lock().roll(NOW).unwrap();
        assert_finds_all(&log, BATCHES);
    }
}

#[test]
fn a_snapshot_is_written_when_new_records_or_expired_producers_pay_for_it() {
    for is_clean in [true, false] {
        let disk = Disk::new(1 << 20);
        let (directory, log) = open_and_lead(&disk);
        (0..1000).for_each(|id| drop(append(&log, &[produced(id, 0, 0, 1)])));
        assert!(log.pays_for_snapshot());
        log.flush_and_move_recovery_point().unwrap();
        append(&log, &[batch(1, 5)]);
        assert!(log.has_changed_since_recovery_point() && !log.pays_for_snapshot());
        append(&log, &[batch(1, 46_000)]);
        assert!(log.pays_for_snapshot());
        log.flush_and_move_recovery_point().unwrap();
        directory.checkpoint(std::slice::from_ref(&log)).unwrap();
        assert!(!log.has_changed_since_recovery_point());

        assert_eq!(log.expire_producers(TimestampMs(NOW.0 + 1000), Duration::from_secs(1)), 1000);
        assert!(log.has_changed_since_recovery_point() && log.pays_for_snapshot());
        if is_clean {
            directory.close(&[log]).unwrap();
        } else {
            log.flush_and_move_recovery_point().unwrap();
            drop((directory, log));
        }
        assert_eq!(disk.open().1.producer_count(), 0);
    }
}

#[test]
fn an_early_roll_does_not_limit_a_batch() {
    let mut disk = Disk::new(1 << 20);
    disk.config.early_roll_bytes = Some(1000);
    let (_directory, log) = open_and_lead(&disk);
    [100, 100, 500_000, 100].into_iter().for_each(|bytes| drop(append(&log, &[batch(1, bytes)])));
    assert_eq!(Vec::from_iter(log.segments.load().iter().map(|segment| segment.base_offset.0)), [0, 2, 3]);
}

#[test]
fn a_process_that_was_idle_does_not_look_like_a_long_stop() {
    let disk = Disk::new(1 << 20);
    let (directory, log) = open_and_lead(&disk);
    append(&log, &[batch(1, 5)]);
    directory.checkpoint(std::slice::from_ref(&log)).unwrap();
    directory.set_last_written(TimestampMs(4_000_000_000_000));
    drop((directory, log));
    assert_eq!(disk.open_directory().last_written(), Some(TimestampMs(4_000_000_000_000)));
}

#[test]
fn a_start_finds_the_last_five_batches_of_each_producer_however_far_apart_they_are() {
    let disk = Disk::new(64 << 20);
    let (directory, log) = open_and_lead(&disk);
    for sequence in 0..6 {
        append(&log, &[produced(1, 0, sequence, 1)]);
        (0..10).for_each(|at| drop(append(&log, &[produced_sized(2, 0, 10 * sequence + at, 50_000)])));
    }
    directory.close(&[log]).unwrap();
    let (_directory, log) = open_and_lead(&disk);
    for again in [produced(1, 0, 1, 1), produced_sized(2, 0, 55, 50_000)] {
        assert!(matches!(append(&log, &[again])[..], [Outcome::Duplicate { .. }]));
    }
}
