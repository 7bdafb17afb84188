//! Forms that reset a group's offsets, after a preview, or delete the group.
//!
//! The reset modes are those of `kafka-consumer-groups --reset-offsets`. The preview is editable and uses the format of its `--from-file`
//! option: TOPIC,PARTITION,OFFSET.

use super::super::snapshot;
use super::change::{answer, permitted, refused, token};
use super::messages::parse_time;
use super::page::{Section, encoded};
use super::text::{count, group_name};
use super::{AdminState, PageContent, Problem, RunningBroker, show as show_page};
use crate::coordinator::{Claim, Commit, CommittedOffset};
use crate::partition::{Bound, Partition};
use crate::types::{Generation, GroupId, MemberId, Offset, PartitionIndex, TopicName, TopicPartition};
use axum::extract::{Form, Query, State};
use axum::response::Response;
use maud::{Markup, html};
use serde::Deserialize;
use std::fmt::Write;
use std::sync::Arc;
use tracing::info;

const MODES: [(&str, &str); 6] = [
    ("earliest", "the first offset"),
    ("latest", "the end offset"),
    ("time", "a time"),
    ("offset", "an offset"),
    ("shift", "the current offset plus a number"),
    ("current", "the current offset"),
];

/// The forms on a group's page.
pub(super) fn change_forms(running: &RunningBroker, group: &GroupId) -> Markup {
    html! {
        details.change {
            summary { "Reset offsets or delete group" }
            form.fields-form method="get" action="group/reset" {
                input type="hidden" name="id" value=(group);
                label { "Reset offsets to" select name="to" { @for (value, text) in MODES { option value=(value) { (text) } } } }
                label { "Time, offset or number" input name="at" placeholder="2026-12-24 18:30, 15min, 42, -10"; }
                label { "Topic" input name="topic" placeholder="all"; }
                button { "Preview reset" }
            }
            form.fields-form method="post" action="group/delete" {
                (token(running))
                input type="hidden" name="id" value=(group);
                label.whole {
                    "Delete group " (group_name(group)) " and its committed offsets? Type its name to confirm."
                    input name="name" autocomplete="off";
                }
                button.danger { "Delete group" }
            }
        }
    }
}

#[derive(Debug, Deserialize)]
pub(super) struct Params {
    id: String,
    to: String,
    #[serde(default)]
    at: String,
    #[serde(default)]
    topic: String,
}

/// The new offset of the group in a partition.
fn target(
    params: &Params,
    partition: &Partition,
    committed: Offset,
    running: &RunningBroker,
) -> Result<Offset, Problem> {
    let positions = partition.positions();
    let (start, end) = (positions.log_start, positions.high_watermark.offset);
    let number = || {
        let number = params.at.trim().replace('−', "-").parse::<i64>();
        number.map_err(|_| Problem::bad("Enter the offset or difference as a whole number."))
    };
    let wanted = match params.to.as_str() {
        "earliest" => start,
        "latest" => end,
        "offset" => Offset(number()?),
        "shift" => Offset(committed.0.saturating_add(number()?)),
        "time" => {
            let now = running.parts.services.clock.now();
            let at = parse_time(params.at.trim(), now)?;
            partition
                .offset_for_timestamp(at, Bound::HighWatermark, None)
                .map_err(refused)?
                .map_or(end, |found| found.offset)
        }
        _ => committed,
    };
    Ok(wanted.clamp(start, end))
}

pub(super) async fn preview(state: State<Arc<AdminState>>, Query(params): Query<Params>) -> Response {
    show_page(state, move |running| {
        let id = GroupId::from(params.id.as_str());
        let lag = snapshot::groups(running).into_iter().find(|lag| lag.id == id);
        let lag = lag.ok_or_else(|| Problem::unknown(&format!("group {id}")))?;
        let mut rows = Vec::new();
        for lag in lag.partitions.iter().filter(|lag| params.topic.is_empty() || lag.partition.topic.as_str() == params.topic) {
            let TopicPartition { topic, partition } = &lag.partition;
            if let Ok(partition) = running.parts.services.partitions.find(topic.as_str(), *partition) {
                rows.push((lag, target(&params, &partition, lag.committed, running)?));
            }
        }
        let mut plan = String::new();
        for (lag, to) in &rows {
            writeln!(plan, "{},{},{to}", lag.partition.topic, lag.partition.partition).expect("writing to a String cannot fail");
        }
        let content = html! {
            p { a href=(format!("group?id={}", encoded(&params.id))) { (id) } }
            @if lag.members > 0 {
                p.problem { "Stop the group's consumers first (" (lag.members) "): offsets can only be reset while the group is empty." }
            }
            div.wide { table {
                thead { tr {
                    th { "Topic" } th.number { "Partition" }
                    th.number { "Current offset" } th.number { "New offset" } th.number { "Difference" }
                } }
                tbody { @for (lag, to) in rows.iter().take(500) { tr {
                    th scope="row" { (lag.partition.topic) }
                    td.number { (lag.partition.partition) }
                    td.number { (count(lag.committed.0)) }
                    td.number { (count(to.0)) }
                    td.number { (count(to.0 - lag.committed.0)) }
                } } }
            } }
            form.fields-form method="post" action="group/reset" {
                (token(running))
                input type="hidden" name="id" value=(id);
                label.whole {
                    "New offsets, one TOPIC,PARTITION,OFFSET per line. Edit them if needed."
                    textarea name="plan" rows=(rows.len().clamp(3, 20)) { "\n" (plan) }
                }
                button { "Reset offsets" }
            }
        };
        Ok(PageContent { title: format!("Reset offsets of group {}?", group_name(&id)), section: Section::Groups, content })
    })
    .await
}

#[derive(Debug, Deserialize)]
pub(super) struct ResetForm {
    token: String,
    id: String,
    plan: String,
}

pub(super) async fn reset(State(state): State<Arc<AdminState>>, Form(params): Form<ResetForm>) -> Response {
    let reset = async {
        let running = permitted(&state, &params.token)?;
        let services = &running.parts.services;
        let id = GroupId::from(params.id.as_str());
        let (now, mut commits) = (services.clock.now(), Vec::new());
        for line in params.plan.lines().map(str::trim).filter(|line| !line.is_empty()) {
            let parse_offset = parse_offset(line)
                .ok_or_else(|| Problem::bad(format!("Enter this line as TOPIC,PARTITION,OFFSET: {line}")))?;
            let (TopicPartition { topic, partition }, offset) = parse_offset;
            let found = services.partitions.find(topic.as_str(), partition);
            let positions = found
                .map_err(|_| Problem::unknown(&format!("partition {partition} of topic {topic} on this broker")))?
                .positions();
            if !(positions.log_start..=positions.high_watermark.offset).contains(&offset) {
                let (start, end) = (positions.log_start, positions.high_watermark.offset);
                return Err(Problem::bad(format!(
                    "Offset {offset} is out of range for partition {partition} of topic {topic}: enter {start} to {end}."
                )));
            }
            let committed = CommittedOffset {
                offset,
                leader_epoch: None,
                metadata: "".into(),
                committed_at: now,
                expires_at: None,
            };
            commits.push(Commit { topic, partition, committed });
        }
        let claim = Claim { member_id: MemberId::default(), instance_id: None, generation: Generation::NONE };
        let outcomes = services.groups.commit(&id, &claim, commits).await.map_err(|error| {
            refused(format!(
                "Could not reset offsets: {error}. Stop the group's consumers, and wait until the group has no members."
            ))
        })?;
        outcomes.into_iter().collect::<Result<(), _>>().map_err(refused)?;
        info!(group = %id, "offsets reset from the console");
        Ok(format!("group?id={}", encoded(&params.id)))
    };
    answer(reset.await)
}

fn parse_offset(line: &str) -> Option<(TopicPartition, Offset)> {
    let mut fields = line.split(',').map(|field| field.trim().trim_matches('"'));
    let (topic, partition, offset) = (fields.next()?, fields.next()?, fields.next()?);
    let topic = TopicName::new(topic).ok()?;
    let partition = PartitionIndex(partition.parse().ok()?);
    fields.next().is_none().then_some((TopicPartition { topic, partition }, Offset(offset.parse().ok()?)))
}

#[derive(Debug, Deserialize)]
pub(super) struct DeleteForm {
    token: String,
    id: String,
    name: String,
}

pub(super) async fn delete(State(state): State<Arc<AdminState>>, Form(params): Form<DeleteForm>) -> Response {
    let deleted = async {
        let running = permitted(&state, &params.token)?;
        if params.name.trim() != params.id.trim() {
            return Err(Problem::bad(format!("The name does not match. Type {} to confirm.", params.id)));
        }
        running
            .parts
            .services
            .groups
            .delete_group(&GroupId::from(params.id.as_str()), running.parts.services.shares.states())
            .await
            .map_err(refused)?;
        info!(group = params.id, "group deleted from the console");
        Ok("groups".to_owned())
    };
    answer(deleted.await)
}
