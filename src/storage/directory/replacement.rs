//! Replaces the metadata log of a node that is not running.
//!
//! Invariants:
//! * the old log is kept, in a directory that ends in `-stray`;
//! * `klamm.replaced-metadata` exists from before that until a start has compared the partitions with the new log. Nothing else shows
//!   whether a topic that the log lacks was deleted.

use super::{DataDirectory, applied};
use crate::directory_files::{clean_shutdown, registration};
use crate::layout::partition_directory;
use crate::layout::partition_directory::{CLUSTER_METADATA, DELETE, FoundPartition, STRAY};
use crate::metadata_log::directory;
use crate::runtime::logging::warn;
use crate::types::{LeaderEpoch, TopicPartition};
use crate::{Error, checkpoint, set_aside};
use std::path::{Path, PathBuf};

const MARK: &str = "klamm.replaced-metadata";

impl DataDirectory {
    /// The directory of the metadata log, as it is configured, or else as the last start has recorded it.
    ///
    /// # Errors
    /// That record cannot be read.
    pub fn metadata_folder(&self) -> Result<PathBuf, Error> {
        let configured = self.metadata_directory.as_ref().map(|directory| Ok(directory.path().to_owned()));
        Ok(configured.unwrap_or_else(|| directory::find(&self.path))?.join(CLUSTER_METADATA))
    }

    /// Creates a directory for a new metadata log, with the files of `source`.
    ///
    /// # Errors
    /// A file cannot be read or written.
    pub fn prepare_metadata(&self, source: Option<&Path>) -> Result<PathBuf, Error> {
        let new = unique_sibling(&self.metadata_folder()?, DELETE);
        self.disk().create_folders(&new).map_err(Error::io("create", &new))?;
        let Some(source) = source else { return Ok(new) };
        for name in partition_directory::sorted_names(source)? {
            checkpoint::replace(self.disk(), &new.join(&name), &checkpoint::read_or_empty(&source.join(name))?)?;
        }
        Ok(new)
    }

    /// Sets the metadata log aside, and puts a [prepared](DataDirectory::prepare_metadata) one in its place.
    ///
    /// # Errors
    /// A directory cannot be renamed.
    pub fn replace_metadata(&self, prepared: &Path) -> Result<(), Error> {
        let (disk, folder) = (self.disk(), self.metadata_folder()?);
        checkpoint::replace(disk, &self.path.join(MARK), b"")?;
        match partition_directory::names(&folder)?.as_deref() {
            None => {}
            Some([]) => disk.remove_folder(&folder).map_err(Error::io("remove", &folder))?,
            Some(_) => {
                let aside = unique_sibling(&folder, STRAY);
                disk.rename(&folder, &aside).map_err(Error::io("rename", &folder))?;
                warn!(path = %aside.display(), "set the damaged metadata log aside");
            }
        }
        disk.rename(prepared, &folder).map_err(Error::io("rename", prepared))?;
        checkpoint::sync_directory(disk, folder.parent().unwrap_or(&self.path))
    }

    /// Removes the positions in the old metadata log that a broker has stored.
    ///
    /// # Errors
    /// A file cannot be removed.
    pub fn remove_metadata_positions(&self) -> Result<(), Error> {
        checkpoint::replace(self.disk(), &self.path.join(MARK), b"")?;
        if self.provenance.is_clean() {
            clean_shutdown::write(self.disk(), &self.path, -1)?;
        }
        checkpoint::remove(self.disk(), &self.path.join(applied::FILE_NAME))
    }

    /// Whether the last process was a broker that could have other nodes.
    pub fn was_in_cluster(&self) -> bool {
        clean_shutdown::broker_epoch(&self.path).is_some() || self.path.join(registration::FILE_NAME).exists()
    }

    /// Whether the metadata may lack topics and partitions of this directory that nobody has deleted.
    pub fn may_have_older_metadata(&self) -> bool {
        self.provenance.copy_kind().is_some() || self.path.join(MARK).exists()
    }

    /// Records that each partition that the metadata lacks has been set aside.
    ///
    /// # Errors
    /// The directory cannot be changed.
    pub fn accept_metadata(&self) -> Result<(), Error> {
        let mark = self.path.join(MARK);
        if mark.exists() { self.sync_removals().and_then(|()| checkpoint::remove(self.disk(), &mark)) } else { Ok(()) }
    }

    /// Whether the broker has created the directory of a partition itself, as far as that is known.
    pub fn was_hosted(&self, partition: &TopicPartition) -> bool {
        self.checkpoints.lock().lines(partition).high_watermark.is_some() || self.shared.created.contains(partition)
    }

    /// Whether the log of a partition has ever been compacted.
    pub fn was_compacted(&self, partition: &TopicPartition) -> bool {
        self.checkpoints.lock().for_partition(partition).cleaned.is_some()
    }

    /// Sets the partitions aside whose last record has a leader epoch that `is_foreign` selects.
    ///
    /// # Errors
    /// A file cannot be read or changed.
    pub fn set_partitions_aside(&self, is_foreign: impl Fn(&FoundPartition, LeaderEpoch) -> bool) -> Result<(), Error> {
        self.import()?;
        self.replay_journal()?;
        for found in self.partitions()? {
            if found.last_epoch()?.is_some_and(|epoch| is_foreign(&found, epoch)) {
                self.rename_stray_partition(&found, Some(LeaderEpoch(i32::MAX)))?;
            }
        }
        self.sync_removals()
    }
}

impl FoundPartition {
    /// The leader epoch of its last intact batch.
    ///
    /// # Errors
    /// A file cannot be read.
    pub fn last_epoch(&self) -> Result<Option<LeaderEpoch>, Error> {
        set_aside::last_epoch(&self.path)
    }
}

fn unique_sibling(folder: &Path, suffix: &str) -> PathBuf {
    folder.with_file_name(format!("{CLUSTER_METADATA}.{}{suffix}", uuid::Uuid::new_v4().simple()))
}
