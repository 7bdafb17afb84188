//! The findings that only a broker itself can make: about its disk, its logins and the share partitions that it leads. They are a part of
//! its report.

use super::finding::{Finding, Harm};
use super::report::ShareFinding;
use crate::RunningBroker;
use crate::console::address::group_address;
use crate::console::html::text::{bytes, count, counted, duration, name, partitions};
use crate::mirror::report::MirrorReport;
use crate::runtime::Space;
use crate::security::ListenerSecurity;
use crate::server::api::{Handlers, NodeContext};
use crate::share_partition::LedSharePartition;
use crate::snapshot::{self, PartitionState};
use crate::storage::StrayFiles;
use crate::types::{TimestampMs, TopicPartition};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// A certificate is reported when it expires within this time.
const EXPIRES_SOON: Duration = Duration::from_secs(7 * 24 * 3600);
/// The disk is reported as too slow when records wait this long to be flushed.
const UNSYNCED: Duration = Duration::from_secs(10);
/// The disk is reported when less than this part of it is free.
const FREE_PERCENT_MIN: u64 = 10;

/// The findings for viewers who may describe the cluster.
pub(super) fn broker_findings(running: &RunningBroker) -> Vec<Finding> {
    let services = &running.context.services;
    let space = services.partitions.space().ok();
    let (online, offline) = snapshot::partitions(&running.context);
    let mut findings = Vec::new();
    if space.is_none() {
        let problem = "The data directory does not respond.";
        findings.push(Harm::Outage.finding("data_directory", problem, "Check its disk and mount."));
    }
    findings.extend(check_offline(services, &offline));
    findings.extend(check_disk(running, space, &online));
    findings.extend(check_logins(running));
    findings.extend(services.broker.iter().flat_map(|broker| broker.mirrors.reports()).flat_map(check_mirror));
    findings.extend(services.broker.as_ref().and_then(|broker| check_bucket(&broker.tier.get()?.report())));
    findings
}

fn check_bucket(report: &crate::tier::report::Report) -> Option<Finding> {
    let is_failing = !report.problems.is_empty() || report.topics.values().any(|topic| topic.problem.is_some());
    let problem = "Uploads to the bucket, or reads from it, fail.";
    is_failing.then(|| {
        Harm::Risk.finding("bucket_failing", problem, "Look up the cause on the page of the bucket.").at("bucket")
    })
}

fn check_mirror(MirrorReport { name, problems, topics, groups, .. }: MirrorReport) -> Vec<Finding> {
    let mut findings = Vec::new();
    let (late, failing): (Vec<_>, Vec<_>) =
        topics.iter().filter(|topic| topic.cause().is_some()).partition(|topic| topic.late_records > 0);
    if let Some(topic) = late.first() {
        let problem = format!("The source of mirror {name} has records that the promoted topic {} lacks.", topic.name);
        findings.push(Harm::Risk.finding("mirror_late_records", problem, "Move the producers that still write there."));
    }
    if let Some(topic) = topics.iter().find(|topic| topic.loss().is_some()) {
        let problem =
            format!("The source of mirror {name} has deleted records of {} before they were copied.", topic.name);
        findings.push(Harm::Risk.finding(
            "mirror_missed_records",
            problem,
            "To accept that, run klamm mirror approve.",
        ));
    }
    if groups.iter().any(|group| group.is_left_behind) {
        let problem = format!("Consumers were left behind at the source of mirror {name}.");
        findings.push(Harm::Risk.finding(
            "mirror_left_behind",
            problem,
            "Look them up on the page of mirrors, and move them.",
        ));
    }
    if let Some(topic) = topics.iter().find(|topic| topic.is_forced) {
        let problem = format!("Topic {} keeps growing since the forced promotion of mirror {name}.", topic.name);
        let advice = "Check its retention and cleanup policy, then run klamm mirror approve.";
        findings.push(Harm::Risk.finding("mirror_cleanup_paused", problem, advice));
    }
    if !failing.is_empty() || !problems.is_empty() {
        let what = failing.first().map_or("everything".into(), |topic| format!("topic {}", topic.name));
        let problem = format!("Mirror {name} cannot copy {what}.");
        findings.push(Harm::Risk.finding("mirror_failing", problem, "Look up the cause on the page of mirrors."));
    }
    findings.into_iter().map(|finding| finding.at("mirrors")).collect()
}

/// The findings about the share partitions that this broker leads, once for each group and topic.
pub(super) fn share_findings(services: &Handlers) -> Vec<ShareFinding> {
    let mut findings = BTreeMap::new();
    for LedSharePartition { group, partition, status, .. } in
        services.broker.iter().flat_map(|broker| broker.shares.led(None))
    {
        let Some(status) = status else { continue };
        let id = group.as_str();
        let topic = partition.topic.as_str();
        let mut add = |finding: Finding| {
            let key = (finding.problem.clone(), topic.to_owned());
            findings.insert(key, ShareFinding { group: id.into(), topic: topic.into(), finding });
        };
        if let Some(error) = status.dead_letter_error {
            let problem = format!("Group {} cannot write dead letters: {error}.", name(id));
            let next_step = "Create or repair the topic in errors.deadletterqueue.topic.name.";
            add(Harm::Risk.finding("dead_letter_error", problem, next_step).at(group_address(id)));
        }
        if status.delay_exceeds_retention {
            let problem =
                format!("Retention may delete delayed records of {topic} before group {} gets them.", name(id));
            let next_step = "Raise the topic's retention.ms above the longest delay.";
            add(Harm::Risk
                .finding("delay_exceeds_retention", problem, next_step)
                .at(format!("topics/{topic}/settings")));
        }
    }
    findings.into_values().collect()
}

/// Logs that this broker cannot open. If other brokers lead all their partitions, only replicas are missing.
fn check_offline(services: &NodeContext, offline: &[TopicPartition]) -> Option<Finding> {
    let first = offline.first()?;
    let image = services.image();
    let is_outage = offline.iter().any(|name| !snapshot::has_other_leader(&image, name, services.config.node_id));
    let harm = if is_outage { Harm::Outage } else { Harm::Risk };
    let problem = format!("This broker cannot open {}.", partitions(offline));
    let next_step =
        "Find the failed disk or damaged file in the broker's log, and check the logs with klamm log verify.";
    Some(harm.finding("offline_partitions", problem, next_step).at(format!("topics/{}", first.topic)))
}

fn check_disk(running: &RunningBroker, space: Option<Space>, online: &[PartitionState]) -> Vec<Finding> {
    let context = &running.context;
    let mut findings = Vec::new();
    if let Some(space) = space.filter(|space| space.free_bytes < space.total_bytes / 100 * FREE_PERCENT_MIN) {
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
    if let Some(state) = online.iter().find(|state| state.partition.is_retention_blocked()) {
        let problem =
            format!("A record in {} has a timestamp in the future, which stops retention by time.", state.name());
        let next_step = "Correct the producer's clock, and set retention.bytes or delete the records.";
        let settings = format!("topics/{}/settings", state.name().topic);
        findings.push(Harm::Risk.finding("retention_blocked", problem, next_step).at(settings));
    }
    let StrayFiles { lost_files, strays, truncated } = running.history.lock().leftovers();
    if let damaged @ 1.. = running.context.services.partitions.damaged().len() {
        let problem = format!("Replicas with damaged records: {}.", count(damaged as u64));
        findings.push(Harm::Risk.finding("damaged_replicas", problem, "Check the disk, and run klamm cluster health."));
    }
    if truncated > 0 {
        let problem = format!(
            "Directories ending in -truncated-stray, with records that a follower has set aside: {}.",
            count(truncated)
        );
        let next_step = "The records may be lost for consumers. Put them back with klamm cluster set-aside.";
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
        let next_step = "List, put back or discard them with klamm cluster set-aside.";
        findings.push(Harm::Notice.finding("stray_directories", problem, next_step));
    }
    findings
}

fn check_logins(running: &RunningBroker) -> Vec<Finding> {
    let context = &running.context;
    let now = context.services.clock.now();
    let expiry = |security: &Arc<ListenerSecurity>| expiry(&security.name, security.tls.as_ref()?.expires_at(), now);
    let failed = running.history.lock().refused_by_listener(context);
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

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: TimestampMs = TimestampMs(1_800_000_000_000);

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
