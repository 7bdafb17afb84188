//! The errors after which clients repeat a request.

use crate::tests::simulation::world::World;
use crate::types::BrokerId;
use crate::wire::{ApiKey, ErrorCode};
use kafka_protocol::error::ParseResponseErrorCode;

/// This is stricter than the protocol's list of retriable errors, because clients expect only some of those from each API.
pub(super) fn is_retried(api: ApiKey, error: ErrorCode) -> bool {
    let is_for_leader = matches!(api, ApiKey::Produce | ApiKey::Fetch);
    match error {
        ErrorCode::UnknownTopicOrPartition => api != ApiKey::OffsetFetch,
        ErrorCode::NotLeaderOrFollower | ErrorCode::KafkaStorageError | ErrorCode::RequestTimedOut => is_for_leader,
        ErrorCode::NotEnoughReplicas | ErrorCode::NotEnoughReplicasAfterAppend => api == ApiKey::Produce,
        ErrorCode::OffsetNotAvailable => api == ApiKey::Fetch,
        ErrorCode::NotCoordinator | ErrorCode::CoordinatorNotAvailable | ErrorCode::CoordinatorLoadInProgress => {
            !is_for_leader
        }
        ErrorCode::ConcurrentTransactions => !matches!(api, ApiKey::Fetch | ApiKey::OffsetCommit | ApiKey::OffsetFetch),
        ErrorCode::UnstableOffsetCommit => api == ApiKey::OffsetFetch,
        _ => false,
    }
}

/// `None` for an error, which is a violation unless clients retry it.
pub(super) fn check(world: &World, node: BrokerId, api: ApiKey, code: i16) -> Option<()> {
    let Some(error) = code.err() else { return Some(()) };
    world
        .ledger
        .lock()
        .expect_response(is_retried(api, error), || format!("node {node} ended a client's {api:?} with {error:?}"));
    None
}
