//! Replaces segments by the cleaned one, so that neither a reader nor a start after a crash finds half of it.
//!
//! | step | on disk | after a crash, the next start |
//! |---|---|---|
//! | 1 | the new files end in `.cleaned`; they and their names are synced | removes them, and the log is as before |
//! | 2 | they are renamed to `.swap`, and the directory is synced | uses the new segment and continues here |
//! | 3 | the files of all old segments but the first are renamed to `.deleted`, and the directory is synced | does the same |
//! | 4 | `.swap` is removed from the names, which replaces the files of the first old segment and needs no space | finds the new segment |
//!
//! If a segment has both `.cleaned` and `.swap` files, all of them are removed: not all were renamed, and the old segments still exist.
//!
//! Readers continue with the old segments. Before the names change their meaning, each old segment opens its file and loads its index
//! ([`Segment::keep_readable`]). Source: Kafka's `LocalLog.replaceSegments`, `LogLoader`.

use crate::layout::partition_directory;
use crate::log::Log;
use crate::producer::aborted_transactions::write_index;
use crate::runtime::Disk;
use crate::runtime::logging::warn;
use crate::segment::headers::Headers;
use crate::segment::index::IndexProgress;
use crate::segment::{self, ENDINGS, Segment};
use crate::types::Offset;
use crate::{Error, checkpoint, freeing};
use std::collections::BTreeSet;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Appended to the names of files that the cleaner is writing.
pub(crate) const CLEANED: &str = ".cleaned";
/// Appended to the names of complete files that are about to replace others.
pub(crate) const SWAP: &str = ".swap";

/// The files of a cleaned segment. The log file is renamed last, when its indexes are in place.
const CLEANED_ENDINGS: [&str; 3] = [segment::TIME_INDEX, segment::INDEX, segment::LOG];
const INDEX_ENDINGS: [&str; 2] = [segment::INDEX, segment::TIME_INDEX];

fn path(directory: &Path, base_offset: Offset, ending: &str, suffix: &str) -> PathBuf {
    segment::file_path(directory, base_offset, &format!("{ending}{suffix}"))
}

/// The path at which the cleaner writes a file.
pub(super) fn cleaned_path(log: &Log, base_offset: Offset, ending: &str) -> PathBuf {
    path(&log.directory(), base_offset, ending, CLEANED)
}

/// Removes files of a segment, if they exist.
fn remove(disk: &Disk, directory: &Path, base_offset: Offset, endings: &[&str], suffix: &str) -> Result<(), Error> {
    endings.iter().try_for_each(|ending| checkpoint::remove(disk, &path(directory, base_offset, ending, suffix)))
}

/// Removes the files that the cleaner wrote.
pub(super) fn remove_cleaned(log: &Log, base_offset: Offset) -> Result<(), Error> {
    remove(&log.shared.disk, &log.directory(), base_offset, &CLEANED_ENDINGS, CLEANED)
}

/// A segment that the cleaner has written and synced, under names that end in `.cleaned`.
#[derive(Clone, Copy, Debug)]
pub(super) struct CleanedSegment {
    pub(super) base_offset: Offset,
    pub(super) bytes: u64,
    pub(super) progress: IndexProgress,
}

impl Log {
    /// Replaces the consecutive segments `old`. Returns the size of the new segment, or 0 if retention has deleted one of the old ones
    /// and nothing was replaced.
    pub(super) fn replace(&self, old: &[Arc<Segment>], new: CleanedSegment) -> Result<u64, Error> {
        let removals = self.segments.lock_removals();
        // A sync has its own list of segments, and closes their files.
        let syncs = self.sync_state.lock();
        self.check_online()?;
        let listed = self.segments.load_full();
        let Some(at) = listed.iter().position(|s| Arc::ptr_eq(s, &old[0])) else {
            remove_cleaned(self, new.base_offset)?;
            return Ok(0);
        };
        let (disk, directory) = (&self.shared.disk, self.directory());
        let rename = |ending, from, to| {
            let from = path(&directory, new.base_offset, ending, from);
            let to = path(&directory, new.base_offset, ending, to);
            disk.rename(&from, &to).map_err(Error::io("rename", &from))
        };
        let interval_bytes = self.config().index_interval_bytes;
        let kept = old.iter().try_for_each(|segment| segment.keep_readable(&directory, interval_bytes));
        let merged = kept.and_then(|()| self.merge_transaction_indexes(old));
        let release = || old.iter().for_each(|segment| segment.release_kept());
        merged.and_then(|()| checkpoint::sync_directory(disk, &directory)).inspect_err(|_| release())?;
        let prepared = CLEANED_ENDINGS.iter().try_for_each(|ending| rename(ending, CLEANED, SWAP));
        if let Err(error) = prepared.and_then(|()| checkpoint::sync_directory(disk, &directory)) {
            // A later start must not find these files: the log may have changed by then.
            let removed = remove(disk, &directory, new.base_offset, &CLEANED_ENDINGS, SWAP);
            removed.inspect_err(|error| self.take_offline(error))?;
            release();
            return Err(error);
        }
        // After a failure from here on, only the next start can tell which files are valid.
        let swapped = (|| {
            for segment in &old[1..] {
                self.delete_files_later(segment)?;
            }
            checkpoint::sync_directory(disk, &directory)?;
            CLEANED_ENDINGS.iter().rev().try_for_each(|ending| rename(ending, SWAP, ""))
        })();
        swapped.inspect_err(|error| self.take_offline(error))?;
        self.shared.files.remove(old[0].key);
        self.sync_state.record_new_file();
        {
            // Appends may have added segments at the end, which does not change `at`.
            let _appender = self.state.lock();
            let replaced = at..at + old.len();
            let next_base_bytes = self.segments.load()[replaced.end].base_bytes;
            let segment = Segment::compacted(new.base_offset, next_base_bytes, new.bytes, &new.progress);
            self.remove_damage_of(old);
            self.segments.replace(replaced, segment);
        }
        let extended = self.segments.load()[at].extend_checksums(&directory);
        let saved = extended.and_then(|()| self.save_checksums(self.recovery_point()));
        if let Err(error) = saved.and_then(|()| self.sync_checksums()) {
            warn!(%error, "could not save the checksums of a compacted segment; its indexes may be rebuilt after a crash");
        }
        drop((syncs, removals));
        // The old file is deleted. Evict its pages now; otherwise the thread that closes it last waits while the kernel frees them.
        old[0].own_file().iter().for_each(|file| freeing::evict_file(file));
        Ok(new.bytes)
    }

    /// Writes the aborted transactions of all `segments` into the index of the first, because the other index files will be deleted. A
    /// transaction may be in two files for a while, which does no harm.
    fn merge_transaction_indexes(&self, segments: &[Arc<Segment>]) -> Result<(), Error> {
        let listed = self.segments.load();
        let (first, last) = (segments[0].base_offset, segments[segments.len() - 1].base_offset);
        let end = listed.iter().map(|segment| segment.base_offset).find(|base| *base > last);
        write_index(&self.shared.disk, &self.directory(), (first, end), &self.aborted.entries())
    }
}

/// Completes or undoes a replacement that a crash has interrupted. `names` are the files in `directory`; returns the new names if anything
/// changed.
pub(crate) fn finish(disk: &Disk, directory: &Path, names: &[String]) -> Result<Option<Vec<String>>, Error> {
    if !names.iter().any(|name| name.ends_with(SWAP)) {
        return Ok(None);
    }
    let with = |suffix: &'static str, endings: &'static [&'static str]| {
        names.iter().filter_map(move |name| {
            let name = name.strip_suffix(suffix)?;
            endings.iter().find_map(|ending| segment::parse_file_name(name, ending))
        })
    };
    let unfinished: BTreeSet<Offset> = with(CLEANED, &CLEANED_ENDINGS).collect();
    let logs: BTreeSet<Offset> = with(SWAP, &[segment::LOG]).filter(|base| !unfinished.contains(base)).collect();
    let bases: BTreeSet<Offset> =
        names.iter().filter_map(|name| segment::parse_file_name(name, segment::LOG)).collect();
    for base in &logs {
        let end = end_of(&path(directory, *base, segment::LOG, SWAP), *base)?;
        for replaced in bases.range(*base..end.max(base.plus(1))) {
            // The first segment's index of aborted transactions covers all of them.
            let endings = if replaced == base { &CLEANED_ENDINGS[..] } else { &ENDINGS[..] };
            remove(disk, directory, *replaced, endings, "")?;
        }
        // The old segment's log file may be gone already, but not its indexes.
        remove(disk, directory, *base, &INDEX_ENDINGS, "")?;
        checkpoint::sync_directory(disk, directory)?;
        for ending in CLEANED_ENDINGS.iter().rev() {
            let (from, to) = (path(directory, *base, ending, SWAP), segment::file_path(directory, *base, ending));
            match disk.rename(&from, &to) {
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
                other => other.map_err(Error::io("rename", &from))?,
            }
        }
    }
    // Without a log file to swap in, the log file in place is valid, whether old or new. Its indexes are rebuilt.
    for base in with(SWAP, &CLEANED_ENDINGS).filter(|base| !logs.contains(base)) {
        remove(disk, directory, base, &CLEANED_ENDINGS, SWAP)?;
        remove(disk, directory, base, &INDEX_ENDINGS, "")?;
    }
    checkpoint::sync_directory(disk, directory)?;
    Ok(Some(partition_directory::names(directory)?.unwrap_or_default()))
}

/// The offset after the last batch in the log file of a segment.
fn end_of(path: &Path, base: Offset) -> Result<Offset, Error> {
    let file = File::open(path).map_err(Error::io("open", path))?;
    let length = file.metadata().map_err(Error::io("inspect", path))?.len();
    let (mut headers, mut end) = (Headers::new(&file, None, 0, length), base);
    while let Some((_, batch)) = headers.next().map_err(|fault| fault.at(path))? {
        end = batch.next_offset();
    }
    Ok(end)
}
