//! The errors of the REST API. Clients match their codes, and some the first words of their messages.

use crate::Right;
use serde_json::{Value, json};

/// Why a request fails.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("Invalid request: {0}")]
    BadRequest(String),
    #[error("{0}")]
    Unauthorized(String),
    #[error("{0}")]
    Forbidden(String),
    /// With the topic name in the ACL that would allow it.
    #[error("This needs the permission {0:?} on the topic {1}")]
    Denied(Right, String),
    #[error("HTTP 404 Not Found")]
    NoRoute,
    #[error("Subject '{0}' not found.")]
    NoSubject(String),
    #[error("Version {0} not found.")]
    NoVersion(i32),
    #[error("Schema {0} not found")]
    NoId(String),
    #[error("Schema not found")]
    NoSchema,
    #[error("Subject '{0}' was soft deleted. Set permanent=true to delete it permanently")]
    SubjectDeleted(String),
    #[error("Subject '{0}' must be soft deleted before it is deleted permanently")]
    SubjectNotDeleted(String),
    #[error("Subject '{0}' Version {1} was soft deleted. Set permanent=true to delete it permanently")]
    VersionDeleted(String, i32),
    #[error("Subject '{0}' Version {1} must be soft deleted before it is deleted permanently")]
    VersionNotDeleted(String, i32),
    #[error("Subject '{0}' has no compatibility level of its own")]
    NoLevel(String),
    #[error("Subject '{0}' has no mode of its own")]
    NoMode(String),
    #[error("Schema being registered is incompatible with an earlier schema for subject \"{0}\": {1}")]
    Incompatible(String, String),
    #[error("Invalid schema: {0}")]
    InvalidSchema(String),
    #[error("The specified version '{0}' is not a valid version id. Use a number from 1 to 2147483647, or latest")]
    InvalidVersion(String),
    #[error(
        "Invalid compatibility level. Use NONE, BACKWARD, FORWARD or FULL, or one of the last three with _TRANSITIVE"
    )]
    InvalidLevel,
    #[error("Invalid mode. Use READWRITE, READONLY, READONLY_OVERRIDE or IMPORT")]
    InvalidMode,
    #[error("{0}")]
    NotPermitted(String),
    #[error("Schema {2} refers to version {1} of subject '{0}'. Delete that schema first")]
    Referenced(String, i32, i32),
    #[error("Invalid subject: it needs 1 to 1000 bytes without control characters, and must not be reserved")]
    InvalidSubject,
    #[error("The schema is too large: {0}")]
    TooLarge(String),
    #[error("Could not use the topic _schemas: {0}")]
    Storage(String),
}

impl Error {
    /// Confluent's number for it.
    pub fn code(&self) -> u16 {
        match self {
            Error::BadRequest(_) => 400,
            Error::Unauthorized(_) => 401,
            Error::Forbidden(_) | Error::Denied(..) => 40301,
            Error::NoRoute => 404,
            Error::NoSubject(_) => 40401,
            Error::NoVersion(_) => 40402,
            Error::NoId(_) | Error::NoSchema => 40403,
            Error::SubjectDeleted(_) => 40404,
            Error::SubjectNotDeleted(_) => 40405,
            Error::VersionDeleted(..) => 40406,
            Error::VersionNotDeleted(..) => 40407,
            Error::NoLevel(_) => 40408,
            Error::NoMode(_) => 40409,
            Error::Incompatible(..) => 409,
            Error::InvalidSchema(_) => 42201,
            Error::InvalidVersion(_) => 42202,
            Error::InvalidLevel => 42203,
            Error::InvalidMode => 42204,
            Error::NotPermitted(_) => 42205,
            Error::Referenced(..) => 42206,
            Error::InvalidSubject => 42208,
            Error::TooLarge(_) => 42209,
            Error::Storage(_) => 50001,
        }
    }

    /// The HTTP status.
    pub fn status(&self) -> u16 {
        if self.code() > 999 { self.code() / 100 } else { self.code() }
    }

    /// The body of the response.
    pub fn to_json(&self) -> Value {
        json!({"error_code": self.code(), "message": self.to_string()})
    }
}
