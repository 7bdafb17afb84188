//! The log directories of brokers, and which replica is in which of them (KIP-858).
//!
//! Source: Kafka's `DirectoryId`, `BrokerRegistration` and `ClusterControlManager.defaultDir`.

use super::{Broker, PartitionRegistration};
use crate::types::{BrokerId, LeaderEpoch};
use std::collections::BTreeMap;
use uuid::Uuid;

/// Ids that are no directories but say what is known about one (`DirectoryId`).
pub mod directory_id {
    use uuid::Uuid;

    /// The replica is older than directory ids.
    pub const MIGRATING: Uuid = Uuid::nil();
    /// The broker has not said yet where it keeps the replica.
    pub const UNASSIGNED: Uuid = Uuid::from_u128(1);
    /// The replica was in a directory that is offline.
    pub const LOST: Uuid = Uuid::from_u128(2);

    /// Whether no directory can have this id.
    pub fn is_reserved(id: Uuid) -> bool {
        id.as_u128() < 100
    }
}

impl Broker {
    /// Whether the broker can lead partitions and join ISRs.
    pub fn is_active(&self) -> bool {
        !self.fenced && !self.in_controlled_shutdown
    }

    /// Whether a replica in this directory is available.
    pub fn has_online_directory(&self, id: Uuid) -> bool {
        match id {
            directory_id::MIGRATING | directory_id::UNASSIGNED => true,
            directory_id::LOST => false,
            // A broker without directories registered before they had ids.
            _ => self.log_dirs.is_empty() || self.log_dirs.contains(&id),
        }
    }

    /// The directory of a new replica. A broker with several directories chooses one itself, and reports it.
    pub fn default_directory(&self) -> Uuid {
        match self.log_dirs.as_slice() {
            [] => directory_id::MIGRATING,
            [only] => *only,
            _ => directory_id::UNASSIGNED,
        }
    }

    /// Whether the broker accepts new replicas: not all of its directories are cordoned.
    pub fn has_uncordoned_directory(&self) -> bool {
        let cordoned = self.cordoned_log_dirs.as_deref().unwrap_or_default();
        self.log_dirs.is_empty() || self.log_dirs.iter().any(|directory| !cordoned.contains(directory))
    }
}

impl PartitionRegistration {
    /// The directory of a broker's replica; `None` if the broker has none.
    pub fn directory(&self, broker: BrokerId) -> Option<Uuid> {
        let place = self.replicas.iter().position(|replica| *replica == broker)?;
        Some(self.placement.directories.get(place).copied().unwrap_or(directory_id::MIGRATING))
    }

    /// Whether the directory of a broker's replica is not among those with which it has registered, as after the loss of a disk.
    pub fn has_replaced_directory(&self, broker: &Broker) -> bool {
        self.directory(broker.id).is_some_and(|id| id != directory_id::LOST && !broker.has_online_directory(id))
    }

    /// The leader epoch before which a broker's replica may have had records that the partition never got back. An only replica can lose
    /// them at each start.
    pub fn complete_since(&self, broker: BrokerId) -> Option<LeaderEpoch> {
        if *self.replicas == [broker] { Some(LeaderEpoch(i32::MAX)) } else { self.placement.unclean_epoch }
    }

    /// Whether it has had no leader since `klamm cluster recover`, so that any broker may have its best copy.
    pub fn awaits_copies(&self) -> bool {
        self.leader.is_none() && self.placement.unclean_epoch == Some(self.leader_epoch)
    }

    /// Whether an empty replica on this broker must not get a directory yet, with which it could be elected: the partition has no leader,
    /// and another registered broker may still have its records.
    pub fn must_hold_back(&self, empty: BrokerId, brokers: &BTreeMap<BrokerId, Broker>) -> bool {
        let mut others = self.replicas.iter().filter(|id| **id != empty).filter_map(|id| brokers.get(id));
        self.leader.is_none() && others.any(|broker| !self.has_replaced_directory(broker))
    }
}
