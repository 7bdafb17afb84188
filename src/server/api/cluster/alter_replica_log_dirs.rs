//! AlterReplicaLogDirs (key 34), versions 1–2.
//!
//! The broker has one data directory. Moving a partition there succeeds, as it is there already; any other path is LOG_DIR_NOT_FOUND.
//! If a request names a partition more than once, the last entry counts.
//!
//! Source: `KafkaApis.handleAlterReplicaLogDirsRequest`, `ReplicaManager.alterReplicaLogDirs` (KIP-113).

use crate::api::errors::lookup_error;
use crate::api::{Call, Services};
use crate::security::{Operation, Resource};
use crate::types::PartitionIndex;
use crate::wire::ErrorCode;
use kafka_protocol::messages::alter_replica_log_dirs_response::{
    AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult,
};
use kafka_protocol::messages::{AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse, TopicName};
use std::collections::BTreeMap;

/// The longest file name.
const NAME_BYTES_MAX: usize = 255;

pub(crate) fn handle(
    services: &Services,
    call: &Call<'_>,
    request: AlterReplicaLogDirsRequest,
) -> AlterReplicaLogDirsResponse {
    let allowed = call.authorize(Operation::Alter, Resource::Cluster).is_ok();
    let directory = services.data_directory();
    let mut topics: BTreeMap<TopicName, BTreeMap<i32, bool>> = BTreeMap::new();
    for wanted in request.dirs {
        let is_here = directory.as_os_str() == wanted.path.as_str();
        for topic in wanted.topics.into_iter().filter(|topic| !topic.partitions.is_empty()) {
            let places = topics.entry(topic.name).or_default();
            places.extend(topic.partitions.into_iter().map(|index| (index, is_here)));
        }
    }
    let results = topics.into_iter().map(|(name, places)| {
        let partitions = places.into_iter().map(|(index, is_here)| {
            let moved = match (allowed, is_here) {
                (false, _) => Err(ErrorCode::ClusterAuthorizationFailed),
                (true, _) if is_too_long(&name, index) => Err(ErrorCode::InvalidTopicException),
                (true, false) => Err(ErrorCode::LogDirNotFound),
                (true, true) => find(services, &name, index),
            };
            let code = moved.err().map_or(0, |code| code.code());
            AlterReplicaLogDirPartitionResult::default().with_partition_index(index).with_error_code(code)
        });
        let partitions = partitions.collect();
        AlterReplicaLogDirTopicResult::default().with_topic_name(name).with_partitions(partitions)
    });
    AlterReplicaLogDirsResponse::default().with_results(results.collect())
}

/// Whether the name of the directory that Kafka uses during a move would be too long: `<topic>-<partition>.<32 digits>-future`.
fn is_too_long(topic: &str, index: i32) -> bool {
    const BESIDES_BYTES: usize = "-.".len() + 32 + "-future".len();
    topic.len() + index.to_string().len() + BESIDES_BYTES > NAME_BYTES_MAX
}

fn find(services: &Services, topic: &str, index: i32) -> Result<(), ErrorCode> {
    services.partitions.find(topic, PartitionIndex(index)).map(drop).map_err(|e| match lookup_error(e) {
        // Kafka stores the directory for a partition that it does not host yet, and returns this error.
        ErrorCode::NotLeaderOrFollower => ErrorCode::ReplicaNotAvailable,
        code => code,
    })
}
