//! Findings about `max_size`. `klamm_tools::health` adds those that compare brokers.

use super::Examined;
use crate::applications::missed::{Loss, MissedRecords};
use crate::runtime::Space;
use crate::types::text::{bytes, count, group_address, name};
use crate::types::{Finding, Harm};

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
            let next_step = format!("{remedy}, or let the group read sooner. Delete the group if nobody needs it.");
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
            "Find the transaction with `klamm txn list`, and let its producer end it, or raise max_size. Writes resume when it has ended.",
        ),
        None => (
            format!(
                "New records are rejected, because those that must be kept fill four fifths of max_size: {}.",
                report.spared_names()
            ),
            "Raise max_size, or delete records of these topics. Records also stay for an open transaction, or until a bucket has them.",
        ),
    };
    Some(Harm::Outage.finding("max_size", problem, next_step).at("topics?sort=-size").failing())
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
    let remedy = "No records are deleted to make room for other programs. Remove other files, enlarge the disk, or lower max_size.";
    let finding = if broker.partitions.lacks_space() && !report.is_refusing {
        Harm::Outage
            .finding("other_files", format!("The disk is full before max_size is reached: {others}."), remedy)
            .failing()
    } else if report.trigger_bytes >= reachable_bytes {
        Harm::Risk.finding("other_files", format!("{problem} Records will be rejected when it is full."), remedy)
    } else {
        let margin = bytes(reachable_bytes - report.trigger_bytes);
        let next_step = format!(
            "Old records make room for new ones, unless other files grow by about {margin}. Remove some, or enlarge the disk."
        );
        Harm::Notice.finding("max_size_unreachable", problem, next_step)
    };
    Some(finding.at("capacity"))
}
