//! Kafka's requests, one at a time, for the setup of rows and for their floors.

use crate::{Result, check};
use bytes::Bytes;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::{
    BrokerId, CreateTopicsRequest, FindCoordinatorRequest, ListOffsetsRequest, RequestHeader, ResponseHeader, TopicName,
};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Request, StrBytes};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

pub const LATEST: i64 = -1;
pub const EARLIEST: i64 = -2;
const TOPICS_PER_REQUEST: usize = 500;

pub struct Client(TcpStream);

impl Client {
    pub fn connect(address: &str) -> Result<Client> {
        let stream = TcpStream::connect(address)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(Duration::from_secs(120)))?;
        Ok(Client(stream))
    }

    pub fn call<R: Request>(&mut self, request: &R, version: i16) -> Result<R::Response> {
        let mut frame = vec![0; 4];
        let header = RequestHeader::default().with_request_api_key(R::KEY).with_request_api_version(version);
        header.encode(&mut frame, R::header_version(version))?;
        request.encode(&mut frame, version)?;
        let mut length = u32::try_from(frame.len() - 4)?.to_be_bytes();
        frame[..4].copy_from_slice(&length);
        self.0.write_all(&frame)?;
        self.0.read_exact(&mut length)?;
        let mut response = vec![0; u32::from_be_bytes(length) as usize];
        self.0.read_exact(&mut response)?;
        let mut response = Bytes::from(response);
        ResponseHeader::decode(&mut response, R::Response::header_version(version))?;
        Ok(R::Response::decode(&mut response, version)?)
    }

    pub fn create_topics(&mut self, names: impl IntoIterator<Item = String>, partitions: i32) -> Result<()> {
        let topic = |name: String| {
            CreatableTopic::default()
                .with_name(topic_name(&name))
                .with_num_partitions(partitions)
                .with_replication_factor(1)
        };
        for topics in Vec::from_iter(names.into_iter().map(topic)).chunks(TOPICS_PER_REQUEST) {
            let request = CreateTopicsRequest::default().with_topics(topics.to_vec()).with_timeout_ms(60_000);
            self.call(&request, 5)?.topics.iter().try_for_each(|topic| check("CreateTopics", topic.error_code, 0))?;
        }
        Ok(())
    }

    /// Lets the broker create the topic of its groups.
    pub fn await_coordinator(&mut self) -> Result<()> {
        for _ in 0..1000 {
            if self.call(&FindCoordinatorRequest::default().with_key(text("any")), 3)?.error_code == 0 {
                return Ok(());
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        Err("there is no coordinator".into())
    }

    /// The sum of the first offsets, or of the ends, in all partitions of these topics.
    pub fn sum_of_offsets(&mut self, topics: &[MetadataResponseTopic], timestamp: i64) -> Result<i64> {
        let topic = |topic: &MetadataResponseTopic| {
            let indexes = topic.partitions.iter().map(|partition| partition.partition_index);
            let partitions = indexes
                .map(|index| ListOffsetsPartition::default().with_partition_index(index).with_timestamp(timestamp));
            ListOffsetsTopic::default()
                .with_name(topic.name.clone().unwrap_or_default())
                .with_partitions(partitions.collect())
        };
        let request =
            ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_topics(topics.iter().map(topic).collect());
        Ok(self
            .call(&request, 7)?
            .topics
            .iter()
            .flat_map(|topic| &topic.partitions)
            .map(|partition| partition.offset)
            .sum())
    }
}

pub fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

pub fn topic_name(name: &str) -> TopicName {
    TopicName(text(name))
}
