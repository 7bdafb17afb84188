//! Findings about `max_size`. `klamm_tools::health` adds those that compare brokers.

use super::Examined;
use crate::applications::missed::{Loss, MissedRecords};
use crate::partition::{Partition, SizeReport};
use crate::runtime::Space;
use crate::types::text::{bytes, count, group_address, name};
use crate::types::{Finding, Harm, TopicName};

/// The losses that get a finding of their own.
const NAMED_MAX: usize = 5;

pub(super) fn check_missed(broker: &Examined<'_>, missed: &MissedRecords) -> Vec<Finding> {
    let losses = missed.recent(broker.clock.now());
    let mut findings =
        Vec::from_iter(losses.iter().take(NAMED_MAX).map(|Loss { group, topic, is_shortened, .. }| {
            let (cause, remedy) = if *is_shortened {
                ("max_size has deleted records", "Raise max_size")
            } else {
                ("Retention, max_size or a trim has deleted records", "Keep records longer")
            };
            let problem = format!("{cause} of {topic} before group {} had read them.", name(group.as_str()));
            let next_step = format!("{remedy}, or let the group read sooner.");
            Harm::Risk.finding("missed_records", problem, next_step).at(group_address(group.as_str()))
        }));
    if let others @ 1.. = losses.len().saturating_sub(NAMED_MAX) {
        let problem = format!("More cases of records that were deleted unread: {}.", count(others));
        findings.push(Harm::Risk.finding("missed_records", problem, "The broker's log names each group.").at("groups"));
    }
    findings
}

pub(super) fn check_spared(broker: &Examined<'_>) -> Option<Finding> {
    let report = broker.partitions.size_report().filter(|report| report.is_refusing)?;
    let (problem, next_step) = match &report.unstable_topic {
        Some((topic, size)) => (
            format!(
                "New records are rejected, because max_size must keep the {} behind an open transaction in {topic}.",
                bytes(*size)
            ),
            "Find the transaction with `klamm txn list`, and let its producer end it.".into(),
        ),
        None => (
            format!(
                "New records are rejected, because those that must be kept fill four fifths of max_size: {}.",
                report.spared_names()
            ),
            step_for_spared(broker, &report),
        ),
    };
    Some(Harm::Outage.finding("max_size", problem, next_step).at("topics?sort=-size").failing())
}

/// Suggests a trim only for a topic that is large enough to matter.
fn step_for_spared(broker: &Examined<'_>, report: &SizeReport) -> String {
    let hosted = broker.partitions.hosted();
    let may_trim = |name: &TopicName| {
        let topic = hosted.topic(name.as_str());
        topic.is_some_and(|topic| topic.online_partitions().all(|partition| is_kept_by_choice(partition)))
    };
    let mut large = report.spared_topics.iter().filter(|(_, size)| *size >= report.max_bytes / 10);
    match large.find(|(name, _)| may_trim(name)) {
        Some((topic, _)) => format!("Raise max_size, or delete old records of {topic} with `klamm topic trim`."),
        None => "Raise max_size.".into(),
    }
}

/// Whether only the topic's own settings keep a partition's records, and the broker would accept a trim. Other records are kept because
/// a transaction, a bucket or a mirror still needs them.
fn is_kept_by_choice(partition: &Partition) -> bool {
    let config = partition.config();
    let is_accepted = config.allows_trim() && !partition.topic_partition().topic.is_internal();
    let is_needed = partition.stable_end() < partition.positions().high_watermark.offset
        || config.tiering.is_enabled()
        || config.mirrored.as_ref().is_some_and(|mirrored| mirrored.is_read_only() || mirrored.is_cleanup_paused());
    is_accepted && !is_needed && (config.retention.is_none() || config.compaction.is_some())
}

/// Reports a disk that has less room than `max_size`.
pub(super) fn check_reach(broker: &Examined<'_>, space: Space) -> Option<Finding> {
    let (report, used_bytes) = broker.partitions.size_report().zip(broker.partitions.used_bytes())?;
    let reachable_bytes = used_bytes + broker.partitions.free_bytes()?;
    if reachable_bytes >= report.max_bytes {
        return None;
    }
    let other_bytes = space.total_bytes.saturating_sub(space.free_bytes + used_bytes);
    let others = format!("other files take {} of the disk's {}", bytes(other_bytes), bytes(space.total_bytes));
    let (max, reachable) = (bytes(report.max_bytes), bytes(reachable_bytes));
    let problem = format!("max_size is {max}, but the disk has room for only {reachable}: {others}.");
    let remedy = "Remove other files, or enlarge the disk.";
    let finding = if broker.partitions.lacks_space() && !report.is_refusing {
        Harm::Outage
            .finding("other_files", format!("The disk is full before max_size is reached: {others}."), remedy)
            .failing()
    } else if report.trigger_bytes >= reachable_bytes {
        Harm::Risk.finding("other_files", format!("{problem} Records will be rejected when it is full."), remedy)
    } else {
        let margin = bytes(reachable_bytes - report.trigger_bytes);
        let next_step = format!("Remove other files, or enlarge the disk, before they grow by about {margin}.");
        Harm::Notice.finding("max_size_unreachable", problem, next_step)
    };
    Some(finding.at("capacity"))
}
