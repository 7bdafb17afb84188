//! A group of any kind: classic, consumer (KIP-848) or share (KIP-932).
//!
//! An empty group, or one that only has offsets, can change between the classic and the consumer protocol: the first member that joins
//! decides. A share group has no committed offsets, and keeps its id until it is deleted.
//!
//! Invariant: code that treats the kinds alike calls [`Group`], which is the only place that distinguishes them.
//!
//! Source: the interface `Group`.

use super::classic_group::{CONSUMERS, ClassicGroup, GroupState};
use super::consumer_group::ConsumerGroup;
use super::error::GroupError;
use super::schema::Record;
use super::share_group::{SHARE, ShareGroup};
use crate::types::{GroupId, GroupKind, TimestampMs};
use tokio::time::Instant;

#[derive(Debug)]
pub(super) enum Group {
    Classic(ClassicGroup),
    Consumer(ConsumerGroup),
    Share(ShareGroup),
}

impl Group {
    pub(super) fn kind(&self) -> GroupKind {
        match self {
            Group::Classic(_) => GroupKind::Classic,
            Group::Consumer(_) => GroupKind::Consumer,
            Group::Share(_) => GroupKind::Share,
        }
    }

    /// Kafka's name of the group's state.
    pub(super) fn state(&self) -> &'static str {
        match self {
            Group::Classic(group) => group.state().name(),
            Group::Consumer(group) => group.state(),
            Group::Share(group) => group.state(),
        }
    }

    /// The protocol type; empty for a group that only has offsets.
    pub(super) fn protocol_type(&self) -> &str {
        match self {
            Group::Classic(group) => group.protocol_type().unwrap_or_default(),
            Group::Consumer(_) => CONSUMERS,
            Group::Share(_) => SHARE,
        }
    }

    /// Whether the group has no members.
    pub(super) fn is_empty(&self) -> bool {
        match self {
            Group::Classic(group) => group.state() == GroupState::Empty,
            Group::Consumer(group) => group.is_empty(),
            Group::Share(group) => group.is_empty(),
        }
    }

    /// Whether the group can be deleted once it has no offsets.
    pub(super) fn is_deletable(&self) -> bool {
        match self {
            Group::Classic(group) => group.is_deletable(),
            Group::Consumer(group) => group.is_empty(),
            Group::Share(_) => false,
        }
    }

    pub(super) fn member_count(&self) -> usize {
        match self {
            Group::Classic(group) => group.member_count(),
            Group::Consumer(group) => group.member_count(),
            Group::Share(group) => group.member_count(),
        }
    }

    /// Whether members subscribe to a topic, or may do so.
    pub(super) fn subscribes_to(&self, topic: &str) -> bool {
        match self {
            Group::Classic(group) => group.subscribes_to(topic),
            Group::Consumer(group) => group.subscribes_to(topic),
            Group::Share(_) => false,
        }
    }

    /// Checks whether OffsetDelete is allowed for topics that no member subscribes to.
    pub(super) fn check_offsets_deletable(&self) -> Result<(), GroupError> {
        match self {
            Group::Classic(group) => group.check_offsets_deletable(),
            Group::Consumer(_) => Ok(()),
            Group::Share(_) => Err(GroupError::UnknownGroup),
        }
    }

    /// The time from which the retention of an offset counts; `None` while offsets do not expire.
    pub(super) fn unused_since(&self, committed_at: TimestampMs) -> Option<TimestampMs> {
        match self {
            Group::Classic(group) => group.unused_since(committed_at),
            Group::Consumer(_) => Some(committed_at),
            Group::Share(_) => None,
        }
    }

    /// When expired members must be removed next, at the latest.
    pub(super) fn due(&self) -> Option<Instant> {
        match self {
            Group::Classic(group) => group.due(),
            Group::Consumer(group) => group.due(),
            Group::Share(group) => group.due(),
        }
    }

    /// Tombstones for all records of an empty group, except its offsets.
    pub(super) fn tombstones(&self, id: &GroupId) -> Vec<Record> {
        match self {
            Group::Classic(_) => vec![Record::Group { group: id.clone(), stored: None }],
            Group::Consumer(group) => Record::of_consumer_group(id, group.tombstones()),
            Group::Share(_) => Record::of_share_group(id, ShareGroup::tombstones()),
        }
    }
}
