//! What a truncation sets aside, and how often it writes the checkpoint files.

use super::*;
use crate::StrayFiles;
use crate::runtime::{Change, DiskWatcher};
use std::fs;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

/// Appends ten batches of one record, three in each segment of 400 bytes, and commits those below `committed`.
fn fill(log: &Log, committed: i64) {
    let bytes = batch(1, 50);
    let mut appender = log.lock();
    appender.assign_epoch(epoch(1)).unwrap();
    for _ in 0..10 {
        appender.append(&mut [LeaderBatch::new(&bytes[..], BatchInfo::parse_header(&bytes).unwrap())], NOW).unwrap();
    }
    appender.set_high_watermark(Offset(committed)).unwrap();
}

/// The offsets in all directories that were set aside. Their segments must consist of whole batches.
fn set_aside(disk: &Disk) -> Vec<i64> {
    let entries =
        |directory: &Path| fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()).collect::<Vec<_>>();
    let mut directories = entries(disk.root.path());
    directories.retain(|directory| directory.to_str().unwrap().ends_with("-truncated-stray"));
    let mut segments: Vec<_> = directories.iter().flat_map(|directory| entries(directory)).collect();
    segments.retain(|path| path.extension().is_some_and(|ending| ending == "log"));
    segments.sort();
    let batches = segments.iter().flat_map(|path| whole_batches(&fs::read(path).unwrap()));
    batches.map(|batch| batch.base_offset.0).collect()
}

#[test]
fn records_are_set_aside_if_the_cut_is_below_the_high_watermark() {
    for end in 0..10 {
        let disk = Disk::new(400);
        let (directory, log) = disk.open();
        fill(&log, 7);
        let expected: Vec<i64> = (end..10).filter(|_| end < 7).collect();
        let truncated = disk.truncate(&directory, &log, to(end));
        assert_eq!((truncated.set_aside, contents(&truncated.log).len()), (expected.len() as u64, end as usize));
        drop((truncated, directory));
        assert_eq!(contents(&disk.open().1).len(), end as usize);
        assert_eq!(set_aside(&disk), expected, "after a cut at {end} and a restart");
        assert_eq!(StrayFiles::count(disk.root.path()).unwrap().truncated, u64::from(end < 7));
    }
}

#[test]
fn records_are_set_aside_if_the_high_watermark_is_from_before_a_crash() {
    let disk = Disk::new(400);
    let (directory, log) = disk.open();
    directory.checkpoint(std::slice::from_ref(&log)).unwrap();
    fill(&log, 10);
    drop((directory, log));
    // A clean stop in between does not make the high watermark any newer.
    let (directory, log) = disk.open();
    directory.close(&[log]).unwrap();
    let (directory, log) = disk.open();
    assert_eq!(log.high_watermark(), Offset(0));
    let log = disk.truncate(&directory, &log, to(8)).log;
    let log = disk.truncate(&directory, &log, to(5)).log;
    assert_eq!(set_aside(&disk).len(), 5);
    fill(&log, 5);
    assert_eq!(disk.truncate(&directory, &log, to(5)).set_aside, 0, "these records were never committed");
}

#[test]
fn after_a_failover_only_records_below_the_high_watermark_count_as_set_aside() {
    for (committed, end, counted) in [(0, 0, 0), (5, 5, 0), (5, 8, 0), (5, 4, 6)] {
        let disk = Disk::new(400);
        let (directory, log) = disk.open();
        fill(&log, committed);
        directory.checkpoint(std::slice::from_ref(&log)).unwrap();
        drop((directory, log));
        let (directory, log) = disk.open();
        let truncation = Truncation::AfterFailover { end: Offset(end), leader_start: Offset(0) };
        assert_eq!(disk.truncate(&directory, &log, truncation).set_aside, counted);
        let StrayFiles { strays, truncated, .. } = StrayFiles::count(disk.root.path()).unwrap();
        assert_eq!((strays, truncated), if counted == 0 { (1, 0) } else { (0, 1) }, "after a cut at {end}");
    }
}

#[test]
fn a_log_that_could_not_be_opened_is_kept_as_a_stray_if_it_has_records() {
    for has_records in [false, true] {
        let disk = Disk::new(400);
        let (directory, log) = disk.open();
        if has_records {
            fill(&log, 10);
        }
        let kept = directory.keep_failed_as_stray(log.topic_partition(), log.topic_id(), None).unwrap();
        assert_eq!((kept.is_some_and(|path| path.exists()), disk.directory().exists()), (has_records, false));
    }
}

#[test]
fn uncommitted_records_are_not_set_aside_after_a_clean_stop() {
    let disk = Disk::new(400);
    let (directory, log) = disk.open();
    fill(&log, 7);
    directory.close(&[log]).unwrap();
    let (directory, log) = disk.open();
    disk.truncate(&directory, &log, to(7));
    assert_eq!(set_aside(&disk), [0; 0]);
}

#[test]
fn a_log_starts_at_the_leaders_start_if_it_is_cut_below_its_own_or_was_compacted_beyond_the_cut() {
    for is_compacted in [false, true] {
        let disk = Disk::new(400);
        let (directory, log) = disk.open();
        fill(&log, 10);
        if is_compacted {
            log.set_cleaned(Offset(9));
        } else {
            log.advance_log_start(Offset(5)).unwrap();
        }
        directory.checkpoint(std::slice::from_ref(&log)).unwrap();
        fs::write(disk.directory().join("00000000000000000002.log.lost"), "x").unwrap();
        disk.truncate(&directory, &log, Truncation::To { end: Offset(4), leader_start: Offset(1) });
        drop((directory, log));
        let positions = disk.open().1.positions();
        assert_eq!((positions.log_start, positions.log_end.offset), (Offset(1), Offset(1)));
        assert_eq!((set_aside(&disk).len(), disk.files(".lost").len()), (10, 1));
    }
}

#[test]
fn a_log_that_keeps_its_start_but_no_record_stays_in_its_directory() {
    // At the start of a segment, and inside one.
    for start in [Offset(3), Offset(5)] {
        let disk = Disk::new(400);
        let (directory, log) = disk.open();
        fill(&log, start.0);
        log.advance_log_start(start).unwrap();
        log.delete_old_segments(NOW).unwrap();
        let truncated = disk.truncate(&directory, &log, Truncation::To { end: start, leader_start: start });
        assert!(log.directory().ends_with(partition().to_string()), "a failure after a rename would lose the end");
        let positions = truncated.log.positions();
        assert_eq!((positions.log_start, positions.log_end.offset), (start, start));
        drop((truncated, directory));
        assert_eq!(disk.open().1.positions().log_end.offset, start);
    }
}

#[test]
fn a_saved_log_start_survives_a_kill_and_the_return_of_deleted_segments() {
    let disk = Disk::new(400);
    let (directory, log) = disk.open();
    fill(&log, 10);
    log.advance_log_start(Offset(3)).unwrap();
    directory.save_log_starts(&[(&*log, Offset(3))]).unwrap();
    assert_eq!(log.delete_old_segments(NOW).unwrap(), 1);
    directory.checkpoint(std::slice::from_ref(&log)).unwrap();
    drop((directory, log));
    disk.files(".deleted").iter().for_each(|path| fs::rename(path, path.with_extension("")).unwrap());
    assert_eq!(disk.open().1.log_start(), Offset(3));
}

#[test]
fn a_log_that_starts_again_at_the_leaders_start_has_yet_to_save_it() {
    let disk = Disk::new(400);
    let (directory, log) = disk.open();
    fill(&log, 10);
    let start = Offset(50);
    let log = disk.truncate(&directory, &log, Truncation::FullyAndStartAt(start)).log;
    assert_eq!((log.requested_start(), log.saved_log_start(), log.durable_log_start()), (start, Offset::ZERO, start));
    directory.save_log_starts(&[(&log, start)]).unwrap();
    drop((log, directory));
    assert_eq!(disk.open().1.requested_start(), start);
}

#[test]
fn a_restart_still_tells_a_requested_start_from_what_retention_has_removed() {
    let disk = Disk::new(400);
    let (directory, log) = disk.open();
    fill(&log, 10);
    log.advance_log_start(Offset(3)).unwrap();
    log.lock().set_config(LogConfig { retention_bytes: Some(0), ..disk.config.clone() });
    log.delete_old_segments(NOW).unwrap();
    let start = log.log_start();
    assert!(start > Offset(3));
    directory.close(&[log]).unwrap();
    let (_directory, log) = disk.open();
    assert_eq!((log.log_start(), log.requested_start()), (start, Offset(3)));
    // A request up to the first segment must still be saved, because an election repeats only requested starts.
    log.advance_log_start(start).unwrap();
    assert_eq!((log.requested_start(), log.saved_log_start(), log.durable_log_start()), (start, Offset(3), start));
}

#[derive(Debug, Default)]
struct Watcher {
    is_full: AtomicBool,
    checkpoint_writes: AtomicUsize,
}

impl DiskWatcher for Watcher {
    fn before(&self, change: &Change<'_>) -> std::io::Result<()> {
        let Change::CreateFile(path) = change else { return Ok(()) };
        let path = path.to_str().unwrap();
        self.checkpoint_writes.fetch_add(usize::from(path.contains("offset-checkpoint")), Ordering::Relaxed);
        if self.is_full.load(Ordering::Relaxed) && path.contains("-stray") && path.ends_with(".log") {
            return Err(std::io::ErrorKind::StorageFull.into());
        }
        Ok(())
    }
}

fn open_watched(disk: &Disk) -> (Arc<Watcher>, DataDirectory) {
    let watcher = Arc::new(Watcher::default());
    let directory = disk.open_watched(watcher.clone()).unwrap();
    (watcher, directory)
}

#[test]
fn a_log_keeps_its_records_if_there_is_no_space_to_set_them_aside() {
    let disk = Disk::new(400);
    let (watcher, directory) = open_watched(&disk);
    let log = disk.open_log(&directory).unwrap();
    fill(&log, 10);
    watcher.is_full.store(true, Ordering::Relaxed);
    assert!(directory.truncate_logs(&[(&log, to(4))], &disk.clock).remove(0).unwrap_err().is_disk_full());
    assert_eq!((contents(&log).len(), StrayFiles::count(disk.root.path()).unwrap().truncated), (10, 0));
    watcher.is_full.store(false, Ordering::Relaxed);
    assert_eq!(disk.truncate(&directory, &log, to(4)).set_aside, 6);
}

#[test]
fn many_logs_are_truncated_with_a_few_writes_of_the_checkpoint_files() {
    let disk = Disk::new(1 << 20);
    let (watcher, directory) = open_watched(&disk);
    let open = |index| {
        let name = TopicPartition { partition: PartitionIndex(index), ..partition() };
        let log = directory.open_log(&name, TopicId::random(), disk.config.clone(), &disk.clock).unwrap();
        fill(&log, 2);
        log.flush_and_move_recovery_point().unwrap();
        Arc::new(log)
    };
    let logs: Vec<_> = (0..12).map(open).collect();
    directory.checkpoint(&logs).unwrap();
    watcher.checkpoint_writes.store(0, Ordering::Relaxed);
    let kinds = [to(5), Truncation::FullyAndStartAt(Offset(50))].into_iter().cycle();
    let truncations: Vec<_> = logs.iter().map(|log| &**log).zip(kinds).collect();
    let results = directory.truncate_logs(&truncations, &disk.clock);
    let ends: Vec<_> = results.into_iter().map(|result| result.unwrap().log.positions().log_end.offset.0).collect();
    assert_eq!(ends, [5, 50].repeat(6));
    assert_eq!(watcher.checkpoint_writes.load(Ordering::Relaxed), 2, "recovery points and high watermarks");
}

/// Fails the first sync of an offset index as a full thin volume does, and notes whether the file is then written from its start.
#[derive(Debug, Default)]
struct FullAtIndexSync {
    has_failed: AtomicBool,
    is_rewritten: AtomicBool,
}

impl DiskWatcher for FullAtIndexSync {
    fn before(&self, change: &Change<'_>) -> std::io::Result<()> {
        let is_index = |file: &fs::File| path_of(file).extension().is_some_and(|ending| ending == "index");
        match change {
            Change::SyncFile(file) if is_index(file) && !self.has_failed.swap(true, Ordering::Relaxed) => {
                return Err(std::io::ErrorKind::StorageFull.into());
            }
            Change::Write { file, position: 0, .. } if is_index(file) => {
                self.is_rewritten.store(self.has_failed.load(Ordering::Relaxed), Ordering::Relaxed);
            }
            _ => {}
        }
        Ok(())
    }
}

#[test]
fn an_index_whose_sync_found_the_disk_full_is_written_again_after_a_truncation() {
    let mut disk = Disk::new(1 << 20);
    disk.config.index_interval_bytes = 1;
    let watcher = Arc::new(FullAtIndexSync::default());
    let directory = disk.open_watched(watcher.clone()).unwrap();
    let log = Arc::new(disk.open_log(&directory).unwrap());
    directory.checkpoint(std::slice::from_ref(&log)).unwrap();
    fill(&log, 0);
    log.flush_and_move_recovery_point().unwrap();
    assert_eq!(log.recovery_point(), Offset(0));
    let log = disk.truncate(&directory, &log, to(8)).log;
    assert!(!watcher.is_rewritten.load(Ordering::Relaxed));
    log.flush_and_move_recovery_point().unwrap();
    assert_eq!(log.recovery_point(), Offset(8));
    assert!(watcher.is_rewritten.load(Ordering::Relaxed));
}

#[test]
fn records_that_were_set_aside_count_as_deleted_only_if_two_files_say_so() {
    let disk = Disk::new(400);
    let (directory, log) = disk.open();
    fill(&log, 10);
    log.advance_log_start(Offset(5)).unwrap();
    disk.truncate(&directory, &log, Truncation::SetAsideAndStartAt(Offset(20)));
    let aside = crate::SetAside::directories(disk.root.path()).unwrap().remove(0);
    assert_eq!(aside.deleted_end(), Offset(5));
    fs::write(log.directory().join("leader-epoch-checkpoint"), "0\n1\n1 7\n").unwrap();
    assert_eq!(aside.deleted_end(), Offset(5));
    fs::remove_file(log.directory().join("klamm.checksums")).unwrap();
    assert_eq!(aside.deleted_end(), Offset::ZERO);
}

#[test]
fn deleted_records_stay_deleted_in_a_log_that_is_set_aside_without_being_opened() {
    for has_checksums in [false, true] {
        let disk = Disk::new(400);
        let (directory, log) = disk.open();
        fill(&log, 10);
        if has_checksums {
            log.flush_and_move_recovery_point().unwrap();
        }
        directory.save_log_starts(&[(&log, log.advance_log_start(Offset(5)).unwrap())]).unwrap();
        directory.keep_failed_as_stray(log.topic_partition(), log.topic_id(), None).unwrap();
        assert_eq!(crate::SetAside::directories(disk.root.path()).unwrap()[0].deleted_end(), Offset(5));
    }
}
