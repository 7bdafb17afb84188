//! Opens the logs of a data directory.

use super::DataDirectory;
use crate::checkpoint::Offsets;
use crate::cleaner::swap::SWAP;
use crate::config::LogConfig;
use crate::damage::exchange;
use crate::directory_files::checkpoint_files::Lines;
use crate::directory_files::provenance::Provenance;
use crate::layout::LastStop;
use crate::layout::partition_directory;
use crate::log::known_damage;
use crate::log::{Log, LogIdentity, Recovered};
use crate::recovery::{self, LogCheckpoints, Opening};
use crate::runtime::Clock;
use crate::runtime::logging::warn;
use crate::segment::gaps;
use crate::types::{Offset, TopicId, TopicPartition};
use crate::{Error, LogReadError, checksums, segment};
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Which process has last written the files of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Source {
    EarlierProcess,
    /// It has truncated or prepared them. A new log begins at `start`, if that is given.
    ThisProcess {
        start: Option<Offset>,
    },
}

impl DataDirectory {
    /// Opens the log of a partition: recovers an existing one, or creates it.
    ///
    /// # Errors
    /// The directory belongs to another topic id, its files are damaged, or it cannot be accessed.
    pub fn open_log(
        &self,
        topic_partition: &TopicPartition,
        topic_id: TopicId,
        config: impl Into<Arc<LogConfig>>,
        clock: &Clock,
    ) -> Result<Log, Error> {
        let last_stop = self.last_stop_of(topic_partition);
        let lacks_recovery_point = !self.checkpoints.lock().has_recovery_points;
        let opened = self.recover_log(topic_partition, topic_id, config.into(), clock, Source::EarlierProcess);
        match &opened {
            Ok(log) => {
                self.failed.lock().mark_opened(topic_partition);
                let unconfirmed_end = match last_stop {
                    LastStop::Clean => self.checkpoints.lock().lines(topic_partition).unconfirmed,
                    LastStop::Killed | LastStop::Lost => Some(log.positions().log_end.offset),
                };
                log.set_unconfirmed_end(unconfirmed_end.unwrap_or(Offset::ZERO));
            }
            // On a full disk, the log gets no mark of its own, and `klamm.boot` would store a clean stop as a power failure.
            Err(Error::SegmentsMissing { .. }) => self.failed.lock().mark_failed(topic_partition, LastStop::Killed),
            // The next start would read a recovery point of 0, and truncate the log at the damage.
            Err(error) if error.is_damage() && lacks_recovery_point => {
                self.failed.lock().mark_failed(topic_partition, LastStop::Killed)
            }
            Err(_) => self.mark_failed(topic_partition),
        }
        opened
    }

    /// As [`open_log`](DataDirectory::open_log), but a new log gets its directory with its first record.
    ///
    /// # Errors
    /// As `open_log`.
    pub fn open_log_lazily(
        &self,
        name: &TopicPartition,
        topic_id: TopicId,
        config: Arc<LogConfig>,
        clock: &Clock,
    ) -> Result<Log, Error> {
        let directory = self.path.join(name.to_string());
        let is_known = self.found_ids.lock().contains_key(name);
        if is_known || !directory.symlink_metadata().is_err_and(|error| error.kind() == ErrorKind::NotFound) {
            return self.open_log(name, topic_id, config, clock);
        }
        let journal = &self.journal;
        journal.expect_log((topic_id, name.partition));
        self.warn_about_missing_directory(name);
        self.release_from_journal(name, topic_id)
            .and_then(|()| self.checkpoints.lock().remove_durably(self.disk(), name, &self.path))
            .and_then(|()| self.shared.created.remove(self.disk(), name))
            .and_then(|()| journal.set_aside_unplaced(name, topic_id, Offset::ZERO))
            .inspect_err(|_| self.mark_failed(name))?;
        self.failed.lock().mark_opened(name);
        let identity = LogIdentity { topic_partition: name.clone(), topic_id, directory };
        Ok(Log::without_files(identity, config, clock.clone(), self.shared.clone(), self.journal.clone()))
    }

    /// Marks a partition whose log cannot be used: its files and checkpoints stay as they are.
    pub fn mark_failed(&self, topic_partition: &TopicPartition) {
        let last_stop = self.last_stop_of(topic_partition);
        self.failed.lock().mark_failed(topic_partition, last_stop);
    }

    pub(super) fn last_stop_of(&self, topic_partition: &TopicPartition) -> LastStop {
        self.failed.lock().last_stop_of(topic_partition).unwrap_or(self.provenance().last_stop())
    }

    pub(super) fn is_live_copy(&self) -> bool {
        self.boot.lock().as_ref().is_some_and(|boot| boot.may_be_live_copy(self.boot_id.as_deref()))
    }

    /// Whether a log that no kill explains may be on a volume that has failed. That takes no segment which a checkpoint has covered.
    fn may_be_remounted(&self, opening: &Opening<'_>) -> bool {
        opening.last_stop == LastStop::Killed
            && self.failed.lock().last_stop_of(opening.topic_partition).is_none()
            && !self.has_opened_logs.load(Ordering::Relaxed)
            && opening.has_segments()
    }

    /// Warns if the checkpoints list records of a partition that has no directory, and that this process has not removed.
    fn warn_about_missing_directory(&self, topic_partition: &TopicPartition) {
        let checkpoints = self.checkpoints.lock();
        if let Some(offset) = checkpoints.lines(topic_partition).high_watermark
            && offset > Offset::ZERO
            && !checkpoints.removed.contains(topic_partition)
        {
            warn!(
                topic = %topic_partition.topic,
                partition = %topic_partition.partition,
                %offset,
                "the directory of this partition is missing, so its log starts empty"
            );
        }
    }

    /// Keeps the proof that records were on disk until their logs have opened, which may take further starts.
    pub(super) fn save_synced_ends(&self, ends: &Offsets) -> Result<(), Error> {
        let mut checkpoints = self.checkpoints.lock();
        let lines = Vec::from_iter(ends.iter().map(|(name, end)| {
            let before = checkpoints.lines(name);
            (name, Lines { synced_end: before.synced_end.max(Some(*end)), ..before })
        }));
        match checkpoints.change(self.disk(), &self.path, &lines) {
            // A start must not need space. Recovery then sets the records behind a hole aside.
            Err(error) if error.is_disk_full() => Ok(()),
            other => other,
        }
    }

    /// Opens a log, or creates it.
    pub(super) fn recover_log(
        &self,
        topic_partition: &TopicPartition,
        topic_id: TopicId,
        config: Arc<LogConfig>,
        clock: &Clock,
        source: Source,
    ) -> Result<Log, Error> {
        let (last_stop, start) = match source {
            Source::EarlierProcess => (self.last_stop_of(topic_partition), None),
            Source::ThisProcess { start } => (LastStop::Killed, start),
        };
        let journal = &self.journal;
        journal.expect_log((topic_id, topic_partition.partition));
        self.release_from_journal(topic_partition, topic_id)?;
        let directory = self.path.join(topic_partition.to_string());
        let identity = LogIdentity { topic_partition: topic_partition.clone(), topic_id, directory };
        let listed = partition_directory::names(&identity.directory)?;
        let is_new = listed.is_none();
        if is_new && start.is_none() {
            self.warn_about_missing_directory(topic_partition);
        }
        self.prepare_directory(&identity, is_new)?;
        let names = exchange::resume(self.disk(), &identity.directory, listed.unwrap_or_default())?;
        if source == Source::EarlierProcess && !is_new {
            self.save_end_without_segments(&identity, &names)?;
        }
        let (mut checkpoints, undated_end, has_foreign_points) = {
            let files = self.checkpoints.lock();
            (files.for_partition(topic_partition), files.lines(topic_partition).undated_end, files.has_foreign_points)
        };
        if start.is_some() {
            (checkpoints.log_start, checkpoints.recovery_point) = (start, start);
        }
        self.check_gaps_file(&identity.directory, &names, last_stop, &mut checkpoints)?;
        let was_closed = self.failed.lock().closed.contains(topic_partition);
        // Another program may not have synced before its commits. A live copy can have a marker that is newer than the bytes before it.
        let are_commits_proof = self.shared.tuning.syncs_before_commits
            && !(config.is_read_only() || has_foreign_points || self.is_live_copy());
        let opening = Opening {
            disk: self.disk(),
            topic_partition,
            directory: &identity.directory,
            names: &names,
            config: &config,
            last_stop,
            has_current_epochs: self.has_current_epochs || was_closed,
            are_commits_proof,
            checkpoints,
            checked_bytes: &self.checked_bytes,
        };
        let recovered = self.recover_files(opening, source)?;
        let log = Log::new(identity, config, clock.clone(), self.shared.clone(), self.journal.clone(), recovered);
        log.set_undated_end(undated_end.unwrap_or(Offset::ZERO));
        restore_transactions_and_gaps(&log, checkpoints.cleaned)?;
        if is_new {
            log.sync_state.record_new_directory();
        } else if last_stop != LastStop::Clean {
            resume_after_crash(&log, source, checkpoints.recovery_point)?;
        }
        finish_opening(&log, &names, checkpoints.high_watermark)?;
        journal.set_aside_unplaced(topic_partition, topic_id, log.log_start().max(log.first_base_offset()))?;
        Ok(log)
    }

    /// Creates the directory of a log if it `is_new`, and makes sure that it has the topic id.
    fn prepare_directory(&self, identity: &LogIdentity, is_new: bool) -> Result<(), Error> {
        let (disk, LogIdentity { topic_partition, topic_id, directory }) = (self.disk(), identity);
        if is_new {
            // The checkpoints may still have lines of an earlier topic with this name.
            self.checkpoints.lock().remove_durably(disk, topic_partition, &self.path)?;
            disk.create_folder(directory).map_err(Error::io("create", directory))?;
        } else {
            // A removal may have failed to rename the directory.
            self.checkpoints.lock().removed.remove(topic_partition);
        }
        let found_id = self.found_ids.lock().remove(topic_partition).filter(|_| !is_new);
        let found_id = if found_id.is_some() { found_id } else { partition_directory::known_topic_id(directory)? };
        match found_id {
            None => partition_directory::write_topic_id(disk, directory, *topic_id),
            Some(found) if found == *topic_id => Ok(()),
            Some(found) if partition_directory::means(found, *topic_id) => {
                warn!(path = %directory.display(), "correcting a damaged topic id");
                partition_directory::write_topic_id(disk, directory, *topic_id)
            }
            Some(found) => Err(Error::OtherTopic { path: directory.clone(), found, expected: *topic_id }),
        }
    }

    /// Recovery gives a log without segments an empty one, which the next start could not tell from a log without records.
    fn save_end_without_segments(&self, identity: &LogIdentity, names: &[String]) -> Result<(), Error> {
        if !names.iter().any(|name| segment::parse_file_name(name, segment::LOG).is_some() || name.ends_with(SWAP))
            && let Some(end) = recovery::epochs::end_by_epochs(&identity.directory)
        {
            self.save_synced_ends(&Offsets::from([(identity.topic_partition.clone(), end)]))?;
        }
        Ok(())
    }

    /// Takes a list of gaps as the proof of compaction, and removes those that cannot be used.
    fn check_gaps_file(
        &self,
        directory: &Path,
        names: &[String],
        last_stop: LastStop,
        checkpoints: &mut LogCheckpoints,
    ) -> Result<(), Error> {
        if names.iter().any(|name| name == gaps::FILE_NAME) {
            checkpoints.mark_compacted();
            if self.provenance == Provenance::Copy && last_stop == LastStop::Lost {
                // It may have been copied in another round of the cleaner than the segments.
                gaps::remove(self.disk(), directory)?;
            }
        }
        Ok(())
    }

    /// Runs recovery, a second time if a copy or a failed volume explains the damage that it finds.
    fn recover_files(&self, opening: Opening<'_>, source: Source) -> Result<Recovered, Error> {
        let TopicPartition { topic, partition } = opening.topic_partition;
        let is_unclean_copy = self.provenance == Provenance::Copy && opening.last_stop == LastStop::Lost;
        match recovery::recover(opening) {
            Err(Error::Damaged { what, .. }) if is_unclean_copy => {
                warn!(%topic, %partition, error = what, "copied files do not match the checkpoints; checking the whole log");
                recovery::recover(opening.without_checkpoints())
            }
            Err(Error::Damaged { what, .. }) if source == Source::EarlierProcess && self.may_be_remounted(&opening) => {
                let recovered = recovery::recover(opening.after_lost_writes())?;
                if !self.has_lost_writes.swap(true, Ordering::Relaxed) {
                    // The checkpoints may cover lost records, as those of another boot do.
                    *self.boot.lock() = None;
                    warn!(
                        %topic, %partition, error = what,
                        "unsynced writes are missing, as after a failure of the volume; recovering as after a power failure"
                    );
                }
                Ok(recovered)
            }
            other => other,
        }
    }
}

fn restore_transactions_and_gaps(log: &Log, cleaned: Option<Offset>) -> Result<(), Error> {
    log.lock().restore_open_transactions().map_err(|error| match error {
        LogReadError::Failed(error) => error,
        LogReadError::OutOfRange { .. } | LogReadError::Offline => {
            unreachable!("the transactions are in the log, which was just opened")
        }
    })?;
    if let Some(cleaned) = cleaned {
        log.set_cleaned(cleaned);
        gaps::Gaps::restore(&log.shared.disk, &log.directory(), cleaned, &log.segments.load())?;
    }
    Ok(())
}

/// Notes what may be only in the page cache. `recovery_point` is from the checkpoints.
fn resume_after_crash(log: &Log, source: Source, recovery_point: Option<Offset>) -> Result<(), Error> {
    log.sync_state.record_new_directory();
    // An empty segment can have a snapshot that no recovery point has covered.
    let log_end = log.positions().log_end;
    let is_proven = log.recovery_point() >= log_end.offset && log.active_start() < log_end.offset;
    if source == Source::EarlierProcess && !is_proven {
        log.sync_state.set_unproven_end(Some(log_end.bytes));
    }
    if recovery_point.is_some() {
        return Ok(());
    }
    // The whole log was checked, and missing offsets were accepted. With a recovery point, the next start can do better.
    match log.flush_and_move_recovery_point() {
        Ok(_) | Err(Error::NoSpaceToSync(_)) => Ok(()),
        Err(error) => Err(error),
    }
}

/// Restores the high watermark, and does what the `names` of the log's files call for.
fn finish_opening(log: &Log, names: &[String], high_watermark: Option<Offset>) -> Result<(), Error> {
    let has_file = names.iter().any(|name| name == checksums::FILE_NAME);
    if log.recovery_point() > Offset::ZERO && (!has_file || log.has_empty_checksums()) {
        // The log may stay idle, so that its recovery point never moves.
        match log.save_checksums(log.recovery_point()) {
            Err(error) if error.is_disk_full() => {}
            other => other?,
        }
    }
    if let Some(high_watermark) = high_watermark
        && let Err(error) = log.lock().set_high_watermark(high_watermark)
    {
        let TopicPartition { topic, partition } = log.topic_partition();
        warn!(%topic, %partition, %error, "could not restore the high watermark");
    }
    if names.iter().any(|name| name.ends_with(SWAP)) {
        log.complete_indexes();
    }
    if names.iter().any(|name| name == known_damage::FILE_NAME) {
        log.restore_damage()?;
    }
    Ok(())
}
