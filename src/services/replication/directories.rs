//! Reports to the controllers which replicas can lead (KIP-858).
//!
//! * If a log fails, its replica is assigned to the lost directory: the controllers elect another leader for this partition alone and
//!   remove this broker from its ISR. When the log works again, the replica is assigned to the data directory.
//! * An empty replica in a new directory is not assigned while its partition has no leader. Apache Kafka's controllers would elect it, and
//!   the other replicas would truncate their logs.
//! * If the whole data directory fails, the next heartbeat reports it, all partitions get other leaders, and the broker stops.
//!
//! Source: `AssignmentsManager`, `ReplicaManager.handleLogDirFailure`, `DirectoryId`.

use super::Replication;
use crate::client::Error;
use crate::metadata::directory_id::{LOST, MIGRATING, UNASSIGNED};
use crate::metadata::{ClusterImage, PartitionRegistration};
use crate::partition::{HostedTopic, LogHealth, TopicCursor};
use crate::runtime::logging::warn;
use crate::runtime::{RepeatedErrors, on_blocking_pool};
use crate::types::{BrokerId, PartitionIndex, TopicId};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;
use uuid::Uuid;

/// The number of partitions in one request.
const ASSIGNED_AT_ONCE_MAX: usize = 2000;
const RETRY_PAUSE: Duration = Duration::from_secs(1);

impl Replication {
    /// Assigns replicas to directories until the broker stops.
    pub(super) async fn follow_logs(self: Arc<Self>) {
        let mut applied = self.partitions.subscribe_applied();
        let mut failures = self.partitions.subscribe_log_health();
        let mut cursor = TopicCursor::default();
        loop {
            applied.mark_unchanged();
            self.assign_changed(&mut cursor).await;
            let changed = tokio::select! {
                changed = applied.changed() => changed,
                changed = failures.changed() => {
                    cursor = TopicCursor::default();
                    changed
                }
            };
            if changed.is_err() {
                return;
            }
        }
    }

    /// Assigns the replicas of this broker to the data directory, or to the lost one if their logs have failed, where the metadata differs.
    /// Retries until a controller has done it, because the controllers elect leaders when a broker is unfenced, and only from directories
    /// that are online at that time.
    pub async fn assign_replicas(&self) {
        self.assign_changed(&mut TopicCursor::default()).await;
    }

    async fn assign_changed(&self, cursor: &mut TopicCursor) {
        let mut repeated_errors = RepeatedErrors::default();
        while let Err(error) = self.try_to_assign(cursor).await {
            // A log may have failed meanwhile.
            *cursor = TopicCursor::default();
            if repeated_errors.is_new(&error) {
                warn!(%error, "could not assign replicas to directories; retrying");
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    async fn try_to_assign(&self, cursor: &mut TopicCursor) -> Result<(), Error> {
        let directory = self.member.membership().directory_id;
        let topics: Vec<TopicId> = self.partitions.changed_topics(cursor).topics.iter().map(|topic| topic.id).collect();
        for wanted in [directory, LOST] {
            let turn = self.assignments.lock().await;
            let misplaced = self.misplaced(&topics, wanted, cursor);
            drop(turn);
            for partitions in misplaced.chunks(ASSIGNED_AT_ONCE_MAX) {
                self.member.assign_to_directory(wanted, partitions).await?;
            }
        }
        Ok(())
    }

    /// The partitions whose replica belongs to the directory `wanted`, but is in another one according to the metadata. The cursor
    /// keeps their topics, and those of the replicas that are held back.
    fn misplaced(&self, topics: &[TopicId], wanted: Uuid, cursor: &mut TopicCursor) -> Vec<(TopicId, PartitionIndex)> {
        let directory_for = |has_failed| if has_failed { LOST } else { self.member.membership().directory_id };
        let image = self.member.image();
        let hosted = self.partitions.hosted();
        let local = self.member.membership().node_id;
        let mut misplaced = Vec::new();
        for topic in topics.iter().filter_map(|id| image.topic_by_id(*id)) {
            // The topic was deleted.
            let Some(here) = hosted.topic_by_id(topic.id) else { continue };
            for (index, partition) in (0..).map(PartitionIndex).zip(&topic.partitions) {
                let id = partition.replicas.iter().position(|replica| *replica == local);
                let known = id.and_then(|at| partition.placement.directories.get(at));
                if let (Some(known), Some(health)) = (known, here.log_health(index))
                    && directory_for(must_be_replaced(health, partition, local)) == wanted
                    && *known != wanted
                {
                    cursor.keep(topic.id);
                    if wanted == LOST || !(is_empty(here, index) && is_held_back(&image, partition, local)) {
                        misplaced.push((topic.id, index));
                    }
                }
            }
        }
        misplaced
    }

    /// Checks the data directory after each failure of a log, and stops the broker if the directory cannot be written.
    pub(super) async fn watch_directory(self: Arc<Self>) {
        let mut failures = self.partitions.subscribe_log_health();
        // A log may have failed before this task started.
        failures.mark_changed();
        while failures.changed().await.is_ok() {
            let partitions = self.partitions.clone();
            if let Err(error) = on_blocking_pool(move || partitions.check_directory()).await {
                self.member.report_failed_directory(format!(
                    "the data directory has failed: {error}. Repair or replace the disk, then restart the broker"
                ));
                return std::future::pending().await;
            }
        }
    }
}

fn is_empty(topic: &HostedTopic, index: PartitionIndex) -> bool {
    topic.partition(index).is_ok_and(|replica| replica.size_bytes() == 0)
}

/// Whether an empty local replica, which the metadata has in another directory, must wait for a leader.
fn is_held_back(image: &ClusterImage, partition: &PartitionRegistration, local: BrokerId) -> bool {
    let is_first = matches!(partition.directory(local), Some(UNASSIGNED | MIGRATING));
    !is_first && partition.must_hold_back(local, &image.brokers)
}

/// Whether another replica must replace this one. The only replica stays, because no other broker has its records.
fn must_be_replaced(health: LogHealth, partition: &PartitionRegistration, local: BrokerId) -> bool {
    match health {
        // A full disk has lost nothing (`disk.rs`).
        LogHealth::Online | LogHealth::DiskFull => false,
        LogHealth::Failed => partition.replicas.iter().any(|id| *id != local),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{LeaderEpoch, PartitionEpoch};

    #[test]
    fn a_failed_replica_is_replaced_if_another_one_can_lead() {
        let must = |health, replicas: &[i32], isr: &[i32]| {
            let ids = |ids: &[i32]| ids.iter().copied().map(BrokerId).collect();
            let partition = PartitionRegistration {
                replicas: ids(replicas),
                isr: ids(isr),
                leader: Some(BrokerId(1)),
                leader_epoch: LeaderEpoch(0),
                partition_epoch: PartitionEpoch(0),
                placement: Arc::default(),
            };
            must_be_replaced(health, &partition, BrokerId(1))
        };
        assert!(!must(LogHealth::Online, &[1, 2], &[1, 2]));
        assert!(!must(LogHealth::Failed, &[1], &[1]), "no other broker has the records");
        assert!(must(LogHealth::Failed, &[1, 2], &[1]), "an unclean election is the administrator's decision");
        assert!(!must(LogHealth::DiskFull, &[1, 2], &[1, 2]), "it has lost nothing");
    }
}
