//! The leader's side of replication: it serves the fetches of followers and advances the high watermark.
//!
//! Invariants:
//! * a fetch from an offset acknowledges all records before it, unless the follower's log diverges;
//! * the high watermark is the smallest log end offset in the maximal ISR. It also waits for caught-up followers that may join the
//!   ISR: a follower joins when it reaches the high watermark, which would otherwise move away from it with each append.
//!
//! Source: `Partition.maybeIncrementLeaderHW`, `Replica`.

use super::follower_state::{Fetcher, Follower, Proposal};
use super::full_copy::FULL_COPY_PAUSE_MAX;
use super::link_faults;
use crate::ReadError;
use crate::chores::Chore;
use crate::hosted::{Partition, Read, ReadOutcome};
use crate::leadership::Leadership;
use crate::runtime::logging::warn;
#[cfg(debug_assertions)]
use crate::runtime::simulation::{PlantedFault, has_planted};
use crate::storage::{self, Bound, Position};
use crate::types::{BrokerId, LeaderEpoch, Offset, TopicPartition};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// A follower outside the ISR that pauses for longer is not about to join it.
const JOINING_PAUSE_MAX: Duration = Duration::from_secs(5);

impl Partition {
    /// Reads whole batches for a follower, and stores how far it has copied the log.
    ///
    /// # Errors
    /// [`ReadError`]; `UnknownEpoch` if the metadata here does not list the broker as a replica: the broker may have newer metadata.
    /// As in Kafka, a fetch without a leader epoch gets `NotLeader` instead.
    pub fn read_for_follower(
        self: &Arc<Self>,
        read: &Read,
        fetcher: Fetcher,
        log_start: Offset,
    ) -> Result<ReadOutcome, ReadError> {
        if self.disk().is_stuck() {
            // The fetch needs the append lock.
            return Err(ReadError::NotLeader);
        }
        self.check_follower_epoch(read, fetcher.id);
        let mut found = self
            .read(read)
            .map_err(|error| if matches!(error, ReadError::Tiered) { self.send_to_bucket() } else { error })?;
        if let ReadOutcome::Records(records) = &mut found {
            if self.is_tiered_for_follower(read.from) && !self.leadership().maximal_isr.contains(&fetcher.id) {
                return Err(self.send_to_bucket());
            }
            let log_end = records.positions.log_end.offset;
            // Old versions of Fetch have no log start offset.
            if !self.handle_fetch(fetcher, log_start.max(Offset::ZERO)..read.from, log_end, read.current_epoch) {
                return Err(if read.current_epoch.is_some() { ReadError::UnknownEpoch } else { ReadError::NotLeader });
            }
            // This fetch may have advanced the high watermark, and with it the last stable offset.
            let after = self.positions();
            records.positions.high_watermark = after.high_watermark;
            records.positions.last_stable = after.last_stable;
        }
        Ok(found)
    }

    /// Handles a fetch: the follower has the offsets `has`, and the local log ended at `log_end` when it was read. Returns `false` if the
    /// broker is not a replica, or the leader `epoch` has ended during the read: the follower may have truncated its log since.
    fn handle_fetch(
        self: &Arc<Self>,
        fetcher: Fetcher,
        has: Range<Offset>,
        log_end: Offset,
        epoch: Option<LeaderEpoch>,
    ) -> bool {
        let from = has.end;
        let now = Instant::now();
        let (before, after, may_join, has_deleted) = {
            let mut log = self.log().lock();
            let before = log.positions();
            let leadership = self.leadership();
            if epoch.is_some_and(|epoch| epoch != leadership.epoch) {
                return false;
            }
            let mut followers = self.followers().lock();
            let has_proposal = !matches!(followers.proposal, Proposal::None);
            let is_current = from.0 >= followers.epoch_start && has.start >= followers.required_start;
            let Some(follower) = followers.find(fetcher.id) else { return false };
            if from >= log_end {
                follower.caught_up = Some(now);
            } else if let Some((at, end)) = follower.last
                && from >= end
            {
                follower.caught_up = follower.caught_up.max(Some(at));
                follower.end_idle_time(&self.background.isr.fetches);
            }
            follower.is_idle = from >= log_end && leadership.isr.contains(&fetcher.id);
            (follower.last, follower.fetcher) = (Some((now, log_end)), fetcher);
            let has_deleted = has.start > follower.start;
            (follower.start, follower.end) = (has.start, Some(from));
            let has_committed = from >= before.high_watermark.offset;
            let may_join = has_committed && is_current && !has_proposal && !leadership.isr.contains(&fetcher.id);
            follower.may_join = may_join;
            follower.is_copying_all =
                !has_committed && (follower.is_copying_all || from <= has.start.max(before.log_start));
            drop(followers);
            self.advance_high_watermark(&mut log);
            (before, log.positions(), may_join, has_deleted)
        };
        if from < log_end && !self.marks.has(Chore::Isr) {
            self.mark_for(Chore::Isr);
        }
        if has_deleted {
            self.wake_producers();
        }
        self.notify_progress(&before, &after);
        if may_join {
            self.background.isr.push(self);
        }
        true
    }

    /// Whether the fetches of a follower that has all records still matter: only they let it join the ISR, or end the wait of the high
    /// watermark for another one that was about to join.
    pub fn needs_fetches_of(&self, follower: BrokerId) -> bool {
        let leadership = self.leadership();
        let has_uncommitted = || {
            let positions = self.positions();
            positions.high_watermark.offset < positions.log_end.offset
        };
        !leadership.isr.contains(&follower) || (leadership.isr.len() < leadership.replicas.len() && has_uncommitted())
    }

    /// The followers in the ISR that have the offset `from`, the most complete one first (`ReplicaView.comparator`). A consumer can read
    /// from them. Other followers may never catch up.
    pub fn followers_with(&self, from: Offset) -> Vec<BrokerId> {
        let leadership = self.leadership();
        let followers = self.followers().lock();
        let has_offset = |follower: &&Follower| {
            leadership.isr.contains(&follower.fetcher.id)
                && follower.start <= from
                && follower.end.is_some_and(|end| end >= from)
        };
        let mut found: Vec<_> = followers.known.iter().filter(has_offset).collect();
        found.sort_by_key(|follower| std::cmp::Reverse((follower.end, follower.caught_up, follower.fetcher.id)));
        found.into_iter().map(|follower| follower.fetcher.id).collect()
    }

    /// The smallest log end offset of the followers that copy the whole log. They need the tombstones and markers after it.
    pub(crate) fn full_copy_end(&self) -> Option<Offset> {
        let followers = self.followers().lock();
        let is_copying =
            |follower: &&Follower| follower.is_copying_all && follower.has_fetched_within(FULL_COPY_PAUSE_MAX);
        followers.known.iter().filter(is_copying).filter_map(|follower| follower.end).min()
    }

    /// Advances the high watermark to the smallest log end offset of the replicas that it waits for (`Partition.maybeIncrementLeaderHW`).
    pub(crate) fn advance_by_followers(&self, log: &mut storage::Appender<'_>, own: Position) {
        let leadership = self.leadership();
        if self.role_in(&leadership).lasting_epoch().is_none() || !self.has_min_insync_replicas(&leadership) {
            return;
        }
        let is_about_to_join = |follower: &Follower| {
            let criteria = self.background.isr.criteria();
            follower.was_caught_up_within(criteria.lag_max)
                && follower.has_fetched_within(JOINING_PAUSE_MAX)
                && criteria.is_eligible(follower.fetcher)
                && self.admits(follower.fetcher.id, &leadership)
        };
        let common = self.followers().lock().common_end(own.offset, &leadership.maximal_isr, is_about_to_join);
        let Some(common) = common else { return };
        #[cfg(debug_assertions)]
        debug_assert!(
            has_planted(PlantedFault::CommitsWithOneFollower)
                || leadership.maximal_isr.iter().filter(|id| Some(**id) != leadership.leader).all(|id| {
                    self.followers().lock().known.iter().any(|one| one.fetcher.id == *id && one.end >= Some(common))
                })
                || common <= log.positions().high_watermark.offset,
            "a member of the ISR lacks records below {common}: {:?}",
            self.followers()
        );
        if common == own.offset {
            log.set_high_watermark_at(own);
        } else if let Err(error) = log.set_high_watermark(common) {
            let TopicPartition { topic, partition } = self.topic_partition();
            warn!(%topic, %partition, offset = %common, %error, "could not advance the high watermark");
        }
    }

    /// Advances the high watermark after a change of the replicas that it waits for.
    pub(crate) fn recheck_high_watermark(&self) {
        let (before, after) = {
            let mut log = self.log().lock();
            let before = log.positions();
            self.advance_high_watermark(&mut log);
            (before, log.positions())
        };
        self.notify_progress(&before, &after);
    }

    /// Whether the high watermark is still that of the previous leader. Consumers may already have read further (KIP-207).
    pub(crate) fn is_end_unknown(&self, up_to: Bound) -> bool {
        up_to != Bound::LogEnd
            && self.leadership().replicas.len() > 1
            && self.positions().high_watermark.offset.0 < self.followers().lock().epoch_start
    }

    /// Whether the ISR has `min.insync.replicas`, without which no record is committed (KIP-966).
    pub(crate) fn has_min_insync_replicas(&self, leadership: &Leadership) -> bool {
        leadership.isr.len() >= self.required_in_sync(leadership)
    }

    /// `min.insync.replicas`, but at most the number of replicas.
    pub(super) fn required_in_sync(&self, leadership: &Leadership) -> usize {
        (self.log().config().insync_replicas_min as usize).min(leadership.replicas.len())
    }

    /// Whether the link to a follower lets it join the ISR.
    pub(super) fn admits(&self, follower: BrokerId, leadership: &Leadership) -> bool {
        let faults = self.background.isr.link_faults.load();
        link_faults::admits(&faults, follower, leadership, self.required_in_sync(leadership))
    }
}

#[cfg(test)]
mod tests;
