//! The logs of partitions on disk, and the data directory that contains them.
//!
//! A [`Log`] guarantees:
//! * offsets have no gaps when records are appended. A batch is stored as the producer sent it, except for its offset, its leader epoch
//!   and, with `LogAppendTime`, its timestamp;
//! * log start ≤ last stable offset ≤ high watermark ≤ log end, and recovery point ≤ synced offset ≤ log end;
//! * after a crash of the process, all published records are still there; after a power cut, all synced records.
//!
//! Everything here is synchronous and runs on the caller's thread. Appends, and reads of records in memory, take microseconds.
//! [`Log::flush`], retention and opening a log block, so they must run where blocking is allowed. All files have Kafka's formats; see
//! `docs/internals/on-disk-format.md`.
//!
//! | to learn about | read |
//! |---|---|
//! | the parts of a log, and the order of its locks | `log.rs` |
//! | the path of a Produce | `appender.rs`, `writer.rs` |
//! | the path of a Fetch | `reader.rs`, `segment_reader.rs` |
//! | syncs and the recovery point | `sync.rs`, `durability.rs` |
//! | what happens after a crash | `recovery.rs` |
//! | retention and compaction | `retention.rs`, `cleaner/` |
//! | what concerns all logs together | `directory.rs` |

mod aborted_transactions;
mod append_state;
mod appender;
mod backup;
mod boot;
mod checkpoint;
mod checkpoint_files;
mod clean_shutdown;
mod cleaner;
mod closed_index;
mod cut;
mod deletions;
mod directory;
mod disk_reserve;
mod durability;
mod epochs;
mod error;
mod failed_partitions;
mod file_cache;
mod file_system;
mod follower;
mod foreign;
mod headers;
mod index;
mod index_files;
mod last_stop;
mod leader_batch;
mod leftovers;
mod lock;
mod log;
mod log_read;
mod map;
mod metadata_directory;
mod metadata_log;
mod metadata_position;
mod metadata_snapshots;
mod new_controller;
mod original;
mod page_cache;
mod partition_folder;
mod positions;
mod producers;
mod properties;
mod quorum_state;
mod reader;
mod recovery;
mod registration;
mod release;
mod restore_mark;
mod retention;
mod segment;
mod segment_index;
mod segment_limits;
mod segment_list;
mod segment_reader;
mod shared;
mod snapshot;
mod startup_reserve;
mod sync;
#[cfg(test)]
mod tests;
mod tuning;
mod unstable_transactions;
mod valid_offset;
mod verify;
mod writer;

pub use appender::Appender;
pub use backup::{Backup, back_up};
pub use cleaner::{CompactionBacklog, CompactionResult};
pub use directory::{DataDirectory, Truncated, Truncation};
pub(crate) use disk_reserve::DiskReserve;
pub use error::{AppendError, Error, LogReadError};
pub use follower::FollowError;
pub use foreign::KafkaDirectory;
pub use leader_batch::{LeaderBatch, Outcome, TransactionRole};
pub use leftovers::Leftovers;
pub use log::{ActiveProducer, Log};
pub use log_read::{FoundRecord, LogRead, Minimum, Slice};
pub use metadata_log::{MetadataLog, StoredMetadata};
pub use metadata_snapshots::MetadataSnapshots;
pub use new_controller::NewController;
pub use page_cache::evict_folder_from_page_cache;
pub use partition_folder::FoundPartition;
pub use positions::{Bound, Position, Positions};
pub use producers::{ProducerRefusal, Verification};
pub use quorum_state::{LogOrigin, MetadataOwner, QuorumStateFile, RecoveryPoint, StaticVoter};
pub use registration::{Registration, RegistrationFile};
pub use release::StoppedDirectory;
pub(crate) use restore_mark::RestoreMark;
pub use tuning::{Allocation, Tuning};
pub use verify::{Finding, Severity, Verifier, VerifierEvent, VerifierSummary};
