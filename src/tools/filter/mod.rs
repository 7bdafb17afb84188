//! Conditions on records, for `klamm consume --where` and the console.
//!
//! | condition | matches a record if |
//! |---|---|
//! | `key=TEXT`, `value=TEXT`, `header.NAME=TEXT` | the field equals the text |
//! | `key~REGEX`, … | a part of the field matches the regular expression |
//! | `$.customer.id` | the JSONPath finds a node in the value |
//! | `$.total > 100`, `$.customer.name == Ada` | the JSONPath finds a node for which the comparison is true |
//!
//! `!=` and `!~` negate the first two.
//!
//! Invariant: no text causes a panic or deep recursion, and the memory and time that it takes are limited, unless it is trusted.

mod compare;
mod error;
mod path;
mod pattern;
mod syntax;
#[cfg(test)]
mod tests;

pub use error::{SyntaxError, TooExpensive};
pub use path::{Document, JsonPath};

use crate::record::RecordView;
use compare::{Operator, constant};
use path::TEXT_BYTES_MAX;
use pattern::{MATCH_STEPS_MAX, Pattern, WEIGHT_MAX};
use serde_json::Value;

/// A condition.
#[derive(Clone, Debug)]
pub struct Filter(Condition);

#[derive(Clone, Debug)]
enum Condition {
    /// `expected` is the result of the test for matching records: `false` negates it.
    Field {
        field: Field,
        test: Test,
        expected: bool,
    },
    Path {
        path: JsonPath,
        comparison: Option<(Operator, Value)>,
    },
}

#[derive(Clone, Debug)]
enum Field {
    Key,
    Value,
    Header(String),
}

#[derive(Clone, Debug)]
enum Test {
    Equals(Vec<u8>),
    Matches(Pattern),
}

impl Filter {
    /// The highest [`weight`](Filter::weight) of a condition, which is about 10 MB of memory.
    pub const WEIGHT_MAX: usize = WEIGHT_MAX;

    /// Parses a condition.
    ///
    /// # Errors
    /// The syntax, the regular expression or the JSONPath is invalid, or exceeds a limit.
    pub fn parse(text: &str) -> Result<Filter, String> {
        if text.len() > TEXT_BYTES_MAX {
            return Err(format!("invalid condition: {}", SyntaxError::TooLong(TEXT_BYTES_MAX)));
        }
        Filter::parse_with(text, |text| Pattern::parse(text, WEIGHT_MAX))
    }

    /// Parses a condition of the user who runs this process. Only JSONPaths have limits.
    ///
    /// # Errors
    /// As for [`parse`](Filter::parse).
    pub fn parse_trusted(text: &str) -> Result<Filter, String> {
        Filter::parse_with(text, Pattern::parse_trusted)
    }

    fn parse_with(text: &str, parse_pattern: fn(&str) -> Result<Pattern, SyntaxError>) -> Result<Filter, String> {
        if text.starts_with('$') {
            return Filter::parse_path(text).map_err(|error| format!("'{text}' is not a valid JSONPath: {error}"));
        }
        let hint = || {
            format!(
                "invalid condition '{text}': use key=TEXT, value~REGEX, header.NAME=TEXT, or a JSONPath as in '$.total > 100'"
            )
        };
        let at = text.find(['=', '~']).ok_or_else(hint)?;
        let (name, expected) = match text[..at].strip_suffix('!') {
            Some(name) => (name, false),
            None => (&text[..at], true),
        };
        let field = match name.trim() {
            "key" => Field::Key,
            "value" | "payload" => Field::Value,
            other => Field::Header(other.strip_prefix("header.").ok_or_else(hint)?.to_owned()),
        };
        let wanted = &text[at + 1..];
        let test = match text.as_bytes()[at] {
            b'~' => {
                let regex = parse_pattern(wanted);
                Test::Matches(regex.map_err(|error| format!("'{wanted}' is not a valid regular expression: {error}"))?)
            }
            _ => Test::Equals(wanted.as_bytes().to_vec()),
        };
        Ok(Filter(Condition::Field { field, test, expected }))
    }

    fn parse_path(text: &str) -> Result<Filter, SyntaxError> {
        let (path, rest) = JsonPath::parse_start(text)?;
        if rest.is_empty() {
            return Ok(Filter(Condition::Path { path, comparison: None }));
        }
        let invalid = SyntaxError::Expected { wanted: "==, !=, <, <=, > or >=", position: text.len() - rest.len() };
        let (operator, wanted) = Operator::split(rest).ok_or(invalid)?;
        if wanted.starts_with(['=', '<', '>']) {
            return Err(SyntaxError::Expected { wanted: "a value", position: text.len() - wanted.len() });
        }
        // Text that is not valid JSON is a string without quotes.
        let wanted = constant(wanted.trim())?.unwrap_or_else(|| wanted.trim().into());
        Ok(Filter(Condition::Path { path, comparison: Some((operator, wanted)) }))
    }

    /// A measure for the memory of its regular expressions, and for the time to compile them.
    pub fn weight(&self) -> usize {
        match &self.0 {
            Condition::Field { test: Test::Equals(_), .. } => 0,
            Condition::Field { test: Test::Matches(pattern), .. } => pattern.weight,
            Condition::Path { path, .. } => path.weight,
        }
    }

    /// Whether a record is known to match. One on which the condition takes too much work does not.
    pub fn matches(&self, record: &RecordView<'_>) -> bool {
        self.try_matches(record) == Ok(true)
    }

    /// Whether a record matches all conditions.
    ///
    /// # Errors
    /// A condition takes too much work on this record.
    pub fn all_match(filters: &[Filter], record: &RecordView<'_>) -> Result<bool, TooExpensive> {
        filters.iter().try_fold(true, |holds, filter| if holds { filter.try_matches(record) } else { Ok(false) })
    }

    fn try_matches(&self, record: &RecordView<'_>) -> Result<bool, TooExpensive> {
        match &self.0 {
            Condition::Path { path, comparison } => {
                let Some(document) = Document::parse(record.value.unwrap_or_default())? else { return Ok(false) };
                let holds = |node: &Value| {
                    comparison.as_ref().is_none_or(|(operator, wanted)| operator.holds(Some(node), Some(wanted)))
                };
                let nodes = path.select(&document)?;
                Ok(nodes.into_iter().any(holds))
            }
            Condition::Field { field, test, expected } => {
                let mut steps_left = MATCH_STEPS_MAX;
                let mut holds = |found: Option<&[u8]>| match (found, test) {
                    (None, _) => Ok(false),
                    (Some(found), Test::Equals(wanted)) => Ok(found == wanted),
                    (Some(found), Test::Matches(pattern)) => pattern.is_match(found, &mut steps_left),
                };
                let found = match field {
                    Field::Key => holds(record.key)?,
                    Field::Value => holds(record.value)?,
                    Field::Header(name) => {
                        let mut named = record.headers.filter(|(found, _)| *found == name.as_bytes());
                        named.try_fold(false, |found, (_, value)| if found { Ok(true) } else { holds(value) })?
                    }
                };
                Ok(found == *expected)
            }
        }
    }
}
