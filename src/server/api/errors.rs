//! Converts errors of other modules to Kafka's error codes, with one exhaustive `match` for each type.

use crate::coordinator::transaction::TransactionError;
use crate::coordinator::{GroupError, Unavailable};
use crate::kraft::controller::{self, ProposeError, TopicError};
use crate::partition::{AppendError, LookupError, ProducerError, ReadError, Unacknowledged};
use crate::record::InvalidBatch;
use crate::wire::ErrorCode;
use kafka_protocol::protocol::StrBytes;

/// An error code and its message, like Kafka's `ApiError`.
pub(crate) type ApiError<Message = String> = (ErrorCode, Message);

/// Kafka's message for CLUSTER_AUTHORIZATION_FAILED.
pub(super) const CLUSTER_AUTHORIZATION_FAILED: &str = "Cluster authorization failed.";
/// Kafka's message for GROUP_AUTHORIZATION_FAILED.
pub(super) const GROUP_AUTHORIZATION_FAILED: &str = "Group authorization failed.";
/// Kafka's message for TOPIC_AUTHORIZATION_FAILED.
pub(super) const TOPIC_AUTHORIZATION_FAILED: &str = "Topic authorization failed.";

/// The message for an error of [`authorized_controller`](super::authorized_controller). A request that could not be forwarded has none,
/// because it gets another code later.
pub(super) fn cluster_error_message(code: ErrorCode) -> Option<StrBytes> {
    (code == ErrorCode::ClusterAuthorizationFailed).then(|| StrBytes::from_static_str(CLUSTER_AUTHORIZATION_FAILED))
}

pub(super) fn lookup_error(e: LookupError) -> ErrorCode {
    match e {
        LookupError::Unknown => ErrorCode::UnknownTopicOrPartition,
        LookupError::NotHosted => ErrorCode::NotLeaderOrFollower,
        LookupError::Offline => ErrorCode::KafkaStorageError,
    }
}

pub(super) fn read_error(e: &ReadError) -> ErrorCode {
    match e {
        ReadError::NotLeader => ErrorCode::NotLeaderOrFollower,
        ReadError::FencedEpoch => ErrorCode::FencedLeaderEpoch,
        ReadError::UnknownEpoch => ErrorCode::UnknownLeaderEpoch,
        ReadError::OutOfRange { .. } => ErrorCode::OffsetOutOfRange,
        ReadError::Downloading => ErrorCode::RequestTimedOut,
        ReadError::Tiered => ErrorCode::OffsetMovedToTieredStorage,
        ReadError::HighWatermarkUnknown => ErrorCode::OffsetNotAvailable,
        // As in Kafka. With a retriable error, a client would retry forever.
        ReadError::Corrupt(_) => ErrorCode::CorruptMessage,
        ReadError::Offline | ReadError::Failed(_) => ErrorCode::KafkaStorageError,
    }
}

/// The error code, with a message if the user of the producer can fix the cause.
pub(super) fn append_error(e: &AppendError) -> (ErrorCode, Option<String>) {
    match e {
        AppendError::NotLeader | AppendError::EndsElsewhere => (ErrorCode::NotLeaderOrFollower, None),
        AppendError::Mirrored { .. } => (ErrorCode::PolicyViolation, Some(e.to_string())),
        AppendError::NotEnoughReplicas { .. } | AppendError::Promoting => {
            (ErrorCode::NotEnoughReplicas, Some(e.to_string()))
        }
        AppendError::Offline => (ErrorCode::KafkaStorageError, None),
        AppendError::DiskFull(_) | AppendError::NoDescriptors => (ErrorCode::KafkaStorageError, Some(e.to_string())),
        AppendError::LargerThanSegment { .. } => (ErrorCode::RecordListTooLarge, Some(e.to_string())),
    }
}

pub(super) fn unacknowledged(e: Unacknowledged) -> ErrorCode {
    match e {
        Unacknowledged::TimedOut => ErrorCode::RequestTimedOut,
        Unacknowledged::NotLeader => ErrorCode::NotLeaderOrFollower,
        Unacknowledged::Offline => ErrorCode::KafkaStorageError,
    }
}

pub(super) fn producer_refusal(refusal: &ProducerError) -> ErrorCode {
    match refusal {
        ProducerError::OutOfOrderSequence { .. } => ErrorCode::OutOfOrderSequenceNumber,
        ProducerError::InvalidProducerEpoch { .. } => ErrorCode::InvalidProducerEpoch,
        ProducerError::InvalidTransactionState { .. } => ErrorCode::InvalidTxnState,
        ProducerError::CoordinatorFenced { .. } => ErrorCode::TransactionCoordinatorFenced,
    }
}

pub(super) fn invalid_batch(e: &InvalidBatch) -> ErrorCode {
    match e {
        InvalidBatch::CorruptMessage(_) => ErrorCode::CorruptMessage,
        InvalidBatch::InvalidRecord { .. } => ErrorCode::InvalidRecord,
        InvalidBatch::InvalidTimestamp { .. } => ErrorCode::InvalidTimestamp,
        InvalidBatch::MessageTooLarge { .. }
        | InvalidBatch::RecompressedTooLarge { .. }
        | InvalidBatch::DecompressedTooLarge(_) => ErrorCode::MessageTooLarge,
        InvalidBatch::UnsupportedCompressionType(_) => ErrorCode::UnsupportedCompressionType,
    }
}

pub(super) fn topic_error(e: &TopicError) -> ErrorCode {
    match e {
        TopicError::InvalidTopic(_) => ErrorCode::InvalidTopicException,
        TopicError::TopicAlreadyExists(_) => ErrorCode::TopicAlreadyExists,
        TopicError::InvalidRequest(_) | TopicError::NamedTwice(_) => ErrorCode::InvalidRequest,
        TopicError::InvalidPartitions(_) => ErrorCode::InvalidPartitions,
        TopicError::InvalidReplicationFactor(_) => ErrorCode::InvalidReplicationFactor,
        TopicError::InvalidReplicaAssignment(_) => ErrorCode::InvalidReplicaAssignment,
        TopicError::InvalidConfig(_) => ErrorCode::InvalidConfig,
        TopicError::PolicyViolation(_) => ErrorCode::PolicyViolation,
        TopicError::UnknownTopic(_) => ErrorCode::UnknownTopicOrPartition,
        TopicError::UnknownTopicId(_) => ErrorCode::UnknownTopicId,
        TopicError::Unauthorized(_) => ErrorCode::TopicAuthorizationFailed,
        TopicError::ThrottlingQuotaExceeded => ErrorCode::ThrottlingQuotaExceeded,
    }
}

/// The message for an error code. As in Kafka, THROTTLING_QUOTA_EXCEEDED has none.
pub(super) fn topic_error_text(e: &TopicError) -> Option<StrBytes> {
    (*e != TopicError::ThrottlingQuotaExceeded).then(|| StrBytes::from_string(e.to_string()))
}

pub(super) fn group_error(e: GroupError) -> ErrorCode {
    match e {
        GroupError::Unavailable(e) => unavailable(e),
        GroupError::InvalidGroupId => ErrorCode::InvalidGroupId,
        GroupError::InvalidSessionTimeout => ErrorCode::InvalidSessionTimeout,
        GroupError::InconsistentProtocol => ErrorCode::InconsistentGroupProtocol,
        GroupError::UnknownMember => ErrorCode::UnknownMemberId,
        GroupError::MemberIdRequired => ErrorCode::MemberIdRequired,
        GroupError::FencedInstanceId => ErrorCode::FencedInstanceId,
        GroupError::IllegalGeneration => ErrorCode::IllegalGeneration,
        GroupError::RebalanceInProgress => ErrorCode::RebalanceInProgress,
        GroupError::FencedMemberEpoch => ErrorCode::FencedMemberEpoch,
        GroupError::StaleMemberEpoch => ErrorCode::StaleMemberEpoch,
        GroupError::UnreleasedInstanceId => ErrorCode::UnreleasedInstanceId,
        GroupError::InvalidExpression => ErrorCode::InvalidRegularExpression,
        GroupError::InvalidRequest => ErrorCode::InvalidRequest,
        GroupError::InvalidTopology => ErrorCode::StreamsInvalidTopology,
        GroupError::MaxSizeReached => ErrorCode::GroupMaxSizeReached,
        GroupError::NotEmpty => ErrorCode::NonEmptyGroup,
        GroupError::UnknownGroup | GroupError::ShareGroup => ErrorCode::GroupIdNotFound,
        GroupError::SubscribedToTopic => ErrorCode::GroupSubscribedToTopic,
        GroupError::UnstableOffset => ErrorCode::UnstableOffsetCommit,
        GroupError::MetadataTooLarge => ErrorCode::OffsetMetadataTooLarge,
        GroupError::CommitTooLarge => ErrorCode::InvalidCommitOffsetSize,
    }
}

pub(super) fn unavailable(e: Unavailable) -> ErrorCode {
    match e {
        Unavailable::NotCoordinator => ErrorCode::NotCoordinator,
        Unavailable::Loading => ErrorCode::CoordinatorLoadInProgress,
        Unavailable::NotAvailable => ErrorCode::CoordinatorNotAvailable,
        Unavailable::TooLarge => ErrorCode::UnknownServerError,
    }
}

pub(super) fn transaction_error(e: TransactionError) -> ErrorCode {
    match e {
        TransactionError::Unavailable(e) => unavailable(e),
        TransactionError::InvalidTimeout => ErrorCode::InvalidTransactionTimeout,
        TransactionError::InvalidProducerIdMapping => ErrorCode::InvalidProducerIdMapping,
        TransactionError::ProducerFenced => ErrorCode::ProducerFenced,
        TransactionError::Concurrent | TransactionError::MayBeLate => ErrorCode::ConcurrentTransactions,
        TransactionError::InvalidState => ErrorCode::InvalidTxnState,
        TransactionError::NotAdded => ErrorCode::TransactionAbortable,
        // Callers that can allocate a producer id retry with one and never return this error.
        TransactionError::NeedsProducerId => ErrorCode::CoordinatorLoadInProgress,
    }
}

pub(super) fn controller_error(e: &controller::Error) -> ErrorCode {
    match e {
        controller::Error::Quorum(ProposeError::NotLeader | ProposeError::Stale) => ErrorCode::NotController,
        controller::Error::ControllerUnavailable(_) | controller::Error::OnlyControllers => ErrorCode::NotController,
        controller::Error::RequestTooLarge => ErrorCode::PolicyViolation,
        controller::Error::Quorum(ProposeError::NoRoom(_)) => ErrorCode::KafkaStorageError,
        controller::Error::Quorum(ProposeError::Inconsistent(_) | ProposeError::Failed(_))
        | controller::Error::ProducerIdsExhausted
        | controller::Error::UnsupportedFeature { .. } => ErrorCode::UnknownServerError,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_controller_is_not_reported_as_a_missing_permission() {
        assert_eq!(cluster_error_message(ErrorCode::NotController), None);
        let denied = cluster_error_message(ErrorCode::ClusterAuthorizationFailed);
        assert_eq!(denied.as_deref(), Some(CLUSTER_AUTHORIZATION_FAILED));
    }
}
