//! Committed offsets: which clients may commit and fetch them, and when they expire.

use super::{Commit, Groups, Outcomes, ShardContext};
use crate::group::admitted::Admitted;
use crate::group::classic::Claim;
use crate::group::error::GroupError;
use crate::group::offsets::{Offsets, TopicOffsets, is_expired, tombstone};
use crate::group::schema::{CommittedOffset, Record};
use crate::runtime::result::CoordinatorResult;
use crate::types::{
    GroupId, MemberEpoch, MemberId, Offset, PartitionIndex, QUOTED_BYTES_MAX, TimestampMs, TopicName, TopicPartition,
    shortened,
};
use crate::wire::dead_letter_headers::REDRIVE_GROUP;
use klamm_base::runtime::logging::warn;
use std::collections::HashSet;
use std::time::Duration;

/// The size of the names in the records of one commit. The request has each name once, but every record repeats those of group and topic.
const NAME_BYTES_MAX: usize = 64 << 20;

impl Groups {
    /// Commits offsets. Returns an outcome for each.
    ///
    /// # Errors
    /// The client may not commit offsets for this group.
    pub fn commit(
        &mut self,
        id: &GroupId,
        claim: &Claim,
        commits: Vec<Commit>,
        cx: &ShardContext<'_>,
    ) -> Result<CoordinatorResult<Record, Outcomes>, GroupError> {
        if let Some(group) = self.group_mut(id) {
            group.begin_commit(claim, cx.now)?;
        }
        let admitted = match self.group(id) {
            Some(group) => group.admit_commit(claim)?,
            // A consumer that assigns its partitions itself, or an administrator.
            None if claim.generation.0 < 0 => Admitted::All,
            None => return Err(GroupError::UnknownGroup),
        };
        Ok(self.commit_admitted(id, commits, &admitted, cx))
    }

    /// Commits offsets in a producer's transaction. Returns an outcome for each.
    ///
    /// # Errors
    /// The client may not commit offsets for this group.
    pub fn commit_in_transaction(
        &mut self,
        id: &GroupId,
        claim: &Claim,
        commits: Vec<Commit>,
        cx: &ShardContext<'_>,
    ) -> Result<CoordinatorResult<Record, Outcomes>, GroupError> {
        // As in Kafka, the first attempt creates the group, even if it commits no offset.
        if !self.groups.contains_key(id) && claim.generation.0 < 0 {
            self.entry(id, cx.now);
        }
        let group = self.group(id).ok_or(GroupError::UnknownGroup)?;
        let admitted = group.admit_commit_in_transaction(claim)?;
        Ok(self.commit_admitted(id, commits, &admitted, cx))
    }

    /// Commits the offsets that the client may commit, unless their metadata is too long.
    fn commit_admitted(
        &self,
        id: &GroupId,
        commits: Vec<Commit>,
        admitted: &Admitted<'_>,
        cx: &ShardContext<'_>,
    ) -> CoordinatorResult<Record, Outcomes> {
        let name_bytes: usize = commits.iter().map(|commit| id.as_str().len() + commit.topic.as_str().len()).sum();
        if name_bytes > NAME_BYTES_MAX {
            let group = shortened(id.as_str(), QUOTED_BYTES_MAX);
            warn!(group, offsets = commits.len(), bytes = name_bytes, "refused a commit whose records are too large");
            return CoordinatorResult::new(Vec::new(), vec![Err(GroupError::CommitTooLarge); commits.len()]);
        }
        let metadata_max = cx.config.offset_metadata_length_max as usize;
        let mut records = Vec::with_capacity(commits.len());
        let mut reply = Vec::with_capacity(commits.len());
        for Commit { topic, partition, committed } in commits {
            let outcome = if committed.metadata.encode_utf16().count() > metadata_max {
                Err(GroupError::MetadataTooLarge)
            } else {
                let moves_backwards = || self.moves_backwards(id, &topic, partition, &committed);
                admitted.check(&topic, partition, cx.image, moves_backwards)
            };
            if outcome.is_ok() {
                records.push(Record::Offset { group: id.clone(), topic, partition, committed: Some(committed) });
            }
            reply.push(outcome);
        }
        CoordinatorResult::new(records, reply)
    }

    /// Whether a higher offset has been committed, also in an open transaction.
    fn moves_backwards(
        &self,
        id: &GroupId,
        topic: &TopicName,
        partition: PartitionIndex,
        new: &CommittedOffset,
    ) -> bool {
        let committed = self.groups.get(id).and_then(|entry| entry.offsets.get(topic.as_str(), partition));
        let pending = self.pending.get(&(id.clone(), TopicPartition { topic: topic.clone(), partition }));
        let mut known = pending.iter().map(|(_, offset)| offset).chain(committed);
        known.any(|known| known.has_topic_of(new) && new.offset < known.offset)
    }

    /// Checks whether a client that says it is a member of this epoch may fetch the group's offsets.
    pub fn admit_fetch(&self, id: &GroupId, member: &MemberId, epoch: MemberEpoch) -> Result<(), GroupError> {
        self.group(id).map_or(Ok(()), |group| group.admit_fetch(member, epoch))
    }

    /// The latest committed offsets of these partitions.
    pub fn offsets(&self, id: &GroupId, partitions: &[TopicPartition]) -> Vec<Option<CommittedOffset>> {
        let offsets = self.groups.get(id).map(|entry| &entry.offsets);
        partitions.iter().map(|key| offsets?.get(key.topic.as_str(), key.partition).cloned()).collect()
    }

    /// All latest committed offsets.
    pub fn all_offsets(&self, id: &GroupId) -> TopicOffsets {
        self.groups.get(id).map(|entry| entry.offsets.all().clone()).unwrap_or_default()
    }

    /// The latest committed offsets, with an error for those that an open transaction may change.
    pub(crate) fn stable_offsets(
        &self,
        id: &GroupId,
        partitions: &[TopicPartition],
    ) -> Vec<Result<Option<CommittedOffset>, GroupError>> {
        let offsets = self.offsets(id, partitions).into_iter().zip(partitions);
        let stable =
            |(offset, key)| if self.pending.has(id, key) { Err(GroupError::UnstableOffset) } else { Ok(offset) };
        offsets.map(stable).collect()
    }

    /// The partitions whose offsets an open transaction may change.
    pub(crate) fn unstable_partitions(&self, id: &GroupId) -> Vec<TopicPartition> {
        self.pending.partitions(id).cloned().collect()
    }

    /// The committed offsets of these partitions that are replicated: those below the high watermark.
    pub(crate) fn replicated_offsets(
        &self,
        id: &GroupId,
        partitions: &[TopicPartition],
        high_watermark: Offset,
    ) -> Vec<Option<CommittedOffset>> {
        let before = self.unreplicated.before(id, high_watermark);
        let latest = self.offsets(id, partitions).into_iter().zip(partitions);
        latest.map(|(latest, key)| before.get(key).map_or(latest, |before| (*before).clone())).collect()
    }

    /// All committed offsets that are replicated.
    pub(crate) fn all_replicated_offsets(&self, id: &GroupId, high_watermark: Offset) -> TopicOffsets {
        Offsets::restored(self.all_offsets(id), self.unreplicated.before(id, high_watermark))
    }

    /// Deletes the offsets of topics that no member subscribes to. Returns an outcome for each partition.
    ///
    /// # Errors
    /// The group does not exist, or its offsets may not be deleted now.
    pub fn delete_offsets(
        &self,
        id: &GroupId,
        partitions: &[TopicPartition],
    ) -> Result<CoordinatorResult<Record, Outcomes>, GroupError> {
        let entry = self.find(id)?;
        entry.group.check_offsets_deletable()?;
        let mut records = Vec::new();
        let mut deleted = HashSet::new();
        let mut delete = |TopicPartition { topic, partition }: &TopicPartition| {
            if entry.group.subscribes_to(topic.as_str()) {
                return Err(GroupError::SubscribedToTopic);
            }
            if entry.offsets.get(topic.as_str(), *partition).is_some() && deleted.insert((topic.clone(), *partition)) {
                records.push(tombstone(id, topic, *partition));
            }
            Ok(())
        };
        let reply = partitions.iter().map(&mut delete).collect();
        Ok(CoordinatorResult::new(records, reply))
    }

    /// Deletes offsets whose retention has ended, and the group if it is empty and has no others. Returns the number of offsets.
    pub(crate) fn expire_offsets(
        &self,
        id: &GroupId,
        now: TimestampMs,
        retention: Duration,
    ) -> Result<CoordinatorResult<Record, usize>, GroupError> {
        // Without these offsets, the next redrive would send all dead letters again. They are deleted with their topic.
        if id.as_str() == REDRIVE_GROUP {
            return Ok(CoordinatorResult::new(Vec::new(), 0));
        }
        let entry = self.find(id)?;
        let group = &entry.group;
        let mut left = 0;
        let mut records = entry.offsets.tombstones(id, |topic, partition, committed| {
            let expires = !group.subscribes_to(topic.as_str())
                && !self.pending.has(id, &TopicPartition { topic: topic.clone(), partition })
                && group
                    .unused_since(committed.committed_at, entry.changed_at)
                    .is_some_and(|since| is_expired(committed, since, now, retention));
            left += usize::from(!expires);
            expires
        });
        let expired = records.len();
        let is_unused = left == 0 && group.is_deletable() && entry.last_topics.is_empty();
        if is_unused && self.pending.partitions(id).next().is_none() {
            records.extend(group.tombstones(id));
        }
        Ok(CoordinatorResult::new(records, expired))
    }
}
