//! JSON input, parsed without a loss: numbers keep their digits, and fields their order. `serde_json::Value` keeps neither.
//!
//! This is data to be written, so unlike a `Document`, it must be strict JSON.
//!
//! Invariant: serde_json checks the syntax first, without recursion. The tree then has at most [`DEPTH_MAX`] levels.

use jiter::{Jiter, JiterError, Peek};
use serde::de::{Error as _, IgnoredAny};
use serde_json::Value;
use std::fmt;

/// Enough for a record of the greatest depth in which every level names the branch of a union.
const DEPTH_MAX: usize = 2 * super::json::DEPTH_MAX + 4;

/// A JSON value. It is displayed without blanks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Json {
    /// `null`.
    Null,
    /// `true` or `false`.
    Bool(bool),
    /// A number as it was written.
    Number(String),
    /// A string.
    String(String),
    /// An array.
    Array(Vec<Json>),
    /// An object. A name can appear twice.
    Object(Vec<(String, Json)>),
}

impl Json {
    /// Parses a document.
    ///
    /// # Errors
    /// It is not JSON, or is nested too deeply.
    pub fn parse(text: &[u8]) -> serde_json::Result<Json> {
        serde_json::from_slice::<IgnoredAny>(text)?;
        read(&mut Jiter::new(text), 0).map_err(serde_json::Error::custom)
    }

    /// The text of a field in a document that is an object. Of several with this name, the last counts.
    pub fn field_text<'a>(document: &'a [u8], name: &str) -> Option<&'a [u8]> {
        let mut parser = Jiter::new(document);
        let mut text = None;
        let mut next = parser.next_object().ok()?;
        while let Some(is_wanted) = next.map(|found| found == name) {
            parser.peek().ok()?;
            let start = parser.current_index();
            parser.next_skip().ok()?;
            if is_wanted {
                text = Some(parser.slice_to_current(start));
            }
            next = parser.next_key().ok()?;
        }
        parser.finish().ok().and(text)
    }

    /// The same value with the fields of all objects in the order of their names.
    #[must_use]
    pub fn sorted(self) -> Json {
        match self {
            Json::Array(items) => Json::Array(items.into_iter().map(Json::sorted).collect()),
            Json::Object(fields) => {
                let mut fields: Vec<_> = fields.into_iter().map(|(name, value)| (name, value.sorted())).collect();
                fields.sort_by(|(left, _), (right, _)| left.cmp(right));
                Json::Object(fields)
            }
            Json::Null | Json::Bool(_) | Json::Number(_) | Json::String(_) => self,
        }
    }

    /// Its text, if it is a string.
    pub fn as_str(&self) -> Option<&str> {
        if let Json::String(text) = self { Some(text) } else { None }
    }
}

impl fmt::Display for Json {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let comma = |at: usize| if at == 0 { "" } else { "," };
        match self {
            Json::Null => f.write_str("null"),
            Json::Bool(value) => write!(f, "{value}"),
            Json::Number(text) => f.write_str(text),
            Json::String(text) => write!(f, "{}", Value::from(text.as_str())),
            Json::Array(items) => {
                f.write_str("[")?;
                for (at, item) in items.iter().enumerate() {
                    write!(f, "{}{item}", comma(at))?;
                }
                f.write_str("]")
            }
            Json::Object(fields) => {
                f.write_str("{")?;
                for (at, (name, value)) in fields.iter().enumerate() {
                    write!(f, "{}{}:{value}", comma(at), Value::from(name.as_str()))?;
                }
                f.write_str("}")
            }
        }
    }
}

#[derive(Debug, thiserror::Error)]
enum ReadError {
    #[error("it is nested deeper than {DEPTH_MAX} levels")]
    TooDeep,
    #[error(transparent)]
    Invalid(#[from] JiterError),
}

fn read(parser: &mut Jiter<'_>, depth: usize) -> Result<Json, ReadError> {
    if depth > DEPTH_MAX {
        return Err(ReadError::TooDeep);
    }
    Ok(match parser.peek()? {
        Peek::Null => parser.known_null().map(|()| Json::Null)?,
        peek @ (Peek::True | Peek::False) => Json::Bool(parser.known_bool(peek)?),
        Peek::String => Json::String(parser.known_str()?.to_owned()),
        Peek::Array => {
            let mut items = Vec::new();
            let mut next = parser.known_array()?;
            while next.is_some() {
                items.push(read(parser, depth + 1)?);
                next = parser.array_step()?;
            }
            Json::Array(items)
        }
        Peek::Object => {
            let mut fields = Vec::new();
            let mut next = parser.known_object()?.map(str::to_owned);
            while let Some(name) = next {
                fields.push((name, read(parser, depth + 1)?));
                next = parser.next_key()?.map(str::to_owned);
            }
            Json::Object(fields)
        }
        peek => Json::Number(String::from_utf8_lossy(parser.known_number_bytes(peek)?).into_owned()),
    })
}
