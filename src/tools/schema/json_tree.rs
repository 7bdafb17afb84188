//! JSON input, parsed without a loss: numbers keep their digits, and fields their order. `serde_json::Value` keeps neither.
//!
//! This is data to be written, so unlike a `Document`, it must be strict JSON.
//!
//! Invariant: the tree has at most [`DEPTH_MAX`] levels.

use jiter::{Jiter, JiterError, Peek};
use serde::de::{Error as _, IgnoredAny};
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
        let mut parser = Jiter::new(text);
        read(&mut parser, 0).and_then(|json| Ok(parser.finish().map(|()| json)?)).or_else(|error| {
            // The messages of serde_json name the line and the column.
            serde_json::from_slice::<IgnoredAny>(text)?;
            Err(serde_json::Error::custom(error))
        })
    }

    /// Calls `visit` with the name and the text of each field of a document, and with its value if that is a string. `None` if the
    /// document is no valid object.
    pub fn visit_fields<'a, N>(
        document: &'a [u8],
        name_of: impl Fn(&str) -> N,
        mut visit: impl FnMut(N, &'a [u8], Option<String>),
    ) -> Option<()> {
        let mut parser = Jiter::new(document);
        let mut next = parser.next_object().ok()?.map(&name_of);
        while let Some(name) = next {
            let peek = parser.peek().ok()?;
            let start = parser.current_index();
            let string = match peek {
                Peek::String => Some(parser.known_str().ok()?.to_owned()),
                other => parser.known_skip(other).map(|()| None).ok()?,
            };
            visit(name, parser.slice_to_current(start), string);
            next = parser.next_key().ok()?.map(&name_of);
        }
        parser.finish().ok()
    }

    /// Calls `visit` with the text of each item of a document, until that returns `None`. Also `None` if the document is no valid array.
    pub fn visit_items<'a>(document: &'a [u8], mut visit: impl FnMut(&'a [u8]) -> Option<()>) -> Option<()> {
        let mut parser = Jiter::new(document);
        let mut next = parser.next_array().ok()?;
        while let Some(peek) = next {
            let start = parser.current_index();
            parser.known_skip(peek).ok()?;
            visit(parser.slice_to_current(start))?;
            next = parser.array_step().ok()?;
        }
        parser.finish().ok()
    }

    /// The text of a field in a document that is an object. Of several with this name, the last counts.
    pub fn field_text<'a>(document: &'a [u8], name: &str) -> Option<&'a [u8]> {
        let mut found = None;
        Json::visit_fields(
            document,
            |other| other == name,
            |is_wanted, text, _| found = is_wanted.then_some(text).or(found),
        )?;
        found
    }

    /// Appends its text, without blanks.
    pub fn write(&self, out: &mut Vec<u8>) {
        match self {
            Json::Null => out.extend_from_slice(b"null"),
            Json::Bool(value) => out.extend_from_slice(if *value { b"true" } else { b"false" }),
            Json::Number(text) => out.extend_from_slice(text.as_bytes()),
            Json::String(text) => write_string(text, out),
            Json::Array(items) => {
                out.push(b'[');
                for (at, item) in items.iter().enumerate() {
                    out.extend((at > 0).then_some(b','));
                    item.write(out);
                }
                out.push(b']');
            }
            Json::Object(fields) => Json::write_object(fields, out),
        }
    }

    /// Appends the text of an object with these fields.
    pub fn write_object(fields: &[(impl AsRef<str>, Json)], out: &mut Vec<u8>) {
        out.push(b'{');
        for (at, (name, value)) in fields.iter().enumerate() {
            out.extend((at > 0).then_some(b','));
            write_string(name.as_ref(), out);
            out.push(b':');
            value.write(out);
        }
        out.push(b'}');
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
        let mut text = Vec::new();
        self.write(&mut text);
        f.write_str(&String::from_utf8_lossy(&text))
    }
}

fn write_string(text: &str, out: &mut Vec<u8>) {
    serde_json::to_writer(out, text).expect("a string can be written to memory");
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
