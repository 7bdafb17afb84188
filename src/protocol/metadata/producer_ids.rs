//! The gaps in the producer ids: after a restore or a recovery, and before the first mirrored topic.
//!
//! The lost part of the metadata log may have given out further ids, and so has the source of a mirror. Partitions would take the batches
//! of two producers with one id for duplicates.

use super::image::ClusterImage;
use super::records::{MetadataRecord, ProducerIdsRecord};
use crate::types::{BrokerEpoch, BrokerId, ProducerId};

/// More ids than the lost part of a log can have allocated.
const GAP: i64 = 100_000_000;
/// Clusters begin in the first range of this size, and move to a random one with their first mirrored topic.
const RANGE: i64 = 1 << 40;
const RANGES: u128 = 1 << 22;
/// A recovery derives its ids from the time, which stays below this range for centuries.
const FIRST_RANDOM_RANGE: i64 = 1 << 13;

impl ClusterImage {
    /// The record that moves the ids away from those of other clusters; `None` if that has happened.
    pub fn leave_common_producer_ids(&self, random: u128) -> Option<MetadataRecord> {
        let next_producer_id = ProducerId(RANGE * (FIRST_RANDOM_RANGE + (random % RANGES) as i64));
        let record = ProducerIdsRecord { broker_id: BrokerId(-1), broker_epoch: BrokerEpoch(-1), next_producer_id };
        (self.next_producer_id.0 < RANGE).then(|| record.into())
    }

    /// Whether an id is from the range that this cluster uses now.
    pub fn is_own_producer_id(&self, id: ProducerId) -> bool {
        id.0 / RANGE == self.next_producer_id.0 / RANGE
    }

    /// The record that leaves `count` gaps.
    pub fn skip_producer_ids(&self, broker_id: BrokerId, count: i32) -> MetadataRecord {
        let next_producer_id = ProducerId(self.next_producer_id.0.saturating_add(GAP * i64::from(count)));
        ProducerIdsRecord { broker_id, broker_epoch: BrokerEpoch(-1), next_producer_id }.into()
    }

    /// Whether a gap follows this id. True also for an id that is merely very old.
    pub fn precedes_gap(&self, id: ProducerId) -> bool {
        id.0 < self.next_producer_id.0 - GAP
    }

    /// The same, apart from the gap before the first mirrored topic, at which nothing is lost.
    pub fn precedes_restore(&self, id: ProducerId) -> bool {
        let next = self.next_producer_id.0;
        if id.0 < RANGE && next / RANGE >= FIRST_RANDOM_RANGE { next % RANGE >= GAP } else { self.precedes_gap(id) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{ClusterId, TimestampMs};

    #[test]
    fn an_id_precedes_a_restore_whether_or_not_the_cluster_has_got_a_mirror_since() {
        for random in [None, Some(0), Some(u128::MAX)] {
            let mut image = ClusterImage::new(ClusterId::random());
            image.next_producer_id = ProducerId(1000);
            let mirrored = random.and_then(|random| image.leave_common_producer_ids(random));
            image.apply(TimestampMs(0), mirrored.as_slice()).unwrap();
            assert!(!image.precedes_restore(ProducerId(999)));
            image.apply(TimestampMs(0), &[image.skip_producer_ids(BrokerId(1), 1)]).unwrap();
            assert!(image.precedes_restore(ProducerId(999)) && !image.precedes_restore(image.next_producer_id));
        }
    }
}
