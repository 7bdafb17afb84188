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
//!
//! Most periodic tasks skip idle partitions. Each of these tasks is a `Chore`, and normally visits only:
//!
//! * the topics that were created, changed or deleted since its last run (`TopicCursor` tracks them);
//! * the partitions that were marked as changed since its last run;
//! * the partitions for which it has scheduled a visit that is now due.
//!
//! These chores include writing checkpoints, deleting segments and computing totals for `/metrics`. `docs/internals/costs.md` lists the
//! main work that still grows with the number of partitions.

#![forbid(unsafe_code)]

mod acknowledgeable;
mod availability;
mod chores;
mod damage;
mod deletion;
mod error;
mod full_disk;
mod gathering;
mod hosted;
mod hosted_topics;
mod leadership;
mod maintenance;
mod manager;
mod opening;
mod put_back;
mod registration;
pub mod remote;
mod replicas;
mod role;
mod succession;
mod sync;
#[cfg(test)]
mod tests;
mod topic_cursor;
mod transactions;
mod usage;
mod visits;
mod waits;

use klamm_base::{record, runtime, system, types};
use klamm_config as config;
use klamm_protocol::{metadata, peers};
use klamm_storage as storage;

pub use crate::storage::{
    ActiveProducer, Bound, FollowError, LeaderBatch, Minimum, Outcome, ProducerError, Slice, TransactionRole,
    Truncation,
};
pub use chores::Chore;
pub use damage::{DamagedLog, Repair};
pub use error::{AppendError, Error, LookupError, ReadError};
pub use gathering::WaitingRequest;
pub use hosted::{Acks, EpochEnd, Partition, Read, ReadOutcome, Replica, TimestampOffset, Unacknowledged};
pub use hosted_topics::{HostedTopic, HostedTopics, LogHealth};
pub use leadership::Leadership;
pub use maintenance::Maintenance;
pub use maintenance::max_size::report::{Shortened, SizeReport};
pub use manager::PartitionManager;
pub use put_back::{Comparison, PutBack, SetAsideOutline};
pub use replicas::follower::{Branch, Continuation, FetchState, FetchedRecords};
pub use replicas::follower_state::{Fetcher, IsrChange, IsrChangeResult};
pub use replicas::isr_queue::IsrCriteria;
pub use replicas::link_faults::Remedy;
pub use replicas::moves::RemainingReplicas;
pub use replicas::truncation::FollowerTruncation;
pub use role::{Role, Suspension};
pub use topic_cursor::TopicCursor;
pub use transactions::MarkerError;
pub use visits::Visits;
pub use waits::fetch::FetchWait;
pub use waits::session::SessionWait;
