//! The part of a log that only the holder of the append lock uses.

use crate::config::LogConfig;
use crate::log::positions::Positions;
use crate::log::segment_limits::{SegmentLimits, milliseconds, segment_bytes};
use crate::log::unstable_transactions::UnstableTransactions;
use crate::producer::producers::{PendingProducers, Producers};
use crate::producer::refused::RefusedBatches;
use crate::producer::snapshot;
use crate::segment::Segment;
use crate::segment::index::IndexProgress;
use crate::segment::writer::Writer;
use crate::types::{Offset, TimestampMs};
use std::sync::Arc;

#[derive(Debug)]
pub(crate) struct AppendState {
    /// The settings, which [`Log::config`](crate::Log::config) also returns without the lock.
    pub(crate) config: Arc<LogConfig>,
    pub(crate) positions: Positions,
    pub(crate) producers: Producers,
    /// Changes to the producers that take effect when the current append is stored.
    pub(crate) pending: PendingProducers,
    pub(super) refused: RefusedBatches,
    pub(crate) unstable: UnstableTransactions,
    /// The stored headers of the batches in the current append. Kept between appends to reuse the memory.
    pub(crate) headers: Vec<u8>,
    pub(crate) active: Arc<Segment>,
    /// Opened by the first append.
    pub(crate) writer: Option<Box<Writer>>,
    pub(crate) progress: IndexProgress,
    /// The largest timestamp of the active segment's first batch, from which the age of the segment counts.
    pub(crate) first_timestamp: Option<TimestampMs>,
    /// When the active segment was created, or the log was opened.
    pub(crate) created: TimestampMs,
    /// The size at which `max_size` rolls this segment.
    pub(super) limited_bytes: u64,
    /// This segment's share of `segment.jitter.ms`, in units of 2⁻³².
    pub(super) jitter: u32,
    /// The checkpoint may lack the current leader epoch, which has no record yet.
    pub(super) has_unsaved_epoch: bool,
    /// It comes before [the files](crate::Log::has_files), which may then fail.
    pub(crate) has_directory: bool,
    /// No batch from this offset on belongs to a transaction.
    pub(super) transactional_end: Offset,
}

impl AppendState {
    /// The size at which the active segment is rolled. An early roll must pay for its snapshot of the producers.
    #[inline(always)]
    pub(super) fn roll_bytes(&self) -> u64 {
        let early = self.config.early_roll_bytes.map_or(u64::MAX, u64::from).min(self.limited_bytes);
        early.max(2 * snapshot::size_bytes(self.producers.entries.len())).min(segment_bytes(&self.config))
    }

    /// What the active segment can still take.
    #[inline(always)]
    pub(crate) fn limits(&self, now: TimestampMs) -> SegmentLimits {
        let config = &*self.config;
        let age_max = milliseconds(config.segment_age_max);
        let jitter_max = i128::from(milliseconds(config.segment_jitter_max).min(age_max));
        let age_max = age_max - ((jitter_max * i128::from(self.jitter)) >> 32) as i64;
        let is_old = now.0.saturating_sub(self.created.0) > age_max;
        SegmentLimits {
            base_offset: self.active.base_offset,
            stored_bytes: self.active.end(),
            bytes_max: self.roll_bytes(),
            timestamp_max: match self.first_timestamp {
                Some(first) if first.0 >= 0 => first.0.saturating_add(age_max),
                _ if is_old => i64::MIN,
                _ => i64::MAX,
            },
            has_index_space: (self.active.index().read().as_ref())
                .is_none_or(|index| !index.is_full(config.segment_index_bytes)),
        }
    }
}

/// A random share of the jitter for a new segment.
pub(super) fn random_jitter() -> u32 {
    uuid::Uuid::new_v4().as_u128() as u32
}
