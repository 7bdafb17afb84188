//! Why a target refuses a record, and what else its user should know.
//!
//! Each text is a clause without a capital or a full stop. The command line and the console add their own remedies.

use crate::record::Partitioner;
use crate::schema::{Format, Part};
use crate::types::text::compact_duration;
use crate::wire::extensions::schemas::SCHEMAS_TOPIC;
use std::fmt;
use std::time::Duration;

/// The harm that a write would do.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Objection {
    /// The target is the registry's topic.
    #[error("{SCHEMAS_TOPIC} holds the schema registry's data, and other records can replace or delete its schemas")]
    SchemasTopic,
    /// A key or value names no schema, although the topic has an Avro or Protobuf subject for it.
    #[error("the topic has the subject {subject}, so its consumers expect {format} and fail at a {} without a schema", part.name())]
    NoSchema {
        /// The key or the value.
        part: Part,
        /// The subject for it.
        subject: String,
        /// The language of the subject's latest version.
        format: Format,
    },
    /// A copied record is older than the target's retention, which is shorter than the source's.
    #[error(
        "records are older than the retention of {} in topic {topic}, which is shorter than the original's and would delete them at once",
        compact_duration(*kept)
    )]
    ShorterRetention {
        /// The target.
        topic: String,
        /// Its retention.
        kept: Duration,
    },
    /// Retention can delete a delayed record before it is due.
    #[error("topic {topic} keeps records for {}, so it can delete these before they are due", compact_duration(*kept))]
    ExpiresBeforeDelivery {
        /// The target.
        topic: String,
        /// Its retention.
        kept: Duration,
    },
    /// The partition of a tombstone's key in a compacted topic is unknown, for this reason.
    #[error("the tombstone may miss the partition of its key and delete nothing, because {0}")]
    UnplacedTombstone(String),
}

/// Why a broker would refuse a record.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OverLimit {
    /// Its batch exceeds this `max.message.bytes`.
    #[error("the record is larger than the topic's max.message.bytes of {0}")]
    Size(usize),
    /// The topic is compacted.
    #[error("the record has no key, which a compacted topic needs")]
    NoKey,
    /// Its timestamp is further from the present than this setting allows.
    #[error("the timestamp {0} is further from the present than the topic's {1} allows")]
    Timestamp(i64, &'static str),
}

/// Something that the user should know about a write. A target makes each note once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Note {
    /// The partitioner that places keys, and why. There is none if murmur2 fits a topic, or if the topic is empty, except in a copy.
    Placement {
        /// The choice.
        partitioner: Partitioner,
        /// The rest of the sentence, such as "which fits the original".
        reason: String,
        /// Whether the topic's other writers may use other partitions.
        is_doubtful: bool,
    },
    /// A record names no schema, and the registry could not say whether the topic has a subject. With the cause.
    RegistryFailed(String),
    /// A key or value names no schema, although the topic has a subject in JSON Schema. Some consumers accept that.
    NoJsonSchema {
        /// The key or the value.
        part: Part,
        /// The subject for it.
        subject: String,
    },
    /// A timestamp is probably in seconds.
    Seconds(i64),
    /// A timestamp is before 1970.
    Negative(i64),
    /// A record is older than the topic's retention.
    Expired {
        /// The target.
        topic: String,
        /// Its retention.
        kept: Duration,
    },
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Note::Placement { partitioner, reason, .. } => {
                write!(f, "keys are placed by the partitioner {}, {reason}", partitioner.name())
            }
            Note::RegistryFailed(cause) => write!(f, "could not check whether the topic has a schema: {cause}"),
            Note::NoJsonSchema { part, subject } => write!(
                f,
                "the topic has the subject {subject}, so its consumers may fail at a {} without a schema",
                part.name()
            ),
            Note::Seconds(timestamp) => {
                write!(f, "the timestamp {timestamp} is in 1970; if it is in seconds, multiply it by 1000")
            }
            Note::Negative(timestamp) => {
                write!(f, "the timestamp {timestamp} is before 1970, so no search by time finds its record")
            }
            Note::Expired { kept, .. } => write!(
                f,
                "records are older than the topic's retention of {}, which can delete them at once",
                compact_duration(*kept)
            ),
        }
    }
}
