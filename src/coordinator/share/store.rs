//! Reaches the coordinator of a share partition's state: in this process, or on another broker (keys 83–87).
//!
//! Invariants:
//! * an operation is repeated while the coordinator moves or loads, for up to `share.coordinator.write.timeout.ms`. All operations may be
//!   repeated;
//! * this broker's coordinator is called directly, because every acknowledgement waits for a write.
//!
//! Source: `DefaultStatePersister`, `PersisterStateManager`.

use super::{ShareCoordinator, ShareKey, ShareState, StateError, state_range};
use crate::client::{Destination, Router, text};
use crate::runtime::retries::Retries;
use crate::runtime::shard::Unavailable;
use crate::types::{BrokerId, LeaderEpoch, Offset, PartitionIndex, SHARE_STATE_TOPIC};
use kafka_protocol::messages::{
    delete_share_group_state_request as delete, initialize_share_group_state_request as initialize,
    read_share_group_state_request as read, read_share_group_state_summary_request as summary,
    write_share_group_state_request as write,
};
use kafka_protocol::protocol::Request;
use klamm_base::runtime::logging::debug;
use std::sync::Arc;
use tokio::time::Instant;

/// The states of all share partitions in the cluster.
#[derive(Clone, Debug)]
pub struct StateStore {
    local: Arc<ShareCoordinator>,
    router: Router,
}

/// The only partition in a response, or its error.
macro_rules! only_partition {
    ($response:expr) => {{
        let partition = $response.results.into_iter().flat_map(|topic| topic.partitions).next();
        let partition = partition.ok_or(StateError::Unavailable(Unavailable::NotAvailable))?;
        StateError::check(partition.error_code).map(|()| partition)
    }};
}

impl StateStore {
    /// Creates a store on this broker's coordinator.
    pub fn new(local: Arc<ShareCoordinator>, router: &Router) -> StateStore {
        StateStore { router: router.with_timeout(local.config.write_timeout), local }
    }

    /// The coordinator of this broker.
    pub fn local(&self) -> &Arc<ShareCoordinator> {
        &self.local
    }

    /// See [`ShareCoordinator::initialize`].
    ///
    /// # Errors
    /// [`StateError`].
    pub async fn initialize(&self, key: &ShareKey, state_epoch: i32, start: Option<Offset>) -> Result<(), StateError> {
        self.at_coordinator(key, |remote| async move {
            let Some(coordinator) = remote else { return self.local.initialize(key, state_epoch, start).await };
            let partition = initialize::PartitionData::default()
                .with_partition(key.partition.0)
                .with_state_epoch(state_epoch)
                .with_start_offset(start.map_or(-1, |start| start.0));
            let topic = initialize::InitializeStateData::default().with_topic_id(key.topic.0);
            let request = initialize::InitializeShareGroupStateRequest::default()
                .with_group_id(text(key.group.as_str()))
                .with_topics(vec![topic.with_partitions(vec![partition])]);
            only_partition!(self.send(coordinator, request).await?).map(drop)
        })
        .await
    }

    /// See [`ShareCoordinator::read`].
    ///
    /// # Errors
    /// [`StateError`].
    pub async fn read(&self, key: &ShareKey, leader_epoch: LeaderEpoch) -> Result<ShareState, StateError> {
        self.at_coordinator(key, |remote| async move {
            let Some(coordinator) = remote else { return self.local.read(key, leader_epoch).await };
            let partition =
                read::PartitionData::default().with_partition(key.partition.0).with_leader_epoch(leader_epoch.0);
            let topic = read::ReadStateData::default().with_topic_id(key.topic.0).with_partitions(vec![partition]);
            let request = read::ReadShareGroupStateRequest::default()
                .with_group_id(text(key.group.as_str()))
                .with_topics(vec![topic]);
            let found = only_partition!(self.send(coordinator, request).await?)?;
            let ranges = found.state_batches.iter().filter_map(|batch| {
                state_range(batch.first_offset, batch.last_offset, batch.delivery_state, batch.delivery_count)
            });
            let state = ShareState {
                state_epoch: found.state_epoch,
                leader_epoch,
                start: start_offset(found.start_offset),
                finished: -1,
                ranges: ranges.collect(),
                log_epoch: None,
            };
            Ok(state.with_extension(&found.unknown_tagged_fields))
        })
        .await
    }

    /// See [`ShareCoordinator::write`].
    ///
    /// # Errors
    /// [`StateError`].
    pub async fn write(&self, key: &ShareKey, change: &ShareState) -> Result<(), StateError> {
        self.at_coordinator(key, |remote| async move {
            let Some(coordinator) = remote else { return self.local.write(key, change.clone()).await };
            let batches = change.ranges.iter().map(|(offsets, delivery)| {
                write::StateBatch::default()
                    .with_first_offset(offsets.start.0)
                    .with_last_offset(offsets.end.0 - 1)
                    .with_delivery_state(delivery.state.code())
                    .with_delivery_count(delivery.count)
            });
            let mut partition = write::PartitionData::default()
                .with_partition(key.partition.0)
                .with_state_epoch(change.state_epoch)
                .with_leader_epoch(change.leader_epoch.0)
                .with_start_offset(change.start.map_or(-1, |start| start.0))
                .with_delivery_complete_count(change.finished)
                .with_state_batches(batches.collect());
            partition.unknown_tagged_fields = change.extension();
            let topic = write::WriteStateData::default().with_topic_id(key.topic.0).with_partitions(vec![partition]);
            let request = write::WriteShareGroupStateRequest::default()
                .with_group_id(text(key.group.as_str()))
                .with_topics(vec![topic]);
            only_partition!(self.send(coordinator, request).await?).map(drop)
        })
        .await
    }

    /// See [`ShareCoordinator::delete`].
    ///
    /// # Errors
    /// [`StateError`].
    pub async fn delete(&self, key: &ShareKey) -> Result<(), StateError> {
        self.at_coordinator(key, |remote| async move {
            let Some(coordinator) = remote else { return self.local.delete(key).await };
            let partition = delete::PartitionData::default().with_partition(key.partition.0);
            let topic = delete::DeleteStateData::default().with_topic_id(key.topic.0).with_partitions(vec![partition]);
            let request = delete::DeleteShareGroupStateRequest::default()
                .with_group_id(text(key.group.as_str()))
                .with_topics(vec![topic]);
            only_partition!(self.send(coordinator, request).await?).map(drop)
        })
        .await
    }

    /// See [`ShareCoordinator::summary`]. Another broker returns a state without a start offset instead of `None`.
    ///
    /// # Errors
    /// [`StateError`].
    pub async fn summary(&self, key: &ShareKey) -> Result<Option<ShareState>, StateError> {
        if self.local.partition_of(key).is_none() {
            return Ok(None);
        }
        self.at_coordinator(key, |remote| async move {
            let Some(coordinator) = remote else { return self.local.summary(key).await };
            let partition = summary::PartitionData::default().with_partition(key.partition.0);
            let topic = summary::ReadStateSummaryData::default().with_topic_id(key.topic.0);
            let request = summary::ReadShareGroupStateSummaryRequest::default()
                .with_group_id(text(key.group.as_str()))
                .with_topics(vec![topic.with_partitions(vec![partition])]);
            let found = only_partition!(self.send(coordinator, request).await?)?;
            Ok(Some(ShareState {
                state_epoch: found.state_epoch,
                leader_epoch: LeaderEpoch(found.leader_epoch),
                start: start_offset(found.start_offset),
                finished: found.delivery_complete_count,
                ranges: Vec::new(),
                log_epoch: None,
            }))
        })
        .await
    }

    /// Calls `attempt` with the coordinator of a state, or `None` for this broker, until the coordinator is available.
    async fn at_coordinator<T, F: Future<Output = Result<T, StateError>>>(
        &self,
        key: &ShareKey,
        attempt: impl Fn(Option<Destination<'static>>) -> F,
    ) -> Result<T, StateError> {
        let is_transient = |error: &StateError| {
            // The coordinator may get the metadata with a new topic later than this broker.
            let is_new_topic = matches!(error, StateError::UnknownPartition) && self.local.check(key).is_ok();
            is_new_topic || matches!(error, StateError::Unavailable(_))
        };
        let runtime = &self.local.runtime;
        let deadline = Instant::now() + self.local.config.write_timeout;
        let mut retries = Retries::new(runtime.partitions());
        loop {
            let result = match self.remote_coordinator(key) {
                None => attempt(None).await,
                Some((index, broker)) => {
                    let has_moved = || runtime.leader(SHARE_STATE_TOPIC, index) != Some(broker);
                    let asked = Box::pin(retries.unless_moved(has_moved, attempt(Some(Destination::Broker(broker.0)))));
                    asked.await.unwrap_or(Err(Unavailable::NotCoordinator.into()))
                }
            };
            match result {
                Err(error) if is_transient(&error) && Instant::now() < deadline => {}
                result => return result,
            }
            retries.pause().await;
        }
    }

    /// The partition that stores a state, and its leader, if that is another broker.
    fn remote_coordinator(&self, key: &ShareKey) -> Option<(PartitionIndex, BrokerId)> {
        // Hashing a key allocates, which a broker that coordinates all states can avoid.
        let slots = self.local.runtime.slots();
        if !slots.is_empty() && slots.iter().all(Option::is_some) {
            return None;
        }
        let index = self.local.partition_of(key)?;
        let broker = self.local.runtime.leader(SHARE_STATE_TOPIC, index)?;
        self.router.is_remote(Destination::Broker(broker.0)).then_some((index, broker))
    }

    async fn send<R: Request + Send>(
        &self,
        coordinator: Destination<'_>,
        request: R,
    ) -> Result<R::Response, StateError> {
        self.router.ask(coordinator, |_| request).await.map_err(|error| {
            debug!(%error, "could not reach the share coordinator");
            Unavailable::NotAvailable.into()
        })
    }
}

fn start_offset(offset: i64) -> Option<Offset> {
    (offset >= 0).then_some(Offset(offset))
}
