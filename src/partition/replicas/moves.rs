//! Syncs the replicas that a reassignment leaves on one machine. The controller ends it only after one of them has reported that.
//!
//! Invariant: a replica is synced after it has applied the partition epoch that it reports. In that epoch, it helps to commit only records
//! that it has on disk (`machine`). So its disk has all records that were acknowledged until the reassignment ends.

use crate::hosted::Partition;
use crate::manager::PartitionManager;
use crate::storage::Log;
use crate::topic_cursor::TopicCursor;
use crate::types::{PartitionEpoch, PartitionIndex, TopicId};
use std::sync::Arc;

/// The local replicas for whose disk a reassignment may be waiting.
#[derive(Debug)]
pub struct RemainingReplicas(Vec<(Arc<Partition>, PartitionEpoch)>);

impl PartitionManager {
    /// Finds such replicas in the topics that have changed, or that had some in the last call; `None` if there is none.
    pub fn remaining_replicas(&self, cursor: &mut TopicCursor) -> Option<RemainingReplicas> {
        let topics = self.changed_topics(cursor).topics;
        let machine = self.background.isr.machine.load_full()?;
        let mut found = Vec::new();
        for partition in topics.iter().flat_map(|topic| topic.online_partitions()) {
            let leadership = partition.leadership();
            if machine.can_end_move(&leadership) {
                cursor.keep(partition.topic_id());
                found.push((partition.clone(), leadership.partition_epoch));
            }
        }
        (!found.is_empty()).then_some(RemainingReplicas(found))
    }
}

impl RemainingReplicas {
    /// Syncs them, and returns those that are on disk. Blocks on the disk.
    pub fn sync(self) -> Vec<(TopicId, PartitionIndex, PartitionEpoch)> {
        let (mut synced, unsynced): (Vec<_>, Vec<_>) =
            self.0.into_iter().partition(|(one, _)| one.log().journaled() >= one.positions().log_end.offset);
        let logs: Vec<&Log> = unsynced.iter().map(|(one, _)| &**one.log()).collect();
        let flushed = Log::flush_together(&logs);
        for ((partition, epoch), flushed) in unsynced.into_iter().zip(flushed) {
            // A log that fails logs the cause itself.
            if partition.finish_move(flushed).is_ok() {
                synced.push((partition, epoch));
            }
        }
        synced.retain(|(one, _)| !one.log().is_offline());
        synced.into_iter().map(|(one, epoch)| (one.topic_id(), one.topic_partition().partition, epoch)).collect()
    }
}
