//! Gives up the damaged records of a partition, so that its log opens and reads again.

use super::DataDirectory;
use super::provenance::LastStop;
use super::removals::complete_files;
use crate::config::LogConfig;
use crate::damage::gaps;
use crate::damage::skip::{ClosedLog, UnknownOutcomes};
use crate::types::{Offset, TopicId, TopicPartition};
use crate::{Damage, Error, Journal, Log};
use std::ops::Range;
use std::sync::Arc;

impl DataDirectory {
    /// Closes one of `all` logs, so that it can be opened again. Nothing may be appended to it meanwhile.
    ///
    /// # Errors
    /// A file cannot be written.
    pub fn close_damaged_log(&self, log: &Log, all: &[Arc<Log>]) -> Result<(), Error> {
        let synced =
            complete_files(log).and_then(|()| log.flush_and_move_recovery_point()).and_then(|_| self.checkpoint(all));
        let _removals = log.segments.lock_removals();
        log.retire();
        self.failed.lock().mark_failed(log.topic_partition(), LastStop::Killed);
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
        // Entries name positions in the old files.
        Journal::new(&self.shared).save_failed_log(name, topic_id)?;
        self.release_from_journal(name, topic_id)?;
        self.closed_log(name, config).skip_damage(known, unknown)
    }

    /// The files of a log that is not open.
    pub fn closed_log(&self, name: &TopicPartition, config: &LogConfig) -> ClosedLog {
        let directory = self.path.join(name.to_string());
        let mut checkpoints = self.checkpoints.lock().for_partition(name);
        if directory.join(gaps::FILE_NAME).exists() {
            checkpoints.mark_compacted();
        }
        ClosedLog {
            disk: self.disk().clone(),
            directory,
            checksummed_end: checkpoints
                .recovery_point
                .filter(|_| !checkpoints.predates_checksums)
                .unwrap_or(Offset::ZERO),
            recovery_point: checkpoints.recovery_point.unwrap_or(Offset::ZERO),
            known_end: checkpoints.recovery_point.max(checkpoints.high_watermark).unwrap_or(Offset::ZERO),
            is_compacted: config.compaction.is_some() || checkpoints.cleaned.is_some(),
            cleaned: checkpoints.cleaned,
        }
    }
}
