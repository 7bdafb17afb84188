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

/// The limit of a data directory, and its growth since the last measurement.
#[derive(Debug)]
pub struct SizeLimit {
    max_size: Option<MaxSize>,
    max_bytes: AtomicU64,
    grown_bytes: AtomicU64,
    /// Retention is woken when the directory has grown by this much.
    room_bytes: AtomicU64,
    is_refusing: AtomicBool,
    retention_due: Notify,
}

impl SizeLimit {
    pub(crate) fn new(max_size: Option<MaxSize>) -> SizeLimit {
        SizeLimit {
            max_size,
            max_bytes: AtomicU64::new(u64::MAX),
            grown_bytes: AtomicU64::new(0),
            room_bytes: AtomicU64::new(u64::MAX),
            is_refusing: AtomicBool::new(false),
            retention_due: Notify::new(),
        }
    }

    /// The limit in bytes, if there is one.
    pub fn max_bytes(&self) -> Option<u64> {
        Some(self.max_bytes.load(Ordering::Relaxed)).filter(|bytes| *bytes < u64::MAX)
    }

    pub(crate) fn is_set(&self) -> bool {
        self.max_size.is_some()
    }

    /// Lets a percentage follow a volume that has grown.
    pub(crate) fn set_file_system(&self, total_bytes: u64) {
        self.max_bytes.store(self.max_size.map_or(u64::MAX, |size| size.bytes(total_bytes)), Ordering::Relaxed);
    }

    /// The size at which the next segment of a log with `log_bytes` is rolled.
    pub(crate) fn roll_bytes(&self, log_bytes: u64) -> u64 {
        let roll_bytes = |max_bytes: u64| (log_bytes.min(max_bytes) / SEGMENTS_PER_LOG).max(max_bytes / SEGMENTS_MAX);
        self.max_bytes().map_or(u64::MAX, |max_bytes| roll_bytes(max_bytes).max(SEGMENT_BYTES_MIN))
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

    /// To be called before a measurement. Retention is not woken again before [`allow_growth`](SizeLimit::allow_growth).
    pub(crate) fn begin_measurement(&self) {
        self.room_bytes.store(u64::MAX, Ordering::Relaxed);
        self.grown_bytes.store(0, Ordering::Relaxed);
    }

    /// Wakes retention when the directory has grown by `bytes` since the last measurement began.
    pub fn allow_growth(&self, bytes: u64) {
        self.room_bytes.store(bytes, Ordering::Relaxed);
        self.record_growth(0);
    }

    /// Whether the disk counts as full, because too much of the limit is taken by what may not be removed.
    pub fn is_refusing(&self) -> bool {
        self.is_refusing.load(Ordering::Relaxed)
    }

    pub fn set_refusing(&self, is_refusing: bool) {
        self.is_refusing.store(is_refusing, Ordering::Relaxed);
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
