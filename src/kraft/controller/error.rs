//! The errors of commands.

use crate::quorum::ProposeError;
use crate::quota::Exceeded;
use crate::types::TopicId;

/// Why a command failed, or has an unknown result.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The quorum could not commit the change.
    #[error(transparent)]
    Quorum(#[from] ProposeError),
    /// `POLICY_VIOLATION`: a user's request would add too much to the metadata log. The first sentence is Kafka's.
    #[error(
        "Unable to perform excessively large batch operation. A request may cause at most 10000 metadata records of 8 MiB in \
         all, one for each topic, partition, setting or ACL. Split it into several requests."
    )]
    RequestTooLarge,
    /// All producer ids are allocated.
    #[error("all producer ids are allocated")]
    ProducerIdsExhausted,
    /// The controllers of the cluster are unavailable, or have rejected the command.
    #[error("request to the cluster's controllers failed: {0}")]
    ControllerUnavailable(String),
    /// The command needs the active controller, which this broker reaches only by forwarding whole requests.
    #[error("only the active controller can make this change, and this broker could not pass it on")]
    OnlyControllers,
    /// A newer version has finalized a feature at a level that this one does not support.
    #[error(
        "this version does not support level {level} of the feature {name}, which the cluster uses; start a newer version"
    )]
    UnsupportedFeature {
        /// The feature.
        name: String,
        /// Its finalized level.
        level: i16,
    },
}

/// An error of one topic, or of one resource with settings. Each variant is an error code of Kafka, with Kafka's message for the client.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TopicError {
    /// `INVALID_TOPIC_EXCEPTION`: the name is invalid, or collides with another one.
    #[error("{0}")]
    InvalidTopic(String),
    /// `TOPIC_ALREADY_EXISTS`.
    #[error("{0}")]
    TopicAlreadyExists(String),
    /// `INVALID_REQUEST`: the request contradicts itself.
    #[error("{0}")]
    InvalidRequest(String),
    /// `INVALID_REQUEST`: the request names a topic both by its name and by this id.
    #[error("The provided topic name maps to an ID that was already supplied.")]
    NamedTwice(TopicId),
    /// `INVALID_PARTITIONS`.
    #[error("{0}")]
    InvalidPartitions(String),
    /// `INVALID_REPLICATION_FACTOR`.
    #[error("{0}")]
    InvalidReplicationFactor(String),
    /// `INVALID_REPLICA_ASSIGNMENT`.
    #[error("{0}")]
    InvalidReplicaAssignment(String),
    /// `INVALID_CONFIG`.
    #[error("{0}")]
    InvalidConfig(String),
    /// `POLICY_VIOLATION`: the whole request is too large.
    #[error("{0}")]
    PolicyViolation(String),
    /// `UNKNOWN_TOPIC_OR_PARTITION`.
    #[error("{0}")]
    UnknownTopic(String),
    /// `UNKNOWN_TOPIC_ID`.
    #[error("{0}")]
    UnknownTopicId(String),
    /// `TOPIC_AUTHORIZATION_FAILED`: the controllers reject the client.
    #[error("{0}")]
    Unauthorized(String),
    /// `THROTTLING_QUOTA_EXCEEDED`: the client has used up its quota for changes.
    #[error("The throttling quota has been exceeded.")]
    ThrottlingQuotaExceeded,
}

pub(super) fn quota_exceeded(_: Exceeded) -> TopicError {
    TopicError::ThrottlingQuotaExceeded
}
