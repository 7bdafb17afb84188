//! The requests of the applications, each for one partition, and the error codes of their responses.

use super::OUTPUT;
use super::position::Position;
use crate::client::{text, topic_name};
use crate::record::TransactionEnd;
use crate::tests::simulation::process::TOPIC;
use crate::types::ProducerIdAndEpoch;
use bytes::Bytes;
use kafka_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use kafka_protocol::messages::*;

/// The transactional id and the group of the copy.
pub(super) const COPY: &str = "copy";
/// The last version for a single group.
pub(super) const OFFSET_FETCH_VERSION: i16 = 7;
/// Longer than any history.
const TRANSACTION_TIMEOUT_MS: i32 = 900_000;
const PRODUCE_TIMEOUT_MS: i32 = 800;

pub(super) trait Outcome {
    /// The error of the response, or else that of its partition.
    fn error_code(&self) -> i16;
}

macro_rules! outcomes {
    ($($kind:ty: |$response:ident| $code:expr;)+) => {$(
        impl Outcome for $kind {
            fn error_code(&self) -> i16 {
                let $response = self;
                $code
            }
        }
    )+};
}

outcomes! {
    ProduceResponse: |all| all.responses[0].partition_responses[0].error_code;
    FetchResponse: |all| if all.error_code == 0 { all.responses[0].partitions[0].error_code } else { all.error_code };
    OffsetCommitResponse: |all| all.topics[0].partitions[0].error_code;
    OffsetFetchResponse: |all| if all.error_code == 0 { all.topics[0].partitions[0].error_code } else { all.error_code };
    InitProducerIdResponse: |all| all.error_code;
    AddPartitionsToTxnResponse: |all| all.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code;
    AddOffsetsToTxnResponse: |all| all.error_code;
    TxnOffsetCommitResponse: |all| all.topics[0].partitions[0].error_code;
    EndTxnResponse: |all| all.error_code;
}

pub(super) fn produce(batch: Bytes) -> ProduceRequest {
    let partition = PartitionProduceData::default().with_records(Some(batch));
    let topic = TopicProduceData::default().with_name(topic_name(OUTPUT)).with_partition_data(vec![partition]);
    ProduceRequest::default().with_acks(-1).with_timeout_ms(PRODUCE_TIMEOUT_MS).with_topic_data(vec![topic])
}

pub(super) fn read_committed(offset: i64) -> FetchRequest {
    let partition = FetchPartition::default().with_fetch_offset(offset).with_partition_max_bytes(1 << 20);
    let topic = FetchTopic::default().with_topic(topic_name(OUTPUT)).with_partitions(vec![partition]);
    FetchRequest::default().with_isolation_level(1).with_topics(vec![topic])
}

pub(super) fn commit_offset(group: &str, position: Position) -> OffsetCommitRequest {
    let partition = OffsetCommitRequestPartition::default()
        .with_committed_offset(position.offset.0)
        .with_committed_leader_epoch(position.epoch.0)
        .with_committed_metadata(Some(position.metadata));
    let topic = OffsetCommitRequestTopic::default().with_name(topic_name(TOPIC)).with_partitions(vec![partition]);
    OffsetCommitRequest::default().with_group_id(text(group).into()).with_topics(vec![topic])
}

pub(super) fn fetch_offset(group: &str) -> OffsetFetchRequest {
    let topic = OffsetFetchRequestTopic::default().with_name(topic_name(TOPIC)).with_partition_indexes(vec![0]);
    OffsetFetchRequest::default()
        .with_group_id(text(group).into())
        .with_topics(Some(vec![topic]))
        .with_require_stable(true)
}

pub(super) fn init_producer() -> InitProducerIdRequest {
    InitProducerIdRequest::default()
        .with_transactional_id(Some(text(COPY).into()))
        .with_transaction_timeout_ms(TRANSACTION_TIMEOUT_MS)
}

pub(super) fn add_output(producer: ProducerIdAndEpoch) -> AddPartitionsToTxnRequest {
    let topic = AddPartitionsToTxnTopic::default().with_name(topic_name(OUTPUT)).with_partitions(vec![0]);
    AddPartitionsToTxnRequest::default()
        .with_v3_and_below_transactional_id(text(COPY).into())
        .with_v3_and_below_producer_id(producer.id.0.into())
        .with_v3_and_below_producer_epoch(producer.epoch.0)
        .with_v3_and_below_topics(vec![topic])
}

pub(super) fn add_offsets(producer: ProducerIdAndEpoch) -> AddOffsetsToTxnRequest {
    AddOffsetsToTxnRequest::default()
        .with_transactional_id(text(COPY).into())
        .with_producer_id(producer.id.0.into())
        .with_producer_epoch(producer.epoch.0)
        .with_group_id(text(COPY).into())
}

pub(super) fn commit_in_transaction(producer: ProducerIdAndEpoch, position: Position) -> TxnOffsetCommitRequest {
    let partition = TxnOffsetCommitRequestPartition::default()
        .with_committed_offset(position.offset.0)
        .with_committed_leader_epoch(position.epoch.0)
        .with_committed_metadata(Some(position.metadata));
    let topic = TxnOffsetCommitRequestTopic::default().with_name(topic_name(TOPIC)).with_partitions(vec![partition]);
    TxnOffsetCommitRequest::default()
        .with_transactional_id(text(COPY).into())
        .with_producer_id(producer.id.0.into())
        .with_producer_epoch(producer.epoch.0)
        .with_group_id(text(COPY).into())
        .with_topics(vec![topic])
}

pub(super) fn end_transaction(producer: ProducerIdAndEpoch, end: TransactionEnd) -> EndTxnRequest {
    EndTxnRequest::default()
        .with_transactional_id(text(COPY).into())
        .with_producer_id(producer.id.0.into())
        .with_producer_epoch(producer.epoch.0)
        .with_committed(end == TransactionEnd::Commit)
}
