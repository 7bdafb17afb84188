//! The web console: HTML pages rendered by the broker, without any script.
//!
//! Invariants:
//! * user data is always shown as text: maud escapes it, and the only resource a page may load is the style sheet;
//! * each page is rendered from one snapshot of the broker, on a thread that may block, and its cost does not grow with the logs.

mod change;
mod clients;
mod cluster;
mod group_changes;
mod groups;
mod messages;
mod overview;
mod page;
mod record;
mod search;
mod send;
mod settings;
mod text;
mod topic_changes;
mod topics;
mod transactions;

use super::{AdminState, RunningBroker, with_broker};
use axum::Router;
use axum::extract::State;
use axum::http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS,
};
use axum::http::{HeaderName, HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use maud::{Markup, html};
pub(super) use page::with_address;
use page::{Section, layout};
pub(super) use search::Searches;
use std::sync::Arc;

const STYLE: &str = include_str!("style.css");

/// Forbids scripts, external resources and framing.
const HEADERS: [(HeaderName, &str); 4] = [
    (
        CONTENT_SECURITY_POLICY,
        "default-src 'none'; style-src 'self'; frame-src 'self'; form-action 'self'; frame-ancestors 'none'; base-uri 'self'",
    ),
    (X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (REFERRER_POLICY, "same-origin"),
    (CACHE_CONTROL, "no-store"),
];

/// The routes of all pages.
pub(super) fn routes() -> Router<Arc<AdminState>> {
    Router::new()
        .route("/", get(overview::show))
        .route("/topics", get(topics::list).post(topic_changes::create))
        .route("/topics/{topic}", get(topics::show))
        .route("/topics/{topic}/change", post(topic_changes::change))
        .route("/topics/{topic}/send", get(send::form).post(send::send))
        .route("/topics/{topic}/copy", post(send::copy))
        .route("/topics/{topic}/messages", get(messages::show))
        .route("/topics/{topic}/{partition}/{offset}", get(record::show))
        .route("/topics/{topic}/{partition}/{offset}/value", get(record::value))
        .route("/stop", post(messages::stop))
        .route("/groups", get(groups::list))
        .route("/group", get(groups::show))
        .route("/group/reset", get(group_changes::preview).post(group_changes::reset))
        .route("/group/delete", post(group_changes::delete))
        .route("/clients", get(clients::show))
        .route("/transactions", get(transactions::show))
        .route("/cluster", get(cluster::show))
        .route("/settings", get(settings::show))
        .route(
            "/style.css",
            get(async || ([(CONTENT_TYPE, "text/css; charset=utf-8"), (CACHE_CONTROL, "max-age=3600")], STYLE)),
        )
}

/// The title and content of a page, without the common layout.
struct PageContent {
    title: String,
    section: Section,
    content: Markup,
}

/// An error page: its status and one sentence for the user.
#[derive(Debug)]
struct Problem(StatusCode, String);

impl Problem {
    fn unknown(what: &str) -> Problem {
        Problem(StatusCode::NOT_FOUND, format!("There is no {what}."))
    }

    fn bad(sentence: impl Into<String>) -> Problem {
        Problem(StatusCode::BAD_REQUEST, sentence.into())
    }

    fn starting() -> Problem {
        Problem(StatusCode::SERVICE_UNAVAILABLE, "The broker is still starting. Reload this page in a moment.".into())
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        problem(self.0, &self.1)
    }
}

/// A page that consists of one sentence.
pub(super) fn problem(status: StatusCode, sentence: &str) -> Response {
    let content = html! { p.problem { (sentence) } };
    let title = status.canonical_reason().unwrap_or("Error");
    (status, with_headers(layout(title, Section::None, &content))).into_response()
}

fn with_headers(content: impl IntoResponse) -> Response {
    let mut response = content.into_response();
    HEADERS.iter().for_each(|(name, value)| drop(response.headers_mut().insert(name, HeaderValue::from_static(value))));
    response
}

/// Renders a page from the state of the running broker.
async fn show(
    State(state): State<Arc<AdminState>>,
    render: impl FnOnce(&Arc<RunningBroker>) -> Result<PageContent, Problem> + Send + 'static,
) -> Response {
    match with_broker(state, render).await {
        Some(Ok(sheet)) => with_headers(layout(&sheet.title, sheet.section, &sheet.content)),
        Some(Err(problem)) => problem.into_response(),
        None => Problem::starting().into_response(),
    }
}
