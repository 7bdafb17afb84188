//! InitializeShareGroupState (key 83), ReadShareGroupState (84) and DeleteShareGroupState (86), version 0; WriteShareGroupState (85) and
//! ReadShareGroupStateSummary (87), versions 0–1 (KIP-932).
//!
//! Brokers send them to the share coordinator. Each partition succeeds or fails on its own.
//!
//! Invariant: all entries for a partition become one operation, with one result. Apache Kafka sends the concurrent writes of a partition
//! in one request, and takes the first result for all of them.
//!
//! Versions:
//! * 1: the number of finished records (KIP-1226)
//!
//! Source: `ShareCoordinatorService`.

use super::{Refusal, code_and_message, standard, state_error};
use crate::api::{Call, Services};
use crate::coordinator::share::{ShareCoordinator, ShareKey, ShareState, StateError, state_range};
use crate::security::{Operation, Resource};
use crate::types::{GroupId, LeaderEpoch, Offset, PartitionIndex, TopicId};
use crate::wire::ErrorCode;
use futures_util::future::join_all;
use kafka_protocol::messages::{
    DeleteShareGroupStateRequest, DeleteShareGroupStateResponse, InitializeShareGroupStateRequest,
    InitializeShareGroupStateResponse, ReadShareGroupStateRequest, ReadShareGroupStateResponse,
    ReadShareGroupStateSummaryRequest, ReadShareGroupStateSummaryResponse, WriteShareGroupStateRequest,
    WriteShareGroupStateResponse, delete_share_group_state_response as delete,
    initialize_share_group_state_response as initialize, read_share_group_state_response as read,
    read_share_group_state_summary_response as summary, write_share_group_state_response as write,
};
use std::cmp::max_by_key;
use std::collections::BTreeMap;

/// How many partitions of a topic wait for their replicas together.
const PARTITIONS_AT_ONCE_MAX: usize = 10_000;

/// Builds the response to a request. `$merge` adds an entry to the earlier ones of its partition. `$result` computes the result of one
/// partition, from the coordinator, the key and the merged entry.
macro_rules! for_each_partition {
    ($services:ident, $call:ident, $request:ident => $response:ty, $topic:ty, $merge:expr, $result:expr) => {{
        let is_complete =
            !$request.group_id.is_empty() && $request.topics.iter().all(|topic| !topic.partitions.is_empty());
        let group = &GroupId::from($request.group_id.as_str());
        let mut topics = BTreeMap::<_, BTreeMap<_, _>>::new();
        // As in Kafka, an incomplete request gets an empty response.
        for topic in $request.topics.into_iter().filter(|_| is_complete) {
            let entries = topics.entry(topic.topic_id).or_default();
            for entry in topic.partitions {
                let merged = match entries.remove(&entry.partition) {
                    Some(earlier) => $merge(earlier, entry),
                    None => entry,
                };
                entries.insert(merged.partition, merged);
            }
        }
        let mut results = Vec::new();
        for (topic_id, entries) in topics {
            let mut pending = entries.into_iter().map(|(index, entry)| async move {
                let key = ShareKey { group: group.clone(), topic: TopicId(topic_id), partition: PartitionIndex(index) };
                let outcome = match check($call, &key) {
                    Ok(()) => $result($services.shares.states().local(), &key, entry).await,
                    Err(refusal) => Err(refusal),
                };
                let (code, message) = code_and_message(&outcome);
                outcome.unwrap_or_default().with_partition(index).with_error_code(code).with_error_message(message)
            });
            let mut partitions = Vec::new();
            while pending.len() > 0 {
                partitions.extend(join_all(pending.by_ref().take(PARTITIONS_AT_ONCE_MAX)).await);
            }
            results.push(<$topic>::default().with_topic_id(topic_id).with_partitions(partitions));
        }
        <$response>::default().with_results(results)
    }};
}

pub(crate) async fn initialize(
    services: &Services,
    call: &Call<'_>,
    request: InitializeShareGroupStateRequest,
) -> InitializeShareGroupStateResponse {
    use kafka_protocol::messages::initialize_share_group_state_request::PartitionData;
    fn merge(earlier: PartitionData, later: PartitionData) -> PartitionData {
        max_by_key(earlier, later, |data| data.state_epoch)
    }
    async fn one(
        states: &ShareCoordinator,
        key: &ShareKey,
        data: PartitionData,
    ) -> Result<initialize::PartitionResult, Refusal> {
        not_negative("state epoch", data.state_epoch)?;
        states
            .initialize(key, data.state_epoch, start_offset(data.start_offset))
            .await
            .map_err(|error| refusal(error, "Initialize"))?;
        Ok(initialize::PartitionResult::default())
    }
    for_each_partition!(services, call, request => InitializeShareGroupStateResponse, initialize::InitializeStateResult, merge, one)
}

pub(crate) async fn read(
    services: &Services,
    call: &Call<'_>,
    request: ReadShareGroupStateRequest,
) -> ReadShareGroupStateResponse {
    use kafka_protocol::messages::read_share_group_state_request::PartitionData;
    /// The read of the latest leader fences the others.
    fn merge(earlier: PartitionData, later: PartitionData) -> PartitionData {
        max_by_key(earlier, later, |data| data.leader_epoch)
    }
    async fn one(
        states: &ShareCoordinator,
        key: &ShareKey,
        data: PartitionData,
    ) -> Result<read::PartitionResult, Refusal> {
        not_negative("leader epoch", data.leader_epoch)?;
        let state = states.read(key, LeaderEpoch(data.leader_epoch)).await.map_err(|error| refusal(error, "Read"))?;
        let batches = state.ranges.iter().map(|(offsets, delivery)| {
            read::StateBatch::default()
                .with_first_offset(offsets.start.0)
                .with_last_offset(offsets.end.0 - 1)
                .with_delivery_state(delivery.state.code())
                .with_delivery_count(delivery.count)
        });
        let result = read::PartitionResult::default().with_unknown_tagged_fields(state.extension());
        Ok(result
            .with_state_epoch(state.state_epoch)
            .with_start_offset(state.start.map_or(-1, |start| start.0))
            .with_state_batches(batches.collect()))
    }
    for_each_partition!(services, call, request => ReadShareGroupStateResponse, read::ReadStateResult, merge, one)
}

pub(crate) async fn write(
    services: &Services,
    call: &Call<'_>,
    request: WriteShareGroupStateRequest,
) -> WriteShareGroupStateResponse {
    use kafka_protocol::messages::write_share_group_state_request::PartitionData;
    /// All ranges are stored, or none if any writer is fenced. With a success, Apache Kafka would also confirm the acknowledgements of the
    /// fenced writer, which the leader has not read.
    fn merge(mut all: PartitionData, next: PartitionData) -> PartitionData {
        all.state_epoch = all.state_epoch.min(next.state_epoch);
        all.leader_epoch = all.leader_epoch.min(next.leader_epoch);
        (all.start_offset, all.delivery_complete_count) =
            (all.start_offset, all.delivery_complete_count).max((next.start_offset, next.delivery_complete_count));
        all.state_batches.extend(next.state_batches);
        all
    }
    async fn one(
        states: &ShareCoordinator,
        key: &ShareKey,
        data: PartitionData,
    ) -> Result<write::PartitionResult, Refusal> {
        not_negative("leader epoch", data.leader_epoch)?;
        not_negative("state epoch", data.state_epoch)?;
        let ranges = data.state_batches.iter();
        let ranges = ranges.map(|batch| {
            state_range(batch.first_offset, batch.last_offset, batch.delivery_state, batch.delivery_count)
        });
        let change = ShareState {
            state_epoch: data.state_epoch,
            leader_epoch: LeaderEpoch(data.leader_epoch),
            start: start_offset(data.start_offset),
            finished: data.delivery_complete_count,
            ranges: ranges
                .collect::<Option<_>>()
                .ok_or_else(|| invalid("A state batch is empty or has an unknown state.".into()))?,
            log_epoch: None,
        };
        states
            .write(key, change.with_extension(&data.unknown_tagged_fields))
            .await
            .map_err(|error| refusal(error, "Write"))?;
        Ok(write::PartitionResult::default())
    }
    for_each_partition!(services, call, request => WriteShareGroupStateResponse, write::WriteStateResult, merge, one)
}

pub(crate) async fn delete(
    services: &Services,
    call: &Call<'_>,
    request: DeleteShareGroupStateRequest,
) -> DeleteShareGroupStateResponse {
    use kafka_protocol::messages::delete_share_group_state_request::PartitionData;
    async fn one(
        states: &ShareCoordinator,
        key: &ShareKey,
        _: PartitionData,
    ) -> Result<delete::PartitionResult, Refusal> {
        states.delete(key).await.map_err(|error| refusal(error, "Delete"))?;
        Ok(delete::PartitionResult::default())
    }
    for_each_partition!(services, call, request => DeleteShareGroupStateResponse, delete::DeleteStateResult, |same, _| same, one)
}

pub(crate) async fn read_summary(
    services: &Services,
    call: &Call<'_>,
    request: ReadShareGroupStateSummaryRequest,
) -> ReadShareGroupStateSummaryResponse {
    use kafka_protocol::messages::read_share_group_state_summary_request::PartitionData;
    async fn one(
        states: &ShareCoordinator,
        key: &ShareKey,
        _: PartitionData,
    ) -> Result<summary::PartitionResult, Refusal> {
        let Some(state) = states.summary(key).await.map_err(|error| refusal(error, "Read"))? else {
            return Ok(summary::PartitionResult::default().with_start_offset(-1));
        };
        Ok(summary::PartitionResult::default()
            .with_state_epoch(state.state_epoch)
            .with_leader_epoch(state.leader_epoch.0)
            .with_start_offset(state.start.map_or(-1, |start| start.0))
            .with_delivery_complete_count(state.finished))
    }
    for_each_partition!(services, call, request => ReadShareGroupStateSummaryResponse, summary::ReadStateSummaryResult, |same, _| same, one)
}

fn check(call: &Call<'_>, key: &ShareKey) -> Result<(), Refusal> {
    call.authorize(Operation::ClusterAction, Resource::Cluster).map_err(standard)?;
    not_negative("partition id", key.partition.0)
}

fn not_negative(name: &str, number: i32) -> Result<(), Refusal> {
    if number < 0 { Err(invalid(format!("The {name} cannot be a negative number."))) } else { Ok(()) }
}

fn invalid(message: String) -> Refusal {
    (ErrorCode::InvalidRequest, Some(message))
}

fn refusal(error: StateError, operation: &str) -> Refusal {
    match error {
        StateError::Uninitialized => {
            invalid(format!("{operation} operation on uninitialized share partition not allowed."))
        }
        _ => (state_error(error), Some(error.to_string())),
    }
}

fn start_offset(offset: i64) -> Option<Offset> {
    (offset >= 0).then_some(Offset(offset))
}
