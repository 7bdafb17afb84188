//! The batches that a leader appends, and the result for each.

use crate::producer::producers::{ProducerError, Verification};
use crate::record::{BatchInfo, EndMarker};
use crate::types::{Offset, TimestampMs};
use std::borrow::Cow;

/// A validated batch that is appended to the log of a leader.
#[derive(Debug)]
pub struct LeaderBatch<'a> {
    /// The whole batch, as the producer sent it or as it was rebuilt for the topic.
    pub bytes: Cow<'a, [u8]>,
    /// The batch header, as [`validate_produced`](crate::record::validate_produced) returned it. After the append it is the header
    /// in the log.
    pub info: BatchInfo,
    /// The role of the batch in a transaction.
    pub role: TransactionRole,
    /// The result, set by `Appender::append`.
    pub outcome: Outcome,
}

/// The role of a batch in a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionRole {
    /// The batch is not transactional, or it continues a transaction.
    Records,
    /// The batch may begin a transaction: the coordinator has verified the partition.
    Verified(Verification),
    /// The batch is a marker that ends a transaction.
    Marker(EndMarker),
}

/// The result of appending a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The batch was not appended yet.
    Pending,
    /// The batch is in the log.
    Appended {
        /// The offset of its first record.
        base_offset: Offset,
        /// The append time that was written into the batch; [`TimestampMs::NONE`] unless the topic has `LogAppendTime`.
        append_time: TimestampMs,
    },
    /// The batch was in the log already: the producer sent it again.
    Duplicate {
        /// The offset of the first record in the stored batch.
        base_offset: Offset,
        /// The offset after the last record of the stored batch.
        next_offset: Offset,
        /// The largest timestamp of the stored batch, which Kafka returns for any timestamp type.
        append_time: TimestampMs,
    },
    /// The producer may not write this batch.
    Refused(ProducerError),
}

impl<'a> LeaderBatch<'a> {
    /// A batch that is not appended yet.
    pub fn new(bytes: impl Into<Cow<'a, [u8]>>, info: BatchInfo) -> LeaderBatch<'a> {
        LeaderBatch { bytes: bytes.into(), info, role: TransactionRole::Records, outcome: Outcome::Pending }
    }
}

impl<'a> AsMut<LeaderBatch<'a>> for LeaderBatch<'a> {
    fn as_mut(&mut self) -> &mut LeaderBatch<'a> {
        self
    }
}
