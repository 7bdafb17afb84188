//! Overwrites the damaged batches of a replica with those in the bucket.

use super::session::Session;
use crate::partition::Repair;
use crate::remote::{Folder, Manifest, PART_BYTES, batches};
use crate::runtime::logging::warn;
use crate::runtime::{Task, on_blocking_pool};
use crate::storage::Damage;
use crate::tier::context::{Access, Context};
use crate::tier::failure::Failure;
use crate::types::{Offset, TopicPartition};
use std::collections::BTreeMap;
use std::sync::Arc;

/// More damage in one place needs another replica, or `klamm restore --topic`.
const COPY_BYTES_MAX: u64 = 8 * PART_BYTES;

impl Session {
    /// Checks the segment with this offset, unless that is known to be damaged.
    pub(super) async fn is_damaged(&self, offset: Offset) -> Result<bool, Failure> {
        let is_known = || self.partition.damage().iter().any(|damage| damage.offsets().contains(&offset));
        if !is_known() {
            self.on_disk(move |partition| Ok(partition.check_segment(offset))).await?;
        }
        Ok(is_known())
    }

    pub(super) async fn repair_log(&mut self) -> Result<(), Failure> {
        let mut damaged = self.partition.damage();
        damaged.retain(|damage| {
            (1..=COPY_BYTES_MAX).contains(&damage.size_bytes()) && !self.unrepairable.contains(damage)
        });
        if damaged.is_empty() {
            return Ok(());
        }
        let Some(manifest) = own_manifest(self.folder(), self.role.access).await? else { return Ok(()) };
        for damage in damaged.into_iter().filter(|damage| damage.offsets().end <= manifest.end) {
            let _memory = self.cx.upload_memory.reserve(PART_BYTES + damage.size_bytes()).await;
            let copy = download_copy(self.folder(), &manifest, &damage).await?;
            let place = damage.clone();
            if self.on_disk(move |partition| Ok(partition.repair(&place, &copy, true))).await? != Repair::Done {
                self.unrepairable.push(damage);
            }
        }
        Ok(())
    }
}

/// Repairs the logs that do not open, and so have no [`Session`]. Tries each once in a round. `after_repair` also follows the
/// repairs of open logs. Never returns.
pub(in crate::tier) async fn repair_closed_logs(cx: Arc<Context>, after_repair: impl Fn() -> Task) {
    let mut attempts: BTreeMap<TopicPartition, Attempt> = BTreeMap::new();
    let mut repair_count = 0;
    loop {
        tokio::time::sleep(cx.tick()).await;
        let mut earlier = std::mem::take(&mut attempts);
        for (name, _) in cx.local.partitions.damaged().into_iter().filter(|(_, online)| online.is_none()) {
            let (mut attempt, round) = (earlier.remove(&name).unwrap_or_default(), cx.round());
            if cx.access().generation().is_some()
                && attempt.round.replace(round) != Some(round)
                && let Err(error) = attempt.repair(&cx, &name).await
            {
                warn!(topic = %name.topic, partition = %name.partition, %error, "could not repair a log from the bucket; retrying");
            }
            attempts.insert(name, attempt);
        }
        let count = cx.local.partitions.repair_count();
        if std::mem::replace(&mut repair_count, count) != count {
            after_repair().await;
        }
    }
}

#[derive(Default)]
struct Attempt {
    round: Option<i64>,
    /// The damage for which no copy was tried yet; `None` until the log has been read.
    untried: Option<Vec<Damage>>,
}

impl Attempt {
    async fn repair(&mut self, cx: &Context, name: &TopicPartition) -> Result<(), Failure> {
        let topic_id = cx.local.partitions.hosted().topic(name.topic.as_str()).map(|topic| topic.id);
        let Some(topic_id) = topic_id.filter(|_| !self.untried.as_ref().is_some_and(Vec::is_empty)) else {
            return Ok(());
        };
        let folder = Folder { store: cx.store.clone(), topic_id, partition: name.partition };
        let Some(manifest) = own_manifest(&folder, cx.access()).await? else { return Ok(()) };
        let for_blocking = || (cx.local.partitions.clone(), name.clone());
        if self.untried.is_none() {
            let (partitions, name) = for_blocking();
            self.untried = on_blocking_pool(move || partitions.closed_log(&name).map(|log| log.find_damage(&[])))
                .await
                .transpose()?;
        }
        let Some(untried) = &mut self.untried else { return Ok(()) };
        untried.retain(|damage| {
            damage.size_bytes() > 0 && !damage.offsets().is_empty() && damage.offsets().end <= manifest.end
        });
        while !untried.is_empty() {
            let (mut copies, mut bytes) = (Vec::new(), 0);
            while let Some(damage) = untried.get(copies.len()).filter(|_| bytes < PART_BYTES) {
                let copy = download_copy(&folder, &manifest, damage).await?;
                bytes += copy.len() as u64;
                copies.push((damage.clone(), copy));
            }
            let ((partitions, name), count) = (for_blocking(), copies.len());
            if on_blocking_pool(move || partitions.repair_closed_log((&name, topic_id), &copies)).await? {
                return Ok(());
            }
            untried.drain(..count);
        }
        Ok(())
    }
}

/// Only within a generation do equal epochs prove equal records.
async fn own_manifest(folder: &Folder, access: Access) -> Result<Option<Manifest>, Failure> {
    let found = folder.manifest().await?.map(|(manifest, _)| manifest);
    Ok(found.filter(|manifest| Some(manifest.generation) == access.generation()))
}

/// The batches with the damaged offsets, or the first of them if they cannot fit.
async fn download_copy(folder: &Folder, manifest: &Manifest, damage: &Damage) -> Result<Vec<u8>, Failure> {
    let mut copy = Vec::new();
    for part in folder.parts(manifest, damage.offsets()).await? {
        let bytes = folder.download(&part).await?;
        let wanted = batches(&bytes).flatten().filter(|batch| damage.offsets().contains(&batch.info().base_offset));
        wanted.for_each(|batch| copy.extend(batch.bytes()));
        if copy.len() as u64 > damage.size_bytes().min(COPY_BYTES_MAX) {
            break;
        }
    }
    Ok(copy)
}
