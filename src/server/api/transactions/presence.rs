//! When a transactional producer was last known to use its connection.
//!
//! TCP can deliver a request minutes after the client has abandoned the connection and repeated the request on another one. Before version 5,
//! EndTxn does not say which transaction it ends. So the coordinator accepts it only if it was sent after the open transaction began.

use parking_lot::Mutex;
use tokio::time::Instant;

/// The last events on a connection for which a producer waits before it sends EndTxn.
#[derive(Debug)]
pub struct Presence(Mutex<Times>);

#[derive(Debug)]
struct Times {
    /// When the connection was accepted, or has last added partitions to a transaction.
    used: Instant,
    /// When an EndTxn was last refused because it may have been late.
    refused: Option<Instant>,
}

impl Presence {
    /// For a connection that has just been accepted.
    pub(in crate::server) fn new() -> Presence {
        Presence(Mutex::new(Times { used: Instant::now(), refused: None }))
    }

    pub(super) fn record_addition(&self) {
        self.0.lock().used = Instant::now();
    }

    pub(super) fn record_refusal(&self) {
        self.0.lock().refused = Some(Instant::now());
    }

    /// The earliest time at which the producer can have sent an EndTxn. One that arrived before a refusal is not a reaction to it.
    pub(super) fn sent_after(&self, received_at: Instant) -> Instant {
        let times = self.0.lock();
        times.refused.filter(|refused| *refused <= received_at).map_or(times.used, |refused| refused.max(times.used))
    }
}
