//! A data directory that Apache Kafka has formatted, before Klamm takes it over.
//!
//! Invariants:
//! * reading changes nothing;
//! * [`take_over`](KafkaDirectory::take_over) survives a crash: replacing `meta.properties` is its last step. Until then, the directory
//!   belongs to Kafka and everything can be repeated;
//! * Kafka's metadata log is kept under another name.
//!
//! Source: Kafka's `MetaProperties`, `ProducerStateManager`, `Snapshots`.

use crate::directory_files::clean_shutdown;
use crate::directory_files::properties::{FILE_NAME, MetaProperties};
use crate::import::ADOPTED_FORMAT;
use crate::layout::lock;
use crate::layout::partition_directory;
use crate::layout::partition_directory::{CLUSTER_METADATA, FoundPartition};
use crate::record::{BatchInfo, HEADER_BYTES};
use crate::runtime::Disk;
use crate::types::{BrokerId, ClusterId, LeaderEpoch, TopicId};
use crate::{Error, QuorumStateFile, StoredMetadata, checkpoint, segment};
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

/// Kafka's metadata log after the directory was taken over.
pub(super) const KEPT_METADATA_DIRECTORY: &str = "__cluster_metadata-0.kafka";

/// A data directory of Kafka. [`open_to_change`](KafkaDirectory::open_to_change) locks it for this process.
#[derive(Debug)]
pub struct KafkaDirectory {
    disk: Disk,
    path: PathBuf,
    meta: MetaProperties,
    _lock: Option<lock::DirectoryLock>,
}

impl KafkaDirectory {
    /// Opens a directory without changing anything in it. Another process may be using it.
    ///
    /// # Errors
    /// The directory was not formatted by Kafka, has no metadata log, or was not stopped cleanly.
    pub fn open(path: &Path) -> Result<KafkaDirectory, Error> {
        let cannot_adopt = |why: &str| Error::CannotAdopt { path: path.into(), why: why.into() };
        let meta = MetaProperties::read(&path.join(FILE_NAME))?;
        let meta = meta.ok_or_else(|| cannot_adopt("it has no meta.properties"))?;
        if !meta.is_from_kafka() {
            return Err(cannot_adopt("it already belongs to Klamm"));
        }
        // A node that is only a controller writes no marker, and has nothing to recover.
        let belongs_to_controller = !path.join("recovery-point-offset-checkpoint").exists()
            && partition_directory::partitions(path)?.is_empty();
        if !clean_shutdown::exists(path) && !belongs_to_controller {
            // A broker that uses the directory has removed the marker. It is reported as in use.
            lock::shared(path)?;
            return Err(cannot_adopt(if path.join(KEPT_METADATA_DIRECTORY).exists() {
                "an earlier attempt was interrupted, and something else was started there since. Remove __cluster_metadata-0, \
                     rename __cluster_metadata-0.kafka to that name, then start and stop Apache Kafka there once more"
            } else {
                "its broker was not stopped cleanly. Start and stop Apache Kafka there once more"
            }));
        }
        let directory = KafkaDirectory { disk: Disk::system(), path: path.to_owned(), meta, _lock: None };
        if !directory.metadata_log_directory().is_dir() {
            return Err(cannot_adopt(
                "it has no metadata log. Move __cluster_metadata-0 from metadata.log.dir into it. To undo klamm release, see \
                 docs/operations/migration.md",
            ));
        }
        Ok(directory)
    }

    /// As [`open`](KafkaDirectory::open), but also locks the directory.
    ///
    /// # Errors
    /// As `open`, or another process uses the directory.
    pub fn open_to_change(path: &Path) -> Result<KafkaDirectory, Error> {
        let directory = KafkaDirectory::open(path)?;
        let lock = lock::exclusive(path)?;
        Ok(KafkaDirectory { _lock: Some(lock), ..directory })
    }

    /// The cluster that the directory belongs to.
    pub fn cluster_id(&self) -> &ClusterId {
        &self.meta.cluster_id
    }

    /// The node that the directory belongs to.
    pub fn node_id(&self) -> BrokerId {
        self.meta.node_id
    }

    /// The id of the directory (KIP-858); `None` for directories that are older than that.
    pub fn directory_id(&self) -> Option<TopicId> {
        self.meta.directory_id
    }

    /// The path for a new metadata log, to be created before [`take_over`](KafkaDirectory::take_over). Nothing exists there.
    ///
    /// # Errors
    /// The remains of an earlier attempt cannot be removed.
    pub fn room_for_metadata(&self) -> Result<PathBuf, Error> {
        let directory = self.path.join(format!("{CLUSTER_METADATA}.tmp"));
        if directory.exists() {
            self.disk.remove_folder(&directory).map_err(Error::io("remove", &directory))?;
        }
        Ok(directory)
    }

    /// The partitions that have a directory.
    ///
    /// # Errors
    /// A directory cannot be read.
    pub fn partitions(&self) -> Result<Vec<FoundPartition>, Error> {
        partition_directory::partitions(&self.path)
    }

    /// Checks the first batch of each segment of a partition. Returns why it cannot be read: it is damaged, or has a format before v2,
    /// which only Kafka supports.
    ///
    /// # Errors
    /// The files cannot be read.
    pub fn unreadable(&self, partition: &FoundPartition) -> Result<Option<String>, Error> {
        let names = partition_directory::sorted_names(&partition.path)?;
        let mut bases: Vec<_> = names.iter().filter_map(|name| segment::parse_file_name(name, segment::LOG)).collect();
        bases.sort_unstable();
        for base in bases {
            let path = segment::file_path(&partition.path, base, segment::LOG);
            let mut header = Vec::with_capacity(HEADER_BYTES);
            let file = File::open(&path).map_err(Error::io("open", &path))?;
            file.take(HEADER_BYTES as u64).read_to_end(&mut header).map_err(Error::io("read", &path))?;
            if let Err(malformed) = BatchInfo::parse_header(&header)
                && !header.is_empty()
            {
                return Ok(Some(format!("in the segment at offset {base}: {malformed}")));
            }
        }
        Ok(None)
    }

    /// Kafka's metadata log.
    ///
    /// # Errors
    /// The log is damaged or cannot be read.
    pub fn metadata(&self) -> Result<StoredMetadata, Error> {
        let stored = StoredMetadata::read(&self.metadata_log_directory())?;
        // Kafka was stopped cleanly, so that no crash explains this.
        stored.expect_complete().map(|()| stored)
    }

    /// The controllers in the quorum state: all voters if they are static, otherwise the last leader.
    ///
    /// # Errors
    /// The quorum state cannot be read.
    pub fn last_controllers(&self) -> Result<Vec<BrokerId>, Error> {
        let Some(state) = QuorumStateFile::read(&self.metadata_log_directory())? else { return Ok(Vec::new()) };
        let leader = Some(state.leader_id).filter(|leader| *leader >= 0);
        let voters = state.current_voters.iter().map(|voter| voter.voter_id);
        Ok(voters.chain(leader).map(BrokerId).collect())
    }

    /// The epoch of the last election that the node has seen. It may be above that of its log.
    ///
    /// # Errors
    /// `quorum-state` cannot be read.
    pub fn last_epoch(&self) -> Result<LeaderEpoch, Error> {
        Ok(LeaderEpoch(QuorumStateFile::read(&self.metadata_log_directory())?.map_or(0, |state| state.leader_epoch)))
    }

    /// Assigns the directory to Klamm, with the metadata log at [`room_for_metadata`](KafkaDirectory::room_for_metadata).
    ///
    /// # Errors
    /// A file cannot be renamed or written.
    pub fn take_over(self) -> Result<(), Error> {
        let (metadata, kept) = (self.path.join(CLUSTER_METADATA), self.path.join(KEPT_METADATA_DIRECTORY));
        if kept.exists() {
            // An earlier attempt was interrupted: the directory with the original name is Klamm's.
            if metadata.exists() {
                self.disk.remove_folder(&metadata).map_err(Error::io("remove", &metadata))?;
            }
        } else {
            self.disk.rename(&metadata, &kept).map_err(Error::io("rename", &metadata))?;
            checkpoint::sync_directory(&self.disk, &self.path)?;
        }
        let made = self.path.join(format!("{CLUSTER_METADATA}.tmp"));
        self.disk.rename(&made, &metadata).map_err(Error::io("rename", &made))?;
        checkpoint::sync_directory(&self.disk, &self.path)?;
        self.take_over_as_it_is()
    }

    /// Assigns the directory to Klamm and changes nothing else, for a broker whose metadata is on the controllers.
    ///
    /// # Errors
    /// `meta.properties` cannot be written.
    pub fn take_over_as_it_is(self) -> Result<(), Error> {
        let meta = MetaProperties { format: Some(ADOPTED_FORMAT), ..self.meta };
        meta.write(&self.disk, &self.path.join(FILE_NAME))
    }

    fn metadata_log_directory(&self) -> PathBuf {
        let kept = self.path.join(KEPT_METADATA_DIRECTORY);
        if kept.exists() { kept } else { self.path.join(CLUSTER_METADATA) }
    }
}
