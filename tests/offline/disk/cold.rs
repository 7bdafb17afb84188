//! Reads of records that are not in memory, from a blocked disk: only the consumers of those records wait.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::sync::{Arc, Condvar, Mutex, OnceLock};
use std::time::{Duration, Instant};

use klamm::internal::runtime::{Disk, DiskWatcher, ReadMode, not_in_memory};

use super::broker::{InProcess, config};
use crate::support::batch::Batch;
use crate::support::raw::Client;
use crate::support::requests::{Topic, fetch, fetch_request, metadata_request, produce_at, values};

/// The broker's limit of concurrent reads from the disk.
const AT_ONCE_MAX: usize = 4;
/// More than this limit, and more than worker threads.
const READERS: usize = 7;
const TIMEOUT: Duration = Duration::from_secs(15);

/// Blocks reads of more than `warm_bytes` in one partition directory until the disk works.
#[derive(Debug, Default)]
struct ColdFolder {
    folder: OnceLock<String>,
    warm_bytes: u64,
    disk: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    works: bool,
    waiting: usize,
    waiting_max: usize,
    reads: usize,
}

impl ColdFolder {
    fn holds(&self, file: &File) -> io::Result<bool> {
        let folder = self.folder.get().map_or("none", String::as_str);
        Ok(super::path_of(file)?.parent().is_some_and(|parent| parent.ends_with(folder)))
    }

    fn set_works(&self) {
        self.disk.lock().expect("no thread panics while it holds the lock").works = true;
        self.changed.notify_all();
    }

    fn wait_until(&self, holds: impl Fn(&State) -> bool) {
        let state = self.disk.lock().expect("no thread panics while it holds the lock");
        let waited = self.changed.wait_timeout_while(state, TIMEOUT, |state| !holds(state));
        let (state, _) = waited.expect("no thread panics while it holds the lock");
        assert!(holds(&state), "{state:?}");
    }
}

impl DiskWatcher for ColdFolder {
    fn reads(&self, file: &File, range: Range<u64>, read_mode: ReadMode) -> io::Result<()> {
        if range.end - range.start <= self.warm_bytes || !self.holds(file)? {
            return Ok(());
        }
        if read_mode == ReadMode::Memory {
            return Err(not_in_memory());
        }
        let mut state = self.disk.lock().expect("no thread panics while it holds the lock");
        state.reads += 1;
        state.waiting += 1;
        state.waiting_max = state.waiting_max.max(state.waiting);
        self.changed.notify_all();
        let waited = self.changed.wait_timeout_while(state, TIMEOUT, |state| !state.works);
        let (mut state, timed_out) = waited.expect("no thread panics while it holds the lock");
        state.waiting -= 1;
        assert!(!timed_out.timed_out(), "the test did not unblock the disk");
        Ok(())
    }
}

/// Starts a broker with one topic on the blocked disk and another in memory.
fn start(root: &tempfile::TempDir, cold_value: &str, warm_bytes: u64) -> (Arc<ColdFolder>, InProcess, Topic, Topic) {
    let watcher = Arc::new(ColdFolder { warm_bytes, ..ColdFolder::default() });
    let broker = InProcess::start(config(root.path(), &[]), Disk::watched(watcher.clone()));
    let mut client = Client::connect(broker.address());
    // Synced records may be evicted from memory.
    let cold = Topic::create(&mut client, 1, &[("flush.messages", "1")]);
    let other = Topic::create(&mut client, 1, &[("flush.messages", "1")]);
    produce_at(&mut client, &cold, 0, Batch::of(&[cold_value]).build(), 0);
    produce_at(&mut client, &other, 0, Batch::of(&["value"]).build(), 0);
    watcher.folder.set(format!("{}-0", cold.name.as_str())).expect("the directory is set once");
    (watcher, broker, cold, other)
}

fn blocked_reads_delay_no_other_request(cold_value: &str, warm_bytes: u64) {
    let root = tempfile::tempdir_in(super::memory_directory()).expect("a temporary directory can be made");
    let (watcher, broker, cold, other) = start(&root, cold_value, warm_bytes);
    let mut readers: Vec<_> = (0..READERS).map(|_| Client::connect(broker.address())).collect();
    readers.iter_mut().for_each(|reader| reader.send(&fetch_request(12, &cold, &[(0, 0)]), 12));
    watcher.wait_until(|state| state.waiting == AT_ONCE_MAX);

    let mut client = Client::connect(broker.address());
    for i in 1..20 {
        assert_eq!(client.call(&metadata_request(&[&cold.name]), 12).topics[0].error_code, 0);
        produce_at(&mut client, &other, 0, Batch::of(&["more"]).build(), i);
        assert_eq!(fetch(&mut client, 12, &other, 0, 0).high_watermark, i + 1);
        produce_at(&mut client, &cold, 0, Batch::of(&["more"]).build(), i);
    }
    watcher.wait_until(|state| state.waiting == AT_ONCE_MAX);

    watcher.set_works();
    for reader in &mut readers {
        let response = reader.receive::<kafka_protocol::messages::FetchRequest>(12);
        let partition = crate::support::requests::the_partition(response, 12, &cold);
        assert_eq!(values(&partition)[0], cold_value);
    }
    assert_eq!(watcher.disk.lock().expect("no thread panics while it holds the lock").waiting_max, AT_ONCE_MAX);
    broker.stop();
}

#[test]
fn small_reads_from_a_blocked_disk_do_not_delay_metadata_produce_or_other_fetches() {
    blocked_reads_delay_no_other_request("value", 0);
}

#[test]
fn large_reads_from_a_blocked_disk_do_not_delay_metadata_produce_or_other_fetches() {
    // The part that the broker reads to find the batches is in memory.
    blocked_reads_delay_no_other_request(&"v".repeat(100_000), 50_000);
}

#[test]
fn clients_that_do_not_read_their_responses_do_not_block_the_disk() {
    let root = tempfile::tempdir_in(super::memory_directory()).expect("a temporary directory can be made");
    let (watcher, broker, cold, _) = start(&root, &"v".repeat(500_000), 0);
    watcher.set_works();
    let mut client = Client::connect(broker.address());
    // More than socket buffers hold.
    (1..40).for_each(|i| produce_at(&mut client, &cold, 0, Batch::of(&[&*"v".repeat(500_000)]).build(), i));
    let mut request = fetch_request(12, &cold, &[(0, 0)]);
    request.max_bytes = 1 << 25;
    request.topics[0].partitions[0].partition_max_bytes = 1 << 25;
    let mut stalled: Vec<_> = (0..=AT_ONCE_MAX).map(|_| Client::connect(broker.address())).collect();
    for reader in &mut stalled {
        reader.send(&request, 12);
        reader.wait_for_bytes();
    }
    let before = watcher.disk.lock().expect("no thread panics while it holds the lock").reads;
    let since = Instant::now();
    let mut next = 0;
    while next < 40 {
        let found = values(&fetch(&mut client, 12, &cold, 0, next)).len();
        assert!(found > 0 && since.elapsed() < TIMEOUT, "{found} records at {next}");
        next += found as i64;
    }
    let state = watcher.disk.lock().expect("no thread panics while it holds the lock");
    assert!(state.reads > before && state.waiting == 0, "{state:?}");
    drop(state);
    drop(stalled);
    broker.stop();
}
