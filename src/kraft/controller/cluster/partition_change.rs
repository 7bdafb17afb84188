//! The one function that decides a change of a partition: its replicas, ISR, leader and eligible leader replicas (KIP-966).
//!
//! Invariants:
//! * a leader is in the ISR, and the ISR within the replicas;
//! * only an election changes the leader epoch. A reassignment that removes a replica is one, even if the leader stays. So is the
//!   failure of a follower's log;
//! * without eligible leader replicas, the last member of the ISR stays listed, so that it can lead again, unless it may have lost
//!   records;
//! * a reassignment does not end while that would leave the committed records with too few copies, or only in the memory of one
//!   machine;
//! * where brokers report their logs, no replica outside the ISR is elected here without a comparison of the logs.
//!
//! Source: `PartitionChangeBuilder`, `PartitionReassignmentReplicas.maybeCompleteReassignment`.

use crate::metadata::records::{LeaderRecoveryState, NewLeader, PartitionChangeRecord};
use crate::metadata::{PartitionRegistration, directory_id};
#[cfg(debug_assertions)]
use crate::runtime::simulation::{PlantedFault, has_planted};
use crate::types::{BrokerId, PartitionIndex, TopicId};
use std::collections::BTreeSet;
use uuid::Uuid;

/// The replicas that can be elected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Election {
    /// Replicas that have all committed records. The leader stays if it can.
    #[default]
    Online,
    /// The same, but the preferred replica comes first.
    Preferred,
    /// Any replica if no other can lead. Records may be lost.
    Unclean,
    /// The same at an operator's request, which does not wait for reports of logs.
    Forced,
    /// This replica, whose reported log has all committed records.
    Complete(BrokerId),
    /// This replica, whose reported log is the best. Records may be lost.
    Best(BrokerId),
}

/// A requested change. Fields that are `None` stay the same, unless the change of another one affects them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct PartitionChange {
    pub(super) isr: Option<Vec<BrokerId>>,
    pub(super) replicas: Option<Vec<BrokerId>>,
    pub(super) adding: Option<Vec<BrokerId>>,
    pub(super) removing: Option<Vec<BrokerId>>,
    pub(super) recovery: Option<LeaderRecoveryState>,
    /// The directory of a broker's replica.
    pub(super) directory: Option<(BrokerId, Uuid)>,
    /// A broker that may have lost committed records.
    pub(super) crashed: Option<BrokerId>,
    /// A replica that has the committed records on disk, and in this partition epoch helps to commit no others.
    pub(super) synced: Option<BrokerId>,
    pub(super) election: Election,
}

/// The input of a decision besides the partition.
pub(super) struct Conditions<'a> {
    /// `min.insync.replicas`, but at most the number of replicas.
    pub(super) min_insync_replicas: usize,
    /// Whether the cluster has eligible leader replicas.
    pub(super) has_elr: bool,
    pub(super) may_lead: &'a dyn Fn(BrokerId) -> bool,
    pub(super) has_new_directory: &'a dyn Fn(BrokerId) -> bool,
    pub(super) reports_logs: &'a dyn Fn(BrokerId) -> bool,
    pub(super) share_machine: &'a dyn Fn(&[BrokerId]) -> bool,
    pub(super) default_directory: &'a dyn Fn(BrokerId) -> Uuid,
}

impl Conditions<'_> {
    /// Whether this replica's log is reported and compared with the others when the partition has no leader.
    fn is_compared(&self, partition: &PartitionRegistration, replica: BrokerId) -> bool {
        partition.replicas.len() > 1 && (self.reports_logs)(replica)
    }
}

/// The partition as it should become.
struct Target {
    isr: Vec<BrokerId>,
    replicas: Vec<BrokerId>,
    adding: Vec<BrokerId>,
    removing: Vec<BrokerId>,
    eligible: Vec<BrokerId>,
}

struct Elected {
    leader: Option<BrokerId>,
    is_unclean: bool,
}

impl PartitionChange {
    /// The record of the change; `None` if it has no effect.
    pub(super) fn decide(
        &self,
        (topic, index): (TopicId, PartitionIndex),
        partition: &PartitionRegistration,
        conditions: &Conditions<'_>,
    ) -> Option<PartitionChangeRecord> {
        let mut target = Target::new(self, partition);
        target.complete_reassignment(partition, conditions, self.synced);
        if conditions.has_elr {
            target.update_eligible(partition, conditions.min_insync_replicas, self.crashed);
        }
        let mut record = PartitionChangeRecord::new(topic, index);
        let elected = self.elect(&target, partition, conditions);
        if let Some(leader) = elected.leader.filter(|leader| elected.is_unclean || !target.isr.contains(leader)) {
            target.isr = vec![leader];
            target.eligible.retain(|replica| *replica != leader);
        }
        let removes_replicas = partition.replicas.iter().any(|replica| !target.replicas.contains(replica));
        // A follower may replace its failed log at once. A fetch from before would bring the empty one into the ISR.
        let loses_follower = self.directory.is_some_and(|(broker, directory)| {
            directory == directory_id::LOST
                && partition.directory(broker) != Some(directory)
                && partition.leader.is_some_and(|leader| leader != broker)
        });
        // The new leader epoch also fences these replicas.
        if elected.leader != partition.leader || elected.is_unclean || removes_replicas || loses_follower {
            record.leader = NewLeader::Elected(elected.leader);
        }
        if elected.is_unclean || !conditions.has_elr || target.isr.len() >= conditions.min_insync_replicas {
            target.eligible.clear();
        }
        // The last member of an ISR can stay listed although it has lost its disk.
        let in_sync = if elected.leader.is_some() { &target.isr[..] } else { &[] };
        record.directories = self.change_directories(&target.replicas, in_sync, partition, conditions);
        let placement = &partition.placement;
        let awaits_reports = self.crashed.is_some_and(|crashed| conditions.is_compared(partition, crashed));
        if !target.isr.is_empty() || conditions.has_elr || awaits_reports {
            record.isr = changed(target.isr, &partition.isr);
        }
        record.eligible_leader_replicas = changed(target.eligible, &placement.eligible);
        record.last_known_elr = last_known_leader(record.leader, partition, conditions.has_elr);
        record.replicas = changed(target.replicas, &partition.replicas);
        record.removing_replicas = changed(target.removing, &placement.removing);
        record.adding_replicas = changed(target.adding, &placement.adding);
        let recovery = recovery_state(placement.is_recovering);
        // The state is repeated if the partition is still recovering, because nothing else in the record shows an unclean election.
        record.leader_recovery_state = if elected.is_unclean {
            Some(LeaderRecoveryState::Recovering)
        } else {
            self.recovery.filter(|state| *state != recovery)
        };
        (record != PartitionChangeRecord::new(topic, index)).then_some(record)
    }

    /// Whether this change may turn `before` into `after`. A leader that may lack committed records must be marked as recovering.
    pub(super) fn keeps_invariants(&self, before: &PartitionRegistration, after: &PartitionRegistration) -> bool {
        let has_all_records = |id: &BrokerId| {
            let proposed = self.isr.as_deref().unwrap_or_default();
            [&before.isr[..], &before.placement.eligible, proposed].iter().any(|known| known.contains(id))
                || self.election == Election::Complete(*id)
        };
        let is_fit = |id| after.isr.contains(&id) && (after.placement.is_recovering || has_all_records(&id));
        after.leader.is_none_or(is_fit)
            && after.isr.iter().all(|id| after.replicas.contains(id) && !after.placement.eligible.contains(id))
            && after.partition_epoch > before.partition_epoch
            && (after.leader_epoch > before.leader_epoch
                || (after.leader_epoch, after.leader) == (before.leader_epoch, before.leader))
    }

    fn elect(&self, target: &Target, partition: &PartitionRegistration, conditions: &Conditions<'_>) -> Elected {
        let may_lead = |replica: &BrokerId| (conditions.may_lead)(*replica);
        match self.election {
            Election::Complete(leader) => return Elected { leader: Some(leader), is_unclean: false },
            Election::Best(leader) => return Elected { leader: Some(leader), is_unclean: true },
            Election::Online | Election::Preferred | Election::Unclean if partition.awaits_copies() => {
                return Elected { leader: None, is_unclean: false };
            }
            Election::Online | Election::Preferred | Election::Unclean | Election::Forced => {}
        }
        let is_compared =
            |replica: &BrokerId| self.election != Election::Forced && conditions.is_compared(partition, *replica);
        let electable = if target.isr.is_empty() { &target.eligible } else { &target.isr };
        let preferred = target.replicas.first().filter(|_| self.election == Election::Preferred);
        let mut candidates = preferred.into_iter().chain(&partition.leader).chain(&target.replicas);
        let is_known = |replica: &BrokerId| target.isr.contains(replica) || !is_compared(replica);
        let clean = candidates.find(|replica| electable.contains(replica) && may_lead(replica) && is_known(replica));
        if let Some(leader) = clean {
            return Elected { leader: Some(*leader), is_unclean: false };
        }
        #[cfg(debug_assertions)]
        if has_planted(PlantedFault::ElectsOutsideIsr) {
            return Elected { leader: target.replicas.iter().copied().find(may_lead), is_unclean: true };
        }
        // Several last known replicas come from a version of Kafka that recovers in another way.
        let last_known = match partition.placement.last_eligible.as_slice() {
            [only] if conditions.has_elr && electable.is_empty() && !target.replicas.iter().any(is_compared) => {
                Some(only)
            }
            _ => None,
        };
        let takes_any = matches!(self.election, Election::Unclean | Election::Forced)
            && !target.replicas.iter().any(|replica| may_lead(replica) && is_compared(replica));
        let any = target.replicas.iter().filter(|_| takes_any);
        let leader = last_known.into_iter().chain(any).find(|replica| may_lead(replica)).copied();
        Elected { leader, is_unclean: leader.is_some() }
    }

    /// The directories of the replicas, if they change.
    fn change_directories(
        &self,
        replicas: &[BrokerId],
        in_sync: &[BrokerId],
        partition: &PartitionRegistration,
        conditions: &Conditions<'_>,
    ) -> Option<Vec<Uuid>> {
        let directory = |replica: &BrokerId| {
            let reported = self.directory.filter(|(broker, _)| broker == replica).map(|(_, directory)| directory);
            let has_caught_up = in_sync.contains(replica) && (conditions.has_new_directory)(*replica);
            let known = || partition.directory(*replica).filter(|_| !has_caught_up);
            reported.or_else(known).unwrap_or_else(|| (conditions.default_directory)(*replica))
        };
        let before = partition.replicas.iter().filter_map(|replica| partition.directory(*replica));
        let after: Vec<Uuid> = replicas.iter().map(directory).collect();
        (!before.eq(after.iter().copied())).then_some(after)
    }
}

impl Target {
    fn new(change: &PartitionChange, partition: &PartitionRegistration) -> Target {
        let chosen = |change: &Option<Vec<BrokerId>>, now: &[BrokerId]| change.clone().unwrap_or_else(|| now.to_vec());
        let placement = &partition.placement;
        Target {
            isr: chosen(&change.isr, &partition.isr),
            replicas: chosen(&change.replicas, &partition.replicas),
            adding: chosen(&change.adding, &placement.adding),
            removing: chosen(&change.removing, &placement.removing),
            eligible: placement.eligible.clone(),
        }
    }

    /// Removes the old replicas of a reassignment as soon as the new ones are in sync. If it reduces their number, all that stay must be.
    fn complete_reassignment(
        &mut self,
        partition: &PartitionRegistration,
        conditions: &Conditions<'_>,
        synced: Option<BrokerId>,
    ) {
        if self.adding.is_empty() && self.removing.is_empty() {
            return;
        }
        let stays = |replica: &&BrokerId| !self.removing.contains(replica);
        let isr: Vec<BrokerId> = self.isr.iter().filter(stays).copied().collect();
        let replicas: Vec<BrokerId> = self.replicas.iter().filter(stays).copied().collect();
        // A later reassignment may remove a replica that an earlier one has added. It is in both lists.
        let added = self.adding.iter().filter(stays).count();
        let removed = self.removing.iter().filter(|replica| !self.adding.contains(replica)).count();
        let is_awaited = |replica: &&BrokerId| added < removed || self.adding.contains(replica);
        let is_complete = replicas.iter().filter(is_awaited).all(|replica| isr.contains(replica));
        // An ISR without members that stay would lose the committed records.
        if !is_complete || replicas.is_empty() || isr.is_empty() && !self.removing.is_empty() {
            return;
        }
        if drops_needed_copy(partition, &replicas, &isr, conditions.min_insync_replicas) {
            return;
        }
        // A removed replica may have the only copy that would survive a power failure of that machine.
        let is_on_disk = synced.is_some_and(|replica| isr.contains(&replica));
        // With too few that stay, the larger ISR would commit records, and need a removed replica until another one returns. The replica
        // that joins has synced what it has copied for the reassignment.
        let must_end_now =
            self.isr.len() > partition.isr.len() && isr.len() < conditions.min_insync_replicas.min(replicas.len());
        if !self.removing.is_empty() && !is_on_disk && !must_end_now && (conditions.share_machine)(&isr) {
            return;
        }
        (self.isr, self.replicas) = (isr, replicas);
        (self.adding, self.removing) = (Vec::new(), Vec::new());
    }

    /// Replicas that leave the ISR while it has too few members have all committed records, because nothing is committed from then on.
    fn update_eligible(&mut self, partition: &PartitionRegistration, needed: usize, crashed: Option<BrokerId>) {
        if self.isr.len() >= needed {
            self.eligible.clear();
            return;
        }
        let candidates: BTreeSet<BrokerId> = self.eligible.iter().chain(&*partition.isr).copied().collect();
        let is_eligible = |replica: &BrokerId| {
            self.replicas.contains(replica) && !self.isr.contains(replica) && crashed != Some(*replica)
        };
        self.eligible = candidates.into_iter().filter(is_eligible).collect();
    }
}

/// Whether a change to these `replicas` with this `isr` leaves fewer copies of the committed records than before, and than
/// `min.insync.replicas`. Kafka lacks this rule, so that one lost disk can lose records that two replicas have acknowledged.
pub(super) fn drops_needed_copy(
    partition: &PartitionRegistration,
    replicas: &[BrokerId],
    isr: &[BrokerId],
    min_insync_replicas: usize,
) -> bool {
    let eligible = &partition.placement.eligible;
    let before = partition.isr.len() + eligible.len();
    let after = replicas.iter().filter(|replica| isr.contains(replica) || eligible.contains(replica)).count();
    after < before.min(min_insync_replicas).min(replicas.len())
}

/// The last leader of a partition without one, if that changes. It can lead again if no other replica can, and no broker reports logs.
fn last_known_leader(new: NewLeader, partition: &PartitionRegistration, has_elr: bool) -> Option<Vec<BrokerId>> {
    let known = &partition.placement.last_eligible;
    match new {
        NewLeader::Elected(None) if has_elr && known.is_empty() => partition.leader.map(|leader| vec![leader]),
        NewLeader::Elected(Some(_)) if has_elr && !known.is_empty() => Some(Vec::new()),
        NewLeader::Elected(_) | NewLeader::Unchanged => None,
    }
}

pub(super) fn recovery_state(is_recovering: bool) -> LeaderRecoveryState {
    if is_recovering { LeaderRecoveryState::Recovering } else { LeaderRecoveryState::Recovered }
}

fn changed(new: Vec<BrokerId>, old: &[BrokerId]) -> Option<Vec<BrokerId>> {
    (new != old).then_some(new)
}
