//! Handles the forms that reset a group's offsets, after a preview, or delete the group.
//!
//! The preview is editable, in the format of `kafka-consumer-groups --from-file`: TOPIC,PARTITION,OFFSET.

use super::{find, group};
use crate::admin::console::address::{Address, of_group};
use crate::admin::console::form::{Form, hidden};
use crate::admin::console::layout::{Head, Section};
use crate::admin::console::page::{Page, show};
use crate::admin::console::posted::Posted;
use crate::admin::console::problem::Problem;
use crate::admin::console::records::{offset_at, parse_time};
use crate::admin::console::table::{Column, first, table};
use crate::admin::console::text::{count, counted, name};
use crate::admin::console::visit::{Format, Visit};
use crate::coordinator::{Claim, Commit, CommittedOffset};
use crate::partition::Partition;
use crate::security::{Operation, Resource};
use crate::types::{Generation, GroupId, MemberId, Offset, PartitionIndex, TimestampMs, TopicName, TopicPartition};
use axum::response::{IntoResponse, Response};
use maud::{Markup, html};
use serde::Serialize;
use tracing::info;

/// Where a reset moves the offsets.
#[derive(Clone, Copy, Debug)]
enum Target {
    Offset(i64),
    Shift(i64),
    Time(TimestampMs),
}

impl Target {
    fn parse(visit: &Visit) -> Result<Target, Problem> {
        let number = || {
            let number = visit.param("at").trim().replace('−', "-").parse::<i64>();
            number.map_err(|_| Problem::bad("at", "Enter the offset or difference as a whole number."))
        };
        Ok(match visit.param("to") {
            "earliest" => Target::Offset(0),
            "latest" => Target::Offset(i64::MAX),
            "offset" => Target::Offset(number()?),
            "shift" => Target::Shift(number()?),
            "time" => Target::Time(parse_time(visit.param("at"), visit.now())?),
            "current" => Target::Shift(0),
            _ => return Err(Problem::bad("to", "Choose where to reset the offsets to.")),
        })
    }

    /// The new offset in a partition.
    fn offset(self, partition: &Partition, committed: Offset) -> Result<i64, Problem> {
        let positions = partition.positions();
        let wanted = match self {
            Target::Offset(offset) => offset,
            Target::Shift(difference) => committed.0.saturating_add(difference),
            Target::Time(at) => offset_at(partition, at).map_err(Problem::refused)?.0,
        };
        Ok(wanted.clamp(positions.log_start.0, positions.high_watermark.offset.0))
    }
}

#[derive(Serialize)]
struct Preview {
    group: String,
    members: usize,
    offsets: Vec<Change>,
    /// The partitions that keep their offsets, because this broker has no replica of them.
    left_out: usize,
}

#[derive(Serialize)]
struct Change {
    topic: String,
    partition: i32,
    from: i64,
    to: i64,
}

pub(super) async fn preview(visit: Visit) -> Response {
    match Target::parse(&visit) {
        Ok(target) => show(visit, move |visit| build_preview(visit, target)).await,
        Err(problem) if visit.format == Format::Json => problem.into_response(),
        Err(problem) => {
            let (fields, address) = (visit.address.query.clone(), visit.address.at("group"));
            show(Visit { address, ..visit }.rejected("reset", fields, problem), group::build).await
        }
    }
}

fn build_preview(visit: &Visit, target: Target) -> Result<Preview, Problem> {
    let (group, wanted) = (find(visit)?, visit.param("topic"));
    let (mut offsets, mut left_out) = (Vec::new(), 0);
    for lag in group.partitions.iter().filter(|lag| wanted.is_empty() || lag.partition.topic.as_str() == wanted) {
        let TopicPartition { topic, partition } = &lag.partition;
        match visit.services().partitions.find(topic.as_str(), *partition) {
            Ok(found) => {
                let to = target.offset(&found, lag.committed)?;
                offsets.push(Change { topic: topic.to_string(), partition: partition.0, from: lag.committed.0, to });
            }
            Err(_) => left_out += 1,
        }
    }
    Ok(Preview { group: group.id.to_string(), members: group.members, offsets, left_out })
}

impl Page for Preview {
    fn head(&self, _: &Visit) -> Head {
        Head::new(Section::Groups, format!("Reset offsets of group {}?", name(&self.group)))
    }

    fn render(&self, visit: &Visit) -> Markup {
        const COLUMNS: [Column; 5] = [
            Column::text("Topic"),
            Column::number("Partition"),
            Column::number("Current offset"),
            Column::number("New offset"),
            Column::text("Effect"),
        ];
        let plan: String =
            self.offsets.iter().map(|row| format!("{},{},{}\n", row.topic, row.partition, row.to)).collect();
        let (form, (rows, more)) = (Form::new(visit, "plan"), first(&self.offsets));
        html! {
            @if self.members > 0 {
                p.problem { "The group has " (counted(self.members, "member")) ". Stop its consumers first: only an empty group can be reset." }
            }
            @if self.left_out > 0 {
                p.problem { "Left out, because not on this broker: " (counted(self.left_out, "partition")) ". Use " code { "klamm group reset" } "." }
            }
            @if !form.is_rejected() && !rows.is_empty() {
                (table("New offsets", &COLUMNS, html! { @for row in rows { tr {
                    th scope="row" { (row.topic) }
                    td.number { (row.partition) }
                    td.number { (count(row.from)) }
                    td.number { (count(row.to)) }
                    td { @match row.to.saturating_sub(row.from) {
                        0 => "none",
                        skipped @ 1.. => { "skips " (counted(skipped, "record")) }
                        repeated => { "reads " (counted(repeated.unsigned_abs(), "record")) " again" }
                    } }
                } } }))
                (more)
            }
            (form.post("group/reset", html! {
                (hidden("id", &self.group))
                (form.field("plan", "New offsets, one TOPIC,PARTITION,OFFSET per line. Edit them if needed.")
                    .value(&plan).class("whole code").area(self.offsets.len().clamp(3, 20)))
                button { "Reset offsets" }
                a.cancel href=(of_group(&self.group)) { "Cancel" }
            }))
        }
    }
}

/// The address of the group's page, with the query that its other pages need, too.
fn group_address(posted: &Posted) -> Address {
    let uri = format!("/{}", of_group(posted.fields.get("id")));
    uri.parse().map_or_else(|_| Address::new("group"), |uri| Address::of(&uri))
}

pub(super) async fn reset(posted: Posted) -> Response {
    let (changed, page) = (try_reset(&posted).await, group_address(&posted));
    posted.answer(changed, page, |visit| build_preview(visit, Target::Shift(0))).await
}

async fn try_reset(posted: &Posted) -> Result<String, Problem> {
    let (visit, id) = (&posted.visit, GroupId::from(posted.fields.get("id")));
    visit.authorize(Operation::Read, Resource::Group(id.as_str()))?;
    let lines = posted.text("plan").lines().map(str::trim).filter(|line| !line.is_empty());
    let commits = lines.map(|line| parse_commit(visit, line)).collect::<Result<Vec<_>, _>>();
    let commits = commits.map_err(|problem| problem.in_field("plan"))?;
    let claim = Claim { member_id: MemberId::default(), instance_id: None, generation: Generation::NONE };
    let outcomes = visit.services().groups.commit(&id, &claim, commits).await.map_err(|error| {
        Problem::refused(format!(
            "Could not reset offsets: {error}. Stop the group's consumers, and wait until the group has no members."
        ))
    })?;
    outcomes.into_iter().collect::<Result<(), _>>().map_err(Problem::refused)?;
    info!(group = %id, user = visit.viewer.user(), "offsets reset from the console");
    Ok(of_group(id.as_str()))
}

/// Parses and checks a line of the plan.
fn parse_commit(visit: &Visit, line: &str) -> Result<Commit, Problem> {
    let parsed = parse_offset(line);
    let (TopicPartition { topic, partition }, offset) =
        parsed.ok_or_else(|| Problem::bad("plan", format!("Enter this line as TOPIC,PARTITION,OFFSET: {line}")))?;
    visit.authorize(Operation::Read, Resource::Topic(topic.as_str()))?;
    let found = visit.services().partitions.find(topic.as_str(), partition);
    let positions = found
        .map_err(|_| Problem::unknown(&format!("partition {partition} of topic {topic} on this broker")))?
        .positions();
    let (start, end) = (positions.log_start, positions.high_watermark.offset);
    if !(start..=end).contains(&offset) {
        let sentence = format!(
            "Offset {offset} is out of range for partition {partition} of topic {topic}: enter {start} to {end}."
        );
        return Err(Problem::bad("plan", sentence));
    }
    let committed = CommittedOffset {
        offset,
        leader_epoch: None,
        metadata: "".into(),
        committed_at: visit.now(),
        expires_at: None,
    };
    Ok(Commit { topic, partition, committed })
}

fn parse_offset(line: &str) -> Option<(TopicPartition, Offset)> {
    let mut fields = line.split(',').map(|field| field.trim().trim_matches('"'));
    let (topic, partition, offset) = (fields.next()?, fields.next()?, fields.next()?);
    let topic = TopicName::new(topic).ok()?;
    let partition = PartitionIndex(partition.parse().ok()?);
    fields.next().is_none().then_some((TopicPartition { topic, partition }, Offset(offset.parse().ok()?)))
}

pub(super) async fn delete(posted: Posted) -> Response {
    let (deleted, page) = (try_delete(&posted).await, group_address(&posted));
    posted.answer(deleted, page, group::build).await
}

async fn try_delete(posted: &Posted) -> Result<String, Problem> {
    let (visit, id) = (&posted.visit, posted.fields.get("id"));
    visit.authorize(Operation::Delete, Resource::Group(id))?;
    posted.confirm(id)?;
    visit
        .services()
        .groups
        .delete_group(&GroupId::from(id), visit.services().shares.states())
        .await
        .map_err(Problem::refused)?;
    info!(group = id, user = visit.viewer.user(), "group deleted from the console");
    Ok("groups".to_owned())
}
