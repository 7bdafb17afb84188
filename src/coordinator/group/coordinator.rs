//! The group coordinator, and how it runs an operation on a group. The files `*_requests.rs` add its requests.
//!
//! Source: `GroupCoordinatorService`.

use super::GroupContext;
use super::classic::{ClassicGroupContext, PendingReply};
use super::completion::GroupResult;
use super::error::GroupError;
use super::history::History;
use super::shard::Groups;
use crate::config::GroupsConfig;
use crate::metadata::ClusterImage;
use crate::partition::{Acks, PartitionManager};
use crate::runtime::result::CoordinatorResult;
use crate::runtime::shard::Unavailable;
use crate::runtime::shard_log::Writer;
use crate::runtime::{Done, Runtime, Slot};
use crate::types::{GroupId, Offset, PartitionIndex};
use arc_swap::ArcSwap;
use klamm_base::runtime::{BlockingPermits, Clock, spawn};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::Instant;

/// The groups that this broker coordinates.
#[derive(Debug)]
pub struct GroupCoordinator {
    pub(super) config: GroupsConfig,
    pub(crate) images: Arc<ArcSwap<ClusterImage>>,
    pub(super) runtime: Arc<Runtime<Groups>>,
    /// The permit to match topic names with a client's regular expression.
    pub(super) matching: BlockingPermits,
    /// See [`let_unknown_members_rejoin`](GroupCoordinator::let_unknown_members_rejoin).
    unknown_members_rejoin: AtomicBool,
    /// The end of the metadata that the [tasks](GroupCoordinator::tasks) have processed.
    pub(super) followed: watch::Sender<Offset>,
    /// Held while the states of a share group change; the hash of its id selects one.
    pub(super) share_state_locks: [tokio::sync::Mutex<()>; 32],
    /// When the broker had opened its logs.
    pub(super) started_at: Instant,
    pub(super) history: History,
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
            runtime: Arc::new(Runtime::new(clock, partitions, images.clone(), config.commit_timeout)),
            config,
            images,
            started_at: Instant::now(),
            history: History::default(),
            matching: BlockingPermits::new(1),
            unknown_members_rejoin: AtomicBool::new(false),
            followed: watch::Sender::new(Offset::ZERO),
            share_state_locks: Default::default(),
        }
    }

    /// From now on, members of groups that do not exist get an error that makes them join again. Kafka returns `GROUP_ID_NOT_FOUND`,
    /// which ends consumers: its groups do not disappear while they have members, but those of a broker that is reset do.
    pub fn let_unknown_members_rejoin(&self) {
        self.unknown_members_rejoin.store(true, Ordering::Relaxed);
    }

    /// The error for a member of a group that does not exist.
    pub(super) fn unknown_group(&self, error: GroupError) -> GroupError {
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

    /// If this broker has just been elected as the coordinator of a group, waits a moment for the group to be loaded.
    pub(super) async fn wait_until_loaded(&self, group: &GroupId) {
        let _ = self.runtime.loaded_slot(group).await;
    }

    /// Runs an operation on a group: lets `decide` return records, appends and applies them, and completes the operation. Replies to
    /// waiting requests are sent when the records are replicated.
    pub(super) fn run<T, E: From<Unavailable>>(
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
            let mut classic_cx = ClassicGroupContext {
                now,
                config: &self.config,
                replies: &mut replies,
                append: None,
                removed: Vec::new(),
            };
            shard.update_last_topics(group, image);
            let CoordinatorResult { records, reply, completion } = decide(shard, &cx, &mut classic_cx)?;
            classic_cx.removed.iter().for_each(|(member, why)| self.history.record_departure(group, member, why));
            let appended = log.append_and_apply(shard, records, Writer::Coordinator);
            shard.complete(group, completion, appended, &cx, &mut classic_cx)?;
            debug_assert!(classic_cx.append.is_none(), "completions append nothing");
            Ok::<T, E>(reply)
        })?;
        self.send_when_replicated(slot, done.end, replies);
        Ok(done)
    }

    /// Runs an operation on a group, and waits until everything that it read or wrote is replicated.
    pub(super) async fn update<T, E: From<Unavailable>>(
        &self,
        group: &GroupId,
        image: &ClusterImage,
        decide: impl FnOnce(&mut Groups, &GroupContext<'_>, &mut ClassicGroupContext<'_>) -> Result<GroupResult<T>, E>,
    ) -> Result<T, E> {
        let slot = self.runtime.loaded_slot(group).await?;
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
            spawn(async move {
                match runtime.wait_until_replicated(&slot, end).await {
                    Ok(()) => replies.into_iter().for_each(PendingReply::send),
                    Err(error) => replies.into_iter().for_each(|reply| reply.failed(error.into()).send()),
                }
            });
        }
    }

    /// Reads a group's shard without waiting. `read` also gets the high watermark of the shard's log.
    pub(super) fn read<T>(&self, group: &GroupId, read: impl FnOnce(&Groups, Offset) -> T) -> Result<T, GroupError> {
        Ok(self.runtime.slot(group)?.read(read)?)
    }
}
