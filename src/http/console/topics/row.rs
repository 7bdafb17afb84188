//! A topic's row in a table, with the figures of the whole cluster.
//!
//! Invariant: a sum that lacks a partition or a broker is shown as a lower bound.

use crate::console::brokers;
use crate::console::html::chart::Unit;
use crate::console::html::layout::{Tone, badge};
use crate::console::html::text::{at_least, bytes, count};
use crate::console::reports::{Reports, TopicFigures};
use crate::console::request::PageRequest;
use crate::metadata::Topic;
use crate::partition::HostedTopics;
use crate::types::{BrokerId, PartitionIndex, TopicPartition};
use maud::{Html, html};
use serde::Serialize;
use std::collections::HashMap;

/// The key figures of a topic.
#[derive(Serialize)]
pub(in crate::console) struct TopicRow {
    pub(in crate::console) name: String,
    pub(super) partitions: usize,
    pub(super) replication_factor: usize,
    /// Partitions without a leader, or with a replica that is not in sync.
    unhealthy_partitions: usize,
    /// Partitions without a leader, or whose leader cannot open its log.
    offline_partitions: usize,
    #[serde(skip)]
    under_replicated_partitions: usize,
    /// Partitions with a replica on this broker that is online.
    local_partitions: usize,
    is_compacted: bool,
    pub(super) records: i64,
    /// The partitions in `records`.
    counted_partitions: usize,
    /// The size of the leaders' replicas.
    pub(super) size_bytes: u64,
    /// The partitions in `size_bytes`.
    sized_partitions: usize,
    pub(super) records_per_second: f32,
    pub(super) read_bytes_per_second: f32,
    /// The brokers with replicas that the rates lack.
    missing_brokers: Vec<i32>,
    /// The number of settings that override the broker's.
    pub(super) own_settings: usize,
}

/// The rows of these topics, in the same order. Blocks the calling thread.
pub(in crate::console) fn rows(request: &PageRequest, topics: &[&Topic], reports: &Reports) -> Vec<TopicRow> {
    let hosted = request.services().partitions.hosted();
    let mut rows: Vec<TopicRow> = topics.iter().map(|topic| TopicRow::new(topic, &hosted, reports)).collect();
    // If a leader has sent no report, the records are counted in a replica on this broker, or else by a request for offsets.
    let mut remote = HashMap::new();
    for (at, topic) in topics.iter().enumerate() {
        let partitions = (0..).map(PartitionIndex).zip(&topic.partitions);
        for (index, _) in partitions.filter(|(_, found)| found.leader.and_then(|id| reports.get(id.0)).is_none()) {
            match hosted.topic(topic.name.as_str()).and_then(|replicas| replicas.partition(index).ok()) {
                Some(replica) => {
                    let positions = replica.positions();
                    rows[at].add_records(positions.high_watermark.offset.0 - positions.log_start.0);
                }
                None => {
                    remote.insert(TopicPartition { topic: topic.name.clone(), partition: index }, at);
                }
            }
        }
    }
    for (name, offsets) in brokers::remote_offsets(request, remote.keys()) {
        rows[remote[&name]].add_records(offsets.end.0 - offsets.start.0);
    }
    rows
}

impl TopicRow {
    fn new(topic: &Topic, hosted: &HostedTopics, reports: &Reports) -> TopicRow {
        let name = topic.name.as_str();
        let led = topic.partitions.iter().filter(|partition| partition.leader.is_some());
        let leaderless = topic.partitions.len() - led.clone().count();
        let under_replicated = led.filter(|partition| partition.isr.len() < partition.replicas.len()).count();
        let has_replica =
            |broker: &i32| topic.partitions.iter().any(|found| found.replicas.contains(&BrokerId(*broker)));
        let other_sizes = reports.other_sizes(name);
        let mut row = TopicRow {
            name: name.to_owned(),
            partitions: topic.partitions.len(),
            replication_factor: topic.replication_factor(),
            unhealthy_partitions: leaderless + under_replicated,
            offline_partitions: leaderless,
            under_replicated_partitions: under_replicated,
            local_partitions: hosted.topic(name).map_or(0, |replicas| replicas.online_partitions().count()),
            is_compacted: topic.configs.get("cleanup.policy").is_some_and(|policy| policy.contains("compact")),
            records: 0,
            counted_partitions: 0,
            size_bytes: other_sizes.map_or(0, |sizes| sizes.values().sum()),
            sized_partitions: other_sizes.map_or(0, |sizes| sizes.len()),
            records_per_second: 0.0,
            read_bytes_per_second: 0.0,
            missing_brokers: reports.silent().iter().copied().filter(has_replica).collect(),
            own_settings: topic.configs.len(),
        };
        reports.all().filter_map(|report| report.topics.get(name)).for_each(|figures| row.add(figures));
        row
    }

    fn add(&mut self, figures: &TopicFigures) {
        self.offline_partitions += figures.offline;
        self.is_compacted |= figures.is_compacted;
        self.records += figures.records;
        self.counted_partitions += figures.online;
        self.size_bytes += figures.size_bytes;
        self.sized_partitions += figures.online;
        self.records_per_second += figures.rates.records;
        self.read_bytes_per_second += figures.rates.sent_bytes;
    }

    fn add_records(&mut self, records: i64) {
        self.records += records;
        self.counted_partitions += 1;
    }

    pub(super) fn record_count(&self) -> String {
        self.sum_over_partitions(count(self.records), self.counted_partitions)
    }

    pub(in crate::console) fn size(&self) -> String {
        self.sum_over_partitions(bytes(self.size_bytes), self.sized_partitions)
    }

    pub(in crate::console) fn written(&self) -> String {
        self.rate(Unit::RecordsPerSecond, self.records_per_second)
    }

    fn sum_over_partitions(&self, sum: String, included: usize) -> String {
        if included == 0 { "–".into() } else { at_least(sum, included < self.partitions) }
    }

    fn rate(&self, unit: Unit, rate: f32) -> String {
        let is_partial = !self.missing_brokers.is_empty();
        if is_partial && rate == 0.0 { "–".into() } else { at_least(unit.format(rate.into()), is_partial) }
    }

    pub(super) fn render(&self) -> Html {
        let rate = |unit: Unit, rate: f32| html! { td.number.note[rate == 0.0] { (self.rate(unit, rate)) } };
        let partitions = |tone: Tone, number: usize, state: &str| {
            html! { @if number > 0 { " " (badge(tone, &format!("{} {state}", count(number)))) } }
        };
        html! {
            tr {
                th scope="row" {
                    a href=(format!("topics/{}", self.name)) { (self.name) }
                    @if self.is_compacted { " " (badge(Tone::Neutral, "compacted")) }
                    (partitions(Tone::Bad, self.offline_partitions, "offline"))
                    (partitions(Tone::Warning, self.under_replicated_partitions, "under-replicated"))
                }
                td.number { (count(self.partitions)) }
                td.number { (self.replication_factor) }
                td.number { a href=(format!("topics/{}/messages", self.name)) title="Browse records" { (self.record_count()) } }
                td.number { (self.size()) }
                (rate(Unit::RecordsPerSecond, self.records_per_second))
                (rate(Unit::BytesPerSecond, self.read_bytes_per_second))
                td.number.note[self.own_settings == 0] { (self.own_settings) }
            }
        }
    }
}
