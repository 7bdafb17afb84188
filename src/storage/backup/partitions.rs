//! Copies the partitions of a data directory, and their lines in the checkpoints.
//!
//! Invariants:
//! * the checkpoints are read when the files of a partition are open, so that they match: everything below the recovery point is copied, and
//!   offsets are missing only below it;
//! * a pass takes the transactions first, and committed offsets before the records that they refer to. So no group is ahead of its topics.

use super::files::{CopiedFiles, OpenFiles, create_folder};
use crate::Error;
use crate::directory_files::boot;
use crate::directory_files::checkpoint_files::{self, CheckpointFiles, Lines, LogStartsFile};
use crate::directory_files::provenance::Provenance;
use crate::epochs;
use crate::epochs::LeaderEpochs;
use crate::import::Import;
use crate::layout::LastStop;
use crate::layout::epochs_mark;
use crate::layout::partition_directory;
use crate::layout::partition_directory::CLUSTER_METADATA;
use crate::layout::partition_directory::TIERED;
use crate::runtime::Disk;
use crate::segment::scanner::{Scanned, Scanner};
use crate::segment::stored::segment_files;
use crate::system::FileStatus;
use crate::types::{Offset, TRANSACTIONS_TOPIC, TopicId, TopicPartition};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

pub(super) struct CopiedPartitions<'a> {
    disk: &'a Disk,
    from: &'a Path,
    to: &'a Path,
    original_checkpoints: CheckpointCache,
    pub(super) checkpoints: CheckpointFiles,
    pub(super) logs: BTreeMap<TopicPartition, CopiedFiles>,
}

/// The parts of a pass.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Topics {
    Transactions,
    OtherInternal,
    Users,
}

impl<'a> CopiedPartitions<'a> {
    pub(super) fn new(disk: &'a Disk, from: &'a Path, to: &'a Path, import: Import) -> CopiedPartitions<'a> {
        CopiedPartitions {
            disk,
            from,
            to,
            original_checkpoints: CheckpointCache { import, known: None },
            checkpoints: CheckpointFiles::default(),
            logs: BTreeMap::new(),
        }
    }

    /// Copies what is new since the previous pass.
    pub(super) fn make_pass(&mut self) -> Result<(), Error> {
        for topics in Topics::ALL {
            // List the directories again: the copied offsets and transactions may refer to the first records of a partition.
            for partition in topics.list(self.from)? {
                if !self.is_current(&partition) {
                    self.copy(partition)?;
                }
            }
        }
        Ok(())
    }

    /// Whether no transaction has changed its state during the last pass.
    pub(super) fn has_current_transactions(&self) -> Result<bool, Error> {
        Ok(Topics::Transactions.list(self.from)?.iter().all(|partition| self.is_current(partition)))
    }

    /// Removes the copies of topics that were deleted meanwhile. A restore would report them as missing.
    pub(super) fn remove_deleted(&mut self, topic_ids: &BTreeSet<TopicId>) -> Result<(), Error> {
        for name in Vec::from_iter(self.logs.keys().cloned()) {
            let [original, copy] = [self.from, self.to].map(|directory| directory.join(name.to_string()));
            let id = partition_directory::known_topic_id(&copy)?;
            if id.is_some_and(|id| !topic_ids.contains(&id)) && partition_directory::known_topic_id(&original)? != id {
                self.disk.remove_folder(&copy).map_err(Error::io("remove", &copy))?;
                self.checkpoints.set(&name, Lines::default());
                self.logs.remove(&name);
            }
        }
        Ok(())
    }

    /// Writes the checkpoints, with the evidence that reveals later damage of the copy. `source` is from before the first pass.
    pub(super) fn write_checkpoints(
        mut self,
        source: Provenance,
        failed: &BTreeMap<TopicPartition, LastStop>,
    ) -> Result<(), Error> {
        // A backup may have lost `klamm.boot`.
        let is_backup = source == Provenance::Backup
            || (self.original_checkpoints.now(self.from)?.has_backup_ends() && failed.is_empty());
        if source == Provenance::Copy {
            // They can be newer than the segments.
            self.checkpoints.clear_synced_ends();
        }
        let is_complete = is_backup || !source.may_lack_records();
        let has_current_epochs = self.original_checkpoints.import.has_current_epochs();
        for (name, copy) in self.logs.iter().filter(|(name, _)| !failed.contains_key(name)) {
            let lines = self.checkpoints.lines(name);
            if !has_current_epochs && lines.backup_end.is_none() {
                trim_epochs(self.disk, &self.to.join(name.to_string()))?;
            }
            let backup_end = match lines.backup_end {
                None if !is_complete => {
                    Some(intact_end(&self.to.join(name.to_string()), lines.recovery_point.unwrap_or(Offset::ZERO))?)
                }
                known => known.or(copy.end().max(lines.high_watermark.filter(|_| source.is_clean()))),
            };
            self.checkpoints.set(name, Lines { backup_end, ..lines });
        }
        if has_current_epochs {
            epochs_mark::create(self.disk, self.to)?;
        }
        if is_complete {
            // Without its lines, a partition whose directory is lost would pass for an empty one.
            let original = self.original_checkpoints.now(self.from)?;
            for (name, _) in original.all().filter(|(_, lines)| lines.high_watermark.or(lines.backup_end).is_some()) {
                if !self.logs.contains_key(name) && !self.from.join(name.to_string()).exists() {
                    self.checkpoints.copy_lines(name, original);
                }
            }
        }
        self.checkpoints.write_copy(self.disk, self.to)
    }

    fn is_current(&self, partition: &TopicPartition) -> bool {
        self.logs.get(partition).is_some_and(|copy| copy.is_current(&self.from.join(partition.to_string())))
    }

    fn copy(&mut self, partition: TopicPartition) -> Result<(), Error> {
        let name = partition.to_string();
        let Some(files) = OpenFiles::open(&self.from.join(&name), || self.copy_lines(&partition))? else {
            return Ok(());
        };
        let target = self.to.join(name);
        if !self.logs.contains_key(&partition) {
            create_folder(self.disk, self.from, &target)?;
        }
        let copy = self.logs.entry(partition).or_default();
        *copy = files.copy(self.disk, &target, copy)?;
        Ok(())
    }

    fn copy_lines(&mut self, partition: &TopicPartition) -> Result<(), Error> {
        let now = self.original_checkpoints.now(self.from)?;
        self.checkpoints.has_recovery_points |= now.has_recovery_points;
        if now.log_starts_file == LogStartsFile::Lost {
            self.checkpoints.log_starts_file = LogStartsFile::Lost;
        }
        self.checkpoints.has_foreign_points |= now.has_foreign_points;
        self.checkpoints.set(partition, now.lines(partition));
        Ok(())
    }
}

impl Topics {
    pub(super) const ALL: [Topics; 3] = [Topics::Transactions, Topics::OtherInternal, Topics::Users];

    /// Their partitions in a data directory.
    pub(super) fn list(self, directory: &Path) -> Result<Vec<TopicPartition>, Error> {
        let names = partition_directory::directories(directory)?.into_iter().filter(|name| name != CLUSTER_METADATA);
        let partitions = names.filter_map(|name| partition_directory::parse_directory_name(&name));
        Ok(partitions.filter(|partition| Topics::containing(partition) == self).collect())
    }

    fn containing(partition: &TopicPartition) -> Topics {
        match &partition.topic {
            topic if topic.as_str() == TRANSACTIONS_TOPIC => Topics::Transactions,
            topic if topic.is_internal() => Topics::OtherInternal,
            _ => Topics::Users,
        }
    }
}

/// Lets the leader epochs begin at the first segment, as recovery would.
fn trim_epochs(disk: &Disk, directory: &Path) -> Result<(), Error> {
    if let Some((first, _)) = segment_files(directory)?.first()
        && !directory.join(TIERED).exists()
        && !epochs_mark::exists(directory)
        && let Ok(mut epochs) = LeaderEpochs::open(disk, directory.join(epochs::FILE_NAME))
    {
        epochs.truncate_from_start(*first)?;
    }
    Ok(())
}

/// The offset up to which intact batches follow the recovery point without a gap. After a machine failure, recovery keeps at least these.
fn intact_end(directory: &Path, recovery_point: Offset) -> Result<Offset, Error> {
    let files = segment_files(directory)?;
    let first = files.partition_point(|(base, _)| *base <= recovery_point).saturating_sub(1);
    let mut end = files.first().map_or(recovery_point, |(base, _)| recovery_point.max(*base));
    for (base, path) in &files[first..] {
        let mut scanner = Scanner::open(path, *base)?;
        while let Some(scanned) = scanner.next()? {
            match scanned {
                Scanned::Batch(_, batch) if batch.base_offset <= end => end = end.max(batch.next_offset()),
                Scanned::Damage(span) if !scanner.has_contents(span.bytes.start..scanner.bytes.end)? => {}
                Scanned::Batch(..) | Scanned::Damage(_) => return Ok(end),
            }
        }
    }
    Ok(end)
}

/// The checkpoint files of the original directory. They are read again when one was replaced.
struct CheckpointCache {
    import: Import,
    known: Option<(Vec<Option<FileStatus>>, CheckpointFiles)>,
}

impl CheckpointCache {
    fn now(&mut self, directory: &Path) -> Result<&CheckpointFiles, Error> {
        let names = [
            checkpoint_files::RECOVERY_POINTS,
            checkpoint_files::LOG_STARTS,
            checkpoint_files::HIGH_WATERMARKS,
            checkpoint_files::CLEANED,
            boot::BACKUP_ENDS,
        ];
        let identities: Vec<_> = names.iter().map(|name| FileStatus::at(&directory.join(name)).ok()).collect();
        if self.known.as_ref().is_none_or(|(known, _)| *known != identities) {
            self.known = Some((identities, self.import.checkpoints()?));
        }
        Ok(&self.known.as_ref().expect("it was just read").1)
    }
}
