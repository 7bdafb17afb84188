//! Detects a slow disk, so that appends do not block worker threads.
//!
//! Appends are fast while the page cache accepts writes, and slow while the kernel delays writers (dirty throttling).
//!
//! Invariants:
//! * appends run on worker threads until two runs within a second took [`SLOW`] or longer. A single slow run may be due to the
//!   scheduler;
//! * they then run on a few blocking threads, until no run was slow for a second. Worker threads stay free for other connections;
//! * while appends are fast, the check costs one atomic load, and a run is measured with two clock readings.

use crate::runtime::BlockingPermits;
use crate::runtime::logging::info;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// A run of appends is slow from this time on. The kernel delays writers by 10 to 200 ms; on a busy machine, the scheduler delays
/// a thread by 3 to 10 ms.
const SLOW: Duration = Duration::from_millis(20);
/// How long a slow run counts.
const WINDOW: Duration = Duration::from_secs(1);
/// How many runs may append on blocking threads at a time.
const BLOCKING_RUNS_MAX: usize = 4;

/// Whether appends are slow.
#[derive(Debug)]
pub struct AppendSpeed {
    began: Instant,
    /// When the last slow run ended, in milliseconds since `began`; 0 if there was none.
    last_slow: AtomicU64,
    /// The end of the time in which appends run on blocking threads, in the same unit; 0 outside of it.
    slow_until: AtomicU64,
    permits: BlockingPermits,
}

impl AppendSpeed {
    pub(crate) fn new() -> AppendSpeed {
        let (last_slow, slow_until) = (AtomicU64::new(0), AtomicU64::new(0));
        AppendSpeed { began: Instant::now(), last_slow, slow_until, permits: BlockingPermits::new(BLOCKING_RUNS_MAX) }
    }

    /// The permits to append on blocking threads.
    pub fn permits(&self) -> &BlockingPermits {
        &self.permits
    }

    /// Whether appends must run on blocking threads.
    pub fn is_slow(&self) -> bool {
        let until = self.slow_until.load(Ordering::Relaxed);
        if until == 0 {
            return false;
        }
        if self.milliseconds(Instant::now()) < until {
            return true;
        }
        if self.slow_until.compare_exchange(until, 0, Ordering::Relaxed, Ordering::Relaxed).is_ok() {
            info!("appends are fast again, and run on worker threads");
        }
        false
    }

    /// Records the duration of a run of appends.
    #[inline(always)]
    pub(crate) fn record(&self, since: Instant, until: Instant) {
        if until - since < SLOW {
            return;
        }
        let now = self.milliseconds(until).max(1);
        let before = self.last_slow.swap(now, Ordering::Relaxed);
        let window = WINDOW.as_millis() as u64;
        if before > 0
            && now.saturating_sub(before) <= window
            && self.slow_until.swap(now + window, Ordering::Relaxed) == 0
        {
            info!(
                milliseconds = (until - since).as_millis(),
                "disk is slow: appends run on blocking threads until they are fast again"
            );
        }
    }

    fn milliseconds(&self, at: Instant) -> u64 {
        u64::try_from(at.saturating_duration_since(self.began).as_millis()).unwrap_or(u64::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_slow_runs_within_a_second_move_appends_to_blocking_threads() {
        let speed = AppendSpeed::new();
        let now = Instant::now();
        speed.record(now, now + SLOW - Duration::from_micros(1));
        speed.record(now, now + SLOW);
        assert!(!speed.is_slow(), "a single slow run may be due to the scheduler");
        speed.record(now, now + SLOW + WINDOW + Duration::from_millis(2));
        assert!(!speed.is_slow(), "the last slow run was too long ago");
        speed.record(now, now + SLOW + WINDOW + Duration::from_millis(3));
        assert!(speed.is_slow());
    }

    #[test]
    fn appends_return_to_worker_threads_after_a_second_without_a_slow_run() {
        let speed = AppendSpeed::new();
        let long_ago = Instant::now() - Duration::from_millis(1);
        let speed = AppendSpeed { began: long_ago - 10 * WINDOW, ..speed };
        for _ in 0..2 {
            speed.record(long_ago - WINDOW - SLOW, long_ago - WINDOW);
        }
        assert!(!speed.is_slow(), "no run was slow for a second");
        assert_eq!(speed.slow_until.load(Ordering::Relaxed), 0);
    }
}
