//! The leases that a broker holds, and what their grantors have reported about other brokers. Pure.
//!
//! Invariant: only voters with the same list of voters count together. A change of the list needs a majority of the old one, so a former
//! majority cannot grant anything afterwards.

use super::grants::FormerLeader;
use super::messages::LeaseResponse;
use crate::liveness::timings::{LEASE_MARGIN, LEASE_TIME};
use crate::types::{BrokerId, TimestampMs};
use std::collections::BTreeMap;

/// The end of a lease that was never granted.
const NEVER: TimestampMs = TimestampMs(i64::MIN);

/// The state of a holder.
pub(super) struct Held {
    nodes: BTreeMap<BrokerId, FromNode>,
    majority_end: TimestampMs,
}

struct FromNode {
    end: TimestampMs,
    /// The end of its lease as one of `latest.voters`.
    voter_end: TimestampMs,
    latest: LeaseResponse,
}

impl Held {
    pub(super) fn new() -> Held {
        Held { nodes: BTreeMap::new(), majority_end: NEVER }
    }

    /// Records the response to a request that was built at `sent_at`.
    pub(super) fn record(&mut self, response: LeaseResponse, sent_at: TimestampMs) {
        let lasts_ms = (LEASE_TIME - LEASE_MARGIN).as_millis() as i64;
        let granted = if response.is_granted { TimestampMs(sent_at.0 + lasts_ms) } else { NEVER };
        let id = response.node;
        let same_voters = self.nodes.get(&id).filter(|known| known.latest.voters == response.voters);
        let earlier = same_voters.map_or(NEVER, |known| known.voter_end);
        let voter_end = if response.has_unapplied { earlier } else { earlier.max(granted) };
        self.nodes.insert(id, FromNode { end: self.end_from(id).max(granted), voter_end, latest: response });
        let ends = self.nodes.values().map(|node| node.voter_end).filter(|end| *end > self.majority_end);
        let reached = ends.filter(|end| self.has_majority(|node| node.voter_end >= *end)).max();
        self.majority_end = reached.unwrap_or(self.majority_end);
        debug_assert!(self.nodes.values().all(|node| node.voter_end <= node.end), "a voter's lease outlasts its grant");
    }

    /// The end of the lease from this node.
    pub(super) fn end_from(&self, node: BrokerId) -> TimestampMs {
        self.nodes.get(&node).map_or(NEVER, |node| node.end)
    }

    /// Until when there are leases from a majority of the voters.
    pub(super) fn majority_end(&self) -> TimestampMs {
        self.majority_end
    }

    /// Whether the responses show that a former leader does not act any more.
    pub(super) fn has_stopped(&self, former: &FormerLeader) -> bool {
        let has_election = |node: &FromNode| node.latest.offset >= former.lost_at.0;
        let is_dead = self.nodes.values().any(|node| has_election(node) && node.latest.dead.contains(&former.id));
        let is_refused = |node: &FromNode| has_election(node) && !node.latest.outdated.contains(&former.id);
        is_dead || (!former.has_lease && self.has_majority(is_refused))
    }

    fn has_majority(&self, counts: impl Fn(&FromNode) -> bool) -> bool {
        let mut lists = self.nodes.values().map(|node| &node.latest.voters).filter(|sets| !sets.is_empty());
        lists.any(|sets| {
            let agrees =
                |id: &&BrokerId| self.nodes.get(id).is_some_and(|node| node.latest.voters == *sets && counts(node));
            sets.iter().all(|set| set.iter().filter(agrees).count() > set.len() / 2)
        })
    }
}
