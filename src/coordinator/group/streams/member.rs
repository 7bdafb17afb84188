//! One member of a streams group: a thread of the application.

use super::assignment::CurrentAssignment;
use super::tasks::{TaskOffsets, Tasks};
use siphasher::sip::SipHasher13;
use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

#[derive(Debug, Default)]
pub struct StreamsMember {
    pub(super) metadata: Arc<MemberMetadata>,
    pub(super) target: Option<Arc<Tasks>>,
    pub(super) current: CurrentAssignment,
    /// How far its copies of state have come. Like the following fields, this is not stored.
    pub(super) offsets: TaskOffsets,
    pub(super) end_offsets: TaskOffsets,
    /// When it joined, unless that was at another coordinator.
    pub(super) joined_at: Option<Instant>,
    /// When the session ends; `None` before it begins.
    pub(super) expires_at: Option<Instant>,
    /// When the member is removed if it has not revoked its tasks.
    pub(super) revokes_by: Option<Instant>,
}

/// What a member has said about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberMetadata {
    /// The instance id of a static member.
    pub instance: Option<Arc<str>>,
    /// The client's rack.
    pub rack: Option<Arc<str>>,
    /// The client id.
    pub client_id: Arc<str>,
    /// The client's address in Kafka's notation: `/127.0.0.1`.
    pub client_host: Arc<str>,
    /// How long the member may take to revoke tasks.
    pub rebalance_timeout: Duration,
    /// The epoch of the topology that it runs.
    pub topology_epoch: i32,
    /// The instance of the application. Its members share a directory for state.
    pub process: Arc<str>,
    /// Where the instance answers interactive queries.
    pub endpoint: Option<UserEndpoint>,
    /// The client's `client.tag.…` settings.
    pub tags: BTreeMap<Arc<str>, Arc<str>>,
}

/// The `application.server` of an instance.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct UserEndpoint {
    /// The host.
    pub host: Arc<str>,
    /// The port.
    pub port: u16,
}

impl StreamsMember {
    /// Begins the time limit for the tasks that the member must revoke, if there are any.
    pub(super) fn restart_revocation(&mut self, now: Instant) {
        let is_revoking = !self.current.revoking.is_empty();
        self.revokes_by = is_revoking.then(|| now + self.metadata.rebalance_timeout);
    }

    pub(super) fn endpoint_hash(&self) -> u64 {
        endpoint_hash(&self.metadata, &self.current.assigned)
    }
}

/// A hash of a member's entry in the list of endpoints; 0 if it has no endpoint.
pub(super) fn endpoint_hash(metadata: &MemberMetadata, tasks: &Tasks) -> u64 {
    let Some(endpoint) = &metadata.endpoint else { return 0 };
    let mut hasher = SipHasher13::new();
    (endpoint, tasks).hash(&mut hasher);
    hasher.finish()
}

impl MemberMetadata {
    /// Whether an assignor would treat both alike.
    pub(super) fn is_placed_like(&self, other: &MemberMetadata) -> bool {
        self.topology_epoch == other.topology_epoch
            && self.process == other.process
            && self.rack == other.rack
            && self.tags == other.tags
    }
}
