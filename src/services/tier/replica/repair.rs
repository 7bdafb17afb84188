//! Overwrites the damaged batches of a replica with those in the bucket.

use super::session::Session;
use crate::partition::Repair;
use crate::remote::{PART_BYTES, batches};
use crate::tier::failure::Failure;

/// More damage in one place needs another replica, or `klamm restore --topic`.
const COPY_BYTES_MAX: u64 = 8 * PART_BYTES;

impl Session {
    pub(super) async fn repair_log(&mut self) -> Result<(), Failure> {
        let mut damaged = self.partition.damage();
        damaged.retain(|damage| {
            (1..=COPY_BYTES_MAX).contains(&damage.size_bytes()) && !self.unrepairable.contains(damage)
        });
        if damaged.is_empty() {
            return Ok(());
        }
        // Only within a generation do equal epochs prove equal records.
        let generation = self.role.access.generation();
        let found = self.folder().manifest().await?.filter(|(found, _)| Some(found.generation) == generation);
        let Some((manifest, _)) = found else { return Ok(()) };
        for damage in damaged.into_iter().filter(|damage| damage.offsets().end <= manifest.end) {
            let _memory = self.cx.upload_memory.reserve(PART_BYTES + damage.size_bytes()).await;
            let mut copy = Vec::new();
            for part in self.folder().parts(&manifest, damage.offsets()).await? {
                let bytes = self.folder().download(&part).await?;
                let wanted =
                    batches(&bytes).flatten().filter(|batch| damage.offsets().contains(&batch.info().base_offset));
                wanted.for_each(|batch| copy.extend(batch.bytes()));
                if copy.len() as u64 > damage.size_bytes() {
                    break;
                }
            }
            let place = damage.clone();
            if self.on_disk(move |partition| Ok(partition.repair(&place, &copy, true))).await? != Repair::Done {
                self.unrepairable.push(damage);
            }
        }
        Ok(())
    }
}
