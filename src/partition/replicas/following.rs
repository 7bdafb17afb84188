//! What a replica knows about its leaders.

use super::full_copy::FullCopy;
use crate::availability::AtomicEpoch;
use crate::config::LogConfig;
use crate::types::{LeaderEpoch, Offset, TimestampMs};
use parking_lot::Mutex;
use std::sync::atomic::{AtomicI64, Ordering};

#[derive(Debug, Default)]
pub(crate) struct Following {
    /// The high watermark in the leader's last response.
    leader_end: AtomicI64,
    /// The last stable offset of the leader, as it was last reported.
    leader_stable_end: AtomicI64,
    /// Set if this follower began with an empty log.
    full_copy: Mutex<Option<FullCopy>>,
    /// The last epoch whose leader is known to have all committed records of this replica.
    matched_in: AtomicEpoch,
    /// The last leader epoch in which this replica was in the ISR, or an eligible leader replica.
    electable_in: AtomicEpoch,
    /// The epoch of a leader that has sent this follower to the bucket.
    needs_seed_in: AtomicEpoch,
}

impl Following {
    pub(super) fn leader_end(&self) -> Offset {
        Offset(self.leader_end.load(Ordering::Relaxed))
    }

    pub(super) fn leader_stable_end(&self) -> Offset {
        Offset(self.leader_stable_end.load(Ordering::Relaxed))
    }

    pub(super) fn set_leader_stable_end(&self, end: Offset) {
        self.leader_stable_end.store(end.0, Ordering::Relaxed);
    }

    pub(super) fn set_leader_end(&self, end: Offset) {
        self.leader_end.store(end.0, Ordering::Relaxed);
    }

    /// The leader of `epoch` has answered a fetch without a divergence.
    pub(super) fn record_append(&self, epoch: LeaderEpoch) {
        if !self.matches_in(epoch) {
            self.set_matched(epoch);
        }
        if self.needs_seed_in(epoch) {
            self.needs_seed_in.set(LeaderEpoch::NONE);
        }
    }

    /// Counts a response for the copy that began with an empty log, if there is one.
    pub(super) fn track_full_copy(&self, epoch: LeaderEpoch, now: TimestampMs, began_empty: bool, is_complete: bool) {
        let mut full_copy = self.full_copy.lock();
        if began_empty {
            *full_copy = Some(FullCopy::begin(epoch, now));
        }
        if let Some(copy) = &mut *full_copy {
            copy.record_response(epoch, now);
            if is_complete {
                copy.complete();
            }
        }
    }

    pub(super) fn has_intact_copy(&self, config: &LogConfig, epoch: LeaderEpoch, now: TimestampMs) -> bool {
        self.full_copy.lock().is_some_and(|copy| copy.is_intact(config, epoch, now))
    }

    pub(super) fn matches_in(&self, epoch: LeaderEpoch) -> bool {
        self.matched_in.get() == epoch
    }

    pub(super) fn set_matched(&self, epoch: LeaderEpoch) {
        self.matched_in.set(epoch);
    }

    pub(super) fn is_electable_in(&self, epoch: LeaderEpoch) -> bool {
        self.electable_in.get() == epoch
    }

    pub(crate) fn set_electable(&self, epoch: LeaderEpoch) {
        self.electable_in.set(epoch);
    }

    /// A truncation has replaced the partition that had `old`.
    pub(super) fn inherit(&self, old: &Following) {
        self.set_electable(old.electable_in.get().max(self.electable_in.get()));
    }

    pub(crate) fn needs_seed_in(&self, epoch: LeaderEpoch) -> bool {
        self.needs_seed_in.get() == epoch
    }

    pub(crate) fn request_seed(&self, epoch: LeaderEpoch) {
        self.needs_seed_in.set(epoch);
    }
}
