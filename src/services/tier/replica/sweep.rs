//! Deletes the objects of a partition that are no longer needed, once in each `delete_delay`.
//!
//! Invariants:
//! * the order of each step is: list, write the manifest, delete. The write shows that no later leader had uploaded any of the listed objects;
//! * an object is deleted if it has been below the log start for the delay, or if the manifest has its offsets in other objects, all
//!   of which exist. Objects beyond the manifest stay, whatever manifest somebody has put there.

use super::scan::{Findings, RunningSweep};
use super::session::{Occasion, Session};
use crate::partition::ReadError;
use crate::remote::{self, ClusterRecord, Manifest, Replaced, Sweep};
use crate::runtime::spawn;
use crate::tier::context::elapsed;
use crate::tier::failure::Failure;
use crate::types::{Offset, TimestampMs};
use std::time::Duration;
use tokio_util::task::AbortOnDropHandle;

/// How long a restore can read the replaced parts of a compacted log. A busy log leaves a copy for each round of the cleaner.
const REPLACED_KEPT: Duration = Duration::from_secs(3600);

impl Session {
    pub(super) async fn sweep_if_due(&mut self, occasion: Occasion) -> Result<(), Failure> {
        if !self.manifest().sweep.is_running {
            self.sweep = None;
            if occasion == Occasion::Change || !self.begin_sweep().await? {
                return Ok(());
            }
        }
        let mut sweep = self.sweep.take().unwrap_or_default();
        let mut result = Ok(());
        let mut is_due = sweep.task.is_none() && occasion == Occasion::Interval;
        if let Some(task) = sweep.task.take_if(|task| task.is_finished()) {
            // The task ends early only if the broker stops.
            result = match task.await.map_err(|_| ReadError::Offline)? {
                Ok(found) => self.finish_step(&mut sweep, found).await,
                Err(error) => Err(error.into()),
            };
            sweep.problem = result.as_ref().err().filter(|failure| !failure.is_transient()).map(ToString::to_string);
            is_due = result.is_ok() && self.manifest().sweep.is_running;
        }
        if is_due {
            let (cx, folder, manifest, step) =
                (self.cx.clone(), self.folder().clone(), self.manifest(), sweep.next.clone());
            sweep.task = Some(AbortOnDropHandle::new(spawn(async move {
                let _permit = cx.sweep_permits.acquire().await;
                step.run(&folder, manifest).await
            })));
        }
        self.sweep = Some(sweep);
        // Otherwise the uploads continue.
        if self.claimed.is_none() { result } else { Ok(()) }
    }

    /// Returns whether one is due.
    async fn begin_sweep(&mut self) -> Result<bool, Failure> {
        let Sweep { done, next, at, .. } = self.manifest().sweep;
        let is_due = self.cx.is_delay_over(at) && (done == next || self.cx.has_cut_after(at));
        if is_due && self.has_compacted_records().await? {
            self.upload_again().await?;
        }
        let replaced = self.needed_replaced().await?;
        if !is_due && replaced == self.manifest().replaced {
            return Ok(false);
        }
        let mut next = Manifest::clone(&self.manifest());
        next.replaced = replaced;
        // A generation is the time of its claim.
        next.sweep.is_running = self.cx.is_delay_over(TimestampMs(1000 * i64::from(next.generation)));
        if is_due {
            next.set_log_start(self.log().log_start());
            let done = next.sweep.next;
            match self.drop_swept(&mut next, done).await {
                Err(error) if error.is_damage() && !self.log().has_offloaded() => {
                    return self.upload_again().await.map(|()| false);
                }
                other => other?,
            }
            next.sweep = Sweep { done, next: next.log_start, at: self.cx.now(), is_running: true };
        }
        self.commit(next).await.map(|()| self.manifest().sweep.is_running)
    }

    /// Those that are recent, and those that the published cut may need.
    async fn needed_replaced(&self) -> Result<Vec<Replaced>, Failure> {
        let mut all = self.manifest().replaced.clone();
        // A topic that is restored gets the offsets that it had before its deletion, and a first compaction may be a mistake.
        let is_internal = self.partition.topic_partition().topic.is_internal();
        let is_recent = |one: &Replaced| {
            let is_undone = is_internal || one.compacted_to <= Some(Offset::ZERO);
            let kept = self.cx.config.delete_delay.min(if is_undone { Duration::MAX } else { REPLACED_KEPT });
            elapsed(one.at, self.cx.local.clock.settled_for(kept)) < kept
        };
        if all.iter().all(is_recent) {
            return Ok(all);
        }
        let cut = ClusterRecord::expect(&self.cx.store).await?.backup.and_then(|backup| backup.cut);
        let needed = cut
            .map(|cut| cut.at..=all.iter().map(|one| one.at).find(|at| *at > cut.reached_at).unwrap_or(cut.reached_at));
        all.retain(|one| is_recent(one) || needed.as_ref().is_some_and(|times| times.contains(&one.at)));
        Ok(all)
    }

    /// Repairs what a step has missed, and confirms its garbage for the next one.
    async fn finish_step(&mut self, sweep: &mut RunningSweep, mut found: Findings) -> Result<(), Failure> {
        sweep.next.garbage.clear();
        let repair = async {
            for part in &found.missing {
                self.confirm_part(part).await?;
            }
            found.damage.take().map_or(Ok(()), |damage| Err(Failure::Bucket(damage)))
        };
        match repair.await {
            Err(failure) if self.is_cured_by_upload(&failure) => return self.upload_again().await,
            other => other?,
        }
        found.spare_newer(self.folder(), &self.manifest()).await?;
        if found.next.is_last || !found.next.garbage.is_empty() {
            let mut next = Manifest::clone(&self.manifest());
            next.sweep.is_running = !found.next.garbage.is_empty();
            self.commit(next).await?;
        }
        sweep.next = found.next;
        Ok(())
    }

    /// Writes an object again that `klamm tier discard` has deleted. After a failure, the next sweep does so.
    pub(super) async fn replace_discarded(&mut self) -> Result<(), Failure> {
        let discarded = self.update_status(|status| status.discarded.take());
        let manifest = self.manifest();
        let Some(offset) = discarded.filter(|offset| *offset < manifest.end) else { return Ok(()) };
        let repair = async {
            for part in self.folder().parts(&manifest, offset..offset.plus(1)).await? {
                self.confirm_part(&part).await?;
            }
            Ok(())
        };
        match repair.await {
            Err(failure) if self.is_cured_by_upload(&failure) => self.upload_again().await,
            other => other,
        }
    }

    /// Whether the failure is damage in the bucket, and the disk has the whole log.
    fn is_cured_by_upload(&self, failure: &Failure) -> bool {
        matches!(failure, Failure::Bucket(error) if error.is_damage()) && !self.log().has_offloaded()
    }

    /// Whether the backup has records that the cleaner has removed. They may have been erased on purpose.
    async fn has_compacted_records(&self) -> Result<bool, Failure> {
        let manifest = self.manifest();
        if !self.backs_up() || manifest.is_tiered || !self.log().was_compacted() {
            return Ok(false);
        }
        let pending_bytes = self.committed_bytes_from(manifest.end).await?;
        Ok(manifest.live_bytes() + pending_bytes != self.committed_bytes_from(manifest.start).await?)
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
