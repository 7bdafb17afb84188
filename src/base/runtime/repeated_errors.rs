//! Suppresses repeated log lines about the same problem.

use std::collections::HashMap;
use std::time::Duration;
use tokio::time::Instant;

/// Clients can cause any number of different errors.
const ERRORS_MAX: usize = 1000;

/// The errors that were logged since the last success. By default, each is logged only once.
#[derive(Debug)]
pub struct RepeatedErrors {
    interval: Duration,
    logged_at: HashMap<String, Instant>,
}

impl Default for RepeatedErrors {
    fn default() -> RepeatedErrors {
        RepeatedErrors::every(Duration::MAX)
    }
}

impl RepeatedErrors {
    /// Lets an error be logged again after `interval`.
    pub fn every(interval: Duration) -> RepeatedErrors {
        RepeatedErrors { interval, logged_at: HashMap::new() }
    }

    /// Whether to log this error now. If so, it counts as logged.
    pub fn is_new(&mut self, error: &impl ToString) -> bool {
        let (error, now) = (error.to_string(), Instant::now());
        let is_recent = |at: &Instant| now - *at < self.interval;
        if self.logged_at.get(&error).is_some_and(is_recent) {
            return false;
        }
        if self.logged_at.len() >= ERRORS_MAX {
            self.logged_at.retain(|_, at| is_recent(at));
        }
        if self.logged_at.len() >= ERRORS_MAX {
            self.logged_at.clear();
        }
        self.logged_at.insert(error, now);
        true
    }

    /// Like [`is_new`](Self::is_new), for a caller whose errors all count as the same one.
    pub fn is_due(&mut self) -> bool {
        self.is_new(&"")
    }

    /// Whether an error was logged since the last success.
    pub fn has_logged(&self) -> bool {
        !self.logged_at.is_empty()
    }

    /// Records a success, after which all errors are new again.
    pub fn end(&mut self) {
        self.logged_at.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_error_is_new_again_after_its_interval_or_a_success() {
        let mut once = RepeatedErrors::default();
        let mut hourly = RepeatedErrors::every(Duration::from_hours(1));
        assert_eq!(["a", "b", "a"].map(|error| once.is_new(&error)), [true, true, false]);
        for (minutes, is_due) in [(0, true), (59, false), (1, true), (59, false)] {
            tokio::time::advance(Duration::from_mins(minutes)).await;
            assert_eq!((hourly.is_due(), once.is_new(&"a")), (is_due, false));
        }
        once.end();
        assert!(!once.has_logged() && once.is_new(&"a") && once.has_logged());
    }

    #[test]
    fn different_errors_take_limited_memory() {
        let mut errors = RepeatedErrors::default();
        assert!((0..3 * ERRORS_MAX).all(|error| errors.is_new(&error) && errors.logged_at.len() <= ERRORS_MAX));
    }
}
