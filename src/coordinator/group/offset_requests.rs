//! Requests to commit, fetch and delete offsets.
//!
//! Invariant: no offset of a deleted topic is returned, even if the shard still has it.

use super::classic::Claim;
use super::history::FirstCommit;
use super::offsets::TopicOffsets;
use super::schema::CommittedOffset;
use super::shard::{Commit, Groups, ShardContext};
use crate::partition::{Partition, ProducerError, TransactionRole};
use crate::record::EndMarker;
use crate::runtime::Done;
use crate::runtime::shard_log::Writer;
use crate::types::{GroupId, Offset, PartitionIndex, ProducerIdAndEpoch, TopicName, TopicPartition};
use crate::{GroupCoordinator, GroupError, Unavailable};
use std::sync::Arc;

/// How OffsetFetch treats offsets that are not final yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stability {
    /// It returns the last replicated offsets without waiting.
    AsIs,
    /// It waits for replication, and refuses offsets that an open transaction may change (KIP-447).
    Awaited,
}

/// The members that may use a version of OffsetCommit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Committers {
    /// Those of all protocols.
    All,
    /// Those of the classic protocol. Others get [`GroupError::StaleMemberEpoch`].
    Classic,
}

impl GroupCoordinator {
    /// Commits offsets. Returns an outcome for each. After the call of `before_wait`, no later commit can overtake this one.
    ///
    /// # Errors
    /// The client may not commit offsets for this group, or they could not be replicated.
    pub async fn commit(
        &self,
        group: &GroupId,
        claim: &Claim,
        committers: Committers,
        mut commits: Vec<Commit>,
        before_wait: impl FnOnce(),
    ) -> Result<Vec<Result<(), GroupError>>, GroupError> {
        let image = self.images.load_full();
        let cx = |now| ShardContext { config: &self.config, image: &image, now };
        let committed = self.runtime.update_and_replicate(group, |shard, now| {
            before_wait();
            self.prepare_commits(shard, group, &mut commits);
            self.record_first_commits(shard, group, &commits);
            let is_refused = committers == Committers::Classic
                && shard.group(group).is_some_and(|group| group.has_member_with_epoch(&claim.member_id));
            if is_refused { Err(GroupError::StaleMemberEpoch) } else { shard.commit(group, claim, commits, &cx(now)) }
        });
        committed.await.map_err(|error| self.unknown_group(error))
    }

    /// Notes whether the first commit in a partition is at its end, which suggests that the consumer has started there.
    fn record_first_commits(&self, shard: &Groups, group: &GroupId, commits: &[Commit]) {
        let partitions = self.runtime.partitions();
        for Commit { topic, partition, committed } in commits {
            if shard.committed_offset(group, topic, *partition).is_some() {
                continue;
            }
            let replica = partitions.find(topic.as_str(), *partition).ok();
            let replica = replica.filter(|replica| replica.leadership().isr.contains(&partitions.config().node_id));
            let records = replica.map(|replica| {
                let positions = replica.positions();
                let is_at_end =
                    (positions.high_watermark.offset..=positions.log_end.offset).contains(&committed.offset);
                if is_at_end { committed.offset.0 - positions.log_start.0 } else { 0 }
            });
            let partition = TopicPartition { topic: topic.clone(), partition: *partition };
            self.history.record_first_commit(group, partition, FirstCommit { offset: committed.offset, records });
        }
    }

    /// Stores offsets from the source of a mirror, unless the group has moved here.
    ///
    /// # Errors
    /// This broker is not the coordinator, or the offsets could not be replicated.
    pub async fn copy_offsets(&self, group: &GroupId, commits: Vec<Commit>) -> Result<Vec<TopicName>, GroupError> {
        self.runtime.update_and_replicate(group, |shard, _| Ok(shard.copy_offsets(group, commits))).await
    }

    /// Commits offsets in a producer's transaction. They become visible when the transaction is committed. `admit` adds the partition of
    /// `__consumer_offsets` to the transaction, or checks that it has been added.
    ///
    /// # Errors
    /// The client may not commit offsets for this group, or they could not be replicated.
    pub async fn commit_in_transaction<E: From<GroupError>>(
        &self,
        group: &GroupId,
        claim: &Claim,
        producer: ProducerIdAndEpoch,
        mut commits: Vec<Commit>,
        admit: impl FnOnce(&Partition) -> Result<TransactionRole, E>,
    ) -> Result<Vec<Result<(), GroupError>>, E> {
        let slot = self.runtime.loaded_slot(group).await.map_err(GroupError::from)?;
        let role = admit(&slot.partition)?;
        let image = self.images.load_full();
        let writer = Writer::Producer(producer.id, producer.epoch, role);
        let Done { value, end } = self.runtime.update_as(&slot, Some(group), writer, |shard, now| {
            let cx = ShardContext { config: &self.config, image: &image, now };
            self.prepare_commits(shard, group, &mut commits);
            self.record_first_commits(shard, group, &commits);
            shard.commit_in_transaction(group, claim, commits, &cx)
        })?;
        self.runtime.wait_until_replicated(&slot, end).await.map_err(GroupError::from)?;
        Ok(value)
    }

    /// Ends a producer's transaction in a partition of `__consumer_offsets`. Returns the log end offset after the marker, or why the
    /// partition refuses it for good.
    ///
    /// # Errors
    /// This broker does not lead the partition, or the append failed.
    pub fn end_transaction(
        &self,
        partition: PartitionIndex,
        marker: &EndMarker,
    ) -> Result<Result<(Arc<Partition>, Offset), ProducerError>, Unavailable> {
        let slot = self.runtime.slot_at(partition)?;
        let Done { value, end } = self.runtime.run(&slot, None, |shard, log, _| log.end_transaction(shard, marker))?;
        Ok(value?.map(|()| (slot.partition.clone(), end)))
    }

    /// The committed offset of each partition.
    ///
    /// # Errors
    /// This broker is not the coordinator, or is loading the group.
    pub async fn offsets(
        &self,
        group: &GroupId,
        partitions: &[TopicPartition],
        stability: Stability,
    ) -> Result<Vec<Result<Option<CommittedOffset>, GroupError>>, GroupError> {
        let mut offsets: Vec<_> = match stability {
            Stability::AsIs => {
                self.wait_until_loaded(group).await;
                let offsets = self
                    .read(group, |shard, high_watermark| shard.replicated_offsets(group, partitions, high_watermark))?;
                offsets.into_iter().map(Ok).collect()
            }
            Stability::Awaited => {
                self.runtime
                    .read_replicated::<_, GroupError>(group, |shard| shard.stable_offsets(group, partitions))
                    .await?
            }
        };
        let image = self.images.load();
        for (found, key) in offsets.iter_mut().zip(partitions) {
            if let Ok(committed) = found {
                committed.take_if(|committed| !committed.is_current(&key.topic, &image));
            }
        }
        Ok(offsets)
    }

    /// All committed offsets of a group, and with [`Stability::Awaited`] the partitions whose offsets an open transaction may change.
    ///
    /// # Errors
    /// This broker is not the coordinator, or is loading the group.
    pub async fn all_offsets(
        &self,
        group: &GroupId,
        stability: Stability,
    ) -> Result<(TopicOffsets, Vec<TopicPartition>), GroupError> {
        let (offsets, unstable) = match stability {
            Stability::AsIs => {
                self.wait_until_loaded(group).await;
                self.read(group, |shard, high_watermark| {
                    (shard.all_replicated_offsets(group, high_watermark), Vec::new())
                })
            }
            Stability::Awaited => {
                let read = |shard: &Groups| (shard.all_offsets(group), shard.unstable_partitions(group));
                self.runtime.read_replicated(group, read).await
            }
        }?;
        Ok((self.without_deleted_topics(offsets), unstable))
    }

    pub(super) fn without_deleted_topics(&self, mut offsets: TopicOffsets) -> TopicOffsets {
        let image = self.images.load();
        offsets.retain(|topic, partitions| {
            partitions.retain(|_, committed| committed.is_current(topic, &image));
            !partitions.is_empty()
        });
        offsets
    }

    /// Deletes offsets. Returns an outcome for each.
    ///
    /// # Errors
    /// The group does not exist, or its offsets may not be deleted now.
    pub async fn delete_offsets(
        &self,
        group: &GroupId,
        partitions: &[TopicPartition],
    ) -> Result<Vec<Result<(), GroupError>>, GroupError> {
        if group.as_str().is_empty() {
            return Err(GroupError::InvalidGroupId);
        }
        self.runtime.update_and_replicate(group, |shard, _| shard.delete_offsets(group, partitions)).await
    }
}
