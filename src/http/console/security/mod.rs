//! The pages of ACLs, users and quotas, with the forms that change them.
//!
//! Invariant: the console lets nobody change these who could not do so with a Kafka client. `[admin] password` and `users` give access to
//! topics and groups, but no way to gain more.

mod acls;
mod quotas;
mod users;

use super::error::HttpError;
use super::html::layout::{Head, Section};
use super::page::page;
use super::request::PageRequest;
use crate::config::ADMIN;
use crate::http::AdminState;
use crate::security::{Operation, Resource};
use axum::Router;
use axum::routing::post;
use maud::{Markup, html};
use std::sync::Arc;

pub(super) fn routes() -> Router<Arc<AdminState>> {
    Router::new()
        .route("/acls", page(acls::build).post(acls::create))
        .route("/acls/delete", post(acls::delete))
        .route("/users", page(users::build).post(users::set))
        .route("/users/delete", post(users::delete))
        .route("/quotas", page(quotas::build).post(quotas::set))
}

fn head(request: &PageRequest, current: &'static str) -> Head {
    let tabs = [
        ("acls", "ACLs", Operation::Describe),
        ("users", "Users", Operation::Describe),
        ("quotas", "Quotas", Operation::DescribeConfigs),
    ];
    let tabs = tabs.into_iter().filter(|tab| request.allows(tab.2, Resource::Cluster));
    Head::new(Section::Security, "Security")
        .with_tabs(tabs.map(|(path, name, _)| (path.to_owned(), name)).collect(), current)
}

/// Checks that the viewer would have this permission on the cluster as a Kafka client.
fn authorize_change(request: &PageRequest, operation: Operation) -> Result<(), HttpError> {
    let (viewer, listeners) = (&request.viewer, &request.running.context.listener_security);
    let mut for_clients = listeners.iter().filter(|listener| listener.name != ADMIN);
    if viewer.user().is_none() && !for_clients.any(|listener| listener.is_open()) {
        return Err(HttpError::forbidden(
            "To change ACLs, users and quotas, log in as a SCRAM user. Set users or acls under [admin] to allow that.",
        ));
    }
    let principal = viewer.principal();
    match request.services().authorizer.allows(
        &principal,
        viewer.peer.ip().to_canonical(),
        operation,
        Resource::Cluster,
    ) {
        true => Ok(()),
        false => Err(HttpError::forbidden(format!(
            "Changes here need the permission {operation:?} on the cluster, which {principal} lacks."
        ))),
    }
}

/// Whether the page offers changes that need this permission.
fn may_change(request: &PageRequest, operation: Operation) -> bool {
    request.services().config.admin.may_write && authorize_change(request, operation).is_ok()
}

/// Explains why a console that allows changes offers none on this page.
fn error(request: &PageRequest, operation: Operation) -> Markup {
    let error = authorize_change(request, operation).err().filter(|_| request.services().config.admin.may_write);
    html! { @if let Some(error) = error { p.note { (error.message) } } }
}
