//! `klamm.applied`: how far a single broker has applied its metadata log. It reveals an older log, and missing directories.
//!
//! Invariant: it never names a position that is not on disk. It is not synced, so it may be behind, or damaged.

use super::DataDirectory;
use crate::directory_files::checkpoint_files::Lines;
use crate::runtime::logging::{debug, error};
use crate::types::{Offset, OffsetAndEpoch, TopicPartition};
use crate::{Error, Provenance, checkpoint};
use std::cmp::Ordering;

pub(crate) const FILE_NAME: &str = "klamm.applied";

impl DataDirectory {
    /// Records that the directories of the partitions match the metadata at this position.
    pub fn save_applied(&self, position: OffsetAndEpoch) {
        let (disk, path) = (self.disk(), self.path.join(FILE_NAME));
        let text = checkpoint::with_checksum(line(position));
        let file = disk.open(&path).or_else(|_| disk.create(&path));
        if let Err(error) = file.and_then(|file| disk.write_at(&file, text.as_bytes(), 0)) {
            debug!(%error, "could not record the position in the metadata log");
        }
    }

    /// Whether the partitions have seen later metadata than a log with this end.
    pub fn is_ahead_of(&self, end: OffsetAndEpoch) -> bool {
        self.compare_applied(end) == Some(Ordering::Greater)
    }

    /// Gives the directory the end of the metadata log, before this process appends to it.
    pub fn set_metadata_end(&mut self, end: OffsetAndEpoch) {
        self.has_applied_all = self.compare_applied(end) == Some(Ordering::Equal);
    }

    /// Gives each selected partition that has had records, and has lost its directory, an empty one. Its log then counts as damaged.
    ///
    /// # Errors
    /// A directory cannot be created.
    pub fn mark_missing_directories(&self, is_selected: impl Fn(&TopicPartition) -> bool) -> Result<(), Error> {
        // Otherwise a line of the checkpoint may belong to a deleted topic, whose successor has no directory yet.
        let is_backup = self.provenance == Provenance::Backup || self.checkpoints.lock().has_backup_ends();
        if !self.provenance.is_clean() && !self.has_applied_all && !is_backup {
            return Ok(());
        }
        let mut checkpoints = self.checkpoints.lock();
        // A power failure may itself have taken a new directory.
        if self.provenance == Provenance::Killed {
            let missing = self.shared.created.missing();
            let selected = missing.iter().filter(|name| is_selected(name)).map(|name| (name, checkpoints.lines(name)));
            // A checkpoint can come between the first record's sync and its commit.
            let unlisted = selected.filter(|(_, lines)| lines.high_watermark <= Some(Offset::ZERO));
            let with_record = |lines| Lines { high_watermark: Some(Offset(1)), ..lines };
            let lines = Vec::from_iter(unlisted.map(|(name, lines)| (name, with_record(lines))));
            checkpoints.change(self.disk(), &self.path, &lines)?;
        }
        for (name, lines) in checkpoints.all() {
            let offset = lines.backup_end.max(lines.high_watermark).unwrap_or(Offset::ZERO);
            let path = self.path.join(name.to_string());
            if offset > Offset::ZERO && path.symlink_metadata().is_err() && is_selected(name) {
                let TopicPartition { topic, partition } = name;
                error!(%topic, %partition, %offset, "the directory of this partition is missing; run `klamm cluster health`");
                self.disk().create_folder(&path).map_err(Error::io("create", &path))?;
            }
        }
        Ok(())
    }

    fn compare_applied(&self, end: OffsetAndEpoch) -> Option<Ordering> {
        let bytes = std::fs::read(self.path.join(FILE_NAME)).ok().filter(|_| !self.provenance.is_unclean_copy())?;
        Some(checkpoint::without_checksum(&bytes)?.trim_end().cmp(line(end).trim_end()))
    }
}

/// All lines have one length, and the order of their positions.
fn line(OffsetAndEpoch { offset, epoch }: OffsetAndEpoch) -> String {
    format!("{:010} {:019}\n", epoch.0, offset.0)
}
