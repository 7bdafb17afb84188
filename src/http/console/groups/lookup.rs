//! Finds the groups of the whole cluster, with their lag, as far as the viewer may see them. All functions block the calling thread.
//!
//! Lists take this broker's consumer groups from its snapshot, which the metrics need anyway and which caches timestamps. All other
//! groups come from the admin client. Offsets and timestamps come from a replica on this broker, if there is one.

use super::offsets::coordinator;
use crate::client::admin::{Group, GroupLag, ListedGroup, PartitionLag};
use crate::console::brokers;
use crate::console::partition::AnyPartition;
use crate::console::request::PageRequest;
use crate::error::HttpError;
use crate::lag::add_offsets;
use crate::security::{Operation, Resource};
use crate::snapshot;
use crate::tools::diagnosis::explain_missing_group;
use crate::types::{GroupId, GroupKind, OFFSETS_TOPIC, TopicName, TopicPartition};
use crate::wire::{ErrorCode, name_of};
use axum::http::StatusCode;
use klamm_services::applications::unread::{first_unread_time, unread_since};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// A lag in time takes a request if the partition is on another broker. A page asks for this many, the largest lags first.
const REMOTE_TIMES_MAX: usize = 32;

/// The groups of the cluster.
pub(in crate::console) struct Groups {
    /// Classic and consumer groups.
    pub consumers: Vec<GroupLag>,
    pub shared: Vec<GroupLag>,
}

/// One group, with its members and its lag.
pub(super) struct FoundGroup {
    pub(super) group: Group,
    pub(super) lag: GroupLag,
    pub(super) coordinator: i32,
    /// Whether the lag leaves out topics that the viewer may not see.
    pub(super) hides_topics: bool,
}

/// The names of all groups, also of those that the viewer may not see.
pub(in crate::console) fn names(request: &PageRequest) -> Vec<GroupId> {
    brokers::ask_coordinators(request, OFFSETS_TOPIC, async |broker| {
        if request.services().authorizer.is_on() {
            request.admin.check_group_access(broker).await?;
        }
        Ok(request.admin.list_groups(broker).await?.into_iter().map(|group| group.id).collect())
    })
}

/// Adds all other groups to the snapshot of this broker, and keeps those with a wanted name.
pub(in crate::console) fn all(request: &PageRequest, local: Vec<GroupLag>, is_wanted: impl Fn(&str) -> bool) -> Groups {
    complete(request, collect(request, local, is_wanted))
}

/// The groups with offsets in a topic, without their other topics.
pub(in crate::console) fn for_topic(request: &PageRequest, topic: &TopicName) -> Groups {
    let mut groups = collect(request, snapshot::groups(&request.running), |_| true);
    groups.retain_mut(|group| {
        group.partitions.retain(|lag| lag.partition.topic == *topic);
        !group.partitions.is_empty()
    });
    complete(request, groups)
}

/// The group in the field `id` of the query.
pub(super) fn find(request: &PageRequest) -> Result<FoundGroup, HttpError> {
    if !request.address.query.has("id") {
        return Err(HttpError::invalid("id", "The address names no group. Choose one from the list of groups."));
    }
    let id = request.param("id");
    request.authorize(Operation::Describe, Resource::Group(id))?;
    let unknown = || {
        let all = names(request);
        let is_visible = |resource: Resource<'_>| request.may_describe(resource);
        let visible = all.iter().map(GroupId::as_str).filter(|id| is_visible(Resource::Group(id)));
        let mut error = HttpError::unknown_name("group", id, visible);
        let explanation = request.wait(explain_missing_group(&request.admin, &is_visible));
        error.message.extend(explanation.map(|sentences| format!(" {sentences}")));
        error
    };
    let coordinator = coordinator(request, id)?.ok_or_else(unknown)?;
    let group = match request.wait(request.admin.describe_group(id)) {
        Ok(group) if group.is_dead() => return Err(unknown()),
        Ok(group) => group,
        Err(error) => {
            return Err(match error.error_code() {
                Some(ErrorCode::GroupIdNotFound | ErrorCode::InvalidGroupId) => unknown(),
                Some(code) if code.is_retriable() => {
                    let sentence =
                        format!("Could not describe group {id}: {}. Try again in a moment.", name_of(code.code()));
                    HttpError::new(StatusCode::SERVICE_UNAVAILABLE, sentence)
                }
                _ => brokers::read_error(request, coordinator, &error),
            });
        }
    };
    // As in StreamsGroupDescribe.
    if !group.topics.iter().all(|topic| request.may_describe(Resource::Topic(topic))) {
        let principal = request.viewer.principal();
        return Err(HttpError::forbidden(format!(
            "{principal} lacks the permission Describe on a topic of this group. Ask an administrator for an ACL."
        )));
    }
    let positions = request.admin.positions_at(coordinator, std::slice::from_ref(&group));
    let mut lags = brokers::ask(request, coordinator, positions)?;
    lags.iter_mut().for_each(|lag| add_local_state(request, lag));
    let mut partitions = lags.iter().flat_map(|lag| &lag.partitions);
    let hides_topics = partitions.any(|lag| !request.may_describe(Resource::Topic(lag.partition.topic.as_str())));
    let Groups { consumers, shared } = complete(request, lags);
    let lag = consumers.into_iter().chain(shared).next().expect("there is a lag for each group");
    Ok(FoundGroup { group, lag, coordinator, hides_topics })
}

/// The wanted groups that the viewer may see, without the lag in partitions on other brokers.
fn collect(request: &PageRequest, mut groups: Vec<GroupLag>, is_wanted: impl Fn(&str) -> bool) -> Vec<GroupLag> {
    brokers::report_missing_coordinators(request, OFFSETS_TOPIC, "Groups");
    let is_wanted = |id: &str| is_wanted(id) && request.may_describe(Resource::Group(id));
    groups.retain(|group| group.kind != GroupKind::Share && is_wanted(group.id.as_str()));
    let known: BTreeSet<&str> = groups.iter().map(|group| group.id.as_str()).collect();
    let is_missing = |group: &ListedGroup| !known.contains(group.id.as_str()) && is_wanted(group.id.as_str());
    let others = brokers::ask_coordinators(request, OFFSETS_TOPIC, async |broker| {
        if request.services().authorizer.is_on() {
            request.admin.check_group_access(broker).await?;
        }
        request.admin.all_positions_at(broker, &is_missing).await
    });
    // While a coordinator moves, two brokers may report the same group.
    let others: BTreeMap<GroupId, GroupLag> = others.into_iter().map(|group| (group.id.clone(), group)).collect();
    for mut group in others.into_values() {
        add_local_state(request, &mut group);
        groups.push(group);
    }
    groups
}

/// Adds what this broker has of a group from the admin client.
fn add_local_state(request: &PageRequest, group: &mut GroupLag) {
    match group.kind {
        GroupKind::Classic | GroupKind::Consumer | GroupKind::Streams => {
            for lag in &mut group.partitions {
                let found = request.services().partitions.find(lag.partition.topic.as_str(), lag.partition.partition);
                let Ok(replica) = found else { continue };
                add_offsets(lag, &replica, request.services().config.node_id);
                lag.unread_since = lag.unread().and_then(|unread| unread_since(&replica, unread.start));
            }
        }
        // If a share coordinator is down, the positions are missing. The lag is then unknown, and not 0.
        GroupKind::Share if group.partitions.is_empty() => {
            let image = request.services().image();
            let Some(services) = &request.services().broker else { return };
            let Ok(described) = services.groups.describe_share_group(&group.id) else { return };
            for (topic, indexes) in described.partitions {
                let Some(topic) = image.topic_by_id(topic) else { continue };
                let names =
                    indexes.into_iter().map(|partition| TopicPartition { topic: topic.name.clone(), partition });
                group.partitions.extend(names.map(|name| PartitionLag::new(name, None)));
            }
        }
        GroupKind::Share => {}
    }
}

/// Removes deleted partitions and the topics that the viewer may not see, and adds the lag of consumers in partitions on other brokers.
fn complete(request: &PageRequest, mut groups: Vec<GroupLag>) -> Groups {
    for group in groups.iter_mut().filter(|_| request.viewer.is_limited()) {
        group.partitions.retain(|lag| request.may_describe(Resource::Topic(lag.partition.topic.as_str())));
    }
    let (shared, mut consumers): (Vec<_>, Vec<_>) =
        groups.into_iter().partition(|group| group.kind == GroupKind::Share);
    // A member of a classic group keeps a deleted partition until its next rebalance.
    let image = request.services().image();
    let exists = |name: &TopicPartition| {
        image.topic(name.topic.as_str()).is_some_and(|topic| topic.partition(name.partition).is_some())
    };
    for group in &mut consumers {
        group.partitions.retain(|lag| lag.committed.is_some() || exists(&lag.partition));
    }
    let mut unknown: Vec<&mut PartitionLag> =
        consumers.iter_mut().flat_map(|group| &mut group.partitions).filter(|lag| lag.end.is_none()).collect();
    let names: BTreeSet<TopicPartition> = unknown.iter().map(|lag| lag.partition.clone()).collect();
    let found = AnyPartition::available(request, names.into_iter().collect());
    let found: HashMap<&TopicPartition, &AnyPartition> =
        found.iter().filter(|one| one.check_end().is_ok()).map(|one| (&one.name, one)).collect();
    for lag in &mut unknown {
        let offsets = found.get(&lag.partition).map(|found| found.offsets());
        lag.start = offsets.as_ref().map(|offsets| offsets.start);
        lag.end = offsets.map(|offsets| offsets.end);
    }
    unknown.sort_by_key(|lag| Reverse(lag.records()));
    for lag in unknown.into_iter().take(REMOTE_TIMES_MAX).filter(|lag| lag.records() > Some(0)) {
        let found = found[&lag.partition];
        lag.unread_since = lag.unread().and_then(|unread| first_unread_time(unread, |offset| found.header_at(offset)));
    }
    Groups { consumers, shared }
}
