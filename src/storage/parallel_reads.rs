//! Reads or syncs the small files of many partitions at once. One thread would mostly wait for the disk: after a reboot, none of these
//! files is in the cache.

use crate::runtime::logging::info;
use crate::runtime::{Parallel, in_parallel};
use crate::system;
use std::time::Duration;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(3);
const READS_AT_ONCE: usize = 16;
const PARTITIONS_PER_THREAD_MIN: usize = 500;
/// A thread opens a few files, and only an eighth of the descriptors is certain to be free.
const DESCRIPTORS_PER_THREAD: usize = 32;
/// For more partitions than this, one sync after the other is too slow. Measured with 2,000 logs: each takes 6 ms.
pub(super) const SYNC_ONE_BY_ONE_MAX: usize = 8;
/// The disk flushes its cache once for all syncs that wait for it.
const SYNCS_AT_ONCE: usize = 64;

/// How many threads should read the directories of so many partitions.
pub fn reading_threads(partitions: usize) -> usize {
    match partitions / PARTITIONS_PER_THREAD_MIN {
        0 | 1 => 1,
        wanted => wanted.min(system::descriptor_limit() / DESCRIPTORS_PER_THREAD).clamp(1, READS_AT_ONCE),
    }
}

/// The results have the order of the `partitions`.
pub(super) fn read_each<P: Sync, T: Send>(partitions: &[P], read: impl Fn(&P) -> T + Sync) -> Vec<T> {
    let threads = reading_threads(partitions.len());
    if threads == 1 {
        return partitions.iter().map(read).collect();
    }
    in_parallel(
        Parallel { threads, report_interval: PROGRESS_INTERVAL },
        partitions.len(),
        |at| read(&partitions[at]),
        |done| info!(done, total = partitions.len(), "reading the directories of partitions"),
    )
}

/// Runs a step that can wait for a sync. The results have the order of the `partitions`; `report` gets the progress of a long run.
pub(super) fn change_each<P: Sync, T: Send>(
    partitions: &[P],
    step: impl Fn(&P) -> T + Sync,
    report: impl Fn(usize) + Sync,
) -> Vec<T> {
    let threads_max = (system::descriptor_limit() / DESCRIPTORS_PER_THREAD).clamp(1, SYNCS_AT_ONCE);
    let threads = if partitions.len() > SYNC_ONE_BY_ONE_MAX { threads_max } else { 1 };
    let parallel = Parallel { threads, report_interval: PROGRESS_INTERVAL };
    in_parallel(parallel, partitions.len(), |at| step(&partitions[at]), report)
}
