//! The share coordinator: stores the state of share partitions in the internal topic `__share_group_state` (KIP-932).
//!
//! The group coordinator initializes and deletes states, and the leader of a partition reads and writes them. [`ShareCoordinator`] serves
//! the states that this broker coordinates, and [`StateStore`] finds the coordinator of any state in the cluster.
//!
//! Invariant: a reply waits until everything that it depends on is replicated.
//!
//! Source: `ShareCoordinatorService`.
//!
//! Every five minutes by default, the broker prunes the partitions of `__share_group_state` that have changed: it
//! writes a snapshot of each state, and deletes the records that precede those snapshots.

mod error;
mod extension;
mod restored;
mod schema;
mod shard;
mod state;
mod store;
#[cfg(test)]
mod tests;

pub use error::StateError;
pub use restored::RestoredStarts;
pub use state::{Delivery, RecordState, ShareKey, ShareState, StateRange, state_range};
pub use store::StateStore;

use super::runtime::shard_log::Writer;
use super::runtime::{Done, Runtime, Slot};
use crate::config::ShareGroupsConfig;
use crate::metadata::ClusterImage;
use crate::partition::{PartitionManager, ReadError};
use crate::types::{LeaderEpoch, Offset, PartitionIndex, TopicPartition};
use arc_swap::ArcSwap;
use klamm_base::runtime::logging::warn;
use klamm_base::runtime::take_current;
use klamm_base::runtime::{Clock, Task, spawn_blocking};
use shard::ShareStates;
use std::sync::Arc;
use tokio::sync::watch;

/// The states of share partitions that this broker coordinates.
#[derive(Debug)]
pub struct ShareCoordinator {
    config: ShareGroupsConfig,
    images: Arc<ArcSwap<ClusterImage>>,
    runtime: Arc<Runtime<ShareStates>>,
}

impl ShareCoordinator {
    /// Creates a coordinator. It has no states before [`host`](ShareCoordinator::host).
    pub fn new(
        config: ShareGroupsConfig,
        clock: Clock,
        partitions: Arc<PartitionManager>,
        images: Arc<ArcSwap<ClusterImage>>,
    ) -> ShareCoordinator {
        let runtime = Arc::new(Runtime::new(clock, partitions, images.clone(), config.write_timeout));
        ShareCoordinator { config, images, runtime }
    }

    /// Starts to coordinate the partitions of `__share_group_state` that this broker leads now.
    pub fn host(&self) {
        self.runtime.host();
    }

    /// The partition of `__share_group_state` that stores a state; `None` if the topic does not exist yet.
    pub fn partition_of(&self, key: &ShareKey) -> Option<PartitionIndex> {
        self.runtime.partition_of(key)
    }

    /// Replaces a state by an empty one. Without a start offset, the partition's leader chooses it.
    ///
    /// # Errors
    /// The state has a higher epoch, or could not be written.
    pub async fn initialize(&self, key: &ShareKey, state_epoch: i32, start: Option<Offset>) -> Result<(), StateError> {
        self.check(key)?;
        self.runtime.update_and_replicate(key, |shard, now| shard.initialize(key, state_epoch, start, now)).await
    }

    /// Returns a state to the partition's leader, and fences earlier leaders.
    ///
    /// # Errors
    /// The state is not initialized, or the partition has a newer leader.
    pub async fn read(&self, key: &ShareKey, leader_epoch: LeaderEpoch) -> Result<ShareState, StateError> {
        self.check(key)?;
        self.runtime.update_and_replicate(key, |shard, _| shard.read_as_leader(key, leader_epoch)).await
    }

    /// Stores a change of a state.
    ///
    /// # Errors
    /// The state is not initialized or has higher epochs, or the change could not be written.
    pub async fn write(&self, key: &ShareKey, change: ShareState) -> Result<(), StateError> {
        self.check(key)?;
        let updates_max = self.config.updates_per_snapshot as usize;
        self.runtime.update_and_replicate(key, |shard, now| shard.write(key, change, updates_max, now)).await
    }

    /// Deletes a state, if there is one.
    ///
    /// # Errors
    /// The partition does not exist, or the deletion could not be written.
    pub async fn delete(&self, key: &ShareKey) -> Result<(), StateError> {
        self.check(key)?;
        self.runtime.update_and_replicate(key, |shard, _| shard.delete(key)).await
    }

    /// Returns a state without its ranges; `None` if it is not initialized.
    ///
    /// # Errors
    /// The partition does not exist, or this broker is not the coordinator.
    pub async fn summary(&self, key: &ShareKey) -> Result<Option<ShareState>, StateError> {
        self.check(key)?;
        self.runtime.read_replicated(key, |shard| shard.summary(key)).await
    }

    fn check(&self, key: &ShareKey) -> Result<(), StateError> {
        let image = self.images.load();
        let partition = image.topic_by_id(key.topic).and_then(|topic| topic.partition(key.partition));
        partition.map(drop).ok_or(StateError::UnknownPartition)
    }

    /// The background tasks, which follow the metadata and prune the log of states.
    pub fn tasks(self: &Arc<Self>, images: watch::Receiver<Arc<ClusterImage>>) -> Vec<Task> {
        vec![Box::pin(self.clone().follow(images)), Box::pin(self.clone().prune()), self.runtime.standby_task()]
    }

    /// Hosts the partitions that this broker leads. Runs until the sender of `images` is dropped.
    async fn follow(self: Arc<Self>, mut images: watch::Receiver<Arc<ClusterImage>>) {
        loop {
            let end = take_current(&mut images).position.offset;
            self.runtime.partitions().wait_applied(end).await;
            self.host();
            if images.changed().await.is_err() {
                return;
            }
        }
    }

    /// Deletes records that later snapshots have replaced, and the states of deleted topics. Never returns.
    async fn prune(self: Arc<Self>) {
        loop {
            tokio::time::sleep(self.config.prune_interval).await;
            let slots: Vec<_> = self.runtime.slots().iter().flatten().cloned().collect();
            for slot in slots {
                // If this fails, the next round does it.
                let Some(before) = self.write_snapshots(&slot).await else { continue };
                let partition = slot.partition.clone();
                let deleted = spawn_blocking(move || {
                    // A power failure must not lose the snapshots and keep the new log start offset.
                    partition.sync().map_err(ReadError::Failed)?;
                    partition.delete_records(Some(before))
                });
                if let Err(error) = deleted.await.unwrap_or_else(|e| std::panic::resume_unwind(e.into_panic())) {
                    let TopicPartition { topic, partition } = slot.partition.topic_partition();
                    warn!(%topic, %partition, %error, "could not prune the state of share groups");
                }
            }
        }
    }

    /// Writes a snapshot of every state in a shard. Returns the offset of the first one, when all are replicated.
    async fn write_snapshots(&self, slot: &Slot<ShareStates>) -> Option<Offset> {
        let image = self.images.load_full();
        let written = self.runtime.run(slot, None, |shard, log, now| {
            let before = slot.partition.positions().log_end.offset;
            log.append_and_apply(shard, shard.snapshots(&image, now)?, Writer::Coordinator).ok()?;
            shard.mark_pruned();
            Some(before)
        });
        let Done { value, end } = written.ok()?;
        let before = value?;
        self.runtime.wait_until_replicated(slot, end).await.ok().map(|()| before)
    }
}
