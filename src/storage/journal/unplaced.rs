//! The entries for which a start finds no partition directory. Only the metadata shows whether their topic was deleted.
//!
//! Invariant: they stay on disk until the start has opened all logs, so a start that ends early loses none.

use super::file::{self, JournalFile};
use super::format::Round;
use super::replay::JournalContents;
use super::{Journal, LogKey};
use crate::directory::partition_directory;
use crate::runtime::logging::warn;
use crate::types::TopicPartition;
use crate::{Error, checkpoint, segment};
use std::path::{Path, PathBuf};

#[derive(Debug, Default)]
pub(super) struct Unplaced {
    contents: JournalContents,
    /// The journal file that has them.
    file: Option<PathBuf>,
}

impl Journal {
    /// Copies the unplaced ones of these entries to a file of their own.
    pub(super) fn hold_unplaced(&self, mut contents: JournalContents) -> Result<(), Error> {
        let disk = &self.shared.disk;
        let root = &self.state().directory;
        // An earlier start may have created the directory, and nothing in it.
        contents.segments.retain(|id, _| {
            let directory = root.join(id.partition.to_string());
            !directory.join(partition_directory::METADATA).exists()
                && !segment::file_path(&directory, id.base_offset, segment::LOG).exists()
        });
        if contents.segments.is_empty() {
            return Ok(());
        }
        let mut round = Round::new();
        contents.segments.iter().for_each(|(id, runs)| runs.add_to(&mut round, id));
        let file = match JournalFile::create(disk, root, &self.state().numbers, round.size_bytes() as u64) {
            // Deleting a topic is the way out of a full disk, so its entries must not prevent the start.
            Err(error) if error.is_disk_full() => None,
            created => {
                let mut file = created?;
                file.append(disk, round)?;
                Some(file.path)
            }
        };
        *self.state().unplaced.lock() = Unplaced { contents, file };
        Ok(())
    }

    /// Saves the unplaced records of a partition that still exists in its new directory, before that gets its topic id.
    pub(crate) fn set_aside_unplaced(&self, key: LogKey, directory: &Path) -> Result<(), Error> {
        let contents = &self.state().unplaced.lock().contents;
        for (id, runs) in contents.segments.iter().filter(|(id, _)| (id.topic_id, id.partition.partition) == key) {
            let path = segment::file_path(directory, id.base_offset, &format!("{}{}", segment::LOG, segment::LOST));
            checkpoint::replace(&self.shared.disk, &path, &Vec::from_iter(runs.batches().copied()))?;
            checkpoint::sync_directory(&self.shared.disk, &self.state().directory)?;
            let TopicPartition { topic, partition } = &id.partition;
            warn!(%topic, %partition, path = %path.display(), "set aside records of the journal, because the directory of their partition is missing");
        }
        Ok(())
    }

    /// Drops the records of deleted partitions, after the start has opened all others.
    pub(crate) fn drop_unplaced(&self) -> Result<(), Error> {
        let mut unplaced = self.state().unplaced.lock();
        file::remove(&self.shared.disk, unplaced.file.as_slice())?;
        *unplaced = Unplaced::default();
        Ok(())
    }

    pub(super) fn has_unplaced(&self) -> bool {
        self.state().unplaced.lock().file.is_some()
    }
}
