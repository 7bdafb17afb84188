//! Begins and ends the journal of a data directory.
//!
//! Invariant: from a start to the clean stop, `meta.properties` has a format version that releases without a journal refuse. That holds
//! without a journal too, because the version also tells the copy of a stopped broker from that of a running one.

use super::DataDirectory;
use crate::directory_files::properties::{self, MetaProperties};
use crate::log::journal::replay::{JournalContents, Target};
use crate::runtime::logging::warn;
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
        // An earlier version starts if `meta.properties` is lost, and writes a new one.
        let is_changed = self.provenance.is_clean() || self.meta.as_ref().is_some_and(|meta| !meta.may_have_journal);
        let target = match (is_changed, self.provenance.is_unclean_copy()) {
            (true, _) => Target::Changed,
            (false, true) => Target::Copy,
            (false, false) => Target::Original,
        };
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

    pub(super) fn begin_journal(&self) -> Result<(), Error> {
        let outdated = self.meta.clone().filter(|meta| !meta.may_have_journal);
        match outdated.map_or(Ok(()), |meta| self.replace_meta(&MetaProperties { may_have_journal: true, ..meta })) {
            Ok(()) => self.journal().iter().for_each(Journal::start),
            Err(error) if error.is_disk_full() => {
                warn!(%error, "no space for a journal; syncing each log until the next start")
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Lets earlier versions open the directory again, after the journal was removed.
    pub(super) fn allow_earlier_versions(&self) -> Result<(), Error> {
        match self
            .meta
            .clone()
            .map_or(Ok(()), |meta| self.replace_meta(&MetaProperties { may_have_journal: false, ..meta }))
        {
            Err(error) if error.is_disk_full() => {
                warn!(%error, "earlier versions of Klamm refuse the data directory until a stop with free disk space");
                Ok(())
            }
            other => other,
        }
    }

    /// Drops all entries of a partition from the journal, before its files are changed or replaced.
    pub(super) fn release_from_journal(&self, name: &TopicPartition, topic_id: TopicId) -> Result<(), Error> {
        self.journal.release((topic_id, name.partition), Offset(i64::MAX))
    }

    fn with_startup_reserve(&self, attempt: impl Fn() -> Result<(), Error>) -> Result<(), Error> {
        loop {
            match attempt() {
                Err(error) if error.is_disk_full() && self.release_startup_reserve()? => {}
                other => return other,
            }
        }
    }

    fn replace_meta(&self, meta: &MetaProperties) -> Result<(), Error> {
        meta.write(self.disk(), &self.path.join(properties::FILE_NAME))
    }
}
