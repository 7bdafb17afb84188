//! The page of a group: its members, its lag and the likely cause.
//!
//! Each part of the page is a field of [`GroupPage`] with a function that renders it.

use super::lookup::{FoundGroup, find};
use super::remarks;
use super::row::{GroupRow, behind, rows};
use super::share_group::{self, SharePage};
use super::tasks::{self, TaskRow};
use crate::client::admin::{Group, GroupLag, Member, PartitionLag};
use crate::client_metrics::ClientReport;
use crate::console::html::chart::{Chart, Unit, charts};
use crate::console::html::form::{Form, hidden};
use crate::console::html::layout::{Head, Section, live, tile};
use crate::console::html::table::{Column, first, paged, table};
use crate::console::html::text::{count, name};
use crate::console::page::Page;
use crate::console::reports::{Query, Report, Reports};
use crate::console::request::PageRequest;
use crate::console::{brokers, client_metrics};
use crate::error::HttpError;
use crate::security::{Operation, Resource};
use crate::tools::diagnosis::{Facts, Remark, diagnose};
use crate::tools::losses;
use crate::types::{GroupKind, TimestampMs, TopicPartition};
use crate::wire::dead_letter_headers::REDRIVE_GROUP;
use maud::{Html, html};
use serde::Serialize;
use std::collections::{BTreeSet, HashMap};

/// The modes of a reset, which are those of `kafka-consumer-groups --reset-offsets`.
const MODES: [(&str, &str); 6] = [
    ("earliest", "the first offset"),
    ("latest", "the end offset"),
    ("time", "a time"),
    ("offset", "an offset"),
    ("shift", "the current offset plus a number"),
    ("current", "the current offset"),
];

#[derive(Serialize)]
pub(super) struct GroupPage {
    group: GroupRow,
    coordinator: i32,
    assignor: String,
    diagnosis: String,
    #[serde(serialize_with = "remarks::list")]
    remarks: Vec<Remark>,
    /// Empty if the coordinator does not report the history of the lag.
    charts: Vec<Chart>,
    members: Vec<MemberRow>,
    /// What the members report about themselves.
    reporting: Vec<ClientReport>,
    /// The largest lag first.
    partitions: Vec<PartitionRow>,
    /// Only for a streams group.
    #[serde(skip_serializing_if = "Option::is_none")]
    tasks: Option<Vec<TaskRow>>,
}

#[derive(Serialize)]
struct MemberRow {
    id: String,
    client_id: String,
    instance_id: Option<String>,
    address: String,
    software: Option<String>,
    partitions: usize,
}

#[derive(Serialize)]
struct PartitionRow {
    topic: String,
    partition: i32,
    /// `None` if the member has not committed. The lag then counts from the first offset.
    committed_offset: Option<i64>,
    /// `None`, like the lag, if the partition is offline.
    end_offset: Option<i64>,
    lag: Option<i64>,
    lag_seconds: Option<f64>,
    /// The client ID of the member to which the partition is assigned.
    client_id: Option<String>,
}

/// The page of a group of any kind.
#[derive(Serialize)]
#[serde(untagged)]
pub(super) enum AnyGroup {
    Consumers(GroupPage),
    Share(SharePage),
}

pub(super) fn build(request: &PageRequest) -> Result<AnyGroup, HttpError> {
    let found = find(request)?;
    Ok(match found.group.kind {
        GroupKind::Classic | GroupKind::Consumer | GroupKind::Streams => {
            AnyGroup::Consumers(build_for_consumers(request, found))
        }
        GroupKind::Share => AnyGroup::Share(share_group::build(request, &found.group, &found.lag)),
    })
}

impl Page for AnyGroup {
    fn head(&self, request: &PageRequest) -> Head {
        match self {
            AnyGroup::Consumers(page) => page.head(request),
            AnyGroup::Share(page) => page.head(request),
        }
    }

    fn render(&self, request: &PageRequest) -> Html {
        let (content, id) = match self {
            AnyGroup::Consumers(page) => (page.render(request), &page.group.id),
            AnyGroup::Share(page) => (page.render(request), &page.group.id),
        };
        html! { (content) (delete_form(request, id)) }
    }
}

fn build_for_consumers(request: &PageRequest, found: FoundGroup) -> GroupPage {
    let FoundGroup { group: described, mut lag, coordinator, hides_topics } = found;
    confirm_ends(request, &mut lag);
    let query = Query {
        group: Some(lag.id.to_string()),
        trends: true,
        addresses: described.members.iter().map(|member| member.address.clone()).collect(),
        ..Query::default()
    };
    let reports = Reports::from_brokers(request, [coordinator], &query);
    // The history has the lag in all topics.
    let report = reports.get(coordinator).filter(|_| !hides_topics);
    let chart = |report: &Report| {
        let values = report.lags.iter().map(|lag| *lag as f64);
        Chart::new("Unread records", Unit::Records, TimestampMs(report.sampled_at_ms), values)
    };
    let reporting = client_metrics::of_members(request, &described.members);
    let is_visible = |resource: Resource<'_>| request.may_describe(resource);
    let row = rows(request, std::slice::from_ref(&lag), &reports).remove(0);
    let remarks = diagnose(&Facts {
        is_growing: report.is_some() && row.is_growing,
        client_report: explain_lag(&described, &lag, &reporting),
        ..request.wait(Facts::gather(&request.admin, &described, &lag, &is_visible))
    });
    GroupPage {
        coordinator,
        group: GroupRow { has_alarm: remarks.iter().any(Remark::is_alarm), ..row },
        diagnosis: remarks::text(&remarks),
        remarks,
        reporting,
        charts: report.map(chart).into_iter().collect(),
        members: members(&described.members, report),
        partitions: partitions(request, &lag.partitions, &owners(&described.members)),
        tasks: (described.kind == GroupKind::Streams).then(|| tasks::rows(&described, &lag)),
        assignor: described.assignor,
    }
}

/// What the members that have unread records report about themselves.
fn explain_lag(group: &Group, lag: &GroupLag, reporting: &[ClientReport]) -> Option<String> {
    let owned = owners(&group.members);
    // A member that waits for records in a long poll reports the same as one that is stuck.
    let unread_in = lag.partitions.iter().filter(|lag| lag.records() > Some(0));
    let behind: BTreeSet<&str> = unread_in.filter_map(|lag| Some(&*owned.get(&lag.partition)?.client_id)).collect();
    let reporting: Vec<ClientReport> =
        reporting.iter().filter(|client| behind.contains(&*client.client_id)).cloned().collect();
    client_metrics::explain_lag(&reporting)
}

/// Asks the leaders for the ends of the partitions in which a group seems to be beyond the end. That of a follower on this broker may trail.
fn confirm_ends(request: &PageRequest, group: &mut GroupLag) {
    let node_id = request.services().config.node_id.0;
    let is_doubtful = |lag: &&mut PartitionLag| {
        lag.end.is_some()
            && lag.committed > lag.end
            && brokers::leader(request, lag.partition.topic.as_str(), lag.partition.partition) != Some(node_id)
    };
    let doubtful: Vec<&mut PartitionLag> = group.partitions.iter_mut().filter(is_doubtful).collect();
    let offsets = brokers::remote_offsets(request, doubtful.iter().map(|lag| &lag.partition));
    for lag in doubtful {
        lag.end = offsets.get(&lag.partition).map(|offsets| offsets.end);
    }
}

/// The member to which each partition is assigned.
fn owners(members: &[Member]) -> HashMap<&TopicPartition, &Member> {
    members.iter().flat_map(|member| member.partitions.iter().map(move |partition| (partition, member))).collect()
}

fn members(members: &[Member], coordinator: Option<&Report>) -> Vec<MemberRow> {
    let row = |member: &Member| MemberRow {
        id: member.id.clone(),
        client_id: member.client_id.clone(),
        instance_id: member.instance_id.clone(),
        address: member.address.clone(),
        software: coordinator.and_then(|report| report.software.get(&member.address)).cloned(),
        partitions: member.partitions.len(),
    };
    members.iter().map(row).collect()
}

fn partitions(
    request: &PageRequest,
    lags: &[PartitionLag],
    owners: &HashMap<&TopicPartition, &Member>,
) -> Vec<PartitionRow> {
    let now = request.now();
    let row = |lag: &PartitionLag| PartitionRow {
        topic: lag.partition.topic.to_string(),
        partition: lag.partition.partition.0,
        committed_offset: lag.committed.map(|offset| offset.0),
        end_offset: lag.end.map(|end| end.0),
        lag: lag.records(),
        lag_seconds: lag.time(now).map(|time| time.as_secs_f64()),
        client_id: owners.get(&lag.partition).map(|member| member.client_id.to_string()),
    };
    let mut rows: Vec<PartitionRow> = lags.iter().map(row).collect();
    rows.sort_by_key(|row| std::cmp::Reverse(row.lag));
    rows
}

impl Page for GroupPage {
    fn head(&self, _: &PageRequest) -> Head {
        Head::new(Section::Groups, name(&self.group.id))
    }

    fn render(&self, request: &PageRequest) -> Html {
        html! {
            (live("figures", html! {
                (remarks::render(&self.remarks))
                dl.tiles {
                    (tile("State", self.group.condition()))
                    (tile("Members", count(self.group.members)))
                    (tile("Unread records", self.group.unread()))
                    (tile("Behind", behind(self.group.lag_seconds)))
                    (tile("Assignor", if self.assignor.is_empty() { "–" } else { self.assignor.as_str() }))
                }
            }))
            @if !self.charts.is_empty() { (live("charts", charts(&request.address, "Lag", &self.charts))) }
            @if let Some(rows) = &self.tasks { (live("tasks", tasks::render(rows))) }
            (live("partitions", self.render_partitions(request)))
            (live("members", html! {
                (self.render_members())
                @if !self.reporting.is_empty() { h2 { "Metrics of the members" } (client_metrics::render_list(&self.reporting)) }
            }))
            (self.reset_form(request))
        }
    }
}

impl GroupPage {
    fn render_partitions(&self, request: &PageRequest) -> Html {
        const COLUMNS: [Column; 7] = [
            Column::text("Topic"),
            Column::number("Partition"),
            Column::number("Committed offset"),
            Column::number("End offset"),
            Column::number("Unread records"),
            Column::number("Behind"),
            Column::text("Assigned to"),
        ];
        let (rows, links) = paged(&request.address, &self.partitions);
        html! {
            h2 { "Partitions" }
            @if rows.is_empty() { p.empty { "The group has not committed any offset." } } @else {
                (table("Partitions", &COLUMNS, html! { @for row in rows { tr {
                    th scope="row" { a href=(format!("topics/{}", row.topic)) { (row.topic) } }
                    td.number { (row.partition) }
                    td.number {
                        @if let Some(committed) = row.committed_offset {
                            @if row.lag > Some(0) && request.allows(Operation::Read, Resource::Topic(&row.topic)) {
                                a href=(format!("topics/{}/{}/{}", row.topic, row.partition, committed))
                                    title="Open the first unread record" { (count(committed)) }
                            } @else { (count(committed)) }
                        } @else { span title="The lag counts from the first offset" { "no commit" } }
                    }
                    @for number in [row.end_offset, row.lag] { td.number { (number.map_or("–".into(), count)) } }
                    td.number { (behind(row.lag_seconds)) }
                    td.name { (row.client_id.as_deref().map_or("–".into(), name)) }
                } } }))
                (links)
            }
        }
    }

    fn render_members(&self) -> Html {
        const COLUMNS: [Column; 4] = [
            Column::text("Client ID"),
            Column::text("Address"),
            Column::text("Software"),
            Column::number("Partitions"),
        ];
        let (rows, more) = first(&self.members);
        html! {
            h2 { "Members" }
            @if rows.is_empty() && self.group.id == REDRIVE_GROUP { p.empty { "This group needs no members." } }
            @else if rows.is_empty() { p.empty { "This group has no members. Start a consumer with this group.id to add one." } } @else {
                (table("Members", &COLUMNS, html! { @for row in rows { tr {
                    th scope="row" { (name(&row.client_id)) small { (name(row.instance_id.as_ref().unwrap_or(&row.id))) } }
                    td { (row.address) }
                    td.name { (row.software.as_deref().unwrap_or("–")) }
                    td.number { (count(row.partitions)) }
                } } }))
                (more)
            }
        }
    }

    fn reset_form(&self, request: &PageRequest) -> Html {
        let id = &self.group.id;
        let reset = Form::new(request, "reset");
        let topics: BTreeSet<&str> = self.partitions.iter().map(|row| row.topic.as_str()).collect();
        html! {
            @if request.may_change(Operation::Read, Resource::Group(id)) {
                (reset.panel("Reset offsets", reset.get("group/reset", html! {
                    (hidden("id", id))
                    (reset.field("to", "Reset offsets to").class("wide").select(MODES))
                    (reset.field("at", "Time, offset or number").hint("2026-12-24 18:30, 15min, 42, -10").class("wide time").text())
                    @if topics.is_empty() { (reset.field("topic", "Topic").required().text()) } @else {
                        (reset.field("topic", "Topic").select([("", "all")].into_iter().chain(topics.iter().map(|topic| (*topic, *topic)))))
                    }
                    button { "Preview reset" }
                })))
            }
        }
    }
}

fn delete_form(request: &PageRequest, id: &str) -> Html {
    let delete = Form::new(request, "delete");
    html! {
        @if request.may_change(Operation::Delete, Resource::Group(id)) {
            (delete.panel("Delete group", delete.post("group/delete", html! {
                (hidden("id", id))
                p.whole { "This deletes the group and its offsets. It cannot be undone." }
                @if let Some(loss) = losses::for_group(id) { p.whole.problem { (loss) } }
                (delete.field("name", "Type the group's name to confirm").class("wide").text())
                button.danger { "Delete group" }
            })))
        }
    }
}
