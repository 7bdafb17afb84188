//! The metadata log, as a controller serves it to other nodes: Fetch (key 1), versions 4–18, and FetchSnapshot (key 59), versions 0–1.
//!
//! Fetch accepts only partition 0 of `__cluster_metadata`. It responds at once if there are records, or if the sender's high watermark is
//! old; otherwise when something is committed, or after the maximum wait. If the log begins after the requested offset, the response names
//! the newest snapshot, which the node then loads in parts. Every response names the active controller.
//!
//! After a hand-over to Apache Kafka, each controller delivers the rest of the log in the name of its last leader. Nodes that have all of it
//! find no leader here.
//!
//! Versions of Fetch:
//! * 12: diverging epochs and snapshots
//! * 13: the topic's id instead of its name
//! * 16: endpoints of the active controller
//! * 18: the sender's high watermark (KIP-1166). Others wait for records
//!
//! Source: `KafkaRaftClient.handleFetchRequest`, `KafkaRaftClient.handleFetchSnapshotRequest` (KIP-595, KIP-630).

use crate::api::{Call, NodeContext};
use crate::kraft::controller::{Fetched, Leader, Quorum, VoterEndpoint};
use crate::security::{Operation, Resource};
use crate::types::{BrokerId, LeaderEpoch, Offset, OffsetAndEpoch};
use crate::wire::{ErrorCode, founding};
use kafka_protocol::messages::fetch_request::FetchPartition;
use kafka_protocol::messages::fetch_response::{
    self, EpochEndOffset, FetchableTopicResponse, LeaderIdAndEpoch, PartitionData,
};
use kafka_protocol::messages::fetch_snapshot_response::{self, PartitionSnapshot, TopicSnapshot};
use kafka_protocol::messages::{self, FetchRequest, FetchResponse, FetchSnapshotRequest, FetchSnapshotResponse};
use kafka_protocol::protocol::StrBytes;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};
use uuid::Uuid;

/// The name of the metadata log.
pub(super) const METADATA_TOPIC: &str = "__cluster_metadata";
const METADATA_TOPIC_ID: Uuid = Uuid::from_u128(1);
/// The most that one response contains, whatever the sender allows.
const PART_BYTES_MAX: i32 = 8 << 20;

pub(crate) async fn fetch(context: &NodeContext, call: &Call<'_>, request: FetchRequest) -> FetchResponse {
    let refused = |code: ErrorCode| FetchResponse::default().with_error_code(code.code());
    if let Err(code) = check_sender(context, call, request.cluster_id.as_deref()) {
        return refused(code);
    }
    let [topic] = &request.topics[..] else { return refused(ErrorCode::InvalidRequest) };
    let [wanted] = &topic.partitions[..] else { return refused(ErrorCode::InvalidRequest) };
    let is_metadata = match call.version {
        ..13 => topic.topic.as_str() == METADATA_TOPIC,
        13.. => topic.topic_id == METADATA_TOPIC_ID,
    };
    if !is_metadata || wanted.partition != 0 {
        return refused(ErrorCode::InvalidRequest);
    }
    let wait = Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0));
    let deadline = Instant::now() + wait;
    let bytes_max = wanted.partition_max_bytes.min(request.max_bytes).clamp(0, PART_BYTES_MAX);
    let replica = if call.version < 15 { request.replica_id } else { request.replica_state.replica_id };
    let node = (BrokerId(replica.0), wanted.replica_directory_id);
    let (mut images, mut leaders) = (quorum(context).subscribe(), quorum(context).subscribe_leader());
    let (partition, view) = loop {
        images.mark_unchanged();
        let view = LogView::new(context, Offset(wanted.fetch_offset));
        let partition = read(context, &view, wanted, bytes_max);
        if partition.error_code == 0 {
            let log_end = context.image().position.offset;
            context.observers.update(node, Offset(wanted.fetch_offset), log_end, context.clock.now());
        }
        let is_complete = partition.error_code != 0
            || partition.records.as_ref().is_some_and(|records| !records.is_empty())
            || partition.diverging_epoch.end_offset >= 0
            || partition.snapshot_id.end_offset >= 0
            || partition.high_watermark > wanted.high_watermark;
        let changed = async {
            tokio::select! {
                changed = images.changed() => changed,
                changed = leaders.changed() => changed,
            }
        };
        if is_complete || !matches!(timeout_at(deadline, changed).await, Ok(Ok(()))) {
            break (partition, view);
        }
    };
    let endpoints = view.endpoint(call).filter(|_| call.version >= 16).map(|(id, endpoint)| {
        fetch_response::NodeEndpoint::default()
            .with_node_id(messages::BrokerId(id.0))
            .with_host(StrBytes::from_string(endpoint.host))
            .with_port(endpoint.port.into())
    });
    let topic = FetchableTopicResponse::default()
        .with_topic(topic.topic.clone())
        .with_topic_id(topic.topic_id)
        .with_partitions(vec![partition]);
    FetchResponse::default()
        .with_unknown_tagged_fields(founding::encode_founded_at(quorum(context).founded_at()))
        .with_responses(vec![topic])
        .with_node_endpoints(endpoints.into_iter().collect())
}

fn quorum(context: &NodeContext) -> &Quorum {
    context.quorum().expect("only a controller serves the metadata log")
}

/// Checks the permissions and the cluster of another node.
pub(super) fn check_sender(context: &NodeContext, call: &Call<'_>, cluster_id: Option<&str>) -> Result<(), ErrorCode> {
    call.authorize(Operation::ClusterAction, Resource::Cluster)?;
    match cluster_id {
        Some(other) if *other != *context.image().cluster_id.0 => Err(ErrorCode::InconsistentClusterId),
        _ => Ok(()),
    }
}

/// The part of the log after the sender's, or why there is none.
fn read(context: &NodeContext, view: &LogView, wanted: &FetchPartition, bytes_max: i32) -> PartitionData {
    let quorum = quorum(context);
    let leader = LeaderIdAndEpoch::default().with_leader_id(view.leader_id()).with_leader_epoch(view.epoch.0);
    let partition = PartitionData::default()
        .with_high_watermark(-1)
        .with_aborted_transactions(None)
        .with_records(Some(bytes::Bytes::new()))
        .with_current_leader(leader);
    let FetchPartition { current_leader_epoch, fetch_offset, last_fetched_epoch, .. } = *wanted;
    let checked = match current_leader_epoch < 0 || fetch_offset < 0 || last_fetched_epoch < 0 {
        true => Err(ErrorCode::InvalidRequest),
        false => view.check_leader(current_leader_epoch),
    };
    if let Err(code) = checked {
        return partition.with_error_code(code.code());
    }
    let from = OffsetAndEpoch { offset: Offset(fetch_offset), epoch: LeaderEpoch(last_fetched_epoch) };
    let partition = partition.with_high_watermark(view.end.0).with_log_start_offset(0);
    match quorum.fetch(from, usize::try_from(bytes_max).unwrap_or(0)) {
        Fetched::Batches(batches) => partition.with_records(Some(batches)),
        Fetched::Diverging(shared) => partition.with_diverging_epoch(
            EpochEndOffset::default().with_epoch(shared.epoch.0).with_end_offset(shared.offset.0),
        ),
        Fetched::Snapshot => {
            let Some(end) = quorum.snapshot_end() else {
                return partition.with_error_code(ErrorCode::NotLeaderOrFollower.code());
            };
            let snapshot = fetch_response::SnapshotId::default().with_end_offset(end.offset.0).with_epoch(end.epoch.0);
            partition.with_snapshot_id(snapshot)
        }
    }
}

/// The log as it appears to one reader.
struct LogView {
    leader: Option<Leader>,
    epoch: LeaderEpoch,
    end: Offset,
    is_served_here: bool,
}

impl LogView {
    fn new(context: &NodeContext, from: Offset) -> LogView {
        let (leader, position) = (quorum(context).leader(), context.image().position);
        if let Some((end, last)) = quorum(context).ending() {
            return LogView {
                epoch: last.epoch,
                leader: (from < end).then_some(last),
                end,
                is_served_here: from < end,
            };
        }
        let leader = leader.filter(|leader| leader.epoch == position.epoch);
        let is_served_here = leader.as_ref().is_some_and(|leader| leader.id == context.config.node_id);
        LogView { leader, epoch: position.epoch, end: position.offset, is_served_here }
    }

    /// Checks that this node leads, in the sender's epoch.
    fn check_leader(&self, epoch: i32) -> Result<(), ErrorCode> {
        match epoch.cmp(&self.epoch.0) {
            std::cmp::Ordering::Less => Err(ErrorCode::FencedLeaderEpoch),
            std::cmp::Ordering::Equal if self.is_served_here => Ok(()),
            std::cmp::Ordering::Equal => Err(ErrorCode::NotLeaderOrFollower),
            std::cmp::Ordering::Greater => Err(ErrorCode::UnknownLeaderEpoch),
        }
    }

    fn leader_id(&self) -> messages::BrokerId {
        messages::BrokerId(self.leader.as_ref().map_or(-1, |leader| leader.id.0))
    }

    /// The leader, and its endpoint on the listener that the sender uses.
    fn endpoint(&self, call: &Call<'_>) -> Option<(BrokerId, VoterEndpoint)> {
        let leader = self.leader.as_ref()?;
        Some((leader.id, leader.voter.endpoint(&call.client.listener)?.clone()))
    }
}

pub(crate) async fn fetch_snapshot(
    context: &NodeContext,
    call: &Call<'_>,
    request: FetchSnapshotRequest,
) -> FetchSnapshotResponse {
    let refused = |code: ErrorCode| FetchSnapshotResponse::default().with_error_code(code.code());
    if let Err(code) = check_sender(context, call, request.cluster_id.as_deref()) {
        return refused(code);
    }
    let [topic] = &request.topics[..] else { return refused(ErrorCode::InvalidRequest) };
    let [wanted] = &topic.partitions[..] else { return refused(ErrorCode::InvalidRequest) };
    let view = LogView::new(context, Offset::ZERO);
    let leader = fetch_snapshot_response::LeaderIdAndEpoch::default()
        .with_leader_id(view.leader_id())
        .with_leader_epoch(view.epoch.0);
    let id = fetch_snapshot_response::SnapshotId::default()
        .with_end_offset(wanted.snapshot_id.end_offset)
        .with_epoch(wanted.snapshot_id.epoch);
    let answer =
        PartitionSnapshot::default().with_index(wanted.partition).with_snapshot_id(id).with_current_leader(leader);
    let answer = match read_snapshot(context, topic.name.as_str(), wanted, &view, request.max_bytes).await {
        Ok((part, size)) => answer
            .with_size(i64::try_from(size).unwrap_or(i64::MAX))
            .with_position(wanted.position)
            .with_unaligned_records(part.into()),
        Err(code) => answer.with_error_code(code.code()),
    };
    let endpoints = view.endpoint(call).filter(|_| call.version >= 1).map(|(id, endpoint)| {
        fetch_snapshot_response::NodeEndpoint::default()
            .with_node_id(messages::BrokerId(id.0))
            .with_host(StrBytes::from_string(endpoint.host))
            .with_port(endpoint.port)
    });
    let topic = TopicSnapshot::default().with_name(topic.name.clone()).with_partitions(vec![answer]);
    FetchSnapshotResponse::default().with_topics(vec![topic]).with_node_endpoints(endpoints.into_iter().collect())
}

/// Reads a part of the newest snapshot, and its size.
async fn read_snapshot(
    context: &NodeContext,
    topic: &str,
    wanted: &messages::fetch_snapshot_request::PartitionSnapshot,
    view: &LogView,
    bytes_max: i32,
) -> Result<(Vec<u8>, u64), ErrorCode> {
    if topic != METADATA_TOPIC || wanted.partition != 0 {
        return Err(ErrorCode::UnknownTopicOrPartition);
    }
    view.check_leader(wanted.current_leader_epoch)?;
    let position = u64::try_from(wanted.position).map_err(|_| ErrorCode::PositionOutOfRange)?;
    let bytes_max = usize::try_from(bytes_max.clamp(1, PART_BYTES_MAX)).expect("it is positive");
    let quorum = quorum(context);
    let (offset, epoch) = (Offset(wanted.snapshot_id.end_offset), LeaderEpoch(wanted.snapshot_id.epoch));
    let permit = context.cold_reads.take().await;
    let read = permit.run_blocking(|| quorum.read_snapshot(OffsetAndEpoch { offset, epoch }, position, bytes_max));
    match read {
        Ok(Some((_, size))) if position >= size => Err(ErrorCode::PositionOutOfRange),
        Ok(Some(part)) => Ok(part),
        Ok(None) => Err(ErrorCode::SnapshotNotFound),
        Err(error) => {
            crate::runtime::logging::error!(%error, "could not read the metadata snapshot");
            Err(ErrorCode::UnknownServerError)
        }
    }
}
