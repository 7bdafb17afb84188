//! The state of a partition for Metadata and DescribeTopicPartitions.

use crate::api::{Call, Services};
use crate::metadata::{ClusterImage, Topic};
use crate::partition::{HostedTopics, LookupError};
use crate::types::PartitionIndex;
use crate::wire::ErrorCode;
use kafka_protocol::messages::BrokerId;

/// The leader and replicas of a partition, as a client sees them.
pub(crate) struct PartitionView {
    pub(crate) code: i16,
    pub(crate) index: i32,
    /// −1 if there is an error.
    pub(crate) leader: BrokerId,
    pub(crate) leader_epoch: i32,
    pub(crate) replicas: Vec<BrokerId>,
    pub(crate) isr: Vec<BrokerId>,
    pub(super) offline_replicas: Vec<BrokerId>,
    pub(super) eligible: Vec<BrokerId>,
    pub(super) last_eligible: Vec<BrokerId>,
}

/// The partitions of a topic, from the index `first` on.
pub(crate) fn partitions_from<'a>(
    services: &'a Services,
    call: &'a Call<'a>,
    image: &'a ClusterImage,
    hosted: &'a HostedTopics,
    topic: &'a Topic,
    first: usize,
) -> impl Iterator<Item = PartitionView> + 'a {
    let (here, local) = (hosted.topic_by_id(topic.id), services.config.node_id);
    let newer_leaders = services.newer_leaders();
    (0..).zip(&topic.partitions).skip(first).map(move |(index, partition)| {
        let is_away = |id: &crate::types::BrokerId| {
            let replica = image.brokers.get(id).zip(partition.directory(*id));
            replica.is_none_or(|(broker, directory)| broker.fenced || !broker.has_online_directory(directory))
        };
        let offline = here.and_then(|t| t.partition(PartitionIndex(index)).err()) == Some(LookupError::Offline);
        let newer = newer_leaders
            .as_ref()
            .and_then(|newer| newer.after(topic.id, PartitionIndex(index), partition.leader_epoch));
        let leader = newer
            .map_or(partition.leader, |newer| newer.leader)
            .filter(|leader| !offline || *leader != local)
            .and_then(|leader| image.brokers.get(&leader));
        let (code, leader) = match leader.map(|leader| (leader, call.endpoint(leader))) {
            None => (ErrorCode::LeaderNotAvailable.code(), -1),
            Some((_, None)) => (ErrorCode::ListenerNotFound.code(), -1),
            Some((leader, Some(_))) => (0, leader.id.0),
        };
        let ids = |brokers: &[crate::types::BrokerId]| brokers.iter().map(|b| BrokerId(b.0)).collect();
        PartitionView {
            code,
            index,
            leader: BrokerId(leader),
            leader_epoch: newer.map_or(partition.leader_epoch, |newer| newer.epoch).0,
            replicas: ids(&partition.replicas),
            isr: ids(newer.map_or(&partition.isr[..], |newer| &newer.isr[..])),
            offline_replicas: partition
                .replicas
                .iter()
                .filter(|id| is_away(id) || (offline && **id == local))
                .map(|b| BrokerId(b.0))
                .collect(),
            eligible: ids(&partition.placement.eligible),
            last_eligible: ids(&partition.placement.last_eligible),
        }
    })
}
