//! Whether a transactional producer still uses its connection.
//!
//! TCP can deliver a request minutes after the client has closed the connection and repeated the request on another one. Before version 5,
//! EndTxn does not say which transaction it ends. So one that may be older than the open transaction is held: if it is late, the end of the
//! connection follows within a round trip. A retriable error would break KafkaJS and kafka-go, which never repeat EndTxn.

use crate::runtime::sleep_until;
use parking_lot::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::Instant;

const HOLD_TIME: Duration = Duration::from_millis(250);

/// What is known about the producer of a connection.
#[derive(Debug)]
pub struct Presence {
    seen_at: Mutex<Instant>,
    is_in_doubt: AtomicBool,
}

impl Presence {
    /// For a connection that has just been accepted.
    pub(crate) fn new() -> Presence {
        Presence { seen_at: Mutex::new(Instant::now()), is_in_doubt: AtomicBool::new(false) }
    }

    /// The earliest time at which the producer can have sent its next EndTxn.
    pub(super) fn seen_at(&self) -> Instant {
        *self.seen_at.lock()
    }

    /// Records an event for which a producer waits before it sends EndTxn.
    pub(super) fn renew(&self) {
        *self.seen_at.lock() = Instant::now();
    }

    /// Holds the current request. The connection cancels it if the client has closed its side by then.
    pub(super) async fn confirm(&self) {
        self.is_in_doubt.store(true, Ordering::Relaxed);
        sleep_until(Instant::now() + HOLD_TIME).await;
        // After a short pause of the process, the runtime reports expired timers first. It polls the sockets before this one expires.
        sleep_until(Instant::now() + Duration::from_millis(1)).await;
        self.is_in_doubt.store(false, Ordering::Relaxed);
        self.renew();
    }

    /// Whether a request is being held.
    pub(crate) fn is_in_doubt(&self) -> bool {
        self.is_in_doubt.load(Ordering::Relaxed)
    }
}
