//! Copies the offsets of the groups that this broker coordinates.
//!
//! Invariants:
//! * each copied offset lies within the committed records from the source. So a consumer skips none of them, whenever the topic is promoted;
//! * offsets name neither a topic id nor a history. So they count only if, after they were read, their topic still continues the source;
//! * the start offsets of a share group only advance.

use super::link::{Duty, Link};
use super::local::{CoordinatorKind, LocalTopic};
use super::report::{GroupReport, GroupState};
use super::source::SourceImage;
use super::status;
use crate::client::admin::{Admin, Commits, ask_each, partition_key};
use crate::client::{Cluster, Destination, Error, Partition, text};
use crate::config::MirrorState;
use crate::coordinator::{Commit, CommittedOffset, CopiedOffsets, ListedGroup};
use crate::types::{GroupId, GroupKind, Offset, PartitionIndex};
use crate::wire::ErrorCode;
use futures_util::future::join_all;
use kafka_protocol::messages::DescribeGroupsRequest;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::ops::Range;
use std::sync::Arc;
use tokio::time::sleep;

/// Their records are replicated together.
const GROUPS_AT_ONCE: usize = 64;
const DESCRIBED_GROUPS_MAX: usize = 1000;
/// The offsets of a group are stored in batches of about this size, well below `max.message.bytes`.
const BATCH_BYTES: usize = 256 << 10;

type Ranges = HashMap<Partition, Range<i64>>;

/// A group at the source.
struct SourceGroup {
    id: GroupId,
    is_share_group: bool,
    offsets: Result<Commits, Error>,
}

/// Never returns.
pub(super) async fn run(link: Arc<Link>) {
    loop {
        sleep(link.config.interval).await;
        if let Some(source) = link.reachable_source() {
            let began = link.local.now();
            let result = copy_all(&link, &source.cluster).await;
            if result.is_ok() {
                link.state.lock().groups_copied_at = Some(began);
            }
            link.record_result(Duty::Groups, result);
        }
    }
}

/// Copies as many groups as possible, and returns the first error.
async fn copy_all(link: &Link, source: &Cluster) -> Result<(), Error> {
    let admin = source.admin();
    let read = ask_each(source.brokers(), |broker| read_groups(link, &admin, broker)).await;
    let mut result = read.errors.into_values().next().map_or(Ok(()), Err);
    let mut groups = read.found;
    let mut topics = link.topics();
    topics.retain(|_, local| local.mirrored.state.is_copying());
    match async { denied_groups(source, unlisted_copies(link, &groups, &topics)?).await }.await {
        Ok(denied) => groups.extend(denied),
        Err(error) => result = result.and(Err(error)),
    }
    let mut used = BTreeSet::new();
    for offsets in groups.iter_mut().filter_map(|group| group.offsets.as_mut().ok()) {
        offsets.retain(|(name, index), _| topics.get(name).is_some_and(|local| *index < local.topic.partition_count()));
        used.extend(offsets.keys().cloned());
    }
    groups.retain(|group| !group.offsets.as_ref().is_ok_and(Commits::is_empty));
    let ranges = if used.is_empty() { HashMap::new() } else { copied_ranges(link, source, &used).await? };
    let is_awaited = |partition: &&Partition| topics[&partition.0].mirrored.state == MirrorState::Promoting;
    if let Some((topic, index)) = used.iter().filter(is_awaited).find(|partition| !ranges.contains_key(partition)) {
        result = result.and(Err(Error::Usage(format!("{topic}-{index} is not compared with the source yet"))));
    }
    let mut reports = Vec::new();
    for some in groups.chunks(GROUPS_AT_ONCE) {
        let copies: Vec<_> = some.iter().map(|group| copy_group(link, group, &ranges)).collect();
        for (group, state) in some.iter().zip(join_all(copies).await) {
            reports
                .push(GroupReport { id: group.id.to_string(), state: *state.as_ref().unwrap_or(&GroupState::Behind) });
            result = result.and(state.map(drop));
        }
    }
    link.state.lock().groups = reports;
    result
}

/// The groups that a broker of the source coordinates there, and this broker here.
async fn read_groups(link: &Link, source: &Admin, broker: i32) -> Result<Vec<SourceGroup>, Error> {
    let mut groups = Vec::new();
    let mut ids = Vec::new();
    for listed in source.list_groups(broker).await? {
        if !link.config.groups.contains(listed.id.as_str()) {
            continue;
        }
        link.local.create_coordinators(CoordinatorKind::Group).await?;
        let is_share_group = listed.kind == Some(GroupKind::Share);
        match link.local.router.find(Destination::Group(listed.id.as_str())).await {
            Err(error) => groups.push(SourceGroup { id: listed.id, is_share_group, offsets: Err(error) }),
            Ok(coordinator) if coordinator != link.local.partitions.config().node_id.0 => {}
            Ok(_) if is_share_group => {
                let offsets = start_offsets(source, &listed.id).await;
                groups.push(SourceGroup { id: listed.id, is_share_group, offsets });
            }
            Ok(_) => ids.push(listed.id),
        }
    }
    let committed = source.commits_of_each(broker, &ids).await;
    groups.extend(committed.into_iter().map(|(id, offsets)| SourceGroup { id, is_share_group: false, offsets }));
    Ok(groups)
}

/// The idle groups here that have copied offsets in these topics, and that the source no longer lists.
fn unlisted_copies(
    link: &Link,
    listed: &[SourceGroup],
    topics: &BTreeMap<String, LocalTopic>,
) -> Result<Vec<GroupId>, Error> {
    if topics.is_empty() {
        return Ok(Vec::new());
    }
    let listed: HashSet<&GroupId> = listed.iter().map(|group| &group.id).collect();
    let reported = link.state.lock().groups.clone().into_iter().filter(|group| group.state != GroupState::Moved);
    let reported: HashSet<String> = reported.map(|group| group.id).collect();
    let is_copy = |group: &ListedGroup| {
        let Ok((0, offsets)) = link.local.groups.summary(&group.id) else { return false };
        if group.kind == GroupKind::Share {
            // Start offsets do not show where they came from.
            return reported.contains(group.id.as_str());
        }
        let mirrored = offsets.iter().filter(|(topic, _)| topics.contains_key(topic.as_str()));
        mirrored.flat_map(|(_, partitions)| partitions.values()).any(CommittedOffset::is_copied)
    };
    let mut groups = link.local.groups.list().map_err(|error| Error::Usage(error.to_string()))?;
    groups.retain(|group| {
        !listed.contains(&group.id) && link.config.groups.contains(group.id.as_str()) && is_copy(group)
    });
    Ok(groups.into_iter().map(|group| group.id).collect())
}

/// Those of the groups that the mirror's user may not describe, each with an error. ListGroups omits them like deleted ones.
async fn denied_groups(source: &Cluster, ids: Vec<GroupId>) -> Result<Vec<SourceGroup>, Error> {
    let mut denied = Vec::new();
    for some in ids.chunks(DESCRIBED_GROUPS_MAX) {
        let names = some.iter().map(|id| text(id.as_str()).into()).collect();
        let request = DescribeGroupsRequest::default().with_groups(names);
        // A broker checks the permission before it checks that it is the coordinator.
        for group in source.router().ask(Destination::AnyBroker, |_| request).await?.groups {
            if group.error_code == ErrorCode::GroupAuthorizationFailed.code() {
                let id = GroupId::from(group.group_id.as_str());
                let error = Error::Usage(format!(
                    "the source denies access to group {id}, so its offsets here may be outdated. Allow the mirror's user Describe on \
                     the group, or delete the group here"
                ));
                denied.push(SourceGroup { id, is_share_group: false, offsets: Err(error) });
            }
        }
    }
    Ok(denied)
}

async fn start_offsets(admin: &Admin, id: &GroupId) -> Result<Commits, Error> {
    let positions = admin.share_positions(id.as_str()).await?.into_iter();
    Ok(positions
        .filter_map(|(partition, at)| Some((partition_key(&partition), (at.start?.0, String::new()))))
        .collect())
}

/// The committed offsets here, of those partitions in which an offset means the same record on both sides.
async fn copied_ranges(link: &Link, source: &Cluster, partitions: &BTreeSet<Partition>) -> Result<Ranges, Error> {
    let admin = link.local.admin();
    let mut ranges = admin.offset_ranges(&admin.last_leaders(partitions.iter().collect()).await?).await.found;
    // Afterwards, so that no range has the records of a producer after a promotion.
    let status = status::gather(&link.local.router).await?.remove(&link.config.name).unwrap_or_default();
    let image = SourceImage::read(source, &link.config).await?;
    let mut topics = link.topics();
    topics.retain(|name, local| {
        let is_compared = status.topics.get(name).is_some_and(|topic| topic.lag().is_some());
        is_compared && image.original(name, &local.mirrored).is_some()
    });
    ranges.retain(|(name, _), _| topics.contains_key(name));
    Ok(ranges)
}

async fn copy_group(link: &Link, group: &SourceGroup, ranges: &Ranges) -> Result<GroupState, Error> {
    let mut offsets = group.offsets.clone()?;
    let is_behind =
        offsets.iter().any(|(partition, (offset, _))| ranges.get(partition).is_none_or(|range| *offset > range.end));
    offsets.retain(|partition, (offset, metadata)| {
        let Some(range) = ranges.get(partition) else { return false };
        if !(range.start..=range.end).contains(offset) {
            *offset = (*offset).clamp(range.start, range.end);
            // Some clients list the records that they have finished there, relative to the offset.
            metadata.clear();
        }
        true
    });
    let stored = if group.is_share_group {
        advance_start_offsets(link, &group.id, offsets).await?
    } else {
        commit(link, &group.id, offsets).await?
    };
    match stored {
        CopiedOffsets::Stored if is_behind => Ok(GroupState::Behind),
        CopiedOffsets::Stored => Ok(GroupState::Copied),
        CopiedOffsets::Moved => Ok(GroupState::Moved),
    }
}

async fn commit(link: &Link, id: &GroupId, offsets: Commits) -> Result<CopiedOffsets, Error> {
    let now = link.local.now();
    let image = link.local.membership.image();
    let mut batches = BTreeMap::<usize, Vec<Commit>>::new();
    let mut bytes = 0;
    for ((topic, index), (offset, metadata)) in offsets {
        let Some(local) = image.topic(&topic) else { continue };
        bytes += size_of::<Commit>() + id.as_str().len() + topic.len() + metadata.len();
        let committed = CommittedOffset::copied(local.id, Offset(offset), &metadata, now);
        batches.entry(bytes / BATCH_BYTES).or_default().push(Commit {
            topic: local.name.clone(),
            partition: PartitionIndex(index),
            committed,
        });
    }
    let mut result = CopiedOffsets::Stored;
    for commits in batches.into_values() {
        let stored = link.local.groups.copy_offsets(id, commits).await;
        if stored.map_err(|error| Error::Usage(format!("group {id}: {error}")))? == CopiedOffsets::Moved {
            result = CopiedOffsets::Moved;
        }
    }
    Ok(result)
}

async fn advance_start_offsets(link: &Link, id: &GroupId, offsets: Commits) -> Result<CopiedOffsets, Error> {
    let admin = link.local.admin();
    let present = match start_offsets(&admin, id).await {
        Err(error) if error.error_code() == Some(ErrorCode::GroupIdNotFound) => Commits::new(),
        other => other?,
    };
    if link.local.groups.summary(id).is_ok_and(|(members, _)| members > 0) {
        return Ok(CopiedOffsets::Moved);
    }
    // The other partitions still follow the source. Without an offset, a member would begin at the end.
    let is_ahead = offsets.iter().any(|(partition, start)| present.get(partition) > Some(start));
    let higher = offsets.into_iter().filter(|(partition, start)| present.get(partition) < Some(start));
    let higher: BTreeMap<Partition, i64> = higher.map(|(partition, (start, _))| (partition, start)).collect();
    if !higher.is_empty() {
        admin.reset_start_offsets(id.as_str(), &higher).await?;
    }
    Ok(if is_ahead { CopiedOffsets::Moved } else { CopiedOffsets::Stored })
}
