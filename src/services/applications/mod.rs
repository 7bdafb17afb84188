//! What only a broker can see of the applications that use it. `klamm_tools::diagnosis` puts it into words.

pub mod clients;
pub mod missed;
mod progress;
pub mod query;
pub mod unread;

pub use progress::Progress;

use crate::client::admin::{Admin, GroupLag, ListedGroup, PartitionLag, partition_key};
use crate::coordinator::{self, GroupCoordinator};
use crate::metadata::ClusterImage;
use crate::types::{BrokerId, GroupId, GroupKind, TimestampMs};
use query::{Backlog, FirstCommit, GroupReport, LostMember, Rebalances, Trouble};
use std::cmp::Reverse;
use std::collections::{BTreeMap, HashSet};
use std::time::Duration;
use tokio::time::timeout;

/// A report does not wait longer for the leaders of the group's partitions.
const OBSERVATION_TIMEOUT: Duration = Duration::from_secs(1);
/// The groups for whose lag in time other brokers are asked, the largest lags first.
const REMOTE_TIMES_MAX: usize = 32;

/// Observes those of these groups that this broker coordinates, and that may wait. `now` is a steady time.
///
/// The last sample can be ten seconds old, and a broker without a console takes none.
pub async fn observe(
    ids: &[GroupId],
    groups: &GroupCoordinator,
    progress: &Progress,
    (admin, broker, now): (&Admin, BrokerId, TimestampMs),
) {
    let may_wait = |id: &&GroupId| progress.is_watching(id) || groups.summary(id).is_ok_and(|(members, _)| members > 0);
    let wanted = HashSet::<_>::from_iter(ids.iter().filter(may_wait));
    let observe = async {
        let is_wanted = |group: &ListedGroup| group.kind != Some(GroupKind::Share) && wanted.contains(&group.id);
        let mut lags = admin.all_positions_at(broker.0, is_wanted).await.ok()?;
        // A partition without a leader must not hide the others.
        let _ = admin.add_ends(&mut lags).await;
        progress.observe(admin, groups, &lags, now).await;
        Some(())
    };
    if !wanted.is_empty() {
        let _ = timeout(OBSERVATION_TIMEOUT, observe).await;
    }
}

/// The reports about distinct groups that this broker coordinates, in their order.
pub fn reports(ids: &[GroupId], groups: &GroupCoordinator, progress: &Progress) -> Vec<GroupReport> {
    let report = |(id, first_commits): (&GroupId, BTreeMap<_, coordinator::FirstCommit>)| {
        let first_commits = first_commits.into_iter().filter(|(_, commit)| commit.records != Some(0));
        let first_commit = |(partition, commit): (_, coordinator::FirstCommit)| FirstCommit {
            partition: partition_key(&partition),
            offset: commit.offset.0,
            records: commit.records,
        };
        GroupReport {
            waits: progress.waits(id, &groups.losses(id)),
            first_commits: first_commits.map(first_commit).collect(),
            rebalances: groups.rebalance_loop(id).map(|found| Rebalances {
                rounds: found.rounds,
                for_ms: found.time.as_millis() as u64,
                last: lost_member(found.last),
            }),
            lost_member: groups.lost_member(id).map(lost_member),
        }
    };
    ids.iter().zip(groups.first_commits(ids)).map(report).collect()
}

/// The groups of this broker that have an alarm in a topic that `is_visible`.
pub fn troubles(groups: &GroupCoordinator, progress: &Progress, is_visible: impl Fn(&str) -> bool) -> Vec<Trouble> {
    let trouble = |id: GroupId| {
        let mut waits = progress.waits(&id, &groups.losses(&id));
        waits.retain(|wait| wait.is_alarm() && is_visible(&wait.partition.0));
        let records = waits.iter().map(|wait| wait.records).sum();
        (!waits.is_empty()).then(|| Trouble { group: id.to_string(), records })
    };
    progress.watched_groups().into_iter().filter_map(trouble).collect()
}

fn lost_member(member: coordinator::LostMember) -> LostMember {
    LostMember { client_id: member.client_id.into(), reason: member.reason }
}

/// The backlogs of groups, each with whether its lag grows. The times in partitions on other brokers need requests.
pub async fn backlogs(groups: Vec<(GroupLag, bool)>, admin: &Admin, now: TimestampMs) -> Vec<Backlog> {
    let (mut groups, growing): (Vec<GroupLag>, Vec<bool>) = groups.into_iter().unzip();
    let complete = async {
        // A partition without a leader must not hide the others.
        let _ = admin.add_ends(&mut groups).await;
        let lacks_time = |lag: &PartitionLag| lag.unread().is_some() && lag.unread_since.is_none();
        let mut incomplete = Vec::from_iter(groups.iter_mut().filter(|group| group.partitions.iter().any(lacks_time)));
        incomplete.sort_by_cached_key(|group| Reverse(group.records(None)));
        let largest = incomplete.into_iter().take(REMOTE_TIMES_MAX);
        let _ = unread::add_times(admin, largest.flat_map(|group| &mut group.partitions).collect()).await;
    };
    let _ = timeout(OBSERVATION_TIMEOUT, complete).await;
    groups.iter().zip(growing).filter_map(|(group, is_growing)| Backlog::new(group, Some(is_growing), now)).collect()
}

/// The topics to which share groups may write dead letters.
pub fn dead_letter_topics(image: &ClusterImage) -> impl Iterator<Item = &str> {
    image.topics().filter(|topic| topic.takes_dead_letters()).map(|topic| topic.name.as_str())
}
