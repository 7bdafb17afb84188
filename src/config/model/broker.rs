//! The broker's configuration, resolved and typed.
//!
//! Invariants:
//! * every value is within its bounds and agrees with the others: code that reads a [`BrokerConfig`] checks nothing again;
//! * an empty configuration is a working broker.

use super::admin::AdminConfig;
use super::authorizer::AuthorizerConfig;
use super::cluster::{self, ClusterConfig, ReplicasConfig};
use super::compression::CompressedBatches;
use super::groups::GroupsConfig;
use super::limits::{MaxMemory, MaxSize};
use super::listeners::listener::Listener;
use super::log::LogConfig;
use super::mirror::MirrorConfig;
use super::roles::ControllerConfig;
use super::single_bootstrap::SingleBootstrap;
use super::start_topics::StartTopic;
use super::tier::TierConfig;
use crate::dynamic::stored::DynamicSettings;
use crate::error::Warning;
use crate::sources::settings::Settings;
use crate::tables::native_table::NativeTexts;
use crate::types::{BrokerId, ClusterId, METADATA_FOLDER};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::LazyLock;
use std::time::Duration;

/// The broker's configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerConfig {
    /// `node.id`.
    pub node_id: BrokerId,
    /// `log.dirs`: the data directory; only one is supported.
    pub data_dir: PathBuf,
    /// `metadata.log.dir`. `None`: the data directory has the metadata log.
    pub metadata_dir: Option<PathBuf>,
    /// `broker.rack`.
    pub rack: Option<String>,
    /// `listeners` with `advertised.listeners`: at least one.
    pub listeners: Vec<Listener>,
    /// The memory from which the defaults of buffers follow. Not a setting of Kafka's.
    pub max_memory: MaxMemory,
    /// Limits on connections and requests.
    pub network: NetworkConfig,
    /// Creation and deletion of topics.
    pub topics: TopicsConfig,
    /// Limits on responses.
    pub answers: ResponsesConfig,
    /// The time windows of client quotas.
    pub quotas: QuotasConfig,
    /// Consumer groups and their offsets.
    pub groups: GroupsConfig,
    /// Transactions.
    pub transactions: TransactionsConfig,
    /// How ACLs are enforced. `None`: every client may do everything.
    pub authorizer: Option<AuthorizerConfig>,
    /// The console, metrics and health checks.
    pub admin: AdminConfig,
    /// Settings that concern all logs together.
    pub storage: StorageConfig,
    /// The log settings of a topic without overrides.
    pub log: LogConfig,
    /// How thoroughly compressed batches are validated. Not a setting of Kafka's.
    pub compressed_batches: CompressedBatches,
    /// Whether failed nodes are detected before their sessions expire. Not a setting of Kafka's.
    pub fast_failover: bool,
    /// A file with SCRAM users to create at the first start. Not a setting of Kafka's.
    pub first_users: Option<PathBuf>,
    /// The topics to create at the start. Not a setting of Kafka's.
    pub start_topics: Vec<StartTopic>,
    /// The clusters whose topics this one copies. Not a setting of Kafka's.
    pub mirrors: Vec<MirrorConfig>,
    /// The bucket. Not a setting of Kafka's.
    pub tier: TierConfig,
    /// The cluster to join. `None`: a single broker, or a controller.
    pub cluster: Option<ClusterConfig>,
    /// How the node controls a cluster. `None`: a broker.
    pub controller: Option<ControllerConfig>,
    /// The only bootstrap address of a node with a listener for controllers in its settings.
    pub single_bootstrap: Option<SingleBootstrap>,
    /// The cluster ID for a new data directory. `None`: a generated one.
    pub cluster_id: Option<ClusterId>,
    /// The ID of a cluster that this node founds. Unlike `cluster_id`, it does not keep the node from joining a cluster with another one.
    pub proposed_cluster_id: Option<ClusterId>,
    /// The boot id that the broker registers in a cluster. `None`: it counts as alone on its machine.
    pub boot_id: Option<String>,
    /// Problems that do not keep the broker from starting.
    pub warnings: Vec<Warning>,
    /// Remarks that need no action, such as about harmless settings without effect.
    pub notes: Vec<Warning>,
    /// Settings from the file, the environment and the command line.
    pub(crate) settings: Settings,
    /// Settings that were changed at run time.
    pub(crate) dynamic: DynamicSettings,
    /// Both merged: the values that apply.
    pub(crate) effective: Settings,
    pub(crate) native_texts: NativeTexts,
}

impl BrokerConfig {
    /// The name of the listener at which brokers reach each other; the first one if none is configured for that.
    pub fn inter_broker_listener(&self) -> &str {
        let configured = self.cluster.as_ref().map(|cluster| cluster.to_brokers.listener.as_str());
        configured.or(self.listeners.first().map(|listener| listener.name.as_str())).unwrap_or_default()
    }

    /// Whether a listener is for controllers, or for brokers while clients have another one.
    pub fn is_only_for_nodes(&self, listener: &str) -> bool {
        let mut for_clients = self.listeners.iter().filter(|one| !one.is_for_controllers).map(|one| one.name.as_str());
        let is_for_brokers = self.cluster.is_some() && self.inter_broker_listener() == listener;
        for_clients.clone().all(|name| name != listener) || is_for_brokers && for_clients.any(|name| name != listener)
    }

    /// Whether people and applications use this listener. A node that is only a controller has no other kind.
    pub fn is_for_clients(&self, listener: &Listener) -> bool {
        self.listeners.iter().all(|one| one.is_for_controllers) || !self.is_only_for_nodes(&listener.name)
    }

    /// The directory of the metadata log.
    pub fn metadata_folder(&self) -> PathBuf {
        self.metadata_dir.as_ref().unwrap_or(&self.data_dir).join(METADATA_FOLDER)
    }

    /// Whether a setting names the data directory.
    pub fn names_data_dir(&self) -> bool {
        self.settings.is_explicit("log.dirs") || self.settings.is_explicit("log.dir")
    }

    /// Whether this node and others can reach each other.
    pub fn allows_other_nodes(&self) -> bool {
        self.cluster.is_some() || self.controller.is_some()
    }

    /// The roles of the node, as in `process.roles`.
    pub fn roles(&self) -> &'static [&'static str] {
        match (&self.cluster, &self.controller) {
            (Some(_), None) => &["broker"],
            (None, Some(_)) => &["controller"],
            (Some(_), Some(_)) | (None, None) => &["broker", "controller"],
        }
    }

    /// The settings of replication. A node that ignores them has the defaults.
    pub fn replicas(&self) -> &ReplicasConfig {
        static DEFAULTS: LazyLock<ReplicasConfig> =
            LazyLock::new(|| cluster::replicas(&Settings::default()).expect("the defaults are valid"));
        self.cluster.as_ref().map_or_else(|| &*DEFAULTS, |cluster| &cluster.replicas)
    }
}

/// Limits on connections and requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NetworkConfig {
    /// `socket.request.max.bytes`: the largest request, without its length field.
    pub request_bytes_max: u32,
    /// `queued.max.request.bytes`: the memory for all requests together. A larger one is read alone.
    pub request_memory_bytes: u64,
    /// `connections.max.idle.ms`. `None`: idle connections stay open.
    pub idle_time_max: Option<Duration>,
    /// `max.connection.creation.rate`.
    pub connections_per_second_max: u32,
    /// `max.connections`.
    pub connections_max: u32,
    /// `max.connections.per.ip`.
    pub connections_per_address_max: u32,
    /// `max.connections.per.ip.overrides`, with host names resolved.
    pub connections_per_address_overrides: BTreeMap<IpAddr, u32>,
    /// `socket.listen.backlog.size`.
    pub listen_backlog: u32,
    /// `connection.failed.authentication.delay.ms`.
    pub failed_login_delay: Duration,
}

/// Creation and deletion of topics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicsConfig {
    /// `num.partitions`: for topics that are created without a partition count.
    pub partitions: u32,
    /// `default.replication.factor`: for topics that are created without a replication factor.
    pub replication_factor: u16,
    /// `auto.create.topics.enable`.
    pub auto_create: bool,
    /// `delete.topic.enable`.
    pub delete: bool,
}

/// Limits on responses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResponsesConfig {
    /// `fetch.max.bytes`.
    pub fetch_bytes_max: u32,
    /// `max.incremental.fetch.session.cache.slots`.
    pub fetch_sessions_max: u32,
    /// `max.request.partition.size.limit`: partitions in one DescribeTopicPartitions response.
    pub described_partitions_max: u32,
    /// `telemetry.max.bytes`: the size of the metrics in one request of a client.
    pub telemetry_bytes_max: u32,
}

/// The time windows of client quotas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuotasConfig {
    /// `quota.window.num`.
    pub windows: u32,
    /// `quota.window.size.seconds`.
    pub window_length: Duration,
    /// `controller.quota.window.num`.
    pub controller_windows: u32,
    /// `controller.quota.window.size.seconds`.
    pub controller_window_length: Duration,
}

/// Settings of the transaction coordinator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionsConfig {
    /// `transaction.max.timeout.ms`.
    pub timeout_max_ms: u64,
    /// `transactional.id.expiration.ms`.
    pub id_expiry_ms: i64,
    /// `transaction.remove.expired.transaction.cleanup.interval.ms`.
    pub expiry_check_interval: Duration,
    /// `transaction.partition.verification.enable`.
    pub is_verified: bool,
    /// `request.timeout.ms`: how long a response waits until its records are committed.
    pub log_timeout: Duration,
    /// `transaction.state.log.num.partitions`.
    pub topic_partitions: u32,
    /// `transaction.state.log.segment.bytes`.
    pub topic_segment_bytes: u32,
    /// `transaction.state.log.replication.factor`; applies in a cluster.
    pub topic_replication_factor: i16,
    /// `transaction.state.log.min.isr`; applies in a cluster.
    pub topic_insync_replicas_min: u32,
}

/// Settings that concern all logs together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StorageConfig {
    /// `log.retention.check.interval.ms`.
    pub retention_check_interval: Duration,
    /// `log.flush.offset.checkpoint.interval.ms`.
    pub recovery_point_checkpoint_interval: Duration,
    /// `log.flush.start.offset.checkpoint.interval.ms`.
    pub log_start_checkpoint_interval: Duration,
    /// `log.flush.scheduler.interval.ms`. `None`: the broker checks whenever a flush is due.
    pub flush_check_interval: Option<Duration>,
    /// `num.recovery.threads.per.data.dir`.
    pub recovery_threads: u32,
    /// `producer.id.expiration.ms`.
    pub producer_expiry: Duration,
    /// `producer.id.expiration.check.interval.ms`.
    pub producer_expiry_check_interval: Duration,
    /// The log cleaner. `None`: disabled by `log.cleaner.enable` or `log.cleaner.threads`.
    pub cleaner: Option<CleanerConfig>,
    /// The most that the data directory may take. Not a setting of Kafka's.
    pub max_size: Option<MaxSize>,
    /// Disk space that clients' records leave free. Not a setting of Kafka's.
    pub reserve_bytes: u64,
    /// The delay between an append and a background flush. `None`: no background flush. Not a setting of Kafka's.
    pub flush_delay: Option<Duration>,
    /// How often all segments are checked for damage; `None` for never.
    pub check_interval: Option<Duration>,
    /// How many bytes that check reads in a second.
    pub check_rate: u64,
    /// Whether acknowledgements wait for the disk. Not a setting of Kafka's.
    pub sync: SyncMode,
}

/// `sync` in `[storage]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyncMode {
    /// Transactions wait for the disk, and so does `acks=all` where all in-sync replicas are on one machine.
    Acks,
    /// Only `flush.messages` makes anything wait for the disk.
    Background,
}

impl Default for SyncMode {
    fn default() -> Self {
        if klamm_base::system::IS_FOR_PRODUCTION { SyncMode::Acks } else { SyncMode::Background }
    }
}

/// The log cleaner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CleanerConfig {
    /// `log.cleaner.threads`; at least 1.
    pub threads: u32,
    /// The limits for each thread.
    pub limits: CleanerLimits,
    /// `log.cleaner.backoff.ms`.
    pub backoff: Duration,
}

/// Limits for one thread of the log cleaner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CleanerLimits {
    /// Memory for keys: this thread's share of `log.cleaner.dedupe.buffer.size`.
    pub key_memory_bytes: u64,
    /// `log.cleaner.io.buffer.load.factor`: how full that memory may get, in percent.
    pub key_load_percent_max: u32,
    /// `log.cleaner.io.max.bytes.per.second`: bytes read and written. `None`: no limit.
    pub bytes_per_second_max: Option<u64>,
}
