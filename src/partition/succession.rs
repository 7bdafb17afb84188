//! The part of the partitions in a change of leaders: the former one stops before its successor begins.
//!
//! `kraft::liveness` has the leases, and decides how long a successor waits. Nothing here waits for the disk.

use super::ReadError;
use super::hosted::Partition;
use super::hosted_topics::HostedTopics;
use super::manager::PartitionManager;
use crate::metadata::{ClusterImage, PartitionRegistration};
use crate::peers::Proof;
use crate::types::{BrokerId, LeaderEpoch};
use std::sync::Arc;

impl Partition {
    /// Refuses a request whose answer a successor could have outdated.
    pub(super) fn check_proof(&self) -> Result<(), ReadError> {
        if self.role().lacks_proof() { Err(ReadError::NotLeader) } else { Ok(()) }
    }

    /// Waits until this leader lacks proof.
    pub async fn wait_until_unproven(&self) {
        while !self.role().lacks_proof() {
            self.background.availability.proof_ended.notified().await;
        }
    }
}

impl PartitionManager {
    /// This broker's proof that nobody has replaced it.
    pub fn proof(&self) -> &Arc<Proof> {
        &self.background.availability.proof
    }

    /// Whether this broker has proof for nothing: for none of the partitions that it leads or, if it leads none, from no node.
    pub fn has_no_proof(&self) -> bool {
        if self.proof().is_complete() {
            return false;
        }
        let hosted = self.hosted();
        let mut led = hosted.partitions().map(|partition| partition.role()).filter(|role| role.is_elected()).peekable();
        if led.peek().is_none() { self.proof().is_isolated() } else { led.all(|role| role.lacks_proof()) }
    }

    /// Ends the waits of requests for the partitions that lack proof, and returns the number of these partitions.
    pub fn wake_unproven(&self) -> usize {
        if self.proof().is_complete() {
            return 0;
        }
        let mut count = 0;
        for partition in self.hosted().partitions().filter(|partition| partition.role().lacks_proof()) {
            partition.waits().wake_all();
            partition.wake_producers();
            count += 1;
        }
        self.background.availability.proof_ended.notify_waiters();
        count
    }

    /// Stops leading the partitions that this broker loses with an image, even while an earlier one is being applied.
    pub fn resign(&self, image: &Arc<ClusterImage>) {
        let mut newest = self.resigned_with.lock();
        if newest.as_ref().is_none_or(|newest| newest.position.offset < image.position.offset) {
            *newest = Some(image.clone());
            self.end_epochs(&self.hosted(), image);
        }
    }

    /// Makes topics visible. Partitions that were opened since the last [resignation](PartitionManager::resign) respect it, too.
    pub(super) fn store_hosted(&self, hosted: HostedTopics) {
        let newest = self.resigned_with.lock();
        if let Some(image) = &*newest {
            self.end_epochs(&hosted, image);
        }
        self.hosted.store(Arc::new(hosted));
    }

    fn end_epochs(&self, hosted: &HostedTopics, image: &ClusterImage) {
        for topic in image.topic_map().changes_since(&hosted.applied).changed {
            let Some(here) = hosted.topic_by_id(topic.id) else { continue };
            for partition in here.online_partitions() {
                let Some(new) = topic.partition(partition.topic_partition().partition) else { continue };
                let before = partition.role();
                partition.ended_epoch.set(last_ended_epoch(new, self.local));
                if partition.role() != before {
                    partition.wake_all();
                }
            }
        }
    }

    /// Whether an image makes this broker the leader of a partition that another one may have led.
    pub fn takes_over(&self, image: &ClusterImage) -> bool {
        let hosted = self.hosted();
        let is_taken = |old: Option<&PartitionRegistration>, new: &PartitionRegistration| match old {
            _ if new.leader != Some(self.local) => false,
            None => new.leader_epoch > LeaderEpoch(0),
            Some(old) if *old.replicas == [self.local] && *new.replicas == [self.local] => false,
            Some(old) => old.leader != new.leader || old.leader_epoch <= last_ended_epoch(new, self.local),
        };
        image.topic_map().changes_since(&hosted.applied).changed.into_iter().any(|topic| {
            let known = hosted.topic_by_id(topic.id).map(|hosted| &hosted.metadata);
            let old = |index: usize| known?.partitions.get(index);
            topic.partitions.iter().enumerate().any(|(index, new)| is_taken(old(index), new))
        })
    }
}

/// The last epoch in which this broker must not lead any more, because another one may have led since.
fn last_ended_epoch(partition: &PartitionRegistration, broker: BrokerId) -> LeaderEpoch {
    // A reassignment can begin an epoch with the same leader.
    LeaderEpoch(partition.leader_epoch.0 - if partition.leader == Some(broker) { 2 } else { 1 })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::{Topic, topic_records};
    use crate::runtime::Clock;
    use crate::tests::registration;
    use crate::types::{ClusterId, Offset, PartitionIndex, TimestampMs, TopicId, TopicName};

    /// An image with one partition on the brokers 1 and 2.
    fn image(id: TopicId, epoch: i32, leader: i32) -> Arc<ClusterImage> {
        let topic = Topic {
            name: TopicName::new("orders").unwrap(),
            id,
            created_at: TimestampMs(0),
            partitions: vec![registration(epoch, &[1, 2], &[leader, 3 - leader])],
            configs: Default::default(),
        };
        let mut image = ClusterImage::new(ClusterId("cluster".into()));
        image.apply(TimestampMs(0), &topic_records(&topic).collect::<Vec<_>>()).unwrap();
        image.position.offset = Offset(epoch.into());
        Arc::new(image)
    }

    #[test]
    fn a_resignation_also_holds_for_earlier_images_that_are_applied_after_it() {
        let root = tempfile::tempdir().unwrap();
        let partitions = PartitionManager::for_test(root.path(), BrokerId(1), Clock::system());
        let id = TopicId::random();
        let acts = || partitions.find("orders", PartitionIndex(0)).unwrap().role().is_acting();
        partitions.resign(&image(id, 3, 2));
        for (epoch, leader, takes_over, expected) in
            [(0, 1, false, false), (1, 2, false, false), (2, 1, true, false), (4, 1, true, true), (5, 1, false, true)]
        {
            let image = image(id, epoch, leader);
            assert_eq!(partitions.takes_over(&image), takes_over, "epoch {epoch}");
            partitions.apply(&image);
            assert_eq!(acts(), expected, "epoch {epoch}");
        }
        partitions.resign(&image(id, 6, 1));
        assert!(acts(), "a reassignment has kept the leader");
        partitions.resign(&image(id, 7, 1));
        assert!(!acts(), "another broker may have led in between");
    }
}
