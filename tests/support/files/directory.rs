//! Reads the contents of a data directory, from its files and through a broker.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{BrokerId, DescribeConfigsRequest, ListOffsetsRequest};
use klamm::internal::record::BatchView;

use crate::support::raw::Client;
use crate::support::requests::{self, Topic, text, topic_name};

pub const EARLIEST: i64 = -2;
pub const LATEST: i64 = -1;

/// Values of `config_source`: where a setting was configured.
pub const OF_TOPIC: i8 = 1;
pub const OF_BROKER: i8 = 2;
pub const OF_ALL_BROKERS: i8 = 3;
pub const OF_CLIENT_METRICS: i8 = 7;

/// Copies a directory recursively.
pub fn copy(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let target = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy(&entry.path(), &target);
        } else {
            std::fs::write(&target, std::fs::read(entry.path()).unwrap()).unwrap();
        }
    }
}

/// The contents of all files below a directory.
pub fn contents(folder: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut all = BTreeMap::new();
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            all.extend(contents(&path));
        } else {
            all.insert(path.clone(), std::fs::read(&path).unwrap());
        }
    }
    all
}

/// The log of a partition with one segment, without preallocated space. Empty if there is no file.
pub fn log(data: &Path, topic: &Topic, partition: i32) -> Vec<u8> {
    let path = data.join(format!("{}-{partition}/00000000000000000000.log", topic.name.as_str()));
    let mut bytes = std::fs::read(path).unwrap_or_default();
    let end = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
    bytes.truncate(end);
    bytes
}

/// An existing topic, as soon as its partitions have leaders.
pub fn topic(client: &mut Client, name: &str) -> Topic {
    let name = topic_name(name);
    let id = requests::wait_until_led(client, &name).topic_id;
    Topic { name, id }
}

/// The first offset at or after a timestamp, or [`EARLIEST`] or [`LATEST`].
pub fn offset(client: &mut Client, topic: &Topic, partition: i32, timestamp: i64) -> i64 {
    let partition = ListOffsetsPartition::default().with_partition_index(partition).with_timestamp(timestamp);
    let topics = vec![ListOffsetsTopic::default().with_name(topic.name.clone()).with_partitions(vec![partition])];
    let request = ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_topics(topics);
    let response = client.call(&request, 6);
    assert_eq!(response.topics[0].partitions[0].error_code, 0);
    response.topics[0].partitions[0].offset
}

/// Offset and value of every record in a partition, without transaction markers.
pub fn records(client: &mut Client, topic: &Topic, partition: i32) -> Vec<(i64, String)> {
    let (mut at, end) = (offset(client, topic, partition, EARLIEST), offset(client, topic, partition, LATEST));
    let mut found = Vec::new();
    while at < end {
        let fetched = requests::fetch(client, 13, topic, partition, at);
        assert_eq!(fetched.error_code, 0);
        let (from, bytes) = (at, fetched.records.unwrap());
        let mut rest = &bytes[..];
        while !rest.is_empty() {
            let batch = BatchView::parse(rest).unwrap();
            assert!(batch.verify_crc());
            rest = &rest[batch.bytes().len()..];
            at = batch.info().next_offset().0;
            if batch.info().attributes.is_control() {
                continue;
            }
            let mut records = batch.records(1 << 20).unwrap();
            while let Some(record) = records.next_record() {
                let record = record.unwrap();
                let offset = batch.info().base_offset.0 + i64::from(record.offset_delta);
                let value = String::from_utf8(record.value.unwrap().to_vec()).unwrap();
                if offset >= from {
                    found.push((offset, value));
                }
            }
        }
    }
    found
}

/// A topic's setting and its source.
pub fn config(client: &mut Client, topic: &Topic, name: &str) -> (Option<String>, i8) {
    config_of(client, 2, &topic.name, name)
}

/// A setting of any resource and its source.
pub fn config_of(client: &mut Client, resource_type: i8, resource: &str, name: &str) -> (Option<String>, i8) {
    let resource = DescribeConfigsResource::default()
        .with_resource_type(resource_type)
        .with_resource_name(text(resource))
        .with_configuration_keys(Some(vec![text(name)]));
    let response = client.call(&DescribeConfigsRequest::default().with_resources(vec![resource]), 4);
    let found = &response.results[0].configs[0];
    (found.value.as_ref().map(ToString::to_string), found.config_source)
}
