//! The parts of the broker that share partitions use.

use super::batch_cache::BatchCache;
use super::window::{Now, WaitingMemory};
use crate::client::Router;
use crate::coordinator::share::StateStore;
use crate::kraft::controller::Membership;
use crate::partition::PartitionManager;
use crate::runtime::{BlockingPermits, Clock};
use std::sync::Arc;
use tokio::time::Instant;

/// The parts of the broker that share partitions use.
pub(super) struct ShareContext {
    pub clock: Clock,
    pub partitions: Arc<PartitionManager>,
    pub membership: Arc<dyn Membership>,
    pub router: Router,
    pub states: StateStore,
    /// Permits to read from the disk on blocking threads.
    pub cold_reads: BlockingPermits,
    pub batches: BatchCache,
    pub waiting_memory: Arc<WaitingMemory>,
}

impl ShareContext {
    pub(super) fn now(&self) -> Now {
        Now { instant: Instant::now(), time: self.clock.now() }
    }
}
