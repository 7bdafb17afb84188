//! Truncates the logs of followers so that they match their leaders'.
//!
//! Invariant: a truncation applies only in the leader epoch whose leader has asked for it.
//!
//! Source: `LogManager.truncateTo`, `LogManager.truncateFullyAndStartAt`.

use crate::hosted::Partition;
use crate::hosted_topics::{HostedPartition, HostedTopic, HostedTopics};
use crate::manager::PartitionManager;
use crate::metadata::{PartitionRegistration, Topic, UNCLEAN_ELECTION};
use crate::opening::offline;
use crate::runtime::logging::{info, warn};
use crate::storage::{self, DataDirectory, Log, Seed, Truncated, Truncation};
use crate::types::{LeaderEpoch, Offset, TopicId, TopicPartition};
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// A truncation that the response of a leader calls for.
#[derive(Clone, Debug)]
pub struct FollowerTruncation {
    /// The follower.
    pub partition: Arc<Partition>,
    /// The leader epoch of its fetch.
    pub epoch: LeaderEpoch,
    /// What to remove.
    pub truncation: Truncation,
}

impl PartitionManager {
    /// Truncates the logs of followers, and replaces their partitions by ones with the new logs. Skips those that were replaced before, or
    /// have another leader epoch. Returns the partitions whose logs could not be changed and are still online. Blocks on the disk.
    pub fn truncate_followers(&self, truncations: &[FollowerTruncation]) -> Vec<(Arc<Partition>, storage::Error)> {
        self.replace_logs(truncations, |directory, logs| directory.truncate_logs(logs, &self.clock))
    }

    /// Lets a follower or an empty leader continue after the records in the bucket, unless it has them by now. Blocks on the disk.
    pub fn seed_replica(
        &self,
        partition: Arc<Partition>,
        epoch: LeaderEpoch,
        seed: &Seed,
    ) -> Result<(), storage::Error> {
        let one = FollowerTruncation { partition, epoch, truncation: Truncation::FullyAndStartAt(seed.offsets.end) };
        let failed = self.replace_logs(std::slice::from_ref(&one), |directory, logs| {
            let is_due = !logs.is_empty() && one.partition.log().retire_if_shorter(seed.offsets.end);
            is_due.then(|| directory.replace_by_seed(logs[0].0, seed, &self.clock)).into_iter().collect()
        });
        // The fetchers look up their partitions again.
        self.applied.send_modify(|_| {});
        failed.into_iter().try_for_each(|(_, error)| Err(error))
    }

    fn replace_logs(
        &self,
        truncations: &[FollowerTruncation],
        change: impl FnOnce(&DataDirectory, &[(&Log, Truncation)]) -> Vec<Result<Truncated, storage::Error>>,
    ) -> Vec<(Arc<Partition>, storage::Error)> {
        let directory = self.directory.lock();
        let Some(directory) = &*directory else { return Vec::new() };
        let before = self.hosted.load_full();
        let current: Vec<_> = truncations.iter().filter(|one| one.is_current()).collect();
        for one in &current {
            one.announce();
            // If this replica is still in the ISR, its leader was elected cleanly and has all committed records.
            if !one.partition.leadership().isr.contains(&self.local) {
                one.partition.log().distrust_high_watermark();
            }
        }
        let logs: Vec<(&Log, Truncation)> =
            current.iter().map(|one| (&**one.partition.log(), self.classify(one, &before))).collect();
        let mut changed: HashMap<TopicId, Vec<HostedPartition>> = HashMap::new();
        let (mut unchanged, mut has_failed) = (Vec::new(), false);
        for (one, result) in current.iter().zip(change(directory, &logs)) {
            let partition = &one.partition;
            let result = match result {
                Err(error) if !partition.log().is_offline() => {
                    unchanged.push((partition.clone(), error));
                    continue;
                }
                other => other,
            };
            // Consumers that wait here fetch again, from the new partition.
            partition.deactivate();
            let name = partition.topic_partition();
            let topic = before.topic_by_id(partition.topic_id()).expect("the log of a deleted topic is offline");
            let position = usize::try_from(name.partition.0).expect("a hosted partition has a valid index");
            let replaced =
                result.and_then(|truncated| self.replace(partition, &topic.metadata.partitions[position], truncated));
            let hosted = replaced.map(HostedPartition::Online).unwrap_or_else(|error| {
                directory.mark_failed(name);
                has_failed = true;
                offline(name, &error)
            });
            changed.entry(topic.id).or_insert_with(|| topic.partitions.clone())[position] = hosted;
        }
        let replaced = changed.into_iter().filter_map(|(id, partitions)| {
            Some(HostedTopic::new(before.topic_by_id(id)?.metadata.clone(), partitions, self.versions.next()))
        });
        self.store_hosted(before.with(&Vec::from_iter(replaced)));
        self.background.deletions.notify_one();
        if has_failed || !unchanged.is_empty() {
            self.log_health.send_replace(());
        }
        unchanged
    }

    /// The number of offsets that truncations and reassignments have set aside since the start.
    pub fn set_aside_count(&self) -> u64 {
        self.set_aside.get()
    }

    /// Decides where an emptied log starts, and detects an ordinary failover.
    fn classify(&self, one: &FollowerTruncation, hosted: &HostedTopics) -> Truncation {
        let topic = hosted.topic_by_id(one.partition.topic_id());
        if let Truncation::FullyAndStartAt(leader_start) = one.truncation
            && topic.is_some_and(|topic| may_be_last_copy(&one.partition, &topic.metadata, leader_start))
        {
            return Truncation::To { end: Offset::ZERO, leader_start };
        }
        let Truncation::To { end, leader_start } = one.truncation else { return one.truncation };
        let leader_start = one.partition.start_after_truncation(end, leader_start);
        if topic.is_some_and(|topic| self.were_elections_clean(one, &topic.metadata, end)) {
            Truncation::AfterFailover { end, leader_start }
        } else {
            Truncation::To { end, leader_start }
        }
    }

    /// Whether each leader since the record at `offset` was written has had all committed records.
    fn were_elections_clean(&self, one: &FollowerTruncation, topic: &Topic, offset: Offset) -> bool {
        let written = one.partition.log().epoch_at(offset);
        // The epochs of copied records say nothing about the elections here.
        let is_copied = one.partition.config().is_read_only();
        if self.has_unclean_epochs.load(Ordering::Relaxed) && !is_copied {
            let index = one.partition.topic_partition().partition;
            let unclean = topic.partition(index).and_then(|partition| partition.placement.unclean_epoch);
            return written.is_some_and(|written| written < one.epoch) && unclean <= written;
        }
        // Before an unclean election, a partition has an epoch without a leader, unless the settings allow one at any time.
        let config = self.config();
        let setting = topic.configs.get(UNCLEAN_ELECTION).or_else(|| config.dynamic().defaults.get(UNCLEAN_ELECTION));
        let may_be_unclean = setting.is_some_and(|value| value.eq_ignore_ascii_case("true"));
        (written.is_some_and(|written| written.0 == one.epoch.0 - 1) || is_copied) && !may_be_unclean
    }

    /// Creates the partition for a truncated log.
    fn replace(
        &self,
        old: &Partition,
        metadata: &PartitionRegistration,
        Truncated { log, set_aside }: Truncated,
    ) -> Result<Arc<Partition>, storage::Error> {
        self.set_aside.add(set_aside);
        self.background.damage.found.send_if_modified(|()| set_aside > 0);
        let (name, background) = (old.topic_partition().clone(), self.background.clone());
        let partition = Arc::new(Partition::new(name, old.topic_id(), log, background, metadata, self.local)?);
        partition.following.inherit(&old.following);
        partition.begin_syncs();
        Ok(partition)
    }
}

impl FollowerTruncation {
    /// Whether the partition still follows the same leader, or the source of its mirror. Replacing or removing a partition takes its log
    /// offline.
    fn is_current(&self) -> bool {
        let leadership = self.partition.leadership();
        (!leadership.is_local || leadership.leads_mirror || self.partition.awaits_bucket())
            && leadership.epoch == self.epoch
            && !self.partition.log().is_offline()
    }

    fn announce(&self) {
        let TopicPartition { topic, partition } = self.partition.topic_partition();
        let (log_start, log_end) = (self.partition.log_start(), self.partition.positions().log_end.offset);
        match self.truncation {
            Truncation::FullyAndStartAt(start) if self.partition.needs_seed() || self.partition.awaits_bucket() => {
                info!(%topic, %partition, offset = %start, "starting the replica after the records in the bucket");
            }
            Truncation::To { end, .. } | Truncation::AfterFailover { end, .. } => {
                info!(%topic, %partition, offset = %end, %log_end, "truncating records that the leader does not have");
            }
            Truncation::FullyAndStartAt(start) | Truncation::SetAsideAndStartAt(start) if log_start == log_end => {
                info!(%topic, %partition, offset = %start, "starting an empty replica at the leader's log start");
            }
            Truncation::FullyAndStartAt(start) | Truncation::SetAsideAndStartAt(start) => warn!(
                %topic, %partition, offset = %start, %log_end,
                "the leader has deleted or compacted records that this replica has not copied; starting again at the leader's log start"
            ),
        }
    }
}

/// Whether a log ends before the leader's starts, and before an unclean election. The leader may then have deleted other records.
fn may_be_last_copy(partition: &Partition, topic: &Topic, leader_start: Offset) -> bool {
    let end = partition.positions().log_end.offset;
    let unclean = topic.partition(partition.topic_partition().partition).and_then(|one| one.placement.unclean_epoch);
    partition.local_start() < end
        && end < leader_start
        && partition.last_record_epoch() < unclean
        && !partition.config().is_read_only()
}
