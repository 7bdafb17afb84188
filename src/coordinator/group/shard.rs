//! The groups and committed offsets of one partition of `__consumer_offsets`.
//!
//! Invariants:
//! * There is no I/O. An operation returns records, and [`apply`](Shard::apply) changes the state when they are in the log.
//! * Replaying the log restores the state that wrote it.
//! * Only `subscriptions.rs` and the files `*_groups.rs`, which have the requests of one kind each, look inside a [`Group`].
//! * Every group has a record or an offset. An empty group without offsets ends with a tombstone.
//!
//! Called by [`GroupCoordinator`](crate::GroupCoordinator), under the shard's lock.
//!
//! Source: `GroupCoordinatorShard`.

use super::classic::ClassicGroupContext;
use super::completion::{GroupCompletion, GroupResult};
use super::error::GroupError;
use super::offsets::pending::PendingOffsets;
use super::offsets::unreplicated::UnreplicatedOffsets;
use super::offsets::{Offsets, tombstone};
use super::schema::{CommittedOffset, Record};
use super::{Group, GroupContext, RecordEffect};
use crate::config::GroupsConfig;
use crate::metadata::ClusterImage;
use crate::record::{EndMarker, TransactionEnd};
use crate::runtime::result::CoordinatorResult;
use crate::runtime::shard::{JavaHash, Now, Shard, Unavailable};
use crate::types::{
    GroupId, GroupKind, OFFSETS_TOPIC, Offset, PartitionIndex, ProducerId, TimestampMs, TopicName, TopicPartition,
};
use std::collections::HashMap;
use subscriptions::LastTopics;
use tokio::time::Instant;

mod commits;
mod consumer_groups;
pub(super) mod lost;
mod members;
pub mod mirrored;
mod share_groups;
mod streams_groups;
mod subscriptions;
#[cfg(test)]
mod tests;
mod topics;

#[derive(Debug, Default)]
pub struct Groups {
    groups: HashMap<GroupId, Entry>,
    unreplicated: UnreplicatedOffsets,
    pending: PendingOffsets,
}

#[derive(Debug)]
struct Entry {
    group: Group,
    offsets: Offsets,
    /// The time of the group's earliest timer.
    timer: Option<Instant>,
    /// When a record other than an offset was last written. For a group without members, that is when the last one left.
    changed_at: TimestampMs,
    activity: Activity,
    last_topics: LastTopics,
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
pub struct ShardContext<'a> {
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
    pub members: usize,
    pub activity: Activity,
}

/// The times of a group's oldest and newest commit or change of members, as far as its log still has them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Activity {
    pub first: TimestampMs,
    pub last: TimestampMs,
}

impl Activity {
    const NONE: Activity = Activity { first: TimestampMs(i64::MAX), last: TimestampMs::NONE };

    fn record(&mut self, time: TimestampMs) {
        (self.first, self.last) = (self.first.min(time), self.last.max(time));
    }
}

impl Entry {
    fn apply(&mut self, record: Record, now: Now) {
        self.group.apply(record, now.instant);
        self.changed_at = now.time;
        self.activity.record(now.time);
        self.last_topics.invalidate();
    }

    /// Ends the group's timer if its time has come. Returns whether the group is due.
    fn take_timer(&mut self, now: Instant) -> bool {
        self.timer = self.timer.filter(|timer| *timer > now);
        self.timer.is_none() && self.group.due().is_some_and(|due| due <= now)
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

    fn apply(&mut self, record: Record, producer: Option<ProducerId>, now: Now) {
        match (record, producer) {
            (Record::Offset { group, topic, partition, committed: Some(committed) }, Some(producer)) => {
                self.entry(&group, now);
                self.pending.add(producer, group, TopicPartition { topic, partition }, committed);
            }
            (Record::Offset { group, topic, partition, committed }, _) => {
                self.apply_offset(group, topic, partition, committed, now);
            }
            (record, _) => self.apply_to_group(record, now),
        }
    }

    fn begin_replay(&mut self) {
        self.unreplicated.is_replaying = true;
    }

    fn replay(&mut self, record: Record, producer: Option<ProducerId>, written_at: TimestampMs, now: Now) {
        self.apply(record, producer, Now { time: written_at, ..now });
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

    fn take_over(&mut self, now: Now) {
        self.unreplicated.is_replaying = false;
        self.groups.values_mut().for_each(|entry| entry.group.restart_deadlines(now.instant));
    }

    fn ids(&self) -> Vec<GroupId> {
        self.groups.keys().cloned().collect()
    }

    fn next_deadline(&mut self, id: &GroupId) -> Option<Instant> {
        let entry = self.groups.get_mut(id)?;
        let due = entry.group.due()?;
        if entry.timer.is_some_and(|timer| timer <= due) {
            return None;
        }
        entry.timer = Some(due);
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
        let entry = match &committed {
            Some(committed) => {
                let entry = self.entry(&group, now);
                entry.activity.record(committed.committed_at);
                Some(entry)
            }
            None => {
                let mut entry = self.groups.get_mut(&group);
                // Offsets are deleted only in topics that the group no longer reads.
                entry.iter_mut().for_each(|entry| entry.last_topics.remove(&key.topic));
                entry
            }
        };
        let before = entry.and_then(|entry| entry.offsets.apply(&key.topic, partition, committed));
        self.unreplicated.push(group, key, before);
    }

    /// The entry of a group. One that has no record of its own is a classic group.
    fn entry(&mut self, id: &GroupId, now: Now) -> &mut Entry {
        let new = || Entry {
            group: Group::new(GroupKind::Classic, id.clone(), now),
            offsets: Offsets::default(),
            timer: None,
            changed_at: TimestampMs::NONE,
            activity: Activity::NONE,
            last_topics: LastTopics::default(),
        };
        self.groups.entry(id.clone()).or_insert_with(new)
    }

    fn apply_to_group(&mut self, record: Record, now: Now) {
        let Some((id, effect)) = RecordEffect::for_record(&record) else { return };
        match effect {
            RecordEffect::Write(kind) => {
                let entry = self.entry(&id, now);
                if entry.group.kind() != kind {
                    entry.group = Group::new(kind, id, now);
                }
                entry.apply(record, now);
            }
            RecordEffect::DeletePart => {
                if let Some(entry) = self.groups.get_mut(&id) {
                    entry.apply(record, now);
                }
            }
            RecordEffect::Delete(kind) => self.remove_group(&id, kind, now),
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
            let kept = self.entry(id, now);
            (kept.offsets, kept.activity) = (entry.offsets, entry.activity);
        }
        if self.groups.len() < self.groups.capacity() / 8 {
            self.groups.shrink_to_fit();
        }
    }

    fn find(&self, id: &GroupId) -> Result<&Entry, GroupError> {
        self.groups.get(id).ok_or(GroupError::UnknownGroup)
    }

    pub fn group(&self, id: &GroupId) -> Option<&Group> {
        self.groups.get(id).map(|entry| &entry.group)
    }

    fn group_mut(&mut self, id: &GroupId) -> Option<&mut Group> {
        self.groups.get_mut(id).map(|entry| &mut entry.group)
    }

    /// Ends an operation whose records have been applied, or could not be appended.
    ///
    /// # Errors
    /// The append failed, and so does the request.
    pub fn complete(
        &mut self,
        id: &GroupId,
        completion: GroupCompletion,
        appended: Result<(), Unavailable>,
        cx: &GroupContext<'_>,
        classic_cx: &mut ClassicGroupContext<'_>,
    ) -> Result<(), Unavailable> {
        completion.outcome(appended)?;
        if let Some(group) = self.group_mut(id) {
            group.complete(completion, appended, cx, classic_cx);
        }
        Ok(())
    }

    /// Removes expired members and continues rebalances. During a grace period no member is removed.
    pub fn expire(
        &mut self,
        id: &GroupId,
        grace_ends_at: Option<Instant>,
        cx: &GroupContext<'_>,
        classic_cx: &mut ClassicGroupContext<'_>,
    ) -> GroupResult<()> {
        if let Some(entry) = self.groups.get_mut(id)
            && entry.take_timer(cx.now.instant)
        {
            return entry.group.expire(id, grace_ends_at, cx, classic_cx);
        }
        GroupResult::without_completion(Vec::new(), ())
    }

    /// Deletes a group and its offsets.
    ///
    /// # Errors
    /// The group does not exist or has members.
    pub fn delete_group(&self, id: &GroupId) -> Result<CoordinatorResult<Record, ()>, GroupError> {
        let entry = self.find(id)?;
        // A group with states was created since the caller checked for them.
        if !entry.group.is_empty() || entry.group.has_partition_states() {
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

    pub fn list(&self) -> Vec<ListedGroup> {
        let list = |(id, entry): (&GroupId, &Entry)| ListedGroup {
            id: id.clone(),
            kind: entry.group.kind(),
            protocol_type: entry.group.protocol_type().to_owned(),
            state: entry.group.state(),
            members: entry.group.member_count(),
            activity: entry.activity,
        };
        self.groups.iter().map(list).collect()
    }

    pub(crate) fn member_count(&self, id: &GroupId) -> usize {
        self.groups.get(id).map_or(0, |entry| entry.group.member_count())
    }
}
