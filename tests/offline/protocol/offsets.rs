//! Offsets of topics that are identified by id: OffsetCommit (key 8) and OffsetFetch (9) from version 10, TxnOffsetCommit (28)
//! from 6.
//!
//! `groups.rs` and `transactions.rs` use other versions, and `tests/offline/differential` compares them with Apache Kafka's.

use kafka_protocol::ResponseError;
use kafka_protocol::messages::{DeleteTopicsRequest, GroupId};
use kafka_protocol::messages::{
    OffsetCommitRequest, OffsetFetchRequest,
    offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic},
    offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics},
};

use crate::protocol::connect;
use crate::support::raw::Client;
use crate::support::requests::{Topic, create_request, new_group, wait_until_led};

/// Commits an offset of the first partition, and returns the error code.
fn commit(client: &mut Client, group: &GroupId, topic: &Topic, offset: i64) -> i16 {
    let partition = OffsetCommitRequestPartition::default().with_committed_offset(offset);
    let committed = OffsetCommitRequestTopic::default().with_topic_id(topic.id).with_partitions(vec![partition]);
    let request = OffsetCommitRequest::default().with_group_id(group.clone()).with_topics(vec![committed]);
    let answer = client.call(&request, 10);
    assert_eq!(answer.topics[0].topic_id, topic.id);
    answer.topics[0].partitions[0].error_code
}

/// Returns the offsets of the first partitions of these topics, or of all topics, with their error codes.
fn fetch(client: &mut Client, group: &GroupId, topics: Option<&[&Topic]>) -> Vec<(uuid::Uuid, i64, i16)> {
    let asked =
        |topic: &&Topic| OffsetFetchRequestTopics::default().with_topic_id(topic.id).with_partition_indexes(vec![0]);
    let topics = topics.map(|topics| topics.iter().map(asked).collect());
    let asked = OffsetFetchRequestGroup::default().with_group_id(group.clone()).with_topics(topics);
    let answer = client.call(&OffsetFetchRequest::default().with_groups(vec![asked]), 10);
    let offset = |topic: &kafka_protocol::messages::offset_fetch_response::OffsetFetchResponseTopics| {
        (topic.topic_id, topic.partitions[0].committed_offset, topic.partitions[0].error_code)
    };
    answer.groups[0].topics.iter().map(offset).collect()
}

#[test]
fn kip_848_offsets_belong_to_a_topic_id_and_not_to_a_name() {
    let (_broker, mut client) = connect();
    let (topic, group) = (Topic::create(&mut client, 1, &[]), new_group(&mut client));
    assert_eq!(commit(&mut client, &group, &topic, 5), 0);
    assert_eq!(fetch(&mut client, &group, Some(&[&topic])), [(topic.id, 5, 0)]);
    assert_eq!(fetch(&mut client, &group, None), [(topic.id, 5, 0)]);

    let delete = DeleteTopicsRequest::default().with_topic_names(vec![topic.name.clone()]).with_timeout_ms(5000);
    assert_eq!(client.call(&delete, 5).responses[0].error_code, 0);
    assert_eq!(client.call(&create_request(&topic.name, 1, &[]), 7).topics[0].error_code, 0);
    let next = Topic { id: wait_until_led(&mut client, &topic.name).topic_id, name: topic.name.clone() };
    let unknown = ResponseError::UnknownTopicId.code();
    assert_eq!(commit(&mut client, &group, &topic, 6), unknown);
    assert_eq!(commit(&mut client, &group, &next, 7), 0);
    assert_eq!(fetch(&mut client, &group, Some(&[&topic, &next])), [(next.id, 7, 0), (topic.id, -1, unknown)]);
}
