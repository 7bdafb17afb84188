//! Descriptions of streams groups for StreamsGroupDescribe and for the lag.

use super::StreamsGroup;
use super::member::{MemberMetadata, StreamsMember};
use super::status::StatusCode;
use super::tasks::{TaskOffsets, Tasks};
use super::topics::ConfiguredTopology;
use super::topology::{Subtopology, Topology};
use crate::metadata::ClusterImage;
use crate::types::{MemberEpoch, MemberId, TopicName, TopicPartition};
use std::collections::BTreeSet;
use std::sync::Arc;

/// A streams group as StreamsGroupDescribe shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedStreamsGroup {
    /// Kafka's name of the group's state.
    pub state: &'static str,
    /// The group epoch.
    pub epoch: MemberEpoch,
    /// The epoch of the target assignment.
    pub target_epoch: MemberEpoch,
    /// The topology with sorted lists. If the group is ready, its internal topics have their numbers of partitions.
    pub topology: Topology,
    /// Why the group is not ready.
    pub obstacle: Option<String>,
    /// All members.
    pub members: Vec<DescribedStreamsMember>,
}

/// A member of a streams group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedStreamsMember {
    /// The member id.
    pub id: MemberId,
    /// The member epoch.
    pub epoch: MemberEpoch,
    /// What it has said about itself.
    pub metadata: Arc<MemberMetadata>,
    /// The tasks that it may have.
    pub assigned: Tasks,
    /// Its target assignment.
    pub target: Tasks,
    /// How far its copies of state have come.
    pub offsets: TaskOffsets,
    /// The ends of their changelogs.
    pub end_offsets: TaskOffsets,
}

impl StreamsGroup {
    /// Kafka's name of the group's state.
    pub fn state(&self) -> &'static str {
        if self.members.is_empty() {
            "Empty"
        } else if self.variant.stored.ready_topology_epoch != self.variant.topology.epoch {
            "NotReady"
        } else if self.epoch > self.target.epoch {
            "Assigning"
        } else if self.members.values().all(|member| member.current.is_reconciled(self.target.epoch)) {
            "Stable"
        } else {
            "Reconciling"
        }
    }

    pub fn describe(&self, image: &ClusterImage) -> DescribedStreamsGroup {
        let configured = self.configured(image);
        let obstacle = match configured.as_ref().map(|configured| &configured.obstacle) {
            Err(invalid) => Some(invalid.to_string()),
            Ok(None) => None,
            Ok(Some(status)) => match &self.variant.creation_error {
                Some(error) if status.code == StatusCode::MissingInternalTopics => {
                    Some(format!("{}; {error}", status.detail))
                }
                _ => Some(status.detail.clone()),
            },
        };
        let configured = configured.ok();
        let subtopologies = self.variant.topology.sorted().into_iter();
        let subtopologies = subtopologies.map(|subtopology| describe_subtopology(subtopology, configured.as_deref()));
        DescribedStreamsGroup {
            state: self.state(),
            epoch: self.epoch,
            target_epoch: self.target.epoch,
            topology: Topology { epoch: self.variant.topology.epoch, subtopologies: subtopologies.collect() },
            obstacle,
            members: self.members.iter().map(|(id, member)| describe_member(id, member)).collect(),
        }
    }

    /// The topics that the topology reads; `None` if it is invalid.
    pub fn input_topics(&self, image: &ClusterImage) -> Option<BTreeSet<String>> {
        Some(self.configured(image).ok()?.readers.keys().map(ToString::to_string).collect())
    }

    /// The partitions that the active tasks of all members read.
    pub fn assigned_partitions(&self, image: &ClusterImage) -> Vec<TopicPartition> {
        let Ok(configured) = self.configured(image) else { return Vec::new() };
        let mut all = Vec::new();
        for member in self.members.values() {
            for (name, partitions) in configured.partitions(&member.current.assigned.active) {
                let Ok(topic) = TopicName::new(&name) else { continue };
                all.extend(partitions.into_iter().map(|partition| TopicPartition { topic: topic.clone(), partition }));
            }
        }
        all
    }
}

fn describe_subtopology(subtopology: &Subtopology, configured: Option<&ConfiguredTopology>) -> Subtopology {
    let mut described = subtopology.clone();
    described.sources.sort_unstable();
    described.repartition_sinks.sort_unstable();
    described.repartition_sources.sort_by(|one, other| one.name.cmp(&other.name));
    described.changelogs.sort_by(|one, other| one.name.cmp(&other.name));
    if let Some(found) = configured.and_then(|configured| configured.subtopologies.get(&subtopology.id)) {
        described.repartition_sources.iter_mut().for_each(|topic| topic.partitions = found.inputs[&topic.name]);
        described.changelogs.iter_mut().for_each(|topic| topic.partitions = found.task_count);
    }
    described
}

fn describe_member(id: &MemberId, member: &StreamsMember) -> DescribedStreamsMember {
    DescribedStreamsMember {
        id: id.clone(),
        epoch: member.current.epoch,
        metadata: member.metadata.clone(),
        assigned: member.current.assigned.clone(),
        target: member.target.as_deref().cloned().unwrap_or_default(),
        offsets: member.offsets.clone(),
        end_offsets: member.end_offsets.clone(),
    }
}
