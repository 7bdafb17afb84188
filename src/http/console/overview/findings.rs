//! What needs attention: the findings on the first page, each with its next step.
//!
//! To report something new, write a function like those below and add it to [`CHECKS`].

use super::cluster_findings::{check_nodes, check_partitions};
use super::finding::{Finding, Harm};
use crate::client::Destination;
use crate::client::admin::GroupLag;
use crate::http::console::address::group_address;
use crate::http::console::html::text::{bytes, count, counted, duration, name};
use crate::http::console::request::PageRequest;
use crate::http::console::transactions;
use crate::http::history::grows;
use crate::http::snapshot::Snapshot;
use crate::security::{ListenerSecurity, Resource};
use crate::share_partition::LedSharePartition;
use crate::storage::StrayFiles;
use crate::types::{GroupId, TimestampMs};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// A growing group is reported when its oldest unread record is older than this. Members commit only every few seconds.
const LAGS: Duration = Duration::from_secs(30);
/// A group without members is reported when it is this far behind, whether or not its lag grows.
const ABANDONED: Duration = Duration::from_secs(3600);
/// Only its coordinator has the trend of a group's lag. Other brokers report the group when it is this far behind.
const LAGS_WITHOUT_TREND: Duration = Duration::from_secs(300);
/// A certificate is reported when it expires within this time.
const EXPIRES_SOON: Duration = Duration::from_secs(7 * 24 * 3600);
/// The disk is reported as too slow when records wait this long to be flushed.
const UNSYNCED: Duration = Duration::from_secs(10);
/// The disk is reported when less than this part of it is free.
const FREE_PERCENT_MIN: u64 = 10;
/// Groups that are reported by name.
const NAMED_MAX: usize = 5;

type Check = fn(&PageRequest, &Snapshot) -> Vec<Finding>;

/// The checks of the broker, for viewers who may describe the cluster. Findings of equal harm appear in this order.
const CHECKS: [Check; 5] = [check_nodes, check_broker, check_partitions, check_disk, check_logins];
/// The checks of resources, for all viewers. Each leaves out what the viewer may not see.
const CHECKS_FOR_ALL: [Check; 3] = [check_transactions, check_share_groups, check_groups];

/// All findings, in the order of their harm. `snapshot` has only the groups that the viewer may see.
pub(in crate::http::console) fn find(request: &PageRequest, snapshot: &Snapshot) -> Vec<Finding> {
    let cluster_checks: &[Check] = if request.may_describe(Resource::Cluster) { &CHECKS } else { &[] };
    let mut findings: Vec<Finding> =
        cluster_checks.iter().chain(&CHECKS_FOR_ALL).flat_map(|check| check(request, snapshot)).collect();
    findings.sort_by_key(|finding| finding.harm);
    findings
}

fn check_broker(request: &PageRequest, snapshot: &Snapshot) -> Vec<Finding> {
    let mut findings = Vec::new();
    if snapshot.space.is_none() {
        findings.push(Harm::Outage.finding(
            "data_directory",
            "The data directory does not respond.",
            "Check its disk and mount.",
        ));
    }
    if request.running.context.is_fenced() {
        let problem = "This broker is fenced: the controllers do not let it lead partitions.";
        let next_step = "Check that it can reach the controllers. Its log has the reason.";
        findings.push(Harm::Outage.finding("fenced", problem, next_step).at("cluster"));
    }
    findings
}

fn check_disk(request: &PageRequest, snapshot: &Snapshot) -> Vec<Finding> {
    let (mut findings, context) = (Vec::new(), &request.running.context);
    if let Some(space) = snapshot.space.filter(|space| space.free_bytes < space.total_bytes / 100 * FREE_PERCENT_MIN) {
        let problem =
            format!("The disk is nearly full: {} of {} are free.", bytes(space.free_bytes), bytes(space.total_bytes));
        let next_step = "Lower the retention of the largest topics, or enlarge the disk.";
        findings.push(Harm::Risk.finding("disk_full", problem, next_step).at("topics?sort=-size"));
    }
    // With a flush_delay of 0, the operating system decides when to write records to disk.
    let is_synced = context.services.config.storage.flush_delay.is_some();
    if let Some(age) = context.maintenance.oldest_unsynced().filter(|age| is_synced && *age > UNSYNCED) {
        let problem =
            format!("Records have waited {} to be flushed: the disk is slower than the producers.", duration(age));
        let next_step = "Set a quota for the busiest producers, or use a faster disk.";
        findings.push(Harm::Risk.finding("slow_disk", problem, next_step).at("topics?sort=-written"));
    }
    if let uncleanable @ 1.. = context.maintenance.uncleanable_count() {
        let problem = format!("{} cannot be cleaned and will keep growing.", counted(uncleanable, "compacted log"));
        findings.push(Harm::Risk.finding("uncleanable", problem, "See the broker's log for the reason."));
    }
    if let Some(state) = snapshot.partitions.iter().find(|state| state.partition.is_retention_blocked()) {
        let problem =
            format!("A record in {} has a timestamp in the future, which stops retention by time.", state.name());
        let next_step = "Correct the producer's clock, and set retention.bytes or delete the records.";
        let settings = format!("topics/{}/settings", state.name().topic);
        findings.push(Harm::Risk.finding("retention_blocked", problem, next_step).at(settings));
    }
    let StrayFiles { lost_files, strays, truncated } = request.running.history.lock().leftovers();
    if truncated > 0 {
        let problem = format!(
            "Directories ending in -truncated-stray, with records that a follower has set aside: {}.",
            count(truncated)
        );
        let next_step =
            "The records may be lost for consumers. Read them with klamm log cat, then delete the directories.";
        findings.push(Harm::Risk.finding("records_set_aside", problem, next_step));
    }
    if lost_files > 0 {
        let problem = format!("Files ending in .lost, with data cut from damaged logs: {}.", count(lost_files));
        findings.push(Harm::Notice.finding("lost_files", problem, "Inspect them, then delete them."));
    }
    if strays > 0 {
        let problem = format!(
            "Directories ending in -stray, with partitions that are not assigned to this broker, or with uncommitted records: {}.",
            count(strays)
        );
        let next_step = "After an unclean election or a restore, read them with klamm log cat. Then delete them.";
        findings.push(Harm::Notice.finding("stray_directories", problem, next_step));
    }
    findings
}

fn check_logins(request: &PageRequest, _: &Snapshot) -> Vec<Finding> {
    let (context, now) = (&request.running.context, request.now());
    let expiry = |security: &Arc<ListenerSecurity>| expiry(&security.name, security.tls.as_ref()?.expires_at(), now);
    let failed = request.running.history.lock().refused_by_listener(context);
    let failed = failed.into_iter().map(|(listener, logins)| {
        let problem = format!("{} on listener {listener} in the last hour.", counted(logins, "failed login"));
        Harm::Notice.finding("failed_logins", problem, "See the broker's log for addresses, users and reasons.")
    });
    context.listener_security.iter().filter_map(expiry).chain(failed).collect()
}

/// Reports a certificate that has expired or will expire soon.
fn expiry(listener: &str, expires_at: SystemTime, now: TimestampMs) -> Option<Finding> {
    let expires_at = expires_at.duration_since(UNIX_EPOCH).unwrap_or_default();
    let now = Duration::from_millis(u64::try_from(now.0).unwrap_or(0));
    let (harm, when) = match expires_at.checked_sub(now).filter(|left| !left.is_zero()) {
        None => {
            (Harm::Outage, format!("expired {} ago, so clients reject it", duration(now.saturating_sub(expires_at))))
        }
        Some(left) if left < EXPIRES_SOON => (Harm::Risk, format!("expires in {}", duration(left))),
        Some(_) => return None,
    };
    let problem = format!("The certificate of listener {listener} {when}.");
    Some(harm.finding("certificate", problem, "Replace its file. The broker needs no restart."))
}

fn check_transactions(request: &PageRequest, _: &Snapshot) -> Vec<Finding> {
    let hanging = transactions::count_hanging(request);
    let problem =
        format!("{} stayed open for longer than transaction.max.timeout.ms.", counted(hanging, "transaction"));
    let next_step = "Abort them: consumers of committed records cannot read past an open transaction.";
    Vec::from_iter(
        (hanging > 0).then(|| Harm::Outage.finding("hanging_transactions", problem, next_step).at("transactions")),
    )
}

fn check_share_groups(request: &PageRequest, _: &Snapshot) -> Vec<Finding> {
    let mut findings = BTreeMap::new();
    for LedSharePartition { group, partition, status, .. } in request.services().shares.led(None) {
        let (id, topic) = (group.as_str(), partition.topic.as_str());
        let Some(status) = status
            .filter(|_| request.may_describe(Resource::Group(id)) && request.may_describe(Resource::Topic(topic)))
        else {
            continue;
        };
        if let Some(error) = status.dead_letter_error {
            let problem = format!("Group {} cannot write dead letters: {error}.", name(id));
            let next_step = "Create or repair the topic in errors.deadletterqueue.topic.name.";
            findings.insert(
                problem.clone(),
                Harm::Risk.finding("dead_letter_error", problem, next_step).at(group_address(id)),
            );
        }
        if status.delay_exceeds_retention {
            let problem =
                format!("Retention may delete delayed records of {topic} before group {} gets them.", name(id));
            let finding = Harm::Risk.finding(
                "delay_exceeds_retention",
                problem.clone(),
                "Raise the topic's retention.ms above the longest delay.",
            );
            findings.insert(problem, finding.at(format!("topics/{topic}/settings")));
        }
    }
    findings.into_values().collect()
}

fn check_groups(request: &PageRequest, snapshot: &Snapshot) -> Vec<Finding> {
    let history = request.running.history.lock();
    let is_sampled = |id: &GroupId| !request.services().router.is_remote(Destination::Group(id.as_str()));
    let trend = |id: &GroupId| is_sampled(id).then(|| history.group_lags(id).is_some_and(grows));
    lagging_groups(&snapshot.groups, trend, request.now())
}

/// Reports groups that fall behind or were abandoned, the largest lag first. `grows` returns whether a group's lag is growing, if
/// that is known.
fn lagging_groups(groups: &[GroupLag], grows: impl Fn(&GroupId) -> Option<bool>, now: TimestampMs) -> Vec<Finding> {
    let check = |group| {
        let time = GroupLag::time(group, now).filter(|time| *time > LAGS)?;
        let grows = grows(&group.id);
        let is_reported = grows.unwrap_or(time > LAGS_WITHOUT_TREND) || group.members == 0 && time > ABANDONED;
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
            _ => "Add consumers, or find the one that is stuck. The group's page names the likely cause.",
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
    use crate::types::{Offset, PartitionIndex, TopicName, TopicPartition};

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
        let (minutes, hours) = (Duration::from_secs(120), Duration::from_secs(7200));
        let groups = [
            group("growing", 2, minutes),
            group("steady", 2, hours),
            group("growing-but-prompt", 2, Duration::from_secs(5)),
            group("stopped", 0, minutes),
            group("<b>", 0, hours),
        ];
        let grows = |id: &GroupId| Some(id.as_str().starts_with("growing"));
        assert_eq!(lagging_groups(&groups[..3], |_| None, NOW).len(), 1, "without a trend, only the time counts");
        let found = lagging_groups(&groups, grows, NOW);
        assert_eq!(found.len(), 2, "{found:?}");
        assert!(found[0].problem.starts_with("Group growing is falling behind: 1,200 unread records"), "{found:?}");
        assert_eq!(found[1].problem, "Group <b> is behind: 1,200 unread records, the oldest written 2 h ago.");
        assert!(found[1].next_step.starts_with("It has no members. Start its consumers"), "{found:?}");
        assert_eq!(found[1].link.as_deref(), Some("group?id=%3Cb%3E"));
        let many: Vec<GroupLag> = (0..8).map(|number| group(&number.to_string(), 0, hours)).collect();
        let found = lagging_groups(&many, grows, NOW);
        assert_eq!(found.len(), NAMED_MAX + 1);
        assert_eq!(found[NAMED_MAX].problem, "More groups that are falling behind or have no members: 3.");
    }

    #[test]
    fn expired_and_soon_expiring_certificates_are_reported() {
        let day = Duration::from_secs(86_400);
        let now = UNIX_EPOCH + Duration::from_millis(NOW.0 as u64);
        let expiry = |expires_at| expiry("TLS", expires_at, NOW).map(|found| (found.harm, found.problem));
        let expired = "The certificate of listener TLS expired 3 d ago, so clients reject it.";
        assert_eq!(expiry(now - 3 * day), Some((Harm::Outage, expired.into())));
        let soon = "The certificate of listener TLS expires in 2 d.";
        assert_eq!(expiry(now + 2 * day), Some((Harm::Risk, soon.into())));
        assert_eq!(expiry(now + 30 * day), None);
    }
}
