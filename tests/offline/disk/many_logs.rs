//! One sync of the file system replaces the syncs of many logs, when their recovery points move and at a clean stop.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use klamm::internal::record::BatchBuilder;
use klamm::internal::runtime::{Change, Clock, Disk, DiskWatcher};
use klamm::internal::storage::{DataDirectory, Log, Tuning};
use klamm::internal::types::{BrokerId, LeaderEpoch, Offset, PartitionIndex, TopicId, TopicName, TopicPartition};

use super::image::{self, Crash};
use super::recorder::Recorder;
use super::workload::{self, BEGIN};
use super::{at_each_point, memory_directory};
use crate::support::random::{Random, seed};

const LOGS: usize = 10;

#[test]
fn logs_that_were_synced_together_survive_a_power_failure_after_each_change() {
    let seed = seed();
    let root = tempfile::tempdir_in(memory_directory()).unwrap();
    let recorder = Recorder::new(root.path());
    let (directory, logs) = open(root.path(), recorder.disk());
    append(&logs, 0);
    move_recovery_points(&logs);
    directory.checkpoint(&logs).unwrap();
    let moved_at = recorder.count();
    append(&logs, 1);
    directory.close(&logs).unwrap();
    let events = recorder.take();
    at_each_point(events.len(), seed, |at| {
        let image = tempfile::tempdir_in(memory_directory()).unwrap();
        image::make(&events[..at], None, Crash::PowerCut, &mut Random::new(seed, at as u64), image.path());
        let (directory, logs) = open(image.path(), Disk::system());
        assert!(directory.provenance().is_clean() || at < events.len());
        let durable = if directory.provenance().is_clean() { 2 } else { i32::from(at >= moved_at) };
        for log in logs {
            assert!(log.positions().log_end.offset >= Offset(durable.into()), "KLAMM_TEST_POINT={at}");
            (0..durable).for_each(|nth| assert_eq!(log.epoch_at(Offset(nth.into())), Some(LeaderEpoch(nth))));
        }
    });
}

#[test]
fn a_leader_epoch_that_a_killed_process_has_not_synced_is_durable_below_the_recovery_point() {
    let alone = kill_sync_and_cut_power(|_| {});
    let together = kill_sync_and_cut_power(Log::sync_directories_together);
    assert_eq!(alone - together, if is_old_kernel() { 0 } else { 3 * LOGS });
}

/// Returns the number of changes and syncs that move the recovery points after the kill.
fn kill_sync_and_cut_power(after_start: fn(&[Arc<Log>])) -> usize {
    let root = tempfile::tempdir_in(memory_directory()).unwrap();
    let recorder = Recorder::new(root.path());
    let (directory, logs) = open(root.path(), recorder.disk());
    directory.save_boot_record(|| logs.clone()).unwrap();
    append(&logs, 0);
    append(&logs, 1);
    drop((directory, logs));
    let (directory, logs) = open(root.path(), recorder.disk());
    after_start(&logs);
    let opened_at = recorder.count();
    logs.iter().for_each(|log| _ = log.flush_and_move_recovery_point().unwrap());
    let count = recorder.count() - opened_at;
    directory.checkpoint(&logs).unwrap();
    let image = tempfile::tempdir_in(memory_directory()).unwrap();
    image::make(&recorder.take(), None, Crash::PowerCut, &mut Random::new(seed(), 0), image.path());
    for index in 0..LOGS {
        let epochs = std::fs::read(image.path().join(format!("many-{index}/leader-epoch-checkpoint"))).unwrap();
        assert_eq!(epochs, b"0\n2\n0 0\n1 1\n");
    }
    count
}

#[derive(Debug, Default)]
struct Syncs {
    fails_once: AtomicBool,
    single: AtomicUsize,
}

impl DiskWatcher for Syncs {
    fn before(&self, change: &Change<'_>) -> io::Result<()> {
        match change {
            Change::SyncFileSystem if self.fails_once.swap(false, Ordering::SeqCst) => {
                return Err(io::Error::other("a write was lost"));
            }
            Change::SyncFile(_) | Change::SyncFolder(_) => _ = self.single.fetch_add(1, Ordering::SeqCst),
            _ => {}
        }
        Ok(())
    }
}

#[test]
fn logs_are_synced_one_by_one_only_after_a_sync_of_the_file_system_has_failed() {
    for fails in [false, true] {
        let root = tempfile::tempdir_in(memory_directory()).unwrap();
        let syncs = Arc::new(Syncs { fails_once: fails.into(), ..Syncs::default() });
        let were_single = || syncs.single.swap(0, Ordering::SeqCst) >= LOGS;
        let (directory, logs) = open(root.path(), Disk::watched(syncs.clone()));
        append(&logs, 0);
        logs.iter().for_each(|log| _ = log.flush().unwrap());
        assert!(were_single());
        // The first checkpoint creates the directory's own files, whose syncs would count too.
        directory.checkpoint(&logs).unwrap();
        were_single();
        move_recovery_points(&logs);
        assert_eq!(were_single(), fails || is_old_kernel());
        append(&logs, 1);
        directory.close(&logs).unwrap();
        assert_eq!(were_single(), fails || is_old_kernel());
    }
}

fn open(path: &Path, disk: Disk) -> (DataDirectory, Vec<Arc<Log>>) {
    let tuning = Tuning { synced_together_min: LOGS, ..workload::tuning() };
    let directory = DataDirectory::open_on(disk, path, BrokerId(1), tuning).unwrap();
    let open_log = |index| {
        let name = TopicPartition { topic: TopicName::new("many").unwrap(), partition: PartitionIndex(index) };
        let id = TopicId(uuid::Uuid::from_u128(77));
        Arc::new(directory.open_log_lazily(&name, id, workload::config().into(), &Clock::manual(BEGIN)).unwrap())
    };
    let logs = (0..).take(LOGS).map(open_log).collect();
    (directory, logs)
}

/// Appends a record in a new leader epoch to each log. Two of them do not fit into a segment.
fn append(logs: &[Arc<Log>], epoch: i32) {
    let value = vec![b'v'; workload::config().segment_bytes as usize / 2];
    let batches = [BatchBuilder::new(Offset(0)).append(BEGIN, None, Some(&value), &[]).build()];
    for log in logs {
        workload::lead(log, LeaderEpoch(epoch)).unwrap();
        workload::append(log, &batches, BEGIN).1.unwrap();
    }
}

fn move_recovery_points(logs: &[Arc<Log>]) {
    let logs: Vec<&Log> = logs.iter().map(Arc::as_ref).collect();
    for (log, synced) in logs.iter().zip(Log::move_recovery_points_together(&logs)) {
        let synced = synced.unwrap_or_else(|| log.flush_and_move_recovery_point().unwrap());
        assert_eq!(log.recovery_point(), synced.offset);
    }
}

/// Whether `syncfs` may hide errors.
fn is_old_kernel() -> bool {
    let release = std::fs::read_to_string("/proc/sys/kernel/osrelease").unwrap();
    release.split('.').map_while(|number| number.parse::<u32>().ok()).lt([5, 17])
}
