//! The list of groups with their lag.

use super::keep_visible;
use crate::admin::console::address::of_group;
use crate::admin::console::layout::{Head, Section, Tone, badge, empty, live, name_filter};
use crate::admin::console::page::Page;
use crate::admin::console::problem::Problem;
use crate::admin::console::table::{Column, Sort, paged, sorted_table};
use crate::admin::console::text::{count, duration, name};
use crate::admin::console::visit::Visit;
use crate::admin::history::grows;
use crate::admin::lag::GroupLag;
use crate::admin::snapshot;
use crate::types::TopicName;
use maud::{Markup, html};
use serde::Serialize;
use std::time::Duration;

/// The group with the largest lag needs attention first.
const ORDER: &str = "-lag";

/// The key figures of a group.
#[derive(Serialize)]
pub(in crate::admin::console) struct GroupRow {
    pub(super) id: String,
    pub(super) state: &'static str,
    pub(super) members: usize,
    /// Unread records.
    pub(in crate::admin::console) lag: i64,
    /// The age of the oldest unread record.
    pub(super) lag_seconds: Option<f64>,
    /// Whether the lag in all topics has grown in the last five minutes.
    is_growing: bool,
}

/// The rows of groups, with their lag in all topics or in one.
pub(in crate::admin::console) fn rows(visit: &Visit, groups: &[GroupLag], topic: Option<&TopicName>) -> Vec<GroupRow> {
    let (history, now) = (visit.running.history.lock(), visit.now());
    let row = |group: &GroupLag| GroupRow {
        id: group.id.to_string(),
        state: group.state,
        members: group.members,
        lag: group.records(topic),
        lag_seconds: group.time(topic, now).map(|time| time.as_secs_f64()),
        is_growing: history.lags_of(&group.id).is_some_and(grows),
    };
    groups.iter().map(row).collect()
}

pub(in crate::admin::console) fn table(groups: &[GroupRow], sort: Option<Sort<'_>>) -> Markup {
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
            th scope="row" { a href=(of_group(&group.id)) { (name(&group.id)) } }
            td { (state(group.state)) }
            td.number { (count(group.members)) }
            td.number { @if group.is_growing && group.lag > 0 { (badge(Tone::Warning, "growing")) " " } (count(group.lag)) }
            td.number { (behind(group.lag_seconds)) }
        } } },
    )
}

pub(super) fn state(state: &str) -> Markup {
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

#[derive(Serialize)]
pub(super) struct Groups {
    groups: Vec<GroupRow>,
}

pub(super) fn build(visit: &Visit) -> Result<Groups, Problem> {
    let (mut all, is_wanted) = (snapshot::groups(&visit.running), visit.name_filter());
    all.retain(|group| is_wanted(group.id.as_str()));
    keep_visible(visit, &mut all);
    let (mut groups, sort) = (rows(visit, &all, None), Sort::new(&visit.address, ORDER));
    sort.apply(&mut groups, |a, b| match sort.key {
        "state" => a.state.cmp(b.state),
        "members" => a.members.cmp(&b.members),
        "lag" => a.lag.cmp(&b.lag),
        "behind" => a.lag_seconds.unwrap_or(0.0).total_cmp(&b.lag_seconds.unwrap_or(0.0)),
        _ => a.id.cmp(&b.id),
    });
    Ok(Groups { groups })
}

impl Page for Groups {
    fn head(&self, _: &Visit) -> Head {
        Head::new(Section::Groups, "Groups")
    }

    fn render(&self, visit: &Visit) -> Markup {
        let (rows, links) = paged(&visit.address, &self.groups);
        let hint = html! { "There are no groups yet. Start a consumer with a group.id, and its group appears here." };
        html! {
            (name_filter(&visit.address, "groups", html! {}))
            (live("list", html! {
                @if rows.is_empty() { (empty(&visit.address, "group name", hint)) }
                @else { (table(rows, Some(Sort::new(&visit.address, ORDER)))) }
                (links)
            }))
            @if visit.services().image().brokers.len() > 1 {
                p.note { "These are the groups that this broker coordinates. " code { "klamm lag" } " lists those of the whole cluster." }
            }
        }
    }
}
