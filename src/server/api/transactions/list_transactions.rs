//! ListTransactions (key 66), versions 0–2 (KIP-664).
//!
//! Lists transactional ids, with filters by state and producer id.
//!
//! Versions:
//! * 1: filter by duration (KIP-994)
//! * 2: filter by a pattern for the transactional id (KIP-1152)
//!
//! Source: `TransactionStateManager.listTransactionStates`.

use crate::api::errors::transaction_error;
use crate::api::groups::conversions::text;
use crate::api::{Call, Services};
use crate::coordinator::re2j::{InvalidExpression, compile};
use crate::coordinator::transaction::{ListedTransaction, TransactionState};
use crate::runtime::logging::info;
use crate::security::{Operation, Resource};
use crate::wire::ErrorCode;
use kafka_protocol::messages::{
    ListTransactionsRequest, ListTransactionsResponse, ProducerId, TransactionalId, list_transactions_response,
};
use std::collections::HashSet;

pub(crate) async fn handle(
    services: &Services,
    call: &Call<'_>,
    request: ListTransactionsRequest,
) -> ListTransactionsResponse {
    let (known, unknown): (Vec<_>, Vec<_>) =
        request.state_filters.into_iter().partition(|name| TransactionState::named(name).is_some());
    let response = ListTransactionsResponse::default().with_unknown_state_filters(unknown.clone());
    let is_named = |state: &TransactionState| known.iter().any(|name| TransactionState::named(name) == Some(*state));
    let states: Vec<TransactionState> = TransactionState::ALL.into_iter().filter(is_named).collect();
    let producers: HashSet<i64> = request.producer_id_filters.iter().map(|id| id.0).collect();
    let mut listed = match services.transactions.list() {
        Ok(listed) => listed,
        Err(error) => return response.with_error_code(transaction_error(error).code()),
    };
    if let Some(pattern) = request.transactional_id_pattern.as_deref().filter(|pattern| !pattern.is_empty()) {
        listed = match services.groups.match_names(|| matching(pattern, listed)).await {
            Ok(listed) => listed,
            Err(error) => {
                info!(client_id = call.client_id, %error, "could not list transactions: invalid pattern for transactional ids");
                return response.with_error_code(ErrorCode::InvalidRegularExpression.code());
            }
        };
    }
    let now = services.clock.now();
    let is_asked = |listed: &ListedTransaction| {
        let id = listed.id.as_str();
        let is_old = |since: i64| now.0.saturating_sub(since) > request.duration_filter;
        (states.is_empty() && unknown.is_empty() || states.contains(&listed.state))
            && (producers.is_empty() || producers.contains(&listed.producer.id.0))
            && (request.duration_filter < 0 || listed.started_at.is_some_and(|since| is_old(since.0)))
            && call.authorize(Operation::Describe, Resource::TransactionalId(id)).is_ok()
    };
    let state = |listed: ListedTransaction| {
        list_transactions_response::TransactionState::default()
            .with_transactional_id(TransactionalId(text(listed.id.as_str())))
            .with_producer_id(ProducerId(listed.producer.id.0))
            .with_transaction_state(text(listed.state.name()))
    };
    response.with_transaction_states(listed.into_iter().filter(is_asked).map(state).collect())
}

/// Filters transactions by a pattern for their ids.
fn matching(pattern: &str, listed: Vec<ListedTransaction>) -> Result<Vec<ListedTransaction>, InvalidExpression> {
    let pattern = compile(pattern)?;
    let mut matching = Vec::new();
    for transaction in listed {
        if pattern.matches(transaction.id.as_str())? {
            matching.push(transaction);
        }
    }
    Ok(matching)
}
