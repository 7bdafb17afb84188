//! Requests of group members: to join, to stay and to leave, in either protocol.

use super::{Entry, Groups, Outcomes};
use crate::coordinator::classic_group::{
    Claim, ClassicGroup, ClassicGroupContext, JoinReply, JoinRequest, LeavingMember, PendingReply, ReplySender,
    SyncReply, SyncRequest,
};
use crate::coordinator::completion::GroupResult;
use crate::coordinator::consumer_group::{
    self, ConsumerGroup, ConsumerGroupContext, HeartbeatAction, HeartbeatRequest,
};
use crate::coordinator::error::{DetailedGroupError, GroupError};
use crate::coordinator::group::Group;
use crate::coordinator::modern_group::HeartbeatReply;
use crate::coordinator::result::CoordinatorResult;
use crate::coordinator::schema::Record;
use crate::coordinator::shard::Now;
use crate::metadata::ClusterImage;
use crate::types::{GroupId, MemberId};
use std::sync::Arc;

impl Groups {
    /// Decides what a ConsumerGroupHeartbeat changes. The first member creates the group, or upgrades a classic one.
    ///
    /// # Errors
    /// The member is not, or no longer, in the group.
    pub(in crate::coordinator) fn consumer_group_heartbeat(
        &mut self,
        id: &GroupId,
        request: &HeartbeatRequest,
        consumer_cx: &ConsumerGroupContext<'_>,
        cx: &mut ClassicGroupContext<'_>,
    ) -> Result<GroupResult<HeartbeatReply>, DetailedGroupError> {
        let not_found = |message| DetailedGroupError::new(GroupError::UnknownGroup, message);
        let (mut records, mut new) = (Vec::new(), ConsumerGroup::new(id.clone()));
        let group = match self.groups.get(id).map(|entry| &entry.group) {
            Some(Group::Consumer(group)) => group,
            Some(group @ Group::Classic(_)) if request.action == HeartbeatAction::Join && group.is_empty() => {
                records = group.tombstones(id);
                &new
            }
            Some(group @ Group::Classic(classic)) if request.action == HeartbeatAction::Join => {
                let upgraded = consumer_group::upgrade(id, classic, consumer_cx)?;
                upgraded.iter().for_each(|record| new.apply(record.clone(), consumer_cx.now.instant));
                records = group.tombstones(id);
                records.extend(Record::of_consumer_group(id, upgraded));
                &new
            }
            Some(Group::Classic(_) | Group::Share(_)) => {
                return Err(ConsumerGroup::other_kind_error(id));
            }
            None if request.action == HeartbeatAction::Join => &new,
            None if matches!(request.action, HeartbeatAction::Stay(_)) => {
                return Err(not_found(format!("Consumer group {id} not found.")));
            }
            None => return Err(not_found(format!("Group {id} not found."))),
        };
        let mut result = group.heartbeat(request, consumer_cx)?;
        if !records.is_empty() {
            records.append(&mut result.records);
            result.records = records;
        }
        if !result.records.is_empty()
            && let Some(classic) = self.classic_group_mut(id)
        {
            // The upgrade replaces the group, and with it the waiting requests.
            classic.interrupt_waiting_members(cx);
        }
        Ok(result)
    }

    /// Decides how a member with the classic protocol joins a consumer group.
    ///
    /// # Errors
    /// The member is not in the group.
    pub(in crate::coordinator) fn join_consumer_group(
        &self,
        id: &GroupId,
        request: &JoinRequest,
        consumer_cx: &ConsumerGroupContext<'_>,
    ) -> Result<GroupResult<JoinReply>, DetailedGroupError> {
        self.consumer_group(id).ok_or(GroupError::UnknownMember)?.join_classic(request, consumer_cx)
    }

    /// Decides which members with the classic protocol leave a consumer group.
    ///
    /// # Errors
    /// The group is no longer a consumer group.
    pub(in crate::coordinator) fn leave_consumer_group(
        &self,
        id: &GroupId,
        leavers: &[LeavingMember],
        consumer_cx: &ConsumerGroupContext<'_>,
    ) -> Result<GroupResult<Outcomes>, DetailedGroupError> {
        let group = self.consumer_group(id).ok_or(GroupError::UnknownMember)?;
        let found = group.find_leavers(leavers);
        let mut removed: Vec<MemberId> = found.iter().flatten().cloned().collect();
        removed.sort_unstable();
        removed.dedup();
        Ok(group.remove_members(&removed, found.into_iter().map(|found| found.map(drop)).collect(), consumer_cx))
    }

    /// The regular expressions that must be resolved before a heartbeat, including its own one.
    pub(in crate::coordinator) fn unresolved(
        &self,
        id: &GroupId,
        new: Option<&Arc<str>>,
        image: &ClusterImage,
    ) -> Vec<Arc<str>> {
        match self.consumer_group(id) {
            Some(group) => group.unresolved(new, image),
            None => new.filter(|new| !new.is_empty()).cloned().into_iter().collect(),
        }
    }

    /// Creates a classic group for a new member, unless there is one.
    ///
    /// # Errors
    /// [`GroupError::UnknownMember`]: the client believes that it is a member, but the group does not exist.
    pub(in crate::coordinator) fn create(
        &self,
        id: &GroupId,
        member: &MemberId,
        now: Now,
    ) -> Result<CoordinatorResult<Record, ()>, GroupError> {
        let records = match self.groups.get(id) {
            Some(Entry { group: group @ Group::Consumer(_), .. }) if group.is_empty() => {
                let mut records = group.tombstones(id);
                records.push(ClassicGroup::new(id.clone(), now.time).empty_record());
                records
            }
            Some(_) => Vec::new(),
            None if member.is_some() => return Err(GroupError::UnknownMember),
            None => vec![ClassicGroup::new(id.clone(), now.time).empty_record()],
        };
        Ok(CoordinatorResult::new(records, ()))
    }

    pub(in crate::coordinator) fn join(
        &mut self,
        id: &GroupId,
        request: JoinRequest,
        sender: ReplySender<JoinReply>,
        cx: &mut ClassicGroupContext<'_>,
    ) -> GroupResult<()> {
        if request.member_id.is_some() && !self.groups.contains_key(id) {
            let refusal = JoinReply::refused(GroupError::UnknownMember, request.member_id);
            cx.replies.push(PendingReply::Join(sender, refusal));
            return cx.finish(());
        }
        // The group may have been deleted since it was created for this request.
        match &mut self.entry(id, cx.now).group {
            Group::Classic(group) => group.join(request, sender, cx),
            Group::Consumer(_) | Group::Share(_) => {
                let refusal = JoinReply::refused(GroupError::InconsistentProtocol, request.member_id);
                cx.replies.push(PendingReply::Join(sender, refusal));
            }
        }
        cx.finish(())
    }

    pub(in crate::coordinator) fn sync(
        &mut self,
        id: &GroupId,
        request: SyncRequest,
        sender: ReplySender<SyncReply>,
        image: &ClusterImage,
        cx: &mut ClassicGroupContext<'_>,
    ) -> GroupResult<()> {
        match self.groups.get_mut(id).map(|entry| &mut entry.group) {
            Some(Group::Classic(group)) => group.sync(request, sender, cx),
            Some(Group::Consumer(group)) => {
                let reply = group.sync_classic(&request, image).unwrap_or_else(SyncReply::refused);
                cx.replies.push(PendingReply::Sync(sender, reply));
            }
            Some(Group::Share(_)) | None => {
                cx.replies.push(PendingReply::Sync(sender, SyncReply::refused(GroupError::UnknownMember)))
            }
        }
        cx.finish(())
    }

    /// Renews the session of a member with the classic protocol.
    pub(in crate::coordinator) fn heartbeat(
        &mut self,
        id: &GroupId,
        claim: &Claim,
        consumer_cx: &ConsumerGroupContext<'_>,
    ) -> Result<(), GroupError> {
        match &mut self.groups.get_mut(id).ok_or(GroupError::UnknownMember)?.group {
            Group::Classic(group) => group.heartbeat(claim, consumer_cx.now),
            Group::Consumer(group) => group.heartbeat_classic(claim, consumer_cx),
            Group::Share(_) => Err(GroupError::UnknownMember),
        }
    }

    pub(in crate::coordinator) fn leave(
        &mut self,
        id: &GroupId,
        leavers: &[LeavingMember],
        cx: &mut ClassicGroupContext<'_>,
    ) -> GroupResult<Outcomes> {
        let left = match self.classic_group_mut(id) {
            Some(group) => group.leave(leavers, cx),
            None => leavers.iter().map(|_| Err(GroupError::UnknownMember)).collect(),
        };
        cx.finish(left)
    }
}
