//! The data directory: lock, owner, subdirectories.

use super::*;
use crate::runtime::Change;
use crate::types::ClusterId;
use std::time::Duration;
use std::{fs, io};

#[test]
fn a_directory_is_locked_while_it_is_open() {
    let root = tempfile::tempdir().unwrap();
    let first = DataDirectory::open(root.path(), BrokerId(1)).unwrap();
    let second = DataDirectory::open(root.path(), BrokerId(1)).unwrap_err();
    assert!(matches!(second, Error::Locked { .. }), "{second}");
    drop(first);
    DataDirectory::open(root.path(), BrokerId(1)).unwrap();
}

#[test]
fn a_directory_belongs_to_one_node_of_one_cluster() {
    let root = tempfile::tempdir().unwrap();
    let cluster = ClusterId::random();
    let mut directory = DataDirectory::open(root.path(), BrokerId(1)).unwrap();
    assert_eq!(directory.cluster_id(), None);
    directory.format(&cluster).unwrap();
    let id = directory.directory_id().unwrap();
    drop(directory);
    let mut directory = DataDirectory::open(root.path(), BrokerId(1)).unwrap();
    assert_eq!((directory.cluster_id(), directory.directory_id()), (Some(&cluster), Some(id)));
    directory.format(&cluster).unwrap();
    assert!(matches!(directory.format(&ClusterId::random()), Err(Error::WrongCluster { .. })));
    drop(directory);
    let other = DataDirectory::open(root.path(), BrokerId(2)).unwrap_err();
    assert!(other.to_string().ends_with("belongs to node 1, not to node 2"), "{other}");
}

#[test]
fn partitions_are_found_by_their_directories() {
    let disk = Disk::new(1 << 20);
    let (directory, log) = disk.open_with_files();
    fs::create_dir(disk.root.path().join("half-made-3")).unwrap();
    for ignored in ["no_partition", "b-007", "__cluster_metadata-0", "c-0.stray"] {
        fs::create_dir(disk.root.path().join(ignored)).unwrap();
    }
    let found = directory.partitions().unwrap();
    let names: Vec<_> = found.iter().map(|f| (f.topic_partition.to_string(), f.topic_id)).collect();
    assert_eq!(names, [("half-made-3".to_owned(), None), ("orders-0".to_owned(), Some(log.topic_id()))]);
}

#[test]
fn the_directory_of_an_earlier_topic_with_the_same_name_is_refused() {
    let disk = Disk::new(1 << 20);
    let (directory, log) = disk.open_with_files();
    drop(log);
    let other = directory.open_log(&partition(), TopicId::random(), disk.config.clone(), &disk.clock);
    assert!(matches!(other, Err(Error::OtherTopic { .. })));
}

#[test]
fn a_removed_log_is_offline_and_its_slices_stay_readable() {
    let disk = Disk::mapped(1 << 20);
    let (directory, log) = disk.open();
    append(&log, &[batch(1, 10), batch(1, 100_000)]);
    let read = |from| log.read(Offset(from), 1, Bound::LogEnd, Minimum::OneBatch).unwrap().slice.unwrap();
    let slices = [read(0), read(1)];
    directory.remove_log(&log).unwrap();
    assert!(log.is_offline());
    assert!(matches!(try_append(&log, &[batch(1, 10)]), Err(AppendError::Offline)));
    assert!(!disk.directory().exists());
    let recreated = directory.open_log(&partition(), TopicId::random(), disk.config.clone(), &disk.clock).unwrap();
    assert_eq!(recreated.positions().log_end.offset, Offset(0));
    disk.clock.advance(Duration::from_secs(59));
    assert!(directory.delete_due(disk.clock.now()).unwrap().is_some());
    disk.clock.advance(Duration::from_secs(1));
    assert_eq!(directory.delete_due(disk.clock.now()).unwrap(), None);
    slices.iter().for_each(|slice| assert_eq!(whole_batches(&bytes_of(slice)).len(), 1));
}

#[test]
fn the_directory_of_a_removed_log_is_deleted_when_the_directory_is_opened() {
    let disk = Disk::new(1 << 20);
    let (directory, log) = disk.open_with_files();
    directory.remove_log(&log).unwrap();
    drop((directory, log));
    let directories =
        || fs::read_dir(disk.root.path()).unwrap().filter(|e| e.as_ref().unwrap().path().is_dir()).count();
    assert_eq!(directories(), 1);
    disk.open_directory();
    assert_eq!(directories(), 0);
}

#[cfg(unix)]
#[test]
fn the_link_of_a_removed_log_is_deleted_and_its_target_is_kept() {
    for is_restarted in [false, true] {
        let (disk, other) = (Disk::new(1 << 20), tempfile::tempdir().unwrap());
        let (directory, log) = disk.open();
        append(&log, &[batch(1, 10)]);
        directory.close(&[log]).unwrap();
        let target = other.path().join("moved");
        fs::rename(disk.directory(), &target).unwrap();
        std::os::unix::fs::symlink(&target, disk.directory()).unwrap();
        let (directory, log) = disk.open();
        directory.remove_log(&log).unwrap();
        if is_restarted {
            drop((directory, log));
            disk.open_directory();
        } else {
            assert_eq!(directory.delete_due(TimestampMs(i64::MAX)).unwrap(), None);
        }
        assert!(!fs::read_dir(disk.root.path()).unwrap().any(|entry| entry.unwrap().path().is_symlink()));
        assert!(target.join("00000000000000000000.log").metadata().unwrap().len() > 0);
    }
}

#[test]
fn a_directory_with_a_failed_log_does_not_count_as_cleanly_stopped() {
    let disk = Disk::new(1 << 20);
    let (directory, log) = disk.open();
    append(&log, &[batch(1, 10)]);
    log.take_offline(&Error::Offline(partition()));
    assert!(directory.close(&[log]).is_err());
    let (directory, log) = disk.open();
    assert!(!directory.provenance().is_clean());
    assert_eq!(contents(&log), [(0, 0)]);
}

#[test]
fn a_new_directory_with_only_a_metadata_log_needs_no_recovery() {
    let root = tempfile::tempdir().unwrap();
    let directory = DataDirectory::open(root.path(), BrokerId(1)).unwrap();
    fs::create_dir(root.path().join("__cluster_metadata-0")).unwrap();
    assert!(!directory.needs_recovery());
    fs::create_dir(root.path().join("orders-0")).unwrap();
    assert!(directory.needs_recovery());
}

#[test]
fn damaged_checkpoints_only_cost_a_scan_of_the_log() {
    let disk = Disk::new(1000);
    let (directory, log) = disk.open();
    (0..5).for_each(|_| drop(append(&log, &[batch(1, 500)])));
    directory.close(&[log]).unwrap();
    for name in ["recovery-point-offset-checkpoint", "log-start-offset-checkpoint", "replication-offset-checkpoint"] {
        fs::write(disk.root.path().join(name), b"0\n7\n").unwrap();
    }
    let (directory, log) = disk.open();
    assert_eq!(contents(&log).len(), 5);
    drop((directory, log));
    assert_eq!(contents(&disk.open().1).len(), 5);
}

#[test]
fn a_new_topic_with_an_old_name_does_not_use_the_old_checkpoints() {
    let mut disk = Disk::new(1 << 20);
    let (directory, log) = disk.open();
    append(&log, &[batch(50, 10), batch(50, 10)]);
    log.advance_log_start(Offset(70)).unwrap();
    log.flush_and_move_recovery_point().unwrap();
    directory.checkpoint(std::slice::from_ref(&log)).unwrap();
    directory.remove_log(&log).unwrap();
    disk.id = TopicId::random();
    let log = disk.open_log(&directory).unwrap();
    assert_eq!((log.positions().log_start, log.recovery_point()), (Offset(0), Offset(0)));
    append(&log, &[batch(5, 10)]);
    drop((directory, log));
    assert_eq!(contents(&disk.open().1), [(0, 4)], "not even after a crash");
}

#[test]
fn a_failed_sync_is_reported_and_a_removed_log_is_not() {
    let disk = Disk::new(1 << 20);
    let (directory, log) = disk.open();
    let mut failures = directory.log_failures().subscribe();
    append(&log, &[batch(1, 10)]);
    log.break_syncs();
    log.flush().unwrap_err();
    assert!(log.has_failed() && failures.has_changed().unwrap());
    drop((directory, log));
    let (directory, log) = disk.open();
    failures = directory.log_failures().subscribe();
    directory.remove_log(&log).unwrap();
    assert!(log.is_offline() && !log.has_failed() && !failures.has_changed().unwrap());
}

#[test]
fn a_lack_of_file_descriptors_is_no_failure_of_the_directory() {
    #[derive(Debug)]
    struct Failing(i32);
    impl DiskWatcher for Failing {
        fn before(&self, _: &Change<'_>) -> io::Result<()> {
            Err(io::Error::from_raw_os_error(self.0))
        }
    }
    let directory = tempfile::tempdir().unwrap();
    let check = |code| DataDirectory::check(&runtime::Disk::watched(Arc::new(Failing(code))), directory.path());
    assert_eq!([libc::EMFILE, libc::ENFILE, libc::EIO].map(|code| check(code).is_ok()), [true, true, false]);
}

#[test]
fn a_directory_is_deleted_although_another_thread_removes_its_files() {
    #[derive(Debug)]
    struct Faster;
    impl DiskWatcher for Faster {
        fn before(&self, change: &Change<'_>) -> io::Result<()> {
            if let Change::RemoveFile(path) = change { fs::remove_file(path) } else { Ok(()) }
        }
    }
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("0.log.cleaned"), "").unwrap();
    runtime::Disk::watched(Arc::new(Faster)).remove_folder(directory.path()).unwrap();
    assert!(!directory.path().exists());
}
