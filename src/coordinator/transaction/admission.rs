//! Admission of partitions to transactions (KIP-890). Before a partition accepts the first batch of a transaction, its leader asks the
//! transaction coordinator, which may be another broker.
//!
//! Invariants:
//! * Clients of the first protocol add partitions themselves, and the coordinator checks that they have done so.
//!   `transaction.partition.verification.enable` switches this check off.
//! * For other clients, the coordinator adds the partition, and replies when that is replicated.
//! * If the transaction ends before the coordinator replies, the batch does not begin another one.
//!
//! Called by `server::api` for Produce and TxnOffsetCommit. Source: `AddPartitionsToTxnManager`,
//! `ReplicaManager.maybeSendPartitionsToTransactionCoordinator`.

use super::batches::Item;
use super::other_brokers::by_topic;
use super::{ProducerIdAndEpoch, TransactionCoordinator, TransactionError, TransactionProtocol};
use crate::Unavailable;
use crate::client::{self, Destination, Router, text, topic_name};
use crate::partition::{Partition, TransactionRole};
use crate::runtime::retries::Retries;
use crate::types::{BrokerId, PartitionIndex, TRANSACTIONS_TOPIC, TopicName, TopicPartition, TransactionalId};
use crate::wire::ErrorCode;
use futures_util::future::BoxFuture;
use kafka_protocol::error::ParseResponseErrorCode;
use kafka_protocol::messages::add_partitions_to_txn_request::{AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction};
use kafka_protocol::messages::add_partitions_to_txn_response::AddPartitionsToTxnTopicResult;
use kafka_protocol::messages::{self, AddPartitionsToTxnRequest, AddPartitionsToTxnResponse};
use klamm_base::runtime::logging::{error, warn};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The first version of AddPartitionsToTxn that brokers send.
const VERSION_BROKERS: i16 = 4;
/// How long a coordinator that has failed, or its successor, is asked again before the producer gets an error and pauses.
const SUCCESSOR_WAIT_MAX: Duration = Duration::from_secs(1);

type Outcome = Result<(), TransactionError>;

impl TransactionCoordinator {
    /// Asks the transaction coordinator whether a producer may write to these partitions, which this broker leads. Returns the role in
    /// which each partition appends the batch.
    pub async fn admit(
        &self,
        id: &TransactionalId,
        producer: ProducerIdAndEpoch,
        partitions: &[Arc<Partition>],
        protocol: TransactionProtocol,
    ) -> Vec<Result<TransactionRole, TransactionError>> {
        let roles = || partitions.iter().map(|partition| role(partition, producer, protocol));
        let before: Vec<TransactionRole> = roles().collect();
        let names: Vec<_> = partitions.iter().map(|partition| partition.topic_partition().clone()).collect();
        let outcomes = self.ask_coordinator(id, producer, &names, protocol).await;
        let roles = match protocol {
            TransactionProtocol::V1 => before,
            // The previous transaction may have ended in the meantime. Its late batches have an old epoch, so the new roles are safe.
            TransactionProtocol::V2 => roles().collect(),
        };
        roles.into_iter().zip(outcomes).map(|(role, outcome)| outcome.map(|()| role)).collect()
    }

    /// Like [`admit`](TransactionCoordinator::admit) for one partition. Does not ask the coordinator if the transaction is open there.
    ///
    /// # Errors
    /// The producer may not write to the partition.
    pub async fn admit_one(
        &self,
        id: &TransactionalId,
        producer: ProducerIdAndEpoch,
        partition: &Arc<Partition>,
        protocol: TransactionProtocol,
    ) -> Result<TransactionRole, TransactionError> {
        if role(partition, producer, protocol) == TransactionRole::Records {
            return Ok(TransactionRole::Records);
        }
        let mut roles = self.admit(id, producer, std::slice::from_ref(partition), protocol).await;
        roles.pop().expect("there is one role for each partition")
    }

    async fn ask_coordinator(
        &self,
        id: &TransactionalId,
        producer: ProducerIdAndEpoch,
        partitions: &[TopicPartition],
        protocol: TransactionProtocol,
    ) -> Vec<Outcome> {
        if protocol == TransactionProtocol::V1 && !self.runtime.partitions().config().transactions.is_verified {
            return vec![Ok(()); partitions.len()];
        }
        if self.remote_coordinator(id).is_some()
            && let Some(outcomes) = Box::pin(self.ask_other_brokers(id, producer, partitions, protocol)).await
        {
            return outcomes;
        }
        match protocol {
            TransactionProtocol::V1 => {
                let _ = self.runtime.loaded_slot(id).await;
                partitions.iter().map(|partition| self.verify(id, producer, partition)).collect()
            }
            TransactionProtocol::V2 => vec![self.add(id, producer, partitions, protocol).await; partitions.len()],
        }
    }

    /// The coordinator of a transactional id, if that is another broker.
    fn remote_coordinator(&self, id: &TransactionalId) -> Option<BrokerId> {
        if self.runtime.slot(id).is_ok() {
            return None;
        }
        let broker = self.runtime.leader(TRANSACTIONS_TOPIC, self.partition_of(id)?)?;
        self.router.is_remote(Destination::Broker(broker.0)).then_some(broker)
    }

    /// Asks the coordinator, and its successor if it has just failed. Returns `None` if no other broker is the coordinator any more.
    async fn ask_other_brokers(
        &self,
        id: &TransactionalId,
        producer: ProducerIdAndEpoch,
        partitions: &[TopicPartition],
        protocol: TransactionProtocol,
    ) -> Option<Vec<Outcome>> {
        let deadline = Instant::now() + SUCCESSOR_WAIT_MAX;
        let mut retries = Retries::new(self.runtime.partitions());
        loop {
            let broker = self.remote_coordinator(id)?;
            let mut submitted = self.admissions.submit(broker, request(id, producer, partitions, protocol));
            let has_moved = || self.remote_coordinator(id) != Some(broker);
            let Some(exchange) = retries.unless_moved(has_moved, submitted.response()).await else { continue };
            let (version, ref response) = *exchange?;
            let may_be_moving = match response {
                Ok(response) => is_unavailable(results_of(id, response)),
                Err(_) => version >= VERSION_BROKERS,
            };
            if !may_be_moving || Instant::now() >= deadline {
                return Some(Asked { broker, version, id, partitions }.outcomes(response));
            }
            retries.pause().await;
        }
    }
}

impl Item for AddPartitionsToTxnTransaction {
    type Key = messages::TransactionalId;
    type Sender = Router;
    /// With the version of the request.
    type Response = (i16, Result<AddPartitionsToTxnResponse, client::Error>);

    fn key(&self) -> Self::Key {
        self.transactional_id.clone()
    }

    fn send(router: Router, broker: BrokerId, transactions: Vec<Self>) -> BoxFuture<'static, Self::Response> {
        Box::pin(async move {
            let mut version = VERSION_BROKERS;
            let request = |served| {
                version = served;
                AddPartitionsToTxnRequest::default().with_transactions(transactions)
            };
            let response = router.ask(Destination::Broker(broker.0), request).await;
            (version, response)
        })
    }
}

/// A request that was sent to the coordinator on another broker.
struct Asked<'a> {
    broker: BrokerId,
    version: i16,
    id: &'a TransactionalId,
    partitions: &'a [TopicPartition],
}

impl Asked<'_> {
    fn outcomes(self, response: &Result<AddPartitionsToTxnResponse, client::Error>) -> Vec<Outcome> {
        let Asked { broker, version, id, partitions } = self;
        let all = |outcome: Outcome| vec![outcome; partitions.len()];
        let not_available = TransactionError::Unavailable(Unavailable::NotAvailable);
        match response {
            Ok(response) if response.error_code == 0 => {
                let outcomes = outcomes(results_of(id, response));
                partitions.iter().map(|partition| *outcomes.get(partition).unwrap_or(&Err(not_available))).collect()
            }
            Ok(response) => {
                let code = response.error_code.err();
                error!(
                    %broker, transactional_id = %id, error = ?code,
                    "the transaction coordinator refused this broker's request; grant its user ClusterAction on the cluster"
                );
                let is_final = code == Some(ErrorCode::ClusterAuthorizationFailed);
                all(Err(if is_final { TransactionError::InvalidState } else { not_available }))
            }
            Err(error) if version < VERSION_BROKERS => {
                warn!(%broker, transactional_id = %id, %error, "the transaction coordinator is too old to verify transactions; upgrade it");
                all(Ok(()))
            }
            Err(error) => {
                warn!(%broker, transactional_id = %id, %error, "could not ask the transaction coordinator; the producer will retry");
                all(Err(not_available))
            }
        }
    }
}

/// The role in which a partition would append a batch of the producer now.
fn role(partition: &Partition, producer: ProducerIdAndEpoch, protocol: TransactionProtocol) -> TransactionRole {
    match partition.begin_verification(producer.id, producer.epoch) {
        Some(mut verification) => {
            verification.has_own_epoch = protocol == TransactionProtocol::V2;
            TransactionRole::Verified(verification)
        }
        None => TransactionRole::Records,
    }
}

fn request(
    id: &TransactionalId,
    producer: ProducerIdAndEpoch,
    partitions: &[TopicPartition],
    protocol: TransactionProtocol,
) -> AddPartitionsToTxnTransaction {
    let topics = by_topic(partitions).map(|(topic, partitions)| {
        AddPartitionsToTxnTopic::default().with_name(topic_name(topic.as_str())).with_partitions(partitions)
    });
    AddPartitionsToTxnTransaction::default()
        .with_transactional_id(messages::TransactionalId(text(id.as_str())))
        .with_producer_id(messages::ProducerId(producer.id.0))
        .with_producer_epoch(producer.epoch.0)
        .with_verify_only(protocol == TransactionProtocol::V1)
        .with_topics(topics.collect())
}

/// The part of a response that belongs to one transaction.
fn results_of<'a>(
    id: &TransactionalId,
    response: &'a AddPartitionsToTxnResponse,
) -> &'a [AddPartitionsToTxnTopicResult] {
    let own = response.results_by_transaction.iter().find(|result| result.transactional_id.as_str() == id.as_str());
    own.map_or(&[], |result| &result.topic_results)
}

/// Whether the broker that was asked is not the coordinator yet, or no longer.
fn is_unavailable(topics: &[AddPartitionsToTxnTopicResult]) -> bool {
    use ErrorCode::{CoordinatorLoadInProgress, NotCoordinator};
    let mut codes =
        topics.iter().flat_map(|topic| &topic.results_by_partition).map(|one| one.partition_error_code.err());
    codes.any(|code| matches!(code, Some(NotCoordinator | CoordinatorLoadInProgress)))
}

/// The outcome for each partition in the coordinator's response.
fn outcomes(topics: &[AddPartitionsToTxnTopicResult]) -> HashMap<TopicPartition, Outcome> {
    let mut outcomes = HashMap::new();
    for topic in topics {
        let Ok(name) = TopicName::new(&topic.name) else { continue };
        for result in &topic.results_by_partition {
            let partition = TopicPartition { topic: name.clone(), partition: PartitionIndex(result.partition_index) };
            let outcome = result.partition_error_code.err().map_or(Ok(()), |code| Err(transaction_error(code)));
            outcomes.insert(partition, outcome);
        }
    }
    outcomes
}

fn transaction_error(code: ErrorCode) -> TransactionError {
    match code {
        ErrorCode::ProducerFenced | ErrorCode::InvalidProducerEpoch => TransactionError::ProducerFenced,
        ErrorCode::InvalidProducerIdMapping => TransactionError::InvalidProducerIdMapping,
        ErrorCode::ConcurrentTransactions => TransactionError::Concurrent,
        ErrorCode::InvalidTxnState => TransactionError::InvalidState,
        ErrorCode::TransactionAbortable => TransactionError::NotAdded,
        // The producer retries: metadata may be outdated, or the coordinator may be moving to another broker.
        _ => TransactionError::Unavailable(Unavailable::NotAvailable),
    }
}
