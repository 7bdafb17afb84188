//! The part of the partitions in a change of leaders: the former one stops before its successor begins.
//!
//! `kraft::liveness` has the leases, and decides how long a successor waits. Nothing here waits for the disk.

use super::ReadError;
use super::hosted::Partition;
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

    /// Stops leading the partitions that this broker loses with an image. Must not run beside [`apply`](PartitionManager::apply).
    pub fn resign(&self, image: &ClusterImage) {
        for hosted in self.hosted().topics() {
            let topic = image.topic_by_id(hosted.id);
            if topic.is_some_and(|topic| Arc::ptr_eq(topic, &hosted.metadata)) {
                continue;
            }
            for partition in hosted.online_partitions() {
                let Some(epoch) = partition.role().elected_epoch() else { continue };
                let new = topic.and_then(|topic| topic.partition(partition.topic_partition().partition));
                if !new.is_some_and(|new| has_led_since(new, self.local, epoch)) {
                    partition.resigned_in.set(epoch);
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
            Some(old) => old.leader != new.leader || !has_led_since(new, self.local, old.leader_epoch),
        };
        image.topics().any(|topic| {
            let known = hosted.topic_by_id(topic.id).map(|hosted| &hosted.metadata);
            let old = |index: usize| known?.partitions.get(index);
            known.is_none_or(|known| !Arc::ptr_eq(known, topic))
                && topic.partitions.iter().enumerate().any(|(index, new)| is_taken(old(index), new))
        })
    }
}

/// Whether the broker that led in `epoch` still does, and no other one can have led in between.
fn has_led_since(partition: &PartitionRegistration, broker: BrokerId, epoch: LeaderEpoch) -> bool {
    partition.leader == Some(broker) && partition.leader_epoch.0 - 1 <= epoch.0
}
