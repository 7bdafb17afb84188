//! The journal: makes the small appends of many logs durable with one write and one sync, a *round*.
//!
//! An entry is a copy of new bytes of an active segment, with their position. After a crash, [`replay`] writes them there again.
//! [`checkpoints`] sync the segments, and free the journal. They also overwrite the copies of [erased](erasure) records.
//!
//! Invariants:
//! * a log's entries continue its synced part without a gap. The names of its directory and its segment are on disk before the first one;
//! * bytes that have an entry never change. Truncation, compaction and the opening of a log first [release](Journal::release) it;
//! * nothing depends on room in the journal: the caller syncs in place what a round leaves out;
//! * lock order: checkpoints, active file, sync of a log, listed logs.
//!
//! See `docs/internals/decisions/0023-journal.md`.

mod checkpoints;
mod erasure;
mod file;
mod format;
pub(crate) mod replay;
#[cfg(test)]
mod tests;
mod unplaced;

use crate::runtime::logging::warn;
use crate::segment::shared::Shared;
use crate::system::FileExt;
use crate::types::{Offset, PartitionIndex, TimestampMs, TopicId};
use crate::{Log, Position};
use checkpoints::IdleFiles;
use file::JournalFile;
use format::{ENTRY_HEADER_BYTES_MAX, Entry, Round, SegmentId};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Weak};

/// A round ends after this size, which limits its memory.
const ROUND_BYTES_MAX: usize = 2 << 20;

/// The journal of a data directory.
#[derive(Clone, Debug)]
pub struct Journal {
    shared: Arc<Shared>,
    state: Arc<JournalState>,
}

/// The state behind all [`Journal`]s of a directory.
#[derive(Debug, Default)]
struct JournalState {
    directory: PathBuf,
    /// Files may be created and written.
    is_running: AtomicBool,
    needs_room: AtomicBool,
    /// The logs that checkpoints have synced, until their caller takes them.
    synced: Mutex<BTreeSet<LogKey>>,
    /// No name is used twice, so that a removal that has failed can be repeated.
    numbers: AtomicU32,
    /// Locked during a round.
    active: Mutex<Option<JournalFile>>,
    /// Locked during a checkpoint.
    idle: Mutex<IdleFiles>,
    listed: Mutex<ListedLogs>,
    unplaced: Mutex<unplaced::Unplaced>,
}

type LogKey = (TopicId, PartitionIndex);

/// The logs that have entries.
#[derive(Debug, Default)]
struct ListedLogs {
    active: BTreeMap<LogKey, ListedLog>,
    /// In the file that a checkpoint is freeing.
    closed: BTreeMap<LogKey, ListedLog>,
    /// In files of their own, because their segments could not be written.
    kept: BTreeMap<LogKey, Vec<PathBuf>>,
    /// Since the last checkpoint. The files may have their bytes, with or without entries.
    erased: erasure::Erasures,
}

#[derive(Clone, Debug)]
struct ListedLog {
    log: Weak<Log>,
    first_segment: Offset,
    end: Offset,
}

impl Journal {
    pub(crate) fn new(shared: &Arc<Shared>, directory: &Path) -> Journal {
        let state = JournalState { directory: directory.to_owned(), ..JournalState::default() };
        Journal { shared: shared.clone(), state: Arc::new(state) }
    }

    /// Makes the records of these logs durable. Returns the journaled position of each; `None` if it needs [`Log::flush`]. Blocks.
    pub fn sync(&self, logs: &[&Arc<Log>]) -> Vec<Option<Position>> {
        let mut journaled = vec![None; logs.len()];
        let mut active = self.state.active.lock();
        let mut rest = logs.iter().enumerate().peekable();
        while rest.peek().is_some() && self.is_running() {
            let room_bytes = active.as_ref().map_or(0, JournalFile::room_bytes);
            let mut round = Round::new();
            let mut copied = Vec::new();
            while let Some((at, log)) = rest.next_if(|_| round.size_bytes() < ROUND_BYTES_MAX) {
                let log_end = log.positions().log_end;
                if log.journaled() >= log_end.offset {
                    journaled[at] = Some(log_end);
                } else {
                    copied.extend(self.copy(log, &mut round, room_bytes).map(|(end, began)| (at, end, began)));
                }
            }
            let Some(file) = active.as_mut().filter(|_| !copied.is_empty()) else { continue };
            if let Err(error) = file.append(&self.shared.disk, round) {
                warn!(%error, "could not write the journal; syncing each log instead");
                copied.clear();
            }
            for (at, end, began) in copied {
                logs[at].sync_state.set_journaled(end, began);
                journaled[at] = Some(end);
            }
            if file.room_bytes() < file.length / 4 {
                self.state.needs_room.store(true, Ordering::Relaxed);
            }
        }
        journaled
    }

    /// Whether [`make_room`](Journal::make_room) is due.
    pub fn needs_room(&self) -> bool {
        self.state.needs_room.load(Ordering::Relaxed)
    }

    /// The logs that checkpoints have synced since the last call. Their entries no longer prove that.
    pub fn take_synced_logs(&self) -> BTreeSet<(TopicId, PartitionIndex)> {
        std::mem::take(&mut self.state.synced.lock())
    }

    /// Marks the last round as complete. To be called when no further one has followed for a while. Blocks.
    pub fn seal(&self) {
        if let Some(file) = self.state.active.lock().as_mut().filter(|_| self.is_running()) {
            file.seal(&self.shared.disk);
        }
    }

    /// Adds the bytes of a log that are not durable to a round. Returns their end, and when they were taken.
    fn copy(&self, log: &Arc<Log>, round: &mut Round, room_bytes: u64) -> Option<(Position, TimestampMs)> {
        // A running sync has taken the marks of unsynced names.
        let _syncs = log.sync_state.try_lock()?;
        let began = log.clock.steady();
        let end = log.positions().log_end;
        let segment = log.only_unsynced_segment().filter(|_| log.has_little_to_sync())?;
        let position = log.sync_state.journaled_bytes().checked_sub(segment.base_bytes)?;
        let size = end.bytes.checked_sub(segment.base_bytes + position)?;
        if (round.size_bytes() + ENTRY_HEADER_BYTES_MAX) as u64 + size > room_bytes {
            self.state.needs_room.store(true, Ordering::Relaxed);
            return None;
        }
        let map = segment.map();
        let mut read;
        let batches = match map.as_ref().and_then(|map| map.bytes(position..position + size)) {
            Some(mapped) => mapped,
            None => {
                read = vec![0; size as usize];
                segment.own_file()?.read_exact_at(&mut read, position).ok()?;
                &read
            }
        };
        {
            // Under the lock: a log that is being replaced goes offline first, and is then looked up here.
            let mut listed = self.state.listed.lock();
            log.check_online().ok()?;
            let new = || ListedLog { log: Arc::downgrade(log), first_segment: segment.base_offset, end: end.offset };
            listed.active.entry((log.topic_id(), log.topic_partition.partition)).or_insert_with(new).end = end.offset;
        }
        let segment = SegmentId {
            partition: log.topic_partition.clone(),
            topic_id: log.topic_id(),
            base_offset: segment.base_offset,
        };
        round.push(&Entry { segment, position, batches });
        Some((end, began))
    }

    fn is_running(&self) -> bool {
        self.state.is_running.load(Ordering::Acquire)
    }
}
