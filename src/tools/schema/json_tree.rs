//! JSON input, parsed without a loss: numbers keep their digits, and fields their order. `serde_json::Value` keeps neither.
//!
//! Invariant: serde_json checks the syntax first, without recursion. The tree then has at most [`DEPTH_MAX`] levels.

use serde::de::IgnoredAny;
use serde_json::{Deserializer, Value};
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
        Reader::new(text)?.value(0)
    }

    /// The text of a field in a document that is an object. Of several with this name, the last counts.
    pub fn field_text<'a>(document: &'a [u8], name: &str) -> Option<&'a [u8]> {
        let mut reader = Reader::new(document).ok()?;
        if !reader.take(b'{') {
            return None;
        }
        let fields = reader.items(b'}', |reader| Ok((reader.name()?, reader.text()?))).ok()?;
        fields.into_iter().rfind(|(found, _)| found == name).map(|(_, text)| text)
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

/// The rest of a valid document.
struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn new(text: &'a [u8]) -> serde_json::Result<Reader<'a>> {
        serde_json::from_slice::<IgnoredAny>(text).map(|_| Reader(text))
    }

    fn value(&mut self, depth: usize) -> serde_json::Result<Json> {
        if depth > DEPTH_MAX {
            return Err(serde::de::Error::custom(format_args!("it is nested deeper than {DEPTH_MAX} levels")));
        }
        if self.take(b'[') {
            return self.items(b']', |reader| reader.value(depth + 1)).map(Json::Array);
        }
        if self.take(b'{') {
            return self.items(b'}', |reader| Ok((reader.name()?, reader.value(depth + 1)?))).map(Json::Object);
        }
        let text = self.text()?;
        Ok(match text.first() {
            Some(b'"') => Json::String(serde_json::from_slice(text)?),
            Some(b'n') => Json::Null,
            Some(b't') => Json::Bool(true),
            Some(b'f') => Json::Bool(false),
            _ => Json::Number(String::from_utf8_lossy(text).into_owned()),
        })
    }

    fn items<T>(&mut self, end: u8, item: impl Fn(&mut Self) -> serde_json::Result<T>) -> serde_json::Result<Vec<T>> {
        let mut items = Vec::new();
        while !self.take(end) {
            items.push(item(self)?);
            self.take(b',');
        }
        Ok(items)
    }

    fn name(&mut self) -> serde_json::Result<String> {
        let name = serde_json::from_slice(self.text()?)?;
        self.take(b':');
        Ok(name)
    }

    /// The text of the next value.
    fn text(&mut self) -> serde_json::Result<&'a [u8]> {
        let rest = self.0.trim_ascii_start();
        let mut values = Deserializer::from_slice(rest).into_iter::<IgnoredAny>();
        values.next().unwrap_or_else(|| Err(serde::de::Error::custom("it ends too early")))?;
        let (text, rest) = rest.split_at(values.byte_offset());
        self.0 = rest;
        Ok(text)
    }

    fn take(&mut self, token: u8) -> bool {
        let Some(rest) = self.0.trim_ascii_start().strip_prefix(&[token]) else { return false };
        self.0 = rest;
        true
    }
}
