//! The background tasks of the group coordinator. This file has the one that follows the metadata.

use super::shard::Groups;
use crate::metadata::ClusterImage;
use crate::types::{Offset, TopicId, TopicName, TopicPartition};
use crate::{GroupCoordinator, GroupError, Unavailable};
use klamm_base::runtime::Task;
use klamm_base::runtime::logging::warn;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use tokio::sync::watch;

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
        let mut known = topics(&images.borrow_and_update());
        let mut group_configs = images.borrow().group_configs.clone();
        loop {
            let image = images.borrow_and_update().clone();
            self.runtime.partitions().wait_applied(image.position.offset).await;
            self.host();
            let now = topics(&image);
            let deleted: HashSet<TopicName> =
                known.into_iter().filter(|(id, _)| !now.contains_key(id)).map(|(_, name)| name).collect();
            if !deleted.is_empty() {
                self.delete_topics(&deleted);
            }
            known = now;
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

    fn delete_topics(&self, topics: &HashSet<TopicName>) {
        for slot in self.runtime.slots().iter().flatten() {
            let delete = |shard: &mut Groups, _| Ok::<_, GroupError>(shard.delete_topics(topics));
            match self.runtime.update(slot, None, delete) {
                // While a shard is being loaded, the offsets stay in it until they expire.
                Ok(_) | Err(GroupError::Unavailable(Unavailable::Loading)) => {}
                Err(error) => {
                    let TopicPartition { topic, partition } = slot.partition.topic_partition();
                    warn!(%topic, %partition, %error, "could not delete the offsets of deleted topics");
                }
            }
        }
    }
}

fn topics(image: &ClusterImage) -> HashMap<TopicId, TopicName> {
    image.topics().map(|topic| (topic.id, topic.name.clone())).collect()
}
