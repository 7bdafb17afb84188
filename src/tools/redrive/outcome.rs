//! What becomes of a dead letter in a redrive, and why a redrive stops.

use super::dead_letter::{Header, Origin};
use crate::client::{self, Partition};

/// A dead letter that a redrive has selected.
pub struct Entry {
    pub partition: i32,
    pub offset: i64,
    pub outcome: Outcome,
}

/// What becomes of a dead letter.
pub enum Outcome {
    Send(Letter),
    Skip(Reason),
    /// It is left for a later run, because this topic no longer exists.
    MissingTopic(String),
    /// It is left for a later run, with those after it in its partition.
    Wait(Obstacle),
}

/// A record to send.
pub struct Letter {
    pub origin: Option<Origin>,
    /// Why the record has become a dead letter.
    pub failure: Option<String>,
    pub topic: String,
    /// `None` if the producer chooses it.
    pub partition: Option<i32>,
    pub key: Option<Vec<u8>>,
    pub value: Option<Vec<u8>>,
    pub headers: Vec<Header>,
    /// The timestamp of the record that has failed, as far as it is known.
    pub(super) timestamp: i64,
}

impl Letter {
    /// The headers in the form that batches take.
    pub(super) fn header_slices(&self) -> Vec<(&[u8], Option<&[u8]>)> {
        self.headers.iter().map(|(name, value)| (name.as_slice(), value.as_deref())).collect()
    }
}

/// Why a dead letter cannot be sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Reason {
    #[error("a JSONPath takes too much work on it; select it with another condition")]
    TooExpensive,
    #[error(
        "it exceeds max.message.bytes of its target, even compressed; raise that, then select it with a condition and send it again"
    )]
    TooLarge,
    #[error("the transaction of its record was aborted")]
    Aborted,
    #[error("it has no content, and its record no longer exists")]
    Gone,
    #[error("it has no headers that name its origin")]
    NoOrigin,
    #[error("its key has a newer value in the compacted topic, or was deleted there, and it would undo that")]
    Superseded,
    /// Nothing is missing in the target, so this is no failure.
    #[error("another dead letter of this run has the same original, which is sent once")]
    Duplicate,
}

/// What a dead letter waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// Its origin or its target has no leader.
    NoLeader(Partition),
    /// The transaction of its record, or of a newer value of its key, is open or follows one that is.
    OriginTransaction,
    /// An application writes dead letters in a transaction, which is open.
    OwnTransaction,
}

/// Why a redrive stops.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{0}")]
    InvalidCondition(String),
    #[error("cannot send dead letters to their own topic")]
    OwnTopic,
    #[error("too many different conditions are stored: send the rest without --where")]
    TooManyConditions,
    /// The progress has no room to leave the dead letter at this offset for later.
    #[error("too many topics are missing: create them again, or send the dead letters to another topic")]
    TooManyMissing { offset: i64 },
    #[error("{0}")]
    Denied(String),
    /// The redrive would do harm, or might. [`Selection::is_forced`](super::Selection::is_forced) overrides that.
    #[error("{0}")]
    Objection(String),
    #[error(transparent)]
    Request(#[from] client::Error),
    #[error("{cause}")]
    Read { partition: Box<Partition>, offset: i64, cause: client::Error },
    /// After `sent` others, the dead letter at this offset was not acknowledged.
    #[error("{cause}")]
    NotSent { sent: usize, offset: i64, cause: client::Error },
    /// The progress cannot be stored, so nothing was sent.
    #[error(transparent)]
    CannotStore(client::Error),
    /// The progress lacks dead letters that were sent.
    #[error(transparent)]
    NotStored(client::Error),
}

impl Error {
    /// Adds the position to the error of a read.
    pub(super) fn at(partition: &Partition, offset: i64) -> impl FnOnce(client::Error) -> Error {
        move |cause| Error::Read { partition: Box::new(partition.clone()), offset, cause }
    }
}

/// The selected dead letters in a range of offsets of one partition, in their order.
pub(super) struct Step {
    pub(super) partition: i32,
    pub(super) entries: Vec<Entry>,
    /// The end of the range.
    pub(super) until: i64,
}

impl Step {
    pub(super) fn add(&mut self, offset: i64, outcome: Outcome) {
        self.entries.push(Entry { partition: self.partition, offset, outcome });
    }

    pub(super) fn end_at(&mut self, offset: i64) {
        self.entries.retain(|entry| entry.offset < offset);
        self.until = self.until.min(offset);
    }

    pub(super) fn wait_at(&mut self, offset: i64, obstacle: Obstacle) {
        self.end_at(offset);
        self.add(offset, Outcome::Wait(obstacle));
    }

    /// The records to send, each with the offset of its dead letter.
    pub(super) fn letters(&self) -> impl Iterator<Item = (i64, &Letter)> {
        self.entries.iter().filter_map(|entry| match &entry.outcome {
            Outcome::Send(letter) => Some((entry.offset, letter)),
            Outcome::Skip(_) | Outcome::MissingTopic(_) | Outcome::Wait(_) => None,
        })
    }
}
