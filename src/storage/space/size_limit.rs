//! What appends need to know of `max_size`: when to roll, when to wake retention, and whether to refuse records. The decisions are made in
//! `partition`, from a [measurement](crate::usage) of the directory.

use crate::config::MaxSize;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use tokio::sync::Notify;

/// A log has at least so many segments, so that the oldest one is a small part of it.
const SEGMENTS_PER_LOG: u64 = 8;
/// The smallest segments are this part of the limit, which bounds their number.
const SEGMENTS_MAX: u64 = 2048;
const SEGMENT_BYTES_MIN: u64 = 64 << 10;
/// With many partitions, segments are smaller still, so that an even share of the limit has several of them.
const SEGMENTS_PER_SHARE: u64 = 4;
/// Below this, the indexes and the snapshot would be larger than their segment.
const SHARED_SEGMENT_BYTES_MIN: u64 = 16 << 10;
const SMALL_FILES_BYTES: u64 = 4 * 4096;
/// At most this part of a segment is allocated ahead.
const AHEAD_PART_MAX: u64 = 8;

/// Which records the limit refuses. Markers and internal topics always continue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Refused {
    #[default]
    Nothing,
    /// Followers still take what their leaders have accepted. The marker that makes those records removable comes after them.
    FromProducers,
    /// The disk counts as full.
    All,
}

/// The limit of a data directory, and its growth since the last measurement.
#[derive(Debug)]
pub struct SizeLimit {
    max_size: Option<MaxSize>,
    /// `max_size`, or less if the disk has no room for it.
    limit_bytes: AtomicU64,
    partition_count: AtomicU64,
    grown_bytes: AtomicU64,
    /// Retention is woken when the directory has grown by this much.
    room_bytes: AtomicU64,
    /// It is also woken when an append leaves less than this free, because other programs write too.
    free_bytes_min: AtomicU64,
    refuses_producers: AtomicBool,
    refuses_all: AtomicBool,
    retention_due: Notify,
}

impl SizeLimit {
    pub(crate) fn new(max_size: Option<MaxSize>) -> SizeLimit {
        SizeLimit {
            max_size,
            limit_bytes: AtomicU64::new(u64::MAX),
            partition_count: AtomicU64::new(1),
            grown_bytes: AtomicU64::new(0),
            room_bytes: AtomicU64::new(u64::MAX),
            free_bytes_min: AtomicU64::new(0),
            refuses_producers: AtomicBool::new(false),
            refuses_all: AtomicBool::new(false),
            retention_due: Notify::new(),
        }
    }

    /// The limit that applies, if there is one.
    pub fn limit_bytes(&self) -> Option<u64> {
        Some(self.limit_bytes.load(Ordering::Relaxed)).filter(|bytes| *bytes < u64::MAX)
    }

    pub fn set_limit_bytes(&self, bytes: u64) {
        self.limit_bytes.store(bytes, Ordering::Relaxed);
    }

    pub fn is_set(&self) -> bool {
        self.max_size.is_some()
    }

    /// `max_size` on a file system of this size. A percentage follows a volume that has grown.
    pub(crate) fn max_bytes(&self, total_bytes: u64) -> Option<u64> {
        self.max_size.map(|size| size.bytes(total_bytes)).filter(|bytes| *bytes < u64::MAX)
    }

    /// Sets the number of partitions that share the limit. It applies to each log from its next segment on.
    pub fn set_partition_count(&self, count: usize) {
        self.partition_count.store(count.max(1) as u64, Ordering::Relaxed);
    }

    /// The size at which the next segment of a log with `log_bytes` is rolled.
    pub fn roll_bytes(&self, log_bytes: u64) -> u64 {
        let Some(limit) = self.limit_bytes() else { return u64::MAX };
        let of_share = limit / self.partition_count.load(Ordering::Relaxed) / SEGMENTS_PER_SHARE;
        let least = (limit / SEGMENTS_MAX).max(SEGMENT_BYTES_MIN).min(of_share.max(SHARED_SEGMENT_BYTES_MIN));
        (log_bytes.min(limit) / SEGMENTS_PER_LOG).max(least)
    }

    /// How much may be allocated ahead in a segment that is rolled at `segment_bytes`.
    pub(crate) fn ahead_bytes_max(&self, segment_bytes: u64) -> u64 {
        if self.is_set() { segment_bytes / AHEAD_PART_MAX } else { u64::MAX }
    }

    /// Counts space that a log has taken.
    pub(crate) fn record_growth(&self, bytes: u64) {
        if self.is_set() {
            let grown = self.grown_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes;
            if grown >= self.room_bytes.load(Ordering::Relaxed) {
                self.wake_retention();
            }
        }
    }

    /// Counts the indexes and the snapshot of a segment, or the directory of a log with its files. Each takes at least a block.
    pub(crate) fn record_small_files(&self) {
        self.record_growth(SMALL_FILES_BYTES);
    }

    /// Notes the free space that an allocation has left beyond the reserve.
    pub(crate) fn record_free(&self, bytes: u64) {
        if bytes < self.free_bytes_min.load(Ordering::Relaxed) {
            self.wake_retention();
        }
    }

    /// What logs have taken since the last measurement began.
    pub fn grown_bytes(&self) -> u64 {
        self.grown_bytes.load(Ordering::Relaxed)
    }

    /// To be called before a measurement. Retention is not woken again before [`allow_growth`](SizeLimit::allow_growth).
    pub(crate) fn begin_measurement(&self) {
        self.room_bytes.store(u64::MAX, Ordering::Relaxed);
        self.free_bytes_min.store(0, Ordering::Relaxed);
        self.grown_bytes.store(0, Ordering::Relaxed);
    }

    /// Wakes retention when the directory has grown by `bytes` since the last measurement began, or leaves less than `free_bytes_min`.
    pub fn allow_growth(&self, bytes: u64, free_bytes_min: u64) {
        self.room_bytes.store(bytes, Ordering::Relaxed);
        self.free_bytes_min.store(free_bytes_min, Ordering::Relaxed);
        self.record_growth(0);
    }

    /// Whether leaders accept no records, because too much of the limit is taken by what may not be removed.
    #[inline]
    pub fn refuses_producers(&self) -> bool {
        self.refuses_producers.load(Ordering::Relaxed)
    }

    /// Whether followers accept none either.
    pub fn refuses_all(&self) -> bool {
        self.refuses_all.load(Ordering::Relaxed)
    }

    pub fn set_refused(&self, refused: Refused) {
        self.refuses_producers.store(refused != Refused::Nothing, Ordering::Relaxed);
        self.refuses_all.store(refused == Refused::All, Ordering::Relaxed);
    }

    /// Asks for a round of retention before its next check.
    pub fn wake_retention(&self) {
        self.retention_due.notify_one();
    }

    /// Waits for that. Only one task may wait.
    pub async fn retention_due(&self) {
        self.retention_due.notified().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn segments_grow_with_their_log_and_shrink_with_the_number_of_partitions() {
        let roll_kib = |limit_mib: u64, partitions, log_mib: u64| {
            let limit = SizeLimit::new(Some(MaxSize::Bytes(limit_mib << 20)));
            limit.set_limit_bytes(limit_mib << 20);
            limit.set_partition_count(partitions);
            limit.roll_bytes(log_mib << 20) >> 10
        };
        assert_eq!([1, 500, 2000, 20_000].map(|partitions| roll_kib(256, partitions, 0)), [128, 128, 32, 16]);
        assert_eq!([1, 20_000].map(|partitions| roll_kib(256, partitions, 80)), [10 << 10; 2]);
        assert_eq!(roll_kib(32, 10, 0), 64);
        assert_eq!(SizeLimit::new(None).roll_bytes(0), u64::MAX);
    }
}
