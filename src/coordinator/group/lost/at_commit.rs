//! Stores with new commits what the later checks need.
//!
//! Invariant: a commit is stored as it was sent, whatever leader epoch it names; some clients always send 0. The one exception is an
//! offset beyond the log end just after a start that may have lost records. It comes from a consumer that has run through the failure.

use super::{epoch_before_loss, own_partition};
use crate::GroupCoordinator;
use crate::group::schema::CommittedOffset;
use crate::group::shard::{Commit, Groups};
use crate::partition::Partition;
use crate::types::{GroupId, LeaderEpoch, Offset};
use klamm_base::runtime::logging::warn;
use std::time::Duration;

/// How long after the start such a consumer is expected: the default of `max.poll.interval.ms`.
const LOWERING_TIME: Duration = Duration::from_secs(300);

impl GroupCoordinator {
    /// Prepares the commits of a client for their append.
    pub(crate) fn prepare_commits(&self, shard: &Groups, group: &GroupId, commits: &mut [Commit]) {
        self.check_beyond_end(shard, group, commits);
        self.set_commit_epochs(commits);
    }

    /// Lowers the commits of consumers that have read lost records, and marks other commits beyond the end of a log as deliberate. Covers
    /// the logs whose replica on this broker is in sync, because it has all records that a consumer can have read.
    fn check_beyond_end(&self, shard: &Groups, group: &GroupId, commits: &mut [Commit]) {
        let partitions = self.runtime.partitions();
        let hosted = partitions.hosted();
        for Commit { topic, partition, committed } in commits {
            let Some(found) = hosted.topic(topic.as_str()).and_then(|topic| topic.partition(*partition).ok()) else {
                continue;
            };
            let is_in_sync = || {
                let leadership = found.leadership();
                leadership.leader.is_some() && leadership.isr.contains(&partitions.config().node_id)
            };
            if committed.offset <= found.positions().log_end.offset || !is_in_sync() {
                continue;
            }
            let follows_loss = partitions.may_have_lost_records() && self.started_at.elapsed() < LOWERING_TIME;
            let stored =
                shard.committed_offset(group, topic, *partition).filter(|stored| stored.has_topic_of(committed));
            match follows_loss.then(|| first_unread(found, stored)).flatten() {
                Some(lowered) => {
                    warn!(
                        %group, %topic, %partition, offset = %committed.offset, log_end = %lowered,
                        "a consumer has committed an offset beyond lost records; lowered it"
                    );
                    *committed = committed.lowered_to(lowered);
                }
                None => committed.was_beyond_end = true,
            }
        }
    }

    /// Gives each commit the leader epoch of its partition.
    fn set_commit_epochs(&self, commits: &mut [Commit]) {
        let image = self.images.load();
        let hosted = self.runtime.partitions();
        let is_single_broker = hosted.config().cluster.is_none();
        for Commit { topic, partition, committed } in commits {
            let Some(found) = own_partition(&image, topic.as_str(), *partition) else { continue };
            if is_single_broker {
                let is_unopened = !hosted.was_cleanly_stopped()
                    && hosted.hosted().topic(topic.as_str()).is_some_and(|topic| topic.has_failed_to_open(*partition));
                // A loss takes it only one epoch, because it is never without a leader.
                let usual = LeaderEpoch(found.leader_epoch.0 - 1);
                committed.committed_in = Some(if is_unopened { epoch_before_loss(found) } else { usual });
            } else {
                // Nothing is read in an epoch without a leader. A later epoch of the client shows that this image is behind.
                let current = LeaderEpoch(found.leader_epoch.0 - i32::from(found.leader.is_none()));
                committed.committed_in = committed.leader_epoch.max(Some(current));
            }
        }
    }
}

/// The first record that a group may not have read, after a loss. `None` if the partition cannot have lost any: it is new, or other
/// replicas or the source of a mirror have its records.
fn first_unread(found: &Partition, stored: Option<&CommittedOffset>) -> Option<Offset> {
    let is_only_copy = found.leadership().replicas.len() == 1 && !found.config().is_read_only();
    // Each loss begins a leader epoch.
    let (_, start) = found.latest_epoch_start().filter(|(epoch, _)| *epoch > LeaderEpoch(0) && is_only_copy)?;
    // The group may have read new records meanwhile.
    let log_end = found.positions().log_end.offset;
    let read_end = stored.filter(|stored| !stored.was_beyond_end && stored.offset <= log_end).map(|stored| {
        let after_commit = stored.committed_in.map(|epoch| LeaderEpoch(epoch.0.saturating_add(1)));
        after_commit.and_then(|epoch| found.end_of_reads_in(epoch)).map_or(stored.offset, |end| end.min(stored.offset))
    });
    Some(read_end.map_or(start, |end| end.max(start)))
}
