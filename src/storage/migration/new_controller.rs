//! The data directory of a new controller: `kafka-storage.sh format` has created it, and no controller has started with it. Its metadata
//! log will begin with the records in one file.
//!
//! Invariant: only that file is changed, and it is replaced atomically.
//!
//! Source: Kafka's `Formatter`, `BootstrapMetadata` (KIP-778, KIP-1170).

use crate::directory_files::properties::{FILE_NAME, MetaProperties};
use crate::layout::lock;
use crate::layout::partition_directory::CLUSTER_METADATA;
use crate::runtime::Disk;
use crate::types::{BrokerId, ClusterId};
use crate::{Error, checkpoint};
use std::path::{Path, PathBuf};

/// The file with the first records, in Kafka releases before 4.4.
pub(super) const BOOTSTRAP: &str = "bootstrap.checkpoint";
/// The file with the first voters, and since Kafka 4.4 also with the first records.
const FIRST_SNAPSHOT: &str = "00000000000000000000-0000000000.checkpoint";

/// The data directory of a new controller, locked by this process.
#[derive(Debug)]
pub struct NewController {
    disk: Disk,
    meta: MetaProperties,
    quorum: Vec<u8>,
    path: PathBuf,
    beginning: Vec<u8>,
    _lock: lock::DirectoryLock,
}

impl NewController {
    /// Opens and locks a directory.
    ///
    /// # Errors
    /// The directory was not formatted for a controller, was already used, or is in use.
    pub fn open(path: &Path) -> Result<NewController, Error> {
        let unusable = |why: &str| Error::ControllerNotEmpty { path: path.into(), why: why.into() };
        let meta = MetaProperties::read(&path.join(FILE_NAME))?;
        let meta = meta.filter(MetaProperties::is_from_kafka);
        let meta = meta.ok_or_else(|| unusable("it was not formatted by kafka-storage.sh"))?;
        let lock = lock::exclusive(path)?;
        let log = path.join(CLUSTER_METADATA);
        if log.join("quorum-state").exists() {
            return Err(unusable(
                "a controller has already been started there. Empty the directory, format it again, and run this command first",
            ));
        }
        let (before, first) = (path.join(BOOTSTRAP), log.join(FIRST_SNAPSHOT));
        let quorum = checkpoint::read_or_empty(&first)?;
        let path = if before.exists() { before } else { first };
        let beginning = checkpoint::read_or_empty(&path)?;
        Ok(NewController { disk: Disk::system(), meta, quorum, path, beginning, _lock: lock })
    }

    /// The cluster that the directory belongs to.
    pub fn cluster_id(&self) -> &ClusterId {
        &self.meta.cluster_id
    }

    /// The node that the directory belongs to.
    pub fn node_id(&self) -> BrokerId {
        self.meta.node_id
    }

    /// Kafka's snapshot with the voters of the cluster. It has none if this controller is not one of the first.
    pub fn quorum(&self) -> &[u8] {
        &self.quorum
    }

    /// Kafka's snapshot with the first records of the metadata log.
    pub fn beginning(&self) -> &[u8] {
        &self.beginning
    }

    /// Replaces the first records of the metadata log.
    ///
    /// # Errors
    /// The file cannot be replaced.
    pub fn begin_with(&self, snapshot: &[u8]) -> Result<(), Error> {
        checkpoint::replace(&self.disk, &self.path, snapshot)
    }
}
