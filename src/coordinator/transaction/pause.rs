//! Pauses the requests that change transactions, while `klamm backup` copies the last records.
//!
//! Invariants: pauses take at most a tenth of the time, and a broker without transactions does not look for a backup. Unlike a
//! [hold](super::hold), a pause guarantees nothing: the backup checks for itself that no transaction has changed.

use super::{HOLD_MAX, TransactionCoordinator};
use klamm_base::runtime::logging::warn;
use klamm_base::runtime::{Watched, on_blocking_pool};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout};

const CHECK_INTERVAL: Duration = Duration::from_millis(250);
const CHECK_INTERVAL_IN_PAUSE: Duration = Duration::from_millis(5);
const WORK_PER_PAUSE: u32 = 9;

#[derive(Debug, Default)]
pub(super) struct Pause {
    is_on: watch::Sender<bool>,
    requests: Notify,
}

impl Pause {
    /// To be called before a request changes a transaction.
    pub(super) async fn wait_for_end(&self) {
        self.requests.notify_one();
        if self.is_on.current() {
            let _ = timeout(HOLD_MAX, self.is_on.subscribe().wait_for(|is_on| !is_on)).await;
        }
    }
}

impl TransactionCoordinator {
    /// Never returns.
    pub(super) async fn pause_for_backups(self: Arc<Self>) {
        loop {
            self.pause.requests.notified().await;
            if self.clone().is_backup_waiting().await {
                let since = Instant::now();
                self.pause.is_on.send_replace(true);
                let ended = timeout(HOLD_MAX, self.wait_for_backup()).await;
                self.pause.is_on.send_replace(false);
                if ended.is_err() {
                    warn!(
                        milliseconds = HOLD_MAX.as_millis(),
                        "paused transactions for `klamm backup`, which needs longer"
                    );
                }
                sleep(WORK_PER_PAUSE * since.elapsed().min(HOLD_MAX)).await;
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
        on_blocking_pool(move || self.runtime.partitions().is_backup_waiting()).await
    }
}
