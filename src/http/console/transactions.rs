//! The transactions of the cluster, the longest open first, and the form that aborts one.

use super::address::Address;
use super::brokers;
use super::html::done::Done;
use super::html::form::{Form, hidden};
use super::html::layout::{Head, Section, Tone, badge, empty, live, name_filter};
use super::html::table::{Column, paged, table};
use super::html::text::{counted, duration, list, name};
use super::page::Page;
use super::request::{PageRequest, outdated};
use super::submission::Submission;
use crate::client::Destination;
use crate::client::admin::Transaction;
use crate::console::forward::CLIENT_ID;
use crate::error::HttpError;
use crate::runtime::logging::info;
use crate::security::{Operation, Resource};
use crate::types::{TRANSACTIONS_TOPIC, TimestampMs};
use axum::response::Response;
use maud::{Html, html};
use serde::Serialize;
use std::time::Duration;

/// Partitions that are named for each transaction.
const NAMED_MAX: usize = 3;

#[derive(Serialize)]
pub(super) struct Transactions {
    transactions: Vec<Row>,
}

#[derive(Serialize)]
struct Row {
    id: String,
    state: String,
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

/// The transactions that the viewer may see.
fn visible(request: &PageRequest) -> impl Iterator<Item = Transaction> {
    let all = brokers::ask_coordinators(request, TRANSACTIONS_TOPIC, async |broker| {
        if request.services().authorizer.is_on() {
            request.admin.check_transaction_access(broker).await?;
        }
        request.admin.transactions_at(broker, &[]).await
    });
    all.into_iter().filter(|transaction| request.may_describe(Resource::TransactionalId(transaction.id.as_str())))
}

pub(super) fn build(request: &PageRequest) -> Result<Transactions, HttpError> {
    brokers::report_missing_coordinators(request, TRANSACTIONS_TOPIC, "Transactions");
    let now = request.now();
    let is_wanted = request.name_filter();
    let row = |transaction: Transaction| {
        let open = transaction.open_for(now);
        let partitions =
            transaction.partitions.iter().filter(|name| request.may_describe(Resource::Topic(name.topic.as_str())));
        Row {
            id: transaction.id.to_string(),
            producer_id: transaction.producer_id.0,
            producer_epoch: transaction.producer_epoch.0,
            started_ms: open.and(transaction.started_at).map(|at| at.0),
            open_seconds: open.map(|time| time.as_secs_f64()),
            partitions: partitions.map(ToString::to_string).collect(),
            is_ongoing: transaction.is_ongoing(),
            state: transaction.state,
        }
    };
    let wanted = visible(request).filter(|transaction| is_wanted(transaction.id.as_str()));
    let mut transactions: Vec<Row> = wanted.map(row).collect();
    transactions
        .sort_by(|a, b| (a.started_ms.unwrap_or(i64::MAX), &a.id).cmp(&(b.started_ms.unwrap_or(i64::MAX), &b.id)));
    Ok(Transactions { transactions })
}

impl Page for Transactions {
    fn head(&self, _: &PageRequest) -> Head {
        Head::new(Section::Transactions, "Transactions")
    }

    fn render(&self, request: &PageRequest) -> Html {
        const COLUMNS: [Column; 7] = [
            Column::text("Transactional ID"),
            Column::text("State"),
            Column::number("Open for"),
            Column::text("Partitions"),
            Column::number("Producer ID"),
            Column::number("Epoch"),
            Column::text("Action"),
        ];
        let may_write = request.services().config.admin.may_write;
        let (rows, links) = paged(&request.address, &self.transactions);
        let hint = html! { "There are no transactions yet. Start a producer with a transactional.id, and its transactions appear here." };
        html! {
            (name_filter(&request.address, "transactions", html! {}))
            (live("list", html! {
                @if rows.is_empty() { (empty(&request.address, "transactional ID", hint)) } @else {
                    (table("Transactions", &COLUMNS[..if may_write { 7 } else { 6 }], html! { @for row in rows { tr {
                        th scope="row" { (name(&row.id)) }
                        td { (badge(if row.started_ms.is_some() { Tone::Warning } else { Tone::Neutral }, &row.state)) }
                        td.number { (row.open_seconds.map_or("–".into(), |seconds| duration(Duration::from_secs_f64(seconds)))) }
                        td.name {
                            (list(row.partitions.iter().take(NAMED_MAX)))
                            @if row.partitions.len() > NAMED_MAX { ", … (" (counted(row.partitions.len(), "partition")) ")" }
                        }
                        td.number { (row.producer_id) }
                        td.number { (row.producer_epoch) }
                        @if may_write { td { (row.abort_form(request)) } }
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
    fn abort_form(&self, request: &PageRequest) -> Html {
        let form = Form::new(request, &self.id);
        html! {
            @if self.is_ongoing && request.allows(Operation::Write, Resource::TransactionalId(&self.id)) {
                (form.confirm("Abort", "transactions/abort", html! {
                    (hidden("id", &self.id))
                    (form.previewed("started", &self.started_ms.unwrap_or_default().to_string()))
                    p.whole { "This discards the transaction's records and fences its producer." }
                    button.danger { "Abort transaction" }
                }))
            }
        }
    }
}

pub(super) async fn abort(submission: Submission) -> Response {
    let aborted = submission.once_blocking(try_abort).await;
    submission.respond(aborted, Address::new("transactions"), build).await
}

fn try_abort(submission: &Submission) -> Result<String, HttpError> {
    let request = &submission.request;
    let id = submission.fields.get("id");
    request.authorize(Operation::Write, Resource::TransactionalId(id))?;
    let started_at = submission.number("started", "the start")?.map(TimestampMs);
    let was_open = brokers::change(request, Destination::Transaction(id), async |admin| {
        admin.abort_transaction(id, started_at).await
    })?;
    if !was_open {
        return Err(outdated("This transaction has ended in the meantime. Nothing was aborted."));
    }
    info!(transactional_id = %id, client_id = CLIENT_ID, principal = %request.viewer.principal(), user = request.viewer.user(), "transaction aborted from the console");
    Ok(Done::TransactionAborted.at("transactions"))
}
