//! Splits the body of a request into records, as its content type and its query say.

use super::error::Refusal;
use crate::types::json_path::{Document, JsonPath, JsonValue};
use crate::types::{most_similar, shortened};
use axum::http::header::CONTENT_TYPE;
use axum::http::request::Parts;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use serde::Deserialize;
use serde::de::{self, Deserializer, SeqAccess, Visitor};
use serde_json::value::RawValue;
use std::fmt;
use std::marker::PhantomData;

pub(super) const RECORDS_MAX: usize = 100_000;
/// An estimate of the memory that a record takes beside its bytes, until the response is sent.
pub(super) const RECORD_BYTES: usize = 200;
/// Each record of a request gets a copy.
const KEY_BYTES_MAX: usize = 1024;
const PARAMETERS: [&str; 4] = ["split", "key", "key_path", "invalid"];
const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// How a body holds its records.
#[derive(Default)]
pub(super) struct Layout {
    split: Split,
    key: Option<Key>,
    /// Whether records that the topic cannot take are left out, and do not fail the request.
    pub(super) skips_invalid: bool,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Split {
    #[default]
    Whole,
    Lines,
    Array,
    JsonEnvelope,
    BinaryEnvelope,
}

/// For the records that have none.
enum Key {
    Given(Bytes),
    At(JsonPath),
}

/// A record of a request.
#[derive(Debug, Default)]
pub(super) struct Entry {
    pub(super) key: Option<Bytes>,
    pub(super) value: Option<Bytes>,
    pub(super) partition: Option<i32>,
    pub(super) skipped_for: Option<Box<Refusal>>,
}

/// The body for Confluent's REST Proxy.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Envelope<'a> {
    #[serde(borrow)]
    records: Limited<EnvelopedRecord<'a>>,
}

/// A misspelt `value` must not become a tombstone.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct EnvelopedRecord<'a> {
    #[serde(borrow)]
    key: Option<&'a RawValue>,
    #[serde(borrow)]
    value: &'a RawValue,
    partition: Option<i32>,
}

/// An array, up to the first item beyond [`RECORDS_MAX`].
struct Limited<T>(Vec<T>);

impl Layout {
    pub(super) fn of(head: &Parts) -> Result<Layout, Refusal> {
        let content_type = head.headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
        Layout::parse(content_type, head.uri.query().unwrap_or_default())
    }

    fn parse(content_type: &str, query: &str) -> Result<Layout, Refusal> {
        let mut layout = Layout { split: Split::of_content_type(content_type)?, ..Layout::default() };
        let is_envelope = matches!(layout.split, Split::JsonEnvelope | Split::BinaryEnvelope);
        let parameters: Vec<(String, String)> =
            serde_urlencoded::from_str(query).map_err(|_| Refusal::invalid("The query is malformed."))?;
        for (name, value) in parameters {
            match (name.as_str(), value.as_str()) {
                ("split", _) if is_envelope => {
                    return Err(Refusal::invalid("An envelope lists its records. Remove split."));
                }
                ("split", "lines") => layout.split = Split::Lines,
                ("split", "array") => layout.split = Split::Array,
                ("split", _) => return Err(Refusal::invalid("Write split=lines or split=array.")),
                ("invalid", "skip") => layout.skips_invalid = true,
                ("invalid", _) => return Err(Refusal::invalid("Write invalid=skip, or remove it.")),
                ("key" | "key_path", _) if layout.key.is_some() => {
                    return Err(Refusal::invalid("Give only one key or key_path."));
                }
                ("key", _) if value.len() > KEY_BYTES_MAX => {
                    return Err(Refusal::invalid(format!("A key in the query has at most {KEY_BYTES_MAX} bytes.")));
                }
                ("key", _) => layout.key = Some(Key::Given(value.into())),
                ("key_path", path) => {
                    let invalid = |error| Refusal::invalid(format!("key_path is no JSONPath, such as $.id: {error}."));
                    layout.key = Some(Key::At(JsonPath::parse(path).map_err(invalid)?));
                }
                _ => return Err(unknown_parameter(&name)),
            }
        }
        Ok(layout)
    }

    pub(super) fn records(&self, body: &Bytes) -> Result<Vec<Entry>, Refusal> {
        if body.is_empty() {
            return Err(Refusal::invalid("The request has no body. With curl, send one with --json or --data-binary."));
        }
        if self.split != Split::Whole && (body.starts_with(b"\xff\xfe") || body.starts_with(b"\xfe\xff")) {
            return Err(Refusal::invalid("The body is UTF-16. Send it as UTF-8."));
        }
        if self.split != Split::Whole && body.starts_with(b"\x1f\x8b") {
            return Err(Refusal::invalid("The body is packed with gzip. Add the header Content-Encoding: gzip."));
        }
        let text = body.strip_prefix(BYTE_ORDER_MARK).unwrap_or(body);
        let of_value = |value: &[u8]| Entry { value: Some(body.slice_ref(value)), ..Entry::default() };
        let mut records: Vec<Entry> = match self.split {
            Split::Whole => vec![of_value(body)],
            Split::Lines => lines(text).take(RECORDS_MAX + 1).map(of_value).collect(),
            Split::Array => {
                let items: Limited<&RawValue> = from_json(text, "a JSON array")?;
                items.0.into_iter().map(|item| of_value(item.get().as_bytes())).collect()
            }
            Split::JsonEnvelope | Split::BinaryEnvelope => {
                let envelope: Envelope<'_> = from_json(text, "an envelope, such as {\"records\": [{\"value\": 1}]}")?;
                envelope
                    .records
                    .0
                    .iter()
                    .enumerate()
                    .map(|(at, one)| self.open(body, at, one))
                    .collect::<Result<_, _>>()?
            }
        };
        if records.len() > RECORDS_MAX {
            return Err(too_many());
        }
        if let Some(key) = &self.key {
            for (at, record) in records.iter_mut().enumerate().filter(|(_, record)| record.key.is_none()) {
                match key.of(at, record.value.as_deref().unwrap_or_default()) {
                    Ok(key) => record.key = Some(key),
                    Err(refusal) => self.skip_or_fail(record, refusal)?,
                }
            }
        }
        Ok(records)
    }

    pub(super) fn skip_or_fail(&self, record: &mut Entry, refusal: Refusal) -> Result<(), Refusal> {
        if !self.skips_invalid {
            return Err(refusal);
        }
        record.skipped_for.get_or_insert_with(|| Box::new(refusal));
        Ok(())
    }

    fn open(&self, body: &Bytes, at: usize, record: &EnvelopedRecord<'_>) -> Result<Entry, Refusal> {
        let decode = |name: &str, field: Option<&RawValue>| {
            let Some(json) = field.map(RawValue::get).filter(|json| *json != "null") else { return Ok(None) };
            if self.split == Split::JsonEnvelope {
                return Ok(Some(body.slice_ref(json.as_bytes())));
            }
            let bytes = serde_json::from_str::<String>(json).ok().and_then(|text| BASE64_STANDARD.decode(text).ok());
            let invalid = || Refusal::invalid(format!("The {name} of record {at} is not a string in base64."));
            bytes.map(|bytes| Some(bytes.into())).ok_or_else(invalid)
        };
        Ok(Entry {
            key: decode("key", record.key)?,
            value: decode("value", Some(record.value))?,
            partition: record.partition,
            skipped_for: None,
        })
    }
}

impl Split {
    fn of_content_type(content_type: &str) -> Result<Split, Refusal> {
        let name = content_type.split(';').next().unwrap_or_default().trim().to_ascii_lowercase();
        match name.strip_prefix("application/").unwrap_or_default() {
            "x-ndjson" | "jsonl" => Ok(Split::Lines),
            "vnd.kafka.json.v2+json" | "vnd.kafka.v1+json" => Ok(Split::JsonEnvelope),
            "vnd.kafka.binary.v2+json" => Ok(Split::BinaryEnvelope),
            other if other.starts_with("vnd.kafka.") => Err(Refusal::invalid(
                "This envelope is not supported. Use application/vnd.kafka.json.v2+json or application/vnd.kafka.binary.v2+json.",
            )),
            _ => Ok(Split::Whole),
        }
    }
}

impl Key {
    /// A string becomes a key without its quotes.
    fn of(&self, at: usize, value: &[u8]) -> Result<Bytes, Refusal> {
        let path = match self {
            Key::Given(key) => return Ok(key.clone()),
            Key::At(path) => path,
        };
        let failure = |cause: &str| Refusal::invalid(format!("Record {at} has no key, because {cause}."));
        let too_large = |_| failure("its value is too large for key_path");
        let document = Document::parse(value).map_err(too_large)?.ok_or_else(|| failure("its value is not JSON"))?;
        match path.select(&document).map_err(too_large)?[..] {
            [node] => match node.value() {
                JsonValue::Null => Err(failure("key_path finds null")),
                JsonValue::String(text) => Ok(Bytes::copy_from_slice(text.as_bytes())),
                _ => Ok(Bytes::copy_from_slice(node.text().as_bytes())),
            },
            [] => Err(failure("key_path finds nothing")),
            _ => Err(failure("key_path finds several values")),
        }
    }
}

/// Without their line breaks, and without blank lines.
fn lines(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut start = 0;
    let lines = memchr::memchr_iter(b'\n', text).chain([text.len()]).map(move |end| {
        let line = &text[std::mem::replace(&mut start, end + 1)..end];
        line.strip_suffix(b"\r").unwrap_or(line)
    });
    lines.filter(|line| !line.trim_ascii_start().is_empty())
}

fn from_json<'a, T: Deserialize<'a>>(text: &'a [u8], expected: &str) -> Result<T, Refusal> {
    serde_json::from_slice(text).map_err(|error| match error.to_string() {
        cause if cause.starts_with(TOO_MANY) => too_many(),
        cause => Refusal::invalid(format!("The body is not {expected}: {}.", shortened(&cause, 200))),
    })
}

const TOO_MANY: &str = "too many records";

fn too_many() -> Refusal {
    Refusal::too_large(format!("The request has more than {RECORDS_MAX} records. Send fewer in a request."))
}

fn unknown_parameter(name: &str) -> Refusal {
    let advice = most_similar(name, PARAMETERS)
        .map_or_else(|| format!("There are {}.", PARAMETERS.join(", ")), |similar| format!("Did you mean {similar}?"));
    Refusal::invalid(format!("The query has the unknown parameter {}. {advice}", shortened(name, 40)))
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Limited<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Items<T>(PhantomData<T>);

        impl<'de, T: Deserialize<'de>> Visitor<'de> for Items<T> {
            type Value = Limited<T>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an array")
            }

            fn visit_seq<A: SeqAccess<'de>>(self, mut array: A) -> Result<Limited<T>, A::Error> {
                let mut items = Vec::new();
                while let Some(item) = array.next_element()? {
                    if items.len() == RECORDS_MAX {
                        return Err(de::Error::custom(TOO_MANY));
                    }
                    items.push(item);
                }
                Ok(Limited(items))
            }
        }

        deserializer.deserialize_seq(Items(PhantomData))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const JSON: &str = "application/vnd.kafka.json.v2+json";
    const BINARY: &str = "application/vnd.kafka.binary.v2+json";

    /// Each record as `KEY=VALUE`, or else the status and the message.
    fn split(content_type: &str, query: &str, body: impl Into<Bytes>) -> String {
        let text = |field: &Option<Bytes>| field.as_ref().map_or("-".into(), |bytes| bytes.escape_ascii().to_string());
        match Layout::parse(content_type, query).and_then(|layout| layout.records(&body.into())) {
            Ok(records) => {
                Vec::from_iter(records.iter().map(|one| format!("{}={}", text(&one.key), text(&one.value)))).join("|")
            }
            Err(refusal) => format!("{} {}", refusal.status.as_u16(), refusal.message),
        }
    }

    #[test]
    fn each_layout_keeps_the_bytes_of_its_values() {
        for (content_type, query, body, expected) in [
            ("text/plain", "", "a\r\nb\n", r"-=a\r\nb\n"),
            ("Application/X-NDJSON; charset=utf-8", "key=a+b", "\u{feff}1\r\n\r\n  \n 2", "a b=1|a b= 2"),
            ("application/json", "split=array", "\u{feff} [1.50, { }, null,1e400]", "-=1.50|-={ }|-=null|-=1e400"),
            ("", "split=array", "[]", ""),
            (
                "",
                "split=lines&key_path=$.id",
                "{\"id\":\"\\u0061\"}\n{\"id\":7.0}",
                r#"a={\"id\":\"\\u0061\"}|7.0={\"id\":7.0}"#,
            ),
            (JSON, "key=k", r#"{"records":[{"key":"a","value":[1, 2]},{"value":null}]}"#, r#"\"a\"=[1, 2]|k=-"#),
            (BINARY, "", r#"{"records":[{"key":null,"value":"AP8=","partition":0}]}"#, r"-=\x00\xff"),
        ] {
            assert_eq!(split(content_type, query, body), expected, "{body}");
        }
    }

    #[test]
    fn a_mistake_names_its_cause() {
        for (content_type, query, body, expected) in [
            ("", "", "", "400 The request has no body"),
            ("", "splitt=lines", "1", "Did you mean split?"),
            ("", "split=words", "1", "split=lines or split=array"),
            ("", "key=a&key_path=$.a", "1", "only one"),
            ("", "key_path=$.a", "{}", "Record 0 has no key, because key_path finds nothing"),
            ("", "split=array", "{}", "400 The body is not a JSON array"),
            ("", "split=array", "[1] 2", "trailing characters"),
            (JSON, "", r#"{"records":[{"vaule":1}]}"#, "unknown field `vaule`"),
            (JSON, "", r#"{"records":[{"key":1}]}"#, "missing field `value`"),
            (BINARY, "", r#"{"records":[{"value":"?"}]}"#, "value of record 0 is not a string in base64"),
            ("application/vnd.kafka.avro.v2+json", "", "{}", "not supported"),
        ] {
            let result = split(content_type, query, body);
            assert!(result.contains(expected), "{result}");
        }
        assert!(split("", "split=lines", &b"\xff\xfe1\0"[..]).contains("UTF-16"));
        assert!(split("application/jsonl", "", &b"\x1f\x8b\x08"[..]).contains("Content-Encoding"));
    }

    #[test]
    fn the_number_of_records_is_limited() {
        for (count, is_refused) in [(RECORDS_MAX, false), (RECORDS_MAX + 1, true)] {
            let array = format!("[{}]", vec!["1"; count].join(","));
            assert_eq!(split("", "split=array", array).starts_with("413"), is_refused);
            assert_eq!(split("", "split=lines", "1\n".repeat(count)).starts_with("413"), is_refused);
        }
    }
}
