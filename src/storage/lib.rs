//! The logs of partitions on disk, and the data directory that contains them.
//!
//! A [`Log`] guarantees:
//! * offsets have no gaps when records are appended. A batch is stored as the producer sent it, except for its offset, its leader epoch
//!   and, with `LogAppendTime`, its timestamp;
//! * log start ≤ last stable offset ≤ high watermark ≤ log end, and recovery point ≤ synced offset ≤ log end;
//! * after a crash of the process, all published records are still there; after a power cut, all durable records: those that are synced, or
//!   in the [`Journal`].
//!
//! Everything here is synchronous and runs on the caller's thread. Appends, and reads of records in memory, take microseconds.
//! [`Log::flush`], retention and opening a log block, so they must run where blocking is allowed. All files have Kafka's formats; see
//! `docs/internals/on-disk-format.md`.
//!
//! | to learn about | read |
//! |---|---|
//! | the parts of a log, and the order of its locks | `log/mod.rs` |
//! | the path of a Produce | `log/appender.rs`, `segment/writer.rs` |
//! | the path of a Fetch | `log/reader.rs`, `log/segment_reader.rs` |
//! | syncs and the recovery point | `log/sync.rs`, `log/sync_state.rs` |
//! | one sync for many logs | `log/journal/mod.rs` |
//! | what happens after a crash | `recovery.rs` |
//! | retention and compaction | `log/retention.rs`, `cleaner/` |
//! | damage inside segments | `damage/mod.rs` |
//! | copying a running broker | `backup/mod.rs` |
//! | what concerns all logs together | `directory/mod.rs` |
//! | directories of earlier releases and of Kafka | `import/mod.rs` |
//!
//! The modules form layers, and each uses only those below it. From the bottom, the main ones are `layout`, `segment`, `producer`, `log`,
//! `cleaner`, `damage` and `recovery`, `import`, `directory`, and the offline commands. `tests/offline/source/layers.rs` has the whole list.
//!
//! After a failed write or sync, a log goes offline. Klamm does not sync it again, because a second sync can succeed even though the kernel
//! has dropped the data. A full disk at an append, or a lack of file descriptors, leaves the log online. After a crash, recovery
//! (`docs/internals/on-disk-format.md`) checks the logs, and their first sync writes the recovered records again. Indexes and leader epochs
//! that do not match their checksums are rebuilt from the batches.
//!
//! *Deliberately absent*: a general cache of records. Appends go straight to the log, and reads rely on the page cache.

#![deny(unsafe_code)]

mod backup;
mod checkpoint;
mod checksums;
mod cleaner;
mod damage;
mod deletions;
mod directory;
mod directory_files;
mod epochs;
mod error;
mod file_system;
mod freeing;
mod import;
mod layout;
mod log;
mod metadata_log;
mod migration;
mod original;
mod parallel_reads;
mod producer;
mod recovery;
mod reindex;
mod segment;
mod set_aside;
mod space;
mod stray_files;
#[cfg(test)]
mod tests;
mod tuning;
mod usage;
mod valid_offset;
mod verify;

use klamm_base::{record, runtime, system, types};
use klamm_config as config;

pub use backup::cluster::{ClusterAccess, NodeMetadata};
pub use backup::signals::BackupSignal;
pub use backup::{Backup, BackupTransactions, back_up};
pub use cleaner::{CompactionBacklog, CompactionResult};
pub use damage::SegmentCheck;
pub use damage::download::Download;
pub use damage::files::{Excerpt, LogFiles, ReadCursor};
pub use damage::selection::{Selection, SourceKind};
pub use damage::skip::UnknownOutcomes;
pub use damage::survey::{Survey, UNKNOWN_END};
pub use directory::restore_mark::RestoreMark;
pub use directory::seed::Seed;
pub use directory::unreplayed::UnreplayedJournals;
pub use directory::{DataDirectory, Truncated, Truncation};
pub use directory_files::provenance::{Completeness, CopyKind, Provenance};
pub use directory_files::registration::{Registration, RegistrationFile};
pub use error::{AppendError, Error, LogReadError};
pub use freeing::free_in_steps;
pub use layout::partition_directory::FoundPartition;
pub use log::appender::Appender;
pub use log::cleanable::Cleanable;
pub use log::follower::FollowError;
pub use log::journal::Journal;
#[cfg(debug_assertions)]
pub use log::journal::replay::replayed_segment;
pub use log::known_damage::Damage;
pub use log::leader_batch::{LeaderBatch, Outcome, TransactionRole};
pub use log::positions::{Bound, Position, Positions};
pub use log::read::{FoundRecord, LogRead, Minimum, Slice};
pub use log::{ActiveProducer, Log};
pub use metadata_log::quorum_state::{LogOrigin, MetadataOwner, QuorumStateFile, RecoveryPoint};
pub use metadata_log::snapshots::MetadataSnapshots;
pub use metadata_log::{MetadataLog, StoredMetadata};
pub use migration::foreign::KafkaDirectory;
pub use migration::new_controller::NewController;
pub use migration::release::StoppedDirectory;
pub use parallel_reads::reading_threads;
pub use producer::producers::{ProducerError, Verification};
pub use producer::replay::ProducerReplay;
pub use reindex::distrust_indexes;
pub use set_aside::{SetAside, SetAsideChunk, SetAsideKind};
pub use space::disk_reserve::DiskReserve;
pub use space::size_limit::{Refused, SizeLimit};
pub use stray_files::StrayFiles;
pub use tuning::{Allocation, Tuning};
pub use usage::{DirectoryUsage, SegmentUsage};
pub use verify::{Verifier, VerifierEvent, VerifierSummary};
