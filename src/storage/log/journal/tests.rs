//! The journal with truncation, compaction, failures and backups. `tests/offline/disk` cuts the power at each write.

mod erasures;
mod mishaps;

use super::file;
use crate::record::BatchBuilder;
use crate::runtime::{Change, DiskWatcher};
use crate::system::FileExt;
use crate::tests::compaction::{LIMITS, clean};
use crate::tests::{Disk, NOW, append, batch, contents, partition, path_of, to};
use crate::types::{BrokerId, Offset, TopicId};
use crate::{DataDirectory, Log, RegistrationFile, Truncation, UnreplayedJournals, Verifier, back_up};
use parking_lot::Mutex;
use std::fs::{self, File};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

/// Fails the syncs of the files whose names contain a text.
#[derive(Debug, Default)]
struct FailingSyncs(Mutex<Option<&'static str>>);

impl DiskWatcher for FailingSyncs {
    fn before(&self, change: &Change<'_>) -> io::Result<()> {
        match (change, *self.0.lock()) {
            (Change::SyncFile(file), Some(text)) if path_of(file).to_string_lossy().contains(text) => {
                Err(io::Error::other("failed"))
            }
            _ => Ok(()),
        }
    }
}

struct Setup {
    disk: Disk,
    failing: Arc<FailingSyncs>,
    directory: DataDirectory,
    log: Arc<Log>,
}

fn keyed(value_bytes: usize) -> bytes::Bytes {
    BatchBuilder::new(Offset(0)).append(NOW, Some(b"key"), Some(&vec![b'v'; value_bytes]), &[]).build()
}

impl Setup {
    /// A log with one synced record, and three in a round each.
    fn new() -> Setup {
        let mut disk = Disk::compacted(1 << 20);
        disk.tuning.journal_file_bytes_max = 64 << 10;
        disk.format();
        let failing = Arc::new(FailingSyncs::default());
        let directory = disk.open_watched(failing.clone()).unwrap();
        let log = Arc::new(disk.open_log(&directory).unwrap());
        directory.checkpoint(std::slice::from_ref(&log)).unwrap();
        assert!(directory.journal().unwrap().make_room().unwrap());
        let setup = Setup { disk, failing, directory, log };
        assert!(!setup.append_in_round(100), "the name of the segment is not on disk");
        setup.log.flush().unwrap();
        assert!((0..3).all(|_| setup.append_in_round(100)));
        assert_eq!((setup.log.synced(), setup.log.journaled()), (Offset(1), Offset(4)));
        setup
    }

    fn append_in_round(&self, value_bytes: usize) -> bool {
        append(&self.log, &[keyed(value_bytes)]);
        self.directory.journal().unwrap().sync(&[&self.log])[0].is_some()
    }

    fn crash(self) -> Disk {
        self.disk
    }

    /// The segment keeps only its first record.
    fn lose_power(self) -> Disk {
        let disk = self.crash();
        File::options().write(true).open(&disk.files(".log")[0]).unwrap().set_len(keyed(100).len() as u64).unwrap();
        disk
    }
}

fn files(disk: &Disk) -> Vec<PathBuf> {
    file::list(disk.root.path()).unwrap()
}

/// The contents of the segments in the directories whose names have this ending.
fn segments_in(disk: &Disk, ending: &'static str) -> Vec<Vec<u8>> {
    let ending_in = |directory: PathBuf, end: &'static str| {
        let paths = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
        paths.filter(move |path| path.to_string_lossy().ends_with(end))
    };
    let segments = ending_in(disk.root.path().into(), ending).flat_map(|directory| ending_in(directory, ".log"));
    segments.map(|path| fs::read(path).unwrap()).collect()
}

/// The number of batches in stray directories.
fn set_aside(disk: &Disk) -> usize {
    segments_in(disk, "-stray").iter().map(|bytes| crate::tests::whole_batches(bytes).len()).sum()
}

/// Opens the log as a start does, and crashes. Returns the number of its batches.
fn start(disk: &Disk) -> Option<usize> {
    let directory = disk.open_directory();
    let log = disk.open_log(&directory).ok();
    directory.journal().unwrap().prune_unplaced().unwrap();
    log.map(|log| contents(&log).len())
}

/// After a reboot, in a copy from then, and with a volume that was only mounted again.
fn boots() -> impl Iterator<Item = String> {
    ["an-earlier-boot".into(), "an-earlier-boot 1".into()].into_iter().chain(crate::system::boot_id())
}

/// A line without an inode number gets that of the file.
fn write_boot(disk: &Disk, line: &str) {
    let path = disk.root.path().join("klamm.boot");
    let number = std::os::unix::fs::MetadataExt::ino(&File::create(&path).unwrap().metadata().unwrap());
    let line = if line.contains(' ') { line.to_owned() } else { format!("{line} {number}") };
    fs::write(path, format!("0\n1\n{line}\n")).unwrap();
}

fn replace_by_backup(disk: &mut Disk) {
    fs::create_dir_all(disk.root.path().join("__cluster_metadata-0")).unwrap();
    let original = std::mem::replace(&mut disk.root, tempfile::tempdir().unwrap());
    back_up(original.path(), disk.root.path(), std::time::UNIX_EPOCH, crate::BackupTransactions::MayBeSplit).unwrap();
}

fn is_stopped(disk: &Disk) -> bool {
    fs::read_to_string(disk.root.path().join("meta.properties")).unwrap().contains("klamm.stopped=true")
}

#[test]
fn a_start_replays_the_journal_even_if_it_has_none_itself() {
    let mut disk = Setup::new().lose_power();
    assert!(!is_stopped(&disk));
    disk.tuning.journal_file_bytes_max = 0;
    let (directory, log) = disk.open();
    assert_eq!(contents(&log).len(), 4);
    directory.close(&[log]).unwrap();
    assert!(files(&disk).is_empty() && is_stopped(&disk));
}

#[test]
fn a_clean_stop_leaves_no_journal_and_keeps_the_registration_valid() {
    let Setup { disk, directory, log, .. } = Setup::new();
    RegistrationFile::new(directory.disk().clone(), directory.path().into(), uuid::Uuid::new_v4())
        .save([].into())
        .unwrap();
    directory.close(&[log]).unwrap();
    assert!(files(&disk).is_empty() && is_stopped(&disk));
    assert!(disk.open_directory().previous_registration().is_some());
}

#[test]
fn large_appends_and_those_without_room_are_left_to_a_sync_in_place() {
    let setup = Setup::new();
    let journal = setup.directory.journal().unwrap();
    assert!(!setup.append_in_round(128 << 10) && !journal.needs_room());
    setup.log.flush().unwrap();
    assert_eq!((0..100).take_while(|_| setup.append_in_round(100)).count(), 13);
    assert!(journal.needs_room() && journal.make_room().unwrap());
    assert!(setup.append_in_round(100));
}

#[test]
fn truncated_records_do_not_return() {
    for (truncation, kept) in [(to(2), 2), (Truncation::FullyAndStartAt(Offset(0)), 0)] {
        let setup = Setup::new();
        append(&setup.disk.truncate(&setup.directory, &setup.log, truncation).log, &[batch(7, 100)]);
        assert_eq!(contents(&setup.crash().open().1)[kept as usize..], [(kept, kept + 6)]);
    }
}

#[test]
fn a_compacted_segment_is_not_overwritten() {
    let setup = Setup::new();
    setup.log.lock().roll(NOW).unwrap();
    clean(&setup.disk, &setup.directory, &setup.log, &LIMITS).unwrap();
    let compacted = fs::read(&setup.disk.files(".log")[0]).unwrap();
    let disk = setup.crash();
    assert_eq!(contents(&disk.open().1), [(3, 3)]);
    assert_eq!(fs::read(&disk.files(".log")[0]).unwrap(), compacted);
}

#[test]
fn a_new_topic_does_not_get_the_records_of_a_deleted_one_with_its_name() {
    let setup = Setup::new();
    setup.directory.remove_log(&setup.log).unwrap();
    let id = TopicId::random();
    let open = |disk: &Disk, directory: &DataDirectory| {
        directory.open_log(&partition(), id, disk.config.clone(), &disk.clock).unwrap()
    };
    append(&open(&setup.disk, &setup.directory), &[keyed(100)]);
    let disk = setup.crash();
    // It was not synced.
    fs::write(disk.directory().join("partition.metadata"), "").unwrap();
    for _ in 0..2 {
        let directory = disk.open_directory();
        assert_eq!(contents(&open(&disk, &directory)), [(0, 0)]);
        directory.journal().unwrap().prune_unplaced().unwrap();
    }
    assert!(files(&disk).is_empty() && set_aside(&disk) == 0);
}

#[test]
fn a_partition_that_has_lost_its_topic_id_gets_its_records() {
    let disk = Setup::new().lose_power();
    fs::remove_file(disk.directory().join("partition.metadata")).unwrap();
    assert_eq!(contents(&disk.open().1).len(), 4);
}

#[test]
fn a_failed_round_makes_nothing_durable_and_its_file_is_replaced() {
    let setup = Setup::new();
    let failed = files(&setup.disk);
    *setup.failing.0.lock() = Some("klamm.journal");
    assert!(!setup.append_in_round(100));
    *setup.failing.0.lock() = None;
    assert!(!setup.append_in_round(100));
    assert_eq!(setup.log.journaled(), Offset(4));
    assert!(setup.directory.journal().unwrap().make_room().unwrap());
    assert!(!failed[0].exists() && setup.append_in_round(100));
}

#[test]
fn the_entries_of_a_failed_segment_are_kept_until_it_can_be_written() {
    let setup = Setup::new();
    let failing = setup.failing.clone();
    *failing.0.lock() = Some("0.log");
    setup.directory.journal().unwrap().checkpoint().unwrap();
    assert!(setup.log.is_offline());
    let disk = setup.lose_power();
    let directory = disk.open_watched(failing).unwrap();
    assert!(disk.open_log(&directory).is_err());
    directory.close(&[]).unwrap();
    assert!(files(&disk).len() == 1 && !is_stopped(&disk));
    assert_eq!(contents(&disk.open().1).len(), 4);
}

#[test]
fn damage_in_the_sealed_last_round_is_refused_until_the_operator_accepts_it() {
    let setup = Setup::new();
    setup.directory.journal().unwrap().seal();
    let disk = setup.lose_power();
    let problems = || Verifier::open(disk.root.path()).unwrap().verify_directory(&mut |_| {}).problems;
    let before = problems();
    let path = files(&disk).remove(0);
    File::options().write(true).open(&path).unwrap().write_all_at(b"?", 3 * 4096 + 200).unwrap();
    assert_eq!(problems(), before + 1);
    let error = DataDirectory::open(disk.root.path(), BrokerId(1)).unwrap_err().to_string();
    fs::rename(&path, error.rsplit(' ').next().unwrap()).unwrap();
    assert_eq!(contents(&disk.open().1).len(), 3);
}

#[test]
fn a_backup_after_a_power_failure_has_the_records_of_the_journal() {
    for boot in boots() {
        let mut disk = Setup::new().lose_power();
        write_boot(&disk, &boot);
        replace_by_backup(&mut disk);
        assert!(files(&disk).is_empty());
        assert_eq!(contents(&disk.open().1).len(), 4);
    }
}

#[test]
fn a_missing_file_is_refused_until_the_operator_accepts_it() {
    for boot in boots() {
        let disk = Setup::new().lose_power();
        write_boot(&disk, &boot);
        fs::remove_file(&files(&disk)[0]).unwrap();
        let error = DataDirectory::open(disk.root.path(), BrokerId(1)).unwrap_err().to_string();
        fs::remove_file(error.rsplit(' ').next().unwrap()).unwrap();
        assert_eq!(contents(&disk.open().1).len(), 1);
    }
}

#[test]
fn a_failed_log_that_becomes_a_stray_keeps_the_records_of_the_journal() {
    for is_missing in [false, true] {
        let Setup { disk, directory, log, failing } = Setup::new();
        *failing.0.lock() = Some("0.log");
        log.flush().unwrap_err();
        if is_missing {
            fs::remove_file(&disk.files(".log")[0]).unwrap();
        }
        directory.journal().unwrap().checkpoint().unwrap();
        fs::remove_dir_all(directory.keep_as_stray(&log, None).unwrap()).unwrap();
        assert_eq!(set_aside(&disk), 3);
    }
}

#[test]
fn records_without_their_segment_are_set_aside_also_after_starts_that_end_early() {
    let faults: [fn(&Disk) -> io::Result<()>; 3] = [
        |disk| fs::remove_dir_all(disk.directory()),
        |disk| fs::remove_file(&disk.files(".log")[0]),
        |disk| fs::write(&disk.files(".log")[0], ""),
    ];
    for fault in faults {
        let disk = Setup::new().lose_power();
        fault(&disk).unwrap();
        drop(disk.open_directory());
        disk.open_directory().close(&[]).unwrap();
        assert_eq!((start(&disk), set_aside(&disk)), (Some(0), 3));
        assert!(files(&disk).is_empty());
    }
}

#[test]
fn the_records_of_a_log_that_does_not_open_return_with_its_files() {
    let disk = Setup::new().lose_power();
    let away = disk.root.path().join("away");
    fs::rename(disk.directory(), &away).unwrap();
    fs::create_dir_all(disk.directory().join("partition.metadata")).unwrap();
    assert_eq!([start(&disk), start(&disk)], [None, None]);
    fs::remove_dir_all(disk.directory()).unwrap();
    fs::rename(away, disk.directory()).unwrap();
    assert_eq!((start(&disk), set_aside(&disk)), (Some(4), 0));
}

#[test]
fn the_records_of_a_segment_below_the_log_start_are_dropped() {
    let setup = Setup::new();
    setup.log.lock().roll(NOW).unwrap();
    let disk = setup.crash();
    fs::remove_file(&disk.files(".log")[0]).unwrap();
    assert_eq!((start(&disk), set_aside(&disk)), (Some(0), 0));
    assert!(files(&disk).is_empty());
}

#[test]
fn a_file_that_was_replaced_by_a_larger_one_is_not_missed() {
    let mut disk = Disk::new(1 << 20);
    disk.tuning.journal_file_bytes_max = 1 << 20;
    let directory = disk.open_directory();
    (0..3).for_each(|_| assert!(directory.journal().unwrap().make_room().unwrap()));
    assert_eq!(Vec::from_iter(files(&disk).iter().map(|path| path.metadata().unwrap().len() >> 20)), [1, 1]);
}

#[test]
fn recovery_restores_the_snapshot_of_a_roll() {
    let setup = Setup::new();
    setup.log.lock().roll(NOW).unwrap();
    let disk = setup.crash();
    let path = disk.files("4.snapshot").remove(0);
    let written = fs::read(&path).unwrap();
    fs::write(&path, "").unwrap();
    assert_eq!((start(&disk), fs::read(&path).unwrap()), (Some(4), written));
}

#[test]
#[cfg(target_os = "linux")]
fn a_backup_of_a_live_copy_accepts_a_half_written_round() {
    let setup = Setup::new();
    setup.directory.journal().unwrap().seal();
    let mut disk = setup.lose_power();
    write_boot(&disk, &format!("{} 1", crate::system::boot_id().unwrap()));
    File::options().write(true).open(&files(&disk)[0]).unwrap().write_all_at(b"?", 3 * 4096 + 200).unwrap();
    replace_by_backup(&mut disk);
    assert_eq!(contents(&disk.open().1).len(), 3);
}

#[test]
fn tools_see_the_records_that_only_the_journal_has() {
    for (disk, batches) in [(Setup::new().crash(), 0), (Setup::new().lose_power(), 3)] {
        write_boot(&disk, "an-earlier-boot");
        assert_eq!(
            UnreplayedJournals::default().bytes_missing_from(&disk.directory()).unwrap(),
            batches * keyed(100).len()
        );
        let problems = || Verifier::open(disk.root.path()).unwrap().verify_directory(&mut |_| {}).problems;
        let before = problems();
        fs::write(&disk.files(".log")[0], "").unwrap();
        assert_eq!(problems(), before + 1);
        fs::remove_file(&disk.files(".log")[0]).unwrap();
        assert_eq!(problems(), before + 1);
    }
}

/// A disk without space for another file of the journal.
#[derive(Debug)]
struct NoRoomForJournal;

impl DiskWatcher for NoRoomForJournal {
    fn before(&self, change: &Change<'_>) -> io::Result<()> {
        let is_new = matches!(change, Change::SyncFile(new) if path_of(new).ends_with(file::UNFINISHED));
        if is_new { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) }
    }
}

#[test]
fn the_entries_of_a_deleted_topic_need_no_space_at_a_start() {
    let disk = Setup::new().lose_power();
    fs::remove_dir_all(disk.directory()).unwrap();
    disk.open_watched(Arc::new(NoRoomForJournal)).unwrap().save_boot_record(Vec::new).unwrap();
    assert!(files(&disk).is_empty());
}

#[test]
fn zeros_before_an_entry_are_damage_also_after_failed_starts_and_in_a_backup() {
    for (starts, is_backup) in [(0, false), (0, true), (1, false), (1, true)] {
        let mut disk = Setup::new().lose_power();
        File::options().write(true).open(&disk.files(".log")[0]).unwrap().write_all_at(&[0; 100], 0).unwrap();
        let open = |disk: &Disk| disk.open_watched(Arc::new(FailingSyncs::default())).unwrap();
        (0..starts).for_each(|_| drop(open(&disk)));
        if is_backup {
            replace_by_backup(&mut disk);
        }
        for _ in 0..2 {
            let directory = open(&disk);
            assert!(
                disk.open_log(&directory)
                    .is_err_and(|error| error.to_string().contains("but these records were on disk"))
            );
            directory.save_boot_record(Vec::new).unwrap();
        }
    }
}
