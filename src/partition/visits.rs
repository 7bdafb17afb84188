//! Finds the partitions that a [`Chore`] must visit.

use super::chores::Chore;
use super::hosted::Partition;
use super::manager::PartitionManager;
use crate::types::TimestampMs;
use std::sync::Arc;
use std::time::Duration;

/// The partitions that a chore must visit.
#[derive(Debug)]
pub struct Visits {
    /// They are online. One may occur twice.
    pub partitions: Vec<Arc<Partition>>,
    /// Whether these are all partitions. Only then can topics have been deleted.
    pub are_all: bool,
}

impl PartitionManager {
    /// The partitions that have changed since the last call for this chore, or whose time has come.
    pub fn visits(&self, chore: Chore) -> Visits {
        let mut plan = self.plans[chore as usize].lock();
        let changed = self.changed_topics(&mut plan.topics);
        if changed.are_all {
            plan.later.clear();
        }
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
        Visits { partitions, are_all: changed.are_all }
    }

    /// Lets a chore visit a partition again at this time, even if it does not change.
    pub(super) fn visit_at(&self, chore: Chore, partition: &Partition, at: TimestampMs) {
        self.plans[chore as usize].lock().later.insert(partition.key(), at);
    }
}
