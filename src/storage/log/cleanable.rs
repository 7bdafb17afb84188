//! The limits of one round of retention or compaction.

use crate::config::LogConfig;
use crate::types::{Offset, TimestampMs};
use std::sync::Arc;

/// What retention and compaction may remove from a log.
pub struct Cleanable {
    /// The settings of the round. Those of the log can change while it runs.
    pub config: Arc<LogConfig>,
    /// Records from this offset on neither expire nor are compacted.
    pub end: Offset,
    /// Records do not age beyond this time.
    pub as_of: TimestampMs,
}

impl Cleanable {
    /// All that these settings allow.
    pub fn all(config: Arc<LogConfig>) -> Cleanable {
        Cleanable { config, end: Offset(i64::MAX), as_of: TimestampMs(i64::MAX) }
    }
}
