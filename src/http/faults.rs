//! `POST /api/v1/dev/fail-next?api=…&fault=…`: makes the next request of an API fail, for tests of clients in any language.
//! `DELETE` removes all faults.
//!
//! Invariant: only an ephemeral broker or cluster accepts faults. The request is protected like a [reset](super::reset).

use super::State;
use crate::server::api::FaultRule;
use axum::extract::Query;
use axum::http::{HeaderMap, Method, StatusCode};
use axum::response::{IntoResponse, Response};
use std::collections::BTreeMap;

pub(super) async fn fail_next(
    axum::extract::State(state): State,
    method: Method,
    headers: HeaderMap,
    Query(parameters): Query<BTreeMap<String, String>>,
) -> Response {
    let refuse = |status, reason: &str| (status, format!("could not inject the fault: {reason}\n")).into_response();
    let Some(running) = state.running.get() else {
        return refuse(StatusCode::SERVICE_UNAVAILABLE, "the broker is starting");
    };
    if !headers.contains_key("x-requested-by") {
        return refuse(StatusCode::FORBIDDEN, "send the header X-Requested-By with any value");
    }
    let services = &running.context.services;
    if services.first_topics.get().is_none() && !services.faults.is_shared() {
        return refuse(StatusCode::CONFLICT, "only an ephemeral broker accepts faults; start one with `klamm dev`");
    }
    if method == Method::DELETE {
        services.faults.clear();
    } else {
        match FaultRule::parse(parameters) {
            Ok(rule) => services.faults.inject(rule),
            Err(reason) => return refuse(StatusCode::BAD_REQUEST, &reason),
        }
    }
    StatusCode::NO_CONTENT.into_response()
}
