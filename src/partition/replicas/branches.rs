//! Keeps a branch that was never committed from winning the comparison of the logs after a power failure.
//!
//! A new leader commits the records of earlier epochs that it has, and acknowledges their retries. A leader in between may have written
//! other records at those offsets. Until the new one appends a record, that log ends in the later epoch, and would be elected.
//!
//! Invariants:
//! * before it commits anything, such a leader has its log and its own epoch on disk;
//! * a log is compared by the epoch that its file lists at the log end. That epoch began with these very records, so they include all that
//!   were committed before it;
//! * metadata from before the broker's registration makes no epoch durable, because the log may have lost records since.

use crate::hosted::Partition;
use crate::leadership::Leadership;
use crate::metadata::PartitionRegistration;
use crate::storage::{self, Appender};
use crate::types::LeaderEpoch;
use std::sync::atomic::Ordering;

/// When a leader saves its epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EpochSave {
    /// With its first record. A failover or a start elects thousands of leaders at once, one after the other.
    Later,
    /// At once, without a sync.
    Written,
    /// At once, and durably.
    Synced,
}

impl EpochSave {
    pub(crate) fn begin(self, log: &mut Appender<'_>, epoch: LeaderEpoch) -> Result<(), storage::Error> {
        match self {
            EpochSave::Later => log.assign_epoch_lazily(epoch),
            EpochSave::Written => log.assign_epoch(epoch),
            EpochSave::Synced => log.assign_epoch_durably(epoch),
        }
    }
}

impl Partition {
    /// The leader epoch by which this log is compared with the others when the partition has no leader.
    pub fn compared_epoch(&self) -> Option<LeaderEpoch> {
        let last = self.last_record_epoch()?;
        // The file has no checksum.
        let is_plausible = |begun: &LeaderEpoch| (last..self.leadership().epoch).contains(begun);
        self.log().saved_epoch_from(self.positions().log_end.offset).filter(is_plausible).or(Some(last))
    }

    /// Decides when the epoch of `next` is saved, and syncs the records that must be on disk before. Not for the holder of the append lock.
    pub(crate) fn prepare_epoch(&self, next: &Leadership, metadata: &PartitionRegistration) -> EpochSave {
        // An unclean election has either compared all logs, or given up the missing ones.
        if self.background.rounds.is_some() && !metadata.placement.is_recovering && self.may_lose_to_branch(next) {
            // A log that fails logs the cause itself.
            let _ = self.log().flush();
            return EpochSave::Synced;
        }
        if next.epoch == LeaderEpoch(0) { EpochSave::Written } else { EpochSave::Later }
    }

    fn may_lose_to_branch(&self, next: &Leadership) -> bool {
        let before = self.leadership();
        let is_elected = next.is_local && !next.leads_mirror && next.replicas.len() > 1 && next.epoch > before.epoch;
        let is_confirmed =
            before.epoch != LeaderEpoch::NONE && !self.background.availability.is_unconfirmed.load(Ordering::Relaxed);
        let positions = self.positions();
        let has_uncommitted = positions.high_watermark.offset < positions.log_end.offset;
        // The leader that has saved its epoch for the committed records may be among the removed ones.
        let loses_replica = next.replicas.len() < before.replicas.len();
        is_elected
            && is_confirmed
            && (has_uncommitted || loses_replica)
            && self.last_record_epoch().is_some_and(|last| last.0 < next.epoch.0 - 1)
    }
}
