//! The list of topics.

use crate::http::console::brokers;
use crate::http::console::html::chart::Unit;
use crate::http::console::html::form::Form;
use crate::http::console::html::layout::{Head, Section, Tone, badge, empty, live, name_filter};
use crate::http::console::html::table::{Column, Sort, paged, sorted_table};
use crate::http::console::html::text::{bytes, count, counted};
use crate::http::console::page::Page;
use crate::http::console::request::PageRequest;
use crate::http::error::HttpError;
use crate::http::history::History;
use crate::metadata::Topic;
use crate::partition::HostedTopics;
use crate::security::Resource;
use crate::types::{PartitionIndex, TopicPartition};
use maud::{Markup, html};
use serde::Serialize;
use std::collections::HashMap;

const COLUMNS: [Column; 8] = [
    Column::text("Topic").sorted_by("name"),
    Column::number("Partitions").sorted_by("partitions"),
    Column::number("Replicas").sorted_by("replicas"),
    Column::number("Records").sorted_by("records"),
    Column::number("Size").sorted_by("size"),
    Column::number("Written").sorted_by("written"),
    Column::number("Read").sorted_by("read"),
    Column::number("Own settings").sorted_by("settings"),
];

/// The key figures of a topic. Size and rates are those of the replicas on this broker.
#[derive(Serialize)]
pub(in crate::http::console) struct TopicRow {
    pub(in crate::http::console) name: String,
    pub(super) partitions: usize,
    pub(super) replication_factor: usize,
    /// Partitions without a leader, or with a replica that is not in sync.
    unhealthy_partitions: usize,
    /// Partitions with a replica on this broker that is online.
    pub(super) local_partitions: usize,
    is_compacted: bool,
    pub(super) records: i64,
    pub(in crate::http::console) size_bytes: u64,
    pub(in crate::http::console) records_per_second: f32,
    read_bytes_per_second: f32,
    /// The number of settings that override the broker's.
    own_settings: usize,
}

impl TopicRow {
    pub(in crate::http::console) fn new(topic: &Topic, hosted: &HostedTopics, history: &History) -> TopicRow {
        let (mut local_partitions, mut records, mut size_bytes) = (0, 0, 0);
        let mut is_compacted = topic.configs.get("cleanup.policy").is_some_and(|policy| policy.contains("compact"));
        for partition in hosted.topic(topic.name.as_str()).into_iter().flat_map(|topic| topic.online_partitions()) {
            let positions = partition.positions();
            local_partitions += 1;
            records += positions.high_watermark.offset.0 - positions.log_start.0;
            size_bytes += partition.size_bytes();
            is_compacted = is_compacted || partition.config().compaction.is_some();
        }
        let unhealthy = topic
            .partitions
            .iter()
            .filter(|partition| partition.leader.is_none() || partition.isr.len() < partition.replicas.len());
        let rates = history.topic_rate(&topic.name);
        TopicRow {
            name: topic.name.to_string(),
            partitions: topic.partitions.len(),
            replication_factor: topic.replication_factor(),
            unhealthy_partitions: unhealthy.count(),
            local_partitions,
            is_compacted,
            records,
            size_bytes,
            records_per_second: rates.records,
            read_bytes_per_second: rates.sent_bytes,
            own_settings: topic.configs.len(),
        }
    }

    /// A figure that this broker measures, or a dash if it has no replica.
    pub(in crate::http::console) fn if_local(&self, figure: String) -> String {
        if self.local_partitions == 0 { "–".into() } else { figure }
    }

    fn render(&self) -> Markup {
        let rate =
            |unit: Unit, rate: f32| html! { td.number.note[rate == 0.0] { (self.if_local(unit.format(rate.into()))) } };
        html! {
            tr {
                th scope="row" {
                    a href=(format!("topics/{}", self.name)) { (self.name) }
                    @if self.is_compacted { " " (badge(Tone::Neutral, "compacted")) }
                    @if self.unhealthy_partitions > 0 { " " (badge(Tone::Bad, &format!("{} unhealthy", count(self.unhealthy_partitions)))) }
                }
                td.number { (count(self.partitions)) }
                td.number { (self.replication_factor) }
                td.number { a href=(format!("topics/{}/messages", self.name)) title="Browse records" { (count(self.records)) } }
                td.number { (self.if_local(bytes(self.size_bytes))) }
                (rate(Unit::RecordsPerSecond, self.records_per_second))
                (rate(Unit::BytesPerSecond, self.read_bytes_per_second))
                td.number.note[self.own_settings == 0] { (self.own_settings) }
            }
        }
    }
}

/// Adds the records of the partitions without a replica on this broker. Blocks the calling thread.
pub(in crate::http::console) fn add_remote_records(request: &PageRequest, rows: &mut [TopicRow]) {
    let (image, partitions) = (request.services().image(), &request.services().partitions);
    let topics =
        rows.iter().filter(|row| row.local_partitions < row.partitions).filter_map(|row| image.topic(&row.name));
    let names = topics.flat_map(|topic| {
        let name = |index| TopicPartition { topic: topic.name.clone(), partition: PartitionIndex(index) };
        (0..).take(topic.partitions.len()).map(name)
    });
    let names = Vec::from_iter(names.filter(|name| partitions.find(name.topic.as_str(), name.partition).is_err()));
    let offsets = brokers::remote_offsets(request, &names);
    let mut records = HashMap::<&str, i64>::new();
    for (name, offsets) in &offsets {
        *records.entry(name.topic.as_str()).or_default() += offsets.end.0 - offsets.start.0;
    }
    rows.iter_mut().for_each(|row| row.records += records.get(row.name.as_str()).unwrap_or(&0));
}

/// Whether a topic belongs to the broker or to a tool, by the convention that such names start with an underscore.
pub(in crate::http::console) fn is_internal(topic: &str) -> bool {
    topic.starts_with('_')
}

/// The wanted topics that the viewer may see, ordered by name.
fn rows(request: &PageRequest, is_wanted: impl Fn(&str) -> bool) -> Vec<TopicRow> {
    let (image, hosted, history) =
        (request.services().image(), request.services().partitions.hosted(), request.running.history.lock());
    let wanted = image
        .topics()
        .filter(|topic| is_wanted(topic.name.as_str()) && request.may_describe(Resource::Topic(topic.name.as_str())));
    wanted.map(|topic| TopicRow::new(topic, &hosted, &history)).collect()
}

#[derive(Serialize)]
pub(super) struct Topics {
    topics: Vec<TopicRow>,
    /// The internal topics that are left out.
    hidden: usize,
}

pub(super) fn build(request: &PageRequest) -> Result<Topics, HttpError> {
    let mut topics = rows(request, request.name_filter());
    let all = topics.len();
    if !request.address.query.has("internal") && !is_internal(request.param("q").trim()) {
        topics.retain(|topic| !is_internal(&topic.name));
    }
    add_remote_records(request, &mut topics);
    let sort = Sort::new(&request.address, "name");
    sort.apply(&mut topics, |a, b| match sort.key {
        "partitions" => a.partitions.cmp(&b.partitions),
        "replicas" => a.replication_factor.cmp(&b.replication_factor),
        "records" => a.records.cmp(&b.records),
        "size" => a.size_bytes.cmp(&b.size_bytes),
        "written" => a.records_per_second.total_cmp(&b.records_per_second),
        "read" => a.read_bytes_per_second.total_cmp(&b.read_bytes_per_second),
        "settings" => a.own_settings.cmp(&b.own_settings),
        _ => a.name.cmp(&b.name),
    });
    Ok(Topics { hidden: all - topics.len(), topics })
}

impl Page for Topics {
    fn head(&self, _: &PageRequest) -> Head {
        Head::new(Section::Topics, "Topics")
    }

    fn render(&self, request: &PageRequest) -> Markup {
        let (address, may_write) = (&request.address, request.services().config.admin.may_write);
        let (rows, links) = paged(address, &self.topics);
        let internal = html! {
            label.check { input type="checkbox" name="internal" value="1" checked[address.query.has("internal")]; "Internal topics" }
        };
        let hint = html! { "There are no topics yet. Create one " @if may_write { "above." } @else { "with " code { "klamm topic create" } "." } };
        html! {
            div.toolbar { (name_filter(address, "topics", internal)) @if may_write { (create_form(request)) } }
            (live("list", html! {
                @if rows.is_empty() { (empty(address, "topic name", hint)) } @else {
                    (sorted_table("Topics", &COLUMNS, Some(Sort::new(address, "name")), html! { @for row in rows { (row.render()) } }))
                }
                (links)
                @if rows.iter().any(|row| row.local_partitions < row.partitions) {
                    p.note { "Sizes and rates count only the partitions on this broker." }
                }
                @if self.hidden > 0 { p.note { "Not shown: " (counted(self.hidden, "internal topic")) "." } }
            }))
        }
    }
}

fn create_form(request: &PageRequest) -> Markup {
    let form = Form::new(request, "create");
    let fields = html! {
        (form.field("name", "Name").class("wide").required().text())
        (form.field("partitions", "Partitions").hint("broker's default").text())
        (form.field("replicas", "Replicas").hint("broker's default").text())
        (form.field("settings", "Settings, one NAME=VALUE per line").hint("retention.ms=7d").class("whole code").area(3))
        button { "Create topic" }
    };
    form.panel("Create topic", form.post("topics", fields))
}
