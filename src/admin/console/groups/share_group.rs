//! Share groups: their rows in lists of groups, and the page of one, with what is in flight, what waits, and why.

use super::row::{GroupRow, state};
use crate::admin::console::layout::{Head, Precision, Section, Tone, badge, live, moment, tile};
use crate::admin::console::page::Page;
use crate::admin::console::problem::Problem;
use crate::admin::console::table::{Column, first, paged, table};
use crate::admin::console::text::{count, counted, name};
use crate::admin::console::visit::Visit;
use crate::coordinator::{DescribedShareGroup, GroupKind};
use crate::handlers::share_positions;
use crate::security::{Operation, Resource};
use crate::types::{GroupId, TimestampMs, TopicName, TopicPartition};
use crate::wire::share_status::{ShareStatus, ShareTotals};
use axum::http::StatusCode;
use maud::{Markup, html};
use serde::Serialize;
use std::collections::HashMap;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// How long a page waits for other brokers. After that, lags are unknown.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
const DEAD_LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";

#[derive(Serialize)]
pub(super) struct SharePage {
    pub(super) group: GroupRow,
    diagnosis: String,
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
    /// `None` unless members fetch the partition from this broker.
    in_flight: Option<i64>,
    waiting: Option<i64>,
    held: Option<i64>,
    next_due_ms: Option<i64>,
    /// Why the record at the start offset is not finished.
    oldest: Option<String>,
    dead_letter_error: Option<String>,
    /// Since this broker began to lead the partition.
    redelivered: Option<u64>,
    dead_letters: Option<u64>,
}

/// The share groups that the viewer may see, with their lag in all topics; or those that read one topic, with their lag there.
pub(in crate::admin::console) fn rows(visit: &Visit, topic: Option<&TopicName>) -> Vec<GroupRow> {
    let (groups, deadline) = (&visit.services().groups, Instant::now() + RESPONSE_TIMEOUT);
    let listed = groups.list().unwrap_or_default().into_iter();
    let shared =
        listed.filter(|group| group.kind == GroupKind::Share && visit.sees(Resource::Group(group.id.as_str())));
    let rows = shared.filter_map(|group| {
        let described = groups.describe_share_group(&group.id).ok()?;
        let partitions = partitions(visit, (&group.id, &described), topic, deadline);
        (topic.is_none() || !partitions.is_empty()).then(|| row(&group.id, &described, &partitions))
    });
    rows.collect()
}

fn row(id: &GroupId, group: &DescribedShareGroup, partitions: &[PartitionRow]) -> GroupRow {
    GroupRow {
        id: id.to_string(),
        kind: GroupKind::Share.name(),
        state: group.state,
        members: group.members.len(),
        lag: partitions.iter().filter_map(|partition| partition.lag).sum(),
        lag_seconds: None,
        is_growing: false,
    }
}

fn partitions(
    visit: &Visit,
    (id, group): (&GroupId, &DescribedShareGroup),
    only: Option<&TopicName>,
    deadline: Instant,
) -> Vec<PartitionRow> {
    let (services, image) = (visit.services(), visit.services().image());
    let topics = group.partitions.iter().filter_map(|(topic, indexes)| Some((image.topic_by_id(*topic)?, indexes)));
    let topics = topics.filter(|(topic, _)| {
        only.is_none_or(|only| *only == topic.name) && visit.sees(Resource::Topic(topic.name.as_str()))
    });
    let wanted: Vec<_> = topics.flat_map(|(topic, indexes)| indexes.iter().map(move |index| (topic, *index))).collect();
    let asked = share_positions(services, id, wanted.iter().map(|(topic, index)| (topic.id, *index)).collect());
    let positions = visit.running.runtime.block_on(async { timeout_at(deadline, asked).await }).unwrap_or_default();
    let led: HashMap<TopicPartition, (Option<ShareStatus>, ShareTotals)> =
        services.shares.led(Some(id)).into_iter().map(|led| (led.partition, (led.status, led.totals))).collect();
    let rows = wanted.iter().enumerate().map(|(at, (topic, index))| {
        let stored = positions.get(at).and_then(|position| position.as_ref().ok());
        let here = led.get(&TopicPartition { topic: topic.name.clone(), partition: *index });
        // The leader is ahead of the stored state.
        let status = here.and_then(|(status, _)| status.as_ref());
        PartitionRow {
            topic: topic.name.to_string(),
            partition: index.0,
            start_offset: status.map(|status| status.start_offset).or_else(|| Some(stored?.start?.0)),
            lag: status.map(|status| status.lag).or_else(|| stored?.lag),
            in_flight: status.map(|status| status.in_flight),
            waiting: status.map(|status| status.waiting),
            held: status.map(|status| status.held),
            next_due_ms: status.and_then(|status| status.next_due_ms),
            oldest: status.and_then(|status| status.oldest.as_ref()).map(ToString::to_string),
            dead_letter_error: status.and_then(|status| status.dead_letter_error.clone()),
            redelivered: here.map(|(_, totals)| totals.redelivered),
            dead_letters: here.map(|(_, totals)| totals.dead_letters),
        }
    });
    rows.collect()
}

pub(super) fn build(visit: &Visit, id: &GroupId) -> Result<SharePage, Problem> {
    let described = visit.services().groups.describe_share_group(id).map_err(|error| {
        Problem::new(
            StatusCode::SERVICE_UNAVAILABLE,
            format!("Could not describe group {id}: {error}. Try again in a moment."),
        )
    })?;
    let mut partitions = partitions(visit, (id, &described), None, Instant::now() + RESPONSE_TIMEOUT);
    partitions.sort_by_key(|partition| std::cmp::Reverse(partition.lag));
    let members = described.members.iter().map(|member| MemberRow {
        id: member.id.to_string(),
        client_id: member.subscription.client_id.to_string(),
        address: member.subscription.client_host.trim_start_matches('/').to_owned(),
        partitions: member.assigned.values().map(|indexes| indexes.len()).sum(),
    });
    let (group, image) = (row(id, &described, &partitions), visit.services().image());
    let dead_letter_topic = image.group_configs.get(id.as_str()).and_then(|settings| settings.get(DEAD_LETTER_TOPIC));
    Ok(SharePage {
        diagnosis: diagnosis(&group, &partitions),
        dead_letter_topic: dead_letter_topic.filter(|topic| visit.sees(Resource::Topic(topic))).cloned(),
        members: members.collect(),
        group,
        partitions,
    })
}

fn diagnosis(group: &GroupRow, partitions: &[PartitionRow]) -> String {
    if let Some(error) = partitions.iter().find_map(|partition| partition.dead_letter_error.as_ref()) {
        return format!("Dead letters cannot be written: {error}.");
    }
    let waiting: i64 = partitions.iter().filter_map(|partition| partition.waiting).sum();
    match (group.lag, partitions.iter().find_map(|partition| partition.oldest.as_ref())) {
        (0, _) => "The group has finished all records.".into(),
        _ if group.members == 0 => {
            "The group has no members, so nothing is being delivered. Start its consumers.".into()
        }
        (lag, _) if lag == waiting => {
            "All unfinished records wait for their time, for a backoff, or for an earlier record with their key.".into()
        }
        (_, Some(reason)) => {
            format!("The oldest record of the partition with the largest lag is not finished: {reason}.")
        }
        (lag, None) => {
            format!("The group has {}, and no member fetches any from this broker.", counted(lag, "unfinished record"))
        }
    }
}

impl Page for SharePage {
    fn head(&self, _: &Visit) -> Head {
        Head::new(Section::Groups, name(&self.group.id))
    }

    fn render(&self, visit: &Visit) -> Markup {
        let sum = |of: fn(&PartitionRow) -> Option<i64>| {
            self.partitions.iter().filter_map(of).reduce(|a, b| a + b).map_or("–".into(), count)
        };
        html! {
            (live("figures", html! {
                p.diagnosis { (self.diagnosis) }
                dl.tiles {
                    (tile("Share group", state(self.group.state)))
                    (tile("Members", count(self.group.members)))
                    (tile("Unfinished records", count(self.group.lag)))
                    (tile("In flight", sum(|row| row.in_flight)))
                    (tile("Waiting", sum(|row| row.waiting)))
                    (tile("Redelivered", sum(|row| row.redelivered.map(u64::cast_signed))))
                    (tile("Dead letters", sum(|row| row.dead_letters.map(u64::cast_signed))))
                }
                @if let Some(topic) = &self.dead_letter_topic { p { "Dead letters go to " a href=(format!("topics/{topic}")) { (topic) } "." } }
            }))
            (live("partitions", self.render_partitions(visit)))
            (live("members", self.render_members()))
        }
    }
}

impl SharePage {
    fn render_partitions(&self, visit: &Visit) -> Markup {
        const COLUMNS: [Column; 9] = [
            Column::text("Topic"),
            Column::number("Partition"),
            Column::number("Start offset"),
            Column::number("Unfinished"),
            Column::number("In flight"),
            Column::number("Waiting"),
            Column::number("Redelivered"),
            Column::number("Dead letters"),
            Column::text("Oldest unfinished record"),
        ];
        let (rows, links) = paged(&visit.address, &self.partitions);
        html! {
            h2 { "Partitions" }
            @if rows.is_empty() { p.empty { "The group has not read any topic." } } @else {
                (table("Partitions", &COLUMNS, html! { @for row in rows { tr {
                    th scope="row" { a href=(format!("topics/{}", row.topic)) { (row.topic) } }
                    td.number { (row.partition) }
                    td.number { @match row.start_offset {
                        Some(start) if row.lag > Some(0) && visit.allows(Operation::Read, Resource::Topic(&row.topic)) => {
                            a href=(format!("topics/{}/{}/{start}", row.topic, row.partition)) title="Open the oldest unfinished record" { (count(start)) }
                        }
                        start => (start.map_or("–".into(), count)),
                    } }
                    @for number in [row.lag, row.in_flight, row.waiting] { td.number { (number.map_or("–".into(), count)) } }
                    @for number in [row.redelivered, row.dead_letters] { td.number { (number.map_or("–".into(), count)) } }
                    td.name {
                        (row.oldest.as_deref().map_or("–".into(), name))
                        @if let Some(held @ 1..) = row.held { " " (badge(Tone::Bad, &format!("{} held", count(held)))) }
                        @if let Some(due) = row.next_due_ms { small { "The next waiting record is due at " (moment(TimestampMs(due), Precision::Second)) "." } }
                    }
                } } }))
                (links)
                p.note { "Details are known for partitions that members fetch from this broker. It counts deliveries since it began to lead them." }
            }
        }
    }

    fn render_members(&self) -> Markup {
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
