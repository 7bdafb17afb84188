//! The transaction coordinator, whose state is in the internal topic `__transaction_state`.
//!
//! The state of a transactional id is its [`Transaction`]. A transaction ends in three steps:
//!
//! 1. The coordinator appends the decision to commit or abort, and waits until it is replicated.
//! 2. Each partition of the transaction gets an end marker.
//! 3. The coordinator appends that the transaction is complete.
//!
//! Invariants:
//! * A replicated decision is final. If a partition cannot get its marker now, it gets it later, also after a restart.
//! * A partition accepts the first batch of a transaction only after it has been added to the transaction
//!   ([`admit`](TransactionCoordinator::admit)).
//! * A transaction that is open in a partition but unknown to its coordinator is aborted before the broker serves clients, if there is no
//!   other broker.
//!
//! Called by `server::api`, and by `broker`, which runs the tasks. Source: `TransactionCoordinator`, `TransactionStateManager`,
//! `TransactionMarkerChannelManager`.

mod admission;
mod batches;
mod error;
mod expiry;
mod hold;
mod markers;
mod other_brokers;
mod recovery;
mod schema;
mod shard;
mod state;

pub use crate::types::ProducerIdAndEpoch;
pub use error::TransactionError;
pub use hold::HOLD_MAX;
pub use shard::ListedTransaction;
pub use state::{Transaction, TransactionProtocol, TransactionState};

use super::GroupCoordinator;
use super::runtime::result::CoordinatorResult;
use super::runtime::shard::Now;
use super::runtime::{Done, Runtime};
use crate::client::Router;
use crate::config::TransactionsConfig;
use crate::metadata::ClusterImage;
use crate::partition::PartitionManager;
use crate::record::TransactionEnd;
use crate::types::{PartitionIndex, ProducerId, TopicPartition, TransactionalId};
use batches::Batches;
use futures_util::future::BoxFuture;
use kafka_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTransaction;
use kafka_protocol::messages::write_txn_markers_request::WritableTxnMarker;
use klamm_base::runtime::logging::warn;
use klamm_base::runtime::take_current;
use klamm_base::runtime::{Clock, Task, spawn};
use schema::TransactionRecord;
use shard::Transactions;
use state::{BeginOutcome, EndOutcome};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout};

/// How long the reply to a request that ends a transaction waits for the markers.
const MARKERS_WAIT_MAX: Duration = Duration::from_secs(1);

/// The transactions that this broker coordinates.
#[derive(Debug)]
pub struct TransactionCoordinator {
    config: TransactionsConfig,
    runtime: Arc<Runtime<Transactions>>,
    groups: Arc<GroupCoordinator>,
    /// Reaches coordinators and leaders on other brokers. Those here are called directly, because producers wait for them.
    router: Router,
    admissions: Batches<AddPartitionsToTxnTransaction>,
    markers: Batches<WritableTxnMarker>,
    hold: watch::Sender<Option<hold::Hold>>,
}

impl TransactionCoordinator {
    /// Creates a coordinator. It has no transactions before [`start`](TransactionCoordinator::start).
    pub fn new(
        config: TransactionsConfig,
        clock: Clock,
        partitions: Arc<PartitionManager>,
        groups: Arc<GroupCoordinator>,
        router: Router,
    ) -> TransactionCoordinator {
        let runtime = Arc::new(Runtime::new(clock, partitions, groups.images.clone(), config.log_timeout));
        let admissions = Batches::new(router.clone());
        let markers = Batches::new(router.clone());
        TransactionCoordinator { config, runtime, groups, router, admissions, markers, hold: watch::Sender::new(None) }
    }

    /// Loads all transactions, and aborts those that are open in partitions but not in the log. Call it once, before any client is served.
    /// `groups` are the tasks that load the groups.
    pub async fn start(self: &Arc<Self>, groups: Vec<JoinHandle<()>>) {
        let mut completions = Vec::new();
        self.load(|completion| completions.push(completion)).await;
        // Search first: a repeated abort marker also ends the producer's next transaction, and would hide it.
        let unknown = self.find_unknown_transactions();
        completions.into_iter().for_each(|completion| drop(spawn(completion)));
        if let Some(unknown) = unknown {
            self.abort_unknown_transactions(unknown, groups).await;
        }
    }

    /// Starts to coordinate the partitions of `__transaction_state` that this broker leads now, and completes the transactions there whose
    /// decisions are in the log.
    pub async fn host(self: &Arc<Self>) {
        self.load(|completion| drop(spawn(completion))).await;
    }

    /// Loads the newly led partitions. For each transaction that is decided there, `on_decided` gets the work that completes it.
    async fn load(self: &Arc<Self>, mut on_decided: impl FnMut(BoxFuture<'static, ()>)) {
        for (slot, loading) in self.runtime.host() {
            loading.await.unwrap_or_else(|e| std::panic::resume_unwind(e.into_panic()));
            // These can never commit, and would block consumers until their timeouts.
            let fenced = slot.read(|shard, _| shard.open(|producer| self.is_fenced_by_restore(producer)));
            fenced.into_iter().flatten().for_each(|id| self.runtime.timers.add(Instant::now(), id));
            let ending = slot.read(|shard, _| shard.inherited()).unwrap_or_default();
            // The previous coordinator may not have replicated a decision.
            let end = slot.partition.positions().log_end.offset;
            for id in ending {
                on_decided(Box::pin(self.clone().complete_when_replicated(id, slot.clone(), end)));
            }
        }
    }

    /// The partition of `__transaction_state` that stores a transactional id; `None` if the topic does not exist yet.
    pub fn partition_of(&self, id: &TransactionalId) -> Option<PartitionIndex> {
        self.runtime.partition_of(id)
    }

    fn check_timeout(&self, timeout_ms: i32) -> Result<(), TransactionError> {
        let is_allowed = timeout_ms > 0 && u64::from(timeout_ms.unsigned_abs()) <= self.config.timeout_max_ms;
        if is_allowed { Ok(()) } else { Err(TransactionError::InvalidTimeout) }
    }

    /// Handles InitProducerId: gives a transactional id to a producer, and fences the previous one. `new_id` is an unused producer id, if
    /// the caller has one.
    ///
    /// # Errors
    /// [`TransactionError::NeedsProducerId`]: call it again with a new producer id. [`TransactionError::Concurrent`]: try again later, a
    /// previous transaction is being aborted.
    pub async fn begin(
        self: &Arc<Self>,
        id: &TransactionalId,
        timeout_ms: i32,
        expected: Option<ProducerIdAndEpoch>,
        new_id: Option<ProducerId>,
    ) -> Result<ProducerIdAndEpoch, TransactionError> {
        self.check_timeout(timeout_ms)?;
        let protocol = self.protocol();
        let image = self.groups.images.load_full();
        self.update_and_end(id, |shard, now| {
            let known = shard.get(id);
            // After a restore, partitions may have later epochs of this producer id, and would drop new batches as duplicates.
            let outdated = known.filter(|known| expected.is_none() && image.precedes_gap(known.producer.id));
            let exhausted = outdated.and_then(Transaction::exhausted);
            match state::begin(exhausted.as_ref().or(known), timeout_ms, expected, new_id, now.time)? {
                BeginOutcome::Ready(next) => Ok((Some(next.clone()), Ok(next.producer))),
                BeginOutcome::Ongoing(known) => {
                    Ok((Some(known.fenced(protocol, now.time)), Err(TransactionError::Concurrent)))
                }
            }
        })
        .await?
    }

    /// The protocol of the finalized `transaction.version`. The coordinator uses it to abort transactions, whatever their producers use.
    fn protocol(&self) -> TransactionProtocol {
        let level = self.groups.images.load().features.get("transaction.version").copied();
        TransactionProtocol::from_level(level.unwrap_or_default())
    }

    fn is_fenced_by_restore(&self, producer: ProducerId) -> bool {
        self.groups.images.load().is_fenced_by_restore(producer)
    }

    /// Handles AddPartitionsToTxn of a client, which sends it before it writes to the partitions.
    ///
    /// # Errors
    /// The partitions have not been added.
    pub async fn add_partitions(
        &self,
        id: &TransactionalId,
        producer: ProducerIdAndEpoch,
        partitions: &[TopicPartition],
    ) -> Result<(), TransactionError> {
        self.add(id, producer, partitions, TransactionProtocol::V1).await
    }

    /// Adds partitions to a transaction, and waits until that is replicated.
    ///
    /// # Errors
    /// The partitions have not been added.
    pub async fn add(
        &self,
        id: &TransactionalId,
        producer: ProducerIdAndEpoch,
        partitions: &[TopicPartition],
        protocol: TransactionProtocol,
    ) -> Result<(), TransactionError> {
        self.runtime.partitions().backup_pause.wait_for_end().await;
        let slot = self.runtime.loaded_slot(id).await?;
        let Done { end, .. } = self.runtime.update(&slot, Some(id), |shard, now| {
            let known = shard.get(id).ok_or(TransactionError::InvalidProducerIdMapping)?;
            let next = known.with_partitions(producer, partitions, protocol, now.time)?;
            Ok::<_, TransactionError>(result(shard, id, next, ()))
        })?;
        Ok(self.runtime.wait_until_replicated(&slot, end).await?)
    }

    /// Removes the partitions of all transactions, because their topics have been deleted. New topics with the same names get no markers.
    pub fn remove_partitions(&self) {
        for slot in self.runtime.slots().iter().flatten() {
            for ListedTransaction { id, .. } in slot.read(|shard, _| shard.list()).unwrap_or_default() {
                let removed = self.runtime.update(slot, Some(&id), |shard, _| {
                    let known = shard.get(&id).filter(|known| !known.partitions.is_empty());
                    let next = known.map(|known| Transaction { partitions: BTreeSet::new(), ..known.clone() });
                    Ok::<_, TransactionError>(result(shard, &id, next, ()))
                });
                if let Err(error) = removed {
                    warn!(transactional_id = %id, %error, "could not remove the partitions of a transaction");
                }
            }
        }
    }

    /// Checks that a partition has been added to a producer's transaction.
    ///
    /// # Errors
    /// It has not been added, or the producer is fenced.
    pub fn verify(
        &self,
        id: &TransactionalId,
        producer: ProducerIdAndEpoch,
        partition: &TopicPartition,
    ) -> Result<(), TransactionError> {
        let slot = self.runtime.slot(id)?;
        slot.read(|shard, _| match shard.get(id) {
            Some(known) => known.verify(producer, partition),
            None => Err(TransactionError::InvalidProducerIdMapping),
        })?
    }

    /// Handles EndTxn: commits or aborts a producer's transaction. Returns the producer for the next transaction, whose epoch or id may be
    /// new. `sent_after` is the earliest time at which the producer can have sent the request.
    ///
    /// # Errors
    /// [`TransactionError::NeedsProducerId`]: call it again with a new producer id. Otherwise the transaction cannot end this way.
    pub async fn end(
        self: &Arc<Self>,
        id: &TransactionalId,
        producer: ProducerIdAndEpoch,
        end: TransactionEnd,
        protocol: TransactionProtocol,
        new_id: Option<ProducerId>,
        sent_after: Instant,
    ) -> Result<ProducerIdAndEpoch, TransactionError> {
        self.wait_for_release().await;
        self.update_and_end(id, |shard, now| {
            let known = shard.get(id).ok_or(TransactionError::InvalidProducerIdMapping)?;
            // The backup may lack a part of the transaction, or have one open that the producer has aborted since.
            if end == TransactionEnd::Commit && self.is_fenced_by_restore(producer.id) {
                warn!(transactional_id = %id, "fencing a producer from before a restore; restart it");
                let is_open = known.state == TransactionState::Ongoing && known.producer.id == producer.id;
                let aborted = is_open.then(|| known.fenced(self.protocol(), now.time));
                return Ok((aborted, Err(TransactionError::ProducerFenced)));
            }
            let may_be_late = protocol == TransactionProtocol::V1 && shard.may_have_begun_after(id, sent_after);
            match known.ended(producer, end, protocol, new_id, now.time)? {
                EndOutcome::Already(producer) => Ok((None, Ok(producer))),
                EndOutcome::Prepared(_) if may_be_late => Err(TransactionError::MayBeLate),
                EndOutcome::Prepared(_) if self.current_hold().is_some() => Err(TransactionError::Concurrent),
                EndOutcome::Prepared(next) => {
                    let producer = next.completed(now.time).map_or(producer, |completed| completed.producer);
                    Ok((Some(next), Ok(producer)))
                }
            }
        })
        .await?
    }

    /// Like [`update`](TransactionCoordinator::update), but also waits a moment for the markers.
    async fn update_and_end<T>(
        self: &Arc<Self>,
        id: &TransactionalId,
        decide: impl FnOnce(&Transactions, Now) -> Result<(Option<Transaction>, T), TransactionError>,
    ) -> Result<T, TransactionError> {
        let (reply, completed) = self.update(id, decide).await?;
        if let Some(completed) = completed {
            let _ = timeout(MARKERS_WAIT_MAX, completed).await;
        }
        Ok(reply)
    }

    /// Updates a transactional id, and waits until that is replicated. If this ends a transaction, returns the task that writes its
    /// markers, which runs even if replication takes longer than the caller waits.
    async fn update<T>(
        self: &Arc<Self>,
        id: &TransactionalId,
        decide: impl FnOnce(&Transactions, Now) -> Result<(Option<Transaction>, T), TransactionError>,
    ) -> Result<(T, Option<JoinHandle<()>>), TransactionError> {
        self.runtime.partitions().backup_pause.wait_for_end().await;
        let slot = self.runtime.loaded_slot(id).await?;
        let decide = |shard: &mut Transactions, now| {
            let (next, reply) = decide(shard, now)?;
            let is_ending = next.as_ref().is_some_and(|next| next.state.ending().is_some());
            Ok::<_, TransactionError>(result(shard, id, next, (reply, is_ending)))
        };
        let Done { value: (reply, is_ending), end } = self.runtime.update_or_refuse(&slot, id, decide).await?;
        let completed = is_ending.then(|| spawn(self.clone().complete_when_replicated(id.clone(), slot.clone(), end)));
        self.runtime.wait_until_replicated(&slot, end).await?;
        Ok((reply, completed))
    }

    /// The state of a transactional id; `None` if it is unknown.
    ///
    /// # Errors
    /// This broker is not the coordinator, or is loading the transactional id.
    pub fn describe(&self, id: &TransactionalId) -> Result<Option<Transaction>, TransactionError> {
        Ok(self.runtime.slot(id)?.read(|shard, _| shard.get(id).cloned())?)
    }

    /// All transactional ids that this broker coordinates.
    ///
    /// # Errors
    /// Some of them are being loaded.
    pub fn list(&self) -> Result<Vec<ListedTransaction>, TransactionError> {
        Ok(self.runtime.list(Transactions::list)?)
    }

    /// The background tasks, which follow the metadata, expire transactions and their ids, and pause for backups.
    pub fn tasks(self: &Arc<Self>, images: watch::Receiver<Arc<ClusterImage>>) -> Vec<Task> {
        vec![
            Box::pin(self.clone().follow(images)),
            Box::pin(self.clone().expire()),
            Box::pin(self.clone().expire_unused_ids()),
            Box::pin(self.runtime.partitions().clone().pause_for_backups()),
            self.runtime.standby_task(),
        ]
    }

    /// Follows the metadata: hosts the partitions that this broker leads. Runs until the sender of `images` is dropped.
    async fn follow(self: Arc<Self>, mut images: watch::Receiver<Arc<ClusterImage>>) {
        loop {
            let end = take_current(&mut images).position.offset;
            self.runtime.partitions().wait_applied(end).await;
            self.host().await;
            if images.changed().await.is_err() {
                return;
            }
        }
    }
}

/// The result of an operation that changes a transaction to `next`, or leaves it as it is.
fn result<T>(
    shard: &Transactions,
    id: &TransactionalId,
    next: Option<Transaction>,
    reply: T,
) -> CoordinatorResult<TransactionRecord, T> {
    debug_assert!(
        next.as_ref().is_none_or(|next| next.may_follow(shard.get(id))),
        "{:?} becomes {next:?}",
        shard.get(id)
    );
    let record = |next| TransactionRecord { id: id.clone(), transaction: Some(next) };
    CoordinatorResult::new(next.map(record).into_iter().collect(), reply)
}
