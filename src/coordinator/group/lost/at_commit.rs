//! Checks new commits, and stores with them what the later checks need.
//!
//! Invariant: a consumer that has survived the failure cannot commit its old position again while that is beyond the log end. Once new
//! records have passed it, only the leader epoch in the commit tells it from a position that the consumer has reached since.

use super::{epoch_before_loss, own_partition};
use crate::GroupCoordinator;
use crate::group::schema::CommittedOffset;
use crate::group::shard::{Commit, Groups};
use crate::partition::Partition;
use crate::types::{GroupId, LeaderEpoch, Offset, TopicPartition};
use klamm_base::runtime::logging::warn;
use parking_lot::Mutex;
use std::collections::HashMap;

/// The first offset with an old leader epoch that each group has committed for a partition in this process.
///
/// A later offset proves that the client reads on, and only fills in a wrong epoch. Some always send 0, and their groups must not stand still.
#[derive(Debug, Default)]
pub(crate) struct OldPositions(Mutex<HashMap<(GroupId, TopicPartition), Offset>>);

impl OldPositions {
    fn includes(&self, group: &GroupId, partition: &TopicPartition, offset: Offset) -> bool {
        offset <= *self.0.lock().entry((group.clone(), partition.clone())).or_insert(offset)
    }
}

/// How offsets are committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CommitKind {
    Plain,
    Transactional,
}

impl CommitKind {
    /// Whether a client's epoch alone may lower an offset. Some clients always send 0, and a transaction must not repeat its input.
    fn trusts(self, read_in: Option<LeaderEpoch>) -> bool {
        self == CommitKind::Plain || read_in > Some(LeaderEpoch(0))
    }
}

impl GroupCoordinator {
    /// Prepares the commits of a client for their append.
    pub(crate) fn check_commits(&self, shard: &Groups, group: &GroupId, commits: &mut [Commit], kind: CommitKind) {
        self.check_beyond_end(shard, group, commits, kind);
        self.set_commit_epochs(shard, group, commits, kind);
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
            let log_end = found.positions().log_end.offset;
            let is_beyond_end = committed.offset > log_end;
            let is_in_sync = || {
                let leadership = found.leadership();
                leadership.leader.is_some() && leadership.isr.contains(&self.runtime.partitions().config().node_id)
            };
            if !(is_beyond_end || follows_failure) || !is_in_sync() {
                continue;
            }
            let stored =
                shard.committed_offset(group, topic, *partition).filter(|stored| stored.has_topic_of(committed));
            let Some(survivors_end) = self.survivors_end(group, found, (stored, committed), kind) else {
                committed.was_beyond_end = is_beyond_end;
                continue;
            };
            // The group may have read new records meanwhile.
            let read_end = stored.map(|stored| {
                let end =
                    stored.committed_in.and_then(|then| found.end_of_reads_in(LeaderEpoch(then.0.saturating_add(1))));
                end.map_or(stored.offset, |end| end.min(stored.offset))
            });
            let lowered = read_end.filter(|end| *end <= log_end).map_or(survivors_end, |end| end.max(survivors_end));
            if lowered < committed.offset {
                warn!(
                    %group, %topic, %partition, offset = %committed.offset, log_end = %lowered,
                    "a consumer has committed an offset beyond lost records; lowered it"
                );
                *committed = committed.lowered_to(lowered);
            }
        }
    }

    /// The end of the records that an only replica has kept, if the commit may come from a consumer that has read lost ones.
    fn survivors_end(
        &self,
        group: &GroupId,
        found: &Partition,
        (stored, committed): (Option<&CommittedOffset>, &CommittedOffset),
        kind: CommitKind,
    ) -> Option<Offset> {
        // Each loss begins a leader epoch.
        let (epoch, start) = found.latest_epoch_start().filter(|(epoch, _)| *epoch > LeaderEpoch(0))?;
        if found.leadership().replicas.len() > 1 {
            return None;
        }
        let follows_failure = self.runtime.partitions().has_recent_loss();
        let read_in = committed.leader_epoch;
        if follows_failure
            && kind.trusts(read_in)
            && let Some(end) = read_in.filter(|read_in| *read_in != epoch).and_then(|one| found.end_of_reads_in(one))
        {
            // An earlier process has seen this client read on with a wrong epoch.
            let was_accepted = |stored: &CommittedOffset| {
                stored.leader_epoch == read_in
                    && stored.offset > end
                    && stored.committed_in >= Some(LeaderEpoch(epoch.0 - 1))
            };
            if committed.offset > end
                && !stored.is_some_and(was_accepted)
                && self.old_positions.includes(group, found.topic_partition(), committed.offset)
            {
                return Some(end);
            }
        }
        let is_suspect = follows_failure || read_in.is_some_and(|read_in| read_in < epoch);
        (is_suspect && committed.offset > found.positions().log_end.offset).then_some(start)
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
            // A later epoch can be from another restore.
            committed.was_beyond_end &= committed.leader_epoch <= Some(found.leader_epoch);
            // A consumer that has survived the failure may commit its old position only now.
            if let Some(read_in) = committed.leader_epoch.filter(|read_in| follows_failure && *read_in < current)
                && kind.trusts(Some(read_in))
                && self.old_positions.includes(
                    group,
                    &TopicPartition { topic: topic.clone(), partition: *partition },
                    committed.offset,
                )
            {
                let stored = shard.committed_offset(group, topic, *partition).and_then(|stored| stored.committed_in);
                let stored = stored.filter(|epoch| *epoch <= found.leader_epoch);
                // Some clients always send epoch 0.
                if let Some(epoch) = stored.max(Some(read_in).filter(|epoch| *epoch > LeaderEpoch(0))) {
                    committed.committed_in = Some(epoch);
                    committed.was_beyond_end = false;
                }
            }
        }
    }
}
