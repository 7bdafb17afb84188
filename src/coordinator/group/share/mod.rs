//! The members of a share group (KIP-932), and the partitions that each of them fetches from.
//!
//! Several members may have the same partition, so there is no rebalance: a member gets its target assignment with its next heartbeat.
//! Which member gets which record is decided by the partition's leader, in the module `share_partition`.
//!
//! Invariant, beside those of a [`ModernGroup`]: a partition is assigned only when its state is initialized.
//!
//! Source: `ShareGroup`, and `GroupMetadataManager.shareGroupHeartbeat`.

mod assignor;
mod heartbeat;
pub mod record;
mod states;
#[cfg(test)]
mod tests;

pub use heartbeat::ShareHeartbeat;
pub use record::ShareSubscription;

use super::modern::{ModernGroup, Partitions, RETRY_PAUSE, Variant};
use crate::config::ShareGroupSettings;
use crate::metadata::ClusterImage;
use crate::runtime::shard::Now;
use crate::types::{MemberEpoch, MemberId};
use klamm_base::runtime::logging::info;
use record::{PartitionStates, ShareAssignment, ShareGroupRecord};
use std::sync::Arc;
use tokio::time::Instant;

/// The protocol type of share groups.
pub(super) const SHARE: &str = "share";
/// The name of the only assignor.
pub const SHARE_ASSIGNOR: &str = "simple";

pub type ShareGroup = ModernGroup<Share>;

/// The state that only share groups have.
#[derive(Debug, Default)]
pub struct Share {
    states: PartitionStates,
}

impl Variant for Share {
    const NAME: &'static str = "share";
    /// As in Kafka, the first member makes it 2.
    const FIRST_EPOCH: MemberEpoch = MemberEpoch(1);
    type Member = ShareMember;
}

#[derive(Debug, Default)]
pub struct ShareMember {
    subscription: Arc<ShareSubscription>,
    target: Arc<Partitions>,
    current: Option<ShareAssignment>,
    /// When the session ends; `None` before it begins.
    expires_at: Option<Instant>,
}

/// The input of an operation on a share group.
pub struct ShareGroupContext<'a> {
    pub now: Now,
    pub image: &'a ClusterImage,
    pub settings: &'a ShareGroupSettings,
    pub size_max: u32,
}

/// A share group as ShareGroupDescribe shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedShareGroup {
    /// Kafka's name of the group's state.
    pub state: &'static str,
    /// The group epoch.
    pub epoch: MemberEpoch,
    /// The epoch of the target assignment.
    pub target_epoch: MemberEpoch,
    /// All members.
    pub members: Vec<DescribedShareMember>,
    /// The partitions for which the group has a state, and those in `added`.
    pub partitions: Partitions,
    /// The partitions that were added to its topics and have no state yet. The group will read them from offset 0.
    pub added: Partitions,
}

/// A member as ShareGroupDescribe shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedShareMember {
    /// The member id.
    pub id: MemberId,
    /// The member epoch.
    pub epoch: MemberEpoch,
    /// Its client and topics.
    pub subscription: Arc<ShareSubscription>,
    /// The partitions that it fetches from.
    pub assigned: Arc<Partitions>,
}

impl ShareGroup {
    pub fn apply(&mut self, record: ShareGroupRecord, now: Instant) {
        match record {
            ShareGroupRecord::Group(metadata) => self.apply_metadata(metadata),
            ShareGroupRecord::TargetEpoch(target) => self.apply_target(target),
            ShareGroupRecord::States(states) => self.variant.states = states.unwrap_or_default(),
            ShareGroupRecord::Member(id, Some(subscription)) => {
                self.member_or_insert(id, now).subscription = subscription
            }
            ShareGroupRecord::Target(id, Some(target)) => self.member_or_insert(id, now).target = target,
            ShareGroupRecord::Current(id, current @ Some(_)) => self.member_or_insert(id, now).current = current,
            ShareGroupRecord::Member(id, None) => drop(self.members.remove(&id)),
            ShareGroupRecord::Target(id, None) => {
                self.members.get_mut(&id).into_iter().for_each(|member| member.target = Arc::default())
            }
            ShareGroupRecord::Current(id, None) => {
                self.members.get_mut(&id).into_iter().for_each(|member| member.current = None)
            }
        }
    }

    /// Kafka's name of the group's state.
    pub fn state(&self) -> &'static str {
        if self.is_empty() { "Empty" } else { "Stable" }
    }

    /// Tombstones for all records of a group without members.
    pub(super) fn tombstones() -> [ShareGroupRecord; 3] {
        [ShareGroupRecord::TargetEpoch(None), ShareGroupRecord::States(None), ShareGroupRecord::Group(None)]
    }

    /// Renews the session of a member, after the records of its request have been applied.
    pub(super) fn renew_session(&mut self, id: &MemberId, cx: &ShareGroupContext<'_>) {
        if let Some(member) = self.members.get_mut(id) {
            let expires_at = cx.now.instant + cx.settings.session_timeout;
            member.expires_at = Some(expires_at);
            self.schedule(expires_at);
        }
    }

    /// Returns the records that remove the members whose sessions have ended. During a grace period there are none.
    pub fn expire(&mut self, grace_ends_at: Option<Instant>, cx: &ShareGroupContext<'_>) -> Vec<ShareGroupRecord> {
        let now = cx.now.instant;
        let deadline = |member: &mut ShareMember| *member.expires_at.get_or_insert(now + cx.settings.session_timeout);
        let expired = self.expired_members(now, grace_ends_at, deadline);
        for id in &expired {
            info!(group = %self.id, member = %id, "removed a member of a share group: its session expired");
            // If the append fails, the deadlines of other members do not shorten the pause.
            self.members.entry(id.clone()).and_modify(|member| member.expires_at = Some(now + RETRY_PAUSE));
        }
        if expired.is_empty() { Vec::new() } else { self.remove_members(&expired, cx) }
    }

    pub fn describe(&self, image: &ClusterImage) -> DescribedShareGroup {
        let describe = |(id, member): (&MemberId, &ShareMember)| DescribedShareMember {
            id: id.clone(),
            epoch: member.current.as_ref().map_or(MemberEpoch::FIRST, |current| current.epoch),
            subscription: member.subscription.clone(),
            assigned: member.current.as_ref().map(|current| current.partitions.clone()).unwrap_or_default(),
        };
        let mut partitions: Partitions =
            self.variant.states.initialized.iter().map(|(id, (_, indexes))| (*id, indexes.clone())).collect();
        let topics = partitions.keys().filter_map(|id| image.topic_by_id(*id));
        let added = self.added(&topics.filter_map(|topic| self.without_state(topic)).collect(), image);
        for (id, indexes) in &added {
            partitions.entry(*id).or_default().extend(indexes);
        }
        DescribedShareGroup {
            state: self.state(),
            epoch: self.epoch,
            target_epoch: self.target.epoch,
            members: self.members.iter().map(describe).collect(),
            partitions,
            added,
        }
    }
}
