//! `POST /api/v1/dev/reset`: deletes all data of a test broker, for scripts and test suites.
//!
//! Invariant: a page of another site cannot send this request. Browsers only send `X-Requested-By` across sites after a CORS preflight,
//! which the broker does not grant. The [gate](super::gate) of the console applies as well.

use super::State;
use crate::runtime::logging::info;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};

const HEADER: &str = "x-requested-by";

pub(super) async fn reset(axum::extract::State(state): State, headers: HeaderMap) -> Response {
    let Some(running) = state.running.get() else {
        return (StatusCode::SERVICE_UNAVAILABLE, "the broker is starting\n").into_response();
    };
    if !headers.contains_key(HEADER) {
        return (StatusCode::FORBIDDEN, "could not reset the broker: send the header X-Requested-By with any value\n")
            .into_response();
    }
    match running.context.services.reset().await {
        Ok(()) => {
            info!("reset the broker; all topics and groups were deleted");
            StatusCode::NO_CONTENT.into_response()
        }
        Err(reason) => (StatusCode::CONFLICT, format!("{reason}\n")).into_response(),
    }
}
