//! Turns pages and errors into responses, as HTML or JSON.

use super::address::Address;
use super::html::layout::{Frame, Head, Section, is_live, live};
use super::request::{Absence, Format, PageRequest};
use crate::AdminState;
use crate::error::HttpError;
use crate::viewer::Viewer;
use axum::extract::{Path, Request, State};
use axum::http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, REFERRER_POLICY, REFRESH, VARY, WWW_AUTHENTICATE,
    X_CONTENT_TYPE_OPTIONS,
};
use axum::http::{HeaderName, HeaderValue, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, get};
use maud::{Html, html};
use serde::Serialize;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// The headers of every response. The policy forbids inline scripts and styles, other origins, framing, and scripts that create markup
/// from text.
const HEADERS: [(HeaderName, &str); 5] = [
    (
        CONTENT_SECURITY_POLICY,
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; frame-src 'self'; \
         form-action 'self'; frame-ancestors 'none'; base-uri 'self'; require-trusted-types-for 'script'; trusted-types 'none'",
    ),
    (X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (REFERRER_POLICY, "same-origin"),
    (CACHE_CONTROL, "no-store"),
    (VARY, "Accept"),
];

/// The data of a page. Its serialized form is the page's JSON, which is an interface: see `docs/reference/console-json.md`.
pub(super) trait Page: Serialize + 'static {
    fn head(&self, request: &PageRequest) -> Head;

    /// The content below the head.
    fn render(&self, request: &PageRequest) -> Html;
}

/// The JSON of a page, with the reasons why it may be incomplete.
#[derive(Serialize)]
struct Partial<P> {
    #[serde(flatten)]
    page: P,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    errors: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    missing_brokers: Vec<i32>,
}

/// The route of a page.
pub(super) fn page<P: Page>(build: fn(&PageRequest) -> Result<P, HttpError>) -> MethodRouter<Arc<AdminState>> {
    get(move |request: PageRequest| show(request, build))
}

/// The route of a page with a name in its path.
pub(super) fn named_page<P: Page>(
    build: fn(&PageRequest, &str) -> Result<P, HttpError>,
) -> MethodRouter<Arc<AdminState>> {
    get(move |request: PageRequest, Path(name): Path<String>| show(request, move |request| build(request, &name)))
}

/// Builds and renders a page on a thread that may block.
pub(super) async fn show<P: Page>(
    request: PageRequest,
    build: impl FnOnce(&PageRequest) -> Result<P, HttpError> + Send + 'static,
) -> Response {
    let respond = |request: &PageRequest| match (build(request), request.format) {
        (Ok(page), Format::Html) => {
            let content = page.render(request);
            (status(request), whole(request, &page.head(request), &content)).into_response()
        }
        (Ok(page), Format::Json) => {
            let missing_brokers = request.missing_brokers.lock().keys().copied().collect();
            json(&Partial { page, errors: errors(request), missing_brokers })
        }
        // If the page of a rejected form is not available, the form's error is the more useful one.
        (Err(error), _) => {
            request.rejection.as_ref().map_or(error, |rejection| rejection.error.clone()).into_response()
        }
    };
    request.blocking(respond).await
}

/// The status of a page: that of its rejected form, if it has one.
pub(super) fn status(request: &PageRequest) -> StatusCode {
    request.rejection.as_ref().map_or(StatusCode::OK, |rejection| rejection.error.status)
}

/// A complete HTML page.
pub(super) fn whole(request: &PageRequest, head: &Head, content: &Html) -> Html {
    let frame =
        Frame { address: &request.address, root: &request.root, access: Some((&request.running, &request.viewer)) };
    let rejection = request.rejection.as_ref().filter(|rejection| !rejection.is_shown.load(Ordering::Relaxed));
    let notes = html! {
        @for error in errors(request) { p.problem { (error) " This page may be incomplete." } }
        @for absence in absences(request) { p.note { (absence) } }
    };
    let content = html! {
        @if let Some(rejection) = rejection { p.problem role="alert" { (rejection.error.message) } }
        @if let Some(notice) = request.done { p.well.done role="status" { (notice) } }
        @if is_live(content) { (live("errors", notes)) } @else { (notes) }
        (content)
    };
    frame.render(head, &content)
}

pub(super) fn errors(request: &PageRequest) -> Vec<String> {
    let mut errors: Vec<String> = request.failed_brokers.lock().values().map(|error| error.message.clone()).collect();
    errors.dedup();
    errors
}

/// Names the brokers that are missing from rates, clients and history. Those that have failed are among the errors.
fn absences(request: &PageRequest) -> Vec<String> {
    let missing = request.missing_brokers.lock();
    let sentence = |(broker, absence): (&i32, &Absence)| match absence {
        Absence::Down => Some(format!("Broker {broker} is down, so rates, clients and history lack its share.")),
        Absence::Failed => None,
        Absence::Unsupported => Some(format!(
            "Broker {broker} does not report rates, clients and history: it is Apache Kafka or an earlier Klamm, or has no console."
        )),
        Absence::Truncated => {
            Some(format!("Broker {broker} has more clients than this page counts. Its own console has all."))
        }
    };
    missing.iter().filter_map(sentence).collect()
}

pub(super) fn json(value: &impl Serialize) -> Response {
    let text = serde_json::to_string(value).expect("pages have only text as keys");
    ([(CONTENT_TYPE, "application/json")], text + "\n").into_response()
}

/// Middleware that renders a [`HttpError`] and adds the headers of all responses.
pub(crate) async fn finish(State(state): State<Arc<AdminState>>, request: Request, next: Next) -> Response {
    let address = Address::from_uri(request.uri());
    let format = Format::accepted(request.headers());
    let mut response = next.run(request).await;
    if let Some(error) = response.extensions_mut().remove::<HttpError>() {
        let access = state.running.get().map(|running| &**running).zip(response.extensions().get::<Viewer>());
        response = match format {
            Format::Json => json(&error),
            Format::Html => {
                let head = Head::new(Section::None, error.status.canonical_reason().unwrap_or("Error"));
                let frame = Frame { address: &address, root: &address.root(), access };
                frame.render(&head, &html! { p.problem { (error.message) } }).into_response()
            }
        };
        *response.status_mut() = error.status;
    }
    let login = (response.status() == StatusCode::UNAUTHORIZED)
        .then_some((WWW_AUTHENTICATE, "Basic realm=\"Klamm\", charset=\"UTF-8\""));
    let refresh = (login.is_none() && address.query.get("refresh") == "10").then_some((REFRESH, "10"));
    for (name, value) in HEADERS.into_iter().chain(login).chain(refresh) {
        response.headers_mut().entry(name).or_insert(HeaderValue::from_static(value));
    }
    response
}
