//! Small requests that ask for huge responses or records, with repeated, distinct or long names.

use std::time::Duration;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::alter_partition_reassignments_request::ReassignableTopic;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::describe_producers_request::TopicRequest;
use kafka_protocol::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup;
use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
use kafka_protocol::messages::offset_delete_request::OffsetDeleteRequestTopic;
use kafka_protocol::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use kafka_protocol::messages::read_share_group_state_request::{PartitionData, ReadStateData};
use kafka_protocol::messages::{
    AlterPartitionReassignmentsRequest, ConsumerGroupDescribeRequest, DeleteAclsRequest, DescribeConfigsRequest,
    DescribeGroupsRequest, DescribeProducersRequest, DescribeShareGroupOffsetsRequest, DescribeTransactionsRequest,
    ElectLeadersRequest, GroupId, OffsetDeleteRequest, OffsetFetchRequest, ReadShareGroupStateRequest,
    ShareGroupDescribeRequest,
};

use crate::support::batch::Batch;
use crate::support::broker::Broker;
use crate::support::raw::Client;
use crate::support::requests::{Topic, commit_request, new_group, produce_request, text, topic_name};
use crate::support::transactions::abort_commit_and_begin;
use crate::support::vitals::memory;
use crate::support::{acls, wait_until};

const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const GROUP: i8 = 32;

fn resource(kind: i8, name: &str) -> DescribeConfigsResource {
    DescribeConfigsResource::default()
        .with_resource_type(kind)
        .with_resource_name(text(name))
        .with_configuration_keys(None)
}

fn expect_peak_below(broker: &Broker, mebibytes: i64) {
    let peak = memory(broker.process_id()).resident_peak >> 20;
    println!("at most {peak} MiB");
    assert!(peak < mebibytes, "{peak} MiB");
}

#[test]
fn the_settings_of_groups_are_described_up_to_a_limit_and_those_of_topics_always() {
    let broker = Broker::start_ours(&[]);
    // The response has 70 MB, for which a debug build on a busy machine needs more than the usual timeout.
    let mut client = Client::connect_within(broker.address(), Duration::from_secs(120)).unwrap();
    let topic = resource(TOPIC, &Topic::create(&mut client, 1, &[]).name);
    let groups = (0..95_000).map(|number| resource(GROUP, &format!("unknown-group-{number}")));
    let request = DescribeConfigsRequest::default().with_resources(groups.chain([topic.clone(), topic]).collect());
    let results = client.call(&request.with_include_documentation(true).with_include_synonyms(true), 4).results;
    let refused = ResponseError::PolicyViolation.code();
    let described = results.iter().take_while(|result| !result.configs.is_empty()).count();
    println!("{described} groups were described");
    assert!((5000..50_000).contains(&described), "{described}");
    assert!(results[described..95_000].iter().all(|result| result.error_code == refused));
    assert!(!results[95_000].configs.is_empty());
    assert_eq!(results[95_001].error_code, refused, "the topic is repeated");
    expect_peak_below(&broker, 500);
    wait_until("the refusal is logged once", || broker.log().matches("the response is too large").count() == 1);
}

#[test]
fn a_repeated_resource_is_described_four_times_however_it_is_spelled() {
    let broker = Broker::start_ours(&[]);
    let resources = (0..100).map(|zeros| resource(BROKER, &format!("{}1", "0".repeat(zeros))));
    let results =
        broker.client().call(&DescribeConfigsRequest::default().with_resources(resources.collect()), 4).results;
    assert_eq!(Vec::from_iter(results.iter().map(|result| result.error_code)), [0; 4]);
}

#[test]
fn a_repeated_group_is_described_four_times() {
    let broker = Broker::start_ours(&[]);
    let mut client = broker.client();
    let group = new_group(&mut client);
    let ids = || vec![group.clone(); 100];
    assert_eq!(client.call(&DescribeGroupsRequest::default().with_groups(ids()), 5).groups.len(), 4);
    assert_eq!(client.call(&ConsumerGroupDescribeRequest::default().with_group_ids(ids()), 0).groups.len(), 4);
    assert_eq!(client.call(&ShareGroupDescribeRequest::default().with_group_ids(ids()), 1).groups.len(), 4);
    let all = OffsetFetchRequestGroup::default().with_group_id(group.clone()).with_topics(None);
    assert_eq!(client.call(&OffsetFetchRequest::default().with_groups(vec![all; 100]), 8).groups.len(), 4);
    let all = DescribeShareGroupOffsetsRequestGroup::default().with_group_id(group).with_topics(None);
    assert_eq!(
        client.call(&DescribeShareGroupOffsetsRequest::default().with_groups(vec![all; 100]), 0).groups.len(),
        4
    );
}

#[test]
fn a_repeated_offset_is_fetched_four_times() {
    let broker = Broker::start_ours(&[]);
    let mut client = broker.client();
    let group = new_group(&mut client);
    let topic = OffsetFetchRequestTopic::default().with_name(topic_name("t")).with_partition_indexes(vec![0; 3]);
    let request = OffsetFetchRequest::default().with_group_id(group.clone()).with_topics(Some(vec![topic; 3]));
    assert_eq!(Vec::from_iter(client.call(&request, 7).topics.iter().map(|topic| topic.partitions.len())), [3, 1, 0]);
    let topic = OffsetFetchRequestTopics::default().with_name(topic_name("t")).with_partition_indexes(vec![0; 3]);
    let wanted = OffsetFetchRequestGroup::default().with_group_id(group).with_topics(Some(vec![topic]));
    let groups = client.call(&OffsetFetchRequest::default().with_groups(vec![wanted; 3]), 8).groups;
    assert_eq!(Vec::from_iter(groups.iter().map(|group| group.topics[0].partitions.len())), [3, 1, 0]);
}

#[test]
fn a_repeated_transaction_and_its_partition_are_described_four_times() {
    let broker = Broker::start_ours(&[]);
    let mut client = broker.client();
    let topic = Topic::create(&mut client, 1, &[]);
    let producer = abort_commit_and_begin(&mut client, &topic);
    let request = DescribeTransactionsRequest::default().with_transactional_ids(vec![producer.name; 100]);
    assert_eq!(client.call(&request, 0).transaction_states.len(), 4);
    let wanted = TopicRequest::default().with_name(topic.name).with_partition_indexes(vec![0; 3]);
    let topics = client.call(&DescribeProducersRequest::default().with_topics(vec![wanted; 3]), 0).topics;
    assert_eq!(Vec::from_iter(topics.iter().map(|topic| topic.partitions.len())), [3, 1, 0]);
}

#[test]
fn each_share_state_gets_one_result() {
    let broker = Broker::start_ours(&[]);
    let partitions = (1..=10_001).chain([0; 100]).map(|index| PartitionData::default().with_partition(index));
    let topic = ReadStateData::default().with_partitions(partitions.collect());
    let request = ReadShareGroupStateRequest::default().with_group_id(text("g")).with_topics(vec![topic]);
    assert_eq!(broker.client().call(&request, 0).results[0].partitions.len(), 10_002);
}

#[test]
fn a_deleted_acl_is_listed_for_16_filters() {
    const ANY: i8 = 1;
    let broker = Broker::start_ours(acls::SETTINGS);
    acls::allow_only_localhost(broker.address());
    let filter = DeleteAclsFilter::default()
        .with_resource_type_filter(TOPIC)
        .with_resource_name_filter(None)
        .with_pattern_type_filter(ANY)
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_operation(ANY)
        .with_permission_type(ANY);
    let results = broker.client().call(&DeleteAclsRequest::default().with_filters(vec![filter; 100]), 3).filter_results;
    assert_eq!(results.len(), 100);
    assert_eq!(results.iter().map(|result| result.matching_acls.len()).sum::<usize>(), 16);
}

#[test]
fn the_error_of_a_partition_quotes_only_the_start_of_a_long_name() {
    let broker = Broker::start_ours(&[]);
    let mut client = broker.client();
    let name = topic_name(&"x".repeat(30_000));
    let quoted = |message: Option<&str>| message.unwrap().matches('x').count();
    let wanted = TopicPartitions::default().with_topic(name.clone()).with_partitions(vec![0]);
    let elected = client.call(&ElectLeadersRequest::default().with_topic_partitions(Some(vec![wanted])), 2);
    assert_eq!(quoted(elected.replica_election_results[0].partition_result[0].error_message.as_deref()), 256);
    let wanted = ReassignableTopic::default().with_name(name).with_partitions(vec![Default::default()]);
    let moved = client.call(&AlterPartitionReassignmentsRequest::default().with_topics(vec![wanted]), 0);
    assert_eq!(quoted(moved.responses[0].partitions[0].error_message.as_deref()), 256);
}

#[test]
fn only_10_000_unknown_partitions_get_a_message() {
    let broker = Broker::start_ours(&[]);
    let wanted = TopicPartitions::default().with_topic(topic_name("t")).with_partitions((0..6000).collect());
    let elected = broker.client().call(&ElectLeadersRequest::default().with_topic_partitions(Some(vec![wanted; 2])), 2);
    let results = || elected.replica_election_results.iter().flat_map(|topic| &topic.partition_result);
    assert!(results().all(|result| result.error_code == ResponseError::UnknownTopicOrPartition.code()));
    assert_eq!(results().filter(|result| result.error_message.is_some()).count(), 10_000);
}

#[test]
fn a_request_for_more_than_a_million_partitions_closes_its_connection() {
    let broker = Broker::start_ours(&[]);
    let mut client = broker.client();
    let wanted = ["a", "b"]
        .map(|name| TopicPartitions::default().with_topic(topic_name(name)).with_partitions((0..500_001).collect()));
    client.send(&ElectLeadersRequest::default().with_topic_partitions(Some(wanted.into())), 2);
    client.expect_close();
    wait_until("the reason is logged", || broker.log().contains("more than a million elements"));
}

#[test]
fn a_long_group_id_is_not_stored_for_each_of_very_many_offsets() {
    let broker = Broker::start_ours(&[]);
    let mut client = broker.client();
    new_group(&mut client);
    let group = GroupId(text(&"g".repeat(30_000)));
    let topic = Topic::create(&mut client, 1, &[]);
    let mut commit = commit_request(&group, &topic, 0);
    wait_until("one offset is committed", || client.call(&commit, 8).topics[0].partitions[0].error_code == 0);
    commit.topics[0].partitions = vec![Default::default(); 10_000];
    let refused = ResponseError::InvalidCommitOffsetSize.code();
    assert!(client.call(&commit, 8).topics[0].partitions.iter().all(|partition| partition.error_code == refused));
    wait_until("the refusal is logged", || broker.log().contains("refused a commit whose records are too large"));

    let repeated =
        OffsetDeleteRequestTopic::default().with_name(topic.name).with_partitions(vec![Default::default(); 10_000]);
    let deleted = client.call(&OffsetDeleteRequest::default().with_group_id(group).with_topics(vec![repeated]), 0);
    assert!(deleted.topics[0].partitions.iter().all(|partition| partition.error_code == 0));
    expect_peak_below(&broker, 200);
}

#[test]
fn a_produce_response_lists_10_000_invalid_records() {
    let broker = Broker::start_ours(&[]);
    let mut client = broker.client();
    let topic = Topic::create(&mut client, 1, &[("cleanup.policy", "compact")]);
    let without_keys = vec![(0, Batch::of(&[""; 100]).build()); 150];
    let results = &client.call(&produce_request(9, &topic, &without_keys), 9).responses[0].partition_responses;
    assert!(results.iter().all(|result| result.error_code == ResponseError::InvalidRecord.code()));
    assert_eq!(results.iter().map(|result| result.record_errors.len()).sum::<usize>(), 10_000);
}
