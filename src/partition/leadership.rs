//! The leader and the replicas of a partition, as this broker sees them.

use crate::metadata;
use crate::types::{BrokerId, LeaderEpoch, PartitionEpoch};
use std::sync::Arc;

/// The leader and the replicas of a partition, according to the metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leadership {
    /// The leader, if there is one.
    pub leader: Option<BrokerId>,
    /// The leader epoch.
    pub epoch: LeaderEpoch,
    /// Incremented by each change of the leader or the replicas.
    pub partition_epoch: PartitionEpoch,
    /// The in-sync replicas.
    pub isr: Vec<BrokerId>,
    /// The ISR and the replicas that the controllers may have added to it. A record is committed when all of them have it (KIP-497).
    pub(super) maximal_isr: Vec<BrokerId>,
    /// All replicas, the preferred leader first.
    pub replicas: Arc<[BrokerId]>,
    /// The replicas that a reassignment adds.
    pub(super) adding: Vec<BrokerId>,
    /// The replicas that a reassignment removes.
    pub(super) removing: Box<[BrokerId]>,
    /// Whether this broker is the elected leader. `role` decides whether it may act as one.
    pub(super) is_local: bool,
    /// Whether this broker is an eligible leader replica: outside the ISR, but trusted to have all committed records (KIP-966).
    pub(super) is_eligible: bool,
    /// All eligible leader replicas.
    pub(super) eligible: Box<[BrokerId]>,
    /// This broker is the leader, but a replica has records of a later epoch. It serves nothing (`old_metadata`).
    pub(super) is_behind_logs: bool,
    /// This broker is the leader, and appends only the batches of a mirror's source.
    pub(super) leads_mirror: bool,
}

impl Leadership {
    /// The state before any metadata was applied.
    pub(super) fn unknown() -> Leadership {
        Leadership {
            leader: None,
            epoch: LeaderEpoch::NONE,
            partition_epoch: PartitionEpoch(-1),
            isr: Vec::new(),
            maximal_isr: Vec::new(),
            replicas: Arc::default(),
            adding: Vec::new(),
            removing: Box::default(),
            is_local: false,
            is_eligible: false,
            eligible: Box::default(),
            is_behind_logs: false,
            leads_mirror: false,
        }
    }

    /// The leader, if it is another broker.
    pub fn remote_leader(&self) -> Option<BrokerId> {
        self.leader.filter(|_| !self.is_local)
    }

    /// The replicas that a clean election could choose instead of the leader.
    pub(super) fn successors(&self) -> impl Iterator<Item = BrokerId> {
        self.maximal_isr.iter().chain(&self.eligible).copied().filter(|id| Some(*id) != self.leader)
    }

    /// Whether this broker is the leader and the only replica.
    pub(super) fn is_alone(&self) -> bool {
        self.is_local && self.replicas.len() == 1
    }

    /// Whether the replicas are consistent, the epochs have not fallen since `before`, and each epoch has one leader.
    pub(super) fn may_follow(&self, before: &Leadership) -> bool {
        let is_consistent = self.leader.is_none_or(|leader| self.isr.contains(&leader))
            && self.isr.iter().all(|id| self.maximal_isr.contains(id))
            && self.maximal_isr.iter().all(|id| self.replicas.contains(id));
        is_consistent
            && self.partition_epoch >= before.partition_epoch
            && (self.epoch > before.epoch || (self.epoch, self.leader) == (before.epoch, before.leader))
    }

    pub(super) fn new(partition: &metadata::PartitionRegistration, local: BrokerId) -> Leadership {
        Leadership {
            leader: partition.leader,
            epoch: partition.leader_epoch,
            partition_epoch: partition.partition_epoch,
            isr: partition.isr.to_vec(),
            maximal_isr: partition.isr.to_vec(),
            replicas: partition.replicas.clone(),
            adding: partition.placement.adding.to_vec(),
            removing: partition.placement.removing[..].into(),
            is_local: partition.leader == Some(local),
            is_eligible: partition.placement.eligible.contains(&local),
            eligible: partition.placement.eligible[..].into(),
            is_behind_logs: false,
            leads_mirror: false,
        }
    }

    /// Whether both come from the same metadata. The maximal ISR and `is_behind_logs` are not part of it.
    pub(super) fn is_same(&self, other: &Leadership) -> bool {
        let Leadership {
            leader,
            epoch,
            partition_epoch,
            isr,
            maximal_isr: _,
            replicas,
            adding,
            removing,
            is_local,
            is_eligible,
            eligible,
            is_behind_logs: _,
            leads_mirror,
        } = self;
        (leader, epoch, partition_epoch, is_local)
            == (&other.leader, &other.epoch, &other.partition_epoch, &other.is_local)
            && (isr, replicas, adding, is_eligible) == (&other.isr, &other.replicas, &other.adding, &other.is_eligible)
            && (eligible, removing) == (&other.eligible, &other.removing)
            && *leads_mirror == other.leads_mirror
    }
}
