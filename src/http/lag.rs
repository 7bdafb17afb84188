//! The lag of this broker's groups in the partitions on this broker, without a request.
//!
//! Invariants:
//! * a partition that a group reads counts even without a committed offset, from its first offset;
//! * the timestamp of each first unread record is read from the log only once, unless a transaction is open in its partition.

use crate::client::admin::{GroupLag, ONLY_MARKERS, PartitionLag};
use crate::coordinator::{GroupCoordinator, GroupState, ListedGroup};
use crate::partition::{Bound, HostedTopics, Partition, ReadError, Replica};
use crate::types::{BrokerId, GroupId, GroupKind, TopicPartition};
use crate::wire::assigned_partitions;
use klamm_services::applications::unread::unread_since;
use std::collections::HashMap;

/// Computes the lag of all groups, repeatedly.
#[derive(Debug, Default)]
pub(super) struct Lags {
    /// The lags of the previous run whose timestamps can be reused.
    last: HashMap<GroupId, Vec<PartitionLag>>,
}

impl Lags {
    /// The lag of these groups, ordered by name.
    pub(super) fn update(
        &mut self,
        mut listed: Vec<ListedGroup>,
        groups: &GroupCoordinator,
        hosted: &HostedTopics,
        broker: BrokerId,
    ) -> Vec<GroupLag> {
        let mut last = std::mem::take(&mut self.last);
        listed.sort_unstable_by(|a, b| a.id.as_str().cmp(b.id.as_str()));
        let lag = |listed: ListedGroup| {
            let mut group = positions(listed, groups)?;
            let known = add_lags(&mut group.partitions, &last.remove(&group.id).unwrap_or_default(), hosted, broker);
            self.last.insert(group.id.clone(), known);
            Some(group)
        };
        listed.into_iter().filter_map(lag).collect()
    }
}

/// The positions of a group, without the offsets of the partitions.
fn positions(listed: ListedGroup, groups: &GroupCoordinator) -> Option<GroupLag> {
    let ListedGroup { id, kind, mut state, .. } = listed;
    let (members, committed) = groups.summary(&id).ok()?;
    let commits = committed.iter().flat_map(|(topic, partitions)| {
        // In a response to OffsetFetch, a negative offset stands for no commit.
        let commits = partitions.iter().filter(|(_, stored)| stored.offset.0 >= 0);
        commits.map(move |(index, stored)| (TopicPartition { topic: topic.clone(), partition: *index }, stored.offset))
    });
    let mut assigned = if kind == GroupKind::Streams { groups.partitions_of_tasks(&id) } else { Vec::new() };
    // The state decides whether the assignment is complete, so both must be from the same moment.
    if members > 0 || state == GroupState::Stable.name() {
        let described = groups.describe(&id).ok()??;
        assigned.extend(described.members.iter().flat_map(|member| assigned_partitions(&member.assignment)));
        state = described.state;
    }
    let topics = groups.topics(&id);
    let group = GroupLag { id, kind, state: state.into(), members, partitions: Vec::new(), may_lack_partitions: false };
    Some(group.with_positions(commits, assigned.into_iter(), topics.as_ref()))
}

/// Adds the offsets and times of the partitions on this broker. Returns the lags whose timestamps can be reused; pass them as
/// `last` in the next run. All lists are ordered by partition.
fn add_lags(
    lags: &mut [PartitionLag],
    last: &[PartitionLag],
    hosted: &HostedTopics,
    broker: BrokerId,
) -> Vec<PartitionLag> {
    let (mut last, mut lasting) = (last.iter().peekable(), Vec::new());
    for lag in lags {
        let name = &lag.partition;
        while last.next_if(|known| known.partition < *name).is_some() {}
        let known = last.next_if(|known| known.partition == *name);
        let found = hosted.topic(name.topic.as_str()).and_then(|topic| topic.partition(name.partition).ok());
        let Some(found) = found else { continue };
        add_offsets(lag, found, broker);
        if let Some(unread) = lag.unread() {
            let known =
                known.filter(|known| known.position() == Some(unread.start)).and_then(|known| known.unread_since);
            // An open transaction may still be aborted.
            let is_final = known.is_some() || found.stable_end() >= unread.end;
            lag.unread_since = known.or_else(|| unread_since(found, unread.start));
            lasting.extend((is_final && lag.unread_since != Some(ONLY_MARKERS)).then(|| lag.clone()));
        }
    }
    lasting
}

/// Adds the start and the end of a replica on this broker, unless its high watermark may be far behind the committed records.
pub(super) fn add_offsets(lag: &mut PartitionLag, replica: &Partition, broker: BrokerId) {
    if trails_leader(replica, broker) || hides_records(replica) {
        return;
    }
    let positions = replica.positions();
    lag.start = Some(positions.log_start);
    lag.end = Some(positions.high_watermark.offset);
}

/// Whether the replica on this broker is out of sync with a leader.
pub(super) fn trails_leader(replica: &Partition, broker: BrokerId) -> bool {
    let leadership = replica.leadership();
    leadership.leader.is_some() && !leadership.isr.contains(&broker)
}

/// Whether the replica may have committed records above its high watermark, as after a crash.
pub(super) fn hides_records(replica: &Partition) -> bool {
    let positions = replica.positions();
    positions.high_watermark.offset < positions.log_end.offset
        && (replica.leadership().leader.is_none()
            || matches!(
                replica.latest(Bound::HighWatermark, Replica::Leader, None),
                Err(ReadError::HighWatermarkUnknown)
            ))
}
