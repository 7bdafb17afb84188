//! The errors of the listener, in the form of Confluent's REST Proxy.

use super::RESPONSE_HEADERS;
use crate::error::HttpError;
use axum::http::StatusCode;
use axum::http::header::{ALLOW, RETRY_AFTER, WWW_AUTHENTICATE};
use axum::response::{IntoResponse, Response};
use serde::Serialize;
use std::time::Duration;

/// Why a request has failed.
#[derive(Debug, Serialize)]
pub(super) struct Refusal {
    #[serde(skip)]
    pub(super) status: StatusCode,
    /// The status, followed by 01.
    pub(super) error_code: u32,
    pub(super) message: String,
    /// The first records that break the contract.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    errors: Vec<BadRecord>,
    #[serde(skip)]
    retry_after: Duration,
}

/// A record that breaks the contract, counted from 0.
#[derive(Debug, Serialize)]
pub(super) struct BadRecord {
    pub(super) record: i32,
    pub(super) message: String,
}

impl Refusal {
    pub(super) fn new(status: StatusCode, message: impl Into<String>) -> Refusal {
        let error_code = u32::from(status.as_u16()) * 100 + 1;
        Refusal { status, error_code, message: message.into(), errors: Vec::new(), retry_after: Duration::ZERO }
    }

    pub(super) fn invalid(message: impl Into<String>) -> Refusal {
        Refusal::new(StatusCode::BAD_REQUEST, message)
    }

    pub(super) fn too_large(message: impl Into<String>) -> Refusal {
        Refusal::new(StatusCode::PAYLOAD_TOO_LARGE, message)
    }

    pub(super) fn unavailable(message: impl Into<String>) -> Refusal {
        Refusal::new(StatusCode::SERVICE_UNAVAILABLE, message)
    }

    pub(super) fn broken_contract(message: String, errors: Vec<BadRecord>) -> Refusal {
        Refusal { errors, ..Refusal::new(StatusCode::UNPROCESSABLE_ENTITY, message) }
    }

    pub(super) fn over_quota(retry_after: Duration) -> Refusal {
        let message = format!("Your quota is used up. Try again in {} s.", retry_after.as_secs() + 1);
        Refusal { retry_after, ..Refusal::new(StatusCode::TOO_MANY_REQUESTS, message) }
    }
}

impl From<HttpError> for Refusal {
    fn from(error: HttpError) -> Refusal {
        Refusal::new(error.status, error.message)
    }
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        let header = match self.status {
            StatusCode::UNAUTHORIZED => Some((WWW_AUTHENTICATE, "Basic realm=\"Klamm\"".into())),
            StatusCode::METHOD_NOT_ALLOWED => Some((ALLOW, "POST".into())),
            StatusCode::TOO_MANY_REQUESTS => Some((RETRY_AFTER, (self.retry_after.as_secs() + 1).to_string())),
            _ => None,
        };
        let body = serde_json::to_string(&self).expect("numbers and text can be written as JSON") + "\n";
        (self.status, RESPONSE_HEADERS, header.map(|header| [header]), body).into_response()
    }
}
