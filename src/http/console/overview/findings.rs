//! What needs attention: the findings on the first page, each with its next step.
//!
//! The findings about the cluster come from `tools::health`, as for `klamm cluster health`. This file adds those that depend on the
//! viewer's permissions or on the history of lags.

use super::examination::examine;
use crate::client::admin::{GroupLag, partition_key};
use crate::console::address::group_address;
use crate::console::html::text::{count, counted, duration, name};
use crate::console::partition::AnyPartition;
use crate::console::reports::Reports;
use crate::console::request::PageRequest;
use crate::console::topics::takes_dead_letters;
use crate::console::{brokers, groups};
use crate::security::Resource;
use crate::snapshot::Snapshot;
use crate::tools::diagnosis::group_findings;
use crate::tools::redrive;
use crate::types::{Finding, GroupId, Harm, OFFSETS_TOPIC, PartitionIndex, TimestampMs, TopicPartition};
use std::collections::BTreeMap;
use std::time::Duration;

/// A growing group is reported when its oldest unread record is older than this. Members commit only every few seconds.
const LAGS: Duration = Duration::from_secs(30);
/// A group without members is reported when it is further behind than a nightly job, whether or not its lag grows.
const ABANDONED: Duration = Duration::from_secs(26 * 3600);
/// If its coordinator does not report the trend of its lag, a group is reported when it is this far behind.
const LAGS_WITHOUT_TREND: Duration = Duration::from_secs(300);
/// Groups or topics that are reported by name.
const NAMED_MAX: usize = 5;

/// All findings, in the order of their harm. `snapshot` has only the groups that the viewer may see.
pub(super) fn find(request: &PageRequest, snapshot: &Snapshot, reports: &Reports) -> Vec<Finding> {
    let mut findings = Vec::new();
    if request.may_describe(Resource::Cluster) {
        findings.extend(check_cluster(request, snapshot, reports));
    }
    // Each of these leaves out what the viewer may not see.
    findings.extend(check_share_groups(request, reports));
    findings.extend(check_dead_letters(request, snapshot));
    let troubled = check_progress(request);
    let mut lagging = check_groups(request, snapshot, reports);
    lagging.retain(|finding| finding.kind != "group_lag" || troubled.iter().all(|named| named.link != finding.link));
    findings.extend(troubled.into_iter().chain(lagging));
    // Nothing else can be repaired without a controller.
    findings.sort_by_key(|finding| (finding.harm, finding.kind != "no_controller"));
    findings
}

fn check_cluster(request: &PageRequest, snapshot: &Snapshot, reports: &Reports) -> Vec<Finding> {
    let examined = examine(request, &snapshot.image, reports);
    let mut assessment = examined.assess(Some(snapshot.node_id.0));
    let checked = request.wait(examined.investigate(&mut assessment, &request.admin));
    let unchecked = checked.err().map(|error| {
        let problem = format!("Open transactions were not checked: {error}");
        Harm::Notice.finding("unchecked_transactions", problem, "Run `klamm txn hanging`.")
    });
    let others = assessment.others.into_iter().map(|other| other.finding);
    let all = assessment.causes.into_iter().chain(assessment.effects).chain(others).chain(unchecked);
    all.map(|finding| Finding { problem: sentence(&finding.problem), ..finding }).collect()
}

/// A phrase of `klamm cluster health` as a sentence. One that begins with the name of a partition keeps its case.
fn sentence(phrase: &str) -> String {
    let mut sentence = format!("{}.", phrase.trim_end_matches('.'));
    let begins_with_word =
        phrase.split(' ').next().is_some_and(|word| word.bytes().all(|byte| byte.is_ascii_lowercase()));
    if begins_with_word {
        sentence[..1].make_ascii_uppercase();
    }
    sentence
}

fn check_share_groups(request: &PageRequest, reports: &Reports) -> Vec<Finding> {
    let visible = reports.all().flat_map(|report| &report.share_findings).filter(|found| {
        request.may_describe(Resource::Group(&found.group)) && request.may_describe(Resource::Topic(&found.topic))
    });
    let distinct: BTreeMap<&String, &Finding> = visible.map(|found| (&found.finding.problem, &found.finding)).collect();
    distinct.into_values().cloned().collect()
}

/// Reports the topics with dead letters that no redrive has sent, the most first.
fn check_dead_letters(request: &PageRequest, snapshot: &Snapshot) -> Vec<Finding> {
    let topics = snapshot.image.topics().filter(|topic| takes_dead_letters(topic));
    let visible = topics.filter(|topic| request.may_describe(Resource::Topic(topic.name.as_str())));
    let names = visible.flat_map(|topic| {
        let name = |index| TopicPartition { topic: topic.name.clone(), partition: PartitionIndex(index) };
        (0..).take(topic.partitions.len()).map(name)
    });
    let mut partitions = AnyPartition::available(request, names.collect());
    partitions.retain(|partition| !partition.offsets().is_empty());
    if partitions.is_empty() {
        return Vec::new();
    }
    let commits = groups::committed(request, redrive::GROUP).unwrap_or_default();
    let mut counts: BTreeMap<&str, i64> = BTreeMap::new();
    for partition in &partitions {
        let offsets = partition.offsets();
        let sent = commits.get(&partition_key(&partition.name)).map_or(0, |(offset, _)| *offset);
        *counts.entry(partition.name.topic.as_str()).or_default() += (offsets.end.0 - sent.max(offsets.start.0)).max(0);
    }
    let mut counts = Vec::from_iter(counts.into_iter().filter(|(_, letters)| *letters > 0));
    counts.sort_by_key(|(_, letters)| std::cmp::Reverse(*letters));
    let findings = counts.into_iter().take(NAMED_MAX).map(|(topic, letters)| {
        // A redrive with conditions sends dead letters beyond its committed offset.
        let bound = if commits.keys().any(|(other, _)| other == topic) { "up to " } else { "" };
        let problem = format!("Topic {topic} has {bound}{}.", counted(letters, "dead letter"));
        let next_step = "The list shows why each record failed. Fix the cause, then send them back with a redrive.";
        Harm::Notice.finding("dead_letters", problem, next_step).at(format!("topics/{topic}/messages"))
    });
    findings.collect()
}

fn check_progress(request: &PageRequest) -> Vec<Finding> {
    let coordinators = brokers::coordinators(request, OFFSETS_TOPIC).into_iter().collect();
    let is_visible = |resource: Resource<'_>| request.may_describe(resource);
    request.wait(group_findings(&request.admin, coordinators, &is_visible))
}

fn check_groups(request: &PageRequest, snapshot: &Snapshot, reports: &Reports) -> Vec<Finding> {
    let trend = |id: &GroupId| {
        let coordinator = groups::coordinator(request, id.as_str()).ok()??;
        Some(reports.get(coordinator)?.growing_groups.contains(id.as_str()))
    };
    lagging_groups(&snapshot.groups, trend, request.now())
}

/// Reports groups that fall behind or were abandoned, the largest lag first. `grows` returns whether a group's lag is growing, if
/// that is known.
fn lagging_groups(groups: &[GroupLag], grows: impl Fn(&GroupId) -> Option<bool>, now: TimestampMs) -> Vec<Finding> {
    let check = |group| {
        let time = GroupLag::time(group, now).filter(|time| *time > LAGS)?;
        let grows = grows(&group.id);
        let is_reported =
            if group.members == 0 { time > ABANDONED } else { grows.unwrap_or(time > LAGS_WITHOUT_TREND) };
        is_reported.then_some((group, time, grows == Some(true)))
    };
    let mut lagging: Vec<(&GroupLag, Duration, bool)> = groups.iter().filter_map(check).collect();
    lagging.sort_by_cached_key(|(group, ..)| std::cmp::Reverse(group.records(None)));
    let named = lagging.iter().take(NAMED_MAX).map(|(group, time, grows)| {
        let problem = format!(
            "Group {} {}: {}, the oldest written {} ago.",
            name(group.id.as_str()),
            if *grows { "is falling behind" } else { "is behind" },
            counted(group.records(None), "unread record"),
            duration(*time)
        );
        let next_step = match group.members {
            0 => "It has no members. Start its consumers, or delete the group if nobody needs it.",
            _ => "The group's page says what is known about the cause.",
        };
        Harm::Delay.finding("group_lag", problem, next_step).at(group_address(group.id.as_str()))
    });
    let mut findings: Vec<Finding> = named.collect();
    if let others @ 1.. = lagging.len().saturating_sub(NAMED_MAX) {
        let problem = format!("More groups that are falling behind or have no members: {}.", count(others));
        findings.push(Harm::Delay.finding("more_groups", problem, "Start with the largest lag.").at("groups"));
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::admin::PartitionLag;
    use crate::coordinator::GroupKind;
    use crate::types::{Offset, TopicName};

    const NOW: TimestampMs = TimestampMs(1_800_000_000_000);

    fn group(id: &str, members: usize, behind: Duration) -> GroupLag {
        let partition = TopicPartition { topic: TopicName::new("t").unwrap(), partition: PartitionIndex(0) };
        let unread_since = Some(TimestampMs(NOW.0 - behind.as_millis() as i64));
        let lag =
            PartitionLag { end: Some(Offset(1203)), unread_since, ..PartitionLag::new(partition, Some(Offset(3))) };
        GroupLag { id: id.into(), kind: GroupKind::Classic, state: "Stable".into(), members, partitions: vec![lag] }
    }

    #[test]
    fn lagging_and_abandoned_groups_are_reported() {
        let minutes = Duration::from_secs(120);
        let hours = Duration::from_secs(7200);
        let groups = [
            group("growing", 2, minutes),
            group("steady", 2, hours),
            group("growing-but-prompt", 2, Duration::from_secs(5)),
            group("growing-until-the-night", 0, hours * 11),
            group("<b>", 0, hours * 24),
        ];
        let grows = |id: &GroupId| Some(id.as_str().starts_with("growing"));
        assert_eq!(lagging_groups(&groups[..3], |_| None, NOW).len(), 1, "without a trend, only the time counts");
        let found = lagging_groups(&groups, grows, NOW);
        assert_eq!(found.len(), 2, "{found:?}");
        assert!(found[0].problem.starts_with("Group growing is falling behind: 1,200 unread records"), "{found:?}");
        assert_eq!(found[1].problem, "Group <b> is behind: 1,200 unread records, the oldest written 2 d ago.");
        assert!(found[1].next_step.starts_with("It has no members. Start its consumers"), "{found:?}");
        assert_eq!(found[1].link.as_deref(), Some("group?id=%3Cb%3E"));
        let many: Vec<GroupLag> = (0..8).map(|number| group(&number.to_string(), 0, hours * 24)).collect();
        let found = lagging_groups(&many, grows, NOW);
        assert_eq!(found.len(), NAMED_MAX + 1);
        assert_eq!(found[NAMED_MAX].problem, "More groups that are falling behind or have no members: 3.");
    }
}
