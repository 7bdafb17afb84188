//! Requests of the classic protocol and their replies.

use crate::group::error::GroupError;
use crate::types::{Generation, MemberId};
use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

/// Sends the reply to a waiting request. The client may have disconnected.
pub type ReplySender<T> = oneshot::Sender<T>;

/// A protocol for assigning partitions, and a member's metadata for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Protocol {
    /// The name of the protocol, for instance `range`.
    pub name: Arc<str>,
    /// Metadata for the leader. That of consumers contains their topics.
    pub metadata: Bytes,
}

/// A JoinGroup request.
#[derive(Clone, Debug)]
pub struct JoinRequest {
    /// The member id; empty in a first request.
    pub member_id: MemberId,
    /// The instance id of a static member (KIP-345).
    pub instance_id: Option<Arc<str>>,
    /// The client id.
    pub client_id: Arc<str>,
    /// The client's address in Kafka's notation: `/127.0.0.1`.
    pub client_host: Arc<str>,
    /// How long a rebalance waits for the member.
    pub rebalance_timeout: Duration,
    /// The member is removed after this time without a heartbeat.
    pub session_timeout: Duration,
    /// The protocol type, `consumer` for consumers.
    pub protocol_type: Arc<str>,
    /// The protocols that the member supports, in order of preference.
    pub protocols: Vec<Protocol>,
    /// Whether a new member first receives its id and then joins again with it (KIP-394, from version 4).
    pub takes_id_first: bool,
    /// Whether a returning leader understands that it must not assign again (KIP-814, from version 9).
    pub may_skip_assignment: bool,
    /// Why the member joins (KIP-800).
    pub reason: Option<String>,
}

/// The reply to a [`JoinRequest`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinReply {
    /// Why the member did not join.
    pub error: Option<GroupError>,
    /// The member id; empty if it has none.
    pub member_id: MemberId,
    /// The generation of the group.
    pub generation: Generation,
    /// The protocol type of the group.
    pub protocol_type: Option<Arc<str>>,
    /// The protocol for assigning partitions.
    pub protocol: Option<Arc<str>>,
    /// The member that assigns partitions.
    pub leader: MemberId,
    /// The leader must keep the current assignment (KIP-814).
    pub skip_assignment: bool,
    /// For the leader: all members.
    pub members: Vec<JoinedMember>,
}

/// A member as the leader sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinedMember {
    /// The member id.
    pub id: MemberId,
    /// The instance id of a static member.
    pub instance_id: Option<Arc<str>>,
    /// The member's metadata for the group's protocol.
    pub metadata: Bytes,
}

impl JoinReply {
    pub fn refused(error: GroupError, member_id: MemberId) -> JoinReply {
        JoinReply {
            error: Some(error),
            member_id,
            generation: Generation::NONE,
            protocol_type: None,
            protocol: None,
            leader: MemberId::default(),
            skip_assignment: false,
            members: Vec::new(),
        }
    }
}

/// A SyncGroup request.
#[derive(Clone, Debug)]
pub struct SyncRequest {
    /// The member that sends it.
    pub member: Claim,
    /// The protocol type that the member expects, from version 5.
    pub protocol_type: Option<String>,
    /// The protocol that the member expects, from version 5.
    pub protocol: Option<String>,
    /// From the leader: the assignment of each member.
    pub assignments: Vec<(MemberId, Bytes)>,
}

/// The reply to a [`SyncRequest`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SyncReply {
    /// Why there is no assignment.
    pub error: Option<GroupError>,
    /// The protocol type of the group.
    pub protocol_type: Option<Arc<str>>,
    /// The protocol by which partitions were assigned.
    pub protocol: Option<Arc<str>>,
    /// The member's assignment.
    pub assignment: Bytes,
}

impl SyncReply {
    pub fn refused(error: GroupError) -> SyncReply {
        SyncReply { error: Some(error), ..SyncReply::default() }
    }
}

/// The membership that a client claims in a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claim {
    /// The member id.
    pub member_id: MemberId,
    /// The instance id of a static member.
    pub instance_id: Option<Arc<str>>,
    /// The generation, or the member epoch in a consumer group.
    pub generation: Generation,
}

/// A reply that is sent when the records it depends on are replicated.
#[derive(Debug)]
pub enum PendingReply {
    Join(ReplySender<JoinReply>, JoinReply),
    Sync(ReplySender<SyncReply>, SyncReply),
}

impl PendingReply {
    pub fn send(self) {
        // Sending fails if the client has disconnected.
        match self {
            PendingReply::Join(sender, reply) => drop(sender.send(reply)),
            PendingReply::Sync(sender, reply) => drop(sender.send(reply)),
        }
    }

    /// The reply if the records could not be replicated.
    pub fn failed(self, error: GroupError) -> PendingReply {
        match self {
            PendingReply::Join(sender, reply) => PendingReply::Join(sender, JoinReply::refused(error, reply.member_id)),
            PendingReply::Sync(sender, _) => PendingReply::Sync(sender, SyncReply::refused(error)),
        }
    }
}
