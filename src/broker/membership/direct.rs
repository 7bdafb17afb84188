//! The membership of a node that calls its controller directly: a single broker, or the listener of a controller.
//!
//! Invariant: it has no task, timer or connection. The node sends no heartbeats, so it is never fenced or replaced.

use crate::client::Transport;
use crate::kraft::controller::{Controller, Created, Decided, Error, Membership, Mode, NewTopic, QuorumState};
use crate::kraft::membership::{BrokerState, NewerLeaders, Requester};
use crate::metadata::{Endpoint, Feature, Published};
use crate::quota::MutationQuota;
use crate::runtime::Clock;
use crate::server::api::describe_active_quorum;
use crate::types::BrokerId;
use crate::wire::ErrorCode;
use bytes::Bytes;
use futures_util::future::{BoxFuture, ready};
use kafka_protocol::messages::describe_quorum_response::PartitionData;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

pub(in crate::broker) struct DirectMembership {
    controller: Arc<Controller>,
    published: Arc<Published>,
    node_id: BrokerId,
    clock: Clock,
    features: &'static [Feature],
}

impl DirectMembership {
    pub(in crate::broker) fn new(
        controller: Arc<Controller>,
        node_id: BrokerId,
        clock: Clock,
        features: &'static [Feature],
    ) -> DirectMembership {
        let published = controller.quorum().published();
        DirectMembership { controller, published, node_id, clock, features }
    }
}

impl Membership for DirectMembership {
    fn published(&self) -> &Published {
        &self.published
    }

    fn state(&self) -> BrokerState {
        BrokerState::Serving
    }

    fn may_be_replaced(&self) -> bool {
        false
    }

    fn newer_leaders(&self) -> Option<Arc<NewerLeaders>> {
        None
    }

    fn features(&self) -> &'static [Feature] {
        self.features
    }

    fn endpoints(&self) -> &[Endpoint] {
        // A single broker registers before it serves, and cannot be unregistered.
        &[]
    }

    fn transport(&self) -> Option<Arc<dyn Transport>> {
        None
    }

    fn quorum_state(&self) -> QuorumState {
        self.controller.quorum().state()
    }

    fn describe_quorum(&self, _: Duration) -> BoxFuture<'_, Option<PartitionData>> {
        Box::pin(ready(describe_active_quorum(self.controller.quorum(), self.clock.now())))
    }

    fn create_topics(&self, topics: Vec<NewTopic>) -> BoxFuture<'_, Result<Decided<Created>, Error>> {
        Box::pin(
            async move { self.controller.create_topics(topics, Mode::Apply, &mut MutationQuota::unlimited()).await },
        )
    }

    fn create_topics_for<'a>(
        &'a self,
        _: &'a Requester<'_>,
        topics: Vec<NewTopic>,
        quota: &'a mut MutationQuota<'_>,
    ) -> BoxFuture<'a, Result<Decided<Created>, Error>> {
        Box::pin(self.controller.create_topics(topics, Mode::Apply, quota))
    }

    fn allocate_producer_ids(&self) -> BoxFuture<'_, Result<Range<i64>, Error>> {
        Box::pin(self.controller.allocate_producer_ids(self.node_id))
    }

    fn forward<'a>(&'a self, _: Bytes, _: &'a Requester<'_>) -> BoxFuture<'a, Result<Bytes, ErrorCode>> {
        // The handlers of this node have the controller, and forward nothing.
        Box::pin(ready(Err(ErrorCode::NotController)))
    }
}
