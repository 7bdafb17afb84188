//! The first page: what needs attention, key figures, charts, and the busiest topics and slowest groups.

pub(super) mod cluster_findings;
mod finding;
mod findings;

use super::error::HttpError;
use super::groups::{self, GroupRow, Groups};
use super::html::chart::{Chart, Unit, charts};
use super::html::layout::{Head, Section, Tone, badge, live, tile};
use super::html::table::{Column, table};
use super::html::text::{bytes, count};
use super::page::Page;
use super::request::PageRequest;
use super::topics::{self, TopicRow};
use crate::http::history::Sample;
use crate::http::snapshot::Snapshot;
use crate::metadata::Topic;
use crate::security::Resource;
use finding::{Finding, Harm};
use maud::{Markup, html};
use serde::Serialize;
use std::cmp::Reverse;
use std::time::Duration;

/// Topics and groups on the page.
const TOP: usize = 5;

#[derive(Serialize)]
pub(super) struct Overview {
    cluster_id: String,
    node_id: i32,
    findings: Vec<Finding>,
    /// Without internal ones.
    topics: usize,
    partitions: usize,
    groups: usize,
    lagging_groups: usize,
    /// `None` for a viewer who may not describe the cluster.
    broker: Option<Load>,
    busiest_topics: Vec<TopicRow>,
    slowest_groups: Vec<GroupRow>,
}

#[derive(Serialize)]
struct Load {
    connections: usize,
    free_bytes: Option<u64>,
    /// The share of time in which the worker threads were busy.
    busy: f64,
    charts: Vec<Chart>,
}

pub(super) fn build(request: &PageRequest) -> Result<Overview, HttpError> {
    let mut snapshot = Snapshot::take(&request.running);
    let Groups { consumers, shared } = groups::all(request, std::mem::take(&mut snapshot.groups), |_| true);
    let group_count = consumers.len() + shared.len();
    snapshot.groups = consumers;
    let is_listed = |name: &str| !topics::is_internal(name) && request.may_describe(Resource::Topic(name));
    let listed: Vec<&Topic> =
        snapshot.image.topics().map(|topic| &**topic).filter(|topic| is_listed(topic.name.as_str())).collect();
    let mut lagging: Vec<_> =
        snapshot.groups.iter().map(|group| (group.records(None), group)).filter(|(lag, _)| *lag > 0).collect();
    lagging.sort_by_key(|(lag, _)| Reverse(*lag));
    let slowest: Vec<_> = lagging.iter().take(TOP).map(|(_, group)| (*group).clone()).collect();
    let mut slowest = groups::rows(request, &slowest);
    let shared = Vec::from_iter(groups::share_rows(request, &shared).into_iter().filter(|group| group.lag > 0));
    let lagging_groups = lagging.len() + shared.len();
    slowest.extend(shared);
    slowest.sort_by_key(|group| Reverse(group.lag));
    slowest.truncate(TOP);
    Ok(Overview {
        cluster_id: snapshot.image.cluster_id.to_string(),
        node_id: snapshot.node_id.0,
        findings: findings::find(request, &snapshot),
        topics: listed.len(),
        partitions: listed.iter().map(|topic| topic.partitions.len()).sum(),
        groups: group_count,
        lagging_groups,
        broker: request.may_describe(Resource::Cluster).then(|| load(request, &snapshot)),
        busiest_topics: busiest(request, listed),
        slowest_groups: slowest,
    })
}

fn busiest(request: &PageRequest, mut topics: Vec<&Topic>) -> Vec<TopicRow> {
    let (hosted, history) = (request.services().partitions.hosted(), request.running.history.lock());
    topics.sort_by_cached_key(|topic| Reverse(history.topic_rate(&topic.name).written_bytes as u64));
    let mut rows = Vec::from_iter(topics.iter().take(TOP).map(|topic| TopicRow::new(topic, &hosted, &history)));
    drop(history);
    topics::add_remote_records(request, &mut rows);
    rows
}

fn load(request: &PageRequest, snapshot: &Snapshot) -> Load {
    fn milliseconds(time: Option<Duration>) -> f64 {
        time.map_or(0.0, |time| time.as_secs_f64() * 1000.0)
    }
    let history = request.running.history.lock();
    let chart = |name, unit, value: fn(&Sample) -> f64| {
        Chart::new(name, unit, history.sampled_at(), history.samples().iter().map(value))
    };
    Load {
        connections: request.running.context.server.clients().len(),
        free_bytes: snapshot.space.map(|space| space.free_bytes),
        busy: history.samples().back().map_or(0.0, |sample| sample.busy),
        charts: vec![
            chart("Records written", Unit::RecordsPerSecond, |sample| sample.rate.records() as f64),
            chart("Bytes written", Unit::BytesPerSecond, |sample| sample.rate.written_bytes() as f64),
            chart("Bytes read by consumers", Unit::BytesPerSecond, |sample| sample.rate.sent_bytes() as f64),
            chart("Produce processing time, p99", Unit::Milliseconds, |sample| milliseconds(sample.produce_time)),
            chart("Fetch processing time, p99", Unit::Milliseconds, |sample| milliseconds(sample.fetch_time)),
        ],
    }
}

impl Page for Overview {
    fn head(&self, _: &PageRequest) -> Head {
        Head::new(Section::Overview, "Overview")
    }

    fn render(&self, request: &PageRequest) -> Markup {
        html! {
            (live("findings", self.render_findings(request)))
            (live("figures", html! {
                dl.tiles {
                    (tile("Topics", count(self.topics)))
                    (tile("Partitions", count(self.partitions)))
                    (tile("Groups with lag", format!("{} of {}", count(self.lagging_groups), count(self.groups))))
                    @if let Some(load) = &self.broker {
                        (tile("Connections", count(load.connections)))
                        (tile("Free disk space", load.free_bytes.map_or("unknown".into(), bytes)))
                        (tile("Workers busy", format!("{:.0} %", load.busy * 100.0)))
                    }
                }
            }))
            @if let Some(load) = &self.broker { (live("charts", charts(&request.address, "This broker", &load.charts))) }
            (live("top", html! {
                div.halves {
                    div { h2 { "Busiest topics" } (self.render_topics()) }
                    div {
                        h2 { "Groups with the largest lag" }
                        @if self.slowest_groups.is_empty() { p.empty { "No group has unread records." } }
                        @else { (groups::table(&self.slowest_groups, None)) }
                    }
                }
            }))
        }
    }
}

impl Overview {
    fn render_findings(&self, request: &PageRequest) -> Markup {
        let harm = |harm| match harm {
            Harm::Outage => badge(Tone::Bad, "Outage"),
            Harm::Risk => badge(Tone::Warning, "Risk"),
            Harm::Delay => badge(Tone::Warning, "Delay"),
            Harm::Notice => badge(Tone::Neutral, "Notice"),
        };
        html! {
            @if self.findings.is_empty() {
                @if request.failed_brokers.lock().is_empty() { p.well { "Nothing needs attention." } }
            } @else {
                ol.findings aria-label="What needs attention" { @for finding in &self.findings { li {
                    (harm(finding.harm))
                    div {
                        p.what { @match &finding.link { Some(link) => a href=(link) { (finding.problem) }, None => (finding.problem) } }
                        p.note { (finding.next_step) }
                    }
                } } }
            }
        }
    }

    fn render_topics(&self) -> Markup {
        const COLUMNS: [Column; 3] = [Column::text("Topic"), Column::number("Written"), Column::number("Size")];
        html! {
            @if self.busiest_topics.is_empty() { p.empty { "There are no " a href="topics" { "topics" } " yet." } } @else {
                (table("Busiest topics", &COLUMNS, html! { @for topic in &self.busiest_topics { tr {
                    th scope="row" { a href=(format!("topics/{}", topic.name)) { (topic.name) } }
                    td.number { (topic.if_local(Unit::RecordsPerSecond.format(topic.records_per_second.into()))) }
                    td.number { (topic.if_local(bytes(topic.size_bytes))) }
                } } }))
            }
        }
    }
}
