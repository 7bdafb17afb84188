//! The group coordinator, whose state is in the internal topic `__consumer_offsets`, the [transaction coordinator](transaction), and
//! the [share coordinator](share).
//!
//! A request runs in three steps, which `runtime/result.rs` describes: decide, append, apply. `runtime/mod.rs` runs them for all coordinators.
//!
//! Invariants:
//! * A client sees nothing that is not replicated, neither replies nor offsets.
//! * Waiting requests are futures. A thousand waiting members need no thread and no polling.
//!
//! A group uses the classic protocol (`group/classic/`), the consumer protocol of KIP-848 (`group/consumer/`) or the share protocol of
//! KIP-932 (`group/share/`). The last two are variants of `group/modern.rs`, and `group/mod.rs` holds any of the three.
//!
//! Called by `server::api`, and by `broker`, which runs the tasks [`follow`](GroupCoordinator::follow),
//! [`expire_groups`](GroupCoordinator::expire_groups) and [`expire_offsets`](GroupCoordinator::expire_offsets).
//!
//! Source: `GroupCoordinatorService`, `CoordinatorRuntime`.

mod group;
pub mod re2j;
mod runtime;
pub mod share;
#[cfg(test)]
mod tests;
pub mod transaction;

pub use crate::types::GroupKind;
pub use group::DescribedGroup;
pub use group::classic::{
    Claim, DescribedMember, GroupState, JoinReply, JoinRequest, LeavingMember, Protocol, SyncRequest,
};
pub use group::consumer::{DescribedConsumer, DescribedConsumerGroup, HeartbeatAction, HeartbeatRequest};
pub use group::error::{DetailedGroupError, GroupError};
pub use group::offsets::TopicOffsets;
pub use group::offsets::requests::Stability;
pub use group::schema::CommittedOffset;
pub use group::shard::{Commit, ListedGroup, OFFSETS_TOPIC};
pub use group::share::{DescribedShareMember, SHARE_ASSIGNOR, ShareHeartbeat};
pub use runtime::shard::Unavailable;

use crate::config::GroupsConfig;
use crate::metadata::ClusterImage;
use crate::partition::{Acks, PartitionManager};
use crate::runtime::{BlockingPermits, Clock, Task};
use crate::types::{GroupId, Offset, PartitionIndex, TopicId, TopicName, TopicPartition};
use arc_swap::ArcSwap;
use group::classic::{ClassicGroupContext, PendingReply};
use group::completion::GroupResult;
use group::shard::Groups;
use group::{Group, GroupContext};
use runtime::journal::Writer;
use runtime::result::CoordinatorResult;
use runtime::{Done, Runtime, Slot};
use share::StateStore;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tracing::warn;

/// The groups that this broker coordinates.
#[derive(Debug)]
pub struct GroupCoordinator {
    config: GroupsConfig,
    images: Arc<ArcSwap<ClusterImage>>,
    runtime: Arc<Runtime<Groups>>,
    /// The permit to match topic names with a client's regular expression.
    matching: BlockingPermits,
    /// See [`let_unknown_members_rejoin`](GroupCoordinator::let_unknown_members_rejoin).
    unknown_members_rejoin: AtomicBool,
    /// The end of the metadata that [`follow`](GroupCoordinator::follow) has processed.
    followed: watch::Sender<Offset>,
    /// Held while the states of a share group change; the hash of its id selects one.
    share_state_locks: [tokio::sync::Mutex<()>; 32],
}

impl GroupCoordinator {
    /// Creates a coordinator. It has no groups before [`host`](GroupCoordinator::host).
    pub fn new(
        config: GroupsConfig,
        clock: Clock,
        partitions: Arc<PartitionManager>,
        images: Arc<ArcSwap<ClusterImage>>,
    ) -> GroupCoordinator {
        GroupCoordinator {
            runtime: Arc::new(Runtime::new(clock, partitions, config.commit_timeout)),
            config,
            images,
            matching: BlockingPermits::new(1),
            unknown_members_rejoin: AtomicBool::new(false),
            followed: watch::Sender::new(Offset::ZERO),
            share_state_locks: Default::default(),
        }
    }

    /// From now on, members of groups that do not exist get an error that makes them join again. Kafka answers `GROUP_ID_NOT_FOUND`,
    /// which ends consumers: its groups do not disappear while they have members, but those of a broker that is reset do.
    pub fn let_unknown_members_rejoin(&self) {
        self.unknown_members_rejoin.store(true, Ordering::Relaxed);
    }

    /// The error for a member of a group that does not exist.
    fn unknown_group(&self, error: GroupError) -> GroupError {
        match error {
            GroupError::UnknownGroup if self.unknown_members_rejoin.load(Ordering::Relaxed) => {
                GroupError::UnknownMember
            }
            error => error,
        }
    }

    /// Starts to coordinate the partitions of `__consumer_offsets` that this broker leads now. Returns the tasks that load them.
    pub fn host(&self) -> Vec<JoinHandle<()>> {
        self.runtime.host().into_iter().map(|(_, loading)| loading).collect()
    }

    /// The partition of `__consumer_offsets` that stores a group; `None` if the topic does not exist yet.
    pub fn partition_of(&self, group: &GroupId) -> Option<PartitionIndex> {
        self.runtime.partition_of(group)
    }

    /// Runs an operation on a group: lets `decide` return records, appends and applies them, and completes the operation. Replies to
    /// waiting requests are sent when the records are replicated.
    fn run<T, E: From<Unavailable>>(
        &self,
        slot: &Arc<Slot<Groups>>,
        group: &GroupId,
        image: &ClusterImage,
        decide: impl FnOnce(&mut Groups, &GroupContext<'_>, &mut ClassicGroupContext<'_>) -> Result<GroupResult<T>, E>,
    ) -> Result<Done<Result<T, E>>, Unavailable> {
        let mut replies = Vec::new();
        let broker = self.runtime.partitions().config();
        let done = self.runtime.run(slot, Some(group), |shard, log, now| {
            let cx = GroupContext { now, image, config: &self.config, broker: &broker };
            let mut classic_cx = ClassicGroupContext { now, config: &self.config, replies: &mut replies, append: None };
            let CoordinatorResult { records, reply, completion } = decide(shard, &cx, &mut classic_cx)?;
            let appended = log.append_and_apply(shard, records, Writer::Coordinator);
            shard.complete(group, completion, appended, &cx, &mut classic_cx)?;
            debug_assert!(classic_cx.append.is_none(), "completions append nothing");
            Ok::<T, E>(reply)
        })?;
        self.send_when_replicated(slot, done.end, replies);
        Ok(done)
    }

    /// Runs an operation on a group, and waits until everything that it read or wrote is replicated.
    async fn update<T, E: From<Unavailable>>(
        &self,
        group: &GroupId,
        image: &ClusterImage,
        decide: impl FnOnce(&mut Groups, &GroupContext<'_>, &mut ClassicGroupContext<'_>) -> Result<GroupResult<T>, E>,
    ) -> Result<T, E> {
        let slot = self.runtime.slot(group)?;
        let Done { value, end } = self.run(&slot, group, image, decide)?;
        self.runtime.wait_until_replicated(&slot, end).await?;
        value
    }

    /// Sends replies in a task of their own: the client whose request caused them may disconnect, but others wait for them, too.
    fn send_when_replicated(&self, slot: &Arc<Slot<Groups>>, end: Offset, replies: Vec<PendingReply>) {
        if slot.partition.is_acknowledged(end, Acks::All) {
            return replies.into_iter().for_each(PendingReply::send);
        }
        if !replies.is_empty() {
            let slot = slot.clone();
            let runtime = self.runtime.clone();
            tokio::spawn(async move {
                match runtime.wait_until_replicated(&slot, end).await {
                    Ok(()) => replies.into_iter().for_each(PendingReply::send),
                    Err(error) => replies.into_iter().for_each(|reply| reply.failed(error.into()).send()),
                }
            });
        }
    }

    /// Reads a group's shard without waiting. `read` also gets the high watermark of the shard's log.
    fn read<T>(&self, group: &GroupId, read: impl FnOnce(&Groups, Offset) -> T) -> Result<T, GroupError> {
        Ok(self.runtime.slot(group)?.read(read)?)
    }

    /// Deletes a group with its offsets or, for a share group, with its states.
    ///
    /// # Errors
    /// The group does not exist or has members.
    pub async fn delete_group(&self, group: &GroupId, states: &StateStore) -> Result<(), GroupError> {
        if self.read(group, |shard, _| shard.group(group).is_some_and(Group::has_partition_states))? {
            return self.delete_share_group(group, states).await.map_err(|detailed| detailed.error);
        }
        self.runtime.update_and_replicate(group, |shard, _| shard.delete_group(group)).await
    }

    /// Describes a group of any kind; `None` if it does not exist.
    ///
    /// # Errors
    /// This broker is not the coordinator, or is loading the group.
    pub fn describe(&self, group: &GroupId) -> Result<Option<DescribedGroup>, GroupError> {
        let image = self.images.load();
        self.read(group, |shard, _| shard.group(group).map(|found| found.describe(&self.config, &image)))
    }

    /// The number of members of a group, and its offsets.
    ///
    /// # Errors
    /// This broker is not the coordinator, or is loading the group.
    pub fn summary(&self, group: &GroupId) -> Result<(usize, TopicOffsets), GroupError> {
        self.read(group, |shard, high_watermark| {
            (shard.member_count(group), shard.all_replicated_offsets(group, high_watermark))
        })
    }

    /// All groups that this broker coordinates.
    ///
    /// # Errors
    /// Some groups are being loaded.
    pub fn list(&self) -> Result<Vec<ListedGroup>, GroupError> {
        Ok(self.runtime.list(Groups::list)?)
    }

    /// The background tasks, which follow the metadata and expire members and offsets.
    pub fn tasks(self: &Arc<Self>, images: watch::Receiver<Arc<ClusterImage>>) -> Vec<Task> {
        vec![
            Box::pin(self.clone().follow(images)),
            Box::pin(self.clone().expire_groups()),
            Box::pin(self.clone().expire_offsets()),
        ]
    }

    /// Follows the metadata: hosts the partitions that this broker leads, and deletes the offsets of deleted topics. Runs until the
    /// sender of `images` is dropped.
    async fn follow(self: Arc<Self>, mut images: watch::Receiver<Arc<ClusterImage>>) {
        let mut known = topics(&images.borrow_and_update());
        let mut group_configs = images.borrow().group_configs.clone();
        loop {
            let image = images.borrow_and_update().clone();
            self.runtime.partitions().wait_applied(image.position.offset).await;
            self.host();
            let now = topics(&image);
            let deleted: HashSet<TopicName> =
                known.into_iter().filter(|(id, _)| !now.contains_key(id)).map(|(_, name)| name).collect();
            if !deleted.is_empty() {
                self.delete_topics(&deleted);
            }
            known = now;
            if !Arc::ptr_eq(&group_configs, &image.group_configs) {
                self.report_new_delays(&group_configs, &image);
                group_configs = image.group_configs.clone();
            }
            self.followed.send_replace(image.position.offset);
            if images.changed().await.is_err() {
                return;
            }
        }
    }

    /// Waits until the offsets of the topics that were deleted up to this position of the metadata log are deleted, too.
    pub async fn wait_followed(&self, end: Offset) {
        let mut followed = self.followed.subscribe();
        followed.wait_for(|at| *at >= end).await.expect("the coordinator holds the sender");
    }

    fn delete_topics(&self, topics: &HashSet<TopicName>) {
        for slot in self.runtime.slots().iter().flatten() {
            let delete = |shard: &mut Groups, _| Ok::<_, GroupError>(shard.delete_topics(topics));
            match self.runtime.update(slot, None, delete) {
                // While a shard is being loaded, the offsets stay in it until they expire.
                Ok(_) | Err(GroupError::Unavailable(Unavailable::Loading)) => {}
                Err(error) => {
                    let TopicPartition { topic, partition } = slot.partition.topic_partition();
                    warn!(%topic, %partition, %error, "could not delete the offsets of deleted topics");
                }
            }
        }
    }
}

fn topics(image: &ClusterImage) -> HashMap<TopicId, TopicName> {
    image.topics().map(|topic| (topic.id, topic.name.clone())).collect()
}
