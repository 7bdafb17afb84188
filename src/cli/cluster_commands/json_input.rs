//! Parses records from JSON objects, in the format of `klamm consume -J` and `kcat -J`.
//!
//! Invariants:
//! * a record is a tombstone only if its value is an explicit `null`;
//! * an unknown field is an error, because its name may be misspelt.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Map, Value};

/// The position and schema of the original record, which do not apply to the new one.
const IGNORED: [&str; 7] = ["topic", "partition", "offset", "tstype", "broker", "key_schema_id", "value_schema_id"];

/// A header's name and optional value.
type Header = (String, Option<Vec<u8>>);

/// A record to send.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct JsonRecord {
    pub(super) key: Option<Vec<u8>>,
    /// `None` for a tombstone.
    pub(super) value: Option<Vec<u8>>,
    pub(super) headers: Vec<Header>,
    /// Milliseconds since 1970.
    pub(super) timestamp: Option<i64>,
    /// Whether `klamm consume` has decoded the key and the value with a schema. Such a field is its JSON text, even if it is a string.
    pub(super) was_decoded: [bool; 2],
}

impl JsonRecord {
    /// Parses an object.
    ///
    /// # Errors
    /// The object is invalid. The message explains how to correct it.
    pub(super) fn parse(line: &[u8]) -> Result<JsonRecord, String> {
        let mut object: Map<String, Value> = match serde_json::from_slice(line) {
            Ok(Value::Object(object)) => object,
            Ok(_) => return Err(r#"expected an object, such as {"key": "a", "value": "b"}"#.into()),
            Err(error) => return Err(format!("invalid JSON: {error}")),
        };
        let was_decoded = [("key_schema_type", "key"), ("value_schema_type", "payload")].map(|(marker, name)| {
            let field = object.remove(marker).and_then(|_| object.get_mut(name));
            field.map(|field| *field = field.to_string().into()).is_some()
        });
        let key = take_bytes(&mut object, &["key"])?.flatten();
        let value = take_bytes(&mut object, &["value", "payload"])?;
        let headers = object.remove("headers").map_or(Ok(Vec::new()), headers)?;
        let timestamp = match object.remove("ts") {
            None | Some(Value::Null) => None,
            Some(ts) => Some(ts.as_i64().ok_or("ts must be a timestamp in milliseconds since 1970")?),
        };
        if let Some(name) = object.keys().find(|name| !IGNORED.contains(&name.as_str())) {
            return Err(match name.as_str() {
                // kcat adds these fields to a `null` that stands for undecodable data and not for a tombstone.
                "key_error" | "payload_error" => {
                    format!("kcat could not decode the record ({name}): run kcat without -s")
                }
                _ => format!("unknown field '{name}': use key, value (or payload), headers and ts"),
            });
        }
        let value = value.ok_or(r#"the value is missing: for a tombstone, use "value": null"#)?;
        Ok(JsonRecord { key, value, headers, timestamp, was_decoded })
    }
}

/// Removes a field that has one of these names, with or without `_base64`. `Some(None)` is an explicit `null`.
fn take_bytes(object: &mut Map<String, Value>, names: &[&str]) -> Result<Option<Option<Vec<u8>>>, String> {
    let mut found = None;
    for name in names.iter().flat_map(|name| [(*name).to_owned(), format!("{name}_base64")]) {
        let Some(field) = object.remove(&name) else { continue };
        let bytes = match field {
            Value::String(text) if name.ends_with("_base64") => {
                Some(BASE64_STANDARD.decode(text).map_err(|error| format!("{name} is not valid base64: {error}"))?)
            }
            field => bytes(field),
        };
        if let Some((other, _)) = found.replace((name.clone(), bytes)) {
            return Err(format!("{other} and {name} are the same field: remove one of them"));
        }
    }
    Ok(found.map(|(_, bytes)| bytes))
}

/// The bytes of a string, or the JSON text of any other value.
fn bytes(field: Value) -> Option<Vec<u8>> {
    match field {
        Value::Null => None,
        Value::String(text) => Some(text.into_bytes()),
        other => Some(other.to_string().into_bytes()),
    }
}

/// Parses headers from a list of alternating names and values, or from an object with one value or a list of values for each name.
fn headers(field: Value) -> Result<Vec<Header>, String> {
    let wrong = r#"headers must have the form ["name", "value", …]"#;
    match field {
        Value::Null => Ok(Vec::new()),
        Value::Array(items) if items.len().is_multiple_of(2) => {
            let mut items = items.into_iter();
            let mut headers = Vec::new();
            while let (Some(name), Some(value)) = (items.next(), items.next()) {
                let Value::String(name) = name else { return Err(wrong.into()) };
                headers.push((name, bytes(value)));
            }
            Ok(headers)
        }
        Value::Object(by_name) => {
            let values = |(name, values)| match values {
                Value::Array(values) => values.into_iter().map(|value| (String::clone(&name), bytes(value))).collect(),
                value => vec![(name, bytes(value))],
            };
            Ok(by_name.into_iter().flat_map(values).collect())
        }
        _ => Err(wrong.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(line: &str) -> Result<JsonRecord, String> {
        JsonRecord::parse(line.as_bytes())
    }

    #[test]
    fn value_and_payload_are_the_same_field() {
        for line in [
            r#"{"key":"a","value":"x"}"#,
            r#"{"key":"a","payload":"x"}"#,
            r#"{"key_base64":"YQ==","value_base64":"eA=="}"#,
            r#"{"topic":"t","partition":0,"offset":7,"tstype":"create","broker":1,"key":"a","payload":"x"}"#,
        ] {
            let JsonRecord { key, value, headers, timestamp, .. } = parsed(line).unwrap();
            assert_eq!((key, value), (Some(b"a".into()), Some(b"x".into())), "{line}");
            assert!(headers.is_empty() && timestamp.is_none());
        }
        assert_eq!(parsed(r#"{"value":{"total":1}}"#).unwrap().value, Some(br#"{"total":1}"#.into()));
        assert!(parsed(r#"{"value":"x","payload":"x"}"#).unwrap_err().contains("value and payload"));
    }

    #[test]
    fn a_tombstone_needs_an_explicit_null() {
        assert_eq!(parsed(r#"{"key":"a","value":null}"#).unwrap().value, None);
        assert_eq!(parsed(r#"{"key":"a","payload":null}"#).unwrap().value, None);
        for line in [r#"{"key":"a"}"#, "{}"] {
            assert!(parsed(line).unwrap_err().contains("null"), "{line}");
        }
        for line in [r#""text""#, "7", "[]", "null"] {
            assert!(parsed(line).unwrap_err().contains("an object"), "{line}");
        }
        let undecoded = r#"{"key":"a","payload":null,"payload_error":"no schema"}"#;
        assert!(parsed(undecoded).unwrap_err().contains("could not decode"));
    }

    #[test]
    fn invalid_and_unknown_fields_are_refused() {
        for (line, fault) in [
            (r#"{"key":"a","value":"x","header":["a","b"]}"#, "'header'"),
            (r#"{"key":"a","valeu":"x"}"#, "'valeu'"),
            (r#"{"value":"x","headers":["a"]}"#, "headers must"),
            (r#"{"value":"x","headers":[1,"a"]}"#, "headers must"),
            (r#"{"value":"x","ts":"yesterday"}"#, "milliseconds"),
            (r#"{"value_base64":"?"}"#, "base64"),
            (r#"{"value":"x""#, "JSON"),
        ] {
            let error = parsed(line).unwrap_err();
            assert!(error.contains(fault), "{line}: {error}");
        }
    }

    #[test]
    fn headers_are_a_list_or_an_object() {
        let header = |name: &str, value: &str| (name.to_owned(), Some(value.into()));
        let listed = parsed(r#"{"value":"x","ts":5,"headers":["a","1","a","2","b",null]}"#).unwrap();
        let expected = [header("a", "1"), header("a", "2"), ("b".into(), None)];
        assert_eq!((&listed.headers[..], listed.timestamp), (&expected[..], Some(5)));
        assert_eq!(parsed(r#"{"value":"x","headers":{"a":["1","2"],"b":null}}"#).unwrap().headers, expected);
    }
}
