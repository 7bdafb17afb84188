//! Starts what a node does according to `process.roles`: the metadata comes from its own log, from its own controller, or from the
//! controllers of a cluster.
//!
//! Invariants:
//! * if the metadata log cannot be opened, the data directory has not changed;
//! * a node whose controller has other brokers does not start unless they can reach it.

use super::controllers::identity::formatted;
use super::controllers::own_controller::{OwnController, controller_access};
use super::controllers::{cluster_controller, takeover};
use super::listeners::{Opened, registration};
use super::membership::bootstrap_address;
use super::membership::direct::DirectMembership;
use super::membership::kraft::KraftMembership;
use super::supervisor::Supervisor;
use super::{Error, controller, initial_metadata, membership, new_cluster_id, open_directory, users};
use crate::config::{BrokerConfig, Password};
use crate::kraft::controller::{BrokerRegistration, Controller};
use crate::kraft::membership::ClusterMembership;
use crate::kraft::quorum::{Found, Quorum, QuorumConfig};
use crate::metadata::SUPPORTED_FEATURES;
use crate::partition::PartitionManager;
use crate::runtime::{Clock, Disk};
use crate::server::api::ClusterAccess;
use crate::storage::{DataDirectory, MetadataOwner};
use crate::types::{ClusterId, TopicId};
use crate::wire::api::NodeRole;
use std::sync::Arc;
use tracing::info;

/// The parts of a node that its roles determine.
pub(super) struct Roles {
    pub(super) cluster_id: ClusterId,
    pub(super) partitions: Arc<PartitionManager>,
    /// The place of the node's main listeners in the cluster.
    pub(super) access: ClusterAccess,
    /// The registration of a broker that sends heartbeats.
    pub(super) member: Option<ClusterMembership>,
    /// The controller of a broker with both roles.
    pub(super) own_controller: Option<OwnController>,
}

/// What all roles need to start.
pub(super) struct Node<'a> {
    pub(super) config: &'a Arc<BrokerConfig>,
    pub(super) clock: &'a Clock,
    pub(super) disk: Disk,
    /// The listeners of the broker, or of a node that is only a controller.
    pub(super) listeners: &'a [Opened],
    /// The listeners of a broker's own controller.
    pub(super) for_nodes: Vec<Opened>,
    /// Users to create in a new cluster.
    pub(super) first_users: Vec<(String, Password)>,
    pub(super) supervisor: &'a Supervisor,
}

impl Node<'_> {
    /// Opens the data directory, and gets the metadata.
    pub(super) async fn start(self) -> Result<Roles, Error> {
        let config = self.config.clone();
        match (&config.cluster, &config.controller) {
            (None, None) => self.start_standalone().await,
            (None, Some(_)) => {
                let (directory, cluster_id, controller) = self.open_controller(self.listeners).await?;
                Ok(self.with(directory, cluster_id, controller_access(&config, self.clock, controller)))
            }
            (Some(cluster), None) => {
                if !self.first_users.is_empty() {
                    let reason =
                        "brokers cannot create the users of a cluster. Remove this setting, and use `klamm user set`";
                    return Err(Error::Users(reason.into()));
                }
                let registration = registration(&config, self.listeners);
                let (directory, member) = membership::join(&config, cluster, self.disk.clone(), registration).await?;
                let cluster_id = member.membership().cluster_id.clone();
                let roles = self.with(directory, cluster_id, broker_access(&member));
                Ok(Roles { member: Some(member), ..roles })
            }
            (Some(cluster), Some(_)) => {
                let (directory, cluster_id, of_cluster) = self.open_controller(&self.for_nodes).await?;
                let identity = membership::identity(
                    &config,
                    cluster,
                    &directory,
                    &cluster_id,
                    registration(&config, self.listeners),
                )?;
                let partitions = Arc::new(PartitionManager::new(config.clone(), directory, self.clock.clone()));
                let own =
                    OwnController::new(&config, self.clock, partitions.clone(), of_cluster, &self.supervisor.stop);
                self.for_nodes.into_iter().for_each(|opened| own.server.serve(opened.socket, opened.security));
                let member =
                    self.supervisor.unless_failed(own.join(identity, self.supervisor)).await.map_err(Error::Cluster)?;
                let access = broker_access(&member);
                Ok(Roles { cluster_id, partitions, access, member: Some(member), own_controller: Some(own) })
            }
        }
    }

    fn with(&self, directory: DataDirectory, cluster_id: ClusterId, access: ClusterAccess) -> Roles {
        let partitions = Arc::new(PartitionManager::new(self.config.clone(), directory, self.clock.clone()));
        Roles { cluster_id, partitions, access, member: None, own_controller: None }
    }

    async fn open_controller(
        &self,
        listeners: &[Opened],
    ) -> Result<(DataDirectory, ClusterId, Arc<Controller>), Error> {
        let (directory, cluster_id, opened) =
            cluster_controller::open(self.config, self.disk.clone(), self.clock, listeners).await?;
        let controller = opened.controller.clone();
        opened.start(self.first_users.clone(), self.supervisor).await?;
        self.supervisor.fail_with(takeover::run(controller.clone(), self.disk.clone(), self.config.data_dir.clone()));
        Ok((directory, cluster_id, controller))
    }

    /// Starts a broker that is its own controller, and that no other node can join.
    async fn start_standalone(self) -> Result<Roles, Error> {
        let Node { config, clock, disk, .. } = &self;
        let (mut directory, cluster_id) = open_directory(config, disk)?;
        let is_for_cluster = |owner: MetadataOwner| !owner.predecessors.is_empty() || owner.initial_voters.len() > 1;
        if formatted(config).is_some_and(is_for_cluster) {
            return Err(Error::OfController { path: config.data_dir.clone() });
        }
        if matches!(Quorum::find(&config.metadata_folder())?, Found::Nothing) {
            bootstrap_address::expect_no_other_controller(config).await?;
        }
        let cluster_id = cluster_id.unwrap_or_else(|| new_cluster_id(config));
        directory.release_startup_reserve()?;
        let directory_id = directory.directory_id().unwrap_or_else(TopicId::random).0;
        let (node_id, disk) = (config.node_id, disk.clone());
        let quorum_config = QuorumConfig { node_id, cluster_id: cluster_id.clone(), directory_id, disk };
        let quorum = Quorum::open(&config.metadata_folder(), quorum_config).await?;
        cluster_controller::expect_no_other_nodes(config, &quorum.image())?;
        directory.format(&cluster_id)?;
        let controller =
            controller(config, quorum, clock).with_initial_metadata(initial_metadata::read(config, &directory)?);
        controller.finalize_initial_features().await?;
        controller
            .register_broker(BrokerRegistration {
                log_dirs: vec![directory_id],
                ..registration(config, self.listeners)
            })
            .await?;
        // With its own controller listener, the broker gave up its leaderships when it stopped.
        controller.elect_missing_leaders().await?;
        users::create(&controller, self.first_users.clone()).await?;
        if directory.is_restored() {
            controller.skip_producer_ids(config.node_id).await?;
        }
        if !directory.was_cleanly_stopped() && controller.image().topics().len() > 0 {
            // After a power failure, lost records may be replaced by others with the same offsets. Readers detect that by the epoch
            // (KIP-320).
            info!("unclean shutdown detected; starting a new leader epoch for every partition");
            controller.bump_leader_epochs(config.node_id).await?;
        }
        let controller = Arc::new(controller);
        let membership = DirectMembership::new(controller.clone(), node_id, self.clock.clone(), SUPPORTED_FEATURES);
        let access =
            ClusterAccess { role: NodeRole::Broker, membership: Arc::new(membership), controller: Some(controller) };
        Ok(self.with(directory, cluster_id, access))
    }
}

/// The place of a broker that forwards changes to the listeners of its controllers.
fn broker_access(member: &ClusterMembership) -> ClusterAccess {
    ClusterAccess { role: NodeRole::Broker, membership: Arc::new(KraftMembership(member.clone())), controller: None }
}
