//! Snapshots with which Kafka's controllers begin their log, and which contain the metadata of a single broker.
//!
//! A release lowers `metadata.version` to that of Kafka 4.1, or of 4.4 if an ACL has a range of addresses, and
//! `share.version` to 1, which has no dead letters. `kraft.version` becomes 0, because Kafka starts with a static
//! quorum.
//!
//! Source: `BootstrapDirectory`.

use crate::metadata::SnapshotWriter;
use crate::metadata::records::{
    FeatureLevelRecord, LeaderRecoveryState, MetadataRecord, PartitionRecord, RegisterBrokerRecord,
};
use crate::metadata::{
    AddressRange, CLUSTER_FEATURES, ClusterImage, ControlRecord, ELR_VERSION, METADATA_VERSION,
    METADATA_VERSION_ADDRESS_RANGES, METADATA_VERSION_MIN, SHARE_VERSION, STREAMS_VERSION,
};
use crate::types::{BrokerEpoch, BrokerId, LeaderEpoch, PartitionEpoch, TimestampMs, TopicId};
use kafka_protocol::messages::SnapshotHeaderRecord;
use std::collections::BTreeMap;
use std::iter;
use uuid::Uuid;

/// The snapshot for a node that keeps everything in the directory with this id, and leads it from now on. It has the lowest
/// `metadata.version`, which most releases of Kafka can read.
pub(super) fn bootstrap(image: &ClusterImage, node_id: BrokerId, directory_id: TopicId, now: TimestampMs) -> Vec<u8> {
    let header = SnapshotHeaderRecord::default().with_last_contained_log_timestamp(now.0);
    let mut snapshot = SnapshotWriter::new(LeaderEpoch(1), now, &[ControlRecord::SnapshotHeader(header)]);
    let levels = levels(image).map(|level| (None, level));
    snapshot.add(METADATA_VERSION_MIN, levels.chain(records(image, node_id, directory_id)));
    snapshot.finish()
}

/// Adds the metadata of the image to the snapshot of a new cluster, which has the levels of its features; `None` if it is incomplete.
///
/// The broker is in it as one that stopped cleanly at `epoch`. The controllers would treat an unknown one as crashed, and its partitions as
/// if they had lost records (KIP-966).
pub(super) fn grown(
    snapshot: &[u8],
    image: &ClusterImage,
    (node_id, epoch): (BrokerId, BrokerEpoch),
    directory_id: TopicId,
    now: TimestampMs,
) -> Option<Vec<u8>> {
    let mut snapshot = SnapshotWriter::extend(snapshot, now)?;
    let broker = stopped_broker(node_id, epoch, directory_id);
    snapshot.add(METADATA_VERSION_MIN, iter::once((None, broker)).chain(records(image, node_id, directory_id)));
    Some(snapshot.finish())
}

/// The records of the image, except for nodes and features. The node leads all partitions.
fn records(
    image: &ClusterImage,
    node_id: BrokerId,
    directory_id: TopicId,
) -> impl Iterator<Item = (Option<TimestampMs>, MetadataRecord)> {
    image.records().filter_map(move |(time, record)| match record {
        MetadataRecord::RegisterBroker(_) | MetadataRecord::RegisterController(_) | MetadataRecord::FeatureLevel(_) => {
            None
        }
        MetadataRecord::Partition(partition) => Some((time, lead(partition, node_id, directory_id).into())),
        other => Some((time, other)),
    })
}

/// A partition that the node leads in a new epoch, as after any start.
fn lead(partition: PartitionRecord, node_id: BrokerId, directory_id: TopicId) -> PartitionRecord {
    PartitionRecord {
        replicas: vec![node_id],
        isr: vec![node_id],
        removing_replicas: Vec::new(),
        adding_replicas: Vec::new(),
        leader: Some(node_id),
        leader_epoch: LeaderEpoch(partition.leader_epoch.0.saturating_add(1)),
        partition_epoch: PartitionEpoch(partition.partition_epoch.0.saturating_add(1)),
        directories: vec![directory_id.0],
        leader_recovery_state: LeaderRecoveryState::Recovered,
        eligible_leader_replicas: None,
        last_known_elr: None,
        ..partition
    }
}

/// The registration of a broker that has stopped, without an address.
fn stopped_broker(broker_id: BrokerId, broker_epoch: BrokerEpoch, directory_id: TopicId) -> MetadataRecord {
    MetadataRecord::RegisterBroker(RegisterBrokerRecord {
        broker_id,
        is_migrating_zk_broker: false,
        incarnation_id: Uuid::nil(),
        broker_epoch,
        endpoints: Vec::new(),
        features: Vec::new(),
        rack: None,
        fenced: true,
        in_controlled_shutdown: false,
        log_dirs: vec![directory_id.0],
        cordoned_log_dirs: None,
    })
}

/// The levels of features. A feature that is not finalized gets the level that the next start would give it.
fn levels(image: &ClusterImage) -> impl Iterator<Item = MetadataRecord> {
    let supported = CLUSTER_FEATURES.iter().filter(|feature| feature.initial != 0 && feature.name != ELR_VERSION);
    let mut levels: BTreeMap<_, _> = supported.map(|feature| (feature.name, feature.initial)).collect();
    levels.extend(image.features.iter().map(|(name, level)| (name.as_str(), *level)));
    // Earlier releases would ignore an ACL for a range of addresses, even one that denies.
    let has_ranges = image.acls.iter().any(|acl| AddressRange::parse(&acl.host).is_some());
    levels.insert(METADATA_VERSION, if has_ranges { METADATA_VERSION_ADDRESS_RANGES } else { METADATA_VERSION_MIN });
    // Kafka 4.3 and older do not start with a higher level.
    levels.entry(SHARE_VERSION).and_modify(|level| *level = (*level).min(1));
    // Kafka 4.1 does not start with this feature.
    levels.remove(STREAMS_VERSION);
    let records =
        levels.into_iter().map(|(name, level)| FeatureLevelRecord { name: name.into(), feature_level: level });
    records.map(MetadataRecord::FeatureLevel)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::records::{ConfigRecord, TopicRecord, resource_type};
    use crate::metadata::{PartitionRegistration, Replay};
    use crate::types::{ClusterId, PartitionIndex, ProducerId, TopicName};

    fn image(topics: usize) -> ClusterImage {
        let mut image = ClusterImage::new(ClusterId::random());
        let config = |resource_type, resource_name: &str| {
            let (resource_name, name, value) = (resource_name.into(), "max.connections".into(), Some("7".into()));
            ConfigRecord { resource_type, resource_name, name, value }.into()
        };
        let mut records = vec![
            FeatureLevelRecord { name: METADATA_VERSION.into(), feature_level: 29 }.into(),
            config(resource_type::BROKER, "1"),
            config(resource_type::BROKER, ""),
            config(resource_type::GROUP, "g"),
        ];
        for number in 0..topics {
            let topic_id = TopicId::random();
            let name = TopicName::new(&format!("{number}-{}", "n".repeat(40))).unwrap();
            records.push(TopicRecord { name, topic_id }.into());
            let (leader_epoch, partition_epoch) = (LeaderEpoch(4), PartitionEpoch(9));
            let partition =
                PartitionRegistration { leader_epoch, partition_epoch, ..PartitionRegistration::on(BrokerId(1)) };
            records.push(partition.to_record(topic_id, PartitionIndex(0)).into());
        }
        image.apply(TimestampMs(5), &records).unwrap();
        image.next_producer_id = ProducerId(3000);
        image
    }

    fn read(image: &ClusterImage, snapshot: &[u8]) -> ClusterImage {
        let mut replay = Replay::new(image.cluster_id.clone());
        replay.batches(snapshot).unwrap();
        assert!(replay.ignored().is_empty());
        replay.image().clone()
    }

    #[test]
    fn kafka_gets_the_same_metadata_and_the_node_leads_in_new_epochs() {
        // These are several batches.
        let image = image(20_000);
        let read = read(&image, &bootstrap(&image, BrokerId(1), TopicId::random(), TimestampMs(1000)));
        assert_eq!(read.features[METADATA_VERSION], 27, "the lowest level");
        assert_eq!(read.topics().len(), 20_000);
        let partition = &read.topics().next().unwrap().partitions[0];
        assert_eq!((partition.leader_epoch.0, partition.partition_epoch.0), (5, 10));
        assert_eq!(read.next_producer_id, image.next_producer_id);
        let settings = |of: &ClusterImage| {
            (of.default_broker_configs.clone(), of.broker_configs.clone(), of.group_configs.clone())
        };
        assert_eq!(settings(&read), settings(&image));
    }

    #[test]
    fn kafka_gets_only_levels_that_version_4_1_supports() {
        let mut image = image(0);
        let level = |(name, feature_level): (&str, i16)| {
            MetadataRecord::FeatureLevel(FeatureLevelRecord { name: name.into(), feature_level })
        };
        image.apply(TimestampMs(6), &[(SHARE_VERSION, 2), (STREAMS_VERSION, 1)].map(level)).unwrap();
        let read = read(&image, &bootstrap(&image, BrokerId(1), TopicId::random(), TimestampMs(1000)));
        assert_eq!(read.features.get(SHARE_VERSION), Some(&1));
        assert_eq!(read.features.get(STREAMS_VERSION), None);
    }

    #[test]
    fn a_directory_that_was_taken_over_and_never_served_has_levels_too() {
        let never_served = ClusterImage::new(ClusterId::random());
        let snapshot = bootstrap(&never_served, BrokerId(1), TopicId::random(), TimestampMs(0));
        assert_eq!(read(&never_served, &snapshot).features.get(METADATA_VERSION), Some(&27));
    }

    #[test]
    fn a_new_cluster_keeps_its_levels_and_knows_the_broker_as_stopped() {
        let (image, directory) = (image(3), TopicId::random());
        let new = bootstrap(&ClusterImage::new(image.cluster_id.clone()), BrokerId(1), directory, TimestampMs(0));
        let of_broker = (BrokerId(1), BrokerEpoch(0));
        let snapshot = grown(&new, &image, of_broker, directory, TimestampMs(1000)).unwrap();
        let read = read(&image, &snapshot);
        assert_eq!(read.features[METADATA_VERSION], 27, "not that of the image");
        assert!(read.topics().map(|topic| &topic.name).eq(image.topics().map(|topic| &topic.name)));
        let broker = &read.brokers[&BrokerId(1)];
        assert_eq!((broker.epoch, broker.fenced, broker.in_controlled_shutdown), (BrokerEpoch(0), true, false));
        let cut = &snapshot[..snapshot.len() - 1];
        assert_eq!(grown(cut, &image, of_broker, directory, TimestampMs(0)), None, "it is incomplete");
    }
}
