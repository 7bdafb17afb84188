//! The groups and committed offsets of one partition of `__consumer_offsets`.
//!
//! Invariants:
//! * There is no I/O. An operation returns records, and [`apply`](Shard::apply) changes the state when they are in the log.
//! * Replaying the log restores the state that wrote it.
//! * Every group has a record or an offset. An empty group without offsets ends with a tombstone.
//!
//! Called by [`GroupCoordinator`](super::GroupCoordinator), under the shard's lock.
//!
//! Source: `GroupCoordinatorShard`.

use super::classic_group::{ClassicGroup, ClassicGroupContext, DescribedMember};
use super::completion::{GroupCompletion, GroupResult};
use super::consumer_group::record::ConsumerGroupRecord;
use super::consumer_group::{AssignmentAck, ConsumerGroup, ConsumerGroupContext, DescribedConsumerGroup};
use super::error::GroupError;
use super::fields::MalformedRecord;
use super::group::Group;
use super::offsets::{Offsets, tombstone};
use super::pending::PendingOffsets;
use super::result::CoordinatorResult;
use super::schema::{CommittedOffset, Record};
use super::shard::{JavaHash, Now, Shard, Unavailable};
use super::share_group::SHARE_ASSIGNOR;
use super::share_group::record::ShareGroupRecord;
use super::unreplicated_offsets::UnreplicatedOffsets;
use crate::config::GroupsConfig;
use crate::metadata::ClusterImage;
use crate::record::{EndMarker, TransactionEnd};
use crate::types::{GroupId, GroupKind, Offset, PartitionIndex, ProducerId, TopicName, TopicPartition};
use std::collections::HashMap;
use tokio::time::Instant;

mod commits;
mod members;
mod share_groups;

/// The internal topic that stores groups and committed offsets.
pub const OFFSETS_TOPIC: &str = "__consumer_offsets";

#[derive(Debug, Default)]
pub(super) struct Groups {
    groups: HashMap<GroupId, Entry>,
    unreplicated: UnreplicatedOffsets,
    pending: PendingOffsets,
}

#[derive(Debug)]
struct Entry {
    group: Group,
    offsets: Offsets,
    /// The time of the group's earliest reminder.
    reminder: Option<Instant>,
}

/// The outcome for each offset or member of a request.
type Outcomes = Vec<Result<(), GroupError>>;

/// An offset in a commit request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Commit {
    /// The topic, which exists.
    pub topic: TopicName,
    /// The partition.
    pub partition: PartitionIndex,
    /// The offset and its metadata.
    pub committed: CommittedOffset,
}

/// The input of an operation on offsets.
#[derive(Clone, Copy, Debug)]
pub(super) struct ShardContext<'a> {
    pub config: &'a GroupsConfig,
    pub image: &'a ClusterImage,
    pub now: Now,
}

/// A group as ListGroups shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedGroup {
    /// The group id.
    pub id: GroupId,
    /// The protocol of the group.
    pub kind: GroupKind,
    /// The protocol type; empty for a group that only has offsets.
    pub protocol_type: String,
    /// Kafka's name of the group's state.
    pub state: &'static str,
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
    /// All members, unless it is a share group.
    pub members: Vec<DescribedMember>,
}

impl Entry {
    /// Ends the group's reminder if its time has come. Returns whether the group is due.
    fn take_reminder(&mut self, now: Instant) -> bool {
        self.reminder = self.reminder.filter(|reminder| *reminder > now);
        self.reminder.is_none() && self.group.due().is_some_and(|due| due <= now)
    }
}

impl JavaHash for GroupId {
    fn java_hash(&self) -> i32 {
        GroupId::java_hash(self)
    }
}

impl Shard for Groups {
    const TOPIC: &'static str = OFFSETS_TOPIC;
    type Id = GroupId;
    type Record = Record;

    fn read(key: &[u8], value: Option<&[u8]>) -> Result<Option<Record>, MalformedRecord> {
        Record::read(key, value)
    }

    fn apply(&mut self, record: Record, producer: Option<ProducerId>, now: Now) {
        match (record, producer) {
            (Record::Offset { group, topic, partition, committed: Some(committed) }, Some(producer)) => {
                self.entry(&group, now);
                self.pending.add(producer, group, TopicPartition { topic, partition }, committed);
            }
            (Record::Offset { group, topic, partition, committed }, _) => {
                self.apply_offset(group, topic, partition, committed, now);
            }
            (Record::Group { group, stored: Some(stored) }, _) => {
                self.put_classic_group(&group, now).apply(stored, now.instant);
            }
            (Record::Group { group, stored: None }, _) => self.remove_group(&group, GroupKind::Classic, now),
            (Record::Consumer { group, record: ConsumerGroupRecord::Group(None) }, _) => {
                self.remove_group(&group, GroupKind::Consumer, now);
            }
            (Record::Consumer { group, record }, _) => self.apply_to_consumer_group(group, record, now),
            (Record::Share { group, record: ShareGroupRecord::Group(None) }, _) => {
                self.remove_group(&group, GroupKind::Share, now);
            }
            (Record::Share { group, record }, _) => self.apply_to_share_group(&group, record, now),
        }
    }

    fn end_transaction(&mut self, marker: &EndMarker, now: Now) {
        match marker.end {
            TransactionEnd::Abort => self.pending.abort(marker.producer_id),
            TransactionEnd::Commit => {
                for (group, TopicPartition { topic, partition }, committed) in self.pending.commit(marker.producer_id) {
                    self.apply_offset(group, topic, partition, Some(committed), now);
                }
            }
        }
    }

    fn ids(&self) -> Vec<GroupId> {
        self.groups.keys().cloned().collect()
    }

    fn reminder(&mut self, id: &GroupId) -> Option<Instant> {
        let entry = self.groups.get_mut(id)?;
        let due = entry.group.due()?;
        if entry.reminder.is_some_and(|reminder| reminder <= due) {
            return None;
        }
        entry.reminder = Some(due);
        Some(due)
    }

    fn update_offsets(&mut self, log_end: Offset, high_watermark: Offset) {
        self.unreplicated.update_offsets(log_end, high_watermark);
    }
}

impl Groups {
    /// Applies an offset that belongs to no transaction, or whose transaction has been committed.
    fn apply_offset(
        &mut self,
        group: GroupId,
        topic: TopicName,
        partition: PartitionIndex,
        committed: Option<CommittedOffset>,
        now: Now,
    ) {
        let key = TopicPartition { topic, partition };
        if !self.pending.is_empty() {
            self.pending.supersede(&group, &key);
        }
        // A consumer that assigns its partitions itself commits offsets without a group record.
        let entry = match committed {
            Some(_) => Some(self.entry(&group, now)),
            None => self.groups.get_mut(&group),
        };
        let before = entry.and_then(|entry| entry.offsets.apply(&key.topic, partition, committed));
        self.unreplicated.push(group, key, before);
    }

    fn entry(&mut self, id: &GroupId, now: Now) -> &mut Entry {
        let new = || Entry {
            group: Group::Classic(ClassicGroup::new(id.clone(), now.time)),
            offsets: Offsets::default(),
            reminder: None,
        };
        self.groups.entry(id.clone()).or_insert_with(new)
    }

    /// The classic group with this id. Creates it, or replaces a group of another kind.
    fn put_classic_group(&mut self, id: &GroupId, now: Now) -> &mut ClassicGroup {
        let group = &mut self.entry(id, now).group;
        if group.kind() != GroupKind::Classic {
            *group = Group::Classic(ClassicGroup::new(id.clone(), now.time));
        }
        match group {
            Group::Classic(group) => group,
            Group::Consumer(_) | Group::Share(_) => unreachable!("it was just replaced"),
        }
    }

    /// Applies a record of a consumer group. Unless it is a tombstone, it creates the group or replaces a classic one.
    fn apply_to_consumer_group(&mut self, id: GroupId, record: ConsumerGroupRecord, now: Now) {
        if !record.is_tombstone() {
            let group = &mut self.entry(&id, now).group;
            if group.kind() != GroupKind::Consumer {
                *group = Group::Consumer(ConsumerGroup::new(id.clone()));
            }
        }
        if let Some(Group::Consumer(group)) = self.groups.get_mut(&id).map(|entry| &mut entry.group) {
            group.apply(record, now.instant);
        }
    }

    /// Removes a group if it is of this kind. Its offsets have tombstones of their own.
    fn remove_group(&mut self, id: &GroupId, kind: GroupKind, now: Now) {
        if self.groups.get(id).is_none_or(|entry| entry.group.kind() != kind) {
            return;
        }
        if let Some(entry) = self.groups.remove(id)
            && !entry.offsets.is_empty()
        {
            self.entry(id, now).offsets = entry.offsets;
        }
    }

    fn find(&self, id: &GroupId) -> Result<&Entry, GroupError> {
        self.groups.get(id).ok_or(GroupError::UnknownGroup)
    }

    /// Ends an operation whose records have been applied, or could not be appended.
    ///
    /// # Errors
    /// The append failed, and so does the request.
    pub(super) fn complete(
        &mut self,
        id: &GroupId,
        completion: GroupCompletion,
        appended: Result<(), Unavailable>,
        consumer_cx: &ConsumerGroupContext<'_>,
        cx: &mut ClassicGroupContext<'_>,
    ) -> Result<(), Unavailable> {
        match completion {
            GroupCompletion::None => return appended,
            GroupCompletion::Heartbeat { member, ack } => {
                appended?;
                if let Some(Group::Consumer(group)) = self.groups.get_mut(id).map(|entry| &mut entry.group) {
                    group.renew_session(&member, ack, consumer_cx);
                    group.follow_metadata(consumer_cx);
                }
            }
            GroupCompletion::TemporaryLeave { member } => {
                appended?;
                if let Some(Group::Consumer(group)) = self.groups.get_mut(id).map(|entry| &mut entry.group) {
                    group.renew_session(&member, AssignmentAck::default(), consumer_cx);
                }
            }
            GroupCompletion::Downgrade => {
                appended?;
                if let Some(group) = self.classic_group_mut(id) {
                    group.request_rejoin("the last member with the consumer protocol left", cx);
                }
            }
            GroupCompletion::Classic(completion) => {
                if let Some(group) = self.classic_group_mut(id) {
                    group.complete(completion, appended.map_err(GroupError::from), cx);
                }
            }
        }
        Ok(())
    }

    /// Removes expired members and continues rebalances. During a grace period no member is removed.
    pub(super) fn expire(
        &mut self,
        id: &GroupId,
        grace_ends_at: Option<Instant>,
        consumer_cx: &ConsumerGroupContext<'_>,
        cx: &mut ClassicGroupContext<'_>,
    ) -> GroupResult<()> {
        let Some(entry) = self.groups.get_mut(id) else { return cx.finish(()) };
        if !entry.take_reminder(cx.now.instant) {
            return cx.finish(());
        }
        match &mut entry.group {
            // It has just been created, and gets a new reminder.
            Group::Share(_) => cx.finish(()),
            Group::Classic(group) => {
                group.expire(grace_ends_at, cx);
                cx.finish(())
            }
            Group::Consumer(group) => {
                let removed = group.expire(consumer_cx, grace_ends_at);
                group.remove_members(&removed, (), consumer_cx)
            }
        }
    }

    /// The classic group with this id.
    pub(super) fn classic_group_mut(&mut self, id: &GroupId) -> Option<&mut ClassicGroup> {
        match &mut self.groups.get_mut(id)?.group {
            Group::Classic(group) => Some(group),
            Group::Consumer(_) | Group::Share(_) => None,
        }
    }

    /// The consumer group with this id.
    pub(super) fn consumer_group(&self, id: &GroupId) -> Option<&ConsumerGroup> {
        match &self.groups.get(id)?.group {
            Group::Classic(_) | Group::Share(_) => None,
            Group::Consumer(group) => Some(group),
        }
    }

    /// Deletes a group and its offsets.
    ///
    /// # Errors
    /// The group does not exist or has members.
    pub(super) fn delete_group(&self, id: &GroupId) -> Result<CoordinatorResult<Record, ()>, GroupError> {
        let entry = self.find(id)?;
        // A share group was created since the caller checked the kind, and may have states.
        if !entry.group.is_empty() || entry.group.kind() == GroupKind::Share {
            return Err(GroupError::NotEmpty);
        }
        let mut records = entry.offsets.tombstones(id, |_, _, _| true);
        // An open transaction must not bring the group back when it commits its offsets.
        let pending =
            self.pending.partitions(id).filter(|key| entry.offsets.get(key.topic.as_str(), key.partition).is_none());
        records.extend(pending.map(|key| tombstone(id, &key.topic, key.partition)));
        records.extend(entry.group.tombstones(id));
        Ok(CoordinatorResult::new(records, ()))
    }

    pub(super) fn list(&self) -> Vec<ListedGroup> {
        let list = |(id, entry): (&GroupId, &Entry)| ListedGroup {
            id: id.clone(),
            kind: entry.group.kind(),
            protocol_type: entry.group.protocol_type().to_owned(),
            state: entry.group.state(),
        };
        self.groups.iter().map(list).collect()
    }

    pub(super) fn member_count(&self, id: &GroupId) -> usize {
        self.groups.get(id).map_or(0, |entry| entry.group.member_count())
    }

    /// Describes a group of either protocol; `None` if it does not exist.
    pub(super) fn describe(&self, id: &GroupId, cx: &ShardContext<'_>) -> Option<DescribedGroup> {
        let group = &self.groups.get(id)?.group;
        let (protocol, members) = match group {
            Group::Classic(group) => (group.stable_protocol().unwrap_or_default(), group.described_members()),
            Group::Consumer(group) => {
                (group.assignor(&cx.config.consumer.assignors), group.described_members(cx.image))
            }
            Group::Share(_) => (SHARE_ASSIGNOR, Vec::new()),
        };
        Some(DescribedGroup {
            kind: group.kind(),
            state: group.state(),
            protocol_type: group.protocol_type().to_owned(),
            protocol: protocol.to_owned(),
            members,
        })
    }

    /// Describes a consumer group; `None` if there is none with this id.
    pub(super) fn describe_consumer_group(&self, id: &GroupId, assignors: &[String]) -> Option<DescribedConsumerGroup> {
        Some(self.consumer_group(id)?.describe(assignors))
    }
}
