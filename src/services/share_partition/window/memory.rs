//! The memory of waiting records, which all share partitions of a broker share.
//!
//! Invariant: a share partition may always take [`GUARANTEED_BYTES`], so that the backlog of one queue does not stop the others.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

const GUARANTEED_BYTES: usize = 128 << 10;

/// The memory that the waiting records of all share partitions take.
#[derive(Debug)]
pub struct WaitingMemory {
    used_bytes: AtomicUsize,
    bytes_max: usize,
}

/// The part of one share partition. It is returned on drop.
#[derive(Debug)]
pub(super) struct Reservation {
    memory: Arc<WaitingMemory>,
    bytes: usize,
}

#[cfg(test)]
impl Default for WaitingMemory {
    fn default() -> WaitingMemory {
        WaitingMemory::new(usize::MAX)
    }
}

impl WaitingMemory {
    pub(crate) fn new(bytes_max: usize) -> WaitingMemory {
        WaitingMemory { used_bytes: AtomicUsize::new(0), bytes_max }
    }

    pub(crate) fn used_bytes(&self) -> usize {
        self.used_bytes.load(Ordering::Relaxed)
    }
}

impl Reservation {
    pub(super) fn new(memory: Arc<WaitingMemory>) -> Reservation {
        Reservation { memory, bytes: 0 }
    }

    /// Records how much the share partition takes now.
    pub(super) fn resize(&mut self, bytes: usize) {
        if bytes > self.bytes {
            self.memory.used_bytes.fetch_add(bytes - self.bytes, Ordering::Relaxed);
        } else if bytes < self.bytes {
            self.memory.used_bytes.fetch_sub(self.bytes - bytes, Ordering::Relaxed);
        }
        self.bytes = bytes;
    }

    /// Whether the share partition may take more.
    pub(super) fn has_room(&self) -> bool {
        self.bytes < GUARANTEED_BYTES || self.memory.used_bytes() < self.memory.bytes_max
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.resize(0);
    }
}
