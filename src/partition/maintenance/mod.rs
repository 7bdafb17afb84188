//! Background work on the partitions: retention, syncs, checkpoints, deletion of files, expiry of producers.
//!
//! Invariant: each task works on the partitions that are online when it starts. An error in one is logged and does not affect the others.
//!
//! `tasks` schedules the work, on threads that may block. Compaction is in `compaction`.

pub(crate) mod backup_pause;
mod checks;
mod cleanable;
mod compaction;
mod compaction_state;
pub(super) mod flushes;
pub(super) mod max_size;
mod new_settings;
pub(super) mod rounds;
mod tasks;

use super::chores::Chore;
use super::hosted::Partition;
use super::manager::PartitionManager;
use super::visits::Visits;
use crate::runtime::logging::error;
use crate::storage::{self, Log, free_in_steps};
use crate::system::release_free_memory;
use crate::types::{TimestampMs, TopicPartition};
use compaction_state::CompactionState;
use flushes::DueFlushes;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Performs background work on the partitions of this broker.
#[derive(Debug)]
pub struct Maintenance {
    pub(super) partitions: Arc<PartitionManager>,
    pub(super) compaction: CompactionState,
    has_failed_checkpoint: AtomicBool,
}

impl Maintenance {
    /// Creates it for the partitions of a manager.
    pub fn new(partitions: Arc<PartitionManager>) -> Maintenance {
        Maintenance {
            partitions,
            compaction: CompactionState::default(),
            has_failed_checkpoint: AtomicBool::new(false),
        }
    }

    /// The manager of the partitions.
    pub fn partitions(&self) -> &Arc<PartitionManager> {
        &self.partitions
    }

    /// Runs all kinds of retention. Returns whether the disk is full, so that the next round is due soon. Blocks on the disk.
    pub fn apply_retention(&self) -> bool {
        let reserve = &self.partitions.reserve;
        self.delete_old_segments();
        self.limit_size();
        if !reserve.has_shortage() && !reserve.size_limit().refuses_producers() {
            return false;
        }
        self.delete_files(TimestampMs(i64::MAX));
        self.partitions.lacks_space()
    }

    /// Removes the segments that retention no longer keeps. [`delete_due`](Maintenance::delete_due) deletes their files later. Blocks on
    /// the disk.
    pub fn delete_old_segments(&self) {
        let mut has_removed = false;
        for partition in self.partitions.visits(Chore::Retention).partitions {
            let now = self.partitions.clock.settled_for(partition.config().retention.unwrap_or(Duration::MAX));
            let cleanable = self.partitions.cleanable(&partition);
            if cleanable.is_none() && partition.config().retention_bytes.is_some() {
                partition.mark_for(Chore::Retention);
            }
            let removed = partition.delete_old_segments(now, cleanable);
            has_removed |= !matches!(removed, Ok(0));
            match removed.and_then(|_| partition.log().next_removal()) {
                Ok(None) => {}
                Ok(Some(at)) => self.partitions.visit_at(Chore::Retention, &partition, at),
                Err(e) => {
                    log_failure(&partition, &e, "could not delete old segments");
                    partition.mark_for(Chore::Retention);
                }
            }
            if partition.is_retention_blocked() {
                partition.mark_for(Chore::Summary);
            }
        }
        if has_removed {
            self.schedule_deletions();
        }
    }

    /// Deletes the files and directories whose delay has passed, and returns the time until the next ones are due. Blocks on the disk.
    pub fn delete_due(&self) -> Option<Duration> {
        self.delete_files(self.partitions.clock.steady())
    }

    /// The same at any time of the steady clock. Readers need no delay, because they have their files open.
    fn delete_files(&self, now: TimestampMs) -> Option<Duration> {
        let mut next = Vec::new();
        for partition in self.partitions.pending(Chore::Files, |partition| partition.log().has_removed_files()) {
            match partition.log().delete_due(now) {
                Ok(at) => next.extend(at),
                Err(e) => log_failure(&partition, &e, "could not delete a removed file"),
            }
        }
        // Without the lock, because it takes time.
        let due =
            self.partitions.directory.lock().as_ref().map(|directory| directory.removals_due(now)).unwrap_or_default();
        due.iter().for_each(|path| free_in_steps(self.partitions.disk(), path));
        match self.partitions.directory.lock().as_ref().map(|directory| directory.delete_due(now)) {
            Some(Ok(at)) => next.extend(at),
            Some(Err(e)) => error!(error = %e, "could not delete the directory of a removed partition"),
            None => {}
        }
        let wait = |at: &TimestampMs| u64::try_from(at.0.saturating_sub(now.0)).unwrap_or(0);
        next.iter().map(wait).min().map(Duration::from_millis)
    }

    /// Schedules a check for files to delete.
    pub(super) fn schedule_deletions(&self) {
        self.partitions.background.deletions.notify_one();
    }

    /// Waits until a deletion is scheduled for [`delete_due`](Maintenance::delete_due).
    pub async fn deletion_scheduled(&self) {
        self.partitions.background.deletions.notified().await;
    }

    /// Removes the state of producers that were idle for too long.
    pub fn expire_producers(&self) {
        let (now, expiry) = (self.partitions.clock.settled(), self.partitions.config().storage.producer_expiry);
        let mut has_expired = false;
        for partition in self.partitions.visits(Chore::Producers).partitions {
            if partition.log().expire_producers(now, expiry) > 0 {
                has_expired = true;
                [Chore::RecoveryPoint, Chore::Summary].into_iter().for_each(|chore| partition.mark_for(chore));
            }
            if partition.log().has_producers() {
                partition.mark_for(Chore::Producers);
            }
        }
        if has_expired {
            release_free_memory();
        }
    }

    /// Syncs the logs that have changed and advances their recovery points, below which recovery after a crash need not read. Blocks on
    /// the disk.
    pub fn move_recovery_points(&self) {
        let changed = self
            .partitions
            .pending(Chore::RecoveryPoint, |partition| partition.log().has_changed_since_recovery_point());
        let (partitions, only_synced): (Vec<_>, Vec<_>) =
            changed.into_iter().partition(|partition| partition.log().pays_for_snapshot());
        for partition in only_synced.iter().filter(|one| one.log().synced() < one.positions().log_end.offset) {
            partition.mark_for(Chore::Checkpoint);
            partition.sync().unwrap_or_else(|error| log_failure(partition, &error, "could not sync log"));
        }
        let logs: Vec<_> = partitions.iter().map(|partition| &**partition.log()).collect();
        for (partition, synced) in partitions.iter().zip(Log::move_recovery_points_together(&logs)) {
            let moved = match synced {
                Some(position) => partition.finish_move(Ok(position)),
                None => partition.move_recovery_point(),
            };
            if let Err(e) = moved {
                log_failure(partition, &e, "could not sync log");
            }
        }
        if let Some(Err(error)) = self.partitions.background.rounds.as_ref().map(|rounds| rounds.journal.checkpoint()) {
            error!(%error, "could not free the journal");
        }
        self.checkpoint();
    }

    /// Lets the next start see that this process was running now, even if it has written nothing. Blocks on the disk.
    fn record_uptime(&self) {
        let now = self.partitions.clock.settled();
        if let Some(directory) = self.partitions.directory.lock().as_ref().filter(|_| now > TimestampMs(0)) {
            directory.set_last_written(now);
        }
    }

    /// Waits until a checkpoint is due: a large sync has advanced a recovery point, or a broker of a cluster has opened or removed a log.
    pub async fn recovery_points_moved(&self) {
        self.partitions.background.recovery_points.notified().await;
    }

    /// Writes the offsets of the logs that have changed to the checkpoint files. Returns whether that succeeded. Blocks on the disk.
    pub fn checkpoint(&self) -> bool {
        let directory = self.partitions.directory.lock();
        let written = directory.as_ref().map(|directory| {
            // Under the lock, so that no caller returns while another one still has to write its partitions.
            let Visits { partitions, changed } = self.partitions.visits(Chore::Checkpoint);
            let all = || self.partitions.hosted().logs();
            if changed.are_all || self.has_failed_checkpoint.load(Ordering::Relaxed) {
                return directory.checkpoint(&all());
            }
            let logs: Vec<_> = partitions.iter().map(|partition| &**partition.log()).collect();
            directory.checkpoint_changed(&logs, all)
        });
        self.has_failed_checkpoint.store(matches!(written, Some(Err(_))), Ordering::Relaxed);
        if let Some(Err(e)) = &written {
            error!(error = %e, "could not write checkpoint files");
            self.partitions.suspect_directory();
        }
        matches!(written, Some(Ok(())))
    }

    /// How many threads are needed for syncs besides the `started` ones, and when to check again.
    pub fn due_flushes(&self, started: usize) -> DueFlushes {
        self.partitions.background.flushes.due(started)
    }

    /// Waits until a sync is requested.
    pub async fn flush_asked(&self) {
        self.partitions.background.flushes.requested().await;
    }

    /// Syncs partitions until none is due. May run on several threads. Blocks on the disk.
    pub fn flush_due(&self) {
        let flushes = &self.partitions.background.flushes;
        while let Some(partition) = flushes.begin() {
            let since = partition.unsynced_since();
            // The log logs its own failure.
            let is_synced = !partition.log().is_offline() && partition.sync().is_ok();
            flushes.end(partition.clone());
            if is_synced {
                partition.rejoin_rounds();
            } else if partition.log().is_offline() {
                partition.wake_all();
            }
            since.map(|since| self.age(since)).into_iter().for_each(|age| flushes.check_age(age));
            flushes.sync_backlog(|partitions| {
                let logs = partitions.iter().map(|partition| &**partition.log());
                // Each partition handles its result when it leaves the queue.
                Log::flush_together(&Vec::from_iter(logs.filter(|log| log.synced() < log.positions().log_end.offset)));
            });
        }
    }

    /// How long the oldest unsynced record has been waiting; `None` if all records are synced.
    pub fn oldest_unsynced(&self) -> Option<Duration> {
        let unsynced = self.partitions.pending(Chore::Unsynced, |partition| partition.unsynced_since().is_some());
        unsynced.iter().filter_map(|partition| partition.unsynced_since()).min().map(|since| self.age(since))
    }

    fn age(&self, since: TimestampMs) -> Duration {
        let now = self.partitions.clock.steady();
        Duration::from_millis(u64::try_from(now.0.saturating_sub(since.0)).unwrap_or(0))
    }

    /// Requests syncs for partitions whose records have reached the age `flush.ms`. Returns the time until the next check; `None` if no
    /// setting demands one.
    pub fn find_old_records(&self) -> Option<Duration> {
        let now = self.partitions.clock.steady();
        let hosted = self.partitions.hosted();
        let limited = hosted.topics().filter(|topic| topic.has_config(|config| config.flush_age_max.is_some()));
        let due_in = limited
            .flat_map(|topic| topic.online_partitions())
            .filter_map(|partition| partition.sync_if_old(now))
            .min();
        self.partitions.config().storage.flush_check_interval.or(due_in)
    }
}

fn log_failure(partition: &Partition, error: &storage::Error, message: &str) {
    // A truncation or a deletion has replaced the log meanwhile, or it has failed and logged the cause.
    if partition.log().is_offline() {
        return;
    }
    let TopicPartition { topic, partition } = partition.topic_partition();
    error!(%topic, %partition, %error, "{message}");
}
