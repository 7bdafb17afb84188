//! Why the group coordinator refuses a request.

use crate::runtime::shard::Unavailable;

/// Why the group coordinator refuses a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GroupError {
    /// The coordinator cannot serve the group now.
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
    /// The group id is empty.
    #[error("the group id is empty")]
    InvalidGroupId,
    /// The session timeout is outside of the configured limits.
    #[error("the session timeout must be between group.min.session.timeout.ms and group.max.session.timeout.ms")]
    InvalidSessionTimeout,
    /// The member has another protocol type, or supports no protocol that all other members support.
    #[error("the member has no protocol in common with the group")]
    InconsistentProtocol,
    /// The group has no member with this id.
    #[error("the member is not in the group")]
    UnknownMember,
    /// The member has received an id, and must join again with it (KIP-394).
    #[error("the member must join again with its id")]
    MemberIdRequired,
    /// Another client has joined with the same instance id (KIP-345).
    #[error("another client uses the instance id")]
    FencedInstanceId,
    /// The group is in another generation.
    #[error("the group is in another generation")]
    IllegalGeneration,
    /// The member must abandon all its partitions and join again (KIP-848).
    #[error("the member epoch is fenced")]
    FencedMemberEpoch,
    /// The member has a newer epoch, which the response to its next heartbeat contains (KIP-848).
    #[error("the member epoch is stale")]
    StaleMemberEpoch,
    /// A static member with the same instance id has not left the group (KIP-848).
    #[error("another member with the instance id has not left the group")]
    UnreleasedInstanceId,
    /// The regular expression is malformed, or matching it takes too long.
    #[error("the regular expression is not valid")]
    InvalidExpression,
    /// The request contradicts the topology of its streams group.
    #[error("the request does not fit the group's topology")]
    InvalidRequest,
    /// The topology of a streams group cannot work.
    #[error("the topology is not valid")]
    InvalidTopology,
    /// The member must join again.
    #[error("the group is rebalancing")]
    RebalanceInProgress,
    /// The group has as many members as `group.max.size` allows.
    #[error("the group has reached group.max.size")]
    MaxSizeReached,
    /// The group has members, so it or its offsets cannot be deleted.
    #[error("the group has members")]
    NotEmpty,
    /// The group does not exist.
    #[error("the group does not exist")]
    UnknownGroup,
    /// Offsets cannot be committed for a share group.
    #[error("the group is a share group")]
    ShareGroup,
    /// The offsets of a topic cannot be deleted while members subscribe to it.
    #[error("members of the group subscribe to the topic")]
    SubscribedToTopic,
    /// An open transaction may change the offset.
    #[error("an open transaction may change the offset")]
    UnstableOffset,
    /// The metadata of an offset is longer than `offset.metadata.max.bytes`.
    #[error("the metadata of the offset is longer than offset.metadata.max.bytes")]
    MetadataTooLarge,
    /// The records of a commit would be too large.
    #[error("the commit has too many offsets for the length of its group id")]
    CommitTooLarge,
}

/// A [`GroupError`] with a message, for the APIs whose responses have one.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct DetailedGroupError {
    /// Determines the error code.
    pub error: GroupError,
    /// The error message, in Kafka's words.
    pub message: String,
}

impl DetailedGroupError {
    pub fn new(error: GroupError, message: String) -> DetailedGroupError {
        DetailedGroupError { error, message }
    }
}

impl From<GroupError> for DetailedGroupError {
    fn from(error: GroupError) -> DetailedGroupError {
        DetailedGroupError::new(error, error.to_string())
    }
}

impl From<Unavailable> for DetailedGroupError {
    fn from(error: Unavailable) -> DetailedGroupError {
        GroupError::from(error).into()
    }
}
