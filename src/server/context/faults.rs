//! Errors and delays that can be injected to test clients.
//!
//! Invariants:
//! * a fault applies to the next request of its API from any client, and only to that one; several faults of one API apply in order;
//! * a request that fails this way changes nothing: it is handled like one of an unauthorized client, with another error code;
//! * without faults, a request costs one atomic load.

use crate::wire::{ApiKey, ErrorCode};
use parking_lot::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

/// What happens to the next request of an API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// It fails with this error and changes nothing.
    Refuse(ErrorCode),
    /// It is handled after a delay.
    Delay(Duration),
    /// The connection is closed, and the request is not handled.
    Disconnect,
}

/// The faults that have not occurred yet.
#[derive(Debug, Default)]
pub struct Faults {
    count: AtomicUsize,
    waiting: Mutex<Vec<(ApiKey, Fault)>>,
}

impl Faults {
    /// Adds a fault for the next request of an API.
    pub fn inject(&self, api: ApiKey, fault: Fault) {
        let mut waiting = self.waiting.lock();
        waiting.push((api, fault));
        self.count.store(waiting.len(), Relaxed);
    }

    /// Removes all faults.
    pub fn clear(&self) {
        let mut waiting = self.waiting.lock();
        waiting.clear();
        self.count.store(0, Relaxed);
    }

    /// Whether there are faults for any API.
    #[inline]
    pub fn are_any(&self) -> bool {
        self.count.load(Relaxed) > 0
    }

    /// Removes and returns the next fault of an API.
    pub fn take(&self, api: ApiKey) -> Option<Fault> {
        let mut waiting = self.waiting.lock();
        let at = waiting.iter().position(|(wanted, _)| *wanted == api)?;
        let (_, fault) = waiting.remove(at);
        self.count.store(waiting.len(), Relaxed);
        Some(fault)
    }
}
