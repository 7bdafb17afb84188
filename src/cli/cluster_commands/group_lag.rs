//! The groups of a cluster, and their lag per partition.

use super::share_group::{self, SharePosition};
use super::{Failure, group_members, position};
use crate::cli::printable;
use crate::cli::units::counted;
use crate::client::{Cluster, Destination, Error, Isolation, OffsetSpec, Partition, check};
use crate::wire::ErrorCode;
use kafka_protocol::messages::ListGroupsRequest;
use std::collections::{BTreeMap, HashMap, HashSet};

/// The committed offset of a group in a partition, and the end of the partition.
#[derive(Clone, Debug)]
pub(super) struct PartitionLag {
    pub(super) partition: Partition,
    pub(super) committed: Option<i64>,
    /// The first offset of the partition. Only set if a consumer has the partition, but has not committed.
    pub(super) start: Option<i64>,
    /// `None` if the partition no longer exists or has no leader.
    pub(super) end: Option<i64>,
    /// False also for a partition that was deleted, or that the user may not describe.
    is_leaderless: bool,
    /// The age of the oldest record that the group has not read, or 0. Only [`add_seconds`] sets it.
    pub(super) seconds: Option<i64>,
    /// Set for a share group, whose start offset is in `committed`.
    pub(super) share: Option<SharePosition>,
}

impl PartitionLag {
    /// The offset from which the lag counts.
    fn position(&self) -> Option<i64> {
        self.committed.or(self.start)
    }

    /// The number of offsets between the group's position and the end, without those that a share group has finished.
    pub(super) fn records(&self) -> Option<i64> {
        self.share.and_then(|share| share.lag).or_else(|| Some((self.end? - self.position()?).max(0)))
    }

    /// Whether the lag is unknown, because the partition has no leader.
    pub(super) fn is_offline(&self) -> bool {
        self.is_leaderless && self.records().is_none()
    }

    /// Whether only the assignment of a member names the partition: it was deleted, or the user may not describe it.
    pub(super) fn is_only_assigned(&self) -> bool {
        self.committed.is_none() && self.share.is_none() && self.end.is_none() && !self.is_leaderless
    }

    /// Whether a consumer group has committed an offset that the partition does not have.
    fn is_beyond_end(&self) -> bool {
        self.share.is_none() && self.committed.zip(self.end).is_some_and(|(committed, end)| committed > end)
    }

    /// A number that grows with each record that the group finishes.
    pub(super) fn finished(&self) -> Option<i64> {
        self.share.and_then(|_| Some(self.end? - self.records()?)).or(self.position())
    }
}

/// All groups by name, with their state and protocol type.
pub(super) async fn groups(cluster: &mut Cluster) -> Result<BTreeMap<String, (String, String)>, Failure> {
    let mut groups = BTreeMap::new();
    for broker in cluster.brokers() {
        let response = cluster.ask(Destination::Broker(broker), |_| ListGroupsRequest::default()).await?;
        check(response.error_code, None, format!("could not list groups of broker {broker}"))?;
        let named = |group: kafka_protocol::messages::list_groups_response::ListedGroup| {
            (group.group_id.to_string(), (group.group_state.to_string(), group.protocol_type.to_string()))
        };
        groups.extend(response.groups.into_iter().map(named));
    }
    Ok(groups)
}

/// Checks that a group exists.
///
/// # Errors
/// It does not exist. The message suggests a group with a similar name.
pub(super) async fn check_exists(cluster: &mut Cluster, group: &str) -> Result<(), Failure> {
    let groups = groups(cluster).await?;
    if groups.contains_key(group) {
        return Ok(());
    }
    let message = nearest(group, groups.keys()).map(|name| format!("the most similar group is {name}"));
    Ok(check(ErrorCode::GroupIdNotFound.code(), message.as_deref(), format!("group {group}"))?)
}

/// The most similar name, if at most a third of the characters differ.
fn nearest<'a>(name: &str, known: impl Iterator<Item = &'a String>) -> Option<&'a str> {
    let distances = known.map(|known| (strsim::damerau_levenshtein(name, known), known.as_str()));
    let (distance, nearest) = distances.min()?;
    (distance <= name.chars().count().div_ceil(3)).then_some(nearest)
}

/// How a group stores its position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum GroupKind {
    /// Committed offsets. Also a group that does not exist.
    Consumer,
    /// Start offsets.
    Share,
}

/// The committed offsets of a group. `None` if it is a share group.
async fn committed_unless_shared(
    cluster: &mut Cluster,
    group: &str,
) -> Result<Option<BTreeMap<Partition, i64>>, Failure> {
    let committed = cluster.committed(group).await;
    let has_none = committed.as_ref().map_or_else(|error| error.code().is_some(), BTreeMap::is_empty);
    if has_none && share_group::described(cluster, group).await.is_some() { Ok(None) } else { Ok(Some(committed?)) }
}

/// The committed offsets of a consumer group, or the start offsets of a share group.
pub(super) async fn offsets_of(
    cluster: &mut Cluster,
    group: &str,
) -> Result<(GroupKind, BTreeMap<Partition, i64>), Failure> {
    if let Some(committed) = committed_unless_shared(cluster, group).await? {
        return Ok((GroupKind::Consumer, committed));
    }
    let positions = share_group::positions(cluster, group).await?.into_iter();
    Ok((GroupKind::Share, positions.filter_map(|(partition, position)| Some((partition, position.start?))).collect()))
}

/// The lag of a group in each partition that has a committed offset or a member.
pub(super) async fn lags_of(cluster: &mut Cluster, group: &str) -> Result<Vec<PartitionLag>, Failure> {
    let committed: BTreeMap<Partition, _> = match committed_unless_shared(cluster, group).await? {
        Some(committed) => {
            let assigned =
                group_members::consumers(cluster, group).await?.into_iter().flat_map(|member| member.partitions);
            let mut all: BTreeMap<Partition, (Option<i64>, Option<SharePosition>)> =
                assigned.map(|partition| (partition, (None, None))).collect();
            all.extend(committed.into_iter().map(|(partition, offset)| (partition, (Some(offset), None))));
            all
        }
        None => {
            let positions = share_group::positions(cluster, group).await?.into_iter();
            positions.map(|(partition, position)| (partition, (position.start, Some(position)))).collect()
        }
    };
    let mut names: Vec<&str> = committed.keys().map(|(topic, _)| topic.as_str()).collect();
    names.dedup();
    if names.is_empty() {
        return Ok(Vec::new());
    }
    let mut existing = Vec::new();
    let mut leaderless = HashSet::new();
    for topic in cluster.metadata(Some(names)).await?.topics {
        let name = topic.name.map(|name| name.to_string()).unwrap_or_default();
        let unled = topic.partitions.iter().filter(|partition| partition.leader_id.0 < 0);
        leaderless.extend(unled.map(|partition| (name.clone(), partition.partition_index)));
        let led = topic.partitions.into_iter().filter(|partition| partition.leader_id.0 >= 0);
        existing.extend(led.map(|partition| (name.clone(), partition.partition_index)));
    }
    existing.retain(|partition| committed.contains_key(partition));
    let uncommitted = existing.iter().filter(|partition| matches!(committed[*partition], (None, None)));
    let starts: Vec<_> = uncommitted.map(|partition| (partition.clone(), OffsetSpec::Start)).collect();
    let starts =
        if starts.is_empty() { HashMap::new() } else { cluster.offsets(starts, Isolation::ReadUncommitted).await? };
    let ends = existing.into_iter().map(|partition| (partition, OffsetSpec::End));
    let ends = cluster.offsets(ends.collect::<Vec<_>>(), Isolation::ReadUncommitted).await?;
    let lag = |(partition, (committed, share))| PartitionLag {
        start: starts.get(&partition).copied(),
        end: ends.get(&partition).copied(),
        is_leaderless: leaderless.contains(&partition),
        partition,
        committed,
        seconds: None,
        share,
    };
    Ok(committed.into_iter().map(lag).collect())
}

/// Says on standard error in how many partitions the lag does not count from a committed offset, or is unknown.
pub(super) fn report_gaps(group: &str, lags: &[PartitionLag]) {
    let group = printable(group);
    if let count @ 1.. = lags.iter().filter(|lag| lag.start.is_some() && lag.records() > Some(0)).count() {
        eprintln!(
            "klamm: group {group} has no commit in {}; the lag there counts from the first offset",
            counted(count, "partition")
        );
    }
    if let count @ 1.. = lags.iter().filter(|lag| lag.is_beyond_end()).count() {
        eprintln!(
            "klamm: group {group} is beyond the end of {}, as after a loss of records; the lag there omits new records",
            counted(count, "partition")
        );
    }
    if let count @ 1.. = lags.iter().filter(|lag| lag.is_offline()).count() {
        eprintln!("klamm: the lag of group {group} lacks {} without a leader", counted(count, "partition"));
    }
}

/// Sets the lag in seconds. It needs the permission to read the topics.
pub(super) async fn add_seconds(cluster: &mut Cluster, lags: &mut [PartitionLag]) -> Result<(), Failure> {
    let unread = lags.iter().filter_map(|lag| Some((lag.partition.clone(), lag.position()?..lag.end?)));
    let (oldest, now) = (cluster.first_timestamps(unread.collect()).await?, position::now());
    for lag in lags.iter_mut().filter(|lag| lag.records().is_some()) {
        lag.seconds = match oldest.get(&lag.partition) {
            _ if lag.records() == Some(0) => Some(0),
            None => Some(0),
            // The record has no timestamp.
            Some(..0) => None,
            Some(timestamp) => Some((now - timestamp).max(0) / 1000),
        };
    }
    Ok(())
}

/// Like [`add_seconds`], but leaves them unknown if a broker refuses to return records.
pub(super) async fn add_seconds_if_allowed(cluster: &mut Cluster, lags: &mut [PartitionLag]) -> Result<(), Failure> {
    match add_seconds(cluster, lags).await {
        Err(Failure::Client(Error::Refused(_) | Error::Damaged(_))) => Ok(()),
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_similar_name_is_suggested() {
        let known = ["billing".to_owned(), "audit".to_owned()];
        let nearest = |name| nearest(name, known.iter());
        assert_eq!(
            (nearest("biling"), nearest("Billing"), nearest("adit")),
            (Some("billing"), Some("billing"), Some("audit"))
        );
        assert_eq!((nearest("payments"), nearest("")), (None, None));
    }
}
