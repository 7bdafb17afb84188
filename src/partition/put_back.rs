//! Gives a partition records back that were set aside.
//!
//! Invariants:
//! * a batch is appended only at its own offsets, in the current leader epoch, and without its producer;
//! * a batch that the log has is not appended again, so a request can be repeated;
//! * in a compacted log, no batch is appended after newer ones, whose values it would replace.

use super::hosted::Partition;
use crate::record::{BatchInfo, BatchView, fillers, without_producer};
use crate::storage::{Bound, LeaderBatch, Minimum};
use crate::types::{LeaderEpoch, Offset};
use crate::{AppendError, Role};
use serde::{Deserialize, Serialize};
use std::ops::Range;
use std::sync::Arc;

/// Records after a wider gap are not put at their offsets, because the gap would need thousands of segments.
const GAP_MAX: i64 = 1 << 42;

/// Batches to put back.
pub struct PutBack<'a> {
    /// Intact batches with committed records. A request that continues another one repeats its last batch.
    pub batches: &'a [u8],
    /// From this epoch on, they belong to the history of the partition, whatever it has deleted since. `None` if they are of another topic.
    pub clean_since: Option<LeaderEpoch>,
    /// Whether all followers accept missing offsets.
    pub allows_gaps: bool,
}

/// What records that were set aside show besides their intact batches.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SetAsideOutline {
    /// The offset of the last intact record.
    pub last_offset: Offset,
    /// Its leader epoch, unless that may be damaged.
    pub last_epoch: Option<LeaderEpoch>,
    /// The offsets that cannot be read.
    pub damaged: Vec<Range<Offset>>,
}

/// Whether a partition has committed some records that were set aside.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Comparison {
    /// It has them, or has deleted them since.
    HasAll,
    /// It lacks one, or nothing shows that it has had it.
    Lacks,
    /// It has no intact leader, or has yet to commit them.
    Undecided,
}

impl Partition {
    /// Appends the batches whose offsets are free, and syncs them. Returns the base offsets of those that the log still lacks. Blocks on
    /// the disk.
    ///
    /// # Errors
    /// As an append. [`AppendError::EndsElsewhere`] if a producer has come first.
    pub fn put_back(self: &Arc<Self>, request: &PutBack<'_>) -> Result<Vec<Offset>, AppendError> {
        if !self.role().is_acting() {
            return Err(AppendError::NotLeader);
        }
        // Coordinators and mirrors own their logs.
        let may_append = matches!(self.role(), Role::Leader(_)) && !self.topic_partition().topic.is_internal();
        let end = self.positions().log_end.offset;
        let (mut next, mut new, mut lacking) = (end, Vec::new(), Vec::new());
        let mut newer_epoch = self.log().epoch_at(end.plus(-1)).filter(|_| self.config().compaction.is_some());
        for batch in BatchView::parse_all(request.batches) {
            let info = batch.info();
            let is_overtaken = newer_epoch > Some(info.leader_epoch);
            let has_gaps = info.base_offset > next || info.record_count <= info.last_offset_delta;
            let is_free = (next..next.plus(GAP_MAX)).contains(&info.base_offset) && (request.allows_gaps || !has_gaps);
            if may_append && is_free && !is_overtaken && (request.clean_since.is_some() || self.would_keep(info)) {
                new.extend(fillers(next..info.base_offset, info.leader_epoch, info.max_timestamp));
                new.push(without_producer(&batch));
                next = info.next_offset();
            } else if info.base_offset >= end || !self.has_had(&batch, request.clean_since) {
                lacking.push(info.base_offset);
            } else if info.next_offset() == end {
                // The log ends with a batch that was put back.
                newer_epoch = None;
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

    /// Compares the log with some of the batches that were set aside from the partition. Blocks on the disk.
    pub fn compare_set_aside(&self, outline: &SetAsideOutline, batches: &[u8]) -> Comparison {
        let (log, SetAsideOutline { last_offset, last_epoch, damaged }) = (self.log(), outline);
        let (committed_end, log_end) = (log.high_watermark(), log.positions().log_end.offset);
        let is_ready = || self.role().is_acting() && self.damage().is_empty();
        let may_arrive = *last_offset < log_end || self.config().is_read_only();
        if !is_ready() || (*last_offset >= committed_end && may_arrive) {
            return Comparison::Undecided;
        }
        // Logs with the same epoch at an offset are equal up to there. So the partition has deleted the records below its start.
        let is_shared =
            last_epoch.is_some() && log.last_known_epoch_at(log.log_start().max(*last_offset)) == *last_epoch;
        let has_batch = |batch: BatchView<'_>| {
            if is_shared {
                return self.has_had(&batch, Some(LeaderEpoch::NONE));
            }
            // No checksum covers the epoch, so a batch that differs only there is the same.
            let stored = self.read_batch(batch.info().last_offset()).unwrap_or_default();
            BatchView::parse(&stored).is_ok_and(|stored| {
                BatchInfo { leader_epoch: batch.info().leader_epoch, ..*stored.info() } == *batch.info()
                    && stored.payload() == batch.payload()
            })
        };
        // Damage at its end can hide further records.
        let covers = |offsets: &Range<Offset>| {
            is_shared && offsets.start < committed_end && log.epoch_at(offsets.start) <= *last_epoch
        };
        if *last_offset >= committed_end || !damaged.iter().all(covers) {
            return Comparison::Lacks;
        }
        let Some(lacking) = BatchView::parse_all(batches).find(|batch| !has_batch(*batch)) else {
            return Comparison::HasAll;
        };
        // The difference may be damage of this log, which a repair ends.
        self.check_segment(lacking.info().base_offset);
        if is_ready() { Comparison::Lacks } else { Comparison::Undecided }
    }

    /// The batch with this offset, or else the next one.
    fn read_batch(&self, offset: Offset) -> Option<Vec<u8>> {
        let (found, mut bytes) = (self.log().read(offset, 0, Bound::LogEnd, Minimum::OneBatch).ok()?, Vec::new());
        found.slice.map_or(Ok(()), |slice| slice.read_into(&mut bytes)).ok().map(|()| bytes)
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
        let Some(bytes) = self.read_batch(info.last_offset()) else { return false };
        let stored = BatchView::parse(&bytes).ok();
        let is_equal = |stored: BatchView<'_>| {
            let place = |info: &BatchInfo| (info.base_offset, info.base_timestamp);
            place(stored.info()) == place(info) && stored.payload() == batch.payload()
        };
        let is_same_history = clean_since.is_some() && log.epoch_at(info.last_offset()) == Some(info.leader_epoch);
        let was_skipped =
            stored.as_ref().is_some_and(|stored| stored.info().record_count == 0 && !stored.info().is_idempotent());
        let is_replaced = stored.is_some_and(|stored| is_other_batch(stored.info(), info));
        stored.is_some_and(is_equal)
            || (is_same_history && !is_replaced && !was_skipped && self.config().compaction.is_some())
    }
}

/// Whether the stored batch takes the place of one with other contents, and compaction cannot explain the difference.
fn is_other_batch(stored: &BatchInfo, batch: &BatchInfo) -> bool {
    let identity = |one: &BatchInfo| (one.base_offset, one.last_offset_delta, one.producer_id, one.base_sequence);
    let is_rewritten =
        |one: &BatchInfo| one.record_count <= one.last_offset_delta || one.attributes.has_delete_horizon();
    stored.base_offset <= batch.last_offset()
        && (identity(stored) != identity(batch) || !(is_rewritten(stored) || is_rewritten(batch)))
}
