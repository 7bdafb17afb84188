//! Compares a manifest with the local log, and makes it that of a new leader.
//!
//! Invariants:
//! * a leader writes the manifest before anything else, so that the next write of its predecessor fails;
//! * a manifest with records that the leader lacks is set aside whole. A later leader that has them takes it back;
//! * if the bucket lacks offloaded records, nothing is changed.

use super::session::{CHECK_ROUNDS, Session};
use crate::record::BatchInfo;
use crate::remote::{Condition, Folder, Manifest, PART_BYTES, offsets_of};
use crate::runtime::logging::warn;
use crate::tier::failure::Failure;
use crate::tier::manifests::{rebuild, shorten};
use crate::types::{Offset, TopicPartition};
use std::sync::Arc;

impl Session {
    pub(super) async fn claim(&mut self) -> Result<(), Failure> {
        self.claimed = None;
        self.is_given_up = None;
        let (found, condition) = self.read_or_create().await?;
        let (mut next, mut agreed_end) = self.best_match(&found).await?;
        if agreed_end == next.end && self.is_thinner_archive(&next).await? {
            agreed_end = self.log().local_start();
        }
        self.remote.set_manifest(Arc::new(next.clone()), agreed_end);
        self.check_writer(&found)?;
        let local_start = self.log().local_start();
        if next.is_tiered
            && self.partition.config().tiering.is_enabled()
            && next.log_start < local_start
            && local_start <= agreed_end
        {
            // The file that marks the log as tiered may be lost.
            let start = next.log_start;
            self.on_disk(move |partition| Ok(partition.stored_log().attach_offloaded(start)?)).await?;
        }
        self.follow_sweeps(&next, agreed_end).await?;
        self.check_no_gap(&next, agreed_end)?;
        self.restore_epochs(&next).await?;
        let log_start = self.log().log_start();
        let is_foreign = Some(found.generation) != self.role.access.generation();
        let is_passed = agreed_end < log_start && (is_foreign || agreed_end < next.end);
        let starts_again = is_passed || next.whole_start() > log_start;
        if found.start < found.end && (agreed_end < next.end || next != found || (starts_again && is_foreign)) {
            next.set_aside_end = found.set_aside_end.max(Some(found.end));
            let path = self.folder().set_aside(&found).await?;
            let TopicPartition { topic, partition } = self.partition.topic_partition();
            warn!(
                %topic, %partition, offset = %agreed_end, %path,
                "set aside records in the bucket that the leader does not have. They stay until the log start passes them"
            );
        }
        if is_foreign && found.sequence > 0 {
            self.folder().save_displaced(&found).await?;
            // No sweep runs during the delay, so that the displaced cluster can be restored.
            next.sweep.at = self.cx.now();
            next.sweep.is_running = false;
        }
        if is_foreign || agreed_end < next.end {
            let is_lost = |end: &Offset| found.sequence == 0 && *end > self.partition.positions().log_end.offset;
            next.set_aside_end = next.set_aside_end.max(self.keep_unlisted(&found).await?.filter(is_lost));
        }
        next.replaced.retain(|replaced| replaced.end <= agreed_end);
        let is_compacted_later =
            agreed_end < next.end && next.compacted_to > Some(agreed_end) && !self.log().has_offloaded();
        if starts_again || is_compacted_later || (agreed_end < next.end && agreed_end <= log_start) {
            next.restart_at(log_start);
            next.compacted_to = Some(Offset::ZERO);
        } else if agreed_end < next.end {
            self.shorten(&mut next, agreed_end).await?;
        }
        if next != found || is_foreign {
            // Its scan has not seen what was set aside now.
            self.sweep = None;
            // An idle partition has no upload that would set it.
            let now = self.cx.now();
            next.complete_at = self.committed_end().filter(|end| *end <= next.end).map(|_| now);
        }
        next.sequence = found.sequence;
        self.write(next, condition).await
    }

    /// Protects the parts beyond a manifest of another cluster, or beyond a new one. If it was lost or is outdated, they are the only copy,
    /// and new records would come to cover their offsets. Returns their end.
    async fn keep_unlisted(&self, manifest: &Manifest) -> Result<Option<Offset>, Failure> {
        // Only the tail is merged, and only a log that is whole on the disk is uploaded again.
        let from = manifest.runs.last().filter(|_| manifest.is_tiered).map_or(Offset::ZERO, |run| run.end);
        let is_beyond = |name: &str| Folder::is_part_beyond(name, manifest.end);
        let names: Vec<_> = self.folder().select(from..Offset(i64::MAX), is_beyond).await?.into_keys().collect();
        if let Some(path) = self.folder().keep(&names).await? {
            let TopicPartition { topic, partition } = self.partition.topic_partition();
            warn!(%topic, %partition, %path, count = names.len(), "keeping parts in the bucket that the manifest lacks, until the log start passes them");
        }
        Ok(names.iter().filter_map(|name| Some(offsets_of(name)?.end)).max())
    }

    pub(super) fn check_writer(&self, manifest: &Manifest) -> Result<(), Failure> {
        let is_later =
            (Some(manifest.generation), manifest.leader_epoch) > (self.role.access.generation(), self.role.epoch);
        if is_later { Err(Failure::Fenced) } else { Ok(()) }
    }

    /// Checks that a manifest has all offloaded records.
    pub(super) fn check_no_gap(&self, manifest: &Manifest, agreed_end: Offset) -> Result<(), Failure> {
        let offloaded = self.log().log_start()..self.log().local_start();
        if offloaded.is_empty() {
            Ok(())
        } else if manifest.whole_start() > offloaded.start {
            Err(Failure::Gap(offloaded.start, manifest.whole_start().min(offloaded.end).plus(-1)))
        } else if agreed_end < offloaded.end {
            Err(Failure::Gap(agreed_end.max(offloaded.start), offloaded.end.plus(-1)))
        } else {
            Ok(())
        }
    }

    /// Completes the leader epochs from a manifest that has all offloaded records.
    pub(super) async fn restore_epochs(&self, manifest: &Manifest) -> Result<(), Failure> {
        if !self.log().lacks_offloaded_epochs() {
            return Ok(());
        }
        let epochs = manifest.epochs.clone();
        self.on_disk(move |partition| Ok(partition.stored_log().restore_offloaded_epochs(&epochs)?)).await
    }

    /// Lets the log start pass offloaded records that an earlier leader, or the owner of the bucket, has deleted there.
    pub(super) async fn follow_sweeps(&self, manifest: &Manifest, agreed_end: Offset) -> Result<(), Failure> {
        let is_predecessor = Some(manifest.generation) == self.role.access.generation() && agreed_end == manifest.end;
        let gone = if is_predecessor { manifest.whole_start() } else { manifest.start.min(manifest.sweep.done) };
        self.trim(gone.min(self.log().local_start())).await
    }

    async fn read_or_create(&mut self) -> Result<(Manifest, Condition), Failure> {
        let found = self.folder().manifest().await?;
        let condition = found.as_ref().map_or(Condition::Absent, |(_, version)| Condition::Unchanged(version.clone()));
        let found = found.map(|(manifest, _)| manifest);
        let writer = (self.role.access.generation(), self.role.epoch);
        let own =
            self.remote.manifest().map(|(own, _)| own).filter(|own| (Some(own.generation), own.leader_epoch) == writer);
        let is_older = |own: &Arc<Manifest>| {
            found.as_ref().is_none_or(|found| found.sequence < own.sequence && self.check_writer(found).is_ok())
        };
        if let Some(own) = own.filter(is_older) {
            // Somebody has deleted it, or put an older one back. The next sweep checks its objects.
            let mut manifest = Manifest::clone(&own);
            manifest.sweep =
                crate::remote::Sweep { next: own.sweep.done, at: crate::types::TimestampMs(0), ..own.sweep };
            return Ok((manifest, condition));
        }
        if let Some(found) = found {
            return Ok((found, condition));
        }
        if self.log().has_offloaded() {
            return Ok((self.rebuild_manifest().await?.ok_or_else(|| self.folder().missing_manifest())?, condition));
        }
        Ok((self.empty_manifest(), condition))
    }

    /// A manifest from the objects, if there are any. It is built again only now and then, while the replica cannot use it.
    pub(super) async fn rebuild_manifest(&mut self) -> Result<Option<Manifest>, Failure> {
        let round = self.cx.round();
        self.rebuilt.take_if(|(built_in, _)| self.failing.is_some() && built_in.abs_diff(round) >= CHECK_ROUNDS);
        if self.rebuilt.is_none() {
            let _memory = self.cx.upload_memory.reserve(PART_BYTES).await;
            let Some(manifest) = rebuild(self.folder(), self.empty_manifest(), self.log().local_start()).await? else {
                return Ok(None);
            };
            let TopicPartition { topic, partition } = self.partition.topic_partition();
            warn!(
                %topic, %partition, offset = %manifest.end,
                "rebuilt a missing manifest from its parts. Find out what else changes the bucket"
            );
            self.rebuilt = Some((round, manifest));
        }
        Ok(self.rebuilt.as_ref().map(|(_, manifest)| manifest.clone()))
    }

    pub(super) fn empty_manifest(&self) -> Manifest {
        Manifest::new(
            self.partition.topic_partition(),
            self.partition.topic_id(),
            self.log().log_start(),
            self.cx.now(),
        )
    }

    /// The current manifest, or a better one that was set aside; and the offset up to which it agrees with the log.
    pub(super) async fn best_match(&self, current: &Manifest) -> Result<(Manifest, Offset), Failure> {
        let agreed_end = self.agreed_end(current).await?;
        let may_have_better = agreed_end < current.end && current.set_aside_end.is_some();
        let mut best = None;
        if self.log().has_offloaded() && (may_have_better || self.check_no_gap(current, agreed_end).is_err()) {
            for (_, other) in self.folder().all_set_aside().await? {
                let end = self.agreed_end(&other).await?;
                let rank = (end == other.end, end, other.sequence);
                let is_better = self.check_no_gap(&other, end).is_ok()
                    && (rank.0 || self.check_no_gap(current, agreed_end).is_err());
                if is_better && best.as_ref().is_none_or(|(best, _)| rank > *best) {
                    best = Some((rank, other));
                }
            }
        }
        let Some(((_, end, _), mut other)) = best else { return Ok((current.clone(), agreed_end)) };
        let swept = current.sweep.done.min(other.end);
        other.log_start = other.log_start.max(swept);
        self.drop_swept(&mut other, swept).await?;
        Ok((other, end))
    }

    pub(super) async fn agreed_end(&self, manifest: &Manifest) -> Result<Offset, Failure> {
        let common_end = manifest.common_end(&self.log().epoch_starts(), self.partition.positions().log_end.offset);
        let local_start = self.log().local_start();
        // Within a generation, the epochs are proof enough. Compaction changes CRCs.
        let is_own = Some(manifest.generation) == self.role.access.generation();
        if manifest.start == manifest.end || (is_own && (common_end < manifest.end || self.log().was_compacted())) {
            return Ok(common_end);
        }
        let last = self.on_disk(move |partition| Ok(partition.stored_log().batch_before(common_end)?)).await;
        if last.as_ref().is_ok_and(|last| last.is_some() && *last == manifest.last_batch()) {
            return Ok(common_end);
        }
        // Damage must not look like another history, or the good copy would be set aside.
        let offset = common_end.plus(-1);
        if self.role.access.generation().is_some() && common_end > local_start && self.is_damaged(offset).await? {
            return if is_own { Ok(common_end) } else { Err(Failure::DamagedBatch(offset)) };
        }
        let last = last?;
        // A restored log can end inside the manifest.
        if let Some(last) = last.filter(|_| manifest.start < common_end && common_end < manifest.end)
            && self.may_have_batch(manifest, last).await?
        {
            return Ok(common_end);
        }
        let offloaded = self.on_disk(|partition| Ok(partition.stored_log().offloaded_batch())).await?;
        // Replicas compact at different times, so their offloaded batches can differ.
        let comparable =
            offloaded.filter(|batch| batch.next_offset() <= common_end && !is_own && !self.log().was_compacted());
        match comparable {
            Some(batch) if !self.may_have_batch(manifest, batch).await? => Ok(common_end.min(self.log().log_start())),
            Some(_) | None => Ok(common_end.min(local_start)),
        }
    }

    /// Checks the segment with this offset, unless that is known to be damaged.
    async fn is_damaged(&self, offset: Offset) -> Result<bool, Failure> {
        let is_known = || self.partition.damage().iter().any(|damage| damage.offsets().contains(&offset));
        if !is_known() {
            self.on_disk(move |partition| Ok(partition.check_segment(offset))).await?;
        }
        Ok(is_known())
    }

    /// Whether an archive has fewer records than the manifest at the same offsets. Its mirror has then filled a lost log again, from a
    /// source that has deleted some since. The epochs are the source's, so they show no difference.
    async fn is_thinner_archive(&self, manifest: &Manifest) -> Result<bool, Failure> {
        let config = Arc::clone(&self.partition.config());
        let is_archive = config.mirrored.as_ref().is_some_and(|mirrored| mirrored.keeps_records);
        if !is_archive
            || config.compaction.is_some()
            || !self.log().was_compacted()
            || self.log().high_watermark() < manifest.end
        {
            return Ok(false);
        }
        let runs = manifest.runs.iter().map(|run| (run.start, run.bytes));
        let all = runs.chain(manifest.tail.iter().map(|part| (part.start, part.bytes)));
        let comparable: Vec<_> = all.filter(|(start, _)| *start >= self.log().local_start()).collect();
        let Some((start, _)) = comparable.first() else { return Ok(false) };
        // In this order, new records can only hide a difference.
        let later_bytes = self.committed_bytes_from(manifest.end).await?;
        let local_bytes = self.committed_bytes_from(*start).await?.saturating_sub(later_bytes);
        Ok(local_bytes < comparable.iter().map(|(_, bytes)| bytes).sum::<u64>())
    }

    /// Whether a manifest has this batch, or has deleted its offsets.
    async fn may_have_batch(&self, manifest: &Manifest, batch: BatchInfo) -> Result<bool, Failure> {
        let Some(part) = self.folder().parts(manifest, batch.last_offset()..batch.next_offset()).await?.pop() else {
            return Ok(true);
        };
        let key = (part.name.clone(), batch.crc);
        if let Some(known) = self.compared_parts.lock().get(&key) {
            return Ok(*known);
        }
        let _memory = self.cx.upload_memory.reserve(part.bytes).await;
        let has_batch =
            crate::remote::batches(&self.folder().download(&part).await?).flatten().any(|found| *found.info() == batch);
        self.compared_parts.lock().insert(key, has_batch);
        Ok(has_batch)
    }

    /// Drops the records from an offset on, which lies above the start.
    pub(super) async fn shorten(&self, manifest: &mut Manifest, end: Offset) -> Result<(), Failure> {
        let _memory = self.cx.upload_memory.reserve(PART_BYTES).await;
        if let Some((bytes, part)) = shorten(self.folder(), manifest, end).await?.zip(manifest.tail.last()) {
            self.folder().upload(&part.name, bytes).await?;
        }
        Ok(())
    }
}
