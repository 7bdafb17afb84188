//! What a sync covers, which files it closes, and what happens when it fails.

use super::*;
use crate::runtime::{Change, DiskWatcher};

/// For each segment, whether it has its own file descriptor.
fn held(log: &Log) -> Vec<bool> {
    log.segments.load().iter().map(|segment| segment.own_file().is_some()).collect()
}

#[test]
fn a_sync_covers_what_was_appended_before_it_and_counts_once() {
    let disk = Disk::new(1 << 20);
    let (_directory, log) = disk.open();
    assert_eq!(log.flush().unwrap().offset, Offset(0));
    assert_eq!(log.syncs(), 0, "there was nothing to sync");
    append(&log, &[batch(3, 10)]);
    disk.clock.advance(Duration::from_millis(5));
    let place = log.flush().unwrap();
    assert_eq!((place.offset, place.bytes), (Offset(3), log.size_bytes()));
    assert_eq!((log.synced(), log.last_sync()), (Offset(3), TimestampMs(NOW.0 + 5)));
    disk.clock.advance(Duration::from_millis(5));
    assert_eq!(log.flush().unwrap(), place);
    assert_eq!((log.syncs(), log.last_sync()), (1, TimestampMs(NOW.0 + 5)));
}

#[test]
fn a_sync_covers_all_segments_and_closes_the_files_of_closed_ones() {
    let mut disk = Disk::new(500);
    disk.tuning.open_segments_max = 1;
    let (_directory, log) = disk.open();
    (0..4).for_each(|_| drop(append(&log, &[batch(1, 300)])));
    assert_eq!(contents(&log).len(), 4);
    assert_eq!(held(&log), [true; 4], "the cache size does not matter: their bytes are not synced");
    assert!(!log.has_synced_names());
    assert_eq!(log.flush().unwrap().offset, Offset(4));
    assert_eq!(held(&log), [false, false, false, true]);
    assert!(log.has_synced_names());
    // The active segment is completely synced, and the next append closes it.
    append(&log, &[batch(1, 300)]);
    assert!(!log.has_synced_names(), "a power cut could remove the new file");
    assert_eq!(held(&log), [false, false, false, true, true]);
    log.flush().unwrap();
    assert_eq!(held(&log), [false, false, false, false, true]);
    assert!(log.has_synced_names());
    assert_eq!(log.syncs(), 2);
}

#[test]
fn logs_share_few_descriptors_and_synced_ones_lose_theirs_first() {
    let mut disk = Disk::mapped(1 << 20);
    disk.tuning.own_files_max = 2;
    let directory = disk.open_directory();
    let open = |index| {
        let name = TopicPartition { partition: PartitionIndex(index), ..partition() };
        directory.open_log(&name, TopicId::random(), disk.config.clone(), &disk.clock).unwrap()
    };
    let logs = [0, 1, 2].map(open);
    let held_by_all = || logs.iter().flat_map(held).collect::<Vec<_>>();
    logs[..2].iter().for_each(|log| drop(append(log, &[batch(1, 10)])));
    logs[1].flush().unwrap();
    append(&logs[2], &[batch(1, 10)]);
    assert_eq!(held_by_all(), [true, false, true]);
    for bytes in [10, 70_000, 10] {
        logs.iter().for_each(|log| drop(append(log, &[batch(1, bytes)])));
        assert_eq!(held_by_all().iter().filter(|is_held| **is_held).count(), 2);
    }
    for log in &logs {
        assert_eq!((log.flush().unwrap().offset, contents(log).len()), (Offset(4), 4));
    }
}

#[test]
fn the_length_of_a_closed_segment_is_synced_although_it_has_lost_its_descriptor() {
    let mut disk = Disk::new(500);
    disk.tuning.own_files_max = 1;
    let synced = Arc::new(Synced::default());
    let directory = disk.open_watched(synced.clone()).unwrap();
    let log = disk.open_log(&directory).unwrap();
    append(&log, &[batch(1, 300)]);
    log.flush().unwrap();
    append(&log, &[batch(1, 300)]);
    assert_eq!(held(&log), [false, true]);
    synced.0.lock().clear();
    log.flush().unwrap();
    assert_eq!(synced.0.lock()[..2], ["00000000000000000000.log", "00000000000000000001.log"]);
}

/// Records the current names of the files that are synced.
#[derive(Debug, Default)]
struct Synced(parking_lot::Mutex<Vec<String>>);

impl DiskWatcher for Synced {
    fn after(&self, change: &Change<'_>) {
        let path = match change {
            Change::SyncFile(file) => {
                std::fs::read_link(format!("/proc/self/fd/{}", std::os::fd::AsRawFd::as_raw_fd(*file))).unwrap()
            }
            Change::SyncFolder(path) => path.to_path_buf(),
            _ => return,
        };
        self.0.lock().push(path.file_name().unwrap().to_str().unwrap().to_owned());
    }
}

#[test]
fn a_new_partition_has_its_topic_id_and_all_names_on_disk_before_its_first_records_count_as_synced() {
    let disk = Disk::new(1 << 20);
    let synced = Arc::new(Synced::default());
    let directory = disk.open_watched(synced.clone()).unwrap();
    let log = disk.open_log(&directory).unwrap();
    append(&log, &[batch(1, 10)]);
    synced.0.lock().clear();
    log.flush().unwrap();
    let root = disk.root.path().file_name().unwrap().to_str().unwrap();
    let expected = ["partition.metadata", "orders-0", root, "00000000000000000000.log"];
    assert_eq!(*synced.0.lock(), expected, "the topic id before the names, and inner folders before outer ones");
    synced.0.lock().clear();
    append(&log, &[batch(1, 10)]);
    log.flush().unwrap();
    assert_eq!(*synced.0.lock(), ["00000000000000000000.log"], "the names are synced only once");
}

#[test]
fn the_directory_of_a_new_log_is_synced_with_its_first_records() {
    let disk = Disk::new(1 << 20);
    let (directory, log) = disk.open_with_files();
    assert!(!log.has_synced_names());
    append(&log, &[batch(1, 10)]);
    log.flush().unwrap();
    assert!(log.has_synced_names());
    directory.close(&[log]).unwrap();
    let (_directory, log) = disk.open_with_files();
    assert!(log.has_synced_names(), "after a clean stop");
}

#[test]
fn a_failed_sync_takes_the_log_offline_and_is_not_repeated() {
    let disk = Disk::new(1 << 20);
    let (_directory, log) = disk.open();
    append(&log, &[batch(1, 10)]);
    log.break_syncs();
    assert!(matches!(log.flush(), Err(Error::Io { operation: "sync", .. })));
    assert!(log.is_offline());
    assert!(matches!(log.flush(), Err(Error::Offline(_))));
    assert_eq!((log.synced(), log.syncs()), (Offset(0), 0));
    assert!(matches!(try_append(&log, &[batch(1, 10)]), Err(AppendError::Offline)));
}

#[test]
fn a_segment_that_was_closed_at_the_recovery_point_before_a_kill_is_synced_again() {
    let mut disk = Disk::new(500);
    disk.config.retention = None;
    let (directory, log) = disk.open();
    directory.save_boot_record(|| vec![log.clone()]).unwrap();
    append(&log, &[batch(1, 300)]);
    log.flush_and_move_recovery_point().unwrap();
    directory.checkpoint(std::slice::from_ref(&log)).unwrap();
    append(&log, &[batch(1, 300)]);
    drop((directory, log));
    let (_directory, log) = disk.open();
    assert_eq!(log.recovery_point(), Offset(1));
    let closed = log.segments.load()[0].clone();
    assert!(closed.has_unsynced_length());
    log.flush_and_move_recovery_point().unwrap();
    assert!(!closed.has_unsynced_length());
}

/// Whether a snapshot was synced.
#[derive(Debug, Default)]
struct SnapshotSyncs(parking_lot::Mutex<bool>);

impl DiskWatcher for SnapshotSyncs {
    fn after(&self, change: &Change<'_>) {
        if let Change::SyncFile(file) = change {
            *self.0.lock() |= path_of(file).ends_with("00000000000000000001.snapshot");
        }
    }
}

#[test]
fn the_producers_of_deleted_segments_are_on_disk() {
    let disk = Disk::new(1200);
    let watcher = Arc::new(SnapshotSyncs::default());
    let directory = disk.open_watched(watcher.clone()).unwrap();
    let log = disk.open_log(&directory).unwrap();
    append(&log, &[produced_sized(7, 0, 0, 1000), batch(1, 1000)]);
    log.advance_log_start(Offset(1)).unwrap();
    assert_eq!(log.delete_old_segments(NOW).unwrap(), 1);
    assert!(*watcher.0.lock());
}

/// Closes the active segment just before a sync creates its time index.
#[derive(Debug, Default)]
struct RollingDisk(parking_lot::Mutex<Option<Arc<Log>>>);

impl DiskWatcher for RollingDisk {
    fn before(&self, change: &Change<'_>) -> std::io::Result<()> {
        let is_index =
            matches!(change, Change::CreateFile(path) if path.extension().is_some_and(|ending| ending == "timeindex"));
        let log = self.0.lock().take_if(|_| is_index);
        log.inspect(|log| log.lock().close_active().unwrap());
        Ok(())
    }
}

#[test]
fn a_sync_keeps_the_index_that_a_roll_writes_at_the_same_time() {
    let (disk, rolling) = (Disk::new(1 << 20), Arc::new(RollingDisk::default()));
    let directory = disk.open_watched(rolling.clone()).unwrap();
    let log = Arc::new(disk.open_log(&directory).unwrap());
    append(&log, &[batch(1, 10)]);
    *rolling.0.lock() = Some(log.clone());
    log.flush_and_move_recovery_point().unwrap();
    assert!(rolling.0.lock().is_none());
    assert_eq!(log.directory().join("00000000000000000000.timeindex").metadata().unwrap().len(), 12);
}
