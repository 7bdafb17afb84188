//! Lowers the stored offsets that lie beyond the ends of their logs.
//!
//! Invariants:
//! * An offset that is beyond the log end, and was not when it was committed, proves a loss. So the check needs no knowledge of how
//!   earlier processes have ended, and can be repeated after any crash.
//! * The corrections are on disk before a log gets a new record.
//! * A log that is offline may open at any time. Offsets that lack a leader epoch get one, by which [each fetch](super::at_fetch) lowers them.
//!
//! Called by `broker`, at the start of a broker that has the only replica of all partitions.

use super::{epoch_before_loss, own_partition};
use crate::config::SyncMode;
use crate::group::schema::CommittedOffset;
use crate::group::shard::Groups;
use crate::group::shard::lost::Correction;
use crate::group::tasks::RECORDS_PER_APPEND;
use crate::partition::{LookupError, Partition, TransactionRole};
use crate::runtime::shard_log::Writer;
use crate::runtime::{ShardLog, Slot};
use crate::types::{OFFSETS_TOPIC, PartitionIndex, ProducerId, TopicName, TopicPartition};
use crate::{GroupCoordinator, Unavailable};
use futures_util::future::join_all;
use klamm_base::runtime::logging::warn;
use klamm_base::runtime::on_blocking_pool;
use std::io;
use std::sync::Arc;

/// Why offsets could not be lowered.
#[derive(Debug, thiserror::Error)]
pub enum LostOffsetsError {
    /// The corrections could not be appended.
    #[error("groups have committed offsets beyond lost records, and the corrections could not be written: {0}")]
    Append(#[from] Unavailable),
    /// The corrections could not be synced.
    #[error("groups have committed offsets beyond lost records, and the corrections could not be synced: {0}")]
    Sync(io::Error),
    /// A partition of the offsets topic cannot be read.
    #[error(
        "after an unclean stop, the offsets in {OFFSETS_TOPIC}-{0} may lie beyond lost records, and they cannot be read. Remove the cause \
         that is logged above. To start without them, at the risk that their groups skip records, start once with \
         KLAMM_STORAGE_SYNC=background, and run `klamm cluster health`"
    )]
    Unreadable(PartitionIndex),
}

impl GroupCoordinator {
    /// Loads the groups, and durably lowers their offsets to the ends of logs that have lost records. Call it before any client is served,
    /// and before any transaction is completed.
    ///
    /// # Errors
    /// Groups would skip the next records, so the broker must not serve clients.
    pub async fn lower_lost_offsets(self: &Arc<Self>) -> Result<(), LostOffsetsError> {
        self.runtime.host_and_load().await;
        if let Some(index) = self.find_unreadable_shard()
            && self.runtime.partitions().config().storage.sync != SyncMode::Background
        {
            return Err(LostOffsetsError::Unreadable(index));
        }
        let slots: Vec<_> = self.runtime.slots().iter().flatten().cloned().collect();
        let lowering = slots.into_iter().map(|slot| {
            let coordinator = self.clone();
            on_blocking_pool(move || coordinator.lower_in_shard(&slot))
        });
        join_all(lowering).await.into_iter().collect()
    }

    /// Its offsets may lack leader epochs. Nothing could lower those after their logs have got new records.
    fn find_unreadable_shard(&self) -> Option<PartitionIndex> {
        let slots = self.runtime.slots();
        let is_unreadable = |(index, slot): &(PartitionIndex, &Option<Arc<Slot<Groups>>>)| match slot {
            Some(slot) => slot.is_current() && slot.read(|_, _| ()).is_err(),
            None => matches!(self.runtime.partitions().find(OFFSETS_TOPIC, *index), Err(LookupError::Offline)),
        };
        (0..).map(PartitionIndex).zip(slots.iter()).find(is_unreadable).map(|(index, _)| index)
    }

    /// Blocks on the disk.
    fn lower_in_shard(&self, slot: &Slot<Groups>) -> Result<(), LostOffsetsError> {
        let correct = |topic: &TopicName, index, committed: &CommittedOffset| self.correct(topic, index, committed);
        // A shard that could not be loaded serves no offsets.
        let Ok(corrections) = slot.read(|shard, _| shard.corrections(correct)) else { return Ok(()) };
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

    /// The replacement of an offset, if it needs one.
    fn correct(
        &self,
        topic: &TopicName,
        index: PartitionIndex,
        committed: &CommittedOffset,
    ) -> Option<CommittedOffset> {
        match self.runtime.partitions().find(topic.as_str(), index) {
            _ if committed.was_beyond_end => None,
            Ok(found) => {
                let log_end = found.positions().log_end.offset;
                (committed.offset > log_end).then(|| committed.lowered_to(log_end))
            }
            Err(LookupError::Offline) if committed.committed_in.is_none() => {
                let image = self.images.load();
                let partition = own_partition(&image, topic.as_str(), index)?;
                Some(CommittedOffset { committed_in: Some(epoch_before_loss(partition)), ..committed.clone() })
            }
            Err(LookupError::Offline | LookupError::Unknown | LookupError::NotHosted) => None,
        }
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
