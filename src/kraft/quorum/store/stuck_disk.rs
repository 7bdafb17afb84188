//! A controller whose disk hangs does not lead.
//!
//! If the metadata log itself hangs, it blocks the quorum's thread, and the others elect a leader because heartbeats end. But the log may
//! be idle, and then nothing else would show that the next decision cannot be written.

use crate::quorum::Quorum;
use crate::runtime::{DiskCondition, Watched};
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;

/// The pause before the next attempt, if no other voter could take over.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

impl Quorum {
    /// Resigns, and starts no election, while the disk is stuck. Ends with the sender of `conditions`.
    pub async fn resign_while_stuck(self, mut conditions: watch::Receiver<DiskCondition>) {
        let has_stuck_disk = &self.0.node.role.has_stuck_disk;
        while conditions.wait_for(|condition| *condition == DiskCondition::Stuck).await.is_ok() {
            has_stuck_disk.store(true, Ordering::Relaxed);
            self.on_own_thread(|node| async move { node.transfer_leadership().await }).await;
            let recovery = conditions.wait_for(|condition| *condition != DiskCondition::Stuck);
            drop(timeout(RETRY_PAUSE, recovery).await);
            has_stuck_disk.store(conditions.current() == DiskCondition::Stuck, Ordering::Relaxed);
        }
    }
}
