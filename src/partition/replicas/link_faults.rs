//! What a leader does about followers whose requests no longer arrive: it removes them from the ISR, or gives way to them.
//!
//! Invariants:
//! * a follower that is only behind is not affected. `replica.lag.time.max.ms` decides about it;
//! * silence never shrinks an ISR below `min.insync.replicas`, because that would commit nothing either, nor to one of three or more replicas;
//! * a leader that no broker reaches does not shrink the ISR, because no other replica could be elected then;
//! * a broker that is held back still joins an ISR that has too few members, or only one.
//!
//! This is pure. `kraft::liveness` finds the faults, and `isr_changes` acts on them.

use super::follower_state::{Follower, Followers};
use crate::leadership::Leadership;
use crate::peers::{LinkFaults, Missing};
use crate::types::BrokerId;
use std::time::Duration;

/// A fetch within this time is newer than the faults, which are updated a few times a second.
const RECENT: Duration = Duration::from_secs(1);

/// How a partition with silent followers can commit records again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Remedy {
    /// These followers leave the ISR.
    Remove(Vec<BrokerId>),
    /// The leader leaves the ISR, and one of these followers leads.
    GiveWay(Vec<BrokerId>),
}

/// The remedy for a partition that needs `required` replicas in its `isr`; `None` if it needs none, or none would help.
pub(super) fn remedy(faults: &LinkFaults, followers: &Followers, isr: &[BrokerId], required: usize) -> Option<Remedy> {
    let in_isr = || followers.known.iter().filter(|follower| isr.contains(&follower.fetcher.id));
    let silent: Vec<_> = in_isr().filter(|one| is_silent(faults, one)).map(|one| one.fetcher.id).collect();
    // Brokers that fail one after the other must not leave one of three replicas to acknowledge alone.
    let copies_min = if followers.known.len() > 1 { 2 } else { 1 };
    // Transactions and share groups need the leader's requests. It cannot follow either, so the others must be enough.
    if faults.cannot_connect && isr.len() > required.max(copies_min) {
        return Some(Remedy::GiveWay(in_isr().map(|follower| follower.fetcher.id).collect()));
    }
    if silent.is_empty() {
        return None;
    }
    if faults.is_cut_off && !in_isr().any(|follower| follower.has_fetched_within(RECENT)) {
        return Some(Remedy::GiveWay(in_isr().map(|follower| follower.fetcher.id).collect()));
    }
    let remaining = isr.len() - silent.len();
    if remaining >= required.max(copies_min) {
        return Some(Remedy::Remove(silent));
    }
    // The link works in the other direction, so this broker can follow.
    let can_follow = remaining == 1 && silent.iter().all(|id| faults.answering.contains(id));
    can_follow.then_some(Remedy::GiveWay(silent))
}

/// Whether a follower that has caught up may join an ISR that needs `required` replicas. A reassignment needs those that it adds.
pub(super) fn admits(faults: &LinkFaults, follower: BrokerId, leadership: &Leadership, required: usize) -> bool {
    let responding = || leadership.isr.iter().filter(|id| !faults.silent.contains_key(id)).count();
    let is_needed = || responding() < required.max(2) || leadership.adding.contains(&follower);
    let is_silent = faults.silent.get(&follower) == Some(&Missing::Probes);
    !is_silent && (!faults.held_back.contains(&follower) || is_needed())
}

fn is_silent(faults: &LinkFaults, follower: &Follower) -> bool {
    let is_missed = match faults.silent.get(&follower.fetcher.id) {
        None => false,
        Some(Missing::Probes) => true,
        Some(Missing::Fetches) => follower.last.is_some(),
    };
    is_missed && !follower.has_fetched_within(RECENT)
}
