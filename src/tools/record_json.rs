//! A record as JSON, with the names of `kcat -J`. `klamm consume -J` and the console write it, and `klamm produce -J` reads it.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde::ser::{Serialize, SerializeMap, Serializer};
use serde_json::{Map, Value};

/// Keys, values and headers that are not UTF-8 are encoded in base64, in fields whose names end with `_base64`. The fields are sorted by
/// name.
pub struct RecordJson<'a, H> {
    pub topic: &'a str,
    pub partition: i32,
    pub offset: i64,
    pub timestamp: i64,
    /// `None` if the reader may not see it.
    pub content: Option<Content<'a, H>>,
}

/// What a record contains. `H` iterates over the names and values of its headers.
pub struct Content<'a, H> {
    pub key: Option<&'a [u8]>,
    pub value: Option<&'a [u8]>,
    pub headers: H,
}

impl<'a, H: Iterator<Item = (&'a [u8], Option<&'a [u8]>)> + Clone> RecordJson<'a, H> {
    /// For a caller that adds fields. It takes several times as long as serializing the record itself.
    pub fn to_map(&self) -> Map<String, Value> {
        let Ok(Value::Object(object)) = serde_json::to_value(self) else { unreachable!("a record is an object") };
        object
    }
}

impl<'a, H: Iterator<Item = (&'a [u8], Option<&'a [u8]>)> + Clone> Serialize for RecordJson<'a, H> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut object = serializer.serialize_map(None)?;
        if let Some(Content { key, headers, .. }) = &self.content {
            let exact = headers.clone().flat_map(|(name, value)| [Some(name), value]);
            object.serialize_entry("headers", &List(exact.clone().map(|bytes| bytes.map(String::from_utf8_lossy))))?;
            if exact.clone().flatten().any(|bytes| str::from_utf8(bytes).is_err()) {
                let encoded = exact.map(|bytes| bytes.map(|bytes| BASE64_STANDARD.encode(bytes)));
                object.serialize_entry("headers_base64", &List(encoded))?;
            }
            add_bytes(&mut object, ["key", "key_base64"], *key)?;
        }
        object.serialize_entry("offset", &self.offset)?;
        object.serialize_entry("partition", &self.partition)?;
        if let Some(content) = &self.content {
            add_bytes(&mut object, ["payload", "payload_base64"], content.value)?;
        }
        object.serialize_entry("topic", self.topic)?;
        object.serialize_entry("ts", &self.timestamp)?;
        object.end()
    }
}

fn add_bytes<M: SerializeMap>(
    object: &mut M,
    [as_text, as_base64]: [&str; 2],
    bytes: Option<&[u8]>,
) -> Result<(), M::Error> {
    match bytes.map(str::from_utf8).transpose() {
        Ok(text) => object.serialize_entry(as_text, &text),
        Err(_) => object.serialize_entry(as_base64, &BASE64_STANDARD.encode(bytes.unwrap_or_default())),
    }
}

struct List<I>(I);

impl<I: Iterator<Item: Serialize> + Clone> Serialize for List<I> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.0.clone())
    }
}
