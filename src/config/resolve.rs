//! Turns merged settings into a [`BrokerConfig`] and checks that they agree with each other.

use super::dynamic::stored::DynamicSettings;
use super::error::Error;
use super::model::admin::{ADMIN, AdminConfig};
use super::model::authorizer::AuthorizerConfig;
use super::model::broker::{
    BrokerConfig, CleanerConfig, CleanerLimits, NetworkConfig, QuotasConfig, ResponsesConfig, StorageConfig,
    TopicsConfig, TransactionsConfig,
};
use super::model::groups::GroupsConfig;
use super::model::limits::MaxMemory;
use super::model::listeners::listener::HostPort;
use super::model::listeners::node_listeners::{ListenersFor, listeners};
use super::model::listeners::security;
use super::model::log::{self, LogConfig};
use super::model::own_controller::{self, Remark};
use super::model::single_bootstrap::SingleBootstrap;
use super::model::{cluster, roles, voters};
use super::sources::settings::Settings;
use super::tables::broker_table;
use super::tables::native_table::Native;
use super::tables::setting::Setting;
use super::{Warning, warnings};
use std::collections::BTreeMap;
use std::net::{IpAddr, ToSocketAddrs};
use std::path::PathBuf;
use std::time::Duration;

impl Default for BrokerConfig {
    fn default() -> Self {
        BrokerConfig::resolve(Settings::default(), Native::default()).expect("the defaults are a working configuration")
    }
}

impl BrokerConfig {
    /// The values of Klamm's own settings.
    pub(super) fn native(&self) -> Native {
        let StorageConfig { reserve_bytes, flush_delay, check_interval, check_rate, sync, .. } = self.storage;
        let admin = self.admin.clone();
        let compressed_batches = self.compressed_batches;
        let first_users = self.first_users.clone();
        let admin_speaks_tls = Some(admin.tls.is_some());
        let fast_failover = self.fast_failover;
        Native {
            admin,
            compressed_batches,
            reserve_bytes,
            max_size: self.storage.max_size,
            max_memory: self.max_memory,
            flush_delay,
            check_interval,
            check_rate,
            sync,
            fast_failover,
            first_users,
            admin_speaks_tls,
            start_topics: self.start_topics.clone(),
            mirrors: self.mirrors.clone(),
            tier: self.tier.clone(),
            texts: self.native_texts.clone(),
        }
    }

    /// The configuration with these settings.
    ///
    /// # Errors
    /// The first value that is invalid or contradicts another one.
    pub(super) fn resolve(settings: Settings, native: Native) -> Result<BrokerConfig, Error> {
        let settings = voters::with_defaults(settings.with_both_node_ids()?).with_advertised_ports();
        let role = if roles::is_controller(&settings) { ListenersFor::OnlyControllers } else { ListenersFor::Clients };
        let mut listeners = listeners(&settings, role)?;
        let mut cluster = cluster::from_settings(&settings, &listeners)?;
        let mut controller = roles::controller(&settings, &listeners)?;
        let has_both_roles = cluster.is_none() && controller.is_none();
        let mut single_bootstrap =
            controller.as_ref().and_then(|controller| SingleBootstrap::read(&settings, &listeners, controller));
        let (own, about_listener) =
            if has_both_roles { own_controller::read(&settings, &listeners)? } else { (None, None) };
        if let Some(own) = own {
            single_bootstrap = SingleBootstrap::read(&settings, &own.listeners, &own.controller);
            if own.is_open {
                listeners.extend(own.listeners);
                (cluster, controller) = (Some(own.cluster), Some(own.controller));
            }
        }
        check_bucket(&settings, &native)?;
        if native.admin.ingest.listen.is_none() && !native.admin.ingest.webhooks.is_empty() {
            return Err(Error::Together("a webhook needs a listener: set listen under [ingest]".into()));
        }
        let log = LogConfig::from_settings(&settings).map_err(|error| Error::Together(error.to_string()))?;
        let mut config = BrokerConfig {
            node_id: voters::node_id(&settings),
            data_dir: data_dir(&settings)?,
            metadata_dir: settings
                .string("metadata.log.dir")
                .map(str::trim)
                .filter(|path| !path.is_empty())
                .map(PathBuf::from),
            rack: settings.string("broker.rack").map(str::trim).filter(|rack| !rack.is_empty()).map(str::to_owned),
            listeners,
            max_memory: native.max_memory,
            network: network(&settings, native.max_memory)?,
            topics: TopicsConfig {
                partitions: settings.count("num.partitions"),
                replication_factor: u16::try_from(settings.number("default.replication.factor"))
                    .expect("bounded by the table"),
                auto_create: settings.boolean("auto.create.topics.enable"),
                delete: settings.boolean("delete.topic.enable"),
            },
            answers: ResponsesConfig {
                fetch_bytes_max: settings.count("fetch.max.bytes"),
                fetch_sessions_max: settings.count("max.incremental.fetch.session.cache.slots"),
                described_partitions_max: settings.count("max.request.partition.size.limit"),
                telemetry_bytes_max: settings.count("telemetry.max.bytes"),
            },
            quotas: QuotasConfig {
                windows: settings.count("quota.window.num"),
                window_length: settings.seconds("quota.window.size.seconds"),
                controller_windows: settings.count("controller.quota.window.num"),
                controller_window_length: settings.seconds("controller.quota.window.size.seconds"),
            },
            groups: GroupsConfig::from_settings(&settings)?,
            transactions: TransactionsConfig {
                timeout_max_ms: u64::from(settings.count("transaction.max.timeout.ms")),
                id_expiry_ms: settings.number("transactional.id.expiration.ms"),
                expiry_check_interval: settings.duration("transaction.remove.expired.transaction.cleanup.interval.ms"),
                is_verified: settings.boolean("transaction.partition.verification.enable"),
                log_timeout: settings.duration_or_zero("request.timeout.ms"),
                topic_partitions: settings.count("transaction.state.log.num.partitions"),
                topic_segment_bytes: settings.count("transaction.state.log.segment.bytes"),
                topic_replication_factor: settings.short("transaction.state.log.replication.factor"),
                topic_insync_replicas_min: settings.count("transaction.state.log.min.isr"),
            },
            storage: StorageConfig {
                retention_check_interval: settings.duration("log.retention.check.interval.ms"),
                recovery_point_checkpoint_interval: settings.duration("log.flush.offset.checkpoint.interval.ms"),
                log_start_checkpoint_interval: settings.duration("log.flush.start.offset.checkpoint.interval.ms"),
                flush_check_interval: u64::try_from(settings.number("log.flush.scheduler.interval.ms"))
                    .ok()
                    .map(Duration::from_millis)
                    .filter(|interval| *interval < log::NEVER),
                recovery_threads: settings.count("num.recovery.threads.per.data.dir"),
                producer_expiry: settings.duration("producer.id.expiration.ms"),
                producer_expiry_check_interval: settings.duration("producer.id.expiration.check.interval.ms"),
                cleaner: cleaner(&settings, native.max_memory),
                max_size: native.max_size,
                reserve_bytes: native.reserve_bytes,
                flush_delay: native.flush_delay,
                check_interval: native.check_interval,
                check_rate: native.check_rate,
                sync: native.sync,
            },
            log,
            authorizer: AuthorizerConfig::from_settings(&settings)?,
            admin: AdminConfig {
                tls: (native.admin_speaks_tls == Some(true)).then(|| security::tls(&settings, ADMIN)).transpose()?,
                ..native.admin
            },
            compressed_batches: native.compressed_batches,
            fast_failover: native.fast_failover,
            first_users: native.first_users,
            start_topics: native.start_topics,
            mirrors: native.mirrors,
            tier: native.tier,
            native_texts: native.texts,
            warnings: Vec::new(),
            notes: Vec::new(),
            cluster,
            controller,
            single_bootstrap,
            cluster_id: None,
            proposed_cluster_id: None,
            boot_id: klamm_base::system::boot_id(),
            dynamic: DynamicSettings::default(),
            effective: settings.clone(),
            settings,
        };
        if native.admin_speaks_tls.is_none() {
            check_passwords_stay_encrypted(&config)?;
        }
        (config.warnings, config.notes) = warnings::about(&config);
        if let (Some(remark), Some(given)) = (about_listener, config.settings.assigned("controller.listener.names")) {
            let place = given.place.clone();
            match remark {
                Remark::Warning(message) => config.warnings.push(Warning { place, message }),
                Remark::Note(message) => config.notes.push(Warning { place, message }),
            }
        }
        Ok(config)
    }

    /// Whether the values of a setting have no effect on this node.
    pub(super) fn ignores(&self, setting: &Setting) -> bool {
        let is_for_bootstrap = self.single_bootstrap.as_ref().is_some_and(|bootstrap| bootstrap.needs(setting.name));
        setting.is_ignored(self.cluster.is_some() || self.controller.is_some() || is_for_bootstrap)
    }
}

fn check_bucket(settings: &Settings, native: &Native) -> Result<(), Error> {
    let name = "remote.log.storage.system.enable";
    match native.tier.url {
        None if settings.boolean(name) => {
            Err(settings.invalid(name, format!("{name} needs a bucket: set url in [tier], or KLAMM_TIER_URL")))
        }
        None if native.tier.backup => Err(Error::Together("backup in [tier] needs a bucket: set url there".into())),
        None | Some(_) => Ok(()),
    }
}

/// Refuses a console or registry that would undo the TLS of the listeners: it would ask other machines for Kafka's passwords over HTTP.
/// Turning TLS on instead would break the health checks and scrapes that use the same port.
fn check_passwords_stay_encrypted(config: &BrokerConfig) -> Result<(), Error> {
    let mut listeners = Vec::from_iter(config.listeners.iter().filter(|one| config.is_for_clients(one)));
    if listeners.iter().any(|one| !one.bind.is_loopback()) {
        listeners.retain(|one| !one.bind.is_loopback());
    }
    if listeners.iter().any(|one| one.tls.is_none()) {
        return Ok(());
    }
    let admin = &config.admin;
    let is_remote = |address: &&HostPort| !address.is_loopback();
    let has_registry = listeners.iter().any(|one| !one.is_for_controllers);
    let has_logins = admin.admits_kafka_users() || listeners.iter().any(|one| one.sasl.is_some());
    let console = admin.listen.as_ref().filter(is_remote).filter(|_| admin.admits_kafka_users());
    let registry = admin.registry_listen.as_ref().filter(is_remote).filter(|_| has_registry && has_logins);
    let has_sasl = listeners.iter().any(|one| one.sasl.is_some());
    let ingest = admin.ingest.listen.as_ref().filter(is_remote).filter(|_| has_registry && has_sasl);
    let doors = [("schema registry", registry), ("console", console), ("ingest listener", ingest)];
    let Some((door, address)) = doors.into_iter().find_map(|(door, address)| Some((door, address?))) else {
        return Ok(());
    };
    Err(Error::Together(format!(
        "clients use TLS, but the {door} on {address} would take their logins from other machines over plain HTTP. Add tls = true \
         under [admin] (KLAMM_ADMIN_TLS=true), which also puts metrics and health checks on HTTPS, or tls = false if a proxy encrypts \
         the traffic"
    )))
}

fn cleaner(settings: &Settings, memory: MaxMemory) -> Option<CleanerConfig> {
    /// With less memory, the cleaner would need very many passes.
    const KEY_MEMORY_BYTES_MIN: u64 = 1 << 20;
    let threads = settings.count("log.cleaner.threads");
    if threads == 0 || !settings.boolean("log.cleaner.enable") {
        return None;
    }
    let name = "log.cleaner.dedupe.buffer.size";
    let bytes = u64::try_from(settings.number(name)).unwrap_or(0);
    let memory_bytes = if settings.assigned(name).is_some() { bytes } else { memory.cleaner_bytes(bytes) };
    let bytes_per_second = settings.fraction("log.cleaner.io.max.bytes.per.second");
    let limits = CleanerLimits {
        key_memory_bytes: (memory_bytes / u64::from(threads)).max(KEY_MEMORY_BYTES_MIN),
        key_load_percent_max: (settings.fraction("log.cleaner.io.buffer.load.factor") * 100.0).clamp(1.0, 100.0) as u32,
        // No disk reaches this rate, so it is not a limit.
        bytes_per_second_max: (bytes_per_second < 1e15).then_some((bytes_per_second as u64).max(1)),
    };
    Some(CleanerConfig { threads, limits, backoff: settings.duration("log.cleaner.backoff.ms") })
}

fn data_dir(settings: &Settings) -> Result<PathBuf, Error> {
    let name = if settings.string("log.dirs").is_some() { "log.dirs" } else { "log.dir" };
    let text = settings.string(name).unwrap_or_default();
    let directories: Vec<&str> = text.split(',').map(str::trim).filter(|item| !item.is_empty()).collect();
    match directories[..] {
        [directory] => Ok(PathBuf::from(directory)),
        [] => Err(settings.invalid(name, format!("{name} must name the directory that holds the data"))),
        _ => {
            Err(settings.invalid(name, format!("{name} = {text} names several directories, and only one is supported")))
        }
    }
}

fn network(settings: &Settings, memory: MaxMemory) -> Result<NetworkConfig, Error> {
    let request_bytes_max = settings.count("socket.request.max.bytes");
    let connections_per_address_max = settings.count("max.connections.per.ip");
    let connections_per_address_overrides = per_address(settings)?;
    if connections_per_address_max == 0 && connections_per_address_overrides.is_empty() {
        let reason =
            "max.connections.per.ip can be set to zero only if max.connections.per.ip.overrides property is set.";
        return Err(settings.invalid("max.connections.per.ip", reason));
    }
    Ok(NetworkConfig {
        request_bytes_max,
        request_memory_bytes: request_memory(settings, request_bytes_max, memory)?,
        idle_time_max: u64::try_from(settings.number("connections.max.idle.ms")).ok().map(Duration::from_millis),
        connections_per_second_max: settings.count("max.connection.creation.rate"),
        connections_max: settings.count("max.connections"),
        connections_per_address_max,
        connections_per_address_overrides,
        listen_backlog: match settings.assigned("socket.listen.backlog.size") {
            Some(_) => settings.count("socket.listen.backlog.size"),
            None => LISTEN_BACKLOG,
        },
        failed_login_delay: settings.duration("connection.failed.authentication.delay.ms"),
    })
}

/// The default backlog. If it is full, Linux drops the connection attempt, and the client retries a second later.
const LISTEN_BACKLOG: u32 = 4096;

fn request_memory(settings: &Settings, request_bytes_max: u32, memory: MaxMemory) -> Result<u64, Error> {
    let name = "queued.max.request.bytes";
    let least = u64::from(request_bytes_max);
    let given = settings.assigned(name).and_then(|_| u64::try_from(settings.number(name)).ok()).filter(|n| *n > 0);
    match given {
        None => Ok(memory.request_bytes(broker_table::REQUEST_MEMORY_BYTES.max(least))),
        Some(bytes) if bytes >= least => Ok(bytes),
        Some(bytes) => {
            let reason = format!("{name} ({bytes}) must be larger or equal to socket.request.max.bytes ({least})");
            Err(settings.invalid(name, reason))
        }
    }
}

fn per_address(settings: &Settings) -> Result<BTreeMap<IpAddr, u32>, Error> {
    let name = "max.connections.per.ip.overrides";
    let text = settings.string(name).unwrap_or_default();
    let mut limits = BTreeMap::new();
    for item in text.split(',').map(str::trim).filter(|item| !item.is_empty()) {
        let wrong = |reason: &str| settings.invalid(name, format!("'{item}' in {name}: {reason}"));
        let (host, limit) = item.rsplit_once(':').ok_or_else(|| wrong("write HOST:COUNT"))?;
        let limit: i32 = limit.trim().parse().map_err(|_| wrong("the count is not a number"))?;
        let limit = u32::try_from(limit).map_err(|_| wrong("the count must be at least 0"))?;
        let host = host.trim();
        let bare = host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(host);
        let addresses = (bare, 0).to_socket_addrs().map_err(|_| wrong("could not resolve the host"))?;
        limits.extend(addresses.map(|address| (address.ip(), limit)));
    }
    Ok(limits)
}
