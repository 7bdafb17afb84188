//! A rate over a sliding time range, measured like Kafka's `Rate` and `SampledStat`.
//!
//! Invariants:
//! * there is at most one sample more than there are windows: the oldest overlaps the start of the range;
//! * a clock that is set back expires no samples. If it is set back by more than all windows, all samples are dropped.

use super::{Counter, Windows};
use crate::types::TimestampMs;
use std::collections::VecDeque;
use std::time::Duration;

#[derive(Debug)]
pub(super) struct Rate {
    windows: Windows,
    /// Ordered by start time. Never empty.
    samples: VecDeque<Sample>,
}

#[derive(Clone, Copy, Debug)]
struct Sample {
    start_ms: i64,
    last_event_ms: i64,
    sum: f64,
}

impl Sample {
    fn new(now: i64) -> Sample {
        Sample { start_ms: now, last_event_ms: now, sum: 0.0 }
    }
}

fn length_ms(windows: Windows) -> i64 {
    i64::try_from(windows.length.as_millis()).unwrap_or(i64::MAX).max(1)
}

impl Rate {
    pub(super) fn new(windows: Windows, now: TimestampMs) -> Rate {
        Rate { windows, samples: VecDeque::from([Sample::new(now.0)]) }
    }

    pub(super) fn record(&mut self, amount: f64, now: TimestampMs) {
        if self.is_over(now) {
            self.samples = VecDeque::from([Sample::new(now.0)]);
        }
        let last = self.samples.back_mut().expect("there is always a sample");
        if now.0.saturating_sub(last.start_ms) >= length_ms(self.windows) {
            if self.samples.len() > self.windows.count as usize {
                self.samples.pop_front();
            }
            self.samples.push_back(Sample::new(now.0));
        }
        let last = self.samples.back_mut().expect("there is always a sample");
        last.sum += amount;
        last.last_event_ms = last.last_event_ms.max(now.0);
    }

    /// The time after which the rate falls to `limit` (Kafka's `QuotaUtils.throttleTime`); `None` if it is not exceeded.
    pub(super) fn throttle_time(&mut self, limit: f64, now: TimestampMs) -> Option<Duration> {
        let window_ms = self.window_ms(now) as f64;
        let sum: f64 = self.samples.iter().map(|sample| sample.sum).sum();
        let rate = sum / (window_ms / 1000.0);
        if rate <= limit {
            return None;
        }
        let pause_ms = ((rate - limit) / limit * window_ms).round();
        // Casts of floats saturate. The response can express at most `i32::MAX` milliseconds.
        let pause_ms = (pause_ms as u64).min(i32::MAX as u64);
        (pause_ms > 0).then(|| Duration::from_millis(pause_ms))
    }

    /// The rate per second since the oldest sample, measured over at least one window (Kafka's `SimpleRate`).
    pub(super) fn since_oldest(&mut self, now: TimestampMs) -> f64 {
        self.drop_expired(now);
        let elapsed = now.0.saturating_sub(self.samples[0].start_ms).max(length_ms(self.windows));
        let sum: f64 = self.samples.iter().map(|sample| sample.sum).sum();
        sum / (elapsed as f64 / 1000.0)
    }

    /// The time that the samples cover: all complete windows, and the elapsed part of the current one.
    fn window_ms(&mut self, now: TimestampMs) -> i64 {
        self.drop_expired(now);
        let (length, count) = (length_ms(self.windows), i64::from(self.windows.count));
        let elapsed = now.0.saturating_sub(self.samples[0].start_ms).max(0);
        let missing = (count - 1 - elapsed / length).max(0);
        elapsed.saturating_add(missing.saturating_mul(length)).max(1)
    }

    /// Drops expired samples.
    fn drop_expired(&mut self, now: TimestampMs) {
        let expired = length_ms(self.windows).saturating_mul(i64::from(self.windows.count));
        self.samples.retain(|sample| now.0.saturating_sub(sample.last_event_ms).saturating_abs() < expired);
        if self.samples.is_empty() {
            self.samples.push_back(Sample::new(now.0));
        }
    }
}

impl Counter for Rate {
    fn last_event_ms(&self) -> i64 {
        self.samples.back().expect("there is always a sample").last_event_ms
    }

    fn is_over(&self, now: TimestampMs) -> bool {
        let expired = length_ms(self.windows).saturating_mul(i64::from(self.windows.count));
        // After the clock was set back, a sample may be in the future. Without `abs` it would only expire when the clock has caught up.
        now.0.saturating_sub(self.last_event_ms()).saturating_abs() >= expired
    }
}
