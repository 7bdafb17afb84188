//! Share groups: their rows in lists of groups, and the page of one, with what is in flight, what waits, and why.

use super::remarks;
use super::row::{GroupRow, state};
use super::settings::head;
use crate::client::admin::{Group, GroupLag, ShareStatuses};
use crate::config::DEAD_LETTER_TOPIC;
use crate::console::brokers;
use crate::console::html::layout::{Head, Precision, Tone, badge, live, moment, tile};
use crate::console::html::table::{Column, first, paged, table};
use crate::console::html::text::{count, counted, name};
use crate::console::page::Page;
use crate::console::request::PageRequest;
use crate::security::{Operation, Resource};
use crate::tools::diagnosis::{Facts, Remark, diagnose};
use crate::types::{GroupId, TimestampMs};
use maud::{Html, html};
use serde::Serialize;
use std::collections::{BTreeSet, HashMap};

/// What the leaders report for the partitions of each group.
type Statuses = HashMap<GroupId, ShareStatuses>;

#[derive(Serialize)]
pub(super) struct SharePage {
    pub(super) group: GroupRow,
    /// The remarks, and then `delivery`.
    diagnosis: String,
    #[serde(serialize_with = "remarks::list")]
    remarks: Vec<Remark>,
    #[serde(skip)]
    delivery: Option<String>,
    dead_letter_topic: Option<String>,
    members: Vec<MemberRow>,
    /// The largest lag first.
    partitions: Vec<PartitionRow>,
}

#[derive(Serialize)]
struct MemberRow {
    id: String,
    client_id: String,
    address: String,
    partitions: usize,
}

#[derive(Serialize)]
struct PartitionRow {
    topic: String,
    partition: i32,
    start_offset: Option<i64>,
    lag: Option<i64>,
    /// `None` unless members fetch the partition from a Klamm.
    in_flight: Option<i64>,
    waiting: Option<i64>,
    held: Option<i64>,
    next_due_ms: Option<i64>,
    /// Why the record at the start offset is not finished.
    oldest: Option<String>,
    dead_letter_error: Option<String>,
    /// Since the last change of leader.
    redelivered: Option<u64>,
    dead_letters: Option<u64>,
    /// The failed records that got no dead letter.
    given_up: Option<u64>,
}

/// The rows of share groups.
pub(in crate::console) fn rows(request: &PageRequest, groups: &[GroupLag]) -> Vec<GroupRow> {
    let statuses = statuses(request, groups);
    groups.iter().map(|group| row(group, &partitions(group, &statuses))).collect()
}

fn row(group: &GroupLag, partitions: &[PartitionRow]) -> GroupRow {
    GroupRow {
        has_alarm: false,
        id: group.id.to_string(),
        kind: group.kind.name(),
        state: group.state.clone(),
        members: group.members,
        lag: partitions.iter().map(|partition| partition.lag).sum(),
        known_lag: partitions.iter().filter_map(|partition| partition.lag).sum(),
        unknown_partitions: partitions.iter().filter(|partition| partition.lag.is_none()).count(),
        lag_seconds: None,
        is_growing: false,
    }
}

fn statuses(request: &PageRequest, groups: &[GroupLag]) -> Statuses {
    let partitions = groups.iter().flat_map(|group| &group.partitions).map(|lag| &lag.partition);
    let leaders: BTreeSet<i32> =
        partitions.filter_map(|name| brokers::leader(request, name.topic.as_str(), name.partition)).collect();
    let ids: Vec<GroupId> = groups.iter().map(|group| group.id.clone()).collect();
    brokers::collect(request, request.admin.share_statuses_at(leaders.into_iter().collect(), &ids))
}

fn partitions(group: &GroupLag, statuses: &Statuses) -> Vec<PartitionRow> {
    let rows = group.partitions.iter().map(|stored| {
        let led = statuses.get(&group.id).and_then(|statuses| statuses.get(&stored.partition));
        // The leader is ahead of the stored state.
        let status = led.filter(|status| status.start_offset >= 0);
        PartitionRow {
            topic: stored.partition.topic.to_string(),
            partition: stored.partition.partition.0,
            start_offset: status.map(|status| status.start_offset).or(stored.committed.map(|start| start.0)),
            lag: status.map(|status| status.lag).or(stored.unfinished),
            in_flight: status.map(|status| status.in_flight),
            waiting: status.map(|status| status.waiting),
            held: status.map(|status| status.held),
            next_due_ms: status.and_then(|status| status.next_due_ms),
            oldest: status.and_then(|status| status.oldest.as_ref()).map(ToString::to_string),
            dead_letter_error: status.and_then(|status| status.dead_letter_error.clone()),
            redelivered: led.map(|led| led.totals.redelivered),
            dead_letters: led.map(|led| led.totals.dead_letters),
            given_up: led.map(|led| led.totals.dropped),
        }
    });
    rows.collect()
}

pub(super) fn build(request: &PageRequest, described: &Group, lag: &GroupLag) -> SharePage {
    let mut statuses = statuses(request, std::slice::from_ref(lag));
    let mut partitions = partitions(lag, &statuses);
    let is_visible = |resource: Resource<'_>| request.may_describe(resource);
    let remarks = diagnose(&Facts {
        share_statuses: statuses.remove(&lag.id).unwrap_or_default(),
        ..request.wait(Facts::gather(&request.admin, described, lag, &is_visible))
    });
    partitions.sort_by_key(|partition| std::cmp::Reverse(partition.lag));
    let members = described.members.iter().map(|member| MemberRow {
        id: member.id.clone(),
        client_id: member.client_id.clone(),
        address: member.address.clone(),
        partitions: member.partitions.len(),
    });
    let group = row(lag, &partitions);
    let image = request.services().image();
    let dead_letter_topic = image.group_configs.get(&group.id).and_then(|settings| settings.get(DEAD_LETTER_TOPIC));
    // A group whose topics do not exist has no partitions, and the remarks say why.
    let delivery =
        explain_delivery(group.members, &partitions).filter(|_| !partitions.is_empty() || remarks.is_empty());
    SharePage {
        diagnosis: format!("{} {}", remarks::text(&remarks), delivery.as_deref().unwrap_or_default()).trim().to_owned(),
        remarks,
        delivery,
        dead_letter_topic: dead_letter_topic.filter(|topic| request.may_describe(Resource::Topic(topic))).cloned(),
        members: members.collect(),
        group,
        partitions,
    }
}

/// Why records are not finished. `None` if all are, which a remark says.
fn explain_delivery(members: usize, partitions: &[PartitionRow]) -> Option<String> {
    if let Some(error) = partitions.iter().find_map(|partition| partition.dead_letter_error.as_ref()) {
        return Some(format!("Dead letters cannot be written: {error}."));
    }
    let waiting: i64 = partitions.iter().filter_map(|partition| partition.waiting).sum();
    let lag: i64 = partitions.iter().filter_map(|partition| partition.lag).sum();
    let unknown = partitions.iter().filter(|partition| partition.lag.is_none()).count();
    Some(match (lag, partitions.iter().find_map(|partition| partition.oldest.as_ref())) {
        _ if unknown == partitions.len() => {
            "The lag is unknown: the group has no start offsets yet, or their coordinator is unavailable.".into()
        }
        (0, _) if unknown == 0 => return None,
        (0, _) => {
            format!("The lag is unknown in {}. The others have no unfinished records.", counted(unknown, "partition"))
        }
        _ if members == 0 => "The group has no members, so nothing is being delivered. Start its consumers.".into(),
        (lag, _) if lag == waiting => {
            "All unfinished records wait for their time, for a backoff, or for an earlier record with their key.".into()
        }
        (_, Some(reason)) => {
            format!("The oldest record of the partition with the largest lag is not finished: {reason}.")
        }
        (lag, None) => {
            format!("The group has {}.", counted(lag, "unfinished record"))
        }
    })
}

impl Page for SharePage {
    fn head(&self, request: &PageRequest) -> Head {
        head(request, &self.group.id, "Overview")
    }

    fn render(&self, request: &PageRequest) -> Html {
        let sum = |field: fn(&PartitionRow) -> Option<i64>| {
            self.partitions.iter().filter_map(field).reduce(|a, b| a + b).map_or("–".into(), count)
        };
        html! {
            (live("figures", html! {
                (remarks::render(&self.remarks))
                @if let Some(delivery) = &self.delivery { p.diagnosis { (delivery) } }
                dl.tiles {
                    (tile("Share group", state(&self.group.state)))
                    (tile("Members", count(self.group.members)))
                    (tile("Unfinished records", self.group.unread()))
                    (tile("In flight", sum(|row| row.in_flight)))
                    (tile("Waiting", sum(|row| row.waiting)))
                    (tile("Redelivered", sum(|row| row.redelivered.map(u64::cast_signed))))
                    (tile("Dead letters", sum(|row| row.dead_letters.map(u64::cast_signed))))
                    (tile("Given up", sum(|row| row.given_up.map(u64::cast_signed))))
                }
                @if let Some(topic) = &self.dead_letter_topic { p { "Dead letters go to " a href=(format!("topics/{topic}")) { (topic) } "." } }
            }))
            (live("partitions", self.render_partitions(request)))
            (live("members", self.render_members()))
        }
    }
}

impl SharePage {
    fn render_partitions(&self, request: &PageRequest) -> Html {
        const COLUMNS: [Column; 10] = [
            Column::text("Topic"),
            Column::number("Partition"),
            Column::number("Start offset"),
            Column::number("Unfinished"),
            Column::number("In flight"),
            Column::number("Waiting"),
            Column::number("Redelivered"),
            Column::number("Dead letters"),
            Column::number("Given up"),
            Column::text("Oldest unfinished record"),
        ];
        let (rows, links) = paged(&request.address, &self.partitions);
        html! {
            h2 { "Partitions" }
            @if rows.is_empty() { p.empty { "No start offsets are known." } } @else {
                (table("Partitions", &COLUMNS, html! { @for row in rows { tr {
                    th scope="row" { a href=(format!("topics/{}", row.topic)) { (row.topic) } }
                    td.number { (row.partition) }
                    td.number { @match row.start_offset {
                        Some(start) if row.lag > Some(0) && request.allows(Operation::Read, Resource::Topic(&row.topic)) => {
                            a href=(format!("topics/{}/{}/{start}", row.topic, row.partition)) title="Open the oldest unfinished record" { (count(start)) }
                        }
                        start => (start.map_or("–".into(), count)),
                    } }
                    @for number in [row.lag, row.in_flight, row.waiting] { td.number { (number.map_or("–".into(), count)) } }
                    @for number in [row.redelivered, row.dead_letters, row.given_up] { td.number { (number.map_or("–".into(), count)) } }
                    td.name {
                        (row.oldest.as_deref().map_or("–".into(), name))
                        @if let Some(held @ 1..) = row.held { " " (badge(Tone::Bad, &format!("{} held", count(held)))) }
                        @if let Some(due) = row.next_due_ms { small { "The next waiting record is due at " (moment(TimestampMs(due), Precision::Second)) "." } }
                    }
                } } }))
                (links)
                p.note { "Details appear while members fetch a partition. Redeliveries, dead letters and records that were given up count from its last change of leader." }
            }
        }
    }

    fn render_members(&self) -> Html {
        const COLUMNS: [Column; 3] = [Column::text("Client ID"), Column::text("Address"), Column::number("Partitions")];
        let (rows, more) = first(&self.members);
        html! {
            h2 { "Members" }
            @if rows.is_empty() { p.empty { "This group has no members. Start a share consumer with this group.id to add one." } } @else {
                (table("Members", &COLUMNS, html! { @for row in rows { tr {
                    th scope="row" { (name(&row.client_id)) small { (name(&row.id)) } }
                    td { (row.address) }
                    td.number { (count(row.partitions)) }
                } } }))
                (more)
            }
        }
    }
}
