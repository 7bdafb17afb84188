//! Syncs a partition, and moves its positions afterwards.
//!
//! Invariants:
//! * a sync runs on a thread that may block, and holds no lock that an append takes;
//! * records that arrive during a sync wait for the next one, which all waiting acknowledgements share;
//! * with a journal, transactions and their coordinator wait for the disk of each replica, and `acks=all` waits for that of a leader
//!   that is alone in the ISR, or whose whole ISR is on its machine (`replicas/machine.rs`);
//! * a failed sync is never retried: the log is offline, and waiting requests get an error. One that could not open its files is.
//!
//! Appends request syncs, and `maintenance` performs them. See `docs/internals/decisions/0009-group-commit.md`.

use super::acknowledgeable::{ALL_SYNCED, SyncNeed};
use super::chores::Chore;
use super::gathering::WaitingRequest;
use super::hosted::Partition;
use super::maintenance::flushes::{Due, FlushState, Flushable};
use crate::config::LogConfig;
use crate::runtime::with_awaited_syncs;
use crate::storage::{self, Appender, Position};
use crate::types::{TRANSACTIONS_TOPIC, TimestampMs};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

impl Partition {
    /// Changes the settings of the log, from the next append on.
    pub(super) fn set_config(self: &Arc<Self>, config: Arc<LogConfig>) {
        let (before, after, sync) = {
            let mut log = self.log.lock();
            let before = log.positions();
            if config.flush_records > log.config().flush_records {
                self.acknowledgeable.require_sync(before.log_end.offset);
            }
            log.set_config(config);
            let sync = self.move_acknowledgeable_end(&log);
            self.advance_high_watermark(&mut log);
            (before, log.positions(), sync)
        };
        self.mark_changed();
        self.notify_progress(&before, &after);
        if sync == SyncNeed::Due {
            self.request_sync();
        }
    }

    /// Syncs the records that were appended since the last sync. Blocks on the disk.
    ///
    /// # Errors
    /// The log is offline now, and the cause was logged; or file descriptors are lacking, and the sync is repeated later.
    pub fn sync(self: &Arc<Self>) -> Result<(), storage::Error> {
        let log_end = self.log.positions().log_end;
        if self.log.synced() >= log_end.offset {
            // The log may have been synced for another reason, such as a checkpoint of the journal.
            self.request_checkpoint_of_sync();
            return self.finish_sync(Ok(log_end));
        }
        let recovery_point = self.log.recovery_point();
        let flushed = match self.awaited_sync() {
            SyncNeed::Due => {
                self.background.rounds.iter().for_each(|rounds| rounds.gathering.wait());
                let flushed = with_awaited_syncs(|| self.log.flush());
                self.background.rounds.iter().for_each(|rounds| rounds.end_awaited_sync());
                flushed
            }
            SyncNeed::NotDue => self.log.flush(),
        };
        if self.log.recovery_point() > recovery_point {
            self.request_checkpoint();
        }
        self.request_checkpoint_of_sync();
        self.finish_sync(flushed)
    }

    /// Counts a request that waits for this partition, if that waits for its disk. Syncs then know how many requests to expect.
    pub fn count_waiting_request(&self) -> Option<WaitingRequest> {
        let rounds = self
            .background
            .rounds
            .as_ref()
            .filter(|_| !self.acknowledgeable.covers(self.positions().log_end.offset))?;
        Some(rounds.gathering.add_request())
    }

    /// Lets recovery tell synced records that the disk has lost from those that a power failure has left unwritten.
    fn request_checkpoint_of_sync(&self) {
        if self.background.rounds.is_some() && self.log.synced() > self.log.recovery_point() {
            self.request_checkpoint();
        }
    }

    pub(super) fn request_checkpoint(&self) {
        self.mark_for(Chore::Checkpoint);
        self.background.recovery_points.notify_one();
    }

    /// As [`sync`](Partition::sync), and advances the recovery point, which the caller must write to its checkpoint file. Blocks on the
    /// disk.
    ///
    /// # Errors
    /// As [`sync`](Partition::sync).
    pub(super) fn move_recovery_point(self: &Arc<Self>) -> Result<(), storage::Error> {
        if !self.log.has_changed_since_recovery_point() {
            return Ok(());
        }
        self.finish_move(self.log.flush_and_move_recovery_point())
    }

    /// Handles the result of a sync that was to move the recovery point.
    pub(super) fn finish_move(
        self: &Arc<Self>,
        flushed: Result<Position, storage::Error>,
    ) -> Result<(), storage::Error> {
        self.mark_for(Chore::Checkpoint);
        self.finish_sync(flushed)
    }

    pub(super) fn finish_sync(
        self: &Arc<Self>,
        flushed: Result<Position, storage::Error>,
    ) -> Result<(), storage::Error> {
        let synced = flushed.map(|position| self.apply_sync(position));
        match &synced {
            Ok(SyncNeed::Due) => self.request_sync(),
            Ok(SyncNeed::NotDue) => {}
            Err(error) if error.can_repeat_sync() => self.background.flushes.request_retry(self),
            Err(_) => self.wake_all(),
        }
        synced.map(drop)
    }

    /// Requests a sync if the oldest unsynced record has reached the age `flush.ms`. Returns the time until the next check; `None` without
    /// this setting.
    pub(super) fn sync_if_old(self: &Arc<Self>, now: TimestampMs) -> Option<Duration> {
        let age_max = self.log.config().flush_age_max?;
        let log_end = self.log.positions().log_end.offset;
        if self.log.journaled() >= log_end {
            return Some(age_max);
        }
        let elapsed = now.0.saturating_sub(self.log.last_sync().0);
        let elapsed = Duration::from_millis(u64::try_from(elapsed).unwrap_or(0));
        if elapsed < age_max {
            return Some(age_max - elapsed);
        }
        self.background.flushes.request(self);
        Some(age_max)
    }

    #[cfg(debug_assertions)]
    pub fn log_in_tests(&self) -> &storage::Log {
        &self.log
    }

    pub(super) fn request_sync(self: &Arc<Self>) {
        match &self.background.rounds {
            // Its end requests the next sync, which can then be a round again.
            Some(_) if self.is_syncing_in_place() => {}
            Some(rounds) if self.log.has_little_to_sync() => rounds.request(self),
            Some(_) | None => self.background.flushes.request(self),
        }
    }

    pub(super) fn request_awaited_sync(self: &Arc<Self>) {
        if self.awaited_sync() == SyncNeed::Due {
            self.request_sync();
        }
    }

    /// Requests the syncs that the rounds have left out during a sync in place.
    pub(super) fn rejoin_rounds(self: &Arc<Self>) {
        if self.background.rounds.is_some() {
            if !self.acknowledgeable.covers(self.log.positions().log_end.offset) {
                self.request_sync();
            }
            if self.unsynced_since().is_some() {
                self.request_background_sync();
            }
        }
    }

    pub(super) fn is_syncing_in_place(&self) -> bool {
        matches!(*self.flush_state().lock(), FlushState::Running(..) | FlushState::Queued((Due::Now, _)))
    }

    /// Requests the first syncs of a log that was opened: the records that recovery has found may not be on disk yet.
    pub(super) fn begin_syncs(self: &Arc<Self>) {
        self.mark_synced(&self.log.lock());
        self.request_awaited_sync();
    }

    /// Whether acknowledgements or readers wait for a sync of the log.
    pub(super) fn awaited_sync(&self) -> SyncNeed {
        let log_end = self.log.positions().log_end.offset;
        if self.acknowledgeable.is_awaiting() {
            return SyncNeed::Due;
        }
        self.acknowledgeable.awaited(log_end, self.log.journaled(), self.log.config().flush_records)
    }

    /// Makes the end of the log readable, unless it must be synced first.
    pub(super) fn move_acknowledgeable_end(&self, log: &Appender<'_>) -> SyncNeed {
        let journaled = self.log.journaled();
        if self.background.rounds.is_some() {
            if log.transactional_end() > journaled {
                self.acknowledgeable.await_sync(log.transactional_end());
            }
            if self.acknowledgeable.acks_all_end() > journaled && self.does_acks_all_wait() {
                self.acknowledgeable.await_sync(self.acknowledgeable.acks_all_end());
            }
        }
        let sync = self.acknowledgeable.appended(log.positions().log_end, journaled, log.config().flush_records);
        if self.acknowledgeable.is_awaiting() { SyncNeed::Due } else { sync }
    }

    fn does_acks_all_wait(&self) -> bool {
        let leadership = self.leadership.load();
        (leadership.is_local && leadership.isr.len() <= 1)
            || self.topic_partition().topic.as_str() == TRANSACTIONS_TOPIC
            || self.background.isr.machine.load().as_ref().is_some_and(|machine| machine.needs_sync(&leadership))
    }

    /// When the oldest unsynced record was appended, by the steady clock; `None` if all records are synced.
    pub(super) fn unsynced_since(&self) -> Option<TimestampMs> {
        Some(self.unsynced_since.load(Ordering::Relaxed)).filter(|since| *since != ALL_SYNCED).map(TimestampMs)
    }

    /// Notes an append. Only for the holder of the append lock.
    #[inline]
    pub(super) fn mark_unsynced(self: &Arc<Self>) {
        if self.unsynced_since().is_none() {
            self.set_unsynced_since(self.log.clock().steady());
        }
    }

    fn set_unsynced_since(self: &Arc<Self>, since: TimestampMs) {
        self.unsynced_since.store(since.0.min(ALL_SYNCED - 1), Ordering::Relaxed);
        self.request_background_sync();
    }

    fn request_background_sync(self: &Arc<Self>) {
        match &self.background.rounds {
            Some(rounds) => rounds.request_in_background(self),
            None => self.background.flushes.request_in_background(self),
        }
    }

    /// Updates the age of the oldest unsynced record. Only for the holder of the append lock.
    fn mark_synced(self: &Arc<Self>, log: &Appender<'_>) {
        if self.log.journaled() >= log.positions().log_end.offset {
            self.unsynced_since.store(ALL_SYNCED, Ordering::Relaxed);
        } else {
            self.set_unsynced_since(self.log.last_sync());
        }
    }

    /// Handles a completed sync up to `position`. Returns whether another one is needed.
    fn apply_sync(self: &Arc<Self>, position: Position) -> SyncNeed {
        let (before, after, sync) = {
            let mut log = self.log.lock();
            let before = log.positions();
            self.acknowledgeable.synced(position);
            if self.is_alone() {
                log.set_high_watermark_at(position);
            }
            let sync = self.move_acknowledgeable_end(&log);
            self.advance_high_watermark(&mut log);
            self.mark_synced(&log);
            (before, log.positions(), sync)
        };
        self.notify_progress(&before, &after);
        // Producers with `acks=1` need not wait for the high watermark.
        self.wake_producers();
        sync
    }
}

#[cfg(test)]
mod tests;
