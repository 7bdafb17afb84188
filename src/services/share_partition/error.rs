//! Why a request to a share partition fails.

use super::window::AckError;
use crate::coordinator::share::StateError;
use crate::partition::ReadError;

/// Why records of a partition could not be fetched or acknowledged.
#[derive(Debug, thiserror::Error)]
pub enum ShareError {
    /// This broker does not lead the partition, or its log could not be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The log has a damaged batch, or its file could not be read.
    #[error("could not read the log: {0}")]
    Unreadable(String),
    /// The state could not be read or written.
    #[error(transparent)]
    State(#[from] StateError),
    /// The member does not hold the records.
    #[error(transparent)]
    Ack(#[from] AckError),
    /// No member has fetched from the partition since this broker began to lead it.
    #[error("the group has not fetched from this partition")]
    NotFetched,
}
