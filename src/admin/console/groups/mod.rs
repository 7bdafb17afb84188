//! The pages of groups: their list, one group, and the forms that reset its offsets or delete it.

mod changes;
mod group;
mod list;
mod row;
mod share_group;

use super::page::page;
use super::problem::Problem;
use super::visit::Visit;
use crate::admin::AdminState;
use crate::admin::lag::GroupLag;
use crate::security::{Operation, Resource};
use axum::Router;
use axum::routing::{get, post};
pub(super) use row::{GroupRow, rows, table};
pub(super) use share_group::rows as share_rows;
use std::sync::Arc;

pub(super) fn routes() -> Router<Arc<AdminState>> {
    Router::new()
        .route("/groups", page(list::build))
        .route("/group", page(group::build))
        .route("/group/reset", get(changes::preview).post(changes::reset))
        .route("/group/delete", post(changes::delete))
}

/// Removes the groups, and the offsets in topics, that the viewer may not see.
pub(super) fn keep_visible(visit: &Visit, groups: &mut Vec<GroupLag>) {
    if visit.viewer.is_limited() {
        groups.retain(|group| visit.sees(Resource::Group(group.id.as_str())));
        for group in groups {
            group.partitions.retain(|lag| visit.sees(Resource::Topic(lag.partition.topic.as_str())));
        }
    }
}

/// The group in the field `id` of the query, as far as the viewer may see it.
fn find(visit: &Visit) -> Result<GroupLag, Problem> {
    if !visit.address.query.has("id") {
        return Err(Problem::bad("id", "The address names no group. Choose one from the list of groups."));
    }
    let id = visit.param("id");
    visit.authorize(Operation::Describe, Resource::Group(id))?;
    let (services, history) = (visit.services(), &visit.running.history);
    let mut groups =
        Vec::from_iter(history.lock().lags.of(&id.into(), &services.groups, &services.partitions.hosted()));
    keep_visible(visit, &mut groups);
    groups.pop().ok_or_else(|| Problem::unknown(&format!("group {id}")))
}
