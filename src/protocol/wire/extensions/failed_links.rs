//! A tagged field of DescribeLogDirs: the active brokers that do not answer the probes of this one. Apache Kafka's clients ignore it.

use super::FAILED_LINKS_TAG;
use crate::types::BrokerId;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};

/// The field for these brokers, if there are any.
pub fn encode(unreachable: &BTreeSet<BrokerId>) -> Option<(i32, Bytes)> {
    (!unreachable.is_empty())
        .then(|| (FAILED_LINKS_TAG, unreachable.iter().flat_map(|id| id.0.to_be_bytes()).collect()))
}

/// The ids of the brokers.
pub fn decode(fields: &BTreeMap<i32, Bytes>) -> Vec<i32> {
    fields
        .get(&FAILED_LINKS_TAG)
        .into_iter()
        .flat_map(|list| list.as_chunks().0)
        .map(|id| i32::from_be_bytes(*id))
        .collect()
}
