//! End markers, which commit or abort a transaction in its partitions.

use super::shard::Transactions;
use super::{ProducerIdAndEpoch, Transaction, TransactionCoordinator};
use crate::coordinator::runtime::Slot;
use crate::coordinator::{OFFSETS_TOPIC, Unavailable};
use crate::partition::{Acks, LookupError, MarkerError, Partition};
use crate::record::{EndMarker, TransactionEnd};
use crate::types::{LeaderEpoch, Offset, TopicPartition, TransactionalId};
use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use tracing::warn;

/// The pause between attempts to write markers.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(500);

impl TransactionCoordinator {
    /// Completes a transaction when the record of its decision, which ends before `end`, is replicated. Until then, another broker could
    /// become the coordinator and decide otherwise.
    pub(super) async fn complete_when_replicated(
        self: Arc<Self>,
        id: TransactionalId,
        slot: Arc<Slot<Transactions>>,
        end: Offset,
    ) {
        while let Err(error) = self.runtime.wait_until_replicated(&slot, end).await {
            if error != Unavailable::NotAvailable {
                // The next coordinator continues with what is in its log.
                return;
            }
        }
        self.complete_transaction(id).await;
    }

    /// Writes the markers of a transaction and completes it. Retries for as long as this broker is the coordinator.
    pub(super) async fn complete_transaction(self: Arc<Self>, id: TransactionalId) {
        let mut is_first = true;
        while let Ok(slot) = self.runtime.slot(&id)
            && slot.partition.leadership().is_local
            && let Ok(Some(transaction)) = slot.read(|shard, _| shard.get(&id).cloned())
            && let Some(end) = transaction.state.ending()
        {
            match self.write_markers(&transaction, end, slot.epoch).await {
                Ok(()) => {
                    let completed =
                        self.update(&id, |known, now| Ok((known.and_then(|known| known.completed(now.time)), ())));
                    if completed.await.is_ok() {
                        return;
                    }
                }
                Err(error) if is_first => {
                    warn!(transactional_id = %id, error, "could not write all markers of a transaction; will retry");
                    is_first = false;
                }
                Err(_) => {}
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    async fn write_markers(
        &self,
        transaction: &Transaction,
        end: TransactionEnd,
        epoch: LeaderEpoch,
    ) -> Result<(), String> {
        let ProducerIdAndEpoch { id: producer_id, epoch: producer_epoch } = transaction.producer;
        let needs_new_epoch = transaction.commits_in_new_epoch();
        let marker = EndMarker { producer_id, producer_epoch, end, coordinator_epoch: epoch.0, needs_new_epoch };
        let others = self.led_by_others(transaction.partitions.iter().cloned())?;
        let mut written = Vec::with_capacity(transaction.partitions.len());
        let elsewhere: HashSet<&TopicPartition> = others.values().flatten().collect();
        for partition in transaction.partitions.iter().filter(|partition| !elsewhere.contains(partition)) {
            written.extend(self.append_marker(partition, &marker)?);
        }
        for (broker, partitions) in &others {
            self.send_marker(*broker, partitions, &marker).await?;
        }
        let deadline = Instant::now() + self.config.log_timeout;
        for (partition, end) in written {
            let replicated = partition.wait_until_acknowledged(end, Acks::All, deadline).await;
            replicated.map_err(|error| format!("{}: {error:?}", partition.topic_partition()))?;
        }
        Ok(())
    }

    /// Appends a marker to a partition that this broker leads. Returns `None` if the partition needs none: it has been deleted, or knows a
    /// newer producer.
    pub(super) fn append_marker(
        &self,
        to: &TopicPartition,
        marker: &EndMarker,
    ) -> Result<Option<(Arc<Partition>, Offset)>, String> {
        if to.topic.as_str() == OFFSETS_TOPIC {
            return self
                .groups
                .end_transaction(to.partition, marker)
                .map(Result::ok)
                .map_err(|error| format!("{to}: {error}"));
        }
        match self.runtime.partitions().find(to.topic.as_str(), to.partition) {
            Ok(partition) => match partition.append_marker(marker, self.runtime.clock().now()) {
                Ok(end) => Ok(Some((partition, end))),
                Err(MarkerError::Refused(_)) => Ok(None),
                Err(MarkerError::Append(error)) => Err(format!("{to}: {error}")),
            },
            Err(LookupError::Unknown) => Ok(None),
            Err(error) => Err(format!("{to}: {error:?}")),
        }
    }
}
