//! ConsumerGroupHeartbeat, and the input of an operation on a consumer group.

use super::record::{ResolvedExpression, Subscription};
use crate::config::{ConsumerGroupsConfig, ConsumerTimes};
use crate::group::modern::{HeartbeatAction, Partitions};
use crate::metadata::ClusterImage;
use crate::runtime::shard::Now;
use crate::types::MemberId;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// A ConsumerGroupHeartbeat request. Fields that are `None` have not changed.
#[derive(Clone, Debug)]
pub struct HeartbeatRequest {
    /// The member id. If it is empty, the coordinator creates one.
    pub member_id: MemberId,
    /// Whether the member joins, stays or leaves.
    pub action: HeartbeatAction,
    /// The instance id of a static member.
    pub instance: Option<Arc<str>>,
    /// The client's rack.
    pub rack: Option<Arc<str>>,
    /// How long the member may take to revoke partitions.
    pub rebalance_timeout: Option<Duration>,
    /// The names of the topics that the member subscribes to.
    pub topics: Option<BTreeSet<Arc<str>>>,
    /// A regular expression for topics that the member subscribes to. An empty one ends the subscription.
    pub expression: Option<Arc<str>>,
    /// The assignor that the member prefers. It exists.
    pub assignor: Option<Arc<str>>,
    /// The partitions that the member owns.
    pub owned: Option<Partitions>,
    /// The client id.
    pub client_id: Arc<str>,
    /// The client's address in Kafka's notation: `/127.0.0.1`.
    pub client_host: Arc<str>,
}

impl HeartbeatRequest {
    /// Whether the request leaves a subscription as it is.
    pub(super) fn is_unchanged(&self, before: &Subscription) -> bool {
        let HeartbeatRequest { instance, rack, rebalance_timeout, topics, expression, assignor, .. } = self;
        let has_no_fields = rack.is_none() && rebalance_timeout.is_none() && topics.is_none() && expression.is_none();
        has_no_fields
            && assignor.is_none()
            && before.classic.is_none()
            && instance.as_ref().is_none_or(|instance| before.instance.as_ref() == Some(instance))
            && self.client_id == before.client_id
            && self.client_host == before.client_host
    }
}

/// The input of an operation on a consumer group.
pub struct ConsumerGroupContext<'a> {
    pub now: Now,
    pub config: &'a ConsumerGroupsConfig,
    /// The timeouts and intervals of this group.
    pub times: ConsumerTimes,
    pub image: &'a ClusterImage,
    /// Regular expressions that have just been resolved for this operation.
    pub resolved: &'a [(Arc<str>, ResolvedExpression)],
}
