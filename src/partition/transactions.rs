//! Transactions in a partition: verification of producers, and markers.

use super::{AppendError, Partition};
use crate::Acks;
use crate::record::{BatchInfo, EndMarker};
use crate::storage::{ActiveProducer, LeaderBatch, Outcome, ProducerError, TransactionRole, Verification};
use crate::types::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, TimestampMs};
use std::sync::Arc;

/// Why a transaction marker could not be appended.
#[derive(Debug, thiserror::Error)]
pub enum MarkerError {
    /// The partition does not accept records now.
    #[error(transparent)]
    Append(#[from] AppendError),
    /// The partition has seen a newer producer epoch or coordinator epoch.
    #[error(transparent)]
    Refused(#[from] ProducerError),
}

impl Partition {
    /// Starts to verify with the transaction coordinator that the partition belongs to the producer's transaction. `None` if the
    /// transaction has already written here, which makes the verification unnecessary.
    pub fn begin_verification(&self, producer: ProducerId, epoch: ProducerEpoch) -> Option<Verification> {
        self.log().begin_verification(producer, epoch)
    }

    /// Whether a batch repeats one that the log has. `false` while the disk hangs, because an append may hold the lock.
    pub fn is_duplicate(&self, batch: &BatchInfo) -> bool {
        !self.disk().is_stuck() && self.log().is_duplicate(batch)
    }

    /// See [`Log::postpone`](crate::storage::Log::postpone).
    pub fn postpone(&self, batch: &BatchInfo, now: TimestampMs) {
        if !self.disk().is_stuck() {
            self.log().postpone(batch, now);
            self.mark_for(crate::chores::Chore::Producers);
        }
    }

    /// The state of the producers that have written here.
    pub fn producers(&self) -> Vec<ActiveProducer> {
        self.log().producers()
    }

    /// Appends the marker that ends a producer's transaction, in this leader epoch or in any. Returns the offset after it.
    ///
    /// # Errors
    /// [`MarkerError`].
    pub fn append_marker(
        self: &Arc<Self>,
        epoch: Option<LeaderEpoch>,
        marker: &EndMarker,
        now: TimestampMs,
    ) -> Result<Offset, MarkerError> {
        if self.leads_mirror() {
            // The transaction could write nothing here, and must still be able to end.
            return Ok(self.positions().high_watermark.offset);
        }
        let bytes = marker.build(now);
        let info = BatchInfo::parse_header(&bytes).expect("a marker is a valid batch");
        let mut batch = [LeaderBatch { role: TransactionRole::Marker(*marker), ..LeaderBatch::new(&bytes[..], info) }];
        self.append_in_epoch(epoch, &mut batch, Acks::All, now)?;
        match batch[0].outcome {
            Outcome::Refused(refusal) => Err(refusal.into()),
            Outcome::Appended { .. } | Outcome::Duplicate { .. } | Outcome::Pending => Ok(batch[0].info.next_offset()),
        }
    }
}
