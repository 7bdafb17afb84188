//! Compares the generated messages with the `kafka-protocol` crate, in the versions that both support.

use super::field::decode;
use crate::wire::codec::{Format, Writer};
use kafka_protocol::messages as of_crate;
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Message, StrBytes};
use klamm_test_kit::golden::{damage_checksum, hex};

/// Encodes a message, decodes and encodes it with the crate, and decodes it again.
fn assert_same<Ours, Theirs>(message: &Ours, version: i16)
where
    Ours: Encodable + Decodable + HeaderVersion + std::fmt::Debug,
    Theirs: Encodable + Decodable + HeaderVersion,
{
    let (mut written, mut again, mut once_more) = (Vec::new(), Vec::new(), Vec::new());
    message.encode(&mut written, version).unwrap();
    assert_eq!(message.compute_size(version).unwrap(), written.len());
    assert_eq!(Ours::header_version(version), Theirs::header_version(version), "{version}");
    let mut unread = &written[..];
    Theirs::decode(&mut unread, version).unwrap().encode(&mut again, version).unwrap();
    assert_eq!((unread, &again), (&[][..], &written), "{version}: {message:?}");
    Ours::decode(&mut &written[..], version).unwrap().encode(&mut once_more, version).unwrap();
    assert_eq!(once_more, written);
}

/// Does so in all versions that the crate supports. In the latest version, which the crate lacks, encodes and decodes the message.
fn compare<Ours, Theirs>(message: &Ours)
where
    Ours: Message + Encodable + Decodable + HeaderVersion + std::fmt::Debug,
    Theirs: Message + Encodable + Decodable + HeaderVersion,
{
    for version in Theirs::VERSIONS.min..=Theirs::VERSIONS.max {
        assert_same::<Ours, Theirs>(message, version);
    }
    let highest = Ours::VERSIONS.max;
    assert_eq!(highest, Theirs::VERSIONS.max + 1, "the crate has caught up");
    assert_same::<Ours, Ours>(message, highest);
    let mut written = Vec::new();
    message.encode(&mut written, highest).unwrap();
    for end in 0..written.len() {
        assert!(Ours::decode(&mut &written[..end], highest).is_err(), "{end} bytes of {written:?}");
    }
}

fn text(text: &'static str) -> StrBytes {
    StrBytes::from_static_str(text)
}

#[test]
fn responses_are_written_as_the_crate_reads_them() {
    let result = super::delete_groups_response::DeletableGroupResult::default()
        .with_group_id(text("größe").into())
        .with_error_code(69);
    let results = vec![result.clone().with_error_message(Some(text("no"))), result];
    compare::<_, of_crate::DeleteGroupsResponse>(
        &super::DeleteGroupsResponse::default().with_throttle_time_ms(7).with_results(results),
    );
    let partition = super::describe_log_dirs_response::DescribeLogDirsPartition::default()
        .with_partition_index(3)
        .with_partition_size(1 << 40);
    let topic = super::describe_log_dirs_response::DescribeLogDirsTopic::default()
        .with_name(text("t").into())
        .with_partitions(vec![partition; 2]);
    let directory = super::describe_log_dirs_response::DescribeLogDirsResult::default()
        .with_log_dir(text("/d"))
        .with_topics(vec![topic; 2]);
    let directory = directory.with_total_bytes(9).with_is_cordoned(true);
    compare::<_, of_crate::DescribeLogDirsResponse>(
        &super::DescribeLogDirsResponse::default().with_error_code(56).with_results(vec![directory; 2]),
    );
    let partition = super::txn_offset_commit_response::TxnOffsetCommitResponsePartition::default()
        .with_partition_index(1)
        .with_error_code(-1);
    let topic =
        super::txn_offset_commit_response::TxnOffsetCommitResponseTopic::default().with_partitions(vec![partition; 3]);
    let topic = topic.with_topic_id(uuid::Uuid::from_u128(7));
    compare::<_, of_crate::TxnOffsetCommitResponse>(
        &super::TxnOffsetCommitResponse::default().with_topics(vec![topic]),
    );
}

#[test]
fn requests_are_written_as_the_crate_reads_them() {
    let software = super::ApiVersionsRequest::default().with_client_software_name(text("java"));
    compare::<_, of_crate::ApiVersionsRequest>(&software.with_cluster_id(Some(text("c"))).with_node_id(7));
    let groups = vec![text("a").into(), text("").into()];
    compare::<_, of_crate::DeleteGroupsRequest>(&super::DeleteGroupsRequest::default().with_groups_names(groups));
    let topic = super::describe_log_dirs_request::DescribableLogDirTopic::default()
        .with_topic(text("t").into())
        .with_partitions(vec![0, 7]);
    for topics in [None, Some(vec![topic; 2])] {
        compare::<_, of_crate::DescribeLogDirsRequest>(&super::DescribeLogDirsRequest::default().with_topics(topics));
    }
    let topic = super::write_txn_markers_request::WritableTxnMarkerTopic::default()
        .with_name(text("t").into())
        .with_partition_indexes(vec![9]);
    let marker = super::write_txn_markers_request::WritableTxnMarker::default()
        .with_producer_id(7.into())
        .with_coordinator_epoch(3);
    let marker = marker.with_topics(vec![topic; 2]).with_transaction_version(2);
    compare::<_, of_crate::WriteTxnMarkersRequest>(
        &super::WriteTxnMarkersRequest::default().with_markers(vec![marker; 2]),
    );
    let partition = super::offset_commit_request::OffsetCommitRequestPartition::default().with_committed_offset(5);
    let topic = super::offset_commit_request::OffsetCommitRequestTopic::default().with_partitions(vec![partition; 2]);
    let topic = topic.with_topic_id(uuid::Uuid::from_u128(7));
    compare::<_, of_crate::OffsetCommitRequest>(&super::OffsetCommitRequest::default().with_topics(vec![topic; 2]));
    let partition =
        super::txn_offset_commit_request::TxnOffsetCommitRequestPartition::default().with_committed_metadata(None);
    let topic =
        super::txn_offset_commit_request::TxnOffsetCommitRequestTopic::default().with_partitions(vec![partition; 2]);
    compare::<_, of_crate::TxnOffsetCommitRequest>(
        &super::TxnOffsetCommitRequest::default().with_producer_id(3.into()).with_topics(vec![topic]),
    );
    let topic = super::offset_fetch_request::OffsetFetchRequestTopic::default()
        .with_name(text("t").into())
        .with_partition_indexes(vec![1]);
    let one = super::OffsetFetchRequest::default().with_group_id(text("g").into()).with_topics(Some(vec![topic]));
    for version in 1..=7 {
        assert_same::<_, of_crate::OffsetFetchRequest>(&one, version);
    }
    let topic = super::offset_fetch_request::OffsetFetchRequestTopics::default()
        .with_name(text("t").into())
        .with_partition_indexes(vec![1]);
    let group = super::offset_fetch_request::OffsetFetchRequestGroup::default().with_topics(Some(vec![topic; 2]));
    let several = super::OffsetFetchRequest::default().with_groups(vec![group, Default::default()]);
    for version in 8..=9 {
        assert_same::<_, of_crate::OffsetFetchRequest>(&several, version);
    }
}

#[test]
fn damaged_responses_are_read_as_by_released_versions() {
    let samples = [(1, "00000007 00000001 000167 0045"), (3, "00000007 02 0267 0045 026d 01050109 00")];
    let checksums = samples.map(|(version, bytes)| {
        damage_checksum(&hex(bytes), |mut unread| {
            let mut written = Vec::new();
            let Ok(response) = super::DeleteGroupsResponse::decode(&mut unread, version) else { return "error".into() };
            response.encode(&mut written, version).unwrap();
            format!("{written:?} {unread:?}")
        })
    });
    assert_eq!(checksums, [3_026_862_222, 595_029_780]);
}

#[test]
fn lengths_have_two_encodings_and_null_is_rejected_for_required_fields() {
    for is_flexible in [false, true] {
        let format = Format { version: 0, is_flexible };
        let long = StrBytes::from_string("x".repeat(300));
        for text in [None, Some(text("")), Some(long)] {
            let mut written = Vec::new();
            Writer::new(&mut written, format).write(&text);
            assert_eq!(decode::<Option<StrBytes>>(&mut &written[..], format).unwrap(), text);
            assert_eq!(decode::<StrBytes>(&mut &written[..], format).ok(), text);
        }
        for array in [None, Some(vec![]), Some(vec![7; 200])] {
            let mut written = Vec::new();
            Writer::new(&mut written, format).write(&array);
            assert_eq!(decode::<Option<Vec<i32>>>(&mut &written[..], format).unwrap(), array);
            assert_eq!(decode::<Vec<i32>>(&mut &written[..], format).ok(), array);
        }
    }
    let classic = Format { version: 0, is_flexible: false };
    assert!(decode::<Option<Vec<i32>>>(&mut &[0xff, 0xff, 0xff, 0xfe][..], classic).is_err(), "a negative length");
    assert!(decode::<Vec<i32>>(&mut &[0x7f, 0xff, 0xff, 0xff][..], classic).is_err(), "more than there is");
}
