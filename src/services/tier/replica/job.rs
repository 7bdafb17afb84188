//! When a replica works on the bucket, the order of a leader's steps, and what becomes of a failure.

use super::scan::RunningSweep;
use super::session::{CHECK_ROUNDS, Occasion, Session};
use crate::config::Tiering;
use crate::remote::{Condition, Folder, Manifest};
use crate::runtime::Watched;
use crate::runtime::logging::warn;
use crate::tier::context::Compared;
use crate::tier::failure::Failure;
use crate::types::{Offset, TopicPartition};
use futures_util::future::BoxFuture;
use std::time::Duration;
use tokio::time::Instant;

const RETRY_PAUSE_MAX: Duration = Duration::from_secs(10);
/// A transient failure is a problem after this time.
const PATIENCE: Duration = Duration::from_secs(10);

impl Session {
    /// A backup alone waits for its interval.
    pub(in crate::tier) fn mark_changed(&mut self) {
        let is_urgent = self.partition.urgent_end() > self.partition.backed_up_end();
        self.is_changed |= self.partition.config().tiering != Tiering::Off || self.partition.needs_seed() || is_urgent;
    }

    pub(in crate::tier) fn has_more(&self) -> bool {
        self.has_more
    }

    pub(in crate::tier) fn may_upload(&self) -> bool {
        self.current_role().is_leader && !self.lacks_manifest()
    }

    /// Whether readers wait for the first manifest.
    pub(super) fn lacks_manifest(&self) -> bool {
        self.partition.awaits_bucket() || (self.log().has_offloaded() && self.remote.manifest().is_none())
    }

    /// Collects the failures of readers, and returns whether a job is due.
    pub(in crate::tier) fn check_due(&mut self) -> bool {
        self.needs_reload |= self.remote.take_reload_request();
        if self.partition.config().tiering == Tiering::On && self.log().lacks_space() {
            // A refused append changes nothing, so it causes no job.
            self.cx.cache.evict_unused();
            self.is_changed |= self.log().size_bytes() > 0;
        }
        self.publish_problem();
        self.is_changed |= self.sweep.as_ref().is_some_and(RunningSweep::has_result);
        let is_behind =
            self.target().zip(self.claimed.as_ref()).is_some_and(|(target, (manifest, _))| manifest.end < target.end);
        self.is_changed |= is_behind;
        if !is_behind || self.failing.is_some() {
            self.partition.limit_compaction(None);
        }
        let has_work =
            self.is_changed || self.has_more || self.needs_reload || self.done_round != Some(self.cx.round());
        let may_retry = |(_, retry_at)| Instant::now() >= retry_at || self.tried_round != self.cx.round();
        self.role != self.current_role() || self.failing.map_or(has_work, may_retry)
    }

    pub(in crate::tier) fn run(mut self) -> BoxFuture<'static, Session> {
        Box::pin(async move {
            let role = self.current_role();
            if std::mem::replace(&mut self.role, role) != role {
                self.claimed = None;
                self.is_dormant = false;
                self.sweep = None;
                self.complete_at = None;
                self.done_round = None;
                self.failing = None;
                self.update_status(|status| status.due_since = None);
            }
            self.tried_round = self.cx.round();
            let round = Some(self.tried_round);
            let occasion = if round == self.done_round { Occasion::Change } else { Occasion::Interval };
            self.is_changed = false;
            self.has_more = false;
            let is_tiered = self.partition.config().tiering.is_enabled();
            self.uncompacted_from =
                is_tiered.then(|| self.uncompacted_from.unwrap_or_else(|| self.log().active_start()));
            let may_write = role.is_leader && role.access.generation().is_some();
            let result = if self.partition.awaits_bucket() {
                self.seed_leader().await
            } else if may_write {
                self.lead(occasion).await
            } else {
                self.follow(occasion).await
            };
            if let Err(Failure::DamagedBatch(offset)) = result {
                self.partition.suspect(offset..offset.plus(1));
            }
            if result.is_ok() && !self.has_more {
                self.done_round = round;
            }
            if result.is_err() && self.has_due_records() {
                // The job may have failed before its uploads.
                self.update_status(|status| _ = status.due_since.get_or_insert(self.cx.now()));
            } else if !may_write {
                self.update_status(|status| status.due_since = None);
            }
            self.record(result);
            self
        })
    }

    /// Whether a leader has records for the bucket beyond the last manifest that it has seen.
    fn has_due_records(&self) -> bool {
        let uploaded = self.remote.manifest().map_or(self.log().local_start(), |(_, agreed_end)| agreed_end);
        let has_closed = self.partition.config().tiering == Tiering::On && self.log().active_start() > uploaded;
        self.role.is_leader && (has_closed || (self.backs_up() && self.log().high_watermark() > uploaded))
    }

    async fn lead(&mut self, occasion: Occasion) -> Result<(), Failure> {
        let tiering = self.partition.config().tiering;
        if tiering == Tiering::Ended && self.partition.leadership().replicas.len() == 1 && self.log().has_offloaded() {
            self.trim(self.log().local_start()).await?;
        }
        if !tiering.is_enabled() && !self.backs_up() && !self.log().has_offloaded() && self.clean_up(occasion).await? {
            return Ok(());
        }
        self.is_dormant = false;
        self.check_manifest().await?;
        if std::mem::take(&mut self.needs_reload)
            || self.claimed.as_ref().is_none_or(|(manifest, _)| manifest.whole_start() > self.log().log_start())
        {
            self.claim().await?;
        }
        if (tiering == Tiering::Ended) != self.manifest().has_ended && tiering != Tiering::Off {
            // Only once: a later leader may have fewer records on its disk.
            if tiering == Tiering::Ended {
                self.trim(self.log().local_start()).await?;
            }
            let mut next = Manifest::clone(&self.manifest());
            next.has_ended = tiering == Tiering::Ended;
            self.commit(next).await?;
        }
        // A damaged object, or a full bucket, must not stop the other steps.
        let mut result = self.confirm_for_new_replica().await;
        result = result.and(self.upload_due(occasion).await);
        if self.claimed.is_some() {
            result = result.and(self.replace_discarded().await);
        }
        if self.claimed.is_some() {
            result = result.and(self.offload_as_leader(occasion).await);
        }
        if self.claimed.is_some() && occasion == Occasion::Interval {
            result = result.and(self.apply_retention().await);
        }
        if self.claimed.is_some() {
            result = result.and(self.sweep_if_due(occasion).await);
        }
        // A flush may have begun meanwhile.
        self.check_manifest().await?;
        if self.claimed.is_some() {
            let manifest = self.manifest();
            self.record_comparison(&manifest, manifest.end, 0).await?;
        }
        result
    }

    /// Notices a manifest that somebody has deleted or replaced, even if nothing is uploaded.
    async fn check_manifest(&mut self) -> Result<(), Failure> {
        let now = (self.cx.flushes.current(), self.cx.round());
        if now.0 != self.checked.0 || now.1.abs_diff(self.checked.1) >= CHECK_ROUNDS {
            if let Some((own, _)) = self.claimed.take() {
                let found = self.folder().manifest().await?.filter(|(found, _)| *found == *own);
                self.claimed = found.map(|(_, version)| (own, version));
            }
            // The listing may be long.
            self.is_given_up.take_if(|is_given_up| !*is_given_up || now.0 != self.checked.0);
            self.checked = now;
        }
        Ok(())
    }

    /// Removes the records of a topic whose tiering has ended. The last backup of a topic stays.
    /// Returns `false` while followers may have offloaded records that are not deleted.
    async fn clean_up(&mut self, occasion: Occasion) -> Result<bool, Failure> {
        if self.is_dormant {
            return Ok(true);
        }
        let has_followers = self.partition.leadership().replicas.len() > 1;
        let log_start = self.log().log_start();
        let is_needed = |manifest: &Manifest| has_followers && manifest.is_tiered && log_start < manifest.end;
        if self.claimed.as_ref().is_some_and(|(manifest, _)| is_needed(manifest)) {
            return Ok(false);
        }
        let found = match self.claimed.take() {
            Some((manifest, version)) => Some((Manifest::clone(&manifest), version)),
            None => self.folder().manifest().await?,
        };
        let has_work = |manifest: &Manifest| {
            let is_swept = manifest.sweep.done >= manifest.end && !manifest.sweep.is_running;
            manifest.is_tiered || (manifest.start == manifest.end && !is_swept)
        };
        let is_own = |manifest: &Manifest| Some(manifest.generation) == self.role.access.generation();
        let Some((mut manifest, version)) = found.filter(|(manifest, _)| has_work(manifest) && is_own(manifest)) else {
            self.is_dormant = true;
            self.sweep = None;
            return Ok(true);
        };
        if is_needed(&manifest) {
            return Ok(false);
        }
        self.check_writer(&manifest)?;
        if manifest.is_tiered {
            manifest.restart_at(manifest.end.max(self.log().high_watermark()));
            return self.write(manifest, Condition::Unchanged(version)).await.map(|()| true);
        }
        self.claimed = Some((manifest.into(), version));
        self.sweep_if_due(occasion).await.map(|()| true)
    }

    /// Publishes the figures of a leader whose log agrees with a manifest up to an offset.
    pub(super) async fn record_comparison(
        &mut self,
        manifest: &Manifest,
        end: Offset,
        expiring: i64,
    ) -> Result<(), Failure> {
        let has_set_aside = manifest.set_aside_end > Some(manifest.log_start);
        if has_set_aside && self.is_given_up.is_none() {
            self.is_given_up = Some(self.lists_lost_records(manifest).await.is_ok_and(|is_listed| !is_listed));
        }
        let committed = self.partition.positions().high_watermark;
        let pending_bytes = if committed.offset <= end { 0 } else { self.committed_bytes_from(end).await? };
        let compared = Compared {
            at: self.cx.now(),
            epoch: self.role.epoch,
            access: self.role.access,
            bucket_bytes: manifest.bytes(),
            log_start: manifest.log_start,
            end,
            end_bytes: committed.bytes.saturating_sub(pending_bytes),
            complete_at: self.complete_at.or(manifest.complete_at),
            diverging: manifest.end.0 - end.0,
            expiring,
            has_set_aside,
            is_given_up: has_set_aside && self.is_given_up == Some(true),
        };
        self.update_status(|status| status.compared = Some(compared));
        Ok(())
    }

    /// Whether the bucket has a set-aside manifest or a list of kept parts.
    async fn lists_lost_records(&mut self, manifest: &Manifest) -> Result<bool, Failure> {
        if let Some(name) = &self.protector
            && self.folder().store.size(&self.folder().key(name)).await?.is_some()
        {
            return Ok(true);
        }
        // A manifest that was set aside is among the first objects.
        for end in [Some(manifest.log_start.plus(1)), manifest.set_aside_end].into_iter().flatten() {
            self.protector = self.folder().select(Offset::ZERO..end, Folder::is_protector).await?.into_keys().next();
            if self.protector.is_some() {
                break;
            }
        }
        Ok(self.protector.is_some())
    }

    fn record(&mut self, result: Result<(), Failure>) {
        self.remote.record_result(&result);
        let now = Instant::now();
        let since = self.failing.map_or(now, |(since, _)| since);
        // Each round has an attempt anyway. Readers wait for the first manifest.
        let is_down = matches!(&result, Err(Failure::Bucket(error)) if !error.is_damage());
        let pause = if is_down && self.lacks_manifest() { RETRY_PAUSE_MAX.min(now - since) } else { now - since };
        self.failing = result.is_err().then(|| (since, if self.has_more { now } else { now + pause }));
        let shown = result.err().filter(|failure| !failure.is_transient() || now - since > PATIENCE);
        self.problem = shown.map(|failure| failure.to_string());
        self.publish_problem();
    }

    fn publish_problem(&self) {
        let problem = self.problem.clone().or_else(|| self.remote.read_failure(self.log().log_start()));
        let problem = problem.or_else(|| self.sweep.as_ref()?.problem.clone());
        self.update_status(|status| status.problem.clone_from(&problem));
        let Some(error) = problem else { return };
        if self.cx.failed_requests.lock().is_due() {
            let TopicPartition { topic, partition } = self.partition.topic_partition();
            warn!(%topic, %partition, %error, "could not use the bucket; `klamm tier status` lists all affected topics");
        }
    }
}
