//! Logs in a process that is out of file descriptors.

use super::*;
use crate::runtime::Change;
use parking_lot::Mutex;

/// Refuses to open paths with this ending.
#[derive(Debug, Default)]
struct NoDescriptors(Mutex<Option<&'static str>>);

impl DiskWatcher for NoDescriptors {
    fn before(&self, change: &Change<'_>) -> std::io::Result<()> {
        let (Change::CreateFile(path) | Change::SyncFolder(path)) = change else { return Ok(()) };
        let is_refused = self.0.lock().is_some_and(|ending| path.to_str().unwrap().ends_with(ending));
        if is_refused { Err(rustix::io::Errno::MFILE.into()) } else { Ok(()) }
    }
}

#[test]
fn a_roll_without_descriptors_can_be_repeated() {
    for ending in [".index", ".timeindex", ".snapshot", ".log"] {
        let disk = Disk::mapped(500);
        let watcher = Arc::new(NoDescriptors::default());
        let directory = disk.open_watched(watcher.clone()).unwrap();
        let log = disk.open_log(&directory).unwrap();
        append(&log, &[produced_sized(7, 0, 0, 300)]);
        *watcher.0.lock() = Some(ending);
        let second = [produced_sized(7, 0, 1, 300)];
        assert!(matches!(try_append(&log, &second), Err(AppendError::NoDescriptors)), "{ending}");
        assert_eq!(contents(&log), [(0, 0)]);
        *watcher.0.lock() = None;
        assert_eq!(append(&log, &second), [appended(1)]);
        drop((directory, log));
        assert_eq!(contents(&disk.open().1), [(0, 0), (1, 1)]);
    }
}

#[test]
fn a_first_append_without_descriptors_can_be_repeated() {
    for ending in [".tmp", "klamm.created", ".log"] {
        let disk = Disk::new(500);
        let watcher = Arc::new(NoDescriptors::default());
        let directory = disk.open_watched(watcher.clone()).unwrap();
        let log = disk.open_log(&directory).unwrap();
        *watcher.0.lock() = Some(ending);
        assert!(matches!(try_append(&log, &[batch(1, 10)]), Err(AppendError::NoDescriptors)), "{ending}");
        *watcher.0.lock() = None;
        assert_eq!(append(&log, &[batch(1, 10)]), [appended(0)]);
    }
}

#[test]
fn a_sync_without_descriptors_can_be_repeated() {
    let disk = Disk::new(500);
    let watcher = Arc::new(NoDescriptors::default());
    let directory = disk.open_watched(watcher.clone()).unwrap();
    let log = disk.open_log(&directory).unwrap();
    append(&log, &[batch(1, 300)]);
    log.flush().unwrap();
    append(&log, &[batch(1, 300)]);
    for ending in [".snapshot", "orders-0"] {
        *watcher.0.lock() = Some(ending);
        assert!(log.flush_and_move_recovery_point().unwrap_err().lacks_descriptors());
        assert_eq!((log.synced(), log.has_synced_names()), (Offset(1), false));
    }
    *watcher.0.lock() = None;
    log.flush_and_move_recovery_point().unwrap();
    assert_eq!((log.recovery_point(), log.has_synced_names()), (Offset(2), true));
}

#[test]
fn leader_epochs_are_saved_once_there_are_descriptors() {
    let disk = Disk::new(500);
    let watcher = Arc::new(NoDescriptors::default());
    let directory = disk.open_watched(watcher.clone()).unwrap();
    let log = disk.open_log(&directory).unwrap();
    *watcher.0.lock() = Some("leader-epoch-checkpoint.tmp");
    log.lock().assign_epoch(LeaderEpoch(7)).unwrap();
    append(&log, &[batch(1, 300)]);
    let has_epoch = || {
        std::fs::read_to_string(log.directory().join("leader-epoch-checkpoint")).is_ok_and(|text| text.contains("7 0"))
    };
    assert!(!has_epoch());
    *watcher.0.lock() = None;
    log.flush_and_move_recovery_point().unwrap();
    assert!(has_epoch());
}
