//! Whether the leader of a partition is known to have all committed records of the local replica.
//!
//! The replica *matches* the leader of an epoch if it was in the ISR in that epoch, if the leader has answered a fetch without a
//! divergence, or if it matched the previous leader and the election was clean. The metadata does not record earlier unclean elections, so
//! a replica that has missed some changes, or has seen the partition without a leader, must compare its log again.

use crate::hosted::Partition;
use crate::leadership::Leadership;
use crate::metadata::PartitionRegistration;
use crate::types::{BrokerId, LeaderEpoch, Offset};

impl Partition {
    /// Whether all records of this follower were deleted, and a comparison with its leader may start it again below its end.
    pub fn may_lose_its_end(&self) -> bool {
        let epoch = self.leadership().epoch;
        if self.following.is_electable_in(epoch) || self.following.matches_in(epoch) {
            return false;
        }
        let positions = self.positions();
        let end = positions.log_end.offset;
        end > Offset::ZERO && positions.log_start == end
    }

    /// Whether this follower must pass the log start of its leader to [`accept_leader_start`](Partition::accept_leader_start) before it
    /// fetches. Its log is empty and has no epoch, so the leader cannot find a divergence, and would count the fetch for the ISR.
    pub fn needs_leader_start(&self) -> bool {
        self.may_lose_its_end() && self.last_deleted_epoch(self.leadership().epoch).is_none()
    }

    /// Returns whether this empty log can continue that of the leader of `epoch`. Otherwise it must start again at `leader_start`: after an
    /// unclean election, the leader may have written other records below its end.
    pub fn accept_leader_start(&self, epoch: LeaderEpoch, leader_start: Offset) -> bool {
        let is_accepted = leader_start >= self.positions().log_end.offset;
        if is_accepted {
            self.following.set_matched(epoch);
        }
        is_accepted
    }

    /// Must be called with new metadata, before it replaces the leadership.
    pub(crate) fn update_match(&self, next: &PartitionRegistration, local: BrokerId) {
        if (next.leader.is_some() && next.isr.contains(&local)) || self.matches_after(next) {
            self.following.set_matched(next.leader_epoch);
        }
    }

    /// Whether a replica that this new metadata removes can be deleted. After a cancelled move, fewer than `min.insync.replicas` others may
    /// have the records that were acknowledged with its help.
    pub(crate) fn is_redundant_after(&self, next: &PartitionRegistration, local: BrokerId) -> bool {
        let was_electable = {
            let leadership = self.leadership();
            leadership.is_eligible || leadership.isr.contains(&local)
        };
        self.matches_after(next) && (!was_electable || self.has_min_insync_replicas(&Leadership::new(next, local)))
    }

    /// Whether the leader in this new metadata has all committed records of the local replica.
    pub(crate) fn matches_after(&self, next: &PartitionRegistration) -> bool {
        let leadership = self.leadership();
        // The ISR proves nothing if the metadata is older than the log.
        let is_known = self.last_record_epoch() <= Some(leadership.epoch);
        is_known && self.following.matches_in(leadership.epoch) && is_clean_change(&leadership, next)
    }
}

/// Whether no unclean election lies between two states of a partition.
fn is_clean_change(before: &Leadership, after: &PartitionRegistration) -> bool {
    let Some((old_leader, new_leader)) = before.leader.zip(after.leader) else { return false };
    let mut removed = before.replicas.iter().filter(|id| !after.replicas.contains(id));
    // That takes a leader epoch.
    let has_removed = removed.clone().next().is_some();
    // A move ends with a leader from the ISR. A cancellation, which removes only new replicas, may elect any other one.
    let has_moved = removed.any(|id| !before.adding.contains(id));
    match after.leader_epoch.0.saturating_sub(before.epoch.0) {
        0 => true,
        _ if after.placement.is_recovering => false,
        1 => has_moved || before.isr.contains(&new_leader),
        // An election of the preferred leader often follows a move at once.
        2 => has_removed && after.isr.contains(&old_leader),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::BrokerConfig;
    use crate::metadata::Placement;
    use crate::runtime::Clock;
    use crate::storage::DataDirectory;
    use crate::tests::registration;
    use crate::types::{PartitionIndex, TimestampMs, TopicId, TopicName, TopicPartition};
    use crate::{FetchedRecords, PartitionManager, Truncation};
    use std::sync::Arc;

    const LOCAL: BrokerId = BrokerId(1);

    /// A replica whose empty log has started again at offset 100.
    fn replica(metadata: &PartitionRegistration) -> (tempfile::TempDir, Arc<Partition>) {
        let (root, clock) = (tempfile::tempdir().unwrap(), Clock::system());
        let directory = DataDirectory::open(root.path(), LOCAL).unwrap();
        let name = TopicPartition { topic: TopicName::new("orders").unwrap(), partition: PartitionIndex(0) };
        let (id, config) = (TopicId::random(), BrokerConfig::default());
        let log = directory.open_log(&name, id, config.log.clone(), &clock).unwrap();
        let restart = [(&log, Truncation::FullyAndStartAt(Offset(100)))];
        let log = directory.truncate_logs(&restart, &clock).remove(0).unwrap().log;
        let background = PartitionManager::new(Arc::new(config), directory, clock).background;
        (root, Arc::new(Partition::new(name, id, log, background, metadata, LOCAL).unwrap()))
    }

    #[test]
    fn an_empty_log_without_an_epoch_is_compared_with_the_start_of_each_unknown_leader() {
        let (_root, partition) = replica(&registration(4, &[1, 2, 3], &[2, 3]));
        assert_eq!(partition.fetch_state(LOCAL).unwrap().last_epoch, None);
        assert!(!partition.accept_leader_start(LeaderEpoch(4), Offset(0)));
        assert!(partition.needs_leader_start());
        assert!(partition.accept_leader_start(LeaderEpoch(4), Offset(100)));
        assert!(!partition.needs_leader_start());
        partition.apply_metadata(&registration(5, &[1, 2, 3], &[3]), LOCAL).unwrap();
        assert!(!partition.needs_leader_start(), "the election was clean");
        partition.apply_metadata(&registration(7, &[1, 2, 3], &[2]), LOCAL).unwrap();
        assert!(partition.needs_leader_start());
        assert!(
            !replica(&registration(4, &[1, 2], &[2, 1])).1.needs_leader_start(),
            "a member of the ISR keeps its end"
        );
    }

    #[test]
    fn a_replica_matches_after_a_move_unless_it_has_missed_elections() {
        let (_root, partition) = replica(&registration(4, &[1, 2, 3], &[2, 1]));
        assert!(partition.matches_after(&registration(5, &[3], &[3])));
        assert!(partition.matches_after(&registration(6, &[3, 2], &[3, 2])));
        assert!(!partition.matches_after(&registration(6, &[3], &[3])));
        assert!(!partition.matches_after(&registration(7, &[3, 2], &[3, 2])));
        assert!(!partition.matches_after(&registration(5, &[3], &[])));
        let placement = Arc::new(Placement { is_recovering: true, ..Placement::default() });
        assert!(!partition.matches_after(&PartitionRegistration { placement, ..registration(5, &[3], &[3]) }));
    }

    #[test]
    fn a_new_replica_matches_after_a_cancelled_move_only_if_the_leader_was_in_the_isr() {
        let placement = Arc::new(Placement { adding: vec![LOCAL, BrokerId(2)], ..Placement::default() });
        let moving = |isr| PartitionRegistration { placement: placement.clone(), ..registration(4, &[1, 2, 3], isr) };
        let cancelled = registration(5, &[3], &[3]);
        assert!(replica(&moving(&[1, 3])).1.matches_after(&cancelled));
        assert!(!replica(&moving(&[1])).1.matches_after(&cancelled));
    }

    #[test]
    fn after_a_time_without_a_leader_a_replica_matches_only_when_it_has_fetched() {
        let (_root, partition) = replica(&registration(4, &[1, 2], &[1]));
        partition.apply_metadata(&registration(5, &[1, 2], &[]), LOCAL).unwrap();
        partition.apply_metadata(&registration(6, &[1, 2], &[2]), LOCAL).unwrap();
        assert!(!partition.matches_after(&registration(7, &[2], &[2])));
        let fetched = FetchedRecords { records: &[], high_watermark: Offset(100), log_start: Offset(100) };
        partition.append_as_follower(LeaderEpoch(6), fetched, TimestampMs(1)).unwrap();
        assert!(partition.matches_after(&registration(7, &[2], &[2])));
    }
}
