//! Errors of logs and data directories.
//!
//! Invariants: a failed write or sync takes the log offline, and all later calls return `Offline`. A full disk does not, if it is detected
//! before any byte was written, nor does a lack of file descriptors.

use crate::runtime::is_disk_full;
use crate::system;
use crate::types::{BrokerId, Offset, TopicId, TopicPartition};
use std::io;
use std::path::{Path, PathBuf};

/// A data directory or a log cannot be opened, read or written.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A single broker has its separate metadata log, but none of its data.
    #[error(
        "{} is empty, but metadata.log.dir has this broker's metadata. Mount the data volume. If its records are lost, run \
         `klamm cluster recover --config FILE`, with a file that has both directories",
        path.display()
    )]
    DataDirectoryEmpty {
        /// The data directory.
        path: PathBuf,
    },
    /// The operating system reported an error.
    #[error("could not {operation} {}: {source}", path.display())]
    Io {
        /// What was attempted, as a verb.
        operation: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// A file does not have the expected format.
    #[error("{} is corrupt: {what}", path.display())]
    Corrupt {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        what: String,
    },
    /// Records that were in the log are damaged or missing. Nothing was changed.
    #[error(
        "{} is damaged at byte {position}, offset {offset}: {what}. The files were not changed. Run `klamm cluster health`",
        path.display()
    )]
    Damaged {
        /// The segment's file.
        path: PathBuf,
        /// The position in the file up to which the log is intact.
        position: u64,
        /// The offset up to which the log is intact.
        offset: Offset,
        /// What is wrong.
        what: String,
    },
    /// The oldest segments of a log were removed, but not by the broker.
    #[error(
        "{} lacks the segments with offsets {} to {}. Restore them, or run `klamm cluster health`",
        path.display(), offsets.start, offsets.end.plus(-1)
    )]
    SegmentsMissing {
        /// The partition's directory.
        path: PathBuf,
        /// The offsets that it should have.
        offsets: std::ops::Range<Offset>,
    },
    /// The metadata log is damaged in a way that no crash explains.
    #[error(
        "the metadata log {} is damaged at byte {position}: {what}. Nothing was changed. Run `klamm cluster recover`",
        path.display()
    )]
    MetadataDamaged {
        /// The file.
        path: PathBuf,
        /// The position in the file up to which the log is intact.
        position: u64,
        /// What is wrong.
        what: String,
    },
    /// The metadata log is not where the settings say.
    #[error(
        "the metadata log is in {}, but the settings expect it in {}. Correct metadata.log.dir, or move the directory __cluster_metadata-0 \
         there. Nothing was changed",
        found.display(),
        configured.display()
    )]
    MetadataElsewhere {
        /// The directory that has the log.
        found: PathBuf,
        /// The directory that should have it.
        configured: PathBuf,
    },
    /// The separate directory of the metadata log no longer has it.
    #[error(
        "the metadata log was in {} (metadata.log.dir), but is no longer there. Mount or restore that directory. {} names it. Nothing \
         was changed. If it is lost, run `klamm cluster recover`",
        path.display(),
        file.display()
    )]
    MetadataDirectoryEmpty {
        /// The directory.
        path: PathBuf,
        /// The file that names it.
        file: PathBuf,
    },
    /// The separate directory of the metadata log would be taken for that of a partition.
    #[error("metadata.log.dir {} is named like a partition of the data directory: choose another name", path.display())]
    MetadataInPartition {
        /// The directory.
        path: PathBuf,
    },
    /// Another process uses the directory.
    #[error("the data directory {} is in use by another process", path.display())]
    Locked {
        /// The directory.
        path: PathBuf,
    },
    /// The directory belongs to another node.
    #[error("the data directory {} belongs to node {found}, not to node {expected}", path.display())]
    WrongNode {
        /// The directory.
        path: PathBuf,
        /// The node in `meta.properties`.
        found: BrokerId,
        /// This node.
        expected: BrokerId,
    },
    /// The directory belongs to another cluster.
    #[error("the data directory {} belongs to cluster {found}, not to cluster {expected}", path.display())]
    WrongCluster {
        /// The directory.
        path: PathBuf,
        /// The cluster in `meta.properties`.
        found: String,
        /// This cluster.
        expected: String,
    },
    /// Apache Kafka has formatted the directory.
    #[error(
        "the data directory {} was formatted by Apache Kafka and was not changed. Use `klamm adopt` to take it over. If it belongs to \
         Klamm, add the missing line klamm.format.version=1 to its meta.properties",
        path.display()
    )]
    FormattedByKafka {
        /// The directory.
        path: PathBuf,
    },
    /// An Apache Kafka with ZooKeeper has formatted the directory.
    #[error(
        "the data directory {} belongs to an Apache Kafka with ZooKeeper, which cannot be taken over. It was not changed",
        path.display()
    )]
    ZooKeeperDirectory {
        /// The directory.
        path: PathBuf,
    },
    /// The directory cannot be taken over from Apache Kafka.
    #[error("{} cannot be taken over: {why}", path.display())]
    CannotAdopt {
        /// The directory.
        path: PathBuf,
        /// The reason.
        why: String,
    },
    /// The directory cannot be handed over to Apache Kafka.
    #[error("{} cannot be released: {why}", path.display())]
    Unreleasable {
        /// The directory.
        path: PathBuf,
        /// The reason.
        why: String,
    },
    /// The directory is not that of a new controller.
    #[error("{} cannot be given metadata: {why}", path.display())]
    ControllerNotEmpty {
        /// The directory.
        path: PathBuf,
        /// The reason.
        why: String,
    },
    /// The directory cannot be backed up to that place.
    #[error("cannot back up {} to {}: {why}", from.display(), to.display())]
    NoBackup {
        /// The data directory.
        from: PathBuf,
        /// The target.
        to: PathBuf,
        /// The reason.
        why: String,
    },
    /// Skipping damage would have to guess how transactions ended.
    #[error(
        "the damage at offset {0} may have ended transactions, and no file shows how. Nothing was skipped. With --force, the broker \
         guesses, which can hide committed records or show aborted ones"
    )]
    UnknownOutcome(Offset),
    /// A backup lacks the ends of its logs.
    #[error(
        "{} is missing or damaged, so this backup may lack records. Copy the backup again. To use it as it is, copy it with \
         `klamm backup --force`", path.display()
    )]
    IncompleteBackup {
        /// The file.
        path: PathBuf,
    },
    /// Skipping damage would give up records that a mirror may be able to copy again.
    #[error(
        "the mirror's source may still have the records from offset {0} on. Nothing was skipped. Add --force to give up \
         only the damaged records. Only if the source still has the whole topic, `klamm mirror reset` loses nothing"
    )]
    MayBeAtSource(Offset),
    /// A repair or a skip was planned for an earlier state of the log.
    #[error("the log of {0} has changed meanwhile. Run `klamm cluster health` again")]
    ChangedMeanwhile(TopicPartition),
    /// A log that has failed is not repaired in the same process.
    #[error(
        "the log of {0} has failed while it was open. Check the disk, restart its broker, and run `klamm cluster health` again"
    )]
    NeedsRestart(TopicPartition),
    /// A newer release wrote the file.
    #[error("{} has format version {found}, but this release supports versions up to {known}", path.display())]
    NewerFormat {
        /// The file.
        path: PathBuf,
        /// The version of the file.
        found: i64,
        /// The newest supported version.
        known: i64,
    },
    /// The directory belongs to another topic, such as an earlier one of the same name.
    #[error("{} belongs to topic id {found}, not to topic id {expected}", path.display())]
    OtherTopic {
        /// The directory.
        path: PathBuf,
        /// The topic id in the directory.
        found: TopicId,
        /// The topic id of the partition.
        expected: TopicId,
    },
    /// The records that recovery has found must be written again before they are synced, and the disk is too full for that.
    #[error("could not sync the recovered records of {0}: the disk is full")]
    NoSpaceToSync(TopicPartition),
    /// The log failed earlier, or was closed. It stays offline until the process ends.
    #[error("the log of {0} is offline")]
    Offline(TopicPartition),
}

impl Error {
    /// Whether the files of a partition have wrong contents, or are missing.
    pub fn is_damage(&self) -> bool {
        matches!(self, Error::Damaged { .. } | Error::Corrupt { .. } | Error::SegmentsMissing { .. })
    }

    /// Creates an [`Error::Io`] for an operation on `path`.
    pub(super) fn io(operation: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Error {
        let path = path.to_owned();
        move |source| Error::Io { operation, path, source }
    }

    /// True if the disk or the user's quota is full. The same operation may succeed later.
    pub fn is_disk_full(&self) -> bool {
        matches!(self, Error::Io { source, .. } if is_disk_full(source))
    }

    /// True if the process or the system has too many open files, which says nothing about the disk.
    pub fn lacks_descriptors(&self) -> bool {
        matches!(self, Error::Io { source, .. } if system::lacks_descriptors(source))
    }

    /// True if a sync has failed before it began, so that a later one can still succeed.
    pub fn can_repeat_sync(&self) -> bool {
        self.lacks_descriptors() || matches!(self, Error::NoSpaceToSync(_))
    }

    /// True if data was not in memory and the read must not wait for the disk.
    pub(super) fn is_not_in_memory(&self) -> bool {
        matches!(self, Error::Io { source, .. } if source.kind() == io::ErrorKind::WouldBlock)
    }

    /// True if a read has met damage, or a file that is missing or too short.
    pub fn suggests_damage(&self) -> bool {
        let is_cut = matches!(self, Error::Io { source, .. } if source.kind() == io::ErrorKind::UnexpectedEof);
        self.is_damage() || self.is_not_found() || is_cut
    }

    /// True if the file does not exist.
    pub(super) fn is_not_found(&self) -> bool {
        matches!(self, Error::Io { source, .. } if source.kind() == io::ErrorKind::NotFound)
    }
}

/// Why a read failed.
#[derive(Debug, thiserror::Error)]
pub enum LogReadError {
    /// The offset is below the log start or above the log end.
    #[error("offset {offset} is outside of the log, which has offsets {log_start} to {log_end}")]
    OutOfRange {
        /// The requested offset.
        offset: Offset,
        /// The first offset in the log.
        log_start: Offset,
        /// The offset of the next record.
        log_end: Offset,
    },
    /// The log is offline.
    #[error("the log is offline")]
    Offline,
    /// The log cannot be read, or is damaged.
    #[error(transparent)]
    Failed(#[from] Error),
}

/// Why an append failed.
#[derive(Debug, thiserror::Error)]
pub enum AppendError {
    /// The log is offline. If this append was the cause, the failure was logged.
    #[error("the log is offline")]
    Offline,
    /// The disk is full. The log is unchanged, and works again when there is space.
    #[error("no disk space for {bytes} bytes: {source}")]
    DiskFull {
        /// The number of bytes to store.
        bytes: u64,
        /// The error of the operating system.
        source: io::Error,
    },
    /// A file could not be opened for lack of descriptors. The log is unchanged, and works again when there are some.
    #[error("out of file descriptors")]
    NoDescriptors,
    /// A batch is larger than a segment may be (Kafka's `RecordBatchTooLargeException`).
    #[error("a batch of {bytes} bytes is larger than a segment of {segment_bytes} bytes")]
    LargerThanSegment {
        /// The size of the batch.
        bytes: u64,
        /// `segment.bytes`.
        segment_bytes: u64,
    },
}
