//! Thresholds that were measured, and that tests and benchmarks change.

use crate::config::{BrokerConfig, MaxSize, SyncMode};
use crate::system::descriptor_limit;

/// Thresholds of the storage layer. The defaults were measured.
#[derive(Clone, Copy, Debug)]
pub struct Tuning {
    /// Appends of fewer bytes are stored through the memory map. Measured on two processors: 150 bytes take 0.1 µs through the
    /// map and 0.4 to 1.2 µs with `pwritev`, which wins above 2 to 4 KiB on one processor and above 8 to 16 KiB on the other.
    pub map_below_bytes: u64,
    /// A quiet segment is mapped once it has this many bytes: there are many small topics, and the number of maps is limited. The
    /// extra page cache is bounded by the preallocation, which at most doubles the file.
    pub map_from_bytes: u64,
    /// The map is used once a log gets this many small appends between two syncs. A store may make a sync write a page of 2 MiB,
    /// and one burst may do so twice. For 160 appends, that is less than 32 KiB each.
    pub map_from_appends: u32,
    /// A large write is padded with zeros up to a multiple of this size, at most 64 KiB. Measured with ext4's large folios:
    /// appends of 16 KiB cost 0.39 CPU-s/GB instead of 0.65, those of 64 KiB 0.27 instead of 0.39. Padding to 256 KiB gains no more.
    pub fill_bytes: u64,
    /// Reads of fewer bytes are returned in memory, from the map or copied; larger ones are sent with `sendfile`. Measured: 8 KiB
    /// are cheaper to copy, 64 KiB are cheaper to send.
    pub copy_below_bytes: u64,
    /// The number of closed segments that are kept open, with two file descriptors each.
    pub open_segments_max: usize,
    /// The number of active or unsynced segments that are kept open, with one file descriptor each. By default, these take half of the
    /// process's descriptors, and closed segments at most a quarter.
    pub own_files_max: usize,
    /// The number of reads that may refer to a file until they are sent. Further ones are copied.
    pub slices_max: usize,
    /// The number of segments that the cleaner merges into one, which it must open together.
    pub merged_segments_max: usize,
    /// The recovery point moves after this many bytes were synced above it. This bounds what a start after a crash reads of each
    /// partition: a tenth of a second on a slow disk. Moving the recovery point writes a thousandth of these bytes.
    pub recovery_bytes_max: u64,
    /// At least this many logs share one sync of the file system after a crash, and when their recovery points move. It also waits for
    /// the data of other programs.
    pub synced_together_min: usize,
    /// The size up to which each of the journal's two files grows. With 0, there is no journal.
    pub journal_file_bytes_max: u64,
    /// A log with this many new bytes is synced in place, so that they are written only once.
    pub journal_below_bytes: u64,
    /// Whether each commit marker was written after the records of its transaction were on this disk. A follower copies both at once.
    pub syncs_before_commits: bool,
    /// Whether segments are preallocated. Without preallocation there is no memory map.
    pub allocation: Allocation,
    /// Disk space that records of users leave free.
    pub reserve_bytes: u64,
    /// The most that the directory may take.
    pub max_size: Option<MaxSize>,
}

/// Whether the file of the active segment is longer than its contents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Allocation {
    /// Blocks are allocated ahead of the log end.
    Ahead,
    /// The file grows with each write.
    Never,
}

impl Tuning {
    /// The defaults, with the settings of a broker.
    pub fn for_broker(config: &BrokerConfig) -> Tuning {
        let journal_file_bytes_max = match config.storage.sync {
            SyncMode::Acks => 64 << 20,
            SyncMode::Background => 0,
        };
        let syncs_before_commits = config.storage.sync == SyncMode::Acks && config.cluster.is_none();
        Tuning {
            journal_file_bytes_max,
            syncs_before_commits,
            reserve_bytes: config.storage.reserve_bytes,
            max_size: config.storage.max_size,
            ..Tuning::default()
        }
    }

    /// Lets the two files of the journal take at most a sixteenth of a directory with this limit.
    pub(crate) fn within(self, max_bytes: Option<u64>) -> Tuning {
        let allowed = max_bytes.map_or(u64::MAX, |bytes| (bytes / 32).next_multiple_of(1 << 20));
        Tuning { journal_file_bytes_max: self.journal_file_bytes_max.min(allowed), ..self }
    }
}

impl Default for Tuning {
    fn default() -> Self {
        let descriptors = descriptor_limit();
        Tuning {
            map_below_bytes: 2 << 10,
            map_from_bytes: 64 << 10,
            map_from_appends: 160,
            fill_bytes: 64 << 10,
            copy_below_bytes: 16 << 10,
            open_segments_max: (descriptors / 8).min(1024),
            own_files_max: descriptors / 2,
            slices_max: descriptors / 32,
            merged_segments_max: (descriptors / 64).max(2),
            recovery_bytes_max: 64 << 20,
            synced_together_min: 500,
            journal_file_bytes_max: 0,
            journal_below_bytes: 128 << 10,
            syncs_before_commits: false,
            allocation: Allocation::Ahead,
            reserve_bytes: 0,
            max_size: None,
        }
    }
}
