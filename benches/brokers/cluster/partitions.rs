//! Many partitions with three replicas, whose leaders the cluster chooses: creates them, writes to all, and watches their ISRs.

use super::nodes::NODES;
use crate::Result;
use crate::admin::{Admin, check};
use crate::wire::RECORD_100B;
use bytes::Bytes;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{CreateTopicsRequest, MetadataRequest, ProduceRequest, TopicName};
use kafka_protocol::protocol::StrBytes;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

const EACH_TOPIC: usize = 1000;
const DONE_WITHIN: Duration = Duration::from_secs(600);
const PAUSE_MIN: Duration = Duration::from_millis(10);
/// NOT_LEADER_OR_FOLLOWER and UNKNOWN_TOPIC_OR_PARTITION: the node has not opened the partition yet, or another one leads it.
/// NOT_ENOUGH_REPLICAS, before or after the append: the followers have not opened it yet.
const RETRIED: [i16; 4] = [6, 3, 19, 20];

/// Topics of a thousand partitions.
pub struct Partitions {
    topics: Vec<TopicName>,
    /// The addresses of the nodes from 1 on.
    nodes: Vec<SocketAddr>,
    /// How many records each partition has.
    records: i64,
}

impl Partitions {
    /// Creates the topics one by one, and waits until each node has opened those that it leads.
    pub fn create(nodes: &[SocketAddr], count: usize) -> Result<Partitions> {
        let name = |number| TopicName(StrBytes::from_string(format!("many-{number}")));
        let all = Partitions { topics: (0..count / EACH_TOPIC).map(name).collect(), nodes: nodes.into(), records: 0 };
        let mut admin = Admin::connect(nodes[0])?;
        for name in &all.topics {
            let topic = CreatableTopic::default()
                .with_name(name.clone())
                .with_num_partitions(EACH_TOPIC as i32)
                .with_replication_factor(NODES as i16);
            let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(60_000);
            check("CreateTopics", admin.call(&request, 4)?.topics.first().ok_or("an empty response")?.error_code)?;
        }
        (0..NODES).try_for_each(|observer| all.wait_for_isrs(observer, NODES))?;
        Ok(all)
    }

    /// Waits until a node reports a leader and an ISR of this size for all partitions. Asking takes at most a fifth of the time.
    pub fn wait_for_isrs(&self, observer: usize, size: usize) -> Result<()> {
        let (mut admin, deadline) = (Admin::connect(self.nodes[observer])?, Instant::now() + DONE_WITHIN);
        for name in &self.topics {
            loop {
                let asked = Instant::now();
                let mut found = admin.call(&metadata_request(name), 8)?.topics.remove(0).partitions;
                found.retain(|partition| partition.leader_id.0 > 0 && partition.isr_nodes.len() == size);
                if found.len() == EACH_TOPIC {
                    break;
                }
                if asked > deadline {
                    return Err(format!("not all ISRs of {} have {size} replicas", name.as_str()).into());
                }
                std::thread::sleep(PAUSE_MIN.max(4 * asked.elapsed()));
            }
        }
        Ok(())
    }

    /// Writes a record to each partition, and checks that its offset follows the earlier ones.
    pub fn write(&mut self) -> Result<()> {
        self.write_from(0, EACH_TOPIC)
    }

    /// The same for one partition of the last topic.
    pub fn write_to_one(&mut self) -> Result<()> {
        self.write_from(self.topics.len() - 1, 1)
    }

    fn write_from(&mut self, first_topic: usize, each_topic: usize) -> Result<()> {
        let mut admins = self.nodes.iter().map(|node| Admin::connect(*node)).collect::<Result<Vec<_>>>()?;
        let deadline = Instant::now() + DONE_WITHIN;
        for name in &self.topics[first_topic..] {
            let mut open: BTreeSet<i32> = (0..).take(each_topic).collect();
            while !open.is_empty() {
                if Instant::now() > deadline {
                    return Err(format!("{} partitions of {} accept no record", open.len(), name.as_str()).into());
                }
                let found = admins[0].call(&metadata_request(name), 8)?.topics.remove(0).partitions;
                for (id, admin) in (1..).zip(&mut admins) {
                    let led = found.iter().filter(|one| one.leader_id.0 == id).map(|one| one.partition_index);
                    let led: Vec<i32> = led.filter(|index| open.contains(index)).collect();
                    for index in self.produce(admin, name, &led)? {
                        open.remove(&index);
                    }
                }
            }
        }
        self.records += 1;
        Ok(())
    }

    /// Returns the partitions that have accepted the record.
    fn produce(&self, admin: &mut Admin, name: &TopicName, indexes: &[i32]) -> Result<Vec<i32>> {
        let batch = Bytes::from(RECORD_100B.batch());
        let data = |index: &i32| PartitionProduceData::default().with_index(*index).with_records(Some(batch.clone()));
        let topic =
            TopicProduceData::default().with_name(name.clone()).with_partition_data(indexes.iter().map(data).collect());
        let request = ProduceRequest::default().with_acks(-1).with_timeout_ms(50_000).with_topic_data(vec![topic]);
        let mut accepted = Vec::new();
        if indexes.is_empty() {
            return Ok(accepted);
        }
        for answer in admin.call(&request, 8)?.responses.remove(0).partition_responses {
            if RETRIED.contains(&answer.error_code) {
                continue;
            }
            check("Produce", answer.error_code)?;
            // A retry may have added a record.
            if answer.base_offset < self.records {
                return Err(format!("{}-{} has lost records", name.as_str(), answer.index).into());
            }
            accepted.push(answer.index);
        }
        if accepted.len() < indexes.len() {
            std::thread::sleep(PAUSE_MIN);
        }
        Ok(accepted)
    }
}

fn metadata_request(name: &TopicName) -> MetadataRequest {
    let topic =
        kafka_protocol::messages::metadata_request::MetadataRequestTopic::default().with_name(Some(name.clone()));
    MetadataRequest::default().with_topics(Some(vec![topic])).with_allow_auto_topic_creation(false)
}
