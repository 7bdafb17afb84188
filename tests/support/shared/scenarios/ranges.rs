//! The version ranges of Kafka 4.4, which are in a golden file too.

use std::collections::BTreeMap;

use kafka_protocol::messages::{ApiKey, ApiVersionsRequest};

use super::golden;
use crate::support::raw::Client;

/// The file with the ranges: key, name, lowest and highest version.
pub const FILE: &str = "kafka-4.4-api-versions.tsv";

/// Returns the versions that this broker advertises, in the format of the file.
pub fn advertised(address: &str) -> String {
    let response = Client::connect(address).call(&ApiVersionsRequest::default(), 0);
    assert_eq!(response.error_code, 0);
    let ranges: BTreeMap<i16, _> =
        response.api_keys.iter().map(|api| (api.api_key, (api.min_version, api.max_version))).collect();
    let name = |key: i16| ApiKey::try_from(key).map_or_else(|()| "?".to_owned(), |key| format!("{key:?}"));
    ranges.into_iter().map(|(key, (min, max))| format!("{key}\t{}\t{min}\t{max}\n", name(key))).collect()
}

/// Returns the lowest and highest version of each API in Kafka 4.4.
pub fn recorded() -> BTreeMap<i16, (i16, i16)> {
    let text = std::fs::read_to_string(golden::folder().join(FILE)).expect("the ranges of Kafka 4.4 are recorded");
    read(&text)
}

pub fn read(text: &str) -> BTreeMap<i16, (i16, i16)> {
    let number = |field: Option<&str>| field.and_then(|field| field.parse().ok()).expect("a number");
    text.lines()
        .filter(|line| !line.starts_with('#'))
        .map(|line| {
            let mut fields = line.split('\t');
            let key = number(fields.next());
            fields.next();
            (key, (number(fields.next()), number(fields.next())))
        })
        .collect()
}
