//! One member of a consumer group.

use super::assignment::CurrentAssignment;
use super::delivery::Delivery;
use super::record::{ClassicMember, Subscription};
use crate::config::ConsumerTimes;
use crate::group::modern::Partitions;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

#[derive(Debug, Default)]
pub struct ConsumerMember {
    pub(super) subscription: Option<Arc<Subscription>>,
    pub(super) target: Option<Arc<Partitions>>,
    pub(super) current: CurrentAssignment,
    pub(super) delivery: Delivery,
    /// The number of heartbeats for which its next revocation has waited.
    pub(super) waits: u8,
    /// When the session ends; `None` before it begins.
    pub(super) expires_at: Option<Instant>,
    /// When the member is removed if it has not revoked its partitions.
    pub(super) revokes_by: Option<Instant>,
}

impl ConsumerMember {
    pub(super) fn session_timeout(&self, times: &ConsumerTimes) -> Duration {
        self.classic().map_or(times.session_timeout, |classic| classic.session_timeout)
    }

    /// What the member sent in JoinGroup, if it uses the classic protocol.
    pub(super) fn classic(&self) -> Option<&ClassicMember> {
        self.subscription.as_ref()?.classic.as_ref()
    }
}
