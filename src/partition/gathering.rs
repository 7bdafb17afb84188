//! Delays a sync for a moment, until the producers that the last one has answered have sent their next requests.
//!
//! Without this, each request waits for the running sync and then for its own, so a producer gets half of what the disk allows.
//!
//! Invariants:
//! * a sync waits until as many requests are in flight as at the end of the last one, and at most half the time of a sync;
//! * a lone request never waits, and neither does one on a fast disk;
//! * requests that do not follow their responses make the wait useless. It is then tried ever more rarely.
//!
//! Source: PostgreSQL's `commit_delay`.

use parking_lot::{Condvar, Mutex};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// With shorter syncs, the wait gained nothing in measurements: clients need as long to send again.
const SYNC_TIME_MIN: Duration = Duration::from_millis(1);
/// A client that needs longer is limited by itself or by its network.
const WAIT_MAX: Duration = Duration::from_millis(25);
/// After waits in vain, up to this many syncs begin without one.
const SKIPS_MAX: u32 = 255;

/// Counts the requests that wait for the disk.
#[derive(Debug, Default)]
pub(crate) struct Gathering {
    state: Mutex<State>,
    gathered: Condvar,
}

/// Counts as a request that waits for the disk, until it is dropped.
#[derive(Debug)]
pub struct WaitingRequest(Arc<Gathering>);

#[derive(Debug, Default)]
struct State {
    in_flight: usize,
    /// How many requests the next sync waits for, and until when.
    expected: Option<(usize, Instant)>,
    /// How many syncs skip the wait after the next one in vain, and how many still do so.
    penalty: u32,
    skips: u32,
}

impl Gathering {
    pub(crate) fn add_request(self: &Arc<Self>) -> WaitingRequest {
        if self.state.lock().arrive() {
            self.gathered.notify_all();
        }
        WaitingRequest(self.clone())
    }

    /// To be called before a sync. Blocks.
    pub(crate) fn wait(&self) {
        let mut state = self.state.lock();
        let Some(expected @ (_, until)) = state.expected.filter(|(_, until)| *until > Instant::now()) else { return };
        self.gathered.wait_while_until(&mut state, |state| state.expected == Some(expected), until);
        if state.expected == Some(expected) {
            state.give_up();
        }
    }

    /// To be called after a sync, before its requests are answered.
    pub(crate) fn expect_return(&self, sync_time: Duration) {
        if sync_time >= SYNC_TIME_MIN {
            self.state.lock().expect_return(Instant::now() + (sync_time / 2).min(WAIT_MAX));
            self.gathered.notify_all();
        }
    }
}

impl Drop for WaitingRequest {
    fn drop(&mut self) {
        self.0.state.lock().in_flight -= 1;
    }
}

impl State {
    /// Returns whether this was the last request that was expected.
    fn arrive(&mut self) -> bool {
        self.in_flight += 1;
        let is_last = self.expected.take_if(|(count, _)| self.in_flight >= *count).is_some();
        self.penalty -= u32::from(is_last && self.penalty > 0);
        is_last
    }

    fn expect_return(&mut self, until: Instant) {
        self.expected = (self.in_flight > 1 && self.skips == 0).then_some((self.in_flight, until));
        self.skips = self.skips.saturating_sub(1);
    }

    fn give_up(&mut self) {
        self.expected = None;
        self.skips = self.penalty;
        self.penalty = (2 * self.penalty + 1).min(SKIPS_MAX);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sync_waits_for_as_many_requests_as_were_in_flight_but_not_for_a_lone_one() {
        for (in_flight, arrivals) in [(1, vec![false]), (3, vec![false, false, true, false])] {
            let mut state = State { in_flight, ..State::default() };
            state.expect_return(Instant::now());
            assert_eq!(state.expected.is_some(), in_flight > 1);
            state.in_flight = 0;
            assert_eq!(Vec::from_iter(arrivals.iter().map(|_| state.arrive())), arrivals);
            assert_eq!(state.expected, None);
        }
    }

    #[test]
    fn waits_in_vain_become_rare() {
        let mut state = State { in_flight: 5, ..State::default() };
        let waits = (0..1000).filter(|_| {
            state.expect_return(Instant::now());
            state.expected.is_some().then(|| state.give_up()).is_some()
        });
        assert_eq!(Vec::from_iter(waits), [0, 1, 3, 7, 15, 31, 63, 127, 255, 511, 767]);
    }
}
