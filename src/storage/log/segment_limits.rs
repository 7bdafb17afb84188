//! When a log rolls to a new segment.
//!
//! Source: Kafka's `LogSegment.shouldRoll`.

use crate::config::LogConfig;
use crate::record::BatchInfo;
use crate::segment::index;
use crate::types::Offset;
use std::time::Duration;

/// What the active segment can still take.
pub(crate) struct SegmentLimits {
    pub(crate) base_offset: Offset,
    pub(super) stored_bytes: u64,
    pub(crate) bytes_max: u64,
    /// The largest timestamp that fits. It follows from the first batch's timestamp, or else from the age of the segment.
    pub(super) timestamp_max: i64,
    pub(super) has_index_space: bool,
}

impl SegmentLimits {
    /// Whether `batch` fits into the segment after `pending_bytes` of earlier batches. An empty segment takes any batch whose offsets
    /// an index can hold.
    #[inline]
    pub(crate) fn allow(&self, pending_bytes: u64, batch: &BatchInfo) -> bool {
        let bytes = self.stored_bytes + pending_bytes;
        let fits = bytes + u64::from(batch.size_bytes) <= self.bytes_max
            && batch.max_timestamp.0 <= self.timestamp_max
            && self.has_index_space;
        (bytes == 0 || fits) && index::relative(self.base_offset, batch.last_offset()).is_some()
    }
}

/// The configured segment size. Positions in a segment must fit into Kafka's signed 32 bits.
#[inline]
pub(crate) fn segment_bytes(config: &LogConfig) -> u64 {
    u64::from(config.segment_bytes.min(i32::MAX as u32))
}

#[inline]
pub(crate) fn milliseconds(duration: Duration) -> i64 {
    // In 64 bits, because every append does this.
    let milliseconds = duration.as_secs().saturating_mul(1000).saturating_add(u64::from(duration.subsec_millis()));
    i64::try_from(milliseconds).unwrap_or(i64::MAX)
}
