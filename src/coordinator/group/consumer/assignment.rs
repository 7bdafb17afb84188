//! The current assignment of a member, and the steps by which it reaches its target.
//!
//! ```text
//!            partitions to revoke            they are revoked, all others are free
//!    Stable ──────────────────────► Revoking ─────────────────────────────────────► Stable
//!      │ ▲                             │                                              │
//!      │ └─── all are free ────────────┼──── other members still own target partitions
//!      └────────────────────────► Waiting ◄───────────────────────────────────────────┘
//! ```
//!
//! Invariants:
//! * A partition that a member owns or is revoking belongs to no other member.
//! * A revocation is complete when the member confirms it in the epoch that requested it. As in Kafka, a member that has reported its
//!   partitions keeps its epoch until then. Any other member gets a new epoch, because a report without the revoked partitions could also
//!   mean that it has yet to adopt them.
//!
//! Source: `CurrentAssignmentBuilder`, `ConsumerGroupMember`.

use crate::group::modern::Partitions;
use crate::types::{MemberEpoch, PartitionIndex, TopicId};
use std::collections::{BTreeMap, BTreeSet};

/// Partitions, each with the epoch in which the member got it.
pub type Assigned = BTreeMap<TopicId, BTreeMap<PartitionIndex, MemberEpoch>>;

/// How far a member has reconciled its assignment with the target.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MemberState {
    /// It owns its target partitions.
    #[default]
    Stable,
    /// It must revoke partitions before it gets others.
    Revoking,
    /// Other members must first revoke some of its target partitions.
    Waiting,
    /// A state written by a newer version.
    Unknown,
}

impl MemberState {
    /// Kafka's code for the state.
    pub(super) fn code(self) -> i8 {
        match self {
            MemberState::Stable => 0,
            MemberState::Revoking => 1,
            MemberState::Waiting => 2,
            MemberState::Unknown => 127,
        }
    }

    pub(super) fn from_code(code: i8) -> MemberState {
        let states = [MemberState::Stable, MemberState::Revoking, MemberState::Waiting];
        states.into_iter().find(|state| state.code() == code).unwrap_or(MemberState::Unknown)
    }
}

/// The partitions that a member owns now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CurrentAssignment {
    pub epoch: MemberEpoch,
    /// The last epoch that the member has confirmed. The response with the current one may have been lost.
    pub previous: MemberEpoch,
    pub state: MemberState,
    /// The partitions that the member may read.
    pub assigned: Assigned,
    /// The partitions that the member must revoke before others may read them.
    pub revoking: Assigned,
}

impl Default for CurrentAssignment {
    fn default() -> CurrentAssignment {
        CurrentAssignment {
            epoch: MemberEpoch::FIRST,
            previous: MemberEpoch::FIRST,
            state: MemberState::default(),
            assigned: Assigned::new(),
            revoking: Assigned::new(),
        }
    }
}

/// A member's target assignment, and the facts from its heartbeat.
pub(super) struct Reconciliation<'a> {
    pub epoch: MemberEpoch,
    /// The target assignment, without topics that the member no longer subscribes to.
    pub target: &'a Partitions,
    /// The partitions that the member reports as owned; `None` if the heartbeat omits them.
    pub owned: Option<&'a Partitions>,
    /// The epoch that the member has confirmed.
    pub confirmed: MemberEpoch,
    /// The member has changed its subscription.
    pub has_new_topics: bool,
    /// The member is joining, so it owns only the partitions that it reports, whatever it was assigned before.
    pub joins: bool,
    /// The member has reported that it owns all partitions that it was assigned.
    pub has_reported: bool,
}

impl CurrentAssignment {
    /// Whether the member has reached the target of this epoch.
    pub(super) fn is_reconciled(&self, target: MemberEpoch) -> bool {
        self.state == MemberState::Stable && self.epoch == target
    }

    /// All partitions that the member owns or is revoking.
    pub(super) fn held(&self) -> impl Iterator<Item = (TopicId, PartitionIndex)> {
        let all = self.assigned.iter().chain(&self.revoking);
        all.flat_map(|(topic, partitions)| partitions.keys().map(move |index| (*topic, *index)))
    }

    /// The epoch in which the member got a partition that it owns or is revoking.
    pub(super) fn since(&self, topic: TopicId, index: PartitionIndex) -> Option<MemberEpoch> {
        [&self.assigned, &self.revoking].into_iter().find_map(|all| all.get(&topic)?.get(&index)).copied()
    }

    /// Whether the member owns or is revoking all of these partitions.
    pub(super) fn holds(&self, partitions: &Partitions) -> bool {
        partitions.iter().all(|(topic, all)| all.iter().all(|index| self.since(*topic, *index).is_some()))
    }

    /// Whether these partitions include all that the member may read or is revoking.
    pub(super) fn is_part_of(&self, owned: &Partitions) -> bool {
        self.held().all(|(topic, index)| owned.get(&topic).is_some_and(|all| all.contains(&index)))
    }

    /// Whether this assignment adds a partition to `before`. A partition that was being revoked counts as added.
    pub(super) fn has_more_than(&self, before: &CurrentAssignment) -> bool {
        let had = |topic, index| before.assigned.get(topic).is_some_and(|all| all.contains_key(index));
        self.assigned.iter().any(|(topic, all)| all.keys().any(|index| !had(topic, index)))
    }

    /// The partitions that the member may read.
    pub fn partitions(&self) -> Partitions {
        self.assigned.iter().map(|(topic, partitions)| (*topic, partitions.keys().copied().collect())).collect()
    }

    /// Whether the member would not notice this revocation: it has not confirmed its epoch, and already owns exactly the partitions that
    /// remain.
    pub(super) fn looks_unchanged(&self, confirmed: MemberEpoch, owned: Option<&Partitions>) -> bool {
        !self.revoking.is_empty() && confirmed != self.epoch && owned == Some(&self.partitions())
    }

    /// Takes the revocation back, so that it can begin again after the member has adopted its partitions.
    pub(super) fn without_revocation(&self) -> CurrentAssignment {
        let mut assigned = self.assigned.clone();
        for (topic, partitions) in &self.revoking {
            assigned.entry(*topic).or_default().extend(partitions);
        }
        CurrentAssignment { state: MemberState::Waiting, assigned, revoking: Assigned::new(), ..*self }
    }

    /// The next step towards the target. Returns an equal assignment if the member has to wait.
    pub(super) fn reconcile(
        &self,
        to: &Reconciliation<'_>,
        is_free: impl Fn(TopicId, PartitionIndex) -> bool,
    ) -> CurrentAssignment {
        let owns = |partitions: &Assigned| to.owned.is_none_or(|owned| overlap(owned, partitions));
        // A member that has not confirmed the epoch of the revocation may be about to read the partitions.
        let has_revoked = (to.joins || to.confirmed == self.epoch) && !owns(&self.revoking);
        let is_revoking = !self.revoking.is_empty() && !has_revoked;
        if is_revoking && !(to.has_new_topics && to.has_reported) {
            return self.clone();
        }
        let mut assigned = Assigned::new();
        let mut revoking = if is_revoking { self.revoking.clone() } else { Assigned::new() };
        for (topic, partitions) in &self.assigned {
            let target = to.target.get(topic);
            for (index, since) in partitions {
                let stays = target.is_some_and(|target| target.contains(index));
                let all = if stays { &mut assigned } else { &mut revoking };
                all.entry(*topic).or_default().insert(*index, *since);
            }
        }
        let previous = if to.epoch == self.epoch { self.previous } else { to.confirmed };
        if !revoking.is_empty() && (!to.joins || owns(&revoking)) {
            let keeps_epoch = to.has_reported && self.epoch > MemberEpoch::FIRST;
            let (epoch, previous) = if keeps_epoch { (self.epoch, self.previous) } else { (to.epoch, previous) };
            return CurrentAssignment { epoch, previous, state: MemberState::Revoking, assigned, revoking };
        }
        let mut state = MemberState::Stable;
        for (topic, target) in to.target {
            for index in target {
                if assigned.get(topic).is_some_and(|partitions| partitions.contains_key(index)) {
                    continue;
                }
                if is_free(*topic, *index) {
                    assigned.entry(*topic).or_default().insert(*index, to.epoch);
                } else {
                    state = MemberState::Waiting;
                }
            }
        }
        CurrentAssignment { epoch: to.epoch, previous, state, assigned, revoking: Assigned::new() }
    }
}

fn overlap(partitions: &Partitions, assigned: &Assigned) -> bool {
    let is_in = |(topic, partitions): (&TopicId, &BTreeSet<PartitionIndex>)| {
        assigned.get(topic).is_some_and(|assigned| partitions.iter().any(|index| assigned.contains_key(index)))
    };
    partitions.iter().any(is_in)
}
