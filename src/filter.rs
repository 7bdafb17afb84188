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

use crate::record::RecordView;
use regex::bytes::Regex;
use serde_json::Value;
use serde_json_path::JsonPath;
use std::cmp::Ordering;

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

/// An operator that compares a JSON node with a constant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Operator {
    Equal,
    Unequal,
    AtMost,
    AtLeast,
    Less,
    Greater,
}

const OPERATORS: [(&str, Operator); 6] = [
    ("==", Operator::Equal),
    ("!=", Operator::Unequal),
    ("<=", Operator::AtMost),
    (">=", Operator::AtLeast),
    ("<", Operator::Less),
    (">", Operator::Greater),
];

impl Operator {
    fn holds(self, found: &Value, wanted: &Value) -> bool {
        let order = match (found, wanted) {
            (Value::String(found), Value::String(wanted)) => Some(found.cmp(wanted)),
            _ => found.as_f64().and_then(|found| found.partial_cmp(&wanted.as_f64()?)),
        };
        match self {
            Operator::Equal => order.map_or(found == wanted, Ordering::is_eq),
            Operator::Unequal => order.map_or(found != wanted, Ordering::is_ne),
            Operator::AtMost => order.is_some_and(Ordering::is_le),
            Operator::AtLeast => order.is_some_and(Ordering::is_ge),
            Operator::Less => order.is_some_and(Ordering::is_lt),
            Operator::Greater => order.is_some_and(Ordering::is_gt),
        }
    }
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
    Matches(Regex),
}

impl Filter {
    /// Parses a condition.
    ///
    /// # Errors
    /// The syntax, the regular expression or the JSONPath is invalid.
    pub fn parse(text: &str) -> Result<Filter, String> {
        if text.starts_with('$') {
            return Filter::parse_path(text);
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
                let regex = Regex::new(wanted);
                Test::Matches(regex.map_err(|error| format!("'{wanted}' is not a valid regular expression: {error}"))?)
            }
            _ => Test::Equals(wanted.as_bytes().to_vec()),
        };
        Ok(Filter(Condition::Field { field, test, expected }))
    }

    fn parse_path(text: &str) -> Result<Filter, String> {
        let read = |path: &str| {
            JsonPath::parse(path.trim_end()).map_err(|error| format!("'{text}' is not a valid JSONPath: {error}"))
        };
        // An operator in a filter expression of the path precedes the one after the path, so the last operator is the right one.
        let signs = OPERATORS.iter().filter_map(|(sign, operator)| Some((text.rfind(sign)?, *sign, *operator)));
        let last = signs.max_by_key(|(at, sign, _)| (at + sign.len(), sign.len()));
        match (read(text), last) {
            (Ok(path), _) => Ok(Filter(Condition::Path { path, comparison: None })),
            (Err(error), None) => Err(error),
            (Err(_), Some((at, sign, operator))) => {
                let wanted = text[at + sign.len()..].trim();
                // Text that is not valid JSON is a string without quotes.
                let wanted = serde_json::from_str(wanted).unwrap_or_else(|_| wanted.into());
                Ok(Filter(Condition::Path { path: read(&text[..at])?, comparison: Some((operator, wanted)) }))
            }
        }
    }

    /// Whether a record matches.
    pub fn matches(&self, record: &RecordView<'_>) -> bool {
        match &self.0 {
            Condition::Path { path, comparison } => {
                let value = record.value.and_then(|value| serde_json::from_slice::<Value>(value).ok());
                let holds = |node: &Value| comparison.as_ref().is_none_or(|(sign, wanted)| sign.holds(node, wanted));
                value.is_some_and(|value| path.query(&value).iter().any(|node| holds(node)))
            }
            Condition::Field { field, test, expected } => {
                let holds = |found: Option<&[u8]>| match (found, test) {
                    (None, _) => false,
                    (Some(found), Test::Equals(wanted)) => found == wanted,
                    (Some(found), Test::Matches(pattern)) => pattern.is_match(found),
                };
                let found = match field {
                    Field::Key => holds(record.key),
                    Field::Value => holds(record.value),
                    Field::Header(name) => {
                        record.headers.filter(|(found, _)| *found == name.as_bytes()).any(|(_, value)| holds(value))
                    }
                };
                found == *expected
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::{BatchBuilder, BatchView};
    use crate::types::{Offset, TimestampMs};

    #[test]
    fn conditions_match_fields_and_json_values() {
        let value = br#"{"customer": {"id": 7}, "total": 120}"#;
        let headers: &[(&str, Option<&[u8]>)] = &[("trace", Some(b"a=b"))];
        let batch = BatchBuilder::new(Offset(0)).append(TimestampMs(5), Some(b"k1"), Some(value), headers).build();
        let mut records = BatchView::parse(&batch).unwrap().records(1 << 20).unwrap();
        let record = records.next_record().unwrap().unwrap();
        for (condition, expected) in [
            ("key=k1", true),
            ("key=k", false),
            ("key!=k", true),
            ("key~^k", true),
            ("key!~^k", false),
            ("value~total", true),
            ("header.trace=a=b", true),
            ("header.span=", false),
            ("$.customer.id", true),
            ("$.customer.name", false),
            ("$[?@.id == 7]", true),
            ("$[?@.id == 7].id < 7", false),
            ("$.total > 100", true),
            ("$.total<=119.5", false),
            ("$.customer.id==7", true),
            ("$.customer.id != 7", false),
            ("$.customer == Ada", false),
        ] {
            assert_eq!(Filter::parse(condition).unwrap().matches(&record), expected, "{condition}");
        }
        for wrong in ["", "key", "colour=red", "key~(", "$["] {
            assert!(Filter::parse(wrong).is_err(), "{wrong}");
        }
    }
}
