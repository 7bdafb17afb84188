//! When the recovery point moves, and what is on disk then.

use super::*;
use crate::producer::snapshot;
use crate::runtime::{Change, DiskWatcher};
use crate::segment;
use std::fs;
use std::io;

/// A disk that refuses some changes.
#[derive(Debug)]
struct Refusing {
    kind: io::ErrorKind,
    what: fn(&Change<'_>) -> bool,
}

impl DiskWatcher for Refusing {
    fn before(&self, change: &Change<'_>) -> io::Result<()> {
        if (self.what)(change) { Err(self.kind.into()) } else { Ok(()) }
    }
}

fn open_on(disk: &Disk, watcher: Refusing) -> (DataDirectory, Log) {
    let directory = disk.open_watched(Arc::new(watcher)).unwrap();
    let log = disk.open_log(&directory).unwrap();
    (directory, log)
}

fn is_snapshot(path: &Path) -> bool {
    path.extension().is_some_and(|ending| ending == segment::SNAPSHOT)
}

fn snapshots(disk: &Disk) -> Vec<i64> {
    let number = |path: &PathBuf| path.file_stem().unwrap().to_str().unwrap().parse().unwrap();
    disk.files(".snapshot").iter().map(number).collect()
}

fn index_files(disk: &Disk) -> Vec<Vec<u8>> {
    disk.files("index").iter().map(|path| fs::read(path).unwrap()).collect()
}

#[test]
fn a_sync_moves_the_synced_offset_and_writes_no_other_files() {
    let disk = Disk::new(1 << 20);
    let (_directory, log) = disk.open();
    append(&log, &[produced(9, 0, 0, 3)]);
    log.flush().unwrap();
    assert_eq!((log.synced(), log.recovery_point()), (Offset(3), Offset(0)));
    assert_eq!((disk.files("index").len(), disk.files(".snapshot").len()), (0, 0));
    log.flush_and_move_recovery_point().unwrap();
    assert_eq!((log.synced(), log.recovery_point(), log.syncs()), (Offset(3), Offset(3), 1));
    append(&log, &[produced(9, 0, 3, 1)]);
    log.flush_and_move_recovery_point().unwrap();
    assert_eq!((log.synced(), log.recovery_point(), log.syncs()), (Offset(4), Offset(4), 2));
}

#[test]
fn a_sync_moves_the_recovery_point_if_it_is_far_behind() {
    let mut disk = Disk::new(1 << 20);
    disk.tuning.recovery_bytes_max = 10_000;
    let (_directory, log) = disk.open();
    let mut moved_at = 0;
    for _ in 0..30 {
        append(&log, &[batch(1, 1000)]);
        let before = log.recovery_point();
        log.flush().unwrap();
        if log.recovery_point() != before {
            assert_eq!(log.recovery_point(), log.positions().log_end.offset);
            let bytes = log.size_bytes() - moved_at;
            assert!((10_000..11_200).contains(&bytes), "{bytes}");
            moved_at = log.size_bytes();
        }
    }
    assert!(moved_at > 0);
}

#[test]
fn the_index_and_snapshot_files_are_complete_up_to_the_recovery_point() {
    let mut disk = Disk::new(1 << 20);
    disk.config.index_interval_bytes = 200;
    let (_directory, log) = disk.open();
    for round in 0..4 {
        for i in 0..20 {
            append(&log, &[batch_at(NOW.0 + round * 100 + i, 1, 90), produced(9, 0, (round * 20 + i) as i32, 1)]);
        }
        log.flush_and_move_recovery_point().unwrap();
        let offset = log.recovery_point();
        let active = log.state.lock().active.clone();
        let index = active.index().read().clone().unwrap();
        assert!(index.offsets.len() as i64 > 15 * (round + 1));
        assert_eq!(active.read_index_files(&disk.directory()).unwrap(), index);
        assert_eq!(index_files(&disk)[0].len(), index.offsets.len() * 8);
        assert_eq!(index_files(&disk)[1].len(), index.times.len() * 12);
        let path = segment::file_path(&disk.directory(), offset, segment::SNAPSHOT);
        let entry = snapshot::read(&path).unwrap().entries.remove(&ProducerId(9)).unwrap();
        assert_eq!(entry.batches.last().unwrap().last_offset, Offset(offset.0 - 1));
    }
}

#[test]
fn a_snapshot_is_deleted_when_the_checkpoint_has_a_later_recovery_point_unless_a_segment_begins_there() {
    let disk = Disk::new(3000);
    let (directory, log) = disk.open();
    let mut next = 0;
    let mut append_some = || {
        (0..2).for_each(|_| {
            append(&log, &[produced_sized(9, 0, next, 900)]);
            next += 1;
        });
    };
    append_some();
    log.flush_and_move_recovery_point().unwrap();
    append_some();
    log.flush_and_move_recovery_point().unwrap();
    assert_eq!(snapshots(&disk), [2, 3, 4], "a segment begins at one of them");
    directory.checkpoint(std::slice::from_ref(&log)).unwrap();
    assert_eq!(snapshots(&disk), [3, 4]);
    append_some();
    log.flush_and_move_recovery_point().unwrap();
    assert_eq!(snapshots(&disk), [3, 4, 6], "the checkpoint still has the old recovery point");
    directory.checkpoint(std::slice::from_ref(&log)).unwrap();
    assert_eq!(snapshots(&disk), [3, 6]);
    append_some();
    assert_eq!(snapshots(&disk), [3, 6], "a segment begins there now");
    log.flush_and_move_recovery_point().unwrap();
    directory.checkpoint(std::slice::from_ref(&log)).unwrap();
    assert_eq!(snapshots(&disk), [3, 6, 8]);
    directory.close(&[log]).unwrap();
    assert_eq!(snapshots(&disk), [3, 6, 8]);
}

#[test]
fn the_files_do_not_depend_on_how_often_the_recovery_point_moved() {
    let run = |moves: bool| {
        let mut disk = Disk::new(5000);
        disk.config.index_interval_bytes = 200;
        for stops in 0..3 {
            let (directory, log) = disk.open();
            for i in 0..25 {
                let number = stops * 25 + i;
                append(&log, &[batch_at(NOW.0 + number, 1, 90 + number as usize), produced(9, 0, number as i32, 1)]);
                if moves && i % 7 == 3 {
                    log.flush_and_move_recovery_point().unwrap();
                    directory.checkpoint(std::slice::from_ref(&log)).unwrap();
                }
            }
            directory.close(&[log]).unwrap();
        }
        let name = |path: &PathBuf| path.file_name().unwrap().to_owned();
        let all = disk.files("");
        let all = all.iter().filter(|path| !path.ends_with("partition.metadata"));
        all.map(|path| (name(path), fs::read(path).unwrap())).collect::<Vec<_>>()
    };
    assert_eq!(run(true), run(false));
}

#[test]
fn a_snapshot_matches_its_offset_while_batches_are_appended() {
    let disk = Disk::mapped(200_000);
    let (_directory, log) = disk.open_with_files();
    std::thread::scope(|scope| {
        let appender = scope.spawn(|| (0..4000).for_each(|i| drop(append(&log, &[produced(9, 0, i, 1)]))));
        while !appender.is_finished() {
            let place = log.flush_and_move_recovery_point().unwrap();
            let path = segment::file_path(&disk.directory(), place.offset, segment::SNAPSHOT);
            let found = snapshot::read(&path).unwrap();
            let last =
                found.entries.get(&ProducerId(9)).map_or(-1, |entry| entry.batches.last().unwrap().last_offset.0);
            assert_eq!(last, place.offset.0 - 1);
        }
    });
}

#[test]
fn the_recovery_point_stays_if_the_disk_has_no_space_for_a_snapshot() {
    let disk = Disk::new(1 << 20);
    let what = |change: &Change<'_>| matches!(change, Change::CreateFile(path) if is_snapshot(path));
    let (_directory, log) = open_on(&disk, Refusing { kind: io::ErrorKind::StorageFull, what });
    append(&log, &[produced(9, 0, 0, 3)]);
    assert_eq!(log.flush_and_move_recovery_point().unwrap().offset, Offset(3));
    assert_eq!((log.synced(), log.recovery_point()), (Offset(3), Offset(0)));
    append(&log, &[produced(9, 0, 3, 1)]);
    log.flush().unwrap();
    assert_eq!((log.synced(), log.recovery_point()), (Offset(4), Offset(0)));
}

#[test]
fn a_disk_failure_while_the_recovery_point_moves_takes_the_log_offline() {
    let disk = Disk::new(1 << 20);
    let what = |change: &Change<'_>| matches!(change, Change::CreateFile(path) if is_snapshot(path));
    let (_directory, log) = open_on(&disk, Refusing { kind: io::ErrorKind::Other, what });
    append(&log, &[produced(9, 0, 0, 3)]);
    assert!(log.flush_and_move_recovery_point().is_err());
    assert!(log.is_offline());
    assert_eq!((log.synced(), log.recovery_point()), (Offset(0), Offset(0)));
}

/// A disk on which writing a snapshot takes five seconds.
#[derive(Debug)]
struct Slow(Clock);

impl DiskWatcher for Slow {
    fn before(&self, change: &Change<'_>) -> io::Result<()> {
        if matches!(change, Change::CreateFile(path) if is_snapshot(path)) {
            self.0.advance(Duration::from_secs(5));
        }
        Ok(())
    }
}

#[test]
fn the_time_of_a_sync_is_before_the_files_of_the_recovery_point_are_written() {
    let disk = Disk::new(1 << 20);
    let directory = disk.open_watched(Arc::new(Slow(disk.clock.clone()))).unwrap();
    let log = disk.open_log(&directory).unwrap();
    append(&log, &[batch(1, 10)]);
    log.flush_and_move_recovery_point().unwrap();
    assert_eq!(disk.clock.now(), TimestampMs(NOW.0 + 5000));
    assert_eq!(log.last_sync(), NOW, "records appended since then are not on disk");
}

#[test]
fn a_checkpoint_of_changed_logs_keeps_other_lines_and_is_repeated_after_a_failure() {
    let disk = Disk::new(1 << 20);
    let directory = disk.open_directory();
    let logs = [0, 1, 2].map(|index| {
        let name = TopicPartition { partition: PartitionIndex(index), ..partition() };
        Arc::new(directory.open_log(&name, TopicId::random(), disk.config.clone(), &disk.clock).unwrap())
    });
    let path = disk.root.path().join("replication-offset-checkpoint");
    logs.iter().for_each(|log| drop(append(log, &[batch(1, 10)])));
    directory.checkpoint_changed(&[], || logs.to_vec()).unwrap();
    append(&logs[1], &[batch(2, 10)]);
    directory.remove_log(&logs[2]).unwrap();
    let write = || directory.checkpoint_changed(&[&logs[1], &logs[2]], || unreachable!("the files exist"));
    std::fs::create_dir(path.with_extension("tmp")).unwrap();
    write().unwrap_err();
    std::fs::remove_dir(path.with_extension("tmp")).unwrap();
    write().unwrap();
    assert_eq!(std::fs::read_to_string(path).unwrap(), "0\n2\norders 0 1\norders 1 3\n");
}
