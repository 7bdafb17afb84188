//! The recent events of the cluster: nodes that left and returned, elections, and changes of settings.
//!
//! Invariants:
//! * events follow from the batches of the metadata log, so all nodes have the same ones. A snapshot has none;
//! * a snapshot lists the last deleted topics, since a node that was stopped must tell a deletion from metadata that was lost;
//! * the number of events and the size of each are limited.
//!
//! `Replay` records the events, and the console shows them.

use super::records::{ConfigRecord, LeaderRecoveryState, MetadataRecord, NewLeader, NoOpRecord, PartitionChangeRecord};
use super::{ClusterImage, OldPassword};
use crate::types::{BrokerId, TimestampMs, TopicId};
use std::collections::{HashSet, VecDeque};
use std::ops::AddAssign;
use std::sync::Arc;

/// Older events are dropped.
const EVENTS_MAX: usize = 1000;
/// Earlier deletions are forgotten. Each takes 16 bytes in a snapshot.
const DELETED_TOPICS_MAX: usize = 10_000;
/// The settings that one event names. It only counts further ones, and those with longer names.
const SETTINGS_MAX: usize = 20;
const NAME_BYTES_MAX: usize = 255;
/// Changes of partitions within this time are one event, so that a returning broker does not displace all others.
const MERGE_WITHIN_MS: i64 = 10_000;

/// The latest events, the oldest first. A clone shares them.
#[derive(Clone, Debug, Default)]
pub struct Timeline {
    events: Arc<VecDeque<Arc<Event>>>,
    deleted_topics: Arc<VecDeque<TopicId>>,
}

/// Something that happened in the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// The time on the active controller. An election of a controller has none until the next batch.
    pub time: Option<TimestampMs>,
    /// What happened.
    pub change: Change,
    /// Its effect on partitions.
    pub partitions: PartitionCounts,
    /// The cause or the author, if the controller has stored one.
    pub note: NoOpRecord,
}

/// The subject of an [`Event`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// A new process of the broker has registered.
    Registered(BrokerId),
    /// The broker may lead and follow.
    Unfenced(BrokerId),
    /// The broker has begun a controlled shutdown.
    ShuttingDown(BrokerId),
    /// The broker has lost its leaderships and left all ISRs.
    Fenced(BrokerId),
    /// The broker was removed from the cluster.
    Unregistered(BrokerId),
    /// The node has become the active controller.
    ControllerElected(BrokerId),
    /// Settings were set or removed.
    Settings(ChangedSettings),
    /// Only leaders or ISRs have changed.
    Partitions,
}

/// The settings that one batch has changed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ChangedSettings {
    /// The first settings, without their values, which may be secrets.
    pub named: Vec<ConfigRecord>,
    /// The number of further ones.
    pub more: usize,
}

/// How many partitions have changed in each way.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize)]
pub struct PartitionCounts {
    /// They have another leader.
    pub new_leader: usize,
    /// Their new leader may lack acknowledged records.
    pub unclean_leader: usize,
    /// They have lost their leader.
    pub no_leader: usize,
    /// A replica has left the ISR.
    pub smaller_isr: usize,
    /// A replica has joined the ISR.
    pub larger_isr: usize,
}

impl Timeline {
    /// The events, the newest first.
    pub fn events(&self) -> impl Iterator<Item = &Event> {
        self.events.iter().rev().map(|event| &**event)
    }

    /// Whether the topic is among the last ones that were deleted.
    pub fn has_deleted(&self, topic: TopicId) -> bool {
        self.deleted_topics.contains(&topic)
    }

    /// The record by which a snapshot of `image` keeps the deleted topics; `None` if there are none.
    pub(super) fn deletions_record(&self, image: &ClusterImage) -> Option<MetadataRecord> {
        let deleted_topics =
            Vec::from_iter(self.deleted_topics.iter().copied().filter(|id| image.topic_by_id(*id).is_none()));
        (!deleted_topics.is_empty()).then(|| NoOpRecord { deleted_topics, ..NoOpRecord::EMPTY }.into())
    }

    pub(super) fn clear_events(&mut self) {
        self.events = Arc::default();
    }

    /// Adds the events of a batch with this timestamp.
    pub(super) fn add(&mut self, timestamp: TimestampMs, batch: BatchEvents) {
        let time = (timestamp.0 > 0).then_some(timestamp);
        let BatchEvents { mut changes, settings, mut partitions, note, deleted_topics, .. } = batch;
        if !deleted_topics.is_empty() {
            let all = Arc::make_mut(&mut self.deleted_topics);
            all.extend(deleted_topics);
            all.drain(..all.len().saturating_sub(DELETED_TOPICS_MAX));
        }
        let note = note.unwrap_or(NoOpRecord::EMPTY);
        if settings != ChangedSettings::default() {
            changes.push(Change::Settings(settings));
        }
        if changes.is_empty() && partitions != PartitionCounts::default() {
            changes.push(Change::Partitions);
        }
        if time.is_some() && self.events().next().is_some_and(|last| last.time.is_none()) {
            let untimed = Arc::make_mut(&mut self.events).iter_mut().rev().take_while(|event| event.time.is_none());
            untimed.for_each(|event| Arc::make_mut(event).time = time);
        }
        for change in changes {
            self.push(Event { time, change, partitions: std::mem::take(&mut partitions), note: note.clone() });
        }
    }

    fn push(&mut self, event: Event) {
        let events = Arc::make_mut(&mut self.events);
        if let Some(last) = events.back_mut().filter(|last| event.continues(last)) {
            Arc::make_mut(last).partitions += event.partitions;
            return;
        }
        if events.len() == EVENTS_MAX {
            events.pop_front();
        }
        events.push_back(Arc::new(event));
    }
}

impl Event {
    fn continues(&self, earlier: &Event) -> bool {
        let is_soon = self.time.zip(earlier.time).is_some_and(|(now, then)| now.0 - then.0 < MERGE_WITHIN_MS);
        is_soon
            && self.change == Change::Partitions
            && earlier.change == Change::Partitions
            && self.note == earlier.note
    }
}

impl AddAssign for PartitionCounts {
    fn add_assign(&mut self, other: PartitionCounts) {
        self.new_leader += other.new_leader;
        self.unclean_leader += other.unclean_leader;
        self.no_leader += other.no_leader;
        self.smaller_isr += other.smaller_isr;
        self.larger_isr += other.larger_isr;
    }
}

/// Collects the events of one batch.
#[derive(Clone, Debug, Default)]
pub(super) struct BatchEvents {
    changes: Vec<Change>,
    settings: ChangedSettings,
    partitions: PartitionCounts,
    note: Option<NoOpRecord>,
    /// The settings with which a topic is created are no change.
    new_topics: HashSet<String>,
    deleted_topics: Vec<TopicId>,
}

impl BatchEvents {
    pub(super) fn add_election(&mut self, controller: BrokerId) {
        self.changes.push(Change::ControllerElected(controller));
    }

    /// Adds a record that is about to be applied to `image`.
    pub(super) fn add_record(&mut self, image: &ClusterImage, record: &MetadataRecord) {
        match record {
            MetadataRecord::RegisterBroker(new) => {
                let known = image.brokers.get(&new.broker_id);
                if known.is_none_or(|known| known.incarnation != new.incarnation_id) {
                    self.changes.push(Change::Registered(new.broker_id));
                }
            }
            MetadataRecord::UnregisterBroker(record) => self.changes.push(Change::Unregistered(record.broker_id)),
            MetadataRecord::FenceBroker(record) => self.add_fence(image, record.broker_id),
            MetadataRecord::UnfenceBroker(record) => self.changes.push(Change::Unfenced(record.broker_id)),
            MetadataRecord::BrokerRegistrationChange(record) => match record.fenced {
                Some(true) => self.add_fence(image, record.broker_id),
                Some(false) => self.changes.push(Change::Unfenced(record.broker_id)),
                None if record.in_controlled_shutdown => self.changes.push(Change::ShuttingDown(record.broker_id)),
                None => {}
            },
            MetadataRecord::Topic(topic) => drop(self.new_topics.insert(topic.name.to_string())),
            MetadataRecord::RemoveTopic(topic) => self.deleted_topics.push(topic.topic_id),
            MetadataRecord::Config(setting) => self.add_setting(setting),
            MetadataRecord::PartitionChange(change) => self.add_partition(image, change),
            MetadataRecord::NoOp(note) if !note.deleted_topics.is_empty() => {
                self.deleted_topics.extend(&note.deleted_topics)
            }
            MetadataRecord::NoOp(note) if *note != NoOpRecord::EMPTY => self.note = Some(note.clone()),
            _ => {}
        }
    }

    /// Apache Kafka repeats the fence of a broker that shuts down.
    fn add_fence(&mut self, image: &ClusterImage, id: BrokerId) {
        if image.brokers.get(&id).is_some_and(|broker| !broker.fenced) {
            self.changes.push(Change::Fenced(id));
        }
    }

    fn add_setting(&mut self, setting: &ConfigRecord) {
        if self.new_topics.contains(&setting.resource_name) || OldPassword::is_resource(&setting.resource_name) {
            return;
        }
        let name_bytes = setting.resource_name.len().max(setting.name.len());
        if self.settings.named.len() < SETTINGS_MAX && name_bytes <= NAME_BYTES_MAX {
            self.settings.named.push(ConfigRecord { value: None, ..setting.clone() });
        } else {
            self.settings.more += 1;
        }
    }

    fn add_partition(&mut self, image: &ClusterImage, change: &PartitionChangeRecord) {
        let topic = image.topic_by_id(change.topic_id);
        let Some(before) = topic.and_then(|topic| topic.partition(change.partition)) else { return };
        let counts = &mut self.partitions;
        match change.leader {
            NewLeader::Elected(leader) if leader == before.leader => {}
            NewLeader::Elected(Some(_)) => counts.new_leader += 1,
            NewLeader::Elected(None) => counts.no_leader += 1,
            NewLeader::Unchanged => {}
        }
        counts.unclean_leader += usize::from(change.leader_recovery_state == Some(LeaderRecoveryState::Recovering));
        if let Some(isr) = &change.isr {
            counts.smaller_isr += usize::from(before.isr.iter().any(|id| !isr.contains(id)));
            counts.larger_isr += usize::from(isr.iter().any(|id| !before.isr.contains(id)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::records::resource_type;
    use crate::types::ClusterId;

    fn isr_change() -> BatchEvents {
        BatchEvents { partitions: PartitionCounts { larger_isr: 2, ..Default::default() }, ..Default::default() }
    }

    fn election(controller: i32) -> BatchEvents {
        let mut batch = BatchEvents::default();
        batch.add_election(BrokerId(controller));
        batch
    }

    #[test]
    fn changes_of_partitions_within_ten_seconds_are_one_event() {
        let mut timeline = Timeline::default();
        for time in [1000, 2000, 10_999, 11_000] {
            timeline.add(TimestampMs(time), isr_change());
        }
        assert_eq!(Vec::from_iter(timeline.events().map(|event| event.partitions.larger_isr)), [2, 6]);
    }

    #[test]
    fn an_election_without_a_timestamp_gets_that_of_the_next_batch() {
        let mut timeline = Timeline::default();
        timeline.add(TimestampMs(0), election(1));
        let published = timeline.clone();
        timeline.add(TimestampMs(5), BatchEvents::default());
        timeline.add(TimestampMs(6), BatchEvents::default());
        assert_eq!(published.events().next().unwrap().time, None);
        assert_eq!(timeline.events().next().unwrap().time, Some(TimestampMs(5)));
    }

    #[test]
    fn only_the_latest_events_are_kept() {
        let mut timeline = Timeline::default();
        (0..1500).for_each(|controller| timeline.add(TimestampMs(1), election(controller)));
        assert_eq!(timeline.events().count(), EVENTS_MAX);
        assert_eq!(timeline.events().next().unwrap().change, Change::ControllerElected(BrokerId(1499)));
    }

    #[test]
    fn an_event_names_few_settings_and_no_values() {
        let image = ClusterImage::new(ClusterId("test".into()));
        let mut batch = BatchEvents::default();
        for group in std::iter::once("g".repeat(256)).chain((0..30).map(|number| number.to_string())) {
            let setting = ConfigRecord {
                resource_type: resource_type::GROUP,
                resource_name: group,
                name: "a".into(),
                value: Some("secret".into()),
            };
            batch.add_record(&image, &setting.into());
        }
        assert_eq!((batch.settings.named.len(), batch.settings.more), (SETTINGS_MAX, 11));
        assert!(batch.settings.named.iter().all(|named| named.value.is_none() && named.resource_name.len() < 3));
    }
}
