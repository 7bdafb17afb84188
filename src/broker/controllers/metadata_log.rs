//! Opens the metadata log of a node with the role controller, and creates its controller.
//!
//! Invariants:
//! * a node that is only a controller does not change the directory of a broker;
//! * a log that this node must not control is refused before it is opened for writing.

use super::identity::{Identity, Starting};
use super::takeover;
use crate::config::BrokerConfig;
use crate::data_directory::formatted;
use crate::kraft::controller::{ClusterSettings, Controller, check_finalized};
use crate::kraft::quorum::{self, PeerSettings, Quorum, QuorumConfig};
use crate::listeners::Opened;
use crate::membership::direct;
use crate::metadata::ClusterImage;
use crate::runtime::{Clock, Disk};
use crate::storage::DataDirectory;
use crate::types::Offset;
use crate::{Error, controller, initial_metadata};
use std::sync::Arc;

/// A controller whose metadata log is open, and the data directory of its node.
pub(crate) struct OpenController {
    pub(crate) directory: DataDirectory,
    pub(crate) controller: Arc<Controller>,
}

/// Opens the metadata log, or creates it. Other nodes reach the controller on `listeners`.
pub(crate) async fn open(
    config: &Arc<BrokerConfig>,
    disk: Disk,
    clock: &Clock,
    listeners: &[Opened],
    mut peers: PeerSettings,
) -> Result<OpenController, Error> {
    let Identity { mut directory, quorum_config, stored } =
        Starting { config, disk: &disk, peers: &peers, listeners }.identify().await?;
    if !config.roles().contains(&"broker") && stored.brokers.contains_key(&config.node_id) {
        return Err(Error::OfBroker { path: config.data_dir.clone() });
    }
    if listeners.is_empty()
        && let Err(error) = expect_no_other_nodes(config, &stored)
    {
        expect_no_other_voters(config, &quorum_config)?;
        return Err(error);
    }
    if !peers.has_others(config.node_id) && stored.position.offset > Offset::ZERO {
        if directory.is_ahead_of(stored.position) {
            let reason = "the metadata log is older than the partitions. Nothing was changed. If the newest log is lost, run \
                          `klamm cluster recover`";
            return Err(Error::Cluster(reason.into()));
        }
        directory.set_metadata_end(stored.position);
    }
    let settings = cluster_settings(config, &stored);
    // An older version must not control a cluster that was upgraded.
    check_finalized(&stored, settings.features)?;
    directory.release_startup_reserve()?;
    let may_join = peers.transport.is_some() && stored.position.offset == Offset::ZERO;
    let predecessors = formatted(config).map(|owner| owner.predecessors).filter(|known| may_join && !known.is_empty());
    peers.has_earlier_cluster = predecessors.is_some() || (may_join && !directory.partitions()?.is_empty());
    let takeover = match predecessors {
        Some(predecessors) => Some(takeover::open(config, quorum_config.clone(), peers.clone(), predecessors).await?),
        None => None,
    };
    let cluster_id = quorum_config.cluster_id.clone();
    let quorum = Quorum::open_for_cluster(&config.metadata_folder(), quorum_config, peers).await?;
    directory.format(&cluster_id)?;
    let controller = controller(config, quorum, clock).with_cluster_settings(settings).with_takeover(takeover);
    let controller = Arc::new(controller.with_initial_metadata(initial_metadata::read(config, &directory)?));
    Ok(OpenController { directory, controller })
}

/// Checks that the log has no other voters, which could not reach this node. Unregistering their brokers would not help.
fn expect_no_other_voters(config: &BrokerConfig, quorum_config: &QuorumConfig) -> Result<(), Error> {
    let voters = Quorum::read_voters(&config.metadata_folder(), quorum_config)?;
    if voters.iter().all(|voter| *voter == config.node_id) {
        return Ok(());
    }
    let voters: Vec<String> = voters.iter().map(ToString::to_string).collect();
    Err(quorum::Error::NoListener(voters.join(", ")).into())
}

/// Checks that no other broker needs this node, which none of them could reach.
fn expect_no_other_nodes(config: &BrokerConfig, image: &ClusterImage) -> Result<(), Error> {
    if !image.controllers.contains_key(&config.node_id) {
        return Ok(());
    }
    if !image.brokers.contains_key(&config.node_id) {
        return Err(Error::OfController { path: config.data_dir.clone() });
    }
    let others: Vec<String> =
        image.brokers.keys().filter(|id| **id != config.node_id).map(|id| id.to_string()).collect();
    if others.is_empty() { Ok(()) } else { Err(Error::Unreachable { brokers: others.join(", ") }) }
}

fn cluster_settings(config: &BrokerConfig, stored: &ClusterImage) -> ClusterSettings {
    let min_insync_replicas = config.log.insync_replicas_min as usize;
    let Some(settings) = &config.controller else {
        return ClusterSettings { min_insync_replicas, ..direct::cluster_settings(config.node_id, stored) };
    };
    ClusterSettings {
        session_timeout: settings.session_timeout,
        leader_balance_interval: settings.leader_balance_interval,
        unclean_leader_election: settings.unclean_leader_election,
        min_insync_replicas,
        ..ClusterSettings::default()
    }
}
