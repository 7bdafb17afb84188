//! How a scan has ended, and what it could not examine.

use super::Cursor;
use crate::client::{self, Partition};
use std::collections::BTreeSet;
use std::fmt;
use std::ops::Range;

/// The result of a scan. Only `Complete` allows “no records found”, a finished download or exit code 0.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use = "records may be missing"]
pub enum Verdict {
    /// All selected records were examined.
    Complete,
    /// A limit or the visitor has ended the scan. Nothing before the cursor is missing.
    More(Cursor),
    /// The cursor has passed the gaps whose cause [is final](Cause::is_final). Another scan tries the others again.
    Incomplete(Vec<Gap>, Cursor),
}

/// Selected offsets that were not examined. Many of them with one kind of cause are joined, with the offsets between them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gap {
    pub partition: Partition,
    /// `0..i64::MAX` if they are unknown.
    pub offsets: Range<i64>,
    pub cause: Cause,
}

/// Why records were not examined. Texts are clauses without a full stop.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Cause {
    #[error("the partition has no leader")]
    NoLeader,
    /// The leader does not respond, or refuses the read.
    #[error("{0}")]
    Failed(client::Error),
    #[error("a transaction{} is open since offset {first_offset}", of_producer(*.producer_id))]
    OpenTransaction {
        first_offset: i64,
        /// `None` if its records could not be read.
        producer_id: Option<i64>,
        /// Whether the gap has, or may have, records that other producers have committed.
        hides_others: bool,
    },
    #[error("the records are damaged: {}", .0.fault)]
    Damage(client::DamagedBatch),
    #[error("the records were deleted before they were read")]
    Deleted,
    /// The latest record of a key was gone in the second pass, because a record behind the end has replaced it.
    #[error("keys were updated during the read, and compaction has removed their earlier records")]
    Compacted,
    /// The answer needs the content of a record, which does not match its schema or has an unknown one.
    #[error("a record could not be decoded: {0}")]
    NotDecoded(String),
    /// A condition takes too much work on a record.
    #[error("{0}")]
    TooExpensive(String),
    /// The latest records were not found within the limits. It ends the scan.
    #[error("not all keys could be compared")]
    TooManyKeys,
    /// The schema registry does not respond. It ends the scan.
    #[error("{0}")]
    RegistryUnavailable(String),
    /// It ends the scan.
    #[error("the topic was deleted, or replaced by one with the same name")]
    TopicReplaced,
    /// The reader has lost the right to read. It ends the scan.
    #[error("{0}")]
    AccessWithdrawn(String),
}

impl Verdict {
    pub fn gaps(&self) -> &[Gap] {
        match self {
            Verdict::Complete | Verdict::More(_) => &[],
            Verdict::Incomplete(gaps, _) => gaps,
        }
    }

    /// Where to continue, if records are left that no gap holds back. A page offers “Show more” with it.
    pub fn more(&self) -> Option<&Cursor> {
        match self {
            Verdict::Complete => None,
            Verdict::More(cursor) => Some(cursor),
            Verdict::Incomplete(gaps, _) if gaps.iter().any(|gap| gap.cause.ends_scan()) => None,
            Verdict::Incomplete(gaps, cursor) => {
                let holds_back = |gap: &&Gap| {
                    let is_transaction = matches!(gap.cause, Cause::OpenTransaction { .. });
                    !gap.cause.is_final() && (!is_transaction || cursor.left(&gap.partition).start >= gap.offsets.start)
                };
                let held: BTreeSet<&Partition> = gaps.iter().filter(holds_back).map(|gap| &gap.partition).collect();
                cursor.unfinished().any(|partition| !held.contains(partition)).then_some(cursor)
            }
        }
    }
}

impl Cause {
    /// Whether another attempt would fail in the same way, so that the scan continues behind the gap.
    pub fn is_final(&self) -> bool {
        matches!(
            self,
            Cause::Damage(_) | Cause::Deleted | Cause::Compacted | Cause::NotDecoded(_) | Cause::TooExpensive(_)
        )
    }

    /// Whether it concerns all partitions. The scan then reports one gap, and the rest lies behind its cursor.
    pub fn ends_scan(&self) -> bool {
        matches!(
            self,
            Cause::TooManyKeys | Cause::RegistryUnavailable(_) | Cause::TopicReplaced | Cause::AccessWithdrawn(_)
        )
    }
}

impl From<client::Error> for Cause {
    fn from(error: client::Error) -> Cause {
        if error.is_no_leader() { Cause::NoLeader } else { Cause::Failed(error) }
    }
}

#[cfg(feature = "schemas")]
impl From<&crate::schema::Error> for Cause {
    fn from(error: &crate::schema::Error) -> Cause {
        if matches!(error, crate::schema::Error::Unavailable { .. }) {
            Cause::RegistryUnavailable(error.to_string())
        } else {
            Cause::NotDecoded(error.to_string())
        }
    }
}

impl Gap {
    /// Such as `orders-2 at offsets 10 to 19`.
    pub fn place(&self) -> String {
        let (topic, index) = &self.partition;
        match (self.offsets.start, self.offsets.end) {
            (0, i64::MAX) => format!("{topic}-{index}"),
            (start, end) if end == i64::MAX || end <= start => format!("{topic}-{index} from offset {start} on"),
            (start, end) if start + 1 == end => format!("{topic}-{index} at offset {start}"),
            (start, end) => format!("{topic}-{index} at offsets {start} to {}", end - 1),
        }
    }
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.place(), self.cause)
    }
}

fn of_producer(id: Option<i64>) -> String {
    id.map(|id| format!(" of producer {id}")).unwrap_or_default()
}
