//! Finds the groups of the whole cluster, with their lag, as far as the viewer may see them. All functions block the calling thread.

use super::description::Description;
use crate::admin::console::partition::AnyPartition;
use crate::admin::console::remote;
use crate::admin::console::visit::Visit;
use crate::admin::lag::{GroupLag, PartitionLag, first_unread_time, time_of};
use crate::admin::problem::Problem;
use crate::admin::snapshot;
use crate::coordinator::GroupKind;
use crate::security::{Operation, Resource};
use crate::types::{GroupId, Offset, TopicName, TopicPartition};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;
use tokio::time::Instant;

/// How long a page waits for the start offsets of share groups. After that, their lag is unknown.
pub(in crate::admin::console) const SHARE_STATES_TIMEOUT: Duration = Duration::from_secs(1);
/// A lag in time takes a request if the partition is on another broker. A page asks for this many, the largest lags first.
const REMOTE_TIMES_MAX: usize = 32;

/// The groups of the cluster.
pub(in crate::admin::console) struct Groups {
    /// Classic and consumer groups.
    pub consumers: Vec<GroupLag>,
    pub shared: Vec<Description>,
}

/// Adds the groups of other brokers to those of this one, and keeps those with a wanted name.
pub(in crate::admin::console) fn all(visit: &Visit, local: Vec<GroupLag>, is_wanted: impl Fn(&str) -> bool) -> Groups {
    let mut groups = collect(visit, local, is_wanted);
    complete(visit, &mut groups.consumers);
    groups
}

/// The groups with offsets in a topic, without their other topics.
pub(in crate::admin::console) fn of_topic(visit: &Visit, topic: &TopicName) -> Groups {
    let mut groups = collect(visit, snapshot::groups(&visit.running), |_| true);
    groups.consumers.retain_mut(|group| {
        group.partitions.retain(|lag| lag.partition.topic == *topic);
        !group.partitions.is_empty()
    });
    groups.shared.retain_mut(|group| {
        group.positions.retain(|position| position.partition.topic == *topic);
        !group.positions.is_empty()
    });
    complete(visit, &mut groups.consumers);
    groups
}

/// Like [`all`], without the lag in partitions on other brokers.
fn collect(visit: &Visit, mut local: Vec<GroupLag>, is_wanted: impl Fn(&str) -> bool) -> Groups {
    let is_wanted = |id: &str| is_wanted(id) && visit.sees(Resource::Group(id));
    local.retain(|group| is_wanted(group.id.as_str()));
    let (shared, mut consumers): (Vec<_>, Vec<_>) = local.into_iter().partition(|group| group.kind == GroupKind::Share);
    let deadline = Instant::now() + SHARE_STATES_TIMEOUT;
    let mut shared: Vec<Description> =
        shared.iter().filter_map(|group| Description::of_share_group(visit, &group.id, deadline).ok()).collect();
    // While a coordinator moves, two brokers may report the same group.
    let known: BTreeSet<&str> =
        consumers.iter().map(|group| group.id.as_str()).chain(shared.iter().map(|group| group.id.as_str())).collect();
    for group in remote::groups::all(visit, &|id| is_wanted(id) && !known.contains(id)) {
        match group.kind {
            GroupKind::Classic | GroupKind::Consumer => consumers.push(lag_of(visit, &group)),
            GroupKind::Share => shared.push(group),
        }
    }
    shared.iter_mut().for_each(|group| hide_topics(visit, group));
    Groups { consumers, shared }
}

/// The group in the field `id` of the query.
pub(super) fn find(visit: &Visit) -> Result<(Description, GroupLag), Problem> {
    if !visit.address.query.has("id") {
        return Err(Problem::bad("id", "The address names no group. Choose one from the list of groups."));
    }
    let (id, services) = (GroupId::from(visit.param("id")), visit.services());
    visit.authorize(Operation::Describe, Resource::Group(id.as_str()))?;
    remote::groups::check_coordinator(visit, &id)?;
    let unknown = || Problem::unknown(&format!("group {id}"));
    let (mut group, mut lag) = match remote::groups::coordinator(visit, &id) {
        Some(broker) => {
            let group = remote::groups::one(visit, broker, id.as_str())?.ok_or_else(unknown)?;
            let lag = lag_of(visit, &group);
            (group, lag)
        }
        None => {
            let lag = visit.running.history.lock().lags.of(&id, &services.groups, &services.partitions.hosted());
            let lag = lag.ok_or_else(unknown)?;
            let group = match lag.kind {
                GroupKind::Classic | GroupKind::Consumer => Description::of_consumers(visit, &id),
                GroupKind::Share => Description::of_share_group(visit, &id, Instant::now() + SHARE_STATES_TIMEOUT),
            };
            (group?, lag)
        }
    };
    hide_topics(visit, &mut group);
    complete(visit, std::slice::from_mut(&mut lag));
    Ok((group, lag))
}

fn hide_topics(visit: &Visit, group: &mut Description) {
    group.positions.retain(|position| visit.sees(Resource::Topic(position.partition.topic.as_str())));
}

/// The lag of another broker's group in the partitions on this broker.
fn lag_of(visit: &Visit, group: &Description) -> GroupLag {
    let assigned = group.members.iter().flat_map(|member| &member.partitions).map(|name| (name, None));
    let mut offsets: BTreeMap<&TopicPartition, Option<Offset>> = assigned.collect();
    offsets.extend(group.positions.iter().map(|position| (&position.partition, position.offset)));
    let partitions = offsets.into_iter().filter(|_| group.kind != GroupKind::Share).map(|(name, committed)| {
        let found = visit.services().partitions.find(name.topic.as_str(), name.partition).ok();
        let mut lag = PartitionLag::new(name.clone(), committed, found.as_deref());
        lag.unread_since = found.zip(lag.unread()).and_then(|(found, unread)| time_of(&found, unread.start));
        lag
    });
    let (id, members) = (group.id.clone(), group.members.len());
    GroupLag { id, kind: group.kind, state: group.state, members, partitions: partitions.collect() }
}

/// Removes the topics that the viewer may not see, and adds the lag in partitions on other brokers.
fn complete(visit: &Visit, groups: &mut [GroupLag]) {
    for group in groups.iter_mut().filter(|_| visit.viewer.is_limited()) {
        group.partitions.retain(|lag| visit.sees(Resource::Topic(lag.partition.topic.as_str())));
    }
    let mut unknown: Vec<&mut PartitionLag> =
        groups.iter_mut().flat_map(|group| &mut group.partitions).filter(|lag| lag.end.is_none()).collect();
    let names: BTreeSet<TopicPartition> = unknown.iter().map(|lag| lag.partition.clone()).collect();
    let found = AnyPartition::available(visit, names.into_iter().collect());
    let found: HashMap<&TopicPartition, &AnyPartition> = found.iter().map(|one| (&one.name, one)).collect();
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
}
