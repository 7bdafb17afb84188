//! Tracks the partitions for which the share coordinators have a state of the group.
//!
//! A change has three steps: the group marks the partitions, the share coordinators change their states, and the group stores the result.
//!
//! Invariants:
//! * every topic that may have a state is in the group's record, also after a crash between the steps. So deleting the group leaves no
//!   state behind;
//! * the record has all partitions that a topic had when the group first used it. Others were added later, and are not marked.

use super::ShareGroup;
use super::record::{NamedPartitions, PartitionStates, ShareGroupRecord, ShareSubscription};
use crate::group::modern::{GroupMetadata, Partitions};
use crate::metadata::{ClusterImage, Topic};
use crate::types::{MemberId, PartitionIndex, TopicId};
use std::collections::BTreeSet;

impl ShareGroup {
    /// The partitions of a member's topics that have no state yet.
    pub fn uninitialized(&self, member: &MemberId, image: &ClusterImage) -> Partitions {
        let names = self.members.get(member).into_iter().flat_map(|member| &member.subscription.topics);
        names.filter_map(|name| self.without_state(image.topic(name)?)).collect()
    }

    /// The partitions of a topic that have no state; `None` if all have one.
    pub(super) fn without_state(&self, topic: &Topic) -> Option<(TopicId, BTreeSet<PartitionIndex>)> {
        let known = self.variant.states.initialized.get(&topic.id).map(|(_, indexes)| indexes);
        if known.is_some_and(|known| known.len() == topic.partitions.len()) {
            return None;
        }
        Some((topic.id, indexes(topic).filter(|index| known.is_none_or(|known| !known.contains(index))).collect()))
    }

    /// Those of these partitions whose records are all new to the group: they were added to their topic after the group first used it, or
    /// the topic was created while a member subscribed to its name.
    pub fn added(&self, partitions: &Partitions, image: &ClusterImage) -> Partitions {
        let added = |(id, indexes): (&TopicId, &BTreeSet<PartitionIndex>)| {
            if image.topic_by_id(*id).is_some_and(|topic| self.is_newer_than_a_subscription(topic)) {
                return Some((*id, indexes.clone()));
            }
            let sets = [&self.variant.states.initializing, &self.variant.states.initialized];
            let known: Vec<_> = sets.into_iter().filter_map(|topics| topics.get(id)).collect();
            let is_added = |index: &PartitionIndex| known.iter().all(|(_, known)| !known.contains(index));
            (!known.is_empty()).then(|| (*id, indexes.iter().copied().filter(is_added).collect()))
        };
        partitions.iter().filter_map(added).collect()
    }

    fn is_newer_than_a_subscription(&self, topic: &Topic) -> bool {
        self.members.values().any(|member| member.subscription.precedes(topic))
    }

    /// Marks the new topics among partitions whose states are about to be initialized. Returns the records and the epoch of the new states.
    pub(crate) fn begin_initialization(
        &self,
        partitions: &Partitions,
        image: &ClusterImage,
    ) -> (Vec<ShareGroupRecord>, i32) {
        let mut states = self.states_of_existing_topics(image);
        let is_new = |id: &&TopicId| !states.initializing.contains_key(*id) && !states.initialized.contains_key(*id);
        let new_topics = partitions.keys().filter(is_new).filter_map(|id| image.topic_by_id(*id));
        let marked: Partitions = new_topics.map(|topic| (topic.id, indexes(topic).collect())).collect();
        add(&mut states.initializing, &marked, image);
        states.deleting.retain(|id, _| !partitions.contains_key(id));
        (vec![ShareGroupRecord::States(Some(states))], self.epoch.0)
    }

    /// Like [`begin_initialization`](ShareGroup::begin_initialization) for partitions that may have a state. A new epoch fences the leaders
    /// that have read it.
    pub(crate) fn begin_reset(&self, partitions: &Partitions, image: &ClusterImage) -> (Vec<ShareGroupRecord>, i32) {
        let epoch = self.epoch.next();
        let (mut records, _) = self.begin_initialization(partitions, image);
        records.insert(0, ShareGroupRecord::Group(Some(GroupMetadata { epoch, topics_hash: self.topics_hash })));
        (records, epoch.0)
    }

    /// Stores that partitions have a state.
    pub(crate) fn complete_initialization(&self, partitions: &Partitions, image: &ClusterImage) -> ShareGroupRecord {
        let mut states = self.states_of_existing_topics(image);
        add(&mut states.initialized, partitions, image);
        states.initializing.retain(|id, (_, indexes)| {
            indexes.retain(|index| partitions.get(id).is_none_or(|done| !done.contains(index)));
            !indexes.is_empty()
        });
        ShareGroupRecord::States(Some(states))
    }

    /// Marks the topics whose states are about to be deleted: those that `is_chosen`, and that may have one. Returns their partitions.
    pub(crate) fn begin_deletion(
        &self,
        is_chosen: impl Fn(TopicId) -> bool,
        image: &ClusterImage,
    ) -> (ShareGroupRecord, Partitions) {
        let mut states = self.states_of_existing_topics(image);
        for topics in [&mut states.initializing, &mut states.initialized] {
            states
                .deleting
                .extend(topics.iter().filter(|(id, _)| is_chosen(**id)).map(|(id, (name, _))| (*id, name.clone())));
            topics.retain(|id, _| !is_chosen(*id));
        }
        let chosen = states.deleting.keys().filter(|id| is_chosen(**id)).filter_map(|id| image.topic_by_id(*id));
        let partitions = chosen.map(|topic| (topic.id, indexes(topic).collect())).collect();
        (ShareGroupRecord::States(Some(states)), partitions)
    }

    /// Stores that topics have no state.
    pub(crate) fn complete_deletion(&self, topics: &BTreeSet<TopicId>) -> ShareGroupRecord {
        let mut states = self.variant.states.clone();
        states.deleting.retain(|id, _| !topics.contains(id));
        ShareGroupRecord::States(Some(states))
    }

    /// The share coordinators delete the states of deleted topics by themselves.
    fn states_of_existing_topics(&self, image: &ClusterImage) -> PartitionStates {
        let mut states = self.variant.states.clone();
        let exists = |id: &TopicId| image.topic_by_id(*id).is_some();
        states.initializing.retain(|id, _| exists(id));
        states.initialized.retain(|id, _| exists(id));
        states.deleting.retain(|id, _| exists(id));
        states
    }
}

impl ShareSubscription {
    /// Whether the topic was created while the member subscribed to its name.
    pub(super) fn precedes(&self, topic: &Topic) -> bool {
        self.topics.contains(topic.name.as_str())
            && self.older_topics.as_ref().is_some_and(|ids| !ids.contains(&topic.id))
    }
}

fn indexes(topic: &Topic) -> impl Iterator<Item = PartitionIndex> {
    (0..).map(PartitionIndex).take(topic.partitions.len())
}

fn add(topics: &mut NamedPartitions, partitions: &Partitions, image: &ClusterImage) {
    for (topic, indexes) in partitions.iter().filter_map(|(id, indexes)| Some((image.topic_by_id(*id)?, indexes))) {
        topics.entry(topic.id).or_insert_with(|| (topic.name.as_str().into(), BTreeSet::new())).1.extend(indexes);
    }
}
