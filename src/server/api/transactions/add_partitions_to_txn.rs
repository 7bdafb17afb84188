//! AddPartitionsToTxn (key 24), versions 0–5.
//!
//! Adds partitions to a transaction: all of them, or none. Only brokers may add internal topics.
//!
//! Versions:
//! * 2: PRODUCER_FENCED
//! * 4: only for brokers; several transactions, and verification without a change
//!
//! Source: `KafkaApis.handleAddPartitionsToTxnRequest`.

use super::{authorize_transactional_id, check_transactional_id, error_for_version, producer};
use crate::api::names::{check_partition, find_partition};
use crate::api::nodes::ADD_PARTITIONS_FOR_BROKERS as VERSION_FOR_BROKERS;
use crate::api::{Call, Services};
use crate::coordinator::transaction::{ProducerIdAndEpoch, TransactionProtocol};
use crate::security::{Operation, Resource};
use crate::types::{TopicPartition, TransactionalId, is_internal};
use crate::wire::error::code_of;
use crate::wire::{ErrorCode, TopicRef};
use futures_util::{StreamExt, stream};
use kafka_protocol::messages::add_partitions_to_txn_request::{AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction};
use kafka_protocol::messages::add_partitions_to_txn_response::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnResult, AddPartitionsToTxnTopicResult,
};
use kafka_protocol::messages::{AddPartitionsToTxnRequest, AddPartitionsToTxnResponse};

/// How many transactions of a request wait for their replication together.
const CONCURRENT_MAX: usize = 256;

/// One outcome for each partition, in the order of the request.
type Outcomes = Vec<Result<(), ErrorCode>>;

pub(crate) async fn handle(
    services: &Services,
    call: &Call<'_>,
    request: AddPartitionsToTxnRequest,
) -> AddPartitionsToTxnResponse {
    let response = AddPartitionsToTxnResponse::default();
    if call.version < VERSION_FOR_BROKERS {
        let producer = producer(request.v3_and_below_producer_id, request.v3_and_below_producer_epoch);
        let id = authorize_transactional_id(call, &request.v3_and_below_transactional_id);
        let topics = add_or_verify(services, call, id, producer, request.v3_and_below_topics, false).await;
        return response.with_results_by_topic_v3_and_below(topics);
    }
    if let Err(code) = call.authorize(Operation::ClusterAction, Resource::Cluster) {
        return response.with_error_code(code.code());
    }
    let add = |asked: AddPartitionsToTxnTransaction| async move {
        let AddPartitionsToTxnTransaction { transactional_id, topics, verify_only, .. } = asked;
        let producer = producer(asked.producer_id, asked.producer_epoch);
        // The other broker has authorized the client.
        let id = check_transactional_id(&transactional_id);
        let topics = add_or_verify(services, call, id, producer, topics, verify_only).await;
        AddPartitionsToTxnResult::default().with_transactional_id(transactional_id).with_topic_results(topics)
    };
    let results = stream::iter(request.transactions).map(add).buffered(CONCURRENT_MAX).collect().await;
    response.with_results_by_transaction(results)
}

/// Adds partitions to a transaction, or only verifies that they were added.
async fn add_or_verify(
    services: &Services,
    call: &Call<'_>,
    id: Result<TransactionalId, ErrorCode>,
    producer: ProducerIdAndEpoch,
    topics: Vec<AddPartitionsToTxnTopic>,
    verify_only: bool,
) -> Vec<AddPartitionsToTxnTopicResult> {
    let transactions = &services.transactions;
    let error = |error| error_for_version(call.version, error);
    let outcomes = match check(services, call, id, &topics) {
        Ok((id, partitions)) if verify_only => {
            partitions.iter().map(|partition| transactions.verify(&id, producer, partition).map_err(error)).collect()
        }
        Ok((id, partitions)) => {
            let protocol =
                if call.version < VERSION_FOR_BROKERS { TransactionProtocol::V1 } else { TransactionProtocol::V2 };
            let added = transactions.add(&id, producer, &partitions, protocol).await;
            call.client.presence.renew();
            vec![added.map_err(error); partitions.len()]
        }
        Err(outcomes) => outcomes,
    };
    answer(topics, outcomes)
}

/// Checks the transactional id and finds the partitions. If any of them fails, returns one error for each.
fn check(
    services: &Services,
    call: &Call<'_>,
    id: Result<TransactionalId, ErrorCode>,
    topics: &[AddPartitionsToTxnTopic],
) -> Result<(TransactionalId, Vec<TopicPartition>), Outcomes> {
    let asked = topics.iter().flat_map(|topic| topic.partitions.iter().map(|index| (&*topic.name, *index)));
    let id = id.map_err(|code| vec![Err(code); asked.clone().count()])?;
    let found = asked.map(|(topic, index)| match call.version {
        VERSION_FOR_BROKERS.. => find_partition(&services.image(), topic, index),
        // As in Kafka, regardless of the client's permissions.
        _ if is_internal(topic) => Err(ErrorCode::TopicAuthorizationFailed),
        _ => check_partition(services, call, Operation::Write, TopicRef::Name(topic), index),
    });
    let found: Vec<_> = found.collect();
    if found.iter().any(Result::is_err) {
        // Partitions without an error are not added either.
        return Err(found.into_iter().map(|found| found.and(Err(ErrorCode::OperationNotAttempted))).collect());
    }
    Ok((id, found.into_iter().flatten().map(|(partition, _)| partition).collect()))
}

fn answer(topics: Vec<AddPartitionsToTxnTopic>, outcomes: Outcomes) -> Vec<AddPartitionsToTxnTopicResult> {
    let mut outcomes = outcomes.iter();
    let answer = |topic: AddPartitionsToTxnTopic| {
        let partitions = topic.partitions.iter().zip(&mut outcomes).map(|(index, outcome)| {
            let result = AddPartitionsToTxnPartitionResult::default().with_partition_index(*index);
            result.with_partition_error_code(code_of(outcome))
        });
        let partitions = partitions.collect();
        AddPartitionsToTxnTopicResult::default().with_name(topic.name).with_results_by_partition(partitions)
    };
    topics.into_iter().map(answer).collect()
}
