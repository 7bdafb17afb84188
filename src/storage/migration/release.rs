//! A data directory of Klamm that is handed over to Apache Kafka.
//!
//! Invariants:
//! * reading changes nothing;
//! * until `meta.properties` is replaced, the directory belongs to Klamm and everything can be repeated. After that it belongs to Kafka,
//!   which ignores what is still to be removed;
//! * no directory keeps a name that Kafka cannot parse, because its broker would not start. Such directories are renamed as deleted partitions:
//!   Kafka ignores them, and Klamm removes them if it serves the directory again.
//!
//! Source: Kafka's `LogManager`, `UnifiedLog.parseTopicPartitionName`, `BootstrapDirectory`.

use crate::directory::startup_reserve;
use crate::directory_files::checkpoint_files::{SYNCED_ENDS, UNDATED_ENDS};
use crate::directory_files::properties::{FILE_NAME, MetaProperties};
use crate::directory_files::{boot, clean_shutdown, registration};
use crate::import::Import;
use crate::layout::epochs_mark;
use crate::layout::lock;
use crate::layout::partition_directory;
use crate::layout::partition_directory::{CLUSTER_METADATA, FoundPartition};
use crate::metadata_log::directory;
use crate::migration::foreign::KEPT_METADATA_DIRECTORY;
use crate::migration::new_controller::BOOTSTRAP;
use crate::runtime::Disk;
use crate::types::{BrokerEpoch, BrokerId, ClusterId, Offset, TopicId, TopicPartition};
use crate::{Error, checkpoint, segment};
use std::path::{Path, PathBuf};
use uuid::Uuid;

/// A data directory of Klamm that no broker uses, locked by this process.
#[derive(Debug)]
pub struct StoppedDirectory {
    disk: Disk,
    path: PathBuf,
    meta: MetaProperties,
    directory_id: TopicId,
    _lock: lock::DirectoryLock,
}

impl StoppedDirectory {
    /// Opens and locks a directory.
    ///
    /// # Errors
    /// The directory does not belong to Klamm, was not stopped cleanly, or is in use.
    pub fn open(path: &Path) -> Result<StoppedDirectory, Error> {
        let unreleasable = |why: &str| Error::Unreleasable { path: path.into(), why: why.into() };
        let meta = MetaProperties::read(&path.join(FILE_NAME))?;
        let meta = meta.ok_or_else(|| unreleasable("it has no meta.properties"))?;
        if meta.is_from_kafka() {
            return Err(unreleasable("it already belongs to Apache Kafka"));
        }
        let lock = lock::exclusive(path)?;
        if !clean_shutdown::exists(path) {
            return Err(unreleasable(
                "its broker was not stopped cleanly. Start and stop `klamm serve` there once more",
            ));
        }
        let metadata = directory::find(path)?;
        if metadata != path {
            let from = metadata.join(CLUSTER_METADATA);
            return Err(unreleasable(&format!("its metadata log is elsewhere. First move {} into it", from.display())));
        }
        let directory_id = meta.directory_id.unwrap_or_else(TopicId::random);
        Ok(StoppedDirectory { disk: Disk::system(), path: path.to_owned(), meta, directory_id, _lock: lock })
    }

    /// The cluster that the directory belongs to.
    pub fn cluster_id(&self) -> &ClusterId {
        &self.meta.cluster_id
    }

    /// The node that the directory belongs to.
    pub fn node_id(&self) -> BrokerId {
        self.meta.node_id
    }

    /// The id of the directory (KIP-858).
    pub fn directory_id(&self) -> TopicId {
        self.directory_id
    }

    /// Whether the last process belonged to a cluster whose metadata is on the controllers.
    pub fn was_cluster_member(&self) -> bool {
        clean_shutdown::broker_epoch(&self.path).is_some()
    }

    /// The directory of the metadata log.
    pub fn metadata_log_directory(&self) -> PathBuf {
        self.path.join(CLUSTER_METADATA)
    }

    /// The partitions that have a directory.
    ///
    /// # Errors
    /// A directory cannot be read.
    pub fn partitions(&self) -> Result<Vec<FoundPartition>, Error> {
        partition_directory::partitions(&self.path)
    }

    /// Tests whether a partition has a directory, or may have had one at the stop.
    ///
    /// # Errors
    /// The checkpoints cannot be read.
    pub fn had_directory(&self) -> Result<impl Fn(&TopicPartition) -> bool, Error> {
        // Unlike the high watermarks, they have a checksum.
        let listed = Import::for_directory(&self.path, Some(&self.meta)).checkpoints()?;
        Ok(move |name: &TopicPartition| {
            listed.lines(name).recovery_point.is_some()
                || !listed.has_recovery_points
                || self.path.join(name.to_string()).exists()
        })
    }

    /// Gives a partition that has never had a record the directory that it would have in Kafka.
    ///
    /// # Errors
    /// It cannot be created.
    pub fn create_partition(&self, name: &TopicPartition, topic_id: TopicId) -> Result<(), Error> {
        let directory = self.path.join(name.to_string());
        if directory.exists() {
            return Ok(());
        }
        // Kafka does not start with half of it.
        let new = self.path.join(partition_directory::unique_name(name, partition_directory::DELETE));
        let segment = segment::file_path(&new, Offset::ZERO, segment::LOG);
        self.disk
            .create_folder(&new)
            .and_then(|()| self.disk.create(&segment))
            .map_err(Error::io("create", &segment))?;
        partition_directory::write_topic_id(&self.disk, &new, topic_id)?;
        checkpoint::sync_file(&self.disk, &new.join(partition_directory::METADATA))?;
        checkpoint::sync_directory(&self.disk, &new)?;
        self.disk.rename(&new, &directory).map_err(Error::io("rename", &new))
    }

    /// Hands the directory over to Kafka. Its controller will start with the records in `bootstrap`.
    ///
    /// # Errors
    /// A file cannot be renamed or written.
    pub fn release(self, bootstrap: &[u8]) -> Result<(), Error> {
        checkpoint::replace(&self.disk, &self.path.join(BOOTSTRAP), bootstrap)?;
        self.release_as_it_is()?;
        self.put_away(CLUSTER_METADATA)
    }

    /// Hands the directory over to Kafka and leaves its data unchanged, for a node of a cluster.
    ///
    /// # Errors
    /// A file cannot be removed or written.
    pub fn release_as_it_is(&self) -> Result<(), Error> {
        self.put_away(KEPT_METADATA_DIRECTORY)?;
        // Kafka does not use them. If Klamm gets the directory back, it must not continue from an old metadata position.
        for ours in [
            boot::BACKUP_ENDS,
            SYNCED_ENDS,
            UNDATED_ENDS,
            boot::FILE_NAME,
            epochs_mark::FILE_NAME,
            registration::FILE_NAME,
            startup_reserve::FILE_NAME,
            crate::directory::applied::FILE_NAME,
            crate::directory::size_record::FILE_NAME,
            directory::FILE_NAME,
        ] {
            checkpoint::remove(&self.disk, &self.path.join(ours))?;
        }
        let directory_id = Some(self.directory_id);
        let meta = MetaProperties { directory_id, format: None, is_stopped: false, ..self.meta.clone() };
        meta.write(&self.disk, &self.path.join(FILE_NAME))
    }

    /// Makes the directory that of a broker whose metadata is on the controllers from now on. It still belongs to Klamm.
    ///
    /// # Errors
    /// A file cannot be renamed or written.
    pub fn leave_metadata(&self, epoch: BrokerEpoch) -> Result<(), Error> {
        self.put_away(KEPT_METADATA_DIRECTORY)?;
        // Controllers identify the directory by its id, which an old directory may lack.
        let meta = MetaProperties { directory_id: Some(self.directory_id), ..self.meta.clone() };
        meta.write(&self.disk, &self.path.join(FILE_NAME))?;
        clean_shutdown::write(&self.disk, &self.path, epoch.0)?;
        self.put_away(CLUSTER_METADATA)
    }

    fn put_away(&self, name: &str) -> Result<(), Error> {
        let from = self.path.join(name);
        if !from.exists() {
            return Ok(());
        }
        let to =
            self.path.join(format!("{CLUSTER_METADATA}.{}{}", Uuid::new_v4().simple(), partition_directory::DELETE));
        self.disk.rename(&from, &to).map_err(Error::io("rename", &from))?;
        checkpoint::sync_directory(&self.disk, &self.path)
    }
}
