//! Collects the brokers' times from their heartbeats, and returns those of other nodes. Each broker compares them itself.

use crate::metadata::ClusterImage;
use crate::runtime::Clock;
use crate::types::{BrokerId, TimestampMs};
use std::collections::BTreeMap;

const NODES_MIN: usize = 3;
/// So many clocks outvote several wrong ones.
const RETURNED_MAX: usize = 8;

pub(super) struct Clocks {
    local: BrokerId,
    /// The offset of each broker's time from this node's steady clock.
    ahead_ms: BTreeMap<BrokerId, i64>,
}

impl Clocks {
    pub(super) fn new(local: BrokerId) -> Clocks {
        Clocks { local, ahead_ms: BTreeMap::new() }
    }

    /// `None` if the cluster is too small for a majority.
    pub(super) fn exchange(
        &mut self,
        image: &ClusterImage,
        clock: &Clock,
        (sender, time): (BrokerId, TimestampMs),
    ) -> Option<Vec<(BrokerId, TimestampMs)>> {
        let separate = image.controllers.keys().filter(|id| !image.brokers.contains_key(id));
        if image.brokers.len() + separate.count() < NODES_MIN {
            return None;
        }
        let steady = clock.steady().0;
        self.ahead_ms.insert(sender, time.0.saturating_sub(steady));
        let runs = |id: &BrokerId| *id != self.local && image.brokers.get(id).is_some_and(|broker| !broker.fenced);
        let brokers = self.ahead_ms.iter().filter(|(id, _)| runs(id));
        let brokers = brokers.map(|(id, ahead_ms)| (*id, TimestampMs(steady.saturating_add(*ahead_ms))));
        let all = [(self.local, clock.own_time())].into_iter().chain(brokers);
        Some(all.filter(|(id, _)| *id != sender).take(RETURNED_MAX).collect())
    }
}
