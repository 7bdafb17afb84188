//! The share groups of a shard.

use super::Groups;
use crate::coordinator::error::{DetailedGroupError, GroupError};
use crate::coordinator::group::Group;
use crate::coordinator::modern_group::HeartbeatReply;
use crate::coordinator::schema::Record;
use crate::coordinator::shard::Now;
use crate::coordinator::share_group::record::ShareGroupRecord;
use crate::coordinator::share_group::{ShareGroup, ShareGroupContext, ShareHeartbeat};
use crate::types::{GroupId, MemberEpoch};
use tokio::time::Instant;

impl Groups {
    /// Applies a record of a share group. Unless it is a tombstone, it creates the group.
    pub(super) fn apply_to_share_group(&mut self, id: &GroupId, record: ShareGroupRecord, now: Now) {
        if !record.is_tombstone() && self.share_group_mut(id).is_none() {
            self.entry(id, now).group = Group::Share(ShareGroup::new(id.clone()));
        }
        if let Some(group) = self.share_group_mut(id) {
            group.apply(record, now.instant);
        }
    }

    /// The share group with this id; `None` if there is no group with it.
    ///
    /// # Errors
    /// It is a group of another kind.
    pub(in crate::coordinator) fn share_group(&self, id: &GroupId) -> Result<Option<&ShareGroup>, DetailedGroupError> {
        match self.groups.get(id).map(|entry| &entry.group) {
            Some(Group::Share(group)) => Ok(Some(group)),
            Some(Group::Classic(_) | Group::Consumer(_)) => Err(ShareGroup::other_kind_error(id)),
            None => Ok(None),
        }
    }

    /// The share group with this id.
    ///
    /// # Errors
    /// There is no group with it, or one of another kind.
    pub(in crate::coordinator) fn existing_share_group(&self, id: &GroupId) -> Result<&ShareGroup, DetailedGroupError> {
        let missing = || DetailedGroupError::new(GroupError::UnknownGroup, format!("Group {id} not found."));
        self.share_group(id)?.ok_or_else(missing)
    }

    pub(in crate::coordinator) fn share_group_mut(&mut self, id: &GroupId) -> Option<&mut ShareGroup> {
        match &mut self.groups.get_mut(id)?.group {
            Group::Share(group) => Some(group),
            Group::Classic(_) | Group::Consumer(_) => None,
        }
    }

    /// Decides what a ShareGroupHeartbeat changes. The first member creates the group.
    ///
    /// # Errors
    /// The member is not, or no longer, in the group.
    pub(in crate::coordinator) fn share_group_heartbeat(
        &self,
        id: &GroupId,
        request: &ShareHeartbeat,
        cx: &ShareGroupContext<'_>,
    ) -> Result<(Vec<Record>, HeartbeatReply), DetailedGroupError> {
        let (records, reply) = match (self.share_group(id)?, request.epoch) {
            (Some(group), _) => group.heartbeat(request, cx)?,
            (None, MemberEpoch::FIRST) => ShareGroup::new(id.clone()).heartbeat(request, cx)?,
            (None, MemberEpoch::LEFT) => self.existing_share_group(id)?.heartbeat(request, cx)?,
            (None, _) => {
                return Err(DetailedGroupError::new(GroupError::UnknownGroup, format!("Share group {id} not found.")));
            }
        };
        Ok((Record::of_share_group(id, records), reply))
    }

    /// Returns the records that remove expired members; `None` if the group is of another kind.
    pub(in crate::coordinator) fn expire_share_group(
        &mut self,
        id: &GroupId,
        grace_ends_at: Option<Instant>,
        cx: &ShareGroupContext<'_>,
    ) -> Option<Vec<Record>> {
        self.share_group_mut(id)?;
        let is_due = self.groups.get_mut(id)?.take_reminder(cx.now.instant);
        let records = if is_due { self.share_group_mut(id)?.expire(grace_ends_at, cx) } else { Vec::new() };
        Some(Record::of_share_group(id, records))
    }
}
