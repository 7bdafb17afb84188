//! Starts what a node does according to `process.roles`. A single broker has both roles, and no listener for its controller.
//!
//! Invariants:
//! * if the metadata log cannot be opened, the data directory has not changed;
//! * a node whose controller has other brokers does not start unless they can reach it.

use super::Error;
use super::controllers::cluster_controller::ClusterController;
use super::controllers::metadata_log::{self, OpenController};
use super::controllers::own_controller::OwnController;
use super::controllers::takeover;
use super::listeners::{Opened, registration};
use super::liveness;
use super::membership::direct::{self, DirectMembership};
use super::membership::kraft::KraftMembership;
use super::membership::{self, Lifecycle};
use super::supervisor::Supervisor;
use crate::config::{BrokerConfig, ClusterConfig, Password};
use crate::kraft::controller::Controller;
use crate::kraft::liveness::{Grantor, Leases};
use crate::kraft::membership::ClusterMembership;
use crate::partition::PartitionManager;
use crate::runtime::{Clock, Disk};
use crate::server::api::{ClusterAccess, ControllerRoute};
use crate::storage::DataDirectory;
use crate::wire::api::NodeRole;
use std::sync::Arc;

/// The parts of a node that its roles determine.
pub(super) struct Roles {
    pub(super) partitions: Arc<PartitionManager>,
    /// The place of the node's main listeners in the cluster.
    pub(super) access: ClusterAccess,
    pub(super) lifecycle: Arc<dyn Lifecycle>,
    /// The controller in this process.
    pub(super) controller: Option<Arc<Controller>>,
    /// Serves that controller's listeners beside those of the broker.
    pub(super) own_controller: Option<OwnController>,
}

/// What all roles need to start.
pub(super) struct Node<'a> {
    pub(super) config: &'a Arc<BrokerConfig>,
    pub(super) clock: &'a Clock,
    /// The listeners of the broker, or of a node that is only a controller.
    pub(super) listeners: &'a [Opened],
    /// Users to create in a new cluster.
    pub(super) first_users: Vec<(String, Password)>,
    pub(super) supervisor: &'a Supervisor,
}

impl Node<'_> {
    /// Opens the data directory, and gets the metadata. `for_nodes` are the listeners of a broker's own controller.
    pub(super) async fn start(self, disk: Disk, for_nodes: Vec<Opened>) -> Result<Roles, Error> {
        let config = self.config;
        let disk = if config.allows_other_nodes() { self.monitor(disk)? } else { disk };
        if let (Some(cluster), None) = (&config.cluster, &config.controller) {
            return self.join(cluster, disk).await;
        }
        let role = if config.roles().contains(&"broker") { NodeRole::Broker } else { NodeRole::Controller };
        let listeners = if role == NodeRole::Broker { &for_nodes } else { self.listeners };
        let OpenController { directory, controller } = self.start_controller(disk, listeners).await?;
        let Some(cluster) = &config.cluster else {
            let membership = DirectMembership::new(config, self.clock, controller.clone(), role);
            return Ok(Roles {
                partitions: self.partitions(directory),
                access: membership.access(),
                lifecycle: membership,
                controller: Some(controller),
                own_controller: None,
            });
        };
        let cluster_id = controller.image().cluster_id.clone();
        let identity = membership::identity(
            config,
            cluster,
            &directory,
            &cluster_id,
            (registration(config, self.listeners), self.clock),
        )?;
        if let Some(pinger) = controller.pinger() {
            pinger.set_witness(liveness::witness(&identity));
        }
        let partitions = self.partitions(directory);
        let own = OwnController::new(config, self.clock, partitions.clone(), controller.clone(), &self.supervisor.stop);
        for_nodes.into_iter().for_each(|opened| own.server.serve(opened.socket, opened.security));
        let member =
            self.supervisor.unless_failed(own.join(identity, self.supervisor)).await.map_err(Error::Cluster)?;
        membership::copies::offer(&member, &partitions).await?;
        let grantor = controller.grantor().cloned();
        Ok(Roles {
            controller: Some(controller),
            own_controller: Some(own),
            ..broker_role(member, cluster, partitions, grantor)
        })
    }

    /// Times the operations of the disk, so that other nodes can take over if it hangs.
    fn monitor(&self, disk: Disk) -> Result<Disk, Error> {
        let monitored = disk.monitored(self.supervisor.stop.clone());
        monitored.map_err(|error| Error::Cluster(format!("could not start the thread that monitors the disk: {error}")))
    }

    /// Starts a broker whose controllers are all in other processes.
    async fn join(&self, cluster: &ClusterConfig, disk: Disk) -> Result<Roles, Error> {
        if !self.first_users.is_empty() {
            let reason = "brokers cannot create the users of a cluster. Remove this setting, and use `klamm user set`";
            return Err(Error::Users(reason.into()));
        }
        let registration = registration(self.config, self.listeners);
        let (directory, member) =
            membership::join(self.config, cluster, disk.clone(), (registration, self.clock)).await?;
        let grantor = liveness::start_for_broker(self.config, &member, &disk, self.supervisor);
        let partitions = self.partitions(directory);
        membership::copies::offer(&member, &partitions).await?;
        Ok(broker_role(member, cluster, partitions, grantor))
    }

    /// Opens the metadata log. A controller with settings for other nodes registers itself, and waits for brokers. Any other registers the
    /// broker of its process.
    async fn start_controller(&self, disk: Disk, listeners: &[Opened]) -> Result<OpenController, Error> {
        let Node { config, clock, supervisor, .. } = *self;
        let (in_cluster, peers) = ClusterController::prepare(config, listeners).await?.unzip();
        let opened = metadata_log::open(config, disk.clone(), clock, listeners, peers.unwrap_or_default()).await?;
        let users = self.first_users.clone();
        match in_cluster {
            Some(in_cluster) => {
                liveness::start_for_controller(config, &opened.controller, &disk, supervisor);
                in_cluster.start(&opened, users, supervisor).await?;
                supervisor.fail_with(takeover::run(opened.controller.clone(), disk, config.data_dir.clone()));
            }
            None => {
                let mut registration = registration(config, self.listeners);
                registration.features.extend(config.tier.url.as_ref().map(|_| (&crate::metadata::BUCKET).into()));
                direct::register(&opened, registration, users, clock.now()).await?
            }
        }
        let quorum = opened.controller.quorum().clone();
        supervisor.fail_with(async move { format!("the metadata quorum failed: {}", quorum.fatal().await) });
        Ok(opened)
    }

    fn partitions(&self, directory: DataDirectory) -> Arc<PartitionManager> {
        Arc::new(PartitionManager::new(self.config.clone(), directory, self.clock.clone()))
    }
}

/// A broker that sends heartbeats, and forwards changes to the listeners of its controllers.
fn broker_role(
    member: ClusterMembership,
    cluster: &ClusterConfig,
    partitions: Arc<PartitionManager>,
    grantor: Option<Arc<Grantor>>,
) -> Roles {
    partitions.set_incarnation(member.membership().incarnation);
    let leases = grantor.map(|grantor| Leases::new(member.clone(), grantor, partitions.proof().clone()));
    let membership = Arc::new(KraftMembership::new(member, cluster.clone(), leases));
    let to_controller = ControllerRoute::Forwarded(membership.clone());
    let access = ClusterAccess { role: NodeRole::Broker, membership: membership.clone(), to_controller };
    Roles { partitions, access, lifecycle: membership, controller: None, own_controller: None }
}
