//! The pages of records: browsing, searching, downloading, sending, copying, and sending dead letters back.
//!
//! Invariant: every record that is shown, searched or downloaded passes the [`presenter`], so that nothing reveals a masked field.

mod columns;
mod conditions;
mod copies;
mod copy;
mod download;
mod examiner;
mod gaps;
mod list;
mod lookup;
mod presenter;
mod query;
mod record;
mod redrive;
mod redrive_errors;
mod results;
mod running_page;
mod search;
mod searches;
mod send;
mod send_checks;
mod single;
mod stream;
mod subjects;
mod timeline;

use super::page::named_page;
use crate::AdminState;
use axum::Router;
use axum::routing::{get, post};
pub(crate) use searches::Searches;
use std::sync::Arc;

pub(super) fn routes() -> Router<Arc<AdminState>> {
    Router::new()
        .route("/topics/{topic}/messages", get(list::show))
        .route("/topics/{topic}/download", get(download::download))
        .route("/topics/{topic}/send", named_page(send::build).post(send::send))
        .route("/topics/{topic}/copy", get(copies::show).post(copy::copy))
        .route("/topics/{topic}/redrive", get(redrive::show).post(redrive::redrive))
        .route("/topics/{topic}/{partition}/{offset}", get(single::show))
        .route("/topics/{topic}/{partition}/{offset}/value", get(single::value))
        .route("/stop", post(searches::stop))
}
