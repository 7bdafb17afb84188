//! Removes partitions from the data directory: their directories are renamed at once, and deleted later or kept.

use super::DataDirectory;
use crate::layout::partition_directory;
use crate::layout::partition_directory::{DELETE, FoundPartition, METADATA};
use crate::log::Log;
use crate::runtime::Disk;
use crate::runtime::logging::{info, warn};
use crate::set_aside::{SetAside, SetAsideKind, confirm_deleted, keep_topic_name, suffix_for};
use crate::system;
use crate::types::{LeaderEpoch, Offset, TimestampMs, TopicId, TopicPartition};
use crate::{Error, checkpoint};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

/// The cleaner or a sync may still create a few files in the directory of a removed log.
const MOVES_MAX: usize = 10;
const RETRY_MS: i64 = 5000;

impl DataDirectory {
    /// Removes a log: it goes offline, and its directory is renamed. [`delete_due`](DataDirectory::delete_due) deletes the directory after
    /// `file.delete.delay.ms`.
    ///
    /// # Errors
    /// The directory cannot be renamed.
    pub fn remove_log(&self, log: &Log) -> Result<(), Error> {
        let renamed = self.rename_log(log, DELETE)?;
        self.journal.abandon_log((log.topic_id(), log.topic_partition().partition));
        if log.lock().state().has_directory {
            self.removals.push(log.deletion_time(), renamed);
        }
        Ok(())
    }

    /// Takes a log offline, and gives its directory a name with this suffix. Returns the new path.
    pub(super) fn rename_log(&self, log: &Log, suffix: &str) -> Result<PathBuf, Error> {
        let _removals = log.segments.lock_removals();
        let mut appender = log.lock();
        log.retire();
        // An open file keeps its disk space, and on Windows its folder.
        log.segments.load().iter().for_each(|segment| self.shared.files.remove(segment.key));
        let renamed = if appender.state().has_directory {
            self.rename(&log.directory(), log.topic_partition(), suffix)?
        } else {
            self.unique_path(log.topic_partition(), suffix)
        };
        log.set_directory(&renamed);
        drop(appender);
        log.erase_from_journal(Offset(i64::MAX));
        self.checkpoints.lock().removed.insert(log.topic_partition().clone());
        Ok(renamed)
    }

    /// As [`remove_log`](DataDirectory::remove_log), for a partition whose log could not be opened. There is no delay, because it has no
    /// readers. A directory of another topic stays.
    ///
    /// # Errors
    /// The directory cannot be read or renamed.
    pub fn remove_failed_partition(&self, topic_partition: &TopicPartition, topic_id: TopicId) -> Result<(), Error> {
        if let Some(directory) = self.take_failed_directory(topic_partition, topic_id)? {
            self.removals.push(TimestampMs(i64::MIN), self.rename(&directory, topic_partition, DELETE)?);
        }
        Ok(())
    }

    /// Takes a log offline, and keeps its files in a directory that ends in `-stray`. Returns the path of that directory. Its name
    /// shows whether the log ends before the partition's `unclean_epoch`.
    ///
    /// # Errors
    /// The directory cannot be renamed.
    pub fn keep_as_stray(&self, log: &Log, unclean_epoch: Option<LeaderEpoch>) -> Result<PathBuf, Error> {
        if let Err(error) = log.check_online().and_then(|()| complete_files(log)) {
            log.take_offline(&error);
            self.journal.save_failed_log(log.topic_partition(), log.topic_id())?;
            self.keep_log_start(log.topic_partition(), &log.directory());
        }
        self.rename_log(log, suffix_for(&log.directory(), unclean_epoch, partition_directory::PENDING))
    }

    /// As [`keep_as_stray`](DataDirectory::keep_as_stray), for a partition whose log could not be opened; `None` if it has no records.
    ///
    /// # Errors
    /// The directory cannot be read or renamed.
    pub fn keep_failed_as_stray(
        &self,
        topic_partition: &TopicPartition,
        topic_id: TopicId,
        unclean_epoch: Option<LeaderEpoch>,
    ) -> Result<Option<PathBuf>, Error> {
        self.journal.save_failed_log(topic_partition, topic_id)?;
        let Some(directory) = self.take_failed_directory(topic_partition, topic_id)? else { return Ok(None) };
        let names = partition_directory::names(&directory)?.unwrap_or_default();
        let is_empty = |name: &String| directory.join(name).metadata().is_ok_and(|file| file.len() == 0);
        if names.iter().filter(|name| name.contains(".log")).all(is_empty) {
            return self.remove_failed_partition(topic_partition, topic_id).map(|()| None);
        }
        self.keep_log_start(topic_partition, &directory);
        self.rename(&directory, topic_partition, suffix_for(&directory, unclean_epoch, partition_directory::PENDING))
            .map(Some)
    }

    fn keep_log_start(&self, name: &TopicPartition, directory: &Path) {
        let start = self.checkpoints.lock().lines(name).log_start;
        if let Some(Err(error)) = start.map(|start| confirm_deleted(self.disk(), directory, start)) {
            warn!(%error, "could not keep the log start of a replica that is set aside; a put-back can return deleted records");
        }
    }

    /// Ends the failure of a partition. Returns its directory, unless there is none or it belongs to another topic.
    fn take_failed_directory(
        &self,
        topic_partition: &TopicPartition,
        topic_id: TopicId,
    ) -> Result<Option<PathBuf>, Error> {
        self.failed.lock().remove(topic_partition);
        self.journal.abandon_log((topic_id, topic_partition.partition));
        self.checkpoints.lock().removed.insert(topic_partition.clone());
        let directory = self.path.join(topic_partition.to_string());
        let is_own = directory.exists()
            && partition_directory::known_topic_id(&directory)?
                .is_none_or(|found| partition_directory::means(found, topic_id));
        Ok(is_own.then_some(directory))
    }

    /// Makes the removal of logs durable. Until then, a power cut may bring their directories back as strays.
    ///
    /// # Errors
    /// The directory cannot be synced.
    pub fn sync_removals(&self) -> Result<(), Error> {
        checkpoint::sync_directory(&self.shared.disk, &self.path)
    }

    /// Renames the directory of a partition that does not belong here so that it ends in `-stray`. As in Kafka, it is kept, because a removal could not be undone.
    ///
    /// # Errors
    /// The directory cannot be renamed.
    pub fn rename_stray_partition(
        &self,
        found: &FoundPartition,
        unclean_epoch: Option<LeaderEpoch>,
    ) -> Result<(), Error> {
        let TopicPartition { topic, partition } = &found.topic_partition;
        self.keep_log_start(&found.topic_partition, &found.path);
        let renamed = self.rename(
            &found.path,
            &found.topic_partition,
            suffix_for(&found.path, unclean_epoch, partition_directory::STRAY),
        )?;
        warn!(
            %topic, %partition, path = %renamed.display(),
            "renamed the directory of a partition that the metadata does not assign to this broker. See `klamm cluster set-aside`"
        );
        Ok(())
    }

    /// Removes the directory of a partition whose topic was deleted while the broker was stopped.
    ///
    /// # Errors
    /// The directory cannot be renamed.
    pub fn remove_deleted_partition(&self, found: &FoundPartition) -> Result<(), Error> {
        let TopicPartition { topic, partition } = &found.topic_partition;
        self.removals.push(TimestampMs(i64::MIN), self.rename(&found.path, &found.topic_partition, DELETE)?);
        info!(%topic, %partition, "topic was deleted while this broker was stopped; deleting the local replica");
        Ok(())
    }

    /// Removes the spare replicas that were set aside, if their topic `is_deleted`.
    ///
    /// # Errors
    /// A directory cannot be read or renamed.
    pub fn remove_deleted_spares(&self, is_deleted: impl Fn(TopicId) -> bool) -> Result<(), Error> {
        for aside in SetAside::directories(&self.path)? {
            if aside.kind == SetAsideKind::Spare && aside.topic_id().is_some_and(&is_deleted) {
                let (path, renamed) = (self.path.join(&aside.name), self.unique_path(&aside.partition, DELETE));
                self.disk().rename(&path, &renamed).map_err(Error::io("rename", &path))?;
                self.removals.push(TimestampMs(i64::MIN), renamed);
                info!(path = aside.name, "topic was deleted; deleting its replica that was set aside");
            }
        }
        Ok(())
    }

    /// The directories that [`delete_due`](DataDirectory::delete_due) would delete at this time of the
    /// [steady clock](crate::runtime::Clock::steady).
    pub fn removals_due(&self, now: TimestampMs) -> Vec<PathBuf> {
        self.removals.due(now)
    }

    /// Deletes the renamed directories that are due by the [steady clock](crate::runtime::Clock::steady). Returns when the next one will be.
    /// Blocks.
    ///
    /// # Errors
    /// A directory cannot be deleted. The others are.
    pub fn delete_due(&self, now: TimestampMs) -> Result<Option<TimestampMs>, Error> {
        let (due, mut next) = self.removals.take_due(now);
        let mut result = Ok(());
        for path in due {
            match delete_directory(self.disk(), &path) {
                // On Windows, a file may keep its name until its last reader has closed it.
                Err(error) if error.kind() == ErrorKind::DirectoryNotEmpty => {
                    let again = TimestampMs(now.0.saturating_add(RETRY_MS));
                    self.removals.push(again, path);
                    next = Some(next.map_or(again, |next| next.min(again)));
                }
                other => result = other.map_err(Error::io("remove", &path)).and(result),
            }
        }
        result.map(|()| next)
    }

    pub(super) fn remove_leftovers(&self) -> Result<(), Error> {
        for path in partition_directory::deleted(&self.path)? {
            info!(path = %path.display(), "removing the directory of a deleted partition");
            delete_directory(self.disk(), &path).map_err(Error::io("remove", &path))?;
        }
        Ok(())
    }

    /// Renames a directory to a [unique name](Self::unique_path). Not synced, because that would take 3 ms for each partition of a topic.
    fn rename(&self, directory: &Path, topic_partition: &TopicPartition, suffix: &str) -> Result<PathBuf, Error> {
        if suffix != DELETE {
            keep_topic_name(self.disk(), directory, &topic_partition.topic)?;
        }
        self.found_ids.lock().remove(topic_partition);
        let renamed = self.unique_path(topic_partition, suffix);
        match self.disk().rename(directory, &renamed) {
            Err(error) if system::may_mean_open_files(&error) => {
                self.disk().create_folder(&renamed).map_err(Error::io("rename", directory))?;
                // After a failure, the log stays whole if its files can return.
                let undo = |_: &Error| _ = move_files(self.disk(), &renamed, directory);
                move_files(self.disk(), directory, &renamed).inspect_err(undo)?;
            }
            other => other.map_err(Error::io("rename", directory))?,
        }
        Ok(renamed)
    }

    /// A path with a [unique name](partition_directory::unique_name).
    pub(super) fn unique_path(&self, topic_partition: &TopicPartition, suffix: &str) -> PathBuf {
        self.path.join(partition_directory::unique_name(topic_partition, suffix))
    }
}

/// Deletes the directory of a removed partition. Of a symbolic link, only the link is deleted: a copy of the data directory may share its
/// target.
fn delete_directory(disk: &Disk, path: &Path) -> io::Result<()> {
    if !path.is_symlink() {
        return disk.remove_folder(path);
    }
    let target = path.canonicalize();
    disk.remove_file(path)?;
    if let Ok(target) = target {
        warn!(
            path = %target.display(),
            "removed the symbolic link of a deleted partition, and kept its files. Delete them unless another data directory uses them"
        );
    }
    Ok(())
}

/// Windows renames no directory while a reader has one of its files open, but it moves such files. The records go first, from the newest,
/// and the topic id last: a crash leaves a shorter log of the same topic.
fn move_files(disk: &Disk, from: &Path, to: &Path) -> Result<(), Error> {
    for _ in 0..MOVES_MAX {
        let mut names = partition_directory::names(from)?.unwrap_or_default();
        if names.is_empty() {
            return disk.remove_folder(from).map_err(Error::io("remove", from));
        }
        names.sort_by_cached_key(|name| (name.ends_with(".log"), name != METADATA, name.clone()));
        for name in names.iter().rev() {
            match disk.rename(&from.join(name), &to.join(name)) {
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                other => other.map_err(Error::io("move", &from.join(name)))?,
            }
        }
    }
    Err(Error::io("move", from)(ErrorKind::DirectoryNotEmpty.into()))
}

/// Syncs the segments, without the preallocated zeros that Kafka's tools report as damage, and the checksums.
pub(super) fn complete_files(log: &Log) -> Result<(), Error> {
    log.lock().close_active()?;
    log.flush_and_move_recovery_point().map(drop)
}
