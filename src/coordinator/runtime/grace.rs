//! Time for requests that could not be read while the process was paused.
//!
//! A paused process misses heartbeats that were sent in time. Until its grace period ends, groups do not remove members whose sessions
//! have ended.
//!
//! Invariant: even a broker with constant pauses eventually removes members.

use klamm_base::runtime::grace;
use std::time::Duration;
use tokio::time::Instant;

/// The grace period after the last pause.
#[derive(Debug)]
pub struct GracePeriod {
    began: Instant,
    ends_at: Instant,
}

impl GracePeriod {
    /// A grace period that has ended.
    pub fn ended(now: Instant) -> GracePeriod {
        GracePeriod { began: now, ends_at: now }
    }

    /// Begins a grace period after a pause of the process, which has just ended. `pause` is its length. Returns false if the pause
    /// directly follows another grace period and was not longer than that.
    pub fn begin(&mut self, pause: Duration, now: Instant) -> bool {
        let is_during_grace = now - pause <= self.ends_at;
        if is_during_grace && pause <= self.ends_at - self.began {
            return false;
        }
        *self = GracePeriod { began: now, ends_at: now + grace(pause) };
        true
    }

    /// When the grace period ends; `None` if it is over.
    pub(crate) fn ends_after(&self, now: Instant) -> Option<Instant> {
        Some(self.ends_at).filter(|at| *at > now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn a_pause_is_followed_by_a_grace_period_of_its_length() {
        let now = Instant::now();
        let mut period = GracePeriod::ended(now);
        assert!(period.begin(5 * SECOND, now + 60 * SECOND));
        assert_eq!(period.ends_after(now + 64 * SECOND), Some(now + 65 * SECOND));
        assert_eq!(period.ends_after(now + 65 * SECOND), None);
        assert!(period.begin(6 * SECOND, now + 70 * SECOND), "a longer pause interrupted it");
        assert!(period.begin(2 * SECOND, now + 90 * SECOND), "a pause after the grace period begins another one");
    }

    #[test]
    fn a_broker_that_is_always_late_has_no_endless_grace_period() {
        let mut now = Instant::now();
        let mut period = GracePeriod::ended(now - SECOND);
        now += 10 * SECOND;
        assert!(period.begin(2 * SECOND, now));
        let ends_at = period.ends_after(now).unwrap();
        assert!(!period.begin(2 * SECOND, ends_at + 2 * SECOND));
        assert_eq!(period.ends_after(ends_at + 2 * SECOND), None);
    }
}
