//! What a scan reads, and how much of it.

use super::Source;
use crate::client::admin::Position;
use crate::client::{Isolation, OffsetSpec, Partition};
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};

/// The records that a scan reads. It never changes: a scan that continues has the same selection and a [`Cursor`](super::Cursor).
#[derive(Clone, Debug)]
pub struct Selection {
    pub source: Source,
    /// The lowest offset in each partition, whatever the order. A position outside of a partition becomes its start or its end.
    pub from: Position,
    /// Offsets that replace `from` in their partitions, such as a group's commits. Deleted records from there on are a gap.
    pub starts: BTreeMap<Partition, i64>,
    /// The first offset that is left out; at most the high watermark at the start. `None` makes a live scan, which waits for new
    /// records, reads new partitions from their start, and ignores `order` and `latest_per_key`.
    pub until: Option<Position>,
    /// Offsets that lower `until` in their partitions.
    pub ends: BTreeMap<Partition, i64>,
    /// The timestamps that records must have. Producers choose them freely, so a time in `until` can cut off older records that were
    /// written later. This filter cannot, but needs all records up to `until`.
    pub times: Option<Range<i64>>,
    pub order: Order,
    pub transactions: Transactions,
    /// Whether only the latest record of each key in a partition is examined. The records are then read twice.
    pub latest_per_key: bool,
}

/// The order in which matching records are taken. Those of one partition are always ordered by offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    /// Forwards, as the leaders deliver them. Each match is taken right after it was examined, so nothing is buffered.
    Arrival,
    /// The same, but one partition after the other, so that each scan has the same order.
    ByPartition,
    /// Forwards, with the partitions merged by timestamp.
    OldestFirst,
    /// Backwards, with the partitions merged by timestamp.
    NewestFirst,
}

/// What a scan does with the records of transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transactions {
    /// It leaves out aborted records. An open transaction and all that follows it are a gap.
    Committed,
    /// It examines all records, each with the [outcome](super::Record::outcome) of its transaction.
    Marked,
    /// It examines all records, and does not look for outcomes.
    Ignored,
}

/// When a scan ends early.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The matches to take.
    pub records: usize,
    pub deadline: Option<Instant>,
    /// How long [`Transactions::Committed`] waits for open transactions below the end, before the first read.
    pub transaction_wait: Duration,
    /// The keys among which the latest records are found. Each takes about 32 bytes.
    pub keys: usize,
}

impl Selection {
    /// All committed records that exist at the start, in the order of their arrival.
    pub fn new(source: Source) -> Selection {
        Selection {
            source,
            from: Position::Spec(OffsetSpec::Start),
            starts: BTreeMap::new(),
            until: Some(Position::Spec(OffsetSpec::End)),
            ends: BTreeMap::new(),
            times: None,
            order: Order::Arrival,
            transactions: Transactions::Committed,
            latest_per_key: false,
        }
    }

    /// The record at one offset, marked. The scan is complete without a record if the offset is deleted, compacted or a marker.
    pub fn one_record(partition: Partition, offset: i64) -> Selection {
        Selection {
            from: Position::Offset(offset),
            until: Some(Position::Offset(offset.saturating_add(1))),
            transactions: Transactions::Marked,
            ..Selection::new(Source::Partitions([partition].into()))
        }
    }

    pub(super) fn is_live(&self) -> bool {
        self.until.is_none()
    }

    pub(super) fn isolation(&self) -> Isolation {
        match self.transactions {
            Transactions::Committed => Isolation::ReadCommitted,
            Transactions::Marked | Transactions::Ignored => Isolation::ReadUncommitted,
        }
    }
}

impl From<Isolation> for Transactions {
    fn from(isolation: Isolation) -> Transactions {
        match isolation {
            Isolation::ReadCommitted => Transactions::Committed,
            Isolation::ReadUncommitted => Transactions::Ignored,
        }
    }
}

impl Default for Limits {
    /// No limits, and no wait for transactions.
    fn default() -> Limits {
        Limits { records: usize::MAX, deadline: None, transaction_wait: Duration::ZERO, keys: usize::MAX }
    }
}
