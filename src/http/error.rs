//! The errors of the console and of its access rules.

use crate::types::most_similar;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde::Serialize;

/// Why a request failed: a status, and a message for the user.
#[derive(Clone, Debug, Serialize)]
pub(super) struct HttpError {
    #[serde(skip)]
    pub(super) status: StatusCode,
    #[serde(rename = "error")]
    pub(super) message: String,
    /// The field of the form or query that is wrong.
    pub(super) field: Option<&'static str>,
}

impl HttpError {
    pub(super) fn new(status: StatusCode, message: impl Into<String>) -> HttpError {
        HttpError { status, message: message.into(), field: None }
    }

    pub(super) fn forbidden(message: impl Into<String>) -> HttpError {
        HttpError::new(StatusCode::FORBIDDEN, message)
    }

    pub(super) fn starting() -> HttpError {
        HttpError::new(StatusCode::SERVICE_UNAVAILABLE, "The broker is still starting. Reload this page in a moment.")
    }

    pub(super) fn not_found(what: &str) -> HttpError {
        HttpError::new(StatusCode::NOT_FOUND, format!("There is no {what}."))
    }

    /// Suggests the most similar of the names that the viewer may see.
    pub(super) fn unknown_name<'a>(kind: &str, name: &str, visible: impl Iterator<Item = &'a str>) -> HttpError {
        let mut error = HttpError::not_found(&format!("{kind} {name}"));
        error.message.extend(most_similar(name, visible).map(|similar| format!(" Did you mean {similar}?")));
        error
    }

    /// The value of a field is invalid.
    pub(super) fn invalid(field: &'static str, message: impl Into<String>) -> HttpError {
        HttpError::new(StatusCode::BAD_REQUEST, message).in_field(field)
    }

    /// The broker rejected an operation.
    pub(super) fn conflict(error: impl std::fmt::Display) -> HttpError {
        HttpError::new(StatusCode::CONFLICT, error.to_string())
    }

    /// The message in the form that follows a colon in another one.
    pub(super) fn cause(&self) -> String {
        let mut letters = self.message.trim_end_matches('.').chars();
        letters.next().into_iter().flat_map(char::to_lowercase).chain(letters).collect()
    }

    pub(super) fn in_field(self, field: &'static str) -> HttpError {
        HttpError { field: Some(field), ..self }
    }
}

/// The response has no body yet: the middleware `finish` renders it in the format that the request accepts.
impl IntoResponse for HttpError {
    fn into_response(self) -> Response {
        let mut response = self.status.into_response();
        response.extensions_mut().insert(self);
        response
    }
}
