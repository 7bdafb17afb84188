//! Verifies the transaction of a Produce request: whether its producer may write in it, and which partitions it adds to it (KIP-890).
//!
//! Invariants:
//! * the client is authorized for the transactional id, and then for each topic, before the transaction coordinator is asked;
//! * no batch of a request is appended before the coordinator has verified all partitions in which the request begins a
//!   transaction. Partitions with an ongoing transaction need no verification.
//!
//! Source: `KafkaApis.handleProduceRequest`, `ReplicaManager.handleProduceAppend`.

use super::blocked::{Blocked, VerifiedPartitions};
use super::run::{CheckOutcome, Run, Stopped, Target, Unfit};
use super::{VERSION_ABORTABLE, VERSION_ADDS_PARTITIONS};
use crate::api::Call;
use crate::api::errors::transaction_error;
use crate::api::transactions::authorize_transactional_id;
use crate::coordinator::transaction::{
    ProducerIdAndEpoch, TransactionCoordinator, TransactionError, TransactionProtocol,
};
use crate::partition::{Partition, TransactionRole};
use crate::record::BatchInfo;
use crate::runtime::logging::debug;
use crate::types::{TopicPartition, TransactionalId};
use crate::wire::ErrorCode;
use crate::wire::produce::{self, PartitionResponse};
use futures_util::FutureExt;
use std::collections::HashMap;
use std::sync::Arc;

/// Partitions in which a request begins a transaction.
type Unverified = HashMap<TopicPartition, Arc<Partition>>;

impl<'a> Run<'a> {
    /// Has the coordinator verify the partitions from `from` on in which a request begins a transaction.
    pub(super) fn verify_transaction(
        &mut self,
        id: &str,
        partitions: &mut [produce::Partition<'a>],
        from: usize,
    ) -> CheckOutcome {
        let (id, producer) = match transaction(self.call, id, &partitions[from..]) {
            Ok(Some(transaction)) => transaction,
            Ok(None) => return CheckOutcome::Done,
            Err(code) => {
                debug!(transactional_id = id, error = ?code, peer = %self.call.client.peer, "rejected transactional request");
                partitions[from..]
                    .iter_mut()
                    .for_each(|partition| partition.answer = PartitionResponse::error(code.code()));
                return CheckOutcome::Rejected;
            }
        };
        let protocol = if self.call.version >= VERSION_ADDS_PARTITIONS {
            TransactionProtocol::V2
        } else {
            TransactionProtocol::V1
        };
        loop {
            let unverified = self.find_unverified(producer, partitions, from);
            if unverified.is_empty() {
                if self.verified_roles.iter().any(|(_, role)| role.is_ok()) {
                    let client_id = self.call.client_id.unwrap_or_default();
                    self.services.transactional_producers.record(producer.id, client_id, self.call.client.host());
                }
                return CheckOutcome::Done;
            }
            if self.has_pending_batches() {
                // An earlier request of the run may begin the same transaction in these partitions.
                self.append(partitions);
                continue;
            }
            let coordinator = self.services.transactions.clone();
            let mut verification = Box::pin(verify(coordinator, id.clone(), producer, unverified, protocol));
            match verification.as_mut().now_or_never() {
                Some(verified) => self.verified.get_or_insert_default().extend(verified),
                None => return CheckOutcome::Stopped(Stopped::Blocked(Blocked::Transaction(verification))),
            }
        }
    }

    /// Finds the partitions in which a request begins a transaction: sets the roles of those that are verified, and returns the others.
    fn find_unverified(
        &mut self,
        producer: ProducerIdAndEpoch,
        partitions: &[produce::Partition<'a>],
        from: usize,
    ) -> Unverified {
        let mut unverified = HashMap::new();
        self.verified_roles.clear();
        for (at, data) in partitions.iter().enumerate().skip(from) {
            if producer_of(data).is_none() || self.find(data).is_err() {
                continue;
            }
            let Some(Target { partition, is_internal: false, .. }) = self.target else { continue };
            if partition.begin_verification(producer.id, producer.epoch).is_none() {
                continue;
            }
            let name = partition.topic_partition();
            match self.verified.as_ref().and_then(|verified| verified.get(name)) {
                Some(role) => self.verified_roles.push((at, *role)),
                None => drop(unverified.insert(name.clone(), partition.clone())),
            }
        }
        unverified
    }

    /// The role with which a partition appends a transactional batch.
    pub(super) fn transactional_role(&self, at: usize) -> Result<TransactionRole, Unfit> {
        if self.transactional_id.is_none() {
            return Err(Unfit::rejected(ErrorCode::TransactionalIdAuthorizationFailed, None));
        }
        match self.verified_roles.binary_search_by_key(&at, |(at, _)| *at) {
            Ok(found) => self.verified_roles[found].1.map_err(|error| not_verified(self.call.version, error)),
            Err(_) => Ok(TransactionRole::Records),
        }
    }
}

async fn verify(
    coordinator: Arc<TransactionCoordinator>,
    id: TransactionalId,
    producer: ProducerIdAndEpoch,
    unverified: Unverified,
    protocol: TransactionProtocol,
) -> VerifiedPartitions {
    let (names, partitions): (Vec<_>, Vec<_>) = unverified.into_iter().unzip();
    let roles = coordinator.admit(&id, producer, &partitions, protocol).await;
    names.into_iter().zip(roles).collect()
}

/// The transactional id and the producer of a request that has transactional batches.
fn transaction(
    call: &Call<'_>,
    id: &str,
    partitions: &[produce::Partition<'_>],
) -> Result<Option<(TransactionalId, ProducerIdAndEpoch)>, ErrorCode> {
    let mut producers = partitions.iter().filter_map(producer_of);
    let Some(producer) = producers.next() else { return Ok(None) };
    let id = authorize_transactional_id(call, id)?;
    match producers.all(|other| other == producer) {
        true => Ok(Some((id, producer))),
        false => Err(ErrorCode::InvalidProducerIdMapping),
    }
}

/// The producer of a transactional batch.
fn producer_of(data: &produce::Partition<'_>) -> Option<ProducerIdAndEpoch> {
    let info = BatchInfo::parse_header(data.records?).ok()?;
    let producer = ProducerIdAndEpoch { id: info.producer_id, epoch: info.producer_epoch };
    info.attributes.is_transactional().then_some(producer)
}

fn not_verified(version: i16, error: TransactionError) -> Unfit {
    match error {
        // Old clients would take an error of the coordinator for a fatal error of the partition.
        TransactionError::Unavailable(_) | TransactionError::Concurrent => {
            let message = "Unable to verify the partition has been added to the transaction. Underlying error";
            let code = transaction_error(error);
            Unfit::rejected(ErrorCode::NotEnoughReplicas, Some(format!("{message}: {code:?}")))
        }
        TransactionError::ProducerFenced => Unfit::rejected(ErrorCode::InvalidProducerEpoch, None),
        TransactionError::InvalidState => not_added(),
        TransactionError::NotAdded if version < VERSION_ABORTABLE => not_added(),
        error => Unfit::rejected(transaction_error(error), None),
    }
}

fn not_added() -> Unfit {
    Unfit::rejected(ErrorCode::InvalidTxnState, Some("Partition was not added to the transaction".to_owned()))
}
