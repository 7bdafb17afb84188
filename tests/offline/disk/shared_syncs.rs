//! Requests in flight on one connection share their syncs.

use std::io;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use kafka_protocol::messages::share_acknowledge_request::{
    AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch,
};
use kafka_protocol::messages::{
    ApiVersionsRequest, CreateTopicsResponse, FindCoordinatorRequest, OffsetCommitRequest, ProduceRequest,
    ShareAcknowledgeRequest,
};
use klamm::internal::runtime::{Change, Disk, DiskWatcher};
use tempfile::TempDir;

use super::broker::{InProcess, config};
use super::commits::{commit, commit_request, committed};
use crate::support::batch::Batch;
use crate::support::queues::queue::{create_group, timed_batch};
use crate::support::queues::share_session::{ACCEPT, ShareSession, VERSION, acquired};
use crate::support::raw::{Client, decode_response};
use crate::support::requests::{Topic, create_request, new_name, produce_at, produce_request, text};
use crate::support::wait_until;

const GROUP: &str = "g";
const IN_FLIGHT: i64 = 100;
const SETTINGS: [&str; 2] = ["offsets.topic.num.partitions=1", "share.coordinator.state.topic.num.partitions=1"];

/// Holds all syncs on demand, and counts the writes to the segments of one partition.
#[derive(Debug, Default)]
struct HeldSyncs {
    folder: Mutex<String>,
    is_held: AtomicBool,
    writes: AtomicUsize,
}

impl HeldSyncs {
    fn hold(&self, folder: &str) {
        *self.folder.lock().expect("no test panicked") = format!("/{folder}/");
        self.writes.store(0, Ordering::SeqCst);
        self.is_held.store(true, Ordering::SeqCst);
    }

    fn release(&self) {
        self.is_held.store(false, Ordering::SeqCst);
    }

    fn writes(&self) -> i64 {
        self.writes.load(Ordering::SeqCst) as i64
    }
}

impl DiskWatcher for HeldSyncs {
    fn before(&self, change: &Change<'_>) -> io::Result<()> {
        match change {
            Change::SyncFile(_) => wait_until("syncs are released", || !self.is_held.load(Ordering::SeqCst)),
            Change::Write { file, .. } => {
                let path = super::path_of(file)?.to_string_lossy().into_owned();
                let is_counted =
                    path.contains(&*self.folder.lock().expect("no test panicked")) && path.ends_with(".log");
                self.writes.fetch_add(usize::from(is_counted), Ordering::SeqCst);
            }
            _ => {}
        }
        Ok(())
    }
}

fn start() -> (TempDir, Arc<HeldSyncs>, InProcess, Client, Topic) {
    let root = tempfile::tempdir_in(super::memory_directory()).expect("a temporary directory can be made");
    let disk = Arc::new(HeldSyncs::default());
    let broker = InProcess::start(config(root.path(), &SETTINGS), Disk::watched(disk.clone()));
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, 1, &[]);
    (root, disk, broker, client, topic)
}

#[test]
fn commits_in_flight_take_effect_in_order_before_the_first_one_is_synced() {
    let (_root, disk, broker, mut client, topic) = start();
    assert_eq!(client.call(&FindCoordinatorRequest::default().with_key(text(GROUP)), 2).error_code, 0);
    commit(&mut client, GROUP, &topic, 0);
    disk.hold("__consumer_offsets-0");
    (1..=IN_FLIGHT).for_each(|offset| client.send(&commit_request(GROUP, &topic, offset), 7));
    client.send(&ApiVersionsRequest::default(), 0);
    wait_until("all commits are appended", || disk.writes() == IN_FLIGHT);
    assert_eq!(committed(&mut Client::connect(broker.address()), GROUP, &topic), 0);
    disk.release();
    for _ in 0..IN_FLIGHT {
        assert_eq!(client.receive::<OffsetCommitRequest>(7).topics[0].partitions[0].error_code, 0);
    }
    assert_eq!(client.receive::<ApiVersionsRequest>(0).error_code, 0);
    assert_eq!(committed(&mut client, GROUP, &topic), IN_FLIGHT);
    broker.stop();
}

#[test]
fn share_acknowledgements_in_flight_need_fewer_writes_than_there_are_requests() {
    let (_root, disk, broker, mut client, topic) = start();
    produce_at(&mut client, &topic, 0, timed_batch(&[(0, 0); IN_FLIGHT as usize]).build(), 0);
    create_group(&[broker.address().to_owned()], GROUP, &topic, &[]);
    let mut session = ShareSession::new(GROUP, topic.id, [0]);
    let fetch = session.fetch(500, 10_000);
    assert_eq!(acquired(&client.call(&fetch, VERSION)).expect("the fetch succeeds")[0].last, IN_FLIGHT - 1);
    disk.hold("__share_group_state-0");
    let accept = |offset: i64| {
        let batch = AcknowledgementBatch::default().with_first_offset(offset).with_last_offset(offset);
        let partition = AcknowledgePartition::default()
            .with_acknowledgement_batches(vec![batch.with_acknowledge_types(vec![ACCEPT])]);
        ShareAcknowledgeRequest::default()
            .with_group_id(fetch.group_id.clone())
            .with_member_id(fetch.member_id.clone())
            .with_share_session_epoch(offset as i32 + 1)
            .with_topics(vec![AcknowledgeTopic::default().with_topic_id(topic.id).with_partitions(vec![partition])])
    };
    (0..IN_FLIGHT).for_each(|offset| client.send(&accept(offset), VERSION));
    wait_until("the first acknowledgement is appended", || disk.writes() > 0);
    disk.release();
    for _ in 0..IN_FLIGHT {
        let response = client.receive::<ShareAcknowledgeRequest>(VERSION);
        assert_eq!((response.error_code, response.responses[0].partitions[0].error_code), (0, 0));
    }
    assert!(disk.writes() < IN_FLIGHT, "each has waited for the one before");
    broker.stop();
}

#[test]
fn hundreds_of_small_requests_wait_for_one_sync() {
    const REQUESTS: i64 = 500;
    let (_root, disk, broker, mut client, topic) = start();
    produce_at(&mut client, &topic, 0, Batch::of(&["first"]).build(), 0);
    disk.hold(&format!("{}-0", topic.name.as_str()));
    for sent in 1..=REQUESTS {
        client.send(&produce_request(9, &topic, &[(0, Batch::of(&["value"]).build())]), 9);
        wait_until("the request is appended", || disk.writes() == sent);
    }
    disk.release();
    for offset in 1..=REQUESTS {
        assert_eq!(client.receive::<ProduceRequest>(9).responses[0].partition_responses[0].base_offset, offset);
    }
    broker.stop();
}

#[test]
fn a_finished_response_does_not_wait_for_a_later_request() {
    let (_root, disk, broker, mut client, _) = start();
    disk.hold("none");
    let frames =
        [client.frame(&ApiVersionsRequest::default(), 0), client.frame(&create_request(&new_name(), 1, &[]), 5)];
    client.send_bytes(&frames.concat());
    assert!(client.receive_frame().is_some());
    disk.release();
    let frame = client.receive_frame().expect("the topic is created");
    assert_eq!(decode_response::<CreateTopicsResponse>(frame, 5).1.topics[0].error_code, 0);
    broker.stop();
}
