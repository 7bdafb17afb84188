//! Elections that other brokers have in their metadata, while this one does not get it from the controllers.
//!
//! Invariants:
//! * only a higher leader epoch counts, because only an active controller can raise it. If all controllers are down, nothing changes;
//! * the image stays what the controllers have sent. These leaders apply on top of it, until it has their epochs.

use crate::metadata::ClusterImage;
use crate::types::{BrokerId, LeaderEpoch, PartitionIndex, TopicId};
use kafka_protocol::messages::MetadataResponse;
use std::collections::{BTreeSet, HashMap};

/// The leader of a partition after an election that the image lacks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewerLeader {
    /// Another broker, or none.
    pub leader: Option<BrokerId>,
    /// The leader epoch.
    pub epoch: LeaderEpoch,
    /// The in-sync replicas.
    pub isr: Vec<BrokerId>,
}

/// What other brokers have reported beyond the image.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NewerLeaders {
    partitions: HashMap<(TopicId, PartitionIndex), NewerLeader>,
    /// The brokers that are named as leaders.
    leaders: BTreeSet<BrokerId>,
    /// Whether a broker whose metadata is not older does not list this one, which the image has as unfenced.
    is_fenced: bool,
}

impl NewerLeaders {
    /// The leader of a partition, if it was elected after `known`.
    pub fn after(&self, topic: TopicId, index: PartitionIndex, known: LeaderEpoch) -> Option<&NewerLeader> {
        self.partitions.get(&(topic, index)).filter(|newer| newer.epoch > known)
    }

    /// Whether a broker leads one of these partitions. The image may have it as fenced.
    pub fn has_leader(&self, broker: BrokerId) -> bool {
        self.leaders.contains(&broker)
    }

    /// Whether the cluster has continued without this broker.
    pub fn is_outdated(&self) -> bool {
        self.is_fenced || !self.partitions.is_empty()
    }

    /// Adds what the response of another broker has beyond the image.
    pub fn add(&mut self, image: &ClusterImage, local: BrokerId, response: &MetadataResponse) {
        if response.cluster_id.as_deref() != Some(&*image.cluster_id.0) {
            return;
        }
        let mut is_older = false;
        for topic in &response.topics {
            let Some(known) = image.topic_by_id(TopicId(topic.topic_id)) else { continue };
            for found in &topic.partitions {
                let index = PartitionIndex(found.partition_index);
                let epoch = LeaderEpoch(found.leader_epoch);
                let Some(partition) = known.partition(index) else { continue };
                is_older |= epoch < partition.leader_epoch;
                let newest = self.after(known.id, index, partition.leader_epoch);
                if epoch <= newest.map_or(partition.leader_epoch, |newest| newest.epoch) {
                    continue;
                }
                let leader = Some(BrokerId(found.leader_id.0)).filter(|leader| leader.0 >= 0);
                if leader == Some(local) && partition.leader == leader {
                    // Its log is still the one that counts.
                    self.partitions.remove(&(known.id, index));
                    continue;
                }
                // This broker cannot begin to lead without the metadata.
                let leader = leader.filter(|leader| *leader != local);
                let isr = found.isr_nodes.iter().map(|id| BrokerId(id.0)).collect();
                self.leaders.extend(leader);
                self.partitions.insert((known.id, index), NewerLeader { leader, epoch, isr });
            }
        }
        if !is_older {
            let is_known = image.brokers.get(&local).is_none_or(|broker| broker.fenced);
            self.is_fenced = !is_known && response.brokers.iter().all(|broker| broker.node_id.0 != local.0);
        }
    }

    /// Removes the elections that the image has by now.
    pub fn remove_known(&mut self, image: &ClusterImage) {
        self.partitions.retain(|(topic, index), newer| {
            let known = image.topic_by_id(*topic).and_then(|topic| topic.partition(*index));
            known.is_some_and(|known| known.leader_epoch < newer.epoch)
        });
        self.leaders = self.partitions.values().filter_map(|newer| newer.leader).collect();
    }

    /// Notes that a controller responds again, and decides whether this broker is fenced.
    pub fn record_contact(&mut self) {
        self.is_fenced = false;
    }
}
