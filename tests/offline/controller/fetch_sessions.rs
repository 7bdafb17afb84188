//! Incremental fetches read only the partitions that have changed, and return what a read of all partitions would.

use std::time::Instant;

use kafka_protocol::messages::create_topics_request::CreatableReplicaAssignment;
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::fetch_request::ForgottenTopic;
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::{BrokerId, DeleteRecordsRequest, DeleteTopicsRequest, FetchRequest, FetchResponse};

use crate::support::broker::Broker;
use crate::support::cluster::{CONTROLLER, Node};
use crate::support::nodes::{batch, start_broker, write};
use crate::support::random::Random;
use crate::support::raw::Client;
use crate::support::requests::{
    Topic, create_request, fetch_request, new_name, produce_request, values, wait_until_led,
};

const VERSION: i16 = 12;
const PARTITIONS: i32 = 12;
const CONSUMER: i32 = -1;

/// A partition of a session, as KIP-227 describes the broker's state.
struct Entry {
    index: i32,
    offset: i64,
    /// The high watermark and the log start offset in the last response.
    reported: Option<(i64, i64)>,
}

/// A client with a session, which predicts each response from a fetch without a session.
struct Reader<'a> {
    client: Client,
    topic: &'a Topic,
    replica_id: i32,
    session_id: i32,
    epoch: i32,
    entries: Vec<Entry>,
    /// The entry after the last one that had records.
    start: usize,
    /// The partitions that the next request names.
    named: Vec<i32>,
    forgotten: Vec<i32>,
}

impl<'a> Reader<'a> {
    fn new(broker: &Broker, topic: &'a Topic, replica_id: i32, partitions: i32) -> Reader<'a> {
        Reader {
            client: Client::connect(broker.address()),
            topic,
            replica_id,
            session_id: 0,
            epoch: 0,
            entries: (0..partitions).map(|index| Entry { index, offset: 0, reported: None }).collect(),
            start: 0,
            named: (0..partitions).collect(),
            forgotten: Vec::new(),
        }
    }

    fn seek(&mut self, index: i32, offset: i64) {
        match self.entries.iter_mut().find(|entry| entry.index == index) {
            Some(entry) => entry.offset = offset,
            None => self.entries.push(Entry { index, offset, reported: None }),
        }
        self.named.push(index);
    }

    fn forget(&mut self, index: i32) {
        if self.entries.len() > 1 {
            // As in the broker, the last partition takes its place.
            if let Some(at) = self.entries.iter().position(|entry| entry.index == index) {
                self.entries.swap_remove(at);
            }
            self.forgotten.push(index);
        }
    }

    fn request<'e>(&self, entries: impl Iterator<Item = &'e Entry>) -> FetchRequest {
        let positions: Vec<_> = entries.map(|entry| (entry.index, entry.offset)).collect();
        fetch_request(VERSION, self.topic, &positions).with_replica_id(BrokerId(self.replica_id))
    }

    /// The next request of the session.
    fn next(&mut self) -> FetchRequest {
        let named = std::mem::take(&mut self.named);
        let forgotten = std::mem::take(&mut self.forgotten);
        let forgotten = ForgottenTopic::default().with_topic(self.topic.name.clone()).with_partitions(forgotten);
        let request = self.request(self.entries.iter().filter(|entry| named.contains(&entry.index)));
        self.epoch += 1;
        self.start %= self.entries.len();
        let forgotten = if forgotten.partitions.is_empty() { Vec::new() } else { vec![forgotten] };
        request
            .with_session_id(self.session_id)
            .with_session_epoch(self.epoch - 1)
            .with_forgotten_topics_data(forgotten)
    }

    fn receive(&mut self) -> Vec<PartitionData> {
        let response = self.client.receive::<FetchRequest>(VERSION);
        assert_eq!(response.error_code, 0);
        self.session_id = response.session_id;
        partitions_in(response)
    }

    /// Fetches in the session, and checks the response.
    fn fetch(&mut self, bytes_max: i32, isolation_level: i8) -> Vec<PartitionData> {
        let limited = |request: FetchRequest| request.with_max_bytes(bytes_max).with_isolation_level(isolation_level);
        let request = limited(self.next());
        self.client.send(&request, VERSION);
        let received = self.receive();
        let (front, back) = self.entries.split_at(self.start);
        let all = limited(self.request(back.iter().chain(front)));
        let mut expected = partitions_in(self.client.call(&all, VERSION));
        expected.retain(|found| {
            let at = self.entries.iter().position(|entry| entry.index == found.partition_index).unwrap();
            let positions = (found.error_code == 0).then_some((found.high_watermark, found.log_start_offset));
            let before = std::mem::replace(&mut self.entries[at].reported, positions);
            let has_records = !values(found).is_empty();
            if has_records {
                self.start = (at + 1) % self.entries.len();
            }
            has_records || positions.is_none() || positions != before
        });
        assert_eq!(received, expected, "replica {}, epoch {}", self.replica_id, self.epoch);
        received
    }
}

fn partitions_in(response: FetchResponse) -> Vec<PartitionData> {
    response.responses.into_iter().flat_map(|topic| topic.partitions).collect()
}

fn append(client: &mut Client, topic: &Topic, index: i32) {
    let response = client.call(&produce_request(9, topic, &[(index, batch("x"))]).with_acks(1), 9);
    assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
}

/// Starts a deletion, without waiting for the follower. It fails above the high watermark.
fn delete_records(client: &mut Client, topic: &Topic, index: i32, offset: i64) {
    let partition = DeleteRecordsPartition::default().with_partition_index(index).with_offset(offset);
    let topic = DeleteRecordsTopic::default().with_name(topic.name.clone()).with_partitions(vec![partition]);
    client.call(&DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(0), 2);
}

#[test]
fn consumers_and_followers_get_the_responses_of_a_read_of_all_partitions() {
    let mut random = Random::seeded();
    // The test takes the place of broker 2, which stays in the ISR.
    let controller = Node::controller(CONTROLLER, "127.0.0.1:0").set(["broker.session.timeout.ms=600000"]);
    let controller = controller.env("KLAMM_CLUSTER_FAST_FAILOVER", "false").start();
    let leader = Node::broker(1, controller.address()).set(["replica.lag.time.max.ms=600000"]).start();
    let mut follower = start_broker(2, controller.address());
    let mut client = Client::connect(leader.address());
    let name = new_name();
    let mut request = create_request(&name, -1, &[]);
    let replicas = CreatableReplicaAssignment::default().with_broker_ids(vec![BrokerId(1), BrokerId(2)]);
    request.topics[0].replication_factor = -1;
    request.topics[0].assignments = (0..PARTITIONS).map(|index| replicas.clone().with_partition_index(index)).collect();
    assert_eq!(client.call(&request, 7).topics[0].error_code, 0);
    let topic = Topic { id: wait_until_led(&mut client, &name).topic_id, name };
    // Each partition is open on the leader before the comparison begins.
    write(&[&leader], &topic, "first");
    follower.kill();

    let mut readers = [CONSUMER, 2].map(|replica_id| Reader::new(&leader, &topic, replica_id, PARTITIONS));
    let mut ends = [1_i64; PARTITIONS as usize];
    for _ in 0..1500 {
        let index = random.below(PARTITIONS);
        let end = &mut ends[index as usize];
        let reader = &mut readers[random.below(2_usize)];
        match random.below(40_u32) {
            0..8 => {
                append(&mut client, &topic, index);
                *end += 1;
                continue;
            }
            8 => {
                delete_records(&mut client, &topic, index, random.below(*end + 1));
                continue;
            }
            9..12 => reader.seek(index, random.below(*end + 2)),
            12 if reader.epoch > 0 => reader.forget(index),
            _ => {}
        }
        let bytes_max = *random.pick(&[1, 200, 1 << 20, 1 << 20]);
        for found in reader.fetch(bytes_max, i8::from(random.one_in(50))) {
            let index = found.partition_index;
            let offset = reader.entries.iter().find(|entry| entry.index == index).unwrap().offset;
            let count = values(&found).len() as i64;
            if (count > 0 || found.error_code != 0) && !random.one_in(4) {
                reader.seek(index, if count > 0 { offset + count } else { ends[index as usize] });
            }
        }
    }
}

#[test]
fn a_waiting_session_is_woken_by_each_change_and_reads_no_idle_partition() {
    const MANY: i32 = 50;
    const ROUNDS: i64 = 300;
    let mut random = Random::seeded();
    let broker = Node::new(1).with_console().start();
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, MANY, &[]);
    let (mut reader, began) = (Reader::new(&broker, &topic, CONSUMER, MANY), Instant::now());
    let poll = |reader: &mut Reader<'_>, bytes_min: usize| {
        let request = reader.next().with_min_bytes(bytes_min as i32).with_max_wait_ms(600_000);
        reader.client.send(&request, VERSION);
    };
    poll(&mut reader, 0);
    reader.receive();
    let mut ends = [0; MANY as usize];
    for _ in 0..ROUNDS {
        let count = 1 + random.below(2_usize);
        poll(&mut reader, count * batch("x").len());
        for _ in 0..count {
            let index = random.below(MANY);
            append(&mut client, &topic, index);
            ends[index as usize] += 1;
        }
        let received = reader.receive();
        assert_eq!(received.iter().map(|found| values(found).len()).sum::<usize>(), count);
        received.iter().for_each(|found| reader.seek(found.partition_index, ends[found.partition_index as usize]));
    }
    let metrics = ureq::get(format!("http://{}/metrics", broker.console())).call().unwrap();
    let metrics = metrics.into_body().read_to_string().unwrap();
    let line =
        metrics.lines().find(|line| line.starts_with("kafka_server_brokertopicmetrics_totalfetchrequests_total"));
    let reads: i64 = line.and_then(|line| line.rsplit(' ').next()?.parse().ok()).expect("the reads are counted");
    let full_passes = 3 + began.elapsed().as_secs() as i64;
    assert!((ROUNDS..ROUNDS * 8 + full_passes * i64::from(MANY)).contains(&reads), "{reads} reads");

    poll(&mut reader, 1);
    client.call(&DeleteTopicsRequest::default().with_topic_names(vec![topic.name.clone()]).with_timeout_ms(15_000), 5);
    assert_ne!(reader.receive()[0].error_code, 0);
}
