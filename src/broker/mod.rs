//! The public library: starts, controls and stops brokers inside another program.
//!
//! ```no_run
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! use klamm::broker::{Broker, BrokerConfig};
//!
//! let broker = Broker::start(BrokerConfig::default()).await?;
//! println!("listening on {}", broker.bound()[0].address);
//! broker.shutdown().await?;
//! # Ok(())
//! # }
//! ```
//!
//! Invariants:
//! * there is no global state, so one process can run any number of brokers;
//! * a broker accepts no connection before all its partitions accept appends;
//! * if a background task fails, the whole broker fails ([`Broker::failed`]). It never continues partially.

mod builder;
mod certificates;
mod controllers;
mod error;
mod housekeeping;
pub(crate) mod initial_metadata;
mod listeners;
mod lost_transactions;
mod membership;
mod roles;
mod secured;
mod supervisor;
mod temporary;
#[cfg(test)]
mod tests;
mod threads;
mod users;

use crate::config::{self, ClusterConfig};
use crate::http::{Admin, AdminContext};
use crate::kraft::controller::{ConfigRules, Controller, Defaults, NewTopic};
use crate::kraft::membership::{BrokerState, ClusterMembership};
use crate::kraft::quorum::{self, Quorum};
use crate::metadata::ClusterImage;
use crate::partition::{Maintenance, PartitionManager};
use crate::quota::ClientQuotas;
use crate::replication::{Replication, await_confirmation};
use crate::runtime::on_blocking_pool;
use crate::security::{ListenerSecurity, Sasl};
use crate::server::Server;
use crate::server::api::Services;
use crate::storage::{self, DataDirectory};
use crate::types::METADATA_FOLDER;
use controllers::own_controller::OwnController;
use error::add_hint;
use listeners::{bind, listener_security, serve_admin};
use roles::{Node, Roles};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use supervisor::Supervisor;
use temporary::Temporary;
use threads::Threads;
use tokio::sync::watch;
use tracing::{info, warn};

pub use crate::config::BrokerConfig;
pub use crate::runtime::{Clock, Disk};
pub use crate::server::api::Fault;
pub use crate::types::ClusterId;
pub use crate::wire::{ApiKey, ErrorCode};
pub use builder::{BuildError, Builder};
pub use error::Error;
pub use listeners::BoundListener;

/// A running broker.
pub struct Broker {
    config: Arc<BrokerConfig>,
    cluster_id: ClusterId,
    bound: Vec<BoundListener>,
    /// The registration of a broker that sends heartbeats.
    member: Option<ClusterMembership>,
    /// The controller in this process that other brokers can join.
    own_controller: Option<OwnController>,
    partitions: Arc<PartitionManager>,
    maintenance: Arc<Maintenance>,
    services: Arc<Services>,
    server: Server,
    listener_security: Arc<[Arc<ListenerSecurity>]>,
    admin: Option<Admin>,
    supervisor: Supervisor,
    /// The data directory of an ephemeral broker, removed on drop.
    temporary: Option<Temporary>,
    authority: Option<PathBuf>,
    /// The broker's own threads, if the caller's runtime has only one.
    threads: Option<Threads>,
}

impl Broker {
    /// Builds a broker step by step, for example for a test.
    pub fn builder() -> Builder {
        Builder::default()
    }

    /// Starts a broker. When this returns, it accepts clients.
    ///
    /// # Errors
    /// Why the broker could not start.
    pub async fn start(config: BrokerConfig) -> Result<Broker, Error> {
        Broker::start_with(config, Clock::system(), Disk::system()).await
    }

    /// Like [`start`](Broker::start), with a given clock and disk.
    ///
    /// # Errors
    /// Why the broker could not start.
    pub async fn start_with(config: BrokerConfig, clock: Clock, disk: Disk) -> Result<Broker, Error> {
        let data_dir = config.data_dir.clone();
        Broker::start_on(config, clock, disk.clone()).await.map_err(|error| add_hint(error, &disk, data_dir))
    }

    async fn start_on(config: BrokerConfig, clock: Clock, disk: Disk) -> Result<Broker, Error> {
        let config = Arc::new(membership::keep_standalone(as_formatted(config)?)?);
        let supervisor = Supervisor::default();
        let stop = supervisor.stop.clone();
        let listener_security = listener_security(&config)?;
        let first_users = users::read(&config)?;
        let (listeners, for_nodes) = bind(&config, &listener_security).await?;
        let bound = listeners.iter().chain(&for_nodes).map(|opened| opened.bound.clone()).collect();
        let admin = serve_admin(&config, &listener_security, &stop).await?;
        // If the start fails, the controller of this process stops.
        let unless_started = stop.clone().drop_guard();
        let is_standalone = config.cluster.is_none() && config.controller.is_none();
        let disk = if is_standalone { disk } else { monitor(disk, &config, &supervisor)? };
        let node = Node {
            config: &config,
            clock: &clock,
            disk,
            listeners: &listeners,
            for_nodes,
            first_users,
            supervisor: &supervisor,
        };
        let Roles { cluster_id, partitions, access, member, own_controller } = node.start().await?;
        if let Some(member) = &member {
            partitions.set_incarnation(member.membership().incarnation);
        }
        open_partitions(&partitions, access.membership.image()).await?;
        if let Some(member) = &member {
            supervisor.run(await_confirmation(member, &partitions));
        }

        let broker_config = partitions.subscribe_config();
        let services = Services::new(config.clone(), clock, partitions.clone(), access);
        let (quotas, groups) = (services.quotas.clone(), services.groups.clone());
        let transactions = services.transactions.clone();
        let maintenance = Arc::new(Maintenance::new(partitions.clone()));
        // The markers that the coordinator writes at its start may wait for a sync.
        supervisor.run(housekeeping::flush_due(maintenance.clone()));
        match &member {
            None => transactions.start(groups.host()).await,
            Some(_) => {
                groups.host();
                transactions.host().await;
            }
        }
        services.shares.states().local().host();
        apply_quotas(&quotas, services.image()).await;
        let server = Server::new(services.clone(), broker_config, stop.clone());
        let broker = Broker {
            config,
            cluster_id,
            bound,
            member,
            own_controller,
            partitions,
            maintenance,
            services,
            server,
            listener_security,
            admin,
            supervisor,
            temporary: None,
            authority: None,
            threads: None,
        };
        broker.supervisor.run(housekeeping::follow_metadata(
            broker.subscribe(),
            quotas,
            broker.own_controller.as_ref().map(|own| own.services.quotas.clone()),
            broker.partitions.clone(),
        ));
        broker.supervisor.run_all(housekeeping::periodic_tasks(&broker.maintenance, &broker.config));
        let recovering =
            broker.member.as_ref().filter(|member| lost_transactions::may_exist(member, &broker.partitions));
        let leads_early = recovering.is_some();
        if let (Some(member), Some(cluster)) = (recovering, &broker.config.cluster) {
            // No other broker sends clients here. Those that connect wait until the listeners are served.
            broker.lead(member, cluster).await?;
            lost_transactions::abort(member, &broker.services).await;
        }
        broker.supervisor.run_all(groups.tasks(broker.subscribe()));
        broker.supervisor.run_all(transactions.tasks(broker.subscribe()));
        broker.supervisor.run_all(broker.services.shares.tasks(broker.subscribe()));
        broker.supervisor.run_all(housekeeping::on_demand_tasks(&broker.maintenance));
        if let Some(quorum) = broker.controller().map(|controller| controller.quorum()).filter(|_| !is_standalone) {
            broker.supervisor.run(quorum.clone().resign_while_stuck(broker.partitions.disk().subscribe_condition()));
        }
        if let Some(member) = broker.member.clone() {
            broker.supervisor.fail_with(async move { member.failed().await });
        } else if let Some(controller) = broker.controller().filter(|_| is_standalone) {
            broker.supervisor.fail_with(controllers::cluster_controller::quorum_failure(controller.quorum().clone()));
        }
        if broker.config.authorizer.is_none() && !broker.services.image().acls.is_empty() {
            warn!("ACLs have no effect, so every client may do everything; set authorizer.class.name");
        }
        users::warn_if_unmatched(&broker.config, &broker.services.image());
        if !broker.listener_security.iter().all(|security| security.is_open()) {
            users::warn_if_no_users(&broker.listener_security, &broker.services.image());
            let prepared =
                broker.listener_security.iter().filter_map(|security| security.sasl.as_ref()).map(Sasl::prepare);
            futures_util::future::join_all(prepared).await;
            broker.supervisor.run(certificates::watch(broker.listener_security.clone()));
        }
        for opened in listeners {
            broker.server.serve(opened.socket, opened.security);
        }
        if let Some(admin) = &broker.admin {
            admin.open(AdminContext {
                services: broker.services.clone(),
                controller: broker.controller().cloned(),
                maintenance: broker.maintenance.clone(),
                server: broker.server.clone(),
                listener_security: broker.listener_security.clone(),
            });
        }
        if let (Some(member), Some(cluster)) = (broker.member.as_ref(), &broker.config.cluster) {
            membership::cluster_warnings::warn_about_min_insync_replicas(&broker.config, &member.image());
            broker
                .supervisor
                .run(membership::cluster_warnings::watch_addresses(broker.config.node_id, member.subscribe()));
            // The broker must accept requests before it can lead partitions.
            if !leads_early {
                broker.lead(member, cluster).await?;
            }
        }
        unless_started.disarm();
        Ok(broker)
    }

    /// Starts replication, and waits until the controllers let this broker lead partitions.
    async fn lead(&self, member: &ClusterMembership, cluster: &ClusterConfig) -> Result<(), Error> {
        self.replicate(member, cluster).await;
        self.supervisor.unless_failed(member.serve()).await.map_err(Error::Cluster)
    }

    /// Starts replication: fetches from other leaders, and serves followers of the partitions led here.
    async fn replicate(&self, member: &ClusterMembership, cluster: &ClusterConfig) {
        let replication = Replication::new(
            member.clone(),
            self.partitions.clone(),
            cluster.clone(),
            self.services.replication.clone(),
        );
        self.supervisor.run_all(replication.tasks());
        self.supervisor.run(self.server.clone().disconnect_stuck_producers());
        if member.state() != BrokerState::Alone {
            // Do this before the controllers elect leaders for partitions that had none while this broker was down.
            tokio::select! {
                () = replication.assign_replicas() => {}
                _ = self.failed() => return,
            }
        }
        self.supervisor.run_all(replication.reporting_tasks());
    }

    /// The controller in this process.
    fn controller(&self) -> Option<&Arc<Controller>> {
        self.own_controller.as_ref().map_or(&self.services, |own| &own.services).controller.as_ref()
    }

    /// Subscribes to the images of the cluster.
    fn subscribe(&self) -> watch::Receiver<Arc<ClusterImage>> {
        self.services.membership.published().subscribe()
    }

    #[cfg(test)]
    fn quorum(&self) -> &Quorum {
        self.controller().expect("the broker has the metadata log").quorum()
    }

    /// The ID of the cluster to which the broker belongs.
    pub fn cluster_id(&self) -> &ClusterId {
        &self.cluster_id
    }

    /// The address to which clients of the first listener connect, as `host:port`.
    pub fn address(&self) -> String {
        self.bound.first().map(|bound| bound.advertised.clone()).unwrap_or_default()
    }

    /// All listeners with their actual addresses.
    pub fn bound(&self) -> &[BoundListener] {
        &self.bound
    }

    /// The address of the console, metrics and health checks, if they are available.
    pub fn admin_address(&self) -> Option<SocketAddr> {
        self.admin.as_ref().map(Admin::address)
    }

    /// The file with the certificate authority that clients must trust, if the broker was built with [`tls`](Builder::tls).
    pub fn authority(&self) -> Option<&Path> {
        self.authority.as_deref()
    }

    /// The configuration of the broker.
    pub fn config(&self) -> &BrokerConfig {
        &self.config
    }

    /// Creates a topic. Without a number of partitions, the broker's default applies. When this returns, the topic accepts records.
    ///
    /// # Errors
    /// Why the topic could not be created, with Kafka's wording.
    pub async fn create_topic(&self, name: &str, partitions: Option<i32>) -> Result<(), String> {
        let topic = NewTopic::automatic(name, &self.config);
        self.services.create_topic(NewTopic { partitions: partitions.or(topic.partitions), ..topic }).await
    }

    /// Makes the next request of an API fail, whichever client sends it. Intended for tests of clients.
    ///
    /// ```
    /// # #[tokio::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// use klamm::broker::{ApiKey, Broker, ErrorCode, Fault};
    ///
    /// let broker = Broker::builder().ephemeral().start().await?;
    /// broker.fail_next(ApiKey::Produce, Fault::Refuse(ErrorCode::NotLeaderOrFollower));
    /// broker.fail_next(ApiKey::Produce, Fault::Disconnect); // the retry
    /// # Ok(())
    /// # }
    /// ```
    pub fn fail_next(&self, api: ApiKey, fault: Fault) {
        self.services.faults.inject(api, fault);
    }

    /// Deletes all topics, groups, transactions and offsets, and recreates the topics of the [`Builder`]. When this returns, they accept
    /// records. Settings, quotas and connections remain.
    ///
    /// # Errors
    /// Why the broker could not be reset, for example because it is not [ephemeral](Builder::ephemeral).
    pub async fn reset(&self) -> Result<(), String> {
        self.services.reset().await
    }

    /// Applies changed settings that can change at run time. Returns the names of those that need a restart.
    ///
    /// # Errors
    /// The new settings are inconsistent. Nothing was changed.
    pub async fn reload(&self, read: BrokerConfig) -> Result<Vec<&'static str>, config::Error> {
        let (config, waiting) = self.partitions.config().reloaded(&read)?;
        certificates::reload(&self.listener_security).await;
        let partitions = self.partitions.clone();
        on_blocking_pool(move || partitions.reconfigure(config)).await;
        Ok(waiting)
    }

    /// Waits until the broker fails and returns the reason. It must then be shut down.
    pub async fn failed(&self) -> String {
        self.supervisor.failed().await
    }

    /// Stops the broker: closes all connections, then flushes all data and marks it as clean, so that the next start needs no recovery.
    ///
    /// # Errors
    /// Some data could not be written. The next start recovers it.
    pub async fn shutdown(mut self) -> Result<(), Error> {
        if let Some(member) = &self.member {
            member.leave().await;
        }
        if let Some(controller) = self.controller() {
            controller.quorum().resign().await;
        }
        self.supervisor.stop.cancel();
        self.server.stopped().await;
        let partitions = self.partitions.clone();
        let broker_epoch = self.member.as_ref().and_then(ClusterMembership::epoch_for_next_start);
        let closed = on_blocking_pool(move || partitions.close(broker_epoch)).await;
        if let Some(controller) = &self.services.controller {
            controller.quorum().shutdown().await;
        }
        if let Some(own) = &self.own_controller {
            own.shutdown().await;
        }
        if let Some(admin) = self.admin.take() {
            admin.stop().await;
        }
        closed?;
        Ok(())
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        self.supervisor.stop.cancel();
    }
}

/// Times the operations of the disk, so that other nodes can take over if it hangs.
fn monitor(disk: Disk, config: &BrokerConfig, supervisor: &Supervisor) -> Result<Disk, Error> {
    let monitored = disk.monitored(&config.data_dir, supervisor.stop.clone());
    monitored.map_err(|error| Error::Cluster(format!("could not start the thread that monitors the disk: {error}")))
}

/// The configuration with what `klamm format` has decided about the node's place in its cluster.
pub(crate) fn as_formatted(config: BrokerConfig) -> Result<BrokerConfig, Error> {
    if controllers::identity::formatted(&config).is_some_and(|owner| owner.only_joins) {
        return config.only_joining().map_err(|error| Error::Cluster(error.to_string()));
    }
    Ok(config)
}

/// The ID of the cluster that this node founds.
fn new_cluster_id(config: &BrokerConfig) -> ClusterId {
    let cluster_id = config.cluster_id.clone().or(config.proposed_cluster_id.clone()).unwrap_or_else(ClusterId::random);
    info!(%cluster_id, path = %config.data_dir.display(), "formatting a new data directory");
    cluster_id
}

/// Opens the data directory and determines its cluster, from `meta.properties` or else from the metadata log. A new directory has
/// none. Changes nothing.
fn open_directory(config: &BrokerConfig, disk: &Disk) -> Result<(DataDirectory, Option<ClusterId>), Error> {
    let tuning = storage::Tuning { reserve_bytes: config.storage.reserve_bytes, ..storage::Tuning::default() };
    let path = || config.data_dir.clone();
    let mut directory = DataDirectory::inspect(disk.clone(), &config.data_dir, config.node_id, tuning)?;
    directory.set_metadata_directory(config.metadata_dir.as_deref())?;
    directory.expect_metadata_log()?;
    let known = directory.cluster_id().cloned();
    let unknown_owner = || {
        let damage = directory.meta_damage().unwrap_or("the file is missing");
        Error::UnknownOwner { path: path(), damage: damage.into() }
    };
    let has_other_controllers = config.controller.as_ref().is_some_and(|controller| controller.has_others());
    let cluster_id = match Quorum::find(&config.metadata_folder())? {
        quorum::Found::Log(Some((cluster_id, node_id))) => {
            if known.is_none() && node_id != config.node_id {
                return Err(storage::Error::WrongNode { path: path(), found: node_id, expected: config.node_id }.into());
            }
            if known.is_some_and(|known| known != cluster_id) || node_id != config.node_id {
                return Err(Error::OtherMetadata { path: path(), cluster_id, node_id });
            }
            if directory.cluster_id().is_none() {
                let damage = directory.meta_damage().unwrap_or("the file is missing");
                warn!(%cluster_id, error = damage, "recreating meta.properties from the metadata log");
            }
            cluster_id
        }
        quorum::Found::Log(None) => known.ok_or_else(unknown_owner)?,
        // At startup, partitions that are not in the metadata are set aside. Without metadata, this would affect all of them.
        quorum::Found::Nothing if directory.partitions()?.is_empty() => match known {
            Some(cluster_id) => cluster_id,
            None if directory.meta_damage().is_some() => return Err(unknown_owner()),
            None => return Ok((directory, None)),
        },
        quorum::Found::OfCluster if config.cluster.is_some() && has_other_controllers => {
            known.ok_or_else(unknown_owner)?
        }
        quorum::Found::OfCluster => return Err(Error::OfCluster { path: path() }),
        quorum::Found::Nothing | quorum::Found::Remains => return Err(Error::MetadataMissing { path: path() }),
    };
    if let Some(wanted) = config.cluster_id.as_ref().filter(|wanted| **wanted != cluster_id) {
        warn!(%cluster_id, ignored = %wanted, "ignoring CLUSTER_ID: the data directory belongs to another cluster");
    }
    Ok((directory, Some(cluster_id)))
}

fn controller(config: &Arc<BrokerConfig>, quorum: Quorum, clock: &Clock) -> Controller {
    let defaults = Defaults {
        partitions: i32::try_from(config.topics.partitions).unwrap_or(i32::MAX),
        replication_factor: i16::try_from(config.topics.replication_factor).unwrap_or(i16::MAX),
        ignores_case: membership::ignores_case(config),
    };
    let (for_lists, for_groups, for_broker) = (config.clone(), config.clone(), config.clone());
    let for_dead_letters = config.clone();
    let rules = ConfigRules {
        local: config.node_id,
        topic: Arc::new(config::check_topic_configs),
        group: Arc::new(move |configs| config::check_group_configs(configs, &for_groups)),
        dead_letter_topic: Arc::new(move |name, configs, dynamic| {
            let current = for_dead_letters.with_dynamic(dynamic).map_err(|error| error.to_string())?;
            current.check_dead_letter_topic(name, configs)
        }),
        list_default: Arc::new(move |name, dynamic| config::topic_list_default(name, dynamic, &for_lists)),
        broker: Arc::new(move |level, before, after| for_broker.check_dynamic(level, before, after)),
    };
    Controller::new(quorum, clock.clone(), defaults, rules)
}

async fn apply_quotas(quotas: &Arc<ClientQuotas>, image: Arc<ClusterImage>) {
    let quotas = quotas.clone();
    on_blocking_pool(move || quotas.apply(&image, housekeeping::address_of)).await;
}

async fn open_partitions(partitions: &Arc<PartitionManager>, image: Arc<ClusterImage>) -> Result<(), Error> {
    let partitions = partitions.clone();
    on_blocking_pool(move || {
        partitions.begin()?;
        partitions.rename_stray_partitions(&image)?;
        partitions.apply(&image);
        partitions.reopen_after_full_disk();
        Ok(())
    })
    .await
}
