//! The work of a replica that does not write the manifest: a follower, or a leader that may only read the bucket.

use super::session::{Occasion, Session};
use crate::config::Threshold;
use crate::partition::Partition;
use crate::remote::{ClusterRecord, Manifest};
use crate::storage::Cleanable;
use crate::tier::context::Access;
use crate::tier::failure::Failure;
use crate::types::Offset;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// When a follower looks again whether its leader has uploaded the segments that are due. The pause doubles, up to an interval.
const READ_PAUSE: Duration = Duration::from_secs(2);

impl Session {
    pub(super) async fn follow(&mut self, occasion: Occasion) -> Result<(), Failure> {
        if self.partition.needs_seed() && !self.partition.role().is_elected() {
            return self.seed().await;
        }
        let has_failed = self.failing.is_some() && self.log().has_offloaded();
        let needs_manifest = std::mem::take(&mut self.needs_reload) || self.lacks_manifest() || has_failed;
        if self.role.is_leader && self.role.access == Access::Read && (needs_manifest || occasion == Occasion::Interval)
        {
            return self.observe().await;
        }
        if needs_manifest {
            let (manifest, agreed_end) = self.load(&self.folder().expect_manifest().await?).await?;
            self.check_no_gap(&manifest, agreed_end)?;
            self.restore_epochs(&manifest).await?;
        }
        if self.role.access.generation().is_none() {
            return Ok(());
        }
        self.find_backed_up_end().await?;
        self.offload_as_follower(occasion).await
    }

    /// Finds out which records `max_size` may remove, if it is short of those.
    async fn find_backed_up_end(&mut self) -> Result<(), Failure> {
        let is_wanted = |partition: &Partition| partition.urgent_end() > partition.backed_up_end();
        if self.backs_up() && !self.partition.config().tiering.is_enabled() && is_wanted(&self.partition) {
            if let Some(manifest) = self.leaders_manifest().await? {
                self.partition.set_backed_up_end(self.agreed_end(&manifest).await?);
            }
            self.is_changed |= is_wanted(&self.partition);
        }
        Ok(())
    }

    /// Gives the readers a manifest.
    async fn load(&self, current: &Manifest) -> Result<(Arc<Manifest>, Offset), Failure> {
        let (manifest, agreed_end) = self.best_match(current).await?;
        let manifest = Arc::new(manifest);
        self.remote.set_manifest(manifest.clone(), agreed_end);
        Ok((manifest, agreed_end))
    }

    /// Follows the owner of the bucket, and finds out what a claim would change.
    async fn observe(&mut self) -> Result<(), Failure> {
        let current = match self.folder().manifest().await? {
            Some((manifest, _)) => manifest,
            None => match self.rebuild_manifest().await? {
                Some(manifest) => manifest,
                None if self.log().has_offloaded() => return Err(self.folder().missing_manifest().into()),
                None => self.empty_manifest(),
            },
        };
        let (manifest, agreed_end) = self.load(&current).await?;
        self.follow_sweeps(&manifest, agreed_end).await?;
        self.check_no_gap(&manifest, agreed_end)?;
        self.restore_epochs(&manifest).await?;
        let retention =
            Threshold { age: self.partition.config().retention, bytes: self.partition.config().retention_bytes };
        let start = if self.log().has_offloaded() {
            let cleanable = Cleanable::all(self.partition.config().clone());
            self.retained_start(&manifest, &cleanable).await?
        } else {
            self.due_end(retention).await?
        };
        let expiring = start.min(current.end).0.saturating_sub(current.log_start.0).max(0);
        let end = self.agreed_end(&current).await?;
        self.is_given_up.take_if(|is_given_up| !*is_given_up);
        self.record_comparison(&current, end, expiring).await
    }

    async fn offload_as_follower(&mut self, occasion: Occasion) -> Result<(), Failure> {
        let due_end = self.offload_end(self.local_due_end(occasion).await?);
        if due_end <= self.log().local_start() {
            return Ok(());
        }
        let pause = READ_PAUSE.saturating_mul(1 << self.vain_reads.min(16));
        if occasion == Occasion::Change && self.read_at.is_some_and(|at| at.elapsed() < pause) {
            self.is_changed = true;
            return Ok(());
        }
        self.read_at = Some(Instant::now());
        self.vain_reads = self.vain_reads.saturating_add(1);
        let Some(manifest) = self.leaders_manifest().await?.filter(|manifest| manifest.is_tiered) else {
            return Ok(());
        };
        let agreed_end = self.agreed_end(&manifest).await?;
        let end = self.offload_end(due_end.min(agreed_end));
        if manifest.whole_start() > self.log().log_start() || end <= self.log().local_start() {
            return Ok(());
        }
        let manifest = Arc::new(manifest);
        self.remote.set_manifest(manifest.clone(), agreed_end);
        self.vain_reads = 0;
        self.offload(&manifest, end).await
    }

    /// The manifest, if the current leader has compared it with its log.
    async fn leaders_manifest(&self) -> Result<Option<Manifest>, Failure> {
        let writer = (self.role.access.generation(), self.role.epoch);
        let found = self.folder().manifest().await?.map(|(manifest, _)| manifest);
        Ok(found.filter(|manifest| (Some(manifest.generation), manifest.leader_epoch) == writer))
    }

    /// Replaces the log of a follower by one that continues after the bucket.
    async fn seed(&self) -> Result<(), Failure> {
        let log_end = self.partition.positions().log_end.offset;
        let manifest =
            self.leaders_manifest().await?.filter(|manifest| manifest.end > log_end).ok_or(Failure::Unclaimed)?;
        self.confirm(&manifest, self.log().local_start().max(manifest.log_start)..log_end).await?;
        self.continue_after(manifest).await
    }

    /// The same for an empty leader, which serves no client until then.
    pub(super) async fn seed_leader(&mut self) -> Result<(), Failure> {
        // With a wrong URL, a missing manifest would prove nothing.
        ClusterRecord::expect(&self.cx.store).await?;
        let found = match self.folder().manifest().await? {
            Some((manifest, _)) => Some(manifest),
            None => self.rebuild_manifest().await?,
        };
        match found.filter(|manifest| manifest.end > Offset::ZERO) {
            Some(manifest) => self.continue_after(manifest).await?,
            None => self.partition.stop_awaiting_bucket(),
        }
        Ok(())
    }

    async fn continue_after(&self, manifest: Manifest) -> Result<(), Failure> {
        let partitions = self.cx.local.partitions.clone();
        let epoch = self.role.epoch;
        self.on_disk(move |partition| Ok(partitions.seed_replica(partition.clone(), epoch, &manifest.seed())?)).await
    }
}
