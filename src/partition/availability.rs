//! What a replica depends on besides its log and its metadata. `role` and `full_disk` act on it.

use crate::peers::Proof;
use crate::runtime::{Clock, Disk};
use crate::storage::DiskReserve;
use crate::types::LeaderEpoch;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI32, Ordering};
use tokio::sync::Notify;

/// The state that all partitions of a broker share.
#[derive(Debug, Default)]
pub(super) struct Availability {
    pub(super) disk: Disk,
    pub(super) reserve: Option<Arc<DiskReserve>>,
    pub(super) is_full: AtomicBool,
    /// The broker has started with stored metadata, which no controller has confirmed yet.
    pub(super) is_unconfirmed: AtomicBool,
    pub(super) proof: Arc<Proof>,
    /// Notifies, repeatedly, while a partition lacks proof.
    pub(super) proof_ended: Notify,
}

/// A leader epoch, or none, that any thread can read and set.
#[derive(Debug)]
pub(super) struct AtomicEpoch(AtomicI32);

impl Availability {
    pub(super) fn new(disk: Disk, reserve: Arc<DiskReserve>, clock: Clock) -> Availability {
        Availability { disk, reserve: Some(reserve), proof: Arc::new(Proof::new(clock)), ..Availability::default() }
    }
}

impl Default for AtomicEpoch {
    fn default() -> AtomicEpoch {
        AtomicEpoch(AtomicI32::new(LeaderEpoch::NONE.0))
    }
}

impl AtomicEpoch {
    pub(super) fn get(&self) -> LeaderEpoch {
        LeaderEpoch(self.0.load(Ordering::Relaxed))
    }

    /// Returns the previous value.
    pub(super) fn set(&self, epoch: LeaderEpoch) -> LeaderEpoch {
        LeaderEpoch(self.0.swap(epoch.0, Ordering::Relaxed))
    }
}
