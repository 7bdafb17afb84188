//! Opens the data directory of a node that has a metadata log, and finds the cluster to which it belongs.

use super::Error;
use crate::config::BrokerConfig;
use crate::kraft::quorum::{self, Quorum};
use crate::runtime::Disk;
use crate::runtime::logging::{info, warn};
use crate::storage::{self, DataDirectory, MetadataOwner, QuorumStateFile};
use crate::types::ClusterId;

/// The ID of the cluster that this node founds.
pub(super) fn new_cluster_id(config: &BrokerConfig) -> ClusterId {
    let cluster_id = config.cluster_id.clone().or(config.proposed_cluster_id.clone()).unwrap_or_else(ClusterId::random);
    info!(%cluster_id, path = %config.data_dir.display(), "formatting a new data directory");
    cluster_id
}

/// Opens the data directory and determines its cluster, from `meta.properties` or else from the metadata log. A new directory has
/// none. Changes nothing.
pub(super) fn open_directory(config: &BrokerConfig, disk: &Disk) -> Result<(DataDirectory, Option<ClusterId>), Error> {
    let tuning = storage::Tuning::for_broker(config);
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
            if config.cluster.is_none() && directory.is_empty_beside_metadata()? {
                return Err(storage::Error::DataDirectoryEmpty { path: path() }.into());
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
        quorum::Found::ClusterLog if config.cluster.is_some() && has_other_controllers => {
            known.ok_or_else(unknown_owner)?
        }
        quorum::Found::ClusterLog => return Err(Error::OfCluster { path: path() }),
        quorum::Found::Nothing | quorum::Found::Remains => return Err(Error::MetadataMissing { path: path() }),
    };
    if let Some(wanted) = config.cluster_id.as_ref().filter(|wanted| **wanted != cluster_id) {
        warn!(%cluster_id, ignored = %wanted, "ignoring CLUSTER_ID: the data directory belongs to another cluster");
    }
    Ok((directory, Some(cluster_id)))
}

/// The `quorum-state` of a node. The quorum reports a damaged file.
pub(super) fn stored_state(config: &BrokerConfig) -> Option<QuorumStateFile> {
    QuorumStateFile::read(&config.metadata_folder()).ok()?
}

/// What `klamm format` has stored.
pub(super) fn formatted(config: &BrokerConfig) -> Option<MetadataOwner> {
    stored_state(config)?.klamm
}
