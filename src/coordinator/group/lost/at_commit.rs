//! Checks new commits, and stores with them what the later checks need.
//!
//! Invariant: a consumer that has survived the failure cannot commit its old position again while that is beyond the log end. Once new
//! records have passed it, only the leader epoch in the commit tells it from a position that the consumer has reached since.

use super::{epoch_before_loss, own_partition};
use crate::group::schema::CommittedOffset;
use crate::group::shard::{Commit, Groups};
use crate::partition::Partition;
use crate::types::{GroupId, LeaderEpoch, Offset, OffsetAndEpoch};
use crate::{GroupCoordinator, Unavailable};
use klamm_base::runtime::logging::warn;

/// How offsets are committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CommitKind {
    Plain,
    Transactional,
}

impl CommitKind {
    /// Whether a client's epoch alone may lower an offset. Some clients always send 0, and a transaction must not repeat its input.
    fn trusts(self, read_in: LeaderEpoch) -> bool {
        read_in.0 >= i32::from(self == CommitKind::Transactional)
    }
}

impl CommittedOffset {
    /// Whether this commit with an old leader epoch is at most the group's first one with that epoch.
    ///
    /// A later offset proves that the client reads on, and only fills in a wrong epoch. Its group must not stand still.
    fn keeps_old_position(&mut self, epoch: LeaderEpoch, stored: Option<&CommittedOffset>) -> bool {
        let first = stored.and_then(|stored| stored.old_position.clone()).filter(|first| first.epoch == epoch);
        let first = first.unwrap_or_else(|| Box::new(OffsetAndEpoch { offset: self.offset, epoch }));
        self.offset <= self.old_position.insert(first).offset
    }
}

impl GroupCoordinator {
    /// Prepares the commits of a client for their append.
    pub(crate) fn check_commits(
        &self,
        shard: &Groups,
        group: &GroupId,
        commits: &mut [Commit],
        kind: CommitKind,
    ) -> Result<(), Unavailable> {
        self.refuse_other_restores(group, commits)?;
        self.check_beyond_end(shard, group, commits, kind);
        self.set_commit_epochs(shard, group, commits, kind);
        Ok(())
    }

    /// Refuses positions that have no place in this history. Clients retry, so it does no harm if only this broker's metadata is behind.
    fn refuse_other_restores(&self, group: &GroupId, commits: &[Commit]) -> Result<(), Unavailable> {
        if !self.runtime.partitions().has_recent_loss() {
            return Ok(());
        }
        let image = self.images.load();
        let is_foreign = |Commit { topic, partition, committed }: &&Commit| {
            let known = own_partition(&image, topic.as_str(), *partition).zip(committed.leader_epoch);
            known.is_some_and(|(found, read_in)| read_in.is_from_other_restore(found.leader_epoch))
        };
        let Some(Commit { topic, partition, .. }) = commits.iter().find(is_foreign) else { return Ok(()) };
        if self.may_warn_of_loss() {
            warn!(
                %group, %topic, %partition,
                "refused a commit with an unknown leader epoch; restart the consumer if it has run through a restore"
            );
        }
        Err(Unavailable::Loading)
    }

    /// Lowers the commits of consumers that have read lost records, and marks other commits beyond the end of a log as deliberate. Covers
    /// the logs whose replica on this broker is in sync, because it has all records that a consumer can have read.
    fn check_beyond_end(&self, shard: &Groups, group: &GroupId, commits: &mut [Commit], kind: CommitKind) {
        let hosted = self.runtime.partitions().hosted();
        let follows_failure = self.runtime.partitions().has_recent_loss();
        for Commit { topic, partition, committed } in commits {
            let Some(found) = hosted.topic(topic.as_str()).and_then(|topic| topic.partition(*partition).ok()) else {
                continue;
            };
            let is_beyond_end = committed.offset > found.positions().log_end.offset;
            let is_in_sync = || {
                let leadership = found.leadership();
                leadership.leader.is_some() && leadership.isr.contains(&self.runtime.partitions().config().node_id)
            };
            if !(is_beyond_end || follows_failure) || !is_in_sync() {
                continue;
            }
            let stored =
                shard.committed_offset(group, topic, *partition).filter(|stored| stored.has_topic_of(committed));
            match self.safe_offset(found, stored, committed, kind) {
                Some(lowered) if lowered < committed.offset => {
                    warn!(
                        %group, %topic, %partition, offset = %committed.offset, log_end = %lowered,
                        "a consumer has committed an offset beyond lost records; lowered it"
                    );
                    *committed = committed.lowered_to(lowered);
                }
                Some(_) | None => committed.was_beyond_end = is_beyond_end,
            }
        }
    }

    /// How far a group has read an only replica, if the commit may come from a consumer that has read lost records.
    fn safe_offset(
        &self,
        found: &Partition,
        stored: Option<&CommittedOffset>,
        committed: &mut CommittedOffset,
        kind: CommitKind,
    ) -> Option<Offset> {
        // Each loss begins a leader epoch.
        let can_have_lost = |(epoch, _): &_| *epoch > LeaderEpoch(0) && found.leadership().replicas.len() == 1;
        let (epoch, start) = found.latest_epoch_start().filter(can_have_lost)?;
        let (follows_failure, log_end) =
            (self.runtime.partitions().has_recent_loss(), found.positions().log_end.offset);
        let old_epoch = committed.leader_epoch.filter(|read_in| *read_in < epoch);
        let trusted = old_epoch.filter(|read_in| follows_failure && kind.trusts(*read_in));
        let stored_in_end =
            stored.and_then(|stored| found.end_of_reads_in(LeaderEpoch(stored.committed_in?.0.saturating_add(1))));
        let read_in_end = trusted.and_then(|read_in| found.end_of_reads_in(read_in));
        let survivors_end = read_in_end.or(stored_in_end).map_or(start, |end| end.min(start));
        let is_old =
            committed.offset > survivors_end && trusted.is_some_and(|one| committed.keeps_old_position(one, stored));
        if !(is_old || (committed.offset > log_end && (follows_failure || old_epoch.is_some()))) {
            return None;
        }
        // The group may have read new records meanwhile.
        let read_end =
            stored.filter(|stored| !stored.was_beyond_end && stored.offset <= log_end).map(|stored| stored.offset);
        Some(read_end.map_or(survivors_end, |end| end.min(stored_in_end.unwrap_or(end)).max(survivors_end)))
    }

    /// Gives each commit the leader epoch of its partition.
    fn set_commit_epochs(&self, shard: &Groups, group: &GroupId, commits: &mut [Commit], kind: CommitKind) {
        let image = self.images.load();
        let is_single_broker = self.runtime.partitions().config().cluster.is_none();
        let follows_failure = self.runtime.partitions().has_recent_loss();
        for Commit { topic, partition, committed } in commits {
            let Some(found) = own_partition(&image, topic.as_str(), *partition) else { continue };
            if is_single_broker {
                let hosted = self.runtime.partitions();
                let is_unopened = !hosted.was_cleanly_stopped()
                    && hosted.hosted().topic(topic.as_str()).is_some_and(|topic| topic.has_failed_to_open(*partition));
                // A loss takes it only one epoch, because it is never without a leader.
                let usual = LeaderEpoch(found.leader_epoch.0 - 1);
                committed.committed_in = Some(if is_unopened { epoch_before_loss(found) } else { usual });
                continue;
            }
            // Nothing is read in an epoch without a leader.
            let current = LeaderEpoch(found.leader_epoch.0 - i32::from(found.leader.is_none()));
            committed.committed_in = committed.leader_epoch.max(Some(current));
            // A consumer that has survived the failure may commit its old position only now.
            let stored = || shard.committed_offset(group, topic, *partition);
            if let Some(read_in) = committed.leader_epoch.filter(|read_in| follows_failure && *read_in < current)
                && kind.trusts(read_in)
                && committed.keeps_old_position(read_in, stored())
            {
                let stored = stored().and_then(|stored| stored.committed_in);
                // Some clients always send epoch 0. But after a restore, it is likely the true one.
                let is_credible = read_in > LeaderEpoch(0) || current >= LeaderEpoch::FIRST_AFTER_RESTORE;
                if let Some(epoch) = stored.max(is_credible.then_some(read_in)) {
                    committed.committed_in = Some(epoch);
                    committed.was_beyond_end = false;
                }
            }
        }
    }
}
