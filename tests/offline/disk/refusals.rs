//! A disk on which some changes fail. No acknowledged record is lost and no other log is affected. A full disk takes no log offline if the
//! broker notices it before the first byte.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use klamm::internal::runtime::{Change, Disk, DiskWatcher};

use super::image::Crash;
use super::power_cuts::CrashCheck;
use super::recorder::Recorder;
use super::workload::{DiskErrors, Workload};
use super::{memory_directory, rounds};
use crate::support::random::{Random, seed};

/// The length of the workload in steps, which make some hundred changes.
const STEPS: usize = 150;
/// Each round tests one change out of this many.
const STRIDE: usize = 6;

/// Fails `count` changes, starting with the one at index `at`. Only changes that can fail with this error count.
#[derive(Debug)]
struct FailingDisk {
    recorder: Arc<Recorder>,
    error: DiskError,
    at: usize,
    count: usize,
    seen: AtomicUsize,
    has_failed: AtomicBool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DiskError {
    /// No space left: fails changes that need blocks.
    Full,
    /// An I/O error: fails all changes.
    Broken,
}

impl FailingDisk {
    fn can_fail(&self, change: &Change<'_>) -> bool {
        match change {
            Change::CreateFile(_) | Change::CreateFolder(_) | Change::Allocate { .. } | Change::Reserve { .. } => true,
            Change::Write { .. } | Change::Rename { .. } => true,
            Change::SetLength { .. } | Change::SyncFile(_) | Change::SyncFolder(_) | Change::SyncFileSystem => {
                self.error == DiskError::Broken
            }
            Change::RemoveFile(_) | Change::RemoveFolder(_) => self.error == DiskError::Broken,
        }
    }
}

impl DiskWatcher for FailingDisk {
    fn before(&self, change: &Change<'_>) -> io::Result<()> {
        if self.can_fail(change) && (self.at..self.at + self.count).contains(&self.seen.fetch_add(1, Ordering::Relaxed))
        {
            self.has_failed.store(true, Ordering::Relaxed);
            return Err(match self.error {
                DiskError::Full => io::ErrorKind::StorageFull.into(),
                DiskError::Broken => io::Error::from_raw_os_error(5),
            });
        }
        self.recorder.before(change)
    }

    fn after(&self, change: &Change<'_>) {
        self.recorder.after(change);
    }
}

/// Runs a workload in which `count` changes fail, starting with the one at index `at`. Returns whether any failed, and how many logs went
/// offline.
fn run_workload(seed: u64, error: DiskError, at: usize, count: usize) -> (bool, usize) {
    let root = tempfile::tempdir_in(memory_directory()).expect("a temporary directory can be made");
    let recorder = Recorder::new(root.path());
    let (seen, has_failed) = (AtomicUsize::new(0), AtomicBool::new(false));
    let watcher = Arc::new(FailingDisk { recorder: recorder.clone(), error, at, count, seen, has_failed });
    let disk = Disk::watched(watcher.clone());
    let histories = Workload::new(root.path(), &recorder, disk, DiskErrors::Expected, seed).take_steps(STEPS);
    let end = recorder.count();
    CrashCheck::new(&histories, end, Crash::Kill).check_image(root.path(), Disk::system());
    (watcher.has_failed.load(Ordering::Relaxed), histories.iter().filter(|history| history.is_offline).count())
}

fn fail_each(error: DiskError, count: usize, offline_max: usize) {
    let seed = seed();
    let (mut failed, mut offline) = (0, 0);
    for round in 0..rounds(1) as u64 {
        // The number of changes is unknown: the loop ends when no change failed.
        let mut random = Random::new(seed, round);
        for at in 0.. {
            let at = at * STRIDE + random.below(STRIDE);
            let (has_failed, logs) = run_workload(seed + round, error, at, count);
            assert!(
                logs <= offline_max,
                "{logs} logs went offline after {count} errors ({error:?}) from change {at} on, seed {}",
                seed + round
            );
            offline += logs;
            failed += usize::from(has_failed);
            if !has_failed {
                break;
            }
        }
    }
    assert!(failed > 20, "{failed}");
    println!("{failed} workloads with {count} failed changes ({error:?}); {offline} logs went offline");
}

#[test]
fn one_change_on_a_full_disk_loses_no_acknowledged_record() {
    fail_each(DiskError::Full, 1, 0);
}

#[test]
fn a_temporarily_full_disk_loses_no_acknowledged_record() {
    fail_each(DiskError::Full, 60, 0);
}

#[test]
fn one_failed_change_loses_no_acknowledged_record_and_takes_at_most_one_log_offline() {
    fail_each(DiskError::Broken, 1, 1);
}
