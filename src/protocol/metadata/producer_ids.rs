//! The gaps in the producer ids: after a restore or a recovery, and before the first mirrored topic.
//!
//! The lost part of the metadata log may have given out further ids, and so has the source of a mirror. Partitions would take the batches
//! of two producers with one id for duplicates.
//!
//! A gap alone fences nobody, because a move leaves one too. A restore also records where its gap ends, in the setting
//! `producers_below` of the group `__klamm_restore`.

use super::image::ClusterImage;
use super::records::{MetadataRecord, ProducerIdsRecord};
use super::restore_note;
use crate::types::{BrokerEpoch, BrokerId, ProducerId, TimestampMs};

const FENCED_KEY: &str = "producers_below";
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

    /// The record that leaves `count` gaps, and a part of another. That varies with the time, because a backup can be restored twice.
    pub fn skip_producer_ids(&self, broker_id: BrokerId, count: i32, now: TimestampMs) -> MetadataRecord {
        let next_producer_id = self.after_gaps(count, now);
        ProducerIdsRecord { broker_id, broker_epoch: BrokerEpoch(-1), next_producer_id }.into()
    }

    /// The same for a restore, with the record that fences the producers before the gaps. Both belong in one batch.
    pub fn skip_and_fence_producer_ids(
        &self,
        broker_id: BrokerId,
        count: i32,
        now: TimestampMs,
    ) -> [MetadataRecord; 2] {
        let fence = restore_note::setting(FENCED_KEY, self.after_gaps(count, now).0.to_string());
        [self.skip_producer_ids(broker_id, count, now), fence]
    }

    /// Whether a gap follows this id. True also for an id that is merely very old.
    pub fn precedes_gap(&self, id: ProducerId) -> bool {
        id.0 < self.next_producer_id.0 - GAP
    }

    /// Whether a restore has been recorded since this id was given out.
    pub fn is_fenced_by_restore(&self, id: ProducerId) -> bool {
        self.first_producer_id_after_restore().is_some_and(|first| id.0 < first.0)
    }

    /// `None` if no restore was recorded. Each restore has another one, also if it begins from the same backup.
    pub fn first_producer_id_after_restore(&self) -> Option<ProducerId> {
        self.restore_setting(FENCED_KEY)?.parse().ok().map(ProducerId)
    }

    fn after_gaps(&self, count: i32, now: TimestampMs) -> ProducerId {
        // The factor takes close times far apart.
        let extra = now.0.rem_euclid(GAP) * 61_803_399 % GAP;
        ProducerId(self.next_producer_id.0.saturating_add(GAP * i64::from(count) + extra))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::ClusterId;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn only_restores_fence_ids_in_any_order_with_moves_and_mirrors(steps in prop::collection::vec(0..3, 1..8), random: u128) {
            let mut image = ClusterImage::new(ClusterId::random());
            let (mut ids, mut fenced) = (Vec::new(), 0);
            for step in steps {
                ids.push(image.next_producer_id);
                image.next_producer_id.0 += 1;
                let records = match step {
                    0 => Vec::from_iter(image.leave_common_producer_ids(random)),
                    1 => vec![image.skip_producer_ids(BrokerId(1), 1, TimestampMs(1))],
                    _ => {
                        fenced = ids.len();
                        image.skip_and_fence_producer_ids(BrokerId(1), 1, TimestampMs(1)).into()
                    }
                };
                image.apply(TimestampMs(0), &records).unwrap();
                for (place, id) in ids.iter().chain([&image.next_producer_id]).enumerate() {
                    prop_assert_eq!(image.is_fenced_by_restore(*id), place < fenced);
                }
            }
        }
    }
}
