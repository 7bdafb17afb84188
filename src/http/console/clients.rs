//! Connected clients, grouped by address, user, software and listener.

use super::error::HttpError;
use super::html::layout::{Head, Section, empty, live, name_filter};
use super::html::table::{Column, paged, table};
use super::html::text::{count, name};
use super::page::Page;
use super::request::PageRequest;
use crate::security::{Operation, Resource};
use crate::server::api::Client;
use maud::{Markup, html};
use serde::Serialize;
use std::collections::BTreeMap;

#[derive(Serialize)]
pub(super) struct Clients {
    clients: Vec<Row>,
}

#[derive(Serialize)]
struct Row {
    #[serde(flatten)]
    origin: Origin,
    connections: usize,
}

#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize)]
struct Origin {
    address: String,
    user: Option<String>,
    software: Option<String>,
    listener: String,
}

/// The name and version of a client's software, if it stated them.
pub(super) fn software(client: &Client) -> Option<String> {
    client.software.lock().as_ref().map(|software| format!("{} {}", software.name, software.version))
}

pub(super) fn build(request: &PageRequest) -> Result<Clients, HttpError> {
    request.authorize(Operation::Describe, Resource::Cluster)?;
    let (is_wanted, mut connections) = (request.name_filter(), BTreeMap::<Origin, usize>::new());
    for client in request.running.context.server.clients() {
        let (address, user) = (client.host().to_string(), client.user().map(str::to_owned));
        let origin = Origin { address, user, software: software(&client), listener: client.listener.clone() };
        if [&origin.address, &origin.listener]
            .into_iter()
            .chain(&origin.user)
            .chain(&origin.software)
            .any(|text| is_wanted(text))
        {
            *connections.entry(origin).or_default() += 1;
        }
    }
    Ok(Clients { clients: connections.into_iter().map(|(origin, connections)| Row { origin, connections }).collect() })
}

impl Page for Clients {
    fn head(&self, _: &PageRequest) -> Head {
        Head::new(Section::Clients, "Clients")
    }

    fn render(&self, request: &PageRequest) -> Markup {
        const COLUMNS: [Column; 5] = [
            Column::text("Address"),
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
                        td.name { @match &origin.user { Some(user) => (name(user)), None => span.note { "anonymous" } } }
                        td.name { @match &origin.software { Some(software) => (software), None => span.note { "unknown" } } }
                        td { (origin.listener) }
                        td.number { (count(*connections)) }
                    } } }))
                }
                (links)
            }))
        }
    }
}
