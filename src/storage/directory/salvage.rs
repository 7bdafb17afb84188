//! Replaces or gives up the damaged records of a partition, so that its log opens and reads again.

use super::DataDirectory;
use super::removals::complete_files;
use crate::config::LogConfig;
use crate::directory_files::checkpoint_files::Lines;
use crate::layout::LastStop;
use crate::log::segment_limits::segment_bytes;
use crate::segment::gaps;
use crate::types::{Offset, TopicId, TopicPartition};
use crate::{Damage, Download, Error, Log, LogFiles, UnknownOutcomes};
use std::ops::Range;
use std::sync::Arc;

impl DataDirectory {
    /// Closes one of `all` logs, so that it can be opened again. Nothing may be appended to it meanwhile.
    ///
    /// # Errors
    /// A file cannot be written.
    pub fn close_damaged_log(&self, log: &Log, all: &[Arc<Log>]) -> Result<(), Error> {
        let synced = complete_files(log).and_then(|()| self.checkpoint(all));
        let _removals = log.segments.lock_removals();
        log.retire();
        self.failed.lock().mark_failed(log.topic_partition(), LastStop::Killed);
        log.segments.load().iter().for_each(|segment| self.shared.files.remove(segment.key));
        if synced.is_ok() && log.epochs.read().is_saved() && log.recovery_point() == log.positions().log_end.offset {
            self.failed.lock().closed.insert(log.topic_partition().clone());
        }
        synced
    }

    /// Rewrites the segments of a log that is not open: those with `known` damage, or else all damaged ones. Returns the offsets that it
    /// has given up.
    ///
    /// # Errors
    /// A file cannot be read or written, or the outcome of a transaction is unknown.
    pub fn skip_damage(
        &self,
        (name, topic_id): (&TopicPartition, TopicId),
        config: &LogConfig,
        known: &[Damage],
        unknown: UnknownOutcomes,
    ) -> Result<Vec<Range<Offset>>, Error> {
        self.empty_journal(name, topic_id)?;
        self.log_files(name, config).skip_damage(known, unknown)
    }

    /// Puts a copy in the place of its offsets in a log that is not open. After a failure, the log must be opened before the next change.
    ///
    /// # Errors
    /// A file cannot be read or written, or the log has changed since the copy was selected.
    pub fn replace_damage(
        &self,
        (name, topic_id): (&TopicPartition, TopicId),
        config: &LogConfig,
        copy: &Download,
    ) -> Result<(), Error> {
        self.empty_journal(name, topic_id)?;
        let files = self.log_files(name, config);
        if files.is_compacted {
            // The copy can have obsolete records. The cleaner must remove them before their tombstones and markers.
            files.prepare_compacted(copy)?;
            let mut checkpoints = self.checkpoints.lock();
            let lines = Lines { cleaned: Some(Offset::ZERO), ..checkpoints.lines(name) };
            checkpoints.change(self.disk(), &self.path, &[(name, lines)])?;
        }
        files.replace(copy)
    }

    /// Its entries name positions in the old files.
    fn empty_journal(&self, name: &TopicPartition, topic_id: TopicId) -> Result<(), Error> {
        self.journal.save_failed_log(name, topic_id)?;
        self.release_from_journal(name, topic_id)
    }

    /// The files of a log.
    pub fn log_files(&self, name: &TopicPartition, config: &LogConfig) -> LogFiles {
        let directory = self.path.join(name.to_string());
        let mut checkpoints = self.checkpoints.lock().for_partition(name);
        if gaps::exist(&directory) {
            checkpoints.mark_compacted();
        }
        let was_closed = self.failed.lock().closed.contains(name);
        LogFiles {
            disk: self.disk().clone(),
            directory,
            requested_start: checkpoints.log_start,
            is_end_exact: (was_closed || self.last_stop_of(name) == LastStop::Clean)
                && checkpoints.recovery_point.is_some(),
            recovery_point: checkpoints.recovery_point.unwrap_or(Offset::ZERO),
            may_lack_unsynced: !was_closed && self.last_stop_of(name) == LastStop::Lost,
            known_end: checkpoints
                .recovery_point
                .max(checkpoints.high_watermark)
                .max(checkpoints.backup_end)
                .max(checkpoints.synced_end)
                .unwrap_or(Offset::ZERO),
            is_compacted: config.compaction.is_some() || checkpoints.cleaned.is_some(),
            is_mirrored: config.is_read_only(),
            cleaned: checkpoints.cleaned,
            segment_bytes: segment_bytes(config),
            // Coordinators must work on a full disk.
            free_bytes: if name.topic.is_internal() { u64::MAX } else { self.shared.disk_reserve.free_bytes() },
        }
    }
}
