//! DeleteRecords (key 21), versions 0–2.
//!
//! Advances the log start offset of partitions; −1 stands for the high watermark. Consumers can no longer read records below it;
//! retention deletes their segments later. Internal topics, and compacted topics without `delete` in `cleanup.policy`, return an error.
//! So do mirrored topics whose log start follows the source's.
//! The response waits until the new offsets are on the disks of all live replicas. After `timeout_ms` it has REQUEST_TIMED_OUT, and the
//! deletion continues.
//!
//! Source: `KafkaApis.handleDeleteRecordsRequest`, `ReplicaManager.deleteRecordsOnLocalLog`,
//! `Partition.deleteRecordsOnLeader` (KIP-107).

use crate::api::errors::{lookup_error, read_error, unacknowledged};
use crate::api::{Call, Services, milliseconds};
use crate::partition::Partition;
use crate::runtime::logging::{error, info};
use crate::runtime::on_blocking_pool;
use crate::security::{Operation, Resource};
use crate::types::{Offset, PartitionIndex};
use crate::wire::ErrorCode;
use kafka_protocol::messages::delete_records_request::DeleteRecordsPartition;
use kafka_protocol::messages::delete_records_response::{DeleteRecordsPartitionResult, DeleteRecordsTopicResult};
use kafka_protocol::messages::{DeleteRecordsRequest, DeleteRecordsResponse};
use std::sync::Arc;
use tokio::time::Instant;

const TO_HIGH_WATERMARK: i64 = -1;

/// A deletion that has taken effect on the leader.
struct Deletion {
    partition: Arc<Partition>,
    log_start: Offset,
}

pub(crate) async fn handle(
    services: &Services,
    call: &Call<'_>,
    request: DeleteRecordsRequest,
) -> DeleteRecordsResponse {
    let deadline = Instant::now() + milliseconds(request.timeout_ms);
    let mut begun = Vec::with_capacity(request.topics.len());
    for topic in request.topics.into_iter().filter(|topic| !topic.partitions.is_empty()) {
        let name = topic.name.as_str();
        let allowed = call.authorize(Operation::Delete, Resource::Topic(name));
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for wanted in &topic.partitions {
            let deleted = match allowed {
                Ok(()) => delete(services, name, wanted).await,
                Err(code) => Err(code),
            };
            if let Ok(Deletion { log_start, .. }) = &deleted {
                let (partition, client_id, peer) = (wanted.partition_index, call.client_id, call.client.peer);
                info!(topic = name, partition, %log_start, client_id, %peer, principal = %call.client.principal, user = call.client.user(), "client deleted records");
            }
            partitions.push((wanted.partition_index, deleted));
        }
        begun.push((topic.name, partitions));
    }
    if begun.iter().flat_map(|(_, partitions)| partitions).any(|(_, deleted)| deleted.is_ok()) {
        save_log_starts(services).await;
    }
    let mut topics = Vec::with_capacity(begun.len());
    for (name, deletions) in begun {
        let mut partitions = Vec::with_capacity(deletions.len());
        for (index, deleted) in deletions {
            partitions.push(answer(index, complete(deleted, deadline).await));
        }
        topics.push(DeleteRecordsTopicResult::default().with_name(name).with_partitions(partitions));
    }
    DeleteRecordsResponse::default().with_topics(topics)
}

/// After a failure, the partitions whose log start is not saved get KAFKA_STORAGE_ERROR.
async fn save_log_starts(services: &Services) {
    let partitions = services.partitions.clone();
    if let Err(error) = on_blocking_pool(move || partitions.save_log_starts()).await {
        error!(%error, "could not save log start offsets");
    }
}

async fn complete(deleted: Result<Deletion, ErrorCode>, deadline: Instant) -> Result<Offset, ErrorCode> {
    let Deletion { partition, log_start } = deleted?;
    partition.wait_until_deleted(log_start, deadline).await.map_err(unacknowledged)?;
    Ok(log_start)
}

fn answer(index: i32, deleted: Result<Offset, ErrorCode>) -> DeleteRecordsPartitionResult {
    let answer = DeleteRecordsPartitionResult::default().with_partition_index(index);
    match deleted {
        Ok(log_start) => answer.with_low_watermark(log_start.0),
        Err(code) => answer.with_low_watermark(-1).with_error_code(code.code()),
    }
}

/// Advances the log start offset on a blocking thread, because this writes the leader epochs.
async fn delete(services: &Services, topic: &str, wanted: &DeleteRecordsPartition) -> Result<Deletion, ErrorCode> {
    let partition = services.partitions.find(topic, PartitionIndex(wanted.partition_index)).map_err(lookup_error)?;
    if partition.topic_partition().topic.is_internal() {
        return Err(ErrorCode::InvalidTopicException);
    }
    if !partition.config().allows_trim() {
        return Err(ErrorCode::PolicyViolation);
    }
    let to = match wanted.offset {
        TO_HIGH_WATERMARK => None,
        offset => Some(Offset(offset)),
    };
    let delete = move || partition.delete_records(to).map(|log_start| Deletion { partition, log_start });
    on_blocking_pool(delete).await.map_err(|e| read_error(&e))
}
