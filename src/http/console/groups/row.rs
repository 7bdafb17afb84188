//! A group's row in a table.

use crate::client::admin::GroupLag;
use crate::console::address::group_address;
use crate::console::html::layout::{Tone, badge};
use crate::console::html::table::{Column, Sort, sorted_table};
use crate::console::html::text::{count, duration, name};
use crate::console::reports::Reports;
use crate::console::request::PageRequest;
use crate::types::GroupKind;
use klamm_services::applications::query::BEHIND_MS;
use maud::{Html, html};
use serde::Serialize;
use std::time::Duration;

/// The key figures of a group.
#[derive(Serialize)]
pub(in crate::console) struct GroupRow {
    pub(super) id: String,
    pub(super) kind: &'static str,
    pub(super) state: String,
    pub(super) members: usize,
    /// Unread records; `None` if a part of them is unknown.
    pub(super) lag: Option<i64>,
    /// Those that are known, by which groups are ordered.
    #[serde(skip)]
    pub(in crate::console) known_lag: i64,
    /// The partitions whose lag is unknown, because they are unavailable.
    pub(super) unknown_partitions: usize,
    /// The age of the oldest unread record; `None` if an older one may exist.
    pub(super) lag_seconds: Option<f64>,
    /// Whether the lag in the subscribed topics has grown in the last five minutes.
    pub(super) is_growing: bool,
    /// Whether its diagnosis has an alarm. Only the pages about groups find that out.
    pub(super) has_alarm: bool,
}

impl GroupRow {
    /// The state. A group whose member hangs is stable too, so an alarm replaces the colour of that word.
    pub(super) fn condition(&self) -> Html {
        html! { @if self.has_alarm { (badge(Tone::Bad, "No progress")) " " (self.state) } @else { (state(&self.state)) } }
    }

    /// The lag in records, or a dash if it is incomplete.
    pub(super) fn unread(&self) -> String {
        self.lag.map_or("–".into(), count)
    }
}

/// The rows of classic and consumer groups.
pub(in crate::console) fn rows(request: &PageRequest, groups: &[GroupLag], reports: &Reports) -> Vec<GroupRow> {
    let now = request.now();
    let row = |group: &GroupLag| GroupRow {
        id: group.id.to_string(),
        kind: group.kind.name(),
        state: group.state.clone(),
        members: group.members,
        lag: group.total(),
        known_lag: group.records(None),
        unknown_partitions: group.unknown_partitions(),
        lag_seconds: group.age(now).map(|time| time.as_secs_f64()),
        // When records begin to trickle into an idle topic, the few between two commits also exceed all earlier samples.
        is_growing: reports.is_growing(&group.id)
            && group.in_subscribed_topics().time(now).is_none_or(|age| age > Duration::from_millis(BEHIND_MS)),
        has_alarm: false,
    };
    groups.iter().map(row).collect()
}

pub(in crate::console) fn table(groups: &[GroupRow], sort: Option<Sort<'_>>) -> Html {
    const COLUMNS: [Column; 5] = [
        Column::text("Group").sorted_by("name"),
        Column::text("State").sorted_by("state"),
        Column::number("Members").sorted_by("members"),
        Column::number("Unread records").sorted_by("lag"),
        Column::number("Behind").sorted_by("behind"),
    ];
    sorted_table(
        "Groups",
        &COLUMNS,
        sort,
        html! { @for group in groups { tr {
            th scope="row" { a href=(group_address(&group.id)) { (name(&group.id)) }
                @if [GroupKind::Share.name(), GroupKind::Streams.name()].contains(&group.kind) {
                    " " (badge(Tone::Neutral, &format!("{} group", group.kind)))
                }
            }
            td { (group.condition()) }
            td.number { (count(group.members)) }
            td.number { @if group.is_growing && group.known_lag > 0 { (badge(Tone::Warning, "growing")) " " } (group.unread()) }
            td.number { (behind(group.lag_seconds)) }
        } } },
    )
}

pub(super) fn state(state: &str) -> Html {
    let tone = match state {
        "Stable" => Tone::Good,
        "Empty" | "Dead" => Tone::Neutral,
        _ => Tone::Warning,
    };
    badge(tone, state)
}

/// A lag in time.
pub(super) fn behind(seconds: Option<f64>) -> String {
    seconds.filter(|seconds| *seconds > 0.0).map_or("–".into(), |seconds| duration(Duration::from_secs_f64(seconds)))
}
