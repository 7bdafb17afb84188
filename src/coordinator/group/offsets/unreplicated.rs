//! The previous values of committed offsets whose latest commit is not replicated yet. OffsetFetch returns them without waiting.
//!
//! Invariants:
//! * UnreplicatedOffsets are in log order. A change becomes visible when the high watermark covers its records.
//! * Commits that were loaded from the log are visible at once. Kafka hides those above the new leader's high watermark, although they may
//!   have been acknowledged.
//! * The next operation after that drops the change, so the number of changes is bounded by what replicas have not fetched yet.
//!
//! Source: `TimelineHashMap`, which Kafka reads as of the last committed offset.

use crate::group::schema::CommittedOffset;
use crate::types::{GroupId, Offset, TopicPartition};
use std::collections::{HashMap, VecDeque};

/// The capacity that an empty queue may keep.
const IDLE_CAPACITY_MAX: usize = 1024;

#[derive(Debug, Default)]
pub struct UnreplicatedOffsets {
    changes: VecDeque<Change>,
    /// The log is being loaded.
    pub(crate) is_replaying: bool,
}

#[derive(Debug)]
struct Change {
    /// The log end offset after the operation; `None` until the operation ends.
    end: Option<Offset>,
    group: GroupId,
    partition: TopicPartition,
    before: Option<CommittedOffset>,
}

impl UnreplicatedOffsets {
    /// Adds a change of the current operation.
    pub fn push(&mut self, group: GroupId, partition: TopicPartition, before: Option<CommittedOffset>) {
        if !self.is_replaying {
            self.changes.push_back(Change { end: None, group, partition, before });
        }
    }

    /// Ends the current operation, and drops the changes that are replicated.
    pub(crate) fn update_offsets(&mut self, log_end: Offset, high_watermark: Offset) {
        let new = self.changes.iter_mut().rev().take_while(|change| change.end.is_none());
        new.for_each(|change| change.end = Some(log_end));
        while self.changes.front().is_some_and(|change| !change.is_after(high_watermark)) {
            self.changes.pop_front();
        }
        if self.changes.is_empty() && self.changes.capacity() > IDLE_CAPACITY_MAX {
            // Deleting topics causes many changes at once.
            self.changes = VecDeque::new();
        }
    }

    /// The last replicated values of a group's offsets that have changed since.
    pub fn before(
        &self,
        group: &GroupId,
        high_watermark: Offset,
    ) -> HashMap<&TopicPartition, &Option<CommittedOffset>> {
        // If an offset has changed several times, the oldest change comes last and wins.
        let later = self.changes.iter().rev().take_while(|change| change.is_after(high_watermark));
        later.filter(|change| change.group == *group).map(|change| (&change.partition, &change.before)).collect()
    }
}

impl Change {
    fn is_after(&self, high_watermark: Offset) -> bool {
        self.end.is_none_or(|end| end > high_watermark)
    }
}
