//! Finds the partitions that a [`Chore`] must visit.

use super::chores::Chore;
use super::hosted::Partition;
use super::manager::PartitionManager;
use super::topic_cursor::{ChangedTopics, Plan, TopicCursor};
use crate::types::TimestampMs;
use std::sync::Arc;
use std::time::Duration;

/// The partitions that a chore must visit.
#[derive(Debug)]
pub struct Visits {
    /// They are online. One may occur twice.
    pub partitions: Vec<Arc<Partition>>,
    /// The topics of which all online partitions are included, and the deleted ones.
    pub changed: ChangedTopics,
}

impl PartitionManager {
    /// The partitions that have changed since the last call for this chore, or whose time has come. After a log has failed, these are
    /// all partitions, because that one can no longer be visited.
    pub fn visits(&self, chore: Chore) -> Visits {
        self.advance_plan(chore, &mut self.plans[chore as usize].lock())
    }

    /// The online partitions that meet a condition which only a change can bring about. They stay marked, so several threads may ask.
    pub(super) fn pending(&self, chore: Chore, is_pending: impl Fn(&Partition) -> bool) -> Vec<Arc<Partition>> {
        let mut plan = self.plans[chore as usize].lock();
        let mut partitions = self.advance_plan(chore, &mut plan).partitions;
        partitions.retain(|partition| is_pending(partition));
        partitions.iter().for_each(|partition| partition.mark_for(chore));
        partitions
    }

    fn advance_plan(&self, chore: Chore, plan: &mut Plan) -> Visits {
        let log_health = plan.log_health.get_or_insert_with(|| self.subscribe_log_health());
        if log_health.has_changed().expect("the manager holds the sender") {
            log_health.mark_unchanged();
            plan.topics = TopicCursor::default();
        }
        let changed = self.changed_topics(&mut plan.topics);
        if changed.are_all {
            plan.later.clear();
        }
        changed.deleted_partitions().for_each(|key| _ = plan.later.remove(&key));
        let mut partitions: Vec<_> =
            changed.topics.iter().flat_map(|topic| topic.online_partitions()).cloned().collect();
        partitions.iter().for_each(|partition| _ = partition.marks.take(chore));

        let marked = self.background.chores.take_marked(chore);
        let hosted = self.hosted();
        let find = |(topic, index)| hosted.topic_by_id(topic)?.partition(index).ok();
        partitions.extend(marked.into_iter().filter_map(find).filter(|partition| partition.marks.take(chore)).cloned());
        if !plan.later.is_empty() {
            // No partition judges by a later time.
            let now = self.clock.settled_for(Duration::ZERO);
            partitions.extend(plan.later.extract_if(|_, at| *at <= now).filter_map(|(key, _)| find(key)).cloned());
        }
        Visits { partitions, changed }
    }

    /// Lets a chore visit a partition again at this time, even if it does not change.
    pub(super) fn visit_at(&self, chore: Chore, partition: &Partition, at: TimestampMs) {
        self.plans[chore as usize].lock().later.insert(partition.key(), at);
    }
}

impl Partition {
    /// Counts batches from producers. Duplicates and rejected ones do not change the log, so this marks the partition itself.
    #[inline]
    pub fn count_produced(&self, batches: u64) {
        self.produced().add(batches);
        if !self.marks.has(Chore::Traffic) {
            self.mark_for(Chore::Traffic);
        }
    }
}
