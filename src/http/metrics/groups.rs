//! Metrics of consumer groups: committed offsets, lag and members.

use super::super::RunningBroker;
use super::super::snapshot::Snapshot;
use super::Page;
use crate::client::admin::{GroupLag, PartitionLag};
use crate::coordinator::GroupState;
use std::fmt;

pub(super) fn write(
    page: &mut Page<'_>,
    running: &RunningBroker,
    snapshot: &Snapshot,
    names_partitions: bool,
) -> fmt::Result {
    let (groups, now) = (&snapshot.groups, running.context.services.clock.now());
    let name = |name| format!("kafka_consumergroup_{name}");
    let offset_help = "The committed offset of a group";
    let lag_help = "The lag of a group in records";
    let time_help = "The age of the first unread record of a group, 0 if it has read everything";
    if names_partitions {
        let offsets = partitions(groups, "consumergroup", |lag| Some(lag.committed?.0));
        page.gauges(&name("current_offset"), offset_help, offsets)?;
        let lags = partitions(groups, "consumergroup", PartitionLag::records);
        page.gauges(&name("lag"), lag_help, lags)?;
        let lags = partitions(groups, "group", |lag| Some(lag.time(now)?.as_secs_f64()));
        page.gauges(&name("group_lag_seconds"), time_help, lags)?;
    } else {
        // One series per topic without the label `partition`, so that sums and maxima over partitions remain correct.
        page.gauges(&name("current_offset"), offset_help, by_topic(groups, committed))?;
        page.gauges(&name("lag"), lag_help, by_topic(groups, |lag| lag.records().unwrap_or(0)))?;
        let lags = groups.iter().flat_map(|group| {
            let time = |for_topic: &[PartitionLag]| for_topic.iter().filter_map(|lag| lag.time(now)).max();
            let lag = |for_topic| Some((topic_labels("group", group, for_topic), time(for_topic)?.as_secs_f64()));
            topics(group).filter_map(lag).collect::<Vec<_>>()
        });
        page.gauges(&name("group_lag_seconds"), time_help, lags)?;
    }
    let offsets = by_topic(groups, committed);
    page.untyped(&name("current_offset_sum"), "The sum of a group's committed offsets in a topic", offsets)?;
    let lags = by_topic(groups, |lag| lag.records().unwrap_or(0));
    page.untyped(&name("lag_sum"), "The lag of a group in a topic, in records", lags)?;
    let lags = groups.iter().filter_map(|group| {
        Some(([("group", group.id.as_str())], group.in_subscribed_topics().time(now)?.as_secs_f64()))
    });
    let help = "The age of the oldest unread record of a group, without the topics that its members have left";
    page.gauges(&name("group_max_lag_seconds"), help, lags)?;
    let unknown = groups.iter().map(|group| ([("consumergroup", group.id.as_str())], group.unknown_partitions()));
    let help = "Partitions not included in a group's lag, for example because this broker has no in-sync replica";
    page.gauges("klamm_consumergroup_unknown_partitions", help, unknown)?;
    let uncommitted =
        groups.iter().map(|group| ([("consumergroup", group.id.as_str())], group.uncommitted_partitions()));
    let help = "Partitions whose lag counts from their first offset, because the group has not committed";
    page.gauges("klamm_consumergroup_uncommitted_partitions", help, uncommitted)?;
    let members = groups.iter().map(|group| ([("consumergroup", group.id.as_str())], group.members));
    page.gauges(&name("members"), "Members of a group", members)?;
    let idle = snapshot
        .monitored_groups
        .iter()
        .filter(|group| group.members == 0)
        .map(|group| ([("group", group.id.as_str())], now.0.saturating_sub(group.activity.last.0).max(0) / 1000));
    page.gauges(
        "klamm_consumergroup_idle_seconds",
        "The time since a group without members had one, or committed",
        idle,
    )?;
    let help = "Groups without members that have no series, because too many were active more recently";
    page.gauge("klamm_consumergroups_left_out", help, snapshot.other_groups.len())?;
    let all = || snapshot.monitored_groups.iter().chain(&snapshot.other_groups);
    let name = |state: &str| format!("kafka_coordinator_group_groupmetadatamanager_numgroups{state}");
    page.gauge(&name(""), "Groups that this broker coordinates", all().count())?;
    for state in GroupState::ALL {
        let count = all().filter(|group| group.state == state.name()).count();
        let help = format!("Groups in state {} that this broker coordinates", state.name());
        page.gauge(&name(&state.name().to_lowercase()), &help, count)?;
    }
    Ok(())
}

/// What a partition adds to a sum of committed offsets.
fn committed(lag: &PartitionLag) -> i64 {
    lag.committed.map_or(0, |offset| offset.0)
}

/// Samples for each partition that has a value.
fn partitions<'a, V>(
    groups: &'a [GroupLag],
    group_label: &'static str,
    value: impl Fn(&'a PartitionLag) -> Option<V> + 'a,
) -> impl Iterator<Item = ([(&'static str, String); 3], V)> + 'a {
    groups.iter().flat_map(|group| group.partitions.iter().map(move |lag| (group, lag))).filter_map(
        move |(group, lag)| {
            let (topic, partition) = (lag.partition.topic.to_string(), lag.partition.partition.to_string());
            let labels = [(group_label, group.id.to_string()), ("topic", topic), ("partition", partition)];
            Some((labels, value(lag)?))
        },
    )
}

/// The partitions of a group, by topic.
fn topics(group: &GroupLag) -> impl Iterator<Item = &[PartitionLag]> {
    group.partitions.chunk_by(|a, b| a.partition.topic == b.partition.topic)
}

fn topic_labels<'a>(
    group_label: &'static str,
    group: &'a GroupLag,
    for_topic: &'a [PartitionLag],
) -> [(&'static str, &'a str); 2] {
    [(group_label, group.id.as_str()), ("topic", for_topic[0].partition.topic.as_str())]
}

/// Samples for each topic: the sum of a value over its partitions. It saturates, because clients can commit any offset.
fn by_topic<'a>(
    groups: &'a [GroupLag],
    value: impl Fn(&PartitionLag) -> i64 + 'a,
) -> impl Iterator<Item = ([(&'static str, &'a str); 2], i64)> + 'a {
    groups.iter().flat_map(move |group| {
        let sum = |for_topic: &'a [PartitionLag]| {
            (topic_labels("consumergroup", group, for_topic), for_topic.iter().map(&value).fold(0, i64::saturating_add))
        };
        topics(group).map(sum).collect::<Vec<_>>()
    })
}
