//! Keeps a group in a cluster from skipping the records that reuse the offsets of lost ones.
//!
//! If all replicas of a partition lose power, it spends a leader epoch without a leader, and the next epoch begins where the surviving
//! records end. Each commit therefore stores the partition's epoch. Two epochs later, its offset is returned only up to the end that the
//! leader reports for the epoch in between.
//!
//! Invariants:
//! * nothing is written, so the result does not depend on who is first: the producers, the coordinator or another failure;
//! * an ordinary failover takes one epoch. So it lowers no offset, even one that was committed before its metadata arrived here.

use super::lost_offsets::CommitKind;
use super::schema::CommittedOffset;
use super::shard::{Commit, Groups};
use crate::client::Router;
use crate::client::admin::Admin;
use crate::config::Mirrored;
use crate::types::{GroupId, LeaderEpoch, Offset, PartitionIndex, TopicPartition};
use crate::{GroupCoordinator, GroupError, Unavailable};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;
use tokio::time::{Instant, timeout};

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);
/// After a power failure, leaders are elected one after the other. A partition that stays offline must not hold up a group's others.
const LEADERS_RETURN_WITHIN: Duration = Duration::from_secs(10);

type PartitionName = (String, i32);

/// The partitions whose leaders have not reported the end of an epoch, from the first to the latest attempt.
#[derive(Debug, Default)]
pub(super) struct SilentLeaders(Mutex<BTreeMap<PartitionName, Range<Instant>>>);

impl SilentLeaders {
    /// Records an attempt. Returns whether a leader that is silent may still return, or be replaced.
    fn are_awaited<'a>(
        &self,
        silent: impl Iterator<Item = PartitionName>,
        responded: impl Iterator<Item = &'a PartitionName>,
    ) -> bool {
        let now = Instant::now();
        let mut attempts = self.0.lock();
        attempts.retain(|_, times| now < times.end + LEADERS_RETURN_WITHIN);
        responded.for_each(|partition| _ = attempts.remove(partition));
        let mut are_awaited = false;
        for partition in silent {
            let times = attempts.entry(partition).or_insert(now..now);
            times.end = now;
            are_awaited |= now < times.start + LEADERS_RETURN_WITHIN;
        }
        are_awaited
    }
}

impl GroupCoordinator {
    /// Lowers the offsets, each with its topic and partition, that lie beyond records which all replicas have lost.
    ///
    /// # Errors
    /// A leader does not respond; or this broker has returned from a power failure, and a leader has not yet.
    pub async fn lower_to_surviving_records(
        &self,
        router: &Router,
        offsets: Vec<(&str, PartitionIndex, &mut CommittedOffset)>,
    ) -> Result<(), GroupError> {
        let image = self.images.load_full();
        let mut epochs = BTreeMap::new();
        let mut lacks_leader = false;
        for (topic, index, committed) in &offsets {
            let partition = image.topic(topic).and_then(|topic| topic.partition(*index));
            let Some((partition, epoch)) = partition.zip(committed.committed_in) else { continue };
            let next_epoch = epoch.0.saturating_add(1);
            if partition.leader.is_none() {
                lacks_leader = true;
            } else if partition.leader_epoch.0 > next_epoch && !committed.was_beyond_end {
                epochs.insert(((*topic).to_owned(), index.0), next_epoch);
            }
        }
        if !epochs.is_empty() {
            let admin = Admin::new(router.with_timeout(RESPONSE_TIMEOUT));
            let ends = timeout(RESPONSE_TIMEOUT * 2, admin.epoch_ends(&epochs)).await;
            let ends = ends.ok().and_then(Result::ok).unwrap_or_default();
            if self
                .silent_leaders
                .are_awaited(epochs.into_keys().filter(|partition| !ends.contains_key(partition)), ends.keys())
            {
                return Err(Unavailable::Loading.into());
            }
            for (topic, index, committed) in offsets {
                if let Some(end) = ends.get(&(topic.to_owned(), index.0)).filter(|end| **end < committed.offset.0) {
                    *committed = committed.lowered_to(Offset(*end));
                }
            }
        }
        let must_wait = lacks_leader
            && self.runtime.partitions().may_have_lost_records()
            && self.lacks_leader_since.get_or_init(Instant::now).elapsed() < LEADERS_RETURN_WITHIN;
        if must_wait { Err(Unavailable::Loading.into()) } else { Ok(()) }
    }

    /// Gives each commit the leader epoch of its partition. An only broker [lowers offsets at its start](super::lost_offsets) instead.
    pub(super) fn set_commit_epochs(&self, shard: &Groups, group: &GroupId, commits: &mut [Commit], kind: CommitKind) {
        let image = self.images.load();
        if image.brokers.len() < 2 {
            return;
        }
        let follows_failure = self.runtime.partitions().may_have_lost_records();
        for Commit { topic, partition, committed } in commits {
            // A mirror's log has the epochs of its source, and gets lost records again.
            let own = image
                .topic(topic.as_str())
                .filter(|topic| Mirrored::from_configs(&topic.configs).is_none_or(|one| !one.is_read_only()));
            let Some(found) = own.and_then(|topic| topic.partition(*partition)) else { continue };
            // Nothing is read in an epoch without a leader.
            let current = LeaderEpoch(found.leader_epoch.0 - i32::from(found.leader.is_none()));
            committed.committed_in = committed.leader_epoch.max(Some(current));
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
                // Some clients always send epoch 0.
                if let Some(epoch) = stored.max(Some(read_in).filter(|epoch| *epoch > LeaderEpoch(0))) {
                    committed.committed_in = Some(epoch);
                    committed.was_beyond_end = false;
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::iter::{empty, once};

    #[tokio::test(start_paused = true)]
    async fn each_silence_of_a_leader_is_awaited_for_a_limited_time() {
        let leaders = SilentLeaders::default();
        let partition = ("orders".to_owned(), 0);
        for _ in 0..2 {
            for is_awaited in [true, true, false] {
                assert_eq!(leaders.are_awaited(once(partition.clone()), empty()), is_awaited);
                tokio::time::advance(LEADERS_RETURN_WITHIN / 2).await;
            }
            assert!(!leaders.are_awaited(empty(), once(&partition)));
        }
    }
}
