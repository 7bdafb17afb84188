//! DescribeLogDirs (key 35), versions 1–5.
//!
//! Returns the data directory with the sizes of all partitions, or of the requested ones; unknown partitions are left out. Sizes do not
//! include preallocated space.
//!
//! Versions:
//! * 4: total and usable space of the file system (KIP-827), or what `max_size` allows of it
//! * 5: whether the directory is cordoned; it never is
//!
//! A partition whose log is offline is left out as well: `kafka-reassign-partitions` takes a missing partition for an offline log. In
//! Kafka, a failed log takes its whole directory offline, which is then KAFKA_STORAGE_ERROR without partitions and sizes. Klamm returns
//! this error only if the file system cannot be queried.
//!
//! The response to a request for no topics has the fields of [`refused_leads`] and [`failed_links`], for `klamm cluster health`.
//! A request with one of Klamm's [`queries`] gets only the reply to that.
//!
//! Source: `KafkaApis.handleDescribeLogDirsRequest`, `ReplicaManager.describeLogDirs` (KIP-113, KIP-827).

use super::queries;
use crate::api::names::wire_name;
use crate::api::{Call, Services};
use crate::partition::{HostedTopic, Partition};
use crate::security::{Operation, Resource};
use crate::types::PartitionIndex;
use crate::wire::{ErrorCode, failed_links, refused_leads};
use kafka_protocol::messages::{
    DescribeLogDirsRequest, DescribeLogDirsResponse,
    describe_log_dirs_response::{DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic},
};
use kafka_protocol::protocol::StrBytes;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(crate) async fn handle(
    services: &Services,
    call: &Call<'_>,
    request: DescribeLogDirsRequest,
) -> DescribeLogDirsResponse {
    if let Some(response) = queries::answer(services, call, &request.unknown_tagged_fields).await {
        return response;
    }
    if let Err(code) = call.authorize(Operation::Describe, Resource::Cluster) {
        return DescribeLogDirsResponse::default().with_error_code(code.code());
    }
    let path = services.data_directory();
    let directory = DescribeLogDirsResult::default().with_log_dir(StrBytes::from_string(path.display().to_string()));
    let directory = match services.partitions.space().map(|space| services.partitions.within_limit(space)) {
        Ok(space) => directory
            .with_total_bytes(i64::try_from(space.total_bytes).unwrap_or(i64::MAX))
            .with_usable_bytes(i64::try_from(space.free_bytes).unwrap_or(i64::MAX))
            .with_topics(topics(services, &request)),
        Err(_) => directory.with_error_code(ErrorCode::KafkaStorageError.code()),
    };
    let mut response = DescribeLogDirsResponse::default().with_results(vec![directory]);
    if request.topics.as_ref().is_some_and(Vec::is_empty) {
        let online = services.partitions.online();
        let refused = online.iter().filter(|partition| {
            partition.role().suspension() == Some(crate::partition::Suspension::LogAheadOfMetadata)
        });
        response.unknown_tagged_fields = refused_leads::encode(refused.map(|partition| partition.topic_partition()));
        response.unknown_tagged_fields.extend(failed_links::encode(&services.link_faults().unreachable));
    }
    response
}

fn topics(services: &Services, request: &DescribeLogDirsRequest) -> Vec<DescribeLogDirsTopic> {
    let hosted = services.partitions.hosted();
    // The requested partitions of each topic.
    let mut wanted: BTreeMap<&str, BTreeSet<i32>> = BTreeMap::new();
    for topic in request.topics.iter().flatten() {
        wanted.entry(topic.topic.as_str()).or_default().extend(&topic.partitions);
    }
    let chosen: Vec<(&Arc<HostedTopic>, Option<&BTreeSet<i32>>)> = match &request.topics {
        None => hosted.topics().map(|topic| (topic, None)).collect(),
        Some(_) => wanted.iter().filter_map(|(name, indexes)| Some((hosted.topic(name)?, Some(indexes)))).collect(),
    };
    let described = chosen.into_iter().map(|(topic, indexes)| {
        let partitions = match indexes {
            None => topic.online_partitions().map(|partition| described(partition)).collect(),
            Some(indexes) => {
                let found = indexes.iter().filter_map(|index| topic.partition(PartitionIndex(*index)).ok());
                found.map(|partition| described(partition)).collect()
            }
        };
        let name = wire_name(topic.name.as_str());
        DescribeLogDirsTopic::default().with_name(name).with_partitions(partitions)
    });
    described.filter(|topic: &DescribeLogDirsTopic| !topic.partitions.is_empty()).collect()
}

fn described(partition: &Partition) -> DescribeLogDirsPartition {
    // The log of a leader never ends before its high watermark.
    DescribeLogDirsPartition::default()
        .with_partition_index(partition.topic_partition().partition.0)
        .with_partition_size(i64::try_from(partition.size_bytes()).unwrap_or(i64::MAX))
        .with_offset_lag(0)
}
