//! The lag of groups, in records and in time.
//!
//! Invariants:
//! * a partition that a group reads counts even without a committed offset, from its first offset;
//! * [`GroupLag::total`] and [`GroupLag::age`] are unknown rather than too low.

use super::groups::{DEAD, Group};
use super::offsets::OffsetSpec;
use super::share_groups::SharePosition;
use super::{Admin, follow_moves, is_transient, partition_key, topic_partition, topics_of};
use crate::types::{GroupId, GroupKind, Offset, TimestampMs, TopicName, TopicPartition};
use crate::wire::extensions::GroupTopics;
use crate::{Destination, Error, Isolation, Partition};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;
use tokio::time::timeout;

/// Stands for the timestamp of the first unread record if at most markers and aborted records are unread. Its age is always 0.
pub const ONLY_MARKERS: TimestampMs = TimestampMs(i64::MAX);
/// A broker may wait for a share coordinator that is down. After this time, the positions of its share groups are unknown.
const SHARE_POSITIONS_TIMEOUT: Duration = Duration::from_secs(1);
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
    fn pending(&self) -> Option<Range<Offset>> {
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
    fn from_share_positions(group: &Group, positions: BTreeMap<TopicPartition, SharePosition>) -> GroupLag {
        let partitions = positions.into_iter().map(|(name, position)| PartitionLag {
            unfinished: position.unfinished,
            is_leaderless: position.has_failed,
            ..PartitionLag::new(name, position.start)
        });
        GroupLag::new(group, partitions.collect())
    }

    fn new(group: &Group, partitions: Vec<PartitionLag>) -> GroupLag {
        let members = group.members.len();
        let state = group.state.clone();
        GroupLag { id: group.id.clone(), kind: group.kind, state, members, partitions, may_lack_partitions: false }
    }
}

/// All partitions of these topics.
fn partitions_of(topics: &GroupTopics) -> impl Iterator<Item = TopicPartition> {
    topics.iter().flat_map(|(topic, count)| (0..).take(*count).filter_map(move |index| topic_partition(topic, index)))
}

impl Admin {
    /// The committed offsets of a group, or the start offsets of a share group.
    pub async fn group_offsets(&self, group: &Group) -> Result<BTreeMap<Partition, i64>, Error> {
        let partitions = follow_moves(|| Box::pin(self.positions(group))).await?.partitions;
        Ok(partitions.iter().filter_map(|lag| Some((partition_key(&lag.partition), lag.committed?.0))).collect())
    }

    /// The lag of a group in records.
    pub async fn lag(&self, group: &Group) -> Result<GroupLag, Error> {
        follow_moves(|| Box::pin(self.read_lag(group))).await
    }

    async fn read_lag(&self, group: &Group) -> Result<GroupLag, Error> {
        let mut lag = match group.kind {
            GroupKind::Classic | GroupKind::Consumer | GroupKind::Streams => self.positions(group).await?,
            GroupKind::Share => {
                let coordinator = Destination::Group(group.id.as_str());
                let mut groups = self.fetch_share_positions(coordinator, std::slice::from_ref(&group.id)).await?;
                GroupLag::from_share_positions(group, groups.remove(&group.id).unwrap_or_default().available()?)
            }
        };
        self.add_ends(std::slice::from_mut(&mut lag)).await?;
        Ok(lag)
    }

    async fn positions(&self, group: &Group) -> Result<GroupLag, Error> {
        let id = group.id.as_str();
        Ok(match group.kind {
            GroupKind::Classic | GroupKind::Consumer | GroupKind::Streams => {
                let fetch = || self.committed_positions(Destination::Group(id), std::slice::from_ref(group));
                self.router.retry(fetch, is_transient).await?.remove(0)
            }
            GroupKind::Share => GroupLag::from_share_positions(group, self.share_positions(id).await?),
        })
    }

    /// The positions of the wanted groups that a broker coordinates. A group that is deleted or converted meanwhile is left out. The
    /// number of requests does not depend on the number of groups.
    pub async fn all_positions_at(
        &self,
        coordinator: i32,
        is_wanted: &dyn Fn(&str) -> bool,
    ) -> Result<Vec<GroupLag>, Error> {
        let listed = self.list_groups(coordinator).await?;
        let mut all = Vec::new();
        for kind in GroupKind::ALL {
            let wanted = listed.iter().filter(|group| group.kind == Some(kind) && is_wanted(group.id.as_str()));
            let ids: Vec<GroupId> = wanted.map(|group| group.id.clone()).collect();
            if ids.is_empty() {
                continue;
            }
            let described = self.describe_groups(coordinator, kind, &ids).await?;
            let groups: Vec<Group> = described.into_iter().flatten().filter(|group| !group.is_dead()).collect();
            all.extend(self.positions_at(coordinator, &groups).await?);
        }
        Ok(all)
    }

    /// The positions of groups of one kind, in their order and without waiting. Those of a share group may be unknown or missing.
    pub async fn positions_at(&self, coordinator: i32, groups: &[Group]) -> Result<Vec<GroupLag>, Error> {
        let Some(first) = groups.first() else { return Ok(Vec::new()) };
        let coordinator = Destination::Broker(coordinator);
        if first.kind != GroupKind::Share {
            return self.committed_positions(coordinator, groups).await;
        }
        let ids: Vec<GroupId> = groups.iter().map(|group| group.id.clone()).collect();
        let fetched = timeout(SHARE_POSITIONS_TIMEOUT, self.fetch_share_positions(coordinator, &ids)).await;
        let mut positions = fetched.ok().transpose()?.unwrap_or_default();
        let lag = |group: &Group| {
            GroupLag::from_share_positions(group, positions.remove(&group.id).unwrap_or_default().partitions)
        };
        Ok(groups.iter().map(lag).collect())
    }

    /// The positions of at least one group that commits offsets, with one request.
    async fn committed_positions(
        &self,
        coordinator: Destination<'_>,
        groups: &[Group],
    ) -> Result<Vec<GroupLag>, Error> {
        let ids: Vec<GroupId> = groups.iter().map(|group| group.id.clone()).collect();
        let (mut commits, topics) = self.fetch_commits_and_topics(coordinator, &ids).await?;
        let lag = |group: &Group| {
            let commits = commits.remove(&group.id).unwrap_or_default().into_iter();
            let commits = commits
                .filter_map(|((topic, index), (offset, _))| Some((topic_partition(&topic, index)?, Offset(offset))));
            let assigned = group.members.iter().flat_map(|member| member.partitions.iter().cloned());
            GroupLag::new(group, Vec::new()).with_positions(commits, assigned, topics.get(&group.id))
        };
        Ok(groups.iter().map(lag).collect())
    }

    /// Adds the offsets that the lag needs to the partitions without an end. After an error, those of other leaders are added anyway.
    pub async fn add_ends(&self, groups: &mut [GroupLag]) -> Result<(), Error> {
        let mut unknown = Vec::new();
        let mut starts = BTreeMap::new();
        let mut ends = BTreeMap::new();
        for group in groups {
            for lag in group.partitions.iter_mut().filter(|lag| lag.end.is_none()) {
                let needs_start = lag.committed.is_none() && group.kind != GroupKind::Share;
                starts.extend(needs_start.then(|| (partition_key(&lag.partition), OffsetSpec::Start)));
                ends.insert(partition_key(&lag.partition), OffsetSpec::End);
                unknown.push((lag, needs_start));
            }
        }
        if unknown.is_empty() {
            return Ok(());
        }
        let topics = topics_of(ends.keys());
        let leaders = self.router.known_leaders(&topics).await?;
        let starts = self.list_offsets(&starts, &leaders, Isolation::ReadUncommitted).await;
        let ends = self.list_offsets(&ends, &leaders, Isolation::ReadUncommitted).await;
        for (lag, needs_start) in unknown {
            let key = partition_key(&lag.partition);
            lag.start = starts.found.get(&key).filter(|_| needs_start).copied().map(Offset);
            lag.end = ends.found.get(&key).copied().map(Offset);
            lag.is_leaderless |= leaders.get(&key).is_some_and(|leader| *leader < 0);
        }
        starts.complete().and(ends.complete()).map(drop)
    }

    /// Adds the timestamps of the first unread records. It needs the permission to read the topics.
    pub async fn add_times(&self, group: &mut GroupLag) -> Result<(), Error> {
        let unread = group.partitions.iter().filter_map(|lag| {
            let unread = lag.pending()?;
            Some((partition_key(&lag.partition), unread.start.0..unread.end.0))
        });
        let unread: BTreeMap<Partition, Range<i64>> = unread.collect();
        let oldest = follow_moves(|| Box::pin(self.first_records(unread.clone()))).await?;
        for lag in group.partitions.iter_mut().filter(|lag| lag.records().is_some()) {
            lag.unread_since = match oldest.get(&partition_key(&lag.partition)) {
                _ if lag.records() == Some(0) => Some(ONLY_MARKERS),
                None => Some(ONLY_MARKERS),
                // The record has no timestamp.
                Some((_, ..0)) => None,
                Some((_, timestamp)) => Some(TimestampMs(*timestamp)),
            };
        }
        Ok(())
    }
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
