//! The changes of the ISR that a leader proposes to the controllers.
//!
//! Invariants:
//! * only new metadata changes the ISR. A replica that was proposed for the ISR stays in the maximal ISR until newer metadata arrives or
//!   the controllers reject the proposal;
//! * a partition has at most one pending proposal. Only a fetch since the last one qualifies a follower for the ISR.
//!
//! Source: `Partition.maybeExpandIsr`, `maybeShrinkIsr` (KIP-497, KIP-903).

use super::follower_fetches::FollowerFetches;
use super::follower_state::{Follower, Followers, IsrChange, IsrChangeResult, Proposal};
use super::link_faults::{self, Remedy};
use crate::chores::Chore;
use crate::hosted::Partition;
use crate::leadership::Leadership;
use crate::manager::PartitionManager;
use crate::peers::LinkFaults;
use crate::types::PartitionEpoch;
use std::sync::Arc;

impl Partition {
    /// The change of the ISR to propose to the controllers, if one is due and none is pending.
    pub fn isr_change(&self) -> Option<IsrChange> {
        let log = self.log().lock();
        let leadership = self.leadership();
        let leader = leadership.leader.filter(|_| self.role_in(&leadership).lasting_epoch().is_some())?;
        let positions = log.positions();
        let mut followers = self.followers().lock();
        match std::mem::replace(&mut followers.proposal, Proposal::Pending) {
            Proposal::None => followers.proposal = Proposal::None,
            Proposal::Pending => return None,
            Proposal::Retry(change) => return Some(change),
        }
        let behind = followers.known.iter_mut().filter(|follower| follower.end != Some(positions.log_end.offset));
        behind.for_each(|follower| follower.end_idle_time(&self.background.isr.fetches));
        let (required_start, criteria) = (followers.required_start, self.background.isr.criteria());
        let silent = match self.remedy(&followers, &leadership) {
            Some(Remedy::Remove(silent)) => silent,
            Some(Remedy::GiveWay(_)) | None => Vec::new(),
        };
        let belongs = |follower: &&Follower| {
            if silent.contains(&follower.fetcher.id) {
                return false;
            }
            if leadership.isr.contains(&follower.fetcher.id) {
                return follower.end == Some(positions.log_end.offset)
                    || follower.was_caught_up_within(criteria.lag_max);
            }
            // The fetch may be a while ago.
            let is_current = follower.end >= Some(positions.high_watermark.offset) && follower.start >= required_start;
            let is_alive = follower.has_fetched_within(criteria.lag_max) && criteria.is_eligible(follower.fetcher);
            follower.may_join && is_current && is_alive && self.admits(follower.fetcher.id, &leadership)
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
            removes_silent: !silent.is_empty(),
        })
    }

    /// Whether it is led here, and a follower in the ISR lacks records. Only then can time alone change the ISR.
    fn has_follower_behind(&self) -> bool {
        let (leadership, log_end) = (self.leadership(), self.positions().log_end.offset);
        let is_behind = |one: &Follower| one.end != Some(log_end) && leadership.isr.contains(&one.fetcher.id);
        leadership.is_local && self.followers().lock().known.iter().any(is_behind)
    }

    /// What this leader must do about silent followers.
    pub(super) fn remedy(&self, followers: &Followers, leadership: &Leadership) -> Option<Remedy> {
        let faults = self.background.isr.link_faults.load();
        link_faults::remedy(&faults, followers, &leadership.isr, self.required_in_sync(leadership))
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

impl PartitionManager {
    /// The partitions led here whose followers may have been behind for too long.
    pub fn partitions_with_lag(&self) -> Vec<Arc<Partition>> {
        let mut partitions = self.visits(Chore::Isr).partitions;
        partitions.retain(|partition| partition.has_follower_behind());
        partitions.iter().for_each(|partition| partition.mark_for(Chore::Isr));
        partitions
    }

    /// The fetches that followers send to this broker.
    pub fn follower_fetches(&self) -> &FollowerFetches {
        &self.background.isr.fetches
    }

    /// Sets the faults of the links to other brokers.
    pub fn set_link_faults(&self, faults: Arc<LinkFaults>) {
        self.background.isr.link_faults.store(faults);
    }

    /// The partitions led here whose silent followers call for a remedy, each with the epoch that it applies to. Those whose ISR must
    /// shrink become [partitions to sync](PartitionManager::partitions_to_sync). Takes no append lock.
    pub fn find_remedies(&self) -> Vec<(Arc<Partition>, PartitionEpoch, Remedy)> {
        let faults = self.background.isr.link_faults.load_full();
        if faults.silent.is_empty() && !faults.cannot_connect {
            return Vec::new();
        }
        let with_remedy = |partition: Arc<Partition>| {
            let leadership = Some(partition.leadership()).filter(|leadership| leadership.is_local)?;
            let remedy = partition.remedy(&partition.followers().lock(), &leadership)?;
            if matches!(remedy, Remedy::Remove(_)) {
                self.background.isr.push(&partition);
            }
            Some((partition, leadership.partition_epoch, remedy))
        };
        self.online().into_iter().filter_map(with_remedy).collect()
    }
}
