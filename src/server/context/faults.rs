//! Errors and delays that can be injected to test clients.
//!
//! Invariants:
//! * a request gets the oldest fault that matches it, and no other;
//! * a request that is refused changes nothing: it is handled like one of an unauthorized client, with another error code;
//! * without faults, a request costs one atomic load.

use super::fault_rule::FaultRule;
use parking_lot::Mutex;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};

/// The faults that have not occurred yet, or last.
#[derive(Debug, Default)]
pub struct Faults {
    queue: OnceLock<Arc<Queue>>,
    is_shared: AtomicBool,
}

#[derive(Debug, Default)]
struct Queue {
    count: AtomicUsize,
    rules: Mutex<Vec<FaultRule>>,
}

impl Faults {
    /// Lets a new node use the faults of its cluster for tests.
    pub fn share(&self, of_cluster: &Faults) {
        self.is_shared.store(self.queue.set(of_cluster.queue().clone()).is_ok(), Relaxed);
    }

    /// Whether this is a node of a cluster for tests.
    pub fn is_shared(&self) -> bool {
        self.is_shared.load(Relaxed)
    }

    /// Adds a fault.
    pub fn inject(&self, rule: FaultRule) {
        self.change(|rules| rules.push(rule));
    }

    /// Removes all faults.
    pub fn clear(&self) {
        self.change(Vec::clear);
    }

    /// Whether there are faults for any API.
    #[inline]
    pub fn are_any(&self) -> bool {
        self.queue.get().is_some_and(|queue| queue.count.load(Relaxed) > 0)
    }

    /// Returns the first fault that matches, and removes it unless it lasts.
    pub fn take(&self, matches: impl Fn(&FaultRule) -> bool) -> Option<FaultRule> {
        self.change(|rules| {
            let at = rules.iter().position(matches)?;
            Some(if rules[at].is_lasting { rules[at].clone() } else { rules.remove(at) })
        })
    }

    fn change<T>(&self, change: impl FnOnce(&mut Vec<FaultRule>) -> T) -> T {
        let mut rules = self.queue().rules.lock();
        let result = change(&mut rules);
        self.queue().count.store(rules.len(), Relaxed);
        result
    }

    fn queue(&self) -> &Arc<Queue> {
        self.queue.get_or_init(Arc::default)
    }
}
