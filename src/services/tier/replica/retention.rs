//! Applies `retention.ms` and `retention.bytes` to a log that begins in the bucket.
//!
//! Invariants: each offset counts once, whether it is in the bucket, on the disk or both. The log start moves as by DeleteRecords, and
//! the manifest follows it.

use super::session::Session;
use crate::remote::{Manifest, Part, Run};
use crate::runtime::logging::info;
use crate::storage::Cleanable;
use crate::tier::context::elapsed;
use crate::tier::failure::Failure;
use crate::types::{Offset, TopicPartition};
use std::time::Duration;

impl Session {
    pub(super) async fn apply_retention(&mut self) -> Result<(), Failure> {
        let manifest = self.manifest();
        if self.log().has_offloaded()
            && self.cx.is_serving()
            && let Some(cleanable) = self.cx.local.partitions.cleanable(&self.partition)
        {
            self.trim(self.retained_start(&manifest, &cleanable).await?.min(cleanable.end)).await?;
        }
        let is_outdated = self.description().is_some_and(|now| manifest.description != Some(now));
        if is_outdated
            || manifest.log_start != self.log().log_start()
            || manifest.is_tiered != self.is_tiered(&manifest)
        {
            self.commit(Manifest::clone(&manifest)).await?;
        }
        Ok(())
    }

    /// The end of the first parts that retention no longer keeps.
    pub(super) async fn retained_start(&self, manifest: &Manifest, cleanable: &Cleanable) -> Result<Offset, Failure> {
        let config = &cleanable.config;
        let mut start = self.log().log_start();
        if config.retention.is_none() && config.retention_bytes.is_none() {
            return Ok(start);
        }
        let now = self.cx.local.clock.settled_for(config.retention.unwrap_or(Duration::MAX)).min(cleanable.as_of);
        let is_expired = |part: &Part| config.retention.is_some_and(|age| elapsed(part.retention_time(), now) > age);
        let is_run_due = |run: &Run, later_bytes| {
            let is_old = config.retention.is_some_and(|age| elapsed(run.max_timestamp, now) > age);
            (is_old && run.has_timestamps && run.is_dated)
                || config.retention_bytes.is_some_and(|bytes| later_bytes >= bytes)
        };
        let runs = manifest.runs_in(&(start..manifest.end));
        let mut later_bytes = self.committed_bytes_from(manifest.end).await?;
        later_bytes += runs.iter().map(|run| run.bytes).chain(manifest.tail.iter().map(|part| part.bytes)).sum::<u64>();
        for at in 0..=runs.len() {
            let index = match runs.get(at) {
                // Without its index, which may be damaged.
                Some(run) if is_run_due(run, later_bytes.saturating_sub(run.bytes)) => {
                    later_bytes = later_bytes.saturating_sub(run.bytes);
                    start = run.end;
                    continue;
                }
                Some(run) => Some(self.remote.index(run).await?),
                None => None,
            };
            for part in index.as_deref().unwrap_or(&manifest.tail).iter().filter(|part| part.start >= manifest.start) {
                later_bytes = later_bytes.saturating_sub(part.bytes);
                if part.end > start
                    && !is_expired(part)
                    && config.retention_bytes.is_none_or(|bytes| later_bytes < bytes)
                {
                    return Ok(start);
                }
                start = start.max(part.end);
            }
        }
        Ok(start)
    }

    pub(super) async fn committed_bytes_from(&self, offset: Offset) -> Result<u64, Failure> {
        self.on_disk(move |partition| Ok(partition.stored_log().committed_bytes_from(offset)?)).await
    }

    /// Raises the log start of a leader.
    pub(super) async fn trim(&self, start: Offset) -> Result<(), Failure> {
        let offset = start.min(self.log().high_watermark());
        if offset <= self.log().log_start() {
            return Ok(());
        }
        let partitions = self.cx.local.partitions.clone();
        self.on_disk(move |partition| {
            partition.delete_records(Some(offset))?;
            Ok(partitions.save_log_starts()?)
        })
        .await?;
        let TopicPartition { topic, partition } = self.partition.topic_partition();
        info!(%topic, %partition, %offset, "moved the log start past records in the bucket");
        Ok(())
    }
}
