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
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, timeout};

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);
/// After a power failure, leaders are elected one after the other. A partition that stays offline must not hold up a group's others.
const LEADERS_RETURN_WITHIN: Duration = Duration::from_secs(10);

impl GroupCoordinator {
    /// Lowers the offsets, each with its topic and partition, that lie beyond records which all replicas have lost.
    ///
    /// # Errors
    /// This broker has returned from a power failure, and a leader has not yet.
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
            lacks_leader |= ends.len() < epochs.len();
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
        // The record of an offset with an expiry time has no room for the epoch.
        for Commit { topic, partition, committed } in
            commits.iter_mut().filter(|one| one.committed.expires_at.is_none())
        {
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
