//! Lowers committed offsets that lie beyond records which a power failure or a failed disk has taken.
//!
//! A commit can reach the disk before the records that the group has read. The log then gives their offsets to new records, which the
//! group would skip.
//!
//! Invariants:
//! * An offset that is beyond the log end, and was not when it was committed, proves a loss. So the check needs no knowledge of how
//!   earlier processes have ended, and can be repeated after any crash.
//! * The corrections are on disk before a log gets a new record.
//! * A consumer that has survived the failure cannot commit its old position again while that is beyond the log end. Once new records
//!   have passed it, only the leader epoch in the commit tells it from a position that the consumer has reached since.
//!
//! Called by `broker`, at the start of a broker that has the only replica of all partitions.

use super::shard::lost::Correction;
use super::shard::{Commit, Groups};
use super::tasks::RECORDS_PER_APPEND;
use crate::partition::{Partition, TransactionRole};
use crate::runtime::journal::Writer;
use crate::runtime::{ShardLog, Slot};
use crate::types::{GroupId, LeaderEpoch, Offset, PartitionIndex, ProducerId, TopicName, TopicPartition};
use crate::{GroupCoordinator, Unavailable};
use futures_util::future::join_all;
use klamm_base::runtime::logging::warn;
use klamm_base::runtime::on_blocking_pool;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::io;
use std::sync::Arc;

/// The first offset with an old leader epoch that each group has committed for a partition since the power failure.
///
/// A later offset proves that the client reads on, and only fills in a wrong epoch. Some always send 0, and their groups must not stand still.
#[derive(Debug, Default)]
pub(super) struct OldPositions(Mutex<HashMap<(GroupId, TopicPartition), Offset>>);

impl OldPositions {
    pub(super) fn includes(&self, group: &GroupId, partition: &TopicPartition, offset: Offset) -> bool {
        offset <= *self.0.lock().entry((group.clone(), partition.clone())).or_insert(offset)
    }
}

/// How offsets are committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CommitKind {
    Plain,
    Transactional,
}

impl CommitKind {
    /// Whether a client's epoch alone may lower an offset. Some clients always send 0, and a transaction must not repeat its input.
    pub(super) fn trusts(self, read_in: Option<LeaderEpoch>) -> bool {
        self == CommitKind::Plain || read_in > Some(LeaderEpoch(0))
    }
}

/// Why offsets could not be lowered.
#[derive(Debug, thiserror::Error)]
pub enum LostOffsetsError {
    /// The corrections could not be appended.
    #[error("groups have committed offsets beyond lost records, and the corrections could not be written: {0}")]
    Append(#[from] Unavailable),
    /// The corrections could not be synced.
    #[error("groups have committed offsets beyond lost records, and the corrections could not be synced: {0}")]
    Sync(io::Error),
}

impl GroupCoordinator {
    /// Loads the groups, and durably lowers their offsets to the ends of logs that have lost records. Call it before any client is served,
    /// and before any transaction is completed.
    ///
    /// # Errors
    /// Groups would skip the next records, so the broker must not serve clients.
    pub async fn lower_lost_offsets(self: &Arc<Self>) -> Result<(), LostOffsetsError> {
        self.runtime.host_and_load().await;
        let slots: Vec<_> = self.runtime.slots().iter().flatten().cloned().collect();
        let lowering = slots.into_iter().map(|slot| {
            let coordinator = self.clone();
            on_blocking_pool(move || coordinator.lower_in_shard(&slot))
        });
        join_all(lowering).await.into_iter().collect()
    }

    /// Lowers the commits of consumers that have read lost records, and marks other commits beyond the end of a log as deliberate. Covers
    /// the logs whose replica on this broker is in sync, because it has all records that a consumer can have read.
    pub(super) fn check_beyond_end(&self, shard: &Groups, group: &GroupId, commits: &mut [Commit], kind: CommitKind) {
        let hosted = self.runtime.partitions().hosted();
        let follows_failure = self.runtime.partitions().may_have_lost_records();
        for Commit { topic, partition, committed } in commits {
            let Some(found) = hosted.topic(topic.as_str()).and_then(|topic| topic.partition(*partition).ok()) else {
                continue;
            };
            let log_end = found.positions().log_end.offset;
            let is_beyond_end = committed.offset > log_end;
            let is_in_sync = || {
                let leadership = found.leadership();
                leadership.leader.is_some() && leadership.isr.contains(&self.runtime.partitions().config().node_id)
            };
            if !(is_beyond_end || follows_failure) || !is_in_sync() {
                continue;
            }
            // Each loss begins a leader epoch. A commit without an epoch is suspect only until the next restart.
            let is_after_loss = |(epoch, start): &(LeaderEpoch, Offset)| {
                if *epoch == LeaderEpoch(0) || committed.offset <= *start || found.leadership().replicas.len() > 1 {
                    return false;
                }
                let has_older_epoch = committed.leader_epoch.is_some_and(|read_in| read_in < *epoch);
                let is_old_position = kind.trusts(committed.leader_epoch)
                    && has_older_epoch
                    && follows_failure
                    && self.old_positions.includes(group, found.topic_partition(), committed.offset);
                is_old_position || (is_beyond_end && (has_older_epoch || follows_failure))
            };
            let Some((_, survivors_end)) = found.latest_epoch_start().filter(is_after_loss) else {
                committed.was_beyond_end = is_beyond_end;
                continue;
            };
            // The group may have read new records meanwhile.
            let stored =
                shard.committed_offset(group, topic, *partition).filter(|stored| stored.has_topic_of(committed));
            let stored = stored.map(|stored| stored.offset).filter(|stored| *stored <= log_end);
            let lowered = stored.map_or(survivors_end, |stored| stored.max(survivors_end));
            if lowered < committed.offset {
                warn!(
                    %group, %topic, %partition, offset = %committed.offset, log_end = %lowered,
                    "a consumer has committed an offset beyond lost records; lowered it"
                );
                *committed = committed.lowered_to(lowered);
            }
        }
    }

    /// Blocks on the disk.
    fn lower_in_shard(&self, slot: &Slot<Groups>) -> Result<(), LostOffsetsError> {
        let log_end = |topic: &TopicName, index| self.log_end(topic, index);
        // A shard that could not be loaded serves no offsets.
        let Ok(corrections) = slot.read(|shard, _| shard.corrections(log_end)) else { return Ok(()) };
        if corrections.is_empty() {
            // A process that was killed during its start may have left its corrections unsynced. A failure takes the shard offline.
            let _ = slot.partition.sync();
            return Ok(());
        }
        self.runtime.run(slot, None, |shard, log, _| append(&slot.partition, shard, log, &corrections))?.value?;
        slot.partition.sync().map_err(|error| LostOffsetsError::Sync(io::Error::other(error)))?;
        for Correction { group, partition, before, after, .. } in corrections {
            let TopicPartition { topic, partition } = partition;
            if after.offset < before {
                warn!(
                    %group, %topic, %partition, offset = %before, log_end = %after.offset,
                    "committed offset was beyond lost records; lowered it to the log end"
                );
            }
        }
        Ok(())
    }

    fn log_end(&self, topic: &TopicName, index: PartitionIndex) -> Option<Offset> {
        Some(self.runtime.partitions().find(topic.as_str(), index).ok()?.positions().log_end.offset)
    }
}

fn append(
    partition: &Partition,
    shard: &mut Groups,
    log: &ShardLog<'_>,
    corrections: &[Correction],
) -> Result<(), Unavailable> {
    let producers = partition.producers();
    let in_transaction = |id: ProducerId| {
        let producer = producers.iter().find(|producer| producer.id == id && producer.transaction_start.is_some())?;
        Some(Writer::Producer(id, producer.epoch, TransactionRole::Records))
    };
    for run in corrections.chunk_by(|a, b| a.producer == b.producer) {
        // If the partition has no open transaction of the producer, no marker can commit its offsets.
        let Some(writer) = run[0].producer.map_or(Some(Writer::Coordinator), in_transaction) else { continue };
        for chunk in run.chunks(RECORDS_PER_APPEND) {
            log.append_and_apply(shard, chunk.iter().map(Correction::record).collect(), writer)?;
        }
    }
    Ok(())
}
