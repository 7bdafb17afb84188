//! State that the partitions of this broker share to maintain their ISRs: which followers may join, the partitions whose ISR may have to
//! change, how often ISRs have changed, and which brokers share this machine.

use super::follower_fetches::FollowerFetches;
use super::follower_state::Fetcher;
use super::machine::Machine;
use crate::peers::LinkFaults;
use crate::runtime::metrics::Counter;
use crate::types::{BrokerEpoch, BrokerId};
use arc_swap::{ArcSwap, ArcSwapOption};
use indexmap::IndexMap;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;

/// The partitions whose ISR may have to change, each at most once.
#[derive(Debug)]
pub(crate) struct IsrQueue<P> {
    /// By their addresses, in the order of their arrival.
    waiting: Mutex<IndexMap<usize, Arc<P>>>,
    added: Notify,
    criteria: ArcSwap<IsrCriteria>,
    pub(super) link_faults: ArcSwap<LinkFaults>,
    /// As of the image that is being applied, or was applied last.
    pub(crate) machine: ArcSwapOption<Machine>,
    pub(crate) fetches: FollowerFetches,
    pub(crate) changes: IsrChanges,
}

/// Which followers may be in the ISR.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct IsrCriteria {
    /// How long a follower may lack records of the leader (`replica.lag.time.max.ms`).
    pub lag_max: Duration,
    /// The brokers that are neither fenced nor shutting down, with the epochs of their registrations.
    pub eligible: BTreeMap<BrokerId, BrokerEpoch>,
}

/// How many ISR changes were proposed to the controllers since the start, by their result.
#[derive(Debug, Default)]
pub struct IsrChanges {
    /// A replica left the ISR.
    pub shrinks: Counter,
    /// A replica joined the ISR.
    pub expands: Counter,
    /// The controllers returned an error or did not respond.
    pub failures: Counter,
    /// A failed link made a broker leave ISRs. Counts once for all partitions.
    pub link_failovers: Counter,
}

impl IsrCriteria {
    /// Whether the controllers will let a follower join the ISR (`Partition.isReplicaIsrEligible`).
    pub(crate) fn is_eligible(&self, follower: Fetcher) -> bool {
        let registered = self.eligible.get(&follower.id);
        registered.is_some_and(|registered| follower.epoch.is_none_or(|epoch| epoch == *registered))
    }
}

impl<P> Default for IsrQueue<P> {
    fn default() -> Self {
        IsrQueue {
            waiting: Mutex::default(),
            added: Notify::new(),
            criteria: ArcSwap::default(),
            link_faults: ArcSwap::default(),
            machine: ArcSwapOption::empty(),
            fetches: FollowerFetches::default(),
            changes: IsrChanges::default(),
        }
    }
}

impl<P> IsrQueue<P> {
    /// Adds a partition, unless it is queued already.
    pub(crate) fn push(&self, partition: &Arc<P>) {
        self.waiting.lock().entry(Arc::as_ptr(partition).addr()).or_insert_with(|| partition.clone());
        self.added.notify_one();
    }

    /// Removes and returns all partitions; waits until there is one.
    pub(crate) async fn take(&self) -> Vec<Arc<P>> {
        loop {
            let taken = std::mem::take(&mut *self.waiting.lock());
            if !taken.is_empty() {
                return taken.into_values().collect();
            }
            self.added.notified().await;
        }
    }

    pub(crate) fn set_criteria(&self, criteria: IsrCriteria) {
        self.criteria.store(Arc::new(criteria));
    }

    pub(crate) fn criteria(&self) -> arc_swap::Guard<Arc<IsrCriteria>> {
        self.criteria.load()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// With a search for each push, this takes minutes.
    #[tokio::test]
    async fn many_partitions_are_queued_once_each_in_linear_time() {
        let (queue, began) = (IsrQueue::default(), std::time::Instant::now());
        let partitions: Vec<_> = (0..100_000).map(Arc::new).collect();
        partitions.iter().chain(&partitions).for_each(|partition| queue.push(partition));
        assert!(queue.take().await == partitions);
        assert!(began.elapsed() < Duration::from_secs(20));
    }
}
