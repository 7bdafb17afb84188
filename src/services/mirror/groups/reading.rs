//! Reads the groups of the source that this broker coordinates here.
//!
//! If the mirror's user may describe neither `__consumer_offsets` nor all groups, a group that no round has seen is overlooked while its
//! coordinator is down.

use super::GROUPS_AT_ONCE;
use crate::client::admin::{Admin, Commits, OffsetSpec, ask_each, partition_key};
use crate::client::{Cluster, Destination, Error, Isolation, Partition, text};
use crate::config::MirrorState;
use crate::coordinator::{CommittedOffset, ListedGroup};
use crate::mirror::link::{Link, Source};
use crate::mirror::local::{CoordinatorKind, LocalTopic};
use crate::mirror::report::GroupReport;
use crate::mirror::source_health;
use crate::types::{GroupId, GroupKind};
use crate::wire::ErrorCode;
use futures_util::future::join_all;
use kafka_protocol::messages::DescribeGroupsRequest;
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::timeout;

const DESCRIBED_GROUPS_MAX: usize = 1000;
/// How long a round waits for the coordinators of groups that have vanished from the lists.
const LOOKUP_TIME_MAX: Duration = Duration::from_secs(2);

/// A group at the source.
pub(super) struct SourceGroup {
    pub(super) id: GroupId,
    pub(super) is_share_group: bool,
    pub(super) offsets: Result<Commits, Error>,
    /// The bounds of a share group's start offset plus the records that it has finished above it.
    pub(super) finished: BTreeMap<Partition, RangeInclusive<i64>>,
    /// The topics that its members read there.
    pub(super) consumed: BTreeSet<String>,
    has_members: bool,
}

/// The groups, and whether some may be missing. `earlier` are those of the last round.
pub(super) async fn read_all(
    link: &Link,
    source: &Source,
    earlier: &[GroupReport],
) -> (Vec<SourceGroup>, Result<(), Error>) {
    let admin = source.cluster.admin();
    let has_groups = AtomicBool::new(false);
    let read = ask_each(source.cluster.brokers(), |broker| read_groups(link, &admin, broker, &has_groups)).await;
    let mut result = read.errors.into_values().next().map_or(Ok(()), Err);
    let mut groups = read.found;
    let states = Vec::from_iter(link.topics().values().map(|local| local.mirrored.state));
    let may_hide_some = has_groups.into_inner() || source.image.topics.values().any(|topic| !topic.shrunk.is_empty());
    if source.image.coordinators.is_none() && may_hide_some && states.contains(&MirrorState::Promoting) {
        result = result.and(source_health::probe_coordinators(&source.cluster).await);
    }
    let listed = result.clone().and(source_health::check_coordinators(&source.image));
    match read_unlisted(link, source, &groups, earlier, listed).await {
        Ok(unlisted) => groups.extend(unlisted),
        Err(error) => result = result.and(Err(error)),
    }
    let is_switching = states.iter().any(|state| matches!(state, MirrorState::Promoting | MirrorState::Promoted));
    for some in groups.chunks_mut(GROUPS_AT_ONCE) {
        let mut requests = Vec::new();
        for group in some.iter_mut().filter(|group| group.has_members) {
            group.consumed = group.offsets.iter().flat_map(Commits::keys).map(|(topic, _)| topic.clone()).collect();
            // An alarm needs more than offsets, which a group keeps when it leaves a topic.
            if is_switching || link.local.groups.summary(&group.id).is_ok_and(|(members, _)| members > 0) {
                requests.push(group.read_assignment(&admin));
            }
        }
        join_all(requests).await;
    }
    (groups, result)
}

/// Finds the groups that have only settings at the source, such as a queue whose workers have not started yet.
#[derive(Default)]
pub(super) struct ConfiguredGroups {
    /// The source cannot list them, or not for the mirror's user. It may log each attempt, so only a promotion asks again.
    is_refused: bool,
}

impl ConfiguredGroups {
    /// Adds those that this broker coordinates here, as share groups without offsets.
    pub(super) async fn add_to(
        &mut self,
        groups: &mut Vec<SourceGroup>,
        link: &Link,
        source: &Source,
    ) -> Result<(), Error> {
        let states = Vec::from_iter(link.topics().values().map(|local| local.mirrored.state));
        if !states.iter().any(|state| state.is_copying())
            || (self.is_refused && !states.contains(&MirrorState::Promoting))
        {
            return Ok(());
        }
        let listed = source.cluster.admin().configured_groups().await;
        self.is_refused = listed.as_ref().is_err_and(|error| {
            matches!(error, Error::Unsupported { .. })
                || error.error_code() == Some(ErrorCode::ClusterAuthorizationFailed)
        });
        if self.is_refused {
            return Ok(());
        }
        let known: HashSet<&str> = groups.iter().map(|group| group.id.as_str()).collect();
        let mut ids = listed?;
        ids.retain(|id| link.config.groups.contains(id) && !known.contains(id.as_str()));
        for id in ids {
            link.local.create_coordinators(CoordinatorKind::Group).await?;
            if link.local.router.find(Destination::Group(&id)).await? == link.local.partitions.config().node_id.0 {
                let group = SourceGroup::new(GroupId::from(id.as_str()), Ok(Commits::new()));
                groups.push(SourceGroup { is_share_group: true, ..group });
            }
        }
        Ok(())
    }
}

impl SourceGroup {
    fn new(id: GroupId, offsets: Result<Commits, Error>) -> SourceGroup {
        SourceGroup {
            id,
            is_share_group: false,
            offsets,
            finished: BTreeMap::new(),
            consumed: BTreeSet::new(),
            has_members: false,
        }
    }

    /// Makes its offsets unknown while a transaction is about to change one in these topics.
    async fn check_pending(&mut self, source: &Admin, broker: i32, topics: &BTreeMap<String, LocalTopic>) {
        let has_offsets = self.offsets.iter().flat_map(Commits::keys).any(|(topic, _)| topics.contains_key(topic));
        let is_new = self.offsets.as_ref().is_ok_and(Commits::is_empty);
        if self.is_share_group || !(has_offsets || is_new) {
            return;
        }
        let sizes = topics.iter().map(|(name, local)| (name.as_str(), local.topic.partition_count()));
        let named = is_new.then(|| Vec::from_iter(sizes));
        match source.unstable_topics(broker, self.id.as_str(), named.as_deref()).await {
            Ok(unstable) if !unstable.iter().any(|topic| topics.contains_key(topic)) => {}
            Ok(_) => self.offsets = Err(Error::Usage(format!("group {} has offsets in an open transaction", self.id))),
            Err(error) => self.offsets = Err(error),
        }
    }

    /// A group has none while it rebalances.
    async fn read_assignment(&mut self, source: &Admin) {
        let members = source.describe_group(self.id.as_str()).await.map(|group| group.members).unwrap_or_default();
        let assigned =
            BTreeSet::from_iter(members.iter().flat_map(|one| &one.partitions).map(|one| one.topic.to_string()));
        if !assigned.is_empty() {
            self.consumed = assigned;
        }
    }

    /// Apache Kafka reports the start offset from before the last acknowledgement, so only the lag shows that a group is drained.
    async fn read_share_group(link: &Link, source: &Admin, id: &GroupId) -> Result<SourceGroup, Error> {
        let before = source.share_positions(id.as_str()).await?;
        let selected = before.keys().filter(|one| link.config.selects_topic(one.topic.as_str()));
        let specs = Vec::from_iter(selected.map(|one| (partition_key(one), OffsetSpec::End)));
        let ends = source.offsets(specs, Isolation::ReadUncommitted).await?;
        let (mut offsets, mut finished) = (Commits::new(), BTreeMap::new());
        for (partition, after) in source.share_positions(id.as_str()).await? {
            let Some(mut start) = after.start.map(|start| start.0) else { continue };
            let key = partition_key(&partition);
            let lags = before.get(&partition).and_then(|before| before.unfinished).zip(after.unfinished);
            if let Some((end, (lag_before, lag))) = ends.get(&key).zip(lags) {
                start = if lag == 0 { start.max(*end) } else { start };
                finished.insert(key.clone(), end - lag..=start.max(end - lag_before));
            }
            offsets.insert(key, (start, String::new()));
        }
        Ok(SourceGroup { is_share_group: true, finished, ..SourceGroup::new(id.clone(), Ok(offsets)) })
    }
}

/// The groups that a broker of the source coordinates there, and this broker here.
async fn read_groups(
    link: &Link,
    source: &Admin,
    broker: i32,
    has_groups: &AtomicBool,
) -> Result<Vec<SourceGroup>, Error> {
    let mut groups = Vec::new();
    let mut ids = Vec::new();
    let mut share_groups = Vec::new();
    let mut active = HashSet::new();
    for listed in source.list_groups(broker).await? {
        has_groups.store(true, Ordering::Relaxed);
        if !link.config.groups.contains(listed.id.as_str()) {
            continue;
        }
        link.local.create_coordinators(CoordinatorKind::Group).await?;
        active.extend((!["Empty", "Dead"].contains(&listed.state.as_str())).then(|| listed.id.clone()));
        match link.local.router.find(Destination::Group(listed.id.as_str())).await {
            Err(error) => groups.push(SourceGroup::new(listed.id, Err(error))),
            Ok(coordinator) if coordinator != link.local.partitions.config().node_id.0 => {}
            Ok(_) if listed.kind == Some(GroupKind::Share) => share_groups.push(listed.id),
            Ok(_) => ids.push(listed.id),
        }
    }
    for some in share_groups.chunks(GROUPS_AT_ONCE) {
        let reads: Vec<_> = some.iter().map(|id| SourceGroup::read_share_group(link, source, id)).collect();
        let read = some.iter().zip(join_all(reads).await);
        groups.extend(read.map(|(id, group)| group.unwrap_or_else(|error| SourceGroup::new(id.clone(), Err(error)))));
    }
    let committed = source.commits_of_each(broker, &ids).await;
    groups.extend(committed.into_iter().map(|(id, offsets)| SourceGroup::new(id, offsets)));
    let mut promoting = link.topics();
    promoting.retain(|_, local| local.mirrored.state == MirrorState::Promoting);
    for some in groups.chunks_mut(GROUPS_AT_ONCE).filter(|_| !promoting.is_empty()) {
        let checks: Vec<_> = some.iter_mut().map(|group| group.check_pending(source, broker, &promoting)).collect();
        join_all(checks).await;
    }
    groups.iter_mut().for_each(|group| group.has_members = active.contains(&group.id));
    Ok(groups)
}

/// The copied groups that the source does not list, although it may have them. `listing` says whether its lists seem complete.
async fn read_unlisted(
    link: &Link,
    source: &Source,
    listed: &[SourceGroup],
    earlier: &[GroupReport],
    listing: Result<(), Error>,
) -> Result<Vec<SourceGroup>, Error> {
    let mut ids = unlisted_copies(link, listed)?;
    if let Err(error) = listing {
        return Ok(ids.into_iter().map(|id| SourceGroup::new(id, Err(error.clone()))).collect());
    }
    let mut groups = denied_groups(&source.cluster, &ids).await?;
    let mut vanished: HashSet<&str> = earlier.iter().map(|group| group.id.as_str()).collect();
    groups.iter().for_each(|denied| _ = vanished.remove(denied.id.as_str()));
    ids.retain(|id| vanished.contains(id.as_str()));
    let admin = source.cluster.admin();
    for some in ids.chunks(GROUPS_AT_ONCE) {
        let lookups: Vec<_> =
            some.iter().map(|id| timeout(LOOKUP_TIME_MAX, admin.committed_with_metadata(id.as_str()))).collect();
        for (id, found) in some.iter().zip(join_all(lookups).await) {
            let offsets = found.unwrap_or_else(|_| Err(source_health::no_coordinator(&format!("group {id}"))));
            if !offsets.as_ref().is_err_and(|error| error.error_code() == Some(ErrorCode::GroupIdNotFound)) {
                groups.push(SourceGroup::new(id.clone(), offsets));
            }
        }
    }
    Ok(groups)
}

/// The idle groups here that may have copied offsets in topics that are being copied, and that the source does not list.
fn unlisted_copies(link: &Link, listed: &[SourceGroup]) -> Result<Vec<GroupId>, Error> {
    let mut topics = link.topics();
    topics.retain(|_, local| local.mirrored.state.is_copying());
    if topics.is_empty() {
        return Ok(Vec::new());
    }
    let listed: HashSet<&GroupId> = listed.iter().map(|group| &group.id).collect();
    let is_copy = |group: &ListedGroup| {
        let Ok((0, offsets)) = link.local.groups.summary(&group.id) else { return false };
        let mirrored = offsets.iter().filter(|(topic, _)| topics.contains_key(topic.as_str()));
        // Start offsets do not show where they came from.
        group.kind == GroupKind::Share
            || mirrored.flat_map(|(_, partitions)| partitions.values()).any(CommittedOffset::is_copied)
    };
    let mut groups = link.local.groups.list().map_err(|error| Error::Usage(error.to_string()))?;
    groups.retain(|group| {
        !listed.contains(&group.id) && link.config.groups.contains(group.id.as_str()) && is_copy(group)
    });
    Ok(groups.into_iter().map(|group| group.id).collect())
}

/// Those of the groups that the mirror's user may not describe, each with an error. ListGroups omits them like deleted ones.
async fn denied_groups(source: &Cluster, ids: &[GroupId]) -> Result<Vec<SourceGroup>, Error> {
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
                     the group, add it to `exclude_groups`, or delete it here"
                ));
                denied.push(SourceGroup::new(id, Err(error)));
            }
        }
    }
    Ok(denied)
}
