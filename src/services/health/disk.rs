//! Findings about the data directory and the logs in it.

use super::Examined;
use crate::partition::LookupError;
use crate::storage::StrayFiles;
use crate::types::text::{bytes, count, counted, duration, partitions};
use crate::types::{Finding, Harm, PartitionIndex, TopicPartition};
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The disk is reported as too slow when records wait this long to be flushed.
const UNSYNCED: Duration = Duration::from_secs(10);
/// The disk is reported when less than this part of it is free.
const FREE_PERCENT_MIN: u64 = 10;

pub(super) fn check_space(broker: &Examined<'_>) -> Option<Finding> {
    let Ok(space) = broker.partitions.space() else {
        let problem = "The data directory does not respond.";
        return Some(Harm::Outage.finding("data_directory", problem, "Check its disk and mount."));
    };
    if let Some(finding) = super::max_size::check_reach(broker, space) {
        return Some(finding);
    }
    (space.free_bytes < space.total_bytes / 100 * FREE_PERCENT_MIN).then(|| {
        let problem =
            format!("The disk is nearly full: {} of {} are free.", bytes(space.free_bytes), bytes(space.total_bytes));
        let next_step = "Enlarge the disk, or shorten the retention of topics.";
        Harm::Risk.finding("disk_full", problem, next_step).at("topics?sort=-size")
    })
}

/// Logs that this broker cannot open. If other brokers lead all their partitions, only replicas are missing.
pub(super) fn check_offline(broker: &Examined<'_>) -> Option<Finding> {
    let mut offline = Vec::new();
    for topic in broker.partitions.hosted().topics() {
        let indexes = (0..).map(PartitionIndex).take(topic.partition_count());
        let failed = indexes.filter(|index| matches!(topic.partition(*index), Err(LookupError::Offline)));
        offline.extend(failed.map(|partition| TopicPartition { topic: topic.name.clone(), partition }));
    }
    offline.sort_unstable();
    let first = offline.first()?;
    let node_id = broker.partitions.config().node_id;
    let has_other_leader = |name: &TopicPartition| {
        let partition = broker.image.topic(name.topic.as_str()).and_then(|topic| topic.partition(name.partition));
        partition.and_then(|partition| partition.leader).is_some_and(|leader| leader != node_id)
    };
    let harm = if offline.iter().all(has_other_leader) { Harm::Risk } else { Harm::Outage };
    let problem = format!("This broker cannot open {}.", partitions(&offline));
    let next_step = "Find the failed disk or damaged file in the broker's log.";
    Some(harm.finding("offline_partitions", problem, next_step).at(format!("topics/{}", first.topic)))
}

pub(super) fn check_damage(broker: &Examined<'_>) -> Option<Finding> {
    let damaged @ 1.. = broker.partitions.damaged().len() else { return None };
    let problem = format!("Replicas with damaged records: {}.", count(damaged));
    Some(Harm::Risk.finding("damaged_replicas", problem, "Run `klamm cluster health`."))
}

pub(super) fn check_flushes(broker: &Examined<'_>) -> Option<Finding> {
    // With a flush_delay of 0, the operating system decides when to write records to disk.
    broker.partitions.config().storage.flush_delay?;
    let age = broker.maintenance.oldest_unsynced().filter(|age| *age > UNSYNCED)?;
    let problem =
        format!("Records have waited {} to be flushed: the disk is slower than the producers.", duration(age));
    let next_step = "Set a quota for the busiest producers, or use a faster disk.";
    Some(Harm::Risk.finding("slow_disk", problem, next_step).at("topics?sort=-written"))
}

pub(super) fn check_cleaner(broker: &Examined<'_>) -> Option<Finding> {
    let uncleanable @ 1.. = broker.maintenance.uncleanable_count() else { return None };
    let problem = format!("{} cannot be cleaned and will keep growing.", counted(uncleanable, "compacted log"));
    Some(Harm::Risk.finding("uncleanable", problem, "See the broker's log for the reason."))
}

pub(super) fn check_retention(broker: &Examined<'_>) -> Option<Finding> {
    let (problem, next_step) = if broker.partitions.holds_retention.load(Ordering::Relaxed) {
        (
            "Retention and compaction are suspended until this cluster has claimed its bucket.",
            "Check the restored topics and their settings, then run `klamm tier claim`.",
        )
    } else if !broker.clock.is_trusted() {
        (
            "Retention by time is suspended, because no majority of the nodes confirms this broker's clock.",
            "Start the nodes that are down, and correct the time on all.",
        )
    } else {
        return None;
    };
    Some(Harm::Risk.finding("retention_suspended", problem, next_step))
}

pub(super) fn check_timestamps(broker: &Examined<'_>) -> Option<Finding> {
    let blocked = broker.partitions.online().into_iter().filter(|partition| partition.is_retention_blocked());
    // The mark outlasts a change of the settings.
    let blocked = blocked.filter(|partition| partition.config().retention.is_some());
    let name = blocked.map(|partition| partition.topic_partition().clone()).min()?;
    let problem = format!("A record in {name} has a timestamp in the future, which stops retention by time.");
    let next_step =
        "Correct the producer's clock. Until that timestamp has passed, retention.bytes can limit the topic.";
    Some(Harm::Risk.finding("retention_blocked", problem, next_step).at(format!("topics/{}/settings", name.topic)))
}

pub(super) fn check_leftovers(StrayFiles { lost_files, strays, truncated }: StrayFiles) -> Vec<Finding> {
    let mut findings = Vec::new();
    if truncated > 0 {
        let problem = format!(
            "Directories ending in -truncated-stray, with records that a follower has set aside: {}.",
            count(truncated)
        );
        let next_step = "The records may be lost for consumers. Put them back with `klamm cluster set-aside`.";
        findings.push(Harm::Risk.finding("records_set_aside", problem, next_step));
    }
    if lost_files > 0 {
        let problem = format!("Files ending in .lost, with data cut from damaged logs: {}.", count(lost_files));
        findings.push(Harm::Notice.finding(
            "lost_files",
            problem,
            "List or discard them with `klamm cluster set-aside`.",
        ));
    }
    if strays > 0 {
        let problem = format!(
            "Directories ending in -stray, with partitions that are not assigned to this broker, or with uncommitted records: {}.",
            count(strays)
        );
        let next_step = "List, put back or discard them with `klamm cluster set-aside`.";
        findings.push(Harm::Notice.finding("stray_directories", problem, next_step));
    }
    findings
}
