//! Finds records that a leader's disk has lost, although its log ends like the manifest.
//!
//! Invariant: the bucket follows deletions and retention, but not missing files.

use super::session::Session;
use crate::remote::Manifest;
use crate::tier::context::elapsed;
use crate::tier::failure::Failure;

impl Session {
    /// Checks that a deletion or the retention explains why the log was opened with a later start than the manifest has.
    pub(super) async fn check_log_start(&self, manifest: &Manifest) -> Result<(), Failure> {
        let log = self.log();
        let start = self.first_log_start.min(log.log_start());
        let missing = manifest.log_start.max(log.requested_start())..start.min(manifest.end);
        let config = std::sync::Arc::clone(&self.partition.config());
        let was_too_large =
            config.retention_bytes.is_some_and(|bytes| log.size_bytes() >= bytes || log.was_compacted());
        if missing.is_empty() || was_too_large {
            return Ok(());
        }
        if let Some(retention) = config.retention {
            let parts = self.folder().parts(manifest, missing.clone()).await?;
            let mut whole = parts.iter().filter(|part| part.end <= missing.end);
            if whole.all(|part| elapsed(part.max_timestamp, self.cx.now()) > retention) {
                return Ok(());
            }
        }
        Err(Failure::LostStart(start))
    }

    /// Whether an archive has fewer records than the manifest at the same offsets. Its mirror has then filled a lost log again, from a
    /// source that has deleted some since. The epochs are the source's, so they show no difference.
    pub(super) async fn is_thinner_archive(&self, manifest: &Manifest) -> Result<bool, Failure> {
        let config = std::sync::Arc::clone(&self.partition.config());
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
}
