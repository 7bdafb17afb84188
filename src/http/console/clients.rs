//! The clients of all brokers, grouped by address, client ID, user, software and listener.

use super::client_metrics;
use super::html::layout::{Head, Section, empty, live, name_filter};
use super::html::table::{Column, paged, table};
use super::html::text::{count, name};
use super::page::Page;
use super::reports::{Query, Reports};
use super::request::PageRequest;
use crate::client_metrics::ClientReport;
use crate::error::HttpError;
use crate::security::{Operation, Resource};
use klamm_services::applications::query::Origin;
use maud::{Html, html};
use serde::Serialize;
use std::collections::BTreeMap;

#[derive(Serialize)]
pub(super) struct Clients {
    clients: Vec<Row>,
    /// The clients that push their metrics.
    reporting: Vec<ClientReport>,
}

#[derive(Serialize)]
struct Row {
    #[serde(flatten)]
    origin: Origin,
    connections: usize,
}

pub(super) fn build(request: &PageRequest) -> Result<Clients, HttpError> {
    request.authorize(Operation::Describe, Resource::Cluster)?;
    let clients = connections(request).into_iter().map(|(origin, connections)| Row { origin, connections }).collect();
    let query = Query { reporting_clients: Some(request.param("q").trim().to_lowercase()), ..Query::default() };
    Ok(Clients { clients, reporting: client_metrics::gather(request, &query) })
}

/// The number of connections to all brokers from each origin that contains the field `q`.
pub(super) fn connections(request: &PageRequest) -> BTreeMap<Origin, usize> {
    let query = Query { clients: Some(request.param("q").trim().to_lowercase()), ..Query::default() };
    let mut connections = BTreeMap::new();
    for (origin, count) in Reports::from_all(request, &query).all().flat_map(|report| &report.clients) {
        *connections.entry(origin.clone()).or_default() += *count;
    }
    connections
}

impl Page for Clients {
    fn head(&self, _: &PageRequest) -> Head {
        Head::new(Section::Clients, "Clients")
    }

    fn render(&self, request: &PageRequest) -> Html {
        const COLUMNS: [Column; 6] = [
            Column::text("Address"),
            Column::text("Client ID"),
            Column::text("User"),
            Column::text("Software"),
            Column::text("Listener"),
            Column::number("Connections"),
        ];
        let (rows, links) = paged(&request.address, &self.clients);
        html! {
            (name_filter(&request.address, "clients", html! {}))
            (live("list", html! {
                @if rows.is_empty() { (empty(&request.address, "client", html! { "No clients are connected." })) } @else {
                    (table("Clients", &COLUMNS, html! { @for Row { origin, connections } in rows { tr {
                        th scope="row" { (origin.address) }
                        td.name { @match &origin.client_id { Some(id) => (name(id)), None => span.note { "unknown" } } }
                        td.name { @match &origin.user { Some(user) => (name(user)), None => span.note { "anonymous" } } }
                        td.name { @match &origin.software { Some(software) => (software), None => span.note { "unknown" } } }
                        td { (origin.listener) }
                        td.number { (count(*connections)) }
                    } } }))
                }
                (links)
            }))
            (live("metrics", html! {
                h2 { "Metrics of clients" }
                @if self.reporting.is_empty() {
                    p.empty { "No client here sends metrics. Those that start after " code { "klamm client subscribe" } " do." }
                } @else { (client_metrics::render_list(&self.reporting)) }
            }))
        }
    }
}
