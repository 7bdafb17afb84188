//! The pages of groups: their list, one group, and the forms that reset its offsets or delete it.

mod changes;
mod group;
mod list;
mod lookup;
mod offsets;
mod remarks;
mod row;
mod settings;
mod share_group;
mod tasks;

use super::page::page;
use crate::AdminState;
use axum::Router;
use axum::routing::{get, post};
pub(super) use lookup::{Groups, all, for_topic, names};
pub(super) use offsets::{commit, committed, coordinator};
pub(super) use row::{GroupRow, rows, table};
pub(super) use share_group::rows as share_rows;
use std::sync::Arc;

pub(super) fn routes() -> Router<Arc<AdminState>> {
    Router::new()
        .route("/groups", page(list::build))
        .route("/group", page(group::build))
        .route("/group/reset", get(changes::preview).post(changes::reset))
        .route("/group/settings", page(settings::build).post(settings::change))
        .route("/group/delete", post(changes::delete))
}
