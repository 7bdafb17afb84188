//! Pauses the changes of transactions while `klamm backup` copies the last records: the coordinator delays its requests, and a follower
//! stops copying `__transaction_state`, so that the other coordinators wait for it.
//!
//! Invariants: pauses take at most a tenth of the time, and a broker without transactions does not look for a backup. A pause guarantees
//! nothing: the backup checks for itself that no transaction has changed.

use crate::PartitionManager;
use crate::runtime::logging::warn;
use crate::runtime::{Watched, on_blocking_pool};
use crate::storage::BackupSignal;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout};

const PAUSE_MAX: Duration = Duration::from_secs(2);
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
const CHECK_INTERVAL_IN_PAUSE: Duration = Duration::from_millis(5);
const WORK_PER_PAUSE: u32 = 9;

/// Whether transactions are paused. Each change of one asks first.
#[derive(Debug, Default)]
pub struct BackupPause {
    is_on: watch::Sender<bool>,
    requests: Notify,
}

impl BackupPause {
    /// Whether a change must wait.
    pub fn delays_change(&self) -> bool {
        self.requests.notify_one();
        self.is_on.current()
    }

    /// Waits until a change may be made.
    pub async fn wait_for_end(&self) {
        if self.delays_change() {
            let _ = timeout(PAUSE_MAX, self.is_on.subscribe().wait_for(|is_on| !is_on)).await;
        }
    }
}

impl PartitionManager {
    /// Never returns.
    pub async fn pause_for_backups(self: Arc<Self>) {
        loop {
            self.backup_pause.requests.notified().await;
            if self.clone().is_backup_waiting().await {
                let since = Instant::now();
                self.backup_pause.is_on.send_replace(true);
                let ended = timeout(PAUSE_MAX, self.wait_for_backup()).await;
                self.backup_pause.is_on.send_replace(false);
                if ended.is_err() {
                    warn!(
                        milliseconds = PAUSE_MAX.as_millis(),
                        "paused transactions for `klamm backup`, which needs longer"
                    );
                }
                sleep(WORK_PER_PAUSE * since.elapsed().min(PAUSE_MAX)).await;
            }
            sleep(CHECK_INTERVAL).await;
        }
    }

    async fn wait_for_backup(self: &Arc<Self>) {
        while self.clone().is_backup_waiting().await {
            sleep(CHECK_INTERVAL_IN_PAUSE).await;
        }
    }

    async fn is_backup_waiting(self: Arc<Self>) -> bool {
        on_blocking_pool(move || BackupSignal::is_raised(&self.config().data_dir)).await
    }
}
