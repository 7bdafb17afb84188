//! The brokers on this broker's machine, and which of their replicas must wait for the disk.
//!
//! Copies in the memory of one machine are lost together. So a leader whose whole ISR is here syncs before it commits. After a power
//! failure, the controller compares the logs of all replicas, and elects one that has at least those records.
//!
//! Invariants:
//! * brokers share a machine only if they have registered the same boot id;
//! * followers wait only if that election could miss the leader's log;
//! * a replica that can end a reassignment (`moves`) is one that waits.

use crate::leadership::Leadership;
use crate::metadata::{Broker, ClusterImage};
use crate::types::BrokerId;

/// The machine of this broker.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Machine {
    pub(crate) local: BrokerId,
    /// Including the local one.
    pub(crate) brokers: Vec<BrokerId>,
    /// Whether the controllers are known to compare logs. Those of Apache Kafka elect a member of the last ISR, whatever its disk has.
    pub(crate) are_logs_compared: bool,
}

impl Machine {
    /// The machine of the broker `local`; `None` if it has registered no boot id.
    pub(crate) fn find(image: &ClusterImage, local: BrokerId) -> Option<Machine> {
        let boot_id = image.brokers.get(&local).and_then(Broker::boot_id)?;
        let here = image.brokers.values().filter(|broker| broker.boot_id() == Some(boot_id));
        let brokers: Vec<BrokerId> = here.map(|broker| broker.id).collect();
        let are_logs_compared = image.records_unclean_elections();
        Some(Machine { local, brokers, are_logs_compared })
    }

    /// Whether the local replica must have the records of `acks=all` on disk before they are committed.
    pub(crate) fn needs_sync(&self, leadership: &Leadership) -> bool {
        let is_isr_here = || leadership.isr.iter().all(|id| self.brokers.contains(id));
        ((leadership.is_local || !self.are_logs_compared) && is_isr_here()) || self.is_left_by_move(leadership)
    }

    /// Whether a reassignment may be waiting only for the local replica's disk.
    pub(crate) fn can_end_move(&self, leadership: &Leadership) -> bool {
        let Leadership { isr, adding, removing, .. } = leadership;
        self.is_left_by_move(leadership)
            && isr.contains(&self.local)
            && adding.iter().all(|id| isr.contains(id) || removing.contains(id))
    }

    /// Whether a reassignment keeps the local replica, and no copy elsewhere. Its end deletes replicas, which may have the only copy on
    /// disk, or the only one on another machine.
    fn is_left_by_move(&self, leadership: &Leadership) -> bool {
        let Leadership { isr, adding, removing, .. } = leadership;
        let stays = |id: &&BrokerId| !removing.contains(id);
        !removing.is_empty()
            && stays(&&self.local)
            && isr.iter().chain(adding).filter(stays).all(|id| self.brokers.contains(id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::SupportedFeature;
    use crate::tests::registration;
    use crate::types::{BrokerEpoch, ClusterId};

    fn ids(ids: &[i32]) -> Vec<BrokerId> {
        ids.iter().copied().map(BrokerId).collect()
    }

    #[test]
    fn only_brokers_with_the_same_known_boot_id_share_a_machine() {
        let mut image = ClusterImage::new(ClusterId("cluster".into()));
        for (id, boot_id) in (1..).map(BrokerId).zip([Some("a"), Some("a"), Some("b"), None, None]) {
            let broker = Broker {
                id,
                epoch: BrokerEpoch(1),
                incarnation: uuid::Uuid::nil(),
                endpoints: Vec::new(),
                features: boot_id.map(SupportedFeature::for_boot_id).into_iter().collect(),
                rack: None,
                fenced: false,
                in_controlled_shutdown: false,
                log_dirs: Vec::new(),
                cordoned_log_dirs: None,
            };
            image.brokers.insert(id, broker);
        }
        let brokers = |local| Machine::find(&image, BrokerId(local)).map(|machine| machine.brokers);
        assert_eq!([1, 2].map(brokers), [Some(ids(&[1, 2])), Some(ids(&[1, 2]))]);
        assert_eq!([3, 4, 6].map(brokers), [Some(ids(&[3])), None, None]);
    }

    /// Brokers 1 to 4 share the machine, and the first member of the ISR leads.
    #[test]
    fn followers_wait_only_if_an_election_could_miss_the_log_of_the_leader() {
        for (isr, adding, removing, are_logs_compared, waiting) in [
            (&[1, 2, 3][..], &[][..], &[][..], true, &[1][..]),
            (&[1, 2, 5], &[], &[], true, &[]),
            (&[1, 2, 3], &[], &[], false, &[1, 2, 3, 4]),
            (&[1, 2, 5], &[], &[], false, &[]),
            (&[1, 2, 3], &[4], &[], true, &[1]),
            (&[1, 2, 3], &[4], &[1], true, &[1, 2, 3, 4]),
            (&[1, 2, 3], &[4], &[3], true, &[1, 2, 4]),
            (&[1, 2, 3], &[5], &[1], true, &[1]),
            (&[5, 2, 3], &[4], &[5], true, &[1, 2, 3, 4]),
        ] {
            let waits = |local: &BrokerId| {
                let leadership = Leadership::new(&registration(1, &[1, 2, 3, 4, 5], isr), *local);
                let leadership = Leadership { adding: ids(adding), removing: ids(removing).into(), ..leadership };
                Machine { local: *local, brokers: ids(&[1, 2, 3, 4]), are_logs_compared }.needs_sync(&leadership)
            };
            let found: Vec<_> = ids(&[1, 2, 3, 4]).into_iter().filter(waits).collect();
            assert_eq!(found, ids(waiting), "{isr:?} {adding:?} {removing:?} {are_logs_compared}");
        }
    }

    /// Brokers 1 to 3 share the machine.
    #[test]
    fn a_replica_that_stays_in_sync_can_end_a_move_that_leaves_no_copy_elsewhere() {
        for (isr, adding, removing, able) in [
            (&[1, 2, 3][..], &[][..], &[][..], &[][..]),
            (&[1, 2, 3], &[], &[1], &[2, 3]),
            (&[1, 2], &[3], &[1], &[]),
            (&[1, 3], &[3], &[1], &[3]),
            (&[5, 2], &[2], &[5], &[2]),
            (&[1, 2, 5], &[], &[1], &[]),
            (&[1, 4], &[4, 5], &[4, 5], &[1]),
        ] {
            let can_end = |local: &BrokerId| {
                let leadership = Leadership::new(&registration(1, &[1, 2, 3, 4, 5], isr), *local);
                let leadership = Leadership { adding: ids(adding), removing: ids(removing).into(), ..leadership };
                let machine = Machine { local: *local, brokers: ids(&[1, 2, 3]), are_logs_compared: true };
                assert!(machine.needs_sync(&leadership) || !machine.can_end_move(&leadership));
                machine.can_end_move(&leadership)
            };
            let found: Vec<_> = ids(&[1, 2, 3]).into_iter().filter(can_end).collect();
            assert_eq!(found, ids(able), "{isr:?} {adding:?} {removing:?}");
        }
    }
}
