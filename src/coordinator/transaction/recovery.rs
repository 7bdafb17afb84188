//! Recovery of transactions after a power failure.
//!
//! A power failure may lose the record that adds a partition to a transaction, but not the records that the producer wrote to the
//! partition. Such a transaction is aborted as a whole, and its producer is fenced. Otherwise the producer could commit the rest of it.
//!
//! The same holds for an open transaction in a partition whose end was set aside. That end may have its records, or the marker of an
//! earlier abort.
//!
//! A power failure may also lose epochs that partitions have seen. The coordinator continues after these. Otherwise the partitions would
//! refuse its markers, and take the batches of the next producer for duplicates.

use super::{ProducerIdAndEpoch, Transaction, TransactionCoordinator, TransactionError, TransactionState};
use crate::partition::ActiveProducer;
use crate::record::{EndMarker, TransactionEnd};
use crate::types::{OFFSETS_TOPIC, ProducerEpoch, ProducerId, TopicPartition, TransactionalId};
use klamm_base::runtime::logging::warn;
use klamm_base::runtime::spawn;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

/// How long the start waits, in all, for transactions that were being completed. One with an offline partition does not end.
const COMPLETION_WAIT_MAX: Duration = Duration::from_secs(5);
const COMPLETION_CHECK_INTERVAL: Duration = Duration::from_millis(10);
/// The pause between later attempts to abort a transaction.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// The transactions in the coordinator's log, and the open transactions and epochs that only partitions have.
pub(super) struct Comparison {
    known: HashMap<ProducerId, (TransactionalId, Transaction)>,
    unknown: BTreeMap<ProducerId, Vec<(TopicPartition, ActiveProducer)>>,
}

impl TransactionCoordinator {
    /// Compares the partitions with the coordinator's log; `None` if a shard could not be loaded.
    pub(super) fn find_unknown_transactions(&self) -> Option<Comparison> {
        let known = self.by_producer()?;
        let mut unknown: BTreeMap<ProducerId, Vec<(TopicPartition, ActiveProducer)>> = BTreeMap::new();
        // A transaction that is being completed was read into `known` before its partitions got their markers.
        for partition in self.runtime.partitions().online() {
            if partition.config().is_read_only() {
                // Its transactions belong to the source of a mirror.
                continue;
            }
            let topic_partition = partition.topic_partition();
            let is_unknown = |producer: &ActiveProducer| {
                known.get(&producer.id).map_or(producer.transaction_start.is_some(), |(_, transaction)| {
                    has_lost(transaction, topic_partition, producer)
                })
            };
            for producer in partition.producers().into_iter().filter(is_unknown) {
                let TopicPartition { topic, partition } = topic_partition;
                let producer_id = producer.id;
                let offset = producer.transaction_start;
                if offset.is_some() {
                    warn!(%topic, %partition, %producer_id, ?offset, "aborting an open transaction that its coordinator does not know");
                } else {
                    warn!(%topic, %partition, %producer_id, "fencing an epoch of a producer that its coordinator does not know");
                }
                unknown.entry(producer.id).or_default().push((topic_partition.clone(), producer));
            }
        }
        let cut = BTreeSet::from_iter(self.runtime.partitions().recently_cut());
        for (producer_id, (_, transaction)) in
            known.iter().filter(|(_, (_, one))| one.state == TransactionState::Ongoing)
        {
            if let Some(TopicPartition { topic, partition }) =
                transaction.partitions.iter().find(|one| cut.contains(one))
            {
                warn!(%topic, %partition, %producer_id, "aborting an open transaction whose records may have been set aside");
                unknown.entry(*producer_id).or_default();
            }
        }
        Some(Comparison { known, unknown })
    }

    /// Aborts the unknown transactions, and fences lost epochs.
    pub(super) async fn abort_unknown_transactions(
        self: &Arc<Self>,
        Comparison { known, unknown }: Comparison,
        mut groups: Vec<JoinHandle<()>>,
    ) {
        let added = unknown.keys().filter_map(|id| known.get(id)).flat_map(|(_, transaction)| &transaction.partitions);
        let found = unknown.values().flatten().map(|(partition, _)| partition);
        let needs_groups = added.chain(found).any(|partition| partition.topic.as_str() == OFFSETS_TOPIC);
        if needs_groups {
            for loading in groups.drain(..) {
                loading.await.unwrap_or_else(|e| std::panic::resume_unwind(e.into_panic()));
            }
        }
        let deadline = Instant::now() + COMPLETION_WAIT_MAX;
        for (producer_id, open) in unknown {
            let Some((id, _)) = known.get(&producer_id) else {
                open.iter().for_each(|(partition, producer)| self.abort_in_partition(partition, producer));
                continue;
            };
            let epoch = open.iter().map(|(_, producer)| producer.epoch).max().unwrap_or(ProducerEpoch::NONE);
            let seen = ProducerIdAndEpoch { id: producer_id, epoch };
            let partitions: Vec<TopicPartition> = open.into_iter().map(|(partition, _)| partition).collect();
            // Once clients are served, a producer could get a lost epoch between the end of the previous transaction and this abort.
            let mut aborted = self.abort_with(id, seen, &partitions).await;
            while aborted == Err(TransactionError::Concurrent) && Instant::now() < deadline {
                sleep(COMPLETION_CHECK_INTERVAL).await;
                aborted = self.abort_with(id, seen, &partitions).await;
            }
            if aborted.is_err() {
                // A previous transaction is being completed.
                spawn(self.clone().abort_later(id.clone(), seen, partitions));
            }
        }
    }

    /// The transactional ids and their states by producer; `None` if a shard could not be loaded.
    fn by_producer(&self) -> Option<HashMap<ProducerId, (TransactionalId, Transaction)>> {
        let mut known = HashMap::new();
        for slot in self.runtime.slots().iter() {
            known.extend(slot.as_ref()?.read(|shard, _| shard.by_producer()).ok()?);
        }
        Some(known)
    }

    /// Aborts the transaction of a producer that has no transactional id.
    fn abort_in_partition(&self, partition: &TopicPartition, producer: &ActiveProducer) {
        let marker = EndMarker {
            producer_id: producer.id,
            producer_epoch: producer.epoch,
            end: TransactionEnd::Abort,
            coordinator_epoch: producer.coordinator_epoch.max(0),
            needs_new_epoch: false,
        };
        if let Err(error) = self.append_marker(partition, &marker) {
            let TopicPartition { topic, partition } = partition;
            warn!(
                %topic, %partition, producer_id = %producer.id, error,
                "could not abort a transaction; read_committed consumers cannot read past it"
            );
        }
    }

    /// Adds partitions to a transaction, and aborts it in a later epoch than they have `seen`.
    async fn abort_with(
        self: &Arc<Self>,
        id: &TransactionalId,
        seen: ProducerIdAndEpoch,
        partitions: &[TopicPartition],
    ) -> Result<(), TransactionError> {
        let protocol = self.protocol();
        let aborted = self.update(id, |shard, now| {
            let known = shard.get(id).ok_or(TransactionError::InvalidProducerIdMapping)?;
            let mut next = known
                .with_partitions(known.producer, partitions, known.protocol, now.time)?
                .unwrap_or_else(|| known.clone());
            if next.producer.id == seen.id {
                next.producer.epoch = next.producer.epoch.max(seen.epoch);
            }
            Ok((Some(next.fenced(protocol, now.time)), ()))
        });
        aborted.await.map(drop)
    }

    async fn abort_later(
        self: Arc<Self>,
        id: TransactionalId,
        seen: ProducerIdAndEpoch,
        partitions: Vec<TopicPartition>,
    ) {
        while let Err(TransactionError::Concurrent) = self.abort_with(&id, seen, &partitions).await {
            sleep(RETRY_PAUSE).await;
        }
    }
}

/// Whether a partition has an open transaction or an epoch of a producer that the coordinator's state lacks.
fn has_lost(known: &Transaction, partition: &TopicPartition, producer: &ActiveProducer) -> bool {
    let epoch = known.producer.epoch;
    if producer.transaction_start.is_some() {
        let is_later = producer.epoch > epoch || (producer.epoch == epoch && known.ends_in_new_epoch());
        return is_later || !known.partitions.contains(partition);
    }
    // The next epoch may be the marker of this very transaction, whose producer can still repeat the commit for the other partitions.
    let marker_epochs = i16::from(known.state == TransactionState::Ongoing);
    producer.epoch.0 > epoch.0.saturating_add(marker_epochs)
}
