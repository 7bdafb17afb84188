//! Counters of client requests for a partition.
//!
//! Each thread has its own counters, so that concurrent requests do not contend for a cache line.

use crate::runtime::metrics::Counter;

/// Client requests for a partition since it was opened.
#[derive(Debug, Default)]
#[repr(align(64))]
pub struct Usage {
    /// Batches that failed for a reason that is not part of normal operation.
    pub produces_failed: Counter,
    /// Bytes of batches that were too large.
    pub rejected_bytes: Counter,
    /// Reads by consumers.
    pub fetched: Counter,
    /// Reads that failed because the log could not be read.
    pub fetches_failed: Counter,
    /// Bytes sent to consumers.
    pub sent_bytes: Counter,
}
