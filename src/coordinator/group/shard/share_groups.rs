//! The share groups of a shard.

use super::Groups;
use crate::group::Group;
use crate::group::error::{DetailedGroupError, GroupError};
use crate::group::modern::HeartbeatReply;
use crate::group::schema::Record;
use crate::group::share::{ShareGroup, ShareGroupContext, ShareHeartbeat};
use crate::types::{GroupId, MemberEpoch};

impl Groups {
    /// The share group with this id; `None` if there is no group with it.
    ///
    /// # Errors
    /// It is a group of another kind.
    pub fn share_group(&self, id: &GroupId) -> Result<Option<&ShareGroup>, DetailedGroupError> {
        match self.group(id) {
            Some(Group::Share(group)) => Ok(Some(group)),
            Some(_) => Err(ShareGroup::other_kind_error(id)),
            None => Ok(None),
        }
    }

    /// The share group with this id.
    ///
    /// # Errors
    /// There is no group with it, or one of another kind.
    pub(crate) fn existing_share_group(&self, id: &GroupId) -> Result<&ShareGroup, DetailedGroupError> {
        let missing = || DetailedGroupError::new(GroupError::UnknownGroup, format!("Group {id} not found."));
        self.share_group(id)?.ok_or_else(missing)
    }

    pub(crate) fn share_group_mut(&mut self, id: &GroupId) -> Option<&mut ShareGroup> {
        let Group::Share(group) = self.group_mut(id)? else { return None };
        Some(group)
    }

    /// Decides what a ShareGroupHeartbeat changes. The first member creates the group.
    ///
    /// # Errors
    /// The member is not, or no longer, in the group.
    pub fn share_group_heartbeat(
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
        Ok((Record::for_share_group(id, records), reply))
    }
}
