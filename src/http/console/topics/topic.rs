//! The overview of a topic: its traffic, groups, clients and partitions.

use super::list::{TopicRow, add_remote_records};
use super::{find, head};
use crate::http::console::clients::software;
use crate::http::console::groups::{self, GroupRow, Groups};
use crate::http::console::html::chart::{Chart, Unit, charts};
use crate::http::console::html::layout::{Head, Precision, Tone, badge, live, moment, tile};
use crate::http::console::html::table::{Column, first, paged, table};
use crate::http::console::html::text::{bytes, count, list, name};
use crate::http::console::page::Page;
use crate::http::console::partition::AnyPartition;
use crate::http::console::request::PageRequest;
use crate::http::error::HttpError;
use crate::http::history::TopicRates;
use crate::metadata::Topic;
use crate::partition::LookupError;
use crate::security::{Operation, Resource};
use crate::server::api::TopicAccess;
use crate::types::{PartitionIndex, TimestampMs};
use maud::{Markup, html};
use serde::Serialize;
use std::collections::HashMap;

#[derive(Serialize)]
pub(super) struct TopicPage {
    topic: TopicRow,
    id: String,
    created_ms: i64,
    charts: Vec<Chart>,
    groups: Vec<GroupRow>,
    /// `None` for a viewer who may not describe the cluster.
    clients: Option<Vec<ClientRow>>,
    partitions: Vec<PartitionRow>,
}

/// A connection that used the topic in the last minute.
#[derive(Serialize)]
struct ClientRow {
    role: &'static str,
    client_id: String,
    address: String,
    software: Option<String>,
    bytes_per_second: u64,
}

/// A partition. Its offsets are `None` if it is offline, and its size if this broker has no replica that is online.
#[derive(Serialize)]
struct PartitionRow {
    partition: i32,
    leader: Option<i32>,
    replicas: Vec<i32>,
    isr: Vec<i32>,
    is_offline: bool,
    first_offset: Option<i64>,
    end_offset: Option<i64>,
    size_bytes: Option<u64>,
}

pub(super) fn build(request: &PageRequest, name: &str) -> Result<TopicPage, HttpError> {
    let topic = find(request, name, Operation::Describe)?;
    let Groups { consumers, shared } = groups::for_topic(request, &topic.name);
    let mut groups = groups::rows(request, &consumers);
    groups.extend(groups::share_rows(request, &shared));
    groups.sort_by_key(|group| std::cmp::Reverse(group.lag));
    let (mut row, rates, end) = {
        let history = request.running.history.lock();
        (
            TopicRow::new(&topic, &request.services().partitions.hosted(), &history),
            history.topic_rates(&topic.name),
            history.sampled_at(),
        )
    };
    add_remote_records(request, std::slice::from_mut(&mut row));
    let chart =
        |name, unit, value: fn(&TopicRates) -> f32| Chart::new(name, unit, end, rates.iter().map(value).map(f64::from));
    Ok(TopicPage {
        topic: row,
        id: topic.id.to_string(),
        created_ms: topic.created_at.0,
        charts: vec![
            chart("Records written", Unit::RecordsPerSecond, |rates| rates.records),
            chart("Bytes written", Unit::BytesPerSecond, |rates| rates.written_bytes),
            chart("Bytes read by consumers", Unit::BytesPerSecond, |rates| rates.sent_bytes),
        ],
        groups,
        clients: request.may_describe(Resource::Cluster).then(|| clients(request, &topic)),
        partitions: partitions(request, &topic),
    })
}

/// The busiest first.
fn clients(request: &PageRequest, topic: &Topic) -> Vec<ClientRow> {
    let mut rows = Vec::new();
    for client in request.running.context.server.clients() {
        let seen = client.activity.recent().into_iter().filter(|seen| seen.topic == topic.name);
        rows.extend(seen.map(|seen| ClientRow {
            role: match seen.access {
                TopicAccess::Writes => "producer",
                TopicAccess::Reads => "consumer",
            },
            client_id: seen.client_id,
            address: client.peer.to_string(),
            software: software(&client),
            bytes_per_second: seen.bytes_per_second,
        }));
    }
    rows.sort_by_key(|row| std::cmp::Reverse(row.bytes_per_second));
    rows
}

fn partitions(request: &PageRequest, topic: &Topic) -> Vec<PartitionRow> {
    let offsets: HashMap<i32, _> = AnyPartition::for_topic(request, topic)
        .iter()
        .map(|partition| (partition.index(), partition.offsets()))
        .collect();
    let rows = (0..).zip(&topic.partitions).map(|(index, registration)| {
        let found = request.services().partitions.find(topic.name.as_str(), PartitionIndex(index));
        PartitionRow {
            partition: index,
            leader: registration.leader.map(|id| id.0),
            replicas: registration.replicas.iter().map(|id| id.0).collect(),
            isr: registration.isr.iter().map(|id| id.0).collect(),
            is_offline: registration.leader.is_none() || matches!(found, Err(LookupError::Offline)),
            first_offset: offsets.get(&index).map(|offsets| offsets.start.0),
            end_offset: offsets.get(&index).map(|offsets| offsets.end.0),
            size_bytes: found.ok().map(|partition| partition.size_bytes()),
        }
    });
    rows.collect()
}

impl Page for TopicPage {
    fn head(&self, request: &PageRequest) -> Head {
        head(request, &self.topic.name, "Overview")
    }

    fn render(&self, request: &PageRequest) -> Markup {
        html! {
            (live("figures", html! {
                dl.tiles {
                    (tile("Partitions", count(self.topic.partitions)))
                    (tile("Replicas", self.topic.replication_factor))
                    (tile("Records", count(self.topic.records)))
                    (tile("Size", self.topic.if_local(bytes(self.topic.size_bytes))))
                    (tile("Created", moment(TimestampMs(self.created_ms), Precision::Minute)))
                }
                @if self.partitions.iter().any(|partition| partition.size_bytes.is_none()) {
                    p.note { "Size and traffic count only the partitions on this broker." }
                }
            }))
            (live("charts", charts(&request.address, "Traffic", &self.charts)))
            (live("groups", html! {
                h2 { "Groups" }
                @if self.groups.is_empty() { p.empty { "No group has committed an offset for this topic." } } @else {
                    @let (groups, more) = first(&self.groups);
                    (groups::table(groups, None)) (more)
                }
            }))
            @if let Some(clients) = &self.clients { (live("clients", render_clients(clients))) }
            (live("partitions", self.render_partitions(request)))
        }
    }
}

fn render_clients(clients: &[ClientRow]) -> Markup {
    const COLUMNS: [Column; 5] = [
        Column::text("Client ID"),
        Column::text("Role"),
        Column::text("Address"),
        Column::text("Software"),
        Column::number("Approximate rate"),
    ];
    let (rows, more) = first(clients);
    html! {
        h2 { "Producers and consumers" }
        @if rows.is_empty() { p.empty { "None in the last minute." } } @else {
            (table("Producers and consumers", &COLUMNS, html! { @for row in rows { tr {
                th scope="row" { (name(&row.client_id)) }
                td { (row.role) }
                td { (row.address) }
                td.name { (row.software.as_deref().unwrap_or("–")) }
                td.number { (bytes(row.bytes_per_second)) "/s" }
            } } }))
            (more)
        }
    }
}

impl TopicPage {
    fn render_partitions(&self, request: &PageRequest) -> Markup {
        const COLUMNS: [Column; 7] = [
            Column::text("Partition"),
            Column::text("State"),
            Column::number("Leader"),
            Column::text("Replicas"),
            Column::number("First offset"),
            Column::number("End offset"),
            Column::number("Size"),
        ];
        let (rows, links) = paged(&request.address, &self.partitions);
        let may_read = request.allows(Operation::Read, Resource::Topic(&self.topic.name));
        html! {
            h2 { "Partitions" }
            (table("Partitions", &COLUMNS, html! { @for row in rows { tr {
                th scope="row" {
                    @if may_read && row.end_offset.is_some() {
                        a href=(format!("topics/{}/messages?partition={}", self.topic.name, row.partition)) { "Partition " (row.partition) }
                    } @else { "Partition " (row.partition) }
                }
                td {
                    @if row.is_offline { (badge(Tone::Bad, "offline")) }
                    @else if row.isr.len() < row.replicas.len() { (badge(Tone::Warning, &format!("in sync: only {}", list(&row.isr)))) }
                    @else { (badge(Tone::Good, "in sync")) }
                }
                td.number { (row.leader.map_or("–".into(), |leader| leader.to_string())) }
                td { (list(&row.replicas)) }
                @for offset in [row.first_offset, row.end_offset] { td.number { (offset.map_or("–".into(), count)) } }
                td.number { (row.size_bytes.map_or("–".into(), bytes)) }
            } } }))
            (links)
        }
    }
}
