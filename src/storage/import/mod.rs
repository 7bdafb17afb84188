//! The one way in for a data directory of an earlier release or of Apache Kafka. A start converts it, and the other modules know only the
//! current format. An offline command reads it as if it were converted.
//!
//! Invariants:
//! * the conversion reads no records, and changes no file of Kafka's except `meta.properties`;
//! * that file gets the current format last. Until then, each step can be repeated, and the earlier program still opens the directory.
//!
//! | the last writer | how it shows | what it has left |
//! |---|---|---|
//! | any earlier release, or Kafka | `klamm.format.version` is below 3 | time indexes that may be built from wrong headers |
//! | one up to `f1ea16c8`, or Kafka | also, the recovery points have no checksum | indexes without checksums; files of later releases that it has not kept up to date |
//! | `bc0de13f`, `786935e6` | also, the recovery points have a checksum | format 1 after a stop, and 2 otherwise; files that nothing reads any more |
//!
//! The metadata log has versions of its own. `kraft::quorum` converts that of the first two releases.

mod partition;
#[cfg(test)]
mod tests;

use crate::Error;
use crate::checkpoint::{self, Offsets};
use crate::directory_files::boot::BACKUP_ENDS;
use crate::directory_files::checkpoint_files::{self, CheckpointFiles, Lines, RECOVERY_POINTS, SYNCED_ENDS};
use crate::directory_files::properties::{self, FORMAT, MetaProperties};
use crate::directory_files::provenance::Provenance;
use crate::layout::{epochs_mark, partition_directory};
use crate::log::age::ALL_UNDATED;
use crate::parallel_reads::change_each;
use crate::runtime::Disk;
use crate::runtime::logging::{info, warn};
use crate::types::{Offset, TopicPartition};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// The format that `klamm adopt` gives a directory of Kafka, so that the first start converts it.
pub(crate) const ADOPTED_FORMAT: i64 = 1;
/// The format that `bc0de13f` and `786935e6` wrote at a stop.
const STOPPED_FORMAT: i64 = 1;
const OBSOLETE: [&str; 2] = ["klamm.loss", "klamm.summary"];

/// Whether the directory of a metadata log has that of a release up to `cc37901`, which this crate cannot read.
pub(crate) fn has_json_metadata_log(directory: &Path) -> bool {
    directory.join("log").exists()
}

/// What separates a data directory from the current format; usually nothing.
#[derive(Debug, Default)]
pub(crate) struct Import {
    directory: PathBuf,
    is_needed: bool,
    /// The last writer kept no checksums.
    lacks_checksums: bool,
    /// The files that may not match the logs, because the last writer did not maintain them.
    outdated: Vec<&'static str>,
}

impl Import {
    /// Changes nothing. Without `meta`, only recovery points that lack a checksum reveal an earlier format.
    pub(crate) fn for_directory(directory: &Path, meta: Option<&MetaProperties>) -> Import {
        let current = Import { directory: directory.to_owned(), ..Import::default() };
        if meta.is_some_and(|meta| meta.format == Some(FORMAT)) {
            return current;
        }
        let recovery_points = checkpoint::read_offsets(&directory.join(RECOVERY_POINTS));
        if !recovery_points.is_ok_and(|found| checkpoint_files::lacks_checksum(&found)) {
            return Import { is_needed: meta.is_some(), ..current };
        }
        let outdated = match Provenance::read(directory) {
            Ok(Provenance::Backup | Provenance::CleanBackup) => vec![SYNCED_ENDS],
            Ok(Provenance::Clean | Provenance::Moved) => vec![SYNCED_ENDS, BACKUP_ENDS],
            // It did not sync the leader epochs before it deleted segments.
            Ok(Provenance::Killed | Provenance::PowerLoss | Provenance::Copy) | Err(_) => {
                vec![SYNCED_ENDS, BACKUP_ENDS, epochs_mark::FILE_NAME]
            }
        };
        Import { is_needed: true, lacks_checksums: true, outdated, ..current }
    }

    /// For a used directory that has lost `meta.properties`. If it has the current format, the conversion only costs time.
    pub(crate) fn assume_earlier_format(&mut self) {
        self.is_needed = true;
    }

    /// `meta.properties` as the conversion writes it.
    pub(crate) fn converted(&self, meta: MetaProperties) -> MetaProperties {
        let is_stopped = meta.is_stopped || (meta.format == Some(STOPPED_FORMAT) && !self.lacks_checksums);
        MetaProperties { format: Some(FORMAT), is_stopped, ..meta }
    }

    /// Reads the checkpoint files that hold.
    pub(crate) fn checkpoints(&self) -> Result<CheckpointFiles, Error> {
        let mut files = CheckpointFiles::read(&self.directory, &self.outdated)?;
        if !self.is_needed {
            files.require_undated_file();
        }
        Ok(files)
    }

    /// Reads one of them, and fails if it is damaged.
    pub(crate) fn offsets(&self, name: &str) -> Result<Offsets, Error> {
        if self.outdated.contains(&name) {
            return Ok(Offsets::new());
        }
        checkpoint::read_offsets(&self.directory.join(name)).map(|(offsets, _)| offsets)
    }

    /// Whether [`epochs_mark`] holds.
    pub(crate) fn has_current_epochs(&self) -> bool {
        epochs_mark::exists(&self.directory) && !self.outdated.contains(&epochs_mark::FILE_NAME)
    }

    /// Converts the directory, unless it has the current format. `checkpoints` and `meta` are from the methods above.
    ///
    /// # Errors
    /// A file of the directory cannot be changed. The call can be repeated.
    pub(crate) fn convert(
        &mut self,
        disk: &Disk,
        checkpoints: &mut CheckpointFiles,
        meta: Option<&MetaProperties>,
    ) -> Result<(), Error> {
        if !self.is_needed {
            return Ok(());
        }
        let partitions = self.partitions(checkpoints)?;
        info!(path = %self.directory.display(), partitions = partitions.len(), "converting the data directory");
        let lines = change_each(
            &partitions,
            |name| {
                let lines = checkpoints.lines(name);
                (name.clone(), Lines { undated_end: Some(self.convert_partition(disk, name, lines)), ..lines })
            },
            |done| info!(done, total = partitions.len(), "converting partitions"),
        );
        for name in self.outdated.iter().chain(&OBSOLETE) {
            checkpoint::remove(disk, &self.directory.join(name))?;
        }
        checkpoints.change(disk, &self.directory, &Vec::from_iter(lines.iter().map(|(name, lines)| (name, *lines))))?;
        checkpoint::sync_directory(disk, &self.directory)?;
        if let Some(meta) = meta {
            meta.write(disk, &self.directory.join(properties::FILE_NAME))?;
        }
        *self = Import { directory: std::mem::take(&mut self.directory), ..Import::default() };
        Ok(())
    }

    /// Those with a directory, and those whose directory may be on a disk that is not mounted. A directory that cannot be read ends the
    /// start in any case, and does so here while the earlier program can still take over.
    fn partitions(&self, checkpoints: &CheckpointFiles) -> Result<Vec<TopicPartition>, Error> {
        let found = partition_directory::partitions(&self.directory)?;
        let mut partitions = BTreeSet::from_iter(found.into_iter().map(|found| found.topic_partition));
        partitions.extend(checkpoints.all().map(|(name, _)| name.clone()));
        Ok(Vec::from_iter(partitions))
    }

    /// Returns the partition's [undated end](Lines::undated_end). A failure only costs time: recovery rebuilds what is not converted.
    fn convert_partition(&self, disk: &Disk, name: &TopicPartition, lines: Lines) -> Offset {
        let directory = self.directory.join(name.to_string());
        let dated_from = if self.lacks_checksums { None } else { partition::dated_from(&directory) };
        let needs_checksums = self.lacks_checksums && lines.recovery_point > Some(Offset::ZERO);
        let trusted = if needs_checksums { partition::trust_indexes(disk, &directory) } else { Ok(()) };
        let converted = trusted
            .and(partition::protect_tiered_start(disk, &directory))
            .and(partition::remove_obsolete_files(disk, &directory));
        if let Err(error) = converted {
            let TopicPartition { topic, partition } = name;
            warn!(%topic, %partition, %error, "could not convert the files of a partition; recovery rebuilds them");
        }
        dated_from.unwrap_or(ALL_UNDATED)
    }
}
