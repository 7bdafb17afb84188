//! Records that have left their log leave the files of the journal too.

use super::{Setup, files, keyed};
use crate::runtime::{Change, DiskWatcher};
use crate::tests::compaction::{LIMITS, clean};
use crate::tests::{Disk, NOW, append, contents, partition, path_of, to};
use crate::types::{Offset, TopicId};
use parking_lot::Mutex;
use std::sync::Arc;
use std::{fs, io};

type Erasure = fn(&Setup);

const ERASURES: [(&str, Erasure); 5] = [
    ("deletion", |setup| setup.directory.remove_log(&setup.log).unwrap()),
    ("retention", |setup| assert_eq!(setup.log.shorten(Offset(i64::MAX), NOW).unwrap(), 1)),
    ("DeleteRecords", delete_records),
    ("compaction", |setup| {
        append(&setup.log, &[keyed(1)]);
        setup.log.lock().roll(NOW).unwrap();
        clean(&setup.disk, &setup.directory, &setup.log, &LIMITS).unwrap();
    }),
    ("truncation", |setup| drop(setup.disk.truncate(&setup.directory, &setup.log, to(1)))),
];

fn delete_records(setup: &Setup) {
    setup.log.lock().roll(NOW).unwrap();
    setup.log.advance_log_start(setup.log.positions().log_end.offset).unwrap();
    assert_eq!(setup.log.delete_segments(NOW, None).unwrap(), 1);
}

/// The number of journal files with a value of [`Setup`].
fn files_with_values(disk: &Disk) -> usize {
    let has_value = |bytes: &[u8]| bytes.windows(100).any(|found| found == [b'v'; 100]);
    files(disk).iter().filter(|path| has_value(&fs::read(path).unwrap())).count()
}

/// Both files have earlier laps with values, of which later ones have covered the beginning.
fn with_stale_laps() -> Setup {
    let setup = Setup::new();
    let journal = setup.directory.journal().unwrap();
    for rounds in [5, 5, 1, 1] {
        assert!(journal.make_room().unwrap());
        assert!((0..rounds).all(|_| setup.append_in_round(if rounds > 1 { 100 } else { 1 })));
    }
    assert_eq!(files_with_values(&setup.disk), 2);
    setup
}

/// Counts the syncs of all files and folders, and the bytes written to the journal.
#[derive(Debug, Default)]
struct Costs(Mutex<(usize, usize)>);

impl DiskWatcher for Costs {
    fn before(&self, change: &Change<'_>) -> io::Result<()> {
        match change {
            Change::SyncFile(_) | Change::SyncFolder(_) | Change::SyncFileSystem => self.0.lock().0 += 1,
            Change::Write { file, pieces, .. } if path_of(file).to_string_lossy().contains("klamm.journal") => {
                self.0.lock().1 += pieces.iter().map(|piece| piece.len()).sum::<usize>();
            }
            _ => {}
        }
        Ok(())
    }
}

#[test]
fn the_next_checkpoint_overwrites_erased_records_in_current_and_earlier_laps() {
    let quiet = || {
        let setup = with_stale_laps();
        setup.directory.journal().unwrap().checkpoint().unwrap();
        setup
    };
    for (name, erase) in ERASURES {
        for finish in [crate::Journal::checkpoint, crate::Journal::erase] {
            for setup in [Setup::new(), with_stale_laps(), quiet()] {
                let before = files(&setup.disk);
                erase(&setup);
                assert!(files_with_values(&setup.disk) > 0, "{name}");
                finish(&setup.directory.journal().unwrap()).unwrap();
                assert_eq!((files_with_values(&setup.disk), files(&setup.disk)), (0, before), "{name}");
            }
        }
    }
}

#[test]
fn a_start_drops_the_erased_records_that_a_killed_process_has_left() {
    for (name, erase) in ERASURES {
        let setup = with_stale_laps();
        erase(&setup);
        let disk = setup.crash();
        let directory = disk.open_directory();
        let logs = Vec::from_iter(disk.directory().exists().then(|| Arc::new(disk.open_log(&directory).unwrap())));
        directory.save_boot_record(|| logs.clone()).unwrap();
        assert_eq!(files_with_values(&disk), 0, "{name}");
    }
}

#[test]
fn rounds_after_the_zeros_are_replayed() {
    let setup = with_stale_laps();
    delete_records(&setup);
    setup.directory.journal().unwrap().checkpoint().unwrap();
    append(&setup.log, &[keyed(100)]);
    setup.log.flush().unwrap();
    assert!((0..3).all(|_| setup.append_in_round(100)));
    assert_eq!(contents(&setup.lose_power().open().1).len(), 4);
}

#[test]
fn a_checkpoint_that_fails_leaves_the_erasure_to_the_next_one() {
    let setup = with_stale_laps();
    let journal = setup.directory.journal().unwrap();
    // A file whose header cannot be synced is removed, and a folder in the place of its mark prevents that.
    let marks = Vec::from_iter(files(&setup.disk).iter().map(|path| super::file::mark_of(path)));
    marks.iter().for_each(|mark| fs::remove_file(mark).and_then(|()| fs::create_dir(mark)).unwrap());
    *setup.failing.0.lock() = Some("klamm.journal");
    journal.checkpoint().unwrap_err();
    delete_records(&setup);
    journal.checkpoint().unwrap_err();
    *setup.failing.0.lock() = None;
    marks.iter().for_each(|mark| fs::remove_dir(mark).unwrap());
    journal.erase().unwrap();
    assert_eq!(files_with_values(&setup.disk), 0);
}

#[test]
fn the_kept_entries_of_a_failed_log_go_with_its_topic() {
    let setup = Setup::new();
    let journal = setup.directory.journal().unwrap();
    *setup.failing.0.lock() = Some("0.log");
    journal.checkpoint().unwrap();
    setup.directory.save_boot_record(Vec::new).unwrap();
    assert_eq!(files_with_values(&setup.disk), 2);
    setup.directory.remove_log(&setup.log).unwrap();
    setup.directory.save_boot_record(Vec::new).unwrap();
    journal.checkpoint().unwrap();
    assert_eq!(files_with_values(&setup.disk), 0);
}

#[test]
fn a_start_drops_a_deleted_topic_whose_successor_has_lost_its_id() {
    let setup = Setup::new();
    setup.directory.remove_log(&setup.log).unwrap();
    let id = TopicId::random();
    let open = |disk: &Disk, directory: &crate::DataDirectory| {
        directory.open_log(&partition(), id, disk.config.clone(), &disk.clock).unwrap()
    };
    append(&open(&setup.disk, &setup.directory), &[keyed(1)]);
    let disk = setup.crash();
    fs::write(disk.directory().join("partition.metadata"), "").unwrap();
    let directory = disk.open_directory();
    let log = Arc::new(open(&disk, &directory));
    directory.save_boot_record(|| vec![log.clone()]).unwrap();
    assert_eq!((files_with_values(&disk), contents(&log).len()), (0, 1));
}

/// The costs of a checkpoint after `rounds` in a second segment. Only the longer first lap has entries of the first one.
fn costs_of_checkpoint(rounds: [usize; 2], retention: fn(&crate::Log)) -> (usize, usize) {
    let mut disk = Disk::new(1 << 20);
    disk.tuning.journal_file_bytes_max = 64 << 10;
    let costs = Arc::new(Costs::default());
    let directory = disk.open_watched(costs.clone()).unwrap();
    let log = Arc::new(disk.open_log(&directory).unwrap());
    let journal = directory.journal().unwrap();
    let write = |rounds: usize| {
        append(&log, &[keyed(100)]);
        log.flush().unwrap();
        for _ in 0..rounds {
            append(&log, &[keyed(100)]);
            assert!(journal.sync(&[&log])[0].is_some());
        }
    };
    journal.make_room().unwrap();
    write(5);
    journal.checkpoint().unwrap();
    log.lock().roll(NOW).unwrap();
    write(rounds[0]);
    journal.checkpoint().unwrap();
    write(rounds[1]);
    retention(&log);
    log.flush().unwrap();
    *costs.0.lock() = (0, 0);
    journal.checkpoint().unwrap();
    *costs.0.lock()
}

#[test]
fn retention_adds_no_syncs_and_writes_only_what_later_laps_have_left() {
    let retention = |log: &crate::Log| assert_eq!(log.shorten(Offset(6), NOW).unwrap(), 1);
    const BLOCK: usize = 4096;
    assert_eq!(costs_of_checkpoint([3, 0], |_| {}), (0, 0));
    assert_eq!(costs_of_checkpoint([3, 1], |_| {}), (1, BLOCK));
    assert_eq!(costs_of_checkpoint([5, 1], retention), (1, BLOCK));
    assert_eq!(costs_of_checkpoint([3, 1], retention), (1, 3 * BLOCK));
    assert_eq!(costs_of_checkpoint([3, 0], retention), (0, 2 * BLOCK));
}
