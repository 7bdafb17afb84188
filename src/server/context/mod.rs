//! The parts of a node that handlers use: those of every role, and those of a broker. The submodules have the state that
//! outlives a request. Nothing here imports a handler.

mod append_speed;
pub(super) mod due_partitions;
mod failures;
pub(crate) mod fault_rule;
mod faults;
pub(super) mod fetch_sessions;
mod findings;
mod observers;
mod producer_ids;
pub(super) mod response_memory;
mod schema_registry;

use crate::client::Router;
use crate::client::admin::GroupLag;
use crate::client_metrics::ClientMetrics;
use crate::clients::Clients;
use crate::config::{BrokerConfig, QuotasConfig};
use crate::contracts::Contracts;
use crate::coordinator::GroupCoordinator;
use crate::coordinator::share::{ShareCoordinator, StateStore};
use crate::coordinator::transaction::TransactionCoordinator;
use crate::kraft::controller::{self, Controller, Membership, NewTopic, Quorum};
use crate::kraft::liveness::{NewerLeaders, PeerHealth};
use crate::kraft::membership::Requester;
use crate::metadata::ClusterImage;
use crate::mirror::{LocalCluster, Mirrors};
use crate::partition::PartitionManager;
use crate::quota::{ClientQuotas, ReplicationTraffic, Windows};
use crate::recent_producers::RecentProducers;
use crate::refusals::Refusals;
use crate::runtime::{BlockingPermits, Clock, Task};
use crate::security::Authorizer;
use crate::share_partition::SharePartitions;
use crate::tier::Tier;
use crate::transactional_producers::TransactionalProducers;
use crate::types::{BrokerId, Offset, TRANSACTIONS_TOPIC};
use crate::wire::ErrorCode;
use crate::wire::api::NodeRole;
use crate::wire::extensions::schemas::SCHEMAS_TOPIC;
use append_speed::AppendSpeed;
use bytes::Bytes;
pub(super) use failures::Failures;
pub use fault_rule::{Fault, FaultRule};
pub use faults::Faults;
use fetch_sessions::FetchSessions;
use futures_util::future::BoxFuture;
use klamm_protocol::peers::LinkFaults;
use klamm_services::applications::Progress;
use klamm_services::health::Checks;
use klamm_services::recovery::repair::{Repairs, Schedule};
use observers::Observers;
use producer_ids::ProducerIds;
use response_memory::ResponseMemory;
pub use schema_registry::SchemaRegistry;
use std::ops::Deref;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

/// How many reads may wait for the disk at a time. Each occupies a thread, and more of them would not make a disk faster.
const COLD_READS_AT_ONCE_MAX: usize = 4;
/// How long a controller delays a response for the broker in its process. Brokers of earlier versions repeat a request after five seconds.
const OWN_BROKER_WAIT_MAX: Duration = Duration::from_secs(3);

/// The place of some listeners in the cluster.
pub struct ClusterAccess {
    /// The role in which the node receives their requests.
    pub role: NodeRole,
    /// The node's membership.
    pub membership: Arc<dyn Membership>,
    /// The way to the controller that decides the requests of clients.
    pub to_controller: ControllerRoute,
}

/// The way of a request to the controller that decides it.
pub enum ControllerRoute {
    /// The handler calls the controller.
    Local(Arc<Controller>),
    /// The request is forwarded to the listener of the active controller.
    Forwarded(Arc<dyn Forwarder>),
}

/// Reaches the listener of the active controller.
pub trait Forwarder: Send + Sync {
    /// Forwards a client's request (KIP-590). Returns the response without its length prefix.
    ///
    /// # Errors
    /// Kafka's error code, if there is no response.
    fn forward<'a>(&'a self, frame: Bytes, requester: &'a Requester<'_>) -> BoxFuture<'a, Result<Bytes, ErrorCode>>;
}

/// Builds the reports for the consoles of other brokers, and for `klamm cluster health`.
pub trait Reporter: Send + Sync {
    /// The report for a query; `None` if the query is invalid. Blocks the calling thread.
    fn report(&self, query: &[u8]) -> Option<Vec<u8>>;

    /// The lag of the monitored groups in the partitions on this broker, each with whether it grows. Blocks the calling thread.
    fn group_lags(&self) -> Vec<(GroupLag, bool)>;
}

/// The recipient of the requests on some listeners.
#[derive(Clone)]
pub struct Handlers {
    /// What the handlers of every role use.
    pub context: Arc<NodeContext>,
    /// `None` on the listeners of a controller.
    pub broker: Option<Arc<Services>>,
}

/// What the handlers of every role use. A controller needs no more.
pub struct NodeContext {
    /// The role in which this node receives these requests.
    pub role: NodeRole,
    /// The settings at startup. The partition manager has those that were changed at run time.
    pub config: Arc<BrokerConfig>,
    /// The clock.
    pub clock: Clock,
    /// The partitions on this broker.
    pub partitions: Arc<PartitionManager>,
    /// The metadata of the cluster, and the decisions that this broker needs from the active controller.
    pub membership: Arc<dyn Membership>,
    /// The way to the controller that decides the requests of clients.
    pub to_controller: ControllerRoute,
    /// Sends requests to this node, without ACLs and quotas, and to the brokers that it can reach.
    pub router: Router,
    /// Permits to read from the disk on blocking threads.
    pub cold_reads: BlockingPermits,
    /// The budgets for responses that wait for their clients.
    pub response_memory: ResponseMemory,
    /// The quotas of clients, and what they have used.
    pub quotas: Arc<ClientQuotas>,
    /// Authorizes clients.
    pub authorizer: Arc<Authorizer>,
    /// Counts the errors in responses.
    pub failures: Failures,
    /// Errors and delays that tests of clients have injected.
    pub faults: Faults,
    /// The topics that [`reset`](Handlers::reset) creates again; set only for an ephemeral broker.
    pub first_topics: OnceLock<Vec<NewTopic>>,
    /// The checks of the disk and the listeners.
    pub checks: Arc<Checks>,
    pub(super) clients: Clients,
    pub(super) refusals: Arc<Refusals>,
    pub(super) observers: Observers,
}

/// The parts of a broker that its handlers use besides the [`NodeContext`].
pub struct Services {
    context: Arc<NodeContext>,
    /// The groups that this broker coordinates.
    pub groups: Arc<GroupCoordinator>,
    /// The transactions that this broker coordinates.
    pub transactions: Arc<TransactionCoordinator>,
    /// The share partitions that this broker leads, and the way to their stored states.
    pub shares: Arc<SharePartitions>,
    /// The clusters from which this broker copies topics.
    pub mirrors: Mirrors,
    /// The bucket. The start sets it before the broker serves.
    pub tier: OnceLock<Tier>,
    /// For how long the groups here have not advanced.
    pub progress: Progress,
    /// The last producers of each topic.
    pub producers: RecentProducers,
    /// The clients that push their metrics to this broker.
    pub client_metrics: ClientMetrics,
    /// The schemas of the topics that have a contract.
    pub contracts: Contracts,
    /// Permits to recompress batches, or to check their contracts, on blocking threads.
    pub recompression: BlockingPermits,
    /// Whether appends are slow.
    pub append_speed: AppendSpeed,
    /// The traffic of throttled replicas.
    pub replication: Arc<ReplicationTraffic>,
    /// Builds the reports for other brokers; set only if this broker has a console.
    pub reporter: OnceLock<Weak<dyn Reporter>>,
    /// Set if this broker runs a schema registry.
    pub registry: OnceLock<Weak<dyn SchemaRegistry>>,
    pub(super) sessions: FetchSessions,
    pub(super) producer_ids: ProducerIds,
    pub(super) transactional_producers: TransactionalProducers,
    repair_schedule: Arc<tokio::sync::Mutex<Schedule>>,
}

impl Services {
    /// Creates the coordinators and other services of a broker.
    pub(super) fn new(context: Arc<NodeContext>) -> Services {
        let NodeContext { config, clock, partitions, membership, router, .. } = &*context;
        let images = membership.published().images();
        let sessions = FetchSessions::new(config.answers.fetch_sessions_max as usize);
        let groups = GroupCoordinator::new(config.groups.clone(), clock.clone(), partitions.clone(), images.clone());
        let groups = Arc::new(groups);
        let transactions = TransactionCoordinator::new(
            config.transactions.clone(),
            clock.clone(),
            partitions.clone(),
            groups.clone(),
            router.clone(),
        );
        let states = ShareCoordinator::new(config.groups.share.clone(), clock.clone(), partitions.clone(), images);
        let states = StateStore::new(Arc::new(states), router);
        let shares = Arc::new(SharePartitions::new(
            clock.clone(),
            partitions.clone(),
            membership.clone(),
            router.clone(),
            states,
        ));
        // A controller would deny the principal of a request that was sent in process.
        let router = membership.transport().map_or_else(|| router.clone(), |network| router.with_transport(network));
        let local = LocalCluster {
            membership: membership.clone(),
            partitions: partitions.clone(),
            groups: groups.clone(),
            router,
        };
        Services {
            mirrors: Mirrors::new(&config.mirrors, local),
            tier: OnceLock::new(),
            repair_schedule: Arc::default(),
            groups,
            transactions: Arc::new(transactions),
            shares,
            progress: Progress::default(),
            producers: RecentProducers::default(),
            client_metrics: ClientMetrics::default(),
            contracts: Contracts::default(),
            recompression: BlockingPermits::new(config.max_memory.recompressions()),
            append_speed: AppendSpeed::new(),
            replication: Arc::new(ReplicationTraffic::new(replication_windows(config))),
            reporter: OnceLock::new(),
            registry: OnceLock::new(),
            sessions,
            producer_ids: ProducerIds::default(),
            transactional_producers: TransactionalProducers::default(),
            context,
        }
    }

    /// The handlers of this broker.
    pub fn into_handlers(self: Arc<Self>) -> Handlers {
        Handlers { context: self.context.clone(), broker: Some(self) }
    }

    /// The background work of the coordinators, share partitions, mirrors, the bucket and repairs.
    pub fn tasks(&self) -> Vec<Task> {
        let images = || self.membership.published().subscribe();
        [
            self.groups.tasks(images()),
            self.transactions.tasks(images()),
            self.shares.tasks(images()),
            self.mirrors.tasks(),
            self.tier.get().map(Tier::tasks).unwrap_or_default(),
            vec![Box::pin(self.repairs().run(self.after_repair())), Box::pin(self.repairs().find_spares())],
            Vec::from_iter(self.config.storage.max_size.map(|_| self.watch_missed_records())),
        ]
        .into_iter()
        .flatten()
        .collect()
    }

    fn watch_missed_records(&self) -> Task {
        let (checks, groups, partitions) = (self.checks.clone(), self.groups.clone(), self.partitions.clone());
        let admin = crate::client::admin::Admin::new(self.router.clone());
        Box::pin(async move { checks.missed_records.watch(groups, partitions, admin).await })
    }

    pub(crate) fn repairs(&self) -> Repairs {
        Repairs {
            partitions: self.partitions.clone(),
            router: self.router.clone(),
            tier: self.tier.get().cloned(),
            schedule: self.repair_schedule.clone(),
        }
    }

    /// The work after a damaged log has become readable: coordinators load it if it is theirs.
    pub(crate) fn after_repair(&self) -> impl Fn() -> Task + Send + use<> {
        let coordinators = (self.groups.clone(), self.transactions.clone(), self.shares.clone());
        move || {
            let (groups, transactions, shares) = coordinators.clone();
            Box::pin(async move {
                groups.host();
                transactions.host().await;
                shares.states().local().host();
            })
        }
    }
}

impl Deref for Services {
    type Target = NodeContext;

    #[inline]
    fn deref(&self) -> &NodeContext {
        &self.context
    }
}

impl Handlers {
    /// The broker's parts, for an API that only brokers accept.
    #[inline]
    pub(super) fn services(&self) -> &Arc<Services> {
        self.broker.as_ref().expect("a controller rejects the APIs of brokers by their header")
    }

    /// Deletes all topics, groups, offsets and open transactions, and creates the first topics again. Returns once these accept
    /// records.
    ///
    /// Clients may stay connected: transactional ids keep their producer ids, and group members have to join again.
    ///
    /// # Errors
    /// The reason why nothing was deleted.
    pub async fn reset(&self) -> Result<(), String> {
        let (Some(services), Some(topics)) = (&self.broker, self.first_topics.get()) else {
            return Err("only a single ephemeral broker can be reset".into());
        };
        let controller = self.controller().map_err(|error| error.to_string())?;
        self.faults.clear();
        if let Some(registry) = services.registry.get().and_then(std::sync::Weak::upgrade) {
            registry.reset().await?;
        }
        services.groups.let_unknown_members_rejoin();
        // Connected serializers have cached the ids of their schemas.
        let keeps_schemas = services.registry.get().is_some() && topics.iter().all(|topic| topic.name != SCHEMAS_TOPIC);
        let kept = [TRANSACTIONS_TOPIC, SCHEMAS_TOPIC];
        let replaced = controller.replace_topics(topics, if keeps_schemas { &kept } else { &kept[..1] }).await;
        let replaced = replaced.map_err(|error| error.to_string())?;
        self.partitions.wait_applied(replaced.end).await;
        services.transactions.remove_partitions();
        // The coordinator removes its groups when their topic is deleted.
        services.groups.wait_followed(replaced.end).await;
        replaced.reply.into_iter().try_for_each(|(_, made)| made.map(drop)).map_err(|error| error.to_string())
    }
}

impl Deref for Handlers {
    type Target = NodeContext;

    #[inline]
    fn deref(&self) -> &NodeContext {
        &self.context
    }
}

impl NodeContext {
    /// Creates the quotas, the authorizer and the counters of some listeners.
    pub(super) fn new(
        config: Arc<BrokerConfig>,
        clock: Clock,
        partitions: Arc<PartitionManager>,
        access: ClusterAccess,
        router: Router,
    ) -> NodeContext {
        let ClusterAccess { role, membership, to_controller } = access;
        NodeContext {
            first_topics: OnceLock::new(),
            cold_reads: BlockingPermits::new(COLD_READS_AT_ONCE_MAX),
            response_memory: ResponseMemory::new(config.max_memory),
            quotas: Arc::new(client_quotas(&config.quotas)),
            authorizer: Arc::new(Authorizer::new(config.authorizer.as_ref(), membership.published().images())),
            failures: Failures::default(),
            faults: Faults::default(),
            checks: Arc::default(),
            observers: Observers::default(),
            clients: Clients::default(),
            refusals: Arc::default(),
            role,
            config,
            clock,
            partitions,
            membership,
            to_controller,
            router,
        }
    }

    /// Creates a topic on behalf of the broker itself. Returns once the topic accepts records.
    ///
    /// # Errors
    /// Kafka's error message.
    pub async fn create_topic(&self, topic: NewTopic) -> Result<(), String> {
        // The controllers of a cluster get this request from the broker, and trust it.
        topic.check_creator().map_err(|error| error.to_string())?;
        let created = self.membership.create_topics(vec![topic]).await;
        let created = created.map_err(|error| error.to_string())?;
        self.partitions.wait_applied(created.end).await;
        created.reply.into_iter().try_for_each(|(_, made)| made.map(drop)).map_err(|error| error.to_string())
    }

    /// The controller that decides the requests of clients.
    ///
    /// # Errors
    /// This broker forwards them.
    pub fn controller(&self) -> Result<&Controller, controller::Error> {
        match &self.to_controller {
            ControllerRoute::Local(controller) => Ok(controller),
            ControllerRoute::Forwarded(_) => Err(controller::Error::OnlyControllers),
        }
    }

    /// The metadata quorum of the [controller](NodeContext::controller).
    pub(super) fn quorum(&self) -> Option<&Quorum> {
        self.controller().ok().map(Controller::quorum)
    }

    /// Waits until a committed change is in effect on this node. A client of a broker's listener uses this node next, so it waits however
    /// long that takes. A controller's listener serves all brokers, and a slow disk here must not make their requests time out.
    pub(super) async fn wait_for_effect(&self, end: Offset) {
        let applied = self.partitions.wait_applied(end);
        match self.role {
            NodeRole::Broker => applied.await,
            NodeRole::Controller => tokio::time::timeout(OWN_BROKER_WAIT_MAX, applied).await.unwrap_or_default(),
        }
    }

    /// The absolute path of the data directory, which requests use.
    pub(super) fn data_directory(&self) -> PathBuf {
        std::path::absolute(&self.config.data_dir).unwrap_or_else(|_| self.config.data_dir.clone())
    }

    /// The current settings, including changes at run time.
    pub(super) fn settings(&self) -> Arc<BrokerConfig> {
        self.partitions.config()
    }

    /// The elections that the [image](NodeContext::image) lacks; `None` if it is up to date, as far as this broker can tell.
    pub fn newer_leaders(&self) -> Option<Arc<NewerLeaders>> {
        Some(self.membership.peer_health()?.newer_leaders()).filter(|newer| newer.is_outdated())
    }

    /// The faults of the links to other brokers.
    pub fn link_faults(&self) -> Arc<LinkFaults> {
        self.peer_health().map(PeerHealth::link_faults).unwrap_or_default()
    }

    /// What this broker has observed of the others; `None` if there are none to watch, or without `fast_failover`.
    pub(super) fn peer_health(&self) -> Option<&PeerHealth> {
        self.membership.peer_health().filter(|_| self.config.fast_failover)
    }

    /// Whether the controllers may have given this broker's partitions to others without its knowledge.
    pub(super) fn may_be_replaced(&self) -> bool {
        self.membership.may_be_replaced()
    }

    /// The current metadata of the cluster.
    pub fn image(&self) -> Arc<ClusterImage> {
        self.membership.image()
    }
}

/// Why a resource name does not refer to this broker.
pub(super) enum NotThisBroker {
    /// The name is the id of another broker.
    Other,
    /// The name is not a number.
    NoNumber,
}

/// Parses the name of a broker resource, which must be the id of this broker. Each API has its own message for the error.
pub(super) fn this_broker(context: &NodeContext, name: &str) -> Result<BrokerId, NotThisBroker> {
    match name.parse::<i32>() {
        Ok(id) if id == context.config.node_id.0 => Ok(context.config.node_id),
        Ok(_) => Err(NotThisBroker::Other),
        Err(_) => Err(NotThisBroker::NoNumber),
    }
}

fn replication_windows(config: &BrokerConfig) -> Windows {
    let (count, length) = config.replicas().quota_windows;
    Windows { count, length }
}

fn client_quotas(config: &QuotasConfig) -> ClientQuotas {
    let windows = Windows { count: config.windows, length: config.window_length };
    let of_changes = Windows { count: config.controller_windows, length: config.controller_window_length };
    ClientQuotas::new(windows, of_changes)
}
