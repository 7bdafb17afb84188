//! Writes the offsets of the logs to the [checkpoint files](crate::directory_files::checkpoint_files).

use super::DataDirectory;
use crate::directory_files::checkpoint_files::{CheckpointFiles, Lines};
use crate::types::{Offset, TopicPartition};
use crate::{Error, Log};
use std::sync::Arc;

impl DataDirectory {
    /// Lists the logs `with_gaps` as compacted in the [checkpoint](Self::checkpoint) of all `logs`, so that recovery accepts the gaps that
    /// a follower copies.
    ///
    /// # Errors
    /// A file cannot be replaced.
    pub fn allow_gaps(&self, with_gaps: &[&Log], logs: impl FnOnce() -> Vec<Arc<Log>>) -> Result<(), Error> {
        let mut are_listed = true;
        for log in with_gaps {
            log.prepare_compaction();
            are_listed &= self.checkpoints.lock().lines(log.topic_partition()).cleaned.is_some();
        }
        if are_listed { Ok(()) } else { self.checkpoint_changed(with_gaps, logs) }
    }

    /// Writes the log starts of `logs` durably, in one file. The records below them must be synced.
    ///
    /// # Errors
    /// The file cannot be replaced, and keeps its old contents.
    pub fn save_log_starts(&self, logs: &[(&Log, Offset)]) -> Result<(), Error> {
        let save = || {
            let mut checkpoints = self.checkpoints.lock();
            let starts = logs.iter().map(|(log, start)| (log.topic_partition(), Some(*start)));
            let lines: Vec<_> =
                starts.map(|(name, log_start)| (name, Lines { log_start, ..checkpoints.lines(name) })).collect();
            checkpoints.change(self.disk(), &self.path, &lines)
        };
        match save() {
            // Deleting records is the way out of a full disk.
            Err(error) if error.is_disk_full() => self.release_startup_reserve().and_then(|_| save())?,
            other => other?,
        }
        logs.iter().for_each(|(log, start)| log.set_saved_log_start(*start));
        Ok(())
    }

    /// Writes the recovery points, log starts and high watermarks of `logs`. These must be all logs except those that could not be opened.
    ///
    /// # Errors
    /// A file cannot be replaced, and keeps its old contents.
    pub fn checkpoint(&self, logs: &[Arc<Log>]) -> Result<(), Error> {
        let failed = self.failed.lock();
        let mut checkpoints = self.checkpoints.lock();
        let lines: Vec<_> = logs.iter().map(|log| (log.topic_partition(), Lines::for_log(log))).collect();
        let mut now = CheckpointFiles::from_lines(&lines);
        failed.failed_in_this_process().for_each(|(topic_partition, _)| now.copy_lines(topic_partition, &checkpoints));
        checkpoints.replace(&self.shared.disk, now, &self.path)?;
        self.shared.created.prune(self.disk(), |name| checkpoints.lines(name).high_watermark)?;
        drop(checkpoints);
        remove_passed_snapshots(logs.iter().map(Arc::as_ref), &lines);
        Ok(())
    }

    /// As [`checkpoint`](Self::checkpoint), if only these logs have `changed` since the last one. Needs `all` logs only if a file
    /// is missing or outdated.
    ///
    /// # Errors
    /// A file cannot be replaced, and keeps its old contents.
    pub fn checkpoint_changed(&self, changed: &[&Log], all: impl FnOnce() -> Vec<Arc<Log>>) -> Result<(), Error> {
        let mut checkpoints = self.checkpoints.lock();
        if !checkpoints.is_complete() {
            drop(checkpoints);
            return self.checkpoint(&all());
        }
        // The lines of a log that was removed or replaced are no longer its own.
        let online: Vec<&Log> = changed.iter().copied().filter(|log| !log.is_offline()).collect();
        let lines: Vec<_> = online.iter().map(|log| (log.topic_partition(), Lines::for_log(log))).collect();
        checkpoints.change(self.disk(), &self.path, &lines)?;
        self.shared.created.prune(self.disk(), |name| checkpoints.lines(name).high_watermark)?;
        drop(checkpoints);
        remove_passed_snapshots(online.into_iter(), &lines);
        Ok(())
    }
}

/// To be called after the `lines` of these logs were written.
fn remove_passed_snapshots<'a>(logs: impl Iterator<Item = &'a Log>, lines: &[(&TopicPartition, Lines)]) {
    for (log, (_, lines)) in logs.zip(lines) {
        if let Some(recovery_point) = lines.recovery_point {
            log.remove_passed_snapshots(recovery_point);
        }
    }
}
