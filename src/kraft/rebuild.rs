//! Derives metadata from the directories of partitions, after the loss of all metadata logs.
//!
//! Invariants:
//! * no default deletes a record: topics have neither retention nor compaction, except those of the coordinators;
//! * `allow.everyone.if.no.acl.found` opens nothing, because every resource has an ACL.

use crate::metadata::records::{AccessControlEntryRecord, ConfigRecord, MetadataRecord, TopicRecord, resource_type};
use crate::metadata::{
    Acl, ClusterImage, Operation, PartitionRegistration, PatternType, Permission, Placement, ResourceType, directory_id,
};
use crate::storage::{self, DataDirectory, FoundPartition};
use crate::types::{
    BrokerId, ClusterId, LeaderEpoch, OFFSETS_TOPIC, Offset, OffsetAndEpoch, PartitionEpoch, PartitionIndex,
    TRANSACTIONS_TOPIC, TimestampMs, TopicId, TopicName,
};
use std::collections::BTreeMap;
use std::sync::Arc;
use uuid::Uuid;

/// The principal of the ACLs that only keep a broker closed.
pub const NOBODY: &str = "User:klamm-lost-acls";

const KEEPS_ALL: &[(&str, &str)] = &[("cleanup.policy", "delete"), ("retention.ms", "-1"), ("retention.bytes", "-1")];
const OF_COORDINATOR: &[(&str, &str)] = &[("cleanup.policy", "compact"), ("segment.bytes", "104857600")];
/// A directory with a higher number and without a topic id is more likely a person's, such as `backup-20270101`.
const UNIDENTIFIED_INDEX_MAX: i32 = 1000;

/// Metadata with the topics of a data directory.
pub struct Rebuilt {
    /// Its partitions have the last epochs of their logs, and no leaders.
    pub image: ClusterImage,
    /// The users' topics that had been compacted.
    pub compacted: Vec<TopicName>,
    /// The partitions that have no directory, as TOPIC-INDEX.
    pub missing: Vec<String>,
}

/// Assigns all partitions to these brokers. Changes nothing.
///
/// # Errors
/// A directory cannot be read, or two topics have the same id.
pub fn rebuild(
    directory: &DataDirectory,
    cluster_id: ClusterId,
    brokers: &[BrokerId],
) -> Result<Rebuilt, storage::Error> {
    let mut rebuilt = Rebuilt { image: ClusterImage::new(cluster_id), compacted: Vec::new(), missing: Vec::new() };
    let mut records = Vec::from_iter(closing_acls());
    for (name, partitions) in &find_topics(directory)? {
        records.extend(topic_records(name, partitions, brokers)?);
        let missing = indexes(partitions).filter(|index| !partitions.contains_key(index));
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

/// The records for internal topics that were created after `image`, if the directory has all their partitions.
///
/// # Errors
/// A directory cannot be read.
pub fn newer_internal_topics(
    directory: &DataDirectory,
    image: &ClusterImage,
) -> Result<Vec<MetadataRecord>, storage::Error> {
    let (brokers, mut records) = (Vec::from_iter(image.brokers.keys().copied()), Vec::new());
    for (name, partitions) in &find_topics(directory)? {
        let is_whole = indexes(partitions).count() == partitions.len();
        if name.is_internal() && image.topic(name.as_str()).is_none() && is_whole && !brokers.is_empty() {
            records.extend(topic_records(name, partitions, &brokers)?);
        }
    }
    Ok(records)
}

fn find_topics(
    directory: &DataDirectory,
) -> Result<BTreeMap<TopicName, BTreeMap<PartitionIndex, FoundPartition>>, storage::Error> {
    let mut topics = BTreeMap::<_, BTreeMap<_, _>>::new();
    for found in directory.partitions()? {
        let name = found.topic_partition.clone();
        if found.topic_id.is_some() || (name.partition.0 < UNIDENTIFIED_INDEX_MAX && found.last_epoch()?.is_some()) {
            topics.entry(name.topic).or_default().insert(name.partition, found);
        }
    }
    Ok(topics)
}

fn topic_records(
    name: &TopicName,
    partitions: &BTreeMap<PartitionIndex, FoundPartition>,
    brokers: &[BrokerId],
) -> Result<Vec<MetadataRecord>, storage::Error> {
    let topic_id = partitions.values().find_map(|found| found.topic_id).unwrap_or_else(TopicId::random);
    let mut records = vec![TopicRecord { name: name.clone(), topic_id }.into()];
    let settings =
        if [OFFSETS_TOPIC, TRANSACTIONS_TOPIC].contains(&name.as_str()) { OF_COORDINATOR } else { KEEPS_ALL };
    let tiered = partitions.values().any(FoundPartition::is_tiered).then_some(&("remote.storage.enable", "true"));
    records.extend(settings.iter().chain(tiered).map(|(setting, value)| {
        let (resource_name, value) = (name.to_string(), Some((*value).into()));
        ConfigRecord { resource_type: resource_type::TOPIC, resource_name, name: (*setting).into(), value }.into()
    }));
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

fn closing_acls() -> impl Iterator<Item = MetadataRecord> {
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
