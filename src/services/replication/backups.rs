//! Signals to `klamm backup` that the stored metadata is current. A broker that is cut off from the controllers is removed from the ISRs,
//! but its own metadata still lists it there.

use super::Replication;
use crate::runtime::{DiskCondition, Watched, on_blocking_pool};
use crate::storage::BackupSignal;
use crate::types::TRANSACTIONS_TOPIC;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

const CHECK_INTERVAL: Duration = Duration::from_millis(250);

impl Replication {
    /// Never returns.
    pub(super) async fn confirm_metadata_to_backups(self: Arc<Self>) {
        let mut applied = self.partitions.subscribe_applied();
        while self.member.image().topic(TRANSACTIONS_TOPIC).is_none() && applied.changed().await.is_ok() {}
        let mut signal = None;
        loop {
            let is_current = self.member.has_contact()
                && applied.current().0 > self.member.epoch().0
                && self.partitions.proof().is_complete()
                && self.partitions.disk().condition() == DiskCondition::Responsive
                && !self.partitions.is_disk_full();
            if is_current && signal.is_none() {
                let directory = self.partitions.config().metadata_folder();
                signal = on_blocking_pool(move || BackupSignal::open(&directory).ok()).await;
            }
            signal.iter_mut().for_each(if is_current { BackupSignal::raise } else { BackupSignal::lower });
            sleep(CHECK_INTERVAL).await;
        }
    }
}
