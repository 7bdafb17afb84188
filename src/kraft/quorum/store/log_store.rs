//! The log and the vote of this node, as openraft stores them.
//!
//! Invariants:
//! * an append is synced before it is reported as complete;
//! * a full disk is detected before an entry is written. A single voter rejects that proposal ([`LogHandle::reserve`]). One of several waits
//!   for space, and the others continue without it;
//! * a vote is durable before it is answered. After a restart, this node must win a new election, so that no index is used twice in one
//!   term after a crash has lost an entry.
//!
//! Entries are also kept in memory. Snapshots limit their number.

use super::batches::{epoch_of, is_decision, to_batch, to_entry};
use super::leaders::TermLeaders;
use crate::quorum::engine::{Engine, Entry, LogId, Vote, node_id, vote_for};
use crate::quorum::error::Error;
use crate::quorum::supervision::{Failure, Lifeline};
use crate::record::BatchView;
use crate::runtime::is_disk_full;
use crate::runtime::logging::warn;
use crate::storage::{self, LogOrigin, MetadataLog, MetadataSnapshots, QuorumStateFile};
use crate::types::{Offset, OffsetAndEpoch};
use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use openraft::{EntryPayload, OptionalSend, RaftLogReader};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::io;
use std::ops::RangeBounds;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

/// The pause before a write is tried again on a full disk.
const DISK_FULL_PAUSE: Duration = Duration::from_millis(500);
/// A message to a follower ends with the entry that exceeds this size.
const MESSAGE_BYTES: usize = 1 << 20;

/// The log store for openraft. Clones share it.
#[derive(Clone)]
pub(in crate::quorum) struct LogStore {
    log: Arc<Mutex<Log>>,
    end: Arc<AtomicI64>,
    _lifeline: Arc<Lifeline>,
}

/// Access to the log beside openraft, which does not keep it open.
#[derive(Clone)]
pub(in crate::quorum) struct LogHandle {
    log: Weak<Mutex<Log>>,
    end: Arc<AtomicI64>,
}

/// The durable state of a log.
#[derive(Clone, Copy, Debug)]
pub(in crate::quorum) struct DurableState {
    pub(in crate::quorum) vote: Vote,
    pub(in crate::quorum) last: Option<LogId>,
    pub(in crate::quorum) end: Offset,
    /// Whether a write is waiting for disk space.
    pub(in crate::quorum) is_full: bool,
    /// When `klamm cluster recover` last continued this log; 0 if never.
    pub(in crate::quorum) recovered_at: i64,
}

/// An entry with the offset of its batch.
#[derive(Clone, Debug)]
pub(in crate::quorum) struct StoredEntry {
    pub(in crate::quorum) entry: Entry,
    at: Offset,
}

/// The parts of a log store.
pub(in crate::quorum) struct Log {
    pub(in crate::quorum) stored: MetadataLog,
    pub(in crate::quorum) snapshots: Arc<MetadataSnapshots>,
    pub(in crate::quorum) state: QuorumStateFile,
    pub(in crate::quorum) leaders: TermLeaders,
    /// The entries after the newest snapshot, by index.
    pub(in crate::quorum) entries: BTreeMap<u64, StoredEntry>,
    /// The last entry that the log no longer has.
    pub(in crate::quorum) purged: Option<LogId>,
    /// The index after the last entry in the files.
    pub(super) next_index: u64,
    pub(in crate::quorum) vote: Option<Vote>,
    pub(in crate::quorum) is_full: bool,
    /// Present if writes wait on a full disk, until the quorum is stopped.
    pub(super) waits_until: Option<Failure>,
    /// The size of the entries since the last snapshot.
    pub(in crate::quorum) grown_bytes: Arc<AtomicU64>,
}

/// Reads the entries from the batches after a snapshot, whose last entry is `purged`, and adds the leaders that they name.
///
/// # Errors
/// A batch does not belong to an entry.
pub(super) fn read_entries(
    mut batches: &[u8],
    purged: Option<LogId>,
    leaders: &TermLeaders,
) -> Result<BTreeMap<u64, StoredEntry>, Error> {
    let mut index = purged.map_or(0, |purged| purged.index + 1);
    let mut entries = BTreeMap::new();
    while let Ok(batch) = BatchView::parse(batches) {
        let at = batch.info().base_offset;
        let entry = to_entry(&batch, index).ok_or(Error::NoEntry { offset: at })?;
        leaders.insert_announced(&batch);
        entries.insert(index, StoredEntry { entry, at });
        index += 1;
        batches = &batches[batch.bytes().len()..];
    }
    Ok(entries)
}

impl LogStore {
    pub(in crate::quorum) fn new(log: Log, lifeline: Lifeline) -> LogStore {
        let end = Arc::new(AtomicI64::new(log.stored.end().offset.0));
        LogStore { log: Arc::new(Mutex::new(log)), end, _lifeline: Arc::new(lifeline) }
    }

    pub(in crate::quorum) fn handle(&self) -> LogHandle {
        LogHandle { log: Arc::downgrade(&self.log), end: self.end.clone() }
    }
}

impl LogHandle {
    /// The end of the entries that this node may have acknowledged. Does not wait for a write.
    pub(in crate::quorum) fn end(&self) -> Offset {
        Offset(self.end.load(Ordering::SeqCst))
    }

    pub(in crate::quorum) fn state(&self) -> DurableState {
        let Some(log) = self.log.upgrade() else {
            return DurableState {
                vote: vote_for(0, None),
                last: None,
                end: Offset::ZERO,
                is_full: false,
                recovered_at: 0,
            };
        };
        let log = log.lock();
        let (vote, last) = (log.vote.unwrap_or(vote_for(0, None)), log.log_state().last_log_id);
        let recovered_at = log.state.klamm.as_ref().map_or(0, |owner| owner.recovered_at);
        DurableState { vote, last, end: log.stored.end().offset, is_full: log.is_full, recovered_at }
    }

    /// The offset at which the stored snapshot ends.
    pub(in crate::quorum) fn snapshot_end(&self) -> Option<Offset> {
        Some(self.log.upgrade()?.lock().snapshots.end()?.offset)
    }

    pub(in crate::quorum) fn origin(&self) -> LogOrigin {
        let origin = self.log.upgrade().and_then(|log| Some(log.lock().state.klamm.as_ref()?.origin.clone()));
        origin.unwrap_or_default()
    }

    /// Stores the origin and the last recovery of the log that this one begins, or is a copy of.
    pub(in crate::quorum) async fn save_origin(&self, origin: &LogOrigin, recovered_at: i64) -> io::Result<()> {
        let save = |log: &mut Log| {
            let mut state = log.state.clone();
            if let Some(owner) = &mut state.klamm {
                owner.origin = origin.clone();
                owner.recovered_at = recovered_at;
            }
            state.write(log.stored.disk(), log.stored.directory()).map_err(to_io)?;
            log.state = state;
            Ok(())
        };
        self.write(save).await
    }

    /// From now on, writes wait on a full disk instead of failing.
    pub(in crate::quorum) fn wait_when_full(&self, failure: &Failure) {
        if let Some(log) = self.log.upgrade() {
            log.lock().waits_until = Some(failure.clone());
        }
    }

    /// Stores a snapshot of the leader, whose last entry is `last`. The local log is committed up to `applied`.
    pub(super) async fn install(
        &self,
        snapshot: &[u8],
        (last, end): (LogId, OffsetAndEpoch),
        applied: OffsetAndEpoch,
    ) -> io::Result<()> {
        let install = |log: &mut Log| {
            // openraft has truncated the log if it has another entry at this index.
            if log.next_index > last.index {
                return log.snapshots.save(end, snapshot).map_err(to_io);
            }
            // Uncommitted batches could reach beyond the snapshot's offset, and would then pass for its continuation.
            log.truncate_files(applied)?;
            log.snapshots.save(end, snapshot).map_err(to_io)?;
            log.stored.restart(end).map_err(to_io)?;
            log.next_index = last.index + 1;
            Ok(())
        };
        self.write(install).await
    }

    /// Changes the files. Repeats that while the disk is full.
    async fn write(&self, mut change: impl FnMut(&mut Log) -> io::Result<()>) -> io::Result<()> {
        loop {
            {
                let log = self.log.upgrade().ok_or(io::ErrorKind::BrokenPipe)?;
                let mut log = log.lock();
                let was_full = std::mem::take(&mut log.is_full);
                let may_wait = log.waits_until.as_ref().is_some_and(|failure| !failure.is_ending());
                let changed = change(&mut log);
                self.end.store(log.stored.end().offset.0, Ordering::SeqCst);
                match changed {
                    Err(error) if is_disk_full(&error) && may_wait => log.is_full = true,
                    result => return result,
                }
                if !was_full {
                    warn!("disk full; this controller takes no part in the quorum until you free some space");
                }
            }
            tokio::time::sleep(DISK_FULL_PAUSE).await;
        }
    }

    /// Makes sure that this many bytes can be appended.
    pub(in crate::quorum) fn reserve(&self, bytes: u64) -> io::Result<()> {
        self.log.upgrade().map_or(Ok(()), |log| log.lock().stored.reserve(bytes))
    }

    /// Saves where the log ends, so that the next start detects a shorter one.
    pub(in crate::quorum) fn save_log_end(&self) -> io::Result<()> {
        let Some(log) = self.log.upgrade() else { return Ok(()) };
        let mut log = log.lock();
        let end = log.stored.end().offset;
        log.save_state(end)
    }
}

impl Log {
    fn log_state(&self) -> LogState<Engine> {
        let last = self.entries.last_key_value().map(|(_, stored)| stored.entry.log_id);
        LogState { last_purged_log_id: self.purged, last_log_id: last.or(self.purged) }
    }

    /// Appends one entry. If several shared a sync, a power failure could damage one that is not the last.
    fn append(&mut self, entry: &Entry) -> io::Result<()> {
        let at = self.stored.end().offset;
        let batch = to_batch(entry, at, self.leaders.appender(&entry.log_id));
        if self.waits_until.is_some() {
            self.stored.reserve(batch.len() as u64)?;
        }
        self.stored.append(&batch, end_of(&batch))?;
        self.grown_bytes.fetch_add(batch.len() as u64, Ordering::Relaxed);
        self.entries.insert(entry.log_id.index, StoredEntry { at, entry: entry.clone() });
        self.next_index = entry.log_id.index + 1;
        Ok(())
    }

    fn truncate(&mut self, since: u64) -> io::Result<()> {
        let Some((_, first)) = self.entries.range(since..).next() else { return Ok(()) };
        let last = self.entries.range(..since).next_back().map(|(_, stored)| stored.entry.log_id).or(self.purged);
        let epoch = last.map_or(crate::types::LeaderEpoch(0), |last| epoch_of(&last));
        self.truncate_files(OffsetAndEpoch { offset: first.at, epoch })?;
        self.entries.split_off(&since);
        self.next_index = since;
        Ok(())
    }

    fn truncate_files(&mut self, to: OffsetAndEpoch) -> io::Result<()> {
        if self.stored.end().offset <= to.offset {
            return Ok(());
        }
        // Otherwise, the next start would take the shorter log for a damaged one.
        self.save_state(to.offset)?;
        self.stored.truncate(to)
    }

    fn purge(&mut self, upto: LogId) -> io::Result<()> {
        if self.purged.is_some_and(|purged| purged.index >= upto.index) {
            return Ok(());
        }
        self.purged = Some(upto);
        self.entries = self.entries.split_off(&upto.index.saturating_add(1));
        self.grown_bytes.store(0, Ordering::Relaxed);
        self.snapshots.end().map_or(Ok(()), |end| self.stored.delete_old_segments(end.offset))
    }

    fn save_vote(&mut self, vote: Vote) -> io::Result<()> {
        let (term, voted) = (vote.leader_id.term, vote.leader_id.voted_for.map(node_id));
        // Whether the election was won does not matter after a restart, so it is not worth two syncs.
        if self.vote.is_none_or(|saved| saved.leader_id != vote.leader_id) {
            self.state.vote(i32::try_from(term).expect("Kafka's epochs are 32 bits wide"), voted);
            self.save_state(self.stored.end().offset)?;
        }
        self.vote = Some(vote);
        if let Some(leader) = voted.filter(|_| vote.committed) {
            self.leaders.insert(term, leader);
        }
        Ok(())
    }

    fn save_state(&mut self, log_end: Offset) -> io::Result<()> {
        self.state.set_log_end(log_end);
        self.state.write(self.stored.disk(), self.stored.directory()).map_err(to_io)
    }
}

fn to_io(error: storage::Error) -> io::Error {
    let kind = if error.is_disk_full() { io::ErrorKind::StorageFull } else { io::ErrorKind::Other };
    io::Error::new(kind, error)
}

/// The position after a batch.
fn end_of(batch: &[u8]) -> OffsetAndEpoch {
    let batch = BatchView::parse(batch).expect("the batch was just built");
    OffsetAndEpoch { offset: batch.info().next_offset(), epoch: batch.info().leader_epoch }
}

impl RaftLogReader<Engine> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> io::Result<Vec<Entry>> {
        Ok(self.log.lock().entries.range(range).map(|(_, stored)| stored.entry.clone()).collect())
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.log.lock().vote)
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        let (log, mut bytes) = (self.log.lock(), 0);
        let entries = log.entries.range(start..end).map(|(_, stored)| &stored.entry).take_while(|entry| {
            let has_room = bytes < MESSAGE_BYTES;
            if let EntryPayload::Normal(proposal) = &entry.payload {
                bytes += proposal.batch.len();
            }
            has_room
        });
        Ok(entries.cloned().collect())
    }
}

impl RaftLogStorage<Engine> for LogStore {
    type LogReader = LogStore;

    async fn get_log_state(&mut self) -> io::Result<LogState<Engine>> {
        Ok(self.log.lock().log_state())
    }

    async fn get_log_reader(&mut self) -> LogStore {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        self.handle().write(|log| log.save_vote(*vote)).await
    }

    /// Lets a start apply ACLs and users before there is a leader.
    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        let log = self.log.lock();
        let mut from_last_decision = log.entries.values().rev().skip_while(|stored| !is_decision(&stored.entry));
        Ok(from_last_decision.nth(1).map(|stored| stored.entry.log_id))
    }

    /// Writes and syncs in place: the thread is the quorum's own, and a hand-off would cost more than it hides.
    async fn append<I>(&mut self, entries: I, flushed: IOFlushed<Engine>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        for entry in entries {
            self.handle().write(|log| log.append(&entry)).await?;
        }
        flushed.io_completed(Ok(()));
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        let since = last.map_or(0, |last| last.index + 1);
        self.handle().write(|log| log.truncate(since)).await
    }

    async fn purge(&mut self, upto: LogId) -> io::Result<()> {
        self.log.lock().purge(upto)
    }
}
