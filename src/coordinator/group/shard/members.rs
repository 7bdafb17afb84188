//! Requests of the classic protocol, which may reach a group of any kind: to join, to sync, to stay and to leave.

use super::{Groups, Outcomes};
use crate::group::GroupContext;
use crate::group::classic::{
    Claim, ClassicGroup, ClassicGroupContext, JoinReply, JoinRequest, LeavingMember, PendingReply, ReplySender,
    SyncReply, SyncRequest,
};
use crate::group::completion::GroupResult;
use crate::group::error::GroupError;
use crate::group::schema::Record;
use crate::metadata::ClusterImage;
use crate::runtime::result::CoordinatorResult;
use crate::runtime::shard::Now;
use crate::types::{GroupId, MemberId};

impl Groups {
    /// Creates a classic group for a new member, unless there is one.
    ///
    /// # Errors
    /// [`GroupError::UnknownMember`]: the client believes that it is a member, but the group does not exist.
    pub fn create(
        &self,
        id: &GroupId,
        member: &MemberId,
        now: Now,
    ) -> Result<CoordinatorResult<Record, ()>, GroupError> {
        let mut records = match self.group(id) {
            Some(group) if group.becomes_classic_on_join() => group.tombstones(id),
            Some(_) => return Ok(CoordinatorResult::new(Vec::new(), ())),
            None if member.is_some() => return Err(GroupError::UnknownMember),
            None => Vec::new(),
        };
        let stored = ClassicGroup::new(id.clone(), now.time).empty_record();
        records.push(Record::Group { group: id.clone(), stored: Some(stored) });
        Ok(CoordinatorResult::new(records, ()))
    }

    pub fn join(
        &mut self,
        id: &GroupId,
        request: JoinRequest,
        sender: ReplySender<JoinReply>,
        cx: &mut ClassicGroupContext<'_>,
    ) -> GroupResult<()> {
        if request.member_id.is_some() && !self.groups.contains_key(id) {
            let reply = JoinReply::refused(GroupError::UnknownMember, request.member_id);
            cx.replies.push(PendingReply::Join(sender, reply));
        } else {
            // The group may have been deleted since it was created for this request.
            self.entry(id, cx.now).group.join(request, sender, cx);
        }
        GroupResult::for_classic_group(id, (), cx)
    }

    pub fn sync(
        &mut self,
        id: &GroupId,
        request: SyncRequest,
        sender: ReplySender<SyncReply>,
        image: &ClusterImage,
        cx: &mut ClassicGroupContext<'_>,
    ) -> GroupResult<()> {
        match self.group_mut(id) {
            Some(group) => group.sync(request, sender, image, cx),
            None => cx.replies.push(PendingReply::Sync(sender, SyncReply::refused(GroupError::UnknownMember))),
        }
        GroupResult::for_classic_group(id, (), cx)
    }

    /// Renews the session of a member with the classic protocol.
    pub fn heartbeat(&mut self, id: &GroupId, claim: &Claim, cx: &GroupContext<'_>) -> Result<(), GroupError> {
        self.group_mut(id).ok_or(GroupError::UnknownMember)?.heartbeat(claim, cx)
    }

    pub fn leave(
        &mut self,
        id: &GroupId,
        leavers: &[LeavingMember],
        cx: &mut ClassicGroupContext<'_>,
    ) -> GroupResult<Outcomes> {
        let left = self.group_mut(id).and_then(|group| group.leave(leavers, cx));
        let outcomes = left.unwrap_or_else(|| vec![Err(GroupError::UnknownMember); leavers.len()]);
        GroupResult::for_classic_group(id, outcomes, cx)
    }
}
