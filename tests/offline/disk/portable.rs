//! The code for macOS and Windows, run on Linux. `.ci/ports` runs more tests with it, and the program for Windows under Wine.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use std::{fs, io};

use klamm::internal::runtime::{Change, Disk, DiskWatcher};

use super::broker::{InProcess, config};
use crate::support::batch::Batch;
use crate::support::process::run;
use crate::support::raw::Client;
use crate::support::requests::{Topic, delete_topics, fetch, fetch_request, produce_at, values};
use crate::support::wait_until;

#[test]
#[cfg_attr(not(debug_assertions), ignore = "an optimized build has only the fast paths")]
fn records_survive_with_the_portable_calls() {
    let tests = ["on_a_disk_with_the_rules_of_windows", "crash::kills::acknowledged", "protocol::records::fetch::"];
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.env("KLAMM_TEST_PORTABLE", "1").args(["--include-ignored", "--test-threads=1"]).args(tests);
    let output = run(&mut command, b"", Duration::from_secs(600)).expect_success("the tests");
    assert!(tests.iter().all(|name| output.contains(name)), "{output}");
}

/// Refuses what Windows refuses, and Wine allows.
#[derive(Debug, Default)]
struct StrictDisk {
    refused_folders: AtomicUsize,
}

impl DiskWatcher for StrictDisk {
    fn before(&self, change: &Change<'_>) -> io::Result<()> {
        match change {
            Change::Rename { from, .. } if from.is_dir() && open_files().any(|file| file.starts_with(from)) => {
                self.refused_folders.fetch_add(1, Ordering::Relaxed);
                Err(io::ErrorKind::PermissionDenied.into())
            }
            Change::RemoveFile(path) | Change::Rename { to: path, .. } if is_mapped(path) => {
                Err(io::ErrorKind::PermissionDenied.into())
            }
            _ => Ok(()),
        }
    }
}

fn open_files() -> impl Iterator<Item = PathBuf> {
    fs::read_dir("/proc/self/fd").unwrap().filter_map(|entry| entry.ok()?.path().read_link().ok())
}

fn is_mapped(path: &Path) -> bool {
    fs::read_to_string("/proc/self/maps").unwrap().contains(path.to_str().unwrap())
}

#[test]
#[ignore = "needs KLAMM_TEST_PORTABLE; the test above runs it"]
fn retention_compaction_and_deletion_work_on_a_disk_with_the_rules_of_windows() {
    const RECORDS: i64 = 40;
    let (folder, disk) = (tempfile::tempdir().unwrap(), Arc::new(StrictDisk::default()));
    let data = folder.path().canonicalize().unwrap();
    let settings = [
        "log.segment.bytes=8000000",
        "log.retention.check.interval.ms=50",
        "log.cleaner.backoff.ms=50",
        "log.segment.delete.delay.ms=0",
    ];
    let broker = InProcess::start(config(&data, &settings), Disk::watched(disk.clone()));
    let mut client = Client::connect(broker.address());
    let large = Batch::of(&[&"x".repeat(500_000)]).with_key("k").build();
    for setting in [("retention.bytes", "1"), ("cleanup.policy", "compact")] {
        let topic = Topic::create(&mut client, 1, &[setting]);
        (0..RECORDS).for_each(|offset| produce_at(&mut client, &topic, 0, large.clone(), offset));
        assert!(!is_mapped(&data));
        let first = data.join(format!("{}-0/{:020}.log", topic.name.as_str(), 0));
        wait_until("the first segment is cleaned", || !first.metadata().is_ok_and(|file| file.len() > 2_000_000));
        // This puts a closed segment into the cache of open files.
        fetch(&mut client, 12, &topic, 0, 0);
        // A consumer that does not read its responses keeps a file open.
        let mut slow = Client::connect(broker.address());
        for _ in 0..20 {
            slow.send(&fetch_request(12, &topic, &[(0, RECORDS - 2)]), 12);
        }
        delete_topics(&mut client, topic.name.as_str());
        let again = Topic::create_named(&mut client, topic.name, 1, &[]);
        produce_at(&mut client, &again, 0, Batch::of(&["new"]).build(), 0);
        assert_eq!(values(&fetch(&mut client, 12, &again, 0, 0)), ["new"]);
    }
    assert_eq!(disk.refused_folders.load(Ordering::Relaxed), 2);
    wait_until("the old folders are deleted", || {
        fs::read_dir(&data).unwrap().all(|entry| !entry.unwrap().file_name().to_string_lossy().ends_with("-delete"))
    });
    wait_until("their files are closed", || !open_files().any(|file| file.to_string_lossy().contains("-delete/")));
    broker.stop();
}
