//! The entries that a replay could not write, because their segment is missing, too short, or that of another topic.
//!
//! Invariant: such an entry stays on disk until its log shows what has become of its records. The files alone prove no deletion.
//!
//! | its log | the entry |
//! |---|---|
//! | is not in the metadata, or starts behind it | is dropped |
//! | cannot be opened | stays for the next start, which may find the restored files |
//! | opens without it | is set aside, because new records will take its position. The log gets none before the entry is gone |
//! | becomes a stray, or was used by a version without a journal | is set aside |

use super::file;
use super::format::SegmentId;
use super::replay::{JournalContents, Runs, Target};
use super::{Journal, LogKey};
use crate::layout::partition_directory;
use crate::record::BatchInfo;
use crate::runtime::logging::warn;
use crate::set_aside::keep_topic_name;
use crate::types::{Offset, TopicId, TopicPartition};
use crate::{Error, Log, checkpoint, segment};
use std::collections::BTreeSet;
use std::ops::Range;
use std::path::PathBuf;

#[derive(Debug, Default)]
pub(super) struct Unplaced {
    contents: JournalContents,
    /// The journal files that may have them; several only after a failure.
    files: Vec<PathBuf>,
    /// The logs that the metadata has, and that have not opened.
    expected: BTreeSet<LogKey>,
    /// The logs with kept entries that were deleted, or that this process has not tried to open.
    unclaimed: BTreeSet<LogKey>,
    /// The logs whose entries in the files differ from `contents`.
    unsaved: BTreeSet<LogKey>,
}

impl Journal {
    /// Keeps the unplaced entries of a log, from the first attempt to open it until that succeeds.
    pub(crate) fn expect_log(&self, key: LogKey) {
        let mut unplaced = self.state.unplaced.lock();
        unplaced.expected.insert(key);
        unplaced.unclaimed.remove(&key);
    }

    /// Gives up all entries of a log that was deleted.
    pub(crate) fn abandon_log(&self, key: LogKey) {
        self.state.unplaced.lock().expected.remove(&key);
        let is_kept = self.state.listed.lock().kept.contains_key(&key);
        self.mark_unclaimed(is_kept.then_some(key));
        self.record_erasure(key, Offset(i64::MAX));
    }

    /// Lets [`prune_unplaced`](Journal::prune_unplaced) drop the kept entries of these logs, if they have no segment by then.
    pub(super) fn mark_unclaimed(&self, keys: impl IntoIterator<Item = LogKey>) {
        self.state.unplaced.lock().unclaimed.extend(keys);
    }

    /// Sets aside the unplaced records of a log, unless they are below `start`.
    pub(crate) fn set_aside_unplaced(
        &self,
        name: &TopicPartition,
        topic_id: TopicId,
        start: Offset,
    ) -> Result<(), Error> {
        let unplaced = &mut *self.state.unplaced.lock();
        let at = |base| SegmentId { partition: name.clone(), topic_id, base_offset: Offset(base) };
        while let Some((id, runs)) = unplaced.contents.segments.range(at(i64::MIN)..=at(i64::MAX)).next() {
            self.set_aside(id, runs, start)?;
            let id = id.clone();
            unplaced.contents.segments.remove(&id);
            unplaced.unsaved.insert(id.log_key());
        }
        unplaced.expected.remove(&(topic_id, name.partition));
        Ok(())
    }

    /// Writes the entries of a failed log to its segments, or else sets them aside. To be called before it becomes a stray.
    pub(crate) fn save_failed_log(&self, name: &TopicPartition, topic_id: TopicId) -> Result<(), Error> {
        let key = (topic_id, name.partition);
        self.expect_log(key);
        self.free_files_with(key, Offset(i64::MAX))?;
        self.empty_kept(key, |_, _| Ok(false))?;
        self.set_aside_unplaced(name, topic_id, Offset::ZERO)
    }

    /// Drops all unplaced entries but those of the expected logs. To be called after `logs` were opened, and before appends to them.
    pub(crate) fn prune_unplaced(&self) -> Result<(), Error> {
        let unclaimed = std::mem::take(&mut self.state.unplaced.lock().unclaimed);
        let still_kept = unclaimed.into_iter().filter(|key| self.restore_kept(*key, Target::Original).is_err());
        self.mark_unclaimed(Vec::from_iter(still_kept));
        let unplaced = &mut *self.state.unplaced.lock();
        let keys = unplaced.contents.segments.keys().map(SegmentId::log_key);
        unplaced.unsaved.extend(keys.filter(|key| !unplaced.expected.contains(key)));
        unplaced.contents.segments.retain(|id, _| unplaced.expected.contains(&id.log_key()));
        self.save(unplaced)
    }

    /// Whether a replay could overwrite a log, because [`prune_unplaced`](Journal::prune_unplaced) has failed.
    pub(crate) fn has_outdated_entries(&self, log: &Log) -> bool {
        self.state.unplaced.lock().unsaved.contains(&(log.topic_id(), log.topic_partition.partition))
    }

    /// Takes over entries, and removes the `files` that they come from.
    pub(super) fn hold_unplaced(&self, contents: JournalContents, files: &[PathBuf]) -> Result<(), Error> {
        if contents.segments.is_empty() {
            return file::remove(&self.shared.disk, files);
        }
        let unplaced = &mut *self.state.unplaced.lock();
        unplaced.unsaved.extend(contents.segments.keys().map(SegmentId::log_key));
        unplaced.contents.merge(contents);
        unplaced.files.extend_from_slice(files);
        self.save(unplaced)
    }

    /// As [`hold_unplaced`](Journal::hold_unplaced), for the files that a start has replayed to `logs`.
    ///
    /// On a full disk, the files stay until [`prune_unplaced`](Journal::prune_unplaced). It needs no space if the entries are those of
    /// deleted topics.
    pub(super) fn hold_after_replay(
        &self,
        contents: JournalContents,
        files: &[PathBuf],
        logs: BTreeSet<LogKey>,
    ) -> Result<(), Error> {
        match self.hold_unplaced(contents, files) {
            Err(error) if error.is_disk_full() && self.has_unplaced() => {
                self.state.unplaced.lock().unsaved.extend(logs);
                Ok(())
            }
            other => other,
        }
    }

    /// Copies entries to a new stray directory, unless their records are below `start`.
    pub(super) fn set_aside(&self, id: &SegmentId, runs: &Runs, start: Offset) -> Result<(), Error> {
        let batches = Vec::from_iter(runs.batches().copied());
        let Some(offsets) = offsets_of(&batches).filter(|offsets| offsets.end > start) else { return Ok(()) };
        let disk = &self.shared.disk;
        let directory =
            self.state.directory.join(partition_directory::unique_name(&id.partition, partition_directory::TRUNCATED));
        disk.create_folder(&directory).map_err(Error::io("create", &directory))?;
        partition_directory::write_topic_id(disk, &directory, id.topic_id)
            .and_then(|()| keep_topic_name(disk, &directory, &id.partition.topic))
            .and_then(|()| {
                checkpoint::replace(disk, &segment::file_path(&directory, offsets.start, segment::LOG), &batches)
            })
            // The journal still has the records, and each attempt on a full disk would leave a directory.
            .inspect_err(|_| _ = disk.remove_folder(&directory))?;
        checkpoint::sync_directory(disk, &self.state.directory)?;
        let TopicPartition { topic, partition } = &id.partition;
        warn!(
            %topic, %partition, offset = %offsets.start, path = %directory.display(),
            "set aside records of the journal, because their segment is missing or has changed; read them with `klamm log cat`"
        );
        Ok(())
    }

    pub(super) fn is_expected(&self, key: LogKey) -> bool {
        self.state.unplaced.lock().expected.contains(&key)
    }

    pub(super) fn has_unplaced(&self) -> bool {
        !self.state.unplaced.lock().files.is_empty()
    }

    fn save(&self, unplaced: &mut Unplaced) -> Result<(), Error> {
        if unplaced.unsaved.is_empty() {
            return Ok(());
        }
        let disk = &self.shared.disk;
        let old = unplaced.files.len();
        if !unplaced.contents.segments.is_empty() {
            let state = &self.state;
            file::write_whole(
                disk,
                &state.directory,
                &state.numbers,
                unplaced.contents.to_round(),
                &mut unplaced.files,
            )?;
        }
        file::remove(disk, &unplaced.files[..old])?;
        unplaced.files.drain(..old);
        unplaced.unsaved.clear();
        Ok(())
    }
}

fn offsets_of(mut batches: &[u8]) -> Option<Range<Offset>> {
    let start = BatchInfo::parse_header(batches).ok()?.base_offset;
    let mut end = start;
    while let Ok(info) = BatchInfo::parse_header(batches) {
        end = end.max(info.next_offset());
        batches = batches.get(info.size_bytes as usize..).unwrap_or_default();
    }
    Some(start..end)
}
