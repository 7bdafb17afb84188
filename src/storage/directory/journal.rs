//! Replays and prunes the journal of a data directory.

use super::DataDirectory;
use crate::log::journal::replay::{JournalContents, Target};
use crate::types::{Offset, TopicId, TopicPartition};
use crate::{Error, Journal, Log};
use std::sync::Arc;

impl DataDirectory {
    /// The journal, if the directory was opened with one.
    pub fn journal(&self) -> Option<Journal> {
        (self.shared.tuning.journal_file_bytes_max > 0).then(|| self.journal.clone())
    }

    /// Replays the journal of the previous process, even if this one has none.
    pub(super) fn replay_journal(&self) -> Result<(), Error> {
        // A clean stop removes the journal. If there is one, files were copied over those of the directory.
        let is_copy = self.provenance.is_clean() || self.provenance.is_unclean_copy();
        let target = if is_copy { Target::Copy } else { Target::Original };
        // In a copy, the journal can be newer than the segments.
        let has_proof = target == Target::Original;
        let inspect = |journal: &JournalContents| {
            if has_proof { self.save_synced_ends(&journal.synced_ends(&self.path)) } else { Ok(()) }
        };
        self.with_startup_reserve(|| self.journal.recover(self.is_live_copy(), target, inspect))
    }

    /// Drops the entries that the opened `logs` no longer need. After an error, those that a replay could overwrite are offline.
    pub(super) fn prune_journal(&self, logs: impl FnOnce() -> Vec<Arc<Log>>) -> Result<(), Error> {
        let journal = &self.journal;
        self.with_startup_reserve(|| journal.prune_unplaced()).inspect_err(|error| {
            logs().iter().filter(|log| journal.has_outdated_entries(log)).for_each(|log| log.take_offline(error));
        })
    }

    /// Drops all entries of a partition from the journal, before its files are changed or replaced.
    pub(super) fn release_from_journal(&self, name: &TopicPartition, topic_id: TopicId) -> Result<(), Error> {
        self.journal.release((topic_id, name.partition), Offset(i64::MAX))
    }
}
