//! What a replica does while its disk is full: it stops fetching, and leaves the ISR.
//!
//! Invariants:
//! * nothing here takes the append lock, whose holder may be waiting for the disk;
//! * a replica on a full disk stops fetching before it leaves the ISR. Otherwise, the leader would add it again whenever it has reached
//!   the high watermark;
//! * internal topics continue on a full disk, in its reserve, because consumers need them.
//!
//! `replication` sets this state.
//!
//! The last member of an ISR stays the leader, and rejects records. A follower that the ISR needs for
//! `min.insync.replicas` stays until it cannot store a record; such a leader hands over, and rejoins as a follower.

use super::hosted::Partition;
use super::leadership::Leadership;
use super::manager::PartitionManager;
use crate::runtime::Disk;
use crate::storage::DiskReserve;
use crate::types::{BrokerId, LeaderEpoch};
use std::sync::atomic::Ordering;

impl Partition {
    /// The disk of the log.
    pub fn disk(&self) -> &Disk {
        &self.background.availability.disk
    }

    /// Marks a partition whose log start has moved. If no record is left, its space is freed at once.
    pub(super) fn mark_trimmed(&self) {
        self.mark_changed();
        if let Some(reserve) = self.background.availability.reserve.as_ref().filter(|_| self.log().has_trimmed_active())
        {
            reserve.size_limit().wake_retention();
        }
    }

    /// Whether this follower must not fetch, because its disk is full, and the partition works without it or has records that do not fit.
    pub fn waits_for_space(&self, local: BrokerId) -> bool {
        if !self.background.availability.is_full.load(Ordering::Relaxed) {
            return false;
        }
        let leadership = self.leadership();
        self.is_spare(&leadership, local) || self.refused_in.get() == leadership.epoch
    }

    /// Whether this replica must leave the ISR, given that its disk is full.
    ///
    /// A replica that `min.insync.replicas` needs stays until it lacks records, because the high watermark cannot reach the last
    /// acknowledged ones without it. Such a leader gives way only in `first_epoch`, the first in which it led with a full disk: the other
    /// disks may be full, too.
    pub fn must_leave_isr(&self, leadership: &Leadership, local: BrokerId, first_epoch: LeaderEpoch) -> bool {
        if !leadership.isr.contains(&local) || leadership.isr.len() == 1 {
            return false;
        }
        if self.background.availability.reserve.as_deref().is_some_and(refuses_only_producers) {
            // With too small an ISR, the followers that have stopped for `max_size` would be needed, and copy far beyond their limits.
            return self.is_spare(leadership, local);
        }
        let was_refused = self.refused_in.get() == leadership.epoch;
        let is_useless = if leadership.is_local {
            leadership.epoch == first_epoch && (was_refused || !self.topic_partition().topic.is_internal())
        } else {
            was_refused
        };
        is_useless || self.is_spare(leadership, local)
    }

    /// Whether this is a replica of users' records, and the others in the ISR are enough to commit.
    fn is_spare(&self, leadership: &Leadership, local: BrokerId) -> bool {
        let required = (self.config().insync_replicas_min as usize).min(leadership.replicas.len());
        let others = leadership.isr.iter().filter(|id| **id != local).count();
        others >= required && !self.topic_partition().topic.is_internal()
    }
}

impl PartitionManager {
    /// The disk of the data directory.
    pub fn disk(&self) -> &Disk {
        &self.disk
    }

    /// Whether the last [`check_space`](PartitionManager::check_space) found the disk full.
    pub fn is_disk_full(&self) -> bool {
        self.background.availability.is_full.load(Ordering::Relaxed)
    }

    /// Whether the disk lacks space for users' records. Blocks on the disk.
    pub fn lacks_space(&self) -> bool {
        self.reserve.is_short(self.now()) || self.reserve.size_limit().refuses_producers()
    }

    /// The free space that users' records may take; `None` if the file system reports no sizes. Blocks on the disk.
    pub fn free_bytes(&self) -> Option<u64> {
        self.reserve.known_free_bytes()
    }

    /// The size at which `max_size` rolls the segments of a log of this size.
    pub fn roll_bytes(&self, log_bytes: u64) -> u64 {
        self.reserve.size_limit().roll_bytes(log_bytes)
    }

    /// Finds that out, for the replicas of a cluster. Blocks on the disk.
    pub fn check_space(&self) {
        let is_short = self.lacks_space();
        if self.background.availability.is_full.swap(is_short, Ordering::Relaxed) != is_short {
            // The fetchers look up their partitions again.
            self.versions.reset();
            self.applied.send_modify(|_| {});
        }
    }
}

fn refuses_only_producers(reserve: &DiskReserve) -> bool {
    reserve.size_limit().refuses_producers() && !reserve.has_shortage()
}
