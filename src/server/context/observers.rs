//! The nodes that follow a controller's metadata log, for DescribeQuorum.
//!
//! Source: `LeaderState.ReplicaState`.

use crate::types::{BrokerId, Offset, TimestampMs};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use uuid::Uuid;

/// After this time without a fetch, a node is no longer an observer (`LeaderState.OBSERVER_SESSION_TIMEOUT_MS`).
const OBSERVER_EXPIRY_MS: i64 = 300_000;

/// The nodes that follow the metadata log.
#[derive(Debug, Default)]
pub(crate) struct Observers(Mutex<BTreeMap<(BrokerId, Uuid), Observer>>);

/// The progress of a node that fetches the log.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Observer {
    pub(crate) end: Offset,
    pub(crate) fetched_at: TimestampMs,
    /// When the node last had the whole log.
    pub(crate) caught_up_at: TimestampMs,
}

impl Observers {
    /// Records that a node has fetched the log up to `end`.
    pub(crate) fn update(&self, node: (BrokerId, Uuid), end: Offset, log_end: Offset, now: TimestampMs) {
        let mut known = self.0.lock();
        let observer = known.entry(node).or_insert(Observer { end, fetched_at: now, caught_up_at: TimestampMs(-1) });
        let caught_up_at = if end >= log_end { now } else { observer.caught_up_at };
        *observer = Observer { end, fetched_at: now, caught_up_at };
        known.retain(|_, observer| now.0 - observer.fetched_at.0 < OBSERVER_EXPIRY_MS);
    }

    /// The nodes that have fetched lately, by their id and that of their log directory.
    pub(crate) fn list(&self, now: TimestampMs) -> Vec<((BrokerId, Uuid), Observer)> {
        let known = self.0.lock();
        let current = known.iter().filter(|(_, observer)| now.0 - observer.fetched_at.0 < OBSERVER_EXPIRY_MS);
        current.map(|(node, observer)| (*node, *observer)).collect()
    }
}
