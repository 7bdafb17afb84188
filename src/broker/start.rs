//! The steps that start a node, in their order.
//!
//! Invariants:
//! * the listeners are bound first, so that a port in use changes nothing;
//! * no client is served before the partitions and coordinators are loaded. Until then, the broker of a cluster disconnects them;
//! * if a step fails, all tasks of the node stop.

use super::listeners::{Opened, bind, disconnect_clients_during, listener_security, serve_admin};
use super::membership::{self, StartingBroker};
use super::roles::{Node, Roles};
use super::supervisor::Supervisor;
use super::{Broker, Error, as_formatted, certificates, liveness, metadata_updates, users};
use crate::config::{BrokerConfig, SyncMode};
use crate::http::AdminContext;
use crate::metadata::{ClusterImage, Timeline};
use crate::partition::{Maintenance, PartitionManager};
use crate::runtime::logging::{info, warn};
use crate::runtime::{Clock, Disk, on_blocking_pool};
use crate::security::Sasl;
use crate::server::Server;
use crate::server::api::Handlers;
use crate::storage;
use crate::tier::{self, LocalBroker, Tier};
use klamm_base::system::release_free_memory;
use std::sync::Arc;

impl Broker {
    pub(super) async fn start_on(config: BrokerConfig, clock: Clock, disk: Disk) -> Result<Broker, Error> {
        let store = tier::open_store(&config).map_err(|failure| bucket_error(&config, failure))?;
        let config = Arc::new(membership::keep_standalone(as_formatted(config)?)?);
        let supervisor = Supervisor::default();
        let listener_security = listener_security(&config)?;
        let first_users = users::read(&config)?;
        liveness::wait_after_crash(&config).await;
        let (listeners, for_nodes) = bind(&config, &listener_security).await?;
        let bound = listeners.iter().chain(&for_nodes).map(|opened| opened.bound.clone()).collect();
        let admin = serve_admin(&config, &listener_security, &supervisor.stop).await?;
        #[cfg(feature = "console")]
        let (registry, ingest) = {
            use super::listeners::serve_http;
            use crate::http::{IngestListener, RegistryListener};
            let of_registry = (config.admin.registry_listen.as_ref(), "schema registry");
            let of_ingest = (config.admin.ingest.listen.as_ref(), "ingest listener");
            let registry = serve_http(of_registry, &config, &listener_security, RegistryListener::serve).await?;
            (registry, serve_http(of_ingest, &config, &listener_security, IngestListener::serve).await?)
        };
        let unless_started = supervisor.stop.clone().drop_guard();
        // The clients of a single broker have no other address, so they wait. The listeners of a controller are for nodes.
        let closing = if config.cluster.is_some() { &listeners[..] } else { &[] };
        let prepare = async {
            let node =
                Node { config: &config, clock: &clock, listeners: &listeners, first_users, supervisor: &supervisor };
            let Roles { partitions, access, lifecycle, controller, own_controller } =
                node.start(disk, for_nodes).await?;
            let (image, timeline) = (access.membership.image(), access.membership.published().timeline());
            open_partitions(&partitions, image, timeline).await?;
            let services = Handlers::new(config.clone(), clock, partitions.clone(), access);
            if let Some(broker) = &services.broker {
                let local = LocalBroker {
                    membership: broker.membership.clone(),
                    partitions: partitions.clone(),
                    transactions: broker.transactions.clone(),
                    router: broker.router.clone(),
                    clock: broker.clock.clone(),
                };
                if let Some(tier) = Tier::new(store, local).map_err(|failure| bucket_error(&config, failure))? {
                    broker.tier.get_or_init(|| tier);
                }
            }
            let broker = Broker {
                config,
                cluster_id: services.image().cluster_id.clone(),
                bound,
                lifecycle,
                controller,
                own_controller,
                maintenance: Arc::new(Maintenance::new(partitions.clone())),
                server: Server::new(services.clone(), partitions.subscribe_config(), supervisor.stop.clone()),
                partitions,
                services,
                listener_security,
                admin,
                #[cfg(feature = "console")]
                registry,
                #[cfg(feature = "console")]
                ingest,
                supervisor,
                temporary: None,
                authority: None,
                threads: None,
            };
            broker.services.checks.begin(broker.maintenance.clone(), broker.listener_security.clone());
            broker.load().await?;
            broker.start_tasks().await?;
            broker.prepare_logins().await;
            release_free_memory();
            Ok::<_, Error>(broker)
        };
        let broker = disconnect_clients_during(closing, Box::pin(prepare)).await?;
        // A single broker has its topics before its first client. One in a cluster gets replicas only when it serves.
        if broker.config.cluster.is_none() {
            broker.create_start_topics().await;
            broker.serve(listeners).await?;
        } else {
            broker.serve(listeners).await?;
            broker.create_start_topics().await;
        }
        unless_started.disarm();
        Ok(broker)
    }

    /// Loads the coordinators and the quotas.
    async fn load(&self) -> Result<(), Error> {
        // The markers that the coordinator writes at its start may wait for a sync.
        self.supervisor.run(self.maintenance.flush_task());
        if let Some(broker) = self.starting() {
            log_sync_mode(self.config.storage.sync);
            log_memory_budget(&self.config);
            self.lifecycle.load(broker).await?;
            broker.services.shares.states().local().host();
        }
        let quotas = self.services.quotas.clone();
        let image = self.services.image();
        on_blocking_pool(move || quotas.apply(&image, metadata_updates::address_of)).await;
        Ok(())
    }

    async fn start_tasks(&self) -> Result<(), Error> {
        let Broker { supervisor, services, .. } = self;
        supervisor.run(metadata_updates::follow_metadata(
            services.membership.clone(),
            services.quotas.clone(),
            self.own_controller.as_ref().map(|own| own.quotas.clone()),
            self.partitions.clone(),
        ));
        supervisor.run_all(self.maintenance.periodic_tasks());
        if let Some(broker) = self.starting() {
            self.lifecycle.recover(broker).await?;
            supervisor.run_all(broker.services.tasks());
        }
        supervisor.run_all(self.maintenance.on_demand_tasks());
        if let Some(controller) = &self.controller {
            let resigning =
                controller.quorum().clone().resign_while_stuck(self.partitions.disk().subscribe_condition());
            supervisor.run(async {
                // This ends at once if the disk has no monitor.
                resigning.await;
                std::future::pending().await
            });
        }
        Ok(())
    }

    /// Warns about settings that lock clients out, and gets the keys that logins need.
    async fn prepare_logins(&self) {
        let image = self.services.image();
        if self.config.authorizer.is_none()
            && image.acls.iter().any(|acl| acl.principal != crate::kraft::rebuild::NOBODY)
        {
            warn!("ACLs have no effect, so every client may do everything; set authorizer.class.name");
        }
        users::warn_if_unmatched(&self.config, &image);
        if self.listener_security.iter().all(|security| security.is_open()) {
            return;
        }
        users::warn_if_no_users(&self.listener_security, &image);
        let logins = self.listener_security.iter().filter_map(|security| security.sasl.as_ref());
        futures_util::future::join_all(logins.map(Sasl::prepare)).await;
        let configs = self.partitions.subscribe_config();
        certificates::apply_stored_settings(&self.listener_security, &self.partitions.config()).await;
        self.supervisor.run(certificates::watch(self.listener_security.clone(), configs));
    }

    async fn serve(&self, listeners: Vec<Opened>) -> Result<(), Error> {
        #[cfg(feature = "console")]
        let registry = self.services.broker.as_ref().and_then(|services| {
            let registry = self.registry.as_ref().map(|listener| listener.open(services.clone()));
            self.supervisor.run(crate::http::follow_contracts(services.clone(), registry.clone()));
            self.supervisor.run(services.clone().report_breaches());
            self.ingest.iter().for_each(|listener| listener.open(services.clone()));
            registry
        });
        for opened in listeners {
            self.server.serve(opened.socket, opened.security);
        }
        if let Some(admin) = &self.admin {
            admin.open(AdminContext {
                #[cfg(feature = "console")]
                registry,
                services: self.services.clone(),
                controller: self.controller.clone(),
                maintenance: self.maintenance.clone(),
                server: self.server.clone(),
                listener_security: self.listener_security.clone(),
            });
        }
        let Some(broker) = self.starting() else { return Ok(()) };
        // The broker must accept requests before it can lead partitions.
        self.lifecycle.serve(broker).await
    }

    /// `None` on a node that is only a controller.
    fn starting(&self) -> Option<StartingBroker<'_>> {
        let services = self.services.broker.as_deref()?;
        Some(StartingBroker { services, server: &self.server, supervisor: &self.supervisor })
    }
}

fn log_sync_mode(mode: SyncMode) {
    match mode {
        SyncMode::Acks => {
            info!("transactions wait for the disk, and so does acks=all where all in-sync replicas are on one machine")
        }
        SyncMode::Background => {
            info!("acknowledgements do not wait for the disk; a power failure can lose acknowledged records")
        }
    }
}

fn log_memory_budget(config: &BrokerConfig) {
    let memory = config.max_memory;
    let Some(limit_bytes) = memory.bytes() else { return };
    let cleaner = config.storage.cleaner.map_or(0, |one| one.limits.key_memory_bytes * u64::from(one.threads));
    let budget = format!(
        "{} MiB for requests, {} for the cleaner, {} for responses, {} for uploads, {} for delayed records; recompressions: {}, searches: {}",
        config.network.request_memory_bytes >> 20,
        cleaner >> 20,
        memory.response_bytes() >> 20,
        memory.transfer_bytes() >> 20,
        memory.delayed_bytes() >> 20,
        memory.recompressions(),
        memory.searches(),
    );
    info!(limit_bytes, result = budget, "sized the buffers for the memory limit");
    if let Some(warning) = memory.warning(config.network.request_bytes_max) {
        klamm_base::runtime::logging::warn!("{warning}");
    }
}

async fn open_partitions(
    partitions: &Arc<PartitionManager>,
    image: Arc<ClusterImage>,
    timeline: Timeline,
) -> Result<(), Error> {
    let partitions = partitions.clone();
    on_blocking_pool(move || {
        partitions.begin()?;
        partitions.rename_stray_partitions(&image, &timeline)?;
        partitions.apply(&image);
        partitions.reopen_after_full_disk();
        Ok(())
    })
    .await
}

/// A variant of its own would break programs that match on the public error.
fn bucket_error(config: &BrokerConfig, failure: tier::Failure) -> Error {
    storage::Error::Io { operation: "start in", path: config.data_dir.clone(), source: std::io::Error::other(failure) }
        .into()
}
