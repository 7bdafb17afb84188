//! A group of any kind: classic, consumer (KIP-848), share (KIP-932) or streams (KIP-1071).
//!
//! An empty group, or one that only has offsets, can change between the classic protocol and the consumer or streams protocol: the first
//! member that joins decides. A share group has no committed offsets, and keeps its id until it is deleted.
//!
//! Invariant: a request or record that may reach a group of any kind goes through [`Group`], which selects the code of that kind.
//!
//! Source: the interface `Group`.

mod admin_requests;
mod admitted;
pub(super) mod classic;
mod classic_requests;
pub(super) mod completion;
pub(super) mod consumer;
mod consumer_protocol;
mod consumer_requests;
pub(super) mod coordinator;
pub(super) mod error;
mod expiry;
mod expressions;
pub(super) mod history;
pub(super) mod lost;
pub(super) mod modern;
pub(super) mod offset_requests;
pub(super) mod offsets;
mod requests;
pub(super) mod schema;
pub(super) mod shard;
pub(super) mod share;
mod share_requests;
pub(super) mod streams;
mod streams_requests;
mod tasks;

use super::runtime::shard::{Now, Unavailable};
use crate::config::{BrokerConfig, GroupsConfig};
use crate::metadata::ClusterImage;
use crate::types::{GroupId, GroupKind};
use classic::{CONSUMERS, ClassicGroup, ClassicGroupContext, DescribedMember, GroupState};
use completion::{GroupCompletion, GroupResult};
use consumer::record::ConsumerGroupRecord;
use consumer::{ConsumerGroup, ConsumerGroupContext};
use error::GroupError;
use schema::Record;
use share::record::ShareGroupRecord;
use share::{SHARE, SHARE_ASSIGNOR, ShareGroup, ShareGroupContext};
use streams::record::StreamsGroupRecord;
use streams::{STREAMS, STREAMS_ASSIGNOR, StreamsGroup, StreamsGroupContext};
use tokio::time::Instant;

#[derive(Debug)]
pub(super) enum Group {
    Classic(ClassicGroup),
    Consumer(ConsumerGroup),
    Share(ShareGroup),
    Streams(StreamsGroup),
}

/// The input of an operation on a group of any kind.
pub(super) struct GroupContext<'a> {
    pub now: Now,
    pub image: &'a ClusterImage,
    /// The settings with which the coordinator was started.
    pub config: &'a GroupsConfig,
    /// The current settings, which have the defaults and limits of a group's own ones.
    pub broker: &'a BrokerConfig,
}

/// What a record does to the group with its id.
pub(super) enum RecordEffect {
    /// Creates a group of this kind if necessary, in place of one of another kind, and changes it.
    Write(GroupKind),
    /// Deletes a part of the group, if the group is of the record's kind.
    DeletePart,
    /// Deletes the group, if it is of this kind.
    Delete(GroupKind),
}

/// A group as DescribeGroups shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedGroup {
    /// The protocol of the group.
    pub kind: GroupKind,
    /// Kafka's name of the group's state.
    pub state: &'static str,
    /// The protocol type; empty for a group that only has offsets.
    pub protocol_type: String,
    /// The name of the assignor; empty unless the group is stable.
    pub protocol: String,
    /// All members, unless it is a share or streams group.
    pub members: Vec<DescribedMember>,
}

impl<'a> GroupContext<'a> {
    /// The input of an operation on the consumer group with this id.
    pub(super) fn consumer(&self, id: &GroupId) -> ConsumerGroupContext<'a> {
        let times = self.broker.consumer_times(self.image.group_configs.get(id.as_str()));
        ConsumerGroupContext { now: self.now, config: &self.config.consumer, times, image: self.image, resolved: &[] }
    }

    /// The input of an operation on the streams group with this id.
    pub(super) fn streams(&self, id: &GroupId) -> StreamsGroupContext<'a> {
        let settings = self.broker.streams_group(self.image.group_configs.get(id.as_str()));
        StreamsGroupContext { now: self.now, image: self.image, settings }
    }
}

impl RecordEffect {
    /// The group that a record changes, and how; `None` for an offset.
    pub(super) fn for_record(record: &Record) -> Option<(GroupId, RecordEffect)> {
        let (id, effect) = match record {
            Record::Offset { .. } => return None,
            Record::Group { group, stored: Some(_) } => (group, Self::Write(GroupKind::Classic)),
            Record::Group { group, stored: None } => (group, Self::Delete(GroupKind::Classic)),
            Record::Consumer { group, record: ConsumerGroupRecord::Group(None) } => {
                (group, Self::Delete(GroupKind::Consumer))
            }
            Record::Consumer { group, record } if record.is_tombstone() => (group, Self::DeletePart),
            Record::Consumer { group, .. } => (group, Self::Write(GroupKind::Consumer)),
            Record::Share { group, record: ShareGroupRecord::Group(None) } => (group, Self::Delete(GroupKind::Share)),
            Record::Share { group, record } if record.is_tombstone() => (group, Self::DeletePart),
            Record::Share { group, .. } => (group, Self::Write(GroupKind::Share)),
            Record::Streams { group, record: StreamsGroupRecord::Group(None) } => {
                (group, Self::Delete(GroupKind::Streams))
            }
            Record::Streams { group, record } if record.is_tombstone() => (group, Self::DeletePart),
            Record::Streams { group, .. } => (group, Self::Write(GroupKind::Streams)),
        };
        Some((id.clone(), effect))
    }
}

impl Group {
    /// A group without members or records.
    pub(super) fn new(kind: GroupKind, id: GroupId, now: Now) -> Group {
        match kind {
            GroupKind::Classic => Group::Classic(ClassicGroup::new(id, now.time)),
            GroupKind::Consumer => Group::Consumer(ConsumerGroup::new(id)),
            GroupKind::Share => Group::Share(ShareGroup::new(id)),
            GroupKind::Streams => Group::Streams(StreamsGroup::new(id)),
        }
    }

    /// Applies a record. One of another kind of group has no effect.
    pub(super) fn apply(&mut self, record: Record, now: Instant) {
        match (self, record) {
            (Group::Classic(group), Record::Group { stored: Some(stored), .. }) => group.apply(stored, now),
            (Group::Consumer(group), Record::Consumer { record, .. }) => group.apply(record, now),
            (Group::Share(group), Record::Share { record, .. }) => group.apply(record, now),
            (Group::Streams(group), Record::Streams { record, .. }) => group.apply(record, now),
            (Group::Classic(_) | Group::Consumer(_) | Group::Share(_) | Group::Streams(_), _) => {}
        }
    }

    /// Lets the time limits that began when records were applied begin now. Other sessions begin with the first [`expire`](Group::expire).
    pub(super) fn restart_deadlines(&mut self, now: Instant) {
        match self {
            Group::Classic(group) => group.restart_sessions(now),
            Group::Consumer(group) => group.restart_revocations(now),
            Group::Streams(group) => group.restart_revocations(now),
            Group::Share(_) => {}
        }
    }

    /// Removes expired members and continues rebalances. During a grace period no member is removed.
    pub(super) fn expire(
        &mut self,
        id: &GroupId,
        grace_ends_at: Option<Instant>,
        cx: &GroupContext<'_>,
        classic_cx: &mut ClassicGroupContext<'_>,
    ) -> GroupResult<()> {
        match self {
            Group::Classic(group) => {
                group.expire(grace_ends_at, classic_cx);
                GroupResult::for_classic_group(id, (), classic_cx)
            }
            Group::Consumer(group) => {
                let cx = cx.consumer(id);
                let expired = group.expire(&cx, grace_ends_at);
                classic_cx.removed.extend(expired.iter().map(|id| (id.clone(), group.departure(id, cx.now.instant))));
                GroupResult::for_consumer_group(id, group.remove_members(&expired, (), &cx))
            }
            Group::Share(group) => {
                let settings = &cx.broker.share_group(cx.image.group_configs.get(id.as_str()));
                let cx =
                    ShareGroupContext { now: cx.now, image: cx.image, settings, size_max: cx.config.share.size_max };
                GroupResult::without_completion(Record::for_share_group(id, group.expire(grace_ends_at, &cx)), ())
            }
            Group::Streams(group) => {
                let records = group.expire(grace_ends_at, &cx.streams(id), &mut classic_cx.removed);
                GroupResult::without_completion(Record::for_streams_group(id, records), ())
            }
        }
    }

    /// Ends an operation whose [outcome](GroupCompletion::outcome) is a success.
    pub(super) fn complete(
        &mut self,
        completion: GroupCompletion,
        appended: Result<(), Unavailable>,
        cx: &GroupContext<'_>,
        classic_cx: &mut ClassicGroupContext<'_>,
    ) {
        match (self, completion) {
            (Group::Classic(group), GroupCompletion::Classic(completion)) => {
                group.complete(completion, appended.map_err(GroupError::from), classic_cx);
            }
            (Group::Classic(group), GroupCompletion::Downgrade) => {
                group.request_rejoin("the last member with the consumer protocol left", classic_cx);
            }
            (Group::Consumer(group), GroupCompletion::Renewal(renewal)) => {
                let cx = cx.consumer(&group.id);
                group.complete(renewal, &cx);
            }
            (Group::Streams(group), GroupCompletion::Streams(completion)) => {
                let cx = cx.streams(&group.id);
                group.complete(completion, &cx);
            }
            (Group::Classic(_) | Group::Consumer(_) | Group::Share(_) | Group::Streams(_), _) => {}
        }
    }

    pub(super) fn describe(&self, config: &GroupsConfig, image: &ClusterImage) -> DescribedGroup {
        let (protocol, members) = match self {
            Group::Classic(group) => (group.stable_protocol().unwrap_or_default(), group.described_members()),
            Group::Consumer(group) => (group.assignor(&config.consumer.assignors), group.described_members(image)),
            Group::Share(_) => (SHARE_ASSIGNOR, Vec::new()),
            Group::Streams(_) => (STREAMS_ASSIGNOR, Vec::new()),
        };
        DescribedGroup {
            kind: self.kind(),
            state: self.state(),
            protocol_type: self.protocol_type().to_owned(),
            protocol: protocol.to_owned(),
            members,
        }
    }

    pub(super) fn kind(&self) -> GroupKind {
        match self {
            Group::Classic(_) => GroupKind::Classic,
            Group::Consumer(_) => GroupKind::Consumer,
            Group::Share(_) => GroupKind::Share,
            Group::Streams(_) => GroupKind::Streams,
        }
    }

    /// Kafka's name of the group's state.
    pub(super) fn state(&self) -> &'static str {
        match self {
            Group::Classic(group) => group.state().name(),
            Group::Consumer(group) => group.state(),
            Group::Share(group) => group.state(),
            Group::Streams(group) => group.state(),
        }
    }

    /// The protocol type; empty for a group that only has offsets.
    pub(super) fn protocol_type(&self) -> &str {
        match self {
            Group::Classic(group) => group.protocol_type().unwrap_or_default(),
            Group::Consumer(_) => CONSUMERS,
            Group::Share(_) => SHARE,
            Group::Streams(_) => STREAMS,
        }
    }

    /// Whether the group has no members.
    pub(super) fn is_empty(&self) -> bool {
        match self {
            Group::Classic(group) => group.state() == GroupState::Empty,
            Group::Consumer(group) => group.is_empty(),
            Group::Share(group) => group.is_empty(),
            Group::Streams(group) => group.is_empty(),
        }
    }

    /// Whether the group can be deleted once it has no offsets.
    pub(super) fn is_deletable(&self) -> bool {
        match self {
            Group::Classic(group) => group.is_deletable(),
            Group::Consumer(_) | Group::Streams(_) => self.is_empty(),
            Group::Share(_) => false,
        }
    }

    /// Whether the share coordinators may have states of the group, which must be deleted before it.
    pub(super) fn has_partition_states(&self) -> bool {
        match self {
            Group::Classic(_) | Group::Consumer(_) | Group::Streams(_) => false,
            Group::Share(_) => true,
        }
    }

    pub(super) fn member_count(&self) -> usize {
        match self {
            Group::Classic(group) => group.member_count(),
            Group::Consumer(group) => group.member_count(),
            Group::Share(group) => group.member_count(),
            Group::Streams(group) => group.member_count(),
        }
    }

    /// When expired members must be removed next, at the latest.
    pub(super) fn due(&self) -> Option<Instant> {
        match self {
            Group::Classic(group) => group.due(),
            Group::Consumer(group) => group.due(),
            Group::Share(group) => group.due(),
            Group::Streams(group) => group.due(),
        }
    }

    /// Tombstones for all records of an empty group, except its offsets.
    pub(super) fn tombstones(&self, id: &GroupId) -> Vec<Record> {
        match self {
            Group::Classic(_) => vec![Record::Group { group: id.clone(), stored: None }],
            Group::Consumer(group) => Record::for_consumer_group(id, group.tombstones()),
            Group::Share(_) => Record::for_share_group(id, ShareGroup::tombstones()),
            Group::Streams(_) => Record::for_streams_group(id, StreamsGroup::tombstones()),
        }
    }
}
