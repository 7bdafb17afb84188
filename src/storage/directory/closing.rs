//! The clean stop of a data directory.

use super::DataDirectory;
use super::state::State;
use crate::directory_files::{clean_shutdown, registration};
use crate::parallel_reads::{SYNC_ONE_BY_ONE_MAX, change_each};
use crate::runtime::logging::{info, warn};
use crate::{Error, Log, checkpoint};
use std::sync::Arc;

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
        if is_journal_removed { stopped.and(self.record_state(State::Stopped)) } else { stopped }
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
    change_each(logs, step, |done| info!(done, total = logs.len(), "closing partitions"))
}
