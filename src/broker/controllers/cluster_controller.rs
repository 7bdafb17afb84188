//! Makes a controller known to the other nodes of its cluster, which may be Klamm's and Apache Kafka's, and starts its periodic work.
//!
//! Source: `ControllerServer`, `ControllerRegistrationManager`.

use super::addresses::{advertise_voter_address, peer_settings};
use super::metadata_log::OpenController;
use super::other_controllers::OtherControllers;
use crate::client::text;
use crate::config::{BrokerConfig, Password};
use crate::kraft::controller::{self, BrokerRegistration, Controller};
use crate::kraft::quorum::{self, Leader, PeerSettings};
use crate::listeners::{Opened, registration};
use crate::metadata::{CLUSTER_FEATURES, LEASES, PINGS};
use crate::runtime::logging::debug;
use crate::runtime::spawn_blocking;
use crate::storage::RestoreMark;
use crate::supervisor::Supervisor;
use crate::types::{BrokerId, ClusterId};
use crate::wire::api::QUORUM_MESSAGE;
use crate::wire::name_of;
use crate::{Error, users};
use kafka_protocol::messages::ControllerRegistrationRequest;
use kafka_protocol::messages::controller_registration_request::{Feature, Listener};
use std::sync::Arc;
use std::time::Duration;

const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The registration of a controller with the active one.
pub(crate) struct ClusterController {
    others: Arc<OtherControllers>,
    peers: PeerSettings,
    registration: BrokerRegistration,
    /// The users to create when this controller becomes active.
    first_users: Vec<(String, Password)>,
    /// Present if the metadata log is a copy, and this controller has not been active since.
    restored: Option<RestoreMark>,
}

impl ClusterController {
    /// Finds the other controllers, which reach this one on `listeners`. `None` if the controller has no settings for other nodes.
    pub(crate) async fn prepare(
        config: &BrokerConfig,
        listeners: &[Opened],
    ) -> Result<Option<(ClusterController, PeerSettings)>, Error> {
        let Some(settings) = &config.controller else { return Ok(None) };
        let mut registration = registration(config, listeners);
        advertise_voter_address(config, settings, &mut registration.endpoints);
        let others = Arc::new(OtherControllers::new(config.node_id, settings, QUORUM_MESSAGE));
        let peers = peer_settings(config, &registration.endpoints, others.clone(), listeners).await?;
        let own =
            ClusterController { others, peers: peers.clone(), registration, first_users: Vec::new(), restored: None };
        Ok(Some((own, peers)))
    }

    /// Starts the background work. The only voter of a quorum is active when this returns.
    pub(crate) async fn start(
        mut self,
        opened: &OpenController,
        first_users: Vec<(String, Password)>,
        supervisor: &Supervisor,
    ) -> Result<(), Error> {
        self.first_users = first_users;
        self.restored = RestoreMark::open(&opened.directory);
        let controller = opened.controller.clone();
        controller.set_restoring(self.restored.is_some());
        let mut leaders = controller.quorum().subscribe_leader();
        let mut registered_with = controller.quorum().leader().filter(|leader| leader.id == self.registration.id);
        if let Some(leader) = &registered_with {
            self.register(&controller, leader).await?;
            let image = controller.image();
            if image.controllers.keys().all(|id| *id == leader.id) {
                supervisor.fail_with(find_second_cluster(leader.id, image.cluster_id.clone(), self.peers.clone()));
            }
        }
        supervisor.run(controller.clone().run_cluster_duties());
        supervisor.fail_with(async move {
            loop {
                let is_new = |leader: &Option<Leader>| leader.is_some() && *leader != registered_with;
                let leader = leaders.wait_for(is_new).await.ok().and_then(|leader| leader.clone());
                let leader = leader.expect("the quorum holds the sender");
                match self.register(&controller, &leader).await {
                    Ok(()) => registered_with = Some(leader),
                    Err(Error::Controller(error @ controller::Error::UnsupportedFeature { .. })) => {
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
    async fn register(&mut self, controller: &Arc<Controller>, leader: &Leader) -> Result<(), Error> {
        let response = if leader.id == self.registration.id {
            // First, because the other controllers remove their marks once they have registered.
            if let Some(mark) = &self.restored
                && !controller.image().features.is_empty()
            {
                controller.record_copy(leader.id, mark.kind, mark.stamp).await?;
            }
            self.remove_restore_mark(controller);
            controller.activate().await?;
            users::create(controller, self.first_users.clone()).await?;
            controller.controller_registration(self.request(controller)).await
        } else {
            self.others.ask(&leader.voter.address(), self.request(controller)).await.map_err(Error::Cluster)?
        };
        if response.error_code != 0 {
            return Err(Error::Cluster(format!("the active controller returned {}", name_of(response.error_code))));
        }
        // The leader has skipped the ids, or was not restored. A later restore record would fence the transactional producers for nothing.
        self.remove_restore_mark(controller);
        Ok(())
    }

    fn remove_restore_mark(&mut self, controller: &Controller) {
        controller.set_restoring(false);
        if let Some(mark) = self.restored.take() {
            drop(spawn_blocking(move || mark.remove()));
        }
    }

    fn request(&self, controller: &Controller) -> ControllerRegistrationRequest {
        let listeners = self.registration.endpoints.iter().map(|endpoint| {
            let listener = Listener::default().with_name(text(&endpoint.name)).with_host(text(&endpoint.host));
            listener.with_port(endpoint.port).with_security_protocol(endpoint.protocol.code())
        });
        let fast_failover = controller.liveness().into_iter().flat_map(|_| [&PINGS, &LEASES]);
        let features = CLUSTER_FEATURES.iter().chain(fast_failover).map(|feature| {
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

/// Ends only if this controller, which has always been alone, is listed with one that has run alone too. Each would keep its own records,
/// and look healthy. The question is asked once this node responds itself, so the later of two nodes always gets an answer.
async fn find_second_cluster(id: BrokerId, cluster: ClusterId, peers: PeerSettings) -> String {
    let Some((voter, other)) = quorum::ask_for_foreign_voter(id, &cluster, &peers).await else {
        return std::future::pending().await;
    };
    format!(
        "node {voter} in controller.quorum.voters belongs to the cluster {other}, but this data directory to the cluster {cluster}. \
         Brokers that have run alone cannot merge. Keep the data directory of one of them, and start the others with empty ones"
    )
}
