//! The state of the partitions of an internal topic that this broker follows. After an election, only the end of the log is left to load.
//!
//! Invariants:
//! * the state has only committed records, and is used for nothing before the election;
//! * it is dropped if the log was truncated or replaced, or if records that it lacks were deleted or compacted;
//! * without a followed partition, nothing runs.

use super::shard::{Now, Shard};
use super::shard_log::{self, Replayed};
use crate::partition::{Bound, Partition, PartitionManager};
use crate::types::{LeaderEpoch, PartitionIndex, TopicPartition};
use klamm_base::runtime::logging::debug;
use klamm_base::runtime::on_blocking_pool;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How often the new records are applied.
const ROUND_PAUSE: Duration = Duration::from_millis(500);

/// The states of the followed partitions.
#[derive(Debug, Default)]
pub struct Standbys<S>(Mutex<HashMap<PartitionIndex, Arc<Standby<S>>>>);

#[derive(Debug)]
struct Standby<S> {
    /// A truncation replaces the partition.
    partition: Weak<Partition>,
    /// Locked while the log is read.
    state: Mutex<State<S>>,
}

#[derive(Debug, Default)]
struct State<S> {
    replayed: Option<Replayed<S>>,
    /// The leader epoch in which the log could not be read. It is not read again before the next one.
    failed_in: Option<LeaderEpoch>,
}

impl<S: Shard> Standbys<S> {
    /// Keeps the states up to date. Never returns.
    pub async fn run(&self, partitions: &PartitionManager) {
        if !partitions.config().fast_failover {
            return std::future::pending().await;
        }
        let mut applied = partitions.subscribe_applied();
        loop {
            applied.mark_unchanged();
            if self.catch_up(partitions).await > 0 {
                sleep(ROUND_PAUSE).await;
            } else {
                applied.changed().await.expect("the partitions hold the sender");
            }
        }
    }

    /// Takes the state of a partition that this broker now leads. Blocks while its log is being read.
    pub fn take(&self, partition: &Arc<Partition>) -> Option<Replayed<S>> {
        let standby = self.0.lock().remove(&partition.topic_partition().partition)?;
        standby.state.lock().replayed.take().filter(|_| standby.belongs_to(partition))
    }

    /// Applies the new records of the partitions for which this broker could be elected. Returns the number of these partitions.
    async fn catch_up(&self, partitions: &PartitionManager) -> usize {
        let local = partitions.config().node_id;
        let hosted: Vec<Arc<Partition>> = partitions
            .hosted()
            .topic(S::TOPIC)
            .into_iter()
            .flat_map(|topic| topic.online_partitions())
            .cloned()
            .collect();
        self.0.lock().retain(|_, standby| hosted.iter().any(|partition| standby.belongs_to(partition)));
        let mut count = 0;
        for partition in hosted {
            let leadership = partition.leadership();
            if partition.role().is_elected() || !leadership.isr.contains(&local) {
                continue;
            }
            count += 1;
            let new = || Arc::new(Standby { partition: Arc::downgrade(&partition), state: Mutex::default() });
            let standby = self.0.lock().entry(partition.topic_partition().partition).or_insert_with(new).clone();
            if standby.is_behind(&partition) {
                let now = Now { instant: Instant::now(), time: partitions.now() };
                on_blocking_pool(move || standby.catch_up(&partition, now)).await;
            }
        }
        count
    }
}

impl<S: Shard> Standby<S> {
    fn belongs_to(&self, partition: &Arc<Partition>) -> bool {
        self.partition.as_ptr() == Arc::as_ptr(partition)
    }

    fn is_behind(&self, partition: &Partition) -> bool {
        let state = self.state.lock();
        let positions = partition.positions();
        let end = state.replayed.as_ref().map_or(positions.log_start, |replayed| replayed.end);
        end < positions.high_watermark.offset && state.failed_in != Some(partition.leadership().epoch)
    }

    /// Blocks on disk reads.
    fn catch_up(&self, partition: &Partition, now: Now) {
        let mut state = self.state.lock();
        let leadership = partition.leadership();
        if partition.role().is_elected() {
            return;
        }
        match shard_log::load(partition, Bound::HighWatermark, state.replayed.take(), now) {
            Ok(replayed) => state.replayed = Some(replayed),
            Err(error) => {
                let TopicPartition { topic, partition } = partition.topic_partition();
                debug!(%topic, %partition, %error, "could not load coordinator state as a follower");
                state.failed_in = Some(leadership.epoch);
            }
        }
    }
}

#[cfg(test)]
mod tests;
