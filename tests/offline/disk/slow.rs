//! A disk on which each write to one partition takes 50 ms: only the producers of this partition wait.
//!
//! The test compares no times, which depend on the machine's load. It holds one of the writes until other requests have their responses.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use klamm::internal::runtime::{Change, Disk, DiskWatcher};

use super::broker::{InProcess, config};
use crate::support::StopOnDrop;
use crate::support::batch::Batch;
use crate::support::raw::Client;
use crate::support::requests::{Topic, fetch, metadata_request, produce, produce_request};
use crate::support::wait_until;

const WRITE: Duration = Duration::from_millis(50);
/// More than worker threads.
const PRODUCERS: usize = 6;
const REQUESTS: usize = 10;

/// Delays each write to the logs in one directory.
#[derive(Debug, Default)]
struct Slow {
    folder: OnceLock<String>,
    /// While this is set, no write ends.
    must_hold: AtomicBool,
    is_holding: AtomicBool,
}

impl DiskWatcher for Slow {
    fn before(&self, change: &Change<'_>) -> io::Result<()> {
        if let Change::Write { file, .. } = change {
            let path = super::path_of(file)?;
            if path.parent().is_some_and(|folder| folder.ends_with(self.folder.get().map_or("none", String::as_str))) {
                std::thread::sleep(WRITE);
                if self.must_hold.load(Ordering::SeqCst) {
                    self.is_holding.store(true, Ordering::SeqCst);
                    wait_until("other requests have their responses", || !self.must_hold.load(Ordering::SeqCst));
                    self.is_holding.store(false, Ordering::SeqCst);
                }
            }
        }
        Ok(())
    }
}

#[test]
fn writes_that_take_50_ms_delay_neither_metadata_nor_fetches_of_other_partitions() {
    let root = tempfile::tempdir_in(super::memory_directory()).expect("a temporary directory can be made");
    let watcher = Arc::new(Slow::default());
    let broker = InProcess::start(config(root.path(), &[]), Disk::watched(watcher.clone()));
    let mut client = Client::connect(broker.address());
    let slow = Topic::create(&mut client, 1, &[]);
    watcher.folder.set(format!("{}-0", slow.name.as_str())).expect("the directory is set once");
    let quick = Topic::create(&mut client, 1, &[]);
    produce(&mut client, 9, &quick, 0, Batch::of(&["value"]).build());

    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let running = StopOnDrop(&is_over);
        for _ in 0..PRODUCERS {
            scope.spawn(|| {
                let mut client = Client::connect(broker.address());
                while !is_over.load(Ordering::Relaxed) {
                    let request = produce_request(9, &slow, &[(0, Batch::of(&["value"]).build())]);
                    let response = client.call(&request, 9);
                    assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
                }
            });
        }
        // The first writes run on the workers, until the broker notices that the disk is slow.
        wait_until("records are appended", || {
            fetch(&mut client, 12, &slow, 0, 0).high_watermark >= 2 * PRODUCERS as i64
        });
        watcher.must_hold.store(true, Ordering::SeqCst);
        wait_until("a write is held", || watcher.is_holding.load(Ordering::SeqCst));
        drop(running);
        for _ in 0..REQUESTS {
            client.call(&metadata_request(&[&quick.name]), 12);
            assert_eq!(fetch(&mut client, 12, &quick, 0, 0).high_watermark, 1);
        }
        assert!(watcher.is_holding.load(Ordering::SeqCst), "the write has not ended");
        watcher.must_hold.store(false, Ordering::SeqCst);
    });
    broker.stop();
}
