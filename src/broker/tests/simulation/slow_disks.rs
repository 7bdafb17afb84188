//! Slow syncs. Work cannot block the only thread, so work that syncs records waits before it begins. The metadata log stays fast.

use super::process::Process;
use super::world::World;
use crate::types::BrokerId;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// From a disk that is just slow to one that hangs.
pub(super) const SYNC_TIMES: [Duration; 4] =
    [Duration::from_millis(200), Duration::from_secs(1), Duration::from_secs(3), HANGS];
pub(super) const HANGS: Duration = Duration::from_secs(3600);
/// The functions whose closures sync the records of partitions.
const SYNCS_OF_RECORDS: [&str; 2] = ["rounds::run_rounds", "tasks::flush_due"];
const PROBE: &str = "Disk::probe";

impl World {
    /// Sets the time of each sync on a node. That also applies to the running ones.
    pub(super) fn set_sync_time(&self, id: BrokerId, time: Duration) {
        if self.sync_times.lock().insert(id, time).unwrap_or_default() != time {
            self.record(format_args!("syncs of node {id} take {time:?}"));
            self.disks_changed.notify_waiters();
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
        let wait = async {
            while began.elapsed() < world.sync_time(process.id) {
                let _ = timeout_at(began + world.sync_time(process.id), world.disks_changed.notified()).await;
            }
        };
        process.killed.run_until_cancelled(wait).await;
    };
    if work.contains(PROBE) {
        sync.await;
    } else if SYNCS_OF_RECORDS.iter().any(|name| work.contains(name))
        && let Some(disk) = process.serving().map(|started| started.partitions.disk().clone())
    {
        disk.simulate_sync(sync).await;
    }
}
