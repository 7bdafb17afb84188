//! The conversion of what the directories in `tests/data/released` do not have. `tests/offline/disk/broker_cuts` cuts the power at each
//! of its steps.

use crate::checksums::{self, Checksums};
use crate::runtime::{Change, DiskWatcher};
use crate::tests::{Disk, NOW, append, batch, contents, epoch, open_and_lead, partition};
use crate::types::{BrokerId, ClusterId, Offset, TimestampMs};
use crate::{BackupTransactions, Bound, CopyKind, DataDirectory, Tuning, Verifier, back_up, checkpoint, runtime};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

const BATCHES: usize = 30;

/// A stopped log with several segments, as `786935e6` leaves it.
fn with_checksums() -> Disk {
    let disk = Disk::new(1000);
    let (directory, log) = open_and_lead(&disk);
    log.lock().assign_epoch(epoch(0)).unwrap();
    directory.save_boot_record(|| vec![log.clone()]).unwrap();
    (0..BATCHES).for_each(|_| drop(append(&log, &[batch(1, 100)])));
    directory.close(&[log]).unwrap();
    fs::create_dir(disk.root.path().join("__cluster_metadata-0")).unwrap();
    disk.set_format(1);
    disk
}

/// The same, as `f1ea16c8` or Kafka leaves it.
fn without_checksums() -> Disk {
    let disk = with_checksums();
    fs::remove_file(disk.directory().join(checksums::FILE_NAME)).unwrap();
    write_offset(&disk, "recovery-point-offset-checkpoint", BATCHES);
    disk
}

fn write_offset(disk: &Disk, name: &str, offset: usize) {
    fs::write(disk.root.path().join(name), format!("0\n1\norders 0 {offset}\n")).unwrap();
}

fn format_of(directory: &Path) -> String {
    fs::read_to_string(directory.join("meta.properties")).unwrap().lines().next().unwrap().to_owned()
}

fn all_files(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let paths = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    let files =
        |path: PathBuf| if path.is_dir() { all_files(&path) } else { [(path.clone(), fs::read(path).unwrap())].into() };
    paths.flat_map(files).collect()
}

#[test]
fn indexes_without_checksums_are_trusted_once() {
    let disk = without_checksums();
    drop(disk.open_directory());
    assert_eq!(format_of(disk.root.path()), "klamm.format.version=3");
    assert_eq!(Checksums::read(&disk.directory()).unwrap(), Some(Checksums::default()));

    fs::remove_file(disk.directory().join(checksums::FILE_NAME)).unwrap();
    drop(disk.open_directory());
    assert_eq!(Checksums::read(&disk.directory()).unwrap(), None, "now the file is lost");
}

#[test]
fn an_idle_log_gets_a_copy_of_its_epochs_when_it_opens() {
    let disk = without_checksums();
    drop(disk.open());
    assert_eq!(Checksums::read(&disk.directory()).unwrap().unwrap().end, Offset(BATCHES as i64));
}

#[test]
fn a_reindex_before_the_conversion_still_counts() {
    let disk = without_checksums();
    crate::distrust_indexes(&disk.directory()).unwrap();
    drop(disk.open_directory());
    assert_eq!(fs::read(disk.directory().join(checksums::FILE_NAME)).unwrap(), b"");
}

#[test]
fn offsets_that_the_last_writer_did_not_maintain_are_dropped() {
    for name in ["klamm.durable", "klamm.backup-ends"] {
        let disk = without_checksums();
        write_offset(&disk, name, 2 * BATCHES);
        let verifier = Verifier::open(disk.root.path()).unwrap();
        assert_eq!(verifier.verify(&partition(), &mut |_| {}).problems, 0, "{name}");
        drop(verifier);
        assert_eq!(contents(&disk.open().1).len(), BATCHES);
        assert!(!disk.root.path().join(name).exists());

        let disk = with_checksums();
        write_offset(&disk, name, 2 * BATCHES);
        fs::remove_file(disk.root.path().join(".kafka_cleanshutdown")).unwrap();
        assert!(disk.open_log(&disk.open_directory()).is_err(), "{name} of 786935e6 holds");
    }
}

#[test]
fn the_start_of_a_tiered_log_gets_a_checksum() {
    let disk = with_checksums();
    let path = disk.directory().join("klamm.tiered");
    fs::write(&path, "7\n\n").unwrap();
    drop(disk.open_directory());
    assert_eq!(checkpoint::without_checksum(&fs::read(&path).unwrap()), Some("7\n\n"));
}

#[test]
fn segments_that_the_previous_release_has_found_correct_are_not_read_again() {
    let read_by_a_search = |dated: &str| {
        let disk = with_checksums();
        fs::write(disk.directory().join("klamm.dated"), dated).unwrap();
        let (_directory, log) = open_and_lead(&disk);
        assert!(!disk.directory().join("klamm.dated").exists());
        assert!(log.offset_for_timestamp(TimestampMs(NOW.0 + 1), Bound::LogEnd).unwrap().is_none());
        let segments = log.segments.load();
        (segments.iter().filter(|segment| segment.age.known().is_some()).count(), segments.len())
    };
    assert_eq!(read_by_a_search(&format!("1 {:08x}\n", crc32c::crc32c(b"1"))).0, 1);
    let (read, all) = read_by_a_search("1 00000000\n");
    assert!(read == all && all > 1, "the file is damaged, and {read} of {all} were read");
}

#[test]
fn a_copy_without_the_hidden_files_is_a_move_only_if_its_format_shows_a_stop() {
    let cases = [
        (with_checksums(), 1, CopyKind::Move),
        (with_checksums(), 2, CopyKind::Restore),
        (without_checksums(), 1, CopyKind::Restore),
    ];
    for (disk, format, expected) in cases {
        disk.set_format(format);
        let (boot, copy) = (disk.root.path().join("klamm.boot"), disk.root.path().join("copy"));
        fs::copy(&boot, &copy).and_then(|_| fs::rename(&copy, &boot)).unwrap();
        fs::remove_file(disk.root.path().join(".kafka_cleanshutdown")).unwrap();
        assert_eq!(disk.open_directory().copy_kind(), Some(expected));
        assert_eq!(disk.open_directory().copy_kind(), Some(CopyKind::Restore), "a broker has used it since");
    }
}

#[test]
fn offline_commands_change_nothing_and_a_backup_keeps_the_format() {
    for mut disk in [with_checksums(), without_checksums()] {
        let before = all_files(disk.root.path());
        let verifier = Verifier::open(disk.root.path()).unwrap();
        assert_eq!(verifier.verify(&partition(), &mut |_| {}).problems, 0);
        drop(verifier);
        drop(
            DataDirectory::inspect(runtime::Disk::system(), disk.root.path(), BrokerId(1), Tuning::default()).unwrap(),
        );
        let copy = tempfile::tempdir().unwrap();
        back_up(disk.root.path(), copy.path(), std::time::UNIX_EPOCH, BackupTransactions::MayBeSplit).unwrap();
        assert_eq!(all_files(disk.root.path()), before);

        assert_eq!(format_of(copy.path()), "klamm.format.version=1");
        disk.root = copy;
        drop(disk.open_directory());
        assert!(Checksums::read(&disk.directory()).unwrap().is_some(), "its indexes need no rebuild");
        assert!(fs::read_to_string(disk.root.path().join("klamm.backup-ends")).unwrap().contains("orders 0 30"));
        assert_eq!(contents(&disk.open().1).len(), BATCHES);
    }
}

/// Refuses to create the files whose paths contain a text.
#[derive(Debug)]
struct NoSpaceFor(&'static str);

impl DiskWatcher for NoSpaceFor {
    fn before(&self, change: &Change<'_>) -> io::Result<()> {
        match change {
            Change::CreateFile(path) if path.to_string_lossy().contains(self.0) => {
                Err(io::ErrorKind::StorageFull.into())
            }
            _ => Ok(()),
        }
    }
}

#[test]
fn a_partition_that_cannot_be_converted_does_not_stop_the_start() {
    let disk = without_checksums();
    drop(disk.open_watched(Arc::new(NoSpaceFor("orders-0"))).unwrap());
    assert_eq!(format_of(disk.root.path()), "klamm.format.version=3");
    assert_eq!(contents(&disk.open().1).len(), BATCHES);
}

#[test]
fn a_conversion_that_fails_leaves_the_earlier_format_and_the_clean_stop() {
    for name in ["klamm.undated", "meta.properties"] {
        let disk = without_checksums();
        assert!(disk.open_watched(Arc::new(NoSpaceFor(name))).unwrap_err().is_disk_full());
        assert_eq!(format_of(disk.root.path()), "klamm.format.version=1");
        let (directory, log) = disk.open();
        assert!(directory.provenance().is_clean());
        assert_eq!(contents(&log).len(), BATCHES);
    }
}

#[test]
fn a_start_that_cannot_read_a_partition_leaves_the_earlier_format() {
    let disk = with_checksums();
    let obstacle = disk.directory().join("partition.metadata");
    fs::remove_file(&obstacle).and_then(|()| fs::create_dir(&obstacle)).unwrap();
    assert!(DataDirectory::open(disk.root.path(), BrokerId(1)).is_err());
    assert_eq!(format_of(disk.root.path()), "klamm.format.version=1");
}

#[test]
fn a_directory_that_has_lost_its_format_is_converted_before_it_gets_the_current_one() {
    let disk = with_checksums();
    fs::remove_file(disk.root.path().join("meta.properties")).unwrap();
    let inspected = DataDirectory::inspect(runtime::Disk::system(), disk.root.path(), BrokerId(1), Tuning::default());
    inspected.unwrap().format(&ClusterId::random()).unwrap();
    assert!(disk.open().1.undated_end().is_some());
}
