//! Chooses the partitions of a session that an incremental fetch reads, so that its cost follows what has changed.
//!
//! A partition is due until a read finds it idle, and again when it marks itself or a request names or moves it. All partitions are due when
//! the [`Conditions`] change, and once in a while: that keeps a follower caught up on its idle partitions, and finds what changes with
//! time alone.

use crate::partition::{Bound, Fetcher, SessionWait};
use crate::types::Offset;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::time::Instant;

const FULL_PASS_INTERVAL: Duration = Duration::from_secs(1);
/// How often a follower's session is read in full within `replica.lag.time.max.ms`, at least. The follower counts as caught up on an idle
/// partition only as of the last read.
const FULL_PASSES_PER_LAG: u32 = 10;
/// A partition can be due for three reasons at once, and a list grows by doubling.
const POSITIONS_PER_PARTITION_MAX: usize = 8;

/// Everything besides a partition and the client's position that the result of a read depends on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::server) struct Conditions {
    /// The connection, and with it the user and the listener.
    pub(in crate::server) peer: SocketAddr,
    pub(in crate::server) version: i16,
    pub(in crate::server) bound: Bound,
    pub(in crate::server) follower: Option<Fetcher>,
    /// `replica.lag.time.max.ms`, for a follower.
    pub(in crate::server) lag_max: Option<Duration>,
    pub(in crate::server) rack: Option<Box<str>>,
    /// The position of the metadata, if its ACLs or brokers matter.
    pub(in crate::server) metadata: Option<Offset>,
    /// Whether reads fail because the disk is stuck, or because a test has injected an error.
    pub(in crate::server) is_failing: bool,
}

impl Conditions {
    fn full_pass_interval(&self) -> Duration {
        self.lag_max.map_or(FULL_PASS_INTERVAL, |lag_max| FULL_PASS_INTERVAL.min(lag_max / FULL_PASSES_PER_LAG))
    }
}

/// The partitions of a session that the next round reads.
#[derive(Debug, Default)]
pub(in crate::server) struct Due {
    pub(in crate::server) wait: SessionWait,
    /// Their positions in the session. During a round, each occurs once, in the order of the response.
    pub(in crate::server) positions: Vec<usize>,
    last_full_pass: Option<(Conditions, Instant)>,
}

impl Due {
    /// Makes all `count` partitions due, if the conditions have changed or it is time.
    pub(in crate::server) fn add_all_if_needed(&mut self, conditions: Conditions, count: usize) {
        let now = Instant::now();
        let is_recent = |(before, at): &(Conditions, Instant)| {
            *before == conditions && now.duration_since(*at) < conditions.full_pass_interval()
        };
        if !self.last_full_pass.as_ref().is_some_and(is_recent) {
            self.positions.clear();
            self.positions.extend(0..count);
            self.last_full_pass = Some((conditions, now));
        }
    }

    /// Begins a round that needs `bytes`, in a session of `count` partitions: adds those that have marked themselves, and lets the order
    /// begin at `start`. After a removal, a position may be beyond the end, or belong to another partition, which is then read needlessly.
    pub(in crate::server) fn begin_round(&mut self, bytes: u32, start: usize, count: usize) {
        self.positions.extend_from_slice(self.wait.begin_round(bytes));
        self.positions.retain(|at| *at < count);
        self.positions.sort_unstable_by_key(|at| (*at < start, *at));
        self.positions.dedup();
    }

    /// Frees memory that a session of `count` partitions cannot need. A request may name a partition any number of times.
    pub(in crate::server) fn remove_repetitions(&mut self, count: usize) {
        if self.positions.capacity() > POSITIONS_PER_PARTITION_MAX * count {
            self.positions.sort_unstable();
            self.positions.dedup();
            self.positions.shrink_to_fit();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn conditions(lag_max: Option<Duration>) -> Conditions {
        Conditions {
            peer: ([127, 0, 0, 1], 1).into(),
            version: 12,
            bound: Bound::LogEnd,
            follower: None,
            lag_max,
            rack: None,
            metadata: None,
            is_failing: false,
        }
    }

    fn is_full_pass(due: &mut Due, conditions: &Conditions) -> bool {
        due.add_all_if_needed(conditions.clone(), 3);
        std::mem::take(&mut due.positions) == [0, 1, 2]
    }

    #[tokio::test(start_paused = true)]
    async fn all_partitions_are_due_each_second_and_long_before_a_follower_would_lag() {
        for (lag_max, interval) in [(None, 1000), (Some(30_000), 1000), (Some(500), 50)] {
            let conditions = conditions(lag_max.map(Duration::from_millis));
            let mut due = Due::default();
            assert!(is_full_pass(&mut due, &conditions));
            tokio::time::advance(Duration::from_millis(interval - 1)).await;
            assert!(!is_full_pass(&mut due, &conditions));
            tokio::time::advance(Duration::from_millis(1)).await;
            assert!(is_full_pass(&mut due, &conditions));
            assert!(is_full_pass(&mut due, &Conditions { metadata: Some(Offset(1)), ..conditions }));
        }
    }
}
