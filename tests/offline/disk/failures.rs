//! Disk errors in a running broker. A failed write or sync of a partition takes this partition offline, immediately and permanently, but no
//! other. A failure of the metadata log stops the broker.

use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{BrokerId, DescribeLogDirsRequest, ListOffsetsRequest};
use klamm::internal::runtime::{Change, Disk, DiskWatcher};

use super::broker::{InProcess, config};
use crate::support::batch::Batch;
use crate::support::raw::Client;
use crate::support::requests::{Topic, create_request, fetch, metadata_request, new_name, produce, values};

const NOT_LEADER_OR_FOLLOWER: i16 = 6;
const KAFKA_STORAGE_ERROR: i16 = 56;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Failing {
    Writes,
    Syncs,
}

/// Fails writes or syncs of the logs in one directory.
#[derive(Debug)]
struct FailingDisk {
    failing: Failing,
    folder: Mutex<Option<String>>,
    failures: AtomicUsize,
}

impl FailingDisk {
    fn new(failing: Failing) -> Arc<FailingDisk> {
        Arc::new(FailingDisk { failing, folder: Mutex::new(None), failures: AtomicUsize::new(0) })
    }

    fn fail(&self, folder: &str) {
        *self.folder.lock().expect("no test panicked") = Some(folder.to_owned());
    }
}

impl DiskWatcher for FailingDisk {
    fn before(&self, change: &Change<'_>) -> io::Result<()> {
        let file = match (self.failing, change) {
            (Failing::Writes, Change::Write { file, .. }) | (Failing::Syncs, Change::SyncFile(file)) => *file,
            _ => return Ok(()),
        };
        let path = super::path_of(file)?;
        let folder = self.folder.lock().expect("no test panicked");
        if folder.as_ref().is_some_and(|folder| path.parent().is_some_and(|parent| parent.ends_with(folder))) {
            self.failures.fetch_add(1, Ordering::Relaxed);
            return Err(io::Error::from_raw_os_error(5));
        }
        Ok(())
    }
}

fn batch(value: &str) -> bytes::Bytes {
    Batch::of(&[value]).build()
}

fn latest_offset(client: &mut Client, topic: &Topic) -> i16 {
    let partition = ListOffsetsPartition::default().with_partition_index(0).with_timestamp(-1);
    let of_topic = ListOffsetsTopic::default().with_name(topic.name.clone()).with_partitions(vec![partition]);
    let request = ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_topics(vec![of_topic]);
    client.call(&request, 7).topics[0].partitions[0].error_code
}

fn described_logs(client: &mut Client) -> Vec<String> {
    let answer = client.call(&DescribeLogDirsRequest::default().with_topics(None), 4);
    let logs = answer.results.into_iter().flat_map(|directory| directory.topics);
    logs.map(|topic| topic.name.as_str().to_owned()).collect()
}

fn fail_under_a_partition(failing: Failing) {
    let root = tempfile::tempdir_in(super::memory_directory()).expect("a temporary directory can be made");
    let watcher = FailingDisk::new(failing);
    let broker = InProcess::start(config(root.path(), &[]), Disk::watched(watcher.clone()));
    let mut client = Client::connect(broker.address());
    let [failed, intact] = [(); 2].map(|()| Topic::create(&mut client, 1, &[("flush.messages", "1")]));
    for topic in [&failed, &intact] {
        assert_eq!(produce(&mut client, 9, topic, 0, batch("before")).error_code, 0);
    }
    watcher.fail(&format!("{}-0", failed.name.as_str()));
    assert_eq!(produce(&mut client, 9, &failed, 0, batch("lost")).error_code, KAFKA_STORAGE_ERROR);
    assert_eq!(watcher.failures.load(Ordering::Relaxed), 1, "expected one failed operation");

    assert_eq!(produce(&mut client, 9, &failed, 0, batch("lost")).error_code, KAFKA_STORAGE_ERROR);
    for version in 4..=18 {
        // Clients before version 6 do not support KAFKA_STORAGE_ERROR and would not retry.
        let expected = if version < 6 { NOT_LEADER_OR_FOLLOWER } else { KAFKA_STORAGE_ERROR };
        assert_eq!(fetch(&mut client, version, &failed, 0, 0).error_code, expected, "version {version}");
    }
    assert_eq!(latest_offset(&mut client, &failed), KAFKA_STORAGE_ERROR);
    let metadata = client.call(&metadata_request(&[&failed.name]), 12).topics.remove(0);
    assert_eq!(metadata.partitions[0].leader_id, BrokerId(-1));
    assert_eq!(described_logs(&mut client), [intact.name.as_str()], "DescribeLogDirs must leave out the failed log");
    assert_eq!(produce(&mut client, 9, &intact, 0, batch("after")).error_code, 0);
    assert_eq!(values(&fetch(&mut client, 12, &intact, 0, 0)), ["before", "after"]);
    assert!(broker.try_stop().is_err(), "the stop must report the failed log");
    assert_eq!(watcher.failures.load(Ordering::Relaxed), 1, "a failed operation must not be retried, even at the stop");

    let broker = InProcess::start(config(root.path(), &[]), Disk::system());
    let mut client = Client::connect(broker.address());
    let found = values(&fetch(&mut client, 12, &failed, 0, 0));
    assert_eq!(found[0], "before");
    assert_eq!(values(&fetch(&mut client, 12, &intact, 0, 0)), ["before", "after"]);
    broker.stop();
}

#[test]
fn a_failed_write_takes_only_its_partition_offline() {
    fail_under_a_partition(Failing::Writes);
}

#[test]
fn a_failed_sync_takes_its_partition_offline_and_is_not_retried() {
    fail_under_a_partition(Failing::Syncs);
}

#[test]
fn a_failed_metadata_log_stops_the_broker() {
    for failing in [Failing::Writes, Failing::Syncs] {
        let root = tempfile::tempdir_in(super::memory_directory()).expect("a temporary directory can be made");
        let watcher = FailingDisk::new(failing);
        let broker = InProcess::start(config(root.path(), &[]), Disk::watched(watcher.clone()));
        let mut client = Client::connect(broker.address());
        let existing = Topic::create(&mut client, 1, &[]);
        watcher.fail("__cluster_metadata-0");
        let name = new_name();
        let answer = client.call_unless_killed(&create_request(&name, 1, &[]), 7);
        assert!(
            answer.is_none_or(|answer| answer.topics[0].error_code != 0),
            "a failed creation must not be acknowledged"
        );
        assert!(broker.failed(Duration::from_secs(20)).contains("quorum"), "the error must name the quorum");
        let _ = broker.try_stop();

        let broker = InProcess::start(config(root.path(), &[]), Disk::system());
        let mut client = Client::connect(broker.address());
        assert_eq!(client.call(&metadata_request(&[&existing.name]), 12).topics[0].error_code, 0);
        broker.stop();
    }
}
