//! Compares every version with the `kafka-protocol` crate, in both directions.

use super::*;
use crate::types::TopicId;
use bytes::{Buf, Bytes, BytesMut};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::produce_response::{
    BatchIndexAndErrorMessage, LeaderIdAndEpoch, NodeEndpoint as CrateEndpoint, PartitionProduceResponse,
    TopicProduceResponse,
};
use kafka_protocol::messages::{ProduceRequest, ProduceResponse, TopicName, TransactionalId};
use kafka_protocol::protocol::{Decodable, Encodable, StrBytes};
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use uuid::Uuid;

const VERSIONS: std::ops::RangeInclusive<i16> = 3..=13;

fn text() -> impl Strategy<Value = StrBytes> {
    "[a-z.é]{0,20}".prop_map(StrBytes::from_string)
}

fn any_request() -> impl Strategy<Value = ProduceRequest> {
    let records = option::of(vec(any::<u8>(), 0..200).prop_map(Bytes::from));
    let partition = (any::<i32>(), records, option::of(vec(any::<u8>(), 0..20)));
    let topic = (text(), any::<u128>(), vec(partition, 0..4));
    (option::of(text()), any::<i16>(), any::<i32>(), vec(topic, 0..4)).prop_map(|(id, acks, timeout_ms, topics)| {
        let topics = topics.into_iter().map(|(name, id, partitions)| {
            let partitions = partitions.into_iter().map(|(index, records, unknown)| {
                let data = PartitionProduceData::default().with_index(index).with_records(records);
                match unknown {
                    Some(bytes) => data.with_unknown_tagged_field(77, bytes.into()),
                    None => data,
                }
            });
            TopicProduceData::default()
                .with_name(TopicName(name))
                .with_topic_id(Uuid::from_u128(id))
                .with_partition_data(partitions.collect())
        });
        ProduceRequest::default()
            .with_transactional_id(id.map(TransactionalId))
            .with_acks(acks)
            .with_timeout_ms(timeout_ms)
            .with_topic_data(topics.collect())
    })
}

/// The request as the crate encodes it in a version, without the fields that the version lacks.
fn encoded(request: &ProduceRequest, version: i16) -> Bytes {
    let mut request = request.clone();
    for topic in &mut request.topic_data {
        match version {
            ..VERSION_TOPIC_IDS => topic.topic_id = Uuid::nil(),
            VERSION_TOPIC_IDS.. => topic.name = TopicName::default(),
        }
        for partition in &mut topic.partition_data {
            if version < VERSION_FLEXIBLE {
                partition.unknown_tagged_fields.clear();
            }
        }
    }
    let mut body = BytesMut::new();
    request.encode(&mut body, version).unwrap();
    body.freeze()
}

fn parse(version: i16, body: &[u8]) -> Result<(Request<'_>, Vec<Partition<'_>>), Malformed> {
    let mut partitions = Vec::new();
    Request::parse(version, body, &mut partitions).map(|request| (request, partitions))
}

fn assert_same((ours, partitions): &(Request<'_>, Vec<Partition<'_>>), theirs: &ProduceRequest, version: i16) {
    assert_eq!(ours.transactional_id, theirs.transactional_id.as_ref().map(|id| id.0.as_str()));
    assert_eq!((ours.acks, ours.timeout_ms), (theirs.acks, theirs.timeout_ms));
    let expected: Vec<_> = theirs
        .topic_data
        .iter()
        .flat_map(|topic| topic.partition_data.iter().map(move |partition| (topic, partition)))
        .map(|(topic, partition)| Partition {
            topic: if version >= VERSION_TOPIC_IDS {
                TopicRef::Id(TopicId(topic.topic_id))
            } else {
                TopicRef::Name(topic.name.0.as_str())
            },
            index: partition.index,
            records: partition.records.as_deref(),
            answer: PartitionResponse::error(0),
        })
        .collect();
    assert_eq!(*partitions, expected);
}

/// The response that the crate should decode in a version.
fn expected(answer: &PartitionResponse, index: i32, version: i16) -> PartitionProduceResponse {
    let response = PartitionProduceResponse::default()
        .with_index(index)
        .with_error_code(answer.error_code)
        .with_base_offset(answer.base_offset)
        .with_log_append_time_ms(answer.log_append_time_ms)
        .with_log_start_offset(if version >= 5 { answer.log_start_offset } else { -1 });
    let Some(explanation) = answer.explanation.as_ref().filter(|_| version >= 8) else { return response };
    let text = |text: &Option<String>| text.clone().map(StrBytes::from_string);
    let errors = explanation.record_errors.iter().map(|(index, message)| {
        BatchIndexAndErrorMessage::default().with_batch_index(*index).with_batch_index_error_message(text(message))
    });
    let response = response.with_record_errors(errors.collect()).with_error_message(text(&explanation.message));
    match explanation.current_leader {
        Some(leader) if version >= 10 => response.with_current_leader(
            LeaderIdAndEpoch::default().with_leader_id(leader.leader_id.into()).with_leader_epoch(leader.leader_epoch),
        ),
        _ => response,
    }
}

fn any_response() -> impl Strategy<Value = PartitionResponse> {
    let error = (any::<i32>(), option::of("[a-zü ]{0,200}"));
    let leader = option::of((0..i32::MAX, 0..i32::MAX));
    let explanation = (vec(error, 0..4), option::of("[a-zü ]{0,200}"), leader).prop_map(|(errors, message, leader)| {
        let current_leader = leader.map(|(leader_id, leader_epoch)| CurrentLeader { leader_id, leader_epoch });
        Box::new(Explanation { record_errors: errors, message, current_leader })
    });
    (any::<i16>(), any::<[i64; 3]>(), option::of(explanation)).prop_map(
        |(error_code, [base_offset, log_append_time_ms, log_start_offset], explanation)| PartitionResponse {
            error_code,
            base_offset,
            log_append_time_ms,
            log_start_offset,
            explanation,
        },
    )
}

fn head(version: i16) -> Head<'static> {
    Head { version, correlation_id: 1, throttle_ms: 0, node_endpoints: &[] }
}

const ENDPOINTS: [NodeEndpoint<'static>; 2] = [
    NodeEndpoint { node_id: 4, host: "broker-4.example", port: 9092, rack: None },
    NodeEndpoint { node_id: 5, host: "broker-5.example", port: 9093, rack: Some("r1") },
];

fn expected_endpoints() -> Vec<CrateEndpoint> {
    let endpoint = |endpoint: &NodeEndpoint<'static>| {
        CrateEndpoint::default()
            .with_node_id(endpoint.node_id.into())
            .with_host(endpoint.host.into())
            .with_port(endpoint.port)
            .with_rack(endpoint.rack.map(Into::into))
    };
    ENDPOINTS.iter().map(endpoint).collect()
}

proptest! {
    #[test]
    fn every_version_of_a_request_is_read_as_the_crate_writes_it(request in any_request()) {
        for version in VERSIONS {
            let body = encoded(&request, version);
            assert_same(&parse(version, &body).unwrap(), &request, version);
        }
    }

    #[test]
    fn every_version_of_a_response_is_written_as_the_crate_reads_it(
        request in any_request(),
        answers in vec(any_response(), 16),
        node_endpoints in any::<bool>(),
    ) {
        for version in VERSIONS {
            let body = encoded(&request, version);
            let (_, mut partitions) = parse(version, &body).unwrap();
            partitions.iter_mut().zip(&answers).for_each(|(partition, answer)| partition.answer.clone_from(answer));
            let mut out = b"before".to_vec();
            let head = Head {
                version,
                correlation_id: 99,
                throttle_ms: 12,
                node_endpoints: if node_endpoints { &ENDPOINTS } else { &[] },
            };
            let mut errors_at = Vec::new();
            encode(&mut out, &head, &partitions, |at| errors_at.push(at));
            let codes = errors_at.iter().map(|at| i16::from_be_bytes([out[*at], out[at + 1]]));
            prop_assert!(codes.eq(partitions.iter().map(|partition| partition.answer.error_code)));

            let mut frame = Bytes::from(out).slice(6..);
            prop_assert_eq!(frame.get_i32() as usize, frame.len());
            prop_assert_eq!(frame.get_i32(), 99);
            if version >= VERSION_FLEXIBLE {
                prop_assert_eq!(frame.get_u8(), 0);
            }
            let response = ProduceResponse::decode(&mut frame, version).unwrap();
            prop_assert!(frame.is_empty());

            // As in Kafka, the response leaves out topics without partitions, and merges adjacent entries of one topic.
            let topics = partitions.chunk_by(|a, b| a.topic == b.topic).map(|partitions| {
                let topic = partitions[0].topic;
                let partitions =
                    partitions.iter().map(|partition| expected(&partition.answer, partition.index, version)).collect();
                let answer = TopicProduceResponse::default().with_partition_responses(partitions);
                match topic {
                    TopicRef::Name(name) => answer.with_name(TopicName(StrBytes::from_string(name.to_owned()))),
                    TopicRef::Id(id) => answer.with_topic_id(id.0),
                }
            });
            let expected = ProduceResponse::default().with_responses(topics.collect()).with_throttle_time_ms(12);
            let endpoints = if node_endpoints && version >= 10 { expected_endpoints() } else { Vec::new() };
            prop_assert_eq!(response, expected.with_node_endpoints(endpoints));
        }
    }

    #[test]
    fn truncated_requests_are_rejected_and_mutated_ones_never_panic(
        request in any_request(),
        cut in any::<prop::sample::Index>(),
        changes in vec((any::<prop::sample::Index>(), any::<u8>()), 1..5),
    ) {
        for version in VERSIONS {
            let body = encoded(&request, version);
            prop_assert!(parse(version, &body[..cut.index(body.len())]).is_err());
            let longer = [&body[..], &[0]].concat();
            prop_assert!(parse(version, &longer).is_ok());
            let mut mutated = body.to_vec();
            for (at, byte) in &changes {
                let at = at.index(mutated.len());
                mutated[at] = *byte;
            }
            if let Ok((_, partitions)) = parse(version, &mutated) {
                encode(&mut Vec::new(), &head(version), &partitions, |_| {});
            }
        }
    }

    #[test]
    fn random_bytes_never_panic(version in VERSIONS, body in vec(any::<u8>(), 0..200)) {
        let _ = parse(version, &body);
    }
}

#[test]
fn an_unsupported_version_is_rejected() {
    assert_eq!(parse(2, &[]).err().map(Malformed::into_reason), Some("an unknown version".into()));
    assert_eq!(parse(14, &[]).err().map(Malformed::into_reason), Some("an unknown version".into()));
}

#[test]
fn a_count_that_the_body_cannot_hold_is_rejected_at_once() {
    let body = [&[0xff, 0xff][..], &[0; 6], &i32::MAX.to_be_bytes(), &[0; 50]].concat();
    assert_eq!(parse(3, &body).err().map(Malformed::into_reason), Some("an invalid length in the topics".into()));
}

#[test]
fn the_records_are_slices_of_the_body() {
    let topic = TopicProduceData::default()
        .with_partition_data(vec![PartitionProduceData::default().with_records(Some(Bytes::from_static(b"records")))]);
    let body = encoded(&ProduceRequest::default().with_topic_data(vec![topic]), 9);
    let (_, partitions) = parse(9, &body).unwrap();
    let records = partitions[0].records.unwrap();
    assert!(body.as_ptr_range().contains(&records.as_ptr()));
}

#[test]
fn a_message_that_is_too_long_is_truncated_between_characters() {
    let topic = TopicProduceData::default().with_partition_data(vec![PartitionProduceData::default()]);
    let body = encoded(&ProduceRequest::default().with_topic_data(vec![topic]), 8);
    let (_, mut partitions) = parse(8, &body).unwrap();
    partitions[0].answer = PartitionResponse::error(87).explained(Some("ü".repeat(20_000)));
    let mut out = Vec::new();
    encode(&mut out, &head(8), &partitions, |_| {});
    let response = ProduceResponse::decode(&mut Bytes::from(out).slice(8..), 8).unwrap();
    assert_eq!(response.responses[0].partition_responses[0].error_message.as_ref().unwrap().len(), 32_766);
}

#[test]
fn a_very_large_response_has_no_error_messages_at_its_end() {
    let partitions = vec![PartitionProduceData::default().with_records(Some(Bytes::from_static(&[0; 68]))); 10_000];
    let topic = TopicProduceData::default().with_partition_data(partitions);
    let body = encoded(&ProduceRequest::default().with_topic_data(vec![topic]), 9);
    let (_, mut partitions) = parse(9, &body).unwrap();
    for partition in &mut partitions {
        partition.answer = PartitionResponse::error(87).explained(Some("e".repeat(3_000)));
    }
    let mut out = Vec::new();
    encode(&mut out, &head(9), &partitions, |_| {});
    assert!(out.len() < EXPLAINED_BYTES_MAX + 1_000_000, "{}", out.len());
    let response = ProduceResponse::decode(&mut Bytes::from(out).slice(9..), 9).unwrap();
    let partitions = &response.responses[0].partition_responses;
    assert!(partitions[0].error_message.is_some());
    assert!(partitions[9_999].error_message.is_none() && partitions[9_999].error_code == 87);
}

#[test]
fn too_many_empty_partitions_are_rejected_but_as_many_with_records_are_not() {
    let body = |count: usize, records: &[u8]| {
        let mut body = vec![0xff, 0xff, 0, 1, 0, 0, 0, 0, 0, 0, 0, 1, 0, 1, b't'];
        body.extend((count as u32).to_be_bytes());
        for _ in 0..count {
            body.extend([0; 4]);
            body.extend((records.len() as u32).to_be_bytes());
            body.extend(records);
        }
        body
    };
    assert!(parse(3, &body(2_000, &[])).is_ok());
    assert!(parse(3, &body(20_000, &[])).is_err());
    // The smallest batch with a record has 68 bytes.
    assert!(parse(3, &body(100_000, &[0; 68])).is_ok());
}
