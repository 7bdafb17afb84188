//! Keeps `klamm.registration` true: it lists the topics whose replicas here would lose nothing in a power failure.
//!
//! Invariants:
//! * a topic is listed after `flush.messages=1` applies to all its logs, and these were synced;
//! * it is removed from the list before another value applies to any of them;
//! * the file does not name a process whose registration has claimed records that are missing.

use super::hosted_topics::{HostedPartition, HostedTopic, HostedTopics};
use super::manager::PartitionManager;
use crate::config::LogConfig;
use crate::runtime::logging::{debug, error};
use crate::storage::RegistrationFile;
use crate::types::TopicId;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use uuid::Uuid;

impl PartitionManager {
    /// Makes the data directory name this process of a cluster's broker. Must be called before the first
    /// [`apply`](PartitionManager::apply).
    pub fn set_incarnation(&self, incarnation: Uuid) {
        let file = RegistrationFile::new(self.disk.clone(), self.config().data_dir.clone(), incarnation);
        *self.registration.lock() = Some(file);
    }

    /// Whether the logs have shown that a failure took more than the registration of this process has said.
    pub fn has_unreported_loss(&self) -> bool {
        self.has_unreported_loss.load(Ordering::Relaxed)
    }

    /// Records that the controllers have the corrected registration. Blocks on the disk.
    pub fn set_loss_reported(&self) {
        let _directory = self.directory.lock();
        self.has_unreported_loss.store(false, Ordering::Relaxed);
        self.save_registration(&self.hosted.load_full());
    }

    /// Must be called before these settings apply to a topic. Blocks on the disk.
    pub(super) fn unlist_unless_synced(&self, topic: TopicId, config: &LogConfig) {
        if let Some(file) = &mut *self.registration.lock()
            && config.flush_records > 1
            && file.lists(topic)
        {
            // A change of the default affects many topics. The others are listed again in one write.
            remove(file);
        }
    }

    /// Lists the topics that sync each record. Blocks on the disk.
    pub(super) fn save_registration(&self, hosted: &HostedTopics) {
        let Some(file) = &mut *self.registration.lock() else { return };
        if self.has_unreported_loss() {
            return;
        }
        let synced = hosted.topics().filter(|topic| file.lists(topic.id) || sync_if_required(topic));
        if let Err(error) = file.save(synced.map(|topic| topic.id).collect()) {
            debug!(%error, "could not write klamm.registration; after a crash, the replicas will count as incomplete");
            remove(file);
        }
    }

    /// Whether the file needs no change for these topics. Blocks on the disk.
    pub(super) fn is_registration_current(&self, changed: &[Arc<HostedTopic>], deleted: &[Arc<HostedTopic>]) -> bool {
        self.registration.lock().as_ref().is_none_or(|file| {
            file.is_saved()
                && !deleted.iter().any(|topic| file.lists(topic.id))
                && changed.iter().all(|topic| file.lists(topic.id) || !sync_if_required(topic))
        })
    }

    /// Asks for a checkpoint after a log was opened or removed, as long as the file vouches for the replicas. After a crash, the next process
    /// trusts it only if no directory of the checkpoint is [missing](crate::storage::DataDirectory::completeness).
    pub(super) fn request_checkpoint_of_directories(&self) {
        if self.registration.lock().is_some() {
            self.background.recovery_points.notify_one();
        }
    }

    /// After a failed write or sync, the page cache may lack acknowledged records. Blocks on the disk.
    pub(super) fn remove_registration(&self) {
        if let Some(mut file) = self.registration.lock().take() {
            remove(&mut file);
        }
    }
}

/// Syncs the logs of a topic with `flush.messages=1`. Returns whether it is such a topic, and all its records here are on disk.
fn sync_if_required(topic: &HostedTopic) -> bool {
    let is_synced = |hosted: &HostedPartition| match hosted {
        HostedPartition::Online(partition) => partition.config().flush_records <= 1 && partition.sync().is_ok(),
        HostedPartition::NotHosted => true,
        HostedPartition::Offline | HostedPartition::DiskFull => false,
    };
    topic.online_partitions().next().is_some() && topic.partitions.iter().all(is_synced)
}

fn remove(file: &mut RegistrationFile) {
    if let Err(error) = file.remove() {
        error!(%error, "could not remove klamm.registration; delete it from the data directory before the next start");
    }
}
