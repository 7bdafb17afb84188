//! One member of a consumer group.

use super::HeartbeatRequest;
use super::assignment::CurrentAssignment;
use super::record::{ClassicMember, Subscription};
use crate::config::ConsumerTimes;
use crate::group::modern::Partitions;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// What shows that a member has received its assignment. Until then each heartbeat response repeats it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum AssignmentAck {
    /// A heartbeat with exactly these partitions: the assignment changed within an epoch, or was loaded from the log.
    #[default]
    Partitions,
    /// A heartbeat with the current epoch, which came with the assignment.
    Epoch,
    /// Nothing more: the member has received it.
    Received,
}

#[derive(Debug, Default)]
pub struct ConsumerMember {
    pub(super) subscription: Option<Arc<Subscription>>,
    pub(super) target: Option<Arc<Partitions>>,
    pub(super) current: CurrentAssignment,
    pub(super) ack: AssignmentAck,
    /// For how many of its heartbeats a revocation has waited.
    pub(super) waits: u8,
    /// It has reported that it owns its partitions, and has got no others since.
    pub(super) reported_all: bool,
    /// When the session ends; `None` before it begins.
    pub(super) expires_at: Option<Instant>,
    /// When the member is removed if it has not revoked its partitions.
    pub(super) revokes_by: Option<Instant>,
}

impl ConsumerMember {
    pub(super) fn session_timeout(&self, times: &ConsumerTimes) -> Duration {
        self.classic().map_or(times.session_timeout, |classic| classic.session_timeout)
    }

    /// Whether it has reported all its partitions, in this request or before.
    pub(super) fn has_reported(&self, request: &HeartbeatRequest) -> bool {
        self.reported_all || request.owned.as_ref().is_some_and(|owned| self.current.is_part_of(owned))
    }

    /// What the member sent in JoinGroup, if it uses the classic protocol.
    pub(super) fn classic(&self) -> Option<&ClassicMember> {
        self.subscription.as_ref()?.classic.as_ref()
    }
}
