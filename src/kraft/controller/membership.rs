//! What a broker needs from its cluster: the metadata, its own state, and decisions of the active controller.
//!
//! Every broker is a member of a cluster, which may consist of its own process. Only `broker` implements the trait, and chooses the
//! implementation. Handlers, share partitions and the console call it.

use super::{Created, Decided, Error, NewTopic, QuorumState};
use crate::client::Transport;
use crate::liveness::{Leases, PeerHealth};
use crate::membership::{BrokerState, Requester};
use crate::metadata::{ClusterImage, Endpoint, Feature, Published};
use crate::quota::MutationQuota;
use futures_util::future::BoxFuture;
use kafka_protocol::messages::describe_quorum_response::PartitionData;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

/// A node's membership in its cluster.
pub trait Membership: Send + Sync {
    /// The newest image of the cluster, and notifications of new ones.
    fn published(&self) -> &Published;

    /// The newest image of the cluster. Takes no lock.
    fn image(&self) -> Arc<ClusterImage> {
        self.published().image()
    }

    /// The state in which the controllers see this node.
    fn state(&self) -> BrokerState;

    /// Whether the controllers may have given this broker's partitions to others without its knowledge.
    fn may_be_replaced(&self) -> bool;

    /// How long no controller has responded to this process.
    fn time_without_controller(&self) -> std::time::Duration {
        std::time::Duration::ZERO
    }

    /// What this broker has observed of the others; `None` if it connects to none.
    fn peer_health(&self) -> Option<&PeerHealth>;

    /// The leases of this broker; `None` if it needs none.
    fn leases(&self) -> Option<&Leases> {
        None
    }

    /// The features that this node supports.
    fn features(&self) -> &'static [Feature];

    /// The addresses of this broker, for use while the image lacks its registration.
    fn endpoints(&self) -> &[Endpoint];

    /// The transport to other brokers; `None` if this node connects to none.
    fn transport(&self) -> Option<Arc<dyn Transport>>;

    /// The leader, epoch and positions of the metadata log, as far as this node can tell.
    fn quorum_state(&self) -> QuorumState;

    /// The metadata quorum; `None` if no active controller describes it in time.
    fn describe_quorum(&self, timeout: Duration) -> BoxFuture<'_, Option<PartitionData>>;

    /// Creates topics that this broker needs. Returns one result per name.
    ///
    /// # Errors
    /// No controller could commit the change. Errors of a single topic are in its result.
    fn create_topics(&self, topics: Vec<NewTopic>) -> BoxFuture<'_, Result<Decided<Created>, Error>>;

    /// Creates topics on behalf of a client, whose permissions the caller has checked. A controller with a listener checks them again, and
    /// applies its own quota instead of `quota`.
    ///
    /// # Errors
    /// As [`create_topics`](Membership::create_topics).
    fn create_topics_for<'a>(
        &'a self,
        requester: &'a Requester<'_>,
        topics: Vec<NewTopic>,
        quota: &'a mut MutationQuota<'_>,
    ) -> BoxFuture<'a, Result<Decided<Created>, Error>>;

    /// Allocates a block of producer ids to this broker. No id is ever allocated twice.
    ///
    /// # Errors
    /// No controller could commit the change; [`Error::ProducerIdsExhausted`].
    fn allocate_producer_ids(&self) -> BoxFuture<'_, Result<Range<i64>, Error>>;
}
