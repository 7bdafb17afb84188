//! The compacted logs that must not be cleaned now: other threads clean them, or an earlier attempt has failed.

use crate::hosted::Partition;
use crate::runtime::logging::{error, warn};
use crate::storage;
use crate::types::{PartitionIndex, TopicId, TopicPartition};
use parking_lot::Mutex;
use std::collections::HashSet;
use std::sync::Arc;

/// The identity of a log.
pub(crate) type Key = (TopicId, PartitionIndex);

pub(crate) fn key(partition: &Partition) -> Key {
    (partition.topic_id(), partition.topic_partition().partition)
}

/// The state that the cleaner threads share.
#[derive(Debug, Default)]
pub(crate) struct CompactionState(Mutex<Excluded>);

#[derive(Debug, Default)]
pub(crate) struct Excluded {
    running: HashSet<Key>,
    uncleanable: HashSet<Key>,
}

impl CompactionState {
    pub(super) fn uncleanable_count(&self) -> usize {
        self.0.lock().uncleanable.len()
    }

    pub(super) fn allow_again(&self, partition: &Partition) {
        self.0.lock().uncleanable.remove(&key(partition));
    }

    pub(super) fn mark_uncleanable(&self, partition: &Partition, error: &storage::Error) {
        self.0.lock().mark_uncleanable(partition, error);
    }

    /// Claims the logs that `choose` returns for this thread. No other thread chooses meanwhile.
    pub(super) fn claim(&self, choose: impl FnOnce(&mut Excluded) -> Vec<Arc<Partition>>) -> Vec<Claim<'_>> {
        let mut excluded = self.0.lock();
        let partitions = choose(&mut excluded);
        excluded.running.extend(partitions.iter().map(|partition| key(partition)));
        partitions.into_iter().map(|partition| Claim { state: self, partition }).collect()
    }
}

impl Excluded {
    pub(crate) fn contains(&self, key: &Key) -> bool {
        self.running.contains(key) || self.uncleanable.contains(key)
    }

    /// Excludes a log until the next start, and logs the error, unless the log is offline or was removed.
    pub(super) fn mark_uncleanable(&mut self, partition: &Partition, error: &storage::Error) {
        let TopicPartition { topic, partition: index } = partition.topic_partition();
        if error.lacks_descriptors() {
            warn!(%topic, partition = %index, %error, "could not compact log; retrying later. Raise the file descriptor limit");
        } else if !partition.log().is_offline() && self.uncleanable.insert(key(partition)) {
            if error.is_damage() {
                partition.suspect(partition.local_start()..partition.positions().log_end.offset);
            }
            error!(%topic, partition = %index, %error, "could not compact log; it grows until a restart tries again");
        }
    }
}

/// The exclusive right to clean a log.
pub(crate) struct Claim<'a> {
    state: &'a CompactionState,
    pub(crate) partition: Arc<Partition>,
}

impl Drop for Claim<'_> {
    fn drop(&mut self) {
        self.state.0.lock().running.remove(&key(&self.partition));
    }
}
