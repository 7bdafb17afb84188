//! Tagged fields whose contents are JSON.

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;

/// The contents of a field.
pub fn encode(value: &impl Serialize) -> Bytes {
    serde_json::to_vec(value).expect("a field is valid JSON").into()
}

/// The field with this tag; `None` if it is missing or malformed.
pub fn decode<T: DeserializeOwned>(fields: &BTreeMap<i32, Bytes>, tag: i32) -> Option<T> {
    serde_json::from_slice(fields.get(&tag)?).ok()
}
