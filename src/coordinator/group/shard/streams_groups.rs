//! The streams groups of a shard.

use super::Groups;
use crate::group::Group;
use crate::group::completion::{GroupCompletion, GroupResult};
use crate::group::error::{DetailedGroupError, GroupError};
use crate::group::modern::HeartbeatAction;
use crate::group::schema::Record;
use crate::group::streams::{StreamsGroup, StreamsGroupContext, StreamsHeartbeat, StreamsReply};
use crate::runtime::result::CoordinatorResult;
use crate::types::GroupId;

impl Groups {
    /// The streams group with this id.
    ///
    /// # Errors
    /// There is no group with it, or one of another kind.
    pub fn streams_group(&self, id: &GroupId) -> Result<&StreamsGroup, DetailedGroupError> {
        match self.group(id) {
            Some(Group::Streams(group)) => Ok(group),
            Some(_) => Err(StreamsGroup::other_kind_error(id)),
            None => Err(DetailedGroupError::new(GroupError::UnknownGroup, format!("Group {id} not found."))),
        }
    }

    pub(crate) fn streams_group_mut(&mut self, id: &GroupId) -> Option<&mut StreamsGroup> {
        let Group::Streams(group) = self.group_mut(id)? else { return None };
        Some(group)
    }

    /// Decides what a StreamsGroupHeartbeat changes. The first member creates the group, or replaces an empty classic one.
    ///
    /// # Errors
    /// The member is not, or no longer, in the group, or its topology is refused.
    pub fn streams_group_heartbeat(
        &self,
        id: &GroupId,
        request: &StreamsHeartbeat,
        cx: &StreamsGroupContext<'_>,
    ) -> Result<GroupResult<StreamsReply>, DetailedGroupError> {
        let mut records = Vec::new();
        let result = match (self.group(id), request.action) {
            (None, HeartbeatAction::Join) => StreamsGroup::new(id.clone()).heartbeat(request, cx)?,
            (Some(group @ Group::Classic(_)), HeartbeatAction::Join) if group.is_empty() => {
                records = group.tombstones(id);
                StreamsGroup::new(id.clone()).heartbeat(request, cx)?
            }
            (None, HeartbeatAction::Stay(_)) => {
                return Err(DetailedGroupError::new(
                    GroupError::UnknownGroup,
                    format!("Streams group {id} not found."),
                ));
            }
            _ => self.streams_group(id)?.heartbeat(request, cx)?,
        };
        records.extend(Record::for_streams_group(id, result.records));
        Ok(CoordinatorResult { records, reply: result.reply, completion: GroupCompletion::Streams(result.completion) })
    }
}
