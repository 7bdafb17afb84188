//! The topics of the cluster, with the partitions that this broker hosts.
//!
//! Invariant: all values here are immutable. [`PartitionManager`](super::PartitionManager) replaces them as a whole, so that a lookup takes
//! no lock. The maps are persistent, so that a change of one topic copies only a few others.

use super::LookupError;
use super::hosted::Partition;
use crate::config::LogConfig;
use crate::metadata;
use crate::storage::Log;
use crate::types::{PartitionIndex, TopicId, TopicName};
use imbl::{HashMap, OrdMap};
use std::sync::Arc;

/// The state of a partition on this broker.
#[derive(Clone, Debug)]
pub(super) enum HostedPartition {
    /// Its log was opened.
    Online(Arc<Partition>),
    /// This broker has a replica, but its log could not be opened.
    Offline,
    /// As `Offline`, because the disk was full. [`reopen_after_full_disk`](super::PartitionManager::reopen_after_full_disk) tries again.
    DiskFull,
    /// This broker has no replica.
    NotHosted,
}

/// The state of the log of a local replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogHealth {
    /// It accepts records.
    Online,
    /// It could not be opened because the disk was full, and is tried again.
    DiskFull,
    /// It is offline, at least until the next start.
    Failed,
}

/// A topic with its partitions on this broker.
#[derive(Debug)]
pub struct HostedTopic {
    /// Its name.
    pub name: TopicName,
    /// Its id.
    pub id: TopicId,
    /// Its metadata, as far as it has been applied.
    pub metadata: Arc<metadata::Topic>,
    pub(super) partitions: Vec<HostedPartition>,
    /// Higher than that of all earlier values, of any topic.
    pub(super) version: u64,
    has_full_disk: bool,
    opened_count: usize,
}

impl HostedTopic {
    pub(super) fn new(
        metadata: Arc<metadata::Topic>,
        partitions: Vec<HostedPartition>,
        version: u64,
    ) -> Arc<HostedTopic> {
        let has_full_disk = partitions.iter().any(|partition| matches!(partition, HostedPartition::DiskFull));
        let opened_count =
            partitions.iter().filter(|partition| matches!(partition, HostedPartition::Online(_))).count();
        Arc::new(HostedTopic {
            name: metadata.name.clone(),
            id: metadata.id,
            metadata,
            partitions,
            version,
            has_full_disk,
            opened_count,
        })
    }

    /// Whether the settings of its logs on this broker meet a condition. All partitions share them.
    pub(super) fn has_config(&self, condition: impl Fn(&LogConfig) -> bool) -> bool {
        self.online_partitions().next().is_some_and(|partition| condition(&partition.config()))
    }

    /// The online partitions on this broker.
    pub fn online_partitions(&self) -> impl Iterator<Item = &Arc<Partition>> {
        self.partitions.iter().filter_map(|hosted| match hosted {
            HostedPartition::Online(partition) if !partition.log().is_offline() => Some(partition),
            HostedPartition::Online(_)
            | HostedPartition::DiskFull
            | HostedPartition::Offline
            | HostedPartition::NotHosted => None,
        })
    }

    /// The state of a partition's log; `None` if this broker has no replica, or the log is being replaced.
    pub fn log_health(&self, index: PartitionIndex) -> Option<LogHealth> {
        match self.partitions.get(usize::try_from(index.0).ok()?)? {
            HostedPartition::Online(partition) if partition.log().has_failed() => Some(LogHealth::Failed),
            HostedPartition::Online(partition) if partition.log().is_offline() => None,
            HostedPartition::Online(_) => Some(LogHealth::Online),
            HostedPartition::DiskFull => Some(LogHealth::DiskFull),
            HostedPartition::Offline => Some(LogHealth::Failed),
            HostedPartition::NotHosted => None,
        }
    }

    /// `remote.storage.enable`.
    pub fn is_tiered(&self) -> bool {
        crate::config::Tiering::from_configs(&self.metadata.configs).is_enabled()
    }

    /// The number of partitions of the topic, on all brokers.
    pub fn partition_count(&self) -> usize {
        self.partitions.len()
    }

    /// Finds a partition by its number.
    ///
    /// # Errors
    /// [`LookupError`] if this broker has no online replica of it.
    pub fn partition(&self, index: PartitionIndex) -> Result<&Arc<Partition>, LookupError> {
        match usize::try_from(index.0).ok().and_then(|i| self.partitions.get(i)) {
            Some(HostedPartition::Online(partition)) if partition.log().has_failed() => Err(LookupError::Offline),
            // It was moved away or deleted, or a truncation is replacing it.
            Some(HostedPartition::Online(partition)) if partition.log().is_offline() => Err(LookupError::NotHosted),
            Some(HostedPartition::Online(partition)) => Ok(partition),
            Some(HostedPartition::Offline | HostedPartition::DiskFull) => Err(LookupError::Offline),
            Some(HostedPartition::NotHosted) => Err(LookupError::NotHosted),
            None => Err(LookupError::Unknown),
        }
    }

    /// Whether the log of a partition could not be opened.
    pub fn has_failed_to_open(&self, index: PartitionIndex) -> bool {
        let found = usize::try_from(index.0).ok().and_then(|at| self.partitions.get(at));
        matches!(found, Some(HostedPartition::Offline | HostedPartition::DiskFull))
    }

    /// Whether a partition is offline because the disk was full.
    pub fn has_full_disk(&self) -> bool {
        self.has_full_disk
    }
}

/// All topics of the cluster, with their partitions on this broker.
#[derive(Clone, Debug, Default)]
pub struct HostedTopics {
    by_name: HashMap<TopicName, Arc<HostedTopic>>,
    by_id: HashMap<TopicId, Arc<HostedTopic>>,
    by_version: OrdMap<u64, Arc<HostedTopic>>,
    /// Those of the last image that was applied completely.
    pub(super) applied: metadata::Topics,
    opened_count: usize,
    cluster_partition_count: usize,
}

impl HostedTopics {
    /// A clone in which these topics are added, or replace those with their ids.
    pub(super) fn with(&self, topics: &[Arc<HostedTopic>]) -> HostedTopics {
        let mut hosted = self.clone();
        for topic in topics {
            hosted.remove(topic.id);
            hosted.by_name.insert(topic.name.clone(), topic.clone());
            hosted.by_id.insert(topic.id, topic.clone());
            hosted.by_version.insert(topic.version, topic.clone());
            hosted.opened_count += topic.opened_count;
            hosted.cluster_partition_count += topic.partition_count();
        }
        hosted
    }

    pub(super) fn remove(&mut self, id: TopicId) -> Option<Arc<HostedTopic>> {
        let topic = self.by_id.remove(&id)?;
        if self.by_name.get(&topic.name).is_some_and(|named| named.id == id) {
            self.by_name.remove(&topic.name);
        }
        self.by_version.remove(&topic.version);
        self.opened_count -= topic.opened_count;
        self.cluster_partition_count -= topic.partition_count();
        Some(topic)
    }

    /// All topics, in no particular order.
    pub fn topics(&self) -> impl Iterator<Item = &Arc<HostedTopic>> {
        self.by_version.values()
    }

    /// The topics with a higher version than this.
    pub(super) fn newer_than(&self, version: u64) -> impl Iterator<Item = &Arc<HostedTopic>> {
        self.by_version.range(version + 1..).map(|(_, topic)| topic)
    }

    /// Finds a topic by its name.
    pub fn topic(&self, name: &str) -> Option<&Arc<HostedTopic>> {
        // A request may repeat a very long name a million times. The length check avoids hashing it.
        if name.len() <= TopicName::LENGTH_MAX { self.by_name.get(name) } else { None }
    }

    /// Finds a topic by its id.
    pub fn topic_by_id(&self, id: TopicId) -> Option<&Arc<HostedTopic>> {
        self.by_id.get(&id)
    }

    /// The number of partitions whose logs were opened.
    pub(super) fn partition_count(&self) -> usize {
        self.opened_count
    }

    /// The number of partitions on all brokers, once these topics are added or changed.
    pub(super) fn cluster_partition_count_with(&self, changed: &[&Arc<metadata::Topic>]) -> usize {
        let known = changed.iter().filter_map(|topic| self.topic_by_id(topic.id)).map(|topic| topic.partition_count());
        self.cluster_partition_count - known.sum::<usize>()
            + changed.iter().map(|topic| topic.partitions.len()).sum::<usize>()
    }

    /// The partitions whose logs were opened. Some may have failed since.
    pub fn partitions(&self) -> impl Iterator<Item = &Arc<Partition>> {
        self.topics().flat_map(|topic| &topic.partitions).filter_map(|hosted| match hosted {
            HostedPartition::Online(partition) => Some(partition),
            HostedPartition::DiskFull | HostedPartition::Offline | HostedPartition::NotHosted => None,
        })
    }

    pub(super) fn logs(&self) -> Vec<Arc<Log>> {
        self.partitions().map(|partition| partition.log().clone()).collect()
    }
}
