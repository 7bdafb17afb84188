//! Makes a deletion of records (DeleteRecords) survive crashes and elections.
//!
//! Invariants:
//! * a replica syncs the records below its log start before it saves the log start, so that a power failure leaves no log that ends below
//!   its start;
//! * a follower's fetch reports only a log start that it has saved;
//! * a deletion is acknowledged when every replica that can be elected has reported it. Other replicas join the ISR only after that;
//! * without a leader, a replica repeats the deletions of the others, because it may be elected for its longer log.
//!
//! Source: `DelayedDeleteRecords`, `Partition.lowWatermarkIfLeader` (KIP-107). Kafka does not wait for the disk.
//!
//! After an unclean election, deleted records return if no replica that has applied the deletion runs, or if the leader
//! epochs of the elected replica cannot prove that its records are the deleted ones.

use super::chores::Chore;
use super::hosted::{Partition, Unacknowledged};
use super::manager::PartitionManager;
use super::replicas::follower_state::Follower;
#[cfg(debug_assertions)]
use crate::runtime::simulation::{PlantedFault, has_planted};
use crate::runtime::timeout_at;
use crate::storage::{self, LogReadError};
use crate::types::{LeaderEpoch, Offset};
use std::time::Duration;
use tokio::time::Instant;

/// How soon a waiting deletion continues after a follower outside the ISR has stopped fetching.
const RECHECK_INTERVAL: Duration = Duration::from_secs(1);

impl Partition {
    /// Whether a crash would undo a requested deletion.
    pub fn has_unsaved_log_start(&self) -> bool {
        self.log().saved_log_start() < self.requested_start()
    }

    /// Deletes the records below the requested `start` of another replica, whose log ends in `last_epoch`. Blocks on the disk.
    ///
    /// Two logs with records of one epoch are equal up to its end in either. Any other records may have replaced the deleted ones after an
    /// unclean election, so they stay.
    ///
    /// # Errors
    /// The log cannot be read or written.
    pub fn repeat_deletion(&self, start: Offset, last_epoch: LeaderEpoch) -> Result<(), LogReadError> {
        // In an internal topic, the records that replace the deleted ones may be missing here.
        if self.topic_partition().topic.is_internal() {
            return Ok(());
        }
        let log = self.log();
        let Some((_, epoch_end)) = log.end_offset_for_epoch(last_epoch) else { return Ok(()) };
        let start = start.min(epoch_end);
        if start <= log.log_start() || log.epoch_at(Offset(epoch_end.0 - 1)) != Some(last_epoch) {
            return Ok(());
        }
        // Only committed records are deleted.
        log.lock().set_high_watermark(start)?;
        let advanced = log.advance_log_start(start);
        self.mark_changed();
        advanced.map(drop)
    }

    /// Waits until the followers have saved this log start offset. The leader must have [saved](PartitionManager::save_log_starts) it.
    ///
    /// # Errors
    /// [`Unacknowledged`].
    pub async fn wait_until_deleted(&self, log_start: Offset, deadline: Instant) -> Result<(), Unacknowledged> {
        let deleted = async {
            loop {
                let moved = self.may_be_acknowledged.notified();
                if self.commit_deletion(log_start)? {
                    return Ok(());
                }
                let _ = tokio::time::timeout(RECHECK_INTERVAL, moved).await;
            }
        };
        timeout_at(deadline, deleted).await.unwrap_or(Err(Unacknowledged::TimedOut))
    }

    /// Whether a deletion can be acknowledged. If so, followers need this log start offset to join the ISR from now on.
    pub(super) fn commit_deletion(&self, log_start: Offset) -> Result<bool, Unacknowledged> {
        // First, because the maximal ISR grows under this lock.
        let mut followers = self.followers().lock();
        let leadership = self.leadership();
        if !leadership.is_local {
            return Err(Unacknowledged::NotLeader);
        }
        if self.log().is_offline() || self.log().saved_log_start() < log_start {
            return Err(Unacknowledged::Offline);
        }
        #[cfg(debug_assertions)]
        if has_planted(PlantedFault::DeletesOnLeaderOnly) {
            return Ok(true);
        }
        let criteria = self.background.isr.criteria();
        // Below `min.insync.replicas`, replicas that have left the ISR can be elected (KIP-966).
        let needs_all = !self.has_min_insync_replicas(&leadership);
        let is_awaited = |follower: &&Follower| {
            let is_alive = criteria.is_eligible(follower.fetcher) && follower.has_fetched_within(criteria.lag_max);
            needs_all || is_alive || leadership.maximal_isr.contains(&follower.fetcher.id)
        };
        let is_deleted = followers.known.iter().filter(is_awaited).all(|follower| follower.start >= log_start);
        if is_deleted {
            followers.required_start = followers.required_start.max(log_start);
        }
        Ok(is_deleted)
    }
}

impl PartitionManager {
    /// Writes all log start offsets that have moved to their checkpoint file. Blocks on the disk.
    ///
    /// # Errors
    /// The file could not be written.
    pub fn save_log_starts(&self) -> Result<(), storage::Error> {
        let mut moved = Vec::new();
        for partition in self.pending(Chore::LogStarts, Partition::has_unsaved_log_start) {
            let start = partition.requested_start();
            // In an internal topic, later records replace the deleted ones.
            let needs_sync = partition.log().synced() < start || partition.topic_partition().topic.is_internal();
            // A log that fails logs the cause itself.
            if !needs_sync || partition.sync().is_ok() {
                moved.push((partition, start));
            }
        }
        if moved.is_empty() {
            return Ok(());
        }
        let directory = self.directory.lock();
        let Some(directory) = &*directory else { return Ok(()) };
        // Meanwhile, a log may have been replaced, or another thread may have saved a later offset.
        let logs = moved.iter().map(|(partition, start)| (&**partition.log(), *start));
        let logs: Vec<_> = logs.filter(|(log, start)| !log.is_offline() && log.saved_log_start() < *start).collect();
        directory.save_log_starts(&logs).inspect_err(|_| self.suspect_directory())
    }
}
