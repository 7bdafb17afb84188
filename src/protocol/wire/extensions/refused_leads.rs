//! A tagged field of DescribeLogDirs: the partitions that a broker does not lead although the metadata says so, because their logs have
//! later leader epochs. Apache Kafka's clients ignore it.

use super::REFUSED_LEADS_TAG;
use crate::types::TopicPartition;
use bytes::Bytes;
use std::collections::BTreeMap;

/// The fields for these partitions, if there are any.
pub fn encode<'a>(partitions: impl Iterator<Item = &'a TopicPartition>) -> BTreeMap<i32, Bytes> {
    let names: Vec<String> = partitions.map(|one| format!("{}-{}", one.topic, one.partition)).collect();
    (!names.is_empty()).then(|| (REFUSED_LEADS_TAG, Bytes::from(names.join(",")))).into_iter().collect()
}

/// The topics and numbers of the partitions.
pub fn decode(fields: &BTreeMap<i32, Bytes>) -> Vec<(String, i32)> {
    let Some(list) = fields.get(&REFUSED_LEADS_TAG) else { return Vec::new() };
    let parse = |name: &str| {
        let (topic, index) = name.rsplit_once('-')?;
        Some((topic.to_owned(), index.parse().ok()?))
    };
    String::from_utf8_lossy(list).split(',').filter_map(parse).collect()
}
