//! Frees the journal: at a start, when a file fills, before a log changes its bytes, and at a stop.
//!
//! Two files take turns. Rounds continue in one while the segments with entries in the other are synced.
//!
//! Invariants:
//! * a file loses its entries only after their segments are synced;
//! * the entries of a segment that cannot be written move to a file of their own. Its log does not open before they are restored.

use super::erasure::Erasures;
use super::file::{self, JournalFile};
use super::format::{Round, SegmentId};
use super::replay::{JournalContents, Runs, Target};
use super::{Journal, ListedLog, LogKey};
use crate::log::together::sync_each;
use crate::runtime::logging::{info, warn};
use crate::types::{Offset, TopicPartition};
use crate::{Error, Log, checkpoint};
use std::collections::{BTreeMap, BTreeSet};
use std::slice;
use std::sync::atomic::Ordering;

/// The size of the first file. A broker with little traffic needs no more.
const FILE_BYTES_MIN: u64 = 256 << 10;
/// A file that has filled is replaced by one that is this many times as large.
const GROWTH: u64 = 4;
/// A new file takes at most this part of the free disk space.
const FREE_SPACE_DIVISOR: u64 = 32;

/// The files that get no rounds.
#[derive(Debug, Default)]
pub(super) struct IdleFiles {
    spare: Option<JournalFile>,
    /// Its checkpoint runs, or has failed.
    closed: Option<JournalFile>,
}

/// When the active file is freed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Turn {
    IfUsed,
    IfErased,
}

impl Journal {
    /// Creates the first file, or continues in the other one and frees the one that has filled. Returns whether the journal has a file.
    /// Blocks.
    ///
    /// # Errors
    /// A file could not be freed or created. No entry is lost.
    pub fn make_room(&self) -> Result<bool, Error> {
        let mut idle = self.state.idle.lock();
        if !self.is_running() {
            return Ok(false);
        }
        let filled_bytes =
            self.state.active.lock().as_ref().filter(|file| !file.has_failed).map_or(0, |file| file.length);
        let wanted_bytes = (filled_bytes * GROWTH).max(FILE_BYTES_MIN).min(self.shared.tuning.journal_file_bytes_max);
        self.free_closed(&mut idle)?;
        let prepared = if idle.spare.is_none() { self.prepare_spare(&mut idle, wanted_bytes) } else { Ok(()) };
        self.free_all(&mut idle)?;
        prepared?;
        if filled_bytes > 0 {
            self.prepare_spare(&mut idle, wanted_bytes)?;
        }
        Ok(self.state.active.lock().is_some())
    }

    /// Syncs the segments that have entries, and drops these. Overwrites the copies of erased records, which adds no sync. Blocks.
    ///
    /// # Errors
    /// A file could not be freed. No entry is lost.
    pub fn checkpoint(&self) -> Result<(), Error> {
        self.run_checkpoint(Turn::IfUsed)
    }

    /// Does as much of a [`checkpoint`](Journal::checkpoint) as erased records need. Blocks.
    ///
    /// # Errors
    /// As `checkpoint`.
    pub fn erase(&self) -> Result<(), Error> {
        self.run_checkpoint(Turn::IfErased)
    }

    fn run_checkpoint(&self, turn: Turn) -> Result<(), Error> {
        let mut idle = self.state.idle.lock();
        if !self.is_running() {
            return Ok(());
        }
        let erased = std::mem::take(&mut self.state.listed.lock().erased);
        self.free_and_wipe(&mut idle, turn, &erased).inspect_err(|_| self.state.listed.lock().erased.merge(erased))
    }

    fn free_and_wipe(&self, idle: &mut IdleFiles, turn: Turn, erased: &Erasures) -> Result<(), Error> {
        self.free_closed(idle)?;
        self.wipe_spare(idle, erased)?;
        let is_due = {
            // A running round may have copied from a segment before it was erased.
            let active = self.state.active.lock();
            let listed = self.state.listed.lock();
            (turn == Turn::IfUsed && !listed.active.is_empty())
                || erased.affect(&listed.active)
                || active.as_ref().is_some_and(|file| file.stale.have(erased))
        };
        if is_due {
            self.free_active(idle)?;
            self.wipe_spare(idle, erased)?;
            self.activate_only_file(idle);
        }
        Ok(())
    }

    /// Removes the file if it cannot be written.
    fn wipe_spare(&self, idle: &mut IdleFiles, erased: &Erasures) -> Result<(), Error> {
        let Some(spare) = &mut idle.spare else { return Ok(()) };
        if spare.wipe(&self.shared.disk, erased).is_err() {
            spare.has_failed = true;
            idle.closed = idle.spare.take();
        }
        self.free_closed(idle)
    }

    /// Drops the entries of a log's segments that begin below `end`, so that their bytes may change. The caller holds no lock of a log
    /// that has entries.
    pub(crate) fn release(&self, key: LogKey, end: Offset) -> Result<(), Error> {
        self.free_files_with(key, end)?;
        self.restore_kept(key, Target::Confirmed)
    }

    pub(super) fn free_files_with(&self, key: LogKey, end: Offset) -> Result<(), Error> {
        let has_entries = || {
            let listed = self.state.listed.lock();
            [&listed.active, &listed.closed]
                .iter()
                .any(|logs| logs.get(&key).is_some_and(|log| log.first_segment < end))
        };
        if has_entries() {
            let mut idle = self.state.idle.lock();
            if !self.is_running() {
                return Err(Error::io("write", &self.state.directory)(std::io::Error::other("the broker is stopping")));
            }
            if has_entries() {
                self.free_all(&mut idle)?;
            }
        }
        Ok(())
    }

    /// Writes the entries that an earlier process has left to their segments, and removes its files. Refuses damage, unless the
    /// directory [`is_live_copy`](crate::directory_files::boot::BootRecord::may_be_live_copy). `inspect` gets the entries first.
    pub(crate) fn recover(
        &self,
        is_live_copy: bool,
        target: Target,
        inspect: impl Fn(&JournalContents) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let directory = &self.state.directory;
        let paths = file::list(directory)?;
        let mut contents = JournalContents::read(&paths)?;
        for error in contents.damage.drain(..) {
            if !is_live_copy {
                return Err(error);
            }
            if let Error::Corrupt { path, .. } = error {
                warn!(path = %path.display(), "ignoring damage in the journal of a copy; recovery checks the segments");
            }
        }
        inspect(&contents)?;
        let logs = contents.segments.keys().map(SegmentId::log_key).collect();
        if !contents.segments.is_empty() {
            let unplaced = self.restore(&contents, target).inspect_err(|_| self.remove_copies())?;
            info!(segments = contents.segments.len(), bytes = contents.size_bytes(), "replayed the journal");
            contents.segments.retain(|id, _| unplaced.contains(id));
        }
        let unfinished = directory.join(file::UNFINISHED);
        if unfinished.exists() {
            checkpoint::remove(&self.shared.disk, &unfinished)?;
        }
        let kept = Vec::from_iter(self.state.listed.lock().kept.keys().copied());
        self.mark_unclaimed(kept);
        self.hold_after_replay(contents, &paths, logs)
    }

    /// Frees the space that a failed replay has taken. The files of the earlier process still have all entries.
    fn remove_copies(&self) {
        let kept = std::mem::take(&mut self.state.listed.lock().kept);
        // A copy that stays is replayed like its original.
        let _ = file::remove(&self.shared.disk, &Vec::from_iter(kept.into_values().flatten()));
    }

    /// Allows rounds.
    pub(crate) fn start(&self) {
        self.state.is_running.store(true, Ordering::Release);
    }

    /// Waits for the current round and checkpoint, and allows no further ones.
    pub fn stop(&self) {
        self.state.is_running.store(false, Ordering::Release);
        drop(self.state.idle.lock());
        drop(self.state.active.lock());
    }

    /// Removes the files of a stopped journal. Returns `false` if entries of offline logs remain.
    pub(crate) fn remove(&self) -> Result<bool, Error> {
        let mut idle = self.state.idle.lock();
        let spare: Vec<_> = idle.spare.take().into_iter().map(|file| file.path).collect();
        file::remove(&self.shared.disk, &spare)?;
        self.free_all(&mut idle)?;
        let kept: Vec<_> = self.state.listed.lock().kept.keys().copied().collect();
        Ok(kept.into_iter().all(|key| self.restore_kept(key, Target::Original).is_ok()) && !self.has_unplaced())
    }

    fn prepare_spare(&self, idle: &mut IdleFiles, wanted_bytes: u64) -> Result<(), Error> {
        let bytes = wanted_bytes.min(self.shared.disk_reserve.free_bytes() / FREE_SPACE_DIVISOR);
        let bytes_min = idle.spare.as_ref().map_or(FILE_BYTES_MIN.min(wanted_bytes), |spare| spare.length * 3 / 2);
        if bytes < bytes_min {
            return Ok(());
        }
        let grown_bytes = bytes - idle.spare.as_ref().map_or(0, |spare| spare.length);
        if let Some(smaller) = idle.spare.take() {
            file::remove(&self.shared.disk, slice::from_ref(&smaller.path))?;
        }
        idle.spare = Some(JournalFile::create(&self.shared.disk, &self.state.directory, &self.state.numbers, bytes)?);
        self.shared.disk_reserve.size_limit().record_growth(grown_bytes);
        Ok(())
    }

    fn free_all(&self, idle: &mut IdleFiles) -> Result<(), Error> {
        self.free_active(idle)?;
        self.activate_only_file(idle);
        Ok(())
    }

    /// Lets the files change places.
    fn free_active(&self, idle: &mut IdleFiles) -> Result<(), Error> {
        self.free_closed(idle)?;
        {
            let mut active = self.state.active.lock();
            idle.closed = std::mem::replace(&mut *active, idle.spare.take());
            let mut listed = self.state.listed.lock();
            listed.closed = std::mem::take(&mut listed.active);
            self.state.needs_room.store(false, Ordering::Relaxed);
        }
        self.free_closed(idle)
    }

    fn activate_only_file(&self, idle: &mut IdleFiles) {
        let mut active = self.state.active.lock();
        if active.is_none() {
            *active = idle.spare.take();
        }
    }

    fn free_closed(&self, idle: &mut IdleFiles) -> Result<(), Error> {
        let Some(closed) = &mut idle.closed else { return Ok(()) };
        let disk = &self.shared.disk;
        let offline = self.sync_closed_logs()?;
        if !offline.is_empty() {
            let mut contents = JournalContents::read(slice::from_ref(&closed.path))?;
            contents.segments.retain(|id, _| offline.contains(&id.log_key()));
            let unplaced = self.restore(&contents, Target::Original)?;
            contents.segments.retain(|id, _| unplaced.contains(id) && self.has_failed_in_place(id));
            contents.segments.keys().for_each(|id| self.expect_log(id.log_key()));
            self.hold_unplaced(contents, &[])?;
        }
        if self.is_running() && !closed.has_failed && closed.free(disk, self.first_closed_segments()).is_ok() {
            idle.spare = idle.closed.take();
        } else {
            file::remove(disk, slice::from_ref(&closed.path))?;
            idle.closed = None;
        }
        self.state.listed.lock().closed.clear();
        Ok(())
    }

    fn first_closed_segments(&self) -> BTreeMap<LogKey, Offset> {
        self.state.listed.lock().closed.iter().map(|(key, log)| (*key, log.first_segment)).collect()
    }

    /// Whether a log of the closed file is offline although nobody has removed it.
    fn has_failed_in_place(&self, id: &SegmentId) -> bool {
        let log = self.state.listed.lock().closed.get(&id.log_key()).and_then(|one| one.log.upgrade());
        log.is_some_and(|log| log.has_failed() && log.directory().ends_with(id.partition.to_string()))
    }

    /// Syncs the logs with entries in the closed file. Returns those that have failed or were removed.
    fn sync_closed_logs(&self) -> Result<BTreeSet<LogKey>, Error> {
        let mut listed = self.state.listed.lock().closed.clone();
        let is_unsynced = |_: &LogKey, one: &mut ListedLog| one.log.upgrade().is_none_or(|log| log.synced() < one.end);
        listed.retain(is_unsynced);
        let logs: Vec<_> =
            listed.values().filter_map(|one| one.log.upgrade()).filter(|log| !log.is_offline()).collect();
        let logs: Vec<&Log> = logs.iter().map(AsRef::as_ref).collect();
        for (log, flushed) in logs.iter().zip(Log::flush_together(&logs)) {
            if !log.is_offline() {
                flushed?;
                self.state.synced.lock().insert((log.topic_id(), log.topic_partition.partition));
            }
        }
        listed.retain(is_unsynced);
        Ok(listed.into_keys().collect())
    }

    /// Makes entries durable in their segments, or else in files of their own. Returns the segments of those that have no place.
    fn restore(&self, contents: &JournalContents, target: Target) -> Result<BTreeSet<SegmentId>, Error> {
        let disk = &self.shared.disk;
        let directory = &self.state.directory;
        let file_system = &self.shared.file_system;
        let segments: Vec<_> = contents.segments.iter().collect();
        if segments.len() >= self.shared.tuning.synced_together_min
            && file_system.is_reliable()
            && segments.iter().all(|(id, _)| file_system.contains(&directory.join(id.partition.to_string())))
            && let Ok(unplaced) = contents.place(disk, directory, target)
            && file_system.sync(disk)
        {
            return Ok(unplaced);
        }
        let mut unplaced = BTreeSet::new();
        let restored = sync_each(&segments, |(id, runs)| runs.restore(disk, directory, id, target));
        for ((id, runs), restored) in segments.into_iter().zip(restored) {
            if matches!(restored, Ok(false)) {
                unplaced.insert(id.clone());
            }
            let Err(error) = restored else { continue };
            let mut round = Round::new();
            runs.add_to(&mut round, id);
            let mut own = Vec::new();
            let written = file::write_whole(disk, directory, &self.state.numbers, round, &mut own);
            self.state.listed.lock().kept.entry(id.log_key()).or_default().extend(own.clone());
            written?;
            let TopicPartition { topic, partition } = &id.partition;
            warn!(%topic, %partition, path = %own[0].display(), %error, "keeping records in the journal until their segment can be written");
        }
        // A directory that was skipped as deleted must not return.
        checkpoint::sync_directory(disk, directory)?;
        Ok(unplaced)
    }

    pub(super) fn restore_kept(&self, key: LogKey, target: Target) -> Result<(), Error> {
        self.empty_kept(key, |id, runs| runs.restore(&self.shared.disk, &self.state.directory, id, target))
    }

    /// Offers the kept entries of a log to `place`. Those that it leaves become unplaced.
    pub(super) fn empty_kept(
        &self,
        key: LogKey,
        place: impl Fn(&SegmentId, &Runs) -> Result<bool, Error>,
    ) -> Result<(), Error> {
        let Some(paths) = self.state.listed.lock().kept.get(&key).cloned() else { return Ok(()) };
        let mut unplaced = JournalContents::default();
        for (id, runs) in JournalContents::read(&paths)?.segments {
            if !place(&id, &runs)? && self.is_expected(key) {
                unplaced.segments.insert(id, runs);
            }
        }
        self.hold_unplaced(unplaced, &paths)?;
        self.state.listed.lock().kept.remove(&key);
        Ok(())
    }
}
