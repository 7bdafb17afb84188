//! Sums over partitions, for metrics and health checks.
//!
//! Invariants:
//! * an update reads only the partitions that have changed, and adds up the sums of the topics;
//! * it never waits for the disk, and keeps no partition alive.

use crate::metadata::{self, ClusterImage};
use crate::partition::{Chore, HostedTopic, LookupError, Partition, PartitionManager, Visits};
use crate::types::{BrokerId, PartitionIndex, TopicId, TopicName, TopicPartition};
use std::collections::{BTreeMap, HashMap};
use std::ops::Index;
use std::sync::{Arc, Weak};

/// A sum over the online replicas of this broker. Those about the ISR count only partitions led here.
#[derive(Clone, Copy, Debug)]
pub(super) enum Figure {
    Online,
    Led,
    UnderReplicated,
    UnderMinIsr,
    AtMinIsr,
    RetentionBlocked,
    Producers,
    SizeBytes,
}

/// A value for each [`Figure`].
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Figures([u64; Figure::SizeBytes as usize + 1]);

/// The replicas of this broker.
#[derive(Debug, Default)]
pub(super) struct ReplicaSummary {
    pub(super) figures: Figures,
    /// The largest lag of a follower, in records.
    pub(super) lag_max: i64,
    /// The size of each topic with an online replica, ordered by name.
    pub(super) sizes: Vec<(TopicName, u64)>,
    /// Ordered by name.
    pub(super) offline: Vec<TopicPartition>,
}

/// Counts of partitions in the metadata.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ClusterSummary {
    pub(super) partitions: usize,
    pub(super) leaderless: usize,
    /// Not led by their preferred replica.
    pub(super) imbalanced: usize,
    /// Led by this broker, and being reassigned.
    pub(super) reassigning: usize,
}

/// The sums of each topic at the last update.
#[derive(Debug, Default)]
pub(super) struct Summaries {
    replicas: HashMap<TopicId, TopicReplicas>,
    metadata: HashMap<TopicId, (Weak<metadata::Topic>, ClusterSummary)>,
}

#[derive(Debug)]
struct TopicReplicas {
    name: TopicName,
    sum: Figures,
    partitions: HashMap<PartitionIndex, Figures>,
    /// Only the followers that lag.
    lags: BTreeMap<PartitionIndex, i64>,
    offline: Vec<PartitionIndex>,
}

impl Summaries {
    /// The current sums over the replicas of this broker.
    pub(super) fn update_replicas(&mut self, manager: &PartitionManager) -> ReplicaSummary {
        let Visits { partitions, changed } = manager.visits(Chore::Summary);
        if changed.are_all {
            self.replicas.clear();
        }
        changed.deleted.iter().for_each(|topic| drop(self.replicas.remove(&topic.id)));
        self.replicas.extend(changed.topics.iter().map(|topic| (topic.id, TopicReplicas::new(topic))));
        for partition in &partitions {
            if let Some(topic) = self.replicas.get_mut(&partition.topic_id()) {
                topic.update(partition);
            }
        }
        let mut summary = ReplicaSummary::default();
        self.replicas.values().for_each(|topic| topic.add_to(&mut summary));
        summary.sizes.sort_unstable();
        summary.offline.sort_unstable();
        summary
    }

    /// The counts of an image, for the broker `local`.
    pub(super) fn update_cluster(&mut self, image: &ClusterImage, local: BrokerId) -> ClusterSummary {
        self.metadata.retain(|id, (counted, _)| {
            image.topic_by_id(*id).is_some_and(|topic| std::ptr::eq(Arc::as_ptr(topic), counted.as_ptr()))
        });
        let mut sum = ClusterSummary::default();
        for topic in image.topics() {
            let count = || (Arc::downgrade(topic), ClusterSummary::for_topic(topic, local));
            let (_, counts) = self.metadata.entry(topic.id).or_insert_with(count);
            sum.partitions += counts.partitions;
            sum.leaderless += counts.leaderless;
            sum.imbalanced += counts.imbalanced;
            sum.reassigning += counts.reassigning;
        }
        sum
    }
}

impl TopicReplicas {
    /// Has no online partition yet.
    fn new(topic: &HostedTopic) -> TopicReplicas {
        let indexes = (0..).map(PartitionIndex).take(topic.partition_count());
        TopicReplicas {
            name: topic.name.clone(),
            sum: Figures::default(),
            partitions: HashMap::new(),
            lags: BTreeMap::new(),
            offline: indexes.filter(|index| matches!(topic.partition(*index), Err(LookupError::Offline))).collect(),
        }
    }

    fn update(&mut self, partition: &Partition) {
        let index = partition.topic_partition().partition;
        let now = Figures::read(partition);
        self.sum.add(&now);
        self.sum.subtract(&self.partitions.insert(index, now).unwrap_or_default());
        match partition.lag() {
            0 => self.lags.remove(&index),
            lag => self.lags.insert(index, lag),
        };
    }

    fn add_to(&self, summary: &mut ReplicaSummary) {
        summary.figures.add(&self.sum);
        summary.lag_max = self.lags.values().copied().fold(summary.lag_max, i64::max);
        if !self.partitions.is_empty() {
            summary.sizes.push((self.name.clone(), self.sum[Figure::SizeBytes]));
        }
        summary
            .offline
            .extend(self.offline.iter().map(|&partition| TopicPartition { topic: self.name.clone(), partition }));
    }
}

impl Figures {
    fn read(partition: &Partition) -> Figures {
        let leadership = partition.leadership();
        let in_sync = leadership.isr.len();
        let required = (partition.config().insync_replicas_min as usize).min(leadership.replicas.len());
        let is_led = partition.role().is_elected();
        let if_led = |condition: bool| u64::from(is_led && condition);
        Figures([
            1,
            u64::from(is_led),
            if_led(in_sync < leadership.replicas.len()),
            if_led(in_sync < required),
            if_led(in_sync == required),
            u64::from(partition.is_retention_blocked()),
            partition.stored_log().producer_count() as u64,
            partition.size_bytes(),
        ])
    }

    fn add(&mut self, more: &Figures) {
        self.0.iter_mut().zip(more.0).for_each(|(sum, more)| *sum += more);
    }

    fn subtract(&mut self, less: &Figures) {
        self.0.iter_mut().zip(less.0).for_each(|(sum, less)| *sum -= less);
    }
}

impl Index<Figure> for Figures {
    type Output = u64;

    fn index(&self, figure: Figure) -> &u64 {
        &self.0[figure as usize]
    }
}

impl ClusterSummary {
    fn for_topic(topic: &metadata::Topic, local: BrokerId) -> ClusterSummary {
        let mut counts = ClusterSummary { partitions: topic.partitions.len(), ..ClusterSummary::default() };
        for partition in &topic.partitions {
            let is_moving = !partition.placement.adding.is_empty() || !partition.placement.removing.is_empty();
            counts.leaderless += usize::from(partition.leader.is_none());
            counts.imbalanced += usize::from(partition.leader.as_ref() != partition.replicas.first());
            counts.reassigning += usize::from(is_moving && partition.leader == Some(local));
        }
        counts
    }
}
