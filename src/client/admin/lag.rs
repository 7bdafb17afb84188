//! The lag of groups, in records and in time.
//!
//! Invariant: a partition that a consumer has counts even without a committed offset, from its first offset.

use super::committed::Commits;
use super::groups::Group;
use super::offsets::OffsetSpec;
use super::share_groups::SharePosition;
use super::{Admin, follow_moves, partition_key, topic_partition, topics_of};
use crate::types::{GroupId, GroupKind, Offset, TimestampMs, TopicName, TopicPartition};
use crate::{Destination, Error, Isolation, Partition};
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;
use tokio::time::timeout;

/// Stands for the timestamp of the first unread record if at most transaction markers are unread. Its age is always 0.
pub const ONLY_MARKERS: TimestampMs = TimestampMs(i64::MAX);
/// A broker may wait for a share coordinator that is down. After this time, the positions of its share groups are unknown.
const SHARE_POSITIONS_TIMEOUT: Duration = Duration::from_secs(1);

/// A group and its lag.
#[derive(Clone, Debug)]
pub struct GroupLag {
    pub id: GroupId,
    pub kind: GroupKind,
    pub state: String,
    pub members: usize,
    /// The partitions with a committed offset or a consumer, or those of a share group, ordered by topic and partition.
    pub partitions: Vec<PartitionLag>,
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
    /// The lag in records, of all partitions or of those of one topic.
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

    /// Whether the members of a classic group are waiting for their partitions. Those without a committed offset are then missing.
    pub fn is_rebalancing(&self) -> bool {
        matches!(self.state.as_str(), "PreparingRebalance" | "CompletingRebalance")
    }

    /// The lag in time: the maximum over all partitions.
    pub fn time(&self, now: TimestampMs) -> Option<Duration> {
        self.partitions.iter().filter_map(|lag| lag.time(now)).max()
    }

    /// The positions of a group that commits offsets, without the offsets of the partitions.
    fn from_commits(group: &Group, commits: &Commits) -> GroupLag {
        let assigned = group.members.iter().flat_map(|member| &member.partitions);
        let mut offsets: BTreeMap<TopicPartition, Option<Offset>> = assigned.map(|name| (name.clone(), None)).collect();
        for ((topic, index), (offset, _)) in commits {
            offsets.extend(topic_partition(topic, *index).map(|name| (name, Some(Offset(*offset)))));
        }
        GroupLag::new(group, offsets.into_iter().map(|(name, offset)| PartitionLag::new(name, offset)).collect())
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
        GroupLag { id: group.id.clone(), kind: group.kind, state: group.state.clone(), members, partitions }
    }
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
                GroupLag::from_commits(group, &self.committed_with_metadata(id).await?)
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
        let ids: Vec<GroupId> = groups.iter().map(|group| group.id.clone()).collect();
        if first.kind != GroupKind::Share {
            let mut commits = self.fetch_commits(coordinator, &ids).await?;
            let lag = |group: &Group| GroupLag::from_commits(group, &commits.remove(&group.id).unwrap_or_default());
            return Ok(groups.iter().map(lag).collect());
        }
        let fetched = timeout(SHARE_POSITIONS_TIMEOUT, self.fetch_share_positions(coordinator, &ids)).await;
        let mut positions = fetched.ok().transpose()?.unwrap_or_default();
        let lag = |group: &Group| {
            GroupLag::from_share_positions(group, positions.remove(&group.id).unwrap_or_default().partitions)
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
}
