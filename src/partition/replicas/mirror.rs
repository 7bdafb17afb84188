//! The leader of a mirrored partition, which appends the batches of another cluster as a follower would.
//!
//! Invariants:
//! * until the promotion, the log has only the leader epochs of the source. Those of the partition are higher;
//! * a response of the source is appended only in the leader epoch, and at the log end, for which it was requested.

use crate::hosted::Partition;
use crate::record::BatchInfo;
use crate::storage::FollowError;
use crate::types::{LeaderEpoch, Offset, TimestampMs};
use crate::{ReadError, Role};
use std::sync::Arc;

impl Partition {
    /// Whether this broker leads the partition, and only a mirror may append to it.
    pub fn leads_mirror(&self) -> bool {
        self.leadership().leads_mirror
    }

    /// Whether enough replicas are in sync to commit records.
    pub fn can_commit(&self) -> bool {
        self.has_min_insync_replicas(&self.leadership())
    }

    /// The leader epoch of the record at an offset; `None` if it was deleted.
    pub fn epoch_at(&self, offset: Offset) -> Option<LeaderEpoch> {
        self.log().epoch_at(offset).filter(|_| offset >= self.log_start())
    }

    /// The header of the batch that ends the log. Blocks on the disk.
    ///
    /// # Errors
    /// The log cannot be read.
    pub fn last_batch(&self) -> Result<Option<BatchInfo>, ReadError> {
        Ok(self.log().last_batch()?)
    }

    /// Appends batches of the source. Returns `false` if the leader `epoch` or the log `end` has changed, or the topic was promoted.
    ///
    /// # Errors
    /// The records could not be appended.
    pub fn append_mirrored(
        self: &Arc<Self>,
        epoch: LeaderEpoch,
        end: Offset,
        records: &[u8],
        now: TimestampMs,
    ) -> Result<bool, FollowError> {
        if self.disk().is_stuck() {
            return Ok(false);
        }
        let (before, after, appended) = {
            let mut log = self.log().lock();
            let before = log.positions();
            if self.role() != Role::MirrorLeader(epoch) || before.log_end.offset != end {
                return Ok(false);
            }
            let appended = self.append_copied(&mut log, epoch, records, now);
            self.advance_high_watermark(&mut log);
            (before, log.positions(), appended)
        };
        self.notify_progress(&before, &after);
        if appended.is_err() {
            self.wake_all();
        }
        appended.map(|()| true)
    }
}
