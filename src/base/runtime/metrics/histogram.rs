//! Latency histograms.
//!
//! Invariant: the width of a bucket is at most an eighth of its values, from a microsecond to an hour.

use super::Counter;
use std::time::Duration;

/// Buckets per power of two.
const STEPS: usize = 8;
/// Enough for 2³² µs.
const BUCKETS: usize = 30 * STEPS;

/// The bucket for a latency in microseconds. Below 16, each value has its own bucket.
#[inline]
fn bucket(microseconds: u64) -> usize {
    let shift = (60 - microseconds.max(STEPS as u64).leading_zeros()) as usize;
    (shift * STEPS + (microseconds >> shift) as usize).min(BUCKETS - 1)
}

/// The exclusive upper bound of a bucket in microseconds.
fn end(bucket: usize) -> u64 {
    match (bucket / STEPS).checked_sub(1) {
        None => bucket as u64 + 1,
        Some(shift) => ((bucket % STEPS + STEPS + 1) as u64) << shift,
    }
}

/// A histogram to which threads record latencies.
#[derive(Debug)]
pub struct Histogram([Counter; BUCKETS]);

impl Default for Histogram {
    fn default() -> Self {
        Histogram(std::array::from_fn(|_| Counter::default()))
    }
}

impl Histogram {
    /// Records `count` events with the same latency.
    #[inline]
    pub fn record(&self, time: Duration, count: u64) {
        let microseconds = time.as_secs().saturating_mul(1_000_000).saturating_add(u64::from(time.subsec_micros()));
        self.0[bucket(microseconds)].add(count);
    }
}

/// The sum of histograms at one moment, or the increase between two.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Distribution(Box<[u64]>);

impl Default for Distribution {
    fn default() -> Self {
        Distribution([0; BUCKETS].into())
    }
}

impl Distribution {
    /// Adds the current values of a histogram.
    pub fn add(&mut self, histogram: &Histogram) {
        self.0.iter_mut().zip(&histogram.0).for_each(|(sum, counter)| *sum += counter.get());
    }

    /// The increase since `earlier`.
    #[must_use]
    pub fn since(&self, earlier: &Distribution) -> Distribution {
        Distribution(self.0.iter().zip(&earlier.0).map(|(now, before)| now.saturating_sub(*before)).collect())
    }

    /// The number of events.
    pub fn count(&self) -> u64 {
        self.0.iter().sum()
    }

    /// The number of events that took at most `time`, to the nearest bucket.
    pub fn count_within(&self, time: Duration) -> u64 {
        let microseconds = u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        self.0.iter().enumerate().take_while(|(at, _)| end(*at) <= microseconds.saturating_add(1)).map(|(_, n)| n).sum()
    }

    /// The total time of all events, estimated from the middle of each bucket.
    pub fn sum(&self) -> Duration {
        let middle = |at: usize| (at.checked_sub(1).map_or(0, end) + end(at) - 1) / 2;
        let sum = self.0.iter().enumerate().map(|(at, count)| middle(at) * count).sum();
        Duration::from_micros(sum)
    }

    /// The latency that this share of events did not exceed; `None` if there are no events.
    pub fn quantile(&self, share: f64) -> Option<Duration> {
        let count = self.count();
        let wanted = ((count as f64 * share).ceil() as u64).clamp(1, count.max(1));
        let mut seen = 0;
        let at = self.0.iter().position(|count| {
            seen += count;
            seen >= wanted
        })?;
        Some(Duration::from_micros(end(at) - 1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buckets_are_contiguous_and_narrow() {
        let mut before = 0;
        for at in 0..BUCKETS {
            let (first, last) = (before, end(at) - 1);
            assert_eq!((bucket(first), bucket(last)), (at, at), "{first}..={last}");
            assert!((last - first) * STEPS as u64 <= first.max(1), "{first}..={last}");
            before = end(at);
        }
        assert!(before > 3_600_000_000);
        assert_eq!(bucket(u64::MAX), BUCKETS - 1);
    }

    #[test]
    fn quantiles_only_cover_events_since_the_earlier_distribution() {
        let histogram = Histogram::default();
        histogram.record(Duration::from_secs(5), 1000);
        let mut before = Distribution::default();
        before.add(&histogram);
        (1..=1000).for_each(|time| histogram.record(Duration::from_micros(time), 1));
        let mut now = Distribution::default();
        now.add(&histogram);
        let since = now.since(&before);
        let near =
            |time: Duration, wanted: u64| time.as_micros().abs_diff(wanted.into()) <= u128::from(wanted / STEPS as u64);
        assert_eq!(since.count(), 1000);
        assert!(near(since.quantile(0.5).unwrap(), 500) && near(since.quantile(0.99).unwrap(), 990));
        assert!(near(since.sum(), 500_500), "{:?}", since.sum());
        assert_eq!(since.count_within(Duration::from_micros(15)), 15);
        assert_eq!(since.count_within(Duration::from_secs(9)), 1000);
        assert_eq!(Distribution::default().quantile(0.5), None);
    }
}
