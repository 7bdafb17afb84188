//! A sync fails, the process is started again, and later the power fails. Linux keeps the pages of the failed sync in its cache and never
//! writes them, so the second process reads bytes that the disk lacks. Everything that was synced afterwards must survive.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use klamm::internal::record::BatchBuilder;
use klamm::internal::runtime::{Change, Disk, DiskWatcher};
use klamm::internal::storage::{MetadataLog, StoredMetadata};
use klamm::internal::types::{LeaderEpoch, Offset, OffsetAndEpoch, TimestampMs};
use tempfile::TempDir;

use super::image::{self, Crash};
use super::power_cuts::CrashCheck;
use super::recorder::Recorder;
use super::workload::{DiskErrors, Workload};
use super::{is_selected, memory_directory, rounds};
use crate::support::random::{Random, seed};

const STEPS: usize = 150;

/// Fails the sync of a file with the index `at`.
#[derive(Debug)]
struct FailingSync {
    recorder: Arc<Recorder>,
    error: io::ErrorKind,
    at: usize,
    seen: AtomicUsize,
}

impl FailingSync {
    fn new(root: &TempDir, error: io::ErrorKind, at: usize) -> Arc<FailingSync> {
        Arc::new(FailingSync { recorder: Recorder::new(root.path()), error, at, seen: AtomicUsize::new(0) })
    }

    fn has_failed(&self) -> bool {
        self.seen.load(Ordering::Relaxed) > self.at
    }
}

impl DiskWatcher for FailingSync {
    fn before(&self, change: &Change<'_>) -> io::Result<()> {
        if let Change::SyncFile(file) = change
            && self.seen.fetch_add(1, Ordering::Relaxed) == self.at
        {
            self.recorder.record_failed_sync(file);
            return Err(self.error.into());
        }
        self.recorder.before(change)
    }

    fn after(&self, change: &Change<'_>) {
        self.recorder.after(change);
    }
}

fn directory() -> TempDir {
    tempfile::tempdir_in(memory_directory()).expect("a temporary directory can be made")
}

#[test]
fn logs_survive_a_power_failure_after_each_failed_sync_and_a_restart() {
    let seed = seed();
    for round in 0..rounds(1) as u64 {
        let mut random = Random::new(seed, round);
        for at in (0..).filter(|at| is_selected(*at, seed)) {
            let root = directory();
            // A thin volume reports a full disk at the sync.
            let error = *random.pick(&[io::ErrorKind::Other, io::ErrorKind::StorageFull]);
            let watcher = FailingSync::new(&root, error, at);
            let disk = Disk::watched(watcher.clone());
            let workload = Workload::new(root.path(), &watcher.recorder, disk, DiskErrors::Restarted, seed + round);
            let histories = workload.take_steps(STEPS);
            if !watcher.has_failed() {
                assert!(at > 20, "the workload has only {at} syncs");
                break;
            }
            println!("sync {at} fails with {error:?}");
            let events = watcher.recorder.take();
            CrashCheck::new(&histories, events.len(), Crash::PowerCut).check(&events, &mut random);
        }
    }
}

/// Appends a batch of several pages.
fn append(log: &mut MetadataLog) -> io::Result<()> {
    let offset = log.end().offset;
    let mut batch = BatchBuilder::new(offset).leader_epoch(LeaderEpoch(1));
    batch.append(TimestampMs(0), None, Some(&[7; 10_000]), &[]);
    log.append(&batch.build(), OffsetAndEpoch { offset: offset.plus(1), epoch: LeaderEpoch(1) })
}

#[test]
fn the_metadata_log_survives_a_power_failure_after_a_failed_sync_and_a_restart() {
    let root = directory();
    let watcher = FailingSync::new(&root, io::ErrorKind::Other, 1);
    let open = || StoredMetadata::read(root.path()).unwrap().open(Disk::watched(watcher.clone())).unwrap().0;
    let mut log = open();
    append(&mut log).unwrap();
    append(&mut log).unwrap_err();
    append(&mut open()).unwrap();

    let after = directory();
    image::make(&watcher.recorder.take(), None, Crash::PowerCut, &mut Random::new(seed(), 0), after.path());
    assert_eq!(StoredMetadata::read(after.path()).unwrap().end.offset, Offset(3));
}
