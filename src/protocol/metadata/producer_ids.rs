//! The gaps in the producer ids: after a restore or a recovery, and before the first mirrored topic.
//!
//! The lost part of the metadata log may have given out further ids, and so has the source of a mirror. Partitions would take the batches
//! of two producers with one id for duplicates.

use super::image::ClusterImage;
use super::records::{MetadataRecord, ProducerIdsRecord};
use crate::types::{BrokerEpoch, BrokerId, ProducerId, TimestampMs};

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
        // The place within the range stays, because it shows earlier restores.
        let range = FIRST_RANDOM_RANGE + (random % RANGES) as i64;
        let next_producer_id = ProducerId(RANGE * range + self.next_producer_id.0 % RANGE);
        let record = ProducerIdsRecord { broker_id: BrokerId(-1), broker_epoch: BrokerEpoch(-1), next_producer_id };
        (self.next_producer_id.0 < RANGE).then(|| record.into())
    }

    /// Whether an id is from the range that this cluster uses now.
    pub fn is_own_producer_id(&self, id: ProducerId) -> bool {
        id.0 / RANGE == self.next_producer_id.0 / RANGE
    }

    /// The record that leaves `count` gaps, and a part of another. That varies with the time, because a backup can be restored twice.
    pub fn skip_producer_ids(&self, broker_id: BrokerId, count: i32, now: TimestampMs) -> MetadataRecord {
        // The factor takes close times far apart.
        let extra = now.0.rem_euclid(GAP) * 61_803_399 % GAP;
        let next_producer_id = ProducerId(self.next_producer_id.0.saturating_add(GAP * i64::from(count) + extra));
        ProducerIdsRecord { broker_id, broker_epoch: BrokerEpoch(-1), next_producer_id }.into()
    }

    /// Whether a gap follows this id. True also for an id that is merely very old.
    pub fn precedes_gap(&self, id: ProducerId) -> bool {
        id.0 < self.next_producer_id.0 - GAP
    }

    /// The same, apart from the gap before the first mirrored topic, at which nothing is lost.
    pub fn precedes_restore(&self, id: ProducerId) -> bool {
        let next = self.next_producer_id.0;
        if id.0 < RANGE && next / RANGE >= FIRST_RANDOM_RANGE {
            id.0 < next % RANGE - GAP
        } else {
            self.precedes_gap(id)
        }
    }

    /// Whether the cluster was ever restored or recovered, or has given out as many ids as that skips.
    pub fn was_restored(&self) -> bool {
        self.precedes_restore(ProducerId(-1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::ClusterId;

    #[test]
    fn an_id_precedes_exactly_the_later_restores_in_any_order_with_the_first_mirror() {
        for (mirror_at, random) in (0..4).flat_map(|step| [(step, 0), (step, u128::MAX)]) {
            let mut image = ClusterImage::new(ClusterId::random());
            let (mut ids, mut outdated) = (Vec::new(), 0);
            for step in 0..3 {
                ids.push(image.next_producer_id);
                image.next_producer_id.0 += 1;
                let record = if step == mirror_at {
                    image.leave_common_producer_ids(random).unwrap()
                } else {
                    outdated = ids.len();
                    image.skip_producer_ids(BrokerId(1), 1, TimestampMs(1))
                };
                image.apply(TimestampMs(0), &[record]).unwrap();
                for (place, id) in ids.iter().chain([&image.next_producer_id]).enumerate() {
                    assert_eq!(image.precedes_restore(*id), place < outdated, "{id} in step {step}");
                }
            }
        }
    }
}
