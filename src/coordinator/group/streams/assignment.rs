//! The current assignment of a member, and the steps by which it reaches its target.
//!
//! A member first revokes what it must not keep, in its old epoch. Then it gets the epoch of the target, and each new task as soon as
//! other members have released it. A task that only changes its role stays with the member, so that the member keeps its state.
//!
//! Source: `CurrentAssignmentBuilder`.

use super::tasks::{TaskId, Tasks};
use crate::types::MemberEpoch;
use std::collections::BTreeMap;

/// How far a member has reconciled its assignment with the target.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MemberState {
    /// It has its target tasks.
    #[default]
    Stable,
    /// It must revoke tasks before it gets others.
    Revoking,
    /// Other members must first revoke some of its target tasks. A state of a newer version is treated like this one.
    Waiting,
}

/// The role in which a member has a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Active,
    Standby,
}

/// The tasks that a member has now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CurrentAssignment {
    pub epoch: MemberEpoch,
    /// The last epoch that the member has confirmed. The response with the current one may have been lost.
    pub previous: MemberEpoch,
    pub state: MemberState,
    pub assigned: Tasks,
    /// The tasks that the member must revoke before others may get them.
    pub revoking: Tasks,
    /// The epoch in which the member got each active task, also those that it is revoking.
    pub since: BTreeMap<TaskId, MemberEpoch>,
}

impl Default for CurrentAssignment {
    fn default() -> CurrentAssignment {
        CurrentAssignment {
            epoch: MemberEpoch::FIRST,
            previous: MemberEpoch::FIRST,
            state: MemberState::default(),
            assigned: Tasks::default(),
            revoking: Tasks::default(),
            since: BTreeMap::new(),
        }
    }
}

/// The target of a member, and what its heartbeat says.
pub(super) struct Reconciliation<'a> {
    pub epoch: MemberEpoch,
    pub target: &'a Tasks,
    /// The tasks that the member says it has; `None` if it does not say.
    pub owned: Option<&'a Tasks>,
    /// The epoch that the member has confirmed.
    pub confirmed: MemberEpoch,
}

impl Reconciliation<'_> {
    /// Whether the member says that it has given up these tasks. One that has missed a response may report them in their earlier role.
    fn has_revoked(&self, revoking: &Tasks, kept: &Tasks) -> bool {
        let Some(owned) = self.owned else { return revoking.is_empty() };
        let is_left =
            |task| owned.active.contains(task) || (owned.standby.contains(task) && !kept.standby.contains(task));
        !revoking.iter().any(is_left)
    }
}

impl CurrentAssignment {
    /// Whether the member has reached the target of this epoch.
    pub(super) fn is_reconciled(&self, target: MemberEpoch) -> bool {
        self.state == MemberState::Stable && self.epoch == target
    }

    /// All tasks that the member has or is revoking, in any role.
    pub(super) fn held(&self) -> impl Iterator<Item = &TaskId> {
        self.assigned.iter().chain(self.revoking.iter())
    }

    pub(super) fn holds(&self, task: &TaskId) -> bool {
        self.assigned.contains(task) || self.revoking.contains(task)
    }

    /// Whether the member may still process the records of a task.
    pub(super) fn runs(&self, task: &TaskId) -> bool {
        self.since.contains_key(task)
    }

    /// The next step towards the target. Returns an equal assignment if the member has to wait.
    pub(super) fn reconcile(
        &self,
        to: &Reconciliation<'_>,
        is_free: impl Fn(&TaskId, Role) -> bool,
    ) -> CurrentAssignment {
        if !to.has_revoked(&self.revoking, &self.assigned) {
            return self.clone();
        }
        let (mut assigned, revoking) = self.split(to.target);
        let mut since = self.since.clone();
        since.retain(|task, _| self.assigned.active.contains(task));
        if !to.has_revoked(&revoking, &assigned) {
            let state = MemberState::Revoking;
            return CurrentAssignment { epoch: self.epoch, previous: self.previous, state, assigned, revoking, since };
        }
        since.retain(|task, _| assigned.active.contains(task));
        for task in &to.target.active {
            if !since.contains_key(task) && is_free(task, Role::Active) {
                assigned.standby.remove(task);
                assigned.active.insert(task.clone());
                since.insert(task.clone(), to.epoch);
            }
        }
        assigned.standby.extend(to.target.standby.iter().filter(|task| is_free(task, Role::Standby)).cloned());
        CurrentAssignment {
            epoch: to.epoch,
            previous: if to.epoch == self.epoch { self.previous } else { to.confirmed },
            state: if assigned == *to.target { MemberState::Stable } else { MemberState::Waiting },
            assigned,
            revoking: Tasks::default(),
            since,
        }
    }

    /// The assigned tasks that the member keeps, and those that it must revoke.
    fn split(&self, target: &Tasks) -> (Tasks, Tasks) {
        let mut kept = Tasks::default();
        let mut revoking = Tasks::default();
        for task in &self.assigned.active {
            let list = if target.active.contains(task) { &mut kept.active } else { &mut revoking.active };
            list.insert(task.clone());
            if target.standby.contains(task) {
                kept.standby.insert(task.clone());
            }
        }
        for task in &self.assigned.standby {
            let list = if target.contains(task) { &mut kept.standby } else { &mut revoking.standby };
            list.insert(task.clone());
        }
        (kept, revoking)
    }
}
