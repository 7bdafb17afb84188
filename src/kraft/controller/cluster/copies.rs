//! Finds the copies of partitions after `klamm cluster recover`, whose metadata may have old assignments.
//!
//! Invariants:
//! * a broker names its unassigned copies before it is unfenced. Each becomes a replica, until the assigned ones are in sync;
//! * so all copies are known when all brokers are unfenced, and none has a new directory.

use super::ClusterSettings;
use super::changes::Changes;
use super::partition_change::PartitionChange;
use crate::controller::Decision;
use crate::metadata::{Broker, ClusterImage, PartitionRegistration};
use crate::types::{BrokerId, PartitionIndex, TopicId};

pub(super) fn decide(
    image: &ClusterImage,
    settings: &ClusterSettings,
    broker: BrokerId,
    copies: &[(TopicId, PartitionIndex)],
) -> Decision<()> {
    let mut changes = Changes::new(image, settings);
    for (id, index) in copies {
        if let Some(topic) = image.topic_by_id(*id)
            && let Some(partition) = changes.partition(topic, *index)
            && partition.awaits_copies()
            && !partition.replicas.contains(&broker)
        {
            let [replicas, removing] =
                [&partition.replicas[..], &partition.placement.removing].map(|ids| Some([ids, &[broker]].concat()));
            changes.change(topic, *index, &PartitionChange { replicas, removing, ..PartitionChange::default() });
        }
    }
    changes.with_reply(())
}

pub(super) fn are_all_known(image: &ClusterImage) -> bool {
    let has_new_directory = |partition: &PartitionRegistration| {
        partition
            .replicas
            .iter()
            .filter_map(|id| image.brokers.get(id))
            .any(|broker| partition.has_replaced_directory(broker))
    };
    image.brokers.values().all(Broker::is_active)
        && !image.topics().flat_map(|topic| &topic.partitions).any(has_new_directory)
}
