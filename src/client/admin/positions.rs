//! The requests that find the [lag](GroupLag) of groups.
//!
//! Invariant: their number does not grow with the groups. Only a group that its coordinator's list cannot explain gets requests of its own:
//! one that has just moved, that the user may not describe fully, or that is on a broker before Kafka 3.0.

use super::groups::{Group, ListedGroup};
use super::lag::GroupLag;
use super::offsets::OffsetSpec;
use super::{Admin, ask_each, follow_moves, is_transient, partition_key, topic_partition, topics_of};
use crate::types::{GroupId, GroupKind, Offset};
use crate::{Destination, Error, Isolation, Partition};
use futures_util::future::join_all;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::slice;
use std::time::Duration;
use tokio::time::timeout;

/// A broker may wait for a share coordinator that is down. After this time, the positions of its share groups are unknown.
const SHARE_POSITIONS_TIMEOUT: Duration = Duration::from_secs(1);
/// So few groups are not worth a list of all, for which each broker must respond.
const UNLISTED_MAX: usize = 8;

/// A group with its description and its lag.
pub struct DescribedLag {
    pub group: Group,
    pub lag: GroupLag,
}

impl Admin {
    /// The committed offsets of a group, or the start offsets of a share group.
    pub async fn group_offsets(&self, group: &Group) -> Result<BTreeMap<Partition, i64>, Error> {
        let partitions = follow_moves(|| Box::pin(self.positions(group))).await?.partitions;
        Ok(partitions.iter().filter_map(|lag| Some((partition_key(&lag.partition), lag.committed?.0))).collect())
    }

    /// The lag of a group in records.
    pub async fn lag(&self, group: &Group) -> Result<GroupLag, Error> {
        let positions = follow_moves(|| Box::pin(self.available_positions(group))).await?;
        Ok(self.with_ends(vec![positions]).await?.remove(0))
    }

    /// The lag of all groups in records, ordered by name.
    pub async fn all_lags(&self) -> Result<Vec<DescribedLag>, Error> {
        let listed = Vec::from_iter(self.all_groups().await?.into_values());
        self.lags_among(&Vec::from_iter(listed.iter().map(|group| group.id.clone())), &listed).await
    }

    /// The lag of these groups in records, in their order. One that does not exist or cannot be described is dead.
    pub async fn lags(&self, ids: &[GroupId]) -> Result<Vec<DescribedLag>, Error> {
        let brokers = if ids.len() > UNLISTED_MAX { self.router.brokers() } else { Vec::new() };
        let mut listed = ask_each(brokers, |broker| self.list_groups(broker)).await.found;
        let wanted = BTreeSet::from_iter(ids.iter().map(GroupId::as_str));
        listed.retain(|group| wanted.contains(group.id.as_str()));
        self.lags_among(ids, &listed).await
    }

    async fn lags_among(&self, ids: &[GroupId], listed: &[ListedGroup]) -> Result<Vec<DescribedLag>, Error> {
        let coordinators = BTreeSet::from_iter(listed.iter().map(|group| group.coordinator));
        let requests =
            Vec::from_iter(coordinators.into_iter().map(|broker| self.available_positions_at(broker, listed)));
        let together = join_all(requests).await.into_iter().flatten();
        let mut together = HashMap::<_, _>::from_iter(together.map(|found| (found.group.id.clone(), found)));
        let (mut groups, mut positions) = (Vec::new(), Vec::new());
        for id in ids {
            let found = match together.remove(id) {
                Some(found) => found,
                None => {
                    let group = self.find_group(id.as_str()).await?;
                    let lag = follow_moves(|| Box::pin(self.available_positions(&group))).await?;
                    DescribedLag { group, lag }
                }
            };
            groups.push(found.group);
            positions.push(found.lag);
        }
        let lags = self.with_ends(positions).await?;
        Ok(groups.into_iter().zip(lags).map(|(group, lag)| DescribedLag { group, lag }).collect())
    }

    /// The positions of those listed groups that this broker coordinates. A group with an error is left out.
    async fn available_positions_at(&self, coordinator: i32, listed: &[ListedGroup]) -> Vec<DescribedLag> {
        let to = Destination::Broker(coordinator);
        let mut all = Vec::new();
        for kind in GroupKind::ALL {
            let here = listed.iter().filter(|group| group.coordinator == coordinator);
            let groups = self.describe_listed(coordinator, kind, here).await.unwrap_or_default();
            if groups.is_empty() {
                continue;
            }
            let lags = if kind == GroupKind::Share {
                self.available_share_positions(to, &groups).await
            } else {
                self.committed_positions(to, &groups).await
            };
            let mut lags = HashMap::<_, _>::from_iter(lags.into_iter().flatten().map(|lag| (lag.id.clone(), lag)));
            all.extend(
                groups.into_iter().filter_map(|group| Some(DescribedLag { lag: lags.remove(&group.id)?, group })),
            );
        }
        all
    }

    async fn available_share_positions(&self, to: Destination<'_>, groups: &[Group]) -> Result<Vec<GroupLag>, Error> {
        let mut positions = self.fetch_share_positions(to, &ids_of(groups)).await?;
        let lag = |group| Some(GroupLag::from_share_positions(group, positions.remove(&group.id)?.available().ok()?));
        Ok(groups.iter().filter_map(lag).collect())
    }

    /// Describes the listed groups of one kind. One that is deleted or converted meanwhile is left out.
    async fn describe_listed(
        &self,
        coordinator: i32,
        kind: GroupKind,
        listed: impl Iterator<Item = &ListedGroup>,
    ) -> Result<Vec<Group>, Error> {
        // A broker that names no kinds has only classic groups.
        let of_kind = listed.filter(|group| group.kind.unwrap_or(GroupKind::Classic) == kind);
        let ids = Vec::from_iter(of_kind.map(|group| group.id.clone()));
        if ids.is_empty() {
            return Ok(Vec::new());
        }
        let described = self.describe_groups(coordinator, kind, &ids).await?;
        Ok(described.into_iter().flatten().filter(|group| !group.is_dead()).collect())
    }

    /// Like [`positions`](Admin::positions), but those of a share group may be unknown in some partitions.
    async fn available_positions(&self, group: &Group) -> Result<GroupLag, Error> {
        if group.kind != GroupKind::Share {
            return self.positions(group).await;
        }
        let coordinator = Destination::Group(group.id.as_str());
        let mut groups = self.fetch_share_positions(coordinator, slice::from_ref(&group.id)).await?;
        Ok(GroupLag::from_share_positions(group, groups.remove(&group.id).unwrap_or_default().available()?))
    }

    async fn positions(&self, group: &Group) -> Result<GroupLag, Error> {
        let id = group.id.as_str();
        Ok(match group.kind {
            GroupKind::Classic | GroupKind::Consumer | GroupKind::Streams => {
                let fetch = || self.committed_positions(Destination::Group(id), slice::from_ref(group));
                self.router.retry(fetch, is_transient).await?.remove(0)
            }
            GroupKind::Share => GroupLag::from_share_positions(group, self.share_positions(id).await?),
        })
    }

    /// The positions of the wanted groups that a broker coordinates. A group that is deleted or converted meanwhile is left out.
    pub async fn all_positions_at(
        &self,
        coordinator: i32,
        is_wanted: impl Fn(&ListedGroup) -> bool,
    ) -> Result<Vec<GroupLag>, Error> {
        let mut listed = self.list_groups(coordinator).await?;
        listed.retain(is_wanted);
        let mut all = Vec::new();
        for kind in GroupKind::ALL {
            let groups = self.describe_listed(coordinator, kind, listed.iter()).await?;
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
        let fetched = timeout(SHARE_POSITIONS_TIMEOUT, self.fetch_share_positions(coordinator, &ids_of(groups))).await;
        let mut positions = fetched.ok().transpose()?.unwrap_or_default();
        let lag = |group: &Group| {
            GroupLag::from_share_positions(group, positions.remove(&group.id).unwrap_or_default().partitions)
        };
        Ok(groups.iter().map(lag).collect())
    }

    /// The positions of at least one group that commits offsets, with one request. Brokers before Kafka 3.0 return only the first.
    async fn committed_positions(
        &self,
        coordinator: Destination<'_>,
        groups: &[Group],
    ) -> Result<Vec<GroupLag>, Error> {
        let (mut commits, topics) = self.fetch_commits_and_topics(coordinator, &ids_of(groups)).await?;
        commits.entry(groups[0].id.clone()).or_default();
        let lag = |group: &Group| {
            let commits = commits.remove(&group.id)?.into_iter();
            let commits = commits
                .filter_map(|((topic, index), (offset, _))| Some((topic_partition(&topic, index)?, Offset(offset))));
            let assigned = group.members.iter().flat_map(|member| member.partitions.iter().cloned());
            Some(GroupLag::new(group, Vec::new()).with_positions(commits, assigned, topics.get(&group.id)))
        };
        Ok(groups.iter().filter_map(lag).collect())
    }

    async fn with_ends(&self, positions: Vec<GroupLag>) -> Result<Vec<GroupLag>, Error> {
        let attempt = || async {
            let mut lags = positions.clone();
            self.add_ends(&mut lags).await.map(|()| lags)
        };
        follow_moves(|| Box::pin(attempt())).await
    }

    /// Adds the offsets that the lag needs to the partitions without an end. After an error, those of other leaders are added anyway.
    pub async fn add_ends(&self, groups: &mut [GroupLag]) -> Result<(), Error> {
        let mut unknown = HashMap::<_, Vec<_>>::new();
        for group in groups {
            for lag in group.partitions.iter_mut().filter(|lag| lag.end.is_none()) {
                let needs_start = lag.committed.is_none() && group.kind != GroupKind::Share;
                unknown.entry(lag.partition.clone()).or_default().push((lag, needs_start));
            }
        }
        if unknown.is_empty() {
            return Ok(());
        }
        let without_commit = unknown.iter().filter(|(_, lags)| lags.iter().any(|(_, needs_start)| *needs_start));
        let starts = BTreeMap::from_iter(without_commit.map(|(name, _)| (partition_key(name), OffsetSpec::Start)));
        let ends = BTreeMap::from_iter(unknown.keys().map(|name| (partition_key(name), OffsetSpec::End)));
        let leaders = self.router.known_leaders(&topics_of(ends.keys())).await?;
        let starts = self.list_offsets(&starts, &leaders, Isolation::ReadUncommitted).await;
        let ends = self.list_offsets(&ends, &leaders, Isolation::ReadUncommitted).await;
        for (name, lags) in unknown {
            let key = partition_key(&name);
            let (start, end) = (starts.found.get(&key).copied().map(Offset), ends.found.get(&key).copied().map(Offset));
            let is_leaderless = leaders.get(&key).is_some_and(|leader| *leader < 0);
            for (lag, needs_start) in lags {
                lag.start = start.filter(|_| needs_start);
                lag.end = end;
                lag.is_leaderless |= is_leaderless;
            }
        }
        starts.complete().and(ends.complete()).map(drop)
    }
}

fn ids_of(groups: &[Group]) -> Vec<GroupId> {
    groups.iter().map(|group| group.id.clone()).collect()
}
