//! On a slow disk, only the requests that need the slow operation wait.
//!
//! The tests compare no times, which depend on the machine's load. They hold an operation until other requests have their responses.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::DescribeLogDirsRequest;
use klamm::internal::runtime::{Change, Disk, DiskWatcher, Space};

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

/// Holds the queries for free space.
#[derive(Debug, Default)]
struct Hanging {
    must_hold: AtomicBool,
}

impl DiskWatcher for Hanging {
    fn before(&self, _: &Change<'_>) -> io::Result<()> {
        Ok(())
    }

    fn space(&self) -> Option<Space> {
        if self.must_hold.load(Ordering::SeqCst) {
            wait_until("another request has its response", || !self.must_hold.load(Ordering::SeqCst));
        }
        None
    }
}

#[test]
fn queries_for_the_space_of_a_hanging_disk_delay_no_other_request() {
    let root = tempfile::tempdir_in(super::memory_directory()).expect("a temporary directory can be made");
    let watcher = Arc::new(Hanging::default());
    let broker = InProcess::start(config(root.path(), &[]), Disk::watched(watcher.clone()));
    let mut client = Client::connect(broker.address());
    watcher.must_hold.store(true, Ordering::SeqCst);
    std::thread::scope(|scope| {
        let describe = || Client::connect(broker.address()).call(&DescribeLogDirsRequest::default(), 4);
        let queries = [(); PRODUCERS].map(|()| scope.spawn(describe));
        wait_until("only one query still waits", || queries.iter().filter(|query| !query.is_finished()).count() == 1);
        assert_eq!(client.call(&metadata_request(&[]), 12).brokers.len(), 1);
        watcher.must_hold.store(false, Ordering::SeqCst);
        let mut codes = queries.map(|query| query.join().unwrap().results[0].error_code);
        codes.sort_unstable();
        assert_eq!(codes[0], 0);
        assert_eq!(codes[1..], [ResponseError::KafkaStorageError.code(); PRODUCERS - 1]);
    });
    broker.stop();
}
