//! The metadata of a cluster without its nodes, as a backup has it and a restore needs it.

use crate::config::Mirrored;
use crate::metadata::{ClusterImage, ELR_VERSION, PartitionRegistration, Placement, Topic};
use crate::types::{BrokerId, LeaderEpoch, PartitionEpoch, PartitionIndex, TimestampMs};
use std::sync::Arc;
use uuid::Uuid;

/// The image of a single broker that has not registered yet, and leads each partition in the epoch that `epoch_of` returns.
pub(super) fn on_one_node(
    image: &ClusterImage,
    node: (BrokerId, Uuid),
    epoch_of: impl Fn(&Topic, PartitionIndex) -> LeaderEpoch,
) -> ClusterImage {
    let mut single = image.clone();
    single.brokers.clear();
    single.broker_configs.clear();
    single.controllers = Arc::default();
    single.delegation_tokens = Arc::default();
    single.features.remove(ELR_VERSION);
    let mut led = led_by(node);
    for topic in image.topics() {
        for index in (0..topic.partition_count()).map(PartitionIndex) {
            led.leader_epoch = epoch_of(topic, index);
            single.apply(TimestampMs(0), &[led.to_record(topic.id, index).into()]).expect("the partition exists");
        }
    }
    single
}

/// Whether a setting also suits another topic with the same records. The state of a mirror and the throttles of replicas do not.
pub(super) fn is_portable(setting: &str) -> bool {
    !Mirrored::SETTINGS.contains(&setting) && !setting.ends_with(".throttled.replicas")
}

/// A partition with one replica, in this directory.
pub(super) fn led_by((node_id, directory_id): (BrokerId, Uuid)) -> PartitionRegistration {
    PartitionRegistration {
        replicas: [node_id].into(),
        isr: [node_id].into(),
        leader: Some(node_id),
        leader_epoch: LeaderEpoch(0),
        partition_epoch: PartitionEpoch(0),
        placement: Arc::new(Placement { directories: vec![directory_id], ..Placement::default() }),
    }
}
