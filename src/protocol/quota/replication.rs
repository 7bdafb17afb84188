//! Replication traffic, and its rate on throttled partitions.
//!
//! Source: `ReplicationQuotaManager`.

use super::Windows;
use super::rate::Rate;
use crate::types::TimestampMs;
use parking_lot::Mutex;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// The replication traffic of a broker.
#[derive(Debug)]
pub struct ReplicationTraffic {
    /// Bytes sent to followers.
    pub sent: Traffic,
    /// Bytes fetched from leaders.
    pub copied: Traffic,
}

/// Replication traffic in one direction.
#[derive(Debug)]
pub struct Traffic {
    all: AtomicU64,
    throttled: Mutex<Rate>,
}

impl ReplicationTraffic {
    /// Creates empty counters. The rate of throttled traffic is measured over `windows`.
    pub fn new(windows: Windows) -> ReplicationTraffic {
        let nothing =
            || Traffic { all: AtomicU64::default(), throttled: Mutex::new(Rate::new(windows, TimestampMs(0))) };
        ReplicationTraffic { sent: nothing(), copied: nothing() }
    }
}

impl Traffic {
    /// Counts bytes, whether throttled or not.
    pub fn count(&self, bytes: u64) {
        self.all.fetch_add(bytes, Relaxed);
    }

    /// The total number of bytes since startup.
    pub fn bytes(&self) -> u64 {
        self.all.load(Relaxed)
    }

    /// Records bytes of throttled partitions.
    pub fn record(&self, bytes: u64, now: TimestampMs) {
        // Byte counts are far below 2^53, so the cast is exact.
        self.throttled.lock().record(bytes as f64, now);
    }

    /// Whether throttled traffic exceeds `rate_max` bytes per second.
    pub fn exceeds(&self, rate_max: u64, now: TimestampMs) -> bool {
        self.throttled.lock().since_oldest(now) > rate_max as f64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn excess_traffic_is_delayed_until_its_rate_is_within_the_limit() {
        let traffic = ReplicationTraffic::new(Windows::default()).sent;
        let exceeds = |at| traffic.exceeds(1000, TimestampMs(at));
        assert!(!exceeds(50_000));
        traffic.record(1000, TimestampMs(50_000));
        assert!(!exceeds(50_000));
        traffic.record(2000, TimestampMs(50_100));
        assert!(exceeds(50_100) && exceeds(52_900));
        assert!(!exceeds(53_000));
        // Traffic before all windows no longer counts.
        traffic.record(1_000_000, TimestampMs(53_000));
        assert!(exceeds(63_900) && !exceeds(64_100));
    }
}
