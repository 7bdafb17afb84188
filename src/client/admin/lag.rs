//! The lag of groups, in records and in time.
//!
//! Invariants:
//! * a partition that a group reads counts even without a committed offset, from its first offset;
//! * [`GroupLag::total`] and [`GroupLag::age`] are unknown rather than too low.

use super::groups::{DEAD, Group};
use super::share_groups::SharePosition;
use super::topic_partition;
use crate::types::{GroupId, GroupKind, Offset, TimestampMs, TopicName, TopicPartition};
use crate::wire::extensions::GroupTopics;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

/// Stands for the timestamp of the first unread record if at most markers and aborted records are unread. Its age is always 0.
pub const ONLY_MARKERS: TimestampMs = TimestampMs(i64::MAX);
const STABLE: &str = "Stable";

/// A group and its lag.
#[derive(Clone, Debug)]
pub struct GroupLag {
    pub id: GroupId,
    pub kind: GroupKind,
    pub state: String,
    pub members: usize,
    /// The partitions that the group reads or has a committed offset in, or those of a share group, ordered by topic and partition.
    pub partitions: Vec<PartitionLag>,
    /// Whether the group may read partitions that are missing, because they have no commit and its assignment is unknown, or
    /// because the user may not describe them.
    pub may_lack_partitions: bool,
}

/// The position of a group in a partition, and its lag.
#[derive(Clone, Debug)]
pub struct PartitionLag {
    pub partition: TopicPartition,
    /// The committed offset, or the start offset of a share group. `None` if there is none yet.
    pub committed: Option<Offset>,
    /// The first offset of the partition. It may be unknown unless the lag counts from there.
    pub start: Option<Offset>,
    /// The end of what consumers can read.
    pub end: Option<Offset>,
    /// The records that a share group has not finished.
    pub unfinished: Option<i64>,
    /// The timestamp of the first unread record.
    pub unread_since: Option<TimestampMs>,
    /// False also for a partition that was deleted, or that the user may not describe. True also if it has a leader, but the partition
    /// that stores the share group's position has none.
    pub is_leaderless: bool,
    /// Whether the group has members, and none of them subscribes to this topic any more.
    pub is_unsubscribed: bool,
}

impl PartitionLag {
    /// A position without the offsets of the partition.
    pub fn new(partition: TopicPartition, committed: Option<Offset>) -> PartitionLag {
        PartitionLag {
            partition,
            committed,
            start: None,
            end: None,
            unfinished: None,
            unread_since: None,
            is_leaderless: false,
            is_unsubscribed: false,
        }
    }

    /// The offset from which the lag counts.
    pub fn position(&self) -> Option<Offset> {
        self.committed.or(self.start)
    }

    /// The offsets that the group has not read; `None` if there are none, or if they are unknown.
    pub fn unread(&self) -> Option<Range<Offset>> {
        Some(self.position()?..self.end?).filter(|unread| !unread.is_empty())
    }

    /// Like [`unread`](PartitionLag::unread), but with room for all unfinished records of a share group. After the log has lost its end,
    /// the group's start offset can be above them until the next fetch.
    pub fn pending(&self) -> Option<Range<Offset>> {
        let end = self.end?;
        let first = self.position()?.min(Offset(end.0.saturating_sub(self.unfinished.unwrap_or(0))));
        Some(first..end).filter(|pending| !pending.is_empty())
    }

    /// The lag in records: the offsets from the position to the end, without those that a share group has finished.
    pub fn records(&self) -> Option<i64> {
        self.unfinished.or_else(|| Some(self.end?.0.saturating_sub(self.position()?.0).max(0)))
    }

    /// The lag in time: the age of the first unread record.
    pub fn time(&self, now: TimestampMs) -> Option<Duration> {
        let since = if self.records()? == 0 { 0 } else { now.0.saturating_sub(self.unread_since?.0) };
        Some(Duration::from_millis(u64::try_from(since).unwrap_or(0)))
    }

    /// Whether the lag is unknown, because the partition has no leader.
    pub fn is_offline(&self) -> bool {
        self.is_leaderless && self.records().is_none()
    }
}

impl GroupLag {
    /// The lag in records; `None` if a part of it is unknown.
    pub fn total(&self) -> Option<i64> {
        (!self.may_lack_partitions && self.unknown_partitions() == 0).then(|| self.records(None))
    }

    /// The age of the oldest unread record; `None` if an older one may exist.
    pub fn age(&self, now: TimestampMs) -> Option<Duration> {
        let oldest = self.partitions.iter().try_fold(Duration::ZERO, |oldest, lag| Some(oldest.max(lag.time(now)?)));
        oldest.filter(|_| !self.may_lack_partitions)
    }

    /// The lag without the topics that the members have left. Nobody is meant to read those, so the group does not fall behind in them.
    #[must_use]
    pub fn in_subscribed_topics(&self) -> GroupLag {
        let mut subscribed = self.clone();
        subscribed.partitions.retain(|lag| !lag.is_unsubscribed);
        subscribed
    }

    /// The known part of the lag in records, of all partitions or of those of one topic.
    pub fn records(&self, topic: Option<&TopicName>) -> i64 {
        let wanted = self.partitions.iter().filter(|lag| topic.is_none_or(|topic| lag.partition.topic == *topic));
        wanted.filter_map(PartitionLag::records).sum()
    }

    /// The number of partitions whose lag is unknown.
    pub fn unknown_partitions(&self) -> usize {
        self.partitions.iter().filter(|lag| lag.records().is_none()).count()
    }

    /// The number of partitions with records, but without a committed offset.
    pub fn uncommitted_partitions(&self) -> usize {
        self.partitions.iter().filter(|lag| lag.committed.is_none() && lag.unread().is_some()).count()
    }

    /// Whether the members of a classic group are waiting for their partitions.
    pub fn is_rebalancing(&self) -> bool {
        matches!(self.state.as_str(), "PreparingRebalance" | "CompletingRebalance")
    }

    /// The known part of the lag in time: the maximum over the partitions that have one.
    pub fn time(&self, now: TimestampMs) -> Option<Duration> {
        self.partitions.iter().filter_map(|lag| lag.time(now)).max()
    }

    /// Sets the positions of a group that commits offsets, without the offsets of the partitions.
    ///
    /// The assignment is complete only while the group is stable. At other times, all partitions of `topics` count. Only Klamm's
    /// coordinators report those.
    #[must_use]
    pub fn with_positions(
        self,
        commits: impl Iterator<Item = (TopicPartition, Offset)>,
        assigned: impl Iterator<Item = TopicPartition>,
        topics: Option<&GroupTopics>,
    ) -> GroupLag {
        let is_stable = self.state == STABLE;
        let subscribed = topics.filter(|_| !is_stable).into_iter().flat_map(partitions_of);
        let mut offsets = BTreeMap::from_iter(assigned.chain(subscribed).map(|name| (name, None)));
        let mut read = BTreeSet::from_iter(offsets.keys().map(|name| name.topic.clone()));
        read.extend(topics.into_iter().flat_map(GroupTopics::keys).filter_map(|topic| TopicName::new(topic).ok()));
        offsets.extend(commits.map(|(name, offset)| (name, Some(offset))));
        let has_subscription = self.members > 0 && (is_stable || topics.is_some()) && !read.is_empty();
        let position = |(name, offset): (TopicPartition, Option<Offset>)| PartitionLag {
            is_unsubscribed: has_subscription && !read.contains(&name.topic),
            ..PartitionLag::new(name, offset)
        };
        // An empty group without a commit may belong to a service that is down between two crashes.
        let lacks_assignment = if self.members > 0 { !is_stable } else { self.state != DEAD && offsets.is_empty() };
        let partitions = offsets.into_iter().map(position).collect();
        GroupLag { partitions, may_lack_partitions: lacks_assignment && topics.is_none(), ..self }
    }

    /// The positions of a share group, without the offsets of the partitions.
    pub(super) fn from_share_positions(group: &Group, positions: BTreeMap<TopicPartition, SharePosition>) -> GroupLag {
        let partitions = positions.into_iter().map(|(name, position)| PartitionLag {
            unfinished: position.unfinished,
            is_leaderless: position.has_failed,
            ..PartitionLag::new(name, position.start)
        });
        GroupLag::new(group, partitions.collect())
    }

    pub(super) fn new(group: &Group, partitions: Vec<PartitionLag>) -> GroupLag {
        let members = group.members.len();
        let state = group.state.clone();
        GroupLag { id: group.id.clone(), kind: group.kind, state, members, partitions, may_lack_partitions: false }
    }
}

/// All partitions of these topics.
fn partitions_of(topics: &GroupTopics) -> impl Iterator<Item = TopicPartition> {
    topics.iter().flat_map(|(topic, count)| (0..).take(*count).filter_map(move |index| topic_partition(topic, index)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_unfinished_records_of_a_share_group_can_be_below_its_start() {
        let pending = |start, unfinished| {
            let position = PartitionLag::new(topic_partition("t", 0).unwrap(), Some(Offset(start)));
            PartitionLag { end: Some(Offset(5)), unfinished, ..position }.pending()
        };
        assert_eq!(pending(10, Some(3)), Some(Offset(2)..Offset(5)));
        assert_eq!(pending(1, Some(3)), Some(Offset(1)..Offset(5)));
        assert_eq!(pending(10, Some(0)), None);
        assert_eq!(pending(10, None), None);
    }

    /// A group that has read all of `committed`, as Apache Kafka describes it. Each topic has one partition with five records.
    fn without_topics(state: &str, members: usize, committed: &[&str], assigned: &[&str]) -> GroupLag {
        let name = |topic: &&str| topic_partition(topic, 0).unwrap();
        let group = GroupLag {
            id: "g".into(),
            kind: GroupKind::Classic,
            state: state.into(),
            members,
            partitions: Vec::new(),
            may_lack_partitions: false,
        };
        let commits = committed.iter().map(|topic| (name(topic), Offset(5)));
        let mut group = group.with_positions(commits, assigned.iter().map(name), None);
        for lag in &mut group.partitions {
            (lag.start, lag.end) = (Some(Offset::ZERO), Some(Offset(5)));
        }
        group
    }

    #[test]
    fn without_the_topics_of_a_group_its_lag_is_known_only_if_it_is_stable_or_empty_with_commits() {
        assert_eq!(without_topics("Stable", 1, &["a"], &["a", "b"]).total(), Some(5));
        assert_eq!(without_topics("Empty", 0, &["a"], &[]).total(), Some(0));
        assert_eq!(without_topics("Empty", 0, &[], &[]).total(), None);
        for state in ["PreparingRebalance", "CompletingRebalance", "Assigning", "Reconciling"] {
            let group = without_topics(state, 1, &["a"], &[]);
            assert_eq!((group.total(), group.age(TimestampMs(0))), (None, None), "{state}");
        }
    }

    #[test]
    fn only_a_complete_assignment_shows_that_a_topic_was_left() {
        let subscribed = |state| without_topics(state, 1, &["a", "b"], &["b"]).in_subscribed_topics().partitions.len();
        assert_eq!(["Stable", "Reconciling"].map(subscribed), [1, 2]);
    }
}
