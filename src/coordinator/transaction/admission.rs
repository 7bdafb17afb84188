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

use super::other_brokers::by_topic;
use super::{ProducerIdAndEpoch, TransactionCoordinator, TransactionError, TransactionProtocol};
use crate::client::{Destination, text, topic_name};
use crate::coordinator::Unavailable;
use crate::partition::{Partition, TransactionRole};
use crate::types::{PartitionIndex, TopicName, TopicPartition, TransactionalId};
use crate::wire::ErrorCode;
use kafka_protocol::error::ParseResponseErrorCode;
use kafka_protocol::messages::add_partitions_to_txn_request::{AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction};
use kafka_protocol::messages::{self, AddPartitionsToTxnRequest, AddPartitionsToTxnResponse};
use std::collections::HashMap;
use std::sync::Arc;
use tracing::{error, warn};

/// The first version of AddPartitionsToTxn that brokers send.
const VERSION_BROKERS: i16 = 4;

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
        if self.runtime.slot(id).is_err() && self.router.is_remote(Destination::Transaction(id.as_str())) {
            return self.ask_other_broker(id, producer, partitions, protocol).await;
        }
        match protocol {
            TransactionProtocol::V1 => {
                partitions.iter().map(|partition| self.verify(id, producer, partition)).collect()
            }
            TransactionProtocol::V2 => vec![self.add(id, producer, partitions, protocol).await; partitions.len()],
        }
    }

    async fn ask_other_broker(
        &self,
        id: &TransactionalId,
        producer: ProducerIdAndEpoch,
        partitions: &[TopicPartition],
        protocol: TransactionProtocol,
    ) -> Vec<Outcome> {
        let all = |outcome: Outcome| vec![outcome; partitions.len()];
        let not_available = TransactionError::Unavailable(Unavailable::NotAvailable);
        let coordinator = self.router.find(Destination::Transaction(id.as_str())).await;
        let Ok(broker) = coordinator else { return all(Err(not_available)) };
        let mut version = VERSION_BROKERS;
        let response = self.router.ask(Destination::Broker(broker), |served| {
            version = served;
            request(id, producer, partitions, protocol)
        });
        match response.await {
            Ok(response) if response.error_code == 0 => {
                let outcomes = outcomes(&response);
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
) -> AddPartitionsToTxnRequest {
    let topics = by_topic(partitions).map(|(topic, partitions)| {
        AddPartitionsToTxnTopic::default().with_name(topic_name(topic.as_str())).with_partitions(partitions)
    });
    let transaction = AddPartitionsToTxnTransaction::default()
        .with_transactional_id(messages::TransactionalId(text(id.as_str())))
        .with_producer_id(messages::ProducerId(producer.id.0))
        .with_producer_epoch(producer.epoch.0)
        .with_verify_only(protocol == TransactionProtocol::V1)
        .with_topics(topics.collect());
    AddPartitionsToTxnRequest::default().with_transactions(vec![transaction])
}

/// The outcome for each partition in the coordinator's response.
fn outcomes(response: &AddPartitionsToTxnResponse) -> HashMap<TopicPartition, Outcome> {
    let mut outcomes = HashMap::new();
    for topic in response.results_by_transaction.iter().flat_map(|transaction| &transaction.topic_results) {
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
