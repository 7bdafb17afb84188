//! The fetches of followers as a whole, whichever partitions they name: which brokers send any, and how long they may wait.
//!
//! Invariants:
//! * only brokers of the cluster are recorded, so that a client cannot fill the table;
//! * a follower adds a partition to its fetch only after the previous response. So after an election here, fetches wait only briefly
//!   until the followers have had time to apply the same metadata.

use crate::types::BrokerId;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::sync::futures::Notified;
use tokio::time::Instant;

/// How long after an election the fetches of followers wait at most [`SHORT_WAIT`].
const AFTER_ELECTION: Duration = Duration::from_millis(500);
const SHORT_WAIT: Duration = Duration::from_millis(20);

/// The fetches that followers send to this broker.
#[derive(Debug, Default)]
pub struct FollowerFetches {
    state: Mutex<State>,
    elected: Notify,
}

#[derive(Debug, Default)]
struct State {
    /// The longest wait that each broker has asked for since the last [`take`](FollowerFetches::take).
    waits: BTreeMap<BrokerId, Option<Duration>>,
    elected_at: Option<Instant>,
    /// When each broker last continued a fetch session.
    continued_at: BTreeMap<BrokerId, Instant>,
}

impl FollowerFetches {
    /// Records a fetch that asks to wait for records this long. Returns how long it may wait.
    pub fn record(&self, follower: BrokerId, wait: Duration) -> Duration {
        let mut state = self.state.lock();
        if let Some(longest) = state.waits.get_mut(&follower) {
            *longest = (*longest).max(Some(wait));
        }
        state.elected_at.take_if(|at| at.elapsed() > AFTER_ELECTION);
        if state.elected_at.is_some() { wait.min(SHORT_WAIT) } else { wait }
    }

    /// Records that a registered broker continues a fetch session. That fetch stands for all partitions of the session.
    pub fn record_session(&self, follower: BrokerId) {
        self.state.lock().continued_at.insert(follower, Instant::now());
    }

    pub(super) fn session_continued_at(&self, follower: BrokerId) -> Option<Instant> {
        self.state.lock().continued_at.get(&follower).copied()
    }

    /// The brokers that have fetched since the last call, each with its longest wait. From now on, `brokers` are recorded.
    pub fn take(&self, brokers: impl Iterator<Item = BrokerId>) -> BTreeMap<BrokerId, Duration> {
        let next = brokers.map(|id| (id, None)).collect();
        let waits = std::mem::replace(&mut self.state.lock().waits, next);
        waits.into_iter().filter_map(|(id, wait)| Some((id, wait?))).collect()
    }

    /// Completes when this broker is elected for a partition with followers, at any time after this call.
    pub fn next_election(&self) -> Notified<'_> {
        self.elected.notified()
    }

    pub(crate) fn record_election(&self) {
        self.state.lock().elected_at = Some(Instant::now());
        self.elected.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;

    const WAIT: Duration = Duration::from_millis(500);

    #[test]
    fn only_the_brokers_of_the_cluster_are_recorded() {
        let fetches = FollowerFetches::default();
        let take = || fetches.take([BrokerId(2), BrokerId(3)].into_iter());
        take();
        for (follower, wait) in [(2, WAIT), (2, Duration::ZERO), (9, WAIT)] {
            fetches.record(BrokerId(follower), wait);
        }
        assert_eq!(take(), BTreeMap::from([(BrokerId(2), WAIT)]));
        assert_eq!(take(), BTreeMap::new());
    }

    #[tokio::test(start_paused = true)]
    async fn an_election_ends_the_waits_of_followers_and_shortens_the_next_ones() {
        let fetches = FollowerFetches::default();
        let election = fetches.next_election();
        assert_eq!(fetches.record(BrokerId(2), WAIT), WAIT);
        fetches.record_election();
        assert!(election.now_or_never().is_some());
        assert_eq!(fetches.record(BrokerId(2), WAIT), SHORT_WAIT);
        tokio::time::advance(AFTER_ELECTION + SHORT_WAIT).await;
        assert_eq!(fetches.record(BrokerId(2), WAIT), WAIT);
    }
}
