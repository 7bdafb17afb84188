//! The consumer groups of a shard.

use super::{Groups, Outcomes};
use crate::group::Group;
use crate::group::classic::{ClassicGroupContext, JoinReply, JoinRequest, LeavingMember};
use crate::group::completion::GroupResult;
use crate::group::consumer::{self, ConsumerGroup, ConsumerGroupContext, HeartbeatRequest};
use crate::group::error::{DetailedGroupError, GroupError};
use crate::group::modern::{HeartbeatAction, HeartbeatReply};
use crate::group::schema::Record;
use crate::metadata::ClusterImage;
use crate::types::{GroupId, MemberId};
use std::sync::Arc;

impl Groups {
    /// The consumer group with this id.
    pub(crate) fn consumer_group(&self, id: &GroupId) -> Option<&ConsumerGroup> {
        let Group::Consumer(group) = self.group(id)? else { return None };
        Some(group)
    }

    /// Decides what a ConsumerGroupHeartbeat changes. The first member creates the group, or upgrades a classic one.
    ///
    /// # Errors
    /// The member is not, or no longer, in the group.
    pub fn consumer_group_heartbeat(
        &mut self,
        id: &GroupId,
        request: &HeartbeatRequest,
        cx: &ConsumerGroupContext<'_>,
        classic_cx: &mut ClassicGroupContext<'_>,
    ) -> Result<GroupResult<HeartbeatReply>, DetailedGroupError> {
        let not_found = |message| DetailedGroupError::new(GroupError::UnknownGroup, message);
        let mut records = Vec::new();
        let mut new = ConsumerGroup::new(id.clone());
        let group = match self.group(id) {
            Some(Group::Consumer(group)) => group,
            Some(group @ Group::Classic(_)) if request.action == HeartbeatAction::Join && group.is_empty() => {
                records = group.tombstones(id);
                &new
            }
            Some(group @ Group::Classic(classic)) if request.action == HeartbeatAction::Join => {
                let upgraded = consumer::upgrade(id, classic, cx)?;
                upgraded.iter().for_each(|record| new.apply(record.clone(), cx.now.instant));
                records = group.tombstones(id);
                records.extend(Record::for_consumer_group(id, upgraded));
                &new
            }
            Some(_) => return Err(ConsumerGroup::other_kind_error(id)),
            None if request.action == HeartbeatAction::Join => &new,
            None if matches!(request.action, HeartbeatAction::Stay(_)) => {
                return Err(not_found(format!("Consumer group {id} not found.")));
            }
            None => return Err(not_found(format!("Group {id} not found."))),
        };
        let mut result = GroupResult::for_consumer_group(id, group.heartbeat(request, cx)?);
        if !records.is_empty() {
            records.append(&mut result.records);
            result.records = records;
        }
        if !result.records.is_empty()
            && let Some(Group::Classic(classic)) = self.group_mut(id)
        {
            // The upgrade replaces the group, and with it the waiting requests.
            classic.interrupt_waiting_members(classic_cx);
        }
        Ok(result)
    }

    /// Decides how a member with the classic protocol joins a consumer group.
    ///
    /// # Errors
    /// The member is not in the group.
    pub(crate) fn join_consumer_group(
        &self,
        id: &GroupId,
        request: &JoinRequest,
        cx: &ConsumerGroupContext<'_>,
    ) -> Result<GroupResult<JoinReply>, DetailedGroupError> {
        let group = self.consumer_group(id).ok_or(GroupError::UnknownMember)?;
        Ok(GroupResult::for_consumer_group(id, group.join_classic(request, cx)?))
    }

    /// Decides which members with the classic protocol leave a consumer group.
    ///
    /// # Errors
    /// The group is no longer a consumer group.
    pub(crate) fn leave_consumer_group(
        &self,
        id: &GroupId,
        leavers: &[LeavingMember],
        cx: &ConsumerGroupContext<'_>,
    ) -> Result<GroupResult<Outcomes>, DetailedGroupError> {
        let group = self.consumer_group(id).ok_or(GroupError::UnknownMember)?;
        let found = group.find_leavers(leavers);
        let mut removed: Vec<MemberId> = found.iter().flatten().cloned().collect();
        removed.sort_unstable();
        removed.dedup();
        let outcomes: Outcomes = found.into_iter().map(|found| found.map(drop)).collect();
        Ok(GroupResult::for_consumer_group(id, group.remove_members(&removed, outcomes, cx)))
    }

    /// The regular expressions that must be resolved before a heartbeat, including its own one.
    pub(crate) fn unresolved(&self, id: &GroupId, new: Option<&Arc<str>>, image: &ClusterImage) -> Vec<Arc<str>> {
        match self.consumer_group(id) {
            Some(group) => group.unresolved(new, image),
            None => new.filter(|new| !new.is_empty()).cloned().into_iter().collect(),
        }
    }
}
