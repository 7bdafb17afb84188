//! Slow syncs. Work cannot block the only thread, so work that syncs records waits before it begins. The metadata log stays fast.

use super::process::Process;
use super::world::{BLOCKING_DELAY_MAX, World};
use crate::types::BrokerId;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The functions whose closures sync the records of partitions.
const SYNCS_OF_RECORDS: [&str; 2] = ["rounds::run_rounds", "tasks::flush_due"];
const PROBE: &str = "Disk::probe";

impl World {
    /// Sets the time of each sync on a node. That also applies to the running ones.
    pub(super) fn set_sync_time(&self, id: BrokerId, time: Duration) {
        if self.sync_times.lock().insert(id, time).unwrap_or_default() != time {
            self.record(format_args!("syncs of node {id} take {time:?}"));
        }
    }

    pub(super) fn sync_time(&self, id: BrokerId) -> Duration {
        self.sync_times.lock().get(&id).copied().unwrap_or_default()
    }
}

/// Waits for as long as the syncs of `work` take.
pub(super) async fn wait_for_syncs(world: &World, process: &Process, work: &str) {
    let began = Instant::now();
    let sync = async {
        while began.elapsed() < world.sync_time(process.id) && !process.killed.is_cancelled() {
            sleep(BLOCKING_DELAY_MAX / 20).await;
        }
    };
    if work.contains(PROBE) {
        sync.await;
    } else if SYNCS_OF_RECORDS.iter().any(|name| work.contains(name))
        && let Some(disk) = process.serving().map(|started| started.partitions.disk().clone())
    {
        disk.simulate_sync(sync).await;
    }
}
