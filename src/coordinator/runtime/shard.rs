//! The state of one partition of an internal topic, as the [runtime](crate::runtime) sees it.

use crate::record::EndMarker;
use crate::types::{Offset, ProducerId, TimestampMs};
use crate::wire::codec::DecodeError;
use std::fmt;
use std::time::Duration;
use tokio::time::Instant;

/// The current time of both clocks.
#[derive(Clone, Copy, Debug)]
pub struct Now {
    /// For deadlines.
    pub instant: Instant,
    /// For timestamps in the log.
    pub time: TimestampMs,
}

impl Now {
    /// Whether `duration` has passed since a timestamp. This is also true if the clock has been set back since.
    pub fn has_passed(&self, duration: Duration, since: TimestampMs) -> bool {
        let passed = i128::from(self.time.0) - i128::from(since.0);
        passed < 0 || passed >= duration.as_millis() as i128
    }
}

/// Why a coordinator cannot serve a request now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unavailable {
    /// Another broker is the coordinator, or there is none yet.
    #[error("this broker is not the coordinator")]
    NotCoordinator,
    /// The coordinator is loading its state from the log.
    #[error("the coordinator is loading")]
    Loading,
    /// The records could not be replicated, or there are too few replicas.
    #[error("the coordinator's log cannot be written now")]
    NotAvailable,
    /// The records are larger than a segment.
    #[error("the record is too large for the coordinator's log")]
    TooLarge,
}

/// The state of one partition of an internal topic.
pub trait Shard: fmt::Debug + Default + Send + 'static {
    /// The internal topic.
    const TOPIC: &'static str;
    /// A group id or a transactional id.
    type Id: Clone + fmt::Debug + Ord + Send + Sync + JavaHash;
    type Record: LogRecord;

    /// Applies a record after the append or at replay. `producer` is set if the record belongs to a transaction.
    fn apply(&mut self, record: Self::Record, producer: Option<ProducerId>, now: Now);

    /// Called before the records of a log are applied, up to [`take_over`](Shard::take_over).
    fn begin_replay(&mut self) {}

    /// Applies a record at replay. It was appended at `written_at`.
    fn replay(&mut self, record: Self::Record, producer: Option<ProducerId>, _written_at: TimestampMs, now: Now) {
        self.apply(record, producer, now);
    }

    /// Applies the end of a producer's transaction, if producers write to the topic.
    fn end_transaction(&mut self, _marker: &EndMarker, _now: Now) {}

    /// Called when this broker begins to coordinate the shard, whose records it may have applied long ago, as a follower.
    fn take_over(&mut self, _now: Now) {}

    /// All ids in this shard.
    fn ids(&self) -> Vec<Self::Id>;

    /// The next deadline of an id, if it is earlier than the last one that was returned.
    fn next_deadline(&mut self, id: &Self::Id) -> Option<Instant>;

    /// Called after each operation with the log end offset and the high watermark.
    fn update_offsets(&mut self, _log_end: Offset, _high_watermark: Offset) {}
}

/// An id whose hash selects a partition.
pub trait JavaHash {
    /// Java's `String.hashCode`.
    fn java_hash(&self) -> i32;
}

/// A record of an internal topic.
pub trait LogRecord: Clone {
    /// Reads a record. Returns `None` if its key is of an unknown type.
    fn read(key: &[u8], value: Option<&[u8]>) -> Result<Option<Self>, DecodeError>;
    fn key(&self) -> Vec<u8>;
    /// `None` for a tombstone.
    fn value(&self) -> Option<Vec<u8>>;
}
