//! How long the syncs of a disk take.

use parking_lot::Mutex;
use std::time::Duration;
use tokio::time::Instant;

/// How long the durations count after the last awaited sync.
const VALID_FOR: Duration = Duration::from_secs(30);

/// The durations of recent syncs.
#[derive(Debug, Default)]
pub struct SyncTimes(Mutex<Recent>);

#[derive(Debug, Default)]
struct Recent {
    /// The oldest comes first.
    awaited: [Duration; 3],
    ended_at: Option<Instant>,
    probes: [Duration; 2],
    awaited_total: SyncTotal,
    background_total: SyncTotal,
}

/// Syncs since the start.
#[derive(Clone, Copy, Debug, Default)]
pub struct SyncTotal {
    /// Their number.
    pub count: u64,
    /// The sum of their durations.
    pub time: Duration,
}

impl SyncTotal {
    fn add(&mut self, time: Duration) {
        self.count += 1;
        self.time += time;
    }
}

impl SyncTimes {
    /// Longer syncs are a fault: producers with a short timeout begin to send their records again.
    pub const FAULTY: Duration = Duration::from_millis(500);

    /// How long requests have lately waited for a sync. It is a median, so one late sync does not count.
    pub fn awaited(&self) -> Duration {
        let recent = self.0.lock();
        let mut sorted = recent.awaited;
        sorted.sort_unstable();
        if recent.ended_at.is_some_and(|at| at.elapsed() < VALID_FOR) { sorted[1] } else { Duration::ZERO }
    }

    /// Whether a request has waited for a sync in the last second.
    pub fn is_awaited(&self) -> bool {
        self.0.lock().ended_at.is_some_and(|at| at.elapsed() < Duration::from_secs(1))
    }

    pub(super) fn record_awaited(&self, began: Instant) {
        let now = Instant::now();
        let mut recent = self.0.lock();
        recent.awaited = [recent.awaited[1], recent.awaited[2], now - began];
        recent.ended_at = Some(now);
        recent.awaited_total.add(now - began);
    }

    pub(super) fn record_background(&self, began: Instant) {
        self.0.lock().background_total.add(began.elapsed());
    }

    /// The syncs that requests have waited for, and the others.
    pub fn totals(&self) -> [SyncTotal; 2] {
        let recent = self.0.lock();
        [recent.awaited_total, recent.background_total]
    }

    /// The shorter of the last two probes, so one late sync does not count.
    pub(super) fn probed(&self) -> Duration {
        let [older, newer] = self.0.lock().probes;
        older.min(newer)
    }

    pub(super) fn record_probe(&self, began: Instant) {
        let mut recent = self.0.lock();
        recent.probes = [recent.probes[1], began.elapsed()];
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::advance;

    #[tokio::test(start_paused = true)]
    async fn two_slow_syncs_of_three_count_until_they_are_old() {
        let times = SyncTimes::default();
        for (milliseconds, expected) in [(900, 0), (1, 1), (700, 700), (2, 2), (800, 700)] {
            let began = Instant::now();
            advance(Duration::from_millis(milliseconds)).await;
            times.record_awaited(began);
            assert_eq!(times.awaited(), Duration::from_millis(expected));
        }
        advance(VALID_FOR).await;
        assert_eq!(times.awaited(), Duration::ZERO);
    }
}
