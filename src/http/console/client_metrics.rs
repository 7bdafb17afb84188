//! What clients report about themselves (KIP-714): the page of a client, the list of them, and what it says about a group that lags.

use super::address::encoded;
use super::html::layout::{Head, Section, live, tile};
use super::html::table::{Column, first, table};
use super::html::text::{count, duration, name};
use super::page::Page;
use super::reports::{Query, Reports};
use super::request::PageRequest;
use crate::client::admin::Member;
use crate::client_metrics::{ClientReport, FIGURES, Unit};
use crate::error::HttpError;
use crate::security::{Operation, Resource};
use maud::{Html, html};
use serde::Serialize;
use std::collections::HashSet;
use std::time::Duration;

/// A consumer that has not polled for this many seconds is probably stuck.
const STUCK_SECONDS: f64 = 10.0;
/// A consumer that waits for records less than this part of the time is limited by its own work.
const BUSY_RATIO: f64 = 0.2;

#[derive(Serialize)]
pub(super) struct ClientPage {
    client: ClientReport,
}

pub(super) fn build(request: &PageRequest) -> Result<ClientPage, HttpError> {
    request.authorize(Operation::Describe, Resource::Cluster)?;
    let id = request.param("id");
    let query = Query { reporting_clients: Some(id.to_lowercase()), ..Query::default() };
    let client = gather(request, &query).into_iter().find(|client| client.instance == id);
    client
        .map(|client| ClientPage { client })
        .ok_or_else(|| HttpError::not_found(&format!("client {id} with current metrics")))
}

/// The latest report of each client that the query selects, from all brokers. Without a subscription, no broker is asked.
pub(super) fn gather(request: &PageRequest, query: &Query) -> Vec<ClientReport> {
    if request.services().image().client_metrics.is_empty() {
        return Vec::new();
    }
    let reports = Reports::from_all(request, query);
    let mut clients: Vec<ClientReport> = reports.all().flat_map(|report| &report.reporting_clients).cloned().collect();
    // A client that has turned to another broker is in two reports.
    clients.sort_by(|one, other| (one.order(), one.age_ms).cmp(&(other.order(), other.age_ms)));
    clients.dedup_by(|later, earlier| later.instance == earlier.instance);
    clients
}

/// The reports of a group's members, for viewers who may see clients. Members and reports have only the client ID and address in common.
pub(super) fn of_members(request: &PageRequest, members: &[Member]) -> Vec<ClientReport> {
    if members.is_empty() || !request.allows(Operation::Describe, Resource::Cluster) {
        return Vec::new();
    }
    let addresses = members.iter().map(|member| member.address.clone()).collect();
    let query = Query { reporting_clients: Some(String::new()), addresses, ..Query::default() };
    let known: HashSet<(&str, &str)> = members.iter().map(|member| (&*member.client_id, &*member.address)).collect();
    let is_consumer = |client: &ClientReport| client.figures.get("produce_latency_seconds").is_none();
    let mut clients = gather(request, &query);
    clients.retain(|client| known.contains(&(&*client.client_id, &*client.address)) && is_consumer(client));
    clients
}

/// The cause of a group's lag, if the metrics of its members show one.
pub(super) fn explain_lag(members: &[ClientReport]) -> Option<String> {
    let values = |figure| members.iter().filter_map(move |client| Some((client.figures.get(figure)?, client)));
    let highest = |figure| values(figure).max_by(|one, other| one.0.total_cmp(&other.0));
    if let Some((time, client)) = highest("last_poll_seconds").filter(|(time, _)| *time >= STUCK_SECONDS) {
        let client = name(&client.client_id);
        return Some(format!(
            "{client} reports that it has not polled for {}. Its code is stuck or very slow.",
            seconds(time)
        ));
    }
    if let Some((time, client)) = highest("throttle_time_seconds").filter(|(time, _)| *time >= 0.001) {
        let client = name(&client.client_id);
        return Some(format!("{client} reports that a quota delays its fetches by {} on average.", seconds(time)));
    }
    let busiest = values("idle_ratio").min_by(|one, other| one.0.total_cmp(&other.0));
    let (idle, client) = busiest.filter(|(idle, _)| *idle < BUSY_RATIO)?;
    let polls =
        client.figures.get("poll_interval_seconds").map(|time| format!(", with {} between polls", seconds(time)));
    Some(format!(
        "{} reports that it spends {:.0} % of its time processing records{}. The application is the limit, not the broker.",
        name(&client.client_id),
        100.0 * (1.0 - idle),
        polls.unwrap_or_default()
    ))
}

/// A table of clients with their main figures.
pub(super) fn render_list(clients: &[ClientReport]) -> Html {
    const COLUMNS: [Column; 6] = [
        Column::text("Client ID"),
        Column::text("Address"),
        Column::number("Latency"),
        Column::number("Errors"),
        Column::number("Retries"),
        Column::number("Between polls"),
    ];
    let (rows, more) = first(clients);
    html! {
        (table("Client metrics", &COLUMNS, html! { @for client in rows { tr {
            @let value = |figure| client.figures.get(figure);
            th scope="row" { a href=(format!("client?id={}", encoded(&client.instance))) { (title(client)) } }
            td { (client.address) }
            td.number { (value("produce_latency_seconds").or(value("fetch_latency_seconds")).map_or("–".into(), seconds)) }
            @for figure in ["errors", "retries"] { td.number { (value(figure).map_or("–".into(), |sum| count(sum as i64))) } }
            td.number { (value("poll_interval_seconds").map_or("–".into(), seconds)) }
        } } }))
        (more)
    }
}

impl Page for ClientPage {
    fn head(&self, _: &PageRequest) -> Head {
        Head::new(Section::Clients, title(&self.client))
    }

    fn render(&self, _: &PageRequest) -> Html {
        let client = &self.client;
        let figures = FIGURES.iter().filter_map(|figure| Some((figure, client.figures.get(figure.name)?)));
        live(
            "figures",
            html! {
                p.note {
                    (client.software.as_deref().map_or("A client".into(), name)) " at " (client.address)
                    @if let Some(user) = &client.user { ", logged in as " (name(user)) "," }
                    " reported these figures " (duration(Duration::from_millis(client.age_ms))) " ago."
                }
                dl.tiles { @for (figure, value) in figures {
                    (tile(figure.title, match figure.unit {
                        Unit::Seconds => seconds(value),
                        Unit::Ratio => format!("{:.0} %", 100.0 * value),
                        Unit::Count => count(value as i64),
                    }))
                } }
            },
        )
    }
}

fn title(client: &ClientReport) -> String {
    name(if client.client_id.is_empty() { &client.instance } else { &client.client_id })
}

fn seconds(time: f64) -> String {
    duration(Duration::try_from_secs_f64(time).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    #[test]
    fn a_stuck_member_explains_a_lag_before_a_throttled_or_a_busy_one() {
        let client =
            |id: &str, figures: Value| serde_json::from_value(json!({"client_id": id, "figures": figures})).unwrap();
        let members = [
            client("stuck", json!({"last_poll_seconds": 180.0})),
            client("throttled", json!({"throttle_time_seconds": 0.25, "last_poll_seconds": 1.0})),
            client("busy", json!({"idle_ratio": 0.05, "poll_interval_seconds": 2.0, "throttle_time_seconds": 0.0})),
            client("idle", json!({"idle_ratio": 0.9})),
        ];
        let explained = |from: usize| explain_lag(&members[from..]).unwrap_or_default();
        assert!(explained(0).starts_with("stuck reports that it has not polled for 3 min."));
        assert_eq!(explained(1), "throttled reports that a quota delays its fetches by 250 ms on average.");
        assert!(
            explained(2)
                .starts_with("busy reports that it spends 95 % of its time processing records, with 2.0 s between")
        );
        assert_eq!(explained(3), "");
    }
}
