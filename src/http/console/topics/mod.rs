//! The pages of topics: their list, one topic, its settings, and the forms that change them.

mod changes;
mod contract;
mod list;
mod lookup;
mod row;
mod settings;
mod topic;

use super::page::{named_page, page};
use crate::AdminState;
use axum::Router;
use axum::routing::post;
pub(super) use list::is_internal;
pub(super) use lookup::{find, find_previewed, head, previewed_state};
pub(super) use row::{TopicRow, rows};
use std::sync::Arc;

pub(super) fn routes() -> Router<Arc<AdminState>> {
    Router::new()
        .route("/topics", page(list::build).post(changes::create))
        .route("/topics/{topic}", named_page(topic::build))
        .route("/topics/{topic}/settings", named_page(settings::build))
        .route("/topics/{topic}/change", post(changes::change))
}
