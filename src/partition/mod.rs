//! The partitions of which this broker has replicas.
//!
//! Invariants:
//! * leadership changes only under the partition's append lock, so that an append sees a single leader epoch;
//! * log start ≤ last stable offset ≤ high watermark ≤ log end, and all four are read as one published value;
//! * a request registers its wait before it reads the state that it waits for, so that no wake-up is lost;
//! * no function waits for something while it holds a lock;
//! * `flush.messages` limits how many acknowledged and readable records may not be on disk yet.
//!
//! Handlers find partitions through [`PartitionManager`]. `broker` passes cluster images to it, and schedules [`Maintenance`].

mod availability;
mod compaction;
mod compaction_state;
mod deletion;
mod durability;
mod error;
mod fetch_wait;
mod flushes;
mod follower;
mod follower_state;
mod full_copy;
mod giving_way;
mod hosted;
mod hosted_topics;
mod isr_queue;
mod leader;
mod leadership;
mod maintenance;
mod manager;
mod matching;
mod old_metadata;
mod opening;
mod registration;
mod session_wait;
mod sync;
#[cfg(test)]
mod tests;
mod transactions;
mod truncation;
mod usage;
mod waits;

pub use crate::storage::{
    ActiveProducer, Bound, FollowError, LeaderBatch, Minimum, Outcome, ProducerRefusal, Slice, TransactionRole,
    Truncation,
};
pub use error::{AppendError, Error, LookupError, ReadError};
pub use fetch_wait::FetchWait;
pub use follower::{Branch, Continuation, FetchState, FetchedRecords};
pub use follower_state::{Fetcher, IsrChange, IsrChangeResult};
pub use hosted::{Acks, EpochEnd, Partition, Read, ReadOutcome, Replica, TimestampOffset, Unacknowledged};
pub use hosted_topics::{HostedTopic, HostedTopics, LogHealth};
pub use isr_queue::IsrCriteria;
pub use leadership::Leadership;
pub use maintenance::Maintenance;
pub use manager::PartitionManager;
pub use session_wait::SessionWait;
pub use transactions::MarkerError;
pub use truncation::FollowerTruncation;
