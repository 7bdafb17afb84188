//! The clean stop of a data directory.

use super::{DataDirectory, PROGRESS_INTERVAL};
use crate::directory_files::{clean_shutdown, registration};
use crate::parallel_reads::DESCRIPTORS_PER_THREAD;
use crate::runtime::logging::{info, warn};
use crate::runtime::{Parallel, in_parallel};
use crate::{Error, Log, checkpoint, system};
use std::sync::Arc;

/// To close more logs than this, the whole file system is synced first. Measured with 2,000 logs: without that, each takes 6 ms.
const SYNC_ONE_BY_ONE_MAX: usize = 8;
/// The number of logs that are synced in parallel if that is not enough: the disk flushes its cache once for all that wait for it.
const SYNCS_AT_ONCE: usize = 64;

impl DataDirectory {
    /// Closes all logs and the directory, so that the next start needs no recovery.
    ///
    /// # Errors
    /// The first failure of a log that was offline or could not be closed. The other logs are closed and the checkpoints are written, but
    /// the directory does not count as cleanly stopped.
    pub fn close(self, logs: &[Arc<Log>]) -> Result<(), Error> {
        let journal = &self.journal;
        journal.stop();
        let mut first_failure = None;
        let mut unsynced = Vec::new();
        logs.iter().for_each(|log| log.distrust_high_watermark());
        for (log, closed) in logs.iter().zip(close_each(logs, |log| log.close())) {
            match closed {
                Ok(true) => unsynced.push(log),
                Ok(false) => {}
                Err(error) => drop(first_failure.get_or_insert(error)),
            }
        }
        // Even where this is not enough, it makes the sync of each file quick.
        if unsynced.len() > SYNC_ONE_BY_ONE_MAX && self.shared.file_system.sync(self.disk()) {
            unsynced.retain(|log| !log.complete_close());
        }
        let synced = close_each(&unsynced, |log| log.sync_closed_log());
        let first_failure = first_failure.or_else(|| synced.into_iter().find_map(Result::err));
        let removed = journal.remove();
        self.checkpoint(logs)?;
        let failed = self.failed.lock().failed_in_this_process().count();
        let is_journal_removed = matches!(removed, Ok(true));
        let stopped = match first_failure.or(removed.err()) {
            Some(error) => Err(error),
            // The next start must treat them as this one did.
            None if failed > 0 || !is_journal_removed => {
                warn!(partitions = failed, "some partitions are offline; the next start recovers all logs");
                Ok(())
            }
            None => self.mark_epochs_current(logs).and_then(|()| self.mark_cleanly_stopped()),
        };
        if is_journal_removed { stopped.and(self.allow_earlier_versions()) } else { stopped }
    }

    fn mark_cleanly_stopped(&self) -> Result<(), Error> {
        clean_shutdown::write(self.disk(), &self.path, self.broker_epoch)?;
        if self.broker_epoch < 0 {
            return Ok(());
        }
        // The broker epoch replaces this proof, and survives a move of the directory. Both together would prove nothing.
        checkpoint::remove(self.disk(), &self.path.join(registration::FILE_NAME))?;
        checkpoint::sync_directory(self.disk(), &self.path)
    }
}

/// Runs one step of closing for each log. Even trimming a file can wait for the disk, so many logs take it together.
fn close_each<L: Sync, T: Send>(logs: &[L], step: impl Fn(&L) -> T + Sync) -> Vec<T> {
    let threads_max = (system::descriptor_limit() / DESCRIPTORS_PER_THREAD).clamp(1, SYNCS_AT_ONCE);
    let threads = if logs.len() > SYNC_ONE_BY_ONE_MAX { threads_max } else { 1 };
    in_parallel(
        Parallel { threads, report_interval: PROGRESS_INTERVAL },
        logs.len(),
        |at| step(&logs[at]),
        |done| info!(done, total = logs.len(), "closing partitions"),
    )
}
