//! The list of groups with their lag.

use super::row::{GroupRow, rows, table};
use super::{all, share_group};
use crate::console::brokers;
use crate::console::html::layout::{Head, Section, empty, live, name_filter};
use crate::console::html::table::{Sort, paged};
use crate::console::page::{Page, errors};
use crate::console::reports::{Query, Reports};
use crate::console::request::PageRequest;
use crate::error::HttpError;
use crate::snapshot;
use crate::tools::diagnosis::troubles;
use crate::types::OFFSETS_TOPIC;
use maud::{Html, html};
use serde::Serialize;
use std::collections::HashSet;

/// The group with the largest lag needs attention first.
const ORDER: &str = "-lag";

#[derive(Serialize)]
pub(super) struct Groups {
    groups: Vec<GroupRow>,
}

pub(super) fn build(request: &PageRequest) -> Result<Groups, HttpError> {
    let coordinators = brokers::coordinators(request, OFFSETS_TOPIC);
    let troubled = request.wait(troubles(&request.admin, &Vec::from_iter(coordinators.iter().copied())));
    let troubled = HashSet::<_>::from_iter(troubled.into_iter().map(|trouble| trouble.group));
    let reports = Reports::from_brokers(request, coordinators, &Query { trends: true, ..Query::default() });
    let found = all(request, snapshot::groups(&request.running), request.name_filter());
    let sort = Sort::new(&request.address, ORDER);
    let mut groups = rows(request, &found.consumers, &reports);
    groups.iter_mut().for_each(|group| group.has_alarm = troubled.contains(&group.id));
    groups.extend(share_group::rows(request, &found.shared));
    sort.apply(&mut groups, |a, b| match sort.key {
        "state" => a.state.cmp(&b.state),
        "members" => a.members.cmp(&b.members),
        "lag" => a.known_lag.cmp(&b.known_lag),
        "behind" => a.lag_seconds.unwrap_or(0.0).total_cmp(&b.lag_seconds.unwrap_or(0.0)),
        _ => a.id.cmp(&b.id),
    });
    Ok(Groups { groups })
}

impl Page for Groups {
    fn head(&self, _: &PageRequest) -> Head {
        Head::new(Section::Groups, "Groups")
    }

    fn render(&self, request: &PageRequest) -> Html {
        let (rows, links) = paged(&request.address, &self.groups);
        let hint = html! {
            @if !errors(request).is_empty() { "No group could be found." }
            @else if request.viewer.is_limited() { "There are no groups that your ACLs let you describe." }
            @else { "There are no groups yet. Start a consumer with a group.id, and its group appears here." }
        };
        html! {
            (name_filter(&request.address, "groups", html! {}))
            (live("list", html! {
                @if rows.is_empty() { (empty(&request.address, "group name", hint)) }
                @else { (table(rows, Some(Sort::new(&request.address, ORDER)))) }
                (links)
            }))
        }
    }
}
