//! Why the transaction coordinator refuses a request.

use crate::runtime::shard::Unavailable;

/// Why the transaction coordinator refuses a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TransactionError {
    /// The coordinator cannot serve the transactional id now.
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
    /// The timeout is not positive, or longer than `transaction.max.timeout.ms`.
    #[error("the transaction timeout must be positive and at most transaction.max.timeout.ms")]
    InvalidTimeout,
    /// The transactional id has another producer id, or none.
    #[error("the producer id does not belong to the transactional id")]
    InvalidProducerIdMapping,
    /// Another producer uses the transactional id.
    #[error("a newer producer uses the transactional id")]
    ProducerFenced,
    /// The previous transaction has not ended yet.
    #[error("the previous transaction has not ended yet")]
    Concurrent,
    /// EndTxn may have been sent before the open transaction began. The caller must check that its client is still connected.
    #[error("the request may belong to an earlier transaction")]
    MayBeLate,
    /// The request does not fit the state of the transaction.
    #[error("the request does not fit the state of the transaction")]
    InvalidState,
    /// The partition has not been added to the transaction.
    #[error("the partition has not been added to the transaction")]
    NotAdded,
    /// The caller must repeat the request with a new producer id.
    #[error("a new producer id is needed")]
    NeedsProducerId,
}
