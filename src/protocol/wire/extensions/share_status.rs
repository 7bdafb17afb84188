//! What the leader of a partition knows about a share group's records. Klamm's extension of DescribeShareGroupOffsets.
//!
//! If the request has the tagged field, any broker of Klamm answers it, with the partitions that it leads and that members
//! fetch from. Each has this field too, with a [`ShareStatus`] in JSON. Apache Kafka ignores the field.

use serde::{Deserialize, Serialize};
use std::fmt;

/// The records of one partition, as one share group sees them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ShareStatus {
    /// The first offset that is not finished.
    pub start_offset: i64,
    /// The records that are not finished, including all of the following.
    pub lag: i64,
    /// The records that members hold.
    pub in_flight: i64,
    /// The records that wait for their time, for a backoff, or for an earlier record with their key.
    pub waiting: i64,
    /// When the next waiting record is due, in milliseconds since 1970.
    pub next_due_ms: Option<i64>,
    /// The failed records whose dead letters are not written yet.
    pub held: i64,
    /// Why dead letters cannot be written.
    pub dead_letter_error: Option<String>,
    /// Whether retention may delete a delayed record before it is due.
    pub delay_exceeds_retention: bool,
    /// Why the record at the start offset is not finished; `None` if all records are.
    pub oldest: Option<Unfinished>,
    /// What has happened since this broker began to lead the partition.
    pub totals: ShareTotals,
}

/// Why a record is not finished.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "reason", rename_all = "snake_case")]
pub enum Unfinished {
    /// No member has fetched it.
    Ready {
        /// How often it was delivered.
        deliveries: i16,
    },
    /// A member holds it.
    InFlight {
        /// The member id.
        member: String,
        /// The number of this delivery.
        deliveries: i16,
        /// The time until its lock expires.
        lock_left_ms: u64,
    },
    /// Its delivery time has not come.
    Delayed,
    /// It has failed, and waits before its next delivery.
    Backoff {
        /// How often it was delivered.
        deliveries: i16,
    },
    /// Its dead letter is not written yet.
    DeadLetter,
    /// It belongs to an open transaction, or follows one.
    OpenTransaction,
}

/// Numbers of records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ShareTotals {
    /// When the broker began to count, in milliseconds since 1970. Older brokers do not report it.
    pub since_ms: Option<i64>,
    /// Deliveries, including repeated ones.
    pub delivered: u64,
    /// Repeated deliveries.
    pub redelivered: u64,
    /// Records that members accepted.
    pub accepted: u64,
    /// Records that members released, or held when their sessions ended.
    pub released: u64,
    /// Records that members rejected.
    pub rejected: u64,
    /// Records whose locks expired.
    pub expired: u64,
    /// Dead letters that were written.
    pub dead_letters: u64,
    /// Failed records without a dead letter.
    pub dropped: u64,
    /// Unfinished records that retention or DeleteRecords removed.
    pub deleted: u64,
    /// Records that had no delay because their delivery time was invalid.
    pub invalid_times: u64,
}

impl fmt::Display for Unfinished {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Unfinished::Ready { deliveries: 0 } => write!(f, "no member has fetched it yet"),
            Unfinished::Ready { deliveries } => {
                write!(f, "delivery {deliveries} failed; no member has fetched it again yet")
            }
            Unfinished::InFlight { member, deliveries, lock_left_ms } => {
                let seconds = lock_left_ms.div_ceil(1000);
                write!(f, "member {member} holds it in delivery {deliveries}; the lock expires in {seconds} s")
            }
            Unfinished::Delayed => write!(f, "its delivery time has not come"),
            Unfinished::Backoff { deliveries } => write!(f, "delivery {deliveries} failed; it waits for its backoff"),
            Unfinished::DeadLetter => write!(f, "it failed, and its dead letter is not written yet"),
            Unfinished::OpenTransaction => write!(f, "a producer's transaction is still open"),
        }
    }
}
