//! Kafka's requests, one at a time, for the setup of rows and for their floors.

use crate::{Result, check};
use bytes::Bytes;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{
    BrokerId, CreateTopicsRequest, FindCoordinatorRequest, ListOffsetsRequest, ProduceRequest, RequestHeader,
    ResponseHeader, TopicName,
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
        self.0.write_all(&frame(request, version)?)?;
        self.receive::<R>(version)
    }

    /// Sends a hundred requests at a time.
    pub fn call_all<R: Request>(&mut self, requests: &[R], version: i16) -> Result<Vec<R::Response>> {
        let mut responses = Vec::new();
        for some in requests.chunks(100) {
            some.iter().try_for_each(|request| -> Result<()> { Ok(self.0.write_all(&frame(request, version)?)?) })?;
            for _ in some {
                responses.push(self.receive::<R>(version)?);
            }
        }
        Ok(responses)
    }

    /// Sends a batch to the first partition so often, with `depth` requests in flight.
    pub fn produce(&mut self, topic: &str, batch: &Bytes, count: usize, depth: usize) -> Result<()> {
        let partition = PartitionProduceData::default().with_records(Some(batch.clone()));
        let data = TopicProduceData::default().with_name(topic_name(topic)).with_partition_data(vec![partition]);
        let request = ProduceRequest::default().with_acks(-1).with_timeout_ms(60_000).with_topic_data(vec![data]);
        let frame = frame(&request, 9)?;
        for step in 0..count + depth {
            if step >= depth {
                let response = self.receive::<ProduceRequest>(9)?;
                let answer = &response.responses[0].partition_responses[0];
                check("Produce", (answer.error_code, answer.error_message.as_deref()), (0, None))?;
            }
            if step < count {
                self.0.write_all(&frame)?;
            }
        }
        Ok(())
    }

    fn receive<R: Request>(&mut self, version: i16) -> Result<R::Response> {
        let mut length = [0; 4];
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

fn frame<R: Request>(request: &R, version: i16) -> Result<Vec<u8>> {
    let mut frame = vec![0; 4];
    let header = RequestHeader::default().with_request_api_key(R::KEY).with_request_api_version(version);
    header.encode(&mut frame, R::header_version(version))?;
    request.encode(&mut frame, version)?;
    let length = u32::try_from(frame.len() - 4)?.to_be_bytes();
    frame[..4].copy_from_slice(&length);
    Ok(frame)
}

pub fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

pub fn topic_name(name: &str) -> TopicName {
    TopicName(text(name))
}
