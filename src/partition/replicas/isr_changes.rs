//! The changes of the ISR that a leader proposes to the controllers.
//!
//! Invariants:
//! * only new metadata changes the ISR. A replica that was proposed for the ISR stays in the maximal ISR until newer metadata arrives or
//!   the controllers reject the proposal;
//! * a partition has at most one pending proposal. Only a fetch since the last one qualifies a follower for the ISR.
//!
//! Source: `Partition.maybeExpandIsr`, `maybeShrinkIsr` (KIP-497, KIP-903).

use super::follower_state::{Follower, IsrChange, IsrChangeResult, Proposal};
use crate::partition::hosted::Partition;
use crate::partition::leadership::Leadership;
use std::sync::Arc;

impl Partition {
    /// The change of the ISR to propose to the controllers, if one is due and none is pending.
    pub fn isr_change(&self) -> Option<IsrChange> {
        let log = self.log().lock();
        let leadership = self.leadership();
        let leader = leadership.leader.filter(|_| leadership.is_local && !leadership.is_behind_logs)?;
        let positions = log.positions();
        let mut followers = self.followers().lock();
        match std::mem::replace(&mut followers.proposal, Proposal::Pending) {
            Proposal::None => followers.proposal = Proposal::None,
            Proposal::Pending => return None,
            Proposal::Retry(change) => return Some(change),
        }
        let (required_start, criteria) = (followers.required_start, self.background.isr.criteria());
        let belongs = |follower: &&Follower| {
            if leadership.isr.contains(&follower.fetcher.id) {
                return follower.end == Some(positions.log_end.offset)
                    || follower.was_caught_up_within(criteria.lag_max);
            }
            // The fetch may be a while ago.
            let is_current = follower.end >= Some(positions.high_watermark.offset) && follower.start >= required_start;
            let is_alive = follower.has_fetched_within(criteria.lag_max) && criteria.is_eligible(follower.fetcher);
            follower.may_join && is_current && is_alive
        };
        let in_sync: Vec<_> = followers.known.iter().filter(belongs).map(|follower| follower.fetcher).collect();
        followers.known.iter_mut().for_each(|follower| follower.may_join = false);
        let others = leadership.isr.len() - 1;
        let is_change = in_sync.len() != others || in_sync.iter().any(|fetcher| !leadership.isr.contains(&fetcher.id));
        if !is_change {
            return None;
        }
        followers.proposal = Proposal::Pending;
        let joining = in_sync.iter().map(|fetcher| fetcher.id).filter(|id| !leadership.isr.contains(id));
        let maximal_isr = leadership.isr.iter().copied().chain(joining).collect();
        self.set_leadership(Leadership { maximal_isr, ..Leadership::clone(&leadership) });
        let isr = std::iter::once((leader, None)).chain(in_sync.iter().map(|fetcher| (fetcher.id, fetcher.epoch)));
        Some(IsrChange {
            topic: self.topic_id(),
            index: self.topic_partition().partition,
            leader_epoch: leadership.epoch,
            partition_epoch: leadership.partition_epoch,
            isr_before: leadership.isr.len(),
            isr: isr.collect(),
        })
    }

    /// Handles the result of a proposed change (`Partition.handleAlterPartitionError`).
    pub fn complete_isr_change(self: &Arc<Self>, change: &IsrChange, result: IsrChangeResult) {
        let changes = &self.background.isr.changes;
        let counter = match result {
            IsrChangeResult::Changed if change.isr.len() > change.isr_before => &changes.expands,
            IsrChangeResult::Changed => &changes.shrinks,
            IsrChangeResult::NotApplied | IsrChangeResult::Outdated | IsrChangeResult::Unknown => &changes.failures,
        };
        counter.add(1);
        {
            let _log = self.log().lock();
            let leadership = self.leadership();
            if (leadership.partition_epoch, leadership.epoch) != (change.partition_epoch, change.leader_epoch) {
                // Newer metadata has ended the proposal.
                return;
            }
            self.followers().lock().proposal = match result {
                // The next metadata ends it.
                IsrChangeResult::Changed | IsrChangeResult::Outdated => return,
                IsrChangeResult::Unknown => Proposal::Retry(change.clone()),
                IsrChangeResult::NotApplied => {
                    let maximal_isr = leadership.isr.clone();
                    self.set_leadership(Leadership { maximal_isr, ..Leadership::clone(&leadership) });
                    Proposal::None
                }
            };
        }
        if result == IsrChangeResult::Unknown {
            self.background.isr.push(self);
        } else {
            self.recheck_high_watermark();
        }
    }
}
