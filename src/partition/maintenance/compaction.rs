//! Chooses the compacted logs to clean.
//!
//! Invariants:
//! * of the logs that are dirty enough or overdue, the dirtiest comes first. Small logs are cleaned in groups, because choosing a log and
//!   writing the checkpoint files take time for each partition of the broker;
//! * only one thread cleans a log, and only below a recovery point that is on disk;
//! * a log that cannot be cleaned is logged once and skipped until the next start. If the disk is full, it is tried again.
//!
//! Runs on the broker's cleaner threads, which may block for minutes. Source: Kafka's `LogCleanerManager`.

use super::Maintenance;
use super::compaction_state::{Claim, Key, key};
use crate::chores::Chore;
use crate::hosted::Partition;
use crate::runtime::logging::{debug, info, warn};
use crate::storage::{self, CompactionBacklog, CompactionResult};
use crate::system::release_free_memory;
use crate::types::{Offset, TimestampMs, TopicPartition};
use std::cmp::Reverse;
use std::collections::HashSet;
use std::sync::Arc;
use std::time::Instant;

/// A thread takes further logs into its group until they have this size together.
const GROUP_BYTES_MIN: u64 = 64 << 20;
/// Groups grow with the partitions of the broker, so that the time between groups stays in proportion to that for cleaning.
const GROUP_BYTES_PER_PARTITION: u64 = 128 << 10;

impl Maintenance {
    /// Whether this broker has a compacted log.
    pub fn has_compacted_logs(&self) -> bool {
        self.partitions.hosted().topics().any(|topic| topic.has_config(|config| config.compaction.is_some()))
    }

    /// The number of logs that could not be cleaned, and therefore grow.
    pub fn uncleanable_count(&self) -> usize {
        self.compaction.uncleanable_count()
    }

    /// Cleans logs until none is dirty enough. May run on several threads. Blocks on the disk.
    pub fn clean_logs(&self) {
        let mut tried = HashSet::new();
        loop {
            let claims = self.claim_dirtiest(&tried);
            if claims.is_empty() {
                return;
            }
            // Cleaning leaves gaps between offsets. Recovery treats gaps as lost records, unless the checkpoint files list the log as
            // cleaned and contain its recovery point. Therefore they are written first.
            let prepare = |partition: &Arc<Partition>| {
                partition.log().check_before_compaction()?;
                partition.move_recovery_point().map(|()| partition.log().prepare_compaction())
            };
            let prepared: Vec<_> = claims.iter().map(|claim| prepare(&claim.partition)).collect();
            claims.iter().for_each(|claim| claim.partition.mark_for(Chore::Checkpoint));
            if !self.checkpoint() {
                return;
            }
            for (claim, recovery_point) in claims.iter().zip(prepared) {
                let partition = &claim.partition;
                let cleaned = recovery_point.and_then(|recovery_point| self.clean(partition, recovery_point));
                partition.mark_changed();
                match cleaned {
                    Ok(true) => {}
                    // The next run may find disk space, or a recovery point.
                    Ok(false) => drop(tried.insert(key(partition))),
                    Err(error) if error.is_disk_full() => {
                        let TopicPartition { topic, partition: index } = partition.topic_partition();
                        warn!(%topic, partition = %index, %error, "not enough disk space to compact log; retrying later");
                        tried.insert(key(partition));
                    }
                    Err(error) => {
                        self.compaction.mark_uncleanable(partition, &error);
                        tried.insert(key(partition));
                    }
                }
            }
            self.checkpoint();
            self.schedule_deletions();
            release_free_memory();
        }
    }

    fn claim_dirtiest(&self, tried: &HashSet<Key>) -> Vec<Claim<'_>> {
        self.compaction.claim(|excluded| {
            let mut dirty = Vec::new();
            let hosted = self.partitions.hosted();
            let partitions = hosted.partition_count();
            let compacted = hosted.topics().filter(|topic| topic.has_config(|config| config.compaction.is_some()));
            for partition in compacted.flat_map(|topic| topic.online_partitions()).cloned() {
                let key = key(&partition);
                if excluded.contains(&key) || tried.contains(&key) || !partition.log().damage().is_empty() {
                    continue;
                }
                match self.compaction_backlog(&partition) {
                    Err(error) => excluded.mark_uncleanable(&partition, &error),
                    Ok(backlog) => dirty.extend(backlog.map(|backlog| (backlog, partition))),
                }
            }
            dirty.sort_by_key(|(backlog, _)| Reverse(backlog.millionths()));
            let sizes = dirty.iter().map(|(backlog, _)| backlog.clean_bytes + backlog.dirty_bytes);
            let length = group_length(sizes, partitions);
            dirty.into_iter().take(length).map(|(_, partition)| partition).collect()
        })
    }

    /// How dirty a log is, if it must be cleaned.
    fn compaction_backlog(&self, partition: &Partition) -> Result<Option<CompactionBacklog>, storage::Error> {
        let Some(compaction) = partition.config().compaction else { return Ok(None) };
        let compaction_backlog = partition.log().compaction_backlog(self.partitions.clock.settled())?;
        let for_max_size = self.partitions.size_report().and_then(|report| report.dirty_millionths_min());
        let millionths_min = compaction.dirty_millionths_min.min(for_max_size.unwrap_or(u32::MAX));
        Ok(compaction_backlog.filter(|backlog| backlog.is_overdue || backlog.millionths() > millionths_min))
    }

    /// Cleans a log once, below its `recovery_point`. Returns `false` if that is not possible now.
    fn clean(&self, partition: &Partition, recovery_point: Offset) -> Result<bool, storage::Error> {
        let Some(cleaner) = self.partitions.config().storage.cleaner else { return Ok(false) };
        let Some(_compacting) = partition.begin_compaction() else { return Ok(false) };
        let log = partition.log();
        log.keep_tombstones_from(partition.full_copy_end());
        let Some(mut cleanable) = self.partitions.cleanable(partition) else { return Ok(false) };
        cleanable.end = cleanable.end.min(recovery_point).min(partition.compaction_end());
        let (since, now) = (Instant::now(), self.partitions.clock.settled());
        // The clock is not trusted, and tombstones would get wrong delete horizons.
        if now == TimestampMs(0) {
            return Ok(false);
        }
        let Some(cleaned) = log.clean_within(&cleanable, &cleaner.limits, now)? else {
            return Ok(false);
        };
        let TopicPartition { topic, partition } = partition.topic_partition();
        let CompactionResult { to: offset, bytes_before, bytes_after } = cleaned;
        let milliseconds = since.elapsed().as_millis();
        // The small segments of the coordinators are cleaned many times a day.
        if cleanable.config.early_roll_bytes.is_some() {
            debug!(%topic, %partition, %offset, bytes_before, bytes_after, milliseconds, "compacted log");
        } else {
            info!(%topic, %partition, %offset, bytes_before, bytes_after, milliseconds, "compacted log");
        }
        Ok(true)
    }
}

/// How many logs of these sizes form the next group, on a broker with this many partitions.
fn group_length(sizes: impl Iterator<Item = u64>, partitions: usize) -> usize {
    let mut room = GROUP_BYTES_MIN.max(partitions as u64 * GROUP_BYTES_PER_PARTITION);
    let group = sizes.take_while(|size| {
        let has_room = room > 0;
        room = room.saturating_sub(*size);
        has_room
    });
    group.count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn more_partitions_make_larger_groups_instead_of_more() {
        let length = |size: u64, partitions| group_length(std::iter::repeat_n(size, partitions), partitions);
        assert_eq!([length(1 << 30, 100), length(1 << 20, 100), length(0, 100)], [1, 64, 100]);
        assert_eq!(10_000 / length(1 << 20, 10_000), 40_000 / length(1 << 20, 40_000));
    }
}
