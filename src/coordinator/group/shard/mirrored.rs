//! Offsets that a mirror copies from another cluster.
//!
//! Invariants:
//! * a copy never replaces an offset that a client has committed here, and changes none in a topic that members subscribe to;
//! * a copy is recognized by its time of expiry. Kafka's format for such an offset has no leader epoch.

use super::{Commit, Groups};
use crate::group::schema::{CommittedOffset, Record};
use crate::runtime::result::CoordinatorResult;
use crate::types::{GroupId, GroupKind, Offset, TimestampMs, TopicId, TopicName, TopicPartition};

const DAY_MS: i64 = 24 * 60 * 60 * 1000;
/// Long enough for any outage of the source. No client asks for this odd retention.
const RETENTION_MS: i64 = 365 * DAY_MS + 1279;

impl CommittedOffset {
    /// An offset that a mirror copies.
    pub fn copied(topic_id: TopicId, offset: Offset, metadata: &str, now: TimestampMs) -> CommittedOffset {
        let expires_at = Some(TimestampMs(now.0 + RETENTION_MS));
        CommittedOffset {
            offset,
            leader_epoch: None,
            metadata: metadata.into(),
            committed_at: now,
            expires_at,
            was_beyond_end: false,
            committed_in: None,
            topic_id: Some(topic_id),
        }
    }

    /// Whether a mirror has stored it.
    pub fn is_copied(&self) -> bool {
        self.expires_at.is_some_and(|at| at.0.checked_sub(self.committed_at.0) == Some(RETENTION_MS))
    }
}

impl Groups {
    /// Stores those [copied](CommittedOffset::copied) offsets that have changed, and renews the others daily. Returns the topics
    /// in which the group keeps its own.
    pub fn copy_offsets(&self, id: &GroupId, commits: Vec<Commit>) -> CoordinatorResult<Record, Vec<TopicName>> {
        let entry = self.groups.get(id);
        let stored = |commit: &Commit| {
            let stored = entry?.offsets.get(commit.topic.as_str(), commit.partition);
            stored.filter(|stored| stored.has_topic_of(&commit.committed))
        };
        let has_moved = |commit: &Commit| {
            let is_in_use = entry.map(|entry| &entry.group).is_some_and(|group| {
                group.kind() == GroupKind::Share || (!group.is_empty() && group.subscribes_to(commit.topic.as_str()))
            });
            let partition = TopicPartition { topic: commit.topic.clone(), partition: commit.partition };
            is_in_use || stored(commit).is_some_and(|offset| !offset.is_copied()) || self.pending.has(id, &partition)
        };
        let (moved, commits): (Vec<_>, Vec<_>) = commits.into_iter().partition(has_moved);
        let is_due = |commit: &Commit| {
            let new = &commit.committed;
            stored(commit).is_none_or(|old| {
                old.offset != new.offset
                    || old.metadata != new.metadata
                    || new.committed_at.0 - old.committed_at.0 > DAY_MS
            })
        };
        let records = commits.into_iter().filter(is_due).map(|Commit { topic, partition, committed }| Record::Offset {
            group: id.clone(),
            topic,
            partition,
            committed: Some(committed),
        });
        CoordinatorResult::new(records.collect(), moved.into_iter().map(|commit| commit.topic).collect())
    }
}
