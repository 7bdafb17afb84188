//! Common requests at any version, and topics for them.

use std::collections::{BTreeSet, HashSet};
use std::time::{Duration, Instant};

use bytes::Bytes;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::produce_response::PartitionProduceResponse;
use kafka_protocol::messages::{
    ApiVersionsRequest, BrokerId, CreateTopicsRequest, DeleteTopicsRequest, DescribeConfigsRequest, FetchRequest,
    FetchResponse, FindCoordinatorRequest, GroupId, IncrementalAlterConfigsRequest, InitProducerIdRequest,
    ListOffsetsRequest, MetadataRequest, OffsetCommitRequest, OffsetFetchRequest, ProduceRequest, ProducerId,
    TopicName,
};
use kafka_protocol::protocol::StrBytes;
use uuid::Uuid;

use super::batch::{self, Stored};
use super::cluster::routing::{ADDRESSED_NODE, Addresses};
use super::group_member::{GroupMember, HEARTBEAT};
use super::raw::Client;
use super::wait_until;

/// The first versions with topic IDs (KIP-516).
pub const PRODUCE_BY_ID: i16 = 13;
pub const FETCH_BY_ID: i16 = 13;

/// A topic's name and ID.
#[derive(Clone, Debug)]
pub struct Topic {
    pub name: TopicName,
    pub id: Uuid,
}

impl Topic {
    /// Creates a topic and waits until it accepts records. On three nodes, it has three replicas, and the first node leads it.
    pub fn create(client: &mut Client, partitions: i32, configs: &[(&str, &str)]) -> Topic {
        Topic::create_named(client, new_name(), partitions, configs)
    }

    /// Like [`Topic::create`], with this name.
    pub fn create_named(client: &mut Client, name: TopicName, partitions: i32, configs: &[(&str, &str)]) -> Topic {
        Topic::create_on(client, name, &vec![&[ADDRESSED_NODE, 2, 3][..]; partitions as usize], configs)
    }

    /// Creates a topic with one partition and no followers, whose records are readable as soon as the leader has them.
    pub fn create_unreplicated(client: &mut Client, configs: &[(&str, &str)]) -> Topic {
        Topic::create_on(client, new_name(), &[&[ADDRESSED_NODE]], configs)
    }

    /// Creates a topic with a partition for each list of replicas. The replicas only apply to three nodes.
    pub fn create_on(client: &mut Client, name: TopicName, replicas: &[&[i32]], configs: &[(&str, &str)]) -> Topic {
        let request = if client.has_three_nodes() {
            create_request_on(&name, replicas, configs)
        } else {
            create_request(&name, replicas.len() as i32, configs)
        };
        let response = client.call(&request, 7);
        assert_eq!(response.topics[0].error_code, 0, "{:?}", response.topics[0].error_message);
        // Apache Kafka responds before the broker has the new metadata.
        let topic = wait_until_led(client, &name);
        Topic { name, id: topic.topic_id }
    }

    /// A topic that does not exist.
    pub fn unknown() -> Topic {
        Topic { name: new_name(), id: Uuid::new_v4() }
    }
}

/// A unique topic name.
pub fn new_name() -> TopicName {
    topic_name(&format!("{}{}", name_prefix(), Uuid::new_v4().simple()))
}

/// The start of each [`new_name`]. Each test that uses shared nodes has a process of its own, and so its own prefix.
pub fn name_prefix() -> String {
    if Addresses::shared().is_some() { format!("t-{}-", std::process::id()) } else { "t-".to_owned() }
}

/// Waits until earlier changes are in effect on each of three nodes, which is a moment after they have the metadata. A single broker
/// applies a change before it responds.
pub fn wait_for_effect(client: &mut Client) {
    if client.has_three_nodes() {
        // A broker applies changes in order.
        let topic = Topic::create_on(client, new_name(), &[&[1], &[2], &[3]], &[]);
        client.call(&DeleteTopicsRequest::default().with_topic_names(vec![topic.name]).with_timeout_ms(15000), 5);
    }
}

/// Deletes the topics whose names start with this prefix. In a cluster, leftover replicas slow down every metadata change.
pub fn delete_topics(client: &mut Client, prefix: &str) {
    let all = client.call(&MetadataRequest::default().with_topics(None), 12).topics;
    let names: Vec<_> =
        all.into_iter().filter_map(|topic| topic.name).filter(|name| name.starts_with(prefix)).collect();
    if !names.is_empty() {
        client.call(&DeleteTopicsRequest::default().with_topic_names(names).with_timeout_ms(15000), 5);
    }
}

pub fn topic_name(name: &str) -> TopicName {
    TopicName(text(name))
}

pub fn text(from: &str) -> StrBytes {
    StrBytes::from_string(from.to_owned())
}

/// The metadata with which a consumer of this topic joins a group: ConsumerProtocolSubscription, version 0.
pub fn subscription(topic: &TopicName) -> Bytes {
    let mut bytes = vec![0, 0, 0, 0, 0, 1];
    bytes.extend_from_slice(&i16::try_from(topic.len()).expect("a topic's name is short").to_be_bytes());
    bytes.extend_from_slice(topic.as_bytes());
    bytes.extend_from_slice(&(-1i32).to_be_bytes());
    bytes.into()
}

/// Creates one topic with one replica.
pub fn create_request(name: &TopicName, partitions: i32, configs: &[(&str, &str)]) -> CreateTopicsRequest {
    let config = |(key, value): &(&str, &str)| {
        CreatableTopicConfig::default().with_name(text(key)).with_value(Some(text(value)))
    };
    let topic = CreatableTopic::default()
        .with_name(name.clone())
        .with_num_partitions(partitions)
        .with_replication_factor(1)
        .with_configs(configs.iter().map(config).collect());
    CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(15000)
}

/// Creates one topic with a partition for each list of replicas.
pub fn create_request_on(name: &TopicName, replicas: &[&[i32]], configs: &[(&str, &str)]) -> CreateTopicsRequest {
    let assignment = |(index, ids): (i32, &&[i32])| {
        let ids = ids.iter().map(|id| (*id).into()).collect();
        CreatableReplicaAssignment::default().with_partition_index(index).with_broker_ids(ids)
    };
    let mut request = create_request(name, -1, configs);
    request.topics[0].replication_factor = -1;
    request.topics[0].assignments = (0..).zip(replicas).map(assignment).collect();
    request
}

/// Requests metadata of these topics without creating them.
pub fn metadata_request(names: &[&TopicName]) -> MetadataRequest {
    let topic = |name: &&TopicName| MetadataRequestTopic::default().with_name(Some((*name).clone()));
    MetadataRequest::default()
        .with_topics(Some(names.iter().map(topic).collect()))
        .with_allow_auto_topic_creation(false)
}

/// Changes a topic's setting, or resets it to its default if there is no value.
#[track_caller]
pub fn set(client: &mut Client, topic: &Topic, name: &str, value: Option<&str>) {
    const TOPIC: i8 = 2;
    const SET: i8 = 0;
    const DELETE: i8 = 1;
    let config = AlterableConfig::default()
        .with_name(text(name))
        .with_config_operation(if value.is_some() { SET } else { DELETE })
        .with_value(value.map(text));
    let resource = AlterConfigsResource::default()
        .with_resource_type(TOPIC)
        .with_resource_name(topic.name.0.clone())
        .with_configs(vec![config]);
    let answer = client.call(&IncrementalAlterConfigsRequest::default().with_resources(vec![resource]), 1);
    assert_eq!(answer.responses[0].error_code, 0, "{:?}", answer.responses[0].error_message);
    wait_for_effect(client);
}

/// Requests these settings of a topic.
pub fn describe_settings(topic: &TopicName, settings: &[&str]) -> DescribeConfigsRequest {
    let resource = DescribeConfigsResource::default()
        .with_resource_type(2)
        .with_resource_name(topic.0.clone())
        .with_configuration_keys(Some(settings.iter().map(|setting| text(setting)).collect()));
    DescribeConfigsRequest::default().with_resources(vec![resource])
}

/// Returns the topic's metadata once every partition has a leader that serves it.
///
/// A partition of Apache Kafka may still return NOT_LEADER_OR_FOLLOWER when Metadata already lists its leader.
pub fn wait_until_led(client: &mut Client, name: &TopicName) -> MetadataResponseTopic {
    let deadline = Instant::now() + Duration::from_secs(15);
    loop {
        let topic = client.call(&metadata_request(&[name]), 12).topics.remove(0);
        let led = topic.error_code == 0
            && !topic.partitions.is_empty()
            && topic.partitions.iter().all(|each| each.leader_id.0 >= 0);
        let leaders: BTreeSet<i32> = topic.partitions.iter().map(|each| each.leader_id.0).collect();
        if led && leaders.into_iter().all(|leader| is_served(client.at_node(leader), &topic, leader)) {
            return topic;
        }
        assert!(Instant::now() < deadline, "the topic has no leader: {topic:?}");
        std::thread::sleep(Duration::from_millis(1));
    }
}

/// Whether every partition with this leader answers ListOffsets.
fn is_served(client: &mut Client, topic: &MetadataResponseTopic, leader: i32) -> bool {
    let partition = |index: i32| {
        ListOffsetsPartition::default().with_partition_index(index).with_timestamp(-1).with_current_leader_epoch(-1)
    };
    let led = topic.partitions.iter().filter(|each| each.leader_id.0 == leader);
    let partitions = led.map(|each| partition(each.partition_index)).collect();
    let name = topic.name.clone().expect("the request named the topic");
    let of_topic = ListOffsetsTopic::default().with_name(name).with_partitions(partitions);
    let request = ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_topics(vec![of_topic]);
    client.call(&request, 4).topics[0].partitions.iter().all(|each| each.error_code == 0)
}

/// The connection to the leader of a partition that the controller has placed, which may be any of three nodes.
pub fn leader<'a>(client: &'a mut Client, topic: &Topic, partition: i32) -> &'a mut Client {
    if !client.has_three_nodes() {
        return client;
    }
    let partitions = wait_until_led(client, &topic.name).partitions;
    let found = partitions.iter().find(|each| each.partition_index == partition).expect("the partition exists");
    client.at_node(found.leader_id.0)
}

/// Requests a new idempotent producer ID.
pub fn init_producer_request() -> InitProducerIdRequest {
    InitProducerIdRequest::default()
        .with_transactional_id(None)
        .with_transaction_timeout_ms(60_000)
        .with_producer_id(ProducerId(-1))
        .with_producer_epoch(-1)
}

/// Returns a new idempotent producer ID.
pub fn new_producer(client: &mut Client) -> i64 {
    let mut answer = client.call(&init_producer_request(), 4);
    // Apache Kafka has no producer IDs ready for the first request.
    wait_until("there are producer ids", || {
        if answer.error_code == ResponseError::CoordinatorLoadInProgress.code() {
            answer = client.call(&init_producer_request(), 4);
        }
        answer.error_code != ResponseError::CoordinatorLoadInProgress.code()
    });
    assert_eq!(answer.error_code, 0);
    answer.producer_id.0
}

/// A Produce request with acks=all for these partitions of one topic.
pub fn produce_request(version: i16, topic: &Topic, partitions: &[(i32, Bytes)]) -> ProduceRequest {
    let data = |(index, records): &(i32, Bytes)| {
        PartitionProduceData::default().with_index(*index).with_records(Some(records.clone()))
    };
    let mut of_topic = TopicProduceData::default().with_partition_data(partitions.iter().map(data).collect());
    if version >= PRODUCE_BY_ID {
        of_topic.topic_id = topic.id;
    } else {
        of_topic.name = topic.name.clone();
    }
    ProduceRequest::default().with_acks(-1).with_timeout_ms(15000).with_topic_data(vec![of_topic])
}

/// Produces to one partition and returns that partition's response.
pub fn produce(
    client: &mut Client,
    version: i16,
    topic: &Topic,
    partition: i32,
    records: Bytes,
) -> PartitionProduceResponse {
    let mut response = client.call(&produce_request(version, topic, &[(partition, records)]), version);
    let mut of_topic = response.responses.remove(0);
    if version >= PRODUCE_BY_ID {
        assert_eq!(of_topic.topic_id, topic.id);
    } else {
        assert_eq!(of_topic.name, topic.name);
    }
    of_topic.partition_responses.remove(0)
}

/// Produces to one partition and checks the base offset.
pub fn produce_at(client: &mut Client, topic: &Topic, partition: i32, records: Bytes, base_offset: i64) {
    let answer = produce(client, 9, topic, partition, records);
    assert_eq!((answer.error_code, answer.base_offset), (0, base_offset), "{:?}", answer.error_message);
}

/// A Fetch request for these partitions and offsets of one topic, with a wait time of zero.
pub fn fetch_request(version: i16, topic: &Topic, partitions: &[(i32, i64)]) -> FetchRequest {
    let partition = |(index, offset): &(i32, i64)| {
        FetchPartition::default().with_partition(*index).with_fetch_offset(*offset).with_partition_max_bytes(1 << 20)
    };
    let mut of_topic = FetchTopic::default().with_partitions(partitions.iter().map(partition).collect());
    if version >= FETCH_BY_ID {
        of_topic.topic_id = topic.id;
    } else {
        of_topic.topic = topic.name.clone();
    }
    let request = FetchRequest::default()
        .with_max_wait_ms(0)
        .with_min_bytes(0)
        .with_max_bytes(1 << 24)
        .with_topics(vec![of_topic]);
    if version >= 7 { request.with_session_epoch(-1) } else { request }
}

/// Fetches one partition and returns that partition's response.
pub fn fetch(client: &mut Client, version: i16, topic: &Topic, partition: i32, offset: i64) -> PartitionData {
    let response = client.call(&fetch_request(version, topic, &[(partition, offset)]), version);
    assert_eq!(response.error_code, 0);
    the_partition(response, version, topic)
}

/// Returns the only partition of a response, which must be of this topic.
pub fn the_partition(mut response: FetchResponse, version: i16, topic: &Topic) -> PartitionData {
    assert_eq!(response.responses.len(), 1, "{response:?}");
    let mut of_topic: FetchableTopicResponse = response.responses.remove(0);
    if version >= FETCH_BY_ID {
        assert_eq!(of_topic.topic_id, topic.id);
    } else {
        assert_eq!(of_topic.topic, topic.name);
    }
    assert_eq!(of_topic.partitions.len(), 1);
    of_topic.partitions.remove(0)
}

/// The batches in a partition's Fetch response.
pub fn batches(partition: &PartitionData) -> Vec<Stored> {
    batch::read(partition.records.as_deref().unwrap_or_default())
}

/// The values in a partition's Fetch response, in order.
pub fn values(partition: &PartitionData) -> Vec<String> {
    batches(partition).into_iter().flat_map(|batch| batch.values).map(|(_, value)| value).collect()
}

/// The values that a consumer with `read_committed` returns, without those of aborted transactions.
pub fn committed_values(partition: &PartitionData) -> Vec<String> {
    let mut pending = partition.aborted_transactions.clone().unwrap_or_default();
    let (mut aborted, mut values) = (HashSet::new(), Vec::new());
    for batch in batches(partition) {
        let (begun, later) = pending.into_iter().partition(|transaction| transaction.first_offset <= batch.base_offset);
        aborted.extend(Vec::into_iter(begun).map(|transaction| transaction.producer_id.0));
        pending = later;
        if batch.attributes & batch::CONTROL != 0 {
            aborted.remove(&batch.producer_id);
        } else if batch.attributes & batch::TRANSACTIONAL == 0 || !aborted.contains(&batch.producer_id) {
            values.extend(batch.values.into_iter().map(|(_, value)| value));
        }
    }
    values
}

/// Returns a new group whose coordinator is available. The first call creates the internal topic, whose partitions get their leaders one
/// after the other.
pub fn new_group(client: &mut Client) -> GroupId {
    let group = GroupId(new_name().0);
    let find = FindCoordinatorRequest::default().with_coordinator_keys(vec![group.0.clone()]);
    let fetch = OffsetFetchRequest::default().with_group_id(group.clone()).with_topics(None);
    wait_until("the group has a coordinator", || {
        client.call(&find, 4).coordinators[0].error_code == 0 && client.call(&fetch, 7).error_code == 0
    });
    group
}

/// Joins a consumer group as its only member, and waits for the partitions of a topic.
pub fn join_alone(client: &mut Client, group: &GroupId, topic: &str) -> GroupMember {
    let mut member = GroupMember::new("member", group, &[topic_name(topic)]);
    wait_until("the member has its partitions", || {
        member.apply(&client.call(&member.heartbeat(), HEARTBEAT)).unwrap();
        !member.partitions.is_empty() && !member.must_report
    });
    member
}

/// Commits an offset for partition 0 without being a member, like an administrator or a consumer that assigns its partitions itself.
pub fn commit_request(group: &GroupId, topic: &Topic, offset: i64) -> OffsetCommitRequest {
    let partition = OffsetCommitRequestPartition::default().with_committed_offset(offset);
    let topic = OffsetCommitRequestTopic::default().with_name(topic.name.clone()).with_partitions(vec![partition]);
    OffsetCommitRequest::default()
        .with_group_id(group.clone())
        .with_generation_id_or_member_epoch(-1)
        .with_topics(vec![topic])
}

/// The finalized level of each of these features; 0 for a disabled one.
pub fn feature_levels<const N: usize>(client: &mut Client, names: [&str; N]) -> [i16; N] {
    let request =
        ApiVersionsRequest::default().with_client_software_name(text("tests")).with_client_software_version(text("1"));
    let finalized = client.call(&request, 4).finalized_features;
    names.map(|name| {
        finalized.iter().find(|feature| feature.name.as_str() == name).map_or(0, |feature| feature.max_version_level)
    })
}
