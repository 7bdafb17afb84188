//! End markers, which commit or abort a transaction in its partitions.
//!
//! Invariant: each decision has one task in each epoch of the coordinator, which ends with the transaction or with that epoch. The marker
//! of a second task could arrive after the first one has completed the transaction, and end the producer's next one.

use super::other_brokers::Leaders;
use super::shard::Transactions;
use super::{ProducerIdAndEpoch, Transaction, TransactionCoordinator, result};
use crate::Unavailable;
use crate::partition::{Acks, LookupError, MarkerError, Partition};
use crate::record::{EndMarker, TransactionEnd};
use crate::runtime::Slot;
use crate::runtime::retries::Retries;
use crate::runtime::shard::Now;
use crate::runtime::shard_log::Writer;
use crate::types::{LeaderEpoch, OFFSETS_TOPIC, Offset, TopicPartition, TransactionalId};
use futures_util::future::join_all;
use klamm_base::runtime::logging::warn;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Markers fail for less than this while a leader moves.
const ELECTION_TIME: Duration = Duration::from_secs(5);
const STUCK_PAUSE: Duration = Duration::from_millis(500);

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
            if !slot.is_current() {
                // The next coordinator continues with what is in its log.
                return;
            }
            if error != Unavailable::NotAvailable {
                // The disk hangs, and no other broker may take over.
                sleep(STUCK_PAUSE).await;
            }
        }
        self.complete_transaction(&id, &slot).await;
    }

    /// Writes the markers of a transaction and completes it. Retries until the epoch of the slot ends.
    async fn complete_transaction(&self, id: &TransactionalId, slot: &Slot<Transactions>) {
        let mut warn_at = Some(Instant::now() + ELECTION_TIME);
        let mut retries = Retries::new(self.runtime.partitions());
        // The transaction of the last attempt, and the partitions that still lack its marker.
        let mut attempted: Option<(Transaction, BTreeSet<TopicPartition>)> = None;
        while slot.is_current() {
            if slot.partition.role().lacks_proof() {
                // A successor may have completed the transaction already.
                retries.pause().await;
                continue;
            }
            let Ok(known) = slot.read(|shard, _| shard.get(id).cloned()) else {
                sleep(STUCK_PAUSE).await;
                continue;
            };
            let Some(transaction) = known else { return };
            let Some(end) = transaction.state.ending() else { return };
            let marker = marker(&transaction, end, slot.epoch);
            let same = attempted.take().filter(|(before, _)| *before == transaction);
            let mut missing = same.map_or_else(|| transaction.partitions.clone(), |(_, missing)| missing);
            match self.write_markers(&mut missing, &marker, slot, &retries).await {
                Ok(()) if self.append_completion(id, slot).is_ok() => return,
                Ok(()) => {}
                Err(error) if warn_at.is_some_and(|at| at <= Instant::now()) => {
                    warn!(transactional_id = %id, error, "could not write all markers of a transaction; will retry");
                    warn_at = None;
                }
                Err(_) => {}
            }
            attempted = Some((transaction, missing));
            retries.pause().await;
        }
    }

    /// Nothing waits for this record: the next transaction begins with a later one, and waits for that. If it is lost, the markers are
    /// written again.
    fn append_completion(&self, id: &TransactionalId, slot: &Slot<Transactions>) -> Result<(), Unavailable> {
        let complete = |shard: &mut Transactions, now: Now| {
            let completed = shard.get(id).and_then(|known| known.completed(now.time));
            slot.is_current().then(|| result(shard, id, completed, ())).ok_or(Unavailable::NotCoordinator)
        };
        self.runtime.update_as(slot, Some(id), Writer::CoordinatorWithoutSync, complete).map(drop)
    }

    /// Writes the markers that are `missing`, to all brokers at once, and removes those from it that are replicated.
    async fn write_markers(
        &self,
        missing: &mut BTreeSet<TopicPartition>,
        marker: &EndMarker,
        slot: &Slot<Transactions>,
        retries: &Retries,
    ) -> Result<(), String> {
        let Leaders { here, others, leaderless } = self.find_leaders(missing);
        let appended: Vec<_> =
            here.iter().map(|partition| (partition.clone(), self.append_marker(partition, marker))).collect();
        let sent = others.iter().map(|(broker, partitions)| self.send_marker(*broker, partitions, marker, retries));
        // This withdraws the markers. If one still arrives after the next coordinator's, the partition refuses its epoch.
        let sent = retries.unless_moved(|| !slot.is_current(), join_all(sent)).await;
        let sent = sent.ok_or("this broker is no longer the coordinator")?;
        let mut result = leaderless.first().map_or(Ok(()), |partition| Err(format!("{partition} has no leader")));
        let mut finish = |partitions: &[TopicPartition], written: Result<(), String>| match written {
            Ok(()) => partitions.iter().for_each(|partition| _ = missing.remove(partition)),
            Err(error) => result = Err(error),
        };
        others.values().zip(sent).for_each(|(partitions, written)| finish(partitions, written));
        let deadline = Instant::now() + self.config.log_timeout;
        for (name, appended) in appended {
            let written = match appended {
                Ok(Some((partition, end))) => {
                    let replicated = partition.wait_until_acknowledged(end, Acks::All, deadline).await;
                    replicated.map_err(|error| format!("{name}: {error:?}"))
                }
                other => other.map(drop),
            };
            finish(&[name], written);
        }
        result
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
            Ok(partition) => match partition.append_marker(None, marker, self.runtime.clock().now()) {
                Ok(end) => Ok(Some((partition, end))),
                Err(MarkerError::Refused(_)) => Ok(None),
                Err(MarkerError::Append(error)) => Err(format!("{to}: {error}")),
            },
            Err(LookupError::Unknown) => Ok(None),
            Err(error) => Err(format!("{to}: {error:?}")),
        }
    }
}

fn marker(transaction: &Transaction, end: TransactionEnd, coordinator_epoch: LeaderEpoch) -> EndMarker {
    let ProducerIdAndEpoch { id: producer_id, epoch: producer_epoch } = transaction.producer;
    let needs_new_epoch = transaction.commits_in_new_epoch();
    EndMarker { producer_id, producer_epoch, end, coordinator_epoch: coordinator_epoch.0, needs_new_epoch }
}
