//! Internal topics, which coordinators write: the operations that clients may use on them, and the effect on the groups stored
//! there.

use kafka_protocol::ResponseError;
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use kafka_protocol::messages::{CreatePartitionsRequest, GroupId, OffsetFetchRequest, TopicName};

use crate::protocol::connect;
use crate::support::batch::Batch;
use crate::support::broker::Broker;
use crate::support::raw::Client;
use crate::support::requests::{
    Topic, commit_request, describe_settings, metadata_request, new_group, produce, topic_name, wait_until_led,
};

const GROUPS: usize = 20;

fn offsets_topic(client: &mut Client) -> Topic {
    let name = topic_name("__consumer_offsets");
    new_group(client);
    let id = wait_until_led(client, &name).topic_id;
    Topic { name, id }
}

#[test]
fn only_kafkas_admin_client_may_produce_to_an_internal_topic() {
    let (broker, mut client) = connect();
    let topic = offsets_topic(&mut client);
    for version in [3, 12, 13] {
        let answer = produce(&mut client, version, &topic, 0, Batch::of(&["x"]).build());
        assert_eq!(answer.error_code, ResponseError::InvalidTopicException.code(), "version {version}");
        assert_eq!(answer.base_offset, -1);
    }
    // It has a key because the topic is compacted. Every coordinator ignores its record type.
    let batch = Batch::of(&["x"]).with_key("\u{7f}\0");
    let mut administrator = Client::connect_as(broker.address(), "__admin_client");
    assert_eq!(produce(&mut administrator, 9, &topic, 0, batch.build()).error_code, 0);
}

fn committed(client: &mut Client, group: &GroupId) -> i64 {
    let all = OffsetFetchRequestGroup::default().with_group_id(group.clone()).with_topics(None);
    let answer = client.call(&OffsetFetchRequest::default().with_groups(vec![all]), 8);
    assert_eq!(answer.groups[0].error_code, 0);
    answer.groups[0].topics.first().map_or(-1, |topic| topic.partitions[0].committed_offset)
}

fn add_partitions(client: &mut Client, topic: &TopicName, count: i32) {
    let more = CreatePartitionsTopic::default().with_name(topic.clone()).with_count(count).with_assignments(None);
    let request = CreatePartitionsRequest::default().with_topics(vec![more]).with_timeout_ms(15_000);
    assert_eq!(client.call(&request, 3).results[0].error_code, 0);
}

#[test]
fn groups_keep_their_partition_when_the_offsets_topic_gets_more() {
    let broker = Broker::start_with(&["offsets.topic.num.partitions=3", "group.initial.rebalance.delay.ms=0"]);
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, 1, &[]);
    let groups: Vec<_> = (0..GROUPS).map(|_| new_group(&mut client)).collect();
    for group in &groups {
        client.call(&commit_request(group, &topic, 42), 8);
    }
    let offsets = topic_name("__consumer_offsets");
    add_partitions(&mut client, &offsets, 8);
    wait_until_led(&mut client, &offsets);
    for group in &groups {
        assert_eq!(committed(&mut client, group), 42, "{group:?}");
        assert_eq!(client.call(&commit_request(group, &topic, 43), 8).topics[0].partitions[0].error_code, 0);
        assert_eq!(committed(&mut client, group), 43, "{group:?}");
    }
}

/// Each internal topic with the setting for its number of partitions, and its cleanup policy.
const INTERNAL: [(&str, &str, &str); 3] = [
    ("__consumer_offsets", "offsets.topic.num.partitions=3", "compact"),
    ("__transaction_state", "transaction.state.log.num.partitions=3", "compact"),
    ("__share_group_state", "share.coordinator.state.topic.num.partitions=3", "delete"),
];

/// The error code, and whether the topic is marked as internal.
fn ask_for(client: &mut Client, name: &str, may_create: bool) -> (i16, bool) {
    let request = metadata_request(&[&topic_name(name)]).with_allow_auto_topic_creation(may_create);
    let found = client.call(&request, 12).topics.remove(0);
    (found.error_code, found.is_internal)
}

#[test]
fn metadata_creates_the_internal_topics_with_their_own_settings() {
    let broker = Broker::start_with(&INTERNAL.map(|(_, partitions, _)| partitions));
    let mut client = Client::connect(broker.address());
    for (name, _, cleanup) in INTERNAL {
        assert_eq!(ask_for(&mut client, name, false), (ResponseError::UnknownTopicOrPartition.code(), true));
        ask_for(&mut client, name, true);
        let name = topic_name(name);
        assert_eq!(wait_until_led(&mut client, &name).partitions.len(), 3);
        let described = client.call(&describe_settings(&name, &["cleanup.policy"]), 4);
        assert_eq!(described.results[0].configs[0].value.as_deref(), Some(cleanup));
    }
    new_group(&mut client);
}

#[test]
fn metadata_creates_no_internal_topic_if_automatic_creation_is_off() {
    let broker = Broker::start_with(&["auto.create.topics.enable=false"]);
    let mut client = Client::connect(broker.address());
    for (name, ..) in INTERNAL {
        assert_eq!(ask_for(&mut client, name, true), (ResponseError::UnknownTopicOrPartition.code(), true));
    }
}
