//! The leader's record of its followers: how far they have copied the log, and the pending change of the ISR.
//!
//! This is pure state. `leader` updates it from fetches and derives the high watermark and the ISR from it.

use super::follower_fetches::FollowerFetches;
use crate::leadership::Leadership;
#[cfg(debug_assertions)]
use crate::runtime::simulation::{PlantedFault, has_planted};
use crate::types::{BrokerEpoch, BrokerId, LeaderEpoch, Offset, PartitionEpoch, PartitionIndex, TopicId};
use std::ops::Range;
use std::time::Duration;
use tokio::time::Instant;

/// A broker that fetches as a follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fetcher {
    /// Its node id.
    pub id: BrokerId,
    /// The epoch of its registration, if its fetch has one.
    pub epoch: Option<BrokerEpoch>,
}

/// The state of one follower.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Follower {
    pub(crate) fetcher: Fetcher,
    /// Its log end offset; `None` before its first fetch under this leader.
    pub(crate) end: Option<Offset>,
    /// Its log start offset at its last fetch.
    pub(crate) start: Offset,
    /// When it last had all records of the leader; `None` if never under this leader.
    pub(super) caught_up: Option<Instant>,
    /// The time of its last fetch under this leader, and the leader's log end offset then.
    pub(crate) last: Option<(Instant, Offset)>,
    /// The last read for it found no records, and the leader has not noticed new ones since. Its session rarely reads such a partition.
    pub(super) is_idle: bool,
    /// Its last fetch has qualified it for the ISR, and no proposal has used that yet.
    pub(super) may_join: bool,
    /// It began with an empty log under this leader, and has not reached the high watermark since.
    pub(super) is_copying_all: bool,
}

/// The state of all followers of a partition, on its leader.
#[derive(Debug)]
pub(crate) struct Followers {
    pub(crate) known: Vec<Follower>,
    /// The first offset of the current leader epoch. A follower with a smaller log end offset may lack committed records.
    pub(super) epoch_start: i64,
    /// A follower with a smaller log start offset may have records whose deletion was acknowledged.
    pub(crate) required_start: Offset,
    pub(super) proposal: Proposal,
}

/// The change of the ISR that this leader has proposed since the last change of the partition's metadata.
#[derive(Debug, Default)]
pub(crate) enum Proposal {
    #[default]
    None,
    /// The controllers have not responded yet, or newer metadata will show the result.
    Pending,
    /// The result is unknown. The same change is proposed again, because it may have been applied.
    Retry(IsrChange),
}

/// A change of the ISR to propose to the controllers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IsrChange {
    /// The topic.
    pub topic: TopicId,
    /// The partition.
    pub index: PartitionIndex,
    /// The current leader epoch.
    pub leader_epoch: LeaderEpoch,
    /// The partition epoch that the change is based on.
    pub partition_epoch: PartitionEpoch,
    /// The size of the current ISR.
    pub isr_before: usize,
    /// The proposed ISR, with the broker epochs of the followers' fetches.
    pub isr: Vec<(BrokerId, Option<BrokerEpoch>)>,
    /// Whether it removes a follower because of a failed link.
    pub removes_silent: bool,
}

/// The result of a proposed change of the ISR.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IsrChangeResult {
    /// The ISR was changed. Metadata with the new ISR will follow.
    Changed,
    /// The controllers rejected the change, and will not apply it later.
    NotApplied,
    /// The proposal was based on old metadata. If the response to an earlier attempt was lost, the change may have been applied.
    Outdated,
    /// There was no response, or a temporary error. The change may have been applied.
    Unknown,
}

impl Default for Followers {
    fn default() -> Self {
        Followers { known: Vec::new(), epoch_start: 0, required_start: Offset::ZERO, proposal: Proposal::None }
    }
}

impl Followers {
    /// Resets the state at the start of a leader epoch, when the leader's log has these `offsets`.
    pub(crate) fn start_epoch(&mut self, leadership: &Leadership, offsets: Range<Offset>, now: Instant) {
        *self = Followers { epoch_start: offsets.end.0, required_start: offsets.start, ..Followers::default() };
        self.update(leadership, now);
    }

    /// Applies new metadata with the same leader epoch.
    pub(crate) fn update(&mut self, leadership: &Leadership, now: Instant) {
        let before = std::mem::take(&mut self.known);
        let follower = |id: &BrokerId| match before.iter().find(|known| known.fetcher.id == *id) {
            Some(known) => *known,
            None => Follower {
                fetcher: Fetcher { id: *id, epoch: None },
                end: None,
                start: Offset::ZERO,
                // A replica in the ISR has `replica.lag.time.max.ms` to show that it still belongs there.
                caught_up: leadership.isr.contains(id).then_some(now),
                last: None,
                is_idle: false,
                may_join: false,
                is_copying_all: false,
            },
        };
        let others = leadership.replicas.iter().filter(|id| Some(**id) != leadership.leader);
        self.known.reserve_exact(leadership.replicas.len().saturating_sub(1));
        self.known.extend(others.map(follower));
        self.proposal = Proposal::None;
    }

    /// Lets the high watermark pass the followers that have left the ISR. One whose disk is full leaves while it is caught up.
    pub(crate) fn reset_departed(&mut self, isr_before: &[BrokerId], isr: &[BrokerId]) {
        for follower in &mut self.known {
            if isr_before.contains(&follower.fetcher.id) && !isr.contains(&follower.fetcher.id) {
                (follower.caught_up, follower.is_idle) = (None, false);
            }
        }
    }

    pub(crate) fn find(&mut self, id: BrokerId) -> Option<&mut Follower> {
        self.known.iter_mut().find(|follower| follower.fetcher.id == id)
    }

    /// The smallest log end offset of the leader (`own`) and of the followers that the high watermark waits for: those in
    /// the maximal ISR, and those that are about to join. `None` before each replica of the maximal ISR has fetched.
    pub(super) fn common_end(
        &self,
        own: Offset,
        maximal_isr: &[BrokerId],
        is_about_to_join: impl Fn(&Follower) -> bool,
    ) -> Option<Offset> {
        #[cfg(debug_assertions)]
        if has_planted(PlantedFault::CommitsWithOneFollower) {
            return self.known.iter().filter_map(|follower| follower.end).max().map(|end| end.min(own));
        }
        let mut common = own;
        for follower in &self.known {
            if maximal_isr.contains(&follower.fetcher.id) {
                common = common.min(follower.end?);
            } else if let Some(end) = follower.end
                && end < common
                && is_about_to_join(follower)
            {
                common = end;
            }
        }
        Some(common)
    }
}

impl Follower {
    /// Notes that the leader's log has grown. An idle follower was caught up at each fetch of its session, although none read the partition.
    pub(super) fn end_idle_time(&mut self, fetches: &FollowerFetches) {
        if std::mem::take(&mut self.is_idle) {
            self.caught_up = self.caught_up.max(fetches.session_continued_at(self.fetcher.id));
        }
    }

    /// Whether it had all records of the leader within this time (`ReplicaState.isCaughtUp`).
    pub(super) fn was_caught_up_within(&self, lag_max: Duration) -> bool {
        self.caught_up.is_some_and(|caught_up| caught_up.elapsed() <= lag_max)
    }

    pub(crate) fn has_fetched_within(&self, time: Duration) -> bool {
        self.last.is_some_and(|(at, _)| at.elapsed() <= time)
    }
}
