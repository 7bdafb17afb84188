//! A full disk, simulated: which operations are refused, which continue, and that the log works again when there is space.

use super::*;
use crate::runtime::{Change, DiskWatcher, Space};
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};

const MIB: u64 = 1 << 20;

/// A disk that reports its free space, and refuses to allocate more after a number of changes.
#[derive(Debug)]
struct Filling {
    free: AtomicU64,
    changes: AtomicU64,
    full_from: AtomicU64,
}

impl DiskWatcher for Filling {
    fn before(&self, change: &Change<'_>) -> io::Result<()> {
        match change {
            // Replacing an existing name needs no space.
            Change::Rename { to, .. } if to.exists() => return Ok(()),
            Change::CreateFile(_)
            | Change::CreateFolder(_)
            | Change::Write { .. }
            | Change::Allocate { .. }
            | Change::Reserve { .. }
            | Change::Rename { .. } => {}
            // These need no space either.
            Change::SetLength { .. }
            | Change::SyncFile(_)
            | Change::SyncFolder(_)
            | Change::SyncFileSystem
            | Change::RemoveFile(_)
            | Change::RemoveFolder(_) => return Ok(()),
        }
        let is_full = self.changes.fetch_add(1, Ordering::Relaxed) >= self.full_from.load(Ordering::Relaxed);
        if is_full { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) }
    }

    fn space(&self) -> Option<Space> {
        Some(Space { total_bytes: 1 << 40, free_bytes: self.free.load(Ordering::Relaxed) })
    }
}

impl Filling {
    fn new() -> Arc<Filling> {
        let (free, changes, full_from) = (AtomicU64::new(1 << 30), AtomicU64::new(0), AtomicU64::new(u64::MAX));
        Arc::new(Filling { free, changes, full_from })
    }

    fn fill_after(&self, changes: u64) {
        self.full_from.store(self.changes.load(Ordering::Relaxed) + changes, Ordering::Relaxed);
    }

    fn is_full(&self) -> bool {
        self.changes.load(Ordering::Relaxed) >= self.full_from.load(Ordering::Relaxed)
    }

    fn empty(&self) {
        self.full_from.store(u64::MAX, Ordering::Relaxed);
    }
}

fn open_directory(disk: &Disk, filling: &Arc<Filling>) -> Result<DataDirectory, Error> {
    disk.open_watched(filling.clone())
}

fn append_now(log: &Log, disk: &Disk, bytes: &Bytes) -> Result<Offset, AppendError> {
    let info = BatchInfo::parse_header(bytes).unwrap();
    let mut batches = [LeaderBatch::new(&bytes[..], info)];
    let mut appender = log.lock();
    let appended = appender.append(&mut batches, disk.clock.now());
    commit_all(&mut appender);
    appended.map(|()| match batches[0].outcome {
        Outcome::Appended { base_offset, .. } => base_offset,
        ref other => panic!("{other:?}"),
    })
}

fn refused(result: Result<Offset, AppendError>) -> bool {
    match result {
        Ok(_) => false,
        Err(AppendError::DiskFull { .. }) => true,
        Err(other) => panic!("{other}"),
    }
}

#[test]
fn a_full_disk_loses_the_active_segment_once_all_its_records_are_deleted() {
    let mut disk = Disk::unmapped(MIB as u32);
    disk.tuning.reserve_bytes = 64 * MIB;
    let filling = Filling::new();
    let directory = open_directory(&disk, &filling).unwrap();
    let log = disk.open_log(&directory).unwrap();
    append_now(&log, &disk, &batch_at(disk.clock.now().0, 2, 1000)).unwrap();
    filling.free.store(64 * MIB, Ordering::Relaxed);
    assert!(directory.disk_reserve().is_short(disk.clock.now()));
    for (start, deleted) in [(1, 0), (2, 1), (2, 0)] {
        log.advance_log_start(Offset(start)).unwrap();
        assert_eq!(log.delete_old_segments(disk.clock.now()).unwrap(), deleted);
    }
    assert_eq!((log.size_bytes(), log.positions().log_end.offset), (0, Offset(2)));
}

#[test]
fn segments_that_expire_on_a_full_disk_are_not_missed_after_a_kill() {
    let disk = Disk::unmapped(1200);
    let filling = Filling::new();
    let directory = open_directory(&disk, &filling).unwrap();
    let log = Arc::new(disk.open_log(&directory).unwrap());
    directory.save_boot_record(|| vec![log.clone()]).unwrap();
    log.lock().assign_epoch(LeaderEpoch(1)).unwrap();
    for time in [1, disk.clock.now().0] {
        append_now(&log, &disk, &batch_at(time, 1, 1000)).unwrap();
    }
    filling.fill_after(0);
    assert_eq!(log.delete_old_segments(disk.clock.now()).unwrap(), 1);
    drop((log, directory));
    assert_eq!(disk.open().1.log_start(), Offset(1));
}

#[test]
fn users_records_do_not_use_the_reserve_and_internal_topics_do() {
    for mut disk in [Disk::mapped(MIB as u32), Disk::unmapped(MIB as u32)] {
        disk.tuning.reserve_bytes = 64 * MIB;
        let filling = Filling::new();
        let directory = open_directory(&disk, &filling).unwrap();
        let log = disk.open_log(&directory).unwrap();
        let offsets =
            TopicPartition { topic: TopicName::new("__consumer_offsets").unwrap(), partition: PartitionIndex(0) };
        let internal = directory.open_log(&offsets, TopicId::random(), disk.config.clone(), &disk.clock).unwrap();
        assert!(!refused(append_now(&log, &disk, &batch(1, 1000))));

        filling.free.store(64 * MIB, Ordering::Relaxed);
        disk.clock.advance(Duration::from_secs(1));
        let fitted = (0..).take_while(|_| !refused(append_now(&log, &disk, &batch(1, 1000)))).count();
        assert!(fitted < 64, "{fitted}: only the space that was allocated before");
        (0..200).for_each(|_| assert!(!refused(append_now(&internal, &disk, &batch(1, 1000)))));
        assert!(!log.is_offline());
        log.flush_and_move_recovery_point().unwrap();
        assert_eq!(log.recovery_point(), log.positions().log_end.offset);
        log.advance_log_start(log.positions().log_end.offset).unwrap();
        assert_eq!(contents(&log), []);

        filling.free.store(70 * MIB, Ordering::Relaxed);
        disk.clock.advance(Duration::from_secs(1));
        assert!(!refused(append_now(&log, &disk, &batch(1, 1000))));
        assert_eq!(contents(&log).len(), 1);
    }
}

/// Uses a directory in memory if possible, because the test does thousands of syncs.
fn in_memory(mut disk: Disk) -> Disk {
    if let Ok(root) = tempfile::tempdir_in("/dev/shm") {
        disk.root = root;
    }
    disk
}

/// Runs all operations of a partition. Returns the offsets of the appended records.
fn run_all_operations(directory: &DataDirectory, log: &Arc<Log>, disk: &Disk) -> Vec<i64> {
    let mut appended = Vec::new();
    let pass = |result: Result<(), Error>| {
        if let Err(error) = result {
            assert!(error.is_disk_full(), "{error}");
        }
    };
    for i in 0..24 {
        disk.clock.advance(Duration::from_secs(1));
        match append_now(log, disk, &batch(1, 200 + i * 10)) {
            Ok(offset) => appended.push(offset.0),
            Err(AppendError::DiskFull { .. }) => {}
            Err(other) => panic!("{other}"),
        }
        match i % 6 {
            1 => drop(log.flush().unwrap()),
            2 => log.lock().assign_epoch(LeaderEpoch(i as i32)).unwrap(),
            3 => drop(log.flush_and_move_recovery_point().unwrap()),
            4 => pass(directory.checkpoint(std::slice::from_ref(log))),
            5 => {
                let to = Offset(log.positions().log_start.0 + 2).min(log.positions().high_watermark.offset);
                log.advance_log_start(to).unwrap();
                log.delete_old_segments(disk.clock.now()).unwrap();
                log.delete_due(disk.clock.now()).unwrap();
            }
            _ => {}
        }
    }
    assert!(!log.is_offline());
    appended
}

fn assert_holds(log: &Log, appended: &[i64]) {
    let expected: Vec<(i64, i64)> =
        appended.iter().filter(|offset| **offset >= log.positions().log_start.0).map(|o| (*o, *o)).collect();
    let found: Vec<(i64, i64)> =
        contents(log).into_iter().filter(|(_, last)| *last >= log.positions().log_start.0).collect();
    assert_eq!(found, expected);
}

#[test]
fn a_disk_that_becomes_full_at_any_change_stops_no_log_and_loses_no_records() {
    let fresh = [|| Disk::mapped(1500), || Disk::unmapped(1500)];
    for fresh in fresh {
        for full_after in 0.. {
            let mut disk = in_memory(fresh());
            disk.config.file_delete_delay = Duration::from_secs(2);
            let filling = Filling::new();
            let directory = open_directory(&disk, &filling).unwrap();
            let log = Arc::new(disk.open_log(&directory).unwrap());
            let mut appended = vec![append_now(&log, &disk, &batch(1, 100)).unwrap().0];
            filling.fill_after(full_after);
            appended.extend(run_all_operations(&directory, &log, &disk));
            let was_full = filling.is_full();
            assert_holds(&log, &appended);
            // With space again, everything must be as if the disk had never been full.
            filling.empty();
            disk.clock.advance(Duration::from_secs(3));
            appended.push(append_now(&log, &disk, &batch(1, 100)).unwrap().0);
            assert_holds(&log, &appended);
            log.flush_and_move_recovery_point().unwrap();
            assert_eq!(log.recovery_point(), log.positions().log_end.offset, "full after {full_after}");
            let epoch = log.epoch_at(Offset(*appended.last().unwrap()));
            match full_after % 2 {
                0 => drop((log, directory)),
                _ => {
                    directory.checkpoint(std::slice::from_ref(&log)).unwrap();
                    directory.close(&[log]).unwrap();
                }
            }
            let (_directory, log) = disk.open();
            assert_holds(&log, &appended);
            assert_eq!(log.epoch_at(Offset(*appended.last().unwrap())), epoch);
            if !was_full {
                assert!(full_after > 60, "{full_after} changes");
                break;
            }
        }
    }
}

#[test]
fn a_disk_that_refuses_a_new_segment_counts_as_full_although_it_reports_free_space() {
    let disk = Disk::unmapped(1500);
    let filling = Filling::new();
    let directory = open_directory(&disk, &filling).unwrap();
    let log = disk.open_log(&directory).unwrap();
    append_now(&log, &disk, &batch(1, 1000)).unwrap();
    filling.fill_after(0);
    assert!(refused(append_now(&log, &disk, &batch(1, 1000))));
    assert!(log.shared.disk_reserve.is_short(disk.clock.now()));
    filling.empty();
    disk.clock.advance(Duration::from_secs(3));
    assert!(!log.shared.disk_reserve.is_short(disk.clock.now()));
    assert_eq!(append_now(&log, &disk, &batch(1, 1000)).unwrap(), Offset(1));
}

#[test]
fn a_log_opens_on_a_disk_that_becomes_full_at_any_change() {
    let disk = in_memory(Disk::new(1500));
    let (directory, log) = disk.open();
    let mut appended: Vec<i64> = Vec::new();
    for i in 0..12 {
        appended.push(append_now(&log, &disk, &batch(1, 300 + i)).unwrap().0);
        if i == 3 {
            log.lock().assign_epoch(LeaderEpoch(3)).unwrap();
        }
    }
    drop((log, directory));
    for index in disk.files("index") {
        std::fs::remove_file(index).unwrap();
    }
    std::fs::remove_file(disk.directory().join("leader-epoch-checkpoint")).unwrap();
    for full_after in (0..30).rev() {
        let filling = Filling::new();
        filling.fill_after(full_after);
        let directory = open_directory(&disk, &filling).unwrap();
        let log = disk.open_log(&directory).unwrap();
        assert_holds(&log, &appended);
        assert!(log.offset_for_timestamp(NOW, Bound::LogEnd).unwrap().is_some());
        log.lock().assign_epoch(LeaderEpoch(40 - full_after as i32)).unwrap();
        let log_end = log.positions().log_end.offset;
        filling.empty();
        disk.clock.advance(Duration::from_secs(3));
        appended.push(append_now(&log, &disk, &batch(1, 100)).unwrap().0);
        assert_eq!(log.epoch_at(log_end), Some(LeaderEpoch(40 - full_after as i32)));
    }
}

#[test]
fn a_log_that_cannot_be_compacted_on_a_full_disk_accepts_records_and_is_compacted_later() {
    use crate::config::CleanerLimits;
    use crate::config::Compaction;
    let (filling, mut disk) = (Filling::new(), Disk::new(20_000));
    let (lag_min, tombstone_retention) = (Duration::ZERO, Duration::ZERO);
    disk.config.compaction = Some(Compaction { dirty_millionths_min: 0, lag_min, lag_max: None, tombstone_retention });
    let directory = disk.open_watched(filling.clone()).unwrap();
    let log = disk.open_log(&directory).unwrap();
    let mut builder = BatchBuilder::new(Offset(0));
    builder.append(NOW, Some(b"k"), Some(&[7; 9000]), &[]);
    let one = builder.build();
    (0..10).for_each(|_| drop(append(&log, std::slice::from_ref(&one))));
    log.flush_and_move_recovery_point().unwrap();
    let clean = || {
        let limits = CleanerLimits { key_memory_bytes: 1 << 20, key_load_percent_max: 90, bytes_per_second_max: None };
        log.clean(log.prepare_compaction(), &limits, disk.clock.now())
    };
    filling.free.store(15_000, Ordering::Relaxed);
    assert!(clean().unwrap_err().is_disk_full());
    append(&log, std::slice::from_ref(&one));
    assert!(!log.is_offline() && disk.files(".cleaned").is_empty());
    filling.free.store(1 << 30, Ordering::Relaxed);
    // Refuse the first change that needs space, then the second, and so on, until the compaction succeeds.
    let before = log.size_bytes();
    for changes in 0.. {
        filling.fill_after(changes);
        let cleaned = clean();
        let was_full = filling.is_full();
        filling.empty();
        match cleaned {
            Ok(cleaned) => {
                assert!(cleaned.is_some() && log.size_bytes() < before / 2, "{changes}");
                break;
            }
            Err(error) => assert!(was_full && error.is_disk_full() && !log.is_offline(), "{changes}: {error}"),
        }
    }
}
