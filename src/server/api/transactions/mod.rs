//! The APIs of transactions and idempotent producers, and the functions that they share.

pub(super) mod add_offsets_to_txn;
pub(super) mod add_partitions_to_txn;
pub(super) mod describe_producers;
pub(super) mod describe_transactions;
pub(super) mod end_txn;
pub(super) mod init_producer_id;
pub(super) mod list_transactions;
pub(super) mod txn_offset_commit;
pub(super) mod write_txn_markers;

use super::errors::transaction_error;
use super::{Call, Services};
use crate::coordinator::transaction::{ProducerIdAndEpoch, TransactionError};
use crate::kraft::controller::{Error, ProposeError};
use crate::security::{Operation, Resource};
use crate::types::{ProducerEpoch, ProducerId, TransactionalId};
use crate::wire::ErrorCode;
use kafka_protocol::messages::ProducerId as WireProducerId;

/// The first version of AddPartitionsToTxn, AddOffsetsToTxn and EndTxn whose clients understand PRODUCER_FENCED.
const VERSION_PRODUCER_FENCED: i16 = 2;

pub(crate) fn producer(id: WireProducerId, epoch: i16) -> ProducerIdAndEpoch {
    ProducerIdAndEpoch { id: ProducerId(id.0), epoch: ProducerEpoch(epoch) }
}

/// Authorizes the client to write with a transactional id, and checks the id.
pub(super) fn authorize_transactional_id(call: &Call<'_>, id: &str) -> Result<TransactionalId, ErrorCode> {
    call.authorize(Operation::Write, Resource::TransactionalId(id))?;
    check_transactional_id(id)
}

/// Checks a transactional id, which must not be empty.
pub(super) fn check_transactional_id(id: &str) -> Result<TransactionalId, ErrorCode> {
    if id.is_empty() { Err(ErrorCode::InvalidRequest) } else { Ok(TransactionalId::from(id)) }
}

/// The error code that clients of this version understand.
pub(super) fn error_for_version(version: i16, error: TransactionError) -> ErrorCode {
    match transaction_error(error) {
        ErrorCode::ProducerFenced if version < VERSION_PRODUCER_FENCED => ErrorCode::InvalidProducerEpoch,
        code => code,
    }
}

/// Calls the coordinator, and calls it again with a new producer id if it needs one.
pub(super) async fn with_producer_id<T, F: Future<Output = Result<T, TransactionError>>>(
    services: &Services,
    ask: impl Fn(Option<ProducerId>) -> F,
    error_for_version: impl Fn(TransactionError) -> ErrorCode,
) -> Result<T, ErrorCode> {
    match ask(None).await {
        Err(TransactionError::NeedsProducerId) => {
            let new_id = new_producer_id(services).await?;
            ask(Some(new_id)).await.map_err(error_for_version)
        }
        done => done.map_err(error_for_version),
    }
}

/// Allocates a producer id.
pub(super) async fn new_producer_id(services: &Services) -> Result<ProducerId, ErrorCode> {
    services.producer_ids.next(&*services.membership).await.map_err(|error| {
        crate::runtime::logging::warn!(%error, "could not allocate a producer id");
        unavailable(&error)
    })
}

/// Producers retry only on the errors of a coordinator; other errors are fatal to them. `RPCProducerIdManager` uses the same code. A
/// broker whose quorum failed stops as well, and its producers continue once it is back.
fn unavailable(e: &Error) -> ErrorCode {
    match e {
        Error::Quorum(
            ProposeError::NotLeader | ProposeError::Stale | ProposeError::NoRoom(_) | ProposeError::Failed(_),
        )
        | Error::ControllerUnavailable(_) => ErrorCode::CoordinatorLoadInProgress,
        Error::Quorum(ProposeError::Inconsistent(_))
        | Error::OnlyControllers
        | Error::ProducerIdsExhausted
        | Error::RequestTooLarge
        | Error::UnsupportedFeature { .. } => ErrorCode::UnknownServerError,
    }
}
