//! Tagged fields with which Klamm's controllers distinguish clusters that have one ID. Apache Kafka ignores them.

use super::{FOUNDED_AT_TAG, NAMESAKES_TAG};
use crate::types::TimestampMs;
use bytes::Bytes;
use std::collections::BTreeMap;

type Fields = BTreeMap<i32, Bytes>;

/// The fields for the time of the founding, if it is known.
pub fn encode_founded_at(time: Option<TimestampMs>) -> Fields {
    time.map(|time| (FOUNDED_AT_TAG, Bytes::copy_from_slice(&time.0.to_be_bytes()))).into_iter().collect()
}

/// The time of the founding, if the fields have one.
pub fn decode_founded_at(fields: &Fields) -> Option<TimestampMs> {
    Some(TimestampMs(i64::from_be_bytes(*fields.get(&FOUNDED_AT_TAG)?.first_chunk()?)))
}

/// The fields for the addresses of another cluster's controllers, if there are any.
pub fn encode_namesakes(addresses: &[String]) -> Fields {
    (!addresses.is_empty()).then(|| (NAMESAKES_TAG, Bytes::from(addresses.join(",")))).into_iter().collect()
}

/// The addresses of another cluster's controllers.
pub fn decode_namesakes(fields: &Fields) -> Vec<String> {
    let Some(list) = fields.get(&NAMESAKES_TAG) else { return Vec::new() };
    String::from_utf8_lossy(list).split(',').map(str::to_owned).collect()
}
