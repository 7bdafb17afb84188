//! Syncs many logs at once, and decides which ones the [journal](crate::log::journal) may sync instead.

use crate::runtime::logging::info;
use crate::runtime::{Parallel, in_parallel};
use crate::segment::Segment;
use crate::types::TimestampMs;
use crate::{Error, Log, Position};
use std::sync::Arc;
use std::time::Duration;

/// The disk flushes its cache once for all syncs that wait for it.
const PARALLEL: Parallel = Parallel { threads: 8, report_interval: Duration::from_secs(5) };
/// So few syncs are not worth threads.
const ONE_BY_ONE_MAX: usize = 32;

impl Log {
    /// [Flushes](Log::flush) logs of one directory; many of them with one sync of the file system. Blocks.
    pub fn flush_together(logs: &[&Log]) -> Vec<Result<Position, Error>> {
        let mut covered: Vec<_> = logs.iter().map(|log| (*log, None)).collect();
        if let Some(shared) = logs.first().map(|log| &log.shared)
            && logs.len() >= shared.tuning.synced_together_min
            && shared.file_system.is_reliable()
        {
            let begun = logs.iter().map(|log| (*log, log.begin_shared_sync())).collect();
            if shared.file_system.sync(&shared.disk) {
                covered = begun;
            }
        }
        sync_each(&covered, |(log, covered)| match *covered {
            Some((end, began)) => {
                let _syncs = log.sync_state.lock();
                log.complete_shared_sync(end, began).map(|()| end)
            }
            None => log.flush(),
        })
    }

    /// If many logs were recovered after a crash, syncs their directories, topic ids and leader epochs together. Otherwise the first sync of
    /// each log does that. Blocks.
    pub fn sync_directories_together(logs: &[Arc<Log>]) {
        let unsynced = Vec::from_iter(logs.iter().filter(|log| log.sync_state.has_unsynced_directory()));
        if let Some(shared) = unsynced.first().map(|log| &log.shared)
            && unsynced.len() >= shared.tuning.synced_together_min
            && shared.file_system.is_reliable()
            && shared.file_system.sync(&shared.disk)
        {
            for log in unsynced.iter().filter(|log| shared.file_system.contains(&log.directory())) {
                let _syncs = log.sync_state.lock();
                log.sync_state.take_unsynced_directory();
            }
        }
    }

    /// Whether its directory has a journal, so that acknowledgements can depend on its syncs.
    pub(crate) fn has_journal(&self) -> bool {
        self.shared.tuning.journal_file_bytes_max > 0
    }

    /// Whether so few bytes are not durable that writing them twice is cheaper than a sync of their own.
    pub fn has_little_to_sync(&self) -> bool {
        self.positions().log_end.bytes.saturating_sub(self.sync_state.journaled_bytes())
            < self.shared.tuning.journal_below_bytes
    }

    /// Begins to write journaled records to their place, so that the next sync of the segment is short. May block.
    pub fn write_back(&self) {
        self.segments.load().last().inspect(|active| active.write_back());
    }

    /// The active segment, if its new bytes are all that a sync would have to write. Needs the lock of syncs.
    pub(crate) fn only_unsynced_segment(&self) -> Option<Arc<Segment>> {
        let active = self.segments.load().last()?.clone();
        let is_all = self.synced() >= active.base_offset
            && self.sync_state.has_synced_names()
            && self.sync_state.unproven_bytes().is_none()
            && self.epochs.read().is_synced();
        is_all.then_some(active)
    }

    /// The end of the records that a sync of the file system will cover, and the time.
    fn begin_shared_sync(&self) -> Option<(Position, TimestampMs)> {
        let _syncs = self.sync_state.lock();
        self.prepare_sync().ok()?;
        let began = self.clock.steady();
        let end = self.positions().log_end;
        (!self.is_recovery_point_far(end) && self.shared.file_system.contains(&self.directory()))
            .then_some((end, began))
    }

    /// Records that a sync of the file system has covered the log up to `end`. Needs the lock of syncs.
    pub(super) fn complete_shared_sync(&self, end: Position, began: TimestampMs) -> Result<(), Error> {
        self.check_online()?;
        if end.bytes > 0 {
            // It is older than the records.
            self.sync_state.take_unsynced_directory();
        }
        let active = self.segments.load().last().expect("a log has an active segment").clone();
        if (active.base_offset..end.offset).contains(&self.synced()) {
            active.record_sync(active.end_below(end.bytes));
            self.sync_state.set_synced(end, began);
        }
        // Otherwise, this releases the files of closed segments.
        self.sync_to(end, began).inspect_err(|error| self.fail_sync(error))
    }
}

/// Runs work that ends with a sync for each item.
pub(crate) fn sync_each<I: Sync, T: Send>(items: &[I], sync: impl Fn(&I) -> T + Sync) -> Vec<T> {
    if items.len() <= ONE_BY_ONE_MAX {
        return items.iter().map(sync).collect();
    }
    in_parallel(
        PARALLEL,
        items.len(),
        |at| sync(&items[at]),
        |done| info!(done, total = items.len(), "syncing partitions"),
    )
}
