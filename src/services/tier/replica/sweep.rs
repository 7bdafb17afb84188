//! Deletes the objects of a partition that are no longer needed, once in each `delete_delay`.
//!
//! Invariants:
//! * the order is: list, write the manifest, delete. The write shows that no later leader had uploaded any of the listed objects;
//! * an object is deleted if it has been below the log start for the delay, or if the manifest has its offsets in other objects, all
//!   of which exist. Objects beyond the manifest stay, whatever manifest somebody has put there.

use super::session::Session;
use crate::remote::{self, Manifest, Sweep, offsets_of};
use crate::tier::failure::Failure;
use crate::types::Offset;
use std::collections::{BTreeMap, HashSet};

type Listing = BTreeMap<String, u64>;

impl Session {
    pub(super) async fn sweep_if_due(&mut self) -> Result<(), Failure> {
        if !self.cx.is_delay_over(self.manifest().sweep.at) {
            return Ok(());
        }
        if self.has_compacted_records().await? {
            self.upload_again().await?;
        }
        let mut next = Manifest::clone(&self.manifest());
        next.set_log_start(self.log().log_start());
        let done = next.sweep.next;
        self.drop_swept(&mut next, done).await?;
        next.sweep = Sweep { done, next: next.log_start, at: self.cx.now() };
        match self.sweep(next).await {
            Err(Failure::Bucket(error)) if error.is_damage() && self.can_upload_again().await => {
                self.upload_again().await
            }
            other => other,
        }
    }

    /// Whether the backup has records that the cleaner has removed. They may have been erased on purpose.
    async fn has_compacted_records(&self) -> Result<bool, Failure> {
        let manifest = self.manifest();
        if !self.backs_up() || manifest.is_tiered || !self.log().was_compacted() {
            return Ok(false);
        }
        let pending_bytes = self.committed_bytes_from(manifest.end).await?;
        Ok(manifest.bytes() + pending_bytes != self.committed_bytes_from(manifest.start).await?)
    }

    /// Whether the damage is in parts or indexes, and the disk has all their records.
    async fn can_upload_again(&self) -> bool {
        let Some((manifest, _)) = self.claimed.as_ref().filter(|_| !self.log().has_offloaded()) else { return false };
        let Ok(listed) = self.folder().list().await else { return false };
        matches!(self.needed_by(manifest, &listed).await, Err(Failure::Bucket(error)) if error.is_damage())
    }

    /// Deletes the parts that others have replaced, unless something is damaged.
    pub(super) async fn delete_replaced(&mut self) -> Result<(), Failure> {
        // A generation is the time of its claim.
        if !self.cx.is_delay_over(crate::types::TimestampMs(1000 * i64::from(self.manifest().generation))) {
            return Ok(());
        }
        match self.sweep(Manifest::clone(&self.manifest())).await {
            Err(Failure::Bucket(error)) if error.is_damage() && self.claimed.is_some() => Ok(()),
            other => other,
        }
    }

    async fn sweep(&mut self, next: Manifest) -> Result<(), Failure> {
        let listed = self.folder().list().await?;
        let done = next.sweep.done;
        let mut needed = self.needed_by(&next, &listed).await?;
        needed.extend(self.folder().read_kept(&listed).await?);
        for (name, other) in self.folder().read_set_aside(&listed).await? {
            needed.insert(name);
            needed.extend(self.folder().parts(&other, done..other.end).await?.into_iter().map(|part| part.name));
            needed.extend(other.runs.into_iter().map(|run| run.name));
        }
        let is_garbage = |name: &&String| {
            let Some(offsets) = offsets_of(name) else { return false };
            let is_covered = next.log_start <= offsets.start && offsets.end <= next.end;
            offsets.end <= done || (is_covered && !needed.contains(*name) && !remote::Folder::is_displaced(name))
        };
        let garbage = listed.keys().filter(is_garbage).map(|name| self.folder().key(name)).collect();
        self.commit(next).await?;
        Ok(self.folder().store.delete(garbage).await?)
    }

    /// The objects with the records of a manifest that are not deleted. All of them exist.
    async fn needed_by(&self, manifest: &Manifest, listed: &Listing) -> Result<HashSet<String>, Failure> {
        let mut needed: HashSet<_> = manifest.runs.iter().map(|run| run.name.clone()).collect();
        for part in self.folder().parts(manifest, manifest.log_start..manifest.end).await? {
            if let Err(damage) = self.folder().check_size(&part, listed.get(&part.name).copied()) {
                self.repair(&part, damage).await?;
            }
            needed.insert(part.name);
        }
        Ok(needed)
    }

    /// Removes the parts that end at or below an offset from a manifest.
    pub(super) async fn drop_swept(&self, manifest: &mut Manifest, swept: Offset) -> Result<(), remote::Error> {
        manifest.runs.retain(|run| run.end > swept);
        manifest.tail.retain(|part| part.end > swept);
        if let Some(run) = manifest.runs.first_mut().filter(|run| run.start < swept) {
            let mut parts = self.folder().index(run).await?;
            parts.retain(|part| part.end > swept);
            run.start = parts[0].start;
            run.bytes = parts.iter().map(|part| part.bytes).sum();
        }
        let first = manifest.runs.first().map(|run| run.start).or(manifest.tail.first().map(|part| part.start));
        manifest.start = first.unwrap_or(manifest.end);
        manifest.sweep.done = manifest.sweep.done.max(swept);
        let passed = manifest.epochs.partition_point(|(_, first)| *first <= manifest.start);
        manifest.epochs.drain(..passed.saturating_sub(1));
        Ok(())
    }
}
