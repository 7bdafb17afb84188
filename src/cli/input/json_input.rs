//! Parses records from JSON objects, in the format of `klamm consume -J` and `kcat -J`.
//!
//! Invariants:
//! * a record is a tombstone only if its value is an explicit `null`;
//! * numbers keep their digits, and fields their order;
//! * an unknown field is an error, because its name may be misspelt.

use crate::tools::schema::{Json, SchemaId, Supplement};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Map, Value};
use std::borrow::Cow;

/// The position of the original record, which does not apply to the new one.
const IGNORED: [&str; 5] = ["topic", "partition", "offset", "tstype", "broker"];
/// The usual names, which need no allocation.
const USUAL: [&str; 5] = ["key", "payload", "value", "headers", "ts"];

/// A header's name and optional value.
type Header = (String, Option<Vec<u8>>);

/// A record to send.
#[derive(Debug, PartialEq, Eq)]
pub struct JsonRecord {
    pub(crate) key: Option<Vec<u8>>,
    /// `None` for a tombstone.
    pub(crate) value: Option<Vec<u8>>,
    pub(crate) headers: Vec<Header>,
    /// Milliseconds since 1970.
    pub(crate) timestamp: Option<i64>,
    /// How the key and the value were decoded with a schema, if they were. Such a field is JSON text.
    pub(crate) decodings: [Option<Decoding>; 2],
}

/// The schema with which a key or value was decoded, and what its JSON lacks.
#[derive(Debug, PartialEq, Eq)]
pub struct Decoding {
    pub(crate) id: Option<SchemaId>,
    pub(crate) supplement: Supplement,
}

impl JsonRecord {
    /// Parses an object.
    ///
    /// # Errors
    /// The object is invalid. The message explains how to correct it.
    pub fn parse(line: &[u8]) -> Result<JsonRecord, String> {
        let mut object = Fields::parse(line)?;
        let decodings = [object.take_decoding("key", "key")?, object.take_decoding("value", "payload")?];
        let key = object.take_bytes(&["key", "key_base64"])?.flatten();
        let value = object.take_bytes(&["value", "value_base64", "payload", "payload_base64"])?;
        let headers = object.take_headers()?;
        let timestamp = object.take("ts").map_or(Ok(None), |text| serde_json::from_slice(text.json));
        let timestamp = timestamp.map_err(|_| "ts must be a timestamp in milliseconds since 1970")?;
        if let Some(name) = object.texts.iter().map(|(name, _)| &**name).min() {
            return Err(match name {
                // kcat adds these fields to a `null` that stands for undecodable data and not for a tombstone.
                "key_error" | "payload_error" => {
                    format!("kcat could not decode the record ({name}): run kcat without -s")
                }
                _ => format!("unknown field '{name}': use key, value (or payload), headers and ts"),
            });
        }
        let value = value.ok_or(r#"the value is missing: for a tombstone, use "value": null"#)?;
        Ok(JsonRecord { key, value, headers, timestamp, decodings })
    }
}

/// The fields of a line that have not been used yet, each with its text. A `Value` would round numbers, sort names, and drop repeated ones.
struct Fields<'a> {
    texts: Vec<(Cow<'static, str>, Text<'a>)>,
    /// The fields whose text is the content, even if it is a string.
    embedded: Vec<&'static str>,
}

/// The value of a field as it is written, and its content if it is a string.
struct Text<'a> {
    json: &'a [u8],
    string: Option<String>,
}

impl<'a> Fields<'a> {
    fn parse(line: &'a [u8]) -> Result<Fields<'a>, String> {
        let name_of = |name: &str| {
            let usual = USUAL.into_iter().find(|usual| *usual == name);
            (!IGNORED.contains(&name)).then(|| usual.map_or_else(|| name.to_owned().into(), Cow::Borrowed))
        };
        let mut texts = Vec::with_capacity(USUAL.len());
        let add = |name: Option<_>, json, string| texts.extend(name.map(|name| (name, Text { json, string })));
        if Json::visit_fields(line, name_of, add).is_some() {
            return Ok(Fields { texts, embedded: Vec::new() });
        }
        Err(match serde_json::from_slice::<Value>(line) {
            Ok(_) => r#"expected an object, such as {"key": "a", "value": "b"}"#.into(),
            Err(error) => invalid_json(&error),
        })
    }

    /// Of several fields with this name, the last counts.
    fn take(&mut self, name: &str) -> Option<Text<'a>> {
        let (_, last) = self.texts.remove(self.texts.iter().rposition(|(other, _)| other == name)?);
        self.texts.retain(|(other, _)| other != name);
        Some(last)
    }

    /// Removes the fields that describe the schema of `part`, whose content is in the field `name`.
    fn take_decoding(&mut self, part: &str, name: &'static str) -> Result<Option<Decoding>, String> {
        let is_about_schema =
            |field: &str| field.strip_prefix(part).is_some_and(|rest| rest.starts_with('_') && rest != "_base64");
        let mut object = Map::new();
        for (field, text) in self.texts.iter().filter(|(field, _)| is_about_schema(field)) {
            object.insert(field.to_string(), serde_json::from_slice(text.json).map_err(|error| invalid_json(&error))?);
        }
        if object.is_empty() {
            return Ok(None);
        }
        // `klamm consume` adds the type, and writes the JSON itself. A download of the console has it in a string.
        let is_embedded = object.remove(&format!("{part}_schema_type")).is_some();
        let [id, guid] = ["id", "guid"].map(|kind| object.remove(&format!("{part}_schema_{kind}")).unwrap_or_default());
        let supplement = Supplement::take(&mut object, part).map_err(|error| error.to_string())?;
        self.texts.retain(|(field, _)| !is_about_schema(field) || object.contains_key(&**field));
        self.embedded.extend(is_embedded.then_some(name));
        let has_schema = is_embedded || !id.is_null() || !guid.is_null() || supplement != Supplement::default();
        let id = id.as_u64().and_then(|id| u32::try_from(id).ok()).map(SchemaId);
        let content = self.texts.iter().rfind(|(field, _)| field == name);
        let has_content = content.is_some_and(|(_, text)| is_embedded || text.json != b"null");
        Ok((has_schema && has_content).then_some(Decoding { id, supplement }))
    }

    /// Removes a field that has one of these names. `Some(None)` is an explicit `null`.
    fn take_bytes(&mut self, names: &[&str]) -> Result<Option<Option<Vec<u8>>>, String> {
        let mut found = None;
        for name in names {
            let Some(text) = self.take(name) else { continue };
            let bytes = if self.embedded.contains(name) {
                Some(text.json.to_vec())
            } else if name.ends_with("_base64") {
                let encoded: Option<String> =
                    serde_json::from_slice(text.json).map_err(|_| format!("{name} must be a string"))?;
                let decoded = encoded.map(|encoded| BASE64_STANDARD.decode(encoded)).transpose();
                decoded.map_err(|error| format!("{name} is not valid base64: {error}"))?
            } else {
                bytes(text.string.map_or_else(|| parse(text.json), |string| Ok(Json::String(string)))?)
            };
            if let Some((other, _)) = found.replace((name, bytes)) {
                return Err(format!("{other} and {name} are the same field: remove one of them"));
            }
        }
        Ok(found.map(|(_, bytes)| bytes))
    }

    /// Removes the headers. If some are not UTF-8, `headers_base64` has the exact bytes of all.
    fn take_headers(&mut self) -> Result<Vec<Header>, String> {
        let readable = self.take("headers").map(|text| headers(text.json)).transpose()?;
        let Some(encoded) = self.take("headers_base64") else { return Ok(readable.unwrap_or_default()) };
        let decode = |text: &[u8]| {
            BASE64_STANDARD.decode(text).map_err(|error| format!("headers_base64 is not valid base64: {error}"))
        };
        let mut exact: Vec<Header> = Vec::new();
        for (name, value) in headers(encoded.json)? {
            let name = String::from_utf8(decode(name.as_bytes())?);
            let name = name.map_err(|_| "the name of a header is not UTF-8: use `klamm topic copy`")?;
            exact.push((name, value.map(|value| decode(&value)).transpose()?));
        }
        let lossy = |(name, value): &Header| -> Header {
            (name.clone(), value.as_ref().map(|value| String::from_utf8_lossy(value).into_owned().into_bytes()))
        };
        if readable.is_some_and(|readable| !exact.iter().map(lossy).eq(readable)) {
            return Err("headers and headers_base64 differ: remove one of them".into());
        }
        Ok(exact)
    }
}

fn parse(text: &[u8]) -> Result<Json, String> {
    Json::parse(text).map_err(|error| invalid_json(&error))
}

fn invalid_json(error: &serde_json::Error) -> String {
    format!("invalid JSON: {error}").replace(" at line 1 column", " at column")
}

/// The bytes of a string, or the JSON text of any other value.
fn bytes(field: Json) -> Option<Vec<u8>> {
    match field {
        Json::Null => None,
        Json::String(text) => Some(text.into_bytes()),
        other => {
            let mut text = Vec::new();
            other.write(&mut text);
            Some(text)
        }
    }
}

/// Parses headers from a list of alternating names and values, or from an object with a value or a list of them for each name.
fn headers(text: &[u8]) -> Result<Vec<Header>, String> {
    let wrong = r#"headers must have the form ["name", "value", …]"#;
    let mut headers = Vec::new();
    match parse(text)? {
        Json::Null => {}
        Json::Array(items) if items.len().is_multiple_of(2) => {
            let mut items = items.into_iter();
            while let (Some(name), Some(value)) = (items.next(), items.next()) {
                let Json::String(name) = name else { return Err(wrong.into()) };
                headers.push((name, bytes(value)));
            }
        }
        Json::Object(by_name) => {
            for (name, values) in by_name {
                let values = if let Json::Array(values) = values { values } else { vec![values] };
                headers.extend(values.into_iter().map(|value| (name.clone(), bytes(value))));
            }
        }
        Json::Array(_) | Json::Bool(_) | Json::Number(_) | Json::String(_) => return Err(wrong.into()),
    }
    Ok(headers)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::format::{Format, PrintedRecord};
    use crate::record::{BatchBuilder, BatchView};
    use crate::types::{Offset, TimestampMs};
    use klamm_test_kit::caps::{Caps, hostile_json};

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
            (r#"{"value_base64":1234}"#, "must be a string"),
            (r#"{"payload":"x","value_original_base64":"?"}"#, "value_original_base64 is invalid"),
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

    #[test]
    fn headers_keep_their_digits_order_and_repeated_names() {
        let expected = [("b", "123456789012345678901"), ("a", "1.10"), ("b", r#"{"z":1,"a":2}"#)];
        let expected = expected.map(|(name, value)| (name.to_owned(), Some(value.as_bytes().to_vec())));
        for headers in [
            r#"["b",123456789012345678901,"a",1.10,"b",{"z":1,"a":2}]"#,
            r#"{"b":123456789012345678901,"a":[1.10],"b":{"z":1,"a":2}}"#,
        ] {
            assert_eq!(parsed(&format!(r#"{{"value":"x","headers":{headers}}}"#)).unwrap().headers, expected);
        }
    }

    #[test]
    fn numbers_and_the_order_of_fields_stay() {
        let value = |line| String::from_utf8(parsed(line).unwrap().value.unwrap()).unwrap();
        assert_eq!(
            value(r#"{"value": {"z": 1.10, "a": 123456789012345678901}}"#),
            r#"{"z":1.10,"a":123456789012345678901}"#
        );
        assert_eq!(value(r#"{"payload":{"z": 1},"value_schema_type":"JSON Schema"}"#), r#"{"z": 1}"#);
    }

    #[test]
    fn a_download_of_decoded_records_needs_a_schema() {
        let record = parsed(r#"{"key":"k","payload":"{\"a\":1}","value_schema_id":7}"#).unwrap();
        let decoding = Decoding { id: Some(SchemaId(7)), supplement: Supplement::default() };
        assert_eq!((record.decodings, record.value), ([None, Some(decoding)], Some(br#"{"a":1}"#.to_vec())));
    }

    proptest::proptest! {
        #![proptest_config(proptest::prelude::ProptestConfig::with_cases(64))]

        #[test]
        fn any_line_stays_within_the_caps(line in hostile_json()) {
            Caps { stack_kib: 2048, memory_mib: 16 }.run(|| drop(JsonRecord::parse(line.as_bytes())));
        }
    }

    proptest::proptest! {
        #[test]
        fn the_output_of_consume_is_read_as_the_same_record(
            key in field(),
            value in field(),
            headers in proptest::collection::vec((".{0,3}", field()), 0..3),
        ) {
            let borrowed: Vec<_> = headers.iter().map(|(name, value)| (name.as_str(), value.as_deref())).collect();
            let batch = BatchBuilder::new(Offset(0)).append(TimestampMs(5), key.as_deref(), value.as_deref(), &borrowed).build();
            let mut records = BatchView::parse(&batch).unwrap().records(1 << 20).unwrap();
            let record = records.next_record().unwrap().unwrap();
            let shown = PrintedRecord { topic: "t", partition: 0, offset: 0, timestamp: 5, record: &record };
            let mut line = Vec::new();
            Format::Json.write(&mut line, &shown, "").unwrap();
            let expected = JsonRecord { key, value, headers, timestamp: Some(5), decodings: [None, None] };
            assert_eq!(JsonRecord::parse(&line), Ok(expected));
        }
    }

    fn field() -> impl proptest::strategy::Strategy<Value = Option<Vec<u8>>> {
        proptest::option::of(proptest::collection::vec(proptest::arbitrary::any::<u8>(), 0..3))
    }
}
