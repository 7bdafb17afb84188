//! The parts of a page that is sent while its search or copy runs.

use crate::console::html::form::hidden;
use crate::console::html::layout::Head;
use crate::console::page::whole;
use crate::console::request::PageRequest;
use axum::body::Body;
use axum::http::HeaderName;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use maud::{Html, html};
use uuid::Uuid;

/// Marks the place in a page where the results are streamed.
pub(super) const RESULTS: Html = Html::from_already_escaped_const(RESULTS_MARK);
const RESULTS_MARK: &str = "<!--results-->";
pub(super) const HTML: &str = "text/html; charset=utf-8";

/// The parts of a page before and after [`RESULTS`].
pub(super) fn split_page(request: &PageRequest, head: &Head, content: &Html) -> (String, String) {
    let page = whole(request, head, content).into_string();
    let (before, after) = page.split_once(RESULTS_MARK).expect("the content contains the marker");
    (before.to_owned(), after.to_owned())
}

/// The button that stops the search with this id. It belongs in a `div.results`, whose last line hides it.
pub(super) fn stop_form(search: Uuid, label: &str) -> Html {
    html! {
        // The response goes to a hidden frame. If it replaced this page, the browser would stop loading the search.
        iframe name="stopped" title="Stop" hidden {}
        form.stop method="post" action="stop" target="stopped" { (hidden("search", search.to_string())) button.secondary { (label) } }
    }
}

/// A response whose chunks proxies pass on at once. By default, nginx buffers a response until it is complete.
pub(super) fn unbuffered(content_type: &'static str, body: Body) -> Response {
    ([(CONTENT_TYPE, content_type), (HeaderName::from_static("x-accel-buffering"), "no")], body).into_response()
}
