//! Reads the small files of many partitions at once. After a reboot, none is in the cache, and one thread would mostly wait for the disk.

use crate::runtime::logging::info;
use crate::runtime::{Parallel, in_parallel};
use crate::system;
use std::time::Duration;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(3);
const READS_AT_ONCE: usize = 16;
const PARTITIONS_PER_THREAD_MIN: usize = 500;
/// A thread opens a few files, and only an eighth of the descriptors is certain to be free.
pub(super) const DESCRIPTORS_PER_THREAD: usize = 32;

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
