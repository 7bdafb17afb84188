//! The errors of the console and of its access rules.

use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde::Serialize;

/// Why a request failed: a status, and what to tell the user.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Problem {
    #[serde(skip)]
    pub(super) status: StatusCode,
    #[serde(rename = "error")]
    pub(super) sentence: String,
    /// The field of the form or query that is wrong.
    pub(super) field: Option<&'static str>,
}

impl Problem {
    pub(super) fn new(status: StatusCode, sentence: impl Into<String>) -> Problem {
        Problem { status, sentence: sentence.into(), field: None }
    }

    pub(super) fn forbidden(sentence: impl Into<String>) -> Problem {
        Problem::new(StatusCode::FORBIDDEN, sentence)
    }

    pub(super) fn starting() -> Problem {
        Problem::new(StatusCode::SERVICE_UNAVAILABLE, "The broker is still starting. Reload this page in a moment.")
    }

    pub(super) fn unknown(what: &str) -> Problem {
        Problem::new(StatusCode::NOT_FOUND, format!("There is no {what}."))
    }

    /// The value of a field is invalid.
    pub(super) fn bad(field: &'static str, sentence: impl Into<String>) -> Problem {
        Problem::new(StatusCode::BAD_REQUEST, sentence).in_field(field)
    }

    /// The broker rejected an operation.
    pub(super) fn refused(error: impl std::fmt::Display) -> Problem {
        Problem::new(StatusCode::CONFLICT, error.to_string())
    }

    /// The sentence in the form that follows a colon in another one.
    pub(super) fn cause(&self) -> String {
        let mut letters = self.sentence.trim_end_matches('.').chars();
        letters.next().into_iter().flat_map(char::to_lowercase).chain(letters).collect()
    }

    pub(super) fn in_field(self, field: &'static str) -> Problem {
        Problem { field: Some(field), ..self }
    }
}

/// The response has no body yet: the middleware `finish` renders it in the format that the request accepts.
impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let mut response = self.status.into_response();
        response.extensions_mut().insert(self);
        response
    }
}
