//! Handles the forms that reset a group's offsets, after a preview, or delete the group.
//!
//! The preview is editable, in the format of `kafka-consumer-groups --from-file`: TOPIC,PARTITION,OFFSET.

use super::lookup::find;
use super::{Position, commit, group};
use crate::admin::console::address::{Address, of_group};
use crate::admin::console::form::{Form, hidden};
use crate::admin::console::layout::{Head, Section};
use crate::admin::console::page::{Page, show};
use crate::admin::console::partition::AnyPartition;
use crate::admin::console::posted::Posted;
use crate::admin::console::records::parse_time;
use crate::admin::console::remote;
use crate::admin::console::table::{Column, first, table};
use crate::admin::console::text::{count, counted, name};
use crate::admin::console::visit::{Format, Visit};
use crate::admin::problem::Problem;
use crate::security::{Operation, Resource};
use crate::types::{GroupId, Offset, PartitionIndex, TimestampMs, TopicName, TopicPartition};
use axum::response::{IntoResponse, Response};
use maud::{Markup, html};
use serde::Serialize;
use std::collections::HashMap;
use std::ops::Range;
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
    fn offset(self, partition: &AnyPartition, committed: Offset) -> Result<i64, Problem> {
        let Range { start, end } = partition.offsets();
        let wanted = match self {
            Target::Offset(offset) => offset,
            Target::Shift(difference) => committed.0.saturating_add(difference),
            Target::Time(at) => partition.offset_at(at)?.0,
        };
        Ok(wanted.clamp(start.0, end.0))
    }
}

#[derive(Serialize)]
struct Preview {
    group: String,
    members: usize,
    offsets: Vec<Change>,
    /// The partitions that keep their offsets, because they are offline.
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
    let ((_, group), wanted) = (find(visit)?, visit.param("topic"));
    let lags = group.partitions.iter().filter(|lag| wanted.is_empty() || lag.partition.topic.as_str() == wanted);
    let committed: HashMap<&TopicPartition, Offset> =
        lags.clone().map(|lag| (&lag.partition, lag.position().unwrap_or(Offset::ZERO))).collect();
    let mut offsets = Vec::new();
    for found in AnyPartition::available(visit, lags.map(|lag| lag.partition.clone()).collect()) {
        let (topic, from) = (found.name.topic.to_string(), committed[&found.name]);
        offsets.push(Change { topic, partition: found.index(), from: from.0, to: target.offset(&found, from)? });
    }
    let left_out = committed.len() - offsets.len();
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
                p.problem { "The reset leaves out " (counted(self.left_out, "offline partition")) "." }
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
    let (changed, page) = (posted.blocking(try_reset).await, group_address(&posted));
    posted.answer(changed, page, |visit| build_preview(visit, Target::Shift(0))).await
}

fn try_reset(posted: &Posted) -> Result<String, Problem> {
    let (visit, id) = (&posted.visit, GroupId::from(posted.fields.get("id")));
    visit.authorize(Operation::Read, Resource::Group(id.as_str()))?;
    let lines = posted.text("plan").lines().map(str::trim).filter(|line| !line.is_empty());
    let positions = lines.map(|line| parse_position(visit, line)).collect::<Result<Vec<_>, _>>();
    commit(visit, &id, positions.map_err(|problem| problem.in_field("plan"))?).map_err(|error| {
        Problem::refused(format!(
            "Could not reset offsets: {error}. Stop the group's consumers, and wait until the group has no members."
        ))
    })?;
    info!(group = %id, user = visit.viewer.user(), "offsets reset from the console");
    Ok(of_group(id.as_str()))
}

/// Parses and checks a line of the plan.
fn parse_position(visit: &Visit, line: &str) -> Result<Position, Problem> {
    let parsed = parse_offset(line);
    let (TopicPartition { topic, partition }, offset) =
        parsed.ok_or_else(|| Problem::bad("plan", format!("Enter this line as TOPIC,PARTITION,OFFSET: {line}")))?;
    visit.authorize(Operation::Read, Resource::Topic(topic.as_str()))?;
    let Range { start, end } = AnyPartition::find(visit, topic.as_str(), partition)?.offsets();
    if !(start..=end).contains(&offset) {
        let sentence = format!(
            "Offset {offset} is out of range for partition {partition} of topic {topic}: enter {start} to {end}."
        );
        return Err(Problem::bad("plan", sentence));
    }
    Ok(Position::new(TopicPartition { topic, partition }, Some(offset)))
}

fn parse_offset(line: &str) -> Option<(TopicPartition, Offset)> {
    let mut fields = line.split(',').map(|field| field.trim().trim_matches('"'));
    let (topic, partition, offset) = (fields.next()?, fields.next()?, fields.next()?);
    let topic = TopicName::new(topic).ok()?;
    let partition = PartitionIndex(partition.parse().ok()?);
    fields.next().is_none().then_some((TopicPartition { topic, partition }, Offset(offset.parse().ok()?)))
}

pub(super) async fn delete(posted: Posted) -> Response {
    let (deleted, page) = (posted.blocking(try_delete).await, group_address(&posted));
    posted.answer(deleted, page, group::build).await
}

fn try_delete(posted: &Posted) -> Result<String, Problem> {
    let (visit, id) = (&posted.visit, posted.fields.get("id"));
    visit.authorize(Operation::Delete, Resource::Group(id))?;
    posted.confirm(id)?;
    let (group, services) = (GroupId::from(id), visit.services());
    match remote::groups::coordinator(visit, &group) {
        Some(broker) => remote::groups::delete(visit, broker, &group)?,
        None => visit.wait(services.groups.delete_group(&group, services.shares.states())).map_err(Problem::refused)?,
    }
    info!(group = id, user = visit.viewer.user(), "group deleted from the console");
    Ok("groups".to_owned())
}
