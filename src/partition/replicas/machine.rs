//! The brokers on this broker's machine, and which of their replicas must wait for the disk.
//!
//! Copies in the memory of one machine are lost together. So a leader whose whole ISR is here syncs before it commits. After a power
//! failure, the controller compares the logs of all replicas, and elects one that has at least those records.
//!
//! Invariants:
//! * brokers share a machine only if they have registered the same boot id;
//! * followers wait only if that election could miss the leader's log.

use crate::leadership::Leadership;
use crate::metadata::{Broker, ClusterImage};
use crate::types::BrokerId;

/// A machine with several brokers, of which this broker is one.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct SharedMachine {
    pub(crate) local: BrokerId,
    /// Including the local one.
    pub(crate) brokers: Vec<BrokerId>,
    /// Whether the controllers are known to compare logs. Those of Apache Kafka elect a member of the last ISR, whatever its disk has.
    pub(crate) are_logs_compared: bool,
}

impl SharedMachine {
    /// The machine of the broker `local`; `None` if no other broker is known to run there.
    pub(crate) fn find(image: &ClusterImage, local: BrokerId) -> Option<SharedMachine> {
        let boot_id = image.brokers.get(&local).and_then(Broker::boot_id)?;
        let here = image.brokers.values().filter(|broker| broker.boot_id() == Some(boot_id));
        let brokers: Vec<BrokerId> = here.map(|broker| broker.id).collect();
        let are_logs_compared = image.records_unclean_elections();
        (brokers.len() > 1).then_some(SharedMachine { local, brokers, are_logs_compared })
    }

    /// Whether the local replica must have the records of `acks=all` on disk before they are committed.
    pub(crate) fn needs_sync(&self, leadership: &Leadership) -> bool {
        let Leadership { is_local, isr, adding, removing, .. } = leadership;
        let is_here = |id: &BrokerId| self.brokers.contains(id);
        if (*is_local || !self.are_logs_compared) && isr.iter().all(is_here) {
            return true;
        }
        // The end of a reassignment deletes replicas, which may have the only copy on disk, or the only one on another machine.
        let stays = |id: &&BrokerId| !removing.contains(id);
        !removing.is_empty() && stays(&&self.local) && isr.iter().chain(adding).filter(stays).all(is_here)
    }
}
