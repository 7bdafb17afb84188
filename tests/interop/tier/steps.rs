//! Stops a leader at each step of an upload and of a deletion. Each step has a topic, so that one kill or pause interrupts all of them.

use std::ops::Range;

use kafka_protocol::messages::DeleteRecordsRequest;
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};

use super::bucket::{Bucket, folder_name};
use super::proxy::Operation::{Delete, InspectPart, List, ReadManifest, WriteManifest, WritePart};
use super::proxy::{Held, Moment, Operation, Proxy};
use super::waits::wait_until_offloaded;
use crate::support::raw::Client;
use crate::support::requests::{Topic, create_request_on, topic_name, wait_until_led};
use crate::support::tiered::{TIERED, assert_reads, list_offset, write};

pub const EARLIEST: i64 = -2;
/// The records that are offloaded before the step.
const FIRST: Range<i64> = 0..3;

#[derive(Clone, Copy)]
enum Work {
    Upload,
    Deletion,
}

const STEPS: &[(&str, Work, &[Operation])] = &[
    ("part", Work::Upload, &[WritePart]),
    ("manifest", Work::Upload, &[WritePart, WriteManifest]),
    ("comparison", Work::Upload, &[WritePart, WriteManifest, ReadManifest]),
    ("confirmation", Work::Upload, &[WritePart, InspectPart]),
    ("log-start", Work::Deletion, &[WriteManifest]),
    ("listing", Work::Deletion, &[List, List]),
    // The first sweep begins the delay, and the second one drops the parts from the manifest.
    ("sweep", Work::Deletion, &[List, List, WriteManifest]),
    ("deletion", Work::Deletion, &[Delete]),
];

/// A topic with one partition, and the records that it must have.
pub struct Expected {
    pub topic: Topic,
    pub offsets: Range<i64>,
}

/// Creates a tiered topic with one partition. The client must be connected to the first replica.
pub fn create(client: &mut Client, name: &str, replicas: &[i32]) -> Topic {
    let name = topic_name(name);
    let settings = [&TIERED[..], &[("min.insync.replicas", "1")]].concat();
    let created = client.call(&create_request_on(&name, &[replicas], &settings), 7).topics.remove(0);
    assert_eq!(created.error_code, 0, "{:?}", created.error_message);
    Topic { id: wait_until_led(client, &name).topic_id, name }
}

/// Returns when the leader's proxy holds a request for each step.
pub fn hold_each(client: &mut Client, replicas: &[i32], proxy: &Proxy, moment: Moment) -> (Vec<Expected>, Vec<Held>) {
    let topics: Vec<_> = STEPS.iter().map(|(name, ..)| create(client, name, replicas)).collect();
    topics.iter().for_each(|topic| write(client, topic, 0, FIRST));
    let mut expected = Vec::new();
    let mut held = Vec::new();
    for (topic, (_, work, sequence)) in topics.into_iter().zip(STEPS) {
        wait_until_offloaded(client, &topic, FIRST.end);
        held.push(proxy.hold(&folder_name(&topic), sequence, moment));
        let mut one = Expected { topic, offsets: FIRST };
        match work {
            Work::Upload => one.append(client, 2),
            Work::Deletion => one.trim(client, 2),
        }
        expected.push(one);
    }
    held.iter().for_each(Held::wait);
    (expected, held)
}

impl Expected {
    pub fn append(&mut self, client: &mut Client, count: i64) {
        write(client, &self.topic, 0, self.offsets.end..self.offsets.end + count);
        self.offsets.end += count;
    }

    fn trim(&mut self, client: &mut Client, start: i64) {
        let partitions = vec![DeleteRecordsPartition::default().with_offset(start)];
        let topic = DeleteRecordsTopic::default().with_name(self.topic.name.clone()).with_partitions(partitions);
        let request = DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(15_000);
        assert_eq!(client.call(&request, 2).topics[0].partitions[0].error_code, 0);
        self.offsets.start = start;
    }

    /// Waits until the leader has offloaded all records, and the bucket has nothing else.
    pub fn wait_until_tiered(&self, client: &mut Client, bucket: &Bucket) {
        wait_until_offloaded(client, &self.topic, self.offsets.end);
        bucket.wait_for_parts(&self.topic, self.offsets.clone());
    }

    /// Also reads the records.
    pub fn check(&self, client: &mut Client, bucket: &Bucket) {
        println!("checking {}", self.topic.name.as_str());
        self.wait_until_tiered(client, bucket);
        assert_eq!(list_offset(client, &self.topic, 0, EARLIEST), Ok(self.offsets.start));
        assert_reads(client, &self.topic, 0, self.offsets.clone());
    }
}
