//! Compares every version with the generated messages, in both directions.

use super::*;
use crate::types::TopicId;
use bytes::{Buf, Bytes};
use kafka_protocol::messages::{
    GroupId, OffsetCommitRequest, OffsetCommitResponse, TopicName,
    offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic},
};
use kafka_protocol::protocol::{Decodable, Encodable, StrBytes};
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use uuid::Uuid;

const VERSIONS: std::ops::RangeInclusive<i16> = 2..=10;

fn text() -> impl Strategy<Value = StrBytes> {
    "[a-z.é]{0,20}".prop_map(StrBytes::from_string)
}

fn any_request() -> impl Strategy<Value = OffsetCommitRequest> {
    let partition = (any::<i32>(), any::<i64>(), any::<i32>(), option::of(text()), option::of(vec(any::<u8>(), 0..9)));
    let topic = (text(), any::<u128>(), vec(partition, 0..4));
    let member = (text(), option::of(text()), any::<i32>());
    (text(), member, any::<i64>(), vec(topic, 0..4)).prop_map(
        |(group, (member, instance, generation), time, topics)| {
            let topics = topics.into_iter().map(|(name, id, partitions)| {
                let partitions = partitions.into_iter().map(|(index, offset, leader_epoch, metadata, unknown)| {
                    let partition = OffsetCommitRequestPartition::default()
                        .with_partition_index(index)
                        .with_committed_offset(offset)
                        .with_committed_leader_epoch(leader_epoch)
                        .with_committed_metadata(metadata);
                    match unknown {
                        Some(bytes) => partition.with_unknown_tagged_field(77, bytes.into()),
                        None => partition,
                    }
                });
                OffsetCommitRequestTopic::default()
                    .with_name(TopicName(name))
                    .with_topic_id(Uuid::from_u128(id))
                    .with_partitions(partitions.collect())
            });
            OffsetCommitRequest::default()
                .with_group_id(GroupId(group))
                .with_member_id(member)
                .with_group_instance_id(instance)
                .with_generation_id_or_member_epoch(generation)
                .with_retention_time_ms(time)
                .with_topics(topics.collect())
        },
    )
}

/// The request without the fields that a version lacks, and its encoding by the crate.
fn encoded(request: &OffsetCommitRequest, version: i16) -> (OffsetCommitRequest, Vec<u8>) {
    let mut request = request.clone();
    if version > 4 {
        request.retention_time_ms = -1;
    }
    if version < 7 {
        request.group_instance_id = None;
    }
    for topic in &mut request.topics {
        match version {
            ..VERSION_TOPIC_IDS => topic.topic_id = Uuid::nil(),
            VERSION_TOPIC_IDS.. => topic.name = TopicName::default(),
        }
    }
    for partition in request.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
        if version < VERSION_LEADER_EPOCHS {
            partition.committed_leader_epoch = -1;
        }
        if version < VERSION_FLEXIBLE {
            partition.unknown_tagged_fields.clear();
        }
    }
    let mut body = Vec::new();
    request.encode(&mut body, version).unwrap();
    (request, body)
}

fn assert_same(version: i16, ours: &Request<'_>, theirs: &OffsetCommitRequest) {
    assert_eq!((ours.group, ours.member_id), (theirs.group_id.as_str(), theirs.member_id.as_str()));
    assert_eq!(ours.instance_id, theirs.group_instance_id.as_deref());
    assert_eq!(ours.generation, theirs.generation_id_or_member_epoch);
    assert_eq!(ours.retention_ms.unwrap_or(-1), theirs.retention_time_ms);
    let partitions = theirs.topics.iter().flat_map(|topic| topic.partitions.iter().map(move |each| (topic, each)));
    let expected = partitions.map(|(topic, partition)| Partition {
        topic: match version {
            ..VERSION_TOPIC_IDS => TopicRef::Name(topic.name.as_str()),
            VERSION_TOPIC_IDS.. => TopicRef::Id(TopicId(topic.topic_id)),
        },
        index: partition.partition_index,
        offset: partition.committed_offset,
        leader_epoch: partition.committed_leader_epoch,
        metadata: partition.committed_metadata.as_deref(),
    });
    assert_eq!(ours.partitions, expected.collect::<Vec<_>>());
}

proptest! {
    #[test]
    fn every_version_of_a_request_is_read_as_the_crate_writes_it(request in any_request()) {
        for version in VERSIONS {
            let (request, body) = encoded(&request, version);
            assert_same(version, &Request::parse(version, &body).unwrap(), &request);
            for end in 0..body.len() {
                prop_assert!(Request::parse(version, &body[..end]).is_err());
            }
        }
    }

    #[test]
    fn every_version_of_a_response_is_written_as_the_crate_reads_it(
        request in any_request(),
        outcomes in vec(prop_oneof![Just(Ok(())), Just(Err(ErrorCode::IllegalGeneration))], 16),
    ) {
        for version in VERSIONS {
            let (request, body) = encoded(&request, version);
            let parsed = Request::parse(version, &body).unwrap();
            let mut response = parsed.answered(outcomes.clone());
            response.throttle_ms = 12;
            let mut out = b"before".to_vec();
            response.encode(&mut out, 99, version);

            let mut frame = Bytes::from(out).slice(6..);
            prop_assert_eq!(frame.get_i32() as usize, frame.len());
            prop_assert_eq!(frame.get_i32(), 99);
            if version >= VERSION_FLEXIBLE {
                prop_assert_eq!(frame.get_u8(), 0);
            }
            let read = OffsetCommitResponse::decode(&mut frame, version).unwrap();
            prop_assert!(frame.is_empty());
            prop_assert_eq!(read.throttle_time_ms, if version >= VERSION_THROTTLED { 12 } else { 0 });
            let mut outcomes = outcomes.iter();
            prop_assert_eq!(read.topics.len(), request.topics.len());
            for (answered, asked) in read.topics.iter().zip(&request.topics) {
                prop_assert_eq!((&answered.name, answered.topic_id), (&asked.name, asked.topic_id));
                prop_assert_eq!(answered.partitions.len(), asked.partitions.len());
                for (answered, asked) in answered.partitions.iter().zip(&asked.partitions) {
                    prop_assert_eq!(answered.partition_index, asked.partition_index);
                    prop_assert_eq!(Some(answered.error_code), outcomes.next().map(code_of));
                }
            }
        }
    }
}

/// A request of version 2 for one topic with so many partitions, of 14 bytes each.
fn crowded(partition_count: usize) -> Vec<u8> {
    let head = [&[0, 0][..], &[0; 4], &[0, 0], &[0; 8], &[0, 0, 0, 1], &[0, 0]].concat();
    [head, (partition_count as u32).to_be_bytes().to_vec(), vec![0; 14 * partition_count]].concat()
}

#[test]
fn a_request_may_have_many_partitions_but_not_millions() {
    assert_eq!(Request::parse(2, &crowded(60_000)).unwrap().partitions.len(), 60_000);
    let refused = Request::parse(2, &crowded(1_000_000)).unwrap_err();
    assert!(refused.to_string().contains("the number of partitions"), "{refused}");
}

#[test]
fn unsupported_versions_are_rejected() {
    for version in [i16::MIN, 1, 11, i16::MAX] {
        assert!(Request::parse(version, &[0; 64]).is_err());
    }
}
