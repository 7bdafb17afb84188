//! The public library: starts, controls and stops brokers inside another program.
//!
//! ```no_run
//! # mod klamm { pub use klamm_broker as broker; }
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

#![forbid(unsafe_code)]
#![warn(missing_docs)]

mod builder;
mod certificates;
mod cluster;
mod controllers;
mod data_directory;
mod error;
#[doc(hidden)]
pub mod initial_metadata;
mod listeners;
mod liveness;
mod lost_offsets;
mod lost_transactions;
mod membership;
mod metadata_updates;
#[doc(hidden)]
pub mod recovery;
mod roles;
mod secured;
mod start;
mod start_topics;
mod supervisor;
mod temporary;
// The simulation needs the hooks of the lower crates.
#[cfg(all(test, debug_assertions))]
mod tests;
mod threads;
mod users;

#[cfg(test)]
use klamm_base::record;
use klamm_base::{runtime, system, types};
use klamm_client as client;
use klamm_client::{net, security};
use klamm_config as config;
#[cfg(test)]
use klamm_coordinator as coordinator;
use klamm_http as http;
use klamm_kraft as kraft;
use klamm_partition as partition;
use klamm_partition::remote;
use klamm_protocol::{metadata, quota, wire};
use klamm_server as server;
use klamm_services::{replication, tier};
use klamm_storage as storage;

use crate::http::Admin;
use crate::kraft::controller::{ConfigRules, Controller, Defaults, NewTopic};
use crate::kraft::quorum::Quorum;
use crate::partition::{Maintenance, PartitionManager};
use crate::runtime::logging::warn;
use crate::runtime::on_blocking_pool;
use crate::security::ListenerSecurity;
use crate::server::Server;
use crate::server::api::Handlers;
use controllers::own_controller::OwnController;
use error::add_hint;
use membership::Lifecycle;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use supervisor::Supervisor;
use temporary::Temporary;
use threads::Threads;

pub use crate::config::{BrokerConfig, StartTopic};
pub use crate::runtime::{Clock, Disk};
pub use crate::server::api::{Fault, FaultRule};
pub use crate::types::ClusterId;
pub use crate::wire::{ApiKey, ErrorCode};
pub use builder::{BuildError, Builder};
pub use cluster::{Cluster, ClusterError, ClusterNode};
pub use error::Error;
pub use listeners::BoundListener;

/// A running broker.
pub struct Broker {
    config: Arc<BrokerConfig>,
    cluster_id: ClusterId,
    bound: Vec<BoundListener>,
    lifecycle: Arc<dyn Lifecycle>,
    /// The controller in this process.
    controller: Option<Arc<Controller>>,
    /// Serves that controller's listeners beside those of the broker.
    own_controller: Option<OwnController>,
    partitions: Arc<PartitionManager>,
    maintenance: Arc<Maintenance>,
    /// What the main listeners serve with. A node that is only a controller has no coordinators.
    services: Handlers,
    server: Server,
    listener_security: Arc<[Arc<ListenerSecurity>]>,
    admin: Option<Admin>,
    #[cfg(feature = "console")]
    registry: Option<http::RegistryListener>,
    #[cfg(feature = "console")]
    ingest: Option<http::IngestListener>,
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
        let disk = disk.pinned_to([data_dir.clone()].into_iter().chain(config.metadata_dir.clone()));
        Broker::start_on(config, clock, disk.clone()).await.map_err(|error| add_hint(error, &disk, data_dir))
    }

    #[cfg(test)]
    fn quorum(&self) -> &Quorum {
        self.controller.as_ref().expect("the broker has the metadata log").quorum()
    }

    #[cfg(test)]
    fn broker_services(&self) -> &Arc<crate::server::api::Services> {
        self.services.broker.as_ref().expect("the node is a broker")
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

    /// The address of the schema registry, if it is on.
    pub fn registry_address(&self) -> Option<SocketAddr> {
        #[cfg(feature = "console")]
        return self.registry.as_ref().map(http::RegistryListener::address);
        #[cfg(not(feature = "console"))]
        None
    }

    /// The address that takes records over HTTP, if that is on.
    pub fn ingest_address(&self) -> Option<SocketAddr> {
        #[cfg(feature = "console")]
        return self.ingest.as_ref().map(http::IngestListener::address);
        #[cfg(not(feature = "console"))]
        None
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
    /// # mod klamm { pub use klamm_broker as broker; }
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
        self.inject(FaultRule::new(api, fault));
    }

    /// Like [`fail_next`](Broker::fail_next), but the fault can target a topic or client, repeat, or drop a response.
    pub fn inject(&self, rule: FaultRule) {
        self.services.faults.inject(rule);
    }

    /// Removes all injected faults.
    pub fn clear_faults(&self) {
        self.services.faults.clear();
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
        if let hidden @ [_, ..] = &config.hidden_settings()[..] {
            let settings = hidden.join(", ");
            warn!(
                settings,
                "values that were set at run time hide these settings; remove them with `klamm config set broker`"
            );
        }
        let partitions = self.partitions.clone();
        on_blocking_pool(move || partitions.reconfigure(config)).await;
        self.compare_start_topics(&read.start_topics);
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
        // First, so that the requests in progress can still be stored.
        #[cfg(feature = "console")]
        if let Some(ingest) = self.ingest.take() {
            ingest.stop().await;
        }
        self.lifecycle.leave().await;
        if let Some(controller) = &self.controller {
            controller.quorum().resign().await;
        }
        self.supervisor.stop.cancel();
        self.server.stopped().await;
        let partitions = self.partitions.clone();
        let broker_epoch = self.lifecycle.epoch_for_next_start();
        let closed = on_blocking_pool(move || partitions.close(broker_epoch)).await;
        if let Some(own) = &self.own_controller {
            own.server.stopped().await;
        }
        if let Some(controller) = &self.controller {
            controller.quorum().shutdown().await;
        }
        #[cfg(feature = "console")]
        if let Some(registry) = self.registry.take() {
            registry.stop().await;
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

/// The configuration with what `klamm format` has decided about the node's place in its cluster.
#[doc(hidden)]
pub fn as_formatted(config: BrokerConfig) -> Result<BrokerConfig, Error> {
    if data_directory::formatted(&config).is_some_and(|owner| owner.only_joins) {
        return config.only_joining().map_err(|error| Error::Cluster(error.to_string()));
    }
    Ok(config)
}

fn controller(config: &Arc<BrokerConfig>, quorum: Quorum, clock: &Clock) -> Controller {
    let defaults = Defaults {
        partitions: i32::try_from(config.topics.partitions).unwrap_or(i32::MAX),
        replication_factor: i16::try_from(config.topics.replication_factor).unwrap_or(i16::MAX),
        ignores_case: membership::ignores_case(config),
    };
    let (for_lists, for_groups, for_broker) = (config.clone(), config.clone(), config.clone());
    let for_dead_letters = config.clone();
    let for_tiering = config.clone();
    let rules = ConfigRules {
        local: config.node_id,
        topic: Arc::new(config::check_topic_configs),
        tiering: Arc::new(move |configs, dynamic| for_tiering.with_stored(dynamic).0.check_tiering(configs)),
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
