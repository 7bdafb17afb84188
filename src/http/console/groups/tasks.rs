//! The tasks of a streams group, as a part of its page.

use crate::client::admin::{Group, GroupLag, Task};
use crate::console::html::table::{Column, first, table};
use crate::console::html::text::{count, name};
use maud::{Html, html};
use serde::Serialize;
use std::collections::HashMap;

#[derive(Serialize)]
pub(super) struct TaskRow {
    id: String,
    /// The client ID of the member that runs it; `None` while it moves.
    active: Option<String>,
    /// The client IDs of the members that keep a copy of its state.
    standbys: Vec<String>,
    /// The unread records in its input partitions; `None` if a part of them is unknown.
    lag: Option<i64>,
}

/// The largest lag first.
pub(super) fn rows(group: &Group, lag: &GroupLag) -> Vec<TaskRow> {
    let lags: HashMap<_, _> = lag.partitions.iter().map(|lag| (&lag.partition, lag.records())).collect();
    let client_id = |at: &usize| group.members[*at].client_id.clone();
    let row = |task: &Task| TaskRow {
        id: task.id.clone(),
        active: task.active.as_ref().map(client_id),
        standbys: task.standbys.iter().map(client_id).collect(),
        lag: task.partitions.iter().map(|partition| lags.get(partition).copied().unwrap_or(Some(0))).sum(),
    };
    let mut rows: Vec<TaskRow> = group.tasks.iter().map(row).collect();
    rows.sort_by_key(|row| std::cmp::Reverse(row.lag));
    rows
}

pub(super) fn render(tasks: &[TaskRow]) -> Html {
    const COLUMNS: [Column; 4] =
        [Column::text("Task"), Column::number("Unread records"), Column::text("Active on"), Column::text("Standbys")];
    let (rows, more) = first(tasks);
    html! {
        h2 { "Tasks" }
        @if rows.is_empty() { p.empty { "No tasks are assigned." } } @else {
            (table("Tasks", &COLUMNS, html! { @for row in rows { tr {
                th scope="row" { (name(&row.id)) }
                td.number { (row.lag.map_or("–".into(), count)) }
                td.name { (row.active.as_deref().map_or("–".into(), name)) }
                td.name { @if row.standbys.is_empty() { "–" } @else { (name(&row.standbys.join(", "))) } }
            } } }))
            (more)
        }
    }
}
