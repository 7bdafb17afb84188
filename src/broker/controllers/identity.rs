//! Finds the cluster and the directory id of a starting controller.
//!
//! Invariants:
//! * a new metadata log gets a new directory id, so a voter that has lost its log cannot pass for the one that it was. A broker with
//!   partitions keeps its own directory id;
//! * a node without metadata and partitions takes the cluster ID of the others, unless the operator has set its own;
//! * a damaged log is set aside, and only when the other controllers work without it.

use super::unopened_controller::{Delay, respond_during};
use crate::Error;
use crate::config::BrokerConfig;
use crate::data_directory::{formatted, new_cluster_id, open_directory, stored_state};
use crate::kraft::quorum::{self, Found, PeerSettings, Quorum, QuorumConfig};
use crate::listeners::Opened;
use crate::membership::bootstrap_address::expect_no_other_controller;
use crate::metadata::ClusterImage;
use crate::runtime::Disk;
use crate::runtime::logging::warn;
use crate::storage::{self, DataDirectory, MetadataOwner, QuorumStateFile, StoredMetadata, Tuning};
use crate::types::{ClusterId, Offset, TopicId};

/// A controller that has not opened its metadata log.
pub(crate) struct Starting<'a> {
    pub(crate) config: &'a BrokerConfig,
    pub(crate) disk: &'a Disk,
    pub(crate) peers: &'a PeerSettings,
    pub(crate) listeners: &'a [Opened],
}

/// A controller with a usable metadata log, which may be empty.
pub(crate) struct Identity {
    pub(crate) directory: DataDirectory,
    pub(crate) quorum_config: QuorumConfig,
    /// The metadata in the log.
    pub(crate) stored: ClusterImage,
}

impl Starting<'_> {
    /// Locks the data directory and reads the metadata log. Waits for other controllers if that is new or damaged.
    pub(super) async fn identify(&self) -> Result<Identity, Error> {
        match self.read().await {
            Err(error) if is_loss_of_log(&error) && self.has_others() => {
                self.replace_log(error).await?;
                self.read().await
            }
            read => read,
        }
    }

    fn has_others(&self) -> bool {
        self.peers.has_others(self.config.node_id)
    }

    async fn read(&self) -> Result<Identity, Error> {
        let (config, folder) = (self.config, self.config.metadata_folder());
        let (mut directory, known) = open_directory(config, self.disk)?;
        if self.peers.transport.is_none() {
            expect_no_cluster(config).await?;
        }
        let was_formatted = known.is_some();
        let cluster_id = match known {
            Some(known) => known,
            None if config.cluster_id.is_some() => new_cluster_id(config),
            None => {
                let found = quorum::find_cluster_id(config.node_id, self.peers);
                let found = respond_during(self.listeners, Delay::NoClusterId, found).await;
                found.unwrap_or_else(|| new_cluster_id(config))
            }
        };
        match Quorum::find(&folder)? {
            Found::Nothing if self.has_others() => {
                directory.format_as(&cluster_id, TopicId::random())?;
                let mut owner = self.owner(&cluster_id);
                owner.was_formatted = was_formatted;
                self.begin_log(owner)?;
            }
            // A broker gets the role controller. Its copy of the metadata lacks the positions of the quorum.
            Found::ClusterLog => self.begin_log(self.owner(&cluster_id))?,
            Found::Nothing | Found::Log(_) | Found::Remains => {}
        }
        let voter_directory = formatted(config).and_then(|owner| owner.voter_directory);
        let directory_id = voter_directory.or(directory.directory_id()).unwrap_or_else(TopicId::random).0;
        let quorum_config = QuorumConfig { node_id: config.node_id, cluster_id, directory_id, disk: self.disk.clone() };
        let stored = Quorum::read(&folder, &quorum_config)?;
        let mut identity = Identity { directory, quorum_config, stored };
        if was_formatted && self.may_change_cluster(&identity)? {
            self.take_cluster_of_others(&mut identity).await?;
        }
        Ok(identity)
    }

    /// Whether the node has only got its cluster ID at an earlier start, and has never joined.
    fn may_change_cluster(&self, Identity { directory, stored, .. }: &Identity) -> Result<bool, Error> {
        let is_plain = |owner: MetadataOwner| owner == self.owner(&stored.cluster_id);
        Ok(self.has_others()
            && stored.position.offset == Offset::ZERO
            && self.config.cluster_id.as_ref() != Some(&stored.cluster_id)
            && stored_state(self.config)
                .is_some_and(|state| state.leader_epoch == 0 && state.klamm.is_some_and(is_plain))
            && directory.partitions()?.is_empty())
    }

    async fn take_cluster_of_others(&self, identity: &mut Identity) -> Result<(), Error> {
        let found = quorum::ask_cluster_id(self.config.node_id, self.peers);
        let found = respond_during(self.listeners, Delay::Asking, found).await;
        let Some(cluster_id) = found.filter(|found| *found != identity.stored.cluster_id) else { return Ok(()) };
        warn!(%cluster_id, "this node has never joined a cluster; taking the ID of the other controllers");
        let directory_id = TopicId::random();
        // The two files must never name different clusters.
        StoredMetadata::replace(self.disk, &self.config.metadata_folder())?;
        identity.directory.format_as(&cluster_id, directory_id)?;
        self.begin_log(self.owner(&cluster_id))?;
        identity.quorum_config.directory_id = directory_id.0;
        identity.quorum_config.cluster_id = cluster_id.clone();
        identity.stored = ClusterImage::new(cluster_id);
        Ok(())
    }

    /// Begins an empty log in place of one that is damaged or missing, for a new voter.
    async fn replace_log(&self, loss: Error) -> Result<(), Error> {
        let (config, folder) = (self.config, self.config.metadata_folder());
        let mut directory =
            DataDirectory::inspect(self.disk.clone(), &config.data_dir, config.node_id, Tuning::default())?;
        directory.set_metadata_directory(config.metadata_dir.as_deref())?;
        let Some(cluster_id) = directory.cluster_id() else {
            return Err(Error::Cluster(format!(
                "the data directory has data, but neither meta.properties nor a metadata log. Run `klamm cluster rejoin --node-id {}`",
                config.node_id
            )));
        };
        let error = match loss {
            Error::MetadataMissing { .. } => format!("{} is missing or incomplete", folder.display()),
            // Without the advice for a single broker.
            other => other.to_string().split(". ").next().unwrap_or_default().to_owned(),
        };
        warn!(error, "cannot use the metadata log; waiting for an active controller to copy it from");
        let found = quorum::wait_for_leader(config.node_id, cluster_id, self.peers);
        respond_during(self.listeners, Delay::Damaged, found).await;
        directory.replace_metadata(&directory.prepare_metadata(None)?)?;
        let mut owner = self.owner(cluster_id);
        owner.voter_directory = Some(TopicId::random());
        self.begin_log(owner)
    }

    fn owner(&self, cluster_id: &ClusterId) -> MetadataOwner {
        MetadataOwner::new(cluster_id.clone(), self.config.node_id, true)
    }

    fn begin_log(&self, owner: MetadataOwner) -> Result<(), Error> {
        let folder = self.config.metadata_folder();
        StoredMetadata::replace(self.disk, &folder)?;
        let created = self.disk.create_folders(&folder);
        created.map_err(|source| storage::Error::Io { operation: "create", path: folder.clone(), source })?;
        Ok(QuorumStateFile::new(owner).write(self.disk, &folder)?)
    }
}

/// Checks that a controller that cannot reach others was neither formatted nor configured for their cluster.
async fn expect_no_cluster(config: &BrokerConfig) -> Result<(), Error> {
    if formatted(config).is_some_and(|owner| !owner.predecessors.is_empty() || owner.initial_voters.len() > 1) {
        return Err(Error::OfController { path: config.data_dir.clone() });
    }
    if Quorum::find(&config.metadata_folder())? == Found::Nothing {
        expect_no_other_controller(config).await?;
    }
    Ok(())
}

fn is_loss_of_log(error: &Error) -> bool {
    matches!(error, Error::MetadataMissing { .. }) || matches!(error, Error::Quorum(error) if error.is_damage())
}
