//! Requests before and after a measurement: create and delete topics, list log end offsets, initialize producers, commit offsets. They are
//! sent one at a time, with the structs of the `kafka-protocol` crate, at versions that all brokers since Kafka 2.1 support.

use crate::Result;
use crate::frames::CLIENT_ID;
use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use kafka_protocol::messages::{
    ApiVersionsRequest, BrokerId, CreateTopicsRequest, DeleteTopicsRequest, FindCoordinatorRequest, GroupId,
    IncrementalAlterConfigsRequest, InitProducerIdRequest, ListOffsetsRequest, MetadataRequest, OffsetCommitRequest,
    OffsetCommitResponse, OffsetFetchRequest, RequestHeader, ResponseHeader, TopicName,
};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Request, StrBytes};
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

const ANSWERS_WITHIN: Duration = Duration::from_secs(60);
const LEADERS_WITHIN: Duration = Duration::from_secs(60);
/// The timestamp with which ListOffsets returns the log end.
const LATEST: i64 = -1;
const OFFSET_COMMIT_VERSION: i16 = 7;
/// COORDINATOR_LOAD_IN_PROGRESS: the broker has no producer IDs yet, or is loading committed offsets.
const LOADING: i16 = 14;
/// COORDINATOR_NOT_AVAILABLE: the first request creates the internal topic.
const NOT_AVAILABLE: i16 = 15;
/// NOT_COORDINATOR: the broker does not have the partition's metadata yet.
const NOT_COORDINATOR: i16 = 16;
const PAUSE: Duration = Duration::from_millis(1);

/// A connection for requests that are not measured.
pub struct Admin {
    stream: TcpStream,
}

impl Admin {
    /// Connects, and checks that the broker responds.
    pub fn connect(address: SocketAddr) -> Result<Admin> {
        let stream = TcpStream::connect(address)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(ANSWERS_WITHIN))?;
        let mut admin = Admin { stream };
        admin.call(&ApiVersionsRequest::default(), 2)?;
        Ok(admin)
    }

    /// Creates a topic and waits until all partitions have a leader.
    pub fn create_topic(&mut self, name: &str, partitions: usize, settings: &[(&str, &str)]) -> Result<()> {
        self.create_replicated(name, partitions, 1, settings)
    }

    /// As [`create_topic`](Admin::create_topic). Several replicas are on the nodes from 1 on, and this connection must be to node 1.
    pub fn create_replicated(
        &mut self,
        name: &str,
        partitions: usize,
        replicas: usize,
        settings: &[(&str, &str)],
    ) -> Result<()> {
        let text = |text: &str| StrBytes::from_string(text.into());
        let setting = |(name, value): &(&str, &str)| {
            CreatableTopicConfig::default().with_name(text(name)).with_value(Some(text(value)))
        };
        let topic = CreatableTopic::default()
            .with_name(TopicName(text(name)))
            .with_configs(settings.iter().map(setting).collect());
        let assignment = |index| {
            let nodes = (1..).take(replicas).map(BrokerId).collect();
            CreatableReplicaAssignment::default().with_partition_index(index).with_broker_ids(nodes)
        };
        let count = i32::try_from(partitions)?;
        let topic = match replicas {
            1 => topic.with_num_partitions(count).with_replication_factor(1),
            _ => topic
                .with_num_partitions(-1)
                .with_replication_factor(-1)
                .with_assignments((0..count).map(assignment).collect()),
        };
        let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(30_000);
        let answer = self.call(&request, 4)?;
        check("CreateTopics", answer.topics.first().ok_or("no topic in the response")?.error_code)?;
        let deadline = Instant::now() + LEADERS_WITHIN;
        // Metadata may name a leader before the broker itself knows about it.
        while self.leaders(name)? < partitions || self.log_ends(name, partitions).is_err() {
            if Instant::now() > deadline {
                return Err(format!("the partitions of {name} have no leader").into());
            }
            std::thread::sleep(Duration::from_millis(1));
        }
        Ok(())
    }

    fn leaders(&mut self, name: &str) -> Result<usize> {
        let topic = MetadataRequestTopic::default().with_name(Some(TopicName(StrBytes::from_string(name.into()))));
        let request = MetadataRequest::default().with_topics(Some(vec![topic])).with_allow_auto_topic_creation(false);
        let answer = self.call(&request, 8)?;
        let partitions = answer.topics.iter().flat_map(|topic| &topic.partitions);
        Ok(partitions.filter(|partition| partition.error_code == 0 && partition.leader_id.0 >= 0).count())
    }

    pub fn delete_topic(&mut self, name: &str) -> Result<()> {
        let name = TopicName(StrBytes::from_string(name.into()));
        let request = DeleteTopicsRequest::default().with_topic_names(vec![name]).with_timeout_ms(30_000);
        let answer = self.call(&request, 3)?;
        check("DeleteTopics", answer.responses.first().ok_or("no topic in the response")?.error_code)
    }

    /// Changes a setting of a topic, or of all brokers if `topic` is `None`.
    pub fn set(&mut self, topic: Option<&str>, name: &str, value: &str) -> Result<()> {
        const TOPIC: i8 = 2;
        const BROKER: i8 = 4;
        const SET: i8 = 0;
        let text = |text: &str| StrBytes::from_string(text.into());
        let config =
            AlterableConfig::default().with_name(text(name)).with_config_operation(SET).with_value(Some(text(value)));
        let resource = AlterConfigsResource::default()
            .with_resource_type(if topic.is_some() { TOPIC } else { BROKER })
            .with_resource_name(text(topic.unwrap_or_default()))
            .with_configs(vec![config]);
        let answer = self.call(&IncrementalAlterConfigsRequest::default().with_resources(vec![resource]), 0)?;
        check("IncrementalAlterConfigs", answer.responses.first().ok_or("an empty response")?.error_code)
    }

    /// The sum of the log end offsets of all partitions.
    pub fn log_ends(&mut self, name: &str, partitions: usize) -> Result<u64> {
        let partition =
            |index: usize| ListOffsetsPartition::default().with_partition_index(index as i32).with_timestamp(LATEST);
        let topic = ListOffsetsTopic::default()
            .with_name(TopicName(StrBytes::from_string(name.into())))
            .with_partitions((0..partitions).map(partition).collect());
        let request = ListOffsetsRequest::default().with_replica_id((-1).into()).with_topics(vec![topic]);
        let answer = self.call(&request, 5)?;
        let mut sum = 0;
        for partition in answer.topics.iter().flat_map(|topic| &topic.partitions) {
            check("ListOffsets", partition.error_code)?;
            sum += u64::try_from(partition.offset)?;
        }
        Ok(sum)
    }

    /// Returns a new producer ID, for idempotent batches with epoch 0.
    pub fn new_producer(&mut self) -> Result<i64> {
        let request = InitProducerIdRequest::default().with_transactional_id(None).with_transaction_timeout_ms(60_000);
        let mut answer = self.call(&request, 1)?;
        for _ in 0..100 {
            if answer.error_code != LOADING {
                break;
            }
            std::thread::sleep(Duration::from_millis(20));
            answer = self.call(&request, 1)?;
        }
        check("InitProducerId", answer.error_code)?;
        Ok(answer.producer_id.0)
    }

    /// Commits an offset for the first partitions of a topic, without being a member of the group.
    pub fn commit(&mut self, group: &str, topic: &str, partitions: usize, offset: i64) -> Result<()> {
        self.exchange(&commit_frame(group, topic, partitions, offset)?).and_then(|answer| match outcome(&answer)? {
            LOADING | NOT_AVAILABLE | NOT_COORDINATOR => {
                self.find_coordinator(group)?;
                commit_outcome(&self.exchange(&commit_frame(group, topic, partitions, offset)?)?)
            }
            code => check("OffsetCommit", code),
        })
    }

    fn find_coordinator(&mut self, group: &str) -> Result<()> {
        let request = FindCoordinatorRequest::default().with_key(StrBytes::from_string(group.into()));
        let deadline = Instant::now() + LEADERS_WITHIN;
        while Instant::now() < deadline {
            if self.call(&request, 2)?.error_code == 0 && self.committed_or_error(group, "")?.is_ok() {
                return Ok(());
            }
            std::thread::sleep(PAUSE);
        }
        Err(format!("{group} has no coordinator").into())
    }

    /// The committed offset of partition 0, or −1. Waits while the broker loads the group.
    pub fn committed(&mut self, group: &str, topic: &str) -> Result<i64> {
        let deadline = Instant::now() + LEADERS_WITHIN;
        loop {
            match self.committed_or_error(group, topic)? {
                Err(LOADING | NOT_COORDINATOR) if Instant::now() < deadline => std::thread::sleep(PAUSE),
                Err(code) => return Err(format!("OffsetFetch failed with error {code}").into()),
                Ok(offset) => return Ok(offset),
            }
        }
    }

    fn committed_or_error(&mut self, group: &str, topic: &str) -> Result<std::result::Result<i64, i16>> {
        let text = |text: &str| StrBytes::from_string(text.into());
        let topic =
            OffsetFetchRequestTopic::default().with_name(TopicName(text(topic))).with_partition_indexes(vec![0]);
        let request = OffsetFetchRequest::default().with_group_id(GroupId(text(group))).with_topics(Some(vec![topic]));
        let answer = self.call(&request, 5)?;
        let offset = answer.topics.first().and_then(|topic| topic.partitions.first());
        Ok(if answer.error_code == 0 {
            Ok(offset.map_or(-1, |it| it.committed_offset))
        } else {
            Err(answer.error_code)
        })
    }

    /// Sends a request and returns its response.
    pub fn call<R: Request>(&mut self, request: &R, version: i16) -> Result<R::Response> {
        let answer = self.exchange(&frame(request, version)?)?;
        decode::<R::Response>(&answer, version)
    }

    /// Sends a frame and returns the response without its length.
    fn exchange(&mut self, frame: &[u8]) -> Result<Vec<u8>> {
        self.stream.write_all(frame)?;
        let mut length = [0; 4];
        self.stream.read_exact(&mut length)?;
        let mut answer = vec![0; u32::from_be_bytes(length) as usize];
        self.stream.read_exact(&mut answer)?;
        Ok(answer)
    }
}

/// Encodes a request, prefixed by its length.
pub fn frame<R: Request>(request: &R, version: i16) -> Result<BytesMut> {
    let mut frame = BytesMut::from(&[0; 4][..]);
    let header = RequestHeader::default()
        .with_request_api_key(R::KEY)
        .with_request_api_version(version)
        .with_client_id(Some(StrBytes::from_static_str(CLIENT_ID)));
    header.encode(&mut frame, R::header_version(version))?;
    request.encode(&mut frame, version)?;
    let length = u32::try_from(frame.len() - 4)?;
    (&mut frame[..4]).put_u32(length);
    Ok(frame)
}

/// Decodes a response without its length.
pub fn decode<T: Decodable + HeaderVersion>(answer: &[u8], version: i16) -> Result<T> {
    let mut answer = Bytes::copy_from_slice(answer);
    ResponseHeader::decode(&mut answer, T::header_version(version))?;
    Ok(T::decode(&mut answer, version)?)
}

/// An OffsetCommit request from outside the group.
pub fn commit_frame(group: &str, topic: &str, partitions: usize, offset: i64) -> Result<BytesMut> {
    let text = |text: &str| StrBytes::from_string(text.into());
    let partition = |index: usize| {
        OffsetCommitRequestPartition::default().with_partition_index(index as i32).with_committed_offset(offset)
    };
    let topic = OffsetCommitRequestTopic::default()
        .with_name(TopicName(text(topic)))
        .with_partitions((0..partitions).map(partition).collect());
    let request = OffsetCommitRequest::default()
        .with_group_id(GroupId(text(group)))
        .with_generation_id_or_member_epoch(-1)
        .with_topics(vec![topic]);
    frame(&request, OFFSET_COMMIT_VERSION)
}

/// Fails unless all offsets were committed.
pub fn commit_outcome(answer: &[u8]) -> Result<()> {
    check("OffsetCommit", outcome(answer)?)
}

fn outcome(answer: &[u8]) -> Result<i16> {
    let answer: OffsetCommitResponse = decode(answer, OFFSET_COMMIT_VERSION)?;
    let codes = answer.topics.iter().flat_map(|topic| &topic.partitions).map(|partition| partition.error_code);
    Ok(codes.into_iter().find(|code| *code != 0).unwrap_or(0))
}

pub fn check(api: &str, code: i16) -> Result<()> {
    match code {
        0 => Ok(()),
        _ => Err(format!("{api} failed with error {code}").into()),
    }
}
