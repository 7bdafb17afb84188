//! The timeline of the cluster: nodes that left and returned, elections, and changes of settings with their authors.

use super::html::layout::{Head, Precision, Section, Tone, badge, live, moment};
use super::html::table::{Column, paged, table};
use super::html::text::{count, counted, name};
use super::page::Page;
use super::request::PageRequest;
use crate::error::HttpError;
use crate::metadata::records::{ConfigRecord, resource_type};
use crate::metadata::{Change, ChangedSettings, Event, PartitionCounts};
use crate::security::{Operation, Resource};
use crate::types::TimestampMs;
use maud::{Html, html};
use serde::Serialize;

#[derive(Serialize)]
pub(super) struct Events {
    events: Vec<Row>,
}

#[derive(Serialize)]
struct Row {
    time_ms: Option<i64>,
    kind: &'static str,
    node_id: Option<i32>,
    summary: String,
    cause: Option<String>,
    partitions: PartitionCounts,
    settings: Vec<Setting>,
    /// The changed settings that the event does not name.
    more_settings: usize,
    user: Option<String>,
    address: Option<String>,
    client_id: Option<String>,
}

#[derive(Serialize)]
struct Setting {
    resource_type: &'static str,
    resource: String,
    name: String,
}

pub(super) fn build(request: &PageRequest) -> Result<Events, HttpError> {
    request.authorize(Operation::Describe, Resource::Cluster)?;
    let timeline = request.services().membership.published().timeline();
    Ok(Events { events: timeline.events().filter_map(|event| Row::new(request, event)).collect() })
}

impl Row {
    /// `None` if the event has only settings that the viewer may not see.
    fn new(request: &PageRequest, event: &Event) -> Option<Row> {
        let (kind, node, summary) = match event.change {
            Change::Registered(id) => ("registered", Some(id), format!("Broker {id} started")),
            Change::Unfenced(id) => ("unfenced", Some(id), format!("Broker {id} began to serve")),
            Change::ShuttingDown(id) => ("shutting_down", Some(id), format!("Broker {id} began to shut down")),
            Change::Fenced(id) => ("fenced", Some(id), format!("Broker {id} was fenced")),
            Change::Unregistered(id) => ("unregistered", Some(id), format!("Broker {id} was removed")),
            Change::ControllerElected(id) => {
                ("controller_elected", Some(id), format!("Node {id} became the active controller"))
            }
            Change::Settings(_) => ("settings", None, "Settings were changed".to_owned()),
            Change::Partitions => ("partitions", None, "Leaders or ISRs changed".to_owned()),
        };
        let mut row = Row {
            time_ms: event.time.map(|time| time.0),
            kind,
            node_id: node.map(|id| id.0),
            summary,
            cause: event.note.cause.clone(),
            partitions: event.partitions,
            settings: Vec::new(),
            more_settings: 0,
            user: event.note.user.clone(),
            address: event.note.address.clone(),
            client_id: event.note.client_id.clone(),
        };
        if let Change::Settings(ChangedSettings { named, more }) = &event.change {
            row.settings = named.iter().filter_map(|setting| Setting::new(request, setting)).collect();
            row.more_settings = *more;
            if row.settings.is_empty() && !request.allows(Operation::DescribeConfigs, Resource::Cluster) {
                return None;
            }
            row.more_settings += named.len() - row.settings.len();
        }
        Some(row)
    }

    fn render_details(&self) -> Html {
        html! {
            @if let Some(cause) = &self.cause { div { (cause) } }
            @for Setting { resource_type, resource, name: setting } in &self.settings { div {
                code { (name(setting)) } " of "
                @if resource.is_empty() { "all brokers" } @else { (resource_type) " " bdi { (name(resource)) } }
            } }
            @if self.more_settings > 0 { div { (counted(self.more_settings, "more setting")) } }
            @if let Some(address) = &self.address { small {
                "by " @match &self.user { Some(user) => bdi { (name(user)) }, None => "an anonymous user" }
                " at " (address)
                @if let Some(client_id) = &self.client_id { ", client ID " bdi { (name(client_id)) } }
            } }
        }
    }

    fn render_partitions(&self) -> Html {
        let PartitionCounts { new_leader, unclean_leader, no_leader, smaller_isr, larger_isr } = self.partitions;
        let counts = [
            (new_leader, Tone::Neutral, "with a new leader"),
            (unclean_leader, Tone::Bad, "elected uncleanly"),
            (no_leader, Tone::Bad, "offline"),
            (smaller_isr, Tone::Warning, "with a smaller ISR"),
            (larger_isr, Tone::Good, "with a larger ISR"),
        ];
        html! { @for (number, tone, what) in counts {
            @if number > 0 { (badge(tone, &format!("{} {what}", count(number)))) " " }
        } }
    }
}

impl Setting {
    /// `None` if the viewer may not see the settings of this resource.
    fn new(request: &PageRequest, setting: &ConfigRecord) -> Option<Setting> {
        let name = setting.resource_name.as_str();
        let (resource_type, resource) = match setting.resource_type {
            resource_type::TOPIC => ("topic", Resource::Topic(name)),
            resource_type::GROUP => ("group", Resource::Group(name)),
            resource_type::BROKER => ("broker", Resource::Cluster),
            resource_type::CLIENT_METRICS => ("client metrics", Resource::Cluster),
            _ => ("unknown resource", Resource::Cluster),
        };
        let setting = Setting { resource_type, resource: name.to_owned(), name: setting.name.clone() };
        request.allows(Operation::DescribeConfigs, resource).then_some(setting)
    }
}

impl Page for Events {
    fn head(&self, _: &PageRequest) -> Head {
        Head::new(Section::Events, "Events")
    }

    fn render(&self, request: &PageRequest) -> Html {
        const COLUMNS: [Column; 4] =
            [Column::text("Time"), Column::text("Event"), Column::text("Details"), Column::text("Partitions")];
        let (rows, links) = paged(&request.address, &self.events);
        let list = html! {
            @if rows.is_empty() { p.empty { "Nothing has happened since the last snapshot of the metadata." } } @else {
                (table("Events", &COLUMNS, html! { @for row in rows { tr {
                    td { @match row.time_ms { Some(time) => (moment(TimestampMs(time), Precision::Millisecond)), None => "–" } }
                    th scope="row" { (row.summary) }
                    td.name { (row.render_details()) }
                    td { (row.render_partitions()) }
                } } }))
            }
            (links)
        };
        live("list", list)
    }
}
