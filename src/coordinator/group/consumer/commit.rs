//! Which clients may commit and fetch the group's offsets.
//!
//! A member that has not received its current epoch yet may commit for partitions that it has had since an earlier epoch (KIP-1251).
//!
//! A member in its current epoch may commit for any partition, as in Kafka, with one exception: it must not move the offset of a partition
//! backwards if another member reads the partition now. Clients repeat a commit whose response was lost, and the other member may have
//! committed since.
//!
//! Source: `ConsumerGroup.validateOffsetCommit`, `ConsumerGroup.validateOffsetFetch`.

use super::ConsumerGroup;
use super::assignment::CurrentAssignment;
use crate::group::classic::Claim;
use crate::group::error::GroupError;
use crate::types::{MemberEpoch, MemberId, PartitionIndex, TopicId};
use std::cmp::Ordering;

/// A member that commits offsets, with the partitions that it may commit.
pub enum Committer<'a> {
    /// All partitions, but offsets of partitions that other members read must not move backwards.
    Member { group: &'a ConsumerGroup, id: &'a MemberId, error: GroupError },
    /// Only partitions that the member got in this epoch or earlier.
    Since { current: &'a CurrentAssignment, epoch: MemberEpoch, error: GroupError },
}

impl Committer<'_> {
    /// Checks whether an offset may be committed for a partition. `topic` is `None` if the topic has been deleted.
    pub fn check(
        &self,
        topic: Option<TopicId>,
        index: PartitionIndex,
        moves_backwards: impl FnOnce() -> bool,
    ) -> Result<(), GroupError> {
        match self {
            Committer::Member { group, id, error } => {
                let reader = topic.and_then(|topic| group.variant.readers.get(&(topic, index)));
                let has_other_reader = reader.is_some_and(|reader| reader != *id);
                if has_other_reader && moves_backwards() { Err(*error) } else { Ok(()) }
            }
            Committer::Since { current, epoch, error } => {
                let since = topic.and_then(|topic| current.since(topic, index));
                if since.is_some_and(|since| since <= *epoch) { Ok(()) } else { Err(*error) }
            }
        }
    }
}

impl ConsumerGroup {
    /// Checks whether a client may commit offsets. `None`: it is not a member, and may commit for any partition.
    pub(crate) fn admit_commit<'a>(&'a self, claim: &'a Claim) -> Result<Option<Committer<'a>>, GroupError> {
        let epoch = MemberEpoch(claim.generation.0);
        // An administrator, or a consumer that assigns its partitions itself.
        if epoch < MemberEpoch::FIRST && self.members.is_empty() {
            return Ok(None);
        }
        let member = self.members.get(&claim.member_id).ok_or(GroupError::UnknownMember)?;
        let is_classic = member.classic().is_some();
        let error = if is_classic { GroupError::IllegalGeneration } else { GroupError::StaleMemberEpoch };
        match epoch.cmp(&member.current.epoch) {
            Ordering::Equal => {
                let error = if is_classic { GroupError::RebalanceInProgress } else { error };
                Ok(Some(Committer::Member { group: self, id: &claim.member_id, error }))
            }
            Ordering::Greater => Err(error),
            Ordering::Less => Ok(Some(Committer::Since { current: &member.current, epoch, error })),
        }
    }

    /// Whether this is a member that uses the consumer protocol.
    pub(crate) fn uses_consumer_protocol(&self, id: &MemberId) -> bool {
        self.members.get(id).is_some_and(|member| member.classic().is_none())
    }

    /// Checks whether a client may fetch offsets. A request without a member id and an epoch is always allowed.
    pub fn admit_fetch(&self, id: &MemberId, epoch: MemberEpoch) -> Result<(), GroupError> {
        if !id.is_some() && epoch < MemberEpoch::FIRST {
            return Ok(());
        }
        let member = self.members.get(id).ok_or(GroupError::UnknownMember)?;
        if epoch == member.current.epoch {
            Ok(())
        } else if member.classic().is_some() {
            Err(GroupError::IllegalGeneration)
        } else {
            Err(GroupError::StaleMemberEpoch)
        }
    }
}
