//! The contract on the page of a topic, with the rules that its producers have broken.

use crate::config::{Action, Checks, Contract};
use crate::console::html::table::{Column, first, table};
use crate::console::html::text::{count, counted, duration, name};
use crate::console::reports::Reports;
use crate::console::request::PageRequest;
use crate::metadata::Topic;
use crate::security::{Operation, Resource};
use crate::server::RecentBreach;
use maud::{Html, html};
use serde::Serialize;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

#[derive(Serialize)]
pub(super) struct ContractSection {
    #[serde(skip)]
    topic: String,
    key: Vec<&'static str>,
    value: Vec<&'static str>,
    action: &'static str,
    /// The records that have broken it lately.
    bad_records: u64,
    /// The most frequent first. `None` for a viewer who may not describe the cluster.
    breaches: Option<Vec<RecentBreach>>,
}

impl ContractSection {
    /// `None` if the topic has no contract.
    pub(super) fn build(request: &PageRequest, topic: &Topic, reports: &Reports) -> Option<ContractSection> {
        let contract = Contract::from_configs(&topic.configs)?;
        let names = |checks: Checks| {
            [("id", checks.id), ("content", checks.content)]
                .into_iter()
                .filter_map(|(name, is_on)| is_on.then_some(name))
        };
        let breaches = join(reports.all().flat_map(|report| &report.topic.breaches));
        Some(ContractSection {
            topic: topic.name.to_string(),
            key: names(contract.key).collect(),
            value: names(contract.value).collect(),
            action: contract.action.name(),
            bad_records: breaches.iter().map(|breach| breach.records).sum(),
            breaches: request.may_describe(Resource::Cluster).then_some(breaches),
        })
    }

    pub(super) fn render(&self, request: &PageRequest) -> Html {
        const COLUMNS: [Column; 7] = [
            Column::text("Rule"),
            Column::number("Records"),
            Column::text("Client ID"),
            Column::text("User"),
            Column::text("Address"),
            Column::text("Last"),
            Column::text("Example"),
        ];
        let may_read = request.allows(Operation::Read, Resource::Topic(&self.topic));
        let effect = if self.action == Action::Reject.name() { "refused" } else { "stored and counted" };
        let (rows, more) = first(self.breaches.as_deref().unwrap_or_default());
        html! {
            h2 { "Contract" }
            p {
                @for (part, checks) in [("key", &self.key), ("value", &self.value)] { @if !checks.is_empty() {
                    "The " (checks.join(" and ")) " of each " (part) " must fit " (self.topic) "-" (part) ". "
                } }
                "Other records are " (effect) ": " (counted(self.bad_records, "record")) " lately."
            }
            @if !rows.is_empty() {
                (table("Broken rules", &COLUMNS, html! { @for row in rows { tr {
                    th scope="row" { (row.rule) }
                    td.number { (count(row.records)) }
                    td.name { (name(&row.client_id)) }
                    td.name { (name(&row.principal)) }
                    td { (row.address) }
                    td { (duration(Duration::from_secs(row.seconds_ago))) " ago" }
                    td { @match row.example {
                        Some((partition, offset)) if may_read => {
                            a href=(format!("topics/{}/{partition}/{offset}", self.topic)) { "Offset " (offset) " in partition " (partition) }
                        }
                        Some((partition, offset)) => { "Offset " (offset) " in partition " (partition) }
                        None => span.note { "refused" }
                    } }
                } } }))
                (more)
            }
        }
    }
}

/// One row for what a client has sent to several brokers.
fn join<'a>(breaches: impl Iterator<Item = &'a RecentBreach>) -> Vec<RecentBreach> {
    let mut joined: BTreeMap<_, RecentBreach> = BTreeMap::new();
    for breach in breaches {
        let key = (&breach.rule, &breach.client_id, &breach.principal, &breach.address, breach.example.is_some());
        let add = |known: &mut RecentBreach| {
            known.records += breach.records;
            known.seconds_ago = known.seconds_ago.min(breach.seconds_ago);
        };
        joined.entry(key).and_modify(add).or_insert_with(|| breach.clone());
    }
    let mut rows = Vec::from_iter(joined.into_values());
    rows.sort_by_key(|row| Reverse(row.records));
    rows
}
