//! How many requests this broker sends to its store, for the estimate of the cost.

use crate::remote::Store;
use std::collections::VecDeque;
use tokio::time::Instant;

/// Merges and checks of manifests repeat within so many intervals.
const INTERVALS: usize = 60;
const MONTH_SECONDS: f64 = 30.0 * 24.0 * 3600.0;

/// The counts of writes and reads at the beginnings of the last intervals. The requests of a start are not among them.
#[derive(Default)]
pub(super) struct Rates {
    interval: Option<i64>,
    samples: VecDeque<(Instant, [u64; 2])>,
}

impl Rates {
    pub(super) fn sample(&mut self, interval: i64, store: &Store) {
        if self.interval.replace(interval).is_some_and(|before| before != interval) {
            self.samples.push_front((Instant::now(), [store.writes.get(), store.reads.get()]));
            self.samples.truncate(INTERVALS + 1);
        }
    }

    /// The writes and the reads of a month; `None` before a whole interval has passed.
    pub(super) fn monthly(&self) -> Option<[u64; 2]> {
        let ((end, last), (start, first)) = self.samples.front().zip(self.samples.back())?;
        let months = (*end - *start).as_secs_f64() / MONTH_SECONDS;
        (end > start).then(|| [0, 1].map(|at| ((last[at] - first[at]) as f64 / months) as u64))
    }
}
