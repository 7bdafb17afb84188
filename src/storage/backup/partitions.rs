//! Copies the partitions of a data directory, and their lines in the checkpoints.
//!
//! Invariants:
//! * the checkpoints are read when the files of a partition are open, so that they match: everything below the recovery point is copied, and
//!   offsets are missing only below it;
//! * a pass takes the transactions first, and committed offsets before the records that they refer to. So no group is ahead of its topics.

use super::files::{CopiedFiles, OpenFiles};
use crate::Error;
use crate::directory::checkpoint_files::{self, CheckpointFiles, LogStartsFile};
use crate::directory::partition_directory::{self, CLUSTER_METADATA};
use crate::runtime::Disk;
use crate::system::FileStatus;
use crate::types::{TRANSACTIONS_TOPIC, TopicPartition};
use std::collections::BTreeMap;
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
    pub(super) fn new(disk: &'a Disk, from: &'a Path, to: &'a Path) -> CopiedPartitions<'a> {
        CopiedPartitions {
            disk,
            from,
            to,
            original_checkpoints: CheckpointCache::default(),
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
            self.disk.create_folder(&target).map_err(Error::io("create", &target))?;
        }
        let copy = self.logs.entry(partition).or_default();
        *copy = files.copy(self.disk, &target, copy)?;
        Ok(())
    }

    fn copy_lines(&mut self, partition: &TopicPartition) -> Result<(), Error> {
        let now = self.original_checkpoints.now(self.from)?;
        if now.recovery_points.is_some() {
            self.checkpoints.recovery_points.get_or_insert_default();
        }
        if now.log_starts_file == LogStartsFile::Lost {
            self.checkpoints.log_starts_file = LogStartsFile::Lost;
        }
        self.checkpoints.predates_checksums |= now.predates_checksums;
        self.checkpoints.remove(partition);
        self.checkpoints.copy_lines(partition, now);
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

/// The checkpoint files of the original directory. They are read again when one was replaced.
#[derive(Default)]
struct CheckpointCache {
    known: Option<(Vec<Option<FileStatus>>, CheckpointFiles)>,
}

impl CheckpointCache {
    fn now(&mut self, directory: &Path) -> Result<&CheckpointFiles, Error> {
        let names = [
            checkpoint_files::RECOVERY_POINTS,
            checkpoint_files::LOG_STARTS,
            checkpoint_files::HIGH_WATERMARKS,
            checkpoint_files::CLEANED,
        ];
        let identities: Vec<_> = names.iter().map(|name| FileStatus::at(&directory.join(name)).ok()).collect();
        if self.known.as_ref().is_none_or(|(known, _)| *known != identities) {
            self.known = Some((identities, CheckpointFiles::read(directory)?));
        }
        Ok(&self.known.as_ref().expect("it was just read").1)
    }
}
