//! The findings about applications: groups that make no progress or are behind, and dead letters. None of them fails `klamm cluster health`.
//!
//! The console and the command each fill [`Applications`]: the console from what its page has gathered, the command with queries.

use super::{Facts, IsVisible, Weight, diagnose, unknown_topics};
use crate::client::admin::{Admin, ask_each};
use crate::client::security::Resource;
use crate::client::{Destination, Error};
use crate::types::text::{count, counted, duration, group_address, name};
use crate::types::{Finding, Harm};
use crate::wire::dead_letter_headers::REDRIVE_GROUP;
use klamm_services::applications::query::{Backlog, Query, Trouble};
use serde::de::DeserializeOwned;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The groups or topics that the findings of one kind name.
const NAMED_MAX: usize = 5;
/// The coordinator of the redrives' group may be down. Dead letters are then counted from the start of their topic.
const COMMITS_TIMEOUT: Duration = Duration::from_secs(1);

/// Where to look for findings. It has only groups and topics that the reader may describe.
pub struct Applications {
    /// The brokers that may coordinate groups.
    pub coordinators: Vec<i32>,
    pub backlogs: Vec<Backlog>,
    pub dead_letter_topics: BTreeSet<String>,
}

impl Applications {
    /// Asks these brokers. One that does not respond is left out.
    pub async fn from_brokers(admin: &Admin, brokers: Vec<i32>) -> Applications {
        let backlogs = ask_all(admin, &brokers, &Query::Backlogs).await;
        let dead_letter_topics = ask_all(admin, &brokers, &Query::DeadLetterTopics).await.into_iter().collect();
        Applications { coordinators: brokers, backlogs, dead_letter_topics }
    }
}

/// All findings about applications. A request that fails leaves out those that need it.
pub async fn application_findings(
    admin: &Admin,
    applications: Applications,
    is_visible: IsVisible<'_>,
) -> Vec<Finding> {
    let Applications { coordinators, mut backlogs, dead_letter_topics } = applications;
    // The group of the redrives has no consumers to start. The finding about dead letters covers its lag.
    backlogs.retain(|backlog| backlog.group != REDRIVE_GROUP);
    let mut troubled = Vec::from_iter(troubles(admin, &coordinators).await.into_iter().map(|one| one.group));
    troubled.retain(|id| is_visible(Resource::Group(id)));
    let mut findings = Vec::new();
    for id in troubled.iter().take(NAMED_MAX) {
        let alarms = alarms(admin, id, is_visible).await.unwrap_or_default();
        // These name the cause of the backlog.
        backlogs.retain(|backlog| alarms.is_empty() || backlog.group != *id);
        findings.extend(alarms);
    }
    let unnamed = BTreeSet::from_iter(troubled.iter().skip(NAMED_MAX));
    backlogs.retain(|backlog| !unnamed.contains(&backlog.group));
    if !unnamed.is_empty() {
        let problem = format!("More groups that make no progress: {}.", count(unnamed.len()));
        findings.push(Harm::Delay.finding("more_stuck_groups", problem, "Run `klamm lag`.").at("groups"));
    }
    findings.extend(unknown_topics::findings(admin, is_visible).await);
    findings.extend(backlog_findings(backlogs));
    findings.extend(dead_letters(admin, &dead_letter_topics).await.unwrap_or_default());
    findings
}

/// The groups with an alarm at these coordinators, those with the most waiting records first.
pub async fn troubles(admin: &Admin, coordinators: &[i32]) -> Vec<Trouble> {
    let mut troubles: Vec<Trouble> = ask_all(admin, coordinators, &Query::Troubles).await;
    troubles.sort_by(|one, other| other.records.cmp(&one.records).then_with(|| one.group.cmp(&other.group)));
    troubles
}

pub(super) async fn ask_all<T: DeserializeOwned>(admin: &Admin, brokers: &[i32], query: &Query) -> Vec<T> {
    let ask = |broker: i32| async move { Ok(query.ask::<Vec<T>>(admin, broker).await?.unwrap_or_default()) };
    ask_each(brokers.to_vec(), ask).await.found
}

async fn alarms(admin: &Admin, id: &str, is_visible: IsVisible<'_>) -> Result<Vec<Finding>, Error> {
    let group = admin.describe_group(id).await?;
    let coordinator = admin.router().find(Destination::Group(id)).await?;
    let mut lags = admin.positions_at(coordinator, std::slice::from_ref(&group)).await?;
    // A partition without a leader must not hide the others.
    let _ = admin.add_ends(&mut lags).await;
    let Some(mut lag) = lags.pop() else { return Ok(Vec::new()) };
    lag.partitions.retain(|lag| is_visible(Resource::Topic(lag.partition.topic.as_str())));
    let remarks = diagnose(&Facts::gather(admin, &group, &lag, is_visible).await);
    let findings = remarks.into_iter().filter_map(|remark| {
        let Weight::Alarm(kind) = remark.weight else { return None };
        let problem = format!("Group {} {}.", name(id), remark.fact);
        Some(Harm::Delay.finding(kind, problem, remark.advice).at(group_address(id)))
    });
    Ok(findings.collect())
}

/// The largest first.
fn backlog_findings(mut backlogs: Vec<Backlog>) -> Vec<Finding> {
    backlogs.sort_by_key(|backlog| Reverse(backlog.records));
    let named = backlogs.iter().take(NAMED_MAX).map(|backlog| {
        let problem = format!(
            "Group {} {}: {}, the oldest written {} ago.",
            name(&backlog.group),
            if backlog.is_growing { "is falling behind" } else { "is behind" },
            counted(backlog.records, "unread record"),
            duration(Duration::from_millis(backlog.age_ms))
        );
        let next_step = match backlog.members {
            0 => "It has no members. Start its consumers, or delete the group if nobody needs it.",
            _ => "The group's page and `klamm group describe` say what is known about the cause.",
        };
        Harm::Delay.finding("group_lag", problem, next_step).at(group_address(&backlog.group))
    });
    let mut findings = Vec::from_iter(named);
    if let others @ 1.. = backlogs.len().saturating_sub(NAMED_MAX) {
        let problem = format!("More groups that are falling behind or have no members: {}.", count(others));
        findings.push(Harm::Delay.finding("more_groups", problem, "Start with the largest lag.").at("groups"));
    }
    findings
}

/// Reports the topics with dead letters that no redrive has sent, the most first.
async fn dead_letters(admin: &Admin, topics: &BTreeSet<String>) -> Result<Vec<Finding>, Error> {
    if topics.is_empty() {
        return Ok(Vec::new());
    }
    let leaders = admin.router().known_leaders(&Vec::from_iter(topics.iter().map(String::as_str))).await?;
    let mut ranges = admin.offset_ranges(&leaders).await.found;
    ranges.retain(|_, offsets| !offsets.is_empty());
    if ranges.is_empty() {
        return Ok(Vec::new());
    }
    let commits = Admin::new(admin.router().with_timeout(COMMITS_TIMEOUT)).committed(REDRIVE_GROUP).await.ok();
    let mut counts: BTreeMap<&str, i64> = BTreeMap::new();
    for (partition, offsets) in &ranges {
        let sent = commits.as_ref().and_then(|commits| commits.get(partition)).copied().unwrap_or(0);
        *counts.entry(&partition.0).or_default() += (offsets.end - sent.max(offsets.start)).max(0);
    }
    let mut counts = Vec::from_iter(counts.into_iter().filter(|(_, letters)| *letters > 0));
    counts.sort_by_key(|(_, letters)| Reverse(*letters));
    let findings = counts.into_iter().take(NAMED_MAX).map(|(topic, letters)| {
        // A redrive with conditions sends dead letters beyond its committed offset.
        let is_exact = commits.as_ref().is_some_and(|commits| commits.keys().all(|(other, _)| other != topic));
        let bound = if is_exact { "" } else { "up to " };
        let problem = format!("Topic {topic} has {bound}{}.", counted(letters, "dead letter"));
        let next_step = "Their headers say why each record failed. Fix the cause, then send them back with a redrive.";
        Harm::Notice.finding("dead_letters", problem, next_step).at(format!("topics/{topic}/messages"))
    });
    Ok(findings.collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::admin::{GroupLag, PartitionLag};
    use crate::types::{GroupId, GroupKind, Offset, PartitionIndex, TimestampMs, TopicName, TopicPartition};

    const NOW: TimestampMs = TimestampMs(1_800_000_000_000);

    fn group(id: &str, members: usize, behind: Duration) -> GroupLag {
        let partition = TopicPartition { topic: TopicName::new("t").unwrap(), partition: PartitionIndex(0) };
        let unread_since = Some(TimestampMs(NOW.0 - behind.as_millis() as i64));
        let lag =
            PartitionLag { end: Some(Offset(1203)), unread_since, ..PartitionLag::new(partition, Some(Offset(3))) };
        GroupLag {
            id: id.into(),
            kind: GroupKind::Classic,
            state: "Stable".into(),
            members,
            partitions: vec![lag],
            may_lack_partitions: false,
        }
    }

    fn lagging_groups(groups: &[GroupLag], grows: impl Fn(&GroupId) -> Option<bool>) -> Vec<Finding> {
        backlog_findings(groups.iter().filter_map(|group| Backlog::new(group, grows(&group.id), NOW)).collect())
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
        assert_eq!(lagging_groups(&groups[..3], |_| None).len(), 1, "without a trend, only the time counts");
        let found = lagging_groups(&groups, grows);
        assert_eq!(found.len(), 2, "{found:?}");
        assert!(found[0].problem.starts_with("Group growing is falling behind: 1,200 unread records"), "{found:?}");
        assert_eq!(found[1].problem, "Group <b> is behind: 1,200 unread records, the oldest written 2 d ago.");
        assert!(found[1].next_step.starts_with("It has no members. Start its consumers"), "{found:?}");
        assert_eq!(found[1].link.as_deref(), Some("group?id=%3Cb%3E"));
        let many: Vec<GroupLag> = (0..8).map(|number| group(&number.to_string(), 0, hours * 24)).collect();
        let found = lagging_groups(&many, grows);
        assert_eq!(found.len(), NAMED_MAX + 1);
        assert_eq!(found[NAMED_MAX].problem, "More groups that are falling behind or have no members: 3.");
    }
}
