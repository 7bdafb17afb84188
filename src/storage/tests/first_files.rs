//! Logs that get their files with their first record.

use super::{Disk, NOW, batch, partition, try_append};
use crate::config::Threshold;
use crate::types::{LeaderEpoch, Offset, OffsetAndEpoch, PartitionIndex, TopicPartition};
use crate::{AppendError, Bound};
use std::fs;
use std::time::Duration;

#[test]
fn only_a_record_creates_the_directory() {
    let disk = Disk::new(1000);
    let (directory, log) = disk.open();
    log.lock().assign_epoch(LeaderEpoch(3)).unwrap();
    log.flush_and_move_recovery_point().unwrap();
    assert_eq!(log.delete_old_segments(NOW).unwrap(), 0);
    assert_eq!(log.advance_log_start(Offset::ZERO).unwrap(), Offset::ZERO);
    assert_eq!(log.due_end(Threshold { age: Some(Duration::from_secs(1)), bytes: None }, NOW).unwrap(), Offset::ZERO);
    assert!(log.offset_for_timestamp(NOW, Bound::LogEnd).unwrap().is_none());
    assert_eq!(log.check_segment(Offset::ZERO).unwrap(), None);
    directory.close(&[log]).unwrap();
    assert!(!disk.directory().exists());

    let (directory, log) = disk.open();
    assert!(directory.provenance().is_clean() && !directory.lacks_directories());
    log.lock().assign_epoch(LeaderEpoch(4)).unwrap();
    try_append(&log, &[batch(1, 10)]).unwrap();
    assert_eq!(fs::read(disk.directory().join("leader-epoch-checkpoint")).unwrap(), b"0\n1\n4 0\n");
}

#[test]
fn a_directory_that_is_lost_right_after_its_first_record_is_noticed() {
    for has_checkpoint in [false, true] {
        let disk = Disk::new(1000);
        let (directory, log) = disk.open();
        try_append(&log, &[batch(1, 10)]).unwrap();
        if has_checkpoint {
            directory.checkpoint(&[log]).unwrap();
        }
        assert_eq!(disk.root.path().join("klamm.created").exists(), !has_checkpoint);
        drop(directory);
        assert!(!disk.open_directory().lacks_directories());
        fs::remove_dir_all(disk.directory()).unwrap();
        assert!(disk.open_directory().lacks_directories());
    }
}

#[test]
fn a_lost_directory_is_damage_wherever_the_checkpoint_came() {
    let metadata_end = OffsetAndEpoch { offset: Offset(5), epoch: LeaderEpoch(1) };
    for checkpoint_after in [None, Some(0), Some(1)] {
        let disk = Disk::new(1000);
        let (directory, log) = disk.open();
        directory.save_boot_record(|| vec![log.clone()]).unwrap();
        directory.save_applied(metadata_end);
        log.lock().create_files().unwrap();
        for records in 0..2 {
            if checkpoint_after == Some(records) {
                directory.checkpoint(std::slice::from_ref(&log)).unwrap();
            }
            try_append(&log, &[batch(1, 10)]).unwrap();
        }
        drop((directory, log));
        fs::remove_dir_all(disk.directory()).unwrap();

        let mut directory = disk.open_directory();
        directory.set_metadata_end(metadata_end);
        directory.mark_missing_directories(|_| true).unwrap();
        let opened = disk.open_log(&directory);
        assert!(opened.is_err_and(|error| error.is_damage()), "a checkpoint after {checkpoint_after:?} records");
    }
}

#[test]
fn a_directory_that_somebody_has_put_there_meanwhile_stays_as_it_is() {
    let disk = Disk::new(1000);
    let (directory, log) = disk.open();
    let segment = disk.directory().join(format!("{:020}.log", 0));
    fs::create_dir(disk.directory()).unwrap();
    fs::write(&segment, "records").unwrap();
    assert!(matches!(try_append(&log, &[batch(1, 10)]), Err(AppendError::Offline)));
    directory.remove_log(&log).unwrap();
    assert_eq!(fs::read(segment).unwrap(), b"records");
}

#[test]
fn a_removed_log_is_not_missed_beside_a_directory_that_still_has_no_record() {
    let disk = Disk::new(1000);
    let (directory, removed) = disk.open();
    let name = TopicPartition { partition: PartitionIndex(1), ..partition() };
    let empty = directory.open_log_lazily(&name, disk.id, disk.config.clone().into(), &disk.clock).unwrap();
    empty.lock().create_files().unwrap();
    try_append(&removed, &[batch(1, 10)]).unwrap();
    directory.remove_log(&removed).unwrap();
    directory.close(&[empty.into()]).unwrap();
    assert!(!disk.open_directory().lacks_directories());
}
