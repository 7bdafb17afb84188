//! The stored start offsets of a share group, and its lag. Asks share coordinators and leaders.

use crate::api::Services;
use crate::client::{Destination, epoch_end, epoch_end_request, topic_name};
use crate::coordinator::share::{ShareKey, ShareState, StateError};
use crate::share_partition::PartitionId;
use crate::types::{GroupId, LeaderEpoch, Offset};
use futures_util::{StreamExt, stream};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{BrokerId, ListOffsetsRequest};

const PARTITIONS_AT_ONCE_MAX: usize = 16;
const LATEST: i64 = -1;
const CONSUMER: BrokerId = BrokerId(-1);

/// Where a share group is in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SharePosition {
    /// The first offset that is not finished; `None` before the first fetch.
    pub start: Option<Offset>,
    /// The epoch of the last leader that has read the state.
    pub leader_epoch: LeaderEpoch,
    /// The records that are not finished; `None` without a start offset, or if the leader is unreachable.
    pub lag: Option<i64>,
}

/// The position of a share group in each of these partitions.
pub async fn share_positions(
    services: &Services,
    group: &GroupId,
    partitions: Vec<PartitionId>,
) -> Vec<Result<SharePosition, StateError>> {
    let added = services.groups.describe_share_group(group).map(|group| group.added).unwrap_or_default();
    let ask = |id: PartitionId| {
        let is_added = added.get(&id.0).is_some_and(|indexes| indexes.contains(&id.1));
        position(services, group, id, is_added.then_some(Offset::ZERO))
    };
    stream::iter(partitions).map(ask).buffered(PARTITIONS_AT_ONCE_MAX).collect().await
}

/// `first` is where the group will start in a partition without a state, if that is certain.
async fn position(
    services: &Services,
    group: &GroupId,
    id: PartitionId,
    first: Option<Offset>,
) -> Result<SharePosition, StateError> {
    let key = ShareKey { group: group.clone(), topic: id.0, partition: id.1 };
    let state = services.shares.states().summary(&key).await?;
    let stored_start = state.as_ref().and_then(|state| state.start);
    let start = stored_start.or(first);
    let lag = match (stored_start.zip(state.as_ref()), first) {
        (Some((start, state)), _) => lag(services, &key, start, state).await,
        (None, Some(first)) => high_watermark(services, id).await.map(|end| end.0 - first.0),
        (None, None) => None,
    };
    Ok(SharePosition { start, leader_epoch: state.map_or(LeaderEpoch(0), |state| state.leader_epoch), lag })
}

async fn lag(services: &Services, key: &ShareKey, start: Offset, summary: &ShareState) -> Option<i64> {
    let id = (key.topic, key.partition);
    let end = high_watermark(services, id).await?;
    let current_epoch = services.image().topic_by_id(key.topic)?.partition(key.partition)?.leader_epoch;
    let stored_lag = end.0 - start.0 - i64::from(summary.finished.max(0));
    if summary.leader_epoch >= current_epoch {
        return Some(stored_lag);
    }
    // The leader has not read the state yet, so it may describe records that the log has lost. With the stored epoch, reading the state
    // fences no leader.
    let state = match services.shares.states().read(key, summary.leader_epoch).await {
        Ok(state) => state,
        Err(StateError::FencedLeaderEpoch) => return Some(stored_lag),
        Err(_) => return None,
    };
    let kept_end = end_of_epoch(services, id, state.log_epoch.unwrap_or(current_epoch)).await?;
    let start = state.start?.min(kept_end);
    let finished = state.ranges.iter().filter(|(_, delivery)| delivery.state.is_finished());
    let finished: i64 =
        finished.map(|(offsets, _)| (offsets.end.min(kept_end).0 - offsets.start.max(start).0).max(0)).sum();
    Some((end.0 - start.0 - finished).max(0))
}

/// The offset up to which the leader has the records of an epoch; the largest offset if it does not know the epoch.
async fn end_of_epoch(services: &Services, (topic, index): PartitionId, epoch: LeaderEpoch) -> Option<Offset> {
    let topic = services.image().topic_by_id(topic)?.clone();
    let request = epoch_end_request(topic.name.as_str(), index.0, epoch.0);
    let response = services.router.ask(Destination::Leader(topic.name.as_str(), index.0), |_| request).await.ok()?;
    let end = epoch_end(&response).ok()?;
    Some(Offset(end.unwrap_or(i64::MAX)))
}

async fn high_watermark(services: &Services, (topic, index): PartitionId) -> Option<Offset> {
    let topic = services.image().topic_by_id(topic)?.clone();
    let partition = ListOffsetsPartition::default().with_partition_index(index.0).with_timestamp(LATEST);
    let wanted =
        ListOffsetsTopic::default().with_name(topic_name(topic.name.as_str())).with_partitions(vec![partition]);
    let request = ListOffsetsRequest::default().with_replica_id(CONSUMER).with_topics(vec![wanted]);
    let response = services.router.ask(Destination::Leader(topic.name.as_str(), index.0), |_| request).await.ok()?;
    let found = response.topics.first()?.partitions.first()?;
    (found.error_code == 0).then_some(Offset(found.offset))
}
