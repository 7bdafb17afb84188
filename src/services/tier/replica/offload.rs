//! Removes local segments that the bucket has.
//!
//! Invariant: directly before, this replica has read the manifest, compared it with its log, and found each part with its size.

use super::session::{Occasion, Session};
use crate::config::{Threshold, Tiering};
use crate::remote::{self, Manifest, Part};
use crate::runtime::logging::warn;
use crate::tier::failure::Failure;
use crate::types::{Offset, TopicPartition};
use futures_util::future::try_join_all;
use std::ops::Range;

const CHECKS_AT_ONCE: usize = 8;

impl Session {
    pub(super) async fn due_end(&self, threshold: Threshold) -> Result<Offset, Failure> {
        let now = self.cx.now();
        self.on_disk(move |partition| Ok(partition.stored_log().due_end(threshold, now)?)).await
    }

    /// The end of the segments that should leave the disk. The active one can only once in an interval. On a full disk, all should.
    pub(super) async fn local_due_end(&self, occasion: Occasion) -> Result<Offset, Failure> {
        let log_end = self.partition.positions().log_end.offset;
        let limit = if occasion == Occasion::Interval { log_end } else { self.log().active_start() };
        let threshold = self.partition.config().local_retention;
        if self.partition.config().tiering != Tiering::On {
            Ok(self.log().local_start())
        } else if self.log().lacks_space() {
            Ok(log_end)
        } else if limit <= self.log().local_start() {
            Ok(self.log().local_start())
        } else {
            Ok(self.due_end(threshold).await?.max(self.partition.urgent_end()).min(limit))
        }
    }

    /// The end of the segments below an offset that can leave the disk. Compacted ones leave together: the bucket may have the records of
    /// another replica, whose tombstones and markers this one has removed.
    pub(super) fn offload_end(&self, limit: Offset) -> Offset {
        let end = self.log().offload_end(limit);
        let splits_compacted = self.log().was_compacted()
            && !self.log().has_offloaded()
            && self.uncompacted_from.is_none_or(|from| end < from);
        if splits_compacted { self.log().local_start() } else { end }
    }

    /// Repairs the parts that a new replica skips, while this leader still has their records.
    pub(super) async fn confirm_for_new_replica(&mut self) -> Result<(), Failure> {
        if !self.partition.needs_seed() || self.read_at.is_some_and(|at| at.elapsed() < self.cx.config.interval) {
            return Ok(());
        }
        let manifest = self.manifest();
        self.confirm(&manifest, self.log().local_start()..manifest.end).await?;
        self.read_at = Some(tokio::time::Instant::now());
        self.partition.request_seed(crate::types::LeaderEpoch::NONE);
        Ok(())
    }

    pub(super) async fn offload_as_leader(&mut self, occasion: Occasion) -> Result<(), Failure> {
        let manifest = self.manifest();
        let end = self.offload_end(self.local_due_end(occasion).await?.min(manifest.end));
        if end <= self.log().local_start() || !self.is_tiered(&manifest) {
            return Ok(());
        }
        if !manifest.is_tiered {
            self.commit(Manifest::clone(&manifest)).await?;
        }
        let found = self.folder().manifest().await?.map(|(found, _)| found);
        let Some(manifest) = found.filter(|found| *found == *self.manifest()) else {
            self.claimed = None;
            return Err(Failure::Fenced);
        };
        self.offload(&manifest, end).await
    }

    /// Removes the segments below `end`, up to which a manifest that was just read agrees with the log.
    pub(super) async fn offload(&self, manifest: &Manifest, end: Offset) -> Result<(), Failure> {
        self.confirm(manifest, self.log().local_start()..end).await?;
        self.on_disk(move |partition| Ok(partition.offload(end)?)).await
    }

    /// Checks that the parts with these offsets exist, and uploads missing ones again.
    pub(super) async fn confirm(&self, manifest: &Manifest, offsets: Range<Offset>) -> Result<(), Failure> {
        for parts in self.folder().parts(manifest, offsets).await?.chunks(CHECKS_AT_ONCE) {
            let checks: Vec<_> = parts.iter().map(|part| self.confirm_part(part)).collect();
            try_join_all(checks).await?;
        }
        Ok(())
    }

    pub(super) async fn confirm_part(&self, part: &Part) -> Result<(), Failure> {
        let size = self.folder().store.size(&self.folder().key(&part.name)).await?;
        match self.folder().check_size(part, size) {
            Ok(()) => Ok(()),
            Err(damage) => self.repair(part, damage).await,
        }
    }

    /// Writes a part again if the local log has the same bytes. Any replica may, because nothing changes.
    async fn repair(&self, part: &Part, damage: remote::Error) -> Result<(), Failure> {
        let mut bytes = Vec::new();
        let mut from = part.start;
        while (self.log().local_start()..part.end).contains(&from) && (bytes.len() as u64) < part.bytes {
            let (read, _memory) = self.read_batches(from..part.end).await?;
            from = remote::batches(&read).flatten().last().map_or(part.end, |batch| batch.info().next_offset());
            bytes.extend_from_slice(&read);
        }
        if bytes.len() as u64 != part.bytes || crc32c::crc32c(&bytes) != part.crc32c {
            return Err(damage.into());
        }
        self.folder().upload(&part.name, bytes.into()).await?;
        self.folder().download(part).await?;
        let TopicPartition { topic, partition } = self.partition.topic_partition();
        warn!(%topic, %partition, error = %damage, "uploaded a part again. Find out what else changes the bucket");
        Ok(())
    }
}
