//! The transactions of the cluster, the longest open first, and the form that aborts one.

use super::address::Address;
use super::form::{Form, hidden};
use super::layout::{Head, Section, Tone, badge, empty, live, name_filter};
use super::page::Page;
use super::posted::Posted;
use super::problem::Problem;
use super::remote;
use super::table::{Column, paged, table};
use super::text::{counted, duration, list, name};
use super::visit::Visit;
use crate::coordinator::transaction::{ListedTransaction, TransactionError, TransactionState};
use crate::security::{Operation, Resource};
use crate::types::{TimestampMs, TopicPartition, TransactionalId};
use axum::response::Response;
use maud::{Markup, html};
use serde::Serialize;
use std::time::Duration;
use tracing::info;

/// Partitions that are named for each transaction.
const NAMED_MAX: usize = 3;
const OPEN: [TransactionState; 3] =
    [TransactionState::Ongoing, TransactionState::PrepareCommit, TransactionState::PrepareAbort];

/// A transactional ID, with the partitions of its open transaction.
pub(super) struct Described {
    pub(super) listed: ListedTransaction,
    pub(super) partitions: Vec<TopicPartition>,
}

#[derive(Serialize)]
pub(super) struct Transactions {
    transactions: Vec<Row>,
}

#[derive(Serialize)]
struct Row {
    id: String,
    state: &'static str,
    producer_id: i64,
    producer_epoch: i16,
    /// When the open transaction began.
    started_ms: Option<i64>,
    open_seconds: Option<f64>,
    /// The partitions of the open transaction.
    partitions: Vec<String>,
    #[serde(skip)]
    is_ongoing: bool,
}

/// How long a transaction has been open; `None` if none is open.
fn open_for(transaction: &ListedTransaction, now: TimestampMs) -> Option<Duration> {
    let since = now.0.saturating_sub(transaction.started_at.filter(|_| OPEN.contains(&transaction.state))?.0);
    Some(Duration::from_millis(u64::try_from(since).unwrap_or(0)))
}

/// The transactions in one of these states that the viewer may see.
fn visible(visit: &Visit, states: &[TransactionState]) -> impl Iterator<Item = Described> {
    let coordinator = &visit.services().transactions;
    let local = coordinator.list().unwrap_or_default().into_iter().filter(|listed| states.contains(&listed.state));
    let local = local.map(|listed| {
        let open = OPEN.contains(&listed.state).then(|| coordinator.describe(&listed.id).ok().flatten()).flatten();
        Described { listed, partitions: open.into_iter().flat_map(|open| open.partitions).collect() }
    });
    let all = local.chain(remote::transactions::all(visit, states));
    all.filter(|described| visit.sees(Resource::TransactionalId(described.listed.id.as_str())))
}

/// The number of transactions that have been open for longer than `transaction.max.timeout.ms`.
pub(super) fn count_hanging(visit: &Visit) -> usize {
    let (now, open_max) = (visit.now(), Duration::from_millis(visit.services().config.transactions.timeout_max_ms));
    visible(visit, &OPEN).filter(|open| open_for(&open.listed, now).is_some_and(|time| time > open_max)).count()
}

pub(super) fn build(visit: &Visit) -> Result<Transactions, Problem> {
    let (now, is_wanted) = (visit.now(), visit.name_filter());
    let row = |Described { listed, partitions }| {
        let open = open_for(&listed, now);
        let partitions = partitions.iter().filter(|partition| visit.sees(Resource::Topic(partition.topic.as_str())));
        Row {
            id: listed.id.to_string(),
            state: listed.state.name(),
            producer_id: listed.producer.id.0,
            producer_epoch: listed.producer.epoch.0,
            started_ms: open.and(listed.started_at).map(|at| at.0),
            open_seconds: open.map(|time| time.as_secs_f64()),
            partitions: partitions.map(ToString::to_string).collect(),
            is_ongoing: listed.state == TransactionState::Ongoing,
        }
    };
    let wanted = visible(visit, &TransactionState::ALL).filter(|described| is_wanted(described.listed.id.as_str()));
    let mut transactions: Vec<Row> = wanted.map(row).collect();
    transactions
        .sort_by(|a, b| (a.started_ms.unwrap_or(i64::MAX), &a.id).cmp(&(b.started_ms.unwrap_or(i64::MAX), &b.id)));
    Ok(Transactions { transactions })
}

impl Page for Transactions {
    fn head(&self, _: &Visit) -> Head {
        Head::new(Section::Transactions, "Transactions")
    }

    fn render(&self, visit: &Visit) -> Markup {
        const COLUMNS: [Column; 7] = [
            Column::text("Transactional ID"),
            Column::text("State"),
            Column::number("Open for"),
            Column::text("Partitions"),
            Column::number("Producer ID"),
            Column::number("Epoch"),
            Column::text("Action"),
        ];
        let may_write = visit.services().config.admin.may_write;
        let (rows, links) = paged(&visit.address, &self.transactions);
        let hint = html! { "There are no transactions yet. Start a producer with a transactional.id, and its transactions appear here." };
        html! {
            (name_filter(&visit.address, "transactions", html! {}))
            (live("list", html! {
                @if rows.is_empty() { (empty(&visit.address, "transactional ID", hint)) } @else {
                    (table("Transactions", &COLUMNS[..if may_write { 7 } else { 6 }], html! { @for row in rows { tr {
                        th scope="row" { (name(&row.id)) }
                        td { (badge(if row.started_ms.is_some() { Tone::Warning } else { Tone::Neutral }, row.state)) }
                        td.number { (row.open_seconds.map_or("–".into(), |seconds| duration(Duration::from_secs_f64(seconds)))) }
                        td.name {
                            (list(row.partitions.iter().take(NAMED_MAX)))
                            @if row.partitions.len() > NAMED_MAX { ", … (" (counted(row.partitions.len(), "partition")) ")" }
                        }
                        td.number { (row.producer_id) }
                        td.number { (row.producer_epoch) }
                        @if may_write { td { (row.abort_form(visit)) } }
                    } } }))
                }
                (links)
            }))
            p.note {
                "Consumers with isolation.level=read_committed cannot read past an open transaction. "
                code { "klamm txn hanging" } " finds those that are open in a partition but unknown to their coordinator."
            }
        }
    }
}

impl Row {
    fn abort_form(&self, visit: &Visit) -> Markup {
        let form = Form::new(visit, &self.id);
        html! {
            @if self.is_ongoing && visit.allows(Operation::Write, Resource::TransactionalId(&self.id)) {
                (form.confirm("Abort", "transactions/abort", html! {
                    (hidden("id", &self.id))
                    (hidden("started", self.started_ms.unwrap_or_default()))
                    p.whole { "This discards the transaction's records and fences its producer." }
                    button.danger { "Abort transaction" }
                }))
            }
        }
    }
}

pub(super) async fn abort(posted: Posted) -> Response {
    let aborted = posted.blocking(try_abort).await;
    posted.answer(aborted, Address::new("transactions"), build).await
}

fn try_abort(posted: &Posted) -> Result<String, Problem> {
    let (visit, id) = (&posted.visit, TransactionalId::from(posted.fields.get("id")));
    visit.authorize(Operation::Write, Resource::TransactionalId(id.as_str()))?;
    let started = posted.number("started", "the start")?;
    let was_open = match remote::transactions::coordinator(visit, &id) {
        Some(broker) => remote::transactions::abort(visit, broker, &id, started)?,
        None => abort_here(visit, &id, started)?,
    };
    if !was_open {
        return Err(Problem::refused("This transaction has ended in the meantime. Nothing was aborted."));
    }
    info!(transactional_id = %id, user = visit.viewer.user(), "transaction aborted from the console");
    Ok("transactions".into())
}

/// Aborts the transaction that began at `started`, as a new producer with the same transactional ID would. Returns false if it is not open.
fn abort_here(visit: &Visit, id: &TransactionalId, started: Option<i64>) -> Result<bool, Problem> {
    let coordinator = &visit.services().transactions;
    let found = coordinator.describe(id).map_err(Problem::refused)?;
    let open = found.filter(|found| found.state == TransactionState::Ongoing && Some(found.started_at.0) == started);
    let Some(open) = open else { return Ok(false) };
    match visit.wait(coordinator.begin(id, open.timeout_ms, Some(open.producer), None)) {
        // The coordinator reports the abort as a transaction in progress, after which a producer would try again.
        Ok(_) | Err(TransactionError::Concurrent) => Ok(true),
        Err(error) => Err(Problem::refused(format!("Could not abort the transaction: {error}."))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::coordinator::transaction::ProducerIdAndEpoch;
    use crate::types::{ProducerEpoch, ProducerId};

    #[test]
    fn transactions_that_ended_are_not_open() {
        let open_for = |state| {
            let producer = ProducerIdAndEpoch { id: ProducerId(1), epoch: ProducerEpoch(0) };
            let started_at = Some(TimestampMs(1000));
            open_for(&ListedTransaction { id: "t".into(), producer, state, started_at }, TimestampMs(3000))
        };
        for state in [TransactionState::Ongoing, TransactionState::PrepareCommit, TransactionState::PrepareAbort] {
            assert_eq!(open_for(state), Some(Duration::from_secs(2)), "{state:?}");
        }
        for state in [TransactionState::Empty, TransactionState::CompleteCommit, TransactionState::CompleteAbort] {
            assert_eq!(open_for(state), None, "{state:?}");
        }
    }
}
