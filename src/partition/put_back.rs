//! Gives a partition records back that were set aside.
//!
//! Invariants:
//! * a batch is appended only at its own offsets, in the current leader epoch, and without its producer;
//! * a batch that the log has is not appended again, so a request can be repeated.

use super::hosted::Partition;
use crate::record::{BatchInfo, BatchView, fillers, without_producer};
use crate::storage::{self, Bound, LeaderBatch, Minimum, SetAside};
use crate::types::{LeaderEpoch, Offset};
use crate::{AppendError, Role};
use std::sync::Arc;

/// Records after a wider gap are not put at their offsets, because the gap would need thousands of segments.
const GAP_MAX: i64 = 1 << 42;

/// Batches to put back.
pub struct PutBack<'a> {
    /// Intact batches with committed records.
    pub batches: &'a [u8],
    /// From this epoch on, they belong to the history of the partition, whatever it has deleted since. `None` if they are of another topic.
    pub clean_since: Option<LeaderEpoch>,
    /// Whether all followers accept missing offsets.
    pub allows_gaps: bool,
}

impl Partition {
    /// Appends the batches whose offsets are free, and syncs them. Returns the base offsets of those that the log still lacks. Blocks on
    /// the disk.
    ///
    /// # Errors
    /// As an append. [`AppendError::NotLeader`] also if a producer has come first.
    pub fn put_back(self: &Arc<Self>, request: &PutBack<'_>) -> Result<Vec<Offset>, AppendError> {
        if !self.role().is_acting() {
            return Err(AppendError::NotLeader);
        }
        // Coordinators and mirrors own their logs.
        let may_append = matches!(self.role(), Role::Leader(_)) && !self.topic_partition().topic.is_internal();
        let end = self.positions().log_end.offset;
        let (mut next, mut new, mut lacking) = (end, Vec::new(), Vec::new());
        for batch in BatchView::parse_all(request.batches) {
            let info = batch.info();
            let has_gaps = info.base_offset > next || info.record_count <= info.last_offset_delta;
            let is_free = (next..next.plus(GAP_MAX)).contains(&info.base_offset) && (request.allows_gaps || !has_gaps);
            if may_append && is_free && (request.clean_since.is_some() || self.would_keep(info)) {
                new.extend(fillers(next..info.base_offset, info.leader_epoch, info.max_timestamp));
                new.push(without_producer(&batch));
                next = info.next_offset();
            } else if info.base_offset >= end || !self.has_had(&batch, request.clean_since) {
                lacking.push(info.base_offset);
            }
        }
        let header = |bytes| BatchInfo::parse_header(bytes).expect("the batch was just built");
        let mut batches: Vec<_> = new.iter().map(|bytes| LeaderBatch::new(bytes, header(bytes))).collect();
        if !batches.is_empty() {
            self.append_at(end, &mut batches, self.log().clock().now())?;
        }
        self.sync().map_err(|_| AppendError::Offline)?;
        Ok(lacking)
    }

    /// Whether the partition has committed all intact records that were set aside from it. Blocks on the disk.
    ///
    /// # Errors
    /// Their files cannot be read.
    pub fn has_all_of(&self, aside: &SetAside) -> Result<bool, storage::Error> {
        let log = self.log();
        // Logs with the same epoch at an offset are equal up to there. So the partition has deleted the records below its start.
        let is_shared = |last: BatchInfo| {
            (log.log_start()..log.high_watermark()).contains(&last.last_offset())
                && log.epoch_at(last.last_offset()) == Some(last.leader_epoch)
        };
        let last = aside.last_batch()?;
        let last_epoch = last.map(|last| last.leader_epoch);
        let (mut has_all, mut next) = (last.is_some_and(is_shared), Some((0, 0)));
        while let Some(from) = next.filter(|_| has_all) {
            let chunk = aside.read(from, |batch| batch.record_count > 0)?;
            has_all = BatchView::parse_all(&chunk.batches).all(|batch| self.has_had(&batch, Some(LeaderEpoch::NONE)));
            // Damage at its end can hide further records.
            has_all &= chunk
                .damaged
                .iter()
                .all(|offsets| offsets.start < log.high_watermark() && log.epoch_at(offsets.start) <= last_epoch);
            next = chunk.next;
        }
        Ok(has_all)
    }

    /// The settings of a topic must not delete the records of its namesake at once.
    fn would_keep(&self, batch: &BatchInfo) -> bool {
        let (config, age_ms) = (self.config(), self.log().clock().now().0.saturating_sub(batch.max_timestamp.0));
        let is_expired = config.retention.is_some_and(|retention| i128::from(age_ms) >= retention.as_millis() as i128);
        !is_expired && config.compaction.is_none() && config.retention_bytes.is_none()
    }

    /// Whether the log has this batch, or retention or compaction has removed it.
    fn has_had(&self, batch: &BatchView<'_>, clean_since: Option<LeaderEpoch>) -> bool {
        let (info, log) = (batch.info(), self.log());
        if info.last_offset() < log.local_start() {
            return clean_since.is_some_and(|since| since <= info.leader_epoch);
        }
        let Ok(found) = log.read(info.last_offset(), 0, Bound::LogEnd, Minimum::OneBatch) else { return false };
        let mut bytes = Vec::new();
        let stored =
            found.slice.and_then(|slice| slice.read_into(&mut bytes).ok()).and_then(|()| BatchView::parse(&bytes).ok());
        let is_equal = |stored: BatchView<'_>| {
            let place = |info: &BatchInfo| (info.base_offset, info.base_timestamp);
            place(stored.info()) == place(info) && stored.payload() == batch.payload()
        };
        let is_same_history = clean_since.is_some() && log.epoch_at(info.last_offset()) == Some(info.leader_epoch);
        let was_skipped =
            stored.as_ref().is_some_and(|stored| stored.info().record_count == 0 && !stored.info().is_idempotent());
        stored.is_some_and(is_equal) || (is_same_history && !was_skipped && self.config().compaction.is_some())
    }
}
