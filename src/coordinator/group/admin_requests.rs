//! Requests to list, describe and delete groups of any kind.

use super::history::{FirstCommit, Loss, LostMember, RebalanceLoop};
use super::offsets::TopicOffsets;
use super::shard::{Groups, ListedGroup};
use super::{DescribedGroup, Group};
use crate::share::StateStore;
use crate::types::{GroupId, TopicPartition};
use crate::wire::extensions::GroupTopics;
use crate::{GroupCoordinator, GroupError};
use std::collections::{BTreeMap, HashSet};

impl GroupCoordinator {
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
            (
                shard.member_count(group),
                self.without_deleted_topics(shard.all_replicated_offsets(group, high_watermark)),
            )
        })
    }

    /// The topics that the members of a group subscribe to, or that its last members did a short time ago. `None` if they are unknown.
    pub fn topics(&self, group: &GroupId) -> Option<GroupTopics> {
        let image = self.images.load();
        let now = self.runtime.now();
        self.read(group, |shard, _| shard.topics(group, &image, now, || self.lost_member(group).is_some())).ok()?
    }

    /// Whether and why a group rebalances again and again.
    pub fn rebalance_loop(&self, group: &GroupId) -> Option<RebalanceLoop> {
        self.history.rebalance_loop(group)
    }

    /// The members that all groups have lost since the start. Members that were lost together count once.
    pub fn loss_count(&self) -> u64 {
        self.history.loss_count()
    }

    /// The members that a group has lost in the last half hour, the earliest first.
    pub fn losses(&self, group: &GroupId) -> Vec<Loss> {
        self.history.losses(group)
    }

    /// The groups that have lost a member in the last minute.
    pub fn groups_with_losses(&self) -> HashSet<GroupId> {
        self.history.groups_with_losses()
    }

    /// The member that a group has lost in the last half hour, unless another one has joined since.
    pub fn lost_member(&self, group: &GroupId) -> Option<LostMember> {
        self.history.lost_member(group)
    }

    /// The first commits of each of these distinct groups in the last day, as far as this process has seen and kept them.
    pub fn first_commits(&self, groups: &[GroupId]) -> Vec<BTreeMap<TopicPartition, FirstCommit>> {
        self.history.first_commits(groups)
    }

    /// All groups that this broker coordinates.
    ///
    /// # Errors
    /// Some groups are being loaded.
    pub fn list(&self) -> Result<Vec<ListedGroup>, GroupError> {
        Ok(self.runtime.list(Groups::list)?)
    }
}
