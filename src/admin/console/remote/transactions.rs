//! The transactions that other brokers coordinate. All public functions block the calling thread.

use super::{
    ANY_NAME, CHANGE_TIMEOUT, check, collect, coordinators, is_denial, leader, partitions_of, send, send_within,
};
use crate::admin::console::transactions::Described;
use crate::admin::console::visit::Visit;
use crate::admin::problem::Problem;
use crate::client::text;
use crate::coordinator::transaction::{ListedTransaction, ProducerIdAndEpoch, TRANSACTIONS_TOPIC, TransactionState};
use crate::types::{BrokerId, ProducerEpoch, ProducerId, TimestampMs, TransactionalId};
use crate::wire::{ErrorCode, NONE};
use kafka_protocol::messages::describe_transactions_response::TransactionState as Found;
use kafka_protocol::messages::{
    DescribeTransactionsRequest, InitProducerIdRequest, ListTransactionsRequest, TransactionalId as WireId,
};

/// The coordinator of a transactional ID, if that is another broker.
pub(in crate::admin::console) fn coordinator(visit: &Visit, id: &TransactionalId) -> Option<BrokerId> {
    leader(visit, TRANSACTIONS_TOPIC, visit.services().transactions.partition_of(id)?)
}

/// The transactions in one of these states.
pub(in crate::admin::console) fn all(visit: &Visit, states: &[TransactionState]) -> Vec<Described> {
    collect(visit, coordinators(visit, TRANSACTIONS_TOPIC), async |broker| {
        if visit.services().authorizer.is_on() {
            let any = describe(visit, broker, vec![WireId(text(ANY_NAME))]).await?;
            any.iter().filter(|of| is_denial(of.error_code)).try_for_each(|of| check(broker, of.error_code))?;
        }
        let states = states.iter().map(|state| text(state.name())).collect();
        let listed = send(visit, broker, ListTransactionsRequest::default().with_state_filters(states)).await?;
        check(broker, listed.error_code)?;
        let ids = listed.transaction_states.into_iter().map(|listed| listed.transactional_id);
        Ok(describe(visit, broker, ids.collect()).await?.iter().filter_map(described).collect())
    })
}

async fn describe(visit: &Visit, broker: BrokerId, ids: Vec<WireId>) -> Result<Vec<Found>, Problem> {
    let request = DescribeTransactionsRequest::default().with_transactional_ids(ids);
    Ok(send(visit, broker, request).await?.transaction_states)
}

fn described(found: &Found) -> Option<Described> {
    let state = TransactionState::ALL.into_iter().find(|state| state.name() == &*found.transaction_state);
    let listed = ListedTransaction {
        id: found.transactional_id.as_str().into(),
        producer: ProducerIdAndEpoch {
            id: ProducerId(found.producer_id.0),
            epoch: ProducerEpoch(found.producer_epoch),
        },
        state: state.filter(|_| found.error_code == NONE)?,
        started_at: Some(TimestampMs(found.transaction_start_time_ms)).filter(|at| at.0 >= 0),
    };
    let partitions = found.topics.iter().flat_map(|topic| partitions_of(&topic.topic, &topic.partitions));
    Some(Described { listed, partitions: partitions.collect() })
}

/// Aborts the transaction that began at `started`. Returns false if it is not open.
pub(in crate::admin::console) fn abort(
    visit: &Visit,
    broker: BrokerId,
    id: &TransactionalId,
    started: Option<i64>,
) -> Result<bool, Problem> {
    let Some(found) = visit.wait(describe(visit, broker, vec![WireId(text(id.as_str()))]))?.pop() else {
        return Ok(false);
    };
    check(broker, found.error_code)?;
    if &*found.transaction_state != TransactionState::Ongoing.name() || Some(found.transaction_start_time_ms) != started
    {
        return Ok(false);
    }
    let request = InitProducerIdRequest::default()
        .with_transactional_id(Some(found.transactional_id))
        .with_transaction_timeout_ms(found.transaction_timeout_ms)
        .with_producer_id(found.producer_id)
        .with_producer_epoch(found.producer_epoch);
    match visit.wait(send_within(visit, broker, CHANGE_TIMEOUT, request))?.error_code {
        code if code == ErrorCode::ConcurrentTransactions.code() => Ok(true),
        code => check(broker, code).map(|()| true),
    }
}
