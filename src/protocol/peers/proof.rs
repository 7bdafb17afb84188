//! A broker's proof that nobody has replaced it. `kraft::liveness` renews it, and the role of each partition depends on it.
//!
//! Invariant: a proof ends by the clock, without the help of a task. So it also ends while the process is paused.

use crate::runtime::Clock;
use crate::types::{BrokerId, TimestampMs};
use arc_swap::ArcSwap;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

/// The ends of a broker's leases, in [steady](Clock::steady) time.
#[derive(Debug)]
pub struct Proof {
    clock: Clock,
    from_controllers: AtomicI64,
    from_brokers: ArcSwap<BTreeMap<BrokerId, TimestampMs>>,
}

impl Proof {
    /// Stands for the lease of nodes that grant none, and therefore must not be waited for.
    pub const NOT_NEEDED: TimestampMs = TimestampMs(i64::MAX);

    /// Covers everything until the first [`set`](Proof::set).
    pub fn new(clock: Clock) -> Proof {
        Proof { clock, from_controllers: AtomicI64::new(Proof::NOT_NEEDED.0), from_brokers: ArcSwap::default() }
    }

    /// The time on the clock by which leases end.
    pub fn now(&self) -> TimestampMs {
        self.clock.steady()
    }

    /// Sets the ends of the leases from a majority of the controllers, and from each other broker.
    pub fn set(&self, from_controllers: TimestampMs, from_brokers: BTreeMap<BrokerId, TimestampMs>) {
        self.from_brokers.store(Arc::new(from_brokers));
        self.from_controllers.store(from_controllers.0, Ordering::Release);
    }

    /// Whether it covers all partitions.
    #[inline]
    pub fn is_complete(&self) -> bool {
        let end = TimestampMs(self.from_controllers.load(Ordering::Acquire));
        end == Proof::NOT_NEEDED || self.now() < end
    }

    /// Whether it covers a partition that only these brokers could take over.
    #[inline]
    pub fn covers(&self, mut successors: impl Iterator<Item = BrokerId>) -> bool {
        self.is_complete() || {
            let ends = self.from_brokers.load();
            let now = self.now();
            successors.all(|broker| ends.get(&broker).is_some_and(|end| now < *end))
        }
    }

    /// Whether there are other brokers, and the leases of all of them and of the controllers have ended.
    pub fn is_isolated(&self) -> bool {
        !self.is_complete() && self.from_brokers.load().values().max().is_some_and(|end| *end <= self.now())
    }
}

impl Default for Proof {
    fn default() -> Proof {
        Proof::new(Clock::system())
    }
}
