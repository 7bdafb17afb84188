//! The error of a request, with Kafka's error code and message.

use crate::controller::{Error, ProposeError, TopicError};
use crate::wire::{ErrorCode, NONE};
use kafka_protocol::protocol::StrBytes;

/// How many unknown partitions get a message in one response. A request needs only four bytes to name one.
const EXPLAINED_UNKNOWN_MAX: usize = 10_000;

/// Why the controller rejects a request, or one of its parts.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub(super) struct RequestError {
    pub(super) code: ErrorCode,
    message: String,
}

impl RequestError {
    pub(super) fn new(code: ErrorCode, message: impl Into<String>) -> RequestError {
        RequestError { code, message: message.into() }
    }

    /// Another node is the active controller, or none is.
    pub(super) fn not_controller() -> RequestError {
        RequestError::new(ErrorCode::NotController, "This is not the correct controller for this cluster.")
    }

    /// The message for responses. As in Kafka, there is none if the code says the same.
    pub(super) fn message(&self) -> Option<StrBytes> {
        (!self.message.is_empty()).then(|| StrBytes::from_string(self.message.clone()))
    }
}

/// Converts the outcomes of the partitions in one request.
#[derive(Default)]
pub(super) struct PartitionErrors {
    unknown: usize,
}

impl PartitionErrors {
    pub(super) fn code_and_message(&mut self, outcome: Result<(), RequestError>) -> (i16, Option<StrBytes>) {
        let Err(error) = outcome else { return (NONE, None) };
        if error.code == ErrorCode::UnknownTopicOrPartition {
            self.unknown += 1;
            if self.unknown > EXPLAINED_UNKNOWN_MAX {
                return (error.code.code(), None);
            }
        }
        (error.code.code(), error.message())
    }
}

impl From<Error> for RequestError {
    fn from(error: Error) -> RequestError {
        let code = match &error {
            Error::Quorum(ProposeError::NotLeader | ProposeError::Stale)
            | Error::OnlyControllers
            | Error::ControllerUnavailable(_) => ErrorCode::NotController,
            Error::RequestTooLarge => ErrorCode::PolicyViolation,
            Error::Quorum(ProposeError::NoRoom(_)) => ErrorCode::KafkaStorageError,
            Error::Quorum(ProposeError::Inconsistent(_) | ProposeError::Failed(_))
            | Error::ProducerIdsExhausted
            | Error::UnsupportedFeature { .. } => ErrorCode::UnknownServerError,
        };
        RequestError::new(code, error.to_string())
    }
}

/// A refused list of replicas.
impl From<TopicError> for RequestError {
    fn from(error: TopicError) -> RequestError {
        RequestError::new(ErrorCode::InvalidReplicaAssignment, error.to_string())
    }
}
