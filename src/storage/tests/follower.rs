//! The log of a follower.

use super::*;
use crate::FollowError;
use crate::config::Compaction;
use crate::record::stamp;

/// All bytes of a log, as a leader sends them to followers.
fn sent(log: &Log) -> Vec<u8> {
    let read = log.read(log.positions().log_start, 1 << 20, Bound::LogEnd, Minimum::OneBatch).unwrap();
    read.slice.as_ref().map_or(Vec::new(), bytes_of)
}

fn follow(log: &Log, records: &[u8]) -> Result<(), FollowError> {
    log.lock().append_as_follower(records, NOW)
}

/// A leader's log: two records in epoch 3 and two in epoch 5, the last one from an idempotent producer.
fn leader(disk: &Disk) -> (DataDirectory, Arc<Log>) {
    let (directory, log) = disk.open();
    log.lock().assign_epoch(epoch(3)).unwrap();
    append(&log, &[batch(1, 50), batch(1, 50)]);
    log.lock().assign_epoch(epoch(5)).unwrap();
    append(&log, &[batch(1, 50), produced(7, 0, 0, 1)]);
    (directory, log)
}

#[test]
fn a_follower_has_the_same_bytes_epochs_and_producers_as_its_leader() {
    let (leaders, followers) = (Disk::new(1 << 20), Disk::new(1 << 20));
    let (_first, leader) = leader(&leaders);
    let (second, log) = followers.open();
    let records = sent(&leader);
    let half = records.len() - 10;
    follow(&log, &records[..half]).unwrap();
    assert_eq!(log.positions().log_end.offset, Offset(3), "the incomplete batch is ignored");
    let batches = whole_batches(&records);
    let rest = records.len() - batches[3].size_bytes as usize;
    follow(&log, &records[rest..]).unwrap();
    assert_eq!(sent(&log), records);
    assert_eq!(log.end_offset_for_epoch(epoch(3)), Some((epoch(3), Offset(2))));
    assert_eq!(log.producers(), leader.producers());
    assert!(matches!(follow(&log, &records), Err(FollowError::Foreign { .. })), "the log has these records");
    assert!(matches!(follow(&log, &[0; 100]), Err(FollowError::Foreign { .. })), "not a record batch");
    second.close(&[log]).unwrap();
    let (_directory, log) = followers.open();
    assert_eq!(sent(&log), records);
}

#[test]
fn a_log_is_truncated_where_it_differs_from_the_leaders_and_continues_there() {
    for segment_bytes in [1 << 20, 300] {
        let (disk, (directory, log)) = {
            let disk = Disk::new(segment_bytes);
            let opened = leader(&disk);
            (disk, opened)
        };
        let before = sent(&log);
        let cut = disk.truncate(&directory, &log, to(2)).log;
        assert!(log.is_offline(), "the old log accepts no more records");
        assert_eq!((cut.positions().log_end.offset, cut.positions().high_watermark.offset), (Offset(2), Offset(2)));
        assert_eq!((contents(&cut), cut.latest_epoch()), (vec![(0, 0), (1, 1)], Some(epoch(3))));
        assert!(cut.producers().is_empty());
        cut.lock().assign_epoch(epoch(6)).unwrap();
        append(&cut, &[batch(2, 10)]);
        assert!(sent(&cut).starts_with(&before[..100]));
        let cut = Arc::new(cut);
        directory.close(&[cut]).unwrap();
        let (_directory, log) = disk.open();
        assert_eq!(contents(&log), [(0, 0), (1, 1), (2, 3)]);
    }
}

#[test]
fn a_truncation_survives_a_kill_right_after_it() {
    let disk = Disk::new(300);
    let (directory, log) = leader(&disk);
    log.flush_and_move_recovery_point().unwrap();
    directory.checkpoint(std::slice::from_ref(&log)).unwrap();
    drop(disk.truncate(&directory, &log, to(1)));
    drop((directory, log));
    let (_directory, log) = disk.open();
    assert_eq!(contents(&log), [(0, 0)]);
}

#[test]
fn a_log_that_has_nothing_in_common_with_its_leaders_starts_again() {
    let disk = Disk::new(1 << 20);
    let (directory, log) = leader(&disk);
    let restarted = disk.truncate(&directory, &log, Truncation::FullyAndStartAt(Offset(90))).log;
    assert_eq!((restarted.positions().log_start, restarted.positions().log_end.offset), (Offset(90), Offset(90)));
    append(&restarted, &[batch(1, 5)]);
    assert_eq!(contents(&restarted), [(90, 90)]);
}

#[test]
fn a_follower_that_has_copied_a_compacted_log_recovers_from_a_kill() {
    let mut disk = Disk::new(300);
    let (lag_min, tombstone_retention) = (Duration::ZERO, Duration::ZERO);
    disk.config.compaction = Some(Compaction { dirty_millionths_min: 0, lag_min, lag_max: None, tombstone_retention });
    let (directory, log) = disk.open();
    directory.checkpoint(std::slice::from_ref(&log)).unwrap();
    for offset in [101, 105, 120, 121] {
        follow(&log, &stamped(offset, 3)).unwrap();
    }
    drop((directory, log));
    assert_eq!(disk.open().1.positions().log_end.offset, Offset(122));
}

fn stamped(offset: i64, leader_epoch: i32) -> Vec<u8> {
    let (built, mut records) = (batch(1, 50), Vec::new());
    stamp(&mut records, &built, Offset(offset), epoch(leader_epoch), None);
    records.extend_from_slice(&built[records.len()..]);
    records
}

#[test]
fn an_append_drops_later_epochs_without_records_also_from_the_file() {
    for is_truncated in [false, true] {
        let disk = Disk::new(1 << 20);
        let (directory, mut log) = disk.open();
        follow(&log, &stamped(0, 3)).unwrap();
        log.lock().assign_epoch(epoch(5)).unwrap();
        if is_truncated {
            follow(&log, &stamped(1, 5)).unwrap();
            log = Arc::new(disk.truncate(&directory, &log, to(1)).log);
        }
        follow(&log, &stamped(1, 3)).unwrap();
        assert_eq!(log.epoch_at(Offset(1)), Some(epoch(3)));
        drop((directory, log));
        assert_eq!(disk.open().1.epoch_at(Offset(1)), Some(epoch(3)));
    }
}

#[test]
fn copied_records_are_set_aside_if_the_follower_may_have_missed_their_commit() {
    for (has_stopped, has_left_isr, set_aside) in [(false, false, 0), (true, false, 1), (false, true, 1)] {
        let disk = Disk::new(1 << 20);
        let (mut directory, mut log) = disk.open();
        (0..2).for_each(|offset| follow(&log, &stamped(offset, 3)).unwrap());
        log.lock().set_high_watermark(Offset(1)).unwrap();
        if has_stopped {
            directory.close(&[log]).unwrap();
            (directory, log) = disk.open();
        }
        if has_left_isr {
            log.distrust_high_watermark();
        }
        assert_eq!(disk.truncate(&directory, &log, to(1)).set_aside, set_aside);
    }
}
