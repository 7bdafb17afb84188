//! The entries that a replay could not write, because their segment is missing, too short, or that of another topic.
//!
//! Invariant: such an entry stays on disk until its log shows what has become of its records. The files alone prove no deletion.
//!
//! | its log | the entry |
//! |---|---|
//! | is not in the metadata, or starts behind it | is dropped |
//! | cannot be opened | stays for the next start, which may find the restored files |
//! | opens without it | is set aside, because new records will take its position |

use super::file::{self, JournalFile};
use super::format::{Round, SegmentId};
use super::replay::JournalContents;
use super::{Journal, LogKey};
use crate::directory::partition_directory;
use crate::record::BatchInfo;
use crate::runtime::logging::warn;
use crate::types::{Offset, TopicPartition};
use crate::{Error, Log, checkpoint, segment};
use std::collections::BTreeSet;
use std::ops::Range;
use std::path::PathBuf;

#[derive(Debug, Default)]
pub(super) struct Unplaced {
    contents: JournalContents,
    /// The journal file that has them.
    file: Option<PathBuf>,
    /// The logs that the metadata has, and that have not opened.
    expected: BTreeSet<LogKey>,
    /// The file also has entries that were dropped or set aside.
    is_outdated: bool,
}

impl Journal {
    /// Keeps the unplaced entries of a log, from the first attempt to open it until that succeeds.
    pub(crate) fn expect_log(&self, key: LogKey) {
        self.state().unplaced.lock().expected.insert(key);
    }

    /// Gives up the unplaced entries of a log that was deleted before it could be opened.
    pub(crate) fn abandon_log(&self, key: LogKey) {
        self.state().unplaced.lock().expected.remove(&key);
    }

    /// Moves the unplaced records of a log that has opened to a new directory.
    pub(crate) fn set_aside_unplaced(&self, log: &Log, new_path: impl Fn() -> PathBuf) -> Result<(), Error> {
        let disk = &self.shared.disk;
        let TopicPartition { topic, partition } = &log.topic_partition;
        let unplaced = &mut *self.state().unplaced.lock();
        let at = |base| SegmentId {
            partition: log.topic_partition.clone(),
            topic_id: log.topic_id(),
            base_offset: Offset(base),
        };
        while let Some((id, runs)) = unplaced.contents.segments.range(at(i64::MIN)..=at(i64::MAX)).next() {
            let batches = Vec::from_iter(runs.batches().copied());
            if let Some(offsets) =
                offsets_of(&batches).filter(|offsets| offsets.end > log.log_start().max(log.first_base_offset()))
            {
                let directory = new_path();
                disk.create_folder(&directory).map_err(Error::io("create", &directory))?;
                partition_directory::write_topic_id(disk, &directory, id.topic_id)?;
                checkpoint::replace(disk, &segment::file_path(&directory, offsets.start, segment::LOG), &batches)?;
                checkpoint::sync_directory(disk, &self.state().directory)?;
                warn!(
                    %topic, %partition, offset = %offsets.start, path = %directory.display(),
                    "set aside records of the journal, because their segment is missing or incomplete; read them with `klamm log cat`"
                );
            }
            let id = id.clone();
            unplaced.contents.segments.remove(&id);
            unplaced.is_outdated = true;
        }
        unplaced.expected.remove(&(log.topic_id(), *partition));
        Ok(())
    }

    /// Drops all unplaced entries but those of the expected logs. To be called after logs were opened, and before appends to them.
    pub(crate) fn prune_unplaced(&self) -> Result<(), Error> {
        let unplaced = &mut *self.state().unplaced.lock();
        let count = unplaced.contents.segments.len();
        unplaced.contents.segments.retain(|id, _| unplaced.expected.contains(&id.log_key()));
        unplaced.is_outdated |= unplaced.contents.segments.len() < count;
        if unplaced.is_outdated { self.save(unplaced) } else { Ok(()) }
    }

    /// Takes over entries whose files are about to be removed.
    pub(super) fn hold_unplaced(&self, contents: JournalContents) -> Result<(), Error> {
        if contents.segments.is_empty() {
            return Ok(());
        }
        let unplaced = &mut *self.state().unplaced.lock();
        unplaced.contents.segments.extend(contents.segments);
        self.save(unplaced)
    }

    pub(super) fn is_expected(&self, key: LogKey) -> bool {
        self.state().unplaced.lock().expected.contains(&key)
    }

    pub(super) fn has_unplaced(&self) -> bool {
        self.state().unplaced.lock().file.is_some()
    }

    fn save(&self, unplaced: &mut Unplaced) -> Result<(), Error> {
        unplaced.is_outdated = true;
        let written = match self.write_file(&unplaced.contents) {
            // Deleting a topic is the way out of a full disk, so its entries must not prevent the start. The next pruning tries again.
            Err(error) if error.is_disk_full() => None,
            other => other.inspect(|_| unplaced.is_outdated = false)?,
        };
        file::remove(&self.shared.disk, std::mem::replace(&mut unplaced.file, written).as_slice())
    }

    fn write_file(&self, contents: &JournalContents) -> Result<Option<PathBuf>, Error> {
        if contents.segments.is_empty() {
            return Ok(None);
        }
        let disk = &self.shared.disk;
        let mut round = Round::new();
        contents.segments.iter().for_each(|(id, runs)| runs.add_to(&mut round, id));
        let mut new =
            JournalFile::create(disk, &self.state().directory, &self.state().numbers, round.size_bytes() as u64)?;
        // Even a failed write may leave entries.
        new.append(disk, round).inspect_err(|_| _ = file::remove(disk, std::slice::from_ref(&new.path)))?;
        new.seal(disk);
        Ok(Some(new.path))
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
