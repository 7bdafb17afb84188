//! Why the state of a share partition could not be read or written.

use crate::runtime::shard::Unavailable;
use crate::wire::{ErrorCode, name_of};
use kafka_protocol::error::ParseResponseErrorCode;

/// Why the state of a share partition could not be read or written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StateError {
    /// The share coordinator cannot serve the request now, or is unreachable.
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
    /// The partition has a newer leader.
    #[error("the partition has a newer leader")]
    FencedLeaderEpoch,
    /// The start offset was set again.
    #[error("the group's offsets were changed")]
    FencedStateEpoch,
    /// The partition does not exist.
    #[error("the partition does not exist")]
    UnknownPartition,
    /// The group has never been assigned the partition, or its offsets were deleted.
    #[error("the group has no state for the partition")]
    Uninitialized,
    /// The share coordinator on another broker returned this error code.
    #[error("the share coordinator returned {}", name_of(*.0))]
    Refused(i16),
}

impl StateError {
    /// Converts the error code of another broker.
    pub(super) fn check(code: i16) -> Result<(), StateError> {
        Err(match code.err() {
            None => return Ok(()),
            Some(ErrorCode::NotCoordinator) => Unavailable::NotCoordinator.into(),
            Some(ErrorCode::CoordinatorLoadInProgress) => Unavailable::Loading.into(),
            Some(ErrorCode::CoordinatorNotAvailable | ErrorCode::RequestTimedOut) => Unavailable::NotAvailable.into(),
            Some(ErrorCode::FencedLeaderEpoch) => StateError::FencedLeaderEpoch,
            Some(ErrorCode::FencedStateEpoch) => StateError::FencedStateEpoch,
            Some(ErrorCode::UnknownTopicOrPartition) => StateError::UnknownPartition,
            Some(ErrorCode::InvalidRequest) => StateError::Uninitialized,
            Some(_) => StateError::Refused(code),
        })
    }
}
