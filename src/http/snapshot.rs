//! The state of a broker at one moment, from which metrics and pages of the console are rendered.

use super::lag::Lags;
use super::summary::{ClusterSummary, ReplicaSummary};
use super::{AdminContext, RunningBroker, monitored};
use crate::client::admin::GroupLag;
use crate::coordinator::ListedGroup;
use crate::kraft::controller::QuorumState;
use crate::metadata::{self, ClusterImage};
use crate::partition::{Leadership, LookupError, Partition, Role};
use crate::runtime::Space;
use crate::storage::Positions;
use crate::types::{BrokerId, PartitionIndex, TopicPartition};
use std::cmp::Ordering;
use std::sync::Arc;

/// A partition with a replica on this broker that is online.
#[derive(Debug)]
pub(super) struct PartitionState {
    pub(super) partition: Arc<Partition>,
    pub(super) positions: Positions,
    pub(super) leadership: Arc<Leadership>,
    pub(super) role: Role,
    insync_min: usize,
}

impl PartitionState {
    fn new(partition: &Arc<Partition>) -> PartitionState {
        PartitionState {
            partition: partition.clone(),
            positions: partition.positions(),
            leadership: partition.leadership(),
            role: partition.role(),
            insync_min: partition.config().insync_replicas_min as usize,
        }
    }

    pub(super) fn name(&self) -> &TopicPartition {
        self.partition.topic_partition()
    }

    /// Compares the number of in-sync replicas with `min.insync.replicas`, or with the number of replicas if that is smaller.
    pub(super) fn in_sync(&self) -> Ordering {
        self.leadership.isr.len().cmp(&self.insync_min.min(self.leadership.replicas.len()))
    }

    /// Whether this broker leads the partition and some of its replicas are not in sync.
    pub(super) fn is_under_replicated(&self) -> bool {
        self.role.is_elected() && self.leadership.isr.len() < self.leadership.replicas.len()
    }
}

/// The partitions of this broker: those that are online, and the names of those that are offline. Both are ordered by name.
pub(super) fn partitions(context: &AdminContext) -> (Vec<PartitionState>, Vec<TopicPartition>) {
    let (mut served, mut offline) = (Vec::new(), Vec::new());
    let hosted = context.services.partitions.hosted();
    let mut topics: Vec<_> = hosted.topics().collect();
    topics.sort_unstable_by(|a, b| a.name.cmp(&b.name));
    for topic in topics {
        for index in (0..).map(PartitionIndex).take(topic.partition_count()) {
            match topic.partition(index) {
                Ok(partition) => served.push(PartitionState::new(partition)),
                Err(LookupError::Offline) => {
                    offline.push(TopicPartition { topic: topic.name.clone(), partition: index });
                }
                Err(LookupError::NotHosted | LookupError::Unknown) => {}
            }
        }
    }
    (served, offline)
}

/// All groups with their lag, ordered by name.
pub(super) fn groups(running: &RunningBroker) -> Vec<GroupLag> {
    lags(running, listed_groups(running))
}

/// The same for the [monitored](monitored::split) groups.
pub(super) fn monitored_groups(running: &RunningBroker) -> Vec<GroupLag> {
    lags(running, monitored::split(listed_groups(running), running.context.services.clock.now()).0)
}

/// The lag of a few groups. It does not use the cache of timestamps, which would then lose all other groups.
pub(super) fn chosen_groups(running: &RunningBroker, is_chosen: impl Fn(&ListedGroup) -> bool) -> Vec<GroupLag> {
    let Some(services) = &running.context.services.broker else { return Vec::new() };
    let chosen = listed_groups(running).into_iter().filter(is_chosen).collect();
    Lags::default().update(chosen, &services.groups, &services.partitions.hosted(), services.config.node_id)
}

fn listed_groups(running: &RunningBroker) -> Vec<ListedGroup> {
    running.context.services.broker.as_ref().and_then(|services| services.groups.list().ok()).unwrap_or_default()
}

fn lags(running: &RunningBroker, listed: Vec<ListedGroup>) -> Vec<GroupLag> {
    let Some(services) = &running.context.services.broker else { return Vec::new() };
    running.history.lock().lags.update(listed, &services.groups, &services.partitions.hosted(), services.config.node_id)
}

/// The state of a broker.
#[derive(Debug)]
pub(super) struct Snapshot {
    pub(super) node_id: BrokerId,
    pub(super) image: Arc<ClusterImage>,
    pub(super) quorum_state: QuorumState,
    pub(super) replicas: ReplicaSummary,
    pub(super) cluster: ClusterSummary,
    /// The lag of the monitored groups.
    pub(super) groups: Vec<GroupLag>,
    pub(super) monitored_groups: Vec<ListedGroup>,
    pub(super) other_groups: Vec<ListedGroup>,
    /// The space of the data directory's file system; `None` if it does not respond.
    pub(super) space: Option<Space>,
}

impl Snapshot {
    pub(super) fn take(running: &RunningBroker) -> Snapshot {
        let context = &running.context;
        let replicas = running.summaries.lock().update_replicas(&context.services.partitions);
        let image = context.services.image();
        let cluster = running.summaries.lock().update_cluster(&image, context.services.config.node_id);
        let (monitored_groups, other_groups) = monitored::split(listed_groups(running), context.services.clock.now());
        Snapshot {
            node_id: context.services.config.node_id,
            image,
            quorum_state: context.quorum_state(),
            replicas,
            cluster,
            groups: lags(running, monitored_groups.clone()),
            monitored_groups,
            other_groups,
            space: context.services.partitions.space().ok(),
        }
    }

    /// Partitions in the cluster without a leader. If a log failed here, the metadata may still name this broker as its leader.
    pub(super) fn leaderless(&self) -> usize {
        let is_led_here = |name: &&TopicPartition| {
            let topic = self.image.topic(name.topic.as_str());
            topic
                .and_then(|topic| topic.partition(name.partition))
                .is_some_and(|partition| partition.leader == Some(self.node_id))
        };
        self.cluster.leaderless + self.replicas.offline.iter().filter(is_led_here).count()
    }

    /// The metadata of a partition of this broker.
    pub(super) fn registration(&self, state: &PartitionState) -> Option<&metadata::PartitionRegistration> {
        let TopicPartition { topic, partition } = state.name();
        self.image.topic(topic.as_str())?.partition(*partition)
    }
}
