//! The first page: what needs attention, key figures, charts, and the busiest topics and slowest groups.

pub(super) mod examination;
mod findings;

use super::groups::{self, GroupRow, Groups};
use super::html::chart::{Chart, Unit, charts};
use super::html::layout::{Head, Section, Tone, advice, badge, live, tile};
use super::html::table::{Column, table};
use super::html::text::{at_least, bytes, count};
use super::page::Page;
use super::reports::{self, Query, Report, Reports};
use super::request::PageRequest;
use super::topics::{self, TopicRow};
use crate::error::HttpError;
use crate::metadata::Topic;
use crate::security::Resource;
use crate::snapshot::Snapshot;
use crate::types::{Finding, Harm};
use maud::{Html, html};
use serde::Serialize;
use std::cmp::Reverse;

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
    /// The connections to all brokers.
    connections: usize,
    /// The free space of this broker.
    free_bytes: Option<u64>,
    /// The share of time in which the worker threads of this broker were busy.
    busy: f64,
    charts: Vec<Chart>,
    #[serde(skip)]
    lacks_brokers: bool,
}

pub(super) fn build(request: &PageRequest) -> Result<Overview, HttpError> {
    let query = Query { all_topics: true, overview: true, trends: true, ..Query::default() };
    let reports = Reports::from_all(request, &query);
    let mut snapshot = Snapshot::take(&request.running);
    let Groups { consumers, shared } = groups::all(request, std::mem::take(&mut snapshot.groups), |_| true);
    let idle = snapshot.other_groups.iter().filter(|group| request.may_describe(Resource::Group(group.id.as_str())));
    let group_count = consumers.len() + shared.len() + idle.count();
    snapshot.groups = consumers;
    let is_listed = |name: &str| !topics::is_internal(name) && request.may_describe(Resource::Topic(name));
    let listed: Vec<&Topic> =
        snapshot.image.topics().map(|topic| &**topic).filter(|topic| is_listed(topic.name.as_str())).collect();
    let mut lagging: Vec<_> =
        snapshot.groups.iter().map(|group| (group.records(None), group)).filter(|(lag, _)| *lag > 0).collect();
    lagging.sort_by_key(|(lag, _)| Reverse(*lag));
    let slowest: Vec<_> = lagging.iter().take(TOP).map(|(_, group)| (*group).clone()).collect();
    let mut slowest = groups::rows(request, &slowest, &reports);
    let shared = Vec::from_iter(groups::share_rows(request, &shared).into_iter().filter(|group| group.known_lag > 0));
    let lagging_groups = lagging.len() + shared.len();
    slowest.extend(shared);
    slowest.sort_by_key(|group| Reverse(group.known_lag));
    slowest.truncate(TOP);
    Ok(Overview {
        cluster_id: snapshot.image.cluster_id.to_string(),
        node_id: snapshot.node_id.0,
        findings: findings::find(request, &snapshot, &reports),
        topics: listed.len(),
        partitions: listed.iter().map(|topic| topic.partitions.len()).sum(),
        groups: group_count,
        lagging_groups,
        broker: request.may_describe(Resource::Cluster).then(|| load(request, &snapshot, &reports)),
        busiest_topics: busiest(request, listed, &reports),
        slowest_groups: slowest,
    })
}

fn busiest(request: &PageRequest, mut topics: Vec<&Topic>, reports: &Reports) -> Vec<TopicRow> {
    topics.sort_by_cached_key(|topic| {
        let shares = reports.all().filter_map(|report| report.topics.get(topic.name.as_str()));
        Reverse(shares.map(|figures| figures.rates.written_bytes).sum::<f32>() as u64)
    });
    topics.truncate(TOP);
    topics::rows(request, &topics, reports)
}

fn load(request: &PageRequest, snapshot: &Snapshot, reports: &Reports) -> Load {
    type Series = fn(&reports::Load) -> &Vec<u64>;
    let sum = |name, unit, series: Series| {
        let values = |report: &Report| series(&report.load).iter().map(|value| *value as f64).collect();
        reports.chart(name, unit, values, |a, b| a + b)
    };
    let slowest = |name, series: Series| {
        let values = |report: &Report| series(&report.load).iter().map(|micros| *micros as f64 / 1000.0).collect();
        reports.chart(name, Unit::Milliseconds, values, f64::max)
    };
    Load {
        connections: reports.all().map(|report| report.load.connections).sum(),
        free_bytes: snapshot.space.map(|space| request.services().partitions.within_limit(space).free_bytes),
        busy: request.running.history.lock().samples().back().map_or(0.0, |sample| sample.busy),
        charts: vec![
            sum("Records written", Unit::RecordsPerSecond, |load| &load.records),
            sum("Bytes written", Unit::BytesPerSecond, |load| &load.written_bytes),
            sum("Bytes read by consumers", Unit::BytesPerSecond, |load| &load.sent_bytes),
            slowest("Produce latency, p99", |load| &load.produce_micros),
            slowest("Fetch processing time, p99", |load| &load.fetch_micros),
        ],
        lacks_brokers: !reports.silent().is_empty(),
    }
}

impl Page for Overview {
    fn head(&self, _: &PageRequest) -> Head {
        Head::new(Section::Overview, "Overview")
    }

    fn render(&self, request: &PageRequest) -> Html {
        let node_id = request.services().config.node_id;
        let has_other_brokers = request.services().image().brokers.keys().any(|id| *id != node_id);
        let here = if has_other_brokers { " here" } else { "" };
        let heading = if has_other_brokers { "All brokers" } else { "This broker" };
        // A node that is only a controller knows no groups and gets no reports.
        let is_broker = request.services().broker.is_some();
        let lagging = format!("{} of {}", count(self.lagging_groups), count(self.groups));
        let charted = self.broker.as_ref().filter(|_| is_broker);
        html! {
            (live("findings", self.render_findings(request)))
            (live("figures", html! {
                dl.tiles {
                    (tile("Topics", count(self.topics)))
                    (tile("Partitions", count(self.partitions)))
                    (tile("Groups with lag", if is_broker { lagging.as_str() } else { "unknown" }))
                    @if let Some(load) = &self.broker {
                        (tile("Connections", at_least(count(load.connections), load.lacks_brokers)))
                        (tile(&format!("Free disk space{here}"), load.free_bytes.map_or("unknown".into(), bytes)))
                        (tile(&format!("Workers busy{here}"), format!("{:.0} %", load.busy * 100.0)))
                    }
                }
            }))
            @if let Some(load) = charted { (live("charts", charts(&request.address, heading, &load.charts))) }
            (live("top", html! {
                div.halves {
                    div { h2 { "Busiest topics" } (self.render_topics(request)) }
                    div {
                        h2 { "Groups with the largest lag" }
                        @if !is_broker { p.empty { "Open this page on a broker to see groups." } }
                        @else if self.slowest_groups.is_empty() { p.empty { "No group has unread records." } }
                        @else { (groups::table(&self.slowest_groups, None)) }
                    }
                }
            }))
        }
    }
}

impl Overview {
    fn render_findings(&self, request: &PageRequest) -> Html {
        let harm = |harm| match harm {
            Harm::Outage => badge(Tone::Bad, "Outage"),
            Harm::Risk => badge(Tone::Warning, "Risk"),
            Harm::Delay => badge(Tone::Warning, "Delay"),
            Harm::Notice => badge(Tone::Neutral, "Notice"),
        };
        html! {
            @if self.findings.is_empty() {
                @if self.broker.is_none() { p.note { "The cluster's health is hidden: it needs the permission Describe on the cluster." } }
                @else if request.failed_brokers.lock().is_empty() { p.well { "Nothing needs attention." } }
            } @else {
                ol.findings aria-label="What needs attention" { @for finding in &self.findings { li {
                    (harm(finding.harm))
                    div {
                        p.what { @match &finding.link { Some(link) => a href=(link) { (finding.problem) }, None => (finding.problem) } }
                        @if !finding.next_step.is_empty() { p.note { (advice(&finding.next_step)) } }
                    }
                } } }
            }
        }
    }

    fn render_topics(&self, request: &PageRequest) -> Html {
        const COLUMNS: [Column; 3] = [Column::text("Topic"), Column::number("Written"), Column::number("Size")];
        html! {
            @if self.busiest_topics.is_empty() {
                p.empty {
                    "There are no " a href="topics" { "topics" }
                    @if request.viewer.is_limited() { " that your ACLs let you describe." } @else { " yet." }
                }
            } @else {
                (table("Busiest topics", &COLUMNS, html! { @for topic in &self.busiest_topics { tr {
                    th scope="row" { a href=(format!("topics/{}", topic.name)) { (topic.name) } }
                    td.number { (topic.written()) }
                    td.number { (topic.size()) }
                } } }))
            }
        }
    }
}
