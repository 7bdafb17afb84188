//! Basic types that all modules share: offsets, epochs, IDs and names.
//!
//! Invariants:
//! * numbers that could be confused at a call site have types of their own;
//! * the protocol's special values (−1, −2) are constants here, and are translated in `server::api`;
//! * a [`TopicName`] always follows Kafka's naming rules.

mod backoff;
mod backup_stamp;
mod batch;
mod duration;
pub mod encoding;
mod finding;
mod group;
pub mod json_path;
pub mod moment;
mod name;
mod number;
mod random;
mod regex_work;
mod similar;
pub mod text;

pub use backoff::Backoff;
pub use backup_stamp::BackupStamp;
pub use batch::{TargetCompression, TimestampType};
pub use duration::parse_duration;
pub use finding::{Finding, Harm};
pub use group::{GroupId, GroupKind, MemberId, TransactionalId};
pub use moment::{IsoTime, moment, next_time_of_day, time_of_day};
pub use name::METADATA_FOLDER;
pub use name::{
    ClusterId, InvalidTopicName, OFFSETS_TOPIC, QUOTED_BYTES_MAX, SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC, TopicId,
    TopicName, TopicPartition, is_internal, shortened,
};
pub use number::{
    BrokerEpoch, BrokerId, Generation, LeaderEpoch, MemberEpoch, Offset, OffsetAndEpoch, PartitionEpoch,
    PartitionIndex, ProducerEpoch, ProducerId, ProducerIdAndEpoch, Sequence, TimestampMs,
};
pub use random::Random;
pub use regex_work::{CLASS_WORK_MAX, class_work};
pub use similar::most_similar;
