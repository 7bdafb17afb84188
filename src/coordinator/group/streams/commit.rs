//! Which clients may commit and fetch the group's offsets.
//!
//! A member that has not received its current epoch yet may commit for tasks that it has had since an earlier epoch (KIP-1251).
//!
//! In Apache Kafka, a member in its current epoch may commit for any partition. Here it may not for a task that is active on another
//! member. A client can start a task just after a report without it has counted as its revocation, and both members would then commit the
//! results of the same records.
//!
//! Source: `StreamsGroup.validateOffsetCommit`, `StreamsGroup.validateOffsetFetch`.

use super::StreamsGroup;
use super::member::StreamsMember;
use super::tasks::TaskId;
use crate::group::classic::Claim;
use crate::group::error::GroupError;
use crate::types::{MemberEpoch, MemberId, PartitionIndex};
use std::sync::Arc;

/// A member that commits offsets.
pub struct Committer<'a> {
    group: &'a StreamsGroup,
    member: &'a StreamsMember,
    /// The epoch that it has sent, which is not above its current one.
    epoch: MemberEpoch,
}

impl Committer<'_> {
    /// Checks whether an offset may be committed for a partition.
    pub fn check(&self, topic: &str, partition: PartitionIndex) -> Result<(), GroupError> {
        let current = &self.member.current;
        let task = self.group.reader(topic).map(|id| TaskId { subtopology: id.clone(), partition });
        let is_allowed = match task.as_ref().and_then(|task| current.since.get(task)) {
            Some(since) => *since <= self.epoch,
            None => self.epoch == current.epoch && task.is_none_or(|task| !self.group.is_active(&task)),
        };
        if is_allowed { Ok(()) } else { Err(GroupError::StaleMemberEpoch) }
    }
}

impl StreamsGroup {
    /// Checks whether a client may commit offsets. `None`: it is not a member, and may commit for any partition.
    pub(crate) fn admit_commit(&self, claim: &Claim) -> Result<Option<Committer<'_>>, GroupError> {
        let epoch = MemberEpoch(claim.generation.0);
        if epoch < MemberEpoch::FIRST && self.members.is_empty() {
            return Ok(None);
        }
        let member = self.members.get(&claim.member_id).ok_or(GroupError::UnknownMember)?;
        if epoch > member.current.epoch {
            return Err(GroupError::StaleMemberEpoch);
        }
        Ok(Some(Committer { group: self, member, epoch }))
    }

    /// Checks whether a client may fetch offsets. Only a client that names a member must be one.
    pub fn admit_fetch(&self, id: &MemberId, epoch: MemberEpoch) -> Result<(), GroupError> {
        if !id.is_some() && epoch < MemberEpoch::FIRST {
            return Ok(());
        }
        let member = self.members.get(id).ok_or(GroupError::UnknownMember)?;
        if epoch == member.current.epoch { Ok(()) } else { Err(GroupError::StaleMemberEpoch) }
    }

    /// The id of the subtopology that reads a topic.
    pub(super) fn reader(&self, topic: &str) -> Option<&Arc<str>> {
        if let Some(configured) = &self.variant.configured {
            return configured.readers.get(topic);
        }
        let mut subtopologies = self.variant.topology.subtopologies.iter();
        subtopologies.rfind(|found| found.inputs().any(|input| &**input == topic)).map(|found| &found.id)
    }

    fn is_active(&self, task: &TaskId) -> bool {
        let holders = self.variant.holders.get(task).into_iter().flatten();
        holders.filter_map(|id| self.members.get(id)).any(|member| member.current.runs(task))
    }
}
