//! A summary gives a log the state that its files would, and hides no change of them.

use super::*;
use crate::DataDirectory;
use crate::tests::{Disk, NOW, append, batch_at, epoch, open_and_lead, partition, produced};
use proptest::prelude::*;
use std::fs;
use std::time::Instant;

/// Stops in a later tick of the file system's clock than the last change of the log.
fn stop(disk: &Disk, (directory, log): (DataDirectory, Arc<Log>)) {
    let (root, logs) = (disk.root.path(), [log]);
    directory.close(&logs).unwrap();
    assert!(root.join(FILE_NAME).exists());
    let (first, since) = (time_of_stop(root), Instant::now());
    while time_of_stop(root) == first {
        assert!(since.elapsed().as_secs() < 20, "the clock does not advance");
        clean_shutdown::write(&logs[0].shared.disk, root, -1).unwrap();
    }
    Summaries::write(&logs[0].shared, root, &logs);
}

fn is_summarized(disk: &Disk) -> bool {
    Summaries::read(disk.root.path(), 1).is_some_and(|all| all.take(&partition(), &disk.directory(), &[]).is_some())
}

fn state(log: &Log) -> impl PartialEq + std::fmt::Debug + use<> {
    let state = log.state.lock();
    let segments = Vec::from_iter(log.segments.load().iter().map(|one| (one.base_offset, one.end(), one.checksums())));
    let active = (state.progress, state.first_timestamp, state.active.index().read().clone());
    (state.positions, segments, active, state.producers.clone(), log.epochs.read().entries().to_vec())
}

/// A log whose seven files all have contents.
fn stopped_log() -> Disk {
    let disk = Disk::new(1 << 20);
    let opened = open_and_lead(&disk);
    opened.1.lock().assign_epoch(epoch(1)).unwrap();
    append(&opened.1, &[batch_at(NOW.0, 1, 5000), produced(1, 0, 0, 1)]);
    stop(&disk, opened);
    assert!(is_summarized(&disk) && disk.files("").len() == 7);
    disk
}

fn flip_near_end(path: &Path) {
    let mut bytes = fs::read(path).unwrap();
    *bytes.iter_mut().nth_back(2).unwrap() ^= 1;
    fs::write(path, bytes).unwrap();
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 32, ..ProptestConfig::default() })]

    #[test]
    fn a_log_has_the_same_state_from_its_summary_as_from_its_files(steps in prop::collection::vec((0..9, 0..50_i64), 0..40)) {
        let disk = Disk::new(20_000);
        let mut opened = open_and_lead(&disk);
        append(&opened.1, &[batch_at(NOW.0, 1, 1)]);
        let mut sequences = [0; 3];
        for (at, (step, number)) in (10..).zip(steps) {
            let log = &opened.1;
            match step {
                0 => log.lock().assign_epoch_lazily(epoch(at)).unwrap(),
                1 => drop(log.flush_and_move_recovery_point().unwrap()),
                2 => drop(log.advance_log_start(Offset(number).min(log.high_watermark())).unwrap()),
                3 => {
                    stop(&disk, opened);
                    opened = disk.open();
                    opened.1.lock().assign_epoch_lazily(epoch(at)).unwrap();
                }
                4 | 5 => drop(append(log, &[batch_at(NOW.0 + number, 2, 100 * number as usize)])),
                _ => {
                    let sequence = &mut sequences[number as usize % 3];
                    append(log, &[produced(number % 3, 0, *sequence, 2)]);
                    *sequence += 2;
                }
            }
        }
        stop(&disk, opened);
        prop_assert!(is_summarized(&disk));
        let opened = disk.open();
        let summarized = state(&opened.1);
        stop(&disk, opened);
        fs::remove_file(disk.root.path().join(FILE_NAME)).unwrap();
        prop_assert_eq!(summarized, state(&disk.open().1));
    }
}

#[test]
fn a_file_that_is_changed_or_removed_after_the_stop_is_read() {
    for change in [flip_near_end, |path: &Path| fs::remove_file(path).unwrap()] {
        for place in 0..9 {
            let disk = stopped_log();
            let mut files = disk.files("");
            files.extend([FILE_NAME, clean_shutdown::FILE_NAME].map(|name| disk.root.path().join(name)));
            change(&files[place]);
            if files[place].ends_with(partition_directory::METADATA) {
                assert_eq!(
                    Summaries::read(disk.root.path(), 1).unwrap().topic_id(&partition(), &disk.directory()),
                    None
                );
            } else {
                assert!(!is_summarized(&disk), "{}", files[place].display());
            }
        }
    }
}

#[test]
fn silent_damage_does_not_reach_the_state_and_ends_the_summary_after_the_next_check() {
    for place in 0..7 {
        let disk = stopped_log();
        let (opened, path) = (disk.open(), &disk.files("")[place]);
        let before = state(&opened.1);
        opened.1.check_segment(Offset::ZERO).unwrap();
        flip_near_end(path);
        stop(&disk, opened);
        assert!(is_summarized(&disk));
        let directory = disk.open_directory();
        assert_eq!(directory.partitions().unwrap()[0].topic_id, Some(disk.id));
        let log = Arc::new(disk.open_log(&directory).unwrap());
        let opened = (directory, log);
        assert_eq!(state(&opened.1), before);
        opened.1.check_segment(Offset::ZERO).unwrap();
        stop(&disk, opened);
        assert!(!is_summarized(&disk), "{}", path.display());
    }
}
