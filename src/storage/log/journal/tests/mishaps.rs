//! Records that only the journal has, and then each pair of mishaps. Each record ends in its log or in a stray directory, and so does each
//! later one.

use super::{NoRoomForJournal, Setup, files, replace_by_backup, segments_in, start, write_boot};
use crate::Log;
use crate::record::BatchBuilder;
use crate::runtime::{Change, DiskWatcher};
use crate::tests::{Disk, NOW, append, partition, whole_batches};
use crate::types::{Offset, TopicId};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::{fs, io};

#[derive(Clone, Copy, Debug)]
enum Loss {
    UnsyncedRecords,
    AllRecords,
    Segment,
    Directory,
}

#[derive(Clone, Copy, Debug)]
enum Mishap {
    StartEndsEarly,
    StartEndsOnFullDisk,
    LogDoesNotOpen,
    LogBecomesStray,
    JournalCannotBeRemoved,
    OnlyBackupRemains,
}

const MISHAPS: [Mishap; 6] = [
    Mishap::StartEndsEarly,
    Mishap::StartEndsOnFullDisk,
    Mishap::LogDoesNotOpen,
    Mishap::LogBecomesStray,
    Mishap::JournalCannotBeRemoved,
    Mishap::OnlyBackupRemains,
];

#[derive(Debug, Default)]
struct FailingChanges(AtomicBool);

impl DiskWatcher for FailingChanges {
    fn before(&self, _: &Change<'_>) -> io::Result<()> {
        if self.0.load(Ordering::Relaxed) { Err(io::Error::other("failed")) } else { Ok(()) }
    }
}

struct History {
    disk: Disk,
    topic_id: TopicId,
    acknowledged: Vec<String>,
    /// A backup has no stray directories.
    earlier_strays: Vec<Vec<u8>>,
}

fn append_next(log: &Log, values: &mut Vec<String>) {
    let value = format!("value {:094}", values.len());
    append(log, &[BatchBuilder::new(Offset(0)).append(NOW, Some(b"key"), Some(value.as_bytes()), &[]).build()]);
    values.push(value);
}

impl History {
    fn new(loss: Loss) -> History {
        let setup = Setup::new();
        let mut acknowledged = Vec::new();
        append_next(&setup.log, &mut acknowledged);
        assert!(setup.append_in_round(100));
        let topic_id = setup.log.topic_id();
        let disk = setup.lose_power();
        match loss {
            Loss::UnsyncedRecords => {}
            Loss::AllRecords => fs::write(&disk.files(".log")[0], "").unwrap(),
            Loss::Segment => fs::remove_file(&disk.files(".log")[0]).unwrap(),
            Loss::Directory => fs::remove_dir_all(disk.directory()).unwrap(),
        }
        History { disk, topic_id, acknowledged, earlier_strays: Vec::new() }
    }

    fn suffer(&mut self, mishap: Mishap) {
        match mishap {
            Mishap::StartEndsEarly => drop(self.disk.open_directory()),
            Mishap::StartEndsOnFullDisk => drop(self.disk.open_watched(Arc::new(NoRoomForJournal)).unwrap()),
            Mishap::LogDoesNotOpen | Mishap::LogBecomesStray => {
                let directory = self.disk.open_directory();
                let obstacle = self.disk.directory().join("partition.metadata");
                let topic_id = fs::read(&obstacle).inspect(|_| fs::remove_file(&obstacle).unwrap());
                fs::create_dir_all(&obstacle).unwrap();
                assert!(self.disk.open_log(&directory).is_err());
                fs::remove_dir(&obstacle).unwrap();
                topic_id.into_iter().for_each(|text| fs::write(&obstacle, text).unwrap());
                if matches!(mishap, Mishap::LogBecomesStray) {
                    directory.keep_failed_as_stray(&partition(), self.topic_id, None).unwrap();
                }
                directory.journal().unwrap().prune_unplaced().unwrap();
            }
            Mishap::JournalCannotBeRemoved => {
                let failing = Arc::new(FailingChanges::default());
                let directory = self.disk.open_watched(failing.clone()).unwrap();
                let log = Arc::new(self.disk.open_log(&directory).unwrap());
                failing.0.store(true, Ordering::Relaxed);
                let _ = directory.save_boot_record(|| vec![log.clone()]);
                failing.0.store(false, Ordering::Relaxed);
                self.append_if_online(&log);
            }
            Mishap::OnlyBackupRemains => {
                self.earlier_strays.extend(segments_in(&self.disk, "-stray"));
                replace_by_backup(&mut self.disk);
            }
        }
        write_boot(&self.disk, "an-earlier-boot");
    }

    fn append_if_online(&mut self, log: &Log) {
        if !log.is_offline() {
            (0..3).for_each(|_| append_next(log, &mut self.acknowledged));
            log.flush().unwrap();
        }
    }

    fn lost_values(mut self) -> Vec<String> {
        let readable = start(&self.disk).unwrap();
        assert!(files(&self.disk).is_empty());
        // A stop cuts off the preallocated part of the segment.
        let (directory, log) = self.disk.open();
        directory.close(&[log]).unwrap();
        let own = segments_in(&self.disk, "-0");
        assert_eq!(own.iter().map(|bytes| whole_batches(bytes).len()).sum::<usize>(), readable);
        let segments = [self.earlier_strays, segments_in(&self.disk, "-stray"), own].concat().concat();
        let text = String::from_utf8_lossy(&segments);
        self.acknowledged.retain(|value| !text.contains(value));
        self.acknowledged
    }
}

#[test]
fn no_mishaps_lose_a_record_of_the_journal_or_let_it_overwrite_a_later_one() {
    for loss in [Loss::UnsyncedRecords, Loss::AllRecords, Loss::Segment, Loss::Directory] {
        for mishaps in MISHAPS.into_iter().flat_map(|first| MISHAPS.map(|second| [first, second])) {
            println!("{loss:?}, {mishaps:?}");
            let mut history = History::new(loss);
            mishaps.into_iter().for_each(|mishap| history.suffer(mishap));
            assert_eq!(history.lost_values(), [""; 0]);
        }
    }
}
