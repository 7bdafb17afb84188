//! Checks keys and values against their schemas. Brokers do that for the contracts of topics.
//!
//! Invariants:
//! * a [`Violation`] quotes no value, because it reaches the log. Its path has `*` for each name that the schema lacks;
//! * a value has at most [`VALUE_BYTES_MAX`] bytes and [`LEVELS_MAX`] levels;
//! * no schema opens a file or a connection.

mod chains;
mod guard;
mod json;
mod subject;
#[cfg(test)]
mod tests;

pub use json::address_endings;
pub use subject::{Breach, SubjectRules, SubjectVersion};

use super::{Format, avro, protobuf};
use crate::types::shortened;
use std::fmt;

/// JSON takes up to 25 times as much memory while it is checked.
pub(super) const VALUE_BYTES_MAX: usize = 8 << 20;
/// As in `serde_json`.
pub(super) const LEVELS_MAX: usize = 127;
/// The length to which a message truncates a path or a rule.
const SHOWN_BYTES: usize = 150;

/// A compiled schema of any format.
#[derive(Debug)]
pub struct Checker(Language);

#[derive(Debug)]
enum Language {
    Avro(avro::Schema),
    Protobuf(protobuf::Schema),
    Json(json::Schema),
}

/// The first rule of a schema that a key or value breaks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// A JSON pointer, which is empty for the whole.
    pub path: String,
    /// What is wrong there, such as `is below the minimum of 0`.
    pub rule: String,
}

impl Checker {
    /// `references` has the name and the text of each schema that it refers to, directly or not.
    ///
    /// # Errors
    /// Why the schema cannot be enforced.
    pub fn compile(format: Format, text: &str, references: &[(String, String)]) -> Result<Checker, String> {
        Ok(Checker(match format {
            Format::Avro => Language::Avro(avro::Schema::parse(text, references)?),
            Format::Protobuf => Language::Protobuf(protobuf::Schema::parse(text, references)?),
            Format::Json => Language::Json(json::Schema::compile(text, references)?),
        }))
    }

    /// Checks the data behind the id of a schema. That of Protobuf begins with the indexes of its message.
    ///
    /// # Errors
    /// [`Violation`].
    pub fn check(&self, data: &[u8]) -> Result<(), Violation> {
        if data.len() > VALUE_BYTES_MAX {
            return Err(Violation::new(format!("is larger than the {} MiB that are checked", VALUE_BYTES_MAX >> 20)));
        }
        match &self.0 {
            Language::Avro(schema) => avro::check(schema, data),
            Language::Protobuf(schema) => schema.check(data),
            Language::Json(schema) => schema.check(data),
        }
    }
}

impl Violation {
    #[cold]
    pub(super) fn new(rule: impl Into<String>) -> Violation {
        Violation { path: String::new(), rule: rule.into() }
    }

    #[cold]
    pub(super) fn too_deep() -> Violation {
        Violation::new(format!("is nested deeper than {LEVELS_MAX} levels"))
    }

    /// The same, as seen from the record or array around it.
    #[cold]
    pub(super) fn under(self, step: impl fmt::Display) -> Violation {
        Violation { path: format!("/{step}{}", shortened(&self.path, SHOWN_BYTES)), ..self }
    }

    /// The same for any item of the arrays on its path.
    fn for_any_item(&self) -> Violation {
        let is_index = |step: &str| !step.is_empty() && step.bytes().all(|byte| byte.is_ascii_digit());
        let steps = self.path.split('/').map(|step| if is_index(step) { "*" } else { step });
        Violation { path: Vec::from_iter(steps).join("/"), rule: self.rule.clone() }
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let subject = if self.path.is_empty() { "it" } else { shortened(&self.path, SHOWN_BYTES) };
        write!(f, "{subject} {}", shortened(&self.rule, SHOWN_BYTES))
    }
}
