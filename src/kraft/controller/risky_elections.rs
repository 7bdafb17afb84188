//! Logs and counts the elections whose leader may lack acknowledged records.
//!
//! An *unclean* election gives up a replica that may have more records. An *unproven* one has compared all replicas, as after a power failure
//! of all nodes: what its leader lacks was lost before.

use crate::metadata::records::{LeaderRecoveryState, MetadataRecord, NewLeader};
use crate::metadata::{Broker, ClusterImage, PartitionRegistration};
use crate::runtime::logging::warn;
use crate::runtime::metrics::Counter;
use crate::types::{BrokerId, PartitionIndex, TopicId};

#[derive(Default)]
pub(super) struct RiskyElections {
    pub(super) unclean: Counter,
    pub(super) unproven: Counter,
}

/// A partition and its new leader.
pub(super) struct RiskyElection(TopicId, PartitionIndex, BrokerId);

impl RiskyElection {
    pub(super) fn find(record: &MetadataRecord) -> Option<RiskyElection> {
        let MetadataRecord::PartitionChange(change) = record else { return None };
        let NewLeader::Elected(Some(leader)) = change.leader else { return None };
        let is_risky = change.leader_recovery_state == Some(LeaderRecoveryState::Recovering);
        is_risky.then_some(RiskyElection(change.topic_id, change.partition, leader))
    }
}

impl RiskyElections {
    /// Records an election that was decided on this image.
    pub(super) fn record(&self, image: &ClusterImage, RiskyElection(topic, partition, broker): RiskyElection) {
        let Some(found) = image.topic_by_id(topic) else { return };
        let Some(before) = found.partition(partition) else { return };
        let topic = &found.name;
        if !has_compared_all(image, before, broker) {
            self.unclean.add(1);
            warn!(%topic, %partition, %broker, "unclean election: the new leader may lack acknowledged records");
        } else if before.replicas.len() > 1 {
            self.unproven.add(1);
            warn!(%topic, %partition, %broker, "elected the best of all replicas; records that reached none of their disks are lost");
        }
    }
}

fn has_compared_all(image: &ClusterImage, partition: &PartitionRegistration, leader: BrokerId) -> bool {
    let has_reported = |broker: &Broker| {
        let is_known = partition.directory(broker.id).is_some_and(|id| broker.has_online_directory(id));
        // The same decision may unfence the leader.
        is_known && broker.reports_logs() && (broker.is_active() || broker.id == leader)
    };
    partition.leader.is_none() && partition.replicas.iter().all(|id| image.brokers.get(id).is_some_and(has_reported))
}
