//! The error for bytes that violate the protocol.

use std::borrow::Cow;
use std::fmt;

/// A header or body that does not match the schema of its version. Like Kafka, the broker closes the connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Malformed {
    reason: Cow<'static, str>,
    field: Option<&'static str>,
    at: usize,
}

impl Malformed {
    /// An error at a position, counted from the first byte of the header or body.
    #[must_use]
    pub fn new(reason: impl Into<Cow<'static, str>>, at: usize) -> Malformed {
        Malformed { reason: reason.into(), field: None, at }
    }

    /// Adds the name of the field. This allocates nothing, because malformed requests are cheap to send.
    #[cold]
    #[must_use]
    pub(super) fn within(self, field: &'static str) -> Malformed {
        Malformed { field: Some(field), ..self }
    }

    #[cfg(test)]
    pub(super) fn into_reason(self) -> String {
        match self.field {
            Some(field) => format!("{} in {field}", self.reason),
            None => self.reason.into_owned(),
        }
    }
}

impl std::error::Error for Malformed {}

impl fmt::Display for Malformed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.reason)?;
        if let Some(field) = self.field {
            write!(f, " in {field}")?;
        }
        write!(f, " at byte {}", self.at)
    }
}
