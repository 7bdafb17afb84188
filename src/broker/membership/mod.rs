//! A broker's membership in its cluster: by direct calls of its controller, or by Kafka's requests. To join with these, the broker assigns
//! its data directory to the cluster and registers with the controllers.
//!
//! A broker whose advertised hosts have all changed does not serve without a controller: its data directory might be a
//! copy, whose metadata would send clients to the original broker. After a crash, a broker can register again once the
//! session of its previous process has ended.
//!
//! `klamm dev` and temporary brokers do not open an unprotected controller listener merely because its address expects
//! other machines, so that they can be reset. With an open listener, a new data directory gets eligible leader
//! replicas.
//!
//! Invariants:
//! * the directory of another cluster or of a single broker is not changed, unless it has never had metadata of that cluster;
//! * the directory is not marked as in use before the controllers know how the previous process ended.

mod auto_topic_creation;
pub(super) mod bootstrap_address;
mod cluster_warnings;
pub(super) mod copies;
pub(super) mod direct;
pub(super) mod kraft;

use super::Error;
use super::data_directory::formatted;
use super::supervisor::Supervisor;
use crate::client::{self, Connection, Settings, check};
use crate::config::{BrokerConfig, ClusterConfig, OutgoingConfig};
use crate::kraft::controller::BrokerRegistration;
use crate::kraft::membership::{
    CLOSED_LISTENER, ClusterMembership, MembershipConfig, MetadataSource, StoredLog, describe_controllers,
    only_brokers_error,
};
use crate::kraft::quorum::{self, Quorum, QuorumConfig};
use crate::metadata::Replay;
use crate::runtime::logging::{debug, info, warn};
use crate::runtime::{Clock, Disk, RepeatedErrors};
use crate::server::Server;
use crate::server::api::Services;
use crate::storage::{self, Completeness, DataDirectory, MetadataOwner, StoredMetadata};
use crate::types::{BrokerEpoch, ClusterId, Offset, TopicId};
use crate::wire::ErrorCode;
use futures_util::future::BoxFuture;
use std::collections::HashSet;
use std::time::Duration;
use tokio::time::sleep;

/// The timeout of requests to a controller.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// The steps of a broker's start and stop that depend on its membership, in their order.
pub(super) trait Lifecycle: Send + Sync {
    /// Loads the coordinators of groups and transactions. The partitions are open.
    fn load<'a>(&'a self, broker: StartingBroker<'a>) -> BoxFuture<'a, Result<(), Error>>;

    /// Completes the recovery. The partitions follow the metadata, and the coordinators do not yet.
    fn recover<'a>(&'a self, broker: StartingBroker<'a>) -> BoxFuture<'a, Result<(), Error>>;

    /// Waits until the broker may lead partitions. It accepts requests already.
    fn serve<'a>(&'a self, broker: StartingBroker<'a>) -> BoxFuture<'a, Result<(), Error>>;

    /// Hands the broker's leaderships to others.
    fn leave(&self) -> BoxFuture<'_, ()>;

    /// The epoch by which the next process proves to the controllers that this one has stopped cleanly.
    fn epoch_for_next_start(&self) -> Option<BrokerEpoch>;
}

/// The parts of a broker that a [`Lifecycle`] starts.
#[derive(Clone, Copy)]
pub(super) struct StartingBroker<'a> {
    pub(super) services: &'a Services,
    pub(super) server: &'a Server,
    pub(super) supervisor: &'a Supervisor,
}

/// Keeps a single broker out of a cluster unless `process.roles` is set. In earlier versions, the addresses of controllers had no effect on
/// it.
pub(super) fn keep_standalone(mut config: BrokerConfig) -> Result<BrokerConfig, Error> {
    let is_doubtful = config.cluster.as_ref().is_some_and(|cluster| !cluster.is_explicit);
    if is_doubtful && has_own_metadata(&config)? {
        warn!(
            path = %config.data_dir.display(),
            "this data directory belongs to a single broker, which does not join the cluster. To join it, set process.roles=broker and \
             choose another data directory, or found a new cluster with this one (`klamm serve --controllers`)"
        );
        config.cluster = None;
    }
    Ok(config)
}

fn has_own_metadata(config: &BrokerConfig) -> Result<bool, Error> {
    let found = Quorum::find(&config.metadata_folder())?;
    Ok(!matches!(found, quorum::Found::Nothing | quorum::Found::ClusterLog))
}

/// Whether the directory is that of a former controller, which may continue as a broker.
///
/// # Errors
/// It is still one of several voters.
fn was_removed_from_voters(config: &BrokerConfig) -> Result<bool, Error> {
    let (folder, node_id) = (config.metadata_folder(), config.node_id);
    let quorum::Found::Log(Some((cluster_id, _))) = Quorum::find(&folder)? else { return Ok(false) };
    let identity = QuorumConfig { node_id, cluster_id, directory_id: Default::default(), disk: Disk::system() };
    match Quorum::read_voters(&folder, &identity)? {
        voters if voters.len() > 1 && voters.contains(&node_id) => Err(Error::Cluster(format!(
            "node {node_id} is a voter of the metadata quorum. Start it with both roles, and run `klamm cluster remove-controller \
             {node_id}` before you make it a broker only"
        ))),
        voters => Ok(!voters.contains(&node_id)),
    }
}

/// Joins the cluster with the configured data directory.
pub(super) async fn join(
    config: &BrokerConfig,
    cluster: &ClusterConfig,
    disk: Disk,
    (registration, clock): (BrokerRegistration, &Clock),
) -> Result<(DataDirectory, ClusterMembership), Error> {
    let tuning = storage::Tuning::for_broker(config);
    let mut directory = DataDirectory::inspect(disk, &config.data_dir, config.node_id, tuning)?;
    directory.set_metadata_directory(config.metadata_dir.as_deref())?;
    if has_own_metadata(config)? && !was_removed_from_voters(config)? {
        return Err(Error::Cluster(format!(
            "{} belongs to a single broker with its own metadata, which an existing cluster cannot take over. Choose another data \
             directory, or use this one to found a new cluster (`klamm serve --controllers`)",
            config.data_dir.display()
        )));
    }
    let to_controllers = connection_settings(config, &cluster.to_controllers);
    let was_formatted = directory.cluster_id().is_some();
    if has_never_joined(config, &directory)? {
        let cluster_id = find_cluster_id(&cluster.controllers, &to_controllers).await?;
        if directory.cluster_id() != Some(&cluster_id) {
            warn!(%cluster_id, "this node has never joined a cluster; taking the ID of the controllers");
            directory.format_as(&cluster_id, TopicId::random())?;
        }
    }
    let cluster_id = match directory.cluster_id().or(config.cluster_id.as_ref()) {
        Some(cluster_id) => cluster_id.clone(),
        None => find_cluster_id(&cluster.controllers, &to_controllers).await?,
    };
    directory.release_startup_reserve()?;
    directory.format(&cluster_id)?;
    let membership = identity(config, cluster, &directory, &cluster_id, (registration, clock))?;
    let mut owner = MetadataOwner::new(cluster_id.clone(), config.node_id, false);
    // A later start that takes another ID must not count as formatted.
    owner.was_formatted = was_formatted && formatted(config).is_none_or(|earlier| earlier.was_formatted);
    let (folder, new) = (config.metadata_folder(), Replay::new(cluster_id));
    let (stored, replay) = StoredLog::open(directory.disk(), &folder, owner, new).map_err(Error::Cluster)?;
    let source = MetadataSource::Controllers(stored, Box::new(replay));
    let member = ClusterMembership::join(membership, source).await.map_err(Error::Cluster)?;
    Ok((directory, member))
}

/// Whether an earlier start has stored a cluster ID that the operator has not set, and no metadata of that cluster.
fn has_never_joined(config: &BrokerConfig, directory: &DataDirectory) -> Result<bool, Error> {
    let is_empty = |stored: StoredMetadata| stored.end.offset == Offset::ZERO;
    Ok(directory.cluster_id().is_some_and(|stored| config.cluster_id.as_ref() != Some(stored))
        && formatted(config).is_some_and(|owner| !owner.is_voter && !owner.was_formatted)
        && directory.partitions()?.is_empty()
        && StoredMetadata::read(&config.metadata_folder()).is_ok_and(is_empty))
}

pub(super) fn connection_settings(config: &BrokerConfig, way: &OutgoingConfig) -> Settings {
    Settings::for_broker(format!("broker-{}", config.node_id), REQUEST_TIMEOUT, way)
}

/// Whether the file system of the formatted data directory ignores upper and lower case.
pub(super) fn ignores_case(config: &BrokerConfig) -> bool {
    // Every data directory has this file in lower case.
    config.data_dir.join("META.PROPERTIES").exists()
}

/// Describes this broker to the controllers, and how its previous process has ended.
pub(super) fn identity(
    config: &BrokerConfig,
    cluster: &ClusterConfig,
    directory: &DataDirectory,
    cluster_id: &ClusterId,
    (registration, clock): (BrokerRegistration, &Clock),
) -> Result<MembershipConfig, Error> {
    let directory_id = directory.directory_id().ok_or_else(|| {
        let path = config.data_dir.display();
        Error::Cluster(format!(
            "meta.properties in {path} has no directory.id; it was written by Apache Kafka 3.6 or older"
        ))
    })?;
    let Completeness { stopped_in, crashed, may_lack_records } = directory.completeness();
    Ok(MembershipConfig {
        clock: clock.clone(),
        ignores_case: ignores_case(config),
        has_bucket: config.tier.url.is_some(),
        checks_contracts: cfg!(feature = "console"),
        probes_links: config.fast_failover,
        node_id: config.node_id,
        cluster_id: cluster_id.clone(),
        directory_id: directory_id.0,
        incarnation: registration.incarnation,
        applied: directory.metadata_position(),
        may_lack_records,
        previous_epoch: stopped_in,
        crashed,
        is_copy: directory.copy_kind().is_some(),
        backup: directory.backup_stamp(),
        endpoints: registration.endpoints,
        listener: cluster.to_brokers.listener.clone(),
        boot_id: config.boot_id.clone(),
        rack: registration.rack,
        controllers: controller_addresses(config, cluster),
        to_controllers: connection_settings(config, &cluster.to_controllers),
        to_brokers: connection_settings(config, &cluster.to_brokers),
        heartbeat_interval: cluster.heartbeat_interval,
    })
}

/// The configured addresses of controllers in other processes.
fn controller_addresses(config: &BrokerConfig, cluster: &ClusterConfig) -> Vec<String> {
    let Some(own) = &config.controller else { return cluster.controllers.clone() };
    let voters = own.voters.iter().filter(|(id, _)| **id != config.node_id).map(|(_, address)| address);
    voters.chain(&own.bootstrap).cloned().collect()
}

/// Asks the controllers for the cluster ID, for a new data directory. Retries until one responds.
async fn find_cluster_id(controllers: &[String], settings: &Settings) -> Result<ClusterId, Error> {
    let (mut repeated_errors, mut brokers) = (RepeatedErrors::default(), HashSet::new());
    loop {
        for address in controllers {
            match fetch_cluster_id(address, settings).await {
                Ok(cluster_id) => {
                    info!(%cluster_id, "found cluster for the new data directory");
                    return Ok(cluster_id);
                }
                Err(client::Error::Refused(refused)) if refused.code == ErrorCode::MismatchedEndpointType.code() => {
                    brokers.insert(address);
                    if controllers.iter().all(|address| brokers.contains(address)) {
                        return Err(Error::Cluster(only_brokers_error(controllers)));
                    }
                }
                Err(error) if repeated_errors.is_new(&error) => {
                    warn!(%error, "waiting for a controller. {CLOSED_LISTENER}");
                }
                Err(error) => debug!(%error, "controller does not respond"),
            }
        }
        sleep(RETRY_PAUSE).await;
    }
}

pub(super) async fn fetch_cluster_id(address: &str, settings: &Settings) -> Result<ClusterId, client::Error> {
    let mut connection = Connection::open(address, settings).await?;
    let answer = describe_controllers(&mut connection).await?;
    let what = match answer.error_code == ErrorCode::ClusterAuthorizationFailed.code() {
        true => {
            "the cluster ID (grant this broker's user Alter on the cluster, or set the environment variable CLUSTER_ID)"
        }
        false => "the cluster ID",
    };
    check(answer.error_code, answer.error_message.as_deref(), what)?;
    Ok(ClusterId(answer.cluster_id.as_str().into()))
}
