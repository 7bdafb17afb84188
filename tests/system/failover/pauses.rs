//! Measures how long a partition cannot be written while its leader is killed or stops.

use std::time::{Duration, Instant};

use kafka_protocol::messages::ProduceRequest;
use kafka_protocol::messages::metadata_response::MetadataResponsePartition;
use rustix::process::Signal;

use crate::failover::cluster::{Cluster, TIMEOUT, partitions};
use crate::failover::network::address;
use crate::support::batch::Batch;
use crate::support::raw::Client;
use crate::support::requests::{Topic, produce_request};
use crate::support::wait_until_within;

pub struct Pause {
    /// The longest time without an acknowledgement.
    pub without_writes: Duration,
    /// From the signal until the process has ended.
    pub until_exit: Duration,
}

/// Writes to one partition with `acks=all`, and follows its leader.
pub struct Writer<'a> {
    topic: &'a Topic,
    request: ProduceRequest,
    /// The broker that is asked for metadata.
    guide: u8,
    leader: u8,
    client: Option<Client>,
}

impl<'a> Writer<'a> {
    pub fn new(topic: &'a Topic, partition: &MetadataResponsePartition, guide: u8) -> Writer<'a> {
        let request = produce_request(9, topic, &[(partition.partition_index, Batch::of(&["x"]).build())]);
        let leader = u8::try_from(partition.leader_id.0).expect("the partition has a leader");
        Writer { topic, request, guide, leader, client: connect(leader) }
    }

    /// Tries once. Returns the broker that has acknowledged the record.
    pub fn write(&mut self) -> Option<u8> {
        let response = self.client.as_mut().and_then(|client| client.call_unless_killed(&self.request, 9));
        if response.is_some_and(|response| response.responses[0].partition_responses[0].error_code == 0) {
            return Some(self.leader);
        }
        // The backoff of a client. Without one, the test would take a core from the nodes.
        std::thread::sleep(Duration::from_millis(5));
        self.client = None;
        let index = self.request.topic_data[0].partition_data[0].index;
        let found = partitions(self.guide, self.topic)?.into_iter().find(|found| found.partition_index == index)?;
        self.leader = u8::try_from(found.leader_id.0).ok()?;
        self.client = connect(self.leader);
        None
    }
}

fn connect(broker: u8) -> Option<Client> {
    Client::connect_unless_killed(&format!("{}:9092", address(broker)))
}

/// Sends `signal` to the leader of a partition, writes until another broker leads, and restarts the first one.
pub fn pause(cluster: &mut Cluster, id: u8, signal: Signal) -> Pause {
    let topic = &Topic { name: cluster.topic.name.clone(), id: cluster.topic.id };
    let all = partitions(id, topic).expect("the broker responds");
    let led =
        all.iter().find(|partition| partition.leader_id.0 == i32::from(id)).expect("the broker leads a partition");
    let mut writer = Writer::new(topic, led, if id == 1 { 2 } else { 1 });
    let begin = Instant::now();
    wait_until_within(TIMEOUT, "the leader accepts records", || writer.write() == Some(id));
    let node = cluster.node(id);
    node.signal(signal);
    let since = Instant::now();
    let (mut last, mut without_writes, mut acknowledged_by_others, mut exit) = (since, Duration::ZERO, 0, None);
    while acknowledged_by_others < 100 {
        assert!(begin.elapsed() < TIMEOUT, "no broker takes over");
        if let Some(by) = writer.write() {
            (without_writes, last) = (without_writes.max(last.elapsed()), Instant::now());
            acknowledged_by_others += usize::from(by != id);
        }
        exit = exit.or_else(|| node.has_failed().then(|| since.elapsed()));
    }
    node.wait();
    let until_exit = exit.unwrap_or_else(|| since.elapsed());
    node.start();
    cluster.wait_until_in_sync();
    Pause { without_writes, until_exit }
}

/// Sends `signal` to a broker other than 1, and returns the time until it leads no partition of the topic.
pub fn time_until_replaced(cluster: &mut Cluster, id: u8, signal: Signal) -> Duration {
    let since = Instant::now();
    cluster.node(id).signal(signal);
    wait_until_within(TIMEOUT, "other brokers lead", || {
        std::thread::sleep(Duration::from_millis(20));
        partitions(1, &cluster.topic).is_some_and(|all| all.iter().all(|one| one.leader_id.0 != i32::from(id)))
    });
    since.elapsed()
}
