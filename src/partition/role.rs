//! Whether a replica may act as the leader. Everything that depends on that asks [`Partition::role`].
//!
//! Invariant: nothing here takes the append lock, whose holder may be waiting for the disk.

use super::hosted::Partition;
use super::leadership::Leadership;
use super::manager::PartitionManager;
use crate::types::LeaderEpoch;
use std::sync::atomic::Ordering;

/// What a replica may do at this moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It takes records from producers and coordinators.
    Leader(LeaderEpoch),
    /// It leads, but takes only the batches of a mirror's source.
    MirrorLeader(LeaderEpoch),
    /// The applied metadata makes it the leader, but it must not act as one.
    Suspended(LeaderEpoch, Suspension),
    /// Another broker leads, or none does.
    Follower,
}

/// Why an elected replica must not act as the leader. Of several reasons, the first one here applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Suspension {
    /// A replica has records of a later epoch than the metadata.
    LogAheadOfMetadata,
    /// There was an election that the applied metadata lacks.
    Replaced,
    /// Its leases have ended, so it may have been replaced.
    NoProof,
    /// Its log is empty after an unclean election, and the bucket may have the records.
    BehindBucket,
    /// The disk hangs, so that another replica is about to take over.
    DiskStuck,
    /// The broker has started with stored metadata, which no controller has confirmed.
    MetadataUnconfirmed,
}

impl Role {
    /// Whether the applied metadata makes this replica the leader. That is enough for reports, but not for serving clients.
    pub fn is_elected(self) -> bool {
        self != Role::Follower
    }

    /// The epoch of that election.
    pub fn elected_epoch(self) -> Option<LeaderEpoch> {
        match self {
            Role::Leader(epoch) | Role::MirrorLeader(epoch) | Role::Suspended(epoch, _) => Some(epoch),
            Role::Follower => None,
        }
    }

    /// Whether it may change the log and acknowledge.
    pub fn is_acting(self) -> bool {
        matches!(self, Role::Leader(_) | Role::MirrorLeader(_))
    }

    /// The epoch in which it leads, also during a suspension that can end. Work that belongs to another epoch must stop.
    pub fn lasting_epoch(self) -> Option<LeaderEpoch> {
        match self {
            Role::Leader(epoch) | Role::MirrorLeader(epoch) => Some(epoch),
            Role::Suspended(
                epoch,
                Suspension::NoProof
                | Suspension::BehindBucket
                | Suspension::DiskStuck
                | Suspension::MetadataUnconfirmed,
            ) => Some(epoch),
            Role::Suspended(_, Suspension::LogAheadOfMetadata | Suspension::Replaced) | Role::Follower => None,
        }
    }

    /// Whether it may answer from the state that it has as the leader, even if it cannot append now.
    pub fn may_answer(self) -> bool {
        self.lasting_epoch().is_some() && !self.lacks_proof()
    }

    /// Whether it must give no answer that a successor, or the bucket, could have outdated.
    pub fn lacks_proof(self) -> bool {
        matches!(self.suspension(), Some(Suspension::NoProof | Suspension::BehindBucket))
    }

    /// The reason for a suspension.
    pub fn suspension(self) -> Option<Suspension> {
        match self {
            Role::Suspended(_, reason) => Some(reason),
            Role::Leader(_) | Role::MirrorLeader(_) | Role::Follower => None,
        }
    }
}

impl Partition {
    /// What this replica may do at this moment. Takes no lock and makes no system call.
    pub fn role(&self) -> Role {
        self.role_in(&self.leadership.load())
    }

    /// The role for a caller that has the leadership already.
    #[inline]
    pub(super) fn role_in(&self, leadership: &Leadership) -> Role {
        if !leadership.is_local {
            return Role::Follower;
        }
        match self.suspension(leadership) {
            Some(reason) => Role::Suspended(leadership.epoch, reason),
            None if leadership.leads_mirror => Role::MirrorLeader(leadership.epoch),
            None => Role::Leader(leadership.epoch),
        }
    }

    #[inline]
    fn suspension(&self, leadership: &Leadership) -> Option<Suspension> {
        let availability = &self.background.availability;
        if leadership.is_behind_logs {
            Some(Suspension::LogAheadOfMetadata)
        } else if self.has_newer_epoch(leadership) || leadership.epoch <= self.ended_epoch.get() {
            Some(Suspension::Replaced)
        } else if leadership.replicas.len() > 1 && !availability.proof.covers(leadership.successors()) {
            Some(Suspension::NoProof)
        } else if self.awaits_bucket_in(leadership.epoch) {
            Some(Suspension::BehindBucket)
        } else if availability.disk.is_stuck() {
            Some(Suspension::DiskStuck)
        } else if leadership.replicas.len() > 1 && availability.is_unconfirmed.load(Ordering::Relaxed) {
            Some(Suspension::MetadataUnconfirmed)
        } else {
            None
        }
    }

    /// Whether a leader has been elected that `leadership` does not name.
    pub(super) fn has_newer_epoch(&self, leadership: &Leadership) -> bool {
        leadership.epoch < self.newer_epoch.get()
    }

    /// Sets the epoch of another leader, which the applied metadata lacks. Until it has this epoch, clients get "not the leader".
    pub fn set_newer_epoch(&self, epoch: Option<LeaderEpoch>) {
        let newer = epoch.unwrap_or(LeaderEpoch::NONE);
        if self.newer_epoch.set(newer) < newer {
            self.wake_all();
        }
    }
}

impl PartitionManager {
    /// Refuses records for partitions with other replicas, until [`confirm_metadata`](PartitionManager::confirm_metadata).
    pub fn distrust_metadata(&self) {
        self.background.availability.is_unconfirmed.store(true, Ordering::Relaxed);
    }

    /// Accepts records again, because the applied metadata comes from the active controller.
    pub fn confirm_metadata(&self) {
        self.background.availability.is_unconfirmed.store(false, Ordering::Relaxed);
    }
}
