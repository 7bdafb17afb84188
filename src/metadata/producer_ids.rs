//! The gap in the producer ids that follows a restore or a recovery.
//!
//! The lost part of the metadata log may have given out further ids. Partitions would take the batches of two producers with one id for
//! duplicates.

use super::image::ClusterImage;
use super::records::{MetadataRecord, ProducerIdsRecord};
use crate::types::{BrokerEpoch, BrokerId, ProducerId};

/// More ids than the lost part of a log can have allocated.
const GAP: i64 = 100_000_000;

impl ClusterImage {
    /// The record that leaves `count` gaps.
    pub fn skip_producer_ids(&self, broker_id: BrokerId, count: i32) -> MetadataRecord {
        let next_producer_id = ProducerId(self.next_producer_id.0.saturating_add(GAP * i64::from(count)));
        ProducerIdsRecord { broker_id, broker_epoch: BrokerEpoch(-1), next_producer_id }.into()
    }

    /// Whether a gap may follow this id. True also for an id that is merely very old.
    pub fn may_precede_restore(&self, id: ProducerId) -> bool {
        id.0 < self.next_producer_id.0 - GAP
    }
}
