//! The stored state of a share partition: one partition as one share group sees it.
//!
//! Invariants:
//! * records below the start offset are finished. Records above it without a range have not been delivered, as far as the state says;
//! * where ranges overlap, the higher delivery count wins, and then the higher state. So a repeated or late write changes nothing.
//!
//! Source: `ShareGroupOffset`, `PersisterStateBatchCombiner`.

use crate::runtime::shard::JavaHash;
use crate::types::{GroupId, LeaderEpoch, Offset, PartitionIndex, TimestampMs, TopicId};
use rangemap::RangeMap;
use std::fmt;
use std::ops::Range;

/// The name of a share partition.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ShareKey {
    /// The share group.
    pub group: GroupId,
    /// The topic.
    pub topic: TopicId,
    /// The partition.
    pub partition: PartitionIndex,
}

/// The stored state of a record. The order is that of Kafka's codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RecordState {
    /// It will be delivered.
    Available,
    /// A member has accepted it.
    Acknowledged,
    /// It has failed, and its dead letter is not written yet.
    Archiving,
    /// It has failed, or there is no record at this offset.
    Archived,
}

/// How often records were delivered, and what became of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Delivery {
    /// The delivery count.
    pub count: i16,
    /// The state.
    pub state: RecordState,
    /// When available records may be delivered again; `None`: at once. Apache Kafka does not store it.
    pub backoff_ends: Option<TimestampMs>,
}

/// Consecutive records with the same state (`PersisterStateBatch`).
pub type StateRange = (Range<Offset>, Delivery);

/// The state of a share partition, or a change of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShareState {
    /// Increases when the group coordinator sets the start offset.
    pub state_epoch: i32,
    /// The epoch of the partition's last leader that has read or written the state.
    pub leader_epoch: LeaderEpoch,
    /// The first record that is not finished. `None`: the leader has yet to choose it, or the change leaves it as it is.
    pub start: Option<Offset>,
    /// The number of finished records above the start offset; −1 if it is unknown.
    pub finished: i32,
    /// The records above the start offset that have a state.
    pub ranges: Vec<StateRange>,
    /// The epoch of the leader whose log the offsets refer to. `None` after an initialization, or if Apache Kafka has stored them.
    pub log_epoch: Option<LeaderEpoch>,
}

impl ShareKey {
    /// Parses the key of FindCoordinator, which [`Display`](fmt::Display) writes.
    pub fn parse(text: &str) -> Option<ShareKey> {
        let (rest, partition) = text.rsplit_once(':')?;
        let (group, topic) = rest.rsplit_once(':').filter(|(group, _)| !group.trim().is_empty())?;
        Some(ShareKey {
            group: group.into(),
            topic: topic.parse().ok()?,
            partition: PartitionIndex(partition.parse().ok()?),
        })
    }
}

impl fmt::Display for ShareKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}", self.group, self.topic, self.partition)
    }
}

impl JavaHash for ShareKey {
    fn java_hash(&self) -> i32 {
        GroupId::from(self.to_string().as_str()).java_hash()
    }
}

impl RecordState {
    /// Whether the group will do nothing more with the record.
    pub fn is_finished(self) -> bool {
        matches!(self, RecordState::Acknowledged | RecordState::Archived)
    }

    /// Kafka's code for the state.
    pub fn code(self) -> i8 {
        match self {
            RecordState::Available => 0,
            RecordState::Acknowledged => 2,
            RecordState::Archiving => 3,
            RecordState::Archived => 4,
        }
    }
}

/// Converts a range with Kafka's inclusive last offset and state code; `None` if it is empty or the code is unknown.
pub fn state_range(first: i64, last: i64, code: i8, count: i16) -> Option<StateRange> {
    let state = match code {
        // Locks do not survive their leader, so an acquired record is available.
        0 | 1 => RecordState::Available,
        2 => RecordState::Acknowledged,
        3 => RecordState::Archiving,
        4 => RecordState::Archived,
        _ => return None,
    };
    let offsets = Offset(first)..Offset(last.checked_add(1)?);
    (!offsets.is_empty()).then_some((offsets, Delivery { count, state, backoff_ends: None }))
}

/// Adds ranges to others.
pub(super) fn combine(ranges: &mut RangeMap<Offset, Delivery>, mut added: Vec<StateRange>) {
    // With their own overlaps removed, they do not visit the same known ranges again and again.
    added.sort_unstable_by_key(|(_, delivery)| *delivery);
    for (offsets, delivery) in RangeMap::from_iter(added) {
        let higher = ranges.overlapping(&offsets).filter(|(_, known)| **known > delivery);
        let higher: Vec<StateRange> = higher.map(|(offsets, known)| (offsets.clone(), *known)).collect();
        ranges.insert(offsets, delivery);
        ranges.extend(higher);
    }
}

/// The ranges, with adjacent finished ones joined. Otherwise they would accumulate without limit behind a record that waits.
pub(super) fn joined(ranges: &RangeMap<Offset, Delivery>) -> Vec<StateRange> {
    let mut joined: Vec<StateRange> = Vec::new();
    for (offsets, next) in ranges.iter() {
        match joined.last_mut() {
            Some((before, last))
                if before.end == offsets.start && last.state.is_finished() && next.state.is_finished() =>
            {
                before.end = offsets.end;
                *last = Delivery { count: last.count.max(next.count), state: last.state.max(next.state), ..*last };
            }
            _ => joined.push((offsets.clone(), *next)),
        }
    }
    joined
}
