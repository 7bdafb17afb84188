//! Keeps the syncs of a follower from delaying its other partitions.
//!
//! A fetch acknowledges all records before its offset, and a fetch that waits at the leader cannot be changed. So a fetcher waits a moment
//! for a sync, which is enough on a fast disk. Otherwise it continues without the partition, in short fetches, until the sync has ended.

use super::Fetcher;
use crate::replication::session::Key;
#[cfg(debug_assertions)]
use crate::runtime::simulation::{PlantedFault, has_planted};
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// How long the other partitions wait for syncs that have just begun.
const WAIT_MAX: Duration = Duration::from_millis(2);
/// The leader learns of a sync later by at most this fraction of its duration.
const POLL_DIVISOR: u32 = 8;

impl Fetcher {
    /// Leaves out the changed partitions that wait for a sync, and takes those back whose sync has ended.
    pub(super) async fn check_syncs(&mut self) {
        let is_syncing =
            |key: &Key| self.partitions.get(key).is_some_and(|partition| partition.awaits_sync_as_follower());
        let new = self.changed.iter().filter(|key| is_syncing(key) && !self.syncing.contains_key(*key));
        let new: Vec<_> = new.copied().collect();
        if !new.is_empty() {
            let began = Instant::now();
            let synced = async {
                for key in &new {
                    self.partitions[key].wait_until_acknowledgeable().await;
                }
            };
            let _ = timeout(wait_max(), synced).await;
            self.syncing.extend(new.into_iter().map(|key| (key, began)));
        }
        self.syncing.retain(|key, _| {
            let is_running = is_syncing(key);
            if !is_running {
                self.changed.insert(*key);
            }
            is_running
        });
    }

    /// How long the next fetch may wait at the leader; `None` if no partition waits for a sync.
    pub(super) fn sync_poll(&self) -> Option<Duration> {
        self.syncing.first().map(|(_, since)| (since.elapsed() / POLL_DIVISOR).max(Duration::from_millis(1)))
    }

    /// Waits until the oldest sync has ended. Never returns if there is none.
    pub(super) async fn oldest_sync(&self) {
        match self.syncing.first().and_then(|(key, _)| self.partitions.get(key)) {
            Some(partition) => partition.wait_until_acknowledgeable().await,
            None => std::future::pending().await,
        }
    }
}

fn wait_max() -> Duration {
    #[cfg(debug_assertions)]
    if has_planted(PlantedFault::FetcherWaitsForSyncs) {
        return Duration::from_secs(3600);
    }
    WAIT_MAX
}
