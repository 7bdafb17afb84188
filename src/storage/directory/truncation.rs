//! Truncates the logs of followers, and starts them again at another offset.
//!
//! Invariants:
//! * truncated records that are committed, or may be, move to a directory that ends in `-truncated-stray`. Klamm never removes it. If there
//!   is no space for them, the log stays as it is;
//! * if only the metadata shows that they are not committed, the directory ends in `-uncommitted-stray`, which fires no alert;
//! * a truncated log is opened again. As after a kill, recovery rebuilds its indexes, producers and epochs;
//! * the checkpoint files are written a fixed number of times, however many logs are truncated.
//!
//! Source: `UnifiedLog.truncateTo`, `UnifiedLog.truncateFullyAndStartAt`. Kafka deletes what it truncates.
//!
//! Records may be committed if they are below the high watermark, if the follower had them before a crash, or if it
//! fetched them and has since restarted or left the ISR. The whole log is set aside if it must be truncated below its
//! start, or below the high watermark after compaction, which may have removed older values of the truncated keys.
//! Setting records aside needs up to one segment of free space, for the end of the segment that is split.

use super::removals::complete_files;
use super::{DataDirectory, PROGRESS_INTERVAL};
use crate::directory::opening::Source;
use crate::layout::partition_directory;
use crate::layout::partition_directory::{PENDING, TRUNCATED, UNCOMMITTED};
use crate::log::Log;
use crate::log::cut::Cut;
use crate::runtime::logging::{info, warn};
use crate::runtime::{Clock, Parallel, in_parallel};
use crate::segment::LOST;
use crate::set_aside::keep_topic_name;
use crate::types::{Offset, TopicPartition};
use crate::{Error, checkpoint};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Each truncation waits for syncs, which the disk can combine.
const TRUNCATIONS_AT_ONCE: usize = 16;

/// How to truncate the log of a follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Truncation {
    /// Remove the end of the log, because the leader's log diverges there.
    To {
        /// The batch that holds this offset is the first one to remove.
        end: Offset,
        /// The leader's log start offset. The log starts again there if it cannot keep any record.
        leader_start: Offset,
    },
    /// The same, if all elections since these records were clean.
    AfterFailover {
        /// The batch that holds this offset is the first one to remove.
        end: Offset,
        /// The leader's log start offset.
        leader_start: Offset,
    },
    /// Delete all records and start at this offset.
    FullyAndStartAt(Offset),
    /// Set all records aside and start at this offset, to copy a compacted log again.
    SetAsideAndStartAt(Offset),
}

/// The result of a truncation.
#[derive(Debug)]
pub struct Truncated {
    /// The log that replaces the old one.
    pub log: Log,
    /// The number of offsets that were set aside and may be committed.
    pub set_aside: u64,
}

/// What is left to do for a log after its lines in the checkpoint files were changed.
enum Step {
    /// Records that are set aside go to a directory with this suffix.
    Cut(Offset, &'static str),
    /// The directory of the log was renamed.
    Create { start: Offset, set_aside: u64 },
}

impl DataDirectory {
    /// Truncates logs, and returns the result for each. Nothing may be appended to them meanwhile.
    ///
    /// After an error, a log that is still online is unchanged. One that is offline cannot be used any more.
    pub fn truncate_logs(&self, logs: &[(&Log, Truncation)], clock: &Clock) -> Vec<Result<Truncated, Error>> {
        let steps: Vec<_> = logs.iter().map(|(log, truncation)| self.begin_truncation(log, *truncation)).collect();
        let ends = logs.iter().zip(&steps).filter_map(|((log, _), step)| match step {
            Ok(Step::Cut(end, _)) => Some((log.topic_partition(), *end)),
            Ok(Step::Create { .. }) | Err(_) => None,
        });
        // If this fails, each log tries again and returns the error.
        let _ = self.checkpoints.lock().lower(self.disk(), &ends.collect::<Vec<_>>(), &self.path);
        let finish = |at: usize| match steps[at] {
            Ok(Step::Cut(end, suffix)) => Some(self.cut_log(logs[at].0, end, suffix, clock)),
            Ok(Step::Create { start, set_aside }) => {
                Some(self.create_again(logs[at].0, start, clock).map(|log| Truncated { log, set_aside }))
            }
            Err(_) => None,
        };
        let finished = if logs.len() == 1 {
            vec![finish(0)]
        } else {
            let parallel = Parallel { threads: TRUNCATIONS_AT_ONCE, report_interval: PROGRESS_INTERVAL };
            in_parallel(parallel, logs.len(), finish, |done| info!(done, total = logs.len(), "truncating partitions"))
        };
        let results = steps.into_iter().zip(finished);
        results.map(|(step, finished)| step.and_then(|_| finished.expect("each step has a result"))).collect()
    }

    fn begin_truncation(&self, log: &Log, truncation: Truncation) -> Result<Step, Error> {
        log.check_online()?;
        let (end, leader_start) = match truncation {
            Truncation::To { end, leader_start } | Truncation::AfterFailover { end, leader_start } => {
                (end, leader_start)
            }
            Truncation::FullyAndStartAt(start) => return self.delete_whole_log(log, start),
            Truncation::SetAsideAndStartAt(start) => return self.set_outdated_log_aside(log, start),
        };
        log.lock().create_files()?;
        let keeps_offloaded = log.has_offloaded() && end >= log.local_start();
        let end = {
            let _removals = log.segments.lock_removals();
            Cut::find(log, end)?.end
        };
        // Compaction may have removed older records in favour of those that are truncated now. The leader still has them.
        let lacks_records = log.cleaned().is_some_and(|cleaned| end < cleaned.max(log.high_watermark()));
        let log_start = log.local_start();
        let is_uncommitted =
            matches!(truncation, Truncation::AfterFailover { .. }) && end >= log.high_watermark() && !lacks_records;
        let suffix = if is_uncommitted { UNCOMMITTED } else { TRUNCATED };
        // Cut in place: if a new directory could not be created, the log would later start at 0, although its replica may be electable.
        let keeps_start = end > Offset::ZERO && end == log_start && end == leader_start;
        if (end > log_start || keeps_offloaded || (keeps_start && !log.has_offloaded())) && !lacks_records {
            Ok(Step::Cut(end, suffix))
        } else if lacks_records || log_start < log.possibly_committed_end() {
            self.set_whole_log_aside(log, leader_start, suffix)
        } else {
            self.delete_whole_log(log, leader_start)
        }
    }

    fn delete_whole_log(&self, log: &Log, start: Offset) -> Result<Step, Error> {
        self.remove_log(log).map(|()| Step::Create { start, set_aside: 0 })
    }

    fn set_whole_log_aside(&self, log: &Log, start: Offset, suffix: &str) -> Result<Step, Error> {
        complete_files(log)?;
        let aside = self.rename_log(log, suffix)?;
        Ok(Step::Create { start, set_aside: report_set_aside(log, log.local_start(), &aside, suffix) })
    }

    fn set_outdated_log_aside(&self, log: &Log, start: Offset) -> Result<Step, Error> {
        complete_files(log)?;
        let aside = self.rename_log(log, PENDING)?;
        let TopicPartition { topic, partition } = log.topic_partition();
        let (offset, log_end) = (log.local_start(), log.positions().log_end.offset);
        warn!(
            %topic, %partition, %offset, %log_end, path = %aside.display(),
            "set aside an outdated replica of a compacted log before copying it again, because only the leader is in sync. See \
             `klamm cluster set-aside`"
        );
        Ok(Step::Create { start, set_aside: log_end.0.abs_diff(offset.0) })
    }

    /// Creates the log that replaces `old`, whose directory was renamed.
    fn create_again(&self, old: &Log, start: Offset, clock: &Clock) -> Result<Log, Error> {
        let disk = self.disk();
        let log = self.reopen(old, Some(start), clock)?;
        // The checkpoint has no line for this start yet. Without one, it looks like retention after a crash.
        log.set_saved_log_start(Offset::ZERO);
        self.keep_lost_files(old, &log)?;
        // The name of the empty segment is the only record of the log start, and the next checkpoint has it as the recovery point.
        checkpoint::sync_directory(disk, &log.directory())?;
        checkpoint::sync_directory(disk, &self.path)?;
        Ok(log)
    }

    /// Only the operator deletes what recovery has set aside.
    pub(super) fn keep_lost_files(&self, old: &Log, log: &Log) -> Result<(), Error> {
        let disk = self.disk();
        let old_directory = old.directory();
        let names = partition_directory::names(&old_directory)?.unwrap_or_default();
        for name in names.iter().filter(|name| name.ends_with(LOST)) {
            let path = old_directory.join(name);
            disk.rename(&path, &log.directory().join(name)).map_err(Error::io("rename", &path))?;
        }
        Ok(())
    }

    fn cut_log(&self, log: &Log, end: Offset, suffix: &str, clock: &Clock) -> Result<Truncated, Error> {
        let (high_watermark, committed_end) = (log.high_watermark(), log.possibly_committed_end());
        if end < committed_end {
            log.lock().close_active()?;
            log.flush()?;
        }
        if self.journal().is_some() {
            // A synced log gets no further entries.
            log.flush()?;
            self.release_from_journal(log.topic_partition(), log.topic_id())?;
            log.erase_from_journal(Offset(i64::MAX));
        }
        let (_removals, _syncs) = (log.segments.lock_removals(), log.sync_state.lock());
        // The new log continues with the files of this one.
        log.prepare_sync()?;
        let cut = Cut::find(log, end)?;
        // Before any record is removed: recovery expects all records that a checkpoint covers.
        self.checkpoints.lock().lower(self.disk(), &[(log.topic_partition(), cut.end)], &self.path)?;
        let aside = (end < committed_end).then(|| self.copy_aside(log, &cut, suffix)).transpose()?;
        {
            let _appender = log.lock();
            log.retire();
        }
        let set_aside = aside.as_ref().map_or(0, |aside| report_set_aside(log, cut.end, aside, suffix));
        cut.apply(self.disk(), log, aside.as_deref())?;
        let truncated = self.reopen(log, None, clock)?;
        // After a sync that found the disk full, the index files must be written again.
        truncated.sync_state.set_recovery_point_stuck(log.sync_state.is_recovery_point_stuck());
        // Committed records stay committed, and deleted ones deleted. If this fails, the leader sends both offsets again.
        let _ = truncated.lock().set_high_watermark(high_watermark);
        let _ = truncated.advance_log_start(log.requested_start());
        truncated.set_unconfirmed_end(committed_end);
        truncated.copied_end.store(log.copied_end.load(Ordering::Relaxed).min(cut.end.0), Ordering::Relaxed);
        Ok(Truncated { log: truncated, set_aside })
    }

    /// Creates the directory for the records after a cut, with those of the segment that stays in the log.
    fn copy_aside(&self, log: &Log, cut: &Cut, suffix: &str) -> Result<PathBuf, Error> {
        let (disk, aside) = (self.disk(), self.unique_path(log.topic_partition(), suffix));
        disk.create_folder(&aside).map_err(Error::io("create", &aside))?;
        let copied = partition_directory::write_topic_id(disk, &aside, log.topic_id())
            .and_then(|()| keep_topic_name(disk, &aside, &log.topic_partition().topic))
            .and_then(|()| cut.copy_to(disk, log, &aside))
            .and_then(|()| checkpoint::sync_directory(disk, &self.path));
        if copied.is_err() {
            // The log still has all records, and the next attempt needs the space.
            let _ = disk.remove_folder(&aside);
        }
        copied.map(|()| aside)
    }

    fn reopen(&self, old: &Log, start: Option<Offset>, clock: &Clock) -> Result<Log, Error> {
        let config = Arc::clone(&old.config());
        self.recover_log(old.topic_partition(), old.topic_id(), config, clock, Source::ThisProcess { start })
    }
}

/// Logs that the records from `offset` on are in the directory `aside` now. Returns their number if they may be committed.
fn report_set_aside(log: &Log, offset: Offset, aside: &Path, suffix: &str) -> u64 {
    let TopicPartition { topic, partition } = log.topic_partition();
    let (high_watermark, log_end) = (log.high_watermark(), log.positions().log_end.offset);
    let path = aside.display();
    if suffix == UNCOMMITTED {
        warn!(
            %topic, %partition, %offset, %log_end, %path,
            "set aside records that were not replicated before a failover. Only producers with acks=1 can have seen them acknowledged; \
             see `klamm cluster set-aside`"
        );
        return 0;
    }
    if offset < high_watermark {
        warn!(
            %topic, %partition, %offset, %high_watermark, %log_end, %path,
            "set aside committed records that the leader does not have. Run `klamm cluster health`"
        );
    } else {
        warn!(
            %topic, %partition, %offset, %high_watermark, %log_end, %path,
            "set aside records that the leader does not have; they may have been committed. Run `klamm cluster health`"
        );
    }
    u64::try_from(log_end.0 - offset.0).unwrap_or(0)
}
