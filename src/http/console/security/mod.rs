//! The pages of ACLs, users and quotas, with the forms that change them.
//!
//! Invariant: the console lets nobody change these who could not do so with a Kafka client. `[admin] password` and `users` give access to
//! topics and groups, but no way to gain more.

mod acls;
mod quotas;
mod section;
mod users;

use super::page::page;
use crate::AdminState;
use axum::Router;
use axum::routing::post;
use std::sync::Arc;

pub(super) fn routes() -> Router<Arc<AdminState>> {
    Router::new()
        .route("/acls", page(acls::build).post(acls::create))
        .route("/acls/delete", post(acls::delete))
        .route("/users", page(users::build).post(users::set))
        .route("/users/delete", post(users::delete))
        .route("/quotas", page(quotas::build).post(quotas::set))
}
