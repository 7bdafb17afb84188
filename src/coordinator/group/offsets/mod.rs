//! The committed offsets of one group.
//!
//! Invariant: offsets change only in [`Offsets::apply`], after the append as well as at replay.
//!
//! Source: `OffsetMetadataManager`.

pub(super) mod pending;
pub(crate) mod restored;
pub(super) mod unreplicated;

use super::schema::{CommittedOffset, Record};
use crate::types::{GroupId, PartitionIndex, TimestampMs, TopicName, TopicPartition};
use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

/// Offsets by topic and partition.
pub type TopicOffsets = BTreeMap<TopicName, BTreeMap<PartitionIndex, CommittedOffset>>;

#[derive(Debug, Default)]
pub struct Offsets(TopicOffsets);

impl Offsets {
    /// Sets or removes an offset. Returns the previous one.
    pub fn apply(
        &mut self,
        topic: &TopicName,
        partition: PartitionIndex,
        committed: Option<CommittedOffset>,
    ) -> Option<CommittedOffset> {
        match committed {
            Some(committed) => {
                // All partitions of a topic share its name.
                let partitions = match self.0.get_mut(topic) {
                    Some(partitions) => partitions,
                    None => self.0.entry(topic.clone()).or_default(),
                };
                partitions.insert(partition, committed)
            }
            None => {
                let partitions = self.0.get_mut(topic)?;
                let before = partitions.remove(&partition);
                if partitions.is_empty() {
                    self.0.remove(topic);
                }
                before
            }
        }
    }

    pub fn get(&self, topic: &str, partition: PartitionIndex) -> Option<&CommittedOffset> {
        self.0.get(topic)?.get(&partition)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn all(&self) -> &TopicOffsets {
        &self.0
    }

    /// Offsets in which some have been reset to previous values.
    pub(super) fn restored(
        all: TopicOffsets,
        before: HashMap<&TopicPartition, &Option<CommittedOffset>>,
    ) -> TopicOffsets {
        let mut offsets = Offsets(all);
        for (TopicPartition { topic, partition }, before) in before {
            offsets.apply(topic, *partition, before.clone());
        }
        offsets.0
    }

    /// Tombstones for the offsets that `is_deleted` selects.
    pub(super) fn tombstones(
        &self,
        group: &GroupId,
        mut is_deleted: impl FnMut(&TopicName, PartitionIndex, &CommittedOffset) -> bool,
    ) -> Vec<Record> {
        let mut records = Vec::new();
        for (topic, partitions) in &self.0 {
            let deleted = partitions.iter().filter(|(partition, committed)| is_deleted(topic, **partition, committed));
            records.extend(deleted.map(|(partition, _)| tombstone(group, topic, *partition)));
        }
        records
    }
}

pub fn tombstone(group: &GroupId, topic: &TopicName, partition: PartitionIndex) -> Record {
    Record::Offset { group: group.clone(), topic: topic.clone(), partition, committed: None }
}

/// Whether the retention of an offset has ended. A time set by the client has precedence.
pub(super) fn is_expired(
    committed: &CommittedOffset,
    unused_since: TimestampMs,
    now: TimestampMs,
    retention: Duration,
) -> bool {
    match committed.expires_at {
        Some(expires_at) => now >= expires_at,
        None => i128::from(now.0) - i128::from(unused_since.0) >= retention.as_millis() as i128,
    }
}
