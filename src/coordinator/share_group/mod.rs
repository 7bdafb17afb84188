//! The members of a share group (KIP-932), and the partitions that each of them fetches from.
//!
//! Several members may have the same partition, so there is no rebalance: a member gets its target assignment with its next heartbeat.
//! Which member gets which record is decided by the partition's leader, in the module `share`.
//!
//! Invariants:
//! * There is no I/O and no clock. An operation gets the time and the metadata in a [`ShareGroupContext`], and returns records.
//! * Stored state changes only in [`ShareGroup::apply`]. Sessions are not stored.
//! * A partition is assigned only when its state is initialized.
//! * [`ShareGroup::due`] is never later than the end of the first session.
//!
//! Source: `ShareGroup`, and `GroupMetadataManager.shareGroupHeartbeat`.

mod assignor;
mod heartbeat;
pub(super) mod record;
mod states;
#[cfg(test)]
mod tests;

pub use heartbeat::ShareHeartbeat;
pub use record::ShareSubscription;

use super::consumer_group::assignor::Partitions;
use super::consumer_group::record::GroupMetadata;
use super::shard::Now;
use crate::config::ShareGroupSettings;
use crate::metadata::ClusterImage;
use crate::types::{GroupId, MemberEpoch, MemberId};
use record::{PartitionStates, ShareAssignment, ShareGroupRecord};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use tracing::info;

/// The protocol type of share groups.
pub(super) const SHARE: &str = "share";
/// The name of the only assignor.
pub const SHARE_ASSIGNOR: &str = "simple";
/// As in Kafka, the first member makes it 2.
const NEW_GROUP: GroupMetadata = GroupMetadata { epoch: MemberEpoch(1), topics_hash: 0 };
/// The pause before expired members are removed again, if their tombstones could not be appended.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct ShareGroup {
    id: GroupId,
    metadata: GroupMetadata,
    target_epoch: MemberEpoch,
    members: BTreeMap<MemberId, ShareMember>,
    states: PartitionStates,
    due: Option<Instant>,
}

#[derive(Debug, Default)]
struct ShareMember {
    subscription: Arc<ShareSubscription>,
    target: Arc<Partitions>,
    current: Option<ShareAssignment>,
    /// When the session ends; `None` before it begins.
    expires_at: Option<Instant>,
}

/// The input of an operation on a share group.
pub(super) struct ShareGroupContext<'a> {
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
    pub(super) fn new(id: GroupId) -> ShareGroup {
        let (members, states) = (BTreeMap::new(), PartitionStates::default());
        ShareGroup { id, metadata: NEW_GROUP, target_epoch: NEW_GROUP.epoch, members, states, due: None }
    }

    /// Applies a record. A new member makes the group due now, and [`expire`](ShareGroup::expire) begins its session.
    pub(super) fn apply(&mut self, record: ShareGroupRecord, now: Instant) {
        match record {
            ShareGroupRecord::Group(metadata) => self.metadata = metadata.unwrap_or(NEW_GROUP),
            ShareGroupRecord::TargetEpoch(target) => {
                self.target_epoch = target.map_or(NEW_GROUP.epoch, |target| target.epoch)
            }
            ShareGroupRecord::States(states) => self.states = states.unwrap_or_default(),
            ShareGroupRecord::Member(id, Some(subscription)) => self.member(id, now).subscription = subscription,
            ShareGroupRecord::Target(id, Some(target)) => self.member(id, now).target = target,
            ShareGroupRecord::Current(id, current @ Some(_)) => self.member(id, now).current = current,
            ShareGroupRecord::Member(id, None) => drop(self.members.remove(&id)),
            ShareGroupRecord::Target(id, None) => {
                self.members.get_mut(&id).into_iter().for_each(|member| member.target = Arc::default())
            }
            ShareGroupRecord::Current(id, None) => {
                self.members.get_mut(&id).into_iter().for_each(|member| member.current = None)
            }
        }
    }

    /// The member with this id, which is created if it does not exist.
    fn member(&mut self, id: MemberId, now: Instant) -> &mut ShareMember {
        if !self.members.contains_key(&id) {
            self.due = Some(self.due.map_or(now, |due| due.min(now)));
        }
        self.members.entry(id).or_default()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    pub(super) fn member_count(&self) -> usize {
        self.members.len()
    }

    /// Kafka's name of the group's state.
    pub(super) fn state(&self) -> &'static str {
        if self.is_empty() { "Empty" } else { "Stable" }
    }

    /// Tombstones for all records of a group without members.
    pub(super) fn tombstones() -> [ShareGroupRecord; 3] {
        [ShareGroupRecord::TargetEpoch(None), ShareGroupRecord::States(None), ShareGroupRecord::Group(None)]
    }

    /// When [`expire`](ShareGroup::expire) must be called, at the latest.
    pub(super) fn due(&self) -> Option<Instant> {
        self.due
    }

    /// Renews the session of a member, after the records of its request have been applied.
    pub(super) fn renew_session(&mut self, id: &MemberId, cx: &ShareGroupContext<'_>) {
        if let Some(member) = self.members.get_mut(id) {
            let expires_at = cx.now.instant + cx.settings.session_timeout;
            member.expires_at = Some(expires_at);
            self.due = Some(self.due.map_or(expires_at, |due| due.min(expires_at)));
        }
    }

    /// Returns the records that remove the members whose sessions have ended. During a grace period there are none.
    pub(super) fn expire(
        &mut self,
        grace_ends_at: Option<Instant>,
        cx: &ShareGroupContext<'_>,
    ) -> Vec<ShareGroupRecord> {
        let now = cx.now.instant;
        let mut expired = Vec::new();
        for (id, member) in &mut self.members {
            let expires_at = member.expires_at.get_or_insert(now + cx.settings.session_timeout);
            if *expires_at <= now {
                *expires_at = grace_ends_at.unwrap_or(now + RETRY_PAUSE);
                expired.extend(grace_ends_at.is_none().then(|| id.clone()));
            }
        }
        self.due = self.members.values().filter_map(|member| member.expires_at).min();
        for member in &expired {
            info!(group = %self.id, %member, "removed a member of a share group: its session expired");
        }
        if expired.is_empty() { Vec::new() } else { self.remove_members(&expired, cx) }
    }

    pub(super) fn describe(&self, image: &ClusterImage) -> DescribedShareGroup {
        let describe = |(id, member): (&MemberId, &ShareMember)| DescribedShareMember {
            id: id.clone(),
            epoch: member.current.as_ref().map_or(MemberEpoch::FIRST, |current| current.epoch),
            subscription: member.subscription.clone(),
            assigned: member.current.as_ref().map(|current| current.partitions.clone()).unwrap_or_default(),
        };
        let mut partitions: Partitions =
            self.states.initialized.iter().map(|(id, (_, indexes))| (*id, indexes.clone())).collect();
        let topics = partitions.keys().filter_map(|id| image.topic_by_id(*id));
        let added = self.added(&topics.filter_map(|topic| self.without_state(topic)).collect(), image);
        for (id, indexes) in &added {
            partitions.entry(*id).or_default().extend(indexes);
        }
        DescribedShareGroup {
            state: self.state(),
            epoch: self.metadata.epoch,
            target_epoch: self.target_epoch,
            members: self.members.iter().map(describe).collect(),
            partitions,
            added,
        }
    }
}
