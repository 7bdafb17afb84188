//! The membership of a broker that sends Kafka's requests to its controllers, one of which may be in its process.

use super::auto_topic_creation;
use crate::client::Transport;
use crate::kraft::controller::{Created, Decided, Error, Membership, NewTopic, QuorumState};
use crate::kraft::membership::{BrokerState, ClusterMembership, NewerLeaders, Requester};
use crate::metadata::{CLUSTER_FEATURES, Endpoint, Feature, Published};
use crate::quota::MutationQuota;
use crate::types::LeaderEpoch;
use crate::wire::ErrorCode;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use kafka_protocol::messages::describe_quorum_response::PartitionData;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

pub(in crate::broker) struct KraftMembership(pub(in crate::broker) ClusterMembership);

impl Membership for KraftMembership {
    fn published(&self) -> &Published {
        self.0.published()
    }

    fn state(&self) -> BrokerState {
        self.0.state()
    }

    fn may_be_replaced(&self) -> bool {
        !self.0.has_contact() || self.0.state() != BrokerState::Serving
    }

    fn newer_leaders(&self) -> Option<Arc<NewerLeaders>> {
        Some(self.0.newer_leaders()).filter(|newer| newer.is_outdated())
    }

    fn features(&self) -> &'static [Feature] {
        CLUSTER_FEATURES
    }

    fn endpoints(&self) -> &[Endpoint] {
        &self.0.membership().endpoints
    }

    fn transport(&self) -> Option<Arc<dyn Transport>> {
        Some(Arc::new(self.0.clone()))
    }

    fn quorum_state(&self) -> QuorumState {
        let active = self.0.active_controller();
        let end = self.0.metadata_end();
        QuorumState {
            leader: active.as_ref().map(|active| active.id),
            epoch: LeaderEpoch(active.map_or(0, |active| active.epoch)),
            high_watermark: end,
            log_end: end,
        }
    }

    fn describe_quorum(&self, timeout: Duration) -> BoxFuture<'_, Option<PartitionData>> {
        Box::pin(self.0.describe_quorum(timeout))
    }

    fn create_topics(&self, topics: Vec<NewTopic>) -> BoxFuture<'_, Result<Decided<Created>, Error>> {
        Box::pin(auto_topic_creation::create_topics(&self.0, topics, None))
    }

    fn create_topics_for<'a>(
        &'a self,
        requester: &'a Requester<'_>,
        topics: Vec<NewTopic>,
        _: &'a mut MutationQuota<'_>,
    ) -> BoxFuture<'a, Result<Decided<Created>, Error>> {
        Box::pin(auto_topic_creation::create_topics(&self.0, topics, Some(requester)))
    }

    fn allocate_producer_ids(&self) -> BoxFuture<'_, Result<Range<i64>, Error>> {
        Box::pin(async move {
            self.0.allocate_producer_ids().await.map_err(|error| Error::ControllerUnavailable(error.to_string()))
        })
    }

    fn forward<'a>(&'a self, frame: Bytes, requester: &'a Requester<'_>) -> BoxFuture<'a, Result<Bytes, ErrorCode>> {
        Box::pin(self.0.forward(frame, requester))
    }
}
