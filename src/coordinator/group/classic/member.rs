//! One member of a classic group, and its waiting requests.

use super::message::{JoinReply, JoinRequest, Protocol, ReplySender, SyncReply};
use super::record::StoredMember;
use crate::types::MemberId;
use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

#[derive(Debug)]
pub(super) struct Member {
    pub(super) id: MemberId,
    /// The instance id of a static member (KIP-345). It stays the same when the member id changes.
    pub(super) instance_id: Option<Arc<str>>,
    pub(super) client_id: Arc<str>,
    pub(super) client_host: Arc<str>,
    pub(super) rebalance_timeout: Duration,
    pub(super) session_timeout: Duration,
    /// In order of preference.
    pub(super) protocols: Vec<Protocol>,
    pub(super) assignment: Bytes,
    /// A JoinGroup request that waits for the other members.
    pub(super) join: Option<ReplySender<JoinReply>>,
    /// A SyncGroup request that waits for the leader's assignment.
    pub(super) sync: Option<ReplySender<SyncReply>>,
    /// The member has not received a reply yet. It has no id, so it cannot send heartbeats.
    pub(super) is_new: bool,
    /// When the session ends, unless a request waits then.
    pub(super) expires_at: Instant,
}

impl Member {
    pub(super) fn new(
        id: MemberId,
        request: JoinRequest,
        sender: ReplySender<JoinReply>,
        expires_at: Instant,
    ) -> Member {
        Member {
            id,
            instance_id: request.instance_id,
            client_id: request.client_id,
            client_host: request.client_host,
            rebalance_timeout: request.rebalance_timeout,
            session_timeout: request.session_timeout,
            protocols: request.protocols,
            assignment: Bytes::new(),
            join: Some(sender),
            sync: None,
            is_new: true,
            expires_at,
        }
    }

    /// Whether a request waits and its connection is open. This counts as a heartbeat.
    pub(super) fn is_waiting(&self) -> bool {
        let has_open_join = self.join.as_ref().is_some_and(|sender| !sender.is_closed());
        has_open_join || self.sync.as_ref().is_some_and(|sender| !sender.is_closed())
    }

    /// A member that was loaded from the log, in a group that assigns by `protocol`.
    pub(super) fn restored(stored: StoredMember, protocol: &Arc<str>, now: Instant) -> Member {
        Member {
            id: stored.id,
            instance_id: stored.instance_id,
            client_id: stored.client_id,
            client_host: stored.client_host,
            rebalance_timeout: stored.rebalance_timeout,
            session_timeout: stored.session_timeout,
            protocols: vec![Protocol { name: protocol.clone(), metadata: stored.subscription }],
            assignment: stored.assignment,
            join: None,
            sync: None,
            is_new: false,
            expires_at: now + stored.session_timeout,
        }
    }

    /// Applies a record. The log stores only the metadata for `protocol`, so other protocols are kept if that has not changed.
    pub(super) fn apply(&mut self, stored: StoredMember, protocol: &Arc<str>, now: Instant) {
        if !self.protocols.iter().any(|known| known.name == *protocol && known.metadata == stored.subscription) {
            self.protocols = vec![Protocol { name: protocol.clone(), metadata: stored.subscription }];
        }
        self.id = stored.id;
        self.instance_id = stored.instance_id;
        self.client_id = stored.client_id;
        self.client_host = stored.client_host;
        self.rebalance_timeout = stored.rebalance_timeout;
        if self.session_timeout != stored.session_timeout {
            self.session_timeout = stored.session_timeout;
            self.expires_at = now + stored.session_timeout;
        }
        self.assignment = stored.assignment;
    }

    /// The member as the log stores it, with an assignment that may be new.
    pub(super) fn stored(&self, protocol: Option<&str>, assignment: Bytes) -> StoredMember {
        StoredMember {
            id: self.id.clone(),
            instance_id: self.instance_id.clone(),
            client_id: self.client_id.clone(),
            client_host: self.client_host.clone(),
            rebalance_timeout: self.rebalance_timeout,
            session_timeout: self.session_timeout,
            subscription: self.metadata(protocol),
            assignment,
        }
    }

    /// The metadata for a protocol; empty if the member does not support it.
    pub(super) fn metadata(&self, protocol: Option<&str>) -> Bytes {
        let found = self.protocols.iter().find(|known| Some(&*known.name) == protocol);
        found.map(|known| known.metadata.clone()).unwrap_or_default()
    }

    pub(super) fn supports(&self, protocol: &str) -> bool {
        self.protocols.iter().any(|known| &*known.name == protocol)
    }

    /// Joins again with a new request.
    pub(super) fn rejoin(&mut self, request: JoinRequest, sender: ReplySender<JoinReply>) {
        self.protocols = request.protocols;
        self.rebalance_timeout = request.rebalance_timeout;
        self.session_timeout = request.session_timeout;
        self.join = Some(sender);
    }
}
