//! DescribeTransactions (key 65), version 0 (KIP-664).
//!
//! Returns the state of transactional ids. Topics that the client may not describe are left out.
//!
//! Source: `KafkaApis.handleDescribeTransactionsRequest`.

use crate::api::errors::transaction_error;
use crate::api::groups::conversions::text;
use crate::api::names::limit_repeats;
use crate::api::{Call, Services};
use crate::coordinator::transaction::Transaction;
use crate::security::{Operation, Resource};
use crate::types::{TopicName, TopicPartition, TransactionalId};
use crate::wire::ErrorCode;
use kafka_protocol::messages::describe_transactions_response::{TopicData, TransactionState};
use kafka_protocol::messages::{
    DescribeTransactionsRequest, DescribeTransactionsResponse, ProducerId, TopicName as WireName,
};
use std::collections::BTreeMap;

pub(crate) fn handle(
    services: &Services,
    call: &Call<'_>,
    request: DescribeTransactionsRequest,
) -> DescribeTransactionsResponse {
    let states = limit_repeats(request.transactional_ids, |id| Some(id.clone())).into_iter().map(|id| {
        let state = match find(services, call, &id) {
            Ok(transaction) => state(call, &transaction),
            Err(code) => TransactionState::default().with_error_code(code.code()),
        };
        state.with_transactional_id(id)
    });
    DescribeTransactionsResponse::default().with_transaction_states(states.collect())
}

fn find(services: &Services, call: &Call<'_>, id: &str) -> Result<Transaction, ErrorCode> {
    call.authorize(Operation::Describe, Resource::TransactionalId(id))?;
    if id.is_empty() {
        return Err(ErrorCode::InvalidRequest);
    }
    let found = services.transactions.describe(&TransactionalId::from(id)).map_err(transaction_error)?;
    found.ok_or(ErrorCode::TransactionalIdNotFound)
}

fn state(call: &Call<'_>, transaction: &Transaction) -> TransactionState {
    let mut topics: BTreeMap<&TopicName, Vec<i32>> = BTreeMap::new();
    for TopicPartition { topic, partition } in &transaction.partitions {
        if call.authorize(Operation::Describe, Resource::Topic(topic.as_str())).is_ok() {
            topics.entry(topic).or_default().push(partition.0);
        }
    }
    let topic = |(topic, partitions): (&TopicName, Vec<i32>)| {
        TopicData::default().with_topic(WireName(text(topic.as_str()))).with_partitions(partitions)
    };
    TransactionState::default()
        .with_transaction_state(text(transaction.state.name()))
        .with_transaction_timeout_ms(transaction.timeout_ms)
        .with_transaction_start_time_ms(transaction.started_at.0)
        .with_producer_id(ProducerId(transaction.producer.id.0))
        .with_producer_epoch(transaction.producer.epoch.0)
        .with_topics(topics.into_iter().map(topic).collect())
}
