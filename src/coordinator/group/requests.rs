//! How each kind of group handles the requests that clients may send to any group: those of the classic protocol, and those for offsets.

use super::{Group, GroupContext};
use crate::group::admitted::Admitted;
use crate::group::classic::{
    Claim, ClassicGroupContext, JoinReply, JoinRequest, LeavingMember, PendingReply, ReplySender, SyncReply,
    SyncRequest,
};
use crate::group::error::GroupError;
use crate::metadata::ClusterImage;
use crate::runtime::shard::Now;
use crate::types::{Generation, MemberEpoch, MemberId, TimestampMs};

impl Group {
    /// Whether JoinGroup replaces the group by a classic one.
    pub(crate) fn becomes_classic_on_join(&self) -> bool {
        match self {
            Group::Classic(_) | Group::Share(_) => false,
            Group::Consumer(_) | Group::Streams(_) => self.is_empty(),
        }
    }

    /// Handles JoinGroup. A consumer group with members has handled it before, because it replies at once.
    pub fn join(&mut self, request: JoinRequest, sender: ReplySender<JoinReply>, cx: &mut ClassicGroupContext<'_>) {
        match self {
            Group::Classic(group) => group.join(request, sender, cx),
            Group::Consumer(_) | Group::Share(_) | Group::Streams(_) => {
                let reply = JoinReply::refused(GroupError::InconsistentProtocol, request.member_id);
                cx.replies.push(PendingReply::Join(sender, reply));
            }
        }
    }

    /// Handles SyncGroup.
    pub fn sync(
        &mut self,
        request: SyncRequest,
        sender: ReplySender<SyncReply>,
        image: &ClusterImage,
        cx: &mut ClassicGroupContext<'_>,
    ) {
        let reply = match self {
            Group::Classic(group) => return group.sync(request, sender, cx),
            Group::Consumer(group) => group.sync_classic(&request, image),
            Group::Share(_) | Group::Streams(_) => Err(GroupError::UnknownMember),
        };
        cx.replies.push(PendingReply::Sync(sender, reply.unwrap_or_else(SyncReply::refused)));
    }

    /// Handles Heartbeat.
    pub fn heartbeat(&mut self, claim: &Claim, cx: &GroupContext<'_>) -> Result<(), GroupError> {
        match self {
            Group::Classic(group) => group.heartbeat(claim, cx.now),
            Group::Consumer(group) => {
                let cx = cx.consumer(&group.id);
                group.heartbeat_classic(claim, &cx)
            }
            Group::Share(_) | Group::Streams(_) => Err(GroupError::UnknownMember),
        }
    }

    /// Handles LeaveGroup; `None` if none of these members can be in the group. A consumer group with members has handled it before.
    pub fn leave(
        &mut self,
        leavers: &[LeavingMember],
        cx: &mut ClassicGroupContext<'_>,
    ) -> Option<Vec<Result<(), GroupError>>> {
        match self {
            Group::Classic(group) => Some(group.leave(leavers, cx)),
            Group::Consumer(_) | Group::Share(_) | Group::Streams(_) => None,
        }
    }

    /// The part of a commit that changes the group: a classic one checks the member and renews its session.
    pub(crate) fn begin_commit(&mut self, claim: &Claim, now: Now) -> Result<(), GroupError> {
        match self {
            Group::Classic(group) => group.admit_commit(claim, now),
            Group::Consumer(_) | Group::Share(_) | Group::Streams(_) => Ok(()),
        }
    }

    /// The partitions for which a client may commit offsets, after [`begin_commit`](Group::begin_commit).
    pub(crate) fn admit_commit<'a>(&'a self, claim: &'a Claim) -> Result<Admitted<'a>, GroupError> {
        match self {
            Group::Classic(_) => Ok(Admitted::All),
            Group::Consumer(group) => Ok(group.admit_commit(claim)?.map_or(Admitted::All, Admitted::Consumer)),
            Group::Streams(group) => Ok(group.admit_commit(claim)?.map_or(Admitted::All, Admitted::Streams)),
            Group::Share(_) => Err(GroupError::ShareGroup),
        }
    }

    /// The partitions for which a producer may commit offsets in its transaction. It need not name a member.
    pub(crate) fn admit_commit_in_transaction<'a>(&'a self, claim: &'a Claim) -> Result<Admitted<'a>, GroupError> {
        let is_member =
            claim.generation != Generation::NONE || claim.member_id.is_some() || claim.instance_id.is_some();
        match self {
            Group::Classic(group) => group.admit_commit_in_transaction(claim).map(|()| Admitted::All),
            Group::Consumer(_) | Group::Streams(_) if !is_member => Ok(Admitted::All),
            Group::Consumer(_) | Group::Share(_) | Group::Streams(_) => self.admit_commit(claim),
        }
    }

    /// Whether this is a member that has an epoch instead of a generation.
    pub(crate) fn has_member_with_epoch(&self, id: &MemberId) -> bool {
        match self {
            Group::Classic(_) | Group::Share(_) => false,
            Group::Consumer(group) => group.uses_consumer_protocol(id),
            Group::Streams(group) => group.members.contains_key(id),
        }
    }

    /// Checks whether a client that says it is a member of this epoch may fetch the group's offsets.
    pub fn admit_fetch(&self, member: &MemberId, epoch: MemberEpoch) -> Result<(), GroupError> {
        match self {
            Group::Classic(_) | Group::Share(_) => Ok(()),
            Group::Consumer(group) => group.admit_fetch(member, epoch),
            Group::Streams(group) => group.admit_fetch(member, epoch),
        }
    }

    /// Whether members subscribe to a topic, or may do so.
    pub(crate) fn subscribes_to(&self, topic: &str) -> bool {
        match self {
            Group::Classic(group) => group.subscribes_to(topic),
            Group::Consumer(group) => group.subscribes_to(topic),
            Group::Streams(group) => group.subscribes_to(topic),
            Group::Share(_) => false,
        }
    }

    /// Checks whether OffsetDelete is allowed for topics that no member subscribes to.
    pub(crate) fn check_offsets_deletable(&self) -> Result<(), GroupError> {
        match self {
            Group::Classic(group) => group.check_offsets_deletable(),
            Group::Consumer(_) | Group::Streams(_) => Ok(()),
            Group::Share(_) => Err(GroupError::UnknownGroup),
        }
    }

    /// The time from which the retention of an offset counts; `None` while offsets do not expire. `changed_at` is the time
    /// of the group's last record.
    ///
    /// Kafka counts from the commit for the newer protocols. A group on a quiet topic then loses its offsets in a short redeployment.
    pub fn unused_since(&self, committed_at: TimestampMs, changed_at: TimestampMs) -> Option<TimestampMs> {
        match self {
            Group::Classic(group) => group.unused_since(committed_at),
            Group::Consumer(_) | Group::Streams(_) if self.is_empty() => Some(committed_at.max(changed_at)),
            Group::Consumer(_) | Group::Streams(_) => Some(committed_at),
            Group::Share(_) => None,
        }
    }
}
