//! The errors of partitions. `server::api` map them to Kafka's error codes.

use crate::config::{LogConfig, MirrorState};
use crate::storage;
use crate::types::Offset;
use std::io;

/// Why a partition could not be found.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LookupError {
    /// The topic or partition does not exist.
    #[error("unknown topic or partition")]
    Unknown,
    /// Only other brokers have replicas of it.
    #[error("not hosted by this broker")]
    NotHosted,
    /// Its log on this broker is offline.
    #[error("log is offline")]
    Offline,
}

/// Why an append failed.
#[derive(Debug, thiserror::Error)]
pub enum AppendError {
    /// This broker does not lead the partition.
    #[error("not the leader")]
    NotLeader,
    /// The append was conditional, and the log does not end at the expected offset.
    #[error("the log ends at another offset")]
    EndsElsewhere,
    /// For `acks=all`, the ISR has fewer replicas than `min.insync.replicas`, or than exist if those are fewer.
    #[error("{in_sync} replicas in sync, {required} required")]
    NotEnoughReplicas {
        /// The size of the ISR.
        in_sync: usize,
        /// The required size.
        required: usize,
    },
    /// The log is offline. The cause was logged when it failed.
    #[error("log is offline")]
    Offline,
    /// The disk is full. The log accepts records again when there is space.
    #[error("disk is full: {0}")]
    DiskFull(io::Error),
    /// Only a mirror may append to the topic.
    #[error("the topic is a read-only copy of another cluster's; write there, or run `klamm mirror promote {mirror}`")]
    Mirrored {
        /// The name of the mirror.
        mirror: String,
    },
    /// The same, but the topic is about to accept records.
    #[error("the mirrored topic is being promoted")]
    Promoting,
    /// The broker has too many open files. The log accepts records again when some are closed.
    #[error("the broker is out of file descriptors")]
    NoDescriptors,
    /// A batch is too large for a segment.
    #[error("a batch of {bytes} bytes is larger than a segment of {segment_bytes} bytes")]
    LargerThanSegment {
        /// The size of the batch.
        bytes: u64,
        /// `segment.bytes`.
        segment_bytes: u64,
    },
}

impl AppendError {
    /// The error for a producer of a mirrored topic.
    #[cold]
    pub(super) fn for_mirror(config: &LogConfig) -> AppendError {
        match config.mirrored.as_deref() {
            Some(topic) if matches!(topic.state, MirrorState::Copying | MirrorState::Stopped) => {
                AppendError::Mirrored { mirror: topic.mirror.clone() }
            }
            Some(_) | None => AppendError::Promoting,
        }
    }
}

impl From<storage::AppendError> for AppendError {
    fn from(e: storage::AppendError) -> Self {
        match e {
            storage::AppendError::Offline => AppendError::Offline,
            storage::AppendError::DiskFull { source, .. } => AppendError::DiskFull(source),
            storage::AppendError::NoDescriptors => AppendError::NoDescriptors,
            storage::AppendError::LargerThanSegment { bytes, segment_bytes } => {
                AppendError::LargerThanSegment { bytes, segment_bytes }
            }
        }
    }
}

/// Why a read failed.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// This broker does not lead the partition.
    #[error("not the leader")]
    NotLeader,
    /// The reader has an older leader epoch (KIP-320).
    #[error("the reader's leader epoch is fenced")]
    FencedEpoch,
    /// The reader has a newer leader epoch. This broker will soon get the metadata with it.
    #[error("the reader's leader epoch is newer than this broker's")]
    UnknownEpoch,
    /// The offset is below the log start or above the end of the readable records.
    #[error("offset out of range {log_start}..={end}")]
    OutOfRange {
        /// The first offset that can be read.
        log_start: Offset,
        /// The end of the readable records.
        end: Offset,
    },
    /// A new leader does not yet have a current high watermark (KIP-207).
    #[error("high watermark of the new leader is not known yet")]
    HighWatermarkUnknown,
    /// The log is offline.
    #[error("log is offline")]
    Offline,
    /// The records are only in the bucket. Their download wakes the fetches that wait for the partition.
    #[error("the records have not arrived from the bucket; see `klamm tier status`")]
    Downloading,
    /// A follower must continue after the records in the bucket.
    #[error("the offset has moved to tiered storage")]
    Tiered,
    /// A batch on the way to the offset is damaged.
    #[error(transparent)]
    Corrupt(storage::Error),
    /// The log could not be read.
    #[error(transparent)]
    Failed(storage::Error),
}

impl From<crate::remote::Pending> for ReadError {
    fn from(_: crate::remote::Pending) -> Self {
        ReadError::Downloading
    }
}

impl From<storage::LogReadError> for ReadError {
    fn from(e: storage::LogReadError) -> Self {
        match e {
            storage::LogReadError::OutOfRange { log_start, log_end, .. } => {
                ReadError::OutOfRange { log_start, end: log_end }
            }
            storage::LogReadError::Offline => ReadError::Offline,
            storage::LogReadError::Failed(e @ storage::Error::Corrupt { .. }) => ReadError::Corrupt(e),
            storage::LogReadError::Failed(e) => ReadError::Failed(e),
        }
    }
}

/// Why the data directory could not be prepared for an image.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The data directory could not be read or changed.
    #[error(transparent)]
    Directory(#[from] storage::Error),
}
