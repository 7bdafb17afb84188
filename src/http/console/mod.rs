//! The web console: pages that the broker renders as HTML or JSON.
//!
//! Invariants:
//! * user data is always shown as text: maud escapes it, and a page can only load the console's own style sheet and script;
//! * every page and form works without the script;
//! * each page is one [`page::Page`], built on a thread that may block. HTML and JSON are rendered from it, so they contain the same data;
//! * a page checks the viewer's permissions while it is built;
//! * a form acts once, however often it is submitted ([`submission`]).
//!
//! Without the script:
//! * A search streams results as it finds them. Each line of progress hides the previous one (`:has()` in the style
//!   sheet).
//! * A live page is a search that follows new records for up to 30 minutes. The newest record is on top because the
//!   style sheet reverses the list (`column-reverse`). Only the script notices that its connection has ended.
//! * Charts are SVG. Line charts use one hour of samples that the broker keeps in memory. The bar chart of a topic's
//!   records uses the log's time index.
//! * A rejected form comes back with the error and the entered values, except passwords. An error in one field appears
//!   beside that field.
//! * Wide tables scroll sideways on a narrow screen. With the script, each row becomes a block of labelled values.

mod address;
mod assets;
mod brokers;
mod bucket;
mod capacity;
mod client_metrics;
mod clients;
mod cluster;
mod events;
mod find;
mod forward;
mod groups;
mod html;
mod mirrors;
mod overview;
mod page;
mod partition;
mod quota;
mod records;
mod reports;
mod request;
mod schemas;
mod security;
mod setting_form;
mod settings;
mod submission;
mod topics;
mod transactions;

use super::AdminState;
use crate::error::HttpError;
pub(super) use assets::routes as asset_routes;
use axum::Router;
use axum::routing::{get, post};
pub(super) use page::finish;
use page::page;
pub(super) use records::Searches;
use std::sync::Arc;

/// The routes of all pages.
pub(super) fn routes() -> Router<Arc<AdminState>> {
    Router::new()
        .route("/", page(overview::build))
        .route("/search", page(find::build))
        .merge(topics::routes())
        .merge(records::routes())
        .merge(groups::routes())
        .merge(security::routes())
        .route("/clients", page(clients::build))
        .route("/client", page(client_metrics::build))
        .route("/transactions", page(transactions::build))
        .route("/transactions/abort", post(transactions::abort))
        .route("/cluster", get(cluster::show))
        .route("/capacity", page(capacity::build))
        .route("/bucket", page(bucket::build))
        .route("/schemas", page(schemas::build))
        .route("/mirrors", page(mirrors::build))
        .route("/events", page(events::build))
        .route("/settings", page(settings::build))
        .fallback(async || HttpError::not_found("page at this address"))
}
