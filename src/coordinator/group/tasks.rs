//! The background tasks of the group coordinator. This file has the one that follows the metadata.

use super::schema::Record;
use super::shard::Groups;
use crate::metadata::ClusterImage;
use crate::runtime::Slot;
use crate::runtime::shard_log::Writer;
use crate::types::{Offset, TopicId, TopicName, TopicPartition};
use crate::{GroupCoordinator, Unavailable};
use klamm_base::runtime::Task;
use klamm_base::runtime::logging::warn;
use klamm_base::runtime::{Watched, take_current};
use std::collections::HashMap;
use std::sync::Arc;
use tokio::sync::watch;

/// The number of independent records in one append, which must fit into a batch.
pub(super) const RECORDS_PER_APPEND: usize = 100;

impl GroupCoordinator {
    /// The background tasks, which follow the metadata and expire members and offsets.
    pub fn tasks(self: &Arc<Self>, images: watch::Receiver<Arc<ClusterImage>>) -> Vec<Task> {
        vec![
            Box::pin(self.clone().follow(images)),
            Box::pin(self.clone().expire_groups()),
            Box::pin(self.clone().expire_offsets()),
            self.runtime.standby_task(),
        ]
    }

    /// Follows the metadata: hosts the partitions that this broker leads, and deletes the offsets of deleted topics. Runs until the
    /// sender of `images` is dropped.
    async fn follow(self: Arc<Self>, mut images: watch::Receiver<Arc<ClusterImage>>) {
        let mut known = take_current(&mut images).topic_map().clone();
        let mut group_configs = images.current().group_configs.clone();
        loop {
            let image = take_current(&mut images);
            self.runtime.partitions().wait_applied(image.position.offset).await;
            self.host();
            let deleted = image.deleted_since(&known);
            let deleted = HashMap::from_iter(deleted.into_iter().map(|topic| (topic.name.clone(), topic.id)));
            if !deleted.is_empty() {
                self.delete_topics(&deleted);
            }
            known = image.topic_map().clone();
            if !Arc::ptr_eq(&group_configs, &image.group_configs) {
                self.report_new_delays(&group_configs, &image);
                group_configs = image.group_configs.clone();
            }
            self.followed.send_replace(image.position.offset);
            if images.changed().await.is_err() {
                return;
            }
        }
    }

    /// Waits until the offsets of the topics that were deleted up to this position of the metadata log are deleted, too.
    pub async fn wait_followed(&self, end: Offset) {
        let mut followed = self.followed.subscribe();
        followed.wait_for(|at| *at >= end).await.expect("the coordinator holds the sender");
    }

    /// Appends and applies any number of records that do not depend on each other.
    pub(super) fn append_each(
        &self,
        slot: &Slot<Groups>,
        decide: impl FnOnce(&Groups) -> Vec<Record>,
    ) -> Result<(), Unavailable> {
        let done = self.runtime.run(slot, None, |shard, log, _| {
            let records = decide(shard);
            records
                .chunks(RECORDS_PER_APPEND)
                .try_for_each(|some| log.append_and_apply(shard, some.to_vec(), Writer::Coordinator))
        });
        done?.value
    }

    fn delete_topics(&self, topics: &HashMap<TopicName, TopicId>) {
        for slot in self.runtime.slots().iter().flatten() {
            match self.append_each(slot, |shard| shard.delete_topics(topics)) {
                // The next check for expired offsets removes what is left.
                Ok(()) | Err(Unavailable::Loading | Unavailable::NotCoordinator) => {}
                Err(error) => {
                    let TopicPartition { topic, partition } = slot.partition.topic_partition();
                    warn!(%topic, %partition, %error, "could not delete the offsets of deleted topics");
                }
            }
        }
    }
}
