//! The membership of a node that calls its controller directly: a single broker, or the listener of a controller.
//!
//! Invariant: it has no task, timer or connection. The node sends no heartbeats, so it is never fenced or replaced.

use super::{Lifecycle, StartingBroker};
use crate::client::Transport;
use crate::config::{BrokerConfig, Password};
use crate::controllers::metadata_log::OpenController;
use crate::kraft::controller::{
    BrokerRegistration, ClusterSettings, Controller, Created, Decided, Error, Membership, Mode, NewTopic, QuorumState,
};
use crate::kraft::liveness::PeerHealth;
use crate::kraft::membership::{BrokerState, Requester};
use crate::metadata::{
    CLUSTER_FEATURES, CONTRACTS, ClusterImage, ELR_VERSION, Endpoint, Feature, MIRRORS, Published, RECORD_SELECTION,
    SupportedFeature,
};
use crate::quota::MutationQuota;
use crate::runtime::Clock;
use crate::runtime::logging::info;
use crate::server::api::{ClusterAccess, ControllerRoute, describe_active_quorum};
use crate::types::{BrokerEpoch, BrokerId, LeaderEpoch, TimestampMs, TopicId};
use crate::wire::api::NodeRole;
use crate::{lost_offsets, users};
use futures_util::future::{BoxFuture, ready};
use kafka_protocol::messages::describe_quorum_response::PartitionData;
use std::ops::Range;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

/// The features of a single broker. It begins without eligible leader replicas, which would store `min.insync.replicas` in the metadata and
/// so override later changes of its configuration file.
static BROKER_FEATURES: LazyLock<Vec<Feature>> = LazyLock::new(|| {
    let initial = |feature: &Feature| if feature.name == ELR_VERSION { 0 } else { feature.initial };
    CLUSTER_FEATURES.iter().map(|feature| Feature { initial: initial(feature), ..feature.clone() }).collect()
});

pub(crate) struct DirectMembership {
    controller: Arc<Controller>,
    published: Arc<Published>,
    node_id: BrokerId,
    clock: Clock,
    role: NodeRole,
}

impl DirectMembership {
    pub(crate) fn new(
        config: &BrokerConfig,
        clock: &Clock,
        controller: Arc<Controller>,
        role: NodeRole,
    ) -> Arc<DirectMembership> {
        let published = controller.quorum().published();
        Arc::new(DirectMembership { controller, published, node_id: config.node_id, clock: clock.clone(), role })
    }

    /// The place of listeners whose handlers call the controller.
    pub(crate) fn access(self: &Arc<Self>) -> ClusterAccess {
        let to_controller = ControllerRoute::Local(self.controller.clone());
        ClusterAccess { role: self.role, membership: self.clone(), to_controller }
    }
}

/// The settings of a controller that only the broker of its process reaches.
pub(crate) fn cluster_settings(node_id: BrokerId, stored: &ClusterImage) -> ClusterSettings {
    // A broker that was the controller of a cluster keeps its features.
    let features = if stored.controllers.contains_key(&node_id) { CLUSTER_FEATURES } else { &BROKER_FEATURES[..] };
    ClusterSettings { features, permanent_broker: Some(node_id), ..ClusterSettings::default() }
}

/// Registers the broker of this process, and gives it the leadership of its partitions.
pub(crate) async fn register(
    OpenController { directory, controller }: &OpenController,
    registration: BrokerRegistration,
    first_users: Vec<(String, Password)>,
    now: TimestampMs,
) -> Result<(), crate::Error> {
    let id = registration.id;
    let copy = directory.copy_kind();
    if copy.is_some() {
        controller.skip_used_epochs(id, LeaderEpoch::skipped_after_restore(now)).await?;
    }
    // In the metadata of a cluster, a feature without a level is disabled.
    if !controller.image().controllers.contains_key(&id) {
        controller.finalize_initial_features().await?;
    }
    let log_dirs = vec![directory.directory_id().unwrap_or_else(TopicId::random).0];
    let features = BROKER_FEATURES
        .iter()
        .chain([&RECORD_SELECTION, &MIRRORS])
        .chain(cfg!(feature = "console").then_some(&CONTRACTS))
        .map(SupportedFeature::from)
        .chain(registration.features.clone())
        .collect();
    controller.register_broker(BrokerRegistration { log_dirs, features, ..registration }).await?;
    // With its own controller listener, the broker gave up its leaderships when it stopped.
    controller.elect_missing_leaders().await?;
    users::create(controller, first_users).await?;
    if let Some(kind) = copy {
        controller.record_copy(id, kind, None).await?;
    } else if !directory.provenance().is_clean() && controller.image().topics().len() > 0 {
        // After a power failure, lost records may be replaced by others with the same offsets. Readers detect that by the epoch (KIP-320).
        info!("unclean shutdown detected; starting a new leader epoch for every partition");
        controller.bump_leader_epochs(id).await?;
    }
    Ok(())
}

impl Lifecycle for DirectMembership {
    fn load<'a>(
        &'a self,
        StartingBroker { services, .. }: StartingBroker<'a>,
    ) -> BoxFuture<'a, Result<(), crate::Error>> {
        // The broker leads all its partitions already, so it can repair what a power failure has left.
        Box::pin(async move {
            if !services.partitions.was_cleanly_stopped() {
                lost_offsets::lower(services).await?;
            }
            services.transactions.start(services.groups.host()).await;
            Ok(())
        })
    }

    fn recover<'a>(&'a self, _: StartingBroker<'a>) -> BoxFuture<'a, Result<(), crate::Error>> {
        Box::pin(ready(Ok(())))
    }

    fn serve<'a>(&'a self, _: StartingBroker<'a>) -> BoxFuture<'a, Result<(), crate::Error>> {
        Box::pin(ready(Ok(())))
    }

    fn leave(&self) -> BoxFuture<'_, ()> {
        Box::pin(ready(()))
    }

    fn epoch_for_next_start(&self) -> Option<BrokerEpoch> {
        None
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

    fn peer_health(&self) -> Option<&PeerHealth> {
        None
    }

    fn features(&self) -> &'static [Feature] {
        match self.role {
            NodeRole::Broker => &BROKER_FEATURES[..],
            NodeRole::Controller => CLUSTER_FEATURES,
        }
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
}
