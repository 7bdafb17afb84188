//! Handles the forms that reset a group's offsets, after a preview, or delete the group.
//!
//! The preview is editable, in the format of `kafka-consumer-groups --from-file`: TOPIC,PARTITION,OFFSET.
//!
//! Invariant: a reset changes nothing if a partition of its plan is no longer as the preview showed it.

use super::lookup::find;
use super::{commit, committed, group};
use crate::client::admin::{Commits, GroupLag, LeaderIds, PartitionLag, Position, partition_key};
use crate::client::{Destination, Isolation, OffsetSpec, Partition};
use crate::console::address::{Address, group_address};
use crate::console::forward::CLIENT_ID;
use crate::console::html::done::Done;
use crate::console::html::form::{Form, hidden};
use crate::console::html::layout::{Head, Section};
use crate::console::html::table::{Column, first, table};
use crate::console::html::text::{count, counted, name};
use crate::console::page::{Page, show};
use crate::console::partition::AnyPartition;
use crate::console::request::{Format, PREVIEWED, PageRequest, outdated, parse_time};
use crate::console::submission::Submission;
use crate::console::{brokers, topics};
use crate::error::HttpError;
use crate::runtime::logging::info;
use crate::security::{Operation, Resource};
use crate::tools::reset;
use crate::types::{GroupKind, Offset, PartitionIndex, TopicId, TopicName, TopicPartition};
use axum::http::StatusCode;
use axum::response::Response;
use maud::{Html, html};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// The fields of the query that select a preview, besides the group.
const QUESTION: [&str; 4] = ["to", "at", "topic", "partition"];

/// Where a reset moves the offsets.
fn parse_target(request: &PageRequest) -> Result<Position, HttpError> {
    let number = || {
        let number = request.param("at").trim().replace('−', "-").parse::<i64>();
        number.map_err(|_| HttpError::invalid("at", "Enter the offset or difference as a whole number."))
    };
    Ok(match request.param("to") {
        "earliest" | "latest" | "current" if !request.param("at").trim().is_empty() => {
            return Err(HttpError::invalid(
                "to",
                "Choose whether you have entered a time, an offset or a number to add.",
            ));
        }
        "earliest" => Position::Spec(OffsetSpec::Start),
        "latest" => Position::Spec(OffsetSpec::End),
        "offset" => Position::Offset(number()?),
        "shift" => Position::Committed(number()?),
        "time" => Position::Spec(OffsetSpec::At(parse_time(request.param("at"), request.now())?.0.max(0))),
        "current" => Position::Committed(0),
        _ => return Err(HttpError::invalid("to", "Choose where to reset the offsets to.")),
    })
}

#[derive(Serialize)]
struct Preview {
    group: String,
    members: usize,
    offsets: Vec<Change>,
    /// The partitions that keep their offsets, because they are offline.
    left_out: usize,
    /// `TOPIC:PARTITION=STATE` for each partition in `offsets`, with its [`partition_state`].
    #[serde(skip)]
    states: Vec<String>,
}

#[derive(Serialize)]
struct Change {
    topic: String,
    partition: i32,
    /// The first offset, if the group has no commit.
    from: i64,
    to: i64,
    #[serde(skip)]
    has_commit: bool,
}

pub(super) async fn preview(request: PageRequest) -> Response {
    let previewed = request.blocking(|request| build_preview(request, parse_target(request)?)).await;
    match previewed {
        // The form on the group's page has a wrong field.
        Err(error) if error.field.is_some() && request.format == Format::Html => {
            let fields = request.address.query.clone();
            let address = request.address.at("group");
            show(PageRequest { address, ..request }.rejected("reset", fields, error), group::build).await
        }
        previewed => show(request, move |_| previewed).await,
    }
}

fn build_preview(request: &PageRequest, target: Position) -> Result<Preview, HttpError> {
    let group = find(request)?.lag;
    if group.kind == GroupKind::Share {
        return Err(HttpError::conflict("The console cannot reset a share group. Use klamm group seek."));
    }
    let lags = BTreeMap::from_iter(group.partitions.iter().map(|lag| (partition_key(&lag.partition), lag)));
    let commit_in = |partition: &Partition| lags.get(partition).and_then(|lag| lag.committed).map(|offset| offset.0);
    let selected = select(request, &group, target)?;
    let current = current_offsets(request, &selected, &lags);
    let partitions: Vec<Partition> = current.keys().cloned().collect();
    let targets = request.wait(request.admin.offsets_at(&partitions, target, &current, Isolation::ReadUncommitted));
    let targets = targets.map_err(|error| {
        HttpError::new(StatusCode::BAD_GATEWAY, format!("Could not find the new offsets: {error}."))
    })?;
    let offsets = targets.into_iter().filter_map(|(name, to)| {
        let from = *current.get(&name)?;
        Some(Change { has_commit: commit_in(&name).is_some(), topic: name.0, partition: name.1, from, to })
    });
    let states = partitions.iter().map(|partition| {
        let (topic, index) = partition;
        format!("{topic}:{index}={}", partition_state(request, topic, commit_in(partition)))
    });
    Ok(Preview {
        group: group.id.to_string(),
        members: group.members,
        offsets: offsets.collect(),
        left_out: selected.len() - current.len(),
        states: states.collect(),
    })
}

/// The partitions that the fields `topic` and `partition` select. There is at least one.
fn select(request: &PageRequest, group: &GroupLag, target: Position) -> Result<BTreeSet<Partition>, HttpError> {
    let topic = request.param("topic").trim();
    let index = request.param("partition");
    let image = request.services().image();
    // For a while, the lag of an empty group also has the partitions of its last members. A reset must not depend on that time.
    let known = group.partitions.iter().filter(|lag| lag.committed.is_some() || group.members > 0);
    let known = known.map(|lag| partition_key(&lag.partition));
    let known = BTreeSet::from_iter(known.filter(|(name, _)| topic.is_empty() || name == topic));
    let mut selected: BTreeSet<Partition> = if !topic.is_empty() && (known.is_empty() || !index.is_empty()) {
        let found = topics::find(request, topic, Operation::Describe).map_err(|error| error.in_field("topic"))?;
        (0..).take(found.partitions.len()).map(|index| (topic.to_owned(), index)).collect()
    } else {
        reset::partitions(&known, target, |name| image.topic(name).map_or(0, |topic| topic.partitions.len()))
    };
    if selected.is_empty() {
        return Err(HttpError::invalid("topic", "The group has no committed offsets. Enter the topic that it reads."));
    }
    selected.retain(|(_, found)| index.is_empty() || found.to_string() == index);
    if selected.is_empty() {
        return Err(HttpError::invalid("partition", format!("There is no partition {index}.")));
    }
    Ok(selected)
}

/// The group's commit, or else the first offset, in each of these partitions that is online.
fn current_offsets(
    request: &PageRequest,
    partitions: &BTreeSet<Partition>,
    lags: &BTreeMap<Partition, &PartitionLag>,
) -> BTreeMap<Partition, i64> {
    let mut current = BTreeMap::new();
    let mut unknown = LeaderIds::new();
    for partition in partitions {
        let Some(leader) = brokers::leader(request, &partition.0, PartitionIndex(partition.1)) else { continue };
        match lags.get(partition) {
            Some(lag) if lag.end.is_none() => {}
            Some(lag) => _ = current.insert(partition.clone(), lag.position().unwrap_or(Offset::ZERO).0),
            None => _ = unknown.insert(partition.clone(), leader),
        }
    }
    let ranges = request.wait(request.admin.offset_ranges(&unknown)).found;
    current.extend(ranges.into_iter().map(|(partition, offsets)| (partition, offsets.start)));
    current
}

/// What the new offset of a partition was chosen for: the id of its topic, and the group's commit.
fn partition_state(request: &PageRequest, topic: &str, committed: Option<i64>) -> String {
    let id = request.services().image().topic(topic).map_or(TopicId::NONE, |topic| topic.id);
    format!("{id}:{}", committed.unwrap_or(-1).max(-1))
}

impl Page for Preview {
    fn head(&self, _: &PageRequest) -> Head {
        Head::new(Section::Groups, format!("Reset offsets of group {}?", name(&self.group)))
    }

    fn render(&self, request: &PageRequest) -> Html {
        const COLUMNS: [Column; 5] = [
            Column::text("Topic"),
            Column::number("Partition"),
            Column::number("Current offset"),
            Column::number("New offset"),
            Column::text("Effect"),
        ];
        let plan: String =
            self.offsets.iter().map(|row| format!("{},{},{}\n", row.topic, row.partition, row.to)).collect();
        let (form, (rows, more)) = (Form::new(request, "plan"), first(&self.offsets));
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
                    td.number { @if row.has_commit { (count(row.from)) } @else { "no commit" } }
                    td.number { (count(row.to)) }
                    td { @match row.to.saturating_sub(row.from) {
                        0 if row.has_commit => "none",
                        0 => "starts at the first offset",
                        skipped @ 1.. => { "skips " (counted(skipped, "record")) }
                        repeated => { "reads " (counted(repeated.unsigned_abs(), "record")) " again" }
                    } }
                } } }))
                (more)
            }
            (form.post("group/reset", html! {
                (hidden("id", &self.group))
                @for field in QUESTION { (hidden(field, request.param(field))) }
                (form.previewed(PREVIEWED, &self.states.join(" ")))
                (form.field("plan", "New offsets, one TOPIC,PARTITION,OFFSET per line. Edit them if needed.")
                    .value(&plan).class("whole code").area(self.offsets.len().clamp(3, 20)))
                button { "Reset offsets" }
                a.cancel href=(group_address(&self.group)) { "Cancel" }
            }))
        }
    }
}

/// The address of the group's page, with the query that its other pages need, too.
fn submitted_group_address(submission: &Submission) -> Address {
    let uri = format!("/{}", group_address(submission.fields.get("id")));
    uri.parse().map_or_else(|_| Address::new("group"), |uri| Address::from_uri(&uri))
}

pub(super) async fn reset(submission: Submission) -> Response {
    let changed = submission.once_blocking(try_reset).await;
    let page = submitted_group_address(&submission).at("group/reset");
    let page = QUESTION.iter().fold(page, |page, field| page.with(field, submission.fields.get(field)));
    let preview =
        |request: &PageRequest| build_preview(request, parse_target(request).unwrap_or(Position::Committed(0)));
    submission.respond(changed, page, preview).await
}

fn try_reset(submission: &Submission) -> Result<String, HttpError> {
    let request = &submission.request;
    let id = submission.fields.get("id");
    request.authorize(Operation::Read, Resource::Group(id))?;
    let mut commits = Commits::new();
    for line in submission.text("plan").lines().map(str::trim).filter(|line| !line.is_empty()) {
        let (partition, offset) = parse_position(request, line).map_err(|error| error.in_field("plan"))?;
        commits.insert(partition_key(&partition), (offset.0, String::new()));
    }
    if commits.is_empty() {
        return Err(HttpError::invalid("plan", "Enter at least one line as TOPIC,PARTITION,OFFSET."));
    }
    check_unchanged(submission, id, &commits)?;
    commit(request, id, &commits).map_err(|error| {
        let error = error.cause();
        HttpError::conflict(format!(
            "Could not reset offsets: {error}. Stop the group's consumers, and wait until the group has no members."
        ))
    })?;
    info!(group = %id, client_id = CLIENT_ID, principal = %request.viewer.principal(), user = request.viewer.user(), "offsets reset from the console");
    Ok(Done::OffsetsReset.at(&group_address(id)))
}

/// Checks that the partitions of the plan are as its preview showed them. Lines that the user has added had no preview.
fn check_unchanged(submission: &Submission, id: &str, plan: &Commits) -> Result<(), HttpError> {
    let request = &submission.request;
    let previewed = submission.fields.get(PREVIEWED).split(' ');
    let previewed: BTreeMap<&str, &str> = previewed.filter_map(|entry| entry.split_once('=')).collect();
    if previewed.is_empty() {
        return Ok(());
    }
    let commits = committed(request, id)?;
    for partition in plan.keys() {
        let (topic, index) = partition;
        let current = partition_state(request, topic, commits.get(partition).map(|(offset, _)| *offset));
        if previewed.get(format!("{topic}:{index}").as_str()).is_some_and(|state| *state != current) {
            return Err(outdated(&format!(
                "The group's offset in partition {index} of topic {topic} has changed since the preview, or the topic was \
                 created again. Nothing was reset. Check the new preview."
            )));
        }
    }
    Ok(())
}

/// Parses and checks a line of the plan.
fn parse_position(request: &PageRequest, line: &str) -> Result<(TopicPartition, Offset), HttpError> {
    let parsed = parse_offset(line);
    let (TopicPartition { topic, partition }, offset) = parsed
        .ok_or_else(|| HttpError::invalid("plan", format!("Enter this line as TOPIC,PARTITION,OFFSET: {line}")))?;
    request.authorize(Operation::Read, Resource::Topic(topic.as_str()))?;
    // The preview has the leader's offsets, which a replica on this broker may trail.
    let found =
        AnyPartition::find(request, topic.as_str(), partition)?.reaching(request, Offset(offset.0.saturating_sub(1)));
    let Range { start, end } = found.offsets();
    if !(start..=end).contains(&offset) {
        let sentence = format!(
            "Offset {offset} is out of range for partition {partition} of topic {topic}: enter {start} to {end}."
        );
        return Err(HttpError::invalid("plan", sentence));
    }
    Ok((TopicPartition { topic, partition }, offset))
}

fn parse_offset(line: &str) -> Option<(TopicPartition, Offset)> {
    let mut fields = line.split(',').map(|field| field.trim().trim_matches('"'));
    let topic = fields.next()?;
    let partition = fields.next()?;
    let offset = fields.next()?;
    let topic = TopicName::new(topic).ok()?;
    let partition = PartitionIndex(partition.parse().ok()?);
    fields.next().is_none().then_some((TopicPartition { topic, partition }, Offset(offset.parse().ok()?)))
}

pub(super) async fn delete(submission: Submission) -> Response {
    let deleted = submission.once_blocking(try_delete).await;
    let page = submitted_group_address(&submission);
    submission.respond(deleted, page, group::build).await
}

fn try_delete(submission: &Submission) -> Result<String, HttpError> {
    let request = &submission.request;
    let id = submission.fields.get("id");
    request.authorize(Operation::Delete, Resource::Group(id))?;
    submission.confirm(id)?;
    brokers::change(request, Destination::Group(id), async |admin| admin.delete_group(id).await)?;
    info!(group = id, client_id = CLIENT_ID, principal = %request.viewer.principal(), user = request.viewer.user(), "group deleted from the console");
    Ok(Done::GroupDeleted.at("groups"))
}
