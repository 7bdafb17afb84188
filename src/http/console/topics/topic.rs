//! The overview of a topic: its traffic, groups, clients and partitions.

use super::contract::ContractSection;
use super::row::{TopicRow, rows};
use super::{find, head};
use crate::console::groups::{self, GroupRow, Groups};
use crate::console::html::chart::{Chart, Unit, charts};
use crate::console::html::layout::{Head, Precision, Tone, badge, live, moment, tile};
use crate::console::html::table::{Column, first, paged, table};
use crate::console::html::text::duration;
use crate::console::html::text::{bytes, count, list, name};
use crate::console::page::Page;
use crate::console::partition::AnyPartition;
use crate::console::reports::{Query, Report, Reports, TopicClient, TopicProducer};
use crate::console::request::PageRequest;
use crate::error::HttpError;
use crate::history::TopicRates;
use crate::metadata::Topic;
use crate::security::{Operation, Resource};
use crate::types::TimestampMs;
use maud::{Html, html};
use serde::Serialize;
use std::collections::{HashMap, HashSet};
use std::time::Duration;

#[derive(Serialize)]
pub(super) struct TopicPage {
    topic: TopicRow,
    id: String,
    created_ms: i64,
    /// How far back it reaches, if `max_size` has shortened it.
    reach_seconds: Option<u64>,
    charts: Vec<Chart>,
    contract: Option<ContractSection>,
    groups: Vec<GroupRow>,
    /// `None` for a viewer who may not describe the cluster.
    clients: Option<Vec<TopicClient>>,
    /// The same holds for the producers of the last day.
    producers: Option<Vec<TopicProducer>>,
    partitions: Vec<PartitionRow>,
}

/// A partition. Its offsets and its size are `None` if it is offline, or if its leader does not respond.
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
    let reports = Reports::from_all(request, &Query { topic: Some(name.into()), trends: true, ..Query::default() });
    let Groups { consumers, shared } = groups::for_topic(request, &topic.name);
    let mut groups = groups::rows(request, &consumers, &reports);
    groups.extend(groups::share_rows(request, &shared));
    groups.sort_by_key(|group| std::cmp::Reverse(group.known_lag));
    let chart = |name, unit, value: fn(&TopicRates) -> f32| {
        let series = |report: &Report| report.topic.rates.iter().map(value).map(f64::from).collect();
        reports.chart(name, unit, series, |a, b| a + b)
    };
    Ok(TopicPage {
        topic: rows(request, &[&*topic], &reports).remove(0),
        id: topic.id.to_string(),
        created_ms: topic.created_at.0,
        reach_seconds: reports.all().filter_map(|report| report.topic.reach_seconds).min(),
        charts: vec![
            chart("Records written", Unit::RecordsPerSecond, |rates| rates.records),
            chart("Bytes written", Unit::BytesPerSecond, |rates| rates.written_bytes),
            chart("Bytes read by consumers", Unit::BytesPerSecond, |rates| rates.sent_bytes),
        ],
        contract: ContractSection::build(request, &topic, &reports),
        groups,
        clients: request.may_describe(Resource::Cluster).then(|| clients(&reports)),
        producers: request.may_describe(Resource::Cluster).then(|| producers(&reports)),
        partitions: partitions(request, &topic, &reports),
    })
}

/// The busiest first.
fn clients(reports: &Reports) -> Vec<TopicClient> {
    let mut rows: Vec<TopicClient> = reports.all().flat_map(|report| &report.topic.clients).cloned().collect();
    rows.sort_by_key(|row| std::cmp::Reverse(row.bytes_per_second));
    rows
}

/// The latest first, and each once, even if it writes to several brokers.
fn producers(reports: &Reports) -> Vec<TopicProducer> {
    let mut rows: Vec<TopicProducer> = reports.all().flat_map(|report| &report.topic.producers).cloned().collect();
    rows.sort_by_key(|row| std::cmp::Reverse(row.written_ms));
    let mut seen = HashSet::new();
    rows.retain(|row| seen.insert((row.client_id.clone(), row.user.clone(), row.address.clone())));
    rows
}

fn partitions(request: &PageRequest, topic: &Topic, reports: &Reports) -> Vec<PartitionRow> {
    let offsets: HashMap<i32, _> = AnyPartition::for_topic(request, topic)
        .iter()
        .map(|partition| (partition.index(), partition.offsets()))
        .collect();
    let rows = (0..).zip(&topic.partitions).map(|(index, registration)| {
        let report = registration.leader.and_then(|leader| reports.get(leader.0));
        let reported = report.and_then(|report| report.topic.sizes.get(&index)).copied();
        let other_size = || reports.other_sizes(topic.name.as_str())?.get(&index).copied();
        PartitionRow {
            partition: index,
            leader: registration.leader.map(|id| id.0),
            replicas: registration.replicas.iter().map(|id| id.0).collect(),
            isr: registration.isr.iter().map(|id| id.0).collect(),
            is_offline: registration.leader.is_none() || reported == Some(None),
            first_offset: offsets.get(&index).map(|offsets| offsets.start.0),
            end_offset: offsets.get(&index).map(|offsets| offsets.end.0),
            size_bytes: reported.flatten().or_else(other_size),
        }
    });
    rows.collect()
}

impl Page for TopicPage {
    fn head(&self, request: &PageRequest) -> Head {
        head(request, &self.topic.name, "Overview")
    }

    fn render(&self, request: &PageRequest) -> Html {
        html! {
            (live("figures", html! {
                dl.tiles {
                    (tile("Partitions", count(self.topic.partitions)))
                    (tile("Replicas", self.topic.replication_factor))
                    (tile("Records", self.topic.record_count()))
                    (tile("Size", self.topic.size()))
                    @if let Some(seconds) = self.reach_seconds {
                        (tile("Shortened by max_size to", duration(Duration::from_secs(seconds))))
                    }
                    (tile("Created", moment(TimestampMs(self.created_ms), Precision::Minute)))
                }
            }))
            (live("charts", charts(&request.address, "Traffic", &self.charts)))
            @if let Some(contract) = &self.contract { (live("contract", contract.render(request))) }
            (live("groups", html! {
                h2 { "Groups" }
                @if self.groups.is_empty() { p.empty { "No group has committed an offset for this topic." } } @else {
                    @let (groups, more) = first(&self.groups);
                    (groups::table(groups, None)) (more)
                }
            }))
            @if let Some(clients) = &self.clients { (live("clients", render_clients(clients))) }
            @if let Some(producers) = &self.producers { (live("producers", render_producers(producers))) }
            (live("partitions", self.render_partitions(request)))
        }
    }
}

fn render_clients(clients: &[TopicClient]) -> Html {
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

fn render_producers(producers: &[TopicProducer]) -> Html {
    const COLUMNS: [Column; 5] = [
        Column::text("Client ID"),
        Column::text("User"),
        Column::text("Address"),
        Column::text("Software"),
        Column::text("Last write"),
    ];
    let (rows, more) = first(producers);
    html! {
        h2 { "Last producers" }
        @if rows.is_empty() { p.empty { "None in the last day, or since the brokers started." } } @else {
            (table("Last producers", &COLUMNS, html! { @for row in rows { tr {
                th scope="row" { (name(&row.client_id)) }
                td.name { @match &row.user { Some(user) => (name(user)), None => span.note { "anonymous" } } }
                td { (row.address) }
                td.name { (row.software.as_deref().unwrap_or("–")) }
                td { (moment(TimestampMs(row.written_ms), Precision::Minute)) }
            } } }))
            (more)
        }
    }
}

impl TopicPage {
    fn render_partitions(&self, request: &PageRequest) -> Html {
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
