//! The records of a decision about partitions, and the partitions as they will be after them.
//!
//! Invariant: each change is decided on the result of those before it, so that a request may name a partition more than once.
//!
//! Source: `ReplicationControlManager.generateLeaderAndIsrUpdates`, `LeaderAcceptor`, `getTopicEffectiveMinIsr`.

use super::ClusterSettings;
use super::partition_change::{Conditions, Election, PartitionChange};
use crate::controller::{Decision, MIN_INSYNC_REPLICAS};
use crate::metadata::records::MetadataRecord;
use crate::metadata::{
    Broker, ClusterImage, ELR_VERSION, PartitionRegistration, Topic, UNCLEAN_ELECTION, directory_id,
};
use crate::types::{BrokerId, PartitionIndex, TopicId};
use std::collections::HashMap;

/// A change of a broker that is not in the image yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BrokerEvent {
    /// Nothing.
    None,
    /// It stops leading partitions, and leaves ISRs.
    Leaves(BrokerId),
    /// It can lead partitions again.
    Joins(BrokerId),
    /// It may have lost records, and leaves ISRs and eligible leader replicas.
    Crashed(BrokerId),
}

/// A decision in the making.
pub(super) struct Changes<'a> {
    image: &'a ClusterImage,
    settings: &'a ClusterSettings,
    records: Vec<MetadataRecord>,
    changed: HashMap<(TopicId, PartitionIndex), PartitionRegistration>,
}

impl<'a> Changes<'a> {
    pub(super) fn new(image: &'a ClusterImage, settings: &'a ClusterSettings) -> Changes<'a> {
        Changes { image, settings, records: Vec::new(), changed: HashMap::new() }
    }

    pub(super) fn image(&self) -> &'a ClusterImage {
        self.image
    }

    /// The partition after the changes so far.
    pub(super) fn partition(&self, topic: &'a Topic, index: PartitionIndex) -> Option<&PartitionRegistration> {
        self.changed.get(&(topic.id, index)).or_else(|| topic.partition(index))
    }

    /// The election for a topic when a leader is gone.
    pub(super) fn election(&self, topic: &Topic) -> Election {
        match self.config(topic, UNCLEAN_ELECTION) {
            Some(value) if value.eq_ignore_ascii_case("true") => Election::Unclean,
            None if self.settings.unclean_leader_election => Election::Unclean,
            Some(_) | None => Election::Online,
        }
    }

    /// Whether the cluster has eligible leader replicas (KIP-966).
    pub(super) fn has_elr(&self) -> bool {
        self.image.features.get(ELR_VERSION).is_some_and(|level| *level > 0)
    }

    pub(super) fn push(&mut self, record: impl Into<MetadataRecord>) {
        self.records.push(record.into());
    }

    pub(super) fn len(&self) -> usize {
        self.records.len()
    }

    /// The number of partitions whose leader changes.
    pub(super) fn moved_leaders(&self) -> usize {
        let before = |(topic, index): (TopicId, PartitionIndex)| self.image.topic_by_id(topic)?.partition(index);
        self.changed.iter().filter(|(id, after)| before(**id).is_some_and(|one| one.leader != after.leader)).count()
    }

    pub(super) fn with_reply<T>(self, reply: T) -> Decision<T> {
        (self.records, reply)
    }

    /// Decides a change of a partition. Returns whether it has an effect.
    pub(super) fn change(&mut self, topic: &'a Topic, index: PartitionIndex, change: &PartitionChange) -> bool {
        self.change_after(BrokerEvent::None, topic, index, change)
    }

    /// Decides what an event means for the partitions that `is_affected` selects.
    pub(super) fn update_leaders_and_isrs(
        &mut self,
        event: BrokerEvent,
        is_affected: impl Fn(&PartitionRegistration) -> bool,
    ) {
        self.update_in_topics(event, |_, partition| is_affected(partition));
    }

    /// The same, where the selection depends on the topic.
    pub(super) fn update_in_topics(
        &mut self,
        event: BrokerEvent,
        is_affected: impl Fn(&Topic, &PartitionRegistration) -> bool,
    ) {
        let (leaves, crashed) = match event {
            BrokerEvent::None | BrokerEvent::Joins(_) => (None, None),
            BrokerEvent::Leaves(broker) => (Some(broker), None),
            BrokerEvent::Crashed(broker) => (Some(broker), Some(broker)),
        };
        for topic in self.image.topics() {
            for index in (0..).map(PartitionIndex).take(topic.partitions.len()) {
                let Some(partition) = self.partition(topic, index).filter(|partition| is_affected(topic, partition))
                else {
                    continue;
                };
                let isr = partition.isr.iter().copied().filter(|replica| leaves != Some(*replica)).collect();
                let election = self.election(topic);
                let change = PartitionChange { isr: Some(isr), crashed, election, ..PartitionChange::default() };
                self.change_after(event, topic, index, &change);
            }
        }
    }

    fn change_after(
        &mut self,
        event: BrokerEvent,
        topic: &'a Topic,
        index: PartitionIndex,
        change: &PartitionChange,
    ) -> bool {
        let Some(partition) = self.partition(topic, index) else { return false };
        let conditions = Conditions {
            min_insync_replicas: self.min_insync_replicas(topic, partition),
            has_elr: self.has_elr(),
            may_lead: &|broker| {
                self.may_lead(event, partition, broker)
                    || (change.election == Election::Forced
                        && self.has_only_new_directories(partition)
                        && self.can_be_forced(partition, broker))
            },
            has_new_directory: &|id| self.has_new_directory(partition, id),
            reports_logs: &|broker| self.image.brokers.get(&broker).is_some_and(Broker::reports_logs),
            share_machine: &|brokers| self.share_machine(brokers),
            default_directory: &|broker| {
                let registered = self.image.brokers.get(&broker);
                registered.map_or(directory_id::UNASSIGNED, |broker| broker.default_directory())
            },
        };
        let Some(record) = change.decide((topic.id, index), partition, &conditions) else { return false };
        let mut changed = partition.clone();
        if record.apply(&mut changed).is_err() {
            // An epoch of the partition is exhausted. It stays as it is.
            return false;
        }
        debug_assert!(change.keeps_invariants(partition, &changed), "{change:?} turns {partition:?} into {changed:?}");
        let placement = &changed.placement;
        let is_moving = !placement.adding.is_empty() || !placement.removing.is_empty();
        let may_end_move =
            is_moving && placement.is_recovering && changed.leader.is_some_and(|new| Some(new) != partition.leader);
        self.changed.insert((topic.id, index), changed);
        self.push(record);
        if may_end_move {
            // An unclean election has put its leader into the ISR, which may be all that a reassignment waits for.
            self.change_after(event, topic, index, &PartitionChange::default());
        }
        true
    }

    /// Whether there are brokers, and all have registered the same boot id. Those that have one report their synced replicas.
    pub(super) fn share_machine(&self, brokers: &[BrokerId]) -> bool {
        let mut boot_ids = brokers.iter().map(|id| self.image.brokers.get(id).and_then(Broker::boot_id));
        boot_ids.next().flatten().is_some_and(|first| boot_ids.all(|other| other == Some(first)))
    }

    /// Whether a replica is available, whichever records it has.
    pub(super) fn can_lead(&self, partition: &PartitionRegistration, id: BrokerId) -> bool {
        self.may_lead(BrokerEvent::None, partition, id)
    }

    /// The same for an operator's election, which may take a replica in a new directory.
    pub(super) fn can_be_forced(&self, partition: &PartitionRegistration, id: BrokerId) -> bool {
        let is_active = self.image.brokers.get(&id).is_some_and(Broker::is_active);
        self.can_lead(partition, id) || (is_active && self.has_new_directory(partition, id))
    }

    /// Whether a broker of Klamm has another directory than the one in which its replica was assigned, or last in sync.
    pub(super) fn has_new_directory(&self, partition: &PartitionRegistration, id: BrokerId) -> bool {
        self.image
            .brokers
            .get(&id)
            .is_some_and(|broker| broker.reports_logs() && partition.has_replaced_directory(broker))
    }

    fn has_only_new_directories(&self, partition: &PartitionRegistration) -> bool {
        partition.replicas.iter().all(|id| self.has_new_directory(partition, *id))
    }

    fn may_lead(&self, event: BrokerEvent, partition: &PartitionRegistration, id: BrokerId) -> bool {
        let Some((broker, directory)) = self.image.brokers.get(&id).zip(partition.directory(id)) else { return false };
        let is_active = match event {
            BrokerEvent::Leaves(gone) | BrokerEvent::Crashed(gone) if gone == id => false,
            BrokerEvent::Joins(new) if new == id => !broker.in_controlled_shutdown,
            BrokerEvent::None | BrokerEvent::Leaves(_) | BrokerEvent::Joins(_) | BrokerEvent::Crashed(_) => {
                broker.is_active()
            }
        };
        is_active && broker.has_online_directory(directory)
    }

    /// The size of the ISR below which the partition's leader commits nothing. Kafka's controller limits it by the replicas of the
    /// topic's first partition, and so overlooks eligible leader replicas of partitions that have more.
    pub(super) fn min_insync_replicas(&self, topic: &Topic, partition: &PartitionRegistration) -> usize {
        let configured = self.config(topic, MIN_INSYNC_REPLICAS).and_then(|value| value.parse().ok());
        configured.unwrap_or(self.settings.min_insync_replicas).min(partition.replicas.len())
    }

    /// Whether a partition with three or more replicas would commit records on only one of them if this broker left its ISR.
    pub(super) fn is_needed_as_second_copy(&self, id: BrokerId) -> bool {
        self.image.topics().any(|topic| {
            topic.partitions.iter().any(|partition| {
                partition.replicas.len() > 2
                    && partition.isr.len() == 2
                    && partition.isr.contains(&id)
                    && self.min_insync_replicas(topic, partition) < 2
            })
        })
    }

    /// The setting of a topic, or the dynamic default of all brokers.
    fn config<'b>(&'b self, topic: &'b Topic, name: &str) -> Option<&'b str> {
        let found = topic.configs.get(name).or_else(|| self.image.default_broker_configs.get(name));
        found.map(String::as_str)
    }
}
