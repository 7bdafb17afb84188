//! Verifies a data directory that no broker uses.
//!
//! Invariants:
//! * nothing is written. If there is a lock file, a shared lock keeps brokers from starting meanwhile;
//! * a *note* is a trace of an unclean stop, or another loss that the next start repairs; every other finding is a *problem*;
//! * no damage on disk can cause a panic, or more memory use than one batch, the indexes of one segment and the open transactions.
//!
//! Called by the command line. The rules follow `docs/internals/on-disk-format.md` and the checks of Kafka's `DumpLogSegments`.
//!
//! The check misses:
//! * missing first segments, unless a start has detected their absence;
//! * damage to the contents of metadata snapshots;
//! * a wrong first offset or last stable offset in a transaction index;
//! * a wrong offset in a compacted log, if the offsets still ascend;
//! * wrong leader epochs, if their checkpoint is lost too;
//! * a wrong log start offset that still lies within the log;
//! * a time index entry that points to another batch with the same timestamp.
//!
//! These findings need not be damage: missing offsets in a compacted log that was copied from another broker, an
//! invalid compressed batch with a correct checksum, and an index entry for several batches (Apache Kafka before 4).

mod client_faults;
mod context;
mod entries;
mod epochs;
mod findings;
mod metadata;
mod partition;
mod segment;
#[cfg(test)]
pub(crate) mod tests;
mod transactions;

pub use findings::{Finding, Severity, VerifierEvent, VerifierSummary};

use crate::cleaner::swap;
use crate::directory_files::boot::{self, BootRecord, Origin};
use crate::directory_files::checkpoint_files;
use crate::directory_files::properties::{self, MetaProperties};
use crate::directory_files::provenance::Provenance;
use crate::import::Import;
use crate::layout::LastStop;
use crate::layout::epochs_mark;
use crate::layout::{lock, partition_directory};
use crate::log::journal::replay::JournalContents;
use crate::segment::gaps::Gaps;
use crate::system;
use crate::types::{ClusterId, Offset, TopicId, TopicPartition};
use crate::{Error, StoredMetadata};
use context::PartitionContext;
use findings::{Reporter, reason};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::{Path, PathBuf};

const JOURNAL: &str = "klamm.journal.*";

/// A data directory of Klamm or Kafka that is being verified.
#[derive(Debug)]
pub struct Verifier {
    path: PathBuf,
    _lock: Option<lock::DirectoryLock>,
    last_stop: LastStop,
    /// The directory is a backup or another copy, so no power failure explains its damage.
    is_copy: bool,
    is_live_copy: bool,
    provenance: Provenance,
    has_current_epochs: bool,
    cluster_id: ClusterId,
    decode_topic_ids: TopicIdDecoder,
    /// The partitions that the last process could not open, and how the last process that wrote to them ended.
    failed: BTreeMap<TopicPartition, LastStop>,
    offsets: Offsets,
    /// Damaged checkpoint files, to be reported with the findings of the directory.
    unreadable: Vec<Finding>,
    directories: BTreeMap<TopicPartition, PathBuf>,
    /// The directory of Klamm's metadata log. Kafka's is verified like a partition.
    metadata_log_directory: Option<PathBuf>,
}

/// Finds the topics in a metadata log, whose records this crate cannot read.
type TopicIdDecoder = fn(&StoredMetadata, ClusterId) -> Option<BTreeSet<TopicId>>;

/// The contents of the checkpoint files.
#[derive(Debug, Default)]
struct Offsets {
    recovery_points: BTreeMap<TopicPartition, Offset>,
    log_starts: BTreeMap<TopicPartition, Offset>,
    high_watermarks: BTreeMap<TopicPartition, Offset>,
    backup_ends: BTreeMap<TopicPartition, Offset>,
    /// From the journal.
    synced_ends: BTreeMap<TopicPartition, Offset>,
    /// How far logs were compacted. Below, offsets may be missing.
    cleaned: BTreeMap<TopicPartition, Offset>,
}

impl Verifier {
    /// Opens a directory, and locks it against brokers.
    ///
    /// # Errors
    /// The directory is in use, is not a data directory, has a newer format, or cannot be read.
    pub fn open(path: &Path) -> Result<Verifier, Error> {
        path.metadata().map_err(Error::io("open", path))?;
        let lock = lock::shared(path)?;
        let meta_path = path.join(properties::FILE_NAME);
        let meta = MetaProperties::read(&meta_path)?.ok_or_else(|| Error::Corrupt {
            path: meta_path,
            what: "the file is missing: this is not a data directory".into(),
        })?;
        let path = &*system::literal_path(path);
        let import = Import::for_directory(path, Some(&meta));
        let mut unreadable = Vec::new();
        let mut read = |name: &str| {
            import.offsets(name).unwrap_or_else(|error| {
                unreadable.push(Finding::problem(Path::new(name), reason(&error)));
                BTreeMap::new()
            })
        };
        let boot = BootRecord::read(&path.join(boot::FILE_NAME))?;
        let provenance = Provenance::for_directory(path, boot.as_ref());
        let backup_ends = read(boot::BACKUP_ENDS);
        let mut synced_ends = read(checkpoint_files::SYNCED_ENDS);
        // In a plain copy, the file can be newer than the segments.
        synced_ends.retain(|_, _| provenance != Provenance::Copy);
        if provenance == Provenance::PowerLoss
            && let Ok(journal) = JournalContents::read_directory(path)
        {
            journal.raise_synced_ends(path, &mut synced_ends);
        }
        let offsets = Offsets {
            backup_ends,
            synced_ends,
            recovery_points: read(checkpoint_files::RECOVERY_POINTS),
            log_starts: read(checkpoint_files::LOG_STARTS),
            high_watermarks: read(checkpoint_files::HIGH_WATERMARKS),
            cleaned: read(checkpoint_files::CLEANED),
        };
        if let Some(Err(error)) = boot.as_ref().map(|boot| boot.check_backup(path)) {
            unreadable.push(Finding::problem(Path::new(boot::FILE_NAME), error.to_string()));
        }
        let is_ours = !meta.is_from_kafka();
        let mut metadata_log_directory = is_ours.then(|| path.join(partition_directory::CLUSTER_METADATA));
        let mut directories = BTreeMap::new();
        for name in partition_directory::directories(path)? {
            if !(is_ours && name == partition_directory::CLUSTER_METADATA)
                && let Some(topic_partition) = partition_directory::parse_directory_name(&name)
            {
                directories.insert(topic_partition, path.join(name));
            }
        }
        let metadata_root = crate::metadata_log::directory::find(path)?;
        if metadata_root != path {
            let directory = metadata_root.join(partition_directory::CLUSTER_METADATA);
            metadata_log_directory = directory.is_dir().then(|| directory.clone());
            if metadata_log_directory.is_none() {
                unreadable.push(Finding::problem(&directory, "the metadata log is missing".to_owned()));
            }
        }
        let is_copy =
            boot.as_ref().is_some_and(|written| matches!(written.origin, Origin::Copied | Origin::Backup(..)));
        let is_live_copy = boot.as_ref().is_some_and(|written| written.may_be_live_copy(system::boot_id().as_deref()));
        let failed = boot.map(|written| written.failed).unwrap_or_default();
        Ok(Verifier {
            path: path.to_owned(),
            _lock: lock,
            last_stop: provenance.last_stop(),
            is_copy,
            is_live_copy,
            provenance,
            has_current_epochs: import.has_current_epochs(),
            cluster_id: meta.cluster_id,
            decode_topic_ids: |_, _| None,
            failed,
            offsets,
            unreadable,
            directories,
            metadata_log_directory,
        })
    }

    /// Lets it tell a lost directory from that of a deleted topic.
    #[must_use]
    pub fn with_decoder(self, decode_topic_ids: TopicIdDecoder) -> Verifier {
        Verifier { decode_topic_ids, ..self }
    }

    /// The partitions that have a directory here, sorted.
    pub fn partitions(&self) -> impl Iterator<Item = &TopicPartition> {
        self.directories.keys()
    }

    /// The directory of one of these partitions.
    pub fn directory_of(&self, partition: &TopicPartition) -> &Path {
        &self.directories[partition]
    }

    /// Verifies everything that does not belong to a single partition.
    pub fn verify_directory(&self, on_event: &mut dyn FnMut(VerifierEvent<'_>)) -> VerifierSummary {
        let mut reporter = Reporter::new(&self.path, on_event);
        for finding in &self.unreadable {
            reporter.report(finding.clone());
        }
        for (name, offsets) in [
            (checkpoint_files::RECOVERY_POINTS, &self.offsets.recovery_points),
            (checkpoint_files::LOG_STARTS, &self.offsets.log_starts),
            (checkpoint_files::HIGH_WATERMARKS, &self.offsets.high_watermarks),
            (boot::BACKUP_ENDS, &self.offsets.backup_ends),
        ] {
            let mut missing: Vec<_> = offsets.keys().filter(|p| !self.directories.contains_key(p)).collect();
            missing.sort_unstable();
            for topic_partition in missing {
                // The lines of a deleted topic stay until the checkpoints are written again.
                let severity =
                    if name == boot::BACKUP_ENDS { Severity::Problem } else { Severity::after_stop(self.last_stop) };
                reporter.report(Finding::new(severity, Path::new(name), format!("{topic_partition} has no directory")));
            }
        }
        self.compare_topic_ids(&mut reporter);
        self.verify_journal(&mut reporter);
        if let Some(directory) = &self.metadata_log_directory {
            let if_missing = self.was_used().then(|| metadata::missing_log(&self.path, directory));
            metadata::verify(directory, self.last_stop, if_missing, &mut reporter);
        }
        VerifierSummary { problems: reporter.finish(), ..VerifierSummary::default() }
    }

    /// Verifies one of the [`partitions`](Verifier::partitions).
    pub fn verify(
        &self,
        topic_partition: &TopicPartition,
        on_event: &mut dyn FnMut(VerifierEvent<'_>),
    ) -> VerifierSummary {
        let Some(directory) = self.directories.get(topic_partition) else { return VerifierSummary::default() };
        let last_stop = self.failed.get(topic_partition).copied().unwrap_or(self.last_stop);
        let recovery_point = self.offsets.recovery_points.get(topic_partition).copied();
        // An interrupted compaction has not saved its progress, but it cannot have passed the recovery point.
        let cleaned = self.offsets.cleaned.get(topic_partition).copied();
        let names = partition_directory::sorted_names(directory).unwrap_or_default();
        // Otherwise the segments may be from different rounds of the cleaner.
        let is_consistent = self.provenance != Provenance::Copy && !names.iter().any(|name| name.ends_with(swap::SWAP));
        let gaps = Gaps::stored(directory, cleaned.unwrap_or(Offset::ZERO)).ok().flatten();
        let cleaned = cleaned.max(gaps.as_ref().map(|gaps| gaps.cleaned));
        let cleaned = cleaned.max(cleaned.and(recovery_point).filter(|_| last_stop != LastStop::Clean));
        let backup_end = self.offsets.backup_ends.get(topic_partition).copied();
        let context = PartitionContext {
            backup_end,
            epochs_show_start: backup_end.is_some() || self.has_current_epochs,
            topic_partition,
            directory,
            last_stop,
            recovery_point,
            log_start: self.offsets.log_starts.get(topic_partition).copied(),
            high_watermark: self.offsets.high_watermarks.get(topic_partition).copied(),
            cleaned_below: cleaned,
            gaps: gaps.filter(|_| is_consistent),
        };
        let mut reporter = Reporter::new(&self.path, on_event);
        if last_stop == LastStop::Lost && !self.is_copy && backup_end.is_none() {
            reporter.unsynced_from = Some(recovery_point.unwrap_or(Offset::ZERO));
        }
        reporter.synced_end = self.offsets.synced_ends.get(topic_partition).copied();
        if epochs_mark::exists(directory) {
            reporter.report(Finding::problem(
                directory,
                "the last start refused this log, because its first segments were missing".to_owned(),
            ));
        }
        let tally = partition::verify(&context, &mut reporter);
        VerifierSummary { problems: reporter.finish(), ..tally }
    }

    fn verify_journal(&self, reporter: &mut Reporter<'_>) {
        let journal = match JournalContents::read_directory(&self.path) {
            Ok(journal) => journal,
            Err(error) => return reporter.report(Finding::problem(Path::new(JOURNAL), error.to_string())),
        };
        for error in &journal.damage {
            let severity = if self.is_live_copy { Severity::Note } else { Severity::Problem };
            reporter.report(Finding::new(severity, Path::new(JOURNAL), error.to_string()));
        }
        for path in self.directories.iter().flat_map(|(name, directory)| journal.lost_segments(name, directory)) {
            let severity = if self.is_copy { Severity::Note } else { Severity::Problem };
            reporter.report(Finding::new(
                severity,
                &path,
                "the journal has records for this segment, but it is missing or too short",
            ));
        }
        self.find_lost_directories(&journal, reporter);
        if self.last_stop == LastStop::Lost && !self.is_live_copy && journal.size_bytes() > 0 {
            let what =
                format!("{} bytes of records, which the next start writes to their segments", journal.size_bytes());
            reporter.report(Finding::new(Severity::Note, Path::new(JOURNAL), what));
        }
    }

    fn find_lost_directories(&self, journal: &JournalContents, reporter: &mut Reporter<'_>) {
        let missing = BTreeSet::from_iter(journal.logs().filter(|(name, _)| !self.directories.contains_key(name)));
        let directory = self.metadata_log_directory.as_ref().filter(|_| !missing.is_empty() && !self.is_copy);
        let stored = directory.and_then(|directory| metadata::read_current(&self.path, directory));
        let topic_ids = stored.and_then(|stored| (self.decode_topic_ids)(&stored, self.cluster_id.clone()));
        for (name, topic_id) in missing {
            let severity = match &topic_ids {
                Some(ids) if !ids.contains(&topic_id) => continue,
                Some(_) => Severity::Problem,
                None => Severity::Note,
            };
            reporter.report(Finding::new(
                severity,
                Path::new(JOURNAL),
                format!("{name} has records here, but no directory"),
            ));
        }
    }

    /// Whether a node has run here. A directory that was only formatted has no metadata log yet.
    fn was_used(&self) -> bool {
        self.last_stop == LastStop::Clean || !self.directories.is_empty() || self.path.join(boot::FILE_NAME).exists()
    }

    /// Checks that all partitions of a topic have the same topic id.
    fn compare_topic_ids(&self, reporter: &mut Reporter<'_>) {
        let mut ids: HashMap<&str, (TopicId, &TopicPartition)> = HashMap::new();
        for (topic_partition, directory) in &self.directories {
            let Ok(Some(id)) = partition_directory::read_topic_id(directory) else { continue };
            let (first_id, first) = *ids.entry(topic_partition.topic.as_str()).or_insert((id, topic_partition));
            if first_id != id {
                let path = directory.join(partition_directory::METADATA);
                let what = format!("the topic id is {id}, but {first} has {first_id}");
                reporter.report(Finding::problem(&path, what));
            }
        }
    }
}
