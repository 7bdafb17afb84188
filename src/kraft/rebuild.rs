//! Derives metadata from the directories of partitions, after the loss of all metadata logs.
//!
//! Invariants:
//! * no default deletes a record: topics have neither retention nor compaction, except those of the coordinators;
//! * `allow.everyone.if.no.acl.found` opens nothing, because every resource has an ACL.

use crate::metadata::records::{
    AccessControlEntryRecord, ConfigRecord, MetadataRecord, RemoveTopicRecord, TopicRecord, resource_type,
};
use crate::metadata::{
    Acl, ClusterImage, Operation, PartitionRegistration, PatternType, Permission, Placement, Replay, ResourceType,
    directory_id,
};
use crate::storage::{self, DataDirectory, FoundPartition, StoredMetadata};
use crate::types::{
    BrokerId, ClusterId, LeaderEpoch, OFFSETS_TOPIC, Offset, OffsetAndEpoch, PartitionEpoch, PartitionIndex,
    TRANSACTIONS_TOPIC, TimestampMs, TopicId, TopicName, TopicPartition,
};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use uuid::Uuid;

/// The principal of the ACLs that only keep a broker closed.
pub const NOBODY: &str = "User:klamm-lost-acls";

/// The settings with which a topic deletes nothing.
pub const KEEPS_ALL: &[(&str, &str)] =
    &[("cleanup.policy", "delete"), ("retention.ms", "-1"), ("retention.bytes", "-1")];
const OF_COORDINATOR: &[(&str, &str)] = &[("cleanup.policy", "compact"), ("segment.bytes", "104857600")];
/// A number so far beyond those of the other partitions is more likely a date.
const INDEX_GAP_MAX: i32 = 1000;

/// Metadata with the topics of a data directory.
pub struct Rebuilt {
    /// Its partitions have the last epochs of their logs, and no leaders.
    pub image: ClusterImage,
    /// The users' topics that had been compacted.
    pub compacted: Vec<TopicName>,
    /// The partitions that have no directory and may have had records, as TOPIC-INDEX.
    pub missing: Vec<String>,
}

/// Assigns all partitions to these brokers. Changes nothing.
///
/// # Errors
/// A directory cannot be read.
pub fn rebuild(
    directory: &DataDirectory,
    cluster_id: ClusterId,
    brokers: &[BrokerId],
) -> Result<Rebuilt, storage::Error> {
    let mut rebuilt = Rebuilt { image: ClusterImage::new(cluster_id), compacted: Vec::new(), missing: Vec::new() };
    let mut records = Vec::from_iter(closing_acls());
    for (name, partitions) in &find_topics(directory)? {
        records.extend(topic_records(name, partitions, brokers)?);
        let was_hosted = |partition| directory.was_hosted(&TopicPartition { topic: name.clone(), partition });
        let are_all_known = brokers.len() == 1 && partitions.keys().copied().all(was_hosted);
        let missing = indexes(partitions)
            .filter(|index| !partitions.contains_key(index) && (!are_all_known || was_hosted(*index)));
        rebuilt.missing.extend(missing.map(|index| format!("{name}-{index}")));
        if !name.is_internal() && partitions.values().any(|found| directory.was_compacted(&found.topic_partition)) {
            rebuilt.compacted.push(name.clone());
        }
    }
    let applied = rebuilt.image.apply(TimestampMs(0), &records);
    applied.map_err(|error| storage::Error::Corrupt { path: directory.path().into(), what: error.to_string() })?;
    rebuilt.image.position = OffsetAndEpoch { offset: Offset(1), epoch: LeaderEpoch(1) };
    Ok(rebuilt)
}

/// The metadata in the log of a broker that is no controller.
///
/// # Errors
/// The log is damaged.
pub fn read_copy(folder: &Path, cluster_id: ClusterId) -> Result<ClusterImage, storage::Error> {
    let corrupt = |what| storage::Error::Corrupt { path: folder.into(), what };
    let (stored, mut replay) = (StoredMetadata::read(folder)?, Replay::new(cluster_id));
    let read = stored.snapshot.iter().try_for_each(|(end, snapshot)| replay.snapshot(*end, snapshot));
    read.and_then(|()| replay.batches(&stored.batches)).map_err(|error| corrupt(error.to_string()))?;
    Ok(replay.image().clone())
}

/// The records for metadata that may be outdated: they suspend its retention, and add the topics and partitions of a `newer` data directory.
/// These keep their ids, and so their committed offsets.
///
/// # Errors
/// A directory cannot be read.
pub fn catch_up(newer: Option<&DataDirectory>, image: &ClusterImage) -> Result<Vec<MetadataRecord>, storage::Error> {
    let (brokers, mut records) = (Vec::from_iter(image.brokers.keys().copied()), Vec::new());
    for topic in image.topics().filter(|topic| !topic.name.is_internal()) {
        records.extend(KEEPS_ALL.iter().map(|setting| config_record(&topic.name, setting)));
    }
    let Some(directory) = newer.filter(|_| !brokers.is_empty()) else { return Ok(records) };
    for (name, partitions) in &find_topics(directory)? {
        let known = image.topic(name.as_str());
        let is_copy = topic_id(partitions).is_some_and(|id| image.topic_by_id(id).is_some());
        // With too few partitions, coordinators would look for their state in the wrong ones.
        let has_wrong_size = name.is_internal() && indexes(partitions).count() > partitions.len();
        if let Some(topic) = known.filter(|topic| partitions.values().any(|found| found.belongs_to(topic.id))) {
            for (index, found) in partitions {
                // The same metadata may have been recovered before.
                if let Some(known) = topic.partition(*index)
                    && let Some(leader_epoch) = found.last_epoch()?.filter(|last| *last > known.leader_epoch)
                {
                    records.push(
                        PartitionRegistration { leader_epoch, ..known.clone() }.to_record(topic.id, *index).into(),
                    );
                }
            }
            records.extend(partition_records(topic.id, partitions, &brokers)?.into_iter().skip(topic.partitions.len()));
        } else if !is_copy && !has_wrong_size {
            records.extend(known.map(|deleted| RemoveTopicRecord { topic_id: deleted.id }.into()));
            records.extend(topic_records(name, partitions, &brokers)?);
        }
    }
    Ok(records)
}

fn topic_id(partitions: &BTreeMap<PartitionIndex, FoundPartition>) -> Option<TopicId> {
    partitions.values().find_map(|found| found.topic_id)
}

/// Sets a setting of a topic.
pub fn config_record(topic: &TopicName, (name, value): &(&str, &str)) -> MetadataRecord {
    let (resource_name, value) = (topic.to_string(), Some((*value).into()));
    ConfigRecord { resource_type: resource_type::TOPIC, resource_name, name: (*name).into(), value }.into()
}

/// Leaves out the copies that a person has made, such as `orders-2027` and `old-orders-0`.
fn find_topics(
    directory: &DataDirectory,
) -> Result<BTreeMap<TopicName, BTreeMap<PartitionIndex, FoundPartition>>, storage::Error> {
    let mut topics = BTreeMap::<_, BTreeMap<_, _>>::new();
    for found in directory.partitions()? {
        let name = found.topic_partition.clone();
        if found.topic_id.is_some() || found.last_epoch()?.is_some() {
            topics.entry(name.topic).or_default().insert(name.partition, found);
        }
    }
    for partitions in topics.values_mut() {
        let mut previous = 0;
        partitions.retain(|index, found| {
            let is_real = index.0 - previous <= INDEX_GAP_MAX || directory.was_hosted(&found.topic_partition);
            previous = if is_real { index.0 } else { previous };
            is_real
        });
    }
    let mut topics = Vec::from_iter(topics.into_iter().filter(|(_, partitions)| !partitions.is_empty()));
    topics.sort_by_cached_key(|(name, partitions)| {
        let was_hosted = partitions.values().any(|found| directory.was_hosted(&found.topic_partition));
        (Reverse((was_hosted, partitions.len())), name.as_str().len())
    });
    let mut ids = BTreeSet::new();
    Ok(topics.into_iter().filter(|(_, partitions)| topic_id(partitions).is_none_or(|id| ids.insert(id))).collect())
}

fn topic_records(
    name: &TopicName,
    partitions: &BTreeMap<PartitionIndex, FoundPartition>,
    brokers: &[BrokerId],
) -> Result<Vec<MetadataRecord>, storage::Error> {
    let topic_id = topic_id(partitions).unwrap_or_else(TopicId::random);
    let mut records = vec![TopicRecord { name: name.clone(), topic_id }.into()];
    let settings =
        if [OFFSETS_TOPIC, TRANSACTIONS_TOPIC].contains(&name.as_str()) { OF_COORDINATOR } else { KEEPS_ALL };
    let tiered = partitions.values().any(FoundPartition::is_tiered).then_some(&("remote.storage.enable", "true"));
    records.extend(settings.iter().chain(tiered).map(|setting| config_record(name, setting)));
    records.extend(partition_records(topic_id, partitions, brokers)?);
    Ok(records)
}

fn partition_records(
    topic_id: TopicId,
    partitions: &BTreeMap<PartitionIndex, FoundPartition>,
    brokers: &[BrokerId],
) -> Result<Vec<MetadataRecord>, storage::Error> {
    let mut records = Vec::new();
    let placement =
        Arc::new(Placement { directories: vec![directory_id::UNASSIGNED; brokers.len()], ..Placement::default() });
    for index in indexes(partitions) {
        let found = partitions.get(&index);
        let partition = PartitionRegistration {
            replicas: brokers.iter().cycle().skip(index.0 as usize).take(brokers.len()).copied().collect(),
            isr: Arc::default(),
            leader: None,
            leader_epoch: found.map(FoundPartition::last_epoch).transpose()?.flatten().unwrap_or(LeaderEpoch(0)),
            partition_epoch: PartitionEpoch(0),
            placement: placement.clone(),
        };
        records.push(partition.to_record(topic_id, index).into());
    }
    Ok(records)
}

fn indexes(partitions: &BTreeMap<PartitionIndex, FoundPartition>) -> impl Iterator<Item = PartitionIndex> {
    (0..=partitions.keys().last().map_or(0, |last| last.0)).map(PartitionIndex)
}

/// ACLs that only keep a broker closed.
pub fn closing_acls() -> impl Iterator<Item = MetadataRecord> {
    ResourceType::ALL.iter().map(|&resource_type| {
        let acl = Acl {
            resource_type,
            resource_name: if resource_type == ResourceType::Cluster { "kafka-cluster" } else { "*" }.into(),
            pattern_type: PatternType::Literal,
            principal: NOBODY.into(),
            host: "*".into(),
            operation: Operation::All,
            permission: Permission::Deny,
        };
        AccessControlEntryRecord { id: Uuid::new_v4(), acl }.into()
    })
}
