//! Chooses the partitions of a session that an incremental fetch reads, so that its cost follows what has changed.
//!
//! A partition is due until a read finds it idle, and again when it marks itself or a request names or moves it. All partitions are due when
//! the [`Conditions`] change. Each second, a fixed number of them is also due in turn, which finds what changes with time alone.
//!
//! * While a follower is outside a partition's ISR, all its fetches read that partition, because only a read lets it
//!   join.
//! * The high watermark also waits for a follower that is about to join the ISR, and could stay stuck if that follower
//!   stalls. So while a partition has uncommitted records and a replica outside its ISR, every follower's fetch reads
//!   the partition and recomputes the high watermark.

use crate::metadata::Acls;
use crate::partition::{Bound, Fetcher, SessionWait};
use crate::types::{BrokerEpoch, Offset};
use std::net::SocketAddr;
use std::sync::Weak;
use std::time::Duration;
use tokio::time::Instant;

const SWEEP_INTERVAL: Duration = Duration::from_secs(1);
const SWEPT_AT_ONCE: usize = 100;
/// A partition can be due for three reasons at once, and a list grows by doubling.
const POSITIONS_PER_PARTITION_MAX: usize = 8;

/// Everything besides a partition and the client's position that the result of a read depends on.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Conditions {
    /// The connection, and with it the user and the listener.
    pub(crate) peer: SocketAddr,
    pub(crate) version: i16,
    pub(crate) bound: Bound,
    pub(crate) follower: Option<Fetcher>,
    /// The epoch with which the follower is registered.
    pub(crate) registration: Option<BrokerEpoch>,
    pub(crate) rack: Option<Box<str>>,
    pub(crate) acls: Option<AclsVersion>,
    /// The position of the metadata, if the client may be sent to another broker.
    pub(crate) metadata: Option<Offset>,
    /// Whether reads fail because the disk is stuck, or because a test has injected an error.
    pub(crate) is_failing: bool,
}

/// The ACLs of an image, compared by identity. It does not keep them in memory.
#[derive(Clone, Debug)]
pub(crate) struct AclsVersion(pub(crate) Weak<Acls>);

impl PartialEq for AclsVersion {
    fn eq(&self, other: &AclsVersion) -> bool {
        self.0.ptr_eq(&other.0)
    }
}

/// The partitions of a session that the next round reads.
#[derive(Debug, Default)]
pub(crate) struct Due {
    pub(crate) wait: SessionWait,
    /// Their positions in the session. During a round, each occurs once, in the order of the response.
    pub(crate) positions: Vec<usize>,
    /// The conditions of the last round, and the time of the last sweep.
    last: Option<(Conditions, Instant)>,
    /// The position at which the next sweep begins.
    sweep_from: usize,
}

impl Due {
    /// Makes all `count` partitions due if the conditions have changed, and otherwise the next ones if it is time for a sweep.
    pub(crate) fn add_unmarked(&mut self, conditions: Conditions, count: usize) {
        let now = Instant::now();
        match &mut self.last {
            Some((before, swept_at)) if *before == conditions => {
                if count > 0 && now.duration_since(*swept_at) >= SWEEP_INTERVAL {
                    let swept = self.sweep_from..self.sweep_from + count.min(SWEPT_AT_ONCE);
                    (self.sweep_from, *swept_at) = (swept.end % count, now);
                    self.positions.extend(swept.map(|at| at % count));
                }
            }
            _ => {
                self.positions.clear();
                self.positions.extend(0..count);
                self.last = Some((conditions, now));
            }
        }
    }

    /// Begins a round that needs `bytes`, in a session of `count` partitions: adds those that have marked themselves, and lets the order
    /// begin at `start`. After a removal, a position may be beyond the end, or belong to another partition, which is then read needlessly.
    pub(crate) fn begin_round(&mut self, bytes: u32, start: usize, count: usize) {
        self.positions.extend_from_slice(self.wait.begin_round(bytes));
        self.positions.retain(|at| *at < count);
        self.positions.sort_unstable_by_key(|at| (*at < start, *at));
        self.positions.dedup();
    }

    /// Frees memory that a session of `count` partitions cannot need. A request may name a partition any number of times.
    pub(crate) fn remove_repetitions(&mut self, count: usize) {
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

    fn conditions() -> Conditions {
        Conditions {
            peer: ([127, 0, 0, 1], 1).into(),
            version: 12,
            bound: Bound::LogEnd,
            follower: None,
            registration: None,
            rack: None,
            acls: None,
            metadata: None,
            is_failing: false,
        }
    }

    fn take_due(due: &mut Due, conditions: Conditions) -> Vec<usize> {
        due.add_unmarked(conditions, 150);
        std::mem::take(&mut due.positions)
    }

    #[tokio::test(start_paused = true)]
    async fn all_partitions_are_due_with_new_conditions_and_a_hundred_each_second() {
        let mut due = Due::default();
        assert_eq!(take_due(&mut due, conditions()), Vec::from_iter(0..150));
        for expected in [Vec::from_iter(0..100), (100..150).chain(0..50).collect()] {
            tokio::time::advance(Duration::from_millis(999)).await;
            assert!(take_due(&mut due, conditions()).is_empty());
            tokio::time::advance(Duration::from_millis(1)).await;
            assert_eq!(take_due(&mut due, conditions()), expected);
        }
        assert_eq!(take_due(&mut due, Conditions { is_failing: true, ..conditions() }).len(), 150);
    }
}
