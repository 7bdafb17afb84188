//! Errors of the client, with hints for users.

use super::Partition;
use crate::wire::{ErrorCode, name_of};
use kafka_protocol::error::ParseResponseErrorCode;
use std::fmt;

/// An error of the client.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// No connection to the broker, or the connection failed.
    #[error("could not reach a broker at {address}: {reason}")]
    Unreachable {
        /// The address of the broker.
        address: String,
        /// The cause.
        reason: String,
    },
    /// The broker responded with an error code.
    #[error(transparent)]
    Refused(Refused),
    /// The broker and this client have no common version of an API.
    #[error("the broker at {address} does not support this operation: there is no common version of {api}")]
    Unsupported {
        /// The address of the broker.
        address: String,
        /// The name of the API.
        api: String,
    },
    /// The broker's cluster id differs from [`Settings::cluster_id`](crate::Settings::cluster_id).
    #[error("{address} leads to another cluster, with the id {found}")]
    OtherCluster {
        /// The address of the broker.
        address: String,
        /// Its cluster id.
        found: String,
    },
    /// The response is malformed.
    #[error("could not read the response of {address}: {reason}")]
    Unreadable {
        /// The address of the broker.
        address: String,
        /// The cause.
        reason: String,
    },
    /// A record batch was damaged on the broker's disk or in transit.
    #[error(transparent)]
    Damaged(DamagedBatch),
    /// Invalid arguments or settings.
    #[error("{0}")]
    Usage(String),
}

/// A damaged record batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DamagedBatch {
    /// Its topic and partition.
    pub partition: Partition,
    /// The first offset that cannot be read.
    pub offset: i64,
    /// The offset after the batch, if its header is intact.
    pub next_offset: Option<i64>,
    /// The kind of damage.
    pub fault: String,
    /// Whether its header is that of records in a transaction.
    pub is_transactional: bool,
    /// Whether that transaction was aborted. Only a read of committed records can tell.
    pub is_aborted: bool,
}

impl fmt::Display for DamagedBatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let DamagedBatch { partition: (topic, partition), offset, next_offset, fault, .. } = self;
        write!(
            f,
            "could not read {topic}-{partition} at offset {offset}: {fault}. The records are damaged. To find all damaged batches, \
             run `klamm log inspect DATA_DIRECTORY/{topic}-{partition}` on the broker"
        )?;
        next_offset.map_or(Ok(()), |next| {
            write!(f, "; to continue after this batch, run `klamm consume {topic} -p {partition} -o {next}`")
        })
    }
}

impl std::error::Error for DamagedBatch {}

impl From<DamagedBatch> for Error {
    fn from(damaged: DamagedBatch) -> Error {
        Error::Damaged(damaged)
    }
}

/// An error code in a response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refused {
    /// The subject of the error, such as a topic.
    pub what: String,
    /// Kafka's error code.
    pub code: i16,
    /// The error message of the broker.
    pub message: Option<String>,
}

impl fmt::Display for Refused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.what, name_of(self.code))?;
        if let Some(message) = self.message.as_ref().filter(|message| !message.is_empty()) {
            write!(f, ": {}", message.trim_end_matches('.'))?;
        }
        hint(self.code).map_or(Ok(()), |hint| write!(f, ". {hint}"))
    }
}

impl std::error::Error for Refused {}

impl From<Refused> for Error {
    fn from(refused: Refused) -> Error {
        Error::Refused(refused)
    }
}

impl Error {
    /// The error for a partition without a leader.
    pub fn no_leader(topic: &str, partition: i32) -> Error {
        Refused { what: format!("{topic}-{partition}"), code: ErrorCode::LeaderNotAvailable.code(), message: None }
            .into()
    }

    /// The error for a partition that does not exist.
    pub fn no_partition(topic: &str, partition: i32) -> Error {
        let code = ErrorCode::UnknownTopicOrPartition.code();
        Refused { what: format!("{topic}-{partition}"), code, message: None }.into()
    }

    /// The error for a broker that does not exist.
    pub fn no_broker(broker: i32) -> Error {
        Error::Usage(format!("the cluster has no broker {broker}"))
    }

    /// Whether the error says that a partition has no leader.
    pub fn is_no_leader(&self) -> bool {
        self.code() == Some(ErrorCode::LeaderNotAvailable.code())
    }

    /// Kafka's error code, if a broker returned one.
    pub fn code(&self) -> Option<i16> {
        match self {
            Error::Refused(refused) => Some(refused.code),
            Error::Unreachable { .. }
            | Error::Unsupported { .. }
            | Error::OtherCluster { .. }
            | Error::Unreadable { .. }
            | Error::Damaged(_)
            | Error::Usage(_) => None,
        }
    }

    /// The error that a broker returned, if any.
    pub fn error_code(&self) -> Option<ErrorCode> {
        self.code()?.err()
    }

    /// Whether a retry can succeed, for example after another broker became the leader.
    pub fn is_retriable(&self) -> bool {
        matches!(self, Error::Unreachable { .. })
            || self.code().and_then(|code| code.err()).is_some_and(|code| code.is_retriable())
    }
}

/// Turns the error code of a response into a result. `what` is the subject for the error message.
///
/// # Errors
/// The code is not 0.
pub fn check(code: i16, message: Option<&str>, what: impl Into<String>) -> Result<(), Error> {
    if code == 0 {
        return Ok(());
    }
    Err(Refused { what: what.into(), code, message: message.map(str::to_owned) }.into())
}

/// What a user can do about an error.
fn hint(code: i16) -> Option<&'static str> {
    use ErrorCode::*;
    Some(match code.err()? {
        UnknownTopicOrPartition | UnknownTopicId => "To list all topics, run `klamm topic list`",
        LeaderNotAvailable => "To find the cause, run `klamm cluster health`",
        RequestTimedOut => "The broker or its disk is slow, or too few replicas are in sync",
        MessageTooLarge => "To allow larger records, run `klamm topic alter TOPIC -c max.message.bytes=…`",
        CoordinatorLoadInProgress | CoordinatorNotAvailable | NotCoordinator => {
            "The coordinator is starting or moving to another broker: try again"
        }
        InvalidTopicException => {
            "A name has up to 249 letters, digits, dots, hyphens and underscores, and internal topics are read-only"
        }
        NotEnoughReplicas | NotEnoughReplicasAfterAppend => "To find the missing replicas, run `klamm cluster health`",
        TopicAuthorizationFailed
        | GroupAuthorizationFailed
        | ClusterAuthorizationFailed
        | TransactionalIdAuthorizationFailed => "Ask an administrator of the cluster for permission",
        SaslAuthenticationFailed => "Check sasl.username and sasl.password, the token, or sasl.jaas.config",
        UnsupportedSaslMechanism => "Set sasl.mechanism to one that the broker supports",
        TopicAlreadyExists => "Choose another name, or add --if-not-exists",
        InvalidReplicationFactor => "To list the brokers, run `klamm cluster info`",
        NonEmptyGroup => "Stop the consumers of the group first: `klamm group describe` lists them",
        GroupIdNotFound => "To list all groups, run `klamm group list`",
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_has_the_name_of_the_error_and_a_hint() {
        let refused = check(3, Some("This server does not host this topic-partition."), "topic orders").unwrap_err();
        assert_eq!(
            refused.to_string(),
            "topic orders: UNKNOWN_TOPIC_OR_PARTITION: This server does not host this topic-partition. \
             To list all topics, run `klamm topic list`"
        );
        assert_eq!(check(0, None, "topic orders"), Ok(()));
    }
}
