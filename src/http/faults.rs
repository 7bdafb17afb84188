//! `POST /api/v1/dev/fail-next?api=…&fault=…`: makes the next request of an API fail, for tests of clients in any language.
//!
//! Invariant: only a single ephemeral broker accepts faults. The request is protected like a [reset](super::reset).

use super::State;
use crate::server::api::Fault;
use crate::types::parse_duration;
use crate::wire::api::APIS;
use crate::wire::{ApiKey, ErrorCode, name_of};
use axum::extract::Query;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use serde::Deserialize;

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Parameters {
    api: String,
    fault: String,
}

pub(super) async fn fail_next(
    axum::extract::State(state): State,
    headers: HeaderMap,
    Query(parameters): Query<Parameters>,
) -> Response {
    let refuse = |status, reason: &str| (status, format!("could not inject the fault: {reason}\n")).into_response();
    let Some(running) = state.running.get() else {
        return refuse(StatusCode::SERVICE_UNAVAILABLE, "the broker is starting");
    };
    if !headers.contains_key("x-requested-by") {
        return refuse(StatusCode::FORBIDDEN, "send the header X-Requested-By with any value");
    }
    let services = &running.context.services;
    if services.first_topics.get().is_none() {
        return refuse(StatusCode::CONFLICT, "only an ephemeral broker accepts faults; start one with `klamm dev`");
    }
    match (parse_api(&parameters.api), parse_fault(&parameters.fault)) {
        (Ok(api), Ok(fault)) => {
            services.faults.inject(api, fault);
            StatusCode::NO_CONTENT.into_response()
        }
        (Err(reason), _) | (_, Err(reason)) => refuse(StatusCode::BAD_REQUEST, &reason),
    }
}

/// Clients spell names differently: `OffsetCommit`, `OFFSET_COMMIT`.
fn is_same_name(one: &str, other: &str) -> bool {
    one.replace('_', "").eq_ignore_ascii_case(&other.replace('_', ""))
}

fn parse_api(name: &str) -> Result<ApiKey, String> {
    let found = APIS.iter().map(|api| api.key).find(|key| is_same_name(key.name(), name));
    found.ok_or_else(|| {
        format!("api={name:?} is not a supported API; use a name such as Produce, Fetch or OffsetCommit")
    })
}

fn parse_fault(text: &str) -> Result<Fault, String> {
    if text.eq_ignore_ascii_case("disconnect") {
        return Ok(Fault::Disconnect);
    }
    let errors = (-1..=i16::from(u8::MAX)).filter_map(ErrorCode::try_from_code);
    let mut known = errors.filter(|error| !matches!(error, ErrorCode::Unknown(_)));
    let error = known.find(|error| is_same_name(&name_of(error.code()), text));
    error.map(Fault::Refuse).or_else(|| parse_duration(text).ok().map(Fault::Delay)).ok_or_else(|| {
        format!("fault={text:?} is unknown; use an error such as NOT_LEADER_OR_FOLLOWER, a delay such as 500ms, or disconnect")
    })
}
