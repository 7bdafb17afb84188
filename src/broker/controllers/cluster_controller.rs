//! Starts a controller, which decides for brokers of Klamm and of Apache Kafka. It is a node without partitions
//! (`process.roles=controller`), or also a broker.
//!
//! Invariant: a node that is only a controller does not change the directory of a broker.
//!
//! Source: `ControllerServer`, `ControllerRegistrationManager`.

use super::addresses::{advertise_voter_address, peer_settings};
use super::identity::{Identity, Starting, formatted};
use super::other_controllers::OtherControllers;
use super::takeover;
use crate::broker::listeners::{Opened, registration};
use crate::broker::supervisor::Supervisor;
use crate::broker::{Error, controller, initial_metadata, users};
use crate::client::text;
use crate::config::{BrokerConfig, Password};
use crate::kraft::controller::{BrokerRegistration, ClusterSettings, Controller, check_finalized};
use crate::kraft::quorum::{Leader, Quorum};
use crate::metadata::{CLUSTER_FEATURES, ClusterImage};
use crate::runtime::{Clock, Disk, spawn_blocking};
use crate::storage::{DataDirectory, RestoreMark};
use crate::types::{ClusterId, Offset};
use crate::wire::api::QUORUM_MESSAGE;
use crate::wire::name_of;
use kafka_protocol::messages::ControllerRegistrationRequest;
use kafka_protocol::messages::controller_registration_request::{Feature, Listener};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tracing::debug;

const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// A controller whose metadata log is open.
pub(in crate::broker) struct ClusterController {
    pub(in crate::broker) controller: Arc<Controller>,
    quorum: Quorum,
    others: Arc<OtherControllers>,
    registration: BrokerRegistration,
    /// Present if the metadata log is from a backup, and this controller has not been active since.
    restored: Mutex<Option<RestoreMark>>,
}

/// Opens the metadata log, or creates it. Other nodes reach the controller on `listeners`.
pub(in crate::broker) async fn open(
    config: &Arc<BrokerConfig>,
    disk: Disk,
    clock: &Clock,
    listeners: &[Opened],
) -> Result<(DataDirectory, ClusterId, ClusterController), Error> {
    let settings = config.controller.as_ref().expect("the node is a controller");
    let (folder, node_id) = (config.metadata_folder(), config.node_id);
    let mut registration = registration(config, listeners);
    advertise_voter_address(config, settings, &mut registration.endpoints);
    let others = Arc::new(OtherControllers::new(node_id, settings, QUORUM_MESSAGE));
    let mut peers = peer_settings(config, &registration.endpoints, others.clone(), listeners).await?;
    let Identity { mut directory, quorum_config, stored } =
        Starting { config, disk: &disk, peers: &peers, listeners }.identify().await?;
    let cluster_id = quorum_config.cluster_id.clone();
    if config.cluster.is_none() && stored.brokers.contains_key(&node_id) {
        return Err(Error::OfBroker { path: config.data_dir.clone() });
    }
    if listeners.is_empty() {
        expect_no_other_nodes(config, &stored)?;
    }
    // An older version must not control a cluster that was upgraded.
    check_finalized(&stored, CLUSTER_FEATURES)?;
    directory.release_startup_reserve()?;
    let is_empty = stored.position.offset == Offset::ZERO;
    let predecessors = formatted(config).map(|owner| owner.predecessors).filter(|known| is_empty && !known.is_empty());
    peers.has_earlier_cluster = predecessors.is_some() || (is_empty && !directory.partitions()?.is_empty());
    let takeover = match predecessors {
        Some(predecessors) => Some(takeover::open(config, quorum_config.clone(), peers.clone(), predecessors).await?),
        None => None,
    };
    let quorum = Quorum::open_for_cluster(&folder, quorum_config, peers).await?;
    directory.format(&cluster_id)?;
    let settings = ClusterSettings {
        session_timeout: settings.session_timeout,
        leader_balance_interval: settings.leader_balance_interval,
        unclean_leader_election: settings.unclean_leader_election,
        min_insync_replicas: config.log.insync_replicas_min as usize,
        ..ClusterSettings::default()
    };
    let controller = controller(config, quorum.clone(), clock).with_cluster_settings(settings).with_takeover(takeover);
    let controller = Arc::new(controller.with_initial_metadata(initial_metadata::read(config, &directory)?));
    let restored = Mutex::new(RestoreMark::open(&directory));
    Ok((directory, cluster_id, ClusterController { controller, quorum, others, registration, restored }))
}

/// Waits until the metadata log fails, and returns the reason.
pub(in crate::broker) async fn quorum_failure(quorum: Quorum) -> String {
    format!("the metadata quorum failed: {}", quorum.fatal().await)
}

/// Checks that no other broker needs this node, which none of them could reach.
pub(in crate::broker) fn expect_no_other_nodes(config: &BrokerConfig, image: &ClusterImage) -> Result<(), Error> {
    if !image.controllers.contains_key(&config.node_id) {
        return Ok(());
    }
    if !image.brokers.contains_key(&config.node_id) {
        return Err(Error::OfController { path: config.data_dir.clone() });
    }
    let others: Vec<String> =
        image.brokers.keys().filter(|id| **id != config.node_id).map(|id| id.to_string()).collect();
    if others.is_empty() { Ok(()) } else { Err(Error::Unreachable { brokers: others.join(", ") }) }
}

impl ClusterController {
    /// Starts the background work. The only voter of a quorum is active when this returns.
    pub(in crate::broker) async fn start(
        self,
        mut users: Vec<(String, Password)>,
        supervisor: &Supervisor,
    ) -> Result<(), Error> {
        let mut leaders = self.quorum.subscribe_leader();
        let mut registered_with = self.quorum.leader().filter(|leader| leader.id == self.registration.id);
        if let Some(leader) = &registered_with {
            self.register(leader, &mut users).await?;
        }
        supervisor.fail_with(quorum_failure(self.quorum.clone()));
        supervisor.run(self.controller.clone().run_cluster_duties());
        supervisor.fail_with(async move {
            loop {
                let is_new = |leader: &Option<Leader>| leader.is_some() && *leader != registered_with;
                let leader = leaders.wait_for(is_new).await.ok().and_then(|leader| leader.clone());
                let leader = leader.expect("the quorum holds the sender");
                match self.register(&leader, &mut users).await {
                    Ok(()) => registered_with = Some(leader),
                    Err(Error::Controller(error @ crate::kraft::controller::Error::UnsupportedFeature { .. })) => {
                        return error.to_string();
                    }
                    Err(error) => {
                        debug!(%error, "could not register this controller; retrying");
                        tokio::time::sleep(RETRY_PAUSE).await;
                    }
                }
            }
        });
        Ok(())
    }

    /// Registers this controller with a new leader. If that is this node, it first writes what a new cluster begins with.
    async fn register(&self, leader: &Leader, first_users: &mut Vec<(String, Password)>) -> Result<(), Error> {
        let response = if leader.id == self.registration.id {
            self.controller.activate().await?;
            let restored = self.restored.lock().clone();
            if let Some(mark) = restored {
                self.controller.skip_producer_ids(leader.id).await?;
                *self.restored.lock() = None;
                drop(spawn_blocking(move || mark.remove()));
            }
            users::create(&self.controller, first_users.clone()).await?;
            self.controller.controller_registration(self.request()).await
        } else {
            self.others.ask(&leader.voter.address(), self.request()).await.map_err(Error::Cluster)?
        };
        // A later election must not bring back users that were deleted meanwhile.
        let image = self.quorum.image();
        first_users.retain(|(name, _)| !image.scram_users.contains_key(name));
        match response.error_code {
            0 => Ok(()),
            code => Err(Error::Cluster(format!("the active controller returned {}", name_of(code)))),
        }
    }

    fn request(&self) -> ControllerRegistrationRequest {
        let listeners = self.registration.endpoints.iter().map(|endpoint| {
            let listener = Listener::default().with_name(text(&endpoint.name)).with_host(text(&endpoint.host));
            listener.with_port(endpoint.port).with_security_protocol(endpoint.protocol.code())
        });
        let features = CLUSTER_FEATURES.iter().map(|feature| {
            let (lowest, highest) = feature.levels.clone().into_inner();
            let named = Feature::default().with_name(text(feature.name));
            named.with_min_supported_version(lowest).with_max_supported_version(highest)
        });
        ControllerRegistrationRequest::default()
            .with_controller_id(self.registration.id.0)
            .with_incarnation_id(self.registration.incarnation)
            .with_listeners(listeners.collect())
            .with_features(features.collect())
    }
}
