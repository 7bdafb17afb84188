//! The controllers of another cluster with the same ID that this node has met.
//!
//! A node that is configured to found a cluster founds a second one if it loses its disk and no other controller responds.
//!
//! Invariant: neither cluster stops the other. The later one may have been founded on purpose, and may have the records that matter.

use crate::runtime::logging::error;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// Addresses come from messages, so their number needs a limit.
const ADDRESSES_MAX: usize = 16;
/// A controller is reported until this many timeouts of the quorum have passed without a message.
const TIMEOUTS_REPORTED: u32 = 5;

pub(in crate::quorum) struct Namesakes {
    timeout: Duration,
    /// The time of the last message, by address.
    met_at: Mutex<BTreeMap<String, Instant>>,
}

impl Namesakes {
    pub(in crate::quorum) fn new(timeout: Duration) -> Namesakes {
        Namesakes { timeout, met_at: Mutex::default() }
    }

    /// Records a message from or to such a controller, and logs the first one.
    pub(in crate::quorum) fn record(&self, address: &str) {
        let mut met_at = self.met_at.lock();
        met_at.retain(|_, time| self.is_reported(*time));
        let has_room = met_at.len() < ADDRESSES_MAX || met_at.contains_key(address);
        if has_room && met_at.insert(address.to_owned(), Instant::now()).is_none() {
            error!(
                peer = address,
                "another controller belongs to a second cluster with the same ID. The two exchange no metadata, but clients may write to \
                 either. Run `klamm cluster health`"
            );
        }
    }

    /// Whether such a controller was at this address a moment ago.
    pub(in crate::quorum) fn was_just_at(&self, address: &str) -> bool {
        self.met_at.lock().get(address).is_some_and(|time| time.elapsed() < self.timeout)
    }

    pub(in crate::quorum) fn addresses(&self) -> Vec<String> {
        let met_at = self.met_at.lock();
        met_at.iter().filter(|(_, time)| self.is_reported(**time)).map(|(address, _)| address.clone()).collect()
    }

    fn is_reported(&self, time: Instant) -> bool {
        time.elapsed() < self.timeout * TIMEOUTS_REPORTED
    }
}
