//! The base of groups whose assignment the coordinator computes: consumer groups (KIP-848), share groups (KIP-932) and streams
//! groups (KIP-1071).
//!
//! The group epoch increases when members, their subscriptions or their topics change, and a target assignment follows for it. Members
//! keep their sessions with heartbeats. A [`Variant`] adds its records, its assignors, and the way in which a member reaches its target.
//!
//! Invariants:
//! * There is no I/O and no clock. An operation gets the time and the metadata as arguments, and returns records.
//! * Stored state changes only when the variant applies a record. Sessions are not stored.
//! * [`ModernGroup::due`] is never later than the first deadline of a member, except during a grace period.
//!
//! Source: `ModernGroup`.

use super::error::{DetailedGroupError, GroupError};
use crate::types::{GroupId, MemberEpoch, MemberId, PartitionIndex, TimestampMs, TopicId};
use crate::wire::codec::layouts;
use siphasher::sip::SipHasher13;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt::Debug;
use std::hash::Hasher;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The pause before expired members are removed again, if their tombstones could not be appended.
pub const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// A member that waits for its assignment sends this many times as many heartbeats.
pub(super) const WAITING_HEARTBEATS: u32 = 10;

/// Partitions by topic. Topics without partitions are left out.
pub type Partitions = BTreeMap<TopicId, BTreeSet<PartitionIndex>>;

/// The state that one kind of group adds to a [`ModernGroup`].
pub trait Variant: Debug + Default {
    /// Kafka's name of the group type, for error messages.
    const NAME: &'static str;
    /// The epoch of a group without records.
    const FIRST_EPOCH: MemberEpoch;
    /// A member. It has the default value until its records are applied.
    type Member: Debug + Default;
}

/// A group whose assignment the coordinator computes.
#[derive(Debug)]
pub struct ModernGroup<V: Variant> {
    pub id: GroupId,
    pub epoch: MemberEpoch,
    /// The [hash](hash_topics) of the topics for which `epoch` began.
    pub topics_hash: i64,
    pub target: TargetMetadata,
    pub members: BTreeMap<MemberId, V::Member>,
    pub variant: V,
    due: Option<Instant>,
}

/// What a member does with a heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HeartbeatAction {
    /// It joins without an assignment.
    Join,
    /// It stays in the group and has confirmed this epoch.
    Stay(MemberEpoch),
    /// It leaves the group.
    Leave,
    /// A static member leaves and will return.
    LeaveForNow,
}

/// The reply to a heartbeat.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeartbeatReply {
    /// The member id.
    pub member_id: MemberId,
    /// The member's current epoch.
    pub epoch: MemberEpoch,
    /// The time until the next heartbeat.
    pub interval: Duration,
    /// The partitions that the member may read; `None` if it has received them.
    pub assignment: Option<Partitions>,
}

/// The value of the record that begins a group epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GroupMetadata {
    pub epoch: MemberEpoch,
    /// A hash of the topics that members subscribe to, and of their numbers of partitions.
    pub topics_hash: i64,
}

/// The value of the record that completes a target assignment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TargetMetadata {
    pub epoch: MemberEpoch,
    pub made_at: TimestampMs,
}

layouts! {
    struct TargetMetadata { epoch; } tagged { 0 => made_at = TimestampMs(0); }
}

impl<V: Variant> ModernGroup<V> {
    const NO_METADATA: GroupMetadata = GroupMetadata { epoch: V::FIRST_EPOCH, topics_hash: 0 };
    const NO_TARGET: TargetMetadata = TargetMetadata { epoch: V::FIRST_EPOCH, made_at: TimestampMs(0) };

    pub fn new(id: GroupId) -> Self {
        ModernGroup {
            id,
            epoch: Self::NO_METADATA.epoch,
            topics_hash: Self::NO_METADATA.topics_hash,
            target: Self::NO_TARGET,
            members: BTreeMap::new(),
            variant: V::default(),
            due: None,
        }
    }

    /// Applies the record of the group epoch, or its tombstone.
    pub(super) fn apply_metadata(&mut self, metadata: Option<GroupMetadata>) {
        let metadata = metadata.unwrap_or(Self::NO_METADATA);
        self.epoch = metadata.epoch;
        self.topics_hash = metadata.topics_hash;
    }

    /// Applies the record of the target assignment's epoch, or its tombstone.
    pub(super) fn apply_target(&mut self, target: Option<TargetMetadata>) {
        self.target = target.unwrap_or(Self::NO_TARGET);
    }

    /// The member to which a record applies. A new one makes the group due now, so that its session begins even without a heartbeat.
    pub(super) fn member_or_insert(&mut self, id: MemberId, now: Instant) -> &mut V::Member {
        if !self.members.contains_key(&id) {
            self.schedule(now);
        }
        self.members.entry(id).or_default()
    }

    pub fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    pub(crate) fn member_count(&self) -> usize {
        self.members.len()
    }

    /// The member that sends a request.
    ///
    /// # Errors
    /// The member is not in the group.
    pub(super) fn find_member(&self, id: &MemberId) -> Result<&V::Member, DetailedGroupError> {
        self.members.get(id).ok_or_else(|| {
            let message = format!("Member {id} is not a member of group {}.", self.id);
            DetailedGroupError::new(GroupError::UnknownMember, message)
        })
    }

    /// The member that joins; `None` if it is new.
    ///
    /// # Errors
    /// The member is new, and the group has `size_max` members.
    pub(super) fn admit_member(&self, id: &MemberId, size_max: u32) -> Result<Option<&V::Member>, DetailedGroupError> {
        let member = self.members.get(id);
        if member.is_none() && self.members.len() >= size_max as usize {
            let message = format!("The {} group has reached its maximum capacity of {size_max} members.", V::NAME);
            return Err(DetailedGroupError::new(GroupError::MaxSizeReached, message));
        }
        Ok(member)
    }

    /// The error for a heartbeat with the epoch `sent` from a member whose epoch is `current`. `detail` ends the first sentence.
    pub(super) fn fenced_epoch_error(sent: MemberEpoch, current: MemberEpoch, detail: &str) -> DetailedGroupError {
        let relation = if sent > current { "greater" } else { "smaller" };
        let message = format!(
            "The {} group member has a {relation} member epoch ({sent}) than the one known by the group coordinator \
             ({current}){detail}. The member must abandon all its partitions and rejoin.",
            V::NAME
        );
        DetailedGroupError::new(GroupError::FencedMemberEpoch, message)
    }

    /// The error for a request to this kind of group whose id belongs to another kind.
    pub(super) fn other_kind_error(id: &GroupId) -> DetailedGroupError {
        DetailedGroupError::new(GroupError::UnknownGroup, format!("Group {id} is not a {} group.", V::NAME))
    }

    /// When [`expired_members`](ModernGroup::expired_members) must be called, at the latest.
    pub(super) fn due(&self) -> Option<Instant> {
        self.due
    }

    /// Makes the group due at a member's new deadline, unless it is due earlier.
    pub(super) fn schedule(&mut self, at: Instant) {
        self.due = Some(self.due.map_or(at, |due| due.min(at)));
    }

    /// Returns the members whose deadlines have passed, none during a grace period, and makes the group due at the next deadline.
    ///
    /// `deadline` returns the first deadline of a member. It begins the session of one that was loaded from the log.
    pub(super) fn expired_members(
        &mut self,
        now: Instant,
        grace_ends_at: Option<Instant>,
        deadline: impl Fn(&mut V::Member) -> Instant,
    ) -> Vec<MemberId> {
        let mut expired = Vec::new();
        let mut next: Option<Instant> = None;
        for (id, member) in &mut self.members {
            let mut at = deadline(member);
            if let Some(grace_ends_at) = grace_ends_at {
                at = at.max(grace_ends_at);
            } else if at <= now {
                expired.push(id.clone());
                at = now + RETRY_PAUSE;
            }
            next = Some(next.map_or(at, |next| next.min(at)));
        }
        self.due = next;
        expired
    }
}

impl HeartbeatAction {
    /// The action of a heartbeat with this member epoch.
    pub fn for_epoch(epoch: MemberEpoch) -> HeartbeatAction {
        match epoch {
            MemberEpoch::FIRST => HeartbeatAction::Join,
            MemberEpoch::LEFT => HeartbeatAction::Leave,
            MemberEpoch::AWAY => HeartbeatAction::LeaveForNow,
            epoch => HeartbeatAction::Stay(epoch),
        }
    }
}

impl HeartbeatReply {
    /// The reply to a member that has left, permanently or temporarily as `epoch` says.
    pub fn left(id: &MemberId, epoch: MemberEpoch) -> HeartbeatReply {
        HeartbeatReply { member_id: id.clone(), epoch, interval: Duration::ZERO, assignment: None }
    }
}

/// Checks that a request with an instance id comes from the static member that has it.
pub(super) fn check_instance(
    static_members: &HashMap<Arc<str>, MemberId>,
    id: &MemberId,
    instance: Option<&Arc<str>>,
) -> Result<(), DetailedGroupError> {
    let Some(instance) = instance else { return Ok(()) };
    match static_members.get(instance) {
        Some(known) if known == id => Ok(()),
        Some(known) => {
            let message = format!("Static member {id} with instance id {instance} was fenced by member {known}.");
            Err(DetailedGroupError::new(GroupError::FencedInstanceId, message))
        }
        None => Err(DetailedGroupError::new(GroupError::UnknownMember, format!("Instance id {instance} is unknown."))),
    }
}

/// The error for a member that joins with the instance id of one that has not left.
pub(super) fn unreleased_instance_error(id: &MemberId, instance: &str, owner: &MemberId) -> DetailedGroupError {
    let message = format!(
        "Static member {id} with instance id {instance} cannot join the group because the instance id is owned by {owner} member."
    );
    DetailedGroupError::new(GroupError::UnreleasedInstanceId, message)
}

/// A hash of topics and their numbers of partitions; 0 if there are none.
pub(super) fn hash_topics(topics: &BTreeMap<TopicId, i32>) -> i64 {
    if topics.is_empty() {
        return 0;
    }
    let mut hasher = SipHasher13::new();
    for (id, count) in topics {
        hasher.write(id.0.as_bytes());
        hasher.write(&count.to_be_bytes());
    }
    hasher.finish().cast_signed()
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// A variant whose members are their deadlines.
    #[derive(Debug, Default)]
    struct Plain;

    impl Variant for Plain {
        const NAME: &'static str = "plain";
        const FIRST_EPOCH: MemberEpoch = MemberEpoch(1);
        type Member = Option<Instant>;
    }

    #[test]
    fn expired_members_are_due_again_until_their_tombstones_are_applied() {
        let start = Instant::now();
        let mut group = ModernGroup::<Plain>::new("g".into());
        *group.member_or_insert("early".into(), start) = Some(start + 5 * SECOND);
        group.member_or_insert("loaded".into(), start);
        assert_eq!(group.due(), Some(start));
        let mut expire = |seconds: u32, grace_ends_at: Option<u32>| {
            let now = start + seconds * SECOND;
            let grace_ends_at = grace_ends_at.map(|seconds| start + seconds * SECOND);
            let expired = group.expired_members(now, grace_ends_at, |at| *at.get_or_insert(now + 45 * SECOND));
            (expired, (group.due().unwrap() - start).as_secs())
        };
        assert_eq!(expire(0, None), (vec![], 5));
        assert_eq!(expire(5, Some(8)), (vec![], 8));
        assert_eq!(expire(8, None), (vec![MemberId::from("early")], 9));
        assert_eq!(expire(45, None), (vec![MemberId::from("early"), MemberId::from("loaded")], 46));
    }
}
